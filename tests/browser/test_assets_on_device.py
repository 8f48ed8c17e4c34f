"""Files that wait on the device for their upload: across restarts of the browser, in several windows, for one user."""

from __future__ import annotations

import json
import random
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import BrowserContext, Page, Playwright, sync_playwright

from scripts.browser import FLAGS, find
from tests.browser.conftest import INSECURE_HOST, TIMEOUT
from tests.browser.test_device import HOSTS
from tests.support.counting_proxy import CountingProxy
from tests.support.project_assets import LAYERS, PIECE, AssetFiles
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.static_file_host import serve_files
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

OPEN = """async (options) => {
  const [{ deviceCopy, openStore }, { createAssets }] = [await import('./sharelite.js'), await import('./assets.js')];
  const store = await openStore(options);
  Object.assign(window, { store, assets: createAssets(store), copy: () => deviceCopy(options) });
  document.ondragover = (event) => event.preventDefault();
  document.ondrop = async (event) => {
    event.preventDefault();
    const added = await assets.add(event.dataTransfer);
    store.upsert('layer/house', { model: added.ref('house.gltf') });
    window.added = added;
  };
}"""
OPEN_WITHOUT_ASSETS = "async (options) => { window.store = await (await import('./sharelite.js')).openStore(options) }"
#: Reads the buffers and images of a glTF file as three.js does. Resolves with their sizes, or null without a URL.
LOAD = """async () => {
  const url = assets.url(store.get('layer/house/model'));
  if (url === undefined) return null;
  const { buffers, images } = await (await fetch(assets.resolve(url))).json();
  const folder = url.slice(0, url.lastIndexOf('/') + 1);
  const read = async ({ uri }) => (await (await fetch(assets.resolve(folder + uri))).arrayBuffer()).byteLength;
  return Promise.all([...buffers, ...images].map(read));
}"""
ADD = """async (size) => {
  const bytes = new Uint8Array(size);
  for (let at = 0; at < size; at += 65536) crypto.getRandomValues(bytes.subarray(at, at + 65536));
  window.added = await assets.add(new File([bytes], 'scan.laz'));
  return added.ref();
}"""
#: Downloads a file. Resolves with its size, or null without a URL.
SIZE = """async (ref) => {
  while (assets.status(ref).loading) await new Promise((resolve) => setTimeout(resolve, 20));
  return assets.url(ref) ? (await (await fetch(assets.url(ref))).arrayBuffer()).byteLength : null;
}"""
STORED_URLS = """async () => {
  const resultOf = (request) => new Promise((resolve) => { request.onsuccess = () => resolve(request.result) });
  const { name } = (await indexedDB.databases()).find(({ name }) => name.endsWith('assets and urls'));
  const db = await resultOf(indexedDB.open(name));
  return resultOf(db.transaction('urls').objectStore('urls').count()).finally(() => db.close());
}"""
UNSENT = """async () => (await copy()).unsent.flatMap(({ asset, reason }) =>
  Object.entries(asset?.files ?? {}).map(([path, { size }]) => [path, size, reason?.code ?? null]))"""
UNSENT_EDITS = "copy().then(({ unsent }) => JSON.stringify(unsent.map(({ mutation }) => mutation)))"
GLTF = {
    "asset": {"version": "2.0"},
    "buffers": [{"uri": "house.bin"}],
    "images": [{"uri": "textures/%F0%9F%98%80.png"}],
}
HOUSE = {
    "house.gltf": json.dumps(GLTF).encode(),
    "house.bin": random.Random(1).randbytes(PIECE + 100),
    "textures/😀.png": b"texture",
    "textures/\uff21.png": b"",
    # A browser lists at most 100 entries of a dropped folder at a time.
    **{f"tiles/{number}.bin": b"%d" % number for number in range(101)},
}
SIZES = [PIECE + 100, len(b"texture")]


