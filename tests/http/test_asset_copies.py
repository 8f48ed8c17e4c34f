"""Forks, merges and rollbacks keep the assets of their rows."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.assets.asset_copies import LARGE_PROJECT_BYTES, MAX_PLACEHOLDERS
from sharelite.config import Limits
from sharelite.storage.assets.asset_store import PIN_BYTES
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.server_thread import ServerThread

PLAN = AssetFiles({"plan.png": b"plan"})
MESH = AssetFiles({"mesh.glb": b"mesh"})
CLOUD = AssetFiles({"cloud.laz": bytes(PIECE + 10)})


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("copies"), limits=Limits(assets=MAX_PLACEHOLDERS + 1)) as running:
        yield running


@pytest.fixture
def origin(server: ServerThread) -> ProjectAssets:
    return ProjectAssets.create(server.http, server.new_name())


@pytest.mark.slow
def test_a_fork_shares_the_assets_of_its_rows_and_meta(origin: ProjectAssets) -> None:  # J25
    for asset in (PLAN, MESH, CLOUD):
        origin.add(asset)
    origin.set_layer("l", CLOUD.ref)
    before = origin.workspace_bytes()

    fork = origin.fork(meta={"thumbnail": PLAN.ref})

    assert fork.ids() == {PLAN.id, CLOUD.id}
    assert fork.download(CLOUD) == CLOUD.files
    assert origin.workspace_bytes() < before + PIECE


@pytest.mark.slow
def test_a_fork_of_an_earlier_version_and_a_rollback_have_its_assets(origin: ProjectAssets) -> None:  # J25
    first = origin.set_layer("l", origin.add(PLAN).ref)
    origin.set_layer("l", origin.add(MESH).ref)

    assert origin.fork(version=first).ids() == {PLAN.id}
    origin.http.post(f"/v1/projects/{origin.project}/rollback", json={"to": first}).raise_for_status()
    assert origin.fork().download(PLAN) == PLAN.files


def test_references_in_defaults_and_in_escaped_json_count(server: ServerThread) -> None:  # J25
    contract: Any = json.loads(json.dumps(LAYERS))
    contract["properties"]["layer"]["items"]["properties"]["model"]["default"] = PLAN.ref
    origin = ProjectAssets(server.http, server.project(contract=contract))
    origin.add(PLAN)
    origin.set_layer("l", '\0["\\u0061' + origin.add(MESH).ref[1:] + '"]')

    assert origin.fork().ids() == {PLAN.id, MESH.id}


@pytest.mark.parametrize("uploader", [0, 1])
def test_forks_of_forks_get_an_asset_that_arrives_later(origin: ProjectAssets, uploader: int) -> None:  # J17, J25
    origin.set_layer("l", PLAN.ref)
    fork = origin.fork()
    second = fork.fork()
    assert second.get(PLAN).json()["state"] == "missing"

    (origin, fork)[uploader].add(PLAN)

    assert fork.download(PLAN) == second.download(PLAN) == PLAN.files


def test_a_large_project_is_searched_before_and_after_its_first_upload(origin: ProjectAssets) -> None:  # J25
    origin.set_layer("large", "x" * LARGE_PROJECT_BYTES)
    origin.set_layer("l", PLAN.ref)
    origin.set_layer(MESH.ref, None)

    early = origin.fork()
    origin.add(PLAN)
    origin.add(MESH)

    assert early.download(PLAN) == PLAN.files
    assert origin.fork().ids() == {PLAN.id, MESH.id}


def test_a_fork_does_not_bring_a_removed_asset_back(origin: ProjectAssets) -> None:  # J23
    origin.set_layer("l", origin.add(PLAN).ref)
    origin.remove(PLAN).raise_for_status()

    assert origin.fork(meta={"guess": MESH.ref}).ids() == set()


def test_a_merge_brings_the_assets_of_its_changes(origin: ProjectAssets) -> None:  # J25
    fork = origin.fork()
    fork.add(PLAN)
    fork.set_layer("l", fork.add(MESH).ref)

    origin.merge(fork, dry_run=True).raise_for_status()
    assert origin.ids() == set()
    origin.merge(fork).raise_for_status()

    assert origin.ids() == {MESH.id}
    assert origin.download(MESH) == MESH.files


def test_a_merge_replaces_an_unfinished_upload_of_the_same_files(origin: ProjectAssets) -> None:  # J25
    fork = origin.fork()
    origin.missing(MESH)
    fork.set_layer("l", fork.add(MESH).ref)

    origin.merge(fork).raise_for_status()

    assert origin.download(MESH) == MESH.files


def test_repeating_an_interrupted_merge_keeps_the_pin_that_it_had_written(
    server: ServerThread, origin: ProjectAssets
) -> None:  # J25
    source, target = sorted([origin, origin.fork()], key=lambda each: each.project)  # the later home is preferred
    target.missing(MESH)
    source.set_layer("l", source.add(MESH).ref)
    (pin,) = (server.app.settings.data / "assets/pins").glob(f"*/{source.project}/*")
    (pin.parent.with_name(target.project) / pin.name).touch()

    target.merge(source).raise_for_status()

    assert target.download(MESH) == MESH.files


@pytest.mark.slow
def test_invented_ids_get_few_pins_and_do_not_displace_real_ones(origin: ProjectAssets) -> None:  # J18, J25
    origin.set_layer("l", " ".join(f"asset:{number:064x}/a" for number in range(5000)) + origin.add(PLAN).ref)
    fork = origin.fork()
    assert len(fork.ids()) == MAX_PLACEHOLDERS + 1
    assert fork.download(PLAN) == PLAN.files

    version = origin.set_layer("m", origin.add(MESH).ref)
    refused = fork.merge(origin)

    assert (version, refused.status_code) == (3, 413)
    assert fork.http.get(f"/v1/projects/{fork.project}").json()["version"] == 1


def test_a_copy_in_another_workspace_has_its_own_bytes(server: ServerThread, origin: ProjectAssets) -> None:  # J25
    origin.set_layer("ready", origin.add(CLOUD).ref)
    origin.set_layer("unfinished", MESH.ref)
    origin.missing(MESH)

    copy = origin.fork(server.new_name())

    assert copy.ids() == {CLOUD.id}
    assert copy.download(CLOUD) == CLOUD.files
    assert copy.workspace_bytes() > PIECE
    assert (server.app.settings.data / "assets" / "assets" / copy.project / CLOUD.id / "1").exists()


def test_a_copy_beyond_the_quota_leaves_no_project(server: ServerThread, origin: ProjectAssets) -> None:  # J18
    origin.set_layer("l", origin.add(CLOUD).ref)
    server.http.patch("/v1/workspaces/small", json={"quotas": {"bytes": PIECE}}).raise_for_status()

    refused = server.http.post("/v1/workspaces/small/projects", json={"from": {"project": origin.project}})

    assert (refused.status_code, "over_quota" in refused.text) == (429, True)
    assert server.http.get("/v1/workspaces/small").json()["usage"]["projects"] == 0


def test_the_pins_of_forks_count_towards_the_quota(origin: ProjectAssets) -> None:  # J18
    origin.set_layer("l", " ".join(f"asset:{number:064x}/a" for number in range(40)))
    workspace = f"/v1/workspaces/{origin.workspace()}"
    origin.http.patch(workspace, json={"quotas": {"bytes": 70 * PIN_BYTES}}).raise_for_status()

    origin.fork()
    refused = origin.http.post(f"{workspace}/projects", json={"from": {"project": origin.project}})

    assert (refused.status_code, "over_quota" in refused.text) == (429, True)


@pytest.mark.slow
def test_only_copies_with_references_need_the_store(tmp_path: Path) -> None:  # J19, J25
    (tmp_path / "broken").touch()
    with ServerThread(tmp_path / "data", assets=str(tmp_path / "broken")) as server:
        origin = ProjectAssets.create(server.http, "acme")
        fork = origin.fork()
        fork.set_layer("l", "no reference")
        version = origin.merge(fork).json()["version"]
        fork.set_layer("l", PLAN.ref)

        assert origin.merge(fork).status_code == 503
        assert (
            server.http.post("/v1/workspaces/acme/projects", json={"from": {"project": fork.project}}).status_code
            == 503
        )
        assert origin.set_layer("m", None) == version + 1
        assert server.http.get("/v1/workspaces/acme").json()["usage"]["projects"] == 2
