"""Disks that fail to sync (SPEC K17), once or permanently, injected into real processes with strace. A process must not
retry after a failed sync, because the second attempt may report success without having written the data (Rebello et
al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020)."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from scripts.system_tools import find_strace
from tests.support.cluster_processes import ClusterProcesses, NodeProcess, cluster_processes
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.server_process import TIMEOUT
from tests.support.server_thread import NOTES

#: Injection requires the permission to trace processes, which not every test machine grants.
pytestmark = pytest.mark.long
RECOVERY_SECONDS = 20.0
WHEN = {"once": "1", "always": "1+"}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


@contextmanager
def cannot_sync(pid: int, when: str) -> Iterator[None]:
    """From now on, the first sync of each thread, or every sync, fails with an I/O error."""
    strace = find_strace()
    assert sys.platform == "linux" and strace, "this test needs strace; skip it with `pytest -k 'not syncs'`"
    syncs = "fsync,fdatasync"
    inject = ["-e", f"trace={syncs}", "-e", f"inject={syncs}:error=EIO:when={WHEN[when]}"]
    command = [strace, "-f", "-o", "/dev/null", *inject, "-p", str(pid)]
    tracer = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    try:
        assert tracer.stderr is not None
        output = tracer.stderr.readline()
        assert "attached" in output, output
        yield
    finally:
        tracer.terminate()
        tracer.communicate(timeout=TIMEOUT)


def choose_node(cluster: ClusterProcesses, who: str) -> NodeProcess:
    leader = cluster.leader()
    return leader if who == "leader" else next(node for node in cluster.nodes.values() if node is not leader)


def wait_for_exit(node: NodeProcess) -> None:
    """Wait until the node has exited, and check that it logged the reason."""
    assert node.process is not None and node.process.wait(TIMEOUT) == 1
    output = node.log.read_text()
    assert "this cluster node has stopped" in output and ("Input/output error" in output or "IOError" in output), output


@pytest.mark.parametrize("when", ["once", "always"])
@pytest.mark.parametrize("who", ["leader", "follower"])
def test_a_node_whose_journal_cannot_be_synced_exits_without_data_loss(
    cluster: ClusterProcesses, who: str, when: str
) -> None:
    # K17
    workload = Workload(cluster, timeout=1.0)
    with workload.running():
        workload.wait_for_acks(20)
        node = choose_node(cluster, who)
        with cannot_sync(node.raft_pid(), when):
            wait_for_exit(node)
        assert workload.wait_for_acks(10) < RECOVERY_SECONDS
        node.start()
        wait_until_converged(cluster)
        workload.wait_for_acks(10)
    workload.check()
    cluster.stop()
    workload.check_files()


@pytest.mark.parametrize("when", ["once", "always"])
def test_a_node_whose_projects_cannot_be_synced_exits_without_data_loss(
    cluster: ClusterProcesses, when: str
) -> None:  # K17
    workload = Workload(cluster, timeout=1.0)
    with workload.running():
        workload.wait_for_acks(20)
        node = choose_node(cluster, "follower")
        leader = cluster.leader()
        with cannot_sync(node.pid, when):
            created = leader.create("made while a disk fails", NOTES)
            wait_for_exit(node)
        assert workload.wait_for_acks(10) < RECOVERY_SECONDS
        node.start()
        wait_until_converged(cluster)
        node.wait_for_path(f"/v1/projects/{created}?level=strict")
        workload.wait_for_acks(10)
    workload.check()
    cluster.stop()
    workload.check_files()
