"""The files of a project in the console, in a real browser."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Locator, Page, Route, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.browser.test_console_roles import sign_in
from tests.support.accessibility import serious_violations
from tests.support.project_assets import AssetFiles, ProjectAssets
from tests.support.sample_files import SITE, choose, drop, gltf_folder, landscape, write_files
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for
from tests.support.web_console import button, cell, follow, row, submit

OWNER = "ada:acme:owner"
PHOTO = AssetFiles({"pier.png": landscape()})
MODEL = AssetFiles(gltf_folder())
FITS = "[document.body, document.querySelector('main')].every((it) => it.scrollWidth <= 390)"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    with ServerThread(tmp_path_factory.mktemp("files") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture
def assets(server: ServerThread) -> ProjectAssets:
    created = ProjectAssets(server.http, Caller(server, OWNER).create("acme", contract=SITE, title="Pier"), OWNER)
    created.set_layer("l1", None)
    return created


@pytest.fixture
def page(server: ServerThread, assets: ProjectAssets, open_window: Open) -> Page:
    return sign_in(open_window(f"{server.url}/#/projects/{assets.project}"), OWNER)


def card(page: Page, name: str) -> Locator:
    return page.get_by_role("listitem", name=name)


def expect_image(within: Locator) -> None:
    expect(within.locator("img")).to_have_js_property("naturalWidth", 8)


def test_files_and_folders_are_added_shown_and_downloaded(
    assets: ProjectAssets, page: Page, tmp_path: Path
) -> None:  # N6, N12
    assets.missing(AssetFiles({"scan.laz": b"points"}))
    follow(page, "Files")
    expect(card(page, "scan.laz")).to_contain_text("On its way")
    choose(button(page, "Add file"), write_files(tmp_path, PHOTO.files) / "pier.png")
    expect_image(card(page, "pier.png"))
    drop(page.get_by_role("heading", name="Files"), write_files(tmp_path / "hall", MODEL.files))
    expect(page.get_by_text("2 files · 1 folder")).to_be_visible()
    wait_for(lambda: assets.get(MODEL).json().get("state") == "ready")
    assert assets.download(MODEL) == MODEL.files
    assert serious_violations(page, "files") == []

    page.set_viewport_size({"width": 390, "height": 740})
    assert page.evaluate(FITS)
    button(page, "Show the files").click()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download model/hall.bin").click()
    assert download.value.path().read_bytes() == MODEL.files["model/hall.bin"]
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    button(page, "Copy the reference to model/hall #1.gltf").click()
    expect(page.get_by_text("Copied.")).to_be_attached()
    assert page.evaluate("navigator.clipboard.readText()") == MODEL.ref


def test_an_owner_prunes_after_a_dry_run_and_removes_a_file(assets: ProjectAssets, page: Page) -> None:  # N13
    assets.add(PHOTO)
    assets.set_layer("l1", assets.add(MODEL).ref)
    follow(page, "Files")
    button(page, "Prune").click()
    expect(page.get_by_text("There is nothing to remove.")).to_be_visible()
    expect(button(page, "Remove")).to_be_disabled()
    page.get_by_label("Keep files").fill("0")
    expect(page.get_by_text("This removes 1 file or folder")).to_be_visible()
    assert assets.get(PHOTO).status_code == 200
    submit(page)
    expect(card(page, "pier.png")).to_have_count(0)

    page.get_by_role("button", name="Remove “model").click()
    submit(page)
    expect(page.get_by_text("No files yet")).to_be_visible()
    assert [assets.get(each).status_code for each in (PHOTO, MODEL)] == [404, 404]


def test_the_list_of_projects_shows_the_chosen_thumbnail(assets: ProjectAssets, page: Page) -> None:  # G17
    assets.add(PHOTO)
    follow(page, "Files")
    choice = page.get_by_role("button", name="as the thumbnail")
    choice.click()
    expect(choice).to_have_attribute("aria-pressed", "true")
    page.evaluate("location.hash = '#/'")
    expect_image(page.get_by_role("row").filter(has=page.locator(f"[href$='{assets.project}']")))


def test_editors_cannot_remove_files_and_readers_see_only_those_of_rows(
    server: ServerThread, assets: ProjectAssets, open_window: Open
) -> None:  # N4, G16
    assets.set_layer("l1", assets.add(MODEL).ref)
    page = sign_in(open_window(f"{server.url}/#/projects/{assets.project}/files"), "eve:acme:editor")
    expect(card(page, "hall").get_by_role("button")).to_have_text(["Show the files"])
    expect(button(page, "Prune")).to_have_count(0)

    page = sign_in(open_window(f"{server.url}/#/projects/{assets.project}/files"), "rob:acme:reader")
    expect(page.get_by_text("Only editors can list the files")).to_be_visible()
    follow(page, "Data")
    button(row(page, "layer/l1"), "Open row").click()
    field = page.get_by_role("group", name="Model")
    expect(field).to_contain_text("3 files · Uploaded")
    expect(field.get_by_role("button")).to_have_count(0)


def test_a_file_of_a_saved_row_is_uploaded_after_the_user_has_left_the_project(
    assets: ProjectAssets, page: Page, tmp_path: Path
) -> None:  # G15, N14
    held: list[Route] = []
    piece = re.compile(r"/assets/\w+/0$")
    page.route(piece, lambda route: held.append(route))
    expect(cell(page, "layer/l1/photo")).to_have_attribute("aria-readonly", "false")
    assert not any("file-input" in name for name in page.evaluate("performance.getEntries().map(({ name }) => name)"))
    button(row(page, "layer/l1"), "Open row").click()
    field = page.get_by_role("group", name="Photo")
    with page.expect_request(piece):
        choose(button(field, "Choose file"), write_files(tmp_path, PHOTO.files) / "pier.png")
    expect_image(field)
    assert serious_violations(page, "row") == []
    submit(page)
    expect(cell(page, "layer/l1/photo")).to_contain_text("pier.png")

    page.evaluate("location.hash = '#/'")
    expect(page.get_by_role("table", name="Projects")).to_be_visible()
    assert assets.get(PHOTO).json()["state"] == "missing"
    with page.expect_response(lambda response: response.url.endswith(PHOTO.id) and response.request.method == "PUT"):
        held[0].continue_()
    assert assets.download(PHOTO) == PHOTO.files