class Site:
    """A project of which Bob and Cy are editors, and browsers that reach it through a network that can be cut."""

    def __init__(
        self, playwright: Playwright, folder: Path, origin: str, server: ServerThread, network: CountingProxy
    ) -> None:
        self._playwright = playwright
        self._folder = folder
        self.origin = origin
        self.network = network
        self.admin = Caller(server, "root")
        self.project = Caller(server, "ada:acme:owner").create("acme", contract=LAYERS)
        for user in ("bob", "cy"):
            self.admin.do("PUT", f"projects/{self.project}/members/{user}", {"role": "editor"})

    @contextmanager
    def browser(self) -> Iterator[BrowserContext]:
        """Its profile stays when it ends."""
        context = self._playwright.chromium.launch_persistent_context(
            self._folder / "profile", executable_path=find(), args=[*FLAGS, INSECURE_HOST]
        )
        context.set_default_timeout(TIMEOUT)
        faults: list[str] = []
        context.on("weberror", lambda fault: faults.append(str(fault.error)))
        yield context
        context.close()
        assert faults == []

    def window(self, browser: BrowserContext, user: str, script: str = OPEN) -> Page:
        page = browser.new_page()
        page.goto(f"{self.origin}/app/index.html")
        page.evaluate(
            script, {"url": self.network.url, "project": self.project, "token": user, "device": {"user": user}}
        )
        return page

    def stored_window(self, browser: BrowserContext, user: str) -> Page:
        """A window whose project can be opened without a network."""
        page = self.window(browser, user)
        page.evaluate("store.upsert(`layer/${store.status.user}`, {}).confirmed")
        with self.network.cut():
            page.evaluate("void store.upsert(`layer/offline-${store.status.user}`, {})")
            wait_for(lambda: page.evaluate("copy().then(({ unsent }) => unsent.length)"))
        reconnect(page)
        return page


@pytest.fixture
def host() -> str:
    return HOSTS["files"]


@pytest.fixture
def site(tmp_path: Path, host: str) -> Iterator[Site]:
    app = shutil.copytree(ROOT / "client-js/dist/browser", tmp_path / "app")
    (app / "index.html").write_text("<!doctype html>")
    with serve_files(app=app) as files, sync_playwright() as playwright:
        origin = files.url.replace("127.0.0.1", host)
        with (
            ServerThread(tmp_path / "data", authenticate=login, origins=[origin]) as server,
            CountingProxy(server.port) as network,
        ):
            yield Site(playwright, tmp_path, origin, server, network)


def wait(page: Page, condition: str, argument: Any = None) -> None:
    page.wait_for_function(f"(ref) => {condition}", arg=argument, polling=100)


def reconnect(page: Page) -> None:
    wait(page, "dispatchEvent(new Event('online')) && store.status.connection === 'online' && !store.status.pending")


def drop(page: Page, folder: Path) -> None:
    session = page.context.new_cdp_session(page)
    data = {"items": [], "files": [str(folder)], "dragOperationsMask": 1}
    for step in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": step, "x": 20, "y": 20, "data": data})
    wait(page, "window.added")


@pytest.mark.parametrize("host", HOSTS.values())
def test_a_folder_dropped_offline_reaches_others_after_a_restart(site: Site, tmp_path: Path) -> None:  # B19, J14, S30
    for path, content in HOUSE.items():
        (tmp_path / "house" / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "house" / path).write_bytes(content)
    with site.browser() as browser:
        page = site.stored_window(browser, "bob")
        with site.network.cut():
            drop(page, tmp_path / "house")
            assert page.evaluate("[added.id, added.storage]") == [AssetFiles(HOUSE).id, "device"]
            assert page.evaluate(LOAD) == SIZES
            wait_for(lambda: "house.gltf" in page.evaluate(UNSENT_EDITS))
            page.close()
    shutil.rmtree(tmp_path / "house")

    with site.browser() as browser:
        other = site.window(browser, "cy")
        assert other.evaluate(UNSENT) == []
        with site.network.cut():
            page = site.window(browser, "bob")
            assert wait_for(lambda: page.evaluate(LOAD)) == SIZES
            assert other.evaluate("ref => assets.url(ref)", AssetFiles(HOUSE).ref) is None
        reconnect(page)
        reconnect(other)
        assert wait_for(lambda: other.evaluate(LOAD)) == SIZES
        wait_for(lambda: page.evaluate(UNSENT) == [])


