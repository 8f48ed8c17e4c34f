"""Two users in the application around the demo's views: tree, windows, offline, versions, roles and the report."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import Open, window_opener
from tests.support.demo_server import DemoServer
from tests.support.site_application import (
    CRACK,
    Site,
    button,
    choose_in_menu,
    field,
    light_site,
    save_size,
    select,
    size_slider,
    tree_item,
    wait_for_size,
)
from tests.support.site_editor import SiteWindow

Users = tuple[SiteWindow, SiteWindow]


@pytest.fixture(scope="module")
def site(demo: DemoServer) -> Site:
    return light_site(demo)


@pytest.fixture(scope="module")
def users(chromium: Browser, site: Site) -> Iterator[Users]:
    with window_opener(chromium) as open_one:
        yield SiteWindow(open_one(f"{site.url}&user=Ada")), SiteWindow(open_one(f"{site.url}&user=Bob"))


@pytest.fixture
def ada(users: Users) -> Page:
    return users[0].page


@pytest.fixture
def bob(users: Users) -> Page:
    return users[1].page


def layers_of(page: Page) -> list[str]:
    return page.locator("[data-row^=layer]").all_inner_texts()


def test_the_tree_hides_reorders_and_deletes_rows_for_everyone(ada: Page, bob: Page) -> None:
    expect(bob.locator(".faces button")).to_have_count(2)
    button(tree_item(ada, "drawing/fence"), "Hide").click()
    expect(button(tree_item(bob, "drawing/fence"), "Show")).to_be_visible()

    first, second, third, *rest = layers_of(ada)
    tree_item(ada, "layer/crane").drag_to(tree_item(ada, "layer/riverbank"))
    expect(ada.locator("[data-row^=layer]")).to_have_text([third, first, second, *rest])
    tree_item(ada, "layer/riverbank").press("Alt+ArrowDown")
    expect(bob.locator("[data-row^=layer]")).to_have_text([third, second, first, *rest])

    tree_item(ada, "annotation/bridge").click()
    tree_item(ada, "annotation/trees").click(modifiers=["Shift"])
    ada.keyboard.press("Delete")
    expect(bob.locator("[data-row^=annotation]")).to_have_text(["Assembly point", "Crack in the parapet"])
    ada.keyboard.press("Control+z")
    expect(bob.locator("[data-row^=annotation]")).to_have_count(5)


def test_the_tree_pages_and_searches_long_lists(site: Site, ada: Page) -> None:
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 230)"
    site.sql(
        f"{numbers} INSERT INTO clip(id, name, chineseName, enabled) SELECT 'c' || i, 'Box ' || i, '盒' || i, 0 FROM n"
    )
    clips = ada.locator("[data-row^=clip]")
    expect(clips).to_have_count(100)
    ada.get_by_role("treeitem", name="Show more").click()
    expect(clips).to_have_count(200)
    search = ada.get_by_role("searchbox", name="Search", exact=True)
    search.fill("盒229")
    expect(clips).to_have_text(["Box 229"])
    search.fill("%")
    expect(ada.get_by_text("Nothing found")).to_be_visible()
    site.sql("DELETE FROM clip WHERE name LIKE 'Box %'")
    search.fill("")


def test_a_panel_in_its_own_window_has_the_same_selection_and_draft(ada: Page, bob: Page) -> None:
    select(ada, "site")
    with ada.expect_popup() as opened:
        button(ada, "Open in its own window").click()
    panel = opened.value
    select(ada, CRACK)
    size_slider(panel).fill("33")
    wait_for_size(ada, 33)
    wait_for_size(bob, 15)
    button(panel, "Cancel").click()
    wait_for_size(ada, 15)
    size_slider(panel).fill("34")
    expect(size_slider(ada)).to_have_value("34")
    ada.keyboard.press("Control+z")
    expect(ada.get_by_test_id("toast").last).to_contain_text("Press OK or Cancel")
    button(ada, "中文").click()
    expect(button(panel, "确定")).to_be_visible()
    button(ada, "English").click()
    button(ada, "OK").click()
    wait_for_size(bob, 34)
    panel.close()


def test_a_drag_that_a_killed_window_leaves_behind_ends_with_the_next_edit(site: Site, ada: Page) -> None:
    # The client's bundle stands in for a window that has no time to cancel its draft.
    begin_drag = """async (project) => {
      const { openStore } = await import('/client/sharelite.js');
      const store = await openStore({ url: location.origin + '/', project, device: { user: 'Ada' } });
      store.draft().set('drawing/storage/name', 'Half a drag');
    }"""
    other = ada.context.new_page()
    other.goto(f"{site.server.url}/healthz")
    other.evaluate(begin_drag, site.id)
    expect(tree_item(ada, "drawing/storage")).to_have_text("Half a drag")
    other.close()
    button(tree_item(ada, "route/walk"), "Hide").click()
    expect(tree_item(ada, "drawing/storage")).to_have_text("Storage area")


def test_edits_made_with_the_connection_cut_are_merged_later(site: Site, ada: Page, bob: Page) -> None:
    button(ada, "Go offline").click()
    select(ada, CRACK)
    save_size(ada, 27)
    expect(ada.get_by_test_id("status")).to_contain_text("1 edit is not sent yet")
    site.sql("UPDATE annotation SET name = 'Wide crack' WHERE id = 'crack'")
    expect(tree_item(bob, CRACK)).to_have_text("Wide crack")
    expect(tree_item(ada, CRACK)).to_have_text("Crack in the parapet")
    button(ada, "Go online").click()
    wait_for_size(bob, 27)
    expect(tree_item(ada, CRACK)).to_have_text("Wide crack")


def test_an_edit_of_a_deleted_row_can_be_saved_after_undo(ada: Page, bob: Page) -> None:  # E10
    for page in (ada, bob):
        select(page, "annotation/muster")
    field(ada, "annotation/muster/name").fill("Half an hour of work")
    button(bob.locator(".properties"), "Delete").click()
    expect(tree_item(ada, "annotation/muster")).to_have_count(0)
    button(ada, "OK").click()
    expect(ada.get_by_test_id("rejected")).to_contain_text("Half an hour of work")
    button(bob, "Undo").click()
    expect(tree_item(ada, "annotation/muster")).to_be_visible()
    button(ada.get_by_test_id("rejected"), "Try again").click()
    expect(tree_item(bob, "annotation/muster")).to_have_text("Half an hour of work")


def test_the_report_follows_a_colleague_and_is_saved_as_csv(ada: Page, bob: Page) -> None:
    button(ada, "Report").click()
    top_storey = ada.get_by_role("row", name="Storey 6")
    expect(top_storey).to_contain_text("0%$")
    select(bob, "element/S6-slab", search="slab")
    field(bob, "element/S6-slab/status").select_option(label="Built")
    button(bob, "OK").click()
    expect(top_storey).to_contain_text("2%$")
    with ada.expect_download() as download:
        button(ada, "Download CSV").click()
    header, line, *_ = download.value.path().read_text("utf-8-sig").splitlines()
    assert header == '"Storey","Status","Elements","Cost"' and line.startswith('"Storey 6","Built","1",')
    ada.keyboard.press("Escape")


def test_viewing_a_version_is_local_and_restoring_it_is_shared(users: Users, ada: Page, bob: Page) -> None:  # S19
    for page in (ada, bob):
        select(page, CRACK)
    save_size(ada, 41)
    users[0].wait_until_saved()
    button(ada, "Versions").click()
    ada.get_by_label("Name this version").fill("Review")
    ada.keyboard.press("Enter")
    review = ada.get_by_role("button", name=re.compile("^Review"))
    expect(review).to_be_visible()
    wait_for_size(bob, 41)
    save_size(bob, 12)
    users[1].wait_until_saved()
    expect(ada.get_by_test_id("changes")).to_contain_text("Icon › Size: 41 px → 12 px")

    review.click()
    wait_for_size(ada, 41)
    wait_for_size(bob, 12)
    expect(size_slider(ada)).to_be_disabled()
    ada.get_by_label("Compare with").select_option(label="Compared with Version " + str(users[1].version))
    expect(ada.get_by_test_id("changes").get_by_role("listitem")).to_have_text([re.compile("41 px → 12 px$")])
    button(ada, "Restore").click()
    expect(ada.get_by_test_id("toast").last).to_contain_text("Restored version")
    wait_for_size(bob, 41)
    button(ada, "Undo").click()
    wait_for_size(bob, 12)
    button(ada, "Scene").click()


def test_a_fork_is_merged_back_as_one_undo_step(site: Site, ada: Page, bob: Page) -> None:
    body = {"from": {"project": site.id}, "title": "Variant", "meta": {"origin": site.id}}
    fork = Site(site.server, site.server.request("POST", "/v1/projects", body)[1]["id"])
    fork.sql("UPDATE site SET name = 'Variant'")
    fork.sql("UPDATE drawing SET name = 'Their ' || id")
    site.sql("UPDATE drawing SET name = 'Our fence' WHERE id = 'fence'")
    button(ada, "Versions").click()
    button(ada, "Merge").click()
    expect(ada.get_by_role("dialog")).to_contain_text("Conflicts: 1")
    button(ada.get_by_role("dialog"), "Merge").click()
    drawings = bob.locator("[data-row^=drawing]")
    expect(drawings).to_have_text(["Our fence", "Their storage"])
    expect(ada.get_by_role("dialog")).to_have_count(0)
    expect(tree_item(bob, "site")).to_have_text("Riverside offices")
    button(ada, "Undo").click()
    expect(drawings).to_have_text(["Our fence", "Storage area"])
    expect(tree_item(bob, "site")).to_have_text("Riverside offices")
    button(ada, "Scene").click()


def test_an_owner_views_the_site_as_a_contractor_and_returns(site: Site, ada: Page, bob: Page) -> None:
    button(ada, "View as…").click()
    ada.get_by_label("Storey of the contractor").select_option(label="Storey 5")
    button(ada, "View").click()
    expect(ada.get_by_test_id("role")).to_contain_text("contractor of Storey 5")
    select(ada, "element/S4-slab", search="slab")
    expect(field(ada, "element/S4-slab/status")).to_be_disabled()
    select(ada, "element/S5-slab", search="slab")
    field(ada, "element/S5-slab/status").select_option(label="Has a defect")
    button(ada, "OK").click()
    expect(tree_item(bob, "storey/S5").locator(".dot")).to_have_attribute("data-status", "defect")
    expect(button(ada.locator(".properties"), "Delete")).to_have_count(0)
    button(ada, "Report").click()
    expect(ada.get_by_role("row", name="Storey 5")).to_be_visible()
    expect(ada.get_by_role("dialog")).not_to_contain_text(re.compile(r"\$|cost", re.IGNORECASE))
    ada.keyboard.press("Escape")

    link = {"authorization": f"Bearer {ada.url.partition('#link=')[2]}.{'0' * 32}"}
    change = {"changes": [["u", "element", ["S4-slab"], {"status": "defect"}]]}
    assert site.server.request("POST", f"{site.path}/mutations", change, link)[1]["error"]["code"] == "forbidden"
    button(ada, "Back to my own view").click()
    expect(button(ada, "Share")).to_be_visible()
    assert site.get("/links")["links"] == []


def test_a_link_opens_the_site_until_it_is_revoked(ada: Page, open_window: Open) -> None:
    button(ada, "Share").click()
    expect(ada.get_by_label("Role of the new link").locator(":checked")).to_have_text("Guest")
    button(ada, "Create link").click()
    guest = open_window(ada.get_by_label("New link", exact=True).input_value())
    expect(guest.get_by_test_id("role")).to_contain_text("You are a guest")
    expect(button(guest, "Add files")).to_have_count(0)
    ada.get_by_role("button", name="Revoke").click()
    expect(guest.get_by_test_id("failed")).to_contain_text("This link was revoked")
    ada.keyboard.press("Escape")


def test_the_wall_display_has_no_controls_and_follows_changes(site: Site, ada: Page, open_window: Open) -> None:
    wall = open_window(f"{site.url}&wall")
    expect(wall.get_by_test_id("ready")).to_be_visible()
    expect(wall.locator(".topbar, .sidebar, .properties, [role=toolbar]")).to_have_count(0)
    select(ada, CRACK)
    save_size(ada, 29)
    wait_for_size(wall, 29)


def test_the_read_only_view_reads_the_published_file(site: Site, ada: Page, open_window: Open) -> None:  # V2
    view = open_window(f"{site.url}&view")
    select(view, CRACK)
    expect(view.get_by_test_id("status")).to_contain_text("Read only")
    expect(size_slider(view)).to_be_disabled()
    button(view, "Report").click()
    expect(view.get_by_role("row", name="Storey 1")).to_contain_text("100%")


def test_the_site_is_downloaded_as_a_sqlite_file(ada: Page) -> None:
    with ada.expect_download() as download:
        choose_in_menu(ada, "Download as a SQLite file")
    assert download.value.suggested_filename == "Riverside offices.db"
    assert download.value.path().read_bytes().startswith(b"SQLite format 3")
