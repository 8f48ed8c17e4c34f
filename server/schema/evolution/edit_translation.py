"""Translate row operations written for an earlier contract to the current one (SPEC C13).

Only tables and properties that an operation names matter. Values are converted as an upgrade converts rows: a NULL that
stood for a changed default becomes the old default, new rows get the initial values of new properties, and NULLs of
removed properties are dropped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from functools import cache
from typing import Any

import apsw
from msgspec.structs import replace

from ...common.errors import MAX_ERRORS, Rejected
from ...common.json_values import encode_value
from ...common.model import Change, Commit, Edit, Expectation, NameChanges, Operation, Row, Unreverted, ValidationError
from ..canonical_json import InvalidValue
from ..contract import Contract
from ..contract_column import Column, describe_value
from ..contract_table import Table
from .renames import Renames
from .table_rebuild import conversion_sql

Values = Mapping[str, Any]


class Translation:
    """Translates edits from one contract to a later one. Call it with an edit.

    Raises Rejected `contract_changed`, listing each table and property that the edit needs and that no longer exists in
    compatible form.
    """

    def __init__(self, old: Contract, new: Contract, names: NameChanges) -> None:
        self.old = old
        self.new = new
        self.renames = Renames(old.tables, new.tables, names)
        self._compared = cache(self._compare_table)
        self.memory_bytes = old.memory_bytes + new.memory_bytes

    def __call__(self, edit: Edit) -> Edit:
        errors: list[ValidationError] = []
        operations = dict(self._operations(edit.operations, errors))
        expect = tuple(self._expectations(edit.expect, errors))
        if errors:
            reported = tuple(errors[:MAX_ERRORS])
            raise Rejected("contract_changed", f"the contract has changed: {reported[0].message}", reported)
        indexes = tuple(operations) if len(operations) < len(edit.operations) else ()
        return replace(edit, operations=tuple(operations.values()), expect=expect, indexes=indexes)

    def commit(self, commit: Commit, lost: Iterable[Unreverted]) -> tuple[Commit, list[Unreverted]]:
        """Translate the changes of a commit for its undo. Adds the former values that no longer fit to `lost`."""
        now_lost = [replace(each, table=self.renames.tables.get(each.table or "", each.table)) for each in lost]
        changes: list[Change] = []
        indexes: dict[int, int] = {}
        for index, change in enumerate(commit.changes):
            table = self._table(change.table)
            if table is not None and table.error is not None:
                now_lost.append(Unreverted("unknown", table.name, list(map(encode_value, change.key))))
            else:
                indexes[index] = len(changes)
                changes.append(change if table is None else table.change(change, now_lost))
        moves = tuple([(indexes[delete], indexes[insert]) for delete, insert in commit.moves if delete in indexes])
        return replace(commit, changes=tuple(changes), moves=moves), now_lost

    def _operations(
        self, operations: tuple[Operation, ...], errors: list[ValidationError]
    ) -> Iterator[tuple[int, Operation]]:
        for index, operation in enumerate(operations):
            table = self._table(operation.table)
            if table is None:
                yield index, operation
            elif table.error is None:
                values = table.values(operation, operation.values, errors)
                yield index, replace(operation, table=table.name, values=values)
            elif operation.op != "d" or table.new is not None:  # rows of a dropped table are already deleted
                errors.append(table.error)

    def _expectations(self, expect: tuple[Expectation, ...], errors: list[ValidationError]) -> Iterator[Expectation]:
        for expectation in expect:
            table = self._table(expectation.table)
            if table is None:
                yield expectation
            elif table.error is not None:
                errors.append(table.error)
            else:
                cells = {name: value for name, value in expectation.cells.items() if not table.is_dropped(name)}
                yield replace(expectation, table=table.name, cells=table.values(expectation, cells, errors))

    def _table(self, name: str) -> TableChanges | None:
        """None if the table has not changed, or if the earlier contract does not have it either."""
        return self._compared(name) if name in self.old.tables else None  # the cache must not keep unknown names

    def _compare_table(self, name: str) -> TableChanges | None:
        if (now := self.renames.tables.get(name)) is None or _text_kind(self.old, name) != _text_kind(self.new, now):
            return TableChanges(self.old.tables[name], None, {})
        table = TableChanges(self.renames.earlier[now], self.new.tables[now], self.renames.stored[name])
        differences = (table.error, table.dropped, table.retyped, table.defaults, table.added)
        return table if self.renames.is_moved(name) or any(differences) else None


def with_row_changes(old: Contract, new: Contract, names: NameChanges) -> NameChanges:
    """Add what a client needs, besides the names, to translate its drafts and undo steps."""
    renames = Renames(old.tables, new.tables, names)
    tables = {name: TableChanges(renames.earlier[now], new.tables[now], {}) for name, now in renames.tables.items()}
    return replace(
        names,
        rekeyed=[
            name
            for name, table in tables.items()
            if table.error or _text_kind(old, name) != _text_kind(new, table.name)
        ],
        filled={name: values for name, table in tables.items() if (values := table.filled_values())},
    )


def _text_kind(contract: Contract, table: str) -> str | None:
    """`plain` or `rich` for the updates of a shared text. Those of one kind mean nothing in the other."""
    return contract.shared_texts[table][1].shared_text if table in contract.shared_texts else None


class TableChanges:
    """Differences that matter to rows and edits of an earlier contract: either `error`, or those of some columns.

    `old` has the present names (see Renames); `names` maps the former column names of an edit to them.
    """

    def __init__(self, old: Table, new: Table | None, names: Mapping[str, str]) -> None:
        self.new = new
        self.name = old.name
        self._names = names
        self.error: ValidationError | None = None
        self.dropped: dict[str, Column] = {}
        self.retyped: dict[str, tuple[Column, Column]] = {}
        self.defaults: dict[str, Column] = {}
        self.added: Row = {}
        self._sparse = [frozenset(leaf.name for leaf in group.leaves) for group in old.root.groups if group.sparse]
        if new is None:
            self.error = ValidationError(f"the contract no longer has the table {old.name}", old.name)
        elif old.key != new.key or old.singleton != new.singleton:
            self.error = ValidationError(f"the key of {old.name} has changed", old.name)
        else:
            for name, column in old.columns.items():
                if name not in new.columns:
                    self.dropped[name] = column
                    continue
                if not column.has_same_type(new.columns[name]):
                    self.retyped[name] = column, new.columns[name]
                if not column.has_same_default(new.columns[name]):
                    self.defaults[name] = column
            for name, column in new.columns.items():
                if name not in old.columns and column.initial is not None and not column.has_time_default:
                    self.added[name] = column.to_stored(column.initial)

    def filled_values(self) -> dict[str, Any]:
        """The wire values that an upgrade stores where a row has none."""
        defaults = {
            name: _converted(column.default, *self.retyped[name]) if name in self.retyped else column.default
            for name, column in self.defaults.items()
        }
        return {name: encode_value(value) for name, value in (defaults | self.added).items() if value is not None}

    def is_dropped(self, former_name: str) -> bool:
        return self._names.get(former_name, former_name) in self.dropped

    def values(self, source: Operation | Expectation, specified: Values, errors: list[ValidationError]) -> Values:
        """Translate the values of an operation or expectation."""
        specified = {self._names.get(name, name): value for name, value in specified.items()}
        values = dict(specified)
        # An insert uses the default for every omitted column.
        is_new = isinstance(source, Operation) and source.op == "i"
        for name in self.defaults if is_new else self.defaults.keys() & specified.keys():
            # NULL does not stand for the default inside an optional object whose columns are all NULL.
            around = [leaves for leaves in self._sparse if name in leaves]
            present = all(any(specified.get(leaf) is not None for leaf in leaves) for leaves in around)
            if values.get(name) is None and present:
                values[name] = self.defaults[name].default
        for name in self.dropped.keys() & specified.keys():
            if values.pop(name) is not None:
                column = self.dropped[name]
                removed = f"{self.name} no longer has the property {'.'.join(column.path) or name}"
                errors.append(self._error(source, column, removed))
        for name in self.retyped.keys() & values.keys():
            old, new = self.retyped[name]
            value = values[name]
            values[name] = _converted(values[name], old, new)
            if value is not None and values[name] is None:
                changed = f"{name} of {self.name} has changed from {old.type_name} to {new.type_name}"
                errors.append(self._error(source, old, f"{changed}, which cannot hold {describe_value(value)}"))
        return self.added | values if is_new else values

    def change(self, change: Change, lost: list[Unreverted]) -> Change:
        """Translate both sides of a logged change. Adds the old values that no longer fit to `lost`."""
        source = Operation("u" if change.op == "u" else "i", self.name, change.key, {})
        old, new = (None if row is None else dict(self.values(source, row, [])) for row in (change.old, change.new))
        for former, cell in (change.old or {}).items():
            name = self._names.get(former, former)
            if name in self.dropped or (cell is not None and (old or {})[name] is None):
                key = list(map(encode_value, change.key))
                lost.append(Unreverted("unknown" if name in self.dropped else "rejected", self.name, key, (name,)))
                for row in filter(None, (old, new)):
                    row.pop(name, None)
        return Change(change.op, self.name, change.key, new, old)

    def _error(self, source: Operation | Expectation, column: Column, message: str) -> ValidationError:
        return ValidationError(message, self.name, list(source.key), column.pointer)


def _converted(value: Any, old: Column, new: Column) -> Any:
    """Convert a value like an upgrade converts rows. Returns None if it does not fit."""
    try:
        stored = old.to_stored(value)
    except InvalidValue:
        return None
    with closing(apsw.Connection(":memory:")) as connection:
        return connection.execute(f"SELECT {conversion_sql('?1', old, new)}", (stored,)).fetchall()[0][0]
