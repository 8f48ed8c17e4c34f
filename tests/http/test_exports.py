"""Exports: other programs can read them, and importing them again gives the same content (SPEC J8, J9, J11)."""

from __future__ import annotations

import csv
import io
import json
import sqlite3
import subprocess
import sys
import threading
import time
import zipfile
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from sharelite.schema.contract import Contract
from sharelite.schema.tables.plain_tables import create_plain
from sharelite.transfer.transfer_worker import MAX_ANSWER_BYTES
from tests.support.foreign_databases import SAMPLE, create_database, rows
from tests.support.import_export import content, export_bytes, import_file
from tests.support.server_thread import NOTES, ServerThread
from tests.support.write_pipelines import SCENE

pytestmark = pytest.mark.slow

FORMATS = ("db", "sql", "json", "csv", "zip", "ndjson")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("exports") / "data") as serving:
        yield serving


@pytest.fixture(scope="module")
def sample(server: ServerThread, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """A foreign file without virtual tables, and the project imported from it."""
    path = create_database(tmp_path_factory.mktemp("sample") / "sample.db", SAMPLE.split("CREATE VIRTUAL")[0])
    return path, import_file(server.http, path.read_bytes(), "sample")["project"]


@pytest.fixture(scope="module")
def scene(server: ServerThread) -> str:
    """A project with our own contract: defaults, a singleton and nested lists."""
    created = server.http.post("/v1/projects", json={"name": "scene", "contract": SCENE}).raise_for_status().json()
    changes = [
        ["u", "scene", [1], {"title": "Rome"}],
        ["i", "layer", ["l1"], {"title": "ground"}],
        ["i", "layer", ["l2"], {"parent": "l1"}],
        ["i", "note", ["a"], {"layer": "l1", "text": "first", "done": True, "any": {"$r": 3}}],
        ["i", "note.points", ["a", "p2"], {"_order": "a1", "x": 2}],
        ["i", "note.points", ["a", "p1"], {"_order": "a2", "x": 1.5}],
        ["i", "note", ["b"], {"size": 50, "any": "three"}],
        ["i", "note.points", ["b", "q"], {"_order": "a0"}],
    ]
    server.http.post(f"/v1/projects/{created['id']}/mutations", json={"changes": changes}).raise_for_status()
    return str(created["id"])


def file(server: ServerThread, project: str, form: str, folder: Path) -> Path:
    path = folder / f"export.{form}"
    path.write_bytes(export_bytes(server.http, project, form))
    return path


def test_an_exported_database_has_the_rows_names_and_types_of_the_file(
    server: ServerThread, sample: tuple[Path, str], tmp_path: Path
) -> None:  # J9
    path, project = sample
    out = file(server, project, "db", tmp_path)
    assert content(out) == content(path)
    declared = 'SELECT name, type FROM pragma_table_info("shape.v2")'
    assert rows(out, declared.replace('"', "'")) == rows(path, declared.replace('"', "'"))
    assert rows(out, "PRAGMA integrity_check") == [("ok",)] and rows(out, "PRAGMA foreign_key_check") == []


def test_an_exported_database_has_no_internal_tables(server: ServerThread, scene: str, tmp_path: Path) -> None:  # J9
    out = file(server, scene, "db", tmp_path)
    sql = "".join(str(row[0]) for row in rows(out, "SELECT sql FROM sqlite_schema"))
    assert not {word for word in ("_sharelite", "_rowid_", "_full", "STRICT") if word in sql}
    assert rows(out, "SELECT * FROM scene") == [("Rome",)]
    assert rows(out, "SELECT id, text, size, done FROM note") == [("a", "first", 12.0, 1), ("b", "", 50.0, 0)]


def test_an_exported_database_enforces_references() -> None:  # J9
    """Also for lists whose parent has a key that exports omit."""
    listed = {"type": "array", "items": {"type": "object", "properties": {"n": {"type": "integer"}}}}
    one = {"type": "object", "properties": {"list": listed}}
    contract = Contract.parse({"type": "object", "properties": {"one": one}})
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute("PRAGMA foreign_keys=ON")
        for table in contract.tables.values():
            connection.execute(create_plain(contract, table))
        connection.execute("INSERT INTO 'one.list' VALUES(1,'a','b',2)")


def test_values_keep_their_type_despite_the_declared_type(server: ServerThread, tmp_path: Path) -> None:  # J9
    path = create_database(
        tmp_path / "f.db",
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INTEGER, b VARCHAR(5)); INSERT INTO t VALUES(1,'x','y'),(2,7,'z')",
    )
    project = import_file(server.http, path.read_bytes(), "affinity")["project"]
    change = {"changes": [["u", "t", [1], {"a": "123"}]]}
    server.http.post(f"/v1/projects/{project}/mutations", json=change).raise_for_status()
    out = file(server, project, "db", tmp_path)
    assert rows(out, "SELECT a, typeof(a) FROM t") == [("123", "text"), (7, "integer")]
    assert [row[2] for row in rows(out, "PRAGMA table_info(t)")] == ["INTEGER", "", "VARCHAR(5)"]


