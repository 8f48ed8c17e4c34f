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
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import uvloop

from tests.support.free_ports import free_port
from tests.support.server_process import RunningServer

from . import common
from .common import cpu_seconds
from .figure import Bench, Figure
from .raw import post
from .sql import insert_body

CONNECTIONS = 64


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
    ]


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
    numbers = itertools.count(time.time_ns())

    def insert() -> str:
        return f"{{{insert_body('h', next(numbers))}}}"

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
