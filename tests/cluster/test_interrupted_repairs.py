"""Replicas that are out of service when their node stops stay so until they agree with the others (SPEC K13, K14)."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.config import BackupPolicy
from sharelite.replication.catch_up import PAGE_BYTES
from sharelite.replication.file_copies import FetchLog
from sharelite.replication.replica_folders import WITHDRAWN_FOLDER
from sharelite.storage.folder_store import open_store
from tests.support.backup_stores import wait_for_backup
from tests.support.import_export import import_file
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import (
    corrupt,
    hold_back,
    open_project,
    take_offline,
    texts,
    trim,
    wait_until_repaired,
    write,
)
from tests.support.waiting import wait_for


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path / "cluster") as created:
        yield created


def status(cluster: InProcessCluster, node: str, project: str) -> int:
    return cluster[node].http.get(f"/v1/projects/{project}/commits").status_code


def rows(cluster: InProcessCluster, node: str, project: str) -> Any:
    """The first letter of each note."""
    sql = {"statements": ["SELECT substr(text, 1, 1) FROM note ORDER BY id"]}
    answer = cluster[node].http.post(f"/v1/projects/{project}/sql", json=sql)
    assert answer.status_code == 200, answer.text
    return [row[0] for row in answer.json()["results"][0]["rows"]]


def followers(cluster: InProcessCluster) -> list[str]:
    return [node for node in "abc" if not cluster.node(node).leading]


@pytest.mark.parametrize("pages", (0, 1))
def test_a_node_killed_during_a_repair_never_serves_a_partial_project(
    cluster: InProcessCluster, tmp_path: Path, pages: int
) -> None:  # K13
    project = cluster.project()
    for counter, text in enumerate(("one", "x" * PAGE_BYTES, "y" * PAGE_BYTES), 1):
        write(cluster, "a", project, text, row=f"r{counter}", counter=counter)
    node = followers(cluster)[0]
    folder = cluster.folder
    killed = tmp_path / "killed"
    texts(cluster, node, project, "?level=strict")
    trim(cluster, *"abc")
    corrupt(cluster, node, project, log=True)
    with hold_back(cluster, FetchLog, lambda each: each.project == project and each.after >= 3 * pages) as waits:
        write(cluster, "a", project, "last", row="r4", counter=4)
        assert waits.wait(60)
        wait_for(lambda: (folder / node / "projects" / project / "log.db").exists() == (pages > 0))
        shutil.copytree(folder / node, killed)
        take_offline(cluster, node)
        shutil.rmtree(folder / node)
        shutil.move(killed, folder / node)
        cluster.start(node)
        assert status(cluster, node, project) == 503
        assert "is being copied from other nodes" in cluster[node].http.get("/readyz").text
    wait_for(lambda: status(cluster, node, project) == 200)
    assert rows(cluster, node, project) == ["o", "x", "y", "l"]
    wait_until_repaired(cluster, node, project)


def test_a_project_whose_files_are_missing_is_fetched_at_its_next_use(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "kept")
    trim(cluster, *"abc")
    node = followers(cluster)[0]
    cluster[node].stop()
    for path in (cluster.folder / node / "projects" / project).glob("*.db*"):
        path.unlink()
    cluster.start(node)
    wait_for(lambda: status(cluster, node, project) == 200)
    assert texts(cluster, node, project) == ["kept"]


def test_a_replica_with_a_damaged_marker_is_fetched_again(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "kept")
    node = followers(cluster)[0]
    texts(cluster, node, project, "?level=strict")
    take_offline(cluster, node)
    folder = cluster.folder / node / "projects" / project
    (cluster.folder / node / WITHDRAWN_FOLDER).mkdir()
    (cluster.folder / node / WITHDRAWN_FOLDER / project).write_bytes(b"\xff")
    cluster.start(node)
    wait_for(lambda: status(cluster, node, project) == 200)
    assert (folder / "log.db.diverged").exists() and texts(cluster, node, project) == ["kept"]


def without_majority(cluster: InProcessCluster) -> tuple[str, str]:
    """A project that all nodes have taken out of service, and the leader."""
    project = cluster.project()
    write(cluster, "a", project, "one")
    for node in "abc":
        texts(cluster, node, project, "?level=strict")
    (leader,) = set("abc") - set(followers(cluster))
    pipeline = PipelineInternals(cluster.run(leader, open_project(cluster, leader, project)))
    pipeline.rows.execute("UPDATE note SET text='bad'")
    write(cluster, leader, project, "two", counter=2)  # the followers have no row with the old value
    for node in "abc":
        wait_for(lambda node=node: cluster.node(node).divergence.withdrawn_count == 1)  # type: ignore[misc]
    return project, leader


def test_a_deleted_project_is_no_longer_reported_as_out_of_service(cluster: InProcessCluster) -> None:  # K14
    project, _ = without_majority(cluster)
    markers = [cluster.folder / node / WITHDRAWN_FOLDER / project for node in "abc"]
    wait_for(lambda: all(marker.exists() for marker in markers))
    assert cluster["a"].http.delete(f"/v1/projects/{project}").status_code == 204
    wait_for(lambda: not any(marker.exists() for marker in markers))
    for node in "abc":
        wait_for(lambda node=node: cluster[node].http.get("/readyz").status_code == 200)  # type: ignore[misc]


def test_a_restart_does_not_serve_a_project_without_a_majority(cluster: InProcessCluster) -> None:  # K14
    project, _ = without_majority(cluster)
    trim(cluster, *"abc")
    for node in "abc":
        cluster[node].stop()
        cluster.start(node)
        for _ in range(30):  # longer than a comparison takes
            assert status(cluster, node, project) == 503
            time.sleep(0.1)


def test_a_project_without_a_majority_is_restored_as_its_error_says(tmp_path: Path) -> None:  # K14, A6
    policy = BackupPolicy(quiet_seconds=0.05)
    with in_process_cluster(tmp_path, backup=str(tmp_path / "backup"), backup_policy=policy) as cluster:
        project, _ = without_majority(cluster)
        wait_for_backup(open_store(str(tmp_path / "backup")), project, 3)
        node = cluster[followers(cluster)[0]]
        message = node.http.get(f"/v1/projects/{project}/commits").json()["error"]["message"]
        command = message.split("`")[1].replace("URL", node.url).split()[1:]
        newest = CliRunner().invoke(sharelite, command)
        assert "versions from 3 on cannot be restored; version 2 can" in str(newest.exception)
        earlier = CliRunner().invoke(sharelite, [*command, "--version", "2"])
        assert earlier.exit_code == 0, earlier.output
        assert node.http.delete(f"/v1/projects/{project}").status_code == 204
        restored = node.http.get("/v1/projects/name:NAME").json()["id"]
        assert write(cluster, "c", restored, "three", row="k", client="2" * 32) == 3
        for name in "abc":
            assert texts(cluster, name, restored, "?level=strict") == ["one", "three"]
            wait_for(lambda name=name: cluster[name].http.get("/readyz").status_code == 200)  # type: ignore[misc]


def test_the_rows_of_a_replica_without_a_majority_can_be_imported(cluster: InProcessCluster) -> None:  # K14
    project, leader = without_majority(cluster)
    cluster[leader].stop()
    content = (cluster.folder / leader / "projects" / project / "data.db").read_bytes()
    node = next(name for name in "abc" if name != leader)
    cluster.memory.elect(node)
    wait_for(lambda: cluster.node(node).leading)
    imported = import_file(cluster[node].http, content, "rescued")["project"]
    assert rows(cluster, node, imported) == ["t"]
