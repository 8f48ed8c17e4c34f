"""The site editor on empty projects, on servers that require a token, and where it cannot open at all."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from sharelite.cli.demo_projects import CONTRACT
from tests.browser.conftest import Open
from tests.support.command_line import output_of
from tests.support.server_process import ROOT, RunningServer
from tests.support.site_application import (
    CRACK,
    Site,
    button,
    choose_in_menu,
    save_size,
    select,
    size_slider,
    wait_for_size,
)
from tests.support.site_editor import SiteWindow

#: As in browsers that block cookies, or in a frame with `sandbox="allow-scripts"`.
WITHOUT_STORAGE = """
const rejected = { get() { throw new DOMException('The operation is insecure.', 'SecurityError'); } };
const names = ['localStorage', 'sessionStorage', 'indexedDB', 'caches', 'BroadcastChannel', 'Worker', 'SharedWorker'];
for (const name of names)
  Object.defineProperty(window, name, rejected);
for (const name of ['locks', 'storage', 'serviceWorker']) Object.defineProperty(navigator, name, rejected);
"""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    data = tmp_path_factory.mktemp("opening") / "data"
    with RunningServer(data, "--contracts", str(ROOT / "contracts")) as running:
        yield running


@pytest.fixture
def site(server: RunningServer, request: pytest.FixtureRequest) -> Site:
    site = Site(server, server.create(request.node.name[:60], CONTRACT))
    site.sql("INSERT INTO annotation(id, name) VALUES ('crack', 'Crack')")
    return site


def test_the_read_only_view_opens_a_project_without_rows(server: RunningServer, open_window: Open) -> None:
    page = open_window(f"{server.url}/demo/?view&project={server.create('Empty', CONTRACT)}")
    expect(page.get_by_role("treeitem")).to_have_text(["New site"])


@pytest.mark.parametrize(
    ("project", "language", "said"),
    [
        ("name:Nowhere", "en", "This project does not exist"),
        ("name:Nowhere", "zh", "项目不存在"),
        ("name:Tasks", "en", "not a site"),
    ],
)
def test_opening_errors_are_shown_in_the_language_of_the_page(
    server: RunningServer, open_window: Open, project: str, language: str, said: str
) -> None:
    server.request("POST", "/v1/projects", {"name": "Tasks", "contract": "todo"})
    page = open_window(f"{server.url}/demo/?project={project}&lang={language}")
    expect(page.get_by_test_id("failed")).to_contain_text(said)


def test_the_demo_sends_a_token_to_a_server_with_keys(tmp_path: Path, open_window: Open) -> None:
    keys = tmp_path / "keys.json"

    def token(user: str, role: str, expires: str = "1h") -> str:
        rights = ("--workspace", "default", "--role", role, "--expires", expires)
        return output_of("token", "--key", keys, "--create", "--user", user, *rights).strip()

    owner = token("ada", "owner")
    reader = token("rita", "reader")  # Ada creates the project, and so owns it with any token
    expired = token("ada", "owner", "1s")
    with RunningServer(tmp_path / "data", "--keys", str(keys), "--contracts", str(ROOT / "contracts")) as server:
        headers = {"authorization": f"Bearer {owner}"}
        status, made = server.request("POST", "/v1/projects", {"name": "Site", "contract": CONTRACT}, headers)
        assert status == 201, made
        page = open_window(f"{server.url}/demo/?project={made['id']}")
        expect(page.get_by_test_id("failed")).to_contain_text("Enter your access token")
        sign_in(page, expired)
        expect(page.get_by_test_id("failed")).to_contain_text("may have expired")
        sign_in(page, reader)
        expect(page.get_by_test_id("ready")).to_be_visible()
        expect(button(page, "Add files")).to_have_count(0)
        view = open_window(f"{server.url}/demo/?view&project={made['id']}&lang=zh")
        expect(view.get_by_test_id("failed")).to_contain_text("请输入访问令牌")
        sign_in(view, owner)
        expect(view.get_by_test_id("ready")).to_be_visible()


def sign_in(page: Page, token: str) -> None:
    page.locator("[name=token]").fill(token)
    page.keyboard.press("Enter")


def test_without_browser_storage_the_page_works_and_warns_of_unsent_edits(
    site: Site, open_window: Open
) -> None:  # S14, B8
    page = open_window(f"{site.server.url}/healthz")
    page.add_init_script(WITHOUT_STORAGE)
    page.goto(site.url)
    button(page, "Go offline").click()
    select(page, CRACK)
    save_size(page, 33)
    expect(page.get_by_test_id("status")).to_contain_text("lost if you close this page")
    button(page, "Go online").click()
    SiteWindow(page).wait_until_saved()
    assert site.sql('SELECT "icon.size" FROM annotation') == [[33]]


def test_logging_out_offers_the_unsent_edits_and_deletes_the_copy(site: Site, open_window: Open) -> None:  # B10
    page = open_window(site.url)
    select(page, CRACK)
    size = int(size_slider(page).input_value())
    size_slider(page).fill("33")
    choose_in_menu(page, "Log out")
    assert unsent_changes(page) == [["u", "annotation", ["crack"], {"icon.size": 33}]]
    page.get_by_label("Delete the copy on this device").check()
    page.on("dialog", lambda dialog: dialog.accept())
    button(page.get_by_role("dialog"), "Log out").click()
    page.wait_for_url(lambda url: "/demo/" not in url)
    page.goto(site.url)
    wait_for_size(page, size)


def test_a_user_who_loses_access_can_save_the_unsent_edits(site: Site, open_window: Open) -> None:  # B10
    page = open_window(site.url)
    select(page, CRACK)
    size_slider(page).fill("33")
    site.server.request("DELETE", site.path)
    assert unsent_changes(page) == [["u", "annotation", ["crack"], {"icon.size": 33}]]


def unsent_changes(page: Page) -> list[object]:
    with page.expect_download() as download:
        button(page, "Download unsent edits").click()
    edits = json.loads(download.value.path().read_text())
    return [change[:4] for edit in edits for change in edit["mutation"]["changes"]]
