"""Restores the rows of an earlier version, from the nearest earlier state and the log entries after it (SPEC H).

Uses the normal apply code, so the file has the same bytes as on every node at that version.
"""

from __future__ import annotations

from itertools import islice
from typing import Any, NamedTuple

import apsw

from ...common.errors import Rejected
from ..log.apply_changes import DatabaseWriter
from ..log.project_log import VERSION_AT, entries_after, published_snapshots
from ..wire_format import decode_commit

#: The first entry that reached or passed a version.
FIRST_ENTRY_OF_VERSION = "SELECT seq, version FROM entries WHERE version>=? ORDER BY version, seq LIMIT 1"
#: Entries per transaction. This does not affect the resulting file.
ENTRIES_PER_TRANSACTION = 200


class PastState(NamedTuple):
    """A past state: after entry `seq`. If `version` is inside the next entry, its first commits are added."""

    seq: int
    version: int


def find_state(log: apsw.Connection, version: int) -> PastState:
    """Return the state for a version: that of its published snapshot, or else the first with this version."""
    for snapshot in reversed(published_snapshots(log)):
        if snapshot.version == version:
            return PastState(snapshot.seq, version)
    row: Any = log.execute(FIRST_ENTRY_OF_VERSION, (version,)).fetchone()
    if row is None:
        raise Rejected("version_gone", f"the log has no version {version}")
    return PastState(row[0] if row[1] == version else row[0] - 1, version)


def is_between_entries(log: apsw.Connection, state: PastState) -> bool:
    """Whether the log can be continued from a state. It cannot if the state has only some commits of an entry."""
    return bool(log.execute(VERSION_AT, (state.seq,)).get == state.version)


def apply_until(writer: DatabaseWriter, log: apsw.Connection, target: PastState) -> int:
    """Apply log entries up to a state. Returns the time of the last entry.

    Raises Mismatch, Damaged, and Rejected `version_gone` if the log does not continue from the current position.
    """
    at = 0
    entries = entries_after(log, writer.position.seq, log.filename)
    while (remaining := target.seq - writer.position.seq) > 0:
        before = writer.position.seq
        with writer.batch():
            for to, entry in islice(entries, min(remaining, ENTRIES_PER_TRANSACTION)):
                if to.seq != writer.position.seq + 1:
                    gap = f"between {writer.position.seq} and {to.seq}"
                    raise Rejected("version_gone", f"the log lacks the entries {gap}")
                if entry is None:
                    writer.advance(to)
                else:
                    writer.apply(entry, [decode_commit(commit.json) for commit in entry.commits], to)
                    at = entry.at
        if writer.position.seq == before:
            raise Rejected("version_gone", f"the log ends at entry {before}")
    if writer.position.version < target.version:
        to, entry = next(entries)
        assert entry is not None, "the log has an entry for every version"
        commits = [decode_commit(commit.json) for commit in entry.commits if commit.version <= target.version]
        writer.apply_partial(commits)
        at = entry.at
    return at
