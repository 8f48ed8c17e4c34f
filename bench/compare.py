"""Compares the server of this checkout with that of another commit, by processor time or memory per operation.

    python -m bench.compare COMMIT [--rounds N] [workload ...]

Both servers run the whole time and get the same work in short, alternating rounds, so other load on the machine affects
both alike. Time spent waiting for the disk is not counted. Linux only.
"""

from __future__ import annotations

import argparse
import itertools
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from sharelite.cli.demo_projects import CONTRACT, CONTRACT_FILE
from sharelite.project.write_queue import GATHER_SECONDS
from tests.support.cluster_processes import cluster_processes
from tests.support.server_process import ROOT, RunningServer

from . import common, sql
from .hostile_workspace import write_keys
from .raw import BlockingWebSocket, new_client, push
from .sql_http import inserts_with_tokens
from .throughput import PROJECTS, edit_one_by_one

#: Runs one round on a project, and returns the number of operations.
Workload = Callable[[RunningServer, str], int]
OPERATIONS = 100
#: The workload with one edit in flight in each of many projects, and the edits of each project in a round.
MANY_PROJECTS = f"edit-{PROJECTS}-projects"
EDITS = 20
#: The workloads that create and first open projects with the demo's contract, and their projects in a round.
CREATE = "create"
OPEN = "open"
NEW_PROJECTS = 4
#: The workload that measures the memory of such a project while a client is connected.
MEMORY = "open-memory"
#: The workload with 64 users who each have one insert in flight, and the inserts of each user in a round.
TOKENS = "insert-http-token"
INSERTS = 20
#: The prefix that runs a workload on a cluster of three nodes.
CLUSTER = "cluster:"
numbers = itertools.count(1)


def mutations(in_flight: int, batches: int) -> Workload:
    def run(server: RunningServer, project: str) -> int:
        client = new_client()
        with closing(BlockingWebSocket(server.port, project, client)) as ws:
            for first in range(1, batches * in_flight + 1, in_flight):
                counters = range(first, first + in_flight)
                ws.send(b"".join([push(client, n, common.set_value(n, 3, next(numbers))) for n in counters]))
                while f'"id":["{client}",{counters[-1]}]'.encode() not in (message := ws.receive()):
                    pass
                assert message.startswith(b'{"type":"commits"'), message
        return batches * in_flight

    return run


def over_websocket(operation: Callable[[BlockingWebSocket], object], count: int = OPERATIONS) -> Workload:
    def run(server: RunningServer, project: str) -> int:
        with closing(BlockingWebSocket(server.port, project, None)) as ws:
            for _ in range(count):
                operation(ws)
        return count

    return run


def over_http(request: Callable[[], str]) -> Workload:
    def run(server: RunningServer, project: str) -> int:
        with sql.over_http(server, project) as post:
            for _ in range(OPERATIONS):
                post(request())
        return OPERATIONS

    return run


def ranges(server: RunningServer, project: str) -> int:
    url = server.request("GET", f"/v1/projects/{project}/snapshot")[1]["url"]
    with closing(server.connection()) as connection:
        for _ in range(4 * OPERATIONS):
            connection.request("GET", url, headers={"range": "bytes=4096-8191"})
            assert len(connection.getresponse().read()) == 4096
    return 4 * OPERATIONS


READ = sql.body("SELECT * FROM item WHERE id = ?", "r7")
WORKLOADS: dict[str, Workload] = {
    "mutation": mutations(1, OPERATIONS),
    "mutation-64-in-flight": mutations(64, 8),
    "select": over_websocket(lambda ws: sql.request(ws, "sql", READ)),
    "select-http": over_http(lambda: READ),
    "insert": over_websocket(lambda ws: sql.request(ws, "sql", sql.insert_body("w", next(numbers)))),
    "insert-http": over_http(lambda: sql.insert_body("h", next(numbers))),
    "insert-1000-rows": over_websocket(lambda ws: sql.request(ws, "sql", sql.bulk_body(f"{next(numbers)}.", 1000)), 2),
    "transaction": over_websocket(lambda ws: sql.transaction(ws, next(numbers)), 40),
    "range": ranges,
}


class Target(NamedTuple):
    """The server that receives the work, and all servers whose processor time counts."""

    server: RunningServer
    nodes: Sequence[RunningServer]


def start(stack: ExitStack, folder: Path, kind: str) -> Target:
    folder.mkdir()
    if kind == "cluster":
        cluster = stack.enter_context(cluster_processes(folder))
        return Target(cluster.leader(), cluster.running())
    data = folder / "data"
    options = ("--keys", str(write_keys(data))) if kind == "keys" else ()
    server = stack.enter_context(RunningServer(data, *options))
    return Target(server, [server])


