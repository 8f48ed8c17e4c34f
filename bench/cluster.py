"""A cluster of three nodes on this machine, each with two processes and real syncs: the cost of a commit, also while
nodes crash, return and join. A single node is measured at the same time for comparison."""

from __future__ import annotations

import asyncio
import json
import re
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import uvloop

from tests.support.cluster_processes import ClusterProcesses, NodeProcess, cluster_processes, node_address
from tests.support.cluster_workload import wait_until_converged
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.server_thread import NOTES

from . import common
from .common import cpu_seconds
from .figure import Bench, Figure, quantile
from .raw import BlockingWebSocket, new_client, push
from .sequential import latencies, medians
from .throughput import PROJECTS, edit_figures, load, open_writers

IN_FLIGHT = 3
WRITES = PROJECTS * IN_FLIGHT
FAILOVERS = 10
OFFLINE_SECONDS = 20.0
PER_SECOND = 200
JOINING_MB = 200
JOINING_MB_FULL = 1000
PROJECT_MB = 20
#: Seconds after a load in which each node publishes its snapshots.
SNAPSHOT_SECONDS = 30.0
IDLE_SECONDS = 10.0
JOINING_SECONDS = 900.0
BASELINE_SECONDS = 20.0
ATTEMPTS = 100
PAUSE = 0.005
POLL_SECONDS = 0.05


def measure(bench: Bench) -> list[Figure]:
    folder = bench.data()
    folder.mkdir()
    with cluster_processes(folder) as cluster, RunningServer(bench.data()) as baseline:
        return [
            *latency_figures(bench, cluster, baseline),
            *throughput_figures(bench, cluster, baseline),
            *edit_figures(bench, cluster.leader(), lambda: cluster_seconds(cluster)),
            *recovery_figures(cluster),
            *join_figures(cluster, JOINING_MB_FULL if bench.full else JOINING_MB),
        ]


def latency_figures(bench: Bench, cluster: ClusterProcesses, baseline: RunningServer) -> list[Figure]:
    leader = cluster.leader()
    project = common.project(leader, "sequence")
    other = common.project(baseline, "sequence")
    follower = follower_with(cluster, project)
    at_leader = []
    at_follower = []
    single = []
    for _ in range(bench.runs):
        at_leader.append(latencies(leader, project))
        at_follower.append(latencies(follower, project))
        single.append(latencies(baseline, other))
    return [
        Figure("commit latency at the leader, p50", "ms", medians(at_leader, 0.5), at_most=3),
        Figure("commit latency at the leader, p99", "ms", medians(at_leader, 0.99), at_most=20),
        Figure("commit latency through a follower, p50", "ms", medians(at_follower, 0.5), at_most=5),
        Figure("commit latency, single-server baseline, p50", "ms", medians(single, 0.5)),
    ]


def throughput_figures(bench: Bench, cluster: ClusterProcesses, baseline: RunningServer) -> list[Figure]:
    leader = cluster.leader()
    project = common.project(leader, "throughput")
    other = common.project(baseline, "throughput")
    several = [common.project(leader, f"throughput {number}") for number in range(PROJECTS)]
    one = []
    cost = []
    single = []
    many = []
    for _ in range(bench.runs):
        before = cluster_seconds(cluster)
        one.append(uvloop.run(load(leader, project, bench.seconds))[0])
        cost.append((cluster_seconds(cluster) - before) / (one[-1] * bench.seconds) * 1e6)
        many.append(uvloop.run(load_projects(leader, several, bench.seconds)))
        single.append(uvloop.run(load(baseline, other, bench.seconds))[0])
    return [
        Figure("throughput, 64 in flight, one project", "commits/s", tuple(one), at_least=2500),
        Figure(f"throughput, {WRITES} in flight, {PROJECTS} projects", "commits/s", tuple(many), at_least=2000),
        Figure("throughput, 64 in flight, single-server baseline", "commits/s", tuple(single)),
        Figure("CPU time per commit, all six processes", "µs", tuple(cost)),
    ]


def recovery_figures(cluster: ClusterProcesses) -> list[Figure]:
    wait_until_converged(cluster)
    time.sleep(SNAPSHOT_SECONDS)
    idle = idle_share(cluster)
    project = common.project(cluster.leader(), "recovery")
    failovers = [failover_seconds(cluster, project) for _ in range(FAILOVERS)]
    wait_until_converged(cluster)
    catch_up = catch_up_seconds(cluster, project)
    return [
        Figure("idle CPU usage, busiest node", "% of a core", (idle,), at_most=3),
        Figure("failover time after kill -9 of the leader, p95 of 10", "s", (quantile(failovers, 0.95),), at_most=2),
        Figure("restart and catch-up after 20 s offline at 200 commits/s", "s", (catch_up,), at_most=5),
    ]


def join_figures(cluster: ClusterProcesses, megabytes: int) -> list[Figure]:
    """An empty node joins while others write."""
    leader = cluster.leader()
    project = common.project(leader, "joining")
    for number in range(megabytes // PROJECT_MB):
        fill(leader, f"full {number}", PROJECT_MB)
    wait_until_converged(cluster)
    with SteadyWriter(leader, project).writing() as baseline:
        time.sleep(BASELINE_SECONDS)
    with SteadyWriter(leader, project).writing() as steady:
        started = time.perf_counter()
        cluster.addresses["d"] = node_address()
        cluster.nodes["d"] = cluster.new_node("d", joins=True)
        cluster["d"].begin()
        cluster["d"].wait(JOINING_SECONDS)
        wait_for_catch_up(leader, cluster["d"], project)
        took = time.perf_counter() - started
    name = f"new node fetches {megabytes:,} MB"
    return [
        Figure("commit latency before a node joins, p99", "ms", (quantile(baseline.latencies, 0.99) * 1000,)),
        Figure(f"{name}: commit latency, p99", "ms", (quantile(steady.latencies, 0.99) * 1000,), at_most=250),
        Figure(f"{name}: catch-up time", "s", (took,)),
    ]


def follower_with(cluster: ClusterProcesses, project: str) -> NodeProcess:
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes.values() if node is not leader)
    follower.wait_for_path(f"/v1/projects/{project}")
    return follower


