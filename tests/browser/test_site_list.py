"""The demo's list of sites, and what its pages download."""

from __future__ import annotations

from collections import Counter

from playwright.sync_api import Page, expect

from tests.browser.conftest import Open
from tests.support.demo_server import DemoServer
from tests.support.site_application import button, field, light_site, select
from tests.support.site_editor import SiteWindow

#: Uncompressed bytes of scripts and WebAssembly. three.js or SQLite would exceed the first.
LIST_BYTES = 550_000
CODE = """() => performance.getEntriesByType('resource').filter(({ name }) => /\\.(js|wasm)$/.test(name))
    .map(({ name, decodedBodySize, initiatorType }) => [name.split('/').at(-1), decodedBodySize, initiatorType])"""
#: The editor waits only 3 seconds for its thumbnail when the user leaves, which a busy machine exceeds.
WAIT_FOR_THUMBNAIL = """() => {
    const { setTimeout } = window;
    window.setTimeout = (callback, delay, ...rest) => setTimeout(callback, delay === 3000 ? 60_000 : delay, ...rest);
}"""


def act(page: Page, site: str, action: str, name: str | None = None) -> None:
    button(page, f"Actions for {site}").click()
    button(page.locator(":popover-open"), action).click()
    if name:
        page.get_by_label("Name", exact=True).fill(name)
    page.locator("dialog [type=submit]").click()
    expect(page.get_by_role("dialog")).to_have_count(0)


def test_the_list_shows_only_sites_and_loads_little(demo: DemoServer, open_window: Open) -> None:
    demo.create("No site", {"type": "object", "properties": {}})
    page = open_window(f"{demo.url}/demo/?lang=zh")
    card = page.get_by_role("link", name="河畔办公楼：加建两层")
    expect(card.locator("img")).not_to_have_js_property("naturalWidth", 0)
    expect(page.get_by_text("No site")).to_have_count(0)
    assert sum(size for _, size, _ in page.evaluate(CODE)) < LIST_BYTES


def test_sites_are_duplicated_renamed_and_deleted(demo: DemoServer, open_window: Open) -> None:
    page = open_window(f"{demo.url}/demo/")
    act(page, "Riverside, two more storeys", "Duplicate", "Third plan")
    act(page, "Third plan", "Rename", "Last plan")
    address = page.get_by_role("link", name="Last plan").get_attribute("href") or ""
    sql = f"/v1/projects/{address.partition('project=')[2]}/sql"
    answer = demo.request("POST", sql, {"statements": ["SELECT name, (SELECT count(*) FROM storey) FROM site"]})[1]
    assert answer["results"][0]["rows"] == [["Last plan", 8]]
    act(page, "Last plan", "Delete")
    expect(page.get_by_role("link", name="Last plan")).to_have_count(0)
    assert demo.request("POST", sql, {"statements": ["SELECT 1"]})[0] == 404


def test_the_editor_updates_the_title_and_replaces_its_thumbnail(demo: DemoServer, open_window: Open) -> None:
    site = light_site(demo)
    page = open_window(f"{site.url}&pixels")
    window = SiteWindow(page)
    code = page.evaluate(CODE)
    assert [name for name, times in Counter(name for name, _, _ in code).items() if times > 1] == []
    assert [kind for name, _, kind in code if name.startswith("sqlite3")] == ["link"], "the engine is preloaded"
    assets_before = len(site.get("/assets")["assets"])
    for name in ("Harbour", "Marina"):
        select(page, "site")
        field(page, "site/name").fill(name)
        button(page, "OK").click()
        page.get_by_role("button", name="theme").click()  # for another picture
        window.wait_until_saved()
        page.evaluate(WAIT_FOR_THUMBNAIL)
        button(page, "All sites").click()
        card = page.get_by_role("link", name=name)
        expect(card.locator("img")).to_have_js_property("naturalWidth", 480)
        card.click()
    assert len(site.get("/assets")["assets"]) == assets_before + 1
