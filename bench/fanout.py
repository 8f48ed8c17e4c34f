"""One writer at 60 commits a second and many subscribers: the delay until each subscriber has each commit.

The writer stores the sending time in the value, and every subscriber reads it from there. The delay covers the whole
path: push, dry run, sync, apply, publish, socket.
"""

from __future__ import annotations

import asyncio
import re
import time

import uvloop

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure, quantile
from .raw import AsyncWebSocket, connect, new_client, push

STAMP = re.compile(rb'\{"c0":(\d+)\},\{')
RATE = 60
SECONDS = 10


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
