"""What roles of the contract can do with assets, and the thumbnails of projects."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sharelite.assets.asset_service import AssetService
from sharelite.config import Limits
from sharelite.storage.assets.asset_store import AssetStore
from sharelite.storage.folder_store import FolderStore
from tests.support.building_site import OWNER, TEXT, reference, table
from tests.support.project_assets import PIECE, AssetFiles, ProjectAssets
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.tenants import Caller, login

ASSET = TEXT | {"format": "asset"}
INDEXED = ASSET | {"x-sql": {"index": True}}
LOGO = AssetFiles({"logo.png": b"logo"})
SHOWN = {"read": {"shown": True}}
SITE: dict[str, Any] = {
    "type": "object",
    "$defs": {
        "file": ASSET,
        "tile": {
            "type": "object",
            "properties": {
                "mesh": {"$ref": "#/$defs/file"},
                "name": TEXT,
                "parts": {"type": "array", "items": {"$ref": "#/$defs/tile"}},
            },
        },
    },
    "properties": {
        "settings": {"type": "object", "properties": {"logo": ASSET | {"default": LOGO.ref}}},
        "layer": table(
            {
                "shown": {"type": "boolean", "default": True},
                "parent": reference("layer"),
                "model": INDEXED,
                "invoice": ASSET,
                "name": TEXT,
                "optional": {"anyOf": [{"$ref": "#/$defs/file"}, {"type": "null"}], "default": None},
                "look": {"type": "object", "properties": {"texture": ASSET}},
                "scans": {"type": "array", "items": ASSET},
                "tiles": {"$ref": "#/$defs/tile"},
                "views": table({"picture": ASSET}),
            }
        ),
        "remark": {
            "type": "array",
            "items": {
                "oneOf": [
                    {
                        "type": "object",
                        "required": ["id", "kind"],
                        "properties": {"id": TEXT, "kind": {"const": kind}, "layer": reference("layer"), **more},
                    }
                    for kind, more in (("photo", {"photo": ASSET}), ("text", {"text": TEXT}))
                ]
            },
        },
    },
    "x-access": {
        "guest": {
            "settings": {"read": True},
            "layer": SHOWN | {"hide": ["invoice"]},
            "remark": {"read": {"layer": "$readable"}},
        },
        "surveyor": {"layer": {"read": [{"id": "$roots"}, {"parent": "$readable"}], "write": True}},
        "photographer": {"layer": SHOWN, "remark": {"write": {"layer": "$readable"}}},
        "framer": {"layer": SHOWN | {"write": True, "change": ["views"]}},
        "namer": {"layer": SHOWN | {"write": True, "change": ["name"]}},
        "inspector": {"*": {"read": True}},
    },
}


class Site:
    """A project of `SITE`, as its owner uses it."""

    def __init__(self, server: ServerThread, token: str = OWNER) -> None:
        self.owner = Caller(server, token)
        self.id = self.owner.create(token.split(":")[1], contract=SITE)
        self.path = f"projects/{self.id}"
        self.assets = self.of(token)

    def of(self, token: str | None) -> ProjectAssets:
        return ProjectAssets(self.owner.server.http, self.id, token)

    def member(self, role: str, **parameters: Any) -> ProjectAssets:
        self.owner.do("PUT", f"{self.path}/members/{role}", {"role": role, "parameters": parameters})
        return self.of(role)

    def change(self, *changes: Any) -> None:
        self.owner.do("POST", f"{self.path}/mutations", {"changes": changes})


def visible(assets: ProjectAssets, *asked: AssetFiles) -> list[AssetFiles]:
    response = assets.http.get(assets.path, params={"ids": ",".join(each.id for each in asked)}, headers=assets.headers)
    assert response.status_code == 200, response.text
    return [each for each in asked if each.id in response.text]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("asset-roles"), authenticate=login) as running:
        yield running


@pytest.fixture
def site(server: ServerThread) -> Site:
    return Site(server)


@pytest.mark.slow
def test_a_role_gets_the_assets_of_the_rows_that_it_sees(site: Site) -> None:  # J24
    assets = [site.assets.add({"a": bytes([number])}) for number in range(7)]
    model, optional, texture, scan, mesh, picture, photo = (each.ref for each in assets)
    tiles = f'{{"parts":[{{"parts":[{{"mesh":"{mesh}"}}]}}]}}'
    values = {"model": model, "optional": optional, "look.texture": texture, "scans": f'["{scan}"]', "tiles": tiles}
    site.change(
        ["i", "layer", ["l"], values],
        ["i", "layer.views", ["l", "v"], {"_order": "a0", "picture": picture}],
        ["i", "remark", ["r"], {"kind": "photo", "layer": "l", "photo": photo}],
    )
    guest = site.member("guest")
    assert visible(guest, *assets) == assets
    assert guest.download(assets[0]) == assets[0].files

    site.change(["u", "layer", ["l"], {"shown": False}])

    assert visible(guest, *assets) == []


def test_all_other_assets_look_like_unknown_ones(site: Site) -> None:  # J24
    asset = site.assets.add({"plan.pdf": b"plan"})
    ref = asset.ref
    site.change(["i", "layer", ["earlier"], {"model": ref}])
    site.change(
        ["d", "layer", ["earlier"]],
        ["i", "layer", ["hidden"], {"shown": False, "model": ref}],
        ["i", "layer", ["l"], {"invoice": ref, "name": ref, "tiles": f'{{"name":"{ref}"}}'}],
        [
            "i",
            "layer",
            ["m"],
            {"model": f"asset:{asset.id}", "optional": f"other:{asset.id}/", "look.texture": f" {ref}"},
        ],
        ["i", "remark", ["r"], {"kind": "text", "layer": "l", "text": ref}],
    )
    guest = site.member("guest")
    unknown = AssetFiles({"other": b""})

    hidden = guest.get(asset)
    absent = guest.get(unknown)

    assert (hidden.status_code, hidden.text.replace(asset.id, unknown.id)) == (404, absent.text)
    assert visible(guest, asset) == []
    assert visible(site.member("inspector"), asset) == [asset]


def test_one_visible_row_is_enough_and_can_be_deep_in_a_tree(site: Site) -> None:  # J24
    asset = site.assets.add({"a": b"a"})
    site.change(
        ["i", "layer", ["elsewhere"], {"model": asset.ref}],
        ["i", "layer", ["root"], {}],
        ["i", "layer", ["branch"], {"parent": "root"}],
        ["i", "layer", ["leaf"], {"parent": "branch", "model": asset.ref}],
        ["i", "layer", ["other"], {}],
    )
    assert visible(site.member("surveyor", roots=["root"]), asset) == [asset]
    assert visible(site.member("surveyor", roots=["other"]), asset) == []


def test_the_default_of_a_property_refers_to_an_asset_too(site: Site) -> None:  # J24
    site.assets.add(LOGO)
    guest = site.member("guest")
    assert visible(guest, LOGO) == [LOGO]
    site.change(["u", "settings", [1], {"logo": ""}])
    assert visible(guest, LOGO) == []


def test_links_and_the_public_get_urls_that_end_with_their_role(site: Site) -> None:  # J21, J24
    asset = site.assets.add({"a": b"a"})
    hidden = site.assets.add({"a": b"hidden"})
    site.change(["i", "layer", ["l"], {"model": asset.ref, "invoice": hidden.ref}])
    link = site.owner.do("POST", f"{site.path}/links", {"role": "guest"})
    site.owner.do("PATCH", site.path, {"public": "guest"})
    http = site.assets.http
    urls = [site.of(token).url(asset) + "a" for token in (link["token"], None)]
    assert [http.get(url).content for url in urls] == [b"a", b"a"]
    forged = [*(url.replace(asset.id, hidden.id) for url in urls), f"/v1/assets/{site.id}/-/{hidden.id}/a"]
    assert [http.get(url).status_code for url in forged] == [403, 403, 403]

    site.owner.do("DELETE", f"{site.path}/links/{link['id']}")
    site.owner.do("PATCH", site.path, {"public": "namer"})

    assert [http.get(url).status_code for url in urls] == [403, 403]


def test_a_role_uploads_only_if_it_can_write_a_property_for_assets(site: Site) -> None:  # J24
    asset = site.assets.add({"a": b"a"})
    denied = [site.member(role) for role in ("guest", "inspector", "namer")] + [site.member("surveyor", roots=[])]
    for assets in denied:
        for each in (asset, AssetFiles({"new": b"new"})):
            assert (assets.put_manifest(each).status_code, assets.put_piece(each, 0).status_code) == (403, 403)
    for assets in (site.member("photographer"), site.member("framer"), site.member("surveyor", roots=["l"])):
        assets.add({"a": str(assets.headers).encode()})
        assert assets.http.get(assets.path, headers=assets.headers).status_code == 403
        assert assets.remove(asset).status_code == 403


def test_a_public_role_uploads_only_with_a_login_and_sees_the_file_with_its_row(site: Site) -> None:  # J24
    site.change(["i", "layer", ["l"], {}])
    site.owner.do("PATCH", site.path, {"public": "photographer"})
    photo = AssetFiles({"photo.jpg": b"photo"})
    assert site.of(None).put_manifest(photo).status_code == 401

    site.of("zoe").add(photo)

    assert site.of(None).put_piece(photo, 0).status_code == 401
    assert visible(site.of("zoe"), photo) == []
    remark = ["i", "remark", ["r"], {"kind": "photo", "layer": "l", "photo": photo.ref}]
    Caller(site.owner.server, "zoe").do("POST", f"{site.path}/mutations", {"changes": [remark]})
    assert site.of(None).download(photo) == photo.files


def test_guests_cannot_fill_the_quota_or_learn_what_is_used(server: ServerThread) -> None:  # J33
    site = Site(server, "kim:small:owner")
    Caller(server, "root").do("PATCH", "workspaces/small", {"quotas": {"bytes": 4 * PIECE}})
    asset = AssetFiles({"large": bytes(int(3.7 * PIECE))})
    link = site.owner.do("POST", f"{site.path}/links", {"role": "editor"})["token"]

    for assets in (site.member("framer"), site.of(link)):
        error = assets.put_manifest(asset).json()["error"]
        assert error["code"] == "over_quota"
        assert [word for word in error["message"].split() if word[0].isdigit()] == [
            f"{len(asset.files['large']) + len(asset.manifest):,}"
        ]
    assert site.assets.missing(asset) == [0, 1, 2, 3]


def test_guests_cannot_keep_an_owner_from_ending_public_access(tmp_path: Path) -> None:  # J33
    limits = Limits(catalog_changes=1, catalog_changes_burst=5)
    with ServerThread(tmp_path, authenticate=login, limits=limits) as server:
        site = Site(server)
        site.owner.do("PATCH", site.path, {"public": "photographer"})
        manifests = (site.of("zoe").put_manifest(AssetFiles({"a": b"%d" % number})) for number in count())
        refused = next(response for response in manifests if not response.is_success)
        assert refused.json()["error"]["code"] == "rate_limited"

        site.owner.do("PATCH", site.path, {"public": False})
        site.assets.add(LOGO)


def test_a_member_waits_for_only_one_upload_of_guests(server: ServerThread, site: Site, tmp_path: Path) -> None:  # J33
    catalog = server.app.state.backend.catalog
    order: list[str] = []

    async def upload(service: AssetService, *callers: str) -> None:
        begin = partial(service.begin_upload, catalog.projects.get(site.assets.project), LOGO.id, LOGO.manifest)
        await asyncio.gather(*[begin(each == "guest", partial(order.append, each)) for each in callers])

    with ThreadPoolExecutor(1) as thread:  # so the manifests are checked in this order
        service = AssetService(catalog, AssetStore(FolderStore(tmp_path)), thread, Limits(), None)
        uploads = upload(service, "guest", "guest", "guest", "member")
        asyncio.run_coroutine_threadsafe(uploads, server.loop).result(TIMEOUT)

    assert order == ["guest", "member", "guest", "guest"]


@pytest.mark.slow
def test_the_search_for_visible_rows_has_a_time_limit(tmp_path: Path) -> None:  # J24
    asset = AssetFiles({"a": b"a"})
    with ServerThread(tmp_path, authenticate=login, limits=Limits(sql_read_seconds=0.001)) as server:
        site = Site(server)
        names = ",".join(["{}"] * 20_000)
        tiles = f'{{"name":"{asset.ref}","parts":[{names}]}}'
        site.change(*(["i", "layer", [str(number)], {"tiles": tiles}] for number in range(20)))

        error = site.member("guest").get(asset).json()["error"]

    assert error["code"] == "over_budget" and "index" in error["message"]


def test_projects_have_the_url_of_their_thumbnail(site: Site) -> None:  # J32
    asset = site.assets.add({"views/1 #?%2e.png": b"picture"})
    assert "thumbnail" not in site.owner.do("GET", site.path)
    site.owner.do("PATCH", site.path, {"meta": {"thumbnail": asset.ref}})
    site.member("reader")
    site.member("guest")

    def seen(user: str) -> list[Any]:
        caller = Caller(site.owner.server, user)
        listed = [each for each in caller.do("GET", "projects")["projects"] if each["id"] == site.id]
        return [each.get("thumbnail") for each in (*listed, caller.do("GET", site.path))]

    urls = seen("reader")
    assert [site.assets.http.get(url).content for url in urls] == [b"picture", b"picture"]
    assert seen("guest") == [None, None]
    site.owner.do("DELETE", f"{site.path}/members/reader")
    assert site.assets.http.get(urls[0]).status_code == 403


def test_a_hostile_thumbnail_gives_no_url(site: Site) -> None:  # J32
    asset = f"asset:{'a' * 64}"
    paths = ("", "/", "//evil.example/a", "/../../../../projects", "/a/./b", "/a\\..\\b", "/.\t./a", "0/a", "\n/a")
    for thumbnail in (*(asset + path for path in paths), f"https://evil.example/{asset}/a", [f"{asset}/a"], None):
        meta = {"thumbnail": thumbnail, "other": f"{asset}/a"}
        assert "thumbnail" not in site.owner.do("PATCH", site.path, {"meta": meta}), thumbnail


def test_metrics_count_the_bytes_of_assets(server: ServerThread, site: Site) -> None:
    def counted() -> list[float]:
        lines = server.http.get("/metrics", headers={"authorization": "Bearer root"}).text.splitlines()
        return [float(line.split()[1]) for line in lines if line.startswith("sharelite_asset_bytes_total")]

    received, sent = counted()
    url = site.assets.url(site.assets.add({"a": b"12345"}))
    server.http.get(url + "a", headers={"range": "bytes=0-1"})
    assert counted() == [received + 5, sent + 2]
