"""PROJ's database through the console: import by drag and drop, live edits by two users, export."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import pyproj
import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.import_export import content
from tests.support.server_process import RunningServer
from tests.support.web_console import button, follow, submit

PROJ = Path(pyproj.datadir.get_data_dir()) / "proj.db"
NAME = "metre, as two people know it"
EXPORTS = {
    "db": "Plain SQLite file",
    "sql": "SQL text",
    "json": "JSON tree",
    "csv": "CSV",
    "ndjson": "History (NDJSON)",
}
OPEN = """async (engine) => {
  const client = await import('/client/sharelite.js');
  window.store = await client.openStore({ project: 'name:proj', engine });
}"""
READ = "path => window.store.get(path)"
WROTE = "([path, value]) => window.store.set(path, value)"
SHOWS = "async ([path, value]) => (await window.store.get(path)) === value"
DROP = """async ([name, bytes]) => {
  const data = new DataTransfer();
  data.items.add(new File([new Uint8Array(bytes)], name));
  for (const type of ['dragenter', 'dragover', 'drop'])
    window.dispatchEvent(new DragEvent(type, { dataTransfer: data, bubbles: true, cancelable: true }));
}"""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    with RunningServer(tmp_path_factory.mktemp("carrying") / "data") as running:
        yield running


def drop(page: Page, name: str, content: bytes) -> None:
    button(page, "Import a file").wait_for()
    page.evaluate(DROP, [name, list(content)])


def test_proj_db_is_imported_edited_in_two_windows_and_exported(
    server: RunningServer, open_window: Open, tmp_path: Path
) -> None:  # J9
    expect.set_options(timeout=TIMEOUT)
    ada = open_window(server.url)
    bob = open_window(server.url)
    ada.locator("[type=file]").set_input_files(PROJ)
    expect(ada.locator(".import [role=status]")).to_contain_text("37 tables · 74,568 rows")
    expect(ada.locator(".import summary")).to_contain_text("not imported exactly")
    for window in (ada, bob):
        expect(window.locator(".projects a")).to_have_text("proj")
        window.evaluate(OPEN, "sqlite-wasm" if window is ada else "sqljs")

    ada.evaluate(WROTE, ["unit_of_measure/EPSG,9001/name", NAME])
    bob.wait_for_function(SHOWS, arg=["unit_of_measure/EPSG,9001/name", NAME])
    scope = bob.evaluate(READ, "usage/20/scope_code")
    other = next(code for code in (1024, 1025) if code != scope)
    bob.evaluate(WROTE, ["usage/20/scope_code", other])
    ada.wait_for_function(SHOWS, arg=["usage/20/scope_code", other])

    follow(ada, "proj", "Settings")
    with ada.expect_download() as downloading:
        button(ada, "Plain SQLite file").click()
    assert downloading.value.suggested_filename == "proj-3.db"
    downloading.value.save_as(tmp_path / "out.db")
    original = content(PROJ)
    edited = content(tmp_path / "out.db")
    changed = {name for name in original if original[name] != edited[name]}
    assert changed == {"unit_of_measure", "usage"} and original.keys() == edited.keys()
    assert [len(set(original[name]) ^ set(edited[name])) for name in sorted(changed)] == [2, 2]


def test_a_dropped_database_is_imported_and_other_files_are_rejected(
    server: RunningServer, open_window: Open, tmp_path: Path
) -> None:
    expect.set_options(timeout=TIMEOUT)
    page = open_window(server.url)
    drop(page, "sample.sqlite", database_bytes(tmp_path / "sample.db", SAMPLE))
    expect(page.locator(".projects a", has_text="sample")).to_be_visible()
    expect(page.locator(".import li", has_text="trigger loud")).to_have_count(1)
    page.locator(".import button").click()
    drop(page, "notes.txt", b"no database")
    expect(page.locator(".import [role=alert]")).to_contain_text("This is not a SQLite file")


def test_a_spreadsheet_is_imported_and_exported(server: RunningServer, open_window: Open, tmp_path: Path) -> None:
    expect.set_options(timeout=TIMEOUT)
    page = open_window(server.url)
    drop(page, "sheet.db", database_bytes(tmp_path / "sheet.db", "CREATE TABLE t(id INTEGER PRIMARY KEY, a TEXT)"))
    follow(page, "sheet")
    (tmp_path / "in.csv").write_bytes("a\r\n=北京\r\n".encode("gbk"))
    button(page, "Import CSV").click()
    page.locator("dialog [type=file]").set_input_files(tmp_path / "in.csv")
    expect(page.locator("dialog [name=encoding]")).to_have_value("cp1252")
    page.locator("dialog [name=encoding]").select_option("gbk")
    expect(page.get_by_label("Preview")).to_have_value("a\n=北京")
    submit(page)
    expect(page.get_by_role("grid")).to_contain_text("=北京")
    follow(page, "Settings")
    with page.expect_download() as downloading:
        button(page, "CSV for Excel").click()
    assert downloading.value.path().read_bytes() == "\ufeffid,a\r\n1,'=北京\r\n".encode()


def test_each_form_of_an_export_is_downloaded(server: RunningServer, open_window: Open, tmp_path: Path) -> None:
    expect.set_options(timeout=TIMEOUT)
    page = open_window(server.url)
    drop(
        page,
        "forms.db",
        database_bytes(tmp_path / "forms.db", "CREATE TABLE t(a INTEGER PRIMARY KEY); INSERT INTO t VALUES(7)"),
    )
    follow(page, "forms", "Settings")
    found: dict[str, Any] = {}
    for form, label in EXPORTS.items():
        with page.expect_download() as downloading:
            button(page, label).click()
        assert downloading.value.suggested_filename == f"forms-1.{form}"
        downloading.value.save_as(tmp_path / form)
        found[form] = (tmp_path / form).read_bytes()
    assert found["csv"] == b"a\r\n7\r\n" and b"INSERT INTO" in found["sql"]
    back = sqlite3.connect(tmp_path / "db")
    assert back.execute("SELECT a FROM t").fetchall() == [(7,)]
    back.close()
    assert apsw.Connection(str(tmp_path / "db")).pragma("integrity_check") == "ok"
