"""Hocuspocus, a server for Yjs documents, for comparison with the feed: the delay and the cost of a message.

It keeps documents in memory and broadcasts edits before they are on disk; it has neither SQL nor contracts.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

import uvloop
from pycrdt import Doc, Map, create_update_message, write_message

from tests.support.free_ports import free_port
from tests.support.server_process import TIMEOUT, RunningServer

from . import common
from .fanout import AUDIENCE, RATE, SECONDS, Broadcast, open_broadcast
from .figure import Bench, Figure, quantile
from .raw import AsyncWebSocket, binary_frame, upgrade

PROGRAMS = Path(__file__).with_suffix("")
SUBSCRIBERS = 10
INSTALL = ["npm", "install", "--silent", "--no-audit", "--no-fund", "--no-package-lock"]
#: Edits in one round, and rounds in one run. The first edits are not measured, because Node compiles its code then.
EDITS = 30
ROUNDS = 3
WARM_UP_EDITS = 200
#: Each message of Hocuspocus begins with the name of its document. `AUTH` has an empty token.
DOCUMENT = write_message(b"plan")
AUTH = DOCUMENT + b"\x02\x00\x00"


class Hocuspocus(NamedTuple):
    pid: int
    port: int


def measure(bench: Bench) -> list[Figure]:
    """Returns no figures if npm cannot install it."""
    folder = bench.data()
    shutil.copytree(PROGRAMS, folder)
    if subprocess.run(INSTALL, cwd=folder, capture_output=True).returncode:
        return []
    runs = [delays(folder) for _ in range(bench.runs)]
    with RunningServer(bench.data()) as server, running(folder) as peer:
        ours, theirs = zip(*uvloop.run(message_costs(server, peer, ROUNDS * bench.runs)), strict=True)
    name = f"Hocuspocus: delivery latency, {SUBSCRIBERS} subscribers, {RATE} edits/s"
    message = f"message to one of {AUDIENCE} subscribers"
    return [
        Figure(f"{name}, p50", "ms", tuple(quantile(run, 0.5) for run in runs)),
        Figure(f"{name}, p99", "ms", tuple(quantile(run, 0.99) for run in runs)),
        Figure(f"Hocuspocus: {message}", "µs of CPU time", theirs),
        Figure(f"Sharelite: {message}", "µs of CPU time", ours),
        Figure(f"Sharelite: {message}", "x Hocuspocus", common.ratios(ours, theirs), at_most=1.4),
    ]


@contextmanager
def running(folder: Path) -> Iterator[Hocuspocus]:
    port = free_port()
    with subprocess.Popen(["node", "server.js", str(port)], cwd=folder, stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout is not None and server.stdout.readline() == b"listening\n"
            yield Hocuspocus(server.pid, port)
        finally:
            server.kill()


def delays(folder: Path) -> list[float]:
    """Milliseconds of each edit to each subscriber."""
    with running(folder) as server:
        words = [str(number) for number in (server.port, SUBSCRIBERS, RATE, SECONDS)]
        done = subprocess.run(["node", "client.js", *words], cwd=folder, capture_output=True, check=True, timeout=120)
    measured: list[float] = json.loads(done.stdout)
    return measured


async def message_costs(server: RunningServer, peer: Hocuspocus, rounds: int) -> list[list[float]]:
    """For each round, the microseconds of Sharelite and of Hocuspocus. Both get the same client, by turns."""
    ours = await open_broadcast(server, common.project(server, "fan-out"))
    writer, *subscribers = [await connect(peer.port) for _ in range(AUDIENCE + 1)]
    broadcasts = {server.pid: ours, peer.pid: Broadcast(writer, subscribers, partial(set_value, Doc()))}
    for broadcast in broadcasts.values():
        await broadcast.send(WARM_UP_EDITS)
    costs = [
        [await common.cpu_microseconds(pid, partial(broadcast.send, EDITS)) for pid, broadcast in broadcasts.items()]
        for _ in range(rounds)
    ]
    for broadcast in broadcasts.values():
        broadcast.hang_up()
    return costs


async def connect(port: int) -> AsyncWebSocket:
    _, ws = await asyncio.get_running_loop().create_connection(AsyncWebSocket, "127.0.0.1", port)
    authenticated = asyncio.Event()
    ws.on_message = lambda message: authenticated.set()
    ws.transport.write(upgrade(port, "plan") + binary_frame(AUTH))
    await asyncio.wait_for(authenticated.wait(), TIMEOUT)
    return ws


def set_value(document: Doc[Map[int]], value: int) -> bytes:
    """The frame that changes one property."""
    updates: list[bytes] = []
    subscription = document.observe(lambda event: updates.append(event.update))
    document.get("row", type=Map)["c0"] = value
    document.unobserve(subscription)
    return binary_frame(DOCUMENT + create_update_message(updates[0]))
