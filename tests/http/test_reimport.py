"""An import of the output of `sharelite export` has the same content; triggers are optional (SPEC J2, J11)."""

from __future__ import annotations

import json
import sqlite3
import zipfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.http.test_import_export_commands import run, run_ok
from tests.support.foreign_databases import SAMPLE, create_database
from tests.support.import_export import content, import_file
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow

ROUTES: dict[str, Any] = {
    "type": "object",
    "properties": {
        "place": {
            "type": "array",
            "x-sql": {"key": "id"},
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "string"}, "name": {"type": "string", "default": "Somewhere"}},
            },
        },
        "route": {
            "type": "array",
            "x-sql": {"key": "id"},
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {
                    "id": {"type": "string"},
                    "width": {"type": "number", "default": 1},
                    "points": {
                        "type": "array",
                        "items": {"type": "object", "properties": {"x": {"type": "number"}, "y": {"type": "number"}}},
                    },
                },
            },
        },
        "plan": {
            "type": "object",
            "properties": {
                "stops": {"type": "array", "items": {"type": "object", "properties": {"at": {"type": "string"}}}}
            },
        },
    },
}
TREE: dict[str, Any] = {
    "place": [{"id": "a", "name": 'Ä, "b"\nc'}, {"id": "b"}],
    "route": [{"id": "r", "width": 2.5, "points": [{"x": 1, "y": 2}, {"x": 3}]}, {"id": "s", "points": []}],
    "plan": {"stops": [{"at": "a"}]},
}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("back") / "data") as serving:
        yield serving


def project(server: ServerThread, name: str, contract: dict[str, Any] = ROUTES) -> str:
    created: str = server.http.post("/v1/projects", json={"name": name, "contract": contract}).json()["id"]
    return created


def export_file(server: ServerThread, name: str, file: Path) -> Path:
    run_ok(server, "export", name, "-o", str(file))
    return file


def create_filled_project(server: ServerThread, name: str, folder: Path) -> str:
    created = project(server, name)
    (folder / "tree.json").write_text(json.dumps(TREE))
    run_ok(server, "import", str(folder / "tree.json"), "--into", name)
    return created


def test_a_zip_of_csv_files_fills_a_project_including_nested_lists(server: ServerThread, tmp_path: Path) -> None:  # J11
    create_filled_project(server, "zip from", tmp_path)
    project(server, "zip to")
    backup = export_file(server, "zip from", tmp_path / "all.zip")
    run_ok(server, "import", str(backup), "--into", "zip to")
    trees = [export_file(server, f"zip {end}", tmp_path / f"{end}.json").read_bytes() for end in ("from", "to")]
    assert trees[0] == trees[1] and "Ä" in trees[0].decode()


def test_lists_under_a_boolean_key_round_trip_through_csv(server: ServerThread, tmp_path: Path) -> None:  # J11
    properties = {"on": {"type": "boolean"}, "names": {"type": "array", "items": {"type": "object", "properties": {}}}}
    properties["names"]["items"]["properties"] = {"name": {"type": "string"}}  # type: ignore[index]
    rows = {"type": "array", "x-sql": {"key": "on"}, "items": {"type": "object", "properties": properties}}
    for end in ("from", "to"):
        project(server, f"switch {end}", {"type": "object", "properties": {"switch": rows}})
    (tmp_path / "tree.json").write_text('{"switch":[{"on":true,"names":[{"name":"a"}]},{"on":false}]}')
    run_ok(server, "import", str(tmp_path / "tree.json"), "--into", "switch from")
    run_ok(server, "import", str(export_file(server, "switch from", tmp_path / "all.zip")), "--into", "switch to")
    trees = [export_file(server, f"switch {end}", tmp_path / f"{end}.json").read_bytes() for end in ("from", "to")]
    assert trees[0] == trees[1] and b'"name":"a"' in trees[0]


def test_a_zip_archive_with_an_unexpected_file_is_rejected(server: ServerThread, tmp_path: Path) -> None:  # J11
    project(server, "strange")
    with zipfile.ZipFile(tmp_path / "all.zip", "w") as archive:
        archive.writestr("place.csv", "id,name\na,A\n")
        archive.writestr("../evil.csv", "id\na\n")
    result = run(server, "import", str(tmp_path / "all.zip"), "--into", "strange")
    assert "../evil.csv: the contract has no such table" in str(result.exception)
    (tmp_path / "bad.zip").write_bytes(b"PK but no archive")
    assert "archive" in str(run(server, "import", str(tmp_path / "bad.zip"), "--into", "strange").exception)
    assert server.http.get("/v1/projects?name=strange").json()["projects"][0]["version"] == 1


