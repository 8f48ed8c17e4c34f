"""Time to open a project: the first hello after a start of the server, with a long and with a short history."""

from __future__ import annotations

import asyncio
import time

import uvloop

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure
from .raw import BlockingWebSocket, new_client
from .throughput import open_writers

SOCKETS = 8
IN_FLIGHT = 64


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data()) as server:
        short = common.project(server, "short")
        long = common.project(server, "long")
        for project, commits in ((short, 10), (long, bench.history)):
            uvloop.run(write(server, project, commits))
        runs = [seconds_after_restart(server, short, long) for _ in range(max(bench.runs, 5))]
    shorts, longs = (tuple(1000 * run[n] for run in runs) for n in (0, 1))
    return [
        Figure("open a project with 10 commits", "ms", shorts),
        Figure(f"open a project with {bench.history:,} commits", "ms", longs),
        Figure(
            "time to open, long history",
            "x short history",
            tuple(b / a for a, b in zip(shorts, longs, strict=True)),
            at_most=1.5,
        ),
    ]


async def write(server: RunningServer, project: str, commits: int) -> None:
    """Create at least this many commits, with a few writers."""
    writers = await open_writers(server, project, SOCKETS)
    for writer in writers:
        writer.more(min(IN_FLIGHT, commits))
    while sum(writer.done for writer in writers) < commits:
        await asyncio.sleep(0.05)
        assert not any(writer.wire.closed.done() for writer in writers), "a connection was lost during the run"
    for writer in writers:
        writer.wire.hang_up()


def seconds_after_restart(server: RunningServer, *projects: str) -> list[float]:
    """Seconds from hello to welcome for each project, on a server that has opened none of them yet."""
    server.stop()
    server.start()
    server.request("GET", "/v1/projects")
    return [welcome_seconds(server, project) for project in projects]


def welcome_seconds(server: RunningServer, project: str) -> float:
    start = time.perf_counter()
    BlockingWebSocket(server.port, project, new_client()).close()
    return time.perf_counter() - start
