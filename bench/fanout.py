"""One writer at 60 commits a second and many subscribers: the delay until each subscriber has each commit.

The writer stores the sending time in the value, and every subscriber reads it from there. The delay covers the whole
path: push, dry run, sync, apply, publish, socket.
"""

from __future__ import annotations

import asyncio
import itertools
import re
import time
from collections.abc import Callable, Sequence

import uvloop

from tests.support.server_process import TIMEOUT, RunningServer

from . import common
from .figure import Bench, Figure, quantile
from .raw import AsyncWebSocket, connect, new_client, push

STAMP = re.compile(rb'\{"c0":(\d+)\},\{')
RATE = 60
SECONDS = 10
#: The subscribers of a `Broadcast`.
AUDIENCE = 200


def measure(bench: Bench) -> list[Figure]:
    few = [one_run(bench, 10) for _ in range(bench.runs)]
    many = [one_run(bench, 500) for _ in range(bench.runs)]
    expected = 500 * RATE * SECONDS
    return [
        Figure("delivery latency, 10 subscribers, 60 commits/s, p50", "ms", delay_ms(few, 0.5), at_most=5),
        Figure("delivery latency, 10 subscribers, 60 commits/s, p99", "ms", delay_ms(few, 0.99), at_most=30),
        Figure(
            "commits delivered, 500 subscribers, 60 commits/s for 10 s",
            "%",
            tuple(100 * len(r.delays) / expected for r in many),
            at_least=100,
            at_most=100,
        ),
        Figure("delivery latency, 500 subscribers, max", "ms", delay_ms(many, 1), at_most=250),
        Figure("delivery latency, 500 subscribers, p50", "ms", delay_ms(many, 0.5)),
        Figure("memory growth, 500 subscribers", "MiB", tuple(r.growth for r in many), at_most=8),
        Figure("messages per commit and subscriber", "", tuple(r.messages / expected for r in many)),
    ]


def delay_ms(runs: list[Delivered], share: float) -> tuple[float, ...]:
    return tuple(quantile(run.delays, share) * 1000 for run in runs)


class Delivered:
    """What all subscribers of a run received: the delay of each commit, and the number of messages."""

    def __init__(self, expected: int) -> None:
        self.delays: list[float] = []
        self.messages = 0
        self.growth = 0.0
        self._expected = expected
        self.complete = asyncio.get_running_loop().create_future()

    def received(self, message: bytes) -> None:
        now = time.perf_counter_ns()
        stamps = STAMP.findall(message)
        self.messages += 1
        self.delays += [(now - int(stamp)) / 1e9 for stamp in stamps]
        if len(self.delays) >= self._expected and not self.complete.done():
            self.complete.set_result(None)


def one_run(bench: Bench, subscribers: int) -> Delivered:
    with RunningServer(bench.data()) as server:
        return uvloop.run(load(server, common.project(server, "fan-out"), subscribers))


async def load(server: RunningServer, project: str, subscribers: int) -> Delivered:
    delivered = Delivered(subscribers * RATE * SECONDS)
    sockets = [await connect(server.port, project, new_client()) for _ in range(subscribers)]
    client = new_client()
    writer = await connect(server.port, project, client)
    writer.on_message = lambda message: None
    await send_at_rate(writer, client, range(1, RATE + 1))  # Warm-up; not measured.
    for ws in sockets:
        ws.on_message = delivered.received
    before = common.memory_kib(server.pid)
    await send_at_rate(writer, client, range(RATE + 1, RATE * (SECONDS + 1) + 1))
    await asyncio.wait_for(delivered.complete, 30)
    delivered.growth = (common.memory_kib(server.pid) - before) / 1024
    for ws in [*sockets, writer]:
        ws.hang_up()
    return delivered


async def send_at_rate(writer: AsyncWebSocket, client: str, counters: range) -> None:
    """Send one push each 1/60 s, then wait briefly for the last one to arrive."""
    start = time.perf_counter()
    for number, counter in enumerate(counters):
        await asyncio.sleep(start + number / RATE - time.perf_counter())
        writer.transport.write(push(client, counter, common.set_value(0, 0, time.perf_counter_ns())))
    await asyncio.sleep(0.5)


class Broadcast:
    """A writer and its subscribers. Each edit waits until all have the one before, so that no two share a message."""

    def __init__(
        self, writer: AsyncWebSocket, subscribers: Sequence[AsyncWebSocket], edit: Callable[[int], bytes]
    ) -> None:
        """`edit` returns the frame of the edit with this number."""
        self._writer = writer
        self._subscribers = subscribers
        self._edit = edit
        self._numbers = itertools.count(1)
        self._missing = 0
        self._delivered = asyncio.Event()
        writer.on_message = lambda message: None
        for ws in subscribers:
            ws.on_message = self._received

    async def send(self, edits: int) -> int:
        """Returns the number of messages that the subscribers received."""
        for _ in range(edits):
            assert self._missing == 0, "a subscriber got a message that was not an edit"
            self._missing = len(self._subscribers)
            self._delivered.clear()
            self._writer.transport.write(self._edit(next(self._numbers)))
            await asyncio.wait_for(self._delivered.wait(), TIMEOUT)
        return edits * len(self._subscribers)

    def hang_up(self) -> None:
        for ws in (self._writer, *self._subscribers):
            ws.hang_up()

    def _received(self, message: bytes) -> None:
        self._missing -= 1
        if not self._missing:
            self._delivered.set()


async def open_broadcast(server: RunningServer, project: str) -> Broadcast:
    subscribers = [await connect(server.port, project, new_client()) for _ in range(AUDIENCE)]
    client = new_client()
    writer = await connect(server.port, project, client)
    return Broadcast(writer, subscribers, lambda number: push(client, number, common.set_value(0, 0, number)))
