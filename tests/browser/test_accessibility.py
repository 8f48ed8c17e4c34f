"""Accessibility of the site editor: axe on each page, operation with the keyboard alone, and on a phone."""

from __future__ import annotations

import pytest
from playwright.sync_api import Locator, Page, expect

from tests.browser.conftest import Open
from tests.support.accessibility import serious_violations
from tests.support.demo_server import DemoServer
from tests.support.site_application import (
    CRACK,
    button,
    choose_in_menu,
    light_site,
    size_slider,
    tree_item,
    wait_for_size,
)
from tests.support.site_editor import SiteWindow

#: Twice the number of focusable elements.
MAX_TABS = 300


@pytest.mark.parametrize(
    ("language", "names"),
    [
        ("zh", ("报表", "切换身份…", "版本")),
        pytest.param("en", ("Report", "View as…", "Versions"), marks=pytest.mark.long),
    ],
    ids=["dark Chinese", "light English"],
)
def test_no_page_has_serious_accessibility_violations(
    language: str, names: tuple[str, ...], demo: DemoServer, open_window: Open
) -> None:
    *dialogs, versions = names
    page = open_window(f"{demo.url}/demo/?lang={language}")
    expect(page.get_by_role("link").first).to_be_visible()
    if language == "en":
        button(page, "Light theme").click()
    found = serious_violations(page, "the list")
    site = light_site(demo)
    site.sql("UPDATE layer SET visible = 1 WHERE kind = 'panorama'")
    demo.request("POST", f"{site.path}/versions", {"name": "Review"})
    site.sql("UPDATE element SET status = 'built' WHERE kind = 'slab'")
    page.goto(f"{site.url}&lang={language}")
    SiteWindow(page)
    found += serious_violations(page, "nothing selected")
    for name in dialogs:
        button(page, name).click()
        found += serious_violations(page, name)
        page.keyboard.press("Escape")
    tree_item(page, "site").click()
    button(page, versions).click()
    page.locator(".timeline > li > button").nth(1).click()
    expect(page.get_by_test_id("past")).to_be_visible()
    expect(page.get_by_test_id("changes").locator("li").first).to_be_visible()
    found += serious_violations(page, "a past version")
    assert found == []


def tab_to(page: Page, target: Locator) -> None:
    element = target.element_handle()
    for _ in range(MAX_TABS):
        page.keyboard.press("Tab")
        if element.evaluate("(element) => element === document.activeElement"):
            return
    raise AssertionError(f"Tab does not lead to {target}")


def test_search_edit_save_and_undo_work_with_the_keyboard(demo: DemoServer, open_window: Open) -> None:
    page = SiteWindow(open_window(light_site(demo).url)).page
    tab_to(page, page.get_by_role("searchbox", name="Search", exact=True))
    page.keyboard.type("crack")
    expect(page.get_by_role("treeitem")).to_have_count(3)
    tab_to(page, tree_item(page, "site"))
    for key in ("ArrowDown", "ArrowDown", "Space"):
        page.keyboard.press(key)
    tab_to(page, size_slider(page))
    page.keyboard.press("ArrowRight")
    wait_for_size(page, 16)
    tab_to(page, button(page, "OK"))
    page.keyboard.press("Enter")
    page.keyboard.press("Control+z")
    wait_for_size(page, 15)


def test_a_phone_has_the_tree_and_the_panel_in_sheets(demo: DemoServer, open_window: Open) -> None:
    page = open_window(light_site(demo).url)
    page.set_viewport_size({"width": 360, "height": 720})
    button(page, "Scene").click()
    tree_item(page, CRACK).click()
    button(page, "Properties").click()
    size_slider(page).fill("31")
    wait_for_size(page, 31)
    for part in (button(page, "OK"), button(page, "More"), page.get_by_test_id("viewport")):
        expect(part).to_be_in_viewport(ratio=1)
    choose_in_menu(page, "中文")
    expect(page.get_by_role("heading", level=1)).to_have_text("河畔办公楼")
