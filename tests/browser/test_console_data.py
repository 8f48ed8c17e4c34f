"""The console in a real browser: browse and edit rows, with each role."""

from __future__ import annotations

import time
import uuid
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest
from playwright.sync_api import Locator, Page, expect
from pycrdt import Doc, Text

from sharelite.access.auth import Identity
from sharelite.app import create_app
from tests.browser.conftest import TIMEOUT, Open
from tests.support.accessibility import serious_violations
from tests.support.server_thread import TEXT, ServerThread
from tests.support.waiting import wait_for
from tests.support.web_console import (
    add_filter,
    button,
    cell,
    column,
    edit,
    editable_cell,
    field,
    follow,
    row,
    run_sql,
    submit,
)

USERS = {
    "olga": Identity("olga", admin=True),
    "ed": Identity("ed", {"default": "editor"}),
    "rita": Identity("rita", {"default": "reader"}),
    "pat": Identity("pat"),
}


def table(*required: str, **properties: Any) -> dict[str, Any]:
    return {"type": "array", "items": {"type": "object", "required": list(required), "properties": properties}}


TITLE = {"type": "string", "minLength": 1, "x-sql": {"fulltext": True}}
STOCK = {"type": "integer", "minimum": 0, "default": 1}
AUTHOR = {"type": "string", "x-sql": {"references": "author"}}
TAGS = {"type": "array", "items": TEXT}
LIBRARY = {
    "book": table(
        "id", "title", id=TEXT, title=TITLE, stock=STOCK, author=AUTHOR, tags=TAGS, parts=table(heading=TEXT)
    ),
    "author": table("id", id=TEXT, name=TEXT, alive={"type": "boolean", "default": False}),
    "review": table("id", id=TEXT, by=TEXT, text=TEXT),
}
CLERK = {
    "*": {"read": True},
    "book": {"write": True, "change": ["stock"]},
    "review": {"read": True, "write": {"by": "$user"}},
}
ROWS = (
    "INSERT INTO author(id, name) VALUES ('lu', '鲁迅'), ('ja', 'Jane Austen')",
    "INSERT INTO book(id, title, stock, author) VALUES ('a', 'Emma', 7, 'ja'), ('b', '呐喊', NULL, 'lu'), "
    "('c', 'Persuasion', 12, 'ja')",
    """INSERT INTO "book.parts"("_parent.id", _id, _order, heading) VALUES ('a', 'y', 'a0', 'One'), """
    "('a', 'x', 'a1', 'Two')",
    "INSERT INTO review(id, by, text) VALUES ('r', 'ed', 'Good')",
)


async def authenticate(token: str | None, connection: object) -> Identity | None:
    return USERS.get(token or "")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    data = tmp_path_factory.mktemp("console") / "data"
    with ServerThread(data, create_app(data, authenticate=authenticate), token="olga") as serving:
        yield serving


@dataclass
class Project:
    server: ServerThread
    open_window: Open
    id: str

    def sql(self, *statements: str) -> Any:
        """Run statements as Olga. Returns the rows of the last one."""
        response = self.server.http.post(f"/v1/projects/{self.id}/sql", json={"statements": statements})
        assert response.status_code == 200, response.text
        return response.json()["results"][-1]["rows"]

    def sign_in(self, user: str) -> Page:
        page = self.open_window(f"{self.server.url}/#/projects/{self.id}/data?table=book")
        page.get_by_label("Token").fill(user)
        page.keyboard.press("Enter")
        return page

    def open(self, user: str = "ed") -> Page:
        """The table of books, once the store is connected."""
        page = self.sign_in(user)
        expect(page.locator(".sync")).to_have_text("Online")
        page.locator("[data-path]").first.wait_for()
        return page

    def wait_for(self, version: int) -> None:
        deadline = time.monotonic() + TIMEOUT / 1000
        while self.server.http.get(f"/v1/projects/{self.id}").json()["version"] < version:
            assert time.monotonic() < deadline
            time.sleep(0.02)


@pytest.fixture
def library(server: ServerThread, open_window: Open) -> Project:
    """Three books, at version 2."""
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": LIBRARY}))
    project.sql(*ROWS)
    USERS["pat"] = Identity("pat", projects={project.id: {"role": CLERK}})
    return project


