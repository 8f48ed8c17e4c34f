"""The rows that the write check tests against a scope, as they were before a mutation and as they are after it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import apsw

from ...common.errors import Rejected
from ...common.model import Change, Key, Row, Value
from ...schema.roles.row_filter import RefersTo, with_dependencies
from ...schema.roles.scope import Scope
from ..log.apply_changes import same_value
from . import row_sql

RowName = tuple[str, Key]
Columns = tuple[str, ...]
#: Rows that one mutation may look up: enough to walk the deepest tree before and after, and more for each of its rows.
#: A chain of references that is not declared as a tree has no limit of its own.
MAX_LOOKUPS = 25_000
LOOKUPS_PER_ROW = 16


def tested_columns(scope: Scope) -> dict[str, Columns]:
    """For each visible table, the columns that decide about its rows: keys, references and those in conditions."""
    found: dict[str, set[str]] = {}
    for name in scope.tables:
        table = scope.contract.tables[name]
        found[name] = set(table.key).union(*table.unique, *(link.columns for link in table.foreign_keys))
    for rows in with_dependencies(rows for each in scope.tables.values() for rows in (each.held, each.writable)):
        found[rows.table].update(test.column for test in rows.tests if not isinstance(test, RefersTo))
    return {name: tuple(sorted(columns)) for name, columns in found.items()}


class RowReader:
    """Reads the tested columns of single rows for one mutation. Raises Rejected if it reads too many."""

    def __init__(self, connection: apsw.Connection, columns: Mapping[str, Columns]) -> None:
        self._connection = connection
        self._columns = columns
        self._lookups_left = MAX_LOOKUPS

    def allow(self, rows: int) -> None:
        """Raise the limit for this many rows of the mutation itself."""
        self._lookups_left += rows * LOOKUPS_PER_ROW

    def read(self, table: str, columns: Columns, values: tuple[Value, ...]) -> Row | None:
        self._lookups_left -= 1
        if self._lookups_left < 0:
            raise Rejected(
                "over_budget",
                "checking this mutation against your role and selection follows too many references; "
                "split it, or nest its rows less deeply",
            )
        wanted = self._columns[table]
        found = self._connection.execute(row_sql.select(table, columns, wanted), values).fetchone()
        return None if found is None else dict(zip(wanted, found, strict=True))


class RowState:
    """The rows at one moment of a mutation. `find` is a `FindRow`."""

    def __init__(self, reader: RowReader, scope: Scope) -> None:
        self._reader = reader
        self._tables = scope.contract.tables
        self._found: dict[tuple[str, Columns, tuple[Value, ...]], Row | None] = {}
        self._replaced: dict[str, dict[Key, Row | None]] = {}
        self._indexed: set[tuple[str, Columns]] = set()

    def replace(self, table: str, key: Key, row: Row | None) -> None:
        """Use this row instead of the stored one. Call it for all changed rows before the next `find`."""
        self._replaced.setdefault(table, {})[key] = row

    def find(self, table: str, columns: Columns, values: tuple[Value, ...]) -> Row | None:
        replaced = self._replaced.get(table)
        if replaced and (table, columns) not in self._indexed:
            self._indexed.add((table, columns))
            for each in filter(None, replaced.values()):
                self._found[table, columns, cells_of(each, columns)] = each
        name = (table, columns, values)
        if name not in self._found:
            row = self._reader.read(table, columns, values)
            is_replaced = row is not None and replaced and cells_of(row, self._tables[table].key) in replaced
            self._found[name] = None if is_replaced else row
        return self._found[name]


class ChangedRow(NamedTuple):
    """The net effect of a mutation on a row. `before` and `after` have at least the key, the tested and the changed
    columns, unless the table is hidden; None if the row does not exist then."""

    table: str
    key: Key
    before: Row | None
    after: Row | None
    changed: list[str]


def changed_rows(changes: Iterable[Change], scope: Scope, reader: RowReader) -> list[ChangedRow]:
    """Combine the changes of each row. They must be in order, and the reader must see their result."""
    by_row: dict[RowName, list[Change]] = {}
    for change in changes:
        by_row.setdefault((change.table, change.key), []).append(change)
    reader.allow(len(by_row))
    rows = []
    for (table, key), own in by_row.items():
        if table not in scope.tables:
            rows.append(ChangedRow(table, key, None, None, []))
            continue
        key_columns = scope.contract.tables[table].key
        known: Row = dict(zip(key_columns, key, strict=True))
        if all(change.op == "u" for change in own):
            known |= reader.read(table, key_columns, key) or {}
        before = _fold(known, [(change.op == "u", change.old) for change in reversed(own)])
        after = _fold(known, [(change.op == "u", change.new) for change in own])
        old = before or known
        new = after or known
        changed = [name for name in old | new if not same_value(old.get(name), new.get(name))]
        rows.append(ChangedRow(table, key, before, after, changed))
    return rows


def _fold(known: Row, steps: Iterable[tuple[bool, Row | None]]) -> Row | None:
    """Apply the cells of updates, and the whole rows (or None) of inserts and deletes."""
    row: Row | None = dict(known)
    for is_update, cells in steps:
        if not is_update:
            row = None if cells is None else known | cells
        elif row is not None:
            row.update(cells or {})
    return row


def cells_of(row: Row, columns: Columns) -> tuple[Value, ...]:
    return tuple([row.get(column) for column in columns])
