"""A large catalog: what other people's projects add to a user's requests, and to the start of the server."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import apsw

from sharelite.access.auth import Identity
from sharelite.common.names import CATALOG_ID
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from tests.support.server_process import RunningServer
from tests.support.server_thread import NOTES, ServerThread

from . import common
from .figure import Bench, Figure

OWN_PROJECTS = 20
REQUESTS = 30
FEW = 100
MANY = 100_000
ENTRIES = 1_000_000
#: Workspaces of ten projects, each with one member.
FILL = """
CREATE TEMP VIEW filler AS
  WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < {count})
  SELECT n, printf('%032x', n + 1) AS id, printf('w%07d', n / 10) AS workspace, printf('user%07d', n) AS user
  FROM numbers;
INSERT INTO workspace(name) SELECT workspace FROM filler WHERE n % 10 = 0;
INSERT INTO project(id, workspace, title, sort_title, meta, state, created, by)
  SELECT id, workspace, user, user, '{{}}', 'ready', n, user FROM filler;
INSERT INTO member(project, id, workspace, user, role, created, by)
  SELECT id, id, workspace, user, 'owner', n, user FROM filler;
"""


def measure(bench: Bench) -> list[Figure]:
    return [*requests(bench, MANY), *start(bench, ENTRIES)]


def filled(data: Path, count: int) -> Path:
    """A data directory whose catalog has this many projects. They are only in its rows, and have no files."""
    with ServerThread(data):
        pass
    databases = ProjectDatabases(Files(), data / "catalog", CATALOG_ID)
    with closing(databases.data("apply")) as rows:
        with rows:
            rows.execute(FILL.format(count=count))
        # A start rewrites the write-ahead log. A server keeps it short, but this one has the whole filling.
        rows.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    databases.close()
    return data


def requests(bench: Bench, many: int) -> list[Figure]:
    request_costs(filled(bench.data(), FEW))  # the first server of a process is slower
    among_few, among_many = (request_costs(filled(bench.data(), count)) for count in (FEW, many))
    return [
        Figure(f"{name} among {many:,} projects, compared with {FEW}", "times", (among_many[name] / cost,), at_most=1.5)
        for name, cost in among_few.items()
    ]


def request_costs(data: Path) -> dict[str, float]:
    """Processor time of the requests of a user with 20 projects, including that of the client."""

    async def authenticate(token: str | None, connection: object) -> Identity:
        return Identity("ann", {"acme": "member"})

    with ServerThread(data, token="ann", authenticate=authenticate) as server:

        def create() -> None:
            server.http.post("/v1/workspaces/acme/projects", json={"contract": NOTES}).raise_for_status()

        def listing(path: str) -> float:
            return median_cpu_seconds(lambda: server.http.get(path).raise_for_status(), REQUESTS)

        return {
            "create a project": median_cpu_seconds(create, OWN_PROJECTS),
            "list a user's projects": listing("/v1/projects"),
            "list a workspace by title": listing("/v1/workspaces/acme/projects?sort=title"),
            "list contracts": listing("/v1/contracts"),
        }


def median_cpu_seconds(work: Callable[[], object], runs: int) -> float:
    seconds = []
    for _ in range(runs):
        before = time.process_time()
        work()
        seconds.append(time.process_time() - before)
    return statistics.median(seconds)


def start(bench: Bench, entries: int) -> list[Figure]:
    (few_seconds, few_kib), (seconds, kib) = (start_costs(filled(bench.data(), count)) for count in (FEW, entries))
    name = f"{entries:,} projects in the catalog"
    return [
        Figure(f"{name}: extra processor time to start", "s", (seconds - few_seconds,), at_most=1),
        Figure(f"{name}: extra memory", "MiB", ((kib - few_kib) / 1024,), at_most=100),
    ]


def start_costs(data: Path) -> tuple[float, int]:
    """Processor time and KiB of memory, after a crash and the first list."""
    with RunningServer(data) as server:
        server.kill()
        server.start()
        assert len(server.request("GET", "/v1/projects")[1]["projects"]) == FEW, "the catalog has lost its filling"
        return common.cpu_seconds(server.pid), common.memory_kib(server.pid)
