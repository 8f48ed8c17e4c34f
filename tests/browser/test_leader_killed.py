"""The leader of a cluster is killed while a user works at another node: the editor continues, and no edit is lost."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.cli.commands.demo import CONTRACT, PROJECT
from tests.browser.conftest import Open
from tests.support.cluster_processes import ClusterProcesses, cluster_processes
from tests.support.cluster_workload import wait_until_converged
from tests.support.demo_data import demo_operations
from tests.support.scene_editor import Scene
from tests.support.server_process import ROOT


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path, "--contracts", str(ROOT / "contracts")) as made:
        leader = made.leader()
        leader.wait_for_path(f"/v1/contracts/{CONTRACT}")
        project = leader.create(PROJECT, CONTRACT)
        rows = [[each.op, each.table, list(each.key), dict(each.values)] for each in demo_operations(300)]
        assert made["a"].request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})[0] == 200
        yield made


def test_a_window_keeps_editing_while_the_leader_is_killed_and_no_edit_is_lost(
    cluster: ClusterProcesses, open_window: Open
) -> None:  # K1, K2
    leader = cluster.leader()
    here, there = (node for node in cluster.nodes.values() if node is not leader)
    ada, bob = (Scene(open_window(f"{node.url}/demo/?user={name}")) for node, name in ((here, "Ada"), (there, "Bob")))
    city = ada.city(5)
    version = ada.version
    ada.select(f"city:{city}")
    before = int(ada.drawn(city)["size"])
    sizes = range(before + 1, before + 21)
    for step, size in enumerate(sizes):
        ada.slide("icon.size", size)
        if step == 8:
            leader.kill()
    ada.wait_until_saved()
    bob.shows(city, "size", sizes[-1])
    ada.wait_for_version(version + len(sizes))
    assert ada.version == version + len(sizes), "each slider release is one commit, even across leaders"
    leader.start()
    wait_until_converged(cluster)
