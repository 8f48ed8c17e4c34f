"""An owner, a contractor and a guest with a link work on one project."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from copy import deepcopy
from functools import partial
from pathlib import Path

import pytest
from playwright.sync_api import Page

from tests.browser.conftest import Open
from tests.browser.test_device import HOSTS
from tests.support.building_site import MARKER, MEMBERS, OWNER, ROWS, SITE
from tests.support.counting_proxy import CountingProxy
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.static_file_host import serve_files
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

#: Chromium does not keep the bodies of streamed responses for Playwright, so the page reports them.
OPEN = """async (options) => {
  const fetch = window.fetch;
  window.fetch = async (url, init) => {
    const response = await fetch(url, init);
    if (`${url}`.includes('/v1/'))
      await record(JSON.stringify([...response.headers]) + (await response.clone().text()));
    return response;
  };
  const { openStore } = await import('./sharelite.js');
  window.store = await openStore(options);
}"""
#: The content of all files and databases of the origin. Null if the worker replaces a file meanwhile.
STORED = """async () => {
  const parts = [];
  const readFolder = async (folder) => {
    for await (const entry of folder.values())
      if (entry.kind === 'directory') await readFolder(entry);
      else parts.push(await (await entry.getFile()).arrayBuffer());
  };
  const resultOf = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const root = await navigator.storage?.getDirectory();
  if (root && !(await readFolder(root).then(() => true, () => false))) return null;
  for (const { name } of await indexedDB.databases()) {
    const database = await resultOf(indexedDB.open(name));
    parts.push(...(await resultOf(database.transaction('parts').objectStore('parts').getAll())));
  }
  return new Blob(parts).text();
}"""
ELEMENTS = "store.get('element').map(({ id }) => id).sort().join()"


class Visitor:
    """A page, and everything that it receives from the API."""

    def __init__(self, page: Page, **options: object) -> None:
        self.page = page
        self._options = options
        self.frames: list[str] = []
        self.responses: list[str] = []
        page.on("websocket", lambda socket: socket.on("framereceived", lambda frame: self.frames.append(str(frame))))
        page.expose_function("record", lambda text: self.responses.append(text))
        page.evaluate(OPEN, options)

    def reload(self) -> None:
        self.page.reload()
        self.page.evaluate(OPEN, self._options)

    def wait(self, condition: str) -> None:
        self.page.wait_for_function(f"() => {condition}", polling=100)

    def stored_with(self, text: str) -> str:
        """All that is stored on the device, as soon as it contains this text."""
        return str(wait_for(lambda: stored if text in (stored := self.page.evaluate(STORED) or "") else None))


@pytest.fixture
def origin(tmp_path: Path, host: str) -> Iterator[str]:
    """A host with an empty page, which can be loaded while the server cannot be reached."""
    app = shutil.copytree(ROOT / "client-js/dist/browser", tmp_path / "app")
    (app / "index.html").write_text("<!doctype html>")
    with serve_files(app=app) as files:
        yield files.url.replace("127.0.0.1", host)


@pytest.fixture
def server(tmp_path: Path, origin: str) -> Iterator[ServerThread]:
    with ServerThread(tmp_path / "data", authenticate=login, origins=[origin]) as serving:
        yield serving


@pytest.mark.parametrize(("engine", "host"), [("sqlite-wasm", HOSTS["files"]), ("sqljs", HOSTS["database"])])
def test_each_role_has_only_its_part(
    server: ServerThread, origin: str, open_window: Open, engine: str
) -> None:  # P32, P34, B2
    contract = deepcopy(SITE)
    contractor_rules = contract["x-access"]["contractor"]
    contractor_rules["layer"]["read"] = {"id": "$layers", "shown": True}
    contractor_rules["element"]["read"] = {"layer": "$readable"}
    ada = Caller(server, OWNER)
    project = ada.create("acme", contract=contract)
    ada.do("POST", f"projects/{project}/mutations", {"changes": ROWS})
    ada.do("PUT", f"projects/{project}/members/con", MEMBERS["con"])
    link = ada.do("POST", f"projects/{project}/links", {"role": "guest"})["token"]

    page = f"{origin}/app/index.html"
    with CountingProxy(server.port) as network:
        visit = partial(Visitor, project=project, engine=engine)
        owner = visit(open_window(page), url=server.url, token=OWNER)
        guest = visit(open_window(page), url=server.url, token=link, device=True)
        contractor = visit(open_window(page), url=network.url, token="con", device={"user": "con"})
        assert [each.page.evaluate(ELEMENTS) for each in (guest, contractor)] == ["pipe,roof,wall", "roof,wall"]

        comment = "{ id: 'new', element: 'wall', author: store.status.user, text: 'Too thin?' }"
        guest.page.evaluate(f"store.transact((t) => t.insert('comment', {comment})).confirmed")
        assert guest.page.evaluate("[store.canWrite('comment/new'), store.canWrite('comment/open')]") == [True, False]
        contractor.wait("store.get('comment/new/text') === 'Too thin?'")

        with network.cut():
            contractor.page.evaluate("void store.set('element/wall/code', 'made offline')")
            contractor.stored_with("made offline")
            owner.page.evaluate("store.set('element/wall/secret_cost', 'secret 200').confirmed")
            contractor.reload()
            contractor.wait("store.status.pending === 1 && store.get('element/wall/code') === 'made offline'")
        contractor.page.evaluate("dispatchEvent(new Event('online'))")
        for each in (owner, guest):
            each.wait("store.get('element/wall/code') === 'made offline'")

        owner.page.evaluate(f"store.presence.set({{ selected: '{MARKER}' }})")
        guest.wait("[...store.presence.peers.values()].some(({ user }) => user === 'ada')")
        version = owner.page.evaluate("store.set('layer/walls/shown', false).confirmed")["version"]
        guest.wait(f"{ELEMENTS} === 'pipe'")
        contractor.wait(f"{ELEMENTS} === '' && store.status.pending === 0")

        assert MARKER in "".join(owner.responses) and MARKER in "".join(owner.frames)
        for each in (guest, contractor):
            assert any("SQLite format 3" in body for body in each.responses)
            assert [body for body in each.responses if MARKER in body] == []
            assert [frame for frame in each.frames if MARKER in frame] == []
            assert MARKER not in each.stored_with(f'"to":{version}')
        contractor.page.evaluate("store.close()")  # or it would reconnect while the proxy closes
