"""`sharelite import`, `export` and `contract infer` on a real server (SPEC J)."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from sharelite.__main__ import sharelite
from sharelite.schema.contract import Contract
from sharelite.schema.contract_files import load
from sharelite.sync import wire_format
from tests.support.foreign_databases import SAMPLE, create_database, rows
from tests.support.import_export import content, send
from tests.support.server_thread import NOTES, ServerThread
from tests.support.terminal import at_terminal

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("commands") / "data") as serving:
        yield serving


@pytest.fixture
def sample(tmp_path: Path) -> Path:
    return create_database(tmp_path / "sample.db", SAMPLE.split("CREATE VIRTUAL")[0])


def run(server: ServerThread, *arguments: str) -> Result:
    return CliRunner().invoke(sharelite, arguments, env={"SHARELITE_URL": server.url})


def run_ok(server: ServerThread, *arguments: str) -> str:
    result = run(server, *arguments)
    assert result.exit_code == 0, result.exception
    return result.stdout


def test_import_and_export_keep_the_content(server: ServerThread, sample: Path, tmp_path: Path) -> None:  # J11
    result = run(server, "import", str(sample), "--name", "round")
    assert result.exit_code == 0, result.exception
    assert result.stderr.startswith("round: 6 tables, 15 rows") and "view names" in result.stderr
    out = tmp_path / "out.db"
    assert run_ok(server, "export", "round", "-o", str(out)) == f"{out}\n"
    assert content(out) == content(sample) and not list(tmp_path.glob("*.part"))


def test_sql_import_and_export_keep_line_breaks(server: ServerThread, tmp_path: Path) -> None:  # J10, J11
    text = tmp_path / "breaks.sql"
    again = tmp_path / "again.db"
    text.write_bytes(b"CREATE TABLE t(a TEXT);\r\nINSERT INTO t VALUES ('x\r\ny\rz');\r\n")
    run_ok(server, "import", str(text), "--name", "breaks")
    run_ok(server, "export", "breaks", "-o", str(again))
    assert sqlite3.connect(again).execute("SELECT a FROM t").fetchall() == [("x\r\ny\rz",)]


def test_csv_can_have_another_encoding(server: ServerThread, tmp_path: Path) -> None:  # J5
    server.http.post("/v1/projects", json={"name": "words", "contract": NOTES}).raise_for_status()
    file = tmp_path / "rows.csv"
    fill = ("import", str(tmp_path / "rows.csv"), "--into", "words", "--table", "note")
    for number, encoding in enumerate(("utf-8", "utf-8-sig", "utf-16", "cp1252")):
        file.write_bytes(f"id,text\r\nn{number},Zürich\r\n".encode(encoding))
        run_ok(server, *fill, *(("--encoding", "cp1252") if encoding == "cp1252" else ()))
    assert run_ok(server, "sql", "words", "-c", "SELECT count(*) FROM note WHERE text='Zürich'").split() == [
        "count(*)",
        "4",
    ]
    assert "pass the encoding with --encoding" in str(run(server, *fill).exception)
    assert run(server, *fill, "--encoding", "excel").exit_code == 2


def test_imported_rows_are_numbered_and_exported_for_excel(server: ServerThread, tmp_path: Path) -> None:  # J12
    server.http.post("/v1/projects", json={"name": "sheet"}).raise_for_status()
    run_ok(server, "sql", "sheet", "-c", "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, a TEXT, b INT)")
    run_ok(server, "sql", "sheet", "-c", "INSERT INTO t(id) VALUES (5); DELETE FROM t")
    (tmp_path / "in.txt").write_bytes("a\tb\r\n=1+1\t-2.000\r\n".encode("utf-16"))
    run_ok(server, "import", str(tmp_path / "in.txt"), "--into", "sheet", "--table", "t", "--decimal", "comma")
    run_ok(server, "export", "sheet", "--excel", "-o", str(tmp_path / "out.csv"))
    assert (tmp_path / "out.csv").read_bytes() == "\ufeffid,a,b\r\n6,'=1+1,-2000\r\n".encode()


@pytest.mark.long
def test_checking_a_long_document_shows_progress(server: ServerThread, tmp_path: Path) -> None:
    server.http.post("/v1/projects", json={"name": "long", "contract": NOTES}).raise_for_status()
    file = tmp_path / "long.ndjson"
    file.write_text("".join(f'{{"id": "n{number}", "text": "{"x" * 200}"}}\n' for number in range(30_000)))
    at = {"SHARELITE_URL": server.url}
    with at_terminal("import", str(file), "--into", "long", "--table", "note", environment=at) as terminal:
        terminal.until(r"checking .*[1-9][0-9,]* rows")
        terminal.until("30,000 rows, version")


def test_a_terminal_shows_a_progress_bar(server: ServerThread, sample: Path, tmp_path: Path) -> None:
    at = {"SHARELITE_URL": server.url}
    with at_terminal("import", str(sample), "--name", "watched", environment=at) as terminal:
        terminal.until(r"(reading|uploading|checking|copying) .*/\d")
        terminal.until("watched.*: 6 tables")
    with at_terminal("export", "watched", "-o", str(tmp_path / "out.db"), environment=at) as terminal:
        terminal.until("downloading .*bytes")
        terminal.until("out.db")


def test_omitted_parts_are_listed_by_reason(server: ServerThread, tmp_path: Path) -> None:  # J2
    views = "".join(f"CREATE VIEW v{n} AS SELECT 1;" for n in range(7))
    result = run(
        server, "import", str(create_database(tmp_path / "views.db", f"CREATE TABLE t(a INTEGER PRIMARY KEY);{views}"))
    )
    assert "Not imported exactly: 7 views\n" in result.stderr
    assert "  view v0, v1, v2, v3, v4 and 2 more: views are not" in result.stderr


def test_the_export_format_follows_the_file_name(server: ServerThread, sample: Path, tmp_path: Path) -> None:
    run_ok(server, "import", str(sample), "--name", "forms")
    for name, start in (("a.sql", b"PRAGMA"), ("a.json", b"{"), ("a.zip", b"PK"), ("a.ndjson", b'{"v":1')):
        run_ok(server, "export", "forms", "-o", str(tmp_path / name))
        assert (tmp_path / name).read_bytes().startswith(start)
    rejected = run(server, "export", "forms", "-o", str(tmp_path / "a.csv"))
    assert f"a project with several tables is exported as a ZIP archive: use -o {tmp_path / 'a.zip'}" in rejected.stderr
    assert not (tmp_path / "a.csv").exists()


def test_an_interrupted_upload_resumes(server: ServerThread, sample: Path) -> None:  # J4
    upload = server.http.post("/v1/imports", json={"name": "again", "size": sample.stat().st_size}).json()
    send(server.http, upload["id"], sample.read_bytes()[:8000])
    run_ok(server, "import", str(sample), "--name", "again")
    assert server.http.get(f"/v1/imports/{upload['id']}").json()["state"] == "ready"


def test_an_import_includes_the_write_ahead_log(server: ServerThread, tmp_path: Path) -> None:
    path = tmp_path / "live.db"
    writer = sqlite3.connect(path, isolation_level=None)
    writer.execute("PRAGMA journal_mode=WAL").fetchall()
    writer.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
    writer.execute("INSERT INTO t(a) VALUES('in the log')")
    run_ok(server, "import", str(path), "--name", "live")
    writer.close()
    run_ok(server, "export", "live", "-o", str(tmp_path / "out.db"))
    assert rows(tmp_path / "out.db", "SELECT a FROM t") == [("in the log",)]


def test_a_table_can_be_imported_again_with_replace(server: ServerThread, tmp_path: Path) -> None:  # J7
    project = server.http.post("/v1/projects", json={"name": "filled", "contract": NOTES}).json()["id"]
    file = tmp_path / "notes.csv"
    file.write_text("id,text\n" + "".join(f"n{number},text {number}\n" for number in range(2500)))
    fill = ("import", str(file), "--into", "filled", "--table", "note")
    assert run_ok(server, *fill) == "2,500 rows, version 4\n"
    again = run(server, *fill)
    assert "nothing was written" in str(again.exception) and "line 2: a row with this key already exists" in str(
        again.exception
    )
    assert run_ok(server, *fill, "--replace").startswith("2,500 rows")
    assert server.http.get(f"/v1/projects/{project}").json()["version"] == 4


PLAN: dict[str, Any] = {
    "type": "object",
    "properties": {
        "view": {
            "type": "object",
            "properties": {
                "dark": {"type": "boolean", "default": False},
                "zoom": {"type": "number", "default": 1},
                "recent": {"type": "array", "items": {"type": "object", "properties": {"path": {"type": "string"}}}},
            },
        },
        "task": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", "title"],
                "properties": {
                    "id": {"type": "string"},
                    "title": {"type": "string"},
                    "done": {"type": "boolean", "default": False},
                    "note": {"type": ["string", "null"]},
                    "at": {"type": "object", "properties": {"x": {"type": "number"}, "y": {"type": "number"}}},
                    "tags": {"type": "array", "items": {"type": "object", "properties": {"name": {"type": "string"}}}},
                    "steps": {
                        "type": "array",
                        "items": {
                            "type": "object",
                            "properties": {
                                "id": {"type": "string"},
                                "text": {"type": "string"},
                                "by": {
                                    "type": "array",
                                    "items": {"type": "object", "properties": {"who": {"type": "string"}}},
                                },
                            },
                        },
                    },
                },
            },
        },
    },
}
TASK: dict[str, Any] = {
    "id": "a",
    "title": "A",
    "done": True,
    "note": "n",
    "at": {"x": 1, "y": 2},
    "tags": [{"name": "x"}, {"name": "y"}],
    "steps": [{"id": "1", "text": "one", "by": [{"who": "eva"}]}, {"id": "2", "text": "two", "by": []}],
}


def without_ids(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: without_ids(inner) for name, inner in value.items() if name != "_id"}
    return [without_ids(inner) for inner in value] if isinstance(value, list) else value


@pytest.mark.parametrize(
    ("named", "changed"),
    [
        ({"done": False}, {"done": False}),
        ({"note": None}, {"note": None}),
        ({"at": {"x": 5}}, {"at": {"x": 5, "y": 2}}),
        ({"at": None}, {"at": {}}),
        ({"tags": [{"name": "z"}]}, {"tags": [{"name": "z"}]}),
        ({"tags": None}, {"tags": []}),
        ({"steps": [{"id": "1"}, {"id": "3"}]}, {"steps": [{"id": "1", "by": []}, {"id": "3", "by": []}]}),
        ({"title": "B"}, {"title": "B"}),
    ],
    ids=str,
)
def test_replace_sets_only_the_properties_in_the_document(
    server: ServerThread, tmp_path: Path, named: dict[str, Any], changed: dict[str, Any]
) -> None:  # J7
    name = server.new_name()
    other = {**TASK, "id": "b"}
    server.http.post("/v1/projects", json={"name": name, "contract": PLAN}).raise_for_status()
    for tasks in ([TASK, other], [{"id": "a", **named}], [{"id": "a", **named}]):
        (tmp_path / "rows.json").write_text(json.dumps(tasks))
        run_ok(server, "import", str(tmp_path / "rows.json"), "--into", name, "--table", "task", "--replace")
    run_ok(server, "export", name, "-o", str(tmp_path / "out.json"))
    found = without_ids(json.loads((tmp_path / "out.json").read_text()))["task"]
    expected = {name: value for name, value in {**TASK, **changed}.items() if value is not None}
    assert found == [expected, other]


def test_replace_updates_singletons(server: ServerThread, tmp_path: Path) -> None:  # J7
    server.http.post("/v1/projects", json={"name": "view", "contract": PLAN}).raise_for_status()
    recent = [{"path": "a"}]
    for view in ({"dark": True, "zoom": 3, "recent": recent}, {"dark": False, "recent": recent}):
        (tmp_path / "view.json").write_text(json.dumps({"view": view}))
        run_ok(server, "import", str(tmp_path / "view.json"), "--into", "view")
    run_ok(server, "export", "view", "-o", str(tmp_path / "out.json"))
    found = without_ids(json.loads((tmp_path / "out.json").read_text()))
    assert found["view"] == {"dark": False, "zoom": 3, "recent": recent}


def test_replace_shortens_many_lists_in_several_mutations(
    server: ServerThread, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # J7
    server.http.post("/v1/projects", json={"name": "short", "contract": PLAN}).raise_for_status()
    fill = ("import", str(tmp_path / "rows.json"), "--into", "short", "--table", "task", "--replace")
    for tags in ([{"name": "x"}] * 9, []):
        tasks = [{"id": str(number), "title": "t", "tags": tags} for number in range(8)]
        (tmp_path / "rows.json").write_text(json.dumps(tasks))
        assert run_ok(server, *fill) == f"8 rows, version {4 if not tags else 2}\n"
        monkeypatch.setattr(wire_format, "MAX_OPERATIONS", 40)


def test_empty_csv_fields_become_null_after_replace(server: ServerThread, tmp_path: Path) -> None:  # J7
    server.http.post("/v1/projects", json={"name": "cells", "contract": PLAN}).raise_for_status()
    for text in ("id,title,note,done\na,A,n,yes\n", "id,title,note\na,B,\n"):
        (tmp_path / "rows.csv").write_text(text)
        run_ok(server, "import", str(tmp_path / "rows.csv"), "--into", "cells", "--table", "task", "--replace")
    run_ok(server, "export", "cells", "-o", str(tmp_path / "out.json"))
    (task,) = json.loads((tmp_path / "out.json").read_text())["task"]
    assert (task["title"], task["done"], "note" in task) == ("B", True, False)
    (tmp_path / "rows.csv").write_text("id,title\nb,B\na,\n")
    fill = ("import", str(tmp_path / "rows.csv"), "--into", "cells", "--table", "task", "--replace")
    assert "line 3, /title: 'title' is required" in str(run(server, *fill).exception)


def test_an_invalid_document_sends_nothing(server: ServerThread, tmp_path: Path) -> None:  # J5
    server.http.post("/v1/projects", json={"name": "strict", "contract": NOTES}).raise_for_status()
    file = tmp_path / "notes.ndjson"
    file.write_text('{"id":"a"}\n{"id":"b","text":3}\n')
    result = run(server, "import", str(file), "--into", "strict", "--table", "note")
    assert "line 2, /text: must be a string, not 3" in str(result.exception)
    assert server.http.get("/v1/projects?name=strict").json()["projects"][0]["version"] == 1


def test_a_json_export_fills_another_project_of_the_contract(server: ServerThread, tmp_path: Path) -> None:  # J11
    for name in ("from", "to"):
        server.http.post("/v1/projects", json={"name": name, "contract": NOTES}).raise_for_status()
    (tmp_path / "rows.json").write_text(json.dumps([{"id": "a", "text": "ü"}, {"id": "b"}]))
    run_ok(server, "import", str(tmp_path / "rows.json"), "--into", "from", "--table", "note")
    run_ok(server, "export", "from", "-o", str(tmp_path / "from.json"))
    run_ok(server, "import", str(tmp_path / "from.json"), "--into", "to")
    run_ok(server, "export", "to", "-o", str(tmp_path / "to.json"))
    assert (tmp_path / "to.json").read_bytes() == (tmp_path / "from.json").read_bytes()


def test_a_contract_is_inferred_and_can_be_used(server: ServerThread, sample: Path, tmp_path: Path) -> None:  # J1
    target = tmp_path / "sample.schema.json"
    result = run(server, "contract", "infer", str(sample), "-o", str(target))
    assert result.exit_code == 0 and "trigger loud" in result.stderr
    assert set(Contract.parse(load(target)).tables) == {"layer", "shape-v2", "pair", "bare", "money_full_", "broken"}


def test_unsupported_files_are_reported(server: ServerThread, sample: Path, tmp_path: Path) -> None:
    (tmp_path / "x.pdf").write_text("hello")
    broken = tmp_path / "broken.db"
    broken.write_bytes(sample.read_bytes()[:5000])
    for arguments, message in (
        (("import", str(tmp_path / "x.pdf")), "not a SQLite file"),
        (("import", str(tmp_path / "x.pdf"), "--into", "p"), "unsupported file extension"),
        (("import", str(sample), "--into", "p"), "omit --into"),
        (("import", str(broken), "--name", "broken"), "damaged"),
        (("export", "missing"), "there is no project 'missing'"),
    ):
        assert message in str(run(server, *arguments).exception), arguments
