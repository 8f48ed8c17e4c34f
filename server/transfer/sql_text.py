"""Write an exported database (clean_database.py) as SQL text that the sqlite3 command line reads back to the same
rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import IO, Any

import apsw

from ..common.sql_syntax import quoted
from ..schema.tables.plain_tables import PlainColumn, PlainTable
from .clean_database import HEADER, SkippedTriggers
from .sql_lines import concat_sql

#: Rows per INSERT statement.
ROWS_PER_INSERT = 50
STATEMENTS = (
    "SELECT sql FROM main.sqlite_schema WHERE type=? AND sql IS NOT NULL AND name<>'sqlite_sequence' ORDER BY rowid"
)
#: Written before the rows, which then only raise the value if they have larger keys.
SET_SEQUENCE = (
    "SELECT 'INSERT INTO sqlite_sequence(name, seq) VALUES(' || quote(name) || ',' || seq || ')' "
    "FROM main.sqlite_sequence WHERE name=?"
)


def write(connection: apsw.Connection, tables: Iterable[PlainTable], skipped: SkippedTriggers, out: IO[bytes]) -> None:
    out.write(b"PRAGMA foreign_keys=OFF;\n")
    for name in HEADER:
        if value := connection.pragma(name):
            out.write(f"PRAGMA {name}={value};\n".encode())
    out.write(b"BEGIN TRANSACTION;\n")
    for table, statement in zip(tables, _statements(connection, "table"), strict=True):
        out.write(f"{statement};\n".encode())
        if table.autoincrement:
            out.writelines(f"{count};\n".encode() for (count,) in connection.execute(SET_SEQUENCE, (table.name,)))
        head = f"INSERT INTO {quoted(table.name)} VALUES".encode()
        values = f"'(' || {concat_sql([_literal(column) for column in table.columns])} || ')'"
        for rows in _batches(connection.execute(f"SELECT {values} FROM {quoted(table.name)}")):
            out.write(head + ",\n".join([row[0] for row in rows]).encode() + b";\n")
    for kind in ("index", "trigger"):
        for statement in _statements(connection, kind):
            out.write(f"{statement};\n".encode())
    for name, reason in skipped.items():
        out.write(f"-- left out: trigger {' '.join(f'{name}: {reason}'.split())}\n".encode())
    out.write(b"COMMIT;\n")


def _statements(connection: apsw.Connection, kind: str) -> list[str]:
    rows: list[Any] = connection.execute(STATEMENTS, (kind,)).fetchall()
    return [row[0] for row in rows]


def _literal(column: PlainColumn) -> str:
    """Write text that contains U+0000 as bytes, because SQL text ends at the first U+0000."""
    name = quoted(column.name)
    if column.type not in ("TEXT", "ANY"):
        return f"quote({name})"
    zeros = f"typeof({name})='text' AND instr({name},char(0))"
    return f"CASE WHEN {zeros} THEN 'CAST(x''' || hex({name}) || ''' AS TEXT)' ELSE quote({name}) END"


def _batches(rows: Iterator[Any]) -> Iterator[list[Any]]:
    while batch := list(islice(rows, ROWS_PER_INSERT)):
        yield batch