def test_sql_text_becomes_a_project_with_the_same_rows(server: ServerThread, tmp_path: Path) -> None:  # J11
    sample = create_database(tmp_path / "sample.db", SAMPLE.split("CREATE VIRTUAL")[0])
    run_ok(server, "import", str(sample), "--name", "sql from")
    run_ok(server, "import", str(export_file(server, "sql from", tmp_path / "a.sql")), "--name", "sql to")
    assert content(export_file(server, "sql to", tmp_path / "b.db")) == content(sample)


def test_invalid_sql_creates_no_project(server: ServerThread, tmp_path: Path) -> None:  # J11
    texts = {
        "CREATE TABLE t(a); nonsense": "syntax error",
        f"ATTACH '{tmp_path / 'other.db'}' AS o; CREATE TABLE o.t(a)": "too many attached",
        "BEGIN; CREATE TABLE t(a); INSERT INTO t VALUES(1);": "ends before its COMMIT",
        "-- nothing": "creates no tables",
    }
    for text, message in texts.items():
        (tmp_path / "bad.sql").write_text(text)
        result = run(server, "import", str(tmp_path / "bad.sql"), "--name", "never")
        assert result.exit_code and "bad.sql" in str(result.exception) and message in str(result.exception)
    assert not (tmp_path / "other.db").exists()
    assert server.http.get("/v1/projects?name=never").json()["projects"] == []


TRIGGERS = """
CREATE TABLE part(id INTEGER PRIMARY KEY, name TEXT, changed INTEGER DEFAULT 0);
CREATE TABLE gone(name TEXT);
INSERT INTO part(id, name) VALUES (1, 'one');
CREATE TRIGGER counted AFTER UPDATE OF name ON part BEGIN UPDATE part SET changed = changed + 1 WHERE id = new.id; END;
CREATE TRIGGER evil AFTER DELETE ON part BEGIN SELECT load_extension('evil'); END;
CREATE VIEW names AS SELECT name FROM part;
"""


def test_triggers_are_imported_on_request(server: ServerThread, tmp_path: Path) -> None:  # J2
    file = create_database(tmp_path / "parts.db", TRIGGERS)
    result = run(server, "import", str(file), "--name", "parts", "--triggers")
    assert result.exit_code == 0, result.exception
    assert "trigger evil: rejected by the server" in result.stderr and "counted" not in result.stderr
    body = {"statements": ["UPDATE part SET name = 'two' WHERE id = 1", "SELECT name, changed FROM part"]}
    answer = server.http.post(f"/v1/projects/{result.stdout.strip()}/sql", json=body).json()
    assert answer["results"][1]["rows"] == [["two", 1]]


def test_exports_have_triggers_after_the_rows(server: ServerThread, tmp_path: Path) -> None:  # J9
    made_of = run_ok(
        server, "import", str(create_database(tmp_path / "parts.db", TRIGGERS)), "--name", "kept", "--triggers"
    ).strip()
    internal_trigger = "AFTER INSERT ON gone BEGIN DELETE FROM gone WHERE 0 IN (SELECT 1 FROM gone_full); END"
    more = {"statements": [f"CREATE TRIGGER housed {internal_trigger}"]}
    server.http.post(f"/v1/projects/{made_of}/sql", json=more).raise_for_status()
    (tmp_path / "text.db").touch()
    with closing(sqlite3.connect(tmp_path / "text.db")) as text:
        text.executescript(export_file(server, "kept", tmp_path / "kept.sql").read_text())
    for file in (export_file(server, "kept", tmp_path / "kept.db"), tmp_path / "text.db"):
        with closing(sqlite3.connect(file)) as plain:
            assert plain.execute("SELECT name FROM sqlite_schema WHERE type='trigger'").fetchall() == [("counted",)]
            assert plain.execute("SELECT name, changed FROM part").fetchall() == [("one", 0)]
            plain.execute("UPDATE part SET name = 'two'")
            plain.execute("INSERT INTO gone VALUES ('fits')")
            assert plain.execute("SELECT name, changed FROM part").fetchall() == [("two", 1)]
    assert "-- left out: trigger housed: no such table: main.gone_full" in (tmp_path / "kept.sql").read_text()
    result = run(server, "export", "kept", "-o", str(tmp_path / "kept.db"))
    assert result.stderr.splitlines()[-1] == "not exported: trigger housed: no such table: main.gone_full"
    again = run_ok(server, "import", str(tmp_path / "kept.db"), "--name", "kept again", "--triggers").strip()
    contract = server.http.get(f"/v1/projects/{again}/contract").json()
    assert "counted" in str(contract)


