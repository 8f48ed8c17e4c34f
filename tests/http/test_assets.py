"""Uploading and serving assets, from a folder and from a bucket."""

from __future__ import annotations

import logging
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.asset_stores import STORES, StoreUnderTest
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

OWNER = "ada:acme:owner"
CLOUD = random.Random(1).randbytes(2 * PIECE + 1000)
FOLDER = {"scene.gltf": b"{}", "tiles/0 #?%.bin": CLOUD, "tiles/empty": b"", "😀.png": b"smile", "Ａ.png": b"wide"}


@pytest.fixture(scope="module", params=STORES)
def store(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StoreUnderTest]:
    with request.param(tmp_path_factory.mktemp("store")) as created:
        yield created


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory, store: StoreUnderTest) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("assets"), authenticate=login, assets=store.address) as running:
        yield running


def new_project(server: ServerThread, token: str = OWNER) -> ProjectAssets:
    project = Caller(server, token).create(token.split(":")[1], contract=LAYERS, title="Site")
    return ProjectAssets(server.http, project, token)


@pytest.fixture
def assets(server: ServerThread) -> ProjectAssets:
    return new_project(server)


def test_a_folder_is_served_as_it_was_uploaded(assets: ProjectAssets) -> None:  # J14, J20
    asset = assets.add(FOLDER)

    assert assets.download(asset) == FOLDER
    info = assets.get(asset).json()
    assert info["files"] == [[path, len(content)] for path, content in asset.files.items()]
    assert info["size"] == info["received"] == sum(map(len, FOLDER.values()))


def test_ranges_cross_pieces_and_stay_inside_their_file(assets: ProjectAssets) -> None:  # J20
    url = assets.url(assets.add({"a": b"before", "b.laz": CLOUD, "c": b"after"})) + "b.laz"

    part = assets.http.get(url, headers={"range": f"bytes={PIECE - 100}-{PIECE + 99}", "origin": "https://any.example"})

    assert (part.status_code, part.content) == (206, CLOUD[PIECE - 100 : PIECE + 100])
    assert part.headers["access-control-allow-origin"] == "*"
    assert part.headers["cache-control"].endswith("immutable, no-transform")
    assert assets.http.get(url, headers={"range": f"bytes={len(CLOUD) - 3}-{len(CLOUD) + 3}"}).content == CLOUD[-3:]
    assert assets.http.get(url, headers={"range": f"bytes={len(CLOUD)}-"}).status_code == 416
    assert assets.http.get(url, headers={"if-none-match": part.headers["etag"]}).status_code == 304
    assert assets.http.head(url).headers["content-length"] == str(len(CLOUD))


@pytest.mark.slow
def test_an_upload_continues_after_a_restart(tmp_path: Path) -> None:  # J16, J17
    asset = AssetFiles({"cloud.laz": CLOUD})
    with ServerThread(tmp_path) as server:
        assets = ProjectAssets(server.http, server.project(contract=LAYERS))
        assets.set_layer("l", asset.ref)
        assert assets.missing(asset) == [0, 1, 2]
        assets.put_piece(asset, 1)

    with ServerThread(tmp_path) as server:
        assets = ProjectAssets(server.http, assets.project)
        info = assets.get(asset).json()
        assert (info["state"], info["received"], "url" in info) == ("missing", PIECE, False)
        assert assets.missing(asset) == [0, 2]
        assert assets.download(assets.add(asset)) == asset.files


@pytest.mark.parametrize("path", ["", "/a", "a/", "a//b", "../a", "a/./b", "a\\b", "a\n", "a\x7f", "é" * 513])
def test_hostile_paths_are_rejected(assets: ProjectAssets, path: str) -> None:  # J15
    asset = AssetFiles({path: b"x"})

    response = assets.put_manifest(asset)

    assert response.status_code == 422 and "the path" in response.text
    assert assets.get(asset).status_code == 404


def test_forged_manifests_and_pieces_are_rejected(assets: ProjectAssets, store: StoreUnderTest) -> None:  # J15
    asset = AssetFiles({"a": b"right"})
    forged = AssetFiles({"a": b"wrong"})
    forged.id = asset.id

    assert assets.put_piece(asset, 0).status_code == 404
    assert assets.put_manifest(forged).status_code == 422
    assert assets.put_manifest(AssetFiles({"a": b"", "a!": b"", "a/b": b""})).status_code == 422
    assert [name for name in store.names() if assets.project in name] == []
    assert assets.missing(asset) == [0]
    for number, content in ((0, b"wrong"), (0, b"right!"), (1, b"right")):
        assert assets.put_piece(asset, number, content).status_code == 422
    assert assets.missing(asset) == [0]
    assert store.names(f"assets/{assets.project}/") == [f"assets/{assets.project}/{asset.id}/manifest"]