def test_rows_are_sorted_filtered_searched_and_linked(library: Project) -> None:  # N1
    page = library.open("rita")
    button(page, "Stock integer").click()
    expect(column(page, "stock")).to_have_text(["1", "7", "12"])
    add_filter(page, "stock", "<", "10")
    page.reload()
    expect(column(page, "title")).to_have_text(["呐喊", "Emma"])
    page.get_by_label("Search book").fill("em")
    expect(column(page, "title")).to_have_text(["Emma"])
    expect(page.locator(".count")).to_have_text("1 row")
    button(page, "2 rows").click()
    expect(column(page, "heading")).to_have_text(["One", "Two"])

    follow(cell(page, "book/a/author"), "Jane Austen →")
    expect(column(page, "name")).to_have_text(["Jane Austen"])
    button(page, "Remove filter").click()
    page.get_by_label("Search author").fill("迅")
    expect(column(page, "name")).to_have_text(["鲁迅"])
    button(page, "Open row").click()
    follow(page, "Book › Author →")
    expect(column(page, "title")).to_have_text(["呐喊"])


def test_a_cell_is_edited_validated_and_undone_with_the_keyboard(library: Project) -> None:  # N2, N6
    page = library.open()
    button(page, "Add row").focus()
    for key in ("Tab", "ArrowDown", *["ArrowRight"] * 4):
        page.keyboard.press(key)
    expect(editable_cell(page, "book/a/title")).to_be_focused()
    page.keyboard.type("\nDiscarded")
    page.keyboard.press("Escape")
    edit(page, "book/a/stock", "-1")
    expect(page.get_by_role("alert")).to_contain_text("at least 0")
    page.keyboard.press("Control+a")
    page.keyboard.type("9\n")
    expect(cell(page, "book/a/stock")).to_be_focused()
    library.wait_for(3)
    assert library.sql("SELECT title, stock FROM book WHERE id = 'a'") == [["Emma", 9]]
    for key, shown in (("Control+z", "7"), ("Control+Shift+z", "9"), ("Delete", "1")):
        page.keyboard.press(key)
        expect(cell(page, "book/a/stock")).to_have_text(shown)

    follow(page, "Author")
    editable_cell(page, "author/ja/alive").press("Space")
    library.wait_for(7)
    assert library.sql("SELECT id FROM author WHERE alive") == [["ja"]]


def test_rows_are_added_and_deleted(library: Project) -> None:  # N2
    page = library.open()
    button(page, "Add row").click()
    field(page, "Id").fill("d/1")
    page.keyboard.press("Enter")
    expect(field(page, "Title")).to_have_attribute("aria-invalid", "true")
    field(page, "Title").fill("Sanditon")
    field(page, "Tags").fill('["unfinished"]')
    submit(page)
    button(row(page, "book/d%2F1"), "0 rows").click()
    button(page.locator(".nested"), "Add row").click()
    field(page, "Heading").fill("Arrival")
    submit(page)
    expect(column(page, "heading")).to_have_text(["Arrival"])
    assert library.sql("SELECT title, tags FROM book WHERE id = 'd/1'") == [["Sanditon", '["unfinished"]']]

    page.get_by_label("Select all rows").first.check()
    button(page, "Delete 4 rows").click()
    expect(page.locator(".count")).to_have_text(["0 rows"])
    button(page, "Undo").click()
    expect(page.locator(".count").last).to_have_text("4 rows")


def test_a_new_row_gets_the_items_that_its_list_requires(server: ServerThread, open_window: Open) -> None:  # N2
    books = table("id", id=TEXT, parts={**table(heading=TEXT), "minItems": 1})
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": books}}))
    page = project.sign_in("ed")
    button(page, "Add row").click()
    field(page, "Parts").fill('[{"heading": "One"}]')
    submit(page)
    button(page, "1 row").click()
    expect(column(page, "heading")).to_have_text(["One"])


