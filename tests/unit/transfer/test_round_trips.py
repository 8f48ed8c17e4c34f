"""Export followed by import preserves everything: random files and random projects (SPEC J)."""

from __future__ import annotations

import csv
import io
import json
import random
import tempfile
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import apsw
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from sharelite.common.sql_syntax import quoted
from sharelite.schema.contract import Contract
from sharelite.sync import wire_format
from sharelite.transfer import json_tree
from sharelite.transfer.csv import csv_format
from sharelite.transfer.export_files import write
from sharelite.transfer.import_database import build
from sharelite.transfer.import_documents import DocumentRow, read_rows
from sharelite.transfer.new_keys import KeyFactory
from tests.support.contract_files import database, everything, insert
from tests.support.contract_strategies import documents, rows_of
from tests.support.import_export import content
from tests.support.write_pipelines import SCENE

pytestmark = pytest.mark.slow

DECLARED = (
    "",
    "TEXT",
    "INTEGER",
    "REAL",
    "BLOB",
    "NUMERIC",
    "VARCHAR(10)",
    "BOOLEAN",
    "DATETIME",
    "INTEGER_OR_TEXT",
    "DECIMAL(5,2)",
)
NAMES = st.text("aB._-\"' é1%/", min_size=1, max_size=6)
CELLS = st.one_of(
    st.none(),
    st.integers(-(2**63), 2**63 - 1),
    st.integers(-3, 3),
    st.floats(allow_nan=False, allow_infinity=False).map(lambda number: number + 0.0),
    st.text(st.characters(codec="utf-8"), max_size=5),
    st.binary(max_size=4),
    st.sampled_from(["1", "2.0", "1e3", " 7", "0x1", "inf"]),
)


@st.composite
def tables(draw: st.DrawFn) -> tuple[str, list[str], list[str], bool, list[list[Any]]]:
    """Name, columns, declared types, whether the first is the key, rows."""
    columns = draw(st.lists(NAMES, min_size=1, max_size=4, unique_by=str.lower))
    declared = [draw(st.sampled_from(DECLARED)) for _ in columns]
    rows = draw(st.lists(st.tuples(*[CELLS for _ in columns]).map(list), max_size=5))
    return draw(NAMES), columns, declared, draw(st.booleans()), rows


FILES = st.lists(tables(), min_size=1, max_size=3, unique_by=lambda table: table[0].lower())


def foreign(path: Path, given: list[tuple[str, list[str], list[str], bool, list[list[Any]]]]) -> None:
    connection = apsw.Connection(str(path))
    for name, columns, declared, keyed, rows in given:
        parts = [f"{quoted(column)} {kind}" for column, kind in zip(columns, declared, strict=True)]
        key = [f"PRIMARY KEY({quoted(columns[0])})"] if keyed else []
        connection.execute(f"CREATE TABLE {quoted(name)}({', '.join([*parts, *key])})")
        marks = ",".join("?" * len(columns))
        for row in rows:
            # An INTEGER PRIMARY KEY accepts only integers, even with OR IGNORE.
            with suppress(apsw.MismatchError):
                connection.execute(f"INSERT OR IGNORE INTO {quoted(name)} VALUES({marks})", row)
    connection.close()


@settings(suppress_health_check=list(HealthCheck))
@given(FILES)
def test_a_random_file_round_trips(given: list[Any]) -> None:  # J1, J9
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        foreign(folder / "in.db", given)
        build(folder / "in.db", folder / "base.db", 60.0, lambda phase, done, of: None)
        assert exported(folder) == (content(folder / "in.db"),) * 2


DEFAULTS = ("''", '""', "'it''s'", "7", "-1.5", "x'00'", "CURRENT_TIMESTAMP", "(datetime('now'))", "TRUE", "NULL")
#: Types of a STRICT table.
STRICT = ("INT", "INTEGER", "REAL", "TEXT", "BLOB", "ANY")


@st.composite
def databases(draw: st.DrawFn) -> list[str]:
    """Statements that create a file with every feature that exports preserve."""
    statements = [
        f"PRAGMA {name}={draw(st.integers(-(2**31), 2**31 - 1))}" for name in ("user_version", "application_id")
    ]
    for table in range(draw(st.integers(1, 3))):
        options = draw(st.sampled_from(["", " STRICT", " WITHOUT ROWID", " STRICT, WITHOUT ROWID"]))
        columns = [f"c{number}" for number in range(draw(st.integers(1, 4)))]
        key = draw(st.lists(st.sampled_from(columns), min_size="WITHOUT" in options, max_size=2, unique=True))
        parts = []
        for column in columns:
            default = f" DEFAULT {draw(st.sampled_from(DEFAULTS))}" if draw(st.booleans()) and not options else ""
            required = " NOT NULL" if draw(st.booleans()) and not default else ""
            declared = draw(st.sampled_from(STRICT if "STRICT" in options else DECLARED))
            parts.append(f"{column} {declared}{required}{default}")
        parts += [f"PRIMARY KEY({', '.join(key)})"] if key else []
        statements.append(f"CREATE TABLE t{table}({', '.join(parts)}){options}")
        if draw(st.booleans()):
            kind = draw(st.sampled_from(["UNIQUE INDEX", "INDEX"]))
            indexed = draw(st.sampled_from(columns))
            statements += [f"CREATE {kind} i{table} ON t{table}({indexed})"] if [indexed] != key else []
        for row in draw(st.lists(st.tuples(*[CELLS for _ in columns]), max_size=4)):
            statements.append(f"INSERT OR IGNORE INTO t{table} VALUES({', '.join(map(apsw.format_sql_value, row))})")
    return statements


