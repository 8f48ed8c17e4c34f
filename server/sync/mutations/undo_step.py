"""Combines the commits that an undo reverts into their net effect on each row. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from ...common.model import Change, Key, Row, StepRow
from ...schema.contract import Contract
from ..history.version_diff import combine_changes, row_change
from ..log.apply_changes import same_value
from .moved_rows import FormerKeys
from .scope_rows import RowName


class StepEffect:
    """If another user has written between the commits, the step counts only from then on, so that undo keeps it."""

    def __init__(self, contract: Contract) -> None:
        self._texts = contract.shared_texts
        #: In the order of their last change, so that the effects of stored triggers follow their causes.
        self._rows: dict[RowName, StepRow] = {}
        #: Deleted rows whose keys moved rows have taken.
        self._displaced: list[StepRow] = []
        self._typed: list[RowName] = []
        self._version = 0

    def rows(self) -> tuple[StepRow, ...]:
        return (*self._displaced, *self._rows.values())

    def add(self, version: int, changes: Sequence[Change], former_keys: FormerKeys) -> None:
        """Add the next commit."""
        if version > self._version + 1:
            self._forget_typing()
        self._version = version
        moved = {*former_keys, *((table, former) for (table, _), former in former_keys.items())}
        ends = combine_changes(change for change in changes if (change.table, change.key) in moved)
        cells = {(change.table, change.key): change.new or change.old or {} for change in ends}
        for (table, key), former in former_keys.items():
            self._move(table, former, key)
            if change := row_change(table, key, cells[table, former], cells[table, key]):
                self._add(change)
        for change in changes:
            if (change.table, change.key) not in moved:
                self._add(change)

    def _forget_typing(self) -> None:
        """Typing of others may build on it now. So if the step goes on to delete the text, undo restores all of it."""
        for name in self._typed:
            if name in self._rows and self._rows[name].old is None:
                del self._rows[name]
        self._typed.clear()

    def _move(self, table: str, former: Key, key: Key) -> None:
        row = self._rows.pop((table, former), None)
        if row is None or row.new is None:
            row = StepRow(table, former, former, {}, {})
        if (displaced := self._rows.pop((table, key), None)) and displaced.new is None:
            self._displaced.append(displaced)
        self._rows[table, key] = replace(row, key=key)

    def _add(self, change: Change) -> None:
        name = (change.table, change.key)
        earlier = self._rows.pop(name, None)
        row = earlier and _followed_by(earlier, change)
        row = row or StepRow(change.table, change.key, change.key, change.old, change.new)
        if row.old is not None or row.new is not None:
            self._rows[name] = row
        if change.op == "i" and change.table in self._texts:
            self._typed.append(name)


def _followed_by(row: StepRow, change: Change) -> StepRow | None:
    """None if another user has made the earlier changes of the row irrelevant."""
    if (row.new is None) != (change.op == "i"):
        return None
    found = change.old or {}
    written = change.new or {}
    if row.new is None:
        nulls: Row = dict.fromkeys((row.old or {}) | written)
        return replace(row, old=nulls | (row.old or {}), new=nulls | written)
    compared = row.new if change.op == "d" else found
    overwritten = {name for name in compared if not same_value(row.new.get(name), found.get(name))}
    new = None if change.op == "d" else row.new | written
    if row.old is None:
        return None if overwritten and change.op == "u" else replace(row, new=new)
    return replace(row, old=found | {name: cell for name, cell in row.old.items() if name not in overwritten}, new=new)
