"""After a deletion and the retention periods, nothing of a project is left in any file (SPEC L18)."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.backup import backup_scheduler
from sharelite.catalog.catalog import Catalog
from sharelite.config import BackupPolicy, SnapshotPolicy
from sharelite.storage.folder_store import open_store
from sharelite.storage.object_store import ObjectStore
from sharelite.storage.snapshots import chunk_store
from tests.support.backup_stores import make_bucket, s3_server, wait_for_backup
from tests.support.http_project import HttpProject
from tests.support.in_process_cluster import in_process_cluster
from tests.support.markers import files_with, objects_with
from tests.support.replicas import take_offline, trim
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

MARKER = "zq7marker"
BACKUP = BackupPolicy(quiet_seconds=0.05, days=0.0, grace_seconds=1.0, sweep_seconds=0.0)
SNAPSHOTS = SnapshotPolicy(quiet_seconds=0.05, min_interval_seconds=0.0, sweep_seconds=0.0)


def plant_markers(server: ServerThread) -> str:
    """Create a project in the workspace acme with the marker in its rows, title, metadata and a member."""
    body = {"title": MARKER, "meta": {"tag": MARKER}, "contract": NOTES}
    project: str = server.http.post("/v1/workspaces/acme/projects", json=body).json()["id"]
    path = f"/v1/projects/{project}"
    server.http.put(f"{path}/members/{MARKER}", json={"role": "editor", "name": MARKER}).raise_for_status()
    with server.open(project) as ws:
        ws.push("a", text=MARKER)
        assert ws.receive()["type"] == "commits"
    server.http.get(f"{path}/db").raise_for_status()
    return project


def expire_catalog_history(server: ServerThread) -> None:
    """Drop the catalog's history, as `HistoryRetention` does when its period of at least a day has passed."""
    catalog: Catalog = server.app.state.backend.catalog
    assert catalog.own is not None
    asyncio.run_coroutine_threadsafe(catalog.own.history.drop(catalog.own.version), server.loop).result(TIMEOUT)


def wait_until_erased(folder: Path) -> None:
    try:
        wait_for(lambda: not files_with(MARKER, folder), 30)
    finally:
        assert files_with(MARKER, folder) == []


def test_the_default_periods_add_up_to_at_most_30_days() -> None:  # L18
    policy = BackupPolicy()
    collection = max(policy.sweep_seconds, policy.grace_seconds) + backup_scheduler.SWEEP_SECONDS
    assert policy.days + 2 * collection / 86_400 < 30


@pytest.fixture(params=["folder", "bucket"])
def kept(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The address of a backup whose garbage is collected all the time."""
    monkeypatch.setattr(backup_scheduler, "FIRST_SWEEP_SECONDS", 0.0)
    monkeypatch.setattr(backup_scheduler, "SWEEP_SECONDS", 0.0)
    if request.param == "folder":
        yield str(tmp_path / "kept")
    else:
        with s3_server() as endpoint:
            yield make_bucket(endpoint, f"erasure-{secrets.token_hex(4)}")


def wait_until_erased_from(backup: ObjectStore) -> None:
    deadline = time.monotonic() + TIMEOUT
    while found := objects_with(MARKER, backup):
        assert time.monotonic() < deadline, found
        time.sleep(0.5)


def test_dropped_history_leaves_the_backup(tmp_path: Path, kept: str) -> None:  # H15
    backup = open_store(kept)
    with ServerThread(tmp_path / "data", backup=kept, backup_policy=BACKUP, snapshots=SNAPSHOTS) as server:
        plan = HttpProject(server, NOTES)
        wait_for_backup(backup, plan.id, plan.do(["s", "note", ["a"], {"text": MARKER}]), snapshot=2)
        assert {name.split("/")[0] for name in objects_with(MARKER, backup)} == {"chunks", "projects"}
        version = plan.do(["s", "note", ["a"], {"text": "kept"}])

        plan.http.delete(f"{plan.at}/history", params={"before": version}).raise_for_status()

        wait_until_erased_from(backup)
        restored = server.http.post("/v1/backup/restore", json={"project": plan.id, "name": "restored"})
        copy = HttpProject.existing(server, restored.raise_for_status().json()["id"])
        assert copy.rows("SELECT text FROM note") == [["kept"]]


def test_a_deleted_project_leaves_the_server_and_its_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kept: str
) -> None:  # L18
    backup = open_store(kept)
    with ServerThread(tmp_path / "data", backup=kept, backup_policy=BACKUP, snapshots=SNAPSHOTS) as server:
        project = plant_markers(server)
        wait_for_backup(backup, project, 2, snapshot=2)
        assert objects_with(MARKER, backup)
        server.http.delete(f"/v1/projects/{project}").raise_for_status()
        server.app.state.backend.catalog.snapshot_stores.sweep()
        assert files_with(MARKER, tmp_path / "data" / "chunks"), "young chunks are left to a later sweep"

        monkeypatch.setattr(chunk_store, "YOUNG_SECONDS", -1e9)
        expire_catalog_history(server)

        wait_until_erased_from(backup)
        wait_until_erased(tmp_path)


def test_a_deleted_workspace_leaves_every_node_even_one_that_was_down(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # L18
    monkeypatch.setattr(chunk_store, "YOUNG_SECONDS", -1e9)
    with in_process_cluster(tmp_path, snapshots=SNAPSHOTS) as cluster:
        project = plant_markers(cluster["a"])
        cluster["c"].http.get(f"/v1/projects/{project}/db?level=strict").raise_for_status()
        take_offline(cluster, "c")
        cluster["b"].http.delete("/v1/workspaces/acme").raise_for_status()
        (leader,) = [node for node in "ab" if cluster.node(node).leading]
        expire_catalog_history(cluster[leader])
        for node in "ab":
            wait_until_erased(tmp_path / node)
        trim(cluster, "a", "b")
        assert files_with(MARKER, tmp_path / "c")

        cluster.start("c", snapshots=SNAPSHOTS)

        wait_until_erased(tmp_path)
