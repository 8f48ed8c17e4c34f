"""Merges the changes of another project into the current rows, property by property (SPEC H21). No I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Literal, NamedTuple

from msgspec import Struct

from ..model import Change, Key, Row, Value
from .apply_changes import same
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
        return ROWS[self.change.op]


#: Keyed by the operation of the other project.
ROWS = {
    "i": "inserted in both projects with different values",
    "u": "deleted here and changed there",
    "d": "changed here and deleted there",
}


class MergeResult(NamedTuple):
    """The changes to apply to the current rows, and the conflicts."""

    changes: list[Change]
    conflicts: list[MergeConflict]


def merged(theirs: Iterable[Change], here: ReadRow, there: ReadRow, prefer: Prefer | None) -> MergeResult:
    """Merge the changes `theirs`, which start from the common ancestor of both projects.

    `there` reads rows of the other project; it is used for rows that were deleted here and come back. Without `prefer`,
    conflicts are resolved as with `here`.
    """
    found = MergeResult([], [])
    for change in theirs:
        present = here(change.table, change.key)
        if change.op == "u" and present is not None:
            _property_by_property(change, present, prefer, found)
            continue
        target = None if change.op == "d" else change.new or {}
        name = change.table, change.key
        if row_change(*name, present, target) is None:
            continue
        expected = change.old if change.op == "d" else None
        if change.op == "u" or row_change(*name, present, expected) is not None:
            found.conflicts.append(MergeConflict(change))
            if prefer != "there":
                continue
            target = there(*name) if change.op == "u" else target
        if (applied := row_change(*name, present, target)) is not None:
            found.changes.append(applied)
    return found


def _property_by_property(change: Change, present: Row, prefer: Prefer | None, found: MergeResult) -> None:
    new: Row = {}
    for column, value in (change.new or {}).items():
        was, now = (change.old or {}).get(column), present[column]
        if same(now, value):
            continue
        if not same(now, was):
            found.conflicts.append(MergeConflict(change, column, was, now, value))
            if prefer != "there":
                continue
        new[column] = value
    if new:
        old = {column: present[column] for column in new}
        found.changes.append(Change("u", change.table, change.key, new, old))


def _short(value: Value) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "..."
