"""Backup and restore keep the assets of projects."""

from __future__ import annotations

import os
import random
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.backup import asset_backup
from sharelite.backup.backed_up_assets import back_up_assets
from sharelite.backup.backup_worker import BackupWorker
from sharelite.backup.garbage_collection import sweep
from sharelite.config import BackupPolicy
from sharelite.storage.assets.asset_store import AssetStore
from sharelite.storage.folder_store import FolderStore, open_store
from tests.http.test_backup_restore import run
from tests.support.backup_stores import backup_index, make_bucket, s3_server, wait_for_backup
from tests.support.project_assets import PIECE, AssetFiles, ProjectAssets
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

FAST_BACKUP = BackupPolicy(quiet_seconds=0.02, max_lag_seconds=0.5)
PLAN = AssetFiles({"plan.png": b"plan"})
MESH = AssetFiles({"mesh.glb": b"mesh", "mesh.bin": b"vertices"})
CLOUD = AssetFiles({"cloud.laz": random.Random(1).randbytes(PIECE + 10)})


def serve(folder: Path, **options: Any) -> ServerThread:
    return ServerThread(folder / "data", **{"backup": str(folder / "kept"), "backup_policy": FAST_BACKUP, **options})


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("asset-backup")


@pytest.fixture(scope="module")
def server(folder: Path) -> Iterator[ServerThread]:
    with serve(folder) as running:
        yield running


@pytest.fixture
def site(server: ServerThread) -> ProjectAssets:
    return ProjectAssets.create(server.http, server.new_name())


def settle(server: ServerThread) -> None:
    wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)


def pinned(store: Path, project: ProjectAssets) -> set[str]:
    return {pin.id for pin in AssetStore(FolderStore(store)).pins() if pin.project == project.project}


def piece(store: Path, project: ProjectAssets, asset: AssetFiles, number: int = 0) -> Path:
    return store / "assets" / project.project / asset.id / str(number)


def restore(server: ServerThread, project: ProjectAssets, **body: Any) -> ProjectAssets:
    response = server.http.post("/v1/backup/restore", json={"project": project.project, **body})
    assert response.is_success and "incomplete_assets" not in response.json(), response.text
    return ProjectAssets(server.http, response.json()["id"])


def status(server: ServerThread, project: ProjectAssets) -> dict[str, Any]:
    return dict(
        next(each for each in server.http.get("/v1/backup").json()["projects"] if each["id"] == project.project)
    )


def age(*paths: Path, days: float) -> None:
    then = time.time() - days * 86_400
    for path in paths:
        os.utime(path, (then, then))


def test_an_upload_is_copied_without_a_commit_or_a_confirmation(folder: Path, site: ProjectAssets) -> None:  # J28
    site.missing(MESH)
    site.add(PLAN)
    assert wait_for(lambda: pinned(folder / "kept", site)) == {PLAN.id}

    site.put_piece(MESH, 0).raise_for_status()

    wait_for(lambda: MESH.id in pinned(folder / "kept", site))
    assert piece(folder / "kept", site, MESH).read_bytes() == MESH.pieces[0]


def test_forks_share_one_copy_and_commits_cause_no_work_for_assets(
    folder: Path, server: ServerThread, site: ProjectAssets, monkeypatch: pytest.MonkeyPatch
) -> None:  # J28
    site.set_layer("l", site.add(PLAN).ref)
    fork = site.fork()
    settle(server)
    assert pinned(folder / "kept", fork) == {PLAN.id} and not (folder / "kept/assets" / fork.project).exists()
    projects: list[str] = []
    call = BackupWorker.call

    async def spy(worker: BackupWorker, method: str, *arguments: Any) -> Any:
        projects.extend(arguments[2:3] if method == "back_up_assets" else ())
        return await call(worker, method, *arguments)

    monkeypatch.setattr(BackupWorker, "call", spy)
    wait_for_backup(open_store(str(folder / "kept")), site.project, site.set_layer("other", PLAN.ref))
    settle(server)
    assert site.project not in projects


