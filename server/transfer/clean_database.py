"""Build an ordinary SQLite database from a project: original names, declared types, and the values that readers see.

The file is an export by itself. SQL text and CSV exports are generated from it.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any
from urllib.parse import quote

import apsw

from ..common.sql_syntax import quoted
from ..schema.contract import Contract
from ..schema.tables.plain_tables import PlainTable, create_plain, plain_tables

#: Triggers left out of an export, with the reason.
SkippedTriggers = dict[str, str]

#: Header fields by which programs recognise their files.
HEADER = ("user_version", "application_id")
FLAGS = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
PRAGMAS = ("journal_mode=OFF", "synchronous=OFF", "locking_mode=EXCLUSIVE", "cache_size=-32000")
TABLE_OF = "SELECT tbl_name FROM main.sqlite_schema WHERE type='trigger' AND name=?"
#: Run before inserting rows, so that AUTOINCREMENT continues after the last key that the project assigned.
SET_SEQUENCE = "INSERT INTO main.sqlite_sequence(name, seq) SELECT ?, seq FROM project.sqlite_sequence WHERE name=?"
COLUMNS = "SELECT name FROM pragma_table_info(?, 'main') ORDER BY cid"


def write_database(source: Path, target: Path, contract: Contract) -> SkippedTriggers:
    """Write the database to a file. Returns the triggers left out."""
    connection, tables = _create_tables(source, target, contract)
    for table in tables:
        _copy_rows(connection, table)
    return _finish(connection, contract, tables)


def open_with_views(source: Path, target: Path, contract: Contract) -> tuple[apsw.Connection, SkippedTriggers]:
    """Open a connection that shows each table's rows under its original name, in order. Also returns the triggers left
    out.

    Rows are copied only if a declared type changes their values.
    """
    connection, tables = _create_tables(source, target, contract)
    for table in tables:
        if table.converts:
            _copy_rows(connection, table)
    skipped = _finish(connection, contract, tables)
    for table in tables:
        rows = f"SELECT * FROM main.{quoted(table.name)}{table.order}"
        if not table.converts:
            rows = f"{_select_rows(table)} ORDER BY _rowid_"
        connection.execute(f"CREATE TEMP VIEW {quoted(table.name)}({_column_list(table)}) AS {rows}")
    return connection, skipped


def _create_tables(source: Path, target: Path, contract: Contract) -> tuple[apsw.Connection, list[PlainTable]]:
    """Create the tables without rows, in an open transaction, with the project's database attached."""
    target.unlink(missing_ok=True)
    connection = apsw.Connection(str(target), flags=FLAGS)
    for pragma in PRAGMAS:
        connection.execute(f"PRAGMA {pragma}").fetchall()
    connection.execute("ATTACH ? AS project", (f"file:{quote(str(source))}?mode=ro&immutable=1",))
    for name in HEADER:
        value: Any = connection.execute(f"PRAGMA project.{name}").get
        connection.execute(f"PRAGMA main.{name}={value}").fetchall()
    connection.execute("BEGIN")
    tables = plain_tables(contract)
    for table in tables:
        # Columns with values that their declared type would change are exported without it.
        altered: list[str] = []
        if at_risk := [column for column in table.columns if column.altered]:
            maxima = ", ".join(f"max({column.altered})" for column in at_risk)
            row: Any = connection.execute(f"SELECT {maxima} FROM project.{quoted(table.source)}").fetchone()
            altered = [column.name for column, changes in zip(at_risk, row, strict=True) if changes]
        connection.execute(create_plain(contract, contract.tables[table.source], altered))
        if table.autoincrement:
            connection.execute(SET_SEQUENCE, (table.name, table.source))
    return connection, tables


def _finish(connection: apsw.Connection, contract: Contract, tables: list[PlainTable]) -> SkippedTriggers:
    """Create indexes and triggers after the rows, so that no trigger fires, and commit. A trigger that refers to names
    that do not exist in the export would break every write to its table, so it is left out."""
    for table in tables:
        for index in table.indexes:
            connection.execute(index)
    skipped: SkippedTriggers = {}
    for name, statement in contract.triggers.items():
        try:
            connection.execute(statement)
            _compile_triggers(connection, connection.execute(TABLE_OF, (name,)).fetchone())
        except apsw.Error as problem:
            connection.execute(f"DROP TRIGGER IF EXISTS main.{quoted(name)}")
            skipped[name] = str(problem)
    connection.execute("COMMIT")
    return skipped


def _copy_rows(connection: apsw.Connection, table: PlainTable) -> None:
    if table.keeps_rowid:
        columns = f"(_rowid_, {_column_list(table)})"
        rows = _select_rows(table).replace("SELECT ", "SELECT _rowid_, ", 1)
    else:
        columns = ""
        rows = _select_rows(table)
    connection.execute(f"INSERT INTO main.{quoted(table.name)}{columns} {rows} ORDER BY _rowid_")


def _select_rows(table: PlainTable) -> str:
    return f"SELECT {', '.join(column.value for column in table.columns)} FROM project.{quoted(table.source)}"


def _column_list(table: PlainTable) -> str:
    return ", ".join(quoted(column.name) for column in table.columns)


def _compile_triggers(connection: apsw.Connection, found: Any) -> None:
    """Compile statements that fire the triggers of a table. Raises apsw errors."""
    columns = [quoted(str(name)) for (name,) in connection.execute(COLUMNS, (found[0],)).fetchall()]
    table = quoted(found[0])
    column_list = ", ".join(columns)
    assignments = ", ".join(f"{column}={column}" for column in columns)
    for statement in (
        f"INSERT INTO main.{table}({column_list}) SELECT {column_list} FROM main.{table}",
        f"UPDATE main.{table} SET {assignments}",
        f"DELETE FROM main.{table}",
    ):
        connection.execute(f"EXPLAIN {statement}").fetchall()