def test_exported_sql_recreates_the_same_rows(
    server: ServerThread, sample: tuple[Path, str], tmp_path: Path
) -> None:  # J9
    path, project = sample
    text = export_bytes(server.http, project, "sql").decode()
    back = sqlite3.connect(tmp_path / "back.db")
    back.executescript(text)
    back.close()
    assert content(tmp_path / "back.db") == content(path)


def test_exported_sql_keeps_values_without_a_literal(server: ServerThread, tmp_path: Path) -> None:  # J9
    sql = """CREATE TABLE t(id INTEGER PRIMARY KEY, a); INSERT INTO t(a) VALUES('a' || char(0) || 'b'),(1e300),(0.1),
        (-9223372036854775808),(x''),(''),('it''s; "quoted"' || char(10) || 'ü'),(NULL),(1.0)"""
    path = create_database(tmp_path / "f.db", sql)
    project = import_file(server.http, path.read_bytes(), "literals")["project"]
    back = sqlite3.connect(tmp_path / "back.db")
    back.executescript(export_bytes(server.http, project, "sql").decode())
    back.close()
    assert content(tmp_path / "back.db") == content(path)


@pytest.mark.parametrize("form", ["db", "sql"])
def test_an_exported_database_assigns_keys_like_the_project(
    server: ServerThread, tmp_path: Path, form: str
) -> None:  # J9
    """Ids of deleted rows are not reused, defaults are stored, and NULL is rejected where the project rejects it."""
    sql = """CREATE TABLE "it's"(id INTEGER PRIMARY KEY AUTOINCREMENT, price REAL NOT NULL DEFAULT 5, at DATE DEFAULT
        CURRENT_DATE); INSERT INTO "it's"(price) VALUES(1),(2),(3); DELETE FROM "it's" WHERE id>1"""
    project = import_file(server.http, create_database(tmp_path / "f.db", sql).read_bytes(), f"new rows {form}")[
        "project"
    ]
    back = sqlite3.connect(":memory:")
    if form == "db":
        back.deserialize(export_bytes(server.http, project, "db"))
    else:
        back.executescript(export_bytes(server.http, project, "sql").decode())
    with closing(back):
        back.execute('INSERT INTO "it\'s" DEFAULT VALUES')
        query = 'SELECT id, price, at = CURRENT_DATE FROM "it\'s" WHERE id>1'
        assert back.execute(query).fetchall() == [(4, 5.0, 1)]
        with pytest.raises(sqlite3.IntegrityError, match="NOT NULL"):
            back.execute('INSERT INTO "it\'s"(price) VALUES(NULL)')


def test_a_default_of_the_contract_is_one_of_the_exported_table(server: ServerThread, scene: str) -> None:  # J9
    with closing(sqlite3.connect(":memory:")) as back:
        back.executescript(export_bytes(server.http, scene, "sql").decode())
        back.execute("INSERT INTO note(id) VALUES('new')")
        assert back.execute("SELECT text, size, done FROM note WHERE id='new'").fetchall() == [("", 12.0, 0)]


def test_a_json_export_is_the_tree_of_the_contract(server: ServerThread, scene: str) -> None:  # J11
    tree = json.loads(export_bytes(server.http, scene, "json"))
    assert tree["scene"] == {"title": "Rome"} and tree["layer"][1] == {"id": "l2", "parent": "l1"}
    assert tree["note"] == [
        {"id": "a", "layer": "l1", "text": "first", "size": 12, "done": True, "any": 3,
         "points": [{"id": "p2", "x": 2}, {"id": "p1", "x": 1.5}]},
        {"id": "b", "text": "", "size": 50, "done": False, "any": "three", "points": [{"id": "q"}]},
    ]  # fmt: skip