def test_a_large_asset_is_copied_in_turns(
    folder: Path, server: ServerThread, site: ProjectAssets, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # J28
    monkeypatch.setattr(asset_backup, "TURN_SECONDS", -1.0)
    site.add(CLOUD)
    settle(server)
    assert pinned(folder / "kept", site) == {CLOUD.id}
    stores = AssetStore(FolderStore(folder / "data/assets")), AssetStore(FolderStore(tmp_path))

    assert back_up_assets(*stores, site.workspace(), site.project, -1.0, lambda: None).has_more
    assert piece(tmp_path, site, CLOUD).exists() and not pinned(tmp_path, site)
    assert not back_up_assets(*stores, site.workspace(), site.project, -1.0, lambda: None).has_more
    assert pinned(tmp_path, site) == {CLOUD.id}


def test_a_damaged_piece_is_reported_and_not_copied(
    folder: Path, server: ServerThread, site: ProjectAssets
) -> None:  # J28
    site.missing(PLAN)
    piece(folder / "data/assets", site, PLAN).write_bytes(b"plam")
    site.add(MESH)

    assert f"piece 0 of asset {PLAN.id}" in wait_for(lambda: status(server, site)["problem"])
    assert server.http.get("/readyz").json()["backup"]["failing"]
    wait_for(lambda: pinned(folder / "kept", site) == {MESH.id})
    assert not piece(folder / "kept", site, PLAN).exists()

    piece(folder / "data/assets", site, PLAN).unlink()
    site.add(PLAN)
    wait_for(lambda: PLAN.id in pinned(folder / "kept", site) and not status(server, site)["problem"])


def test_a_restore_in_place_brings_back_removed_assets_and_lost_pieces(
    folder: Path, server: ServerThread, site: ProjectAssets
) -> None:  # J28
    site.set_layer("a", site.add(PLAN).ref)
    version = site.set_layer("b", site.add(CLOUD).ref)
    site.set_layer("b", None)
    settle(server)
    site.remove(CLOUD).raise_for_status()
    settle(server)
    shutil.rmtree(folder / "data/assets/assets" / site.project)
    assert restore(server, site).ids() == {PLAN.id}, "the newest version does not need the removed one"
    assert site.workspace_bytes() < PIECE

    restore(server, site, version=version, replace=True)

    assert (site.download(PLAN), site.download(CLOUD)) == (PLAN.files, CLOUD.files)
    assert site.workspace_bytes() > PIECE


def test_a_restored_copy_has_the_assets_that_the_backup_still_lacks(
    server: ServerThread, site: ProjectAssets
) -> None:  # J28
    site.missing(PLAN)
    site.set_layer("l", PLAN.ref)
    settle(server)

    copy = restore(server, site)
    site.add(PLAN)

    assert copy.download(PLAN) == PLAN.files


def test_a_piece_that_the_backup_has_lost_is_named(
    folder: Path, server: ServerThread, site: ProjectAssets
) -> None:  # A9
    site.add(PLAN)
    site.add(MESH)
    settle(server)
    verify = ("backup", "verify", folder / "kept", "--project", site.project)
    assert run(*verify).exit_code == 0 and "2 (0 KiB)" in run("backup", "status", folder / "kept").output
    piece(folder / "kept", site, PLAN).write_bytes(b"plam")
    shutil.rmtree(folder / "data/assets/assets" / site.project)

    verified = run(*verify)
    restored = run("restore", "--url", server.url, "--project", site.project, "--replace")

    assert verified.exit_code == 1 and f"{PLAN.id}/0 is missing or damaged" in verified.stdout
    assert restored.exit_code == 1 and f"add their files again: {PLAN.id}\n" in restored.stderr
    assert site.download(MESH) == MESH.files and not piece(folder / "data/assets", site, PLAN).exists()


def test_assets_leave_the_backup_after_its_retention_unless_a_fork_has_them(tmp_path: Path) -> None:  # J28, A8
    kept = tmp_path / "kept"
    backup = FolderStore(kept)
    nested = f"assets/assets/{'a' * 32}/{PLAN.id}/0"  # of a server whose store is inside this one
    backup.put(nested, b"plan")
    with serve(tmp_path) as server:
        site = ProjectAssets.create(server.http, "acme")
        site.set_layer("l", site.add(PLAN).ref)
        site.add(MESH)
        fork = site.fork()
        removed = fork.add({"removed": b"by mistake"})
        settle(server)
        fork.remove(removed).raise_for_status()
        server.http.delete(f"/v1/projects/{site.project}").raise_for_status()
        wait_for(lambda: (index := backup_index(backup, site.project)) and index.deleted)
        settle(server)

    def assets_after(days: float) -> set[str]:
        age(*kept.rglob("*"), days=days)
        for _ in range(2):
            sweep(backup, BackupPolicy(grace_seconds=0.0))
        return {path.parent.name for path in kept.glob("assets/*/*/*") if path.is_file()}

    assert assets_after(days=26) == {PLAN.id, MESH.id, removed.id}
    assert assets_after(days=28) == {PLAN.id}
    assert [pin.project for pin in AssetStore(backup).pins()] == [fork.project]
    assert not list(AssetStore(backup).removed_pins()) and backup.get(nested) == b"plan"


def test_everything_is_restored_from_a_bucket_to_an_earlier_time(tmp_path: Path) -> None:  # J28, A5
    with ServerThread(tmp_path / "data") as server:  # the backup finds this upload after the start
        site = ProjectAssets.create(server.http, "acme")
        site.set_layer("l", site.add(CLOUD).ref)
    with s3_server() as endpoint:
        bucket = make_bucket(endpoint, "assets")
        with serve(tmp_path, backup=bucket) as server:
            settle(server)
            then = time.time_ns() // 1_000_000
            wait_for(lambda: time.time() > then / 1000 + 0.01)
            ProjectAssets(server.http, site.project).remove(CLOUD).raise_for_status()
            server.http.delete(f"/v1/projects/{site.project}").raise_for_status()
            settle(server)
        at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(then // 1000)) + f".{then % 1000:03}Z"
        done = run("restore", tmp_path / "new", "--backup", bucket, "--assets", tmp_path / "shared", "--at", at)
    assert done.exit_code == 0 and "--assets" in done.stderr, done.output
    with ServerThread(tmp_path / "new", assets=str(tmp_path / "shared")) as server:
        site = ProjectAssets(server.http, site.project)
        assert site.download(CLOUD) == CLOUD.files and PIECE < site.workspace_bytes() < 2 * PIECE


def test_a_backup_at_the_address_of_the_assets_copies_nothing_and_keeps_deleted_ones(tmp_path: Path) -> None:  # J28
    kept = tmp_path / "kept"
    with serve(tmp_path, assets=f"file://{kept}/") as server:
        site = ProjectAssets.create(server.http, "acme")
        site.set_layer("l", site.add(PLAN).ref)
        site.missing(MESH)
        settle(server)
        server.http.delete(f"/v1/projects/{site.project}").raise_for_status()
        wait_for(lambda: not pinned(kept, site))
        settle(server)
    assert run("backup", "verify", kept).exit_code == 0, "an unfinished upload is no damage"

    done = run("restore", tmp_path / "data", "--backup", kept, "--assets", kept, "--project", site.project)

    assert done.exit_code == 0, done.output
    with ServerThread(tmp_path / "data", assets=str(kept)) as server:
        (restored,) = server.http.get("/v1/projects").json()["projects"]
        assert ProjectAssets(server.http, restored["id"]).download(PLAN) == PLAN.files
    for _ in range(2):
        sweep(FolderStore(kept), BackupPolicy(days=0.0, grace_seconds=0.0))
    assert [path.read_bytes() for path in kept.glob("assets/*/*/0")] == [b"plan"], "only the server collects assets"