async def load_projects(server: NodeProcess, projects: Sequence[str], seconds: float) -> float:
    """Commits per second, spread over several projects."""
    first = time.time_ns() % 2**40
    writers = [(await open_writers(server, project, 1, first))[0] for project in projects]
    start = time.perf_counter()
    for writer in writers:
        writer.more(IN_FLIGHT)
    await asyncio.sleep(seconds)
    elapsed = time.perf_counter() - start
    for writer in writers:
        writer.wire.hang_up()
    return sum(writer.done for writer in writers) / elapsed


def cluster_seconds(cluster: ClusterProcesses) -> float:
    """Processor seconds of all nodes."""
    return sum(node_seconds(node) for node in cluster.running())


def node_seconds(node: NodeProcess) -> float:
    return cpu_seconds(node.pid) + cpu_seconds(node.raft_pid())


def idle_share(cluster: ClusterProcesses) -> float:
    """Percent of a core that the busiest node takes while the cluster is idle."""
    before = {node.name: node_seconds(node) for node in cluster.running()}
    time.sleep(IDLE_SECONDS)
    return max(node_seconds(node) - before[node.name] for node in cluster.running()) / IDLE_SECONDS * 100


def failover_seconds(cluster: ClusterProcesses, project: str) -> float:
    """Seconds from the crash of the leader until another node acknowledges a write. Restarts the crashed node."""
    leader = cluster.leader()
    other = follower_with(cluster, project)
    changes = {"changes": [["s", "item", ["r0"], {"c0": time.time_ns() % 2**40}]]}
    leader.kill()
    start = time.perf_counter()
    while other.request("POST", f"/v1/projects/{project}/mutations", changes)[0] != 200:
        time.sleep(PAUSE)
    took = time.perf_counter() - start
    leader.start()
    wait_until_converged(cluster)
    return took


def catch_up_seconds(cluster: ClusterProcesses, project: str) -> float:
    """Seconds from the start of a node that was offline until it has everything acknowledged before its start."""
    leader = cluster.leader()
    follower = follower_with(cluster, project)
    with SteadyWriter(leader, project).writing():
        follower.kill()
        time.sleep(OFFLINE_SECONDS)
        started = time.perf_counter()
        follower.start()
        wait_for_catch_up(leader, follower, project)
        return time.perf_counter() - started


def wait_for_catch_up(leader: NodeProcess, node: NodeProcess, project: str) -> None:
    """Wait until a node has the leader's current version."""
    target = version(leader, project)
    deadline = time.monotonic() + TIMEOUT
    while version(node, project) < target:
        assert time.monotonic() < deadline, f"node {node.name} did not catch up"
        time.sleep(POLL_SECONDS)  # Polling more often would take much of a core.


def version(node: NodeProcess, project: str) -> int:
    """The node's version of the project; -1 if it does not know the project yet."""
    status, answer = node.request("GET", f"/v1/projects/{project}?level=any")
    return int(answer["version"]) if status == 200 and answer["version"] is not None else -1


def fill(leader: NodeProcess, name: str, megabytes: int) -> None:
    """Create a project of this many MB, with mutations of 2 MB."""
    project = leader.create(name, NOTES)
    client = new_client()
    for part in range(megabytes // 2):
        text = f"{part:04}" * 500
        changes = [["i", "note", [f"{part}-{row}"], {"text": text}] for row in range(1000)]
        body = json.dumps({"id": [client, part + 1], "changes": changes}).encode()
        for _ in range(ATTEMPTS):  # On a busy machine the leader may change meanwhile.
            status, answer = leader.request("POST", f"/v1/projects/{project}/mutations", body)
            if status == 200:
                break
            time.sleep(POLL_SECONDS)
        assert status == 200, answer


class SteadyWriter(threading.Thread):
    """Writes at a constant rate. `latencies`: seconds from sending to the commit."""

    def __init__(self, node: NodeProcess, project: str) -> None:
        super().__init__(name="steady")
        self._client = new_client()
        self._ws = BlockingWebSocket(node.port, project, self._client)
        self._stopped = threading.Event()
        self._sent: list[float] = []
        self.latencies: list[float] = []

    @contextmanager
    def writing(self) -> Iterator[SteadyWriter]:
        receiver = threading.Thread(target=self._receive, name="receiver")
        self.start()
        receiver.start()
        try:
            yield self
        finally:
            self._stopped.set()
            self.join()
            receiver.join()
            self._ws.close()

    def run(self) -> None:
        started = time.perf_counter()
        while not self._stopped.is_set():
            counter = len(self._sent) + 1
            time.sleep(max(0.0, started + counter / PER_SECOND - time.perf_counter()))
            self._sent.append(time.perf_counter())
            self._ws.send(push(self._client, counter, common.set_value(counter, 3, time.time_ns() % 2**40)))

    def _receive(self) -> None:
        mine = re.compile(rf'"id":\["{self._client}",(\d+)\]'.encode())
        while not self._stopped.is_set() or len(self.latencies) < len(self._sent):
            counters = mine.findall(self._ws.receive())
            now = time.perf_counter()
            self.latencies += [now - self._sent[int(counter) - 1] for counter in counters]
