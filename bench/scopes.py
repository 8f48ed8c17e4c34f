"""A part of a huge project: building its file on the server, and opening it in headless Chromium.

At 1,000 MB, the project has 3 million rows. Each scope has 20,000 of them, scattered over the file.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import apsw
import httpx

from tests.support.import_export import TIMEOUT
from tests.support.server_process import RunningServer
from tests.support.window_processes import BrowserProcess, running_browser

from .common import cpu_seconds, cpu_seconds_with_children
from .figure import Bench, Figure
from .import_export import import_file

MB = 1e6
ROWS_PER_MB = 3000
SCOPE_ROWS = 20_000
#: Smaller projects have smaller scopes.
MIN_STOREYS = 8
CREATE_TABLE = """CREATE TABLE element(id TEXT PRIMARY KEY, storey TEXT, parent TEXT REFERENCES element(id),
  x REAL, y REAL, name TEXT, note TEXT)"""
#: Neighbouring rows belong to different storeys. Each storey is one tree, with eight children for each row.
INSERT_ROWS = """WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers LIMIT :rows)
INSERT INTO element SELECT
  printf('e%08d', n), 'S' || (n % :storeys),
  CASE WHEN n >= :storeys THEN printf('e%08d', (n / :storeys - 1) / 8 * :storeys + n % :storeys) END,
  n * 754877 % 1000003 / 1000003.0, n * 569840 % 1000033 / 1000033.0, 'element ' || n,
  hex(randomblob(16)) || replace(hex(zeroblob(7)), '00', ' a note about this part')
FROM numbers"""
CREATE_INDEXES = "CREATE INDEX by_storey ON element(storey); CREATE INDEX by_position ON element(x, y)"


class HugeProject(NamedTuple):
    """Its methods return selections of about the same size. Each number gives another one."""

    id: str
    rows: int
    storeys: int

    def storey(self, number: int) -> dict[str, Any]:
        return {"element": {"storey": f"S{number % self.storeys}"}}

    def box(self, number: int) -> dict[str, Any]:
        side = math.sqrt(1 / self.storeys)
        start = (1 - side) / (number + 2)
        return {"element": {axis: {"min": start, "max": start + side} for axis in ("x", "y")}}

    def subtree(self, number: int) -> dict[str, Any]:
        return {"element": [{"id": f"e{number % self.storeys:08d}"}, {"parent": "$readable"}]}


def measure(bench: Bench) -> list[Figure]:
    folder = bench.data()
    with (
        running_browser("chromium", folder) as browser,
        RunningServer(folder / "data", "--origin", browser.origin) as server,
        httpx.Client(base_url=server.url, timeout=TIMEOUT) as http,
    ):
        project = create_project(http, folder / "huge.db", bench.megabytes)
        name = f"{project.rows // project.storeys:,} of {project.rows:,} rows"

        def builds(selection: Callable[[int], dict[str, Any]]) -> tuple[float, ...]:
            """The first one starts a process and warms the cache."""
            return tuple(build_seconds(server, http, project, selection(run)) for run in range(bench.runs + 1))[1:]

        figures = [
            Figure(f"build the file for {name}: {kind}", "s of CPU time", builds(selection), at_most=0.3)
            for kind, selection in (("index", project.storey), ("box", project.box), ("subtree", project.subtree))
        ]
        opened = [open_in_page(browser, server, project) for _ in range(bench.runs)]
    return [
        *figures,
        Figure(f"open {name} in a page", "s of CPU time", tuple(seconds for seconds, _ in opened), at_most=1),
        Figure(f"open {name} in a page: peak memory", "MB", tuple(memory for _, memory in opened), at_most=200),
    ]


def create_project(http: httpx.Client, path: Path, megabytes: int) -> HugeProject:
    """Generate a database at `path`, import it, and delete the file."""
    rows = megabytes * ROWS_PER_MB
    storeys = max(MIN_STOREYS, rows // SCOPE_ROWS)
    with closing(apsw.Connection(str(path))) as connection:
        connection.pragma("journal_mode", "OFF")
        connection.pragma("synchronous", "OFF")
        connection.execute(CREATE_TABLE)
        connection.execute(INSERT_ROWS, {"rows": rows, "storeys": storeys})
        connection.execute(CREATE_INDEXES)
    project, _ = import_file(http, path.read_bytes(), "huge")
    path.unlink()
    return HugeProject(project, rows, storeys)


def build_seconds(server: RunningServer, http: httpx.Client, project: HugeProject, only: dict[str, Any]) -> float:
    """Processor time of the server and its processes, including compression."""
    before = cpu_seconds_with_children(server.pid)
    response = http.head(f"/v1/projects/{project.id}/db", params={"only": json.dumps(only)})
    seconds = cpu_seconds_with_children(server.pid) - before
    assert response.status_code == 200, response.status_code
    assert int(response.headers["sharelite-size"]) > 100 * project.rows // project.storeys, "the scope lacks rows"
    return seconds


def open_in_page(browser: BrowserProcess, server: RunningServer, project: HugeProject) -> tuple[float, float]:
    """Processor time of all threads of a new page until it is online, and its peak resident memory in MB."""
    window = browser.open()
    pid = window.find_process()
    before = cpu_seconds(pid)
    window.open_store(url=server.url, project=project.id, only=project.storey(0))
    window.wait("store.status.connection === 'online'")
    seconds = cpu_seconds(pid) - before
    peak = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    assert peak is not None
    (count,) = window.run("store.query('SELECT count(*) AS count FROM element')")
    assert count["count"] == math.ceil(project.rows / project.storeys)
    window.run("store.close()")
    return seconds, int(peak[1]) * 1024 / MB
