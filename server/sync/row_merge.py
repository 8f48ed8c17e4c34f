"""Merges the changes of another project into the current rows, property by property (SPEC H21). No I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Literal, NamedTuple

from msgspec import Struct

from ..model import Change, Key, Row, Value
from .apply_changes import same_value
from .version_diff import row_change

#: Which side wins a conflict.
Prefer = Literal["here", "there"]
#: Returns the current row, or None if there is none.
ReadRow = Callable[[str, Key], Row | None]


class MergeConflict(Struct, frozen=True):
    """A conflict with the change `change` of the other project.

    `column` is a property that both sides changed, from `was` to `here` and `there`. None: the conflict is about the
    whole row.
    """

    change: Change
    column: str | None = None
    was: Value = None
    here: Value = None
    there: Value = None

    def __str__(self) -> str:
        if self.column is not None:
            return f"{self.column} is {_short(self.here)} here and {_short(self.there)} there"
        return ROW_CONFLICTS[self.change.op]


#: Keyed by the operation of the other project.
ROW_CONFLICTS = {
    "i": "inserted in both projects with different values",
    "u": "deleted here and changed there",
    "d": "changed here and deleted there",
}


class MergeResult(NamedTuple):
    """The changes to apply to the current rows, and the conflicts."""

    changes: list[Change]
    conflicts: list[MergeConflict]


def merge_changes(theirs: Iterable[Change], here: ReadRow, there: ReadRow, prefer: Prefer | None) -> MergeResult:
    """Merge the changes `theirs`, which start from the common ancestor of both projects.

    `there` reads rows of the other project; it is used for rows that were deleted here and come back. Without `prefer`,
    conflicts are resolved as with `here`.
    """
    result = MergeResult([], [])
    for change in theirs:
        current = here(change.table, change.key)
        if change.op == "u" and current is not None:
            _merge_properties(change, current, prefer, result)
            continue
        target = None if change.op == "d" else change.new or {}
        name = change.table, change.key
        if row_change(*name, current, target) is None:
            continue
        expected = change.old if change.op == "d" else None
        if change.op == "u" or row_change(*name, current, expected) is not None:
            result.conflicts.append(MergeConflict(change))
            if prefer != "there":
                continue
            target = there(*name) if change.op == "u" else target
        if (applied := row_change(*name, current, target)) is not None:
            result.changes.append(applied)
    return result


def _merge_properties(change: Change, current: Row, prefer: Prefer | None, result: MergeResult) -> None:
    new: Row = {}
    for column, value in (change.new or {}).items():
        was, now = (change.old or {}).get(column), current[column]
        if same_value(now, value):
            continue
        if not same_value(now, was):
            result.conflicts.append(MergeConflict(change, column, was, now, value))
            if prefer != "there":
                continue
        new[column] = value
    if new:
        old = {column: current[column] for column in new}
        result.changes.append(Change("u", change.table, change.key, new, old))


def _short(value: Value) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "..."
