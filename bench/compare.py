"""Compares the server of this checkout with that of another commit, by processor time per operation.

    python -m bench.compare COMMIT [--rounds N] [workload ...]

Both servers run the whole time and get the same work in short, alternating rounds, so other load on the machine affects
both alike. Time spent waiting for the disk is not counted. Linux only.
"""

from __future__ import annotations

import argparse
import itertools
import statistics
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from rich.console import Console
from rich.progress import track
from rich.table import Table

from tests.support.server_process import ROOT, RunningServer

from . import common, sql
from .raw import BlockingWebSocket, new_client, push

#: Runs one round on a project, and returns the number of operations.
Workload = Callable[[RunningServer, str], int]
OPERATIONS = 100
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


def measure(workload: Workload, server: RunningServer, project: str) -> float:
    """Microseconds of processor time for one operation, child processes included."""
    before = common.cpu_seconds_with_children(server.pid)
    count = workload(server, project)
    return 1e6 * (common.cpu_seconds_with_children(server.pid) - before) / count


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.compare", description=__doc__.splitlines()[0])
    parser.add_argument("commit")
    parser.add_argument("workloads", nargs="*", metavar="workload", help=f"only these: {', '.join(WORKLOADS)}")
    parser.add_argument("--rounds", type=int, default=21)
    options = parser.parse_intermixed_args()
    if unknown := set(options.workloads) - set(WORKLOADS):
        parser.error(f"unknown workload {', '.join(sorted(unknown))}; choose from {', '.join(WORKLOADS)}")
    table = Table("workload", f"{options.commit}, µs", "checkout, µs", "ratio", "quartiles")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sharelite-bench-")))
        (source := folder / "source").mkdir()
        archive = ["git", "archive", "--prefix=sharelite/", f"{options.commit}:server"]
        subprocess.run(["tar", "x"], input=subprocess.check_output(archive, cwd=ROOT), cwd=source, check=True)
        old = stack.enter_context(RunningServer(folder / "old", PYTHONPATH=str(source)))
        new = stack.enter_context(RunningServer(folder / "new"))
        for name in track(options.workloads or WORKLOADS, "measuring", transient=True):
            targets = [(server, common.project(server, name)) for server in (old, new)]
            _warm_up, *rounds = [
                [measure(WORKLOADS[name], *target) for target in targets] for _ in range(options.rounds + 1)
            ]
            low, ratio, high = statistics.quantiles([after / before for before, after in rounds])
            medians = [f"{statistics.median(times):,.0f}" for times in zip(*rounds, strict=True)]
            table.add_row(name, *medians, f"{ratio:.2f}", f"{low:.2f} to {high:.2f}")
    Console().print(table)


if __name__ == "__main__":
    main()
