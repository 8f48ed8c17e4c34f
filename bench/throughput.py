"""One-property updates: 64 in flight over 8 websockets on one project, and one in flight in each of 20 projects.

Each socket receives every commit of its project.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Callable, Iterator, Sequence

import uvloop

from tests.support.server_process import TIMEOUT, RunningServer

from . import common
from .figure import Bench, Figure
from .raw import AsyncWebSocket, connect, new_client, push

SOCKETS = 8
IN_FLIGHT = 8
PROJECTS = 20
#: Edits of each project in one run.
EDITS = 200


def measure(bench: Bench) -> list[Figure]:
    narrow, wide = (runs(bench, columns) for columns in (10, 120))
    with RunningServer(bench.data()) as server:
        edits = edit_figures(bench, server, lambda: common.cpu_seconds(server.pid))
    name = "throughput, 64 in flight over 8 websockets, {} columns"
    return [
        *edits,
        Figure(name.format(10), "commits/s", tuple(rate for rate, _ in narrow), at_least=6000),
        Figure(name.format(120), "commits/s", tuple(rate for rate, _ in wide)),
        Figure("CPU usage of the load generator", "% of a core", tuple(100 * busy for _, busy in narrow)),
    ]


def edit_figures(bench: Bench, server: RunningServer, cpu_seconds: Callable[[], float]) -> list[Figure]:
    """The usual load of a service with many customers, in which no two edits share a batch."""
    projects = [common.project(server, f"edit {number}") for number in range(PROJECTS)]
    costs = []
    rates = []
    for _ in range(bench.runs):
        start = time.perf_counter()
        before = cpu_seconds()
        edits = uvloop.run(edit_one_by_one(server, projects, EDITS))
        costs.append(1e6 * (cpu_seconds() - before) / edits)
        rates.append(edits / (time.perf_counter() - start))
    name = f"edit, one in flight in each of {PROJECTS} projects"
    return [Figure(name, "µs of CPU time", tuple(costs)), Figure(name, "commits/s", tuple(rates))]


async def edit_one_by_one(server: RunningServer, projects: Sequence[str], count: int) -> int:
    """Make `count` edits in each project, each after the commit of the one before. Returns the total."""
    first = time.time_ns() % 2**40
    writers = [(await open_writers(server, project, 1, first))[0] for project in projects]
    await asyncio.gather(*[writer.one_by_one(count) for writer in writers])
    for writer in writers:
        writer.wire.hang_up()
    return sum(writer.done for writer in writers)


def runs(bench: Bench, columns: int) -> list[tuple[float, float]]:
    with RunningServer(bench.data()) as server:
        project = common.project(server, "throughput", columns)
        return [uvloop.run(load(server, project, bench.seconds)) for _ in range(bench.runs)]


async def load(server: RunningServer, project: str, seconds: float) -> tuple[float, float]:
    """Commits per second, and the share of a core that this process used."""
    writers = await open_writers(server, project, SOCKETS)
    start = time.perf_counter()
    busy = time.process_time()
    for writer in writers:
        writer.more(IN_FLIGHT)
    await asyncio.sleep(seconds)
    elapsed = time.perf_counter() - start
    busy = time.process_time() - busy
    done = sum(writer.done for writer in writers)
    for writer in writers:
        writer.wire.hang_up()
    return done / elapsed, busy / elapsed


async def open_writers(server: RunningServer, project: str, count: int, first: int = 1) -> list[Writer]:
    """`first`: the smallest value that they write."""
    clients = [new_client() for _ in range(count)]
    values = itertools.count(first)
    return [Writer(await connect(server.port, project, client), client, values) for client in clients]


class Writer:
    """Keeps a fixed number of pushes in flight: each of its commits that comes back triggers the next push.

    No value is written twice, because a no-op has no commit.
    """

    def __init__(self, wire: AsyncWebSocket, client: str, values: Iterator[int]) -> None:
        self.wire = wire
        self.client = client
        self.sent = 0
        self.done = 0
        #: With one push in flight: the number of commits after which it stops and sets `_finished`.
        self._limit: int | None = None
        self._finished = asyncio.Event()
        self._values = values
        self._mine = f'"id":["{client}",'.encode()
        wire.on_message = self.received

    async def one_by_one(self, count: int) -> None:
        """Make this many edits, each after the commit of the one before."""
        self._limit = self.done + count
        self._finished.clear()
        self.more(1)
        await asyncio.wait_for(self._finished.wait(), TIMEOUT)

    def received(self, message: bytes) -> None:
        assert message.startswith(b'{"type":"commits"'), message
        answered = message.count(self._mine)
        self.done += answered
        if self.done == self._limit:
            self._finished.set()
        elif answered:
            self.more(answered)

    def more(self, count: int) -> None:
        frames = [self._next() for _ in range(count)]
        self.wire.transport.write(b"".join(frames))

    def _next(self) -> bytes:
        self.sent += 1
        return push(self.client, self.sent, common.set_value(self.sent, 3, next(self._values)))
