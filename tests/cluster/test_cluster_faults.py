"""A cluster of real processes under kill -9, stops and restarts (SPEC K1, K2): no acknowledged write is lost, none is
applied twice, and the history is linearizable."""

from __future__ import annotations

import random
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from http.client import HTTPException
from itertools import cycle, product
from pathlib import Path

import pytest

from sharelite.storage.snapshots.manifest import parse_name
from tests.support.cluster_processes import ClusterProcesses, cluster_processes
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.linearizability import INFINITE, Operation, linearizable

ROUNDS = 4
LONG_ROUNDS = 100
#: Seconds until a write must succeed after all nodes are back.
RECOVERY_SECONDS = 5.0
#: Longer than any timeout of a node for messages from others.
ALONE_SECONDS = 12.0
#: Background activity while nodes are killed.
Background = Callable[[Workload], AbstractContextManager[object]]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


def victims(cluster: ClusterProcesses, kind: str, rng: random.Random) -> list[str]:
    leader = cluster.leader().name
    others = sorted(set(cluster.nodes) - {leader})
    rng.shuffle(others)
    return {"leader": [leader], "follower": others[:1], "two": [leader, others[0]], "all": [leader, *others]}[kind]


def run_rounds(cluster: ClusterProcesses, count: int, seed: int, background: Background = nullcontext) -> None:
    rng = random.Random(seed)
    workload = Workload(cluster)
    with workload.running(), background(workload):
        for number in range(count):
            workload.wait_for_acks(20)
            kind = ("leader", "follower", "two", "all")[number % 4]
            down = victims(cluster, kind, rng)
            for name in down:
                cluster[name].kill()
            if len(down) == 1:
                workload.wait_for_acks(5)
            rng.shuffle(down)
            for name in down:
                cluster[name].begin()
            for name in down:
                cluster[name].wait()
            wait_until_converged(cluster)
            workload.wait_for_acks(1, RECOVERY_SECONDS)
    workload.check()
    cluster.stop()
    workload.check_files()


def test_killed_nodes_lose_no_acknowledged_write(cluster: ClusterProcesses) -> None:  # K1, K2
    run_rounds(cluster, ROUNDS, 1)


@contextmanager
def requesting_snapshots(workload: Workload) -> Iterator[None]:
    """Request the current database from one node after the other."""
    stop = threading.Event()
    rng = random.Random(6)

    def request_snapshots() -> None:
        while not stop.wait(0.05):
            with suppress(OSError, HTTPException):
                rng.choice(list(workload.cluster.nodes.values())).request("GET", f"/v1/projects/{workload.project}/db")

    requester = threading.Thread(target=request_snapshots)
    requester.start()
    try:
        yield
    finally:
        stop.set()
        requester.join()


@pytest.mark.long
def test_snapshots_are_identical_after_nodes_were_killed(cluster: ClusterProcesses) -> None:  # K9, I4
    run_rounds(cluster, 4, 5, requesting_snapshots)
    folder = cluster["a"].data.parent
    names = [parse_name(path.name) for path in folder.glob("*/projects/*/snapshots/*")]
    found = {(name.seq, name.hash) for name in names if name is not None}
    assert len(found) > 4 and len({seq for seq, _ in found}) == len(found)
    assert not list(folder.glob("*/projects/*/*.diverged"))


@pytest.mark.long
def test_killed_nodes_lose_no_acknowledged_write_in_a_hundred_rounds(cluster: ClusterProcesses) -> None:  # K1, K2
    run_rounds(cluster, LONG_ROUNDS, 2)


@pytest.mark.long
def test_wrong_clocks_lose_no_acknowledged_write(tmp_path: Path) -> None:  # K7
    cluster = ClusterProcesses(tmp_path)
    cluster["b"].fake_clock("+40d x1.1")
    cluster["c"].fake_clock("-40d x0.95")
    try:
        cluster.start()
        run_rounds(cluster, 8, 7)
    finally:
        cluster.stop()


@contextmanager
def clocks_set(workload: Workload) -> Iterator[None]:
    """Set the time of day of two nodes back and forth every second."""
    stop = threading.Event()
    jumps = product(("+40d", "-40d", "+0s"), "bc")

    def jump() -> None:
        for how, node in cycle(jumps):
            workload.cluster[node].set_time(how)
            if stop.wait(1.0):
                return

    jumping = threading.Thread(target=jump)
    jumping.start()
    try:
        yield
    finally:
        stop.set()
        jumping.join()


