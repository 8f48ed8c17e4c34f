"""The demo starts, shows the site with its files and accepts edits while there is no server."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.browser.conftest import Open
from tests.support.demo_server import DemoServer
from tests.support.site_application import CRACK, button, field, light_site, save_size, select, tree_item, wait_for_size
from tests.support.site_editor import SiteWindow


def test_the_demo_starts_without_a_server_and_sends_each_edit_once(demo: DemoServer, open_window: Open) -> None:  # B2
    site = light_site(demo)
    site.sql("UPDATE layer SET visible = 1 WHERE id = 'crane'")
    demo.request("PATCH", site.path, {"title": "Offline site"})
    site.sql("UPDATE site SET name = 'Offline site'")
    page = open_window(f"{demo.url}/demo/?user=Ada")
    page.get_by_role("link", name="Offline site").click()
    ada = SiteWindow(page)
    ada.wait_until_saved()
    version = ada.version
    page.evaluate("async () => { await navigator.serviceWorker.ready }")
    select(page, CRACK)
    demo.kill()
    try:
        save_size(page, 32)
        expect(ada.find("status")).to_contain_text("kept on this device")
        page.goto(f"{demo.url}/demo/?user=Ada")
        page.get_by_role("link", name="Offline site").click()
        wait_for_size(page, 32)
        ada.wait("() => window.__site.layer('layer/crane').vertices > 0")
        save_size(page, 33)
    finally:
        demo.start()
    ada.wait_until_saved()
    assert site.sql("""SELECT "icon.size" FROM annotation WHERE id = 'crack'""") == [[33]]
    assert site.get()["version"] == version + 2


def test_an_undone_offline_delete_keeps_the_edit_of_a_colleague(demo: DemoServer, open_window: Open) -> None:  # U4
    site = light_site(demo)
    ada, bob = (SiteWindow(open_window(f"{site.url}&user={name}")) for name in ("Ada", "Bob"))
    version = site.get()["version"]
    button(ada.page, "Go offline").click()
    select(ada.page, CRACK)
    button(ada.page.locator(".properties"), "Delete").click()
    expect(tree_item(ada.page, CRACK)).to_have_count(0)
    button(ada.page, "Undo").click()
    expect(ada.find("status")).to_contain_text("2 edits are not sent yet")
    select(bob.page, CRACK)
    ada.page.close()
    field(bob.page, f"{CRACK}/name").fill("Wide crack")
    button(bob.page, "OK").click()
    bob.wait_until_saved()

    page = ada.page.context.new_page()
    page.goto(f"{site.url}&user=Ada")

    for window in (SiteWindow(page), bob):
        window.wait_for_version(version + 3)
        window.wait_until_saved()
        expect(tree_item(window.page, CRACK)).to_have_text("Wide crack")