def test_a_shared_text_is_a_string(server: ServerThread, open_window: Open) -> None:  # N1, N2
    books = table("id", id=TEXT, body={**TEXT, "x-sql": {"sharedText": "plain"}})
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": books}}))
    project.sql("INSERT INTO book(id) VALUES ('a')")
    page = project.open()
    edit(page, "book/a/body", "Once")
    project.wait_for(3)
    assert project.sql("SELECT body FROM book") == [["Once"]]
    button(page, "Open row").click()
    expect(field(page, "Body")).to_have_value("Once")
    field(page, "Body").fill("Once more")
    submit(page)
    wait_for(lambda: project.sql("SELECT body FROM book") == [["Once more"]])
    follow(page, "Contract")
    expect(page.locator(".diagram b")).to_have_text(["book"])


def test_a_form_shows_conflicts_and_saves_only_its_changes(library: Project) -> None:  # N2, N3
    page = library.open()
    button(row(page, "book/a"), "Open row").click()
    field(page, "Title").fill("Discarded")
    button(page, "Cancel").click()
    expect(cell(page, "book/a/title")).to_have_text("Emma")

    button(row(page, "book/a"), "Open row").click()
    field(page, "Title").fill("Emma II")
    field(page, "Stock").fill("8")
    library.sql("UPDATE book SET stock = 3, author = 'lu' WHERE id = 'a'")
    expect(page.locator("dialog")).to_contain_text("olga changed this to “3”.")
    button(page, "Take theirs").click()
    field(page, "Tags").fill("[")
    button(page, "OK").click()
    expect(page.locator("dialog")).to_contain_text("Correct the marked values")
    field(page, "Tags").fill("")
    submit(page)
    library.wait_for(4)
    assert library.sql("SELECT title, stock, author FROM book WHERE id = 'a'") == [["Emma II", 3, "lu"]]


def test_a_form_edits_nested_lists_unless_they_are_long(library: Project) -> None:  # N1, N2
    library.sql(
        "WITH RECURSIVE n(i) AS (SELECT 1000 UNION ALL SELECT i + 1 FROM n LIMIT 1001) "
        """INSERT INTO "book.parts"("_parent.id", _id, _order) SELECT 'c', i, 'd' || i FROM n"""
    )
    page = library.open()
    button(row(page, "book/a"), "Open row").click()
    button(page, "Remove Item 1").click()
    field(page, "Title").fill("Emma II")
    page.keyboard.press("Enter")
    expect(button(row(page, "book/a"), "1 row")).to_be_visible()
    expect(cell(page, "book/a/title")).to_have_text("Emma II")

    button(row(page, "book/c"), "Open row").click()
    expect(field(page, "Title")).to_have_value("Persuasion")
    expect(button(page, "Parts")).to_have_count(0)
    library.sql("DELETE FROM book WHERE id = 'c'")
    expect(page.locator("dialog")).to_contain_text("This row was deleted")


def test_changes_of_other_users_appear(library: Project) -> None:  # N3
    page = library.open("rita")
    library.sql("INSERT INTO book(id, title) VALUES ('d', 'Sanditon')", "DELETE FROM book WHERE id < 'c'")
    expect(column(page, "title")).to_have_text(["Persuasion", "Sanditon"])
    follow(page, "Changefeed")
    with library.server.open(library.id, "ed"):
        expect(page.locator(".avatars").get_by_title("ed")).to_be_visible()
    library.sql("UPDATE book SET stock = 5 WHERE id = 'c'")
    expect(page.locator("article").first.locator("td")).to_have_text(["Stock", "12", "5"])


