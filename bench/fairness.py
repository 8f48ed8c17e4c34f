"""Latency of writes to a quiet project, with and without 300 writers on another project, or a hostile workspace."""

from __future__ import annotations

import asyncio
import itertools
import multiprocessing
import os
import statistics
import time
from collections.abc import Callable, Coroutine
from multiprocessing.synchronize import Event
from typing import Any

import uvloop

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure
from .hostile_workspace import create_project, do_the_worst, token_for, write_keys
from .raw import BlockingWebSocket, connect, new_client, post, push
from .throughput import Writer

WRITERS = 300
WARM_SECONDS = 2.0
#: Seconds between two writes to the quiet project.
PAUSE = 0.02
#: Gets the port and a project or workspace. It starts the load, and returns the tasks that keep it up.
Load = Callable[[int, str], Coroutine[Any, Any, list[asyncio.Task[None]]]]


def measure(bench: Bench) -> list[Figure]:
    loads: dict[str, Load] = {"HTTP": over_http, "websockets": over_websockets}
    figures = []
    for name, load in loads.items():
        ratios = tuple(latency_ratio(bench, load) for _ in range(bench.runs))
        title = f"commit latency with {WRITERS} writers on another project ({name})"
        figures.append(Figure(title, "x baseline", ratios, at_most=5))
    ratios = tuple(ratio_next_to_workspace(bench) for _ in range(bench.runs))
    return [*figures, Figure("commit latency while another workspace does its worst", "x baseline", ratios, at_most=5)]


def ratio_next_to_workspace(bench: Bench) -> float:
    data = bench.data()
    with RunningServer(data, "--keys", str(write_keys(data)), "--log-level", "WARNING") as server:
        quiet = asyncio.run(create_project(server.port, "quiet"))
        return slowdown(bench, server, quiet, do_the_worst, "hostile", token_for("quiet"))


def latency_ratio(bench: Bench, load: Load) -> float:
    """The median latency under load, as a multiple of that without load."""
    with RunningServer(bench.data(), "--log-level", "WARNING") as server:
        busy = common.project(server, "busy")
        quiet = common.project(server, "quiet")
        return slowdown(bench, server, quiet, load, busy)


def slowdown(bench: Bench, server: RunningServer, quiet: str, load: Load, busy: str, token: str | None = None) -> float:
    alone, under_load = write_latencies(bench, server, quiet, load, busy, token)
    return statistics.median(under_load) / statistics.median(alone)


def write_latencies(
    bench: Bench, server: RunningServer, quiet: str, load: Load, busy: str, token: str | None
) -> tuple[list[float], list[float]]:
    """The seconds of each write to the quiet project, without the load and with it."""
    alone = timed_writes(server, quiet, bench.seconds, token)
    context = multiprocessing.get_context("spawn")
    started = context.Event()
    done = context.Event()
    writers = context.Process(target=run, args=(load, server.port, busy, started, done))
    writers.start()
    try:
        assert started.wait(180), "the writers did not start"
        under_load = timed_writes(server, quiet, bench.seconds, token)
    finally:
        done.set()
        writers.join()
    assert writers.exitcode == 0, "a writer failed"
    return alone, under_load


def timed_writes(server: RunningServer, project: str, seconds: float, token: str | None) -> list[float]:
    client = new_client()
    ws = BlockingWebSocket(server.port, project, client, token)
    mine = client.encode()
    latencies = []
    end = time.perf_counter() + seconds
    for counter in itertools.count(1):
        start = time.perf_counter()
        if start > end:
            break
        ws.send(push(client, counter, common.set_value(counter, 3, time.time_ns())))
        while mine not in ws.receive():
            pass
        latencies.append(time.perf_counter() - start)
        time.sleep(PAUSE)
    ws.close()
    return latencies


def run(load: Load, port: int, project: str, started: Event, done: Event) -> None:
    """Run the writers in this process until `done` is set.

    They have a low priority: on two cores, they would otherwise delay the server, and with it the measured writes.
    """
    os.nice(19)

    async def until_done() -> None:
        tasks = await load(port, project)
        await asyncio.sleep(WARM_SECONDS)
        started.set()
        while not done.is_set():
            await asyncio.sleep(0.05)
        for task in tasks:
            if task.done():
                task.result()

    uvloop.run(until_done())


async def over_http(port: int, project: str) -> list[asyncio.Task[None]]:
    values = itertools.count(1)

    def mutation() -> str:
        value = next(values)
        return f'{{"changes":{common.set_value(value, 3, value)}}}'

    for _ in range(WRITERS):
        await post(port, f"/v1/projects/{project}/mutations", mutation)
    return []


async def over_websockets(port: int, project: str) -> list[asyncio.Task[None]]:
    clients = [new_client() for _ in range(WRITERS)]
    values = itertools.count(1)
    writers = [Writer(await connect(port, project, client), client, values) for client in clients]
    for writer in writers:
        writer.more(1)
    return []
