"""The share dialog, and what its links and members open in a real browser."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.browser.test_viewer import evaluate
from tests.support.building_site import SITE
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

ADA = "ada:acme:member"
HTML = """<!doctype html><html lang="{language}"><meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<body style="font: 15px system-ui; color-scheme: light dark"><main></main>"""
OPEN_LINK = """async () => {
  const { openStore, readLink } = await import('/client/sharelite.js');
  window.store = await openStore({ ...readLink(), device: true });
  return store.status.user;
}"""
OPEN_VIEWER = """async (options) => {
  const { openViewer } = await import('/client/viewer.js');
  window.viewer = await openViewer({ pollSeconds: 0, ...options });
}"""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    with ServerThread(tmp_path_factory.mktemp("shared") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture(scope="module")
def script() -> str:
    command = ["node", "test/browser/bundle-page.js", "share-page.js"]
    return subprocess.run(command, cwd=ROOT / "client-js", check=True, capture_output=True, encoding="utf-8").stdout


@pytest.fixture
def ada(server: ServerThread) -> Caller:
    return Caller(server, ADA)


def open_dialog(page: Page, script: str, project: str, token: str = ADA, language: str = "en", **props: object) -> None:
    page.set_content(HTML.format(language=language))
    page.add_script_tag(content=script, type="module")
    page.wait_for_function("() => window.showPage")
    page.evaluate("(options) => showPage(...options)", [project, token, props])
    page.get_by_role("button", name="Share").press("Enter")


def test_an_owner_shares_with_members_links_and_everyone(ada: Caller, script: str, open_window: Open) -> None:  # G10
    project = ada.create("acme", title="Ground floor")
    page = open_window(f"{ada.server.url}/healthz")
    open_dialog(page, script, project)
    expect(page.get_by_role("dialog", name="Share “Ground floor”")).to_contain_text("Ada (you)")

    page.get_by_label("User ID").fill("bob")
    page.keyboard.press("Enter")
    page.get_by_label("Role of bob").select_option("Can view")
    expect(page.get_by_label("Role of bob")).to_have_value("reader")
    assert Caller(ada.server, "bob").do("GET", f"projects/{project}")["role"] == "reader"

    page.get_by_label("Expiry of the new link").select_option("For 7 days")
    page.get_by_role("button", name="Create link").press("Enter")
    expect(page.get_by_label("New link", exact=True)).to_be_focused()
    visitor = Caller(ada.server, page.get_by_label("New link", exact=True).input_value().partition("#link=")[2])
    assert visitor.status("GET", f"projects/{project}") == 200

    page.keyboard.press("Escape")
    expect(page.get_by_role("button", name="Share")).to_be_focused()
    expect(page.locator("dialog header")).to_have_count(0)
    page.keyboard.press("Enter")
    expect(page.get_by_role("region", name="Links")).to_contain_text("Can view · Expires")
    assert page.get_by_label("New link", exact=True).count() == 0, "a token is shown only once"
    for name in ("Revoke", "Remove bob"):
        page.get_by_role("button", name=name).press("Enter")
        expect(page.get_by_role("button", name=name)).to_have_count(0)
    assert [each.status("GET", f"projects/{project}") for each in (visitor, Caller(ada.server, "bob"))] == [401, 404]

    page.get_by_role("checkbox", name="Public").press("Space")
    expect(page.get_by_role("checkbox", name="Public")).to_be_checked()
    assert Caller(ada.server, None).status("GET", f"projects/{project}") == 200


def test_a_page_chooses_and_names_the_role_of_guests(ada: Caller, script: str, open_window: Open) -> None:  # G11
    project = ada.create("acme", title="Harbour", contract=SITE)
    page = open_window(f"{ada.server.url}/healthz")
    open_dialog(page, script, project, guestRole="guest", roleTitles={"guest": "Visitor"})

    page.get_by_role("button", name="Create link").click()
    expect(page.get_by_role("region", name="Links")).to_contain_text("Visitor · No expiry")
    link = page.get_by_label("New link", exact=True).input_value().partition("#link=")[2]
    page.get_by_role("checkbox", name="Public").click()
    expect(page.get_by_role("checkbox", name="Public")).to_be_checked()
    assert [Caller(ada.server, user).do("GET", f"projects/{project}")["role"] for user in (link, None)] == ["guest"] * 2


def test_an_owner_grants_roles_of_the_contract(ada: Caller, script: str, open_window: Open) -> None:  # G11
    project = ada.create("acme", title="Harbour", contract=SITE)
    ada.do("PUT", f"projects/{project}/members/cat", {"role": {"layer": {"read": True}}})
    page = open_window(f"{ada.server.url}/healthz")
    open_dialog(page, script, project)
    members, links = (page.get_by_role("region", name=name) for name in ("Members", "Links"))
    expect(page.get_by_label("Role of cat").locator(":checked")).to_have_text("Custom rules")

    page.get_by_label("Role of cat").select_option("contractor")
    members.get_by_label("layers").fill("walls, pipes")
    assert Caller(ada.server, "cat").do("GET", f"projects/{project}")["role"] == "custom"
    page.keyboard.press("Enter")
    expect(members).to_contain_text("layers: walls, pipes · roots: none")
    page.get_by_role("button", name="Change the parameters of cat").click()
    expect(members.get_by_label("layers")).to_have_value("walls, pipes")

    page.get_by_label("Role of the new link").select_option("contractor")
    links.get_by_label("roots").fill("plans")
    page.keyboard.press("Enter")
    expect(links.get_by_role("listitem")).to_contain_text("contractor · No expiry")
    assert ada.do("GET", f"projects/{project}/links")["links"][0]["parameters"] == {"layers": [], "roots": ["plans"]}

    expect(page.get_by_label("Role for everyone").get_by_role("option")).to_have_text(
        ["Can view", "guest", "inspector"]
    )
    page.get_by_label("Role for everyone").select_option("guest")
    page.get_by_role("checkbox", name="Public").press("Space")
    expect(page.get_by_role("checkbox", name="Public")).to_be_checked()
    assert Caller(ada.server, None).do("GET", f"projects/{project}")["role"] == "guest"


def test_a_role_that_left_the_contract_is_named(ada: Caller, script: str, open_window: Open) -> None:  # G11
    root = Caller(ada.server, "root")
    root.do("PUT", "contracts/site", SITE)
    project = ada.create("acme", contract="site")
    ada.do("PUT", f"projects/{project}/members/gus", {"role": "guest"})
    root.do("PUT", "contracts/site", SITE | {"x-access": {}})
    page = open_window(f"{ada.server.url}/healthz")
    open_dialog(page, script, project, language="zh-CN")
    expect(page.get_by_label("gus 的角色").locator(":checked")).to_contain_text("数据契约中没有此角色")


def test_the_dialog_fits_a_phone_and_shows_failures(ada: Caller, script: str, open_window: Open) -> None:  # G10
    project = ada.create("acme", title="一层平面图")
    ada.do("PUT", f"projects/{project}/members/{'long' * 20}", {"role": "editor", "name": "李明"})
    page = open_window(f"{ada.server.url}/healthz")
    page.set_viewport_size({"width": 360, "height": 740})
    open_dialog(page, script, project, language="zh-CN")
    expect(page.get_by_label("李明 的角色")).to_be_visible()
    page.context.set_offline(True)
    page.get_by_label("用户 ID").fill("bob")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("无法连接服务器")
    expect(page.get_by_label("用户 ID")).to_have_value("bob")
    assert page.get_by_role("dialog").evaluate("(it) => it.scrollWidth <= it.clientWidth && it.offsetWidth <= 360")

    editor = open_window(f"{ada.server.url}/healthz")
    open_dialog(editor, script, project, "long" * 20)
    expect(editor.get_by_role("status")).to_have_text("Only an owner can share this project.")


def test_a_browser_is_one_visitor_until_its_link_is_revoked(ada: Caller, open_window: Open) -> None:  # S21, S22
    project = ada.create("acme")
    link = ada.do("POST", f"projects/{project}/links", {"role": "editor"})
    address = f"{ada.server.url}/healthz#link={link['token']}"
    first = open_window(address)
    user = first.evaluate(OPEN_LINK)
    assert user.startswith("visitor:") and open_window(address).evaluate(OPEN_LINK) != user

    second = first.context.new_page()
    second.goto(address)
    second.evaluate(OPEN_VIEWER, {"project": project, "token": link["token"]})
    assert second.evaluate("async () => (window.store = await viewer.join({ device: true })).status.user") == user
    second.evaluate("() => store.transact((t) => t.insert('note', { id: 'n' })).confirmed")
    assert ada.do("GET", f"projects/{project}/history")["commits"][0]["by"] == user

    ada.do("DELETE", f"projects/{project}/links/{link['id']}")
    for page in (first, second):
        page.wait_for_function("() => store.status.error?.code === 'invalid_link'")
    assert evaluate(second, "viewer.refresh()")["code"] == "invalid_link"


def test_a_viewer_renews_its_url_while_its_user_is_a_member(ada: Caller, open_window: Open) -> None:  # V6
    project = ada.create("acme")
    rows = [["i", "note", [f"n{number:03}"], {"text": "x" * 10_000}] for number in range(200)]
    ada.do("POST", f"projects/{project}/mutations", {"changes": rows})
    member = f"projects/{project}/members/bob"
    ada.do("PUT", member, {"role": "editor"})
    page = open_window(f"{ada.server.url}/healthz")
    page.evaluate(OPEN_VIEWER, {"project": project, "token": "bob"})
    url = page.evaluate("viewer.snapshot.url")

    ada.do("PUT", member, {"role": "reader"})
    assert len(evaluate(page, "viewer.fetch('note/n100/text')")["value"]) == 10_000
    assert page.evaluate("viewer.snapshot.url") != url
    ada.do("DELETE", member)
    assert evaluate(page, "viewer.fetch('note/n180/text')")["code"] == "forbidden", "not a missing row"