def test_versions_are_compared_and_rows_restored(library: Project) -> None:  # N5
    library.sql("UPDATE book SET stock = 4 WHERE id = 'b'")
    library.sql("DELETE FROM book WHERE id = 'a'")
    page = library.open()
    follow(page, "History")
    page.get_by_label("Changes since version").fill("2")
    button(page, "Compare").click()
    expect(page.get_by_label("book / b").locator("td")).to_have_text(["Stock", "1", "4", "olga · v3"])
    button(page.get_by_label("book / a"), "Restore row to v2").click()
    library.wait_for(5)
    assert library.sql('SELECT _id, heading FROM "book.parts" ORDER BY _order') == [["y", "One"], ["x", "Two"]]

    follow(page, "Browse")
    expect(page.get_by_text("You are viewing version 4")).to_be_visible()
    follow(page, "Book")
    expect(column(page, "title")).to_have_text(["呐喊", "Persuasion"])
    expect(page.locator("[aria-readonly=false]")).to_have_count(0)
    button(row(page, "book/b"), "Open row").click()
    expect(page.locator("dialog dd")).to_have_text(["b", "呐喊", "4", "鲁迅", "NULL"])
    button(page.locator("dialog"), "Close").click()
    button(page, "Back to the current version").click()
    button(row(page, "book/b"), "Open row").click()
    button(page, "History").click()
    button(page, "Restore row to v2").click()
    library.wait_for(6)
    assert library.sql("SELECT stock FROM book ORDER BY id") == [[7], [None], [12]]


@pytest.mark.parametrize(
    ("user", "editable", "actions"),
    [
        ("olga", 5, {"Add row", "Merge", "Roll back", "Fork", "Edit", "Delete", "New project"}),
        ("ed", 5, {"Add row", "Merge", "Roll back", "Fork", "New project"}),
        ("pat", 1, set()),
        ("rita", 0, set()),
    ],
    ids=["owner", "editor", "partial editor", "reader"],
)
def test_each_role_is_offered_what_it_may_do(
    library: Project, user: str, editable: int, actions: set[str]
) -> None:  # N4
    page = library.open(user)
    expect(button(page, user)).to_be_visible()
    expect(row(page, "book/a").locator("[aria-readonly=false]")).to_have_count(editable)
    offered = set(page.get_by_role("button").all_inner_texts())
    for link, heading in (("History", "Version 2"), ("Settings", "Export"), ("Projects", "Projects")):
        follow(page, link)
        page.get_by_role("heading", name=heading).wait_for()
        expect(page.locator(".loading")).to_have_count(0)
        offered |= set(page.get_by_role("button").all_inner_texts())
    assert offered & {"Add row", "Merge", "Roll back", "Fork", "Edit", "Delete", "New project"} == actions


def test_a_partial_editor_edits_only_granted_properties_and_own_rows(library: Project) -> None:  # N4
    page = library.open("pat")
    edit(page, "book/a/stock", "6")
    follow(page, "Review")
    expect(cell(page, "review/r/text")).to_have_attribute("aria-readonly", "true")
    button(page, "Add row").click()
    field(page, "Id").fill("s")
    submit(page)
    edit(page, "review/s/text", "Mine")
    library.wait_for(5)
    run_sql(page, "DELETE FROM review")
    expect(page.get_by_role("alert")).to_be_visible()
    assert library.sql("SELECT by, text FROM review ORDER BY id") == [["ed", "Good"], ["pat", "Mine"]]

    button(page, "pat").click()
    button(page, "Sign out").click()
    expect(page.get_by_text("This server requires a token")).to_be_visible()
    assert "pat" not in page.evaluate("Object.values({ ...sessionStorage, ...localStorage })")


def test_unusual_keys_and_values_are_kept_apart(server: ServerThread, open_window: Open) -> None:  # N1, N2
    books = table("id", id={"type": ["integer", "string"]}, count={"type": "integer"}, text=TEXT)
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": books}}))
    project.sql("INSERT INTO book(id, count, text) VALUES (1, 1, '<b>'), ('1', 2, '50%'), ('x', 3, '500')")
    page = project.open()
    expect(column(page, "text")).to_have_text(["<b>", "50%", "500"])
    expect(column(page, "text").nth(1)).to_have_attribute("aria-readonly", "true")
    edit(page, "book/x/count", str(2**63 - 1))
    project.wait_for(3)
    assert project.sql(f"SELECT id FROM book WHERE count = {2**63 - 1}") == [["x"]]
    page.get_by_label("Search book").fill("0%")
    expect(column(page, "text")).to_have_text(["50%"])


