"""The leader of a cluster is killed while a user works at another node: the editor continues, and no edit is lost."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.cli.demo_projects import DEMO_DATA, DemoCommit, DemoProject, load_projects
from sharelite.cli.remote_server import RemoteServer
from tests.browser.conftest import Open
from tests.support.cluster_processes import ClusterProcesses, cluster_processes
from tests.support.cluster_workload import wait_until_converged
from tests.support.site_application import CRACK, save_size, select, wait_for_size
from tests.support.site_editor import SiteWindow


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    site = DemoProject("Site", "Site", "", [DemoCommit([("i", "annotation", ["crack"], {"name": "Crack"})])])
    with cluster_processes(tmp_path) as made:
        with RemoteServer(made.leader().url, None) as leader:
            load_projects(leader, [site], DEMO_DATA)
        wait_until_converged(made)
        yield made


def test_a_window_keeps_editing_while_the_leader_is_killed_and_no_edit_is_lost(
    cluster: ClusterProcesses, open_window: Open
) -> None:  # K1, K2
    leader = cluster.leader()
    followers = (node for node in cluster.nodes.values() if node is not leader)
    ada, bob = (SiteWindow(open_window(f"{node.url}/demo/?project=name:Site")) for node in followers)
    version = ada.version
    select(ada.page, CRACK)
    sizes = range(30, 38)
    for size in sizes:
        save_size(ada.page, size)
        if size == sizes[3]:
            leader.kill()
    ada.wait_until_saved()
    wait_for_size(bob.page, sizes[-1])
    ada.wait_for_version(version + len(sizes))
    assert ada.version == version + len(sizes), "each OK is one commit, even across leaders"
    leader.start()
    wait_until_converged(cluster)
