"""Backups of a cluster: the current leader writes them, and every node can restore them."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path

import pytest

from sharelite.backup.backup_check import verify_restore
from sharelite.config import BackupPolicy, SnapshotPolicy
from sharelite.pipeline.write_pipeline import BatchResult, WritePipeline
from sharelite.storage.folder_store import open_store
from sharelite.sync.log.log_entry import LogEntry, LogRecord
from tests.support.backup_stores import wait_for_backup
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.project_assets import LAYERS, ProjectAssets
from tests.support.replicas import push, texts, write
from tests.support.waiting import wait_for

FAST_BACKUP = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    folder = tmp_path_factory.mktemp("cluster")
    snapshots = SnapshotPolicy(quiet_seconds=0.05, min_interval_seconds=0.0)
    with in_process_cluster(
        folder,
        assets=str(folder / "assets"),
        backup=str(folder / "kept"),
        backup_policy=FAST_BACKUP,
        snapshots=snapshots,
    ) as created:
        yield created


def project_in_backup(cluster: InProcessCluster) -> str:
    """It has three texts."""
    project = cluster.project()
    for counter in (1, 2, 3):
        write(cluster, "b", project, f"text {counter}", counter=counter)
    wait_for_backup(open_store(str(cluster.folder / "kept")), project, 4, snapshot=4)
    return project


def test_a_new_leader_continues_the_backup(cluster: InProcessCluster, tmp_path: Path) -> None:  # A1
    backup = open_store(str(cluster.folder / "kept"))
    project = cluster.project()
    leaders = set()
    for counter, name in enumerate(("b", "c"), 1):
        write(cluster, "a", project, f"text {counter}", counter=counter)
        there = wait_for_backup(backup, project, counter + 1)
        leaders.add(wait_for(lambda: cluster["a"].http.get("/v1/cluster").json()["leader"]))
        assert cluster["a"].http.post("/v1/cluster", json={"transfer": name}).status_code == 200
        wait_for(lambda name=name: cluster["a"].http.get("/v1/cluster").json()["leader"] == name)  # type: ignore[misc]
    write(cluster, "a", project, "text 3", counter=3)
    there = wait_for_backup(backup, project, 4, snapshot=4)
    assert len(leaders) == 2 and there.former == () and verify_restore(backup, there, tmp_path) == []


def test_a_restored_project_exists_on_every_node(cluster: InProcessCluster) -> None:  # A3
    project = project_in_backup(cluster)
    rejected = cluster["a"].http.post("/v1/backup/restore", json={"project": project, "replace": True})
    assert rejected.status_code == 422 and "under a new name" in rejected.text
    body = {"project": project, "version": 3, "name": "as it was"}
    created = cluster["a"].http.post("/v1/backup/restore", json=body)
    assert created.status_code == 201, created.text
    for node in "abc":
        assert texts(cluster, node, created.json()["id"], "?level=linearizable") == ["text 1", "text 2"]
    write(cluster, "c", created.json()["id"], "text 4", client="2" * 32)
    found = [cluster[node].http.get(f"/v1/projects/{created.json()['id']}/snapshot").json() for node in "abc"]
    assert len({each["hash"] for each in found}) == len({each["seq"] for each in found}), found
    assert {cluster.node(node).divergence.withdrawn_count for node in "abc"} == {0}
    again = cluster["b"].http.post(f"/v1/projects/{created.json()['id']}/mutations", json=push("text 2", counter=2))
    assert (again.status_code, again.json()["version"]) == (200, 3)


def test_a_restore_is_undone_if_the_leader_changes_during_it(  # A3
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = project_in_backup(cluster)
    successor, _, leader = sorted("abc", key=lambda node: cluster.node(node).leading)
    append = WritePipeline.append_restored
    calls = count(1)

    def append_and_lose_leadership(pipeline: WritePipeline, records: Sequence[LogRecord], entry: LogEntry) -> None:
        if next(calls) == 3:
            cluster.memory.elect(successor)
        append(pipeline, records, entry)

    monkeypatch.setattr(WritePipeline, "append_restored", append_and_lose_leadership)
    body = {"project": project, "name": "interrupted"}

    interrupted = cluster[leader].http.post("/v1/backup/restore", json=body)
    repeated = cluster[leader].http.post("/v1/backup/restore", json=body)

    assert (interrupted.status_code, repeated.status_code) == (503, 201), (interrupted.text, repeated.text)
    assert texts(cluster, leader, repeated.json()["id"]) == ["text 1", "text 2", "text 3"]


def test_a_follower_shows_the_whole_project_that_it_has_restored(  # K4
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = project_in_backup(cluster)
    follower = next(node for node in "abc" if not cluster.node(node).leading)
    append = WritePipeline.append_restored
    catch_up = WritePipeline.catch_up
    applying: set[WritePipeline] = set()

    def append_while_followers_apply(pipeline: WritePipeline, records: Sequence[LogRecord], entry: LogEntry) -> None:
        append(pipeline, records, entry)
        if pipeline.position.version == 2:
            wait_for(lambda: len(applying) == 2)

    def catch_up_slowly(pipeline: WritePipeline) -> BatchResult:
        result = catch_up(pipeline)
        if pipeline.position.version == 2:
            applying.add(pipeline)
            time.sleep(1)
        return result

    monkeypatch.setattr(WritePipeline, "append_restored", append_while_followers_apply)
    monkeypatch.setattr(WritePipeline, "catch_up", catch_up_slowly)

    created = cluster[follower].http.post("/v1/backup/restore", json={"project": project, "name": "at a follower"})

    assert texts(cluster, follower, created.json()["id"]) == ["text 1", "text 2", "text 3"]


def test_a_restored_project_has_its_assets_on_every_node(cluster: InProcessCluster) -> None:  # J28
    project = cluster.project(contract=LAYERS)
    original = ProjectAssets(cluster["b"].http, project)
    plan = original.add({"plan.png": b"plan"})
    wait_for_backup(open_store(str(cluster.folder / "kept")), project, original.set_layer("l", plan.ref))
    wait_for(lambda: list(cluster.folder.glob(f"kept/pins/*/{project}/*")))
    shutil.rmtree(cluster.folder / "assets" / "assets" / project)

    created = cluster["c"].http.post("/v1/backup/restore", json={"project": project, "name": "with its plan"})

    assert created.status_code == 201, created.text
    for node in "abc":
        assert ProjectAssets(cluster[node].http, created.json()["id"]).download(plan) == plan.files
