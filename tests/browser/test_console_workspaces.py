"""The console in a real browser: workspaces and sharing, for an admin, the owner of a workspace and a member."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from sharelite.access.auth import Identity
from sharelite.app import create_app
from tests.browser.conftest import TIMEOUT, Open
from tests.support.foreign_databases import database_bytes
from tests.support.server_thread import NOTES, ServerThread
from tests.support.web_console import button, column, edit, follow, submit
from tests.support.webhook_receiver import QUICK, webhook_receiver

USERS = {
    "ada": Identity("ada", admin=True),
    "olga": Identity("olga", {"acme": "owner", "lab": "member"}, name="Olga Berg"),
    "max": Identity("max", {"acme": "member"}),
    "pia": Identity("pia"),
}


async def authenticate(token: str | None, connection: object) -> Identity | None:
    return USERS.get(token or "")


@dataclass
class Site:
    """A server with the project `plan` in the workspace `acme`, and another one in `globex`."""

    server: ServerThread
    open_window: Open
    plan: str

    def sign_in(self, user: str, route: str = "") -> Page:
        page = self.open_window(f"{self.server.url}/#/{route}")
        page.get_by_label("Token").fill(user)
        page.keyboard.press("Enter")
        return page

    def get(self, path: str) -> Any:
        return self.server.http.get(f"/v1/{path}").raise_for_status().json()

    def write(self, text: str) -> None:
        """Change the note of the plan as Olga."""
        body = {"changes": [["s", "note", ["a"], {"text": text}]]}
        path = f"/v1/projects/{self.plan}/mutations"
        self.server.http.post(path, json=body, headers={"authorization": "Bearer olga"}).raise_for_status()


@pytest.fixture
def site(tmp_path: Path, open_window: Open) -> Iterator[Site]:
    expect.set_options(timeout=TIMEOUT)
    app = create_app(tmp_path / "data", authenticate=authenticate, webhooks=QUICK)
    with ServerThread(tmp_path / "data", app, token="ada") as server:
        server.http.post("/v1/workspaces/globex/projects", json={"title": "Budget"}).raise_for_status()
        plan = server.http.post("/v1/workspaces/acme/projects", json={"title": "Plan", "contract": NOTES})
        yield Site(server, open_window, plan.json()["id"])


def test_an_admin_sets_a_quota_and_deletes_a_workspace(site: Site) -> None:  # N4
    page = site.sign_in("ada")
    expect(page.locator(".projects a")).to_have_text(["Budget", "Plan"])
    follow(page, "globex")
    expect(page.locator(".projects a")).to_have_text(["Budget"])
    follow(page, "Settings")
    button(page, "Change quotas").click()
    page.get_by_role("dialog").get_by_label("Projects", exact=True).fill("4")
    submit(page)
    expect(page.get_by_role("meter", name="Projects", exact=True)).to_have_attribute("aria-valuetext", "1 of 4")
    assert site.get("workspaces/globex")["quotas"] == {**site.get("workspaces/acme")["quotas"], "projects": 4}

    button(page, "Delete").click()
    page.get_by_label("to confirm").fill("acme")
    expect(page.locator("dialog .primary")).to_be_disabled()
    page.get_by_label("to confirm").fill("globex")
    submit(page)
    expect(page.locator(".projects a")).to_have_text(["Plan"])


def test_an_owner_manages_webhooks_retention_and_users(site: Site) -> None:  # N4
    site.server.http.put(f"/v1/projects/{site.plan}/members/max", json={"role": "editor"}).raise_for_status()
    page = site.sign_in("olga", "workspaces/acme/settings")
    with webhook_receiver() as receiver:
        button(page, "Add webhook").click()
        page.get_by_role("dialog").get_by_label("URL").fill(receiver.url)
        submit(page)
        receiver.secret = page.get_by_label("Signing secret").input_value()
        button(page, "Done").click()
        expect(page.get_by_label("Signing secret")).to_have_count(0)
        receiver.script.append(500)
        button(page, "Send test").click()
        expect(page.locator(".toast")).to_contain_text("The test failed")
        button(page, "Send test").click()
        expect(page.locator(".toast")).to_have_text("The receiver answered with status 204.")
        button(page, "Remove").click()
        submit(page)
    assert site.get("workspaces/acme/webhooks")["webhooks"] == []
    expect(button(page, "Change quotas")).to_have_count(0)

    button(page, "Change").click()
    page.get_by_label("Days to keep").fill("90")
    submit(page)
    expect(page.get_by_text("History is dropped after 90 days.")).to_be_visible()
    button(page, "Remove user").click()
    page.get_by_label("User ID").fill("max")
    submit(page)
    assert site.get(f"projects/{site.plan}/members")["members"] == []


def test_an_owner_drops_history_and_copies_to_another_workspace(site: Site) -> None:  # H14
    for text in ("secret", "two", "three"):
        site.write(text)
    page = site.sign_in("olga", f"projects/{site.plan}/history?version=3")
    expect(page.locator(".commits li b").first).to_have_text("Olga Berg")
    expect(page.locator("del")).to_have_text("secret")
    button(page, "Drop earlier history").click()
    page.get_by_label("to confirm").fill("Plan")
    submit(page)
    expect(page.get_by_text("The history before version 3 was dropped.")).to_be_visible()
    expect(page.locator(".commits li code")).to_have_text(["v4", "v3"])

    button(page, "Fork").click()
    page.get_by_role("dialog").get_by_label("Workspace").select_option("lab")
    submit(page)
    expect(page.locator(".breadcrumb")).to_have_text("lab")
    expect(column(page, "text")).to_have_text("two")


def test_a_link_from_the_console_opens_the_project_until_it_is_revoked(site: Site) -> None:  # N8
    site.write("one")
    olga = site.sign_in("olga", f"projects/{site.plan}")
    button(olga, "Share").click()
    olga.get_by_label("Role of the new link").select_option("editor")
    button(olga, "Create link").click()
    visitor = site.open_window(olga.get_by_label("New link", exact=True).input_value())
    edit(visitor, "note/a/text", "two")
    expect(column(olga, "text")).to_have_text("two")
    assert "link" not in visitor.url
    expect(button(visitor, "Share")).to_have_count(0)

    button(olga, "Revoke").click()
    expect(button(olga, "Revoke")).to_have_count(0)
    expect(visitor.get_by_text("This link was revoked or has expired")).to_be_visible()


def test_a_member_sees_only_shared_and_own_projects(site: Site, tmp_path: Path) -> None:  # N4
    page = site.sign_in("max")
    expect(page.get_by_text("No projects yet")).to_be_visible()
    expect(page.locator("aside a")).to_have_text(["All projects", "acme"])
    site.server.http.put(f"/v1/projects/{site.plan}/members/max", json={"role": "reader"}).raise_for_status()
    database_bytes(tmp_path / "stock.db", "CREATE TABLE t(a INTEGER PRIMARY KEY)")
    page.locator("[type=file]").set_input_files(tmp_path / "stock.db")
    page.get_by_label("Title", exact=True).fill("Stock / 2027")
    submit(page)
    follow(page, "acme")
    expect(page.locator(".projects a")).to_have_text(["Plan", "Stock / 2027"])
    expect(page.get_by_role("link", name="Settings")).to_have_count(0)

    button(page, "New project").click()
    page.get_by_label("Title", exact=True).fill("Ideas")
    submit(page)
    expect(page).to_have_title("Ideas · Sharelite")
    expect(page.locator(".breadcrumb")).to_have_text("acme")
    expect(button(page, "Share")).to_be_visible()
    follow(page, "Server")
    expect(page.locator("h2")).to_have_text(["Workspaces", "Contracts"])


def test_a_member_sees_display_names_and_leaves_a_project(site: Site) -> None:  # N9
    olga = {"authorization": "Bearer olga"}
    created = site.server.http.post("/v1/workspaces/acme/projects", json={"title": "Ideas"}, headers=olga)
    project = created.json()["id"]
    site.server.http.put(f"/v1/projects/{project}/members/max", json={"role": "reader"}).raise_for_status()
    with site.server.open(project, "olga"):
        page = site.sign_in("max")
        expect(page.get_by_role("row", name="Ideas")).to_contain_text("by Olga Berg")
        expect(page.locator(".avatars").get_by_title("Olga Berg")).to_be_visible()
    follow(page, "Ideas", "Settings")
    button(page, "Leave").click()
    submit(page)
    expect(page.get_by_text("No projects yet")).to_be_visible()
    assert [member["user"] for member in site.get(f"projects/{project}/members")["members"]] == ["olga"]


def test_a_user_without_roles_works_in_their_personal_workspace(tmp_path: Path, open_window: Open) -> None:  # N4
    expect.set_options(timeout=TIMEOUT)
    app = create_app(tmp_path / "data", authenticate=authenticate, personal_workspaces=True)
    with ServerThread(tmp_path / "data", app, token="ada") as server:
        page = Site(server, open_window, "").sign_in("pia")
        expect(page.locator("aside a")).to_have_text(["All projects", "Personal"])
        button(page, "New project").click()
        page.get_by_label("Title", exact=True).fill("Diary")
        submit(page)
        expect(page).to_have_title("Diary · Sharelite")
        follow(page, "Personal")
        expect(page.locator(".projects a")).to_have_text(["Diary"])
        follow(page, "Settings")
        expect(page.get_by_role("meter", name="Projects", exact=True)).to_have_attribute(
            "aria-valuetext", "1 of 10,000"
        )
        button(page, "Delete").click()
        page.get_by_label("to confirm").fill("Personal")
        submit(page)
        expect(page.get_by_text("No projects yet")).to_be_visible()