@pytest.mark.long
def test_jumping_clocks_lose_no_acknowledged_write(tmp_path: Path) -> None:  # K7
    cluster = ClusterProcesses(tmp_path)
    for node in "bc":
        cluster[node].set_time("+0s")
    try:
        cluster.start()
        run_rounds(cluster, 4, 8, clocks_set)
    finally:
        cluster.stop()
    days = {line[8:18] for line in (tmp_path / "b.log").read_text().splitlines() if line.startswith('{"at": "')}
    assert len(days) > 1, "the node's clock must have jumped"


def test_a_paused_leader_is_replaced_and_serves_no_stale_read(cluster: ClusterProcesses) -> None:  # K2, K6
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(20)
        leader = cluster.leader()
        leader.send(signal.SIGSTOP)
        try:
            workload.wait_for_acks(10)
            threading.Event().wait(3.0)
        finally:
            leader.send(signal.SIGCONT)
        workload.wait_for_acks(20)
        wait_until_converged(cluster)
    workload.check()


def pause_nodes(cluster: ClusterProcesses, rounds: int, most: float, seed: int) -> None:
    """Pause leaders and followers alternately (SIGSTOP), then let them continue."""
    rng = random.Random(seed)
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        for turn in range(rounds):
            (name,) = victims(cluster, ("follower", "leader")[turn % 2], rng)
            cluster[name].send(signal.SIGSTOP)
            try:
                assert workload.wait_for_acks(5) < 25
                threading.Event().wait(rng.uniform(1.0, most))
            finally:
                cluster[name].send(signal.SIGCONT)
            workload.wait_for_acks(10)
            wait_until_converged(cluster)
    workload.check()
    cluster.stop()
    workload.check_files()


@pytest.mark.long
def test_briefly_paused_nodes_lose_no_acknowledged_write(cluster: ClusterProcesses) -> None:  # K2
    pause_nodes(cluster, 2, 2.0, 3)


@pytest.mark.long
def test_long_paused_nodes_lose_no_acknowledged_write(cluster: ClusterProcesses) -> None:  # K2
    pause_nodes(cluster, 20, 30.0, 4)


@pytest.mark.long
def test_a_client_ahead_of_a_restarted_node_is_not_reset(cluster: ClusterProcesses) -> None:  # K8
    """One node misses the last commits, and is alone for a while when the cluster restarts."""
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(10)
        leader = cluster.leader()
        behind, *others = [node for node in cluster.nodes.values() if node is not leader] + [leader]
        behind.kill()
        workload.wait_for_acks(10)
        for node in others:
            node.kill()
        for listener in workload.listeners:
            listener.node_name = behind.name
        behind.begin()
        threading.Event().wait(ALONE_SECONDS)
        for node in others:
            node.begin()
        wait_until_converged(cluster)
        workload.wait_for_acks(5)
    workload.check()


def test_five_nodes_work_without_two(tmp_path: Path) -> None:  # K2
    with cluster_processes(tmp_path, names="abcde") as five:
        workload = Workload(five)
        with workload.running():
            workload.wait_for_acks(20)
            down = victims(five, "two", random.Random(5))
            for name in down:
                five[name].kill()
            assert workload.wait_for_acks(10) < 25
            five.start(*down)
            wait_until_converged(five)
        workload.check()
        five.stop()
        workload.check_files()


def test_a_rolling_restart_fails_no_client_that_retries(cluster: ClusterProcesses) -> None:  # K11
    workload = Workload(cluster)
    with workload.running():
        for name in "abc":
            workload.wait_for_acks(10)
            assert cluster[name].stop_cleanly()
            workload.wait_for_acks(5)
            cluster.start(name)
            wait_until_converged(cluster)
    workload.check()


def test_the_linearizability_check_detects_a_stale_read() -> None:  # K6
    write = [Operation(0, 1, "write", "a"), Operation(2, 3, "write", "b")]
    assert linearizable([*write, Operation(4, 5, "read", "b")])
    assert linearizable([*write, Operation(2.5, 2.6, "read", "a"), Operation(2.7, 2.8, "read", "b")])
    assert not linearizable([*write, Operation(4, 5, "read", "a")])
    assert not linearizable([*write, Operation(2.1, 2.2, "read", "b"), Operation(2.3, 2.4, "read", "a")])
    assert linearizable([write[0], Operation(2, INFINITE, "write", "b"), Operation(9, 10, "read", "a")])
