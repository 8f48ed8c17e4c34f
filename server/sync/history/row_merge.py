"""Merges the changes of another project into the current rows, property by property (SPEC H9, H10, H11).

A decision about a row covers the rows that belong to it: the items of its nested lists, its descendants in a tree, and
the rows that a cascade deletes with it. Only reads, through `Rows`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, NamedTuple, Protocol

from msgspec import Struct

from ...common.model import Change, Key, Row, Value
from ...schema.contract_table import ForeignKey, Table
from ..log.apply_changes import same_value
from .version_diff import row_change

#: Which side wins a conflict.
Prefer = Literal["ours", "theirs"]
#: The table and key of a row.
RowId = tuple[str, Key]


class Rows(Protocol):
    """The current rows of one project."""

    def get(self, table: str, key: Key) -> Row | None:
        """The cells outside the key, or None if there is no such row."""

    def find(self, table: str, columns: tuple[str, ...], values: Key) -> list[Key]:
        """The keys of the rows that have these values."""


class MergeConflict(Struct, frozen=True):
    """A conflict with the change `change` of the other project.

    `column` is a property that both sides changed, from `base` to `ours` and `theirs`. None: the conflict is about the
    whole row. `referrer`: one side deleted the row, and the other made a row of this table refer to it.
    """

    change: Change
    column: str | None = None
    base: Value = None
    ours: Value = None
    theirs: Value = None
    referrer: str | None = None

    def __str__(self) -> str:
        if self.column is not None:
            return f"{self.column} is {_short(self.ours)} in this project and {_short(self.theirs)} in the other"
        if self.referrer is not None:
            sides = ("the other project", "this one") if self.change.op == "d" else ("this project", "the other")
            return f"deleted in {sides[0]}, but a row of {self.referrer} in {sides[1]} needs it"
        return ROW_CONFLICTS[self.change.op]


#: Keyed by the operation of the other project.
ROW_CONFLICTS = {
    "i": "inserted in both projects with different values",
    "u": "deleted in this project and changed in the other",
    "d": "changed in this project and deleted in the other",
}


class MergeResult(NamedTuple):
    """The changes to apply to the current rows, and the conflicts."""

    changes: list[Change]
    conflicts: list[MergeConflict]


def merge_changes(
    tables: Mapping[str, Table], changes: Iterable[Change], ours: Rows, theirs: Rows, prefer: Prefer | None
) -> MergeResult:
    """Merge the `changes` that lead from the common ancestor of both projects to `theirs`.

    Without `prefer`, conflicts are resolved as with `ours`.
    """
    merge = _Merge(tables, ours, theirs, prefer)
    for change in changes:
        merge.add(change)
    merge.find_deleted_targets()
    merge.keep_rows()
    merge.choose_lists()
    merge.delete_orphans()
    return MergeResult(merge.changes(), merge.conflicts)


class _Link(NamedTuple):
    """A foreign key of `table`, and what happens to its row if the target is deleted."""

    table: str
    key: ForeignKey
    action: Literal["delete", "clear", "forbid"]


class _Merge:
    """The merged rows, as differences from ours."""

    def __init__(self, tables: Mapping[str, Table], ours: Rows, theirs: Rows, prefer: Prefer | None) -> None:
        self._tables = tables
        self._ours = ours
        self._theirs = theirs
        self._prefer = prefer
        self._winner = theirs if prefer == "theirs" else ours
        self._outgoing = {name: [_link(table, key) for key in table.foreign_keys] for name, table in tables.items()}
        self._incoming: dict[str, list[_Link]] = defaultdict(list)
        for links in self._outgoing.values():
            for link in links:
                self._incoming[link.key.table].append(link)
        self._merged: dict[RowId, Row | None] = {}
        #: Rows that one side deleted and the other needs.
        self._disputed: dict[RowId, None] = {}
        self._inserted_twice: list[RowId] = []
        self.conflicts: list[MergeConflict] = []

    def changes(self) -> list[Change]:
        found = (row_change(*row, self._ours.get(*row), cells) for row, cells in self._merged.items())
        return [change for change in found if change is not None]

    def add(self, change: Change) -> None:
        """Merge the change of one row, regardless of other rows."""
        row = change.table, change.key
        current = self._ours.get(*row)
        table = self._tables[change.table]
        if change.op == "i" and table.singleton:  # both sides got this row from the contract
            if update := row_change(*row, table.stored_defaults, change.new or {}):
                self.add(update)
        elif change.op == "u" and current is not None:
            self._merged[row] = self._merge_properties(change, current)
        elif change.op == "u":
            if not self._is_same_row(change.table, change.old or {}, change.new or {}):
                self._dispute(MergeConflict(change))
        elif change.op == "d" and current is not None:
            self._merged[row] = None
            if not self._is_same_row(change.table, current, change.old or {}):
                self._dispute(MergeConflict(change))
        elif change.op == "i" and current is None:
            self._merged[row] = change.new or {}
        elif current is not None and not self._is_same_row(change.table, current, change.new or {}):
            self.conflicts.append(MergeConflict(change))
            self._inserted_twice.append(row)
            self._merged[row] = (change.new or {}) if self._prefer == "theirs" else current

    def _merge_properties(self, change: Change, current: Row) -> Row:
        merged = dict(current)
        for column, value in (change.new or {}).items():
            base = (change.old or {}).get(column)
            now = current[column]
            if self._is_same(change.table, column, now, value):
                continue
            if not self._is_same(change.table, column, now, base):
                if self._is_same(change.table, column, value, base):
                    continue
                self.conflicts.append(MergeConflict(change, column, base, now, value))
                if self._prefer != "theirs":
                    continue
            merged[column] = value
        return merged

    def _dispute(self, conflict: MergeConflict) -> None:
        row = conflict.change.table, conflict.change.key
        if row not in self._disputed:
            self._disputed[row] = None
            self.conflicts.append(conflict)

    def find_deleted_targets(self) -> None:
        """Add the conflicts in which one side deleted a row, and the other made a row refer to it."""
        for _, link, target in list(self._dangling(list(self._merged))):
            # A reference that forbids the deletion can only be resolved by keeping its target.
            if link.action != "forbid" or (self._prefer and self._winner.get(*target) is not None):
                change = Change("u" if self._ours.get(*target) is None else "d", *target, None, None)
                self._dispute(MergeConflict(change, referrer=link.table))

    def keep_rows(self) -> None:
        """Restore the disputed rows that the preferred side has, with what they need and what belongs to them."""
        required = [row for row in self._disputed if self._winner.get(*row) is not None]
        kept = self._restore(required, ("delete", "forbid"))
        for row in kept:  # the list grows during the loop
            for link in self._incoming[row[0]]:
                values = self._values(row, self._get(row), link.key.target)
                for key in self._winner.find(link.table, link.key.columns, values):
                    referrer = link.table, key
                    cells = self._get(referrer)
                    if cells is None and link.action == "delete":
                        # If it also belongs to a row that stays deleted, `delete_orphans` removes it again.
                        kept += self._restore([referrer], ("forbid",))
                    elif cells is not None and link.action == "clear" and self._is_cleared(cells, link):
                        self._merged[referrer] = cells | dict(zip(link.key.columns, values, strict=True))

    def _restore(self, rows: list[RowId], actions: tuple[str, ...]) -> list[RowId]:
        """Restore rows, and the targets of their references with these actions. Returns all that were missing."""
        restored = []
        pending = list(rows)
        while pending:
            row = pending.pop()
            if self._get(row) is not None or (cells := self._winner.get(*row)) is None:
                continue
            self._merged[row] = cells
            restored.append(row)
            for link in self._outgoing[row[0]]:
                if link.action in actions and (target := self._missing_target(row, link)) is not None:
                    pending.append(target)
        return restored

    def choose_lists(self) -> None:
        """Two new rows with the same key are different things, so their nested lists are not mixed."""
        pending = list(self._inserted_twice)
        while pending:
            table, key = pending.pop()
            for link in self._incoming[table]:
                child = self._tables[link.table]
                if child.parent == table and link.key == child.foreign_keys[0]:
                    items = self._find(link.table, link.key.columns, key)
                    self._merged |= {item: self._winner.get(*item) for item in items}
                    pending += items

    def delete_orphans(self) -> None:
        """Carry out the deletions that remain for the rows that still refer to the deleted ones."""
        pending = list(self._merged)
        while pending:
            for row, link, _ in list(self._dangling([pending.pop()])):
                cells = self._get(row)
                if cells is None or self._missing_target(row, link) is None:
                    continue
                columns = link.key.columns
                preferred = self._winner.get(*row)
                if preferred and self._values(row, preferred, columns) != self._values(row, cells, columns):
                    self._merged[row] = cells | {name: preferred[name] for name in columns if name in preferred}
                elif link.action == "forbid":
                    continue  # the write path rejects the merge and names the row
                else:
                    self._merged[row] = None if link.action == "delete" else cells | dict.fromkeys(columns)
                pending.append(row)

    def _dangling(self, rows: Iterable[RowId]) -> Iterator[tuple[RowId, _Link, RowId]]:
        """Yield the references from and to these rows whose target is deleted: referrer, link and target."""
        for row in rows:
            if self._get(row) is not None:
                candidates = [(row, link) for link in self._outgoing[row[0]]]
            else:
                before = self._ours.get(*row)
                before = self._theirs.get(*row) if before is None else before
                candidates = [
                    (referrer, link)
                    for link in self._incoming[row[0]]
                    for referrer in self._find(link.table, link.key.columns, self._values(row, before, link.key.target))
                ]
            for referrer, link in candidates:
                if (target := self._missing_target(referrer, link)) is not None:
                    yield referrer, link, target

    def _missing_target(self, row: RowId, link: _Link) -> RowId | None:
        """The row that a merged row refers to, if one side has it and the merged rows do not."""
        cells = self._get(row)
        if cells is None:
            return None
        values = self._values(row, cells, link.key.columns)
        targets = self._find(link.key.table, link.key.target, values)
        if any(self._get(target) is not None for target in targets):
            return None
        return targets[0] if targets else None

    def _find(self, table: str, columns: tuple[str, ...], values: Key) -> list[RowId]:
        """The rows that have these values on either side."""
        if None in values:
            return []
        keys = [*self._ours.find(table, columns, values), *self._theirs.find(table, columns, values)]
        return [(table, key) for key in dict.fromkeys(keys)]

    def _get(self, row: RowId) -> Row | None:
        return self._merged[row] if row in self._merged else self._ours.get(*row)

    def _values(self, row: RowId, cells: Row | None, columns: tuple[str, ...]) -> Key:
        whole = (cells or {}) | dict(zip(self._tables[row[0]].key, row[1], strict=True))
        return tuple(whole.get(column) for column in columns)

    def _is_cleared(self, cells: Row, link: _Link) -> bool:
        return all(cells.get(column) is None for column in link.key.columns)

    def _is_same_row(self, table: str, one: Row, other: Row) -> bool:
        return all(self._is_same(table, column, one.get(column), other.get(column)) for column in one | other)

    def _is_same(self, table: str, column: str, one: Value, other: Value) -> bool:
        """SQL can store the default for which row operations store NULL."""
        default = self._tables[table].columns[column].default
        return same_value(default if one is None else one, default if other is None else other)


def _link(table: Table, key: ForeignKey) -> _Link:
    if key.on_delete == "SET NULL":
        return _Link(table.name, key, "clear")
    belongs = key.on_delete == "CASCADE" or key.columns == (table.tree,)
    return _Link(table.name, key, "delete" if belongs else "forbid")


def _short(value: Value) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "..."
