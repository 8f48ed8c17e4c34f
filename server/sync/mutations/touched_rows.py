"""Combines captured changes per row, and checks that they describe the current rows exactly."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ...common.model import Change, Key, Row
from ..history.version_diff import row_change
from ..log.apply_changes import same_value


class TouchedRow:
    """The combined changes of one row.

    `row`: its known cells, None if deleted. `is_complete`: all cells are known, because the row was inserted here.
    `columns`: the changed columns, None for all.
    """

    __slots__ = ("columns", "consistent", "existed", "row", "is_complete")

    def __init__(self, existed: bool) -> None:
        self.row: Row | None = {} if existed else None
        self.existed = existed
        self.is_complete = False
        self.columns: set[str] | None = set()
        self.consistent = True

    def add(self, change: Change) -> None:
        """Add a change. `consistent` becomes False if it contradicts an earlier one."""
        if change.op == "i":
            self.consistent = self.consistent and self.row is None
            self.row = dict(change.new or {})
            self.is_complete = True
            self.columns = None
        elif change.op == "d":
            self.consistent = self.consistent and self._matches(change.old or {}, exact=True)
            self.row = None
            self.is_complete = False
            self.columns = None
        else:
            self.consistent = self.consistent and self._matches(change.old or {}, exact=False)
            if self.row is not None:
                self.row.update(change.new or {})
                if self.columns is not None:
                    self.columns.update(change.new or {})

    def _matches(self, expected: Row, *, exact: bool) -> bool:
        """Whether the known cells match `expected`. With `exact`, a cell missing from `expected` is NULL."""
        if self.row is None:
            return False
        if not exact:
            names: Iterable[str] = expected if self.is_complete else self.row.keys() & expected.keys()
        else:
            names = self.row.keys() | expected.keys() if self.is_complete else self.row
        return all(same_value(self.row.get(name), expected.get(name)) for name in names)

    def matches_row(self, found: Row | None, columns: Iterable[str]) -> bool:
        """Whether the row, as read from the database, matches the changes. `columns`: all columns except the key."""
        if not self.consistent or (found is None) != (self.row is None):
            return False
        if found is None or self.row is None:
            return True
        names: Iterable[str] = columns if self.is_complete else self.row
        stored = list(map(found.get, names))
        expected = list(map(self.row.get, names))
        return stored == expected and list(map(type, stored)) == list(map(type, expected))


class TouchedRows:
    """All rows touched by a mutation, in the order of their first change."""

    def __init__(self, changes: Iterable[Change]) -> None:
        self._rows: dict[tuple[str, Key], TouchedRow] = {}
        for change in changes:
            name = (change.table, change.key)
            touch = self._rows.get(name)
            if touch is None:
                touch = self._rows[name] = TouchedRow(change.op != "i")
            touch.add(change)

    def __iter__(self) -> Iterator[tuple[str, Key, TouchedRow]]:
        for (table, key), touch in self._rows.items():
            yield table, key, touch


def changes_between(
    before: dict[tuple[str, Key], Row | None], after: dict[tuple[str, Key], Row | None]
) -> list[Change]:
    """Return changes that turn the rows `before` into `after`: first deletes, then inserts. Equal rows are left out."""
    changed = [name for name in after if row_change(*name, before[name], after[name]) is not None]
    changes = [row_change(*name, before[name], None) for name in changed]
    changes += [row_change(*name, None, after[name]) for name in changed]
    return [change for change in changes if change is not None]
