"""The property panel with a real mouse, keyboard and server. client-js/test/unit/panel.test.ts has the rest."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from tests.browser.conftest import TIMEOUT, window_opener
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

ADA = "ada:acme:member"
BOB = "bob"
HTML = """<!doctype html><html lang="en"><title>Panel</title><meta name="viewport" content="width=device-width">
<body style="margin: 0; font-family: system-ui; color-scheme: light dark"><main style="height: 100vh"></main>"""
SIZE = "annotation/a/icon/size"
RESET = """async () => {
  store.drafts.forEach((draft) => draft.cancel());
  await store.transact((t) => {
    t.upsert('storey/s', { name: 'Ground floor' });
    t.upsert('element/e', { name: 'Column', storey: 's' });
    t.upsert('annotation/a', { name: 'Crack', element: null, icon: null });
  }).confirmed;
  undo.clear();
}"""


class Site(NamedTuple):
    project: str
    script: str
    ada: Page
    bob: Page

    def show(self, page: Page, token: str) -> None:
        page.set_viewport_size({"width": 300, "height": 720})
        page.set_content(HTML)
        page.add_script_tag(content=self.script, type="module")
        page.wait_for_function("() => window.showPage")
        options = {"project": self.project, "token": token, "device": token == ADA}
        page.evaluate("(options) => showPage(options, { path: 'annotation/a', confirm: true })", options)


@pytest.fixture(scope="module")
def opened(tmp_path_factory: pytest.TempPathFactory, chromium: Browser) -> Iterator[Site]:
    expect.set_options(timeout=TIMEOUT)
    command = ["node", "test/browser/bundle-page.js", "panel-page.js"]
    script = subprocess.run(command, cwd=ROOT / "client-js", check=True, capture_output=True, encoding="utf-8").stdout
    contract = json.loads((ROOT / "contracts/building-site.schema.json").read_text(encoding="utf-8"))
    data = tmp_path_factory.mktemp("panel") / "data"
    with ServerThread(data, authenticate=login) as server, window_opener(chromium) as open_window:
        project = Caller(server, ADA).create("acme", contract=contract)
        Caller(server, ADA).do("PUT", f"projects/{project}/members/{BOB}", {"role": "editor"})
        site = Site(project, script, *(open_window(f"{server.url}/healthz") for _ in (ADA, BOB)))
        site.show(site.ada, ADA)
        site.show(site.bob, BOB)
        yield site


@pytest.fixture
def site(opened: Site) -> Site:
    opened.ada.evaluate(RESET)
    for page in (opened.ada, opened.bob):
        page.evaluate("() => panel.update({ confirm: true })")
        expect(size(page)).to_have_value("14")
    return opened


def size(page: Page, role: Any = "spinbutton") -> Locator:
    return page.locator(f'[data-path="{SIZE}"]').get_by_role(role, name="Size")


def drag(page: Page, share: float) -> None:
    """Leaves the button pressed."""
    size(page, "slider").hover()
    box = size(page, "slider").bounding_box()
    assert box
    page.mouse.down()
    page.mouse.move(box["x"] + share * box["width"], box["y"] + box["height"] / 2, steps=4)


def test_a_drag_is_one_commit_and_one_undo_step_unless_it_is_cancelled(site: Site) -> None:  # G19
    ada = site.ada
    bob = site.bob
    ada.evaluate("() => panel.update({ confirm: false })")
    version = ada.evaluate("() => store.status.version")
    drag(ada, 0.8)
    expect(size(ada)).not_to_have_value("14")
    expect(bob.get_by_role("img", name="Ada is editing this")).to_be_visible()
    ada.keyboard.press("Escape")
    ada.mouse.move(150, 10)
    ada.mouse.up()
    expect(size(ada)).to_have_value("14")

    drag(ada, 1)
    ada.mouse.up()
    expect(size(bob)).to_have_value("128")
    assert bob.evaluate("() => store.status.version") == version + 1
    ada.evaluate("() => void undo.undo()")
    expect(size(bob)).to_have_value("14")


def test_the_draft_is_the_same_in_a_second_window_and_after_a_reload(site: Site) -> None:  # G20
    other = site.ada.context.new_page()
    other.goto(site.ada.url)
    site.show(other, ADA)
    drag(site.ada, 1)
    expect(size(other)).to_have_value("128")
    site.ada.mouse.up()
    size(other).fill("40")
    expect(size(site.ada)).to_have_value("40")

    other.reload()
    site.show(other, ADA)
    expect(size(other)).to_have_value("40")
    expect(size(site.bob)).to_have_value("14")
    other.get_by_role("button", name="OK").click()
    expect(size(site.bob)).to_have_value("40")
    expect(site.ada.get_by_role("button", name="OK")).to_be_hidden()
    other.close()


def test_two_users_type_into_a_shared_text_and_cancel_discards_only_their_own(site: Site) -> None:  # G20
    ada, bob = (page.get_by_role("textbox", name="Note") for page in (site.ada, site.bob))
    ada.press_sequentially("Check")
    site.ada.get_by_role("button", name="OK").click()
    expect(bob).to_have_value("Check")
    bob.press("End")
    bob.press_sequentially(" today")
    ada.press("Home")
    ada.press_sequentially("No ")
    site.bob.get_by_role("button", name="OK").click()
    expect(ada).to_have_value("No Check today")
    site.ada.get_by_role("button", name="Cancel").click()
    expect(ada).to_have_value("Check today")


def test_a_file_reaches_the_other_user_with_ok(site: Site) -> None:  # G18
    photo: Any = {"name": "crack.png", "mimeType": "image/png", "buffer": b"not quite a picture"}
    site.ada.locator("input[type=file][accept]").set_input_files(photo)
    site.ada.get_by_role("button", name="OK").click()
    expect(site.bob.get_by_role("link", name="crack.png")).to_be_visible()


def test_the_keyboard_alone_searches_edits_and_saves(site: Site) -> None:  # G27
    ada = site.ada
    ada.get_by_role("searchbox").fill("element")
    for key in ("Tab", "Tab", "c", "o"):
        ada.keyboard.press(key)
    expect(ada.get_by_role("option")).to_have_text(["Column"])
    for key in ("Enter", "Tab", "Tab", "Tab", "Enter"):  # past Reset and Cancel
        ada.keyboard.press(key)
    expect(site.bob.get_by_role("combobox", name="Element")).to_have_value("Column")
    expect(ada.get_by_role("region", name="Properties")).to_be_focused()
    ada.get_by_role("searchbox").clear()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_narrow_panel_with_a_conflict_and_an_error_is_accessible(site: Site, scheme: Any) -> None:  # G21, G27
    ada = site.ada
    ada.emulate_media(color_scheme=scheme)
    size(ada).fill("40")
    site.bob.evaluate("(path) => void store.set(path, 20)", SIZE)
    expect(ada.get_by_text("Bob changed this to “20”.")).to_be_visible()
    ada.get_by_role("spinbutton", name="Opacity").fill("2")
    ada.get_by_role("combobox", name="Element").click()
    expect(ada.get_by_role("option", name="Column")).to_be_visible()

    if not ada.evaluate("() => 'axe' in window"):
        ada.evaluate((ROOT / "node_modules/axe-core/axe.min.js").read_text(encoding="utf-8"))
    found = ada.evaluate("() => axe.run('.sharelite-panel', { resultTypes: ['violations'] })")["violations"]
    assert [(each["id"], node["html"]) for each in found for node in each["nodes"]] == []
    assert ada.locator(".sl-body").evaluate("(body) => body.scrollWidth - body.clientWidth") == 0
    ada.get_by_role("button", name="Cancel").click()
