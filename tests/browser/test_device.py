"""A project that is kept on the device: the browser is closed and opened again while there is no server."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Error, Page, Playwright, sync_playwright

from scripts.browser import FLAGS, find
from tests.browser.conftest import INSECURE_HOST, TIMEOUT
from tests.support.server_process import ROOT, RunningServer
from tests.support.static_file_host import serve_files

PAGE = """<!doctype html><meta charset="utf-8"><script type="module">
  import { createUndoManager, openStore } from './sharelite.js';
  const store = await openStore({ url: '%s', project: 'name:List', device: true });
  Object.assign(window, { store, undo: createUndoManager(store) });
</script>"""
#: Pages without HTTPS have no private file system and no locks, only IndexedDB. The machine itself counts as HTTPS.
HOSTS = {"files": "127.0.0.1", "database": "app.example"}


FIRST_VERSION = 1
#: Milliseconds after which undo steps are on the device.
UNDO_STORED_MS = 500


class Device:
    """A browser whose profile stays when it ends."""

    def __init__(self, playwright: Playwright, profile: Path, origin: str) -> None:
        self._playwright = playwright
        self._profile = profile
        self.origin = origin
        self._address = f"{origin}/app/index.html"

    @contextmanager
    def browser(self) -> Iterator[Page]:
        flags = [*FLAGS, INSECURE_HOST]
        context = self._playwright.chromium.launch_persistent_context(self._profile, executable_path=find(), args=flags)
        page = context.pages[0]
        page.set_default_timeout(TIMEOUT)
        page.goto(self._address)
        page.wait_for_function("() => window.store")
        yield page
        context.close()

    def another_window(self, page: Page) -> Page:
        other = page.context.new_page()
        other.set_default_timeout(TIMEOUT)
        other.goto(self._address)
        other.wait_for_function("() => window.store")
        return other


@contextmanager
def device_and_server(folder: Path, kind: str = "files") -> Iterator[tuple[Device, RunningServer]]:
    """A device and a server with an empty list."""
    app = shutil.copytree(ROOT / "client-js/dist/browser", folder / "app")
    with serve_files(app=app) as host, sync_playwright() as playwright:
        origin = host.url.replace("127.0.0.1", HOSTS[kind])
        with RunningServer(folder / "data", "--origin", origin) as server:
            (app / "index.html").write_text(PAGE % server.url)
            server.create("List", json.loads((ROOT / "contracts/todo.schema.json").read_text()))
            yield Device(playwright, folder / "profile", origin), server


def add(page: Page, title: str) -> None:
    page.evaluate("title => void store.transact((t) => t.insert('todo', { id: title, title }))", title)


def shown_titles(page: Page) -> list[str]:
    titles: list[str] = page.evaluate("() => store.get('todo').map(({ title }) => title).sort()")
    return titles


@pytest.mark.parametrize("kind", HOSTS)
def test_a_project_is_edited_across_restarts_of_the_browser_without_a_server(kind: str, tmp_path: Path) -> None:  # B2
    with device_and_server(tmp_path, kind) as (device, server):
        with device.browser() as page:
            add(page, "online")
            page.wait_for_function("() => store.status.pending === 0")
            assert page.evaluate("() => store.status.storage") == "device"
        server.kill()

        with device.browser() as page:
            assert shown_titles(page) == ["online"]
            add(page, "offline")
        with device.browser() as page:
            assert shown_titles(page) == ["offline", "online"]
            add(page, "offline again")
            page.reload()
            page.wait_for_function("() => window.store && store.status.pending === 2")
            assert shown_titles(page) == ["offline", "offline again", "online"]

        server.start()
        with device.browser() as page:
            page.wait_for_function("() => store.status.connection === 'online' && store.status.pending === 0")
            assert page.evaluate("() => store.status.version") == FIRST_VERSION + 3, "each edit arrives once"
            assert shown_titles(page) == ["offline", "offline again", "online"]


@pytest.mark.parametrize("kind", HOSTS)
def test_a_draft_and_undo_steps_are_kept_when_the_page_is_reloaded_or_closed(kind: str, tmp_path: Path) -> None:  # B3
    with device_and_server(tmp_path, kind) as (device, _):
        with device.browser() as page:
            add(page, "a")
            page.evaluate("() => store.draft([], { name: 'panel' }).set('todo/a/title', 'typed')")
            page.evaluate("() => { store.drafts[0].set('todo/a/title', 'typed last'); location.reload(); }")
            page.wait_for_function("() => window.store && store.get('todo/a/title') === 'typed last'")
        with device.browser() as page:
            assert page.evaluate("() => store.get('todo/a/title')") == "typed last"
            page.evaluate("() => store.drafts[0].cancel()")
            assert page.evaluate("() => undo.undo().done")
            assert shown_titles(page) == []
            page.wait_for_timeout(2 * UNDO_STORED_MS)
        with device.browser() as page:
            assert page.evaluate("() => store.drafts.length") == 0
            assert page.evaluate("() => undo.canRedo")


#: Moves a slider in 30 frames. Resolves with the last value.
DRAG = """async () => {
  const draft = store.drafts[0] ?? store.draft('todo/a');
  for (let step = 1; step <= 30; step++) {
    draft.set('todo/a/title', `step ${step}`);
    await new Promise(requestAnimationFrame);
  }
}"""


def test_a_draft_is_shared_by_all_windows_of_a_user(tmp_path: Path) -> None:  # B11
    with device_and_server(tmp_path) as (device, _), device.browser() as page:
        add(page, "a")
        page.wait_for_function("() => store.status.pending === 0")
        panel = device.another_window(page)
        page.evaluate("() => { window.seen = []; store.subscribe('todo/a/title', (title) => seen.push(title)); }")
        panel.evaluate(DRAG)
        page.wait_for_function("() => store.get('todo/a/title') === 'step 30'")
        assert len(page.evaluate("() => seen")) > 1, "the other window follows while the slider moves"
        assert page.evaluate("() => store.status.version") == FIRST_VERSION + 1, "nothing is saved yet"
        page.evaluate("() => store.drafts[0].cancel()")
        panel.wait_for_function("() => store.drafts.length === 0 && store.get('todo/a/title') === 'a'")

        panel.evaluate(DRAG)
        panel.close()
        later = device.another_window(page)
        later.wait_for_function("() => store.get('todo/a/title') === 'step 30'")
        later.evaluate("() => store.drafts[0].save()")
        for window in (page, later):
            window.wait_for_function("() => store.drafts.length === 0 && store.status.pending === 0")
            window.wait_for_function("version => store.status.version === version", arg=FIRST_VERSION + 2)
            assert shown_titles(window) == ["step 30"]


def test_a_project_opens_on_a_full_device_and_keeps_edits_when_there_is_room(tmp_path: Path) -> None:  # B8
    with device_and_server(tmp_path) as (device, _), device.browser() as page:
        storage = page.context.new_cdp_session(page)
        add(page, "stored")
        page.wait_for_function("() => store.status.pending === 0")
        storage.send("Storage.overrideQuotaForOrigin", {"origin": device.origin, "quotaSize": 100})
        full = device.another_window(page)
        assert (shown_titles(full), full.evaluate("() => store.status.storage")) == (["stored"], "memory")
        storage.send("Storage.overrideQuotaForOrigin", {"origin": device.origin})
        add(full, "room again")
        full.wait_for_function("() => store.status.storage === 'device'")


@pytest.mark.parametrize("kind", HOSTS)
def test_status_says_that_edits_are_in_memory_if_the_files_were_deleted(kind: str, tmp_path: Path) -> None:  # B8
    with device_and_server(tmp_path, kind) as (device, _), device.browser() as page:
        add(page, "stored")
        page.wait_for_function("() => store.status.pending === 0")
        storage = page.context.new_cdp_session(page)
        storage.send("Storage.clearDataForOrigin", {"origin": device.origin, "storageTypes": "all"})
        add(page, "cleared")
        page.wait_for_function("() => store.status.storage === 'memory' && store.status.pending === 0")
        assert shown_titles(page) == ["cleared", "stored"]


def test_patterns_are_loaded_on_demand_and_checked_without_a_server(tmp_path: Path) -> None:  # C6, S4
    has_engine = "() => performance.getEntriesByType('resource').some(({ name }) => name.endsWith('/patterns.js'))"
    contract = json.loads((ROOT / "contracts/todo.schema.json").read_text())
    contract["properties"]["todo"]["items"]["properties"]["title"]["pattern"] = "^(?!b)(a+)+$"
    with device_and_server(tmp_path) as (device, server), device.browser() as page:
        assert not page.evaluate(has_engine)
        server.create("Patterns", contract)
        index = tmp_path / "app/index.html"
        index.with_name("patterns.html").write_text(index.read_text().replace("name:List", "name:Patterns"))
        page.goto(f"{device.origin}/app/patterns.html")
        page.wait_for_function("() => window.store?.status.connection === 'online'")
        add(page, "a")
        page.wait_for_function("() => store.status.pending === 0")
        server.kill()

        page.reload()
        page.wait_for_function("() => window.store")
        assert page.evaluate(has_engine)
        with pytest.raises(Error, match="does not match the pattern"):
            add(page, "a" * 60 + "!")
        assert shown_titles(page) == ["a"]
