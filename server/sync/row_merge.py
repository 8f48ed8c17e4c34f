"""Merges the changes of another project into the current rows, property by property (SPEC H21). No I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Literal, NamedTuple

from msgspec import Struct

from ..model import Change, Key, Row, Value
from .apply_changes import same_value
from .version_diff import row_change

#: Which side wins a conflict.
Prefer = Literal["ours", "theirs"]
#: Returns the current row, or None if there is none.
ReadRow = Callable[[str, Key], Row | None]


class MergeConflict(Struct, frozen=True):
    """A conflict with the change `change` of the other project.

    `column` is a property that both sides changed, from `base` to `ours` and `theirs`. None: the conflict is about the
    whole row.
    """

    change: Change
    column: str | None = None
    base: Value = None
    ours: Value = None
    theirs: Value = None

    def __str__(self) -> str:
        if self.column is not None:
            return f"{self.column} is {_short(self.ours)} in this project and {_short(self.theirs)} in the other"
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
    theirs: Iterable[Change], read_ours: ReadRow, read_theirs: ReadRow, prefer: Prefer | None
) -> MergeResult:
    """Merge the changes `theirs`, which start from the common ancestor of both projects.

    `read_theirs` is used only for rows that this project deleted and the merge restores. Without `prefer`, conflicts
    are resolved as with `ours`.
    """
    result = MergeResult([], [])
    for change in theirs:
        current = read_ours(change.table, change.key)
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
            if prefer != "theirs":
                continue
            target = read_theirs(*name) if change.op == "u" else target
        if (applied := row_change(*name, current, target)) is not None:
            result.changes.append(applied)
    return result


def _merge_properties(change: Change, current: Row, prefer: Prefer | None, result: MergeResult) -> None:
    new: Row = {}
    for column, value in (change.new or {}).items():
        base = (change.old or {}).get(column)
        now = current[column]
        if same_value(now, value):
            continue
        if not same_value(now, base):
            result.conflicts.append(MergeConflict(change, column, base, now, value))
            if prefer != "theirs":
                continue
        new[column] = value
    if new:
        old = {column: current[column] for column in new}
        result.changes.append(Change("u", change.table, change.key, new, old))


def _short(value: Value) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "..."
