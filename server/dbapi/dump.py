"""Exports a project as an SQL script, like `sqlite3`. Used by `Connection.iterdump`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..common.sql_syntax import quoted

if TYPE_CHECKING:
    from .connection import Connection

#: Leaves out Sharelite's and SQLite's own tables, and the `_full` views that the contract defines.
SCHEMA_OBJECTS = """SELECT type, name, sql FROM sqlite_schema WHERE sql IS NOT NULL AND tbl_name <> '_sharelite'
    AND tbl_name NOT GLOB 'sqlite_*' AND NOT (type = 'view' AND name GLOB '*_full')
    AND (:filter IS NULL OR tbl_name LIKE :filter) ORDER BY type <> 'table', rowid"""
COLUMNS = "SELECT name FROM pragma_table_info(?) ORDER BY cid"


def dump(connection: Connection, filter: str | None) -> Iterator[str]:
    """Yield the statements of the script. Reads in a read-only transaction, unless one is already open."""
    owns_transaction = not connection.in_transaction
    if owns_transaction:
        connection.begin("read_only")
    try:
        yield "BEGIN TRANSACTION;"
        after: list[str] = []
        for kind, name, sql in connection.cursor().execute(SCHEMA_OBJECTS, {"filter": filter}).all():
            if kind == "table":
                yield f"{sql};"
                yield from _rows(connection, name)
            else:
                after.append(f"{sql};")
        yield from after
        yield "COMMIT;"
    finally:
        if owns_transaction and connection.in_transaction:
            connection.rollback()


def _rows(connection: Connection, table: str) -> Iterator[str]:
    target = quoted(table)
    names = [name for (name,) in connection.cursor().execute(COLUMNS, (table,)).all()]
    cells = " || ',' || ".join(f"quote({quoted(name)})" for name in names)
    for (values,) in connection.cursor().execute(f"SELECT {cells} FROM {target}").all():
        yield f"INSERT INTO {target} VALUES({values});"
