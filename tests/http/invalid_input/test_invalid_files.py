"""Malicious database files, imported by a real server."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest

from sharelite.common.errors import FileRejected
from sharelite.transfer.transfer_worker import infer
from tests.http.invalid_input.conftest import Target
from tests.support.foreign_databases import create_database, rows
from tests.support.import_export import TIMEOUT, export_bytes, upload, wait_for_import

pytestmark = pytest.mark.slow

PAGE = 4096
PLAIN = "CREATE TABLE t(id INTEGER PRIMARY KEY, a TEXT); INSERT INTO t VALUES(1, 'one'), (2, 'two');"
WIDE = "CREATE TABLE t(id INTEGER PRIMARY KEY, a); INSERT INTO t VALUES(1, hex(zeroblob(20000)));"
MANY = """CREATE TABLE t(id INTEGER PRIMARY KEY, a); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n
WHERE i<2000) INSERT INTO t SELECT i, 'some text' FROM n;"""
FREED = f"{PLAIN} CREATE TABLE gone(a); INSERT INTO gone VALUES(zeroblob(40000)); DROP TABLE gone;"


class Case(NamedTuple):
    """A file's content, a change to its bytes, and the reason for its rejection; without a reason, its rows of `t` are
    imported."""

    sql: str
    change: Callable[[bytearray], None] = lambda content: None
    why: str = ""


def number(content: bytearray, at: int, value: int) -> None:
    content[at : at + 4] = value.to_bytes(4, "big")


def freelist(content: bytearray) -> None:
    first = int.from_bytes(content[32:36], "big")
    number(content, (first - 1) * PAGE, first)


def forged(sql: str) -> str:
    """Write into the schema directly, without SQLite parsing the text."""
    row = f"'table', 'forged', 'forged', 0, {sql!r}"
    return f"{PLAIN} PRAGMA writable_schema=ON; INSERT INTO sqlite_schema VALUES({row});"


CASES = {
    "privilege-escalating trigger": Case(
        f"{PLAIN} CREATE TABLE _grants(user, role);"
        "CREATE TRIGGER x AFTER INSERT ON t BEGIN INSERT INTO _grants VALUES('mallory', 'owner'); END;"
    ),
    "view named like an internal table": Case(f"{PLAIN} CREATE VIEW _sharelite AS SELECT 1 AS seq;"),
    "a CHECK that takes all memory": Case(
        "PRAGMA ignore_check_constraints=ON;" + PLAIN.replace("a TEXT", "a TEXT CHECK(length(randomblob(900000000)))")
    ),
    "index that exhausts memory": Case(f"{PLAIN} CREATE INDEX x ON t(length(zeroblob(id * 900000000))) WHERE id > 9;"),
    "generated column that exhausts memory": Case(f"{PLAIN} ALTER TABLE t ADD COLUMN g AS (hex(zeroblob(900000000)));"),
    "virtual tables": Case(f"{PLAIN} CREATE VIRTUAL TABLE f USING fts5(a); CREATE VIRTUAL TABLE r USING rtree(i,a,b);"),
    "table that exposes raw pages": Case(forged("CREATE VIRTUAL TABLE forged USING sqlite_dbpage")),
    "unknown module": Case(forged("CREATE VIRTUAL TABLE forged USING evil(1)")),
    "schema with invalid SQL": Case(forged("DROP TABLE t"), why="malformed"),
    "missing write-ahead log": Case(PLAIN, lambda content: content.__setitem__(slice(18, 20), b"\2\2")),
    "freelist cycle": Case(FREED, freelist, "damaged"),
    "overflow page cycle": Case(WIDE, lambda content: number(content, 2 * PAGE, 3), "damaged"),
    "b-tree cycle": Case(MANY, lambda content: number(content, PAGE + 8, 2), "damaged"),
    "wrong page size": Case(PLAIN, lambda content: content.__setitem__(slice(16, 18), b"\0\1"), "damaged"),
    "size beyond the end of the file": Case(PLAIN, lambda content: number(content, 28, 1 << 30), "damaged"),
}


@pytest.fixture(scope="module")
def http(target: Target) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=target.server.url, timeout=TIMEOUT) as client:
        yield client


@pytest.mark.parametrize("case", CASES)
def test_a_malicious_file_is_reduced_to_plain_rows_or_rejected(
    target: Target, http: httpx.Client, tmp_path: Path, case: str
) -> None:  # J1, J3
    sql, change, why = CASES[case]
    content = bytearray(create_database(tmp_path / "bad.db", sql).read_bytes())
    change(content)
    found = wait_for_import(http, upload(http, bytes(content), case)["id"])
    if why:
        assert found["state"] == "failed" and why in found["problem"], found
    else:
        assert found["state"] == "ready", found["problem"]
        (tmp_path / "out.db").write_bytes(export_bytes(http, found["project"], "db"))
        assert rows(tmp_path / "out.db", "SELECT a FROM t ORDER BY id") == [("one",), ("two",)]
        assert rows(tmp_path / "out.db", "SELECT name FROM sqlite_schema WHERE type IN ('trigger', 'view')") == []
    assert target.neighbour_is_undisturbed()


def test_rejected_files_leave_no_project_and_no_sqlite_file(target: Target) -> None:  # J3
    listed = target.server.request("GET", "/v1/projects")[1]["projects"]
    folders = {path.name for path in (target.server.data / "projects").iterdir()}
    assert folders == {project["id"] for project in listed}
    imports = [path.name for path in (target.server.data / "imports").rglob("*")]
    assert imports and not [name for name in imports if name.endswith(("-wal", "-shm", "-journal"))]


def test_a_sparse_file_of_two_gigabytes_is_rejected_quickly(tmp_path: Path) -> None:  # J3
    path = create_database(tmp_path / "sparse.db", PLAIN)
    with path.open("r+b") as file:
        file.truncate(2 << 30)
        file.seek(28)
        file.write(((2 << 30) // PAGE).to_bytes(4, "big"))
    with pytest.raises(FileRejected, match="damaged"):
        infer(path)


def with_tables(path: Path, count: int) -> Path:
    """Written as bytes: SQLite would need hours for a hundred thousand tables."""
    size = 512
    with closing(sqlite3.connect(path, isolation_level=None)) as file:
        file.execute(f"PRAGMA page_size={size}")
        file.execute("PRAGMA writable_schema=ON")
        file.execute(
            f"""WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<{count}) INSERT INTO sqlite_schema
            SELECT 'table', 't' || i, 't' || i, i + 1000000, 'CREATE TABLE t' || i || '(a)' FROM n"""
        )
        ((pages,),) = file.execute("PRAGMA page_count").fetchall()
        file.execute("UPDATE sqlite_schema SET rootpage = rootpage - 1000000 + ?", (pages,))
    empty = (b"\x0d\0\0\0\0" + size.to_bytes(2, "big")).ljust(size, b"\0")
    content = bytearray(path.read_bytes() + empty * count)
    number(content, 28, pages + count)
    path.write_bytes(content)
    return path


@pytest.mark.parametrize("count", [11_000, pytest.param(100_000, marks=pytest.mark.long)])
def test_too_many_tables_are_rejected(tmp_path: Path, count: int) -> None:  # J3
    with pytest.raises(FileRejected, match=f"{count:,} tables, more than 10,000"):
        infer(with_tables(tmp_path / "many.db", count))
    assert len(infer(with_tables(tmp_path / "some.db", 20)).rows) == 20
