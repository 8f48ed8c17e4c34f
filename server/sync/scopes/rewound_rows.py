"""The rows of a project at any recent version: those of data.db, and over them the rows that commits have changed."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Mapping
from operator import length_hint
from typing import Any

import apsw

from ...common.model import Change, Key, Row, Value
from ...schema.contract_table import Table
from ..mutations import row_sql

Columns = tuple[str, ...]
#: By table and key. None: the row does not exist.
RowsByKey = dict[tuple[str, Key], Row | None]
#: Estimated memory of a row and of a cell, without texts and blobs.
ROW_BYTES = 300
CELL_BYTES = 50


class RewoundRows:
    """Starts at the version of a connection's read transaction. Rows include their key; a missing cell is NULL.

    `spend` is told about the memory that cached rows take.
    """

    def __init__(self, connection: apsw.Connection, tables: Mapping[str, Table], spend: Callable[[int], None]) -> None:
        self._connection = connection
        self._tables = tables
        self._spend = spend
        #: By table: its columns, and the query for one key.
        self._queries: dict[str, tuple[Columns, str]] = {}
        #: These take precedence over the database.
        self._known: RowsByKey = {}
        #: The keys of the known rows, by table, columns and their values. Each index is built at its first use.
        self._indexes: dict[str, dict[Columns, dict[tuple[Value, ...], dict[Key, None]]]] = {}

    def get(self, table: str, key: Key) -> Row | None:
        name = (table, key)
        if name in self._known:
            return self._known[name]
        names, sql = self._query(table)
        found: Any = self._connection.execute(sql, key).fetchall()
        row = self._row(names, found[0]) if found else None
        self._put(table, key, row)
        return row

    def find(self, table: str, columns: Columns, values: tuple[Value, ...]) -> Row | None:
        """The row with these values in its key or in a unique set of columns."""
        if columns == self._tables[table].key:
            return self.get(table, values)
        found = list(self.find_all(table, columns, values))
        return found[0][1] if found else None

    def find_all(self, table: str, columns: Columns, values: tuple[Value, ...]) -> Generator[tuple[Key, Row]]:
        """The rows with these values, none of which is NULL. Read no other rows until it ends."""
        for key in list(self._index(table, columns).get(values, ())):
            yield key, self._known[table, key] or {}
        names, _ = self._query(table)
        cursor: Any = self._connection.execute(row_sql.select(table, columns, names), values)
        try:
            for found in cursor:
                row = self._row(names, found)
                key = cells(row, self._tables[table].key)
                if (table, key) not in self._known:
                    self._put(table, key, row)
                    yield key, row
        finally:
            cursor.close(True)

    def around(self, changes: Iterable[Change]) -> tuple[RowsByKey, RowsByKey]:
        """The rows that the commit of the current version has changed: before and after it. Pass its changes in reverse
        order."""
        before: RowsByKey = {}
        after: RowsByKey = {}
        for change in changes:
            name = (change.table, change.key)
            if name not in after:
                is_update = change.op == "u"
                before[name] = after[name] = self.get(*name) if is_update else self._written(change, change.new, None)
            before[name] = self._written(change, change.old, before[name])
        return before, after

    def rewind(self, before: RowsByKey) -> None:
        """Go back one version, with the result of `around`."""
        for (table, key), row in before.items():
            self._put(table, key, row)

    def advance(self, changes: Iterable[Change]) -> None:
        """Go forward one version."""
        for change in changes:
            row = self.get(change.table, change.key) if change.op == "u" else None
            self._put(change.table, change.key, self._written(change, change.new, row))

    def _written(self, change: Change, written: Row | None, row: Row | None) -> Row | None:
        """A row with the new or the old cells of a change."""
        if written is None:
            return None
        if change.op != "u":
            row = dict(zip(self._tables[change.table].key, change.key, strict=True))
        assert row is not None, "the log updates only rows that exist"
        self._spend(ROW_BYTES + CELL_BYTES * len(row))
        return row | written

    def _put(self, table: str, key: Key, row: Row | None) -> None:
        if indexes := self._indexes.get(table):
            previous = self._known.get((table, key))
            for columns, index in indexes.items():
                if previous is not None:
                    del index[cells(previous, columns)][key]
                if row is not None:
                    index.setdefault(cells(row, columns), {})[key] = None
        self._known[table, key] = row

    def _index(self, table: str, columns: Columns) -> dict[tuple[Value, ...], dict[Key, None]]:
        indexes = self._indexes.setdefault(table, {})
        if columns not in indexes:
            index = indexes[columns] = {}
            for (name, key), row in self._known.items():
                if name == table and row is not None:
                    index.setdefault(cells(row, columns), {})[key] = None
        return indexes[columns]

    def _query(self, table: str) -> tuple[Columns, str]:
        if table not in self._queries:
            names = tuple(self._tables[table].columns)
            self._queries[table] = names, row_sql.select(table, self._tables[table].key, names)
        return self._queries[table]

    def _row(self, names: Columns, values: tuple[Value, ...]) -> Row:
        self._spend(ROW_BYTES + CELL_BYTES * len(names) + sum(map(length_hint, values)))
        return dict(zip(names, values, strict=True))


def cells(row: Row, columns: Columns) -> tuple[Value, ...]:
    return tuple(map(row.get, columns))
