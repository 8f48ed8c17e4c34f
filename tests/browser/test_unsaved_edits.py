"""Edits that cannot be saved: the page always shows them with their content."""

from __future__ import annotations

from playwright.sync_api import Browser, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer

#: As in browsers that block cookies, or in a frame with `sandbox="allow-scripts"`.
WITHOUT_STORAGE = """
const rejected = { get() { throw new DOMException('The operation is insecure.', 'SecurityError'); } };
const names = ['localStorage', 'sessionStorage', 'indexedDB', 'caches', 'BroadcastChannel', 'Worker', 'SharedWorker'];
for (const name of names)
  Object.defineProperty(window, name, rejected);
for (const name of ['locks', 'storage', 'serviceWorker']) Object.defineProperty(navigator, name, rejected);
"""


def test_text_typed_into_a_deleted_place_can_be_saved_after_undo(demo: RunningServer, open_window: Open) -> None:  # E10
    expect.set_options(timeout=TIMEOUT)
    ada, bob = (Scene(open_window(f"{demo.url}/demo/?user={name}&lang=en")) for name in ("Ada", "Bob"))
    city = ada.city(3)
    for window in (ada, bob):
        window.select(f"city:{city}")
    ada.find("edit").click()
    ada.find("text:note").fill("half an hour of work")
    bob.find("remove").click()
    expect(ada.find("lost")).to_be_visible()
    ada.find("save").click()
    expect(ada.find("rejected")).to_contain_text("half an hour of work")

    bob.find("toast-action").click()
    expect(ada.find(f"city:{city}")).to_be_visible()
    ada.find("rejected").get_by_role("button", name="Try again").click()
    expect(ada.find("rejected")).to_have_count(0)
    bob.select(f"city:{city}")
    expect(bob.find("text:note")).to_have_value("half an hour of work")


def test_without_browser_storage_the_page_opens_with_a_warning(
    demo: RunningServer, chromium: Browser
) -> None:  # S14, B8
    expect.set_options(timeout=TIMEOUT)
    context = chromium.new_context(viewport={"width": 1100, "height": 640}, reduced_motion="reduce")
    context.add_init_script(WITHOUT_STORAGE)
    page = context.new_page()
    page.set_default_timeout(TIMEOUT)
    page.goto(f"{demo.url}/demo/?lang=en")
    ada = Scene(page)
    expect(ada.find("in-memory")).to_be_visible()
    ada.select(f"city:{ada.city(4)}")
    ada.slide("icon.size", 33)
    ada.wait_until_saved()
    page.evaluate("window.dispatchEvent(new Event('offline'))")
    assert ada.find("status").get_attribute("data-connection") != "online"
    ada.wait_until_saved()
    context.close()
