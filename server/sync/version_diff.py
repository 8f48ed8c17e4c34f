"""Computes the net changes between two versions: each row before and after (SPEC H).

Commits contain the old values too, so only the log is read, and only touched rows are kept in memory.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from itertools import chain

import apsw

from ..errors import Rejected
from ..model import Change, Commit, EncodedCommit, Key, Row
from .apply_changes import same
from .project_log import commits
from .schema_steps import rewrites_rows
from .wire_format import decode_commit

#: Commits read at once, and their size in bytes.
PAGE, PAGE_BYTES = 1000, 4 << 20
#: Maximum size of the rows kept in memory, and the estimated overhead per cell.
MAX_BYTES = 128 << 20
OVERHEAD = 64
#: Time limit for one answer in seconds.
SECONDS = 30.0


class Trace:
    """One row between two versions. Cells missing from `was` and `now` are NULL or did not change."""

    __slots__ = ("last", "now", "version", "was", "whole")

    def __init__(self, existed: bool) -> None:
        self.was: Row | None = {} if existed else None
        self.now: Row | None = {} if existed else None
        #: Whether `was` is complete.
        self.whole = not existed
        self.version = 0
        #: The last version that wrote each property.
        self.last: dict[str, int] = {}

    def take(self, change: Change, version: int) -> int:
        """Add a change. Returns the approximate number of bytes that this adds to memory."""
        new, old = change.new or {}, change.old or {}
        first: Row = {}
        if self.was is not None and not self.whole:
            first = {column: old[column] for column in old.keys() - self.was.keys()}
            self.was |= first
            self.whole = change.op == "d"
        if change.op == "u":
            assert self.now is not None, "the row exists according to the log"
            self.now.update(new)
        else:
            self.now = dict(new) if change.op == "i" else None
            self.last.clear()
        self.version = version
        self.last |= dict.fromkeys(new, version)
        return 2 * _size(first) + (_size(new) if change.op == "i" else 0)

    def change(self, table: str, key: Key) -> Change | None:
        """Return the net change, or None if there is none."""
        return row_change(table, key, self.was, self.now)


class VersionDiff:
    """The rows changed after version `start`, up to `end`. One thread at a time."""

    def __init__(self, start: int) -> None:
        self.start = self.end = start
        #: The first version whose schema steps rewrote rows, which the log does not describe. 0: none.
        self.rewritten = 0
        self._rows: dict[tuple[str, Key], Trace] = {}
        self._size = 0
        self._stated: list[Change] | None = None

    def read(self, log: apsw.Connection, end: int) -> VersionDiff:
        """Read commits up to a later version. Raises Damaged, and Rejected `too_large` or `over_budget`."""
        until = time.monotonic() + SECONDS
        while self.end < end:
            self.add(commits(log, self.end, min(PAGE, end - self.end), PAGE_BYTES))
            if time.monotonic() > until:
                raise Rejected("over_budget", f"there are too many commits since version {self.start} to compare")
        return self

    def add(self, encoded: Iterable[EncodedCommit]) -> None:
        """Add the next commits, in order. Raises Rejected `too_large`."""
        for each in encoded:
            assert each.version == self.end + 1, "versions have no gaps"
            self._take(decode_commit(each.json))
            if self._size > MAX_BYTES:
                raise Rejected("too_large", f"too much has changed since version {self.start} to compare")

    def _take(self, commit: Commit) -> None:
        self.end = commit.version
        if commit.kind == "schema" and not self.rewritten and rewrites_rows(commit.steps):
            self.rewritten = commit.version
        for change in commit.changes:
            name = (change.table, change.key)
            trace = self._rows.get(name)
            # A renamed table may have had this name before, with other rows.
            if trace is None or (self.rewritten and trace.now is None and change.op != "i"):
                trace = self._rows[name] = Trace(change.op != "i")
            self._size += trace.take(change, commit.version)

    def state(self, changes: Iterable[Change]) -> None:
        """Set the actual differences, if the log does not contain them (see `rewritten`)."""
        self._stated = list(changes)

    def __iter__(self) -> Iterator[tuple[Change, Trace]]:
        """Yield the net changes, in the order in which rows were first touched."""
        if self._stated is not None:
            unknown = Trace(existed=True)
            unknown.version = self.rewritten
            yield from ((change, self._rows.get((change.table, change.key), unknown)) for change in self._stated)
            return
        for (table, key), trace in self._rows.items():
            change = trace.change(table, key)
            if change is not None:
                yield change, trace

    def reverse_changes(self) -> list[Change]:
        """Return the changes that lead from `end` back to `start`."""
        return [inverse(change) for change, _ in self]


def row_change(table: str, key: Key, old: Row | None, new: Row | None) -> Change | None:
    """Return the change that turns one state of a row into another; None if they are equal. Missing cells are NULL."""
    if old is None or new is None:
        if new is not None:
            return Change("i", table, key, cells_of(new), None)
        return None if old is None else Change("d", table, key, None, cells_of(old))
    moved = [name for name in (old | new) if not same(old.get(name), new.get(name))]
    if not moved:
        return None
    return Change("u", table, key, {name: new.get(name) for name in moved}, {name: old.get(name) for name in moved})


def joined(*sequences: Iterable[Change]) -> list[Change]:
    """Combine several lists of changes, each continuing from the one before."""
    rows: dict[tuple[str, Key], Trace] = {}
    for change in chain.from_iterable(sequences):
        rows.setdefault((change.table, change.key), Trace(change.op != "i")).take(change, 0)
    found = [trace.change(table, key) for (table, key), trace in rows.items()]
    return [change for change in found if change is not None]


def inverse(change: Change) -> Change:
    """Return the change that undoes this one."""
    op = {"i": "d", "d": "i", "u": "u"}[change.op]
    return Change(op, change.table, change.key, change.old, change.new)  # type: ignore[arg-type]


def cells_of(row: Row) -> Row:
    """Return the cells without NULLs, as in inserts and deletes."""
    return {name: value for name, value in row.items() if value is not None}


def _size(row: Row) -> int:
    return sum(OVERHEAD + (len(value) if isinstance(value, str | bytes) else 0) for value in row.values())
