"""Checks the rows touched by a mutation: references, contract, list lengths and trees (SPEC M, C)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import apsw

from ...common.errors import MAX_ERRORS, Rejected
from ...common.model import Change, Key, ListLimit, Reference, Row, ValidationError, Value
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ...schema.contract_table import Table
from ...schema.validation.validation_limits import VALIDATION_SECONDS, limit_validation
from ..stored_tables import StoredTable
from ..wire_format import encode_key
from . import row_sql
from .text_limits import check_text_limits
from .touched_rows import TouchedRow, TouchedRows

#: Rows read by one query.
ROWS_PER_QUERY = 100


#: Maximum depth. Deeper rows are rejected.
MAX_DEPTH = 10_000


class WrongLength(Rejected):
    """A table, or the nested list of the row `key`, has too few or too many items."""

    def __init__(self, table: str, key: Key | None, count: int | None, limit: str) -> None:
        message = f"{table} would have {count} items; allowed are {limit}"
        if count is None:
            message = f"{table} must have {limit} items, including any that are hidden from you"
        where = None if key is None else encode_key(key)
        super().__init__("invalid", message, (ValidationError(message, table, where, "/" + table.rsplit(".", 1)[-1]),))
        self.table = table
        self._key = key
        self._limit = limit

    def without_count(self) -> WrongLength:
        return WrongLength(self.table, self._key, None, self._limit)


class TreeCheck:
    """Finds cycles in tables whose rows refer to a parent row in the same table (SPEC M13). Follows parents from
    touched rows to their roots, and visits each row only once."""

    def __init__(self, connection: apsw.Connection, table: str, key: str, parent: str) -> None:
        self._connection = connection
        self._table = table
        self._parent = parent
        self._select = row_sql.select(table, (key,), (parent,))
        self._depths: dict[Value, int] = {None: 0}

    def check(self, starts: Iterable[Value]) -> None:
        """Raise Rejected `cycle` if a row is its own ancestor or too deep."""
        for start in starts:
            self._check_ancestors(start)

    def _check_ancestors(self, start: Value) -> None:
        path: dict[Value, None] = {}
        at = start
        while at not in self._depths:
            if at in path:
                raise self._rejected(at, "the row would be its own ancestor")
            path[at] = None
            row: tuple[Value, ...] | None = self._connection.execute(self._select, (at,)).fetchone()
            at = row[0] if row is not None else None
        depth = self._depths[at]
        for row_key in reversed(path):
            depth += 1
            if depth > MAX_DEPTH:
                raise self._rejected(row_key, f"the row would be more than {MAX_DEPTH:,} rows away from its root")
            self._depths[row_key] = depth

    def _rejected(self, key: Value, why: str) -> Rejected:
        error = ValidationError(why, self._table, encode_key((key,)), "/" + self._parent.replace(".", "/"))
        return Rejected("cycle", f"{self._table} {[key]}: {why}", (error,))


class RowChecks:
    """Checks rows on the dry-run connection. Raises Rejected with the invalid values."""

    def __init__(self, connection: apsw.Connection, contract: Contract, shapes: Mapping[str, StoredTable]) -> None:
        self._connection = connection
        self._contract = contract
        self._shapes = shapes
        self._referring: list[tuple[str, Reference]] = [
            (name, reference) for name, table in contract.tables.items() for reference in table.references
        ]
        self._parents = {limit.table: (name, limit) for name, table in contract.tables.items() for limit in table.lists}
        self._loaded: list[tuple[str, Key, TouchedRow, Row | None]] = []

    def check_foreign_keys(self, changes: Sequence[Change]) -> None:
        """Check deferred foreign keys.

        Releasing a savepoint does not check them, so ask SQLite for their count.
        """
        if self._connection.status(apsw.SQLITE_DBSTATUS_DEFERRED_FKS)[0]:
            errors = tuple(self._dangling(changes)) or (ValidationError("a reference names a row that does not exist"),)
            raise Rejected("reference", errors[0].message, errors)

    def check_references(self, changes: Sequence[Change]) -> None:
        """Check references after changes that were written with foreign keys off.

        Raises Rejected with the offending changes.
        """
        errors: list[ValidationError] = []
        for change in changes:
            if found := self._dangling((change,)):
                errors.append(ValidationError(found[0].message, change.table, encode_key(change.key)))
            if len(errors) >= MAX_ERRORS:
                break
        if errors:
            raise Rejected("reference", errors[0].message, tuple(errors))

    def load_touched(self, touched: TouchedRows) -> bool:
        """Read all touched rows, and return whether the changes describe them exactly.

        `check_rows` then checks the rows read here.
        """
        # Completely changed rows are read in blocks, which costs a quarter of reading them one by one. This pays only
        # for tables with many such rows, and works only for those with a key of one column.
        keys: dict[str, list[Value]] = {}
        for name, key, touch in touched:
            if touch.columns is None and len(key) == 1:
                keys.setdefault(name, []).append(key[0])
        whole = {
            name: self._read_rows(self._shapes[name], found)
            for name, found in keys.items()
            if len(found) >= ROWS_PER_QUERY
        }
        self._loaded = [
            (name, key, touch, whole[name].get(key))
            if touch.columns is None and name in whole
            else (name, key, touch, self._read_row(name, key, touch))
            for name, key, touch in touched
        ]
        return all(touch.matches_row(found, self._shapes[name].columns) for name, _, touch, found in self._loaded)

    def load_single_update(self, change: Change) -> bool:
        """Use a single update as it is, without reading the row (instead of `load_touched`).

        Returns False if the contract needs other columns of the row for its checks.
        """
        new = change.new or {}
        table = self._contract.tables.get(change.table)
        needed = None if table is None else table.rules.columns_needed(new)
        if table is None or needed is None or not new.keys() >= set(needed):
            return False
        touch = TouchedRow(existed=True)
        touch.add(change)
        row = dict(zip(table.key, change.key, strict=True)) | new
        self._loaded = [(change.table, change.key, touch, row)]
        return True

    def check_rows(self, changes: Sequence[Change]) -> None:
        """Check the rows last read by `load_touched` against the contract, then list lengths and trees."""
        with limit_validation(VALIDATION_SECONDS):
            self._check_values()
        if {change.op for change in changes} - {"u"}:
            self._check_lengths()
        self._check_trees()
        if self._contract.shared_texts:
            check_text_limits(self._connection, self._contract, changes)

    def _check_values(self) -> None:
        errors: list[ValidationError] = []
        for name, key, touch, found in self._loaded:
            table = self._contract.tables.get(name)
            if table is None:
                raise Rejected(
                    "invalid", f"there is no table {name!r} in the contract", (ValidationError("unknown table", name),)
                )
            if found is not None:
                wire = None
                for error in table.rules.check(found, touch.columns):
                    wire = wire or encode_key(key)
                    errors.append(ValidationError(error.message, name, wire, error.pointer))
            if len(errors) >= MAX_ERRORS:
                break
        if errors:
            first = errors[0]
            raise Rejected("invalid", f"{first.table} {first.key}: {first.pointer}: {first.message}", tuple(errors))

    def _read_rows(self, shape: StoredTable, keys: list[Value]) -> dict[Key, Row]:
        found: dict[Key, Row] = {}
        sql = row_sql.select_several(shape.table, shape.key[0], shape.all, ROWS_PER_QUERY)
        for start in range(0, len(keys), ROWS_PER_QUERY):
            block = keys[start : start + ROWS_PER_QUERY]
            block += block[-1:] * (ROWS_PER_QUERY - len(block))
            rows: Any = self._connection.execute(sql, block)
            for cells in rows:
                found[cells[:1]] = dict(zip(shape.all, cells, strict=True))
        return found

    def _read_row(self, name: str, key: Key, touch: TouchedRow) -> Row | None:
        shape = self._shapes[name]
        table = self._contract.tables.get(name)
        needed = table.rules.columns_needed(touch.columns) if table is not None and touch.columns is not None else None
        columns = shape.columns if needed is None else tuple(sorted({*needed, *(touch.columns or ())} - set(shape.key)))
        found = self._connection.execute(row_sql.select(name, shape.key, columns), key).fetchone()
        if found is None:
            return None
        row: Row = dict(zip(shape.key, key, strict=True))
        row.update(zip(columns, found, strict=bool(columns)))
        return row

    def _dangling(self, changes: Sequence[Change]) -> list[ValidationError]:
        """Find touched rows with dangling references. Looks up single rows and never scans a table."""
        errors: list[ValidationError] = []
        for change in changes:
            for name, reference in self._referring:
                if change.op != "d" and name == change.table:
                    own = " AND ".join(f"a.{quoted(column)}=?" for column in self._shapes[name].key)
                    sql = f"SELECT 1 FROM main.{quoted(name)} a WHERE {own} AND {dangling_condition(reference)}"
                    if self._connection.execute(sql, change.key).fetchone() is not None:
                        columns = ", ".join(reference.columns)
                        message = f"{name}: {columns} refers to a row of {reference.table} that does not exist"
                        pointer = "/" + reference.columns[-1].replace(".", "/")
                        errors.append(ValidationError(message, name, encode_key(change.key), pointer))
                if reference.table == change.table and (
                    change.op == "d" or (change.op == "u" and (change.old or {}).keys() & set(reference.target))
                ):
                    errors += self._orphans(name, reference, change)
        return errors[:MAX_ERRORS]

    def _orphans(self, name: str, reference: Reference, change: Change) -> list[ValidationError]:
        shape = self._shapes[change.table]
        now = self._connection.execute(row_sql.select(shape.table, shape.key, shape.all), change.key).fetchone()
        old_row: Row = dict(zip(shape.all, now, strict=True)) if now is not None and change.op == "u" else {}
        old_row |= dict(zip(shape.key, change.key, strict=True)) | (change.old or {})
        values = [old_row.get(column) for column in reference.target]
        refers = " AND ".join(f"a.{quoted(column)}=?" for column in reference.columns)
        key_list = ", ".join(f"a.{quoted(column)}" for column in self._shapes[name].key)
        rows = self._connection.execute(
            f"SELECT {key_list} FROM main.{quoted(name)} a WHERE {refers} AND {dangling_condition(reference)} LIMIT 5",
            values,
        ).fetchall()
        message = f"{change.table} is still referred to by {name} ({', '.join(reference.columns)})"
        return [
            ValidationError(message, name, encode_key(row), "/" + reference.columns[-1].replace(".", "/"))
            for row in rows
        ]

    def _check_lengths(self) -> None:
        """Check `minItems` and `maxItems` of tables and of the nested lists of touched rows."""
        parents: dict[tuple[str, tuple[Value, ...]], tuple[str, ListLimit]] = {}
        tables: dict[str, Table] = {}
        for name, key, touch, found in self._loaded:
            table = self._contract.tables[name]
            if table.length != (0, None):
                tables[name] = table
            if found is not None:
                for limit in table.lists:
                    parents[limit.table, key] = name, limit
            if name in self._parents and touch.columns is None:
                parent, limit = self._parents[name]
                own = dict(zip(self._shapes[name].key, key, strict=True))
                parents[name, tuple(own[column] for column in limit.columns)] = parent, limit
        for name, table in tables.items():
            count = self._count(f"SELECT count(*) FROM main.{quoted(name)}")
            _check_length(count, *table.length, name, None)
        for (_, key), (parent, limit) in parents.items():
            if self._connection.execute(row_sql.select(parent, self._shapes[parent].key, ()), key).fetchone() is None:
                continue
            where = " AND ".join(f"{quoted(column)}=?" for column in limit.columns)
            count = self._count(f"SELECT count(*) FROM main.{quoted(limit.table)} WHERE {where}", key)
            _check_length(count, limit.minimum, limit.maximum, limit.table, key)

    def _count(self, sql: str, values: Sequence[Value] = ()) -> int:
        row: Any = self._connection.execute(sql, values).fetchone()
        return int(row[0])

    def _check_trees(self) -> None:
        moved: dict[str, list[Value]] = {}
        for name, key, touch, found in self._loaded:
            column = self._contract.tables[name].tree
            if column is not None and found is not None and (touch.columns is None or column in touch.columns):
                moved.setdefault(name, []).append(key[0])
        for name, keys in moved.items():
            column = self._contract.tables[name].tree
            assert column is not None
            TreeCheck(self._connection, name, self._shapes[name].key[0], column).check(keys)


def check_lengths(connection: apsw.Connection, table: Table) -> None:
    """Check `minItems` and `maxItems` of a whole table and of the nested lists of all its rows. Raises Rejected."""
    name = f"main.{quoted(table.name)}"
    if table.length != (0, None):
        rows: list[Any] = connection.execute(f"SELECT count(*) FROM {name}").fetchall()
        _check_length(rows[0][0], *table.length, table.name, None)
    for limit in table.lists:
        pairs = zip(limit.columns, table.key, strict=True)
        same = " AND ".join(f"b.{quoted(column)}=a.{quoted(key)}" for column, key in pairs)
        items = f"(SELECT count(*) FROM main.{quoted(limit.table)} b WHERE {same})"
        keys = ", ".join(f"a.{quoted(key)}" for key in table.key)
        for count, *key in connection.execute(f"SELECT {items}, {keys} FROM {name} a"):
            _check_length(count, limit.minimum, limit.maximum, limit.table, tuple(key))


def dangling_condition(reference: Reference) -> str:
    """SQL condition for rows `a` whose reference has no target."""
    some = " AND ".join(f"a.{quoted(column)} IS NOT NULL" for column in reference.columns)
    pairs = zip(reference.target, reference.columns, strict=True)
    match = " AND ".join(f"b.{quoted(target)}=a.{quoted(column)}" for target, column in pairs)
    return f"{some} AND NOT EXISTS(SELECT 1 FROM main.{quoted(reference.table)} b WHERE {match})"


def _check_length(count: int, minimum: int, maximum: int | None, table: str, key: Key | None) -> None:
    if count < minimum or (maximum is not None and count > maximum):
        raise WrongLength(table, key, count, f"at least {minimum}" if count < minimum else f"at most {maximum}")
