"""Search and keyboard shortcuts: the search over the page, and the list of keys."""

from __future__ import annotations

from playwright.sync_api import ViewportSize, expect

from tests.browser.conftest import Open
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer

PHONE = ViewportSize(width=390, height=800)


def test_search_shows_the_place_beside_the_panel_on_a_phone(demo: RunningServer, open_window: Open) -> None:
    scene = Scene(open_window(f"{demo.url}/demo/?user=Ada&lang=en"))
    scene.page.set_viewport_size(PHONE)
    scene.find("find-button").click()
    scene.find("find-text").fill("cairo")
    expect(scene.find("found").first).to_contain_text("Cairo")
    scene.page.keyboard.press("Enter")
    expect(scene.find("selected-name")).to_have_text("Cairo")
    scene.wait("() => window.__scene.still")
    city = scene.find("panel").get_attribute("data-row") or ""
    spot = scene.evaluate("([id]) => window.__scene.project(id)", city.removeprefix("annotation/"))
    panel = scene.find("panel").bounding_box()
    assert panel and 60 < spot["y"] < panel["y"]


def test_search_ignores_accents_and_escape_closes_it(demo: RunningServer, open_window: Open) -> None:
    scene = Scene(open_window(f"{demo.url}/demo/?user=Ada&lang=en"))
    scene.find("search").fill("sao paulo")
    expect(scene.find("cities").locator("button").first).to_contain_text("São Paulo")
    scene.page.keyboard.press("Enter")
    expect(scene.find("selected-name")).to_have_text("São Paulo")
    scene.page.keyboard.press("Control+k")
    scene.find("find-text").fill("zurich")
    expect(scene.find("found").first).to_contain_text("Zürich")
    scene.page.keyboard.press("Escape")
    expect(scene.find("find")).to_have_count(0)


def test_search_finds_commands_and_shows_their_shortcuts(demo: RunningServer, open_window: Open) -> None:
    scene = Scene(open_window(f"{demo.url}/demo/?user=Ada&lang=en"))
    keys = scene.page.keyboard
    keys.press("Control+k")
    scene.find("find-text").fill("中文")
    keys.press("Enter")
    expect(scene.find("language")).to_have_text("English")
    keys.press("?")
    expect(scene.find("keys")).to_contain_text("Ctrl+Z")
    keys.press("Delete")  # The editor behind the dialog must ignore it.
    keys.press("Escape")
    expect(scene.find("keys")).to_have_count(0)