def prepare(stack: ExitStack, name: str, server: RunningServer, rounds: int) -> Callable[[], int]:
    """Create the projects of a workload. The result runs one round and returns the number of operations."""
    if name == MANY_PROJECTS:
        projects = [common.project(server, f"{name} {number}") for number in range(PROJECTS)]
        return lambda: uvloop.run(edit_one_by_one(server, projects, EDITS))
    if name == CREATE:
        return lambda: len(create_sites(server, NEW_PROJECTS))
    if name == OPEN:
        return partial(open_sites, server, iter(create_sites(server, NEW_PROJECTS * rounds)))
    if name == MEMORY:
        sites = create_sites(server, NEW_PROJECTS * rounds)
        server.stop()  # or the projects would fit into memory that earlier work has freed
        server.start()
        return partial(stay_in_sites, stack, server, iter(sites))
    if name == TOKENS:
        return inserts_with_tokens(server, INSERTS)
    return partial(WORKLOADS[name], server, common.project(server, name))


def create_sites(server: RunningServer, count: int) -> list[str]:
    if server.request("GET", f"/v1/contracts/{CONTRACT}")[0] != 200:
        server.request("PUT", f"/v1/contracts/{CONTRACT}", (ROOT / "contracts" / CONTRACT_FILE).read_bytes())
    return [server.create(f"site {next(numbers)}", CONTRACT) for _ in range(count)]


def open_sites(server: RunningServer, projects: Iterator[str]) -> int:
    for project in itertools.islice(projects, NEW_PROJECTS):
        BlockingWebSocket(server.port, project, new_client()).close()
    return NEW_PROJECTS


def stay_in_sites(stack: ExitStack, server: RunningServer, projects: Iterator[str]) -> int:
    for project in itertools.islice(projects, NEW_PROJECTS):
        stack.enter_context(closing(BlockingWebSocket(server.port, project, new_client())))
    return NEW_PROJECTS


def measure_memory(run: Callable[[], int], nodes: Sequence[RunningServer]) -> float:
    """KiB of resident memory that one operation adds."""
    before = sum(common.memory_kib(node.pid) for node in nodes)
    count = run()
    return (sum(common.memory_kib(node.pid) for node in nodes) - before) / count


def measure_time(run: Callable[[], int], nodes: Sequence[RunningServer]) -> float:
    """Microseconds of processor time for one operation, child processes included."""
    before = sum(common.cpu_seconds_with_children(node.pid) for node in nodes)
    count = run()
    if len(nodes) > 1:
        time.sleep(2 * GATHER_SECONDS)  # the followers apply the last entries
    return 1e6 * (sum(common.cpu_seconds_with_children(node.pid) for node in nodes) - before) / count


def main() -> None:
    anywhere = [MANY_PROJECTS, *WORKLOADS, CREATE, OPEN]
    names = [*anywhere, TOKENS, MEMORY]
    choices = f"{', '.join(names)}; all but the last two also with the prefix {CLUSTER} on three nodes"
    parser = argparse.ArgumentParser(prog="python -m bench.compare", description=__doc__.splitlines()[0])
    parser.add_argument("commit")
    parser.add_argument("workloads", nargs="*", metavar="workload", help=f"only these: {choices}")
    parser.add_argument("--rounds", type=int, default=21)
    options = parser.parse_intermixed_args()
    known = [*names, *(CLUSTER + name for name in anywhere)]
    if unknown := [name for name in options.workloads if name not in known]:
        parser.error(f"unknown workload {', '.join(unknown)}; choose from {choices}")
    table = Table("workload", "unit", options.commit, "checkout", "ratio", "quartiles")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sharelite-bench-")))
        (source := folder / "source").mkdir()
        archive = ["git", "archive", "--prefix=sharelite/", f"{options.commit}:server"]
        subprocess.run(["tar", "x"], input=subprocess.check_output(archive, cwd=ROOT), cwd=source, check=True)

        @cache
        def targets(kind: str) -> tuple[Target, Target]:
            with patch.dict(os.environ, PYTHONPATH=str(source)):
                old = start(stack, folder / f"old-{kind}", kind)
            return old, start(stack, folder / f"new-{kind}", kind)

        for name in track(options.workloads or [*names, CLUSTER + MANY_PROJECTS], "measuring", transient=True):
            workload = name.removeprefix(CLUSTER)
            kind = "cluster" if name != workload else "keys" if name == TOKENS else "single"
            measure, unit = (measure_memory, "KiB") if name == MEMORY else (measure_time, "µs")
            runs = [(prepare(stack, workload, server, options.rounds + 1), nodes) for server, nodes in targets(kind)]
            _warm_up, *rounds = [[measure(*run) for run in runs] for _ in range(options.rounds + 1)]
            low, ratio, high = statistics.quantiles([after / before for before, after in rounds])
            medians = [f"{statistics.median(times):,.0f}" for times in zip(*rounds, strict=True)]
            table.add_row(name, unit, *medians, f"{ratio:.2f}", f"{low:.2f} to {high:.2f}")
    Console().print(table)


if __name__ == "__main__":
    main()
