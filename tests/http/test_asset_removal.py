"""Pruning assets, deleting their projects, and collecting what is left."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from sharelite.assets.asset_service import AssetService
from sharelite.storage.assets.asset_store import AssetStore, workspace_key
from sharelite.storage.files import Files
from sharelite.storage.folder_store import FolderStore
from tests.support.asset_collection import collect_assets
from tests.support.project_assets import PIECE, AssetFiles, ProjectAssets
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

PLAN, MESH, PHOTO, UNUSED = (AssetFiles({name: name.encode()}) for name in ("plan", "mesh", "photo", "unused"))
CLOUD = AssetFiles({"cloud.laz": bytes(PIECE + 10)})


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("removal")) as running:
        yield running


@pytest.fixture
def assets(server: ServerThread) -> ProjectAssets:
    return ProjectAssets.create(server.http, server.new_name())


def folder(server: ServerThread, home: ProjectAssets, asset: AssetFiles) -> Path:
    return server.app.settings.data / "assets" / "assets" / home.project / asset.id


def send(assets: ProjectAssets, method: str, path: str = "", **body: object) -> None:
    assets.http.request(method, f"/v1/projects/{assets.project}{path}", json=body or None).raise_for_status()


def test_prune_keeps_all_versions_meta_and_recent_assets(assets: ProjectAssets) -> None:  # J26
    assets.set_layer("l", assets.add(PLAN).ref)
    assets.set_layer("l", assets.add(MESH).ref)
    send(assets, "PATCH", meta={"thumbnail": assets.add(PHOTO).ref})
    assets.add(CLOUD)

    assert assets.prune(keep_days=1) == set()
    assert assets.prune(dry_run=True) == {CLOUD.id}
    assert assets.prune() == {CLOUD.id}

    assert assets.ids() == {PLAN.id, MESH.id, PHOTO.id}
    assert assets.workspace_bytes() < PIECE


def test_prune_before_a_version_keeps_named_versions_and_forks(
    server: ServerThread, assets: ProjectAssets
) -> None:  # J26
    assets.set_layer("l", assets.add(PLAN).ref)
    send(assets, "POST", "/versions", name="Approved")
    assets.set_layer("l", assets.add(MESH).ref)
    fork = assets.fork()
    first = assets.set_layer("l", assets.add(PHOTO).ref)
    assets.set_layer("l", None)

    assert assets.prune(before="Approved") == set()
    assert assets.prune(before=first) == {MESH.id}

    collect_assets(server)
    assert fork.download(MESH) == MESH.files


def test_prune_keeps_what_only_a_dropped_table_or_a_blob_had(server: ServerThread) -> None:  # J26
    assets = ProjectAssets(server.http, server.http.post("/v1/projects", json={}).json()["id"])
    for asset in (PLAN, MESH, UNUSED):
        assets.add(asset)

    def run(sql: str) -> int:
        response = server.http.post(f"/v1/projects/{assets.project}/sql", json={"statements": [{"sql": sql}]})
        assert response.is_success, response.text
        return int(response.json()["version"])

    run("CREATE TABLE a(id INTEGER PRIMARY KEY, file TEXT)")
    run("CREATE TABLE b(id INTEGER PRIMARY KEY, data BLOB)")
    first = run(f"INSERT INTO a VALUES(1, '{PLAN.ref}')")
    run(f"INSERT INTO b VALUES(1, x'00ff{MESH.ref.encode().hex()}')")
    run("DELETE FROM b")
    run("DROP TABLE a")

    assert assets.prune(before=first) == {UNUSED.id}


@contextmanager
def pins_locked(server: ServerThread, assets: ProjectAssets) -> Iterator[Callable[[], bool]]:
    """Keep the pins of a workspace from changing. Yields a test for whether a merge or a prune has begun to wait."""
    service: AssetService = server.app.state.backend.services.assets
    lock = service.lock(assets.workspace())
    pruning = service.pruning_lock(assets.project)
    asyncio.run_coroutine_threadsafe(lock.acquire(), server.loop).result(TIMEOUT)
    try:
        yield pruning.locked
    finally:
        server.loop.call_soon_threadsafe(lock.release)


def test_prune_keeps_what_a_rollback_restores_meanwhile(server: ServerThread, assets: ProjectAssets) -> None:  # J26
    first = assets.set_layer("l", assets.add(PLAN).ref)
    last = assets.set_layer("l", None)

    with ThreadPoolExecutor() as threads, pins_locked(server, assets) as has_begun:
        pruned = threads.submit(assets.prune, before=last)
        wait_for(has_begun, TIMEOUT)
        send(assets, "POST", "/rollback", to=first)

    assert pruned.result() == set()


def test_a_merge_lets_commits_pass_and_prune_wait(server: ServerThread, assets: ProjectAssets) -> None:  # J25, J26
    fork = assets.fork()
    fork.set_layer("l", fork.add(PLAN).ref)

    with ThreadPoolExecutor() as threads, pins_locked(server, assets) as has_begun:
        merged = threads.submit(assets.merge, fork)
        wait_for(has_begun, TIMEOUT)
        pruned = threads.submit(assets.prune)
        assets.set_layer("other", None)
        fork.set_layer("l", None)

    assert (merged.result().status_code, pruned.result()) == (200, set())
    assert assets.download(PLAN) == PLAN.files


def test_prune_refuses_to_guess_what_lost_commits_referred_to(tmp_path: Path) -> None:  # J26
    with ServerThread(tmp_path) as server:
        assets = ProjectAssets.create(server.http, "acme")
        lost = assets.set_layer("l", assets.add(PLAN).ref)
        assets.set_layer("l", None)
        last = assets.set_layer("m", None)
    with closing(Files().log(tmp_path / "projects" / assets.project / "log.db")) as log:
        log.execute("UPDATE entries SET kind='lost', body=x'' WHERE version IN (?, ?)", (lost, lost + 1))

    with ServerThread(tmp_path) as server:
        assets = ProjectAssets(server.http, assets.project)
        refused = server.http.post(f"{assets.path}/prune", json={"keep_days": 0})

        assert (refused.status_code, "lost" in refused.text, assets.ids()) == (409, True, {PLAN.id})
        assert assets.prune(before=last) == {PLAN.id}


def test_dropping_history_frees_what_only_it_referred_to(server: ServerThread, assets: ProjectAssets) -> None:  # J34
    assets.add(UNUSED)
    assets.set_layer("l", assets.add(PLAN).ref)
    first = assets.set_layer("l", assets.add(MESH).ref)
    assets.set_layer("l", None)

    send(assets, "DELETE", f"/history?before={first}")

    collect_assets(server, days=29, runs=1)
    assert assets.ids() == {UNUSED.id, PLAN.id, MESH.id}
    collect_assets(server, days=31)
    assert assets.ids() == {UNUSED.id, MESH.id}
    assert not folder(server, assets, PLAN).exists()


def test_bytes_outlive_their_project_until_its_last_fork_is_deleted(
    server: ServerThread, assets: ProjectAssets
) -> None:  # J25, J27
    assets.set_layer("l", assets.add(CLOUD).ref)
    fork = assets.fork()
    empty = assets.fork(version=1)

    send(assets, "DELETE")
    collect_assets(server)
    assert fork.download(CLOUD) == CLOUD.files
    assert empty.workspace_bytes() > PIECE

    send(fork, "DELETE")
    wait_for(lambda: empty.workspace_bytes() < PIECE, 60)
    collect_assets(server)
    assert not folder(server, assets, CLOUD).parent.exists()


def test_bytes_are_deleted_by_the_second_run_unless_they_are_added_again(
    server: ServerThread, assets: ProjectAssets
) -> None:  # J27
    for asset in (PLAN, MESH):
        assets.remove(assets.add(asset)).raise_for_status()

    collect_assets(server, days=0)
    assert folder(server, assets, PLAN).exists()
    assert assets.missing(MESH) == []
    collect_assets(server, runs=1)

    assert not folder(server, assets, PLAN).exists()
    assert assets.download(MESH) == MESH.files


def test_abandoned_uploads_are_removed_but_not_assets_that_lost_a_piece(
    server: ServerThread, assets: ProjectAssets
) -> None:  # J27
    assets.missing(CLOUD)
    assets.put_piece(CLOUD, 1)
    (folder(server, assets, assets.add(PLAN)) / "0").unlink()
    assets.missing(MESH)
    assets.put_piece(MESH, 0)  # complete, but never confirmed

    collect_assets(server, days=6, runs=1)
    assert assets.ids() == {CLOUD.id, PLAN.id, MESH.id}
    (folder(server, assets, MESH) / "0").unlink()
    collect_assets(server, days=8, runs=3)

    assert assets.ids() == {PLAN.id, MESH.id}
    assert assets.workspace_bytes() < PIECE
    assert not folder(server, assets, CLOUD).exists()


def test_a_placeholder_is_counted_once_its_asset_has_arrived(
    server: ServerThread, assets: ProjectAssets
) -> None:  # J18
    assets.set_layer("l", CLOUD.ref)
    fork = assets.fork()
    assets.add(CLOUD)
    store = AssetStore(FolderStore(server.app.settings.data / "assets"))
    for pin in list(store.pins(workspace_key(assets.workspace()), assets.project)):
        store.delete_pin(pin)

    collect_assets(server)

    assert fork.workspace_bytes() > PIECE
    assert fork.download(CLOUD) == CLOUD.files


def test_pins_that_a_crash_left_of_a_deleted_workspace_are_removed(tmp_path: Path) -> None:  # J27, L18
    store = AssetStore(FolderStore(tmp_path / "assets"))
    with ServerThread(tmp_path) as server:
        assets = ProjectAssets.create(server.http, "acme")
        assets.add(PLAN)
        (pin,) = store.pins()
        server.http.delete("/v1/workspaces/acme").raise_for_status()
        wait_for(lambda: not list(store.pins()), 60)
    store.put_pin(pin)

    with ServerThread(tmp_path) as server:
        collect_assets(server)

    assert list(store.objects.names("")) == []


def test_another_server_on_the_same_store_deletes_nothing(tmp_path: Path) -> None:  # J27
    store = FolderStore(tmp_path / "store")
    with ServerThread(tmp_path / "first", assets=store.address) as server:
        assets = ProjectAssets.create(server.http, "acme")
        assets.remove(assets.add(PLAN)).raise_for_status()
        assets.missing(MESH)
        collect_assets(server, runs=1)
    before = list(store.names(""))

    with ServerThread(tmp_path / "second", assets=store.address) as server:
        ProjectAssets.create(server.http, "acme")
        collect_assets(server, days=100, runs=3)

    assert list(store.names("")) == before


def test_a_store_that_is_the_backup_keeps_a_deleted_project_for_its_period(tmp_path: Path) -> None:  # J27, J28, L18
    store = FolderStore(tmp_path / "store")
    with ServerThread(tmp_path / "data", assets=store.address, backup=store.address) as server:
        assets = ProjectAssets.create(server.http, "acme")
        other = assets.fork()
        assets.add(CLOUD)
        send(assets, "DELETE")

        collect_assets(server, days=26)
        assert other.workspace_bytes() < PIECE
        assert store.stat(f"assets/{assets.project}/{CLOUD.id}/0") is not None

        collect_assets(server, days=28)
        assert [stored for stored in store.names("") if CLOUD.id in stored.name] == []


def test_an_unused_store_is_never_created(tmp_path: Path) -> None:
    with ServerThread(tmp_path) as server:
        assets = ProjectAssets.create(server.http, "acme")
        assert assets.fork().prune() == set()
        send(assets, "DELETE")
        collect_assets(server)

    assert not (tmp_path / "assets").exists()
