"""Full or damaged disks in a cluster (SPEC K13, K16): one node is affected, the others continue."""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster_processes import ClusterProcesses, NodeProcess, cluster_processes
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.lanes import long_except
from tests.support.server_process import TIMEOUT
from tests.support.small_disks import disks, fill

RECOVERY_SECONDS = 20.0


@pytest.fixture
def small(tmp_path: Path) -> Iterator[ClusterProcesses]:
    """Every node on a disk of 48 MB."""
    with disks(tmp_path), cluster_processes(tmp_path) as created:
        yield created


def wait_until_unready(node: NodeProcess) -> None:
    """Wait until a node has exited or is no longer ready."""
    deadline = time.monotonic() + TIMEOUT
    pause = threading.Event()
    while node.alive and node.request("GET", "/readyz")[0] == 200:
        assert time.monotonic() < deadline
        pause.wait(0.05)


@pytest.mark.parametrize("who", long_except(["leader", "follower"], "leader"))
def test_a_node_with_a_full_disk_stops_no_other_and_recovers(small: ClusterProcesses, who: str) -> None:  # K16
    workload = Workload(small, timeout=1.0)
    with workload.running():
        workload.wait_for_acks(20)
        leader = small.leader()
        full = leader if who == "leader" else next(node for node in small.nodes.values() if node is not leader)
        ballast = fill(full.data)
        assert workload.wait_for_acks(20) < RECOVERY_SECONDS
        wait_until_unready(full)
        ballast.unlink()
        if not full.alive:
            full.start()
        wait_until_converged(small)
        workload.wait_for_acks(20)
    workload.check()
    small.stop()
    workload.check_files()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


def flip(path: Path) -> None:
    """Damage every 509th byte of a file, except in its first page."""
    content = bytearray(path.read_bytes())
    used = len(content.rstrip(b"\0"))
    content[4096:used:509] = bytes(byte ^ 0x10 for byte in content[4096:used:509])
    path.write_bytes(content)


def files(node: NodeProcess, project: str, what: str) -> list[Path]:
    if what == "journal":
        return [path for path in (node.data / "raft").rglob("*") if path.is_file() and path.stat().st_size > 8192]
    return [path for path in (node.data / "projects" / project).glob(f"{what}.db*") if not path.name.endswith("-shm")]


def restart_damaged(cluster: ClusterProcesses, workload: Workload, what: str) -> NodeProcess:
    """Restart a follower on damaged files."""
    leader = cluster.leader()
    victim = next(node for node in cluster.nodes.values() if node is not leader)
    victim.kill()
    for path in files(victim, workload.project, what):
        flip(path)
    victim.begin()
    assert workload.wait_for_acks(20) < RECOVERY_SECONDS
    return victim


@pytest.mark.parametrize("what", long_except(["log", "data"], "log"))
def test_a_project_with_flipped_bits_is_rebuilt(cluster: ClusterProcesses, what: str) -> None:  # K13
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(100)
        restart_damaged(cluster, workload, what).wait()
        wait_until_converged(cluster)
        workload.wait_for_acks(20)
    workload.check()
    cluster.stop()
    workload.check_files()


def damage_while_running(cluster: ClusterProcesses, workload: Workload, what: str) -> NodeProcess:
    """Damage the files of a running follower."""
    leader = cluster.leader()
    victim = next(node for node in cluster.nodes.values() if node is not leader)
    for path in files(victim, workload.project, what):
        flip(path)
    assert workload.wait_for_acks(50) < RECOVERY_SECONDS
    return victim


def test_flipped_bits_in_a_follower_log_are_detected_on_read(cluster: ClusterProcesses) -> None:  # K13
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(100)
        victim = damage_while_running(cluster, workload, "log")
        victim.wait_for_path(f"/v1/projects/{workload.project}/commits?after=0&limit=1000")
        wait_until_converged(cluster)
    workload.check()
    cluster.stop()
    workload.check_files()


@pytest.mark.long
def test_flipped_bits_in_a_follower_database_are_repaired_at_its_next_start(cluster: ClusterProcesses) -> None:  # K13
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(100)
        victim = damage_while_running(cluster, workload, "data")
        victim.stop()
        victim.start()
        wait_until_converged(cluster)
        workload.wait_for_acks(20)
    workload.check()
    cluster.stop()
    workload.check_files()


@pytest.mark.long
def test_a_node_with_flipped_bits_in_its_journal_does_not_start(cluster: ClusterProcesses) -> None:  # K17
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        workload.wait_for_acks(100)
        victim = restart_damaged(cluster, workload, "journal")
        assert victim.process is not None and victim.process.wait(TIMEOUT) != 0
        assert re.search(r"raft/\S+\.journal: the record at \d+ (was synced and )?is damaged", victim.log.read_text())
        del cluster.nodes[victim.name]
        workload.wait_for_acks(20)
    workload.check()
