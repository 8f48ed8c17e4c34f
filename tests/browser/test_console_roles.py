"""Roles of the contract in the console, in a real browser."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.accessibility import serious_violations
from tests.support.building_site import MARKER, OWNER, create_site
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login
from tests.support.web_console import button, submit


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    with ServerThread(tmp_path_factory.mktemp("roles") / "data", authenticate=login) as serving:
        yield serving


def sign_in(page: Page, token: str) -> Page:
    page.get_by_label("Token").fill(token)
    page.keyboard.press("Enter")
    return page


def test_an_owner_views_the_project_as_a_role_and_as_a_member(
    server: ServerThread, open_window: Open
) -> None:  # N6, N10
    project = create_site(Caller(server, OWNER))
    page = sign_in(open_window(f"{server.url}/#/projects/{project}/view-as"), OWNER)
    ids = page.locator(".result tbody td:first-child")
    button(page, "Show").click()
    expect(page.get_by_text("Viewing as guest.")).to_be_visible()
    button(page, "element 3").click()
    expect(ids).to_have_count(3)
    expect(page.locator(".result")).not_to_contain_text(MARKER)
    expect(page.get_by_text("Hidden: folder, secret_invoice")).to_be_visible()

    page.get_by_label("Member or link").select_option("con · contractor")
    expect(button(page, "element 2")).to_be_visible()
    page.get_by_label("Member or link").select_option("None")
    expect(page.get_by_label("layers")).to_have_value("walls")
    page.get_by_label("layers").fill("pipes")
    button(page, "Show").click()
    button(page, "element 1").click()
    expect(ids).to_have_text(["pipe"])
    assert serious_violations(page, "view as") == []

    page.set_viewport_size({"width": 390, "height": 740})
    assert page.evaluate("[document.body, document.querySelector('main')].every((it) => it.scrollWidth <= 390)")
    page.get_by_label("SQL").fill("SELECT name FROM layer ORDER BY name; DELETE FROM element")
    button(page, "Run").click()
    expect(ids).to_have_text(["Pipes", "Walls"])
    expect(page.get_by_role("alert")).to_contain_text("readonly")


def test_a_role_that_hides_something_is_sent_to_the_application(server: ServerThread, open_window: Open) -> None:  # N11
    project = create_site(Caller(server, OWNER))
    page = sign_in(open_window(f"{server.url}/#/projects/{project}"), "gus")
    expect(page.get_by_role("heading", name="in its application")).to_be_visible()
    expect(page.get_by_text("Your role (guest) shows only a part")).to_be_visible()
    expect(page.get_by_role("alert")).to_have_count(0)
    button(page, "Leave").click()
    submit(page)
    assert Caller(server, "gus").status("GET", f"projects/{project}") == 404
