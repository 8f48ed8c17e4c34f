"""Assets behind nginx, with the configuration of the guide."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

import httpx
import pytest

from tests.support.counting_proxy import CountingProxy
from tests.support.nginx_proxy import documented_proxy
from tests.support.project_assets import LAYERS, PIECE, ProjectAssets
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.tenants import Caller, login

GUIDE = Path(__file__).resolve().parents[2] / "docs" / "operating.md"
OWNER = "ada:acme:owner"
SLICE = 1 << 20
CLOUD = random.Random(1).randbytes(PIECE + 1000)
FOLDER = {"scene.gltf": b"{}", "tiles/0 #?%.bin": CLOUD, "tiles/empty": b"", "😀.png": b"smile"}


class Site(NamedTuple):
    """`upstream` is between nginx and the server."""

    server: ServerThread
    upstream: CountingProxy
    url: str

    def new_project(self) -> ProjectAssets:
        return ProjectAssets(self.server.http, Caller(self.server, OWNER).create("acme", contract=LAYERS), OWNER)

    def get(self, path: str, **headers: str) -> httpx.Response:
        return httpx.get(self.url + path, headers=headers, timeout=TIMEOUT, verify=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("proxy")
    (configuration,) = re.findall(r"```nginx\n(proxy_cache_path.*?)```", GUIDE.read_text("utf-8"), re.DOTALL)
    with (
        ServerThread(folder / "data", authenticate=login) as server,
        CountingProxy(server.port) as upstream,
        documented_proxy(configuration, upstream.url, folder / "nginx") as url,
    ):
        yield Site(server, upstream, url)


@pytest.mark.parametrize("is_public", [True, False], ids=["public", "signed"])
def test_a_second_visitor_causes_no_request(site: Site, is_public: bool) -> None:  # J20
    assets = site.new_project()
    Caller(site.server, OWNER).do("PATCH", f"projects/{assets.project}", {"public": is_public})
    url = assets.url(assets.add(FOLDER))
    assert {path: site.get(url + quote(path)).content for path in FOLDER} == FOLDER

    with site.upstream.cut():
        assert {path: site.get(url + quote(path)).content for path in FOLDER} == FOLDER
        part = site.get(url + quote("tiles/0 #?%.bin"), range=f"bytes={SLICE - 5}-{PIECE + 4}", origin="https://b.test")

    assert (part.status_code, part.content) == (206, CLOUD[SLICE - 5 : PIECE + 5])
    assert part.headers["access-control-allow-origin"] == "*"
    assert part.headers["content-security-policy"].startswith("sandbox")


def test_a_range_fetches_only_its_slice(site: Site) -> None:  # J20
    assets = site.new_project()
    url = assets.url(assets.add({"cloud.laz": CLOUD})) + "cloud.laz"
    before = site.upstream.received

    assert site.get(url, range=f"bytes={SLICE}-{SLICE + 9}").content == CLOUD[SLICE : SLICE + 10]
    assert site.upstream.received - before < 2 * SLICE


def test_a_cached_file_still_needs_its_signature(site: Site) -> None:  # J21
    assets = site.new_project()
    url = assets.url(assets.add({"secret.txt": b"secret"})) + "secret.txt"

    assert site.get(url).content == b"secret"
    assert site.get(url.replace(url.split("/")[4], "-")).status_code == 403
