"""Accessibility of the scene editor: axe in each panel, and operation with the keyboard alone."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page, expect
from tests.support.scene_editor import Scene

from tests.browser.conftest import TIMEOUT, Open
from tests.support.accessibility import serious_violations
from tests.support.server_process import RunningServer

#: Maximum number of Tab presses from anywhere to anywhere: twice the number of focusable elements.
MAX_TABS = 600


@pytest.mark.parametrize(("theme", "language"), [("dark", "zh"), ("light", "en")])
def test_no_panel_has_serious_accessibility_violations(
    theme: str, language: str, demo: RunningServer, open_window: Open
) -> None:
    expect.set_options(timeout=TIMEOUT)
    scene = Scene(open_window(f"{demo.url}/demo/?user=Ada&lang={language}"))
    page = scene.page
    if scene.find("theme").get_attribute("data-theme") != theme:
        scene.find("theme").click()
    found = serious_violations(page, "nothing selected")
    for thing in ("scene", f"layer:{scene.find('layers').locator('li').first.get_attribute('data-layer')}"):
        scene.find(thing).click()
        found += serious_violations(page, thing)
    for thing in ("route:silk", f"city:{scene.city(0)}"):
        scene.select(thing)
        found += serious_violations(page, thing)
    while (closed := page.locator(".section-head[aria-expanded=false]")).count():
        closed.first.click()
    found += serious_violations(page, "all 110 properties")
    scene.find("edit").click()
    scene.slide("icon.size", 18 if scene.drawn(scene.city(0))["size"] == 17 else 17)
    found += serious_violations(page, "an edit session")
    with page.expect_popup() as opened:
        scene.find("own-window").click()
    expect(opened.value.get_by_test_id("form")).to_be_visible()
    found += serious_violations(opened.value, "a panel in its own window")
    opened.value.close()
    scene.find("share").click()
    expect(scene.find("copy")).to_be_enabled()
    found += serious_violations(page, "the link to share")
    page.keyboard.press("Escape")
    scene.find("save").click()  # Without changes, the demo has no past version.
    scene.wait_until_saved()
    scene.find("show-versions").click()
    scene.find("versions").locator(".timeline button").last.click()
    expect(scene.find("past")).to_be_visible()
    expect(scene.find("changes").locator("li").first).to_be_visible()
    found += serious_violations(page, "a past version")
    scene.find("present").click()
    scene.find("close-versions").click()
    for thing, keys in (("find", "Control+k"), ("keys", "?")):
        page.keyboard.press(keys)
        expect(scene.find(thing)).to_be_visible()
        found += serious_violations(page, thing)
        page.keyboard.press("Escape")
    scene.find("search").fill("no such place")
    expect(scene.find("cities").locator(".empty")).to_be_visible()
    found += serious_violations(page, "nothing found")
    assert found == []


def tab_to(page: Page, test_id: str) -> None:
    for _ in range(MAX_TABS):
        page.keyboard.press("Tab")
        if page.evaluate("() => document.activeElement?.dataset?.testid") == test_id:
            return
    raise AssertionError(f"Tab does not lead to {test_id}")


def test_search_edit_save_and_undo_work_with_the_keyboard(demo: RunningServer, open_window: Open) -> None:
    expect.set_options(timeout=TIMEOUT)
    scene = Scene(open_window(f"{demo.url}/demo/?user=Ada&lang=en"))
    page = scene.page
    tab_to(page, "search")
    page.keyboard.type("Osaka")
    expect(scene.find("cities").locator("button").first).to_contain_text("Osaka")
    city = scene.city(0)
    tab_to(page, f"city:{city}")
    page.keyboard.press("Enter")
    expect(scene.find("panel")).to_have_attribute("data-row", f"annotation/{city}")
    size = scene.drawn(city)["size"]
    version = scene.version
    tab_to(page, "edit")
    page.keyboard.press("Enter")
    tab_to(page, "slider:icon.size")
    page.keyboard.press("ArrowRight")
    scene.wait("([id, size]) => window.__scene.drawn(id).size > size", city, size)
    assert scene.version == version
    tab_to(page, "save")
    page.keyboard.press("Enter")
    scene.wait_for_version(version + 1)
    scene.wait_until_saved()
    page.keyboard.press("Control+z")
    scene.shows(city, "size", size)
    scene.wait_until_saved()
