"""Compares two databases row by row (SPEC H).

Rollbacks need this if a schema change rewrote tables in between, because the log does not contain those changes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping

import apsw

from ...common.errors import Rejected
from ...common.model import Change, Key, Row
from ...common.sql_syntax import quoted
from ...schema.evolution.contract_upgrade import EarlierTable
from ..mutations import row_sql
from ..stored_tables import StoredTable, read_tables
from .version_diff import row_change, without_nulls

#: Time limit in seconds, and the number of rows between two checks of the clock.
TIMEOUT_SECONDS = 30.0
CHECK_INTERVAL = 1000


def changes_back_to(
    now: apsw.Connection, then: apsw.Connection, before: Mapping[str, EarlierTable | None]
) -> Iterator[Change]:
    """Yield the changes that restore the rows of `then` in the tables of `now`.

    `before` says how to read the tables of `now` from `then`; None excludes a table. Reads both databases completely.
    Raises Rejected `over_budget` if that takes too long.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    for name, shape in read_tables(now).items():
        present = _stored(shape)
        old = before.get(name)
        if old is None:
            if name not in before:
                yield from (_deletion(name, row) for row in _rows(now, present, deadline))
            continue
        for key, row in _rows(now, present, deadline):
            was = _row(then, old, key)
            if was is None:
                yield _deletion(name, (key, row))
            elif change := row_change(name, key, row, was | {column: row[column] for column in old.times}):
                yield change
        for key, row in _rows(then, old, deadline):
            if _row(now, present, key) is None:
                yield Change("i", name, key, without_nulls(row), None)


class StoredRows:
    """Reads the current rows of a database by key or by other columns."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        self._tables = {name: _stored(shape) for name, shape in read_tables(connection).items()}

    def get(self, table: str, key: Key) -> Row | None:
        """The cells outside the key, or None if there is no such row."""
        return _row(self._connection, self._tables[table], key)

    def find(self, table: str, columns: tuple[str, ...], values: Key) -> list[Key]:
        """The keys of the rows that have these values."""
        return self._connection.execute(row_sql.select(table, columns, self._tables[table].key), values).fetchall()


def _stored(shape: StoredTable) -> EarlierTable:
    return EarlierTable(shape.table, shape.key, {column: quoted(column) for column in shape.columns})


def _rows(connection: apsw.Connection, source: EarlierTable, deadline: float) -> Iterator[tuple[Key, Row]]:
    width = len(source.key)
    for number, cells in enumerate(connection.execute(_select(source))):
        if not number % CHECK_INTERVAL and time.monotonic() > deadline:
            why = "there are too many rows to compare within the time limit"
            raise Rejected("over_budget", f"a schema change rewrote tables since then, and {why}")
        yield cells[:width], dict(zip(source.values, cells[width:], strict=True))


def _row(connection: apsw.Connection, source: EarlierTable, key: Key) -> Row | None:
    where = " AND ".join(f"{quoted(column)}=?" for column in source.key)
    found = connection.execute(f"{_select(source)} WHERE {where}", key).fetchone()
    return None if found is None else dict(zip(source.values, found[len(key) :], strict=True))


def _select(source: EarlierTable) -> str:
    return f"SELECT {', '.join([*map(quoted, source.key), *source.values.values()])} FROM main.{quoted(source.name)}"


def _deletion(table: str, row: tuple[Key, Row]) -> Change:
    return Change("d", table, row[0], None, without_nulls(row[1]))
