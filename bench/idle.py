"""Memory of an idle connection."""

from __future__ import annotations

import uvloop

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure
from .raw import connect, new_client

CONNECTIONS = 1000


def measure(bench: Bench) -> list[Figure]:
    measured = tuple(one_run(bench) for _ in range(bench.runs))
    return [Figure("memory per idle connection", "KiB", measured, at_most=40)]


def one_run(bench: Bench) -> float:
    with RunningServer(bench.data()) as server:
        return uvloop.run(cost(server, common.project(server, "idle")))


async def cost(server: RunningServer, project: str) -> float:
    """KiB of the server's resident memory per connection, after a warm-up with some others."""
    sockets = [await connect(server.port, project, new_client()) for _ in range(100)]
    before = common.memory_kib(server.pid)
    sockets += [await connect(server.port, project, new_client()) for _ in range(CONNECTIONS)]
    after = common.memory_kib(server.pid)
    for ws in sockets:
        ws.hang_up()
    return (after - before) / CONNECTIONS
