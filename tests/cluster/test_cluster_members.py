"""Nodes that join, leave, and return without their data (SPEC K10, K12)."""

from __future__ import annotations

import json
import shutil
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path

import pytest

from tests.support.cluster_processes import (
    ClusterProcesses,
    NodeProcess,
    cluster_processes,
    cluster_status,
    node_address,
)
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.lanes import long_except
from tests.support.server_process import TIMEOUT


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


@pytest.mark.parametrize("acked", long_except([1, 30], 30))
def test_a_wiped_node_rejoins_as_a_new_member(cluster: ClusterProcesses, acked: int) -> None:  # K10
    workload = Workload(cluster)
    with workload.running():
        workload.wait_for_acks(acked)
        leader = cluster.leader().name
        victim = next(name for name in "abc" if name != leader)
        cluster[victim].kill()
        shutil.rmtree(cluster[victim].data)
        workload.wait_for_acks(10)
        cluster.start(victim)
        wait_until_converged(cluster)
        cluster[victim].stop()
        cluster.start(victim)  # It is a member by now.
        wait_until_converged(cluster)
        workload.wait_for_acks(10)
    workload.check()
    assert json.loads((cluster[victim].data / "node.json").read_text())["incarnation"] == 2
    cluster.stop()
    workload.check_files()


def is_ready(node: NodeProcess) -> bool:
    try:
        return node.request("GET", "/readyz")[0] == 200
    except (OSError, HTTPException):
        return False


def start_from_old_files(cluster: ClusterProcesses, workload: Workload, victim: NodeProcess) -> bool:
    """Start a node with files from before later acknowledged writes. Returns whether it exited because of that; a
    leader elected in the meantime may not know what the node had acknowledged."""
    victim.kill()
    older = shutil.copytree(victim.data, victim.data.with_name("older"), dirs_exist_ok=True)
    cluster.start(victim.name)
    wait_until_converged(cluster)
    workload.wait_for_acks(20)
    wait_until_converged(cluster)
    victim.kill()
    shutil.rmtree(victim.data)
    older.rename(victim.data)
    victim.begin()
    pause = threading.Event()
    while victim.alive and not is_ready(victim):
        pause.wait(0.05)
    return not victim.alive


@pytest.mark.long
def test_a_node_restored_from_an_older_copy_loses_no_data(cluster: ClusterProcesses) -> None:  # K10, K17
    workload = Workload(cluster)
    with workload.running():
        workload.wait_for_acks(20)
        victim = cluster[next(name for name in "abc" if name != cluster.leader().name)]
        while not start_from_old_files(cluster, workload, victim):
            wait_until_converged(cluster)
        assert "this node acknowledged entry" in victim.log.read_text()
        workload.wait_for_acks(10)
        shutil.rmtree(victim.data / "raft")
        cluster.start(victim.name)
        wait_until_converged(cluster)
        workload.wait_for_acks(10)
    workload.check()
    cluster.stop()
    workload.check_files()


def test_a_node_joins_and_another_leaves_during_writes(cluster: ClusterProcesses) -> None:  # K12
    workload = Workload(cluster)
    with workload.running():
        workload.wait_for_acks(30)
        cluster.addresses["d"] = node_address()
        cluster.nodes["d"] = cluster.new_node("d", joins=True)
        cluster.start("d")
        wait_until_converged(cluster)
        assert {each["node"] for each in members(cluster)} == set("abcd")
        leader = cluster.leader().name
        leaves = next(name for name in "abc" if name != leader)
        assert cluster["d"].request("POST", "/v1/cluster", {"remove": leaves})[0] == 200
        cluster[leaves].stop()
        del cluster.nodes[leaves]
        wait_until_converged(cluster)
        assert {each["node"] for each in members(cluster)} == set("abcd") - {leaves}
        workload.wait_for_acks(10)
        assert_removed(cluster, "d")
    workload.check()
    cluster.stop()
    workload.check_files()


def assert_removed(cluster: ClusterProcesses, name: str) -> None:
    """A node that was removed reports it, and does not rejoin by itself after a restart."""
    if cluster.leader().name == name:
        assert cluster[name].request("POST", "/v1/cluster", {"transfer": None})[0] == 200
    assert cluster.leader().request("POST", "/v1/cluster", {"remove": name})[0] == 200
    gone = cluster.nodes.pop(name)
    reports_removal(gone)
    gone.stop()
    gone.begin()
    reports_removal(gone)
    gone.stop()
    assert name not in {each["node"] for each in members(cluster)}


def reports_removal(gone: NodeProcess) -> None:
    deadline = time.monotonic() + TIMEOUT
    status = ""
    pause = threading.Event()
    while "removed from its cluster" not in status:
        assert time.monotonic() < deadline, status
        pause.wait(0.1)
        with suppress(OSError, HTTPException):
            status = str(gone.request("GET", "/readyz")[1])


def members(cluster: ClusterProcesses) -> list[dict[str, object]]:
    status = cluster_status(cluster.leader())
    assert status is not None
    found: list[dict[str, object]] = status["nodes"]
    return found


def test_leadership_can_be_transferred_to_a_given_node_from_any_node(cluster: ClusterProcesses) -> None:  # K11
    for via in ("leader", "heir", "third"):
        wait_until_converged(cluster)
        leader = cluster.leader().name
        successor, third = sorted(set("abc") - {leader})
        place = {"leader": leader, "heir": successor, "third": third}[via]
        status, answer = cluster[place].request("POST", "/v1/cluster", {"transfer": successor})
        assert (status, answer.get("leader")) == (200, successor), (via, answer)
        assert cluster.leader().name == successor


def test_invalid_membership_changes_are_rejected_with_a_reason(cluster: ClusterProcesses) -> None:  # K12
    leader = cluster.leader().name
    wait_until_converged(cluster)
    for place in "abc":
        for body, why in (
            ({"transfer": "z"}, "no member z; the cluster has a, b, c"),
            ({"transfer": leader}, f"node {leader} is already the leader"),
            ({"remove": "z"}, "no member z"),
            ({"remove": leader}, "transfer leadership first"),
        ):
            status, answer = cluster[place].request("POST", "/v1/cluster", body)
            assert status == 409 and why in answer["error"]["message"], (place, body, answer)
