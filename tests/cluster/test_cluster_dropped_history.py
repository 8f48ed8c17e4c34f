"""Dropped history in a cluster: every node erases it, and nodes that lack it still catch up (SPEC H14, H15, K10)."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.common.names import CATALOG_ID
from sharelite.config import BackupPolicy
from sharelite.replication import file_copies
from sharelite.replication.catch_up import TRIM_CHECK_SECONDS
from sharelite.storage.folder_store import open_store
from tests.http.test_dropped_history import contract
from tests.support.backup_stores import backup_index
from tests.support.cluster_processes import ClusterProcesses, cluster_processes
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.http_project import HttpProject
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.markers import files_with, is_erased, sweep_chunks
from tests.support.replicas import (
    corrupt,
    digests,
    push,
    take_offline,
    trim,
    wait_until_deleted,
    wait_until_repaired,
    write,
)
from tests.support.server_thread import NOTES as NOTES_CONTRACT
from tests.support.waiting import wait_for

MARKER = "zq7marker"
NOTES = "SELECT text FROM note"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path) as created:
        yield created


def drop(cluster: InProcessCluster, project: str, before: int) -> None:
    cluster["b"].http.delete(f"/v1/projects/{project}/history", params={"before": before}).raise_for_status()
    wait_for(lambda: all(is_erased(cluster.folder / node, project) for node in cluster.serving))


def rows(cluster: InProcessCluster, node: str, project: str) -> list[list[str]]:
    plan = HttpProject.existing(cluster[node], project)
    plan.get("versions", level="strict")
    return plan.rows(NOTES)


@pytest.mark.parametrize("way", ["journal", "log", "copy"])
def test_a_node_that_was_down_erases_dropped_history(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:  # H15, H16, K10
    if way == "copy":
        monkeypatch.setattr(file_copies, "is_copy_faster", lambda *_: True)
    project = cluster.project()
    write(cluster, "a", project, MARKER)
    assert rows(cluster, "c", project) == [[MARKER]]
    cluster["c"].http.get(f"/v1/projects/{project}/db").raise_for_status()
    take_offline(cluster, "c")
    write(cluster, "a", project, "two", counter=2)
    drop(cluster, project, write(cluster, "a", project, "three", counter=3))
    write(cluster, "a", project, "four", counter=4)
    if way != "journal":
        trim(cluster, "a", "b")

    cluster.start("c")

    assert rows(cluster, "c", project) == [["four"]] and digests(cluster, "c", project) == digests(
        cluster, "a", project
    )
    wait_for(lambda: is_erased(cluster.folder / "c", project))
    for node in "abc":
        sweep_chunks(cluster.node(node).catalog.snapshot_stores, cluster.folder / node)
    assert files_with(MARKER, cluster.folder) == []
    cluster.memory.elect("c")
    wait_for(lambda: cluster.node("c").leading)
    assert write(cluster, "c", project, "two", counter=2) == 3 and rows(cluster, "c", project) == [["four"]]


def test_a_replica_is_repaired_from_a_log_without_its_history(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    drop(cluster, project, write(cluster, "a", project, "zero"))
    write(cluster, "a", project, "one", counter=2)
    assert rows(cluster, "c", project) == [["one"]]
    corrupt(cluster, "c", project, log=True)
    write(cluster, "a", project, "two", counter=3)
    wait_for(lambda: cluster["c"].http.get(f"/v1/projects/{project}/versions?level=strict").status_code == 200)
    wait_until_repaired(cluster, "c", project)
    assert rows(cluster, "c", project) == [["two"]]


def test_dropped_values_leave_search_indexes_and_the_files_of_a_repair(cluster: InProcessCluster) -> None:  # H15
    project = cluster.project(contract=contract())
    for counter, text in enumerate((MARKER, "one"), 1):
        write(cluster, "a", project, text, row=str(counter), counter=counter)
    assert len(rows(cluster, "c", project)) == 2
    corrupt(cluster, "c", project, log=True)
    write(cluster, "a", project, "two", row="2", counter=3)
    wait_for(lambda: (cluster.folder / "c" / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, "c", project)
    for node in "abc":
        assert HttpProject.existing(cluster[node], project).get("search", text=MARKER)["rows"]
        assert [name for name in files_with(MARKER, cluster.folder / node) if "/search-" in name]
    assert [name for name in files_with(MARKER, cluster.folder / "c") if ".diverged" in name]

    drop(cluster, project, write(cluster, "a", project, "three", row="1", counter=4))

    for node in "abc":
        sweep_chunks(cluster.node(node).catalog.snapshot_stores, cluster.folder / node)
    assert files_with(MARKER, cluster.folder) == []


def test_a_follower_without_free_space_waits_before_it_rewrites_its_files(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:  # H15
    project = cluster.project()
    write(cluster, "a", project, MARKER)
    version = write(cluster, "a", project, "two", counter=2)
    assert rows(cluster, "c", project) == [["two"]] and not cluster.node("c").leading
    folder = cluster.folder / "c" / "projects" / project
    usage = shutil.disk_usage(folder)
    with monkeypatch.context() as full:
        full.setattr(shutil, "disk_usage", lambda path: usage._replace(free=1000) if path == folder else usage)
        cluster["a"].http.delete(f"/v1/projects/{project}/history", params={"before": version}).raise_for_status()
        wait_for(lambda: "the disk is full" in cluster.node("c").problems())
        write(cluster, "a", project, "three", counter=3)
        assert not list(folder.glob("base-*"))

    wait_for(lambda: is_erased(cluster.folder / "c", project))
    assert rows(cluster, "c", project) == [["three"]] and files_with(MARKER, folder) == []


def test_a_project_without_its_history_is_restored_to_all_nodes(tmp_path: Path) -> None:  # H17
    backup = str(tmp_path / "backup")
    with in_process_cluster(tmp_path, backup=backup, backup_policy=BackupPolicy(quiet_seconds=0.05)) as cluster:
        project = cluster.project()
        write(cluster, "a", project, "one")
        write(cluster, "a", project, "two", counter=2)
        drop(cluster, project, 2)
        wait_for(lambda: (index := backup_index(open_store(backup), project)) and index.start and index.version == 3)
        answer = cluster["a"].http.post("/v1/backup/restore", json={"project": project, "name": "restored"})
        restored = answer.raise_for_status().json()["id"]
        assert write(cluster, "b", restored, "one") == 2
        assert [rows(cluster, node, restored) for node in "abc"] == [[["two"]]] * 3


@pytest.mark.parametrize("is_empty", [False, True])
def test_a_node_catches_up_with_a_catalog_that_dropped_its_history(
    cluster: InProcessCluster, is_empty: bool
) -> None:  # H20, K10
    deleted = cluster["a"].project(MARKER)
    assert rows(cluster, "c", deleted) == []
    take_offline(cluster, "c")
    if is_empty:
        for name in ("catalog", "projects"):
            shutil.rmtree(cluster.folder / "c" / name)
        (cluster.folder / "c" / "synced-index").unlink(missing_ok=True)
    cluster["a"].http.delete(f"/v1/projects/{deleted}").raise_for_status()
    plan = HttpProject(cluster["a"])
    own = cluster.node("a").catalog.own
    assert own is not None
    cluster.run("a", own.history.drop(own.version))
    wait_for(lambda: all(is_erased(cluster.folder / node, CATALOG_ID) for node in "ab"))
    trim(cluster, "a", "b")

    cluster.start("c")

    assert rows(cluster, "c", plan.id) == []
    assert cluster["c"].http.get(f"/v1/contracts/{plan.contract}").status_code == 200
    wait_until_deleted(cluster, "c", deleted)
    wait_for(lambda: is_erased(cluster.folder / "c", CATALOG_ID))
    assert files_with(MARKER, cluster.folder) == []
    assert rows(cluster, "c", cluster["c"].project()) == []


@pytest.mark.long
def test_real_nodes_that_are_killed_after_a_cut_keep_every_write(tmp_path: Path) -> None:  # H15, K1
    with cluster_processes(tmp_path) as cluster:
        workload = Workload(cluster, writers=1)
        workload.listeners.clear()  # they expect the whole history
        path = f"/v1/projects/{workload.project}"
        with workload.running():
            workload.wait_for_acks(5)
            leader = cluster.leader()
            behind = next(node for node in cluster.running() if node is not leader)
            behind.kill()
            workload.wait_for_acks(5)
            wait_for(lambda: cluster.leader().request("DELETE", f"{path}/history?before=8")[0] == 200)
            leader.kill()
            cluster.start(leader.name, behind.name)
            workload.wait_for_acks(5)
        wait_for(lambda: all(is_erased(node.data, workload.project) for node in cluster.running()))
        wait_until_converged(cluster)
        query = f"{path}/commits?level=strict&limit=1000&after=8"
        first, *others = [node.request("GET", query)[1]["commits"] for node in cluster.running()]
        assert others == [first, first]
        (writer,) = workload.writers
        kept = {counter: version for counter, version in writer.acked.items() if version > 8}
        logged = {commit["id"][1]: commit["v"] for commit in first if "id" in commit}
        assert kept and kept.items() <= logged.items()


def pass_days(cluster: ClusterProcesses, days: range, marker: str) -> None:
    """Let time pass without requests until no file of any node has a marker. Fails if the days are not enough."""

    def remains() -> list[str]:
        return [name for node in cluster.running() for name in files_with(marker, node.data)]

    for day in days:
        for node in cluster.running():
            node.skip_time(day)
        time.sleep(2)  # libfaketime caches the time for a second
        cluster.leader()
        if not remains():
            return
        if day > days.start + 1:
            # A jump of the clocks causes an election, and the check that it triggers may find no leader.
            time.sleep(2 * TRIM_CHECK_SECONDS)
    try:
        wait_for(lambda: not remains(), 60)
    finally:
        assert remains() == []


@pytest.mark.long
def test_an_idle_cluster_of_real_nodes_forgets_when_its_clocks_advance(tmp_path: Path) -> None:  # H15, L18
    cluster = ClusterProcesses(tmp_path)
    for node in cluster.nodes.values():
        node.skip_time(0)
    try:
        cluster.start()
        leader = cluster.leader()
        project = leader.create("Plan", NOTES_CONTRACT)
        for counter, text in enumerate((MARKER, "two"), 1):
            assert leader.request("POST", f"/v1/projects/{project}/mutations", push(text, counter=counter))[0] == 200
        body = {"title": "zq7title", "contract": NOTES_CONTRACT}
        assert leader.request("POST", "/v1/workspaces/acme/projects", body)[0] == 201
        wait_for(lambda: leader.request("DELETE", "/v1/workspaces/acme")[0] == 204)
        assert leader.request("DELETE", f"/v1/projects/{project}/history?before=3")[0] == 200
        wait_for(lambda: all(is_erased(node.data, project) for node in cluster.running()))
        cluster.stop()
        cluster.start()  # the journals now end with the entry of an election
        assert all(files_with(MARKER, node.data / "raft") for node in cluster.running())

        # Each step counts as one day for the daily jobs. From day 27 on, the catalog's cut writes to the journal again.
        pass_days(cluster, range(1, 26), MARKER)
        pass_days(cluster, range(27, 31), "zq7title")

        for node in cluster.running():
            node.wait_for_path(f"/v1/projects/{project}?level=strict")
    finally:
        cluster.stop()
