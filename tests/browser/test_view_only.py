"""The demo with `?view`: the scene from its published file, the download size, a link to share, and the way to edit."""

from __future__ import annotations

import pytest
from playwright.sync_api import Browser, expect

from tests.browser.conftest import TIMEOUT, Open, window_opener
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


@pytest.fixture
def view(demo: RunningServer, open_window: Open) -> Scene:
    expect.set_options(timeout=TIMEOUT)
    return Scene(open_window(f"{demo.url}/demo/?view"))


def data(scene: Scene, name: str) -> int:
    return int(scene.find("status").get_attribute(f"data-{name}") or 0)


def test_the_view_only_page_shows_the_scene_without_editing(view: Scene) -> None:  # V2
    assert view.evaluate("() => window.__scene.count") >= 25_000
    assert 0 < data(view, "bytes") <= data(view, "size") and data(view, "requests") < 100
    expect(view.find("status")).to_contain_text("Read only")
    city = view.city(0)
    view.select(f"city:{city}")
    expect(view.find("selected-name")).not_to_be_empty()
    expect(view.find("slider:icon.size")).to_have_value(str(view.drawn(city)["size"]))
    expect(view.find("slider:icon.size")).to_be_disabled()
    for control in ("remove", "edit", "add", "toast"):
        expect(view.find(control)).to_have_count(0)


def test_a_shared_link_opens_the_view_only_page(view: Scene, open_window: Open) -> None:
    view.find("share").click()
    link = view.find("link").input_value()
    view.page.keyboard.press("Escape")
    expect(view.find("share-link")).to_have_count(0)
    other = Scene(open_window(link))
    expect(other.find("status")).to_contain_text("Read only")
    assert other.version >= view.version > 0  # A newer snapshot may exist by now.


def test_the_view_only_page_offers_a_newer_version(chromium: Browser, demo: RunningServer, view: Scene) -> None:  # V5
    city = view.city(4)
    view.select(f"city:{city}")
    size = 33 if view.drawn(city)["size"] != 33 else 34
    with window_opener(chromium) as open_one:
        ada = Scene(open_one(f"{demo.url}/demo/?user=Ada"))
        ada.select(f"city:{city}")
        ada.slide("icon.size", size)
        ada.wait_until_saved()
        Scene(open_one(f"{demo.url}/demo/?view"))
        version = ada.version
    before = data(view, "bytes")
    view.find("newer").filter(has_text=f"Show version {version}").click()
    view.shows(city, "size", size)
    expect(view.find("slider:icon.size")).to_have_value(str(size))
    assert view.version == version and data(view, "bytes") - before < data(view, "size") / 4
    expect(view.find("newer")).to_have_count(0)


def test_a_viewer_can_switch_to_editing(view: Scene) -> None:  # V7
    city = view.city(6)
    view.find("join").click()
    view.page.locator("[data-testid=status][data-connection=online][data-pending]").wait_for()
    live = Scene(view.page)
    assert "view" not in live.page.url
    live.select(f"city:{city}")
    size = 31 if live.drawn(city)["size"] != 31 else 32
    live.slide("icon.size", size)
    live.wait_until_saved()
    live.shows(city, "size", size)