def test_a_key_is_changed_with_its_lists_and_references(library: Project) -> None:
    page = library.open()
    edit(page, "book/a/id", "b")
    expect(page.get_by_role("alert")).to_be_visible()
    page.keyboard.press("Escape")
    edit(page, "book/a/id", "z")
    expect(column(page, "id")).to_have_text(["b", "c", "z"])
    expect(cell(page, "book/b/id")).to_be_focused()
    follow(page, "Author")
    edit(page, "author/ja/id", "austen")
    library.wait_for(4)
    assert library.sql("SELECT id FROM book WHERE author = 'austen' ORDER BY id") == [["c"], ["z"]]
    assert library.sql('SELECT "_parent.id" FROM "book.parts"') == [["z"], ["z"]]


def test_a_reference_is_validated_against_rows_that_are_not_shown(library: Project) -> None:  # N1, N2
    page = library.open()
    edit(page, "book/a/author", "missing")
    expect(page.get_by_role("alert")).to_contain_text("does not exist")
    page.keyboard.press("Escape")
    button(row(page, "book/a"), "Open row").click()
    field(page, "Author").fill("迅")
    page.get_by_role("option", name="鲁迅").click()
    submit(page)
    library.wait_for(3)
    assert library.sql("SELECT author FROM book WHERE id = 'a'") == [["lu"]]


def test_binary_values_are_uploaded_and_downloaded(server: ServerThread, open_window: Open) -> None:
    books = table("id", id=TEXT, cover={**TEXT, "contentEncoding": "base64"})
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": books}}))
    project.sql("INSERT INTO book(id, cover) VALUES ('a', zeroblob(100000))")
    page = project.open()
    picture = b"\x89PNG" + bytes(range(256))

    def upload(chooser: Locator) -> None:
        with page.expect_file_chooser() as choosing:
            chooser.click()
        choosing.value.set_files({"name": "cover.png", "mimeType": "image/png", "buffer": picture})

    expect(cell(page, "book/a/cover")).to_have_text("98 KB")
    upload(button(page, "Upload Cover"))
    expect(cell(page, "book/a/cover")).to_have_text("260 B")
    with page.expect_download() as downloading:
        cell(page, "book/a/cover").press("Enter")
    assert downloading.value.suggested_filename == "book-a-cover.png"
    assert Path(downloading.value.path()).read_bytes() == picture
    button(page, "Undo").click()
    expect(cell(page, "book/a/cover")).to_have_text("98 KB")

    for opener in (button(page, "Open row"), button(page, "Add row")):
        opener.click()
        upload(button(page, "Choose file"))
        expect(field(page, "Cover")).to_contain_text("260 bytes")
        submit(page)
    expect(column(page, "cover")).to_have_text(["260 B", "260 B"])


def test_history_from_before_a_rename_is_browsed_and_restored(server: ServerThread, open_window: Open) -> None:  # N5
    def push(**tables: Any) -> None:
        assert server.http.put("/v1/contracts/novel", json={"type": "object", "properties": tables}).status_code == 201

    push(novel=table("id", id=TEXT, name=TEXT, parts=table(heading=TEXT)))
    created = server.http.post("/v1/projects", json={"name": "Renamed", "contract": "novel"})
    project = Project(server, open_window, created.json()["id"])
    project.sql(
        "INSERT INTO novel VALUES ('a', 'Emma')", """INSERT INTO "novel.parts" VALUES ('a', 'x', 'a0', 'One')"""
    )
    project.sql("UPDATE novel SET name = 'Emma II'", 'DELETE FROM "novel.parts"')
    books = table("id", id=TEXT, title={**TEXT, "x-sql": {"renamedFrom": "name"}}, parts=table(heading=TEXT))
    push(book={**books, "x-sql": {"renamedFrom": "novel"}})
    page = project.open()
    button(page, "Open row").click()
    button(page, "History").click()
    expect(page.locator("dialog ins")).to_have_text(["Emma II", "Emma"])

    page.goto(f"{server.url}/#/projects/{project.id}/history?version=3")
    button(page.get_by_label("novel / a"), "Restore row to v2").click()
    project.wait_for(5)
    assert project.sql('SELECT title, heading FROM book, "book.parts"') == [["Emma", "One"]]
    follow(page, "Browse", "Novel")
    expect(column(page, "name")).to_have_text(["Emma II"])
    button(page, "Back to the current version").click()
    expect(column(page, "title")).to_have_text(["Emma"])


