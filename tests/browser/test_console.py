"""The console in a real browser: projects, versions, and the state of the server."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Page, Route, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_process import RunningServer
from tests.support.server_thread import NOTES
from tests.support.web_console import button, column, edit, follow, run_sql, submit


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    expect.set_options(timeout=TIMEOUT)
    folder = tmp_path_factory.mktemp("console")
    with RunningServer(folder / "data", "--backup", str(folder / "backup")) as running:
        yield running


@pytest.fixture(autouse=True)
def no_projects(server: RunningServer) -> None:
    for project in server.request("GET", "/v1/projects")[1]["projects"]:
        assert server.request("DELETE", f"/v1/projects/{project['id']}")[0] == 204


def write(server: RunningServer, project: str, **texts: str) -> str:
    """Make one commit for each note. Returns the project."""
    for id, text in texts.items():
        changes = {"changes": [["s", "note", [id], {"text": text}]]}
        assert server.request("POST", f"/v1/projects/{project}/mutations", changes)[0] == 200
    return project


class HeldRequest:
    """Delays the first request to a URL that has this text in its body and, if one is given, this method."""

    def __init__(self, page: Page, url: str, text: str = "", method: str = "") -> None:
        self._page = page
        self._held: list[Route] = []

        def intercept(route: Route) -> None:
            request = route.request
            if not self._held and text in (request.post_data or "") and method in request.method:
                self._held.append(route)
            else:
                route.continue_()

        page.route(url, intercept)

    def wait(self) -> None:
        while not self._held:
            self._page.wait_for_event("request")

    def release(self) -> None:
        """Send the request, and return when the page has had time to draw the response."""
        with self._page.expect_response(lambda response: response.request == self._held[0].request):
            self._held[0].continue_()
        self._page.evaluate(
            "async () => { for (let frame = 0; frame < 5; frame++) await new Promise(requestAnimationFrame); }"
        )
        self._page.unroute_all(behavior="wait")


def test_the_console_names_restores_and_forks_a_version(server: RunningServer, open_window: Open) -> None:  # N5
    project = write(server, server.create("Quay", NOTES), a="one", b="two")
    page = open_window(f"{server.url}/#/projects/{project}/history?version=2")
    commits = page.locator(".commits li")
    button(page, "Name this version").click()
    page.get_by_label("Name", exact=True).fill("only a")
    submit(page)
    expect(commits.nth(1)).to_contain_text("only a")
    button(page, "Remove this name").click()
    expect(commits.nth(1)).not_to_contain_text("only a")
    with page.expect_download() as downloading:
        button(page, "Download .db").click()
    assert downloading.value.suggested_filename == "Quay-2.db"

    button(page, "Roll back").click()
    expect(page.locator("dialog")).to_contain_text("Note: 1 deleted")
    submit(page)
    expect(commits.first).to_contain_text("Restored version 2")

    commits.nth(1).click()
    expect(page.get_by_role("heading", name="Version 3")).to_be_visible()
    button(page, "Fork").click()
    submit(page)
    expect(page.locator("h1")).to_have_text("Quay 3")
    expect(column(page, "text")).to_have_text(["one", "two"])


def test_the_console_merges_a_fork(server: RunningServer, open_window: Open) -> None:  # H9, H10
    origin = write(server, server.create("Harbour", NOTES), a="one")
    fork = server.request("POST", "/v1/projects", {"name": "Harbour B", "from": {"project": origin}})[1]["id"]
    write(server, origin, a="two")
    write(server, fork, a="three", b="new")
    page = open_window(f"{server.url}/#/projects/{origin}/history")
    button(page, "Merge").click()
    dialog = page.locator("dialog")
    dialog.get_by_label("From").select_option("Harbour B")
    expect(dialog.get_by_role("status")).to_have_text("Note: 1 inserted")
    expect(dialog.locator("li")).to_have_text(["note a: text is 'two' in this project and 'three' in the other"])
    dialog.get_by_label("Properties that both changed").select_option("Take the values of the other project")
    expect(dialog.get_by_role("status")).to_have_text("Note: 1 inserted, 1 updated")
    submit(page)
    expect(page.locator(".commits li").first).to_contain_text("Merged Harbour B, version 3")
    follow(page, "Data")
    expect(column(page, "text")).to_have_text(["three", "new"])


def test_the_console_creates_changes_and_deletes_a_project(
    server: RunningServer, open_window: Open, tmp_path: Path
) -> None:
    page = open_window(server.url)
    button(page, "New project").click()
    name = page.get_by_label("Name", exact=True)
    page.get_by_label("Title", exact=True).fill("Harbour")
    name.fill("a/b")
    page.get_by_label("Contract").select_option("own")
    page.get_by_label("JSON Schema").fill(json.dumps(NOTES))
    name.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("the name is")
    name.fill("Harbour")
    submit(page)

    write(server, "name:Harbour", n="one")
    follow(page, "Settings")
    with page.expect_download() as downloading:
        button(page, "Download .db").click()
    version = downloading.value.suggested_filename.removeprefix("Harbour-").removesuffix(".db")
    downloading.value.save_as(tmp_path / "copy.db")
    with closing(sqlite3.connect(tmp_path / "copy.db")) as copy:
        assert (version, copy.execute("SELECT id FROM note").fetchall()) == ("2", [("n",)])
    expect(button(page.get_by_label("Snapshots"), "Version 2")).to_be_visible()

    button(page, "Share").click()
    public = page.get_by_role("dialog").get_by_role("checkbox")
    public.click()
    expect(public).to_be_checked()
    page.keyboard.press("Escape")
    assert server.request("GET", "/v1/projects/name:Harbour")[1]["public"]
    button(page, "Edit").click()
    page.get_by_label("Title", exact=True).fill("Harbour / Bridge")
    name.fill("")
    page.get_by_label("Metadata").fill('{"tags": ["sea"]}')
    submit(page)
    expect(page.locator("h1")).to_have_text("Harbour / Bridge")
    expect(page).to_have_title("Harbour / Bridge · Sharelite")
    (changed,) = server.request("GET", "/v1/projects")[1]["projects"]
    assert (changed["name"], changed["meta"]) == (None, {"tags": ["sea"]})

    button(page, "Delete").click()
    expect(page.locator("dialog .primary")).to_be_disabled()
    page.get_by_label("to confirm").fill("Harbour / Bridge")
    submit(page)
    expect(page.get_by_text("No projects yet")).to_be_visible()


def test_the_list_keeps_the_focus_and_the_filter(server: RunningServer, open_window: Open) -> None:
    server.create("Plan B", NOTES)
    page = open_window(server.url)
    page.get_by_label("Search by title").fill("plan")
    page.get_by_role("link", name="Plan B").focus()
    for name in ("Other", "Plan A"):
        server.create(name, NOTES)
    expect(page.locator(".projects a")).to_have_text(["Plan A", "Plan B"])
    expect(page.get_by_role("link", name="Plan B")).to_be_focused()


def test_the_list_is_searched_sorted_and_loaded_in_pages(server: RunningServer, open_window: Open) -> None:  # N7
    for number in range(52):
        assert server.request("POST", "/v1/projects", {"title": f"Plan {number:02}"})[0] == 201
    page = open_window(server.url)
    titles = page.locator(".projects a")
    expect(titles).to_have_count(50)
    expect(page.get_by_text("Workspace")).to_have_count(0)
    page.get_by_label("Search by title").fill("n 51")
    expect(titles).to_have_text(["Plan 51"])
    page.get_by_label("Search by title").fill("")
    button(page, "Show more").click()
    expect(titles).to_have_count(52)
    button(page, "Created").click()
    expect(titles.first).to_have_text("Plan 51")


def test_a_late_error_does_not_appear_in_another_dialog(server: RunningServer, open_window: Open) -> None:
    page = open_window(server.url)
    held = HeldRequest(page, "**/v1/workspaces/default/projects", "a/b")
    button(page, "New project").click()
    page.get_by_label("Title", exact=True).fill("Late")
    page.get_by_label("Name", exact=True).fill("a/b")
    page.keyboard.press("Enter")
    held.wait()
    button(page, "Cancel").click()
    button(page, "New project").click()
    held.release()
    expect(page.locator(".toast")).to_contain_text("the name is")
    expect(button(page, "Create")).to_be_enabled()
    expect(page.locator("dialog [role=alert]")).to_have_count(0)


def test_a_late_history_does_not_appear_in_another_project(server: RunningServer, open_window: Open) -> None:
    slow = write(server, server.create("Slow", NOTES), a="one", b="two")
    write(server, server.create("Fast", NOTES), c="three")
    page = open_window(server.url)
    held = HeldRequest(page, f"**/{slow}/history?*")
    follow(page, "Slow", "History")
    held.wait()
    follow(page, "Projects", "Fast", "History")
    expect(page.locator("ins")).to_have_text(["three"])
    held.release()
    assert page.locator(".commits li code").all_inner_texts() == ["v2", "v1"]


def test_a_merge_has_the_source_whose_preview_is_shown(server: RunningServer, open_window: Open) -> None:
    origin = server.create("Origin", NOTES)
    slow, fast = (
        server.request("POST", "/v1/projects", {"name": name, "from": {"project": origin}})[1] for name in "SF"
    )
    write(server, slow["id"], a="one", b="two")
    write(server, fast["id"], c="three")
    page = open_window(f"{server.url}/#/projects/{origin}/history")
    held = HeldRequest(page, "**/merge", slow["id"])
    button(page, "Merge").click()
    source = page.locator("dialog").get_by_label("From")
    preview = page.locator("dialog").get_by_role("status")
    source.select_option("S")
    held.wait()
    expect(page.locator("dialog .primary")).to_be_disabled()
    source.select_option("F")
    expect(preview).to_have_text("Note: 1 inserted")
    held.release()
    assert preview.inner_text() == "Note: 1 inserted"
    submit(page)
    expect(page.locator("ins")).to_have_text(["three"])


def test_a_late_deletion_does_not_close_the_dialog_of_another_project(server: RunningServer, open_window: Open) -> None:
    slow = server.create("Slow", NOTES)
    server.create("Other", NOTES)
    page = open_window(f"{server.url}/#/projects/{slow}/settings")
    held = HeldRequest(page, f"**/v1/projects/{slow}", method="DELETE")
    button(page, "Delete").click()
    page.get_by_label("to confirm").fill("Slow")
    page.keyboard.press("Enter")
    held.wait()
    button(page, "Cancel").click()
    follow(page, "Projects", "Other", "Settings")
    button(page, "Delete").click()
    held.release()
    assert page.get_by_role("dialog", name="Delete “Other”?").locator(".primary").is_disabled()


def test_a_new_project_gets_its_tables_from_sql(server: RunningServer, open_window: Open) -> None:  # Q13, N3
    page = open_window(server.url)
    button(page, "New project").click()
    page.get_by_label("Title", exact=True).fill("Shop")
    page.get_by_label("Name", exact=True).fill("Shop")
    submit(page)
    expect(page.get_by_text("No tables yet")).to_be_visible()
    run_sql(
        page,
        """CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT); -- it's a comment; not a statement
        INSERT INTO item VALUES (1, 'a;b'), (2, 'it''s'); SELECT name, id FROM item;""",
    )
    expect(page.locator(".result td")).to_have_text(["a;b", "1", "it's", "2"])
    button(page, "Bar chart").click()
    expect(page.locator(".chart title")).to_have_text(["a;b · id: 1", "it's · id: 2"])
    follow(page, "Item")
    edit(page, "item/2/name", "second")
    button(page, "Add row").click()
    submit(page)
    expect(column(page, "id")).to_have_text(["1", "2", "3"])

    statements = ["ALTER TABLE item DROP COLUMN name", "ALTER TABLE item ADD COLUMN price REAL"]
    assert server.request("POST", "/v1/projects/name:Shop/sql", {"statements": statements})[0] == 200
    expect(page.locator(".grid th")).to_have_text(["Id integer", "Price number"])
    expect(page.get_by_role("alert")).to_have_count(0)


def test_the_console_shows_the_backup(server: RunningServer, open_window: Open) -> None:
    write(server, server.create("Saved", NOTES), a="one")
    page = open_window(f"{server.url}/#/server")
    expect(page.get_by_label("Cluster")).to_contain_text("This server runs alone")
    expect(page.get_by_role("row", name="Saved").locator("td").nth(1)).to_have_text("2")


@pytest.mark.long
def test_the_console_shows_a_node_that_is_cut_off(open_window: Open, tmp_path: Path) -> None:
    with in_process_cluster(tmp_path) as cluster:
        page = open_window(f"{cluster['a'].url}/#/server")
        expect(page.locator(".node")).to_contain_text(["a · leader", "b · follower", "c · follower"])
        cluster.memory.cut("c")
        cluster["a"].project()
        expect(page.locator(".node .badge")).to_contain_text(["up to date", "up to date", "Not connected"])
        expect(page.locator(".node").last).to_contain_text("behind")
        cluster.memory.heal()
        page.close()


def test_an_edit_is_sent_when_a_lost_server_is_back(server: RunningServer, open_window: Open) -> None:  # N2
    project = write(server, server.create("Pier", NOTES), a="one")
    page = open_window(f"{server.url}/#/projects/{project}")
    page.locator("[aria-readonly=false]").first.wait_for()
    server.kill()
    edit(page, "note/a/text", "two")
    follow(page, "Projects")
    expect(page.locator(".page").get_by_role("alert")).to_have_text("The server does not answer.")
    server.start()
    follow(page, "Pier")
    expect(column(page, "text")).to_have_text("two")
    expect(page.get_by_role("alert")).to_have_count(0)