def test_omitted_triggers_are_listed(server: ServerThread, tmp_path: Path) -> None:  # J2
    result = run(server, "import", str(create_database(tmp_path / "parts.db", TRIGGERS)), "--name", "no triggers")
    assert "triggers are imported only with" in result.stderr and "view names" in result.stderr
    body = {"statements": ["UPDATE part SET name = 'two' WHERE id = 1", "SELECT name, changed FROM part"]}
    answer = server.http.post(f"/v1/projects/{result.stdout.strip()}/sql", json=body).json()
    assert answer["results"][1]["rows"] == [["two", 0]]


def test_an_import_keeps_implicit_sql_values(server: ServerThread, tmp_path: Path) -> None:  # J2, J9
    """Counters start at 0, times at the current time. The import lists what a contract cannot express."""
    path = create_database(
        tmp_path / "posts.db",
        "CREATE TABLE post(id INTEGER PRIMARY KEY AUTOINCREMENT, title TEXT COLLATE NOCASE DEFAULT 'new', "
        "comments INTEGER NOT NULL DEFAULT 0, "
        "at DATETIME DEFAULT CURRENT_TIMESTAMP, price DECIMAL(10,2) DEFAULT 10, key TEXT DEFAULT (hex(randomblob(4))), "
        "note TEXT DEFAULT NULL); INSERT INTO post VALUES(1, 'a', 2, '2026-01-01 00:00:00', 10, 'k', NULL)",
    )
    project = import_file(server.http, path.read_bytes(), "posts")
    assert [item["name"] for item in project["report"]["skipped"] if item["kind"] == "default"] == ["post.key"]
    assert [item["kind"] for item in project["report"]["skipped"]] == ["collate", "default"]
    document = server.http.get(f"/v1/projects/{project['project']}/contract").json()["document"]
    assert document["properties"]["post"]["x-sql"]["autoincrement"] is True
    request = {
        "statements": ["INSERT INTO post(id) VALUES(2)", "UPDATE post SET price=9.99 WHERE id=1", "SELECT * FROM post"]
    }
    answer = server.http.post(f"/v1/projects/{project['project']}/sql", json=request).raise_for_status().json()
    (one, two) = answer["results"][2]["rows"]
    assert (one[4], two[1:3], two[4:]) == (9.99, ["new", 0], [10, None, None]) and two[3].startswith("20")


def test_imported_documents_are_not_changed_by_triggers(server: ServerThread, tmp_path: Path) -> None:  # J11
    trigger = "CREATE TRIGGER t AFTER INSERT ON s BEGIN UPDATE s SET pos=pos+1 WHERE id<>NEW.id; END"
    project = server.http.post("/v1/projects", json={"name": "again"}).json()["id"]
    request = {"statements": ["CREATE TABLE s(id INTEGER PRIMARY KEY, pos INTEGER)", trigger]}
    server.http.post(f"/v1/projects/{project}/sql", json=request).raise_for_status()

    def placed(first: int, *more: str) -> list[list[int]]:
        rows = [{"id": first, "pos": first}, {"id": first + 1, "pos": first + 1}]
        (tmp_path / "s.json").write_text(json.dumps({"s": rows}))
        run_ok(server, "import", str(tmp_path / "s.json"), "--into", "again", *more)
        request = {"statements": ["SELECT id, pos FROM s ORDER BY id"]}
        found: list[list[int]] = server.http.post(f"/v1/projects/{project}/sql", json=request).json()["results"][0][
            "rows"
        ]
        return found

    assert placed(1) == [[1, 1], [2, 2]]
    assert placed(3, "--triggers") == [[1, 3], [2, 4], [3, 4], [4, 4]]
