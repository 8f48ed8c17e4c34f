"""The history in the scene editor: a named version opens in the same view, and can be restored."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


def test_previewing_a_version_is_local_and_restoring_it_is_shared(
    demo: RunningServer, open_window: Open
) -> None:  # S19
    expect.set_options(timeout=TIMEOUT)
    ada, bob = (Scene(open_window(f"{demo.url}/demo/?user={name}&lang=en")) for name in ("Ada", "Bob"))
    city = ada.city(11)
    ada.select(f"city:{city}")
    ada.slide("icon.size", 41)
    ada.wait_until_saved()
    ada.page.keyboard.press("Control+h")
    ada.find("version-name").fill("Before the review")
    ada.page.keyboard.press("Enter")
    named = ada.find("versions").get_by_role("button", name="Before the review")
    expect(named).to_be_visible()
    ada.slide("icon.size", 57)
    bob.shows(city, "size", 57)

    named.click()
    ada.shows(city, "size", 41)
    expect(ada.find("changes")).to_contain_text("→ 41")
    expect(ada.find("slider:icon.size")).to_be_disabled()
    bob.shows(city, "size", 57)

    ada.find("fork").click()
    with ada.page.expect_popup() as opened:
        ada.find("toast-action").click()
    copy = Scene(opened.value)
    copy.shows(city, "size", 41)

    ada.find("go-back").click()
    bob.shows(city, "size", 41)
    expect(ada.find("past")).to_have_count(0)
    ada.find("toast-action").click()
    bob.shows(city, "size", 57)
    ada.shows(city, "size", 57)