@pytest.mark.parametrize("end", ["expiry", "lost access", "deleted copy"])
def test_a_page_that_starts_offline_reads_the_files_in_the_cache(site: Site, end: str) -> None:  # B22
    with site.browser() as browser:
        first = site.stored_window(browser, "bob")
        site.stored_window(browser, "cy").close()
        ref = first.evaluate(ADD, 10)
        wait(first, "assets.status(ref).state === 'ready'", ref)
        assert first.evaluate(SIZE, ref) == 10
        wait_for(lambda: first.evaluate(STORED_URLS) == 1)
        with site.network.cut():
            assert site.window(browser, "cy").evaluate(SIZE, ref) is None
            assert site.window(browser, "bob").evaluate(SIZE, ref) == 10
            if end == "expiry":
                late = site.window(browser, "bob")
                late.evaluate("() => { const { now } = Date; Date.now = () => now() + 30 * 86_400_000 }")
                assert late.evaluate(SIZE, ref) is None
                return
        reconnect(first)
        if end == "lost access":
            site.admin.do("DELETE", f"projects/{site.project}/members/bob")
        else:
            first.evaluate("copy().then((found) => found.delete())")
        wait_for(lambda: first.evaluate(STORED_URLS) == 0)


def test_one_window_uploads_and_another_continues(site: Site) -> None:  # B19
    with site.browser() as browser:
        first = site.window(browser, "bob")
        second = site.window(browser, "bob")
        assert second.evaluate(UNSENT) == []
        held: list[object] = []
        first.route("**/assets/*/0", lambda route: held.append(route))
        requests: list[str] = []
        second.on("request", lambda request: requests.append(request.method))
        ref = first.evaluate(ADD, 10)
        wait(second, "assets.status(ref).state === 'local'", ref)
        wait_for(lambda: second.evaluate("navigator.locks.query().then(({ pending }) => pending.length)") and held)
        assert "PUT" not in requests
        first.close()
        wait(second, "assets.status(ref).state === 'ready'", ref)


@pytest.mark.parametrize("is_open_already", [False, True])
def test_a_page_that_shows_no_files_continues_an_upload(site: Site, is_open_already: bool) -> None:  # B19
    with site.browser() as browser:
        if is_open_already:
            site.window(browser, "bob", OPEN_WITHOUT_ASSETS)
        first = site.window(browser, "bob")
        first.route("**/assets/*/0", lambda route: route.abort())
        ref = first.evaluate(ADD, 10)
        first.close()
        if not is_open_already:
            site.window(browser, "bob", OPEN_WITHOUT_ASSETS)
        wait(site.window(browser, "cy"), "assets.status(ref).state === 'ready'", ref)


def test_rejected_files_stay_until_they_are_retried_or_the_copy_is_deleted(site: Site) -> None:  # B20, S32
    site.admin.do("PATCH", "workspaces/acme", {"quotas": {"bytes": PIECE}})
    with site.browser() as browser:
        page = site.window(browser, "bob")
        for size in (PIECE + 1, 3 * PIECE):
            page.evaluate(ADD, size)
            assert page.evaluate("added.uploaded.catch(({ code }) => code)") == "over_quota"
        page.close()

        site.admin.do("PATCH", "workspaces/acme", {"quotas": {"bytes": 2 * PIECE}})
        page = site.window(browser, "bob")
        wait(page, "assets.uploads.map(({ state }) => state).join() === 'rejected,rejected'")
        page.evaluate(f"assets.retry(assets.uploads.find(({{ size }}) => size === {PIECE + 1}).id)")
        site.admin.do("DELETE", f"projects/{site.project}/members/bob")
        wait(page, "['forbidden', 'not_found'].includes(store.status.error?.code)")
        assert page.evaluate(UNSENT) == [["scan.laz", 3 * PIECE, "over_quota"]]

        page.evaluate("copy().then((found) => found.delete())")
        site.admin.do("PUT", f"projects/{site.project}/members/bob", {"role": "editor"})
        assert site.window(browser, "bob").evaluate(UNSENT) == []


def test_files_that_do_not_fit_are_uploaded_from_memory(site: Site) -> None:  # B21
    with site.browser() as browser:
        page = site.window(browser, "bob")
        quota = {"origin": site.origin, "quotaSize": PIECE}
        browser.new_cdp_session(page).send("Storage.overrideQuotaForOrigin", quota)
        page.evaluate(ADD, 2 * PIECE)
        assert page.evaluate("added.storage") == "memory"
        assert page.evaluate("added.uploaded.then(() => assets.status(added.ref()).state)") == "ready"
