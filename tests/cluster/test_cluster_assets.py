"""Assets in a cluster: every node uses the same store, and no byte passes through Raft."""

from __future__ import annotations

import logging
import random
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.asset_collection import collect_assets
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.markers import files_with
from tests.support.memory_cluster import MemoryCluster
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

OWNER = "ada:acme:owner"
MARKER = "bytes of a point cloud"
CLOUD = AssetFiles({"cloud.laz": MARKER.encode() + random.Random(1).randbytes(2 * PIECE)})


@contextmanager
def cluster_with_store(folder: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(folder / "nodes", authenticate=login, assets=str(folder / "store")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with cluster_with_store(tmp_path_factory.mktemp("assets")) as nodes:
        yield nodes


def new_project(cluster: InProcessCluster, token: str = OWNER) -> list[ProjectAssets]:
    """A project as the leader and the two followers serve it."""
    project = Caller(cluster["a"], token).create(token.split(":")[1], contract=LAYERS)
    for name in "bc":
        Caller(cluster[name], token).do("GET", f"projects/{project}?level=linearizable")
    return [ProjectAssets(cluster[name].http, project, token) for name in "abc"]


def test_an_upload_continues_on_any_node_without_a_leader_and_with_another(tmp_path: Path) -> None:  # J16
    with cluster_with_store(tmp_path) as cluster:
        a, b, c = new_project(cluster)
        assert b.missing(CLOUD) == [0, 1, 2]
        assert a.put_piece(CLOUD, 0).status_code == 204

        cluster.memory.cut("a", "b", "c")
        wait_for(lambda: not cluster.node("a").leading)
        assert c.put_piece(CLOUD, 1).status_code == 204
        cluster["a"].stop()
        cluster.memory.heal()
        wait_for(lambda: c.put_manifest(CLOUD).status_code == 200)

        assert c.missing(CLOUD) == [2]
        assert b.put_piece(CLOUD, 2).status_code == 204
        assert c.download(CLOUD) == CLOUD.files
        assert MARKER not in repr(cluster.memory.log)
    assert files_with(MARKER, tmp_path / "nodes") == []


def test_every_node_serves_an_asset_at_once_and_accepts_the_urls_of_the_others(
    cluster: InProcessCluster,
) -> None:  # J16
    a, b, c = new_project(cluster)
    asset = AssetFiles({"a.txt": b"a"})
    assert c.get(asset).status_code == 404
    b.missing(asset)
    assert c.get(asset).json()["state"] == "missing"

    b.add(asset)

    assert [each.http.get(c.url(asset) + "a.txt").content for each in (a, b, c)] == [b"a"] * 3


def test_removal_and_revocation_reach_the_followers(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:  # J21
    monkeypatch.setattr("sharelite.assets.asset_service.CACHE_SECONDS", 0.2)
    _, b, c = new_project(cluster)
    asset = b.add({"a.txt": b"a"})
    owner = Caller(cluster["b"], OWNER)
    link = owner.do("POST", f"projects/{b.project}/links", {"role": "reader"})
    of_link = ProjectAssets(c.http, c.project, link["token"]).url(asset) + "a.txt"
    of_owner = c.url(asset) + "a.txt"
    assert [c.http.get(url).status_code for url in (of_link, of_owner)] == [200, 200]

    owner.do("DELETE", f"projects/{b.project}/links/{link['id']}")
    assert b.remove(asset).status_code == 204

    wait_for(lambda: [c.http.get(url).status_code for url in (of_link, of_owner)] == [403, 404])


def test_uploads_through_different_nodes_share_one_quota(cluster: InProcessCluster) -> None:  # J18
    _, b, c = new_project(cluster, "kim:small:owner")
    Caller(cluster["a"], "root").do("PATCH", "workspaces/small", {"quotas": {"bytes": 3 * PIECE}})
    second = AssetFiles({"second": bytes(2 * PIECE)})
    b.missing(CLOUD)

    assert c.put_manifest(second).json()["error"]["code"] == "over_quota"
    assert c.remove(CLOUD).status_code == 204
    assert b.missing(second) == [0, 1]


def test_a_cluster_without_a_store_names_the_option(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:  # J31
    asset = AssetFiles({"a.txt": b"a"})
    with caplog.at_level(logging.INFO, "sharelite"), in_process_cluster(tmp_path, authenticate=login) as cluster:
        for assets in new_project(cluster):
            for response in (assets.put_manifest(asset), assets.put_piece(asset, 0)):
                assert response.status_code == 409 and "--assets" in response.text
            assets.set_layer("l", asset.ref)
            assert assets.get(asset).status_code == 404
    assert "give all nodes the same --assets" in caplog.text


def test_nodes_with_different_stores_refuse_uploads(tmp_path: Path) -> None:  # J31
    asset = AssetFiles({"a.txt": b"a"})
    with MemoryCluster("a", "b", "c").running() as memory:
        cluster = InProcessCluster(tmp_path, memory)
        try:
            cluster.start("a", "b", authenticate=login, assets=str(tmp_path / "shared"))
            cluster.start("c", authenticate=login, assets=str(tmp_path / "not mounted"))
            a, _, c = new_project(cluster)

            wait_for(lambda: c.put_piece(asset, 0).status_code == 503)

            refused = a.put_manifest(asset)
            assert refused.status_code == 503 and "--assets" in refused.text
            a.set_layer("l", asset.ref)
        finally:
            cluster.stop()


def test_forks_merges_and_deletions_through_followers_keep_and_free_assets(
    cluster: InProcessCluster,
) -> None:  # J25, J27
    a, b, _ = new_project(cluster, "eva:forks:owner")
    fork = b.fork()
    asset = fork.add({"a.txt": b"a"})
    fork.set_layer("l", asset.ref)
    b.merge(fork).raise_for_status()
    owner = Caller(cluster["c"], "eva:forks:owner")
    folder = Path(str(cluster["a"].app.settings.assets), "assets", fork.project)

    owner.do("DELETE", f"projects/{fork.project}")
    collect_assets(cluster["a"])
    assert a.download(asset) == asset.files

    assert b.prune(before=b.set_layer("l", None)) == {asset.id}
    collect_assets(cluster["a"])
    assert not folder.exists()