def test_html_and_svg_are_harmless(assets: ProjectAssets) -> None:  # J22
    url = assets.url(assets.add({"a.html": b"<script>", "a.svg": b"<svg/>", "a.js": b"alert()"}))

    for path, media_type in (("a.html", "application/octet-stream"), ("a.svg", "image/svg+xml")):
        headers = assets.http.get(url + path).headers
        assert (headers["content-type"], headers["x-content-type-options"]) == (media_type, "nosniff")
        assert headers["content-security-policy"] == "sandbox; default-src 'none'"
    assert assets.http.get(url + "a.js").headers["content-disposition"] == "attachment"


def test_an_id_grants_nothing_in_another_project(server: ServerThread, assets: ProjectAssets) -> None:  # J21, J23
    asset = assets.add({"secret.txt": b"secret"})
    other = new_project(server, "eve:evil:owner")
    own = other.add({"own.txt": b"own"})
    other.set_layer("l", asset.ref)

    unknown = AssetFiles({"unknown.txt": b"secret"})
    for request in (other.get, other.remove, lambda each: other.put_piece(each, 0)):
        assert request(asset).text.replace(asset.id, unknown.id) == request(unknown).text
    assert other.get(asset).status_code == 404
    assert server.http.get(other.url(own).replace(own.id, asset.id) + "secret.txt").status_code == 403
    assert server.http.get(f"/v1/assets/{assets.project}/-/{asset.id}/secret.txt").status_code == 403
    assert other.missing(asset) == [0]


def test_a_url_ends_with_the_access_that_it_came_from(server: ServerThread, assets: ProjectAssets) -> None:  # J21
    asset = assets.add({"a.txt": b"a"})
    owner = Caller(server, OWNER)
    owner.do("PUT", f"projects/{assets.project}/members/bob", {"role": "reader"})
    of_member = ProjectAssets(server.http, assets.project, "bob").url(asset) + "a.txt"
    owner.do("PATCH", f"projects/{assets.project}", {"public": True})
    of_public = ProjectAssets(server.http, assets.project).url(asset) + "a.txt"
    assert [server.http.get(url).status_code for url in (of_member, of_public)] == [200, 200]

    owner.do("DELETE", f"projects/{assets.project}/members/bob")
    owner.do("PATCH", f"projects/{assets.project}", {"public": False})

    assert [server.http.get(url).status_code for url in (of_member, of_public)] == [403, 403]


def test_the_log_has_no_signature(assets: ProjectAssets, caplog: pytest.LogCaptureFixture) -> None:  # J21
    url = assets.url(assets.add({"a": b"a"}))

    with caplog.at_level(logging.INFO, "sharelite"):
        assert assets.http.get(url + "other").status_code == 404
        assets.http.get("/healthz")  # the same connection, so the earlier request has been logged

    (path,) = [path for record in caplog.records if "other" in (path := getattr(record, "path", ""))]
    assert url.split("/")[4] not in path


def test_assets_count_towards_the_quota_until_they_are_removed(server: ServerThread) -> None:  # J18
    assets = new_project(server, "kim:small:owner")
    Caller(server, "root").do("PATCH", "workspaces/small", {"quotas": {"bytes": 3 * PIECE}})
    first = assets.add({"first": CLOUD})
    second = AssetFiles({"second": CLOUD})

    refused = assets.put_manifest(second)

    assert refused.json()["error"]["code"] == "over_quota" and f"{3 * PIECE:,}" in refused.text
    assert assets.put_piece(second, 0).status_code == 404
    assert assets.missing(first) == []
    assert assets.remove(first).status_code == 204
    assert assets.get(first).status_code == 404
    assert assets.missing(second) == [0, 1, 2]


def test_removing_assets_does_not_make_room_without_end(server: ServerThread) -> None:  # J18
    assets = new_project(server, "rob:rotating:owner")
    Caller(server, "root").do("PATCH", "workspaces/rotating", {"quotas": {"bytes": 9 * PIECE // 4}})
    asset = AssetFiles({"cloud": CLOUD})
    for _ in range(4):
        assets.missing(asset)
        assets.remove(asset)

    error = assets.put_manifest(asset).json()["error"]

    assert error["code"] == "over_quota" and "per day" in error["message"]


def test_lists_have_pages_and_leave_out_unknown_ids(assets: ProjectAssets) -> None:
    ids = sorted(assets.add({"a": bytes([number])}).id for number in range(3))

    def listed(**query: str | int) -> tuple[list[str], str | None]:
        page = assets.http.get(assets.path, params=query, headers=assets.headers).json()
        return [asset["id"] for asset in page["assets"]], page["next"]

    assert listed(limit=2) == (ids[:2], ids[1])
    assert listed(after=ids[1]) == (ids[2:], None)
    assert listed(ids=f"{'0' * 64},{ids[1]}") == ([ids[1]], None)
