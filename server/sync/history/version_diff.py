"""Computes the net changes between two versions: each row before and after (SPEC H).

Commits contain the old values too, so only the log is read, and only touched rows are kept in memory.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from itertools import chain

import apsw

from ...common.errors import Rejected
from ...common.model import Change, Commit, EncodedCommit, Key, Row
from ...processes.budget import Reservation
from ..log.apply_changes import same_value
from ..log.project_log import read_commits
from ..log.schema_steps import rewrites_rows
from ..wire_format import decode_commit

#: Commits read at once, and their size in bytes.
PAGE = 1000
PAGE_BYTES = 4 << 20
#: Maximum size of the rows kept in memory, and the estimated overhead per cell and per row.
MAX_BYTES = 384 << 20
OVERHEAD = 64
ROW_OVERHEAD = 600
#: Time limit for one answer in seconds.
TIMEOUT_SECONDS = 30.0


class RowDiff:
    """One row between two versions. Cells missing from `old` and `new` are NULL or did not change."""

    __slots__ = ("column_versions", "new", "version", "old", "is_complete")

    def __init__(self, existed: bool) -> None:
        self.old: Row | None = {} if existed else None
        self.new: Row | None = {} if existed else None
        #: Whether `old` is complete.
        self.is_complete = not existed
        self.version = 0
        #: The last version that wrote each property.
        self.column_versions: dict[str, int] = {}

    def add(self, change: Change, version: int) -> int:
        """Add a change. Returns the approximate number of bytes that this adds to memory, or frees."""
        new = change.new or {}
        old = change.old or {}
        first: Row = {}
        if self.old is not None and not self.is_complete:
            first = {column: old[column] for column in old.keys() - self.old.keys()}
            self.old |= first
            self.is_complete = change.op == "d"
        size = _size(first) + _size(new)
        if change.op == "u":
            assert self.new is not None, "the row exists according to the log"
            size -= _size({column: self.new[column] for column in new if column in self.new})
            self.new.update(new)
        else:
            size -= _size(self.new or {})
            self.new = dict(new) if change.op == "i" else None
            self.column_versions.clear()
        self.version = version
        self.column_versions |= dict.fromkeys(new, version)
        return size

    def change(self, table: str, key: Key) -> Change | None:
        """Return the net change, or None if there is none."""
        return row_change(table, key, self.old, self.new)


class VersionDiff:
    """The rows changed after version `start`, up to `end`. One thread at a time."""

    def __init__(self, start: int, memory: Reservation) -> None:
        """`memory` grows with the rows. The caller releases it."""
        self._memory = memory
        self.start = self.end = start
        #: The first version whose schema steps rewrote rows, which the log does not describe. 0: none.
        self.rewritten = 0
        self._rows: dict[tuple[str, Key], RowDiff] = {}
        self._size = self._reserved = 0
        self._override: list[Change] | None = None

    def read(self, log: apsw.Connection, end: int) -> VersionDiff:
        """Read commits up to a later version. Raises Damaged, Unavailable, Rejected `too_large` or `over_budget`."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.end < end:
            self.add(read_commits(log, self.end, min(PAGE, end - self.end), PAGE_BYTES))
            if time.monotonic() > deadline:
                raise Rejected("over_budget", f"there are too many commits since version {self.start} to compare")
        return self

    def add(self, encoded: Iterable[EncodedCommit]) -> None:
        """Add the next commits, in order. Raises Rejected `too_large`."""
        for each in encoded:
            assert each.version == self.end + 1, "versions have no gaps"
            self._add_commit(decode_commit(each.json))
            self._reserve()

    def _reserve(self) -> None:
        if self._size > MAX_BYTES:
            raise Rejected("too_large", f"too much has changed since version {self.start} to compare")
        if self._size > self._reserved:
            self._memory.add(self._size - self._reserved)
            self._reserved = self._size

    def collect(self, changes: Iterable[Change]) -> list[Change]:
        """List changes from another source within the same limits. Raises Rejected `too_large`, Unavailable."""
        collected = []
        for change in changes:
            self._size += ROW_OVERHEAD + _size(change.old or {}) + _size(change.new or {})
            self._reserve()
            collected.append(change)
        return collected

    def _add_commit(self, commit: Commit) -> None:
        self.end = commit.version
        if commit.kind == "schema" and not self.rewritten and rewrites_rows(commit.steps):
            self.rewritten = commit.version
        for change in commit.changes:
            name = (change.table, change.key)
            row = self._rows.get(name)
            # A renamed table may have had this name before, with other rows.
            if row is None or (self.rewritten and row.new is None and change.op != "i"):
                row = self._rows[name] = RowDiff(change.op != "i")
                self._size += ROW_OVERHEAD + sum(len(part) for part in change.key if isinstance(part, str | bytes))
            self._size += row.add(change, commit.version)

    def override(self, changes: Iterable[Change]) -> None:
        """Set the actual differences, if the log does not contain them (see `rewritten`)."""
        self._override = list(changes)

    def __iter__(self) -> Iterator[tuple[Change, RowDiff]]:
        """Yield the net changes, in the order in which rows were first touched."""
        if self._override is not None:
            unknown = RowDiff(existed=True)
            unknown.version = self.rewritten
            yield from ((change, self._rows.get((change.table, change.key), unknown)) for change in self._override)
            return
        for (table, key), row in self._rows.items():
            change = row.change(table, key)
            if change is not None:
                yield change, row

    def reverse_changes(self) -> list[Change]:
        """Return the changes that lead from `end` back to `start`."""
        return [inverse(change) for change, _ in self]


def row_change(table: str, key: Key, old: Row | None, new: Row | None) -> Change | None:
    """Return the change that turns one state of a row into another; None if they are equal. Missing cells are NULL."""
    if old is None or new is None:
        if new is not None:
            return Change("i", table, key, without_nulls(new), None)
        return None if old is None else Change("d", table, key, None, without_nulls(old))
    changed = [name for name in (old | new) if not same_value(old.get(name), new.get(name))]
    if not changed:
        return None
    return Change("u", table, key, {name: new.get(name) for name in changed}, {name: old.get(name) for name in changed})


def combine_changes(*sequences: Iterable[Change]) -> list[Change]:
    """Combine several lists of changes, each continuing from the one before."""
    rows: dict[tuple[str, Key], RowDiff] = {}
    for change in chain.from_iterable(sequences):
        rows.setdefault((change.table, change.key), RowDiff(change.op != "i")).add(change, 0)
    found = [row.change(table, key) for (table, key), row in rows.items()]
    return [change for change in found if change is not None]


def inverse(change: Change) -> Change:
    """Return the change that undoes this one."""
    op = {"i": "d", "d": "i", "u": "u"}[change.op]
    return Change(op, change.table, change.key, change.old, change.new)  # type: ignore[arg-type]


def without_nulls(row: Row) -> Row:
    """Return the cells without NULLs, as in inserts and deletes."""
    return {name: value for name, value in row.items() if value is not None}


def _size(row: Row) -> int:
    return sum(OVERHEAD + (len(value) if isinstance(value, str | bytes) else 0) for value in row.values())
