"""Power loss of a whole cluster (SPEC K1): all nodes lose their unsynced writes at the same time."""

from __future__ import annotations

import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster_processes import ClusterProcesses, NodeProcess, cluster_processes
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.lanes import seeds

#: Bytes. SQLite checkpoints, and hence syncs, only larger write-ahead logs, so a smaller one may be entirely unsynced.
UNSYNCED = 900 * 4120


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


def drop_unsynced_writes(node: NodeProcess, rng: random.Random) -> None:
    """Truncate the writes since the last sync at a random position, independently in each file."""
    for path in sorted(node.data.rglob("*.db-wal")):
        size = path.stat().st_size
        assert size < UNSYNCED, f"{path}: part of it may have been synced"
        os.truncate(path, rng.choice((0, size // 2, rng.randrange(size + 1), size)))
    for path in node.data.rglob("*.db-shm"):
        path.unlink()


@pytest.mark.parametrize("seed", seeds(1, 2))
def test_acknowledged_writes_survive_a_power_loss_of_all_nodes(cluster: ClusterProcesses, seed: int) -> None:  # K1
    rng = random.Random(seed)
    workload = Workload(cluster, timeout=2.0)
    with workload.running():
        for _ in range(2):
            workload.wait_for_acks(15)
            for node in cluster.nodes.values():
                node.kill()
            for node in cluster.nodes.values():
                drop_unsynced_writes(node, rng)
            cluster.start()
            wait_until_converged(cluster)
        workload.wait_for_acks(5)
    workload.check()
    cluster.stop()
    workload.check_files()