def titled(title: str, chinese: str, **schema: Any) -> dict[str, Any]:
    return {**schema, "title": title, "x-i18n": {"zh": {"title": chinese}}}


@pytest.fixture
def shelf(server: ServerThread, open_window: Open) -> Project:
    """Sixty books by three authors at version 2, with a contract that has titles."""
    states = [titled("On loan", "借出", const="out"), titled("In stock", "在库", const="in")]
    width = titled("Width", "宽度", type="number", default=14, **{"x-unit": "cm"})
    books = table(
        "id",
        id=TEXT,
        title=TEXT,
        author=AUTHOR,
        state=titled("Status", "状态", type="string", oneOf=states, default="in"),
        cover=titled("Cover", "封面", type="object", properties={"width": width}),
        note={**TEXT, "x-sql": {"sharedText": "plain"}},
        parts=table(heading=TEXT),
    )
    books["items"] = titled("Book", "图书", **books["items"])
    tables = {"book": titled("Books", "藏书", **books), "author": table("id", id=TEXT, name=TEXT)}
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": tables}))
    project.sql(
        "INSERT INTO author VALUES ('0', 'Jane Austen'), ('1', '鲁迅'), ('2', NULL)",
        "WITH RECURSIVE n(i) AS (SELECT 12 UNION ALL SELECT i + 1 FROM n LIMIT 60) "
        "INSERT INTO book(id, title, author) SELECT 'b' || i, 'Volume ' || i, '' || (i % 3) FROM n",
        """INSERT INTO "book.parts" VALUES ('b14', 'x', 'a0', 'One')""",
    )
    return project


def test_tables_show_titles_choices_and_the_names_of_referenced_rows(shelf: Project) -> None:  # N15
    page = shelf.open()
    expect(column(page, "author").nth(1)).to_have_text("鲁迅 →")
    expect(cell(page, "book/b14/author")).to_have_text("2 →")
    expect(page.get_by_role("columnheader", name="Cover › Width cm")).to_have_attribute("title", "cover.width")
    with page.expect_request(lambda request: "AS wanted" in (request.post_data or "")) as asked:
        shelf.sql("UPDATE author SET name = 'Tagore' WHERE id = '2'")
    assert [sorted(each["params"]) for each in (asked.value.post_data_json or {})["statements"]] == [["0", "1", "2"]]
    expect(cell(page, "book/b14/author")).to_have_text("Tagore →")

    editable_cell(page, "book/b13/state").press("Enter")
    page.locator(".cell-editor select").select_option(label="On loan")
    page.keyboard.press("Enter")
    shelf.wait_for(4)
    button(page, "Filter").click()
    page.get_by_label("Property").select_option(label="Status")
    page.get_by_label("Value").select_option(label="On loan")
    submit(page)
    button(page, "中文").click()
    expect(column(page, "state")).to_have_text(["借出"])
    expect(page.locator(".tables a").first).to_have_text("藏书")


def test_the_history_says_what_each_commit_changed(shelf: Project) -> None:  # N16
    shelf.sql("""UPDATE book SET "cover.width" = 20 WHERE id = 'b12'""")
    shelf.sql("UPDATE book SET author = '1' WHERE id = 'b12'")
    shelf.sql("UPDATE book SET state = 'out' WHERE id < 'b15'")
    shelf.sql("DELETE FROM book WHERE id = 'b14'")
    page = shelf.open("rita")
    follow(page, "History")
    expect(page.locator(".summary > span")).to_have_text(
        [
            "Deleted Book Volume 14",
            "3 × Book: Status",
            "Book Volume 12: Author Jane Austen → 鲁迅",
            "Book Volume 12: Cover › Width 14 → 20 cm",
            "Added 3 × Author",
            "Added 60 × Book",
            "Created the project",
        ]
    )


