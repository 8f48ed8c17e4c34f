"""Single-row inserts by SQL over HTTP, compared with plain Starlette that answers the same requests.

The ratio holds on any machine, because both servers run back to back under the same load generator.
"""

from __future__ import annotations

import asyncio
import itertools
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import uvloop

from tests.support.free_ports import free_port
from tests.support.server_process import TIMEOUT, RunningServer

from . import common
from .common import cpu_seconds
from .figure import Bench, Figure
from .hostile_workspace import create_project, token_for, write_keys
from .raw import post
from .sql import insert_body

CONNECTIONS = 64
#: Inserts of each connection in one run with tokens.
INSERTS = 100


class Address(NamedTuple):
    """Where the inserts go, and the process that answers them."""

    port: int
    path: str
    pid: int


class Load(NamedTuple):
    rate: float
    #: Processor time of the server for one request, in microseconds.
    cost: float


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data()) as server, plain(bench.data()) as starlette:
        sharelite = Address(server.port, f"/v1/projects/{common.project(server, 'http')}/sql", server.pid)
        runs = [(load(sharelite, bench.seconds), load(starlette, bench.seconds)) for _ in range(bench.runs)]
    name = f"single-row inserts over {CONNECTIONS} HTTP connections"
    return [
        Figure(name, "inserts/s", tuple(ours.rate for ours, _ in runs)),
        Figure("single-row inserts, plain Starlette", "requests/s", tuple(theirs.rate for _, theirs in runs)),
        Figure(
            "CPU time per HTTP insert",
            "x plain Starlette",
            tuple(ours.cost / theirs.cost for ours, theirs in runs),
            at_most=2.0,
        ),
        Figure(f"{name}, with tokens", "µs of CPU time", costs_with_tokens(bench)),
    ]


def costs_with_tokens(bench: Bench) -> tuple[float, ...]:
    data = bench.data()
    with RunningServer(data, "--keys", str(write_keys(data))) as server:
        run = inserts_with_tokens(server, INSERTS)
        costs = []
        for _ in range(bench.runs + 1):
            before = common.cpu_seconds_with_children(server.pid)
            count = run()
            costs.append(1e6 * (common.cpu_seconds_with_children(server.pid) - before) / count)
    return tuple(costs[1:])  # the first run starts the query process


def inserts_with_tokens(server: RunningServer, count: int) -> Callable[[], int]:
    """Create a project on a server with keys. The result makes `count` inserts for each of 64 users, each after the
    answer to the one before, and returns the total."""
    path = f"/v1/projects/{uvloop.run(create_project(server.port, 'acme'))}/sql"
    tokens = [token_for("acme", f"user-{number}") for number in range(CONNECTIONS)]

    async def run() -> int:
        insert = new_inserts()
        posters = [await post(server.port, path, insert, token=token, limit=count) for token in tokens]
        for poster in posters:
            await asyncio.wait_for(poster.finished.wait(), TIMEOUT)
            poster.transport.close()
        return sum(poster.done for poster in posters)

    return lambda: uvloop.run(run())


def new_inserts() -> Callable[[], str]:
    """The result returns the body of a request that inserts a new row."""
    numbers = itertools.count(time.time_ns())
    return lambda: f"{{{insert_body('h', next(numbers))}}}"


@contextmanager
def plain(folder: Path) -> Iterator[Address]:
    port = free_port()
    command = [sys.executable, "-m", "bench.plain_starlette", str(port), str(folder / "plain.db")]
    process = subprocess.Popen(command, cwd=Path(__file__).parent.parent)
    try:
        while process.poll() is None:
            with suppress(ConnectionRefusedError), closing(socket.create_connection(("127.0.0.1", port))):
                break
            time.sleep(0.1)
        yield Address(port, "/sql", process.pid)
    finally:
        process.terminate()
        process.wait()


def load(address: Address, seconds: float) -> Load:
    """Keep one insert in flight on each connection, and measure after a warm-up."""
    return uvloop.run(_load(address, seconds))


async def _load(address: Address, seconds: float) -> Load:
    insert = new_inserts()
    posters = [await post(address.port, address.path, insert, place) for place in range(CONNECTIONS)]
    await asyncio.sleep(min(1.0, seconds))
    before = sum(each.done for each in posters)
    busy = cpu_seconds(address.pid)
    start = time.perf_counter()
    await asyncio.sleep(seconds)
    done = sum(each.done for each in posters) - before
    elapsed = time.perf_counter() - start
    busy = cpu_seconds(address.pid) - busy
    for poster in posters:
        assert not poster.transport.is_closing(), "the connection was lost during the run"
        poster.transport.close()
    return Load(done / elapsed, 1e6 * busy / done)
