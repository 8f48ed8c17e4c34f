"""The scene editor on almost empty projects, on servers that require a token, and where it cannot open at all."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.command_line import output_of
from tests.support.scene_editor import Scene
from tests.support.server_process import ROOT, RunningServer

expect.set_options(timeout=TIMEOUT)
POINTS: list[list[Any]] = [
    ["i", "route.points", ["r", name], {"_order": name, "lon": 1, "lat": at}] for at, name in enumerate(("a0", "a1"))
]
ROWS: list[list[Any]] = [
    ["i", "layer", ["l"], {"title": "Layer"}],
    ["i", "annotation", ["a"], {"name": "Gate", "layer": "l", "position.lon": 10, "position.lat": 40}],
    ["i", "route", ["r"], {"title": "Way"}],
    *POINTS,
    ["i", "area", ["z"], {"title": "Zone"}],
]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    data = tmp_path_factory.mktemp("opening") / "data"
    with RunningServer(data, "--contracts", str(ROOT / "contracts")) as running:
        yield running


def push(server: RunningServer, project: str, changes: list[list[Any]]) -> None:
    status, answer = server.request("POST", f"/v1/projects/{project}/mutations", {"changes": changes})
    assert status == 200, answer


@pytest.mark.parametrize("how", ["", "&view"])
def test_a_project_without_rows_opens(server: RunningServer, open_window: Open, how: str) -> None:
    project = server.create(f"Empty{how}", "annotation")
    page = open_window(f"{server.url}/demo/?project={project}{how}")
    expect(page.get_by_test_id("ready")).to_be_visible()


def test_the_demo_stays_open_when_lists_become_empty(server: RunningServer, open_window: Open) -> None:
    project = server.create("One of each", "annotation")
    push(server, project, ROWS)
    scene = Scene(open_window(f"{server.url}/demo/?project={project}"))
    scene.select("route:r")
    push(
        server,
        project,
        [["d", table, [key]] for table, key in (("route", "r"), ("area", "z"), ("annotation", "a"), ("layer", "l"))],
    )
    scene.wait("() => window.__scene.count === 0")
    expect(scene.find("shapes").locator("button")).to_have_count(0)
    push(server, project, ROWS)
    scene.wait("() => window.__scene.count === 1")
    scene.page.reload()
    Scene(scene.page)


@pytest.mark.parametrize(
    ("project", "language", "said"),
    [
        ("name:Nowhere", "en", "This project does not exist"),
        ("name:Nowhere", "zh", "项目不存在"),
        ("name:Tasks", "en", "not a scene"),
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
        status, made = server.request("POST", "/v1/projects", {"name": "Scene", "contract": "annotation"}, headers)
        assert status == 201, made
        page = open_window(f"{server.url}/demo/?project={made['id']}")
        expect(page.get_by_test_id("failed")).to_contain_text("Enter your access token")
        sign_in(page, expired)
        expect(page.get_by_test_id("failed")).to_contain_text("may have expired")
        sign_in(page, reader)
        expect(page.get_by_test_id("ready")).to_be_visible()
        assert page.get_by_test_id("add").count() == 0
        view = open_window(f"{server.url}/demo/?view&project={made['id']}&lang=zh")
        expect(view.get_by_test_id("failed")).to_contain_text("请输入访问令牌")
        sign_in(view, owner)
        expect(view.get_by_test_id("ready")).to_be_visible()


def sign_in(page: Page, token: str) -> None:
    page.get_by_test_id("sign-in").locator("input").fill(token)
    page.keyboard.press("Enter")


def test_fields_accept_typing_and_input_methods(server: RunningServer, open_window: Open) -> None:  # G5
    project = server.create("Typing", "annotation")
    push(server, project, ROWS)
    scene = Scene(open_window(f"{server.url}/demo/?project={project}"))
    scene.select("city:a")
    stored = 'SELECT name, CAST("icon.size" AS INTEGER) FROM annotation'

    def row() -> list[object]:
        scene.wait_until_saved()
        _, answer = server.request("POST", f"/v1/projects/{project}/sql", {"statements": [{"sql": stored}]})
        return list(answer["results"][0]["rows"][0])

    size = scene.find("number:icon.size")
    size.fill("24")
    size.press("Enter")
    assert row() == ["Gate", 24]
    size.click()
    size.press("End")
    size.press("Backspace")
    size.press("Backspace")
    assert size.input_value() == ""
    size.press("Tab")
    assert row() == ["Gate", None]
    name = scene.find("text:name")
    name.click()
    name.press("Control+a")
    keyboard = scene.page.context.new_cdp_session(scene.page)
    for text in ("s", "shang", "shang hai"):
        keyboard.send("Input.imeSetComposition", {"text": text, "selectionStart": len(text), "selectionEnd": len(text)})
    keyboard.send("Input.insertText", {"text": "上海"})
    assert name.input_value() == "上海"
    name.press("Tab")
    assert row() == ["上海", None]
    name.click()
    name.press("Control+a")
    name.press("Backspace")
    assert name.input_value() == ""
    name.press("Tab")
    assert (name.input_value(), row()) == ("上海", ["上海", None])


def test_logging_out_offers_the_unsent_edits_and_deletes_the_copy(
    server: RunningServer, open_window: Open
) -> None:  # B10
    project = server.create("Logout", "annotation")
    push(server, project, ROWS)
    address = f"{server.url}/demo/?project={project}&lang=en"
    scene = Scene(open_window(address))
    scene.select("city:a")
    scene.find("edit").click()
    scene.slide("icon.size", 33)
    scene.page.keyboard.press("Control+k")
    scene.find("find").locator("input").fill("Log out")
    scene.page.keyboard.press("Enter")
    assert unsent_changes(scene.page) == [["u", "annotation", ["a"], {"icon.size": 33}]]
    scene.page.on("dialog", lambda dialog: dialog.accept())
    scene.find("delete-copy").click()
    scene.page.wait_for_url(lambda url: "/demo/" not in url)
    scene.page.goto(address)
    assert Scene(scene.page).drawn("a")["size"] != 33


def test_a_user_who_loses_access_can_save_the_unsent_edits(server: RunningServer, open_window: Open) -> None:  # B10
    project = server.create("Lost", "annotation")
    push(server, project, ROWS)
    scene = Scene(open_window(f"{server.url}/demo/?project={project}&lang=zh"))
    scene.select("city:a")
    scene.find("edit").click()
    scene.slide("icon.size", 33)
    server.request("DELETE", f"/v1/projects/{project}")
    assert unsent_changes(scene.page) == [["u", "annotation", ["a"], {"icon.size": 33}]]


def unsent_changes(page: Page) -> list[object]:
    with page.expect_download() as download:
        page.get_by_test_id("save-unsent").click()
    edits = json.loads(download.value.path().read_text())
    return [change[:4] for edit in edits for change in edit["mutation"]["changes"]]
