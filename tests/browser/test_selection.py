"""The selection is the same in all windows of a user, also after opening, closing, reloading and adding windows."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import TIMEOUT, window_opener
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


@dataclass
class UserWindows:
    """A user's windows: two views, and temporarily a panel in its own window."""

    world: Scene
    second: Scene
    panel: Page | None = None

    def open_panel(self) -> Page:
        with self.world.page.expect_popup() as opened:
            self.world.find("own-window").click()
        self.panel = opened.value
        self.panel.set_default_timeout(TIMEOUT)
        return self.panel

    def close_panel(self) -> None:
        assert self.panel
        self.panel.close()
        self.panel = None

    def other_language(self) -> None:
        self.world.find("language").click()

    def reload(self) -> None:
        self.second.page.reload()
        self.second.find("ready").wait_for()

    def show(self, row: str) -> None:
        for page in (self.world.page, self.second.page, *([self.panel] if self.panel else [])):
            expect(page.get_by_test_id("panel")).to_have_attribute("data-row", row)


@pytest.fixture(scope="module")
def windows(chromium: Browser, demo: RunningServer) -> Iterator[UserWindows]:
    expect.set_options(timeout=TIMEOUT)
    with window_opener(chromium) as open_one:
        page = open_one(f"{demo.url}/demo/?user=Ada&lang=en")
        other = page.context.new_page()
        other.set_default_timeout(TIMEOUT)
        other.goto(page.url)
        yield UserWindows(Scene(page), Scene(other))


def test_a_new_window_shows_the_selection_of_the_other_windows(windows: UserWindows) -> None:
    row = f"annotation/{windows.world.city(0)}"
    windows.world.select(f"city:{windows.world.city(0)}")
    windows.second.page.evaluate("() => sessionStorage.clear()")
    windows.reload()
    expect(windows.open_panel().get_by_test_id("status")).to_have_attribute("data-connection", "online")
    windows.show(row)
    windows.close_panel()


STEPS = (UserWindows.close_panel, UserWindows.other_language, UserWindows.reload)
ORDERS = [
    pytest.param(order, marks=[pytest.mark.long] if at else [])
    for at, order in enumerate(itertools.permutations(STEPS))
]


@pytest.mark.parametrize("order", ORDERS, ids=lambda order: " ".join(step.__name__ for step in order))
def test_the_selection_survives_a_closed_panel_a_language_change_and_a_reload(
    windows: UserWindows, order: tuple[Callable[[UserWindows], None], ...]
) -> None:
    windows.world.select(f"city:{windows.world.city(1)}")
    row = f"annotation/{windows.world.city(1)}"
    windows.open_panel()
    windows.show(row)
    for step in order:
        step(windows)
        windows.show(row)
    windows.other_language()


def test_a_place_that_an_edit_session_adds_is_selected_in_all_windows(windows: UserWindows) -> None:
    windows.world.select(f"city:{windows.world.city(2)}")
    panel = windows.open_panel()
    windows.world.find("edit").click()
    windows.world.find("add").click()
    world = windows.world.find("panel")
    expect(windows.world.find("selected-name")).to_have_text("New place")
    expect(panel.get_by_test_id("selected-name")).to_have_text("New place")
    row = world.get_attribute("data-row")
    windows.world.find("save").click()
    assert row
    windows.show(row)
    windows.world.find("remove").click()
    for page in (windows.world.page, panel, windows.second.page):
        expect(page.get_by_test_id("selected-name")).to_have_count(0)
    windows.close_panel()


def test_a_draft_can_be_cancelled_without_a_selection(windows: UserWindows) -> None:
    city = windows.world.city(3)
    windows.world.select(f"city:{city}")
    size = windows.world.drawn(city)["size"]
    windows.world.find("edit").click()
    windows.world.slide("icon.size", size + 1)
    windows.world.page.keyboard.press("Escape")
    windows.world.find("go-to").focus()
    windows.world.page.keyboard.press("Escape")
    expect(windows.world.find("selected-name")).to_have_count(0)
    expect(windows.world.find("session-count")).to_contain_text("1 change")
    windows.world.find("cancel").click()
    windows.world.shows(city, "size", size)