def test_typing_into_a_shared_text_is_a_change_of_its_property(shelf: Project) -> None:  # N16
    text = Text()
    document: Doc[Text] = Doc({"text": text})
    text += "Signed"
    update = ["i", "book.note._updates", ["b13", "u"], {"data": {"$b": b64encode(document.get_update()).decode()}}]
    assert shelf.server.http.post(f"/v1/projects/{shelf.id}/mutations", json={"changes": [update]}).status_code == 200
    shelf.wait_for(4)  # the server writes the text into its column
    page = shelf.open("rita")
    page.goto(f"{shelf.server.url}/#/projects/{shelf.id}/history?version=3")
    summaries = page.locator(".summary > span:first-child")
    expect(summaries.nth(0)).to_have_text("Book Volume 13: Note NULL → Signed")
    expect(summaries.nth(1)).to_have_text("Book Volume 13: Note")
    expect(page.locator(".change header")).to_contain_text(["Book Volume 13: Note"])


def test_the_sql_editor_completes_names(shelf: Project) -> None:  # N6
    page = shelf.open("rita")
    follow(page, "SQL")
    editor = page.get_by_role("textbox", name="SQL")
    editor.fill("")
    for typed, option in (
        ("SELECT cover.wi", "cover.width"),
        (" FROM book_f", "book_full"),
        (" b WHERE b.stat", "state"),
    ):
        page.keyboard.type(typed)
        page.get_by_role("option", name=option).first.click()
    page.keyboard.type(" = 'in' LIMIT 1")
    page.keyboard.press("Control+Enter")
    expect(editor).to_have_text("""SELECT "cover.width" FROM book_full b WHERE b."state" = 'in' LIMIT 1""")
    expect(page.locator(".result td")).to_have_text(["14"])
    page.keyboard.press("Tab")
    expect(button(page, "Run")).to_be_focused()


PAGES = {
    "data?table=book": "[data-path]",
    "history": "ins",
    "contract": ".diagram .card:has-text('→ author')",
    "sql": ".cm-content",
    "feed": "article",
    "settings": "dl",
}
OVERFLOWS = "[...document.querySelectorAll('html, main')].some((box) => box.scrollWidth > box.clientWidth)"


@pytest.mark.parametrize(
    ("switches", "width", "title", "error"),
    [
        (("Dark theme", "中文"), 390, "数据", "不能小于 0"),
        pytest.param((), 1100, "Data", "at least 0", marks=pytest.mark.long),
    ],
    ids=["dark Chinese phone", "light English desktop"],
)
def test_pages_are_accessible_and_fit(
    library: Project, switches: tuple[str, ...], width: int, title: str, error: str
) -> None:  # N6
    page = library.open("olga")
    page.set_viewport_size({"width": width, "height": 760})
    for name in switches:
        button(page, name).click()
    expect(page.locator("aside a").first).to_have_text(title)
    page.locator("tbody .control button").first.click()
    field(page, "Stock").fill("-1")
    expect(page.locator("dialog").get_by_role("alert")).to_contain_text(error)
    violations = serious_violations(page, "form")
    page.locator("dialog > header button").click()
    routes = {f"projects/{library.id}/{name}": content for name, content in PAGES.items()}
    for route, content in {
        **routes,
        "": ".projects",
        "server": ".badge",
        "workspaces/default/settings": ".usage",
    }.items():
        page.goto(f"{library.server.url}/#/{route}")
        page.locator(content).first.wait_for()
        violations += serious_violations(page, route)
        assert not page.evaluate(OVERFLOWS), route
    assert violations == []


def test_the_routes_of_the_console_respect_access(library: Project) -> None:
    http = library.server.http
    path = f"/v1/projects/{library.id}"
    olga = http.get("/v1/me").json()
    anonymous = httpx.get(f"{library.server.url}/v1/me").json()
    assert (olga["user"], olga["admin"], olga["can_create"]) == ("olga", True, True)
    assert (anonymous["user"], anonymous["admin"], anonymous["can_create"]) == (None, False, False)
    references = [{"columns": ["author"], "table": "author", "target": ["id"]}]
    book = {"name": "book", "key": ["id"], "fulltext": ["title"], "references": references}
    assert book in http.get(f"{path}/tables").json()["tables"]
    published = http.get(f"{path}/snapshot").json()
    assert published["hash"] in [snapshot["hash"] for snapshot in http.get(f"{path}/snapshots").json()["snapshots"]]
    earlier = http.get(f"{path}/contract", params={"version": 1}).json()
    assert earlier["hash"] == http.get(f"{path}/tables", params={"version": 1}).json()["contract"]
    assert http.get(f"{path}/contract", params={"version": 3}).json()["error"]["code"] == "version_gone"
    assert {httpx.get(f"{library.server.url}{path}/{name}").status_code for name in ("tables", "snapshots")} == {401}