def describe(path: Path) -> dict[str, Any]:
    """The schema and the rows of a file."""
    connection = apsw.Connection(str(path))
    tables = [name for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type='table' ORDER BY name")]
    queries = {
        "columns": "SELECT name, type, pk FROM pragma_table_info(?) ORDER BY cid",
        "options": "SELECT strict, wr FROM pragma_table_list(?)",
        "indexes": 'SELECT name, "unique", origin FROM pragma_index_list(?) ORDER BY name',
    }
    found: dict[Any, Any] = {
        (table, what): connection.execute(sql, (table,)).fetchall() for table in tables for what, sql in queries.items()
    }
    header = {name: connection.pragma(name) for name in ("user_version", "application_id")}
    return {**header, **found, "rows": content(path)}


@settings(suppress_health_check=list(HealthCheck))
@given(databases())
def test_a_random_database_is_the_same_after_import_and_export(statements: list[str]) -> None:  # J10
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        connection = apsw.Connection(str(folder / "0.db"))
        for statement in statements:
            with suppress(apsw.ConstraintError, apsw.MismatchError):
                connection.execute(statement)
        connection.close()
        for step in (0, 1):
            build(folder / f"{step}.db", folder / "base.db", 60.0, lambda phase, done, of: None)
            with open(folder / f"{step + 1}.db", "wb") as out:
                write(folder / "base.db", "db", out, lambda skipped: None)
            (folder / "base.db").unlink()
        assert describe(folder / "1.db") == describe(folder / "0.db")
        schema = "SELECT type, name, sql FROM sqlite_schema"
        first, second = (apsw.Connection(str(folder / f"{step}.db")).execute(schema).fetchall() for step in (1, 2))
        assert first == second and describe(folder / "2.db") == describe(folder / "1.db")


@settings(suppress_health_check=list(HealthCheck))
@given(st.lists(st.tuples(st.sampled_from(DECLARED), CELLS, CELLS), min_size=1, max_size=5))
def test_later_writes_keep_their_values_under_any_declared_type(given: list[Any]) -> None:  # J9
    declared, before, after = map(list, zip(*given, strict=True))
    columns = [f"c{number}" for number in range(len(given))]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        foreign(folder / "in.db", [("t", columns, declared, False, [before])])
        build(folder / "in.db", folder / "base.db", 60.0, lambda phase, done, of: None)
        base = apsw.Connection(str(folder / "base.db"))
        for column, value in zip(columns, after, strict=True):
            with suppress(apsw.ConstraintError):  # The project's type may be stricter.
                base.execute(f"UPDATE t SET {column}=?", (value,))
        written = base.execute(f"SELECT {', '.join(columns)} FROM t").fetchall()
        base.close()
        as_database, as_text = exported(folder)
        assert as_text == as_database
        assert apsw.Connection(str(folder / "out.db")).execute("SELECT * FROM t").fetchall() == written


def exported(folder: Path) -> tuple[Any, Any]:
    """The content of `base.db`: exported as a database, and exported as SQL and loaded again."""
    for form in ("db", "sql"):
        with open(folder / f"out.{form}", "wb") as out:
            write(folder / "base.db", form, out, lambda skipped: None)
    back = apsw.Connection(str(folder / "back.db"))  # Python's SQLite may parse some decimals inexactly
    back.execute((folder / "out.sql").read_bytes().decode())
    back.close()
    return content(folder / "out.db"), content(folder / "back.db")


def values(connection: apsw.Connection, contract: Contract) -> dict[str, list[str]]:
    """The content of every table, without internal keys."""
    found = {}
    for table in contract.tables.values():
        names = ", ".join(quoted(name) for name in table.columns if name != "_rowid_")
        rows = connection.execute(f"SELECT {names} FROM {quoted(table.name)}")
        found[table.name] = sorted(repr([(type(cell), cell) for cell in row]) for row in rows)
    return found


def from_csv(contract: Contract, exported: bytes) -> apsw.Connection:
    """A new project whose tables are filled from an archive of CSV files."""
    numbers = count(1)
    new = KeyFactory(lambda: f"n{next(numbers)}", lambda: next(numbers))
    connection = database(contract)
    written_in(connection, contract, read_rows(exported, "zip", contract, None, "i", new))
    return connection


@settings(suppress_health_check=list(HealthCheck))
@given(FILES)
def test_a_random_file_round_trips_through_csv(given: list[Any]) -> None:  # J11
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        foreign(folder / "in.db", given)
        created = build(folder / "in.db", folder / "base.db", 60.0, lambda phase, done, of: None)
        contract = Contract.parse(created.contract)
        with open(folder / "out", "wb") as out:
            write(folder / "base.db", "zip", out, lambda skipped: None)
        before = apsw.Connection(str(folder / "base.db"))
        after = from_csv(contract, (folder / "out").read_bytes())
        assert values(after, contract) == values(before, contract)
        before.close()


@given(st.lists(st.lists(st.text('a",\r\n ', max_size=4), min_size=1, max_size=3), max_size=4))
def test_csv_of_other_programs_is_parsed_correctly(rows: list[list[str]]) -> None:
    out = io.StringIO(newline="")
    csv.writer(out).writerows(rows)
    assert [[cell.text for cell in cells] for _, cells in csv_format.read(out.getvalue())] == rows


def test_other_programs_parse_long_csv_correctly() -> None:  # J11
    rng = random.Random(1)
    texts = [None, "", "plain", "Zürich \U0001f30d", 'a "b"', ",", "\r", "one\ntwo", "\x00,", "long " * 2000]
    rows = [rng.choices(texts, [9, 9, 900, 90, 9, 9, 9, 9, 9, 1], k=2) for _ in range(60_000)]
    connection = apsw.Connection(":memory:")
    connection.execute("CREATE TABLE t(a TEXT, b TEXT)")
    with connection:
        connection.executemany("INSERT INTO t VALUES(?, ?)", rows)
    pieces = list(csv_format.generate(connection, "t", [csv_format.CsvHeading(name, "TEXT", False) for name in "ab"]))
    assert len(pieces) > 2
    text = b"".join(pieces).decode()
    parsed = [[(cell.text, cell.in_quotes) for cell in cells] for _, cells in csv_format.read(text)]
    assert parsed[1:] == [
        [(cell or "", cell is not None and (not cell or any(sign in cell for sign in '",\r\n'))) for cell in row]
        for row in rows
    ]
    read = list(csv.reader(io.StringIO(text, newline="")))
    assert read == [["a", "b"], *([cell or "" for cell in row] for row in rows)]


def tree_of(connection: apsw.Connection, contract: Contract) -> bytes:
    out = io.BytesIO()
    json_tree.write(connection, contract, out)
    return out.getvalue()


def filled(contract: Contract, tree: bytes) -> apsw.Connection:
    """A new project with the content of a tree. Rows are written in any order; references are checked at the end."""
    numbers = count(1)
    new = KeyFactory(lambda: f"n{next(numbers)}", lambda: next(numbers))
    connection = database(contract)
    written_in(connection, contract, read_rows(tree, "json", contract, None, "i", new))
    return connection


def written_in(connection: apsw.Connection, contract: Contract, found: list[DocumentRow]) -> None:
    for item in found:
        for how, table, key, cells in item.changes:
            row = dict(zip(contract.tables[table].key, map(wire_format.decode_value, key), strict=True))
            row |= {name: wire_format.decode_value(value) for name, value in cells.items()}
            if how == "u":
                connection.execute(f"DELETE FROM {quoted(table)}")
            insert(connection, table, row)


def assert_round_trip(contract: Contract, connection: apsw.Connection) -> None:
    tree = tree_of(connection, contract)
    assert json.loads(tree_of(filled(contract, tree), contract)) == json.loads(tree)


@settings(suppress_health_check=list(HealthCheck))
@given(documents(), st.data())
def test_a_random_project_round_trips(document: dict[str, Any], data: st.DataObject) -> None:  # J11
    contract = Contract.parse(document)
    connection = database(contract)
    for table in contract.tables.values():
        for number in range(data.draw(st.integers(0, 2))):
            row = {**data.draw(rows_of(table)), **({} if table.singleton else {"id": f"k{number}"})}
            if not table.singleton and not table.rules.check(row, None):
                insert(connection, table.name, row)
    assert_round_trip(contract, connection)


def test_nested_lists_singletons_and_hidden_keys_round_trip() -> None:  # J11
    scene = Contract.parse(SCENE)
    connection = database(scene)
    for number in range(4):
        insert(connection, "note", {"id": f"n{number}", "any": [3, 3.5, "3", None][number], "done": number % 2 or None})
        for place in range(3):
            key = {"_parent.id": f"n{number}", "id": f"p{2 - place}", "_order": f"a{place}"}
            insert(connection, "note.points", {**key, "x": place / 3})
    connection.execute("UPDATE scene SET title='Rome'")
    assert_round_trip(scene, connection)
    assert_round_trip(everything(), database(everything()))
