"""The replicated log of a cluster alone: three nodes on loopback, each a serving and a Raft process, sync on."""

from __future__ import annotations

import multiprocessing
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from sharelite.cluster.raft.journal import JournalSizes
from sharelite.cluster.raft.message_guard import RaftTiming
from sharelite.cluster.raft.raft_client import RaftClient
from sharelite.cluster.raft_port import Proposal, RaftRole
from tests.support.raft_processes import TIMEOUT, RealCluster

from .common import cpu_seconds
from .figure import Bench, Figure, quantile

RECORD = 200
SEQUENTIAL_RECORDS = 2000
IN_FLIGHT = 512
RECORDS = 60_000
IDLE_SECONDS = 10.0


def measure(bench: Bench) -> list[Figure]:
    runs = [one_run(bench.data()) for _ in range(bench.runs)]
    names = {
        "Raft only: throughput, 200-byte records, 512 in flight": ("records/s", None, 15_000.0),
        "Raft only: commit latency, p50": ("ms", None, None),
        "Raft only: commit latency, p99": ("ms", None, None),
        "Raft only: idle CPU usage, busiest process": ("% of a core", 3.0, None),
    }
    return [
        Figure(name, unit, tuple(run[index] for run in runs), at_most=most, at_least=least)
        for index, (name, (unit, most, least)) in enumerate(names.items())
    ]


def one_run(folder: Path) -> tuple[float, float, float, float]:
    cluster = RealCluster(folder, sizes=JournalSizes(), timing=RaftTiming())
    with ExitStack() as stack:
        nodes = [stack.enter_context(NodeProcess(cluster, index)) for index in cluster.members]
        leader = wait_for_leader(nodes)
        seconds = leader.call(throughput)
        latencies = leader.call(sequence)
        idle = max(node.call(idle_share) for node in nodes)
    return RECORDS / seconds, quantile(latencies, 0.5) * 1000, quantile(latencies, 0.99) * 1000, idle * 100


class NodeProcess:
    """The serving process of one node. It runs the functions that it is sent."""

    def __init__(self, cluster: RealCluster, index: int) -> None:
        context = multiprocessing.get_context("spawn")
        self._pipe, child_pipe = context.Pipe()
        self._process = context.Process(target=serve, args=(child_pipe, cluster, index))

    def __enter__(self) -> NodeProcess:
        self._process.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._pipe.send(None)
        self._process.join(TIMEOUT)
        if self._process.is_alive():
            self._process.kill()

    def call(self, job: Callable[[RaftClient], Any]) -> Any:
        self._pipe.send(job)
        return self._pipe.recv()


class NullListener:
    """An owner that ignores the records it receives."""

    def on_record(self, index: int, term: int, payload: bytes) -> None:
        return None

    def on_role(self, role: RaftRole) -> None:
        return None

    def on_manifest(self, index: int, term: int, manifest: bytes) -> None:
        return None

    def on_failure(self, why: str) -> None:
        raise SystemExit(why)


def serve(pipe: Connection, cluster: RealCluster, index: int) -> None:
    handle = RaftClient(cluster.setup(index))
    handle.start(NullListener())
    while (job := pipe.recv()) is not None:
        pipe.send(job(handle))
    handle.stop()


def wait_for_leader(nodes: list[NodeProcess]) -> NodeProcess:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        for node in nodes:
            if node.call(is_leader):
                return node
    raise TimeoutError("no leader was elected")


def is_leader(handle: RaftClient) -> bool:
    return handle.role.leader


def throughput(handle: RaftClient) -> float:
    """Seconds for all records."""
    waiting: deque[Future[Proposal]] = deque()
    start = time.perf_counter()
    for number in range(RECORDS):
        waiting.append(handle.propose(number.to_bytes(RECORD, "big")))
        if len(waiting) >= IN_FLIGHT:
            check(waiting.popleft())
    while waiting:
        check(waiting.popleft())
    return time.perf_counter() - start


def sequence(handle: RaftClient) -> list[float]:
    """Seconds of each record."""
    found = []
    for number in range(SEQUENTIAL_RECORDS):
        start = time.perf_counter()
        check(handle.propose(number.to_bytes(RECORD, "big")))
        found.append(time.perf_counter() - start)
    return found


def check(future: Future[Proposal]) -> None:
    assert future.result(TIMEOUT) == "committed"


def idle_share(handle: RaftClient) -> float:
    """The share of a core that the Raft process of an idle node uses."""
    assert handle.pid is not None
    before = cpu_seconds(handle.pid)
    time.sleep(IDLE_SECONDS)
    return (cpu_seconds(handle.pid) - before) / IDLE_SECONDS