@pytest.mark.long
def test_a_million_rows_are_browsed_and_edited_without_loading_them(
    server: ServerThread, open_window: Open
) -> None:  # N1
    books = table("id", id={"type": "integer"}, title=TITLE, stock=STOCK)
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": books}}))
    for start in range(0, 1_000_000, 10_000):
        project.sql(
            f"WITH RECURSIVE n(i) AS (SELECT {start + 1} UNION ALL SELECT i + 1 FROM n LIMIT 10000) "
            "INSERT INTO book(id, title, stock) SELECT i, 'The collected works, volume v' || i, i % 1000 FROM n"
        )
    page = project.sign_in("ed")
    expect(page.locator(".count")).to_have_text("1,000,000 rows")
    button(page, "Last page").click()
    expect(column(page, "id").last).to_have_text("1000000")
    button(page, "Stock integer").click()
    expect(column(page, "id").first).to_have_text("1000")
    add_filter(page, "stock", "=", "321")
    expect(page.locator(".count")).to_have_text("1,000 rows")
    page.get_by_label("Search book").fill("v654321")
    expect(column(page, "id")).to_have_text(["654321"], timeout=5 * TIMEOUT)  # the first search builds the index
    project.sql("UPDATE book SET title = 'Reprint of v654321' WHERE id = 654321")
    expect(column(page, "title")).to_have_text(["Reprint of v654321"])

    edit(page, "book/654321/stock", "-1")
    expect(page.get_by_role("alert")).to_contain_text("at least 0")
    page.keyboard.press("Escape")
    edit(page, "book/654321/stock", "5")
    expect(page.locator(".count")).to_have_text("0 rows")
    assert project.sql("SELECT stock FROM book WHERE id = 654321") == [[5]]
    button(page, "Undo").click()
    page.get_by_label("Select row").check()
    button(page, "Delete 1 row").click()
    button(page, "Add row").click()
    field(page, "Title").fill("Index of v654321")
    field(page, "Stock").fill("321")
    submit(page)
    expect(column(page, "id")).to_have_text(["1000001"])
    button(page, "Undo").click()
    button(page, "Undo").click()
    expect(column(page, "id")).to_have_text(["654321"])
    assert project.sql("SELECT count(*) FROM book") == [[1_000_000]]
    received = "performance.getEntriesByType('resource').filter(({ name }) => name.includes('/v1/'))"
    assert page.evaluate(f"{received}.reduce((sum, entry) => sum + entry.decodedBodySize, 0)") < 1_000_000


def test_rows_of_a_generated_contract_are_added_and_edited(server: ServerThread, open_window: Open) -> None:
    number = {"type": "number"}
    pivot = {"type": "object", "required": ["x"], "properties": {"x": number}}
    book = table(
        "id",
        "pivot",
        id={**TEXT, "format": "uuid"},
        size={"anyOf": [number, {"type": "null"}], "default": 5},
        pivot={"anyOf": [pivot, {"type": "null"}]},
        seen={"type": ["boolean", "null"]},
    )
    project = Project(server, open_window, server.project(contract={"type": "object", "properties": {"book": book}}))
    project.sql("""INSERT INTO book(id, "pivot.x") VALUES ('a', 1)""")
    page = project.open()
    expect(cell(page, "book/a/seen").get_by_role("checkbox")).to_be_checked(indeterminate=True)
    edit(page, "book/a/pivot.x", "")
    expect(cell(page, "book/a/pivot.x")).to_have_text("NULL")
    button(page, "Add row").click()
    expect(field(page, "Size")).to_have_value("5")
    field(page, "Size").fill("")
    submit(page)
    project.wait_for(4)
    ((key, size),) = project.sql("SELECT id, size FROM book WHERE id != 'a'")
    assert (str(uuid.UUID(key)), uuid.UUID(key).version, size) == (key, 4, None)