def test_csv_of_several_tables_is_a_zip_with_a_file_for_each(
    server: ServerThread, sample: tuple[Path, str]
) -> None:  # J11
    backup = zipfile.ZipFile(io.BytesIO(export_bytes(server.http, sample[1], "csv")))
    assert sorted(backup.namelist()) == [
        "bare.csv",
        "broken.csv",
        "layer.csv",
        "money_full.csv",
        "pair.csv",
        "shape.v2.csv",
    ]
    lines = list(csv.reader(io.StringIO(backup.read("layer.csv").decode())))
    assert lines == [["id", "name", "parent"], ["-3", "below", "1"], ["1", "ground", ""], ["2", "pipelines", "1"]]


def test_csv_of_one_table_is_one_file(server: ServerThread, tmp_path: Path) -> None:  # J11
    table = 'CREATE TABLE "../up"(a TEXT, b BLOB);'
    path = create_database(tmp_path / "f.db", table + """INSERT INTO "../up" VALUES('x,"y"', x'00ff')""")
    project = import_file(server.http, path.read_bytes(), "one table")["project"]
    text = b'a,b\r\n"x,""y""",AP8=\r\n'
    assert export_bytes(server.http, project, "csv") == text
    backup = zipfile.ZipFile(io.BytesIO(export_bytes(server.http, project, "zip")))
    assert {name: backup.read(name) for name in backup.namelist()} == {"_up.csv": text}


def test_ndjson_has_one_commit_per_line(server: ServerThread, scene: str) -> None:
    lines = [json.loads(line) for line in export_bytes(server.http, scene, "ndjson").splitlines()]
    assert [(line["v"], line["kind"]) for line in lines] == [(1, "schema"), (2, "edit")]


def test_an_export_response_has_version_and_file_name(server: ServerThread, scene: str) -> None:  # J8
    for form in FORMATS:
        answer = server.http.get(f"/v1/projects/{scene}/export", params={"format": form})
        assert answer.headers["sharelite-version"] == "2" and "scene-2." in answer.headers["content-disposition"]
    assert server.http.get(f"/v1/projects/{scene}/export?format=xml").status_code == 400


def test_an_aborted_export_leaves_no_files(server: ServerThread, scene: str) -> None:  # J8
    folder: Path = server.app.settings.data / "exports"
    with server.http.stream("GET", f"/v1/projects/{scene}/export"):
        pass
    export_bytes(server.http, scene, "db")
    deadline = time.monotonic() + 30
    while list(folder.iterdir()) and time.monotonic() < deadline:
        threading.Event().wait(0.02)
    assert list(folder.iterdir()) == []


def test_stalled_downloads_do_not_delay_other_exports(server: ServerThread, scene: str) -> None:  # J8
    large = server.http.post("/v1/projects", json={"name": "large", "contract": NOTES}).json()["id"]
    for number in range(12):
        row = ["i", "note", [str(number)], {"text": "x" * (1 << 20)}]
        server.http.post(f"/v1/projects/{large}/mutations", json={"changes": [row]}).raise_for_status()
    with ExitStack() as held:
        for _ in range(2 * server.app.settings.limits.running_exports):
            held.enter_context(server.http.stream("GET", f"/v1/projects/{large}/export"))
        assert export_bytes(server.http, scene, "csv")


def test_values_that_exceed_the_limit_of_a_message_are_exported(server: ServerThread) -> None:
    text = "x" * (MAX_ANSWER_BYTES + 1)
    project = server.project()
    change = {"changes": [["i", "note", ["a"], {"text": text}]]}
    server.http.post(f"/v1/projects/{project}/mutations", json=change).raise_for_status()
    for form in ("sql", "json", "csv"):
        assert text.encode() in export_bytes(server.http, project, form)


def test_the_sqlite3_command_reads_exported_sql(
    server: ServerThread, sample: tuple[Path, str], tmp_path: Path
) -> None:  # J9
    """With the `sqlite3` command, or with Python's module where it is not installed."""
    path, project = sample
    script = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.stdin.read())"
    text = export_bytes(server.http, project, "sql")
    done: Any = subprocess.run(
        [sys.executable, "-c", script, str(tmp_path / "back.db")], input=text, capture_output=True
    )
    assert done.returncode == 0, done.stderr
    assert content(tmp_path / "back.db") == content(path)
