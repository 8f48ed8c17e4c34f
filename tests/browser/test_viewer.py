"""A viewer on static files in a real browser: what it shows, what it downloads, which responses it accepts."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from playwright.sync_api import Browser, Page

from tests.browser.conftest import TIMEOUT, window_opener
from tests.support import large_project
from tests.support.command_line import output_of
from tests.support.nginx_proxy import caching_proxy
from tests.support.project_assets import LAYERS, ProjectAssets
from tests.support.server_process import ROOT, RunningServer
from tests.support.server_thread import NOTES
from tests.support.static_file_host import FileHost, serve_files

CLIENT = ROOT / "server/static/client"
MB = 1_000_000
#: Opens a viewer on a folder and stores it in the page as `viewer`.
OPEN = """async ([base, options]) => {
  const { openViewer } = await import('/client/viewer.js');
  try {
    window.viewer = await openViewer({ base, pollSeconds: 0, ...options });
    return { version: viewer.snapshot.version, size: viewer.snapshot.size };
  } catch (error) { return { code: error.code, message: error.message }; }
}"""
EVALUATE = """async ([question]) => {
  try { return { value: await eval(question) }; } catch (error) { return { code: error.code, message: error.message }; }
}"""


@pytest.fixture(scope="module")
def published(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """200 MB, mostly documents of 3,000 characters."""
    folder = tmp_path_factory.mktemp("published")
    said = large_project.publish(folder, nodes=40_000, links=10_000, docs=58_000, pictures=50, words=3000)
    assert said["size"] >= 200 * MB
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def host(published: Path) -> Iterator[FileHost]:
    with serve_files(client=CLIENT, published=published) as host:
        yield host


@pytest.fixture
def page(chromium: Browser, host: FileHost) -> Iterator[Page]:
    with window_opener(chromium) as open_one:
        yield open_one(host.url)


def open_viewer(page: Page, base: str = "/published/", **options: Any) -> dict[str, Any]:
    opened: dict[str, Any] = page.evaluate(OPEN, [base, options])
    return opened


def evaluate(page: Page, expression: str) -> dict[str, Any]:
    """The `value` of an expression about `viewer`, or `code` and `message` of its error."""
    answer: dict[str, Any] = page.evaluate(EVALUATE, [expression])
    return answer


def test_a_viewer_of_200_mb_on_a_file_host_downloads_less_than_one_percent(
    page: Page, host: FileHost
) -> None:  # V3, V8
    assert open_viewer(page)["version"] == large_project.VERSION
    assert evaluate(page, "viewer.fetch('node/n0001234')")["value"] == {
        "id": "n0001234", "parent": "n0000061", "name": "node 0001234", "kind": "box", "color": "#951c0e",
        "x": 617, "y": 308.5, "z": 154.25, "width": 10.5, "height": 20.25, "depth": 30.125, "visible": True,
    }  # fmt: skip
    assert host.requests <= 6 and host.sent <= 64 * 1024
    children = "viewer.query('SELECT count(*) AS n FROM node WHERE parent = ?', ['n0000061'])"
    assert evaluate(page, children)["value"] == [{"n": 20}]
    length = "viewer.query('SELECT length(body) AS n FROM doc WHERE id = ?', ['d054321'])"
    assert evaluate(page, length)["value"] == [{"n": 3000}]
    assert host.sent < 200 * MB / 100
    assert evaluate(page, "viewer.traffic")["value"] == {"bytes": host.sent, "requests": host.requests}


def test_nginx_serves_a_cached_snapshot_while_the_host_is_down(
    chromium: Browser, published: Path, tmp_path: Path
) -> None:  # V1, V3
    with serve_files(client=CLIENT, published=published) as host:
        with caching_proxy(host.url, tmp_path / "nginx") as proxy, window_opener(chromium) as open_one:
            first, second = (open_one(f"{proxy}/") for _ in range(2))
            for page in (first, second):
                assert open_viewer(page)["version"] == large_project.VERSION
            assert evaluate(first, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"
            assert evaluate(first, "viewer.traffic.bytes")["value"] <= 64 * 1024
            assert host.sent < 200 * MB / 100
            host.status = 503
            assert evaluate(second, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"
            assert evaluate(second, "viewer.fetch('node/n0039999/name')")["code"] == "unavailable"


def test_a_published_folder_is_readable_without_the_server(chromium: Browser, tmp_path: Path) -> None:  # V8, I9
    with RunningServer(tmp_path / "data") as server:
        project = server.create("Harbour plan", NOTES)
        for first in range(0, 6000, 2000):
            rows = [["i", "note", [f"n{n}"], {"text": f"{n} " + "x" * 2000}] for n in range(first, first + 2000)]
            assert server.request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})[0] == 200
        output_of("publish", "Harbour plan", tmp_path / "public", "--viewer", "--url", server.url)
    with (
        serve_files(client=tmp_path / "public/client", public=tmp_path / "public") as host,
        window_opener(chromium) as open_one,
    ):
        page = open_one(host.url)
        opened = open_viewer(page, "/public/")
        assert opened["version"] == 4 and opened["size"] > 12 * MB
        assert evaluate(page, "viewer.fetch('note/n4321/text')")["value"] == "4321 " + "x" * 2000
        assert evaluate(
            page, "viewer.query('SELECT count(*) AS n FROM note WHERE id BETWEEN ? AND ?', ['n10', 'n11'])"
        )["value"] == [{"n": 112}]
        assert evaluate(page, "viewer.traffic.bytes")["value"] == host.sent < opened["size"] / 20


def test_a_viewer_of_a_published_folder_loads_its_assets(chromium: Browser, tmp_path: Path) -> None:  # V10, J29
    with RunningServer(tmp_path / "data") as server, httpx.Client(base_url=server.url, timeout=60) as http:
        site = ProjectAssets(http, server.create("Site", LAYERS))
        site.set_layer("house", site.add({"模型 #1/100%.gltf": b"model", "模型 #1/a.bin": b"buffer"}).ref)
        output_of("publish", "Site", tmp_path / "public", "--viewer", "--url", server.url)
    load = """async () => {
      const { createAssets } = await import('/client/assets.js');
      const url = createAssets(viewer).url(await viewer.fetch('layer/house/model'));
      return Promise.all([url, new URL('a.bin', url)].map(async (each) => (await fetch(each)).text()));
    }"""
    with (
        serve_files(client=tmp_path / "public/client", public=tmp_path / "public") as host,
        window_opener(chromium) as open_one,
    ):
        page = open_one(host.url)
        open_viewer(page, "/public/")
        assert page.evaluate(load) == ["model", "buffer"]


def test_the_viewer_example_of_the_guide_works(page: Page, host: FileHost) -> None:  # V8
    samples = re.findall(r"^```js\n(.*?)^```$", (ROOT / "docs/projects.md").read_text(), re.MULTILINE | re.DOTALL)
    (sample,) = (sample for sample in samples if "openViewer" in sample)
    # The console also reports that the host has no favicon.
    with page.expect_console_message(lambda message: message.type == "log", timeout=TIMEOUT) as logged:
        page.add_script_tag(type="module", content=sample.replace("https://files.example/large/", "/published/"))
    size = next(host.folders["published"].glob("*.db")).stat().st_size
    assert logged.value.text == f"node 0001234, 20 children: {host.sent} of {size} bytes"


def test_a_viewer_requests_only_its_scripts_and_the_database(page: Page, host: FileHost) -> None:
    requests: list[str] = []
    page.context.on("request", lambda request: requests.append(request.url.removeprefix(host.url).partition("?")[0]))
    open_viewer(page)
    database = f"/published/{next((host.folders['published']).glob('*.db')).name}"
    scripts = {"/client/viewer.js", "/client/viewer-worker.js", "/client/sqlite3.wasm"}
    files = {address for address in requests if not address.startswith("blob:")}
    assert files == scripts | {"/published/latest.json", database}


def test_a_download_is_aborted_if_the_host_ignores_ranges(page: Page, host: FileHost) -> None:  # V1
    host.ignores_range = True
    opened = open_viewer(page)
    assert (opened["code"], "Range" in opened["message"]) == ("no_ranges", True)
    assert host.requests == 1 and host.sent < 20 * MB


def test_a_host_that_stops_supporting_ranges_gets_no_more_requests(page: Page, host: FileHost) -> None:  # V1
    open_viewer(page)
    host.ignores_range = True
    for _ in range(3):
        assert evaluate(page, "viewer.fetch('node/n0001234')")["code"] == "no_ranges"
    assert host.requests == 2
    host.ignores_range = False
    assert evaluate(page, "viewer.fetch('node/n0001234')")["code"] == "no_ranges"


@pytest.mark.parametrize("length", [0, 1000])
def test_an_incomplete_response_is_an_error(page: Page, host: FileHost, length: int) -> None:  # V1, V6
    open_viewer(page)
    host.cut_after = length
    assert evaluate(page, "viewer.fetch('node/n0001234')")["code"] in {"unreachable", "truncated"}
    assert evaluate(page, "viewer.status.connection")["value"] == "offline"
    host.cut_after = None
    assert evaluate(page, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"
    assert evaluate(page, "viewer.status.connection")["value"] == "online"


def test_a_replaced_file_is_detected_before_its_rows_are_shown(
    page: Page, host: FileHost, published: Path, tmp_path: Path
) -> None:  # V1
    open_viewer(page)
    (before,) = published.glob("*.db")
    host.other = tmp_path / "other.db"
    with before.open("rb") as old, host.other.open("wb") as new:
        shutil.copyfileobj(old, new, 1 << 20)
    result = evaluate(page, "viewer.fetch('node/n0001234')")
    assert (result["code"], "refresh()" in result["message"]) == ("replaced", True)
    host.other = None
    assert evaluate(page, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"


def test_a_query_that_needs_too_many_pages_is_rejected(page: Page, host: FileHost) -> None:  # V4
    open_viewer(page)
    result = evaluate(page, "viewer.query(\"SELECT count(*) AS n FROM doc WHERE body LIKE '%zzz%'\")")
    assert (result["code"], "8,192 KiB or 256 requests" in result["message"]) == ("budget", True)
    assert host.sent <= 9 * MB
    assert evaluate(page, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"


def test_a_cancelled_query_stops_in_a_busy_worker(page: Page, host: FileHost) -> None:  # V4
    open_viewer(page)
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
    result = evaluate(page, f"viewer.query({endless!r}, [], {{ signal: AbortSignal.timeout(200) }})")
    assert result["code"] == "aborted"
    assert evaluate(page, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"
    scan = "SELECT count(*) AS n FROM doc WHERE body LIKE '%zzz%'"
    budget = "{ bytes: 1e9, requests: 1e5 }"
    host.reset_counters()
    result = evaluate(page, f"viewer.query({scan!r}, [], {{ signal: AbortSignal.timeout(150), budget: {budget} }})")
    assert result["code"] == "aborted"
    assert evaluate(page, "viewer.query('SELECT 1 AS one')")["value"] == [{"one": 1}]
    assert host.sent < 150 * MB


def test_a_file_host_on_another_origin_requires_cors(page: Page, published: Path) -> None:  # V8
    with serve_files(published=published) as other:
        assert open_viewer(page, f"{other.url}/published")["code"] == "unreachable"
        other.allows_cors = True
        assert open_viewer(page, f"{other.url}/published")["version"] == large_project.VERSION
        assert evaluate(page, "viewer.fetch('node/n0001234/name')")["value"] == "node 0001234"
        assert other.sent < 64 * 1024


def test_the_page_cache_of_a_viewer_is_limited(page: Page, host: FileHost) -> None:
    open_viewer(page, cacheBytes=MB, budget={"bytes": 1e9, "requests": 1e6})
    scan = "viewer.query('SELECT sum(length(body)) AS n FROM (SELECT body FROM doc ORDER BY rowid LIMIT 3000)')"
    for _ in range(2):
        assert evaluate(page, scan) == {"value": [{"n": 9_000_000}]}
    assert evaluate(page, "viewer.traffic.bytes")["value"] > 2 * 9 * MB, "the second query downloads everything again"
