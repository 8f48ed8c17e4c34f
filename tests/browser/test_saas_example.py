"""The example of docs/saas.md, started with the guide's commands: three users of two customers, and a visitor."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.command_line import output_of
from tests.support.sample_files import landscape, write_files
from tests.support.server_process import ROOT, ExampleServer

GUIDE = (ROOT / "docs/saas.md").read_text("utf-8")


class SaasServer(ExampleServer):
    application = "examples.saas.login:app"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SaasServer]:
    folder = tmp_path_factory.mktemp("saas")
    build, create_key, serve = map(shlex.split, re.findall(r"^```sh\n(.*?)^```$", GUIDE, re.M | re.S)[0].splitlines())
    subprocess.run([str(folder / "site") if word == "../../site" else word for word in build], cwd=ROOT, check=True)
    output_of(*[folder / word if word == "keys.json" else word for word in create_key[1:]])
    assert SaasServer.application in serve
    expect.set_options(timeout=TIMEOUT)
    with SaasServer(folder / "data") as server:
        yield server


def log_in(page: Page, user: str, password: str) -> Page:
    page.get_by_placeholder("User").fill(user)
    page.get_by_placeholder("Password").fill(password)
    page.get_by_role("button", name="Log in").click()
    expect(page.get_by_role("heading", name="Lists of")).to_be_visible()
    return page


def add(page: Page, placeholder: str, text: str) -> None:
    page.get_by_placeholder(placeholder).fill(text)
    page.get_by_placeholder(placeholder).press("Enter")


def test_the_page_has_no_type_errors() -> None:
    subprocess.run(["npx", "tsc", "--project", "examples/saas"], cwd=ROOT, check=True)


def test_a_project_is_shared_with_another_customer_and_a_visitor(site: SaasServer, open_window: Open) -> None:  # P20
    ada = log_in(open_window(f"{site.url}/app/"), "ada", "lovelace")
    add(ada, "Title of a new list", "Harbour survey")
    add(ada, "What needs to be done?", "Scan the pier")
    ada.get_by_role("button", name="Share").click()
    dialog = ada.get_by_role("dialog")
    dialog.get_by_placeholder("User ID").fill("li")
    dialog.get_by_label("Role of the new member").select_option("editor")
    dialog.get_by_role("button", name="Add").click()
    expect(dialog.get_by_role("button", name="Remove li")).to_be_visible()
    dialog.get_by_label("Role of the new link").select_option("reader")
    dialog.get_by_role("button", name="Create link").click()
    visitor = open_window(dialog.get_by_label("New link", exact=True).input_value())

    ben = log_in(open_window(f"{site.url}/app/"), "ben", "franklin")
    ben.goto(ada.url)
    expect(ben.get_by_role("alert")).to_contain_text("does not exist")
    li = log_in(open_window(f"{site.url}/app/"), "li", "bai")
    li.get_by_role("link", name="Harbour survey").click()
    li.get_by_label("Scan the pier").click()
    expect(visitor.get_by_label("Scan the pier")).to_be_checked()

    dialog.get_by_role("button", name="Revoke").click()
    dialog.get_by_role("button", name="Remove li").click()
    for page in (visitor, li):
        expect(page.get_by_role("alert")).to_be_visible()


def test_the_owner_gives_a_project_a_picture(site: SaasServer, open_window: Open, tmp_path: Path) -> None:  # G17
    li = log_in(open_window(f"{site.url}/app/"), "li", "bai")
    add(li, "Title of a new list", "Quarry")
    li.get_by_text("Picture in the overview").click()
    li.get_by_label("Picture file").set_input_files(write_files(tmp_path, {"a.png": landscape()}) / "a.png")
    with li.expect_response(lambda response: response.request.method == "PATCH"):
        li.get_by_role("button", name="Upload").click()
    li.get_by_role("link", name="All lists").click()
    expect(li.get_by_role("link", name="Quarry").locator("img")).to_have_js_property("naturalWidth", 8)
