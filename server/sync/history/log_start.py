"""Finds where to cut a log, and collects what must outlive the entries before the cut (SPEC H14, H16)."""

from __future__ import annotations

from bisect import bisect_right
from contextlib import closing
from math import ceil
from pathlib import Path
from typing import Any

import apsw

from ...common.errors import Damaged
from ...common.model import Base, EncodedCommit, MergeSource
from ..log import dropped_history
from ..log.dropped_history import (
    STATE_TABLES,
    copy_table,
    dropped_version,
    file_hash,
    open_carryover,
    read_cut,
    read_start,
)
from ..log.log_entry import Cut, LogEntry, LogRecord, LogStart, decode, encode, entry_time, part_count
from ..log.project_log import (
    BODY_AT,
    DELETE_OLD_OUTCOMES,
    DIGEST_AT,
    OUTCOME_RETENTION_MS,
    ProjectLog,
    first_digest,
    last_position,
    pieces_needed_after,
    read_commits,
    short_digest,
    stored_entries,
)
from ..sqlite_transaction import transaction
from ..wire_format import decode_commit

LAST_ENTRY_OF_VERSION = "SELECT max(seq) FROM entries WHERE version=?"
FIRST_ENTRY_FROM_VERSION = "SELECT seq FROM entries WHERE version>=? ORDER BY version, seq LIMIT 1"
FIRST_READABLE_FROM_VERSION = """
SELECT seq, kind, body FROM entries WHERE version>=? AND kind!='lost' ORDER BY version, seq LIMIT 1
"""
#: Most cursors have the digest of the entry with the commit, or of a snapshot soon after it. Others get a reset.
CURSOR_DIGESTS = "SELECT digest FROM entries WHERE version=? AND seq<=? ORDER BY seq LIMIT 64"
VERSION_OF_ENTRY = "SELECT version FROM entries WHERE seq=?"
DELETE_OUTCOME = "DELETE FROM outcomes WHERE client=? AND counter=?"
RESET_CLIENTS = """
DELETE FROM clients WHERE client NOT IN (SELECT client FROM outcomes);
UPDATE clients SET (counter, at)=(SELECT max(counter), at FROM outcomes WHERE outcomes.client=clients.client)
"""
#: Each cut copies the project several times on every node. So the next one must wait a second for each MiB, unless the
#: project is small.
CUT_BYTES_PER_SECOND = 1 << 20
SMALL_PROJECT_BYTES = 8 << 20


def last_entry_to_drop(log: apsw.Connection, version: int) -> int:
    """Return the seq of the last entry with this version, or else of the entry that contains its commit."""
    seq: Any = log.execute(LAST_ENTRY_OF_VERSION, (version,)).get
    return int(seq or log.execute(FIRST_ENTRY_FROM_VERSION, (version,)).get)


def seconds_until_next_cut(log: apsw.Connection, size: int, now: int) -> int:
    """Return how long a project of `size` bytes must still wait after its last cut. `now` is in ms since 1970."""
    cut = read_cut(log)
    if cut is None or size < SMALL_PROJECT_BYTES:
        return 0
    body: Any = log.execute(BODY_AT, (cut.decided,)).get
    if not body:  # the entry was lost
        return 0
    elapsed = abs(now - entry_time(body)) / 1000  # a clock that was set back must not prolong the wait
    return max(0, ceil(size / CUT_BYTES_PER_SECOND - elapsed))


def commit_time(log: apsw.Connection, version: int) -> int | None:
    """Return when a version was committed, in ms since 1970; None if the log has no such version."""
    row: Any = log.execute(FIRST_READABLE_FROM_VERSION, (version,)).fetchone()
    if row is None:
        return None
    seq, kind, body = row
    return entry_time(log.execute(BODY_AT, (seq - part_count(body) + 1,)).get if kind == "part" else body)


def oldest_commit_time(log: apsw.Connection) -> int | None:
    """Return the time of the oldest commit that can be dropped; None if there is only one version."""
    return commit_time(log, max(1, dropped_version(log)) + 1)


def version_at(log: apsw.Connection, at: int) -> int:
    """Return the version that was current at a time, but at least the first one that the project still has."""
    first = max(1, dropped_version(log))
    later = range(first + 1, last_position(log).version + 1)
    return first + bisect_right(later, at, key=lambda version: commit_time(log, version) or at + 1)


def fork_source(log: apsw.Connection) -> MergeSource | None:
    """Return the version of another project that this one was forked from."""
    if (record := read_start(log)) is not None and (start := decode(record.body).start) is not None:
        return start.source
    row: Any = log.execute("SELECT body FROM entries WHERE seq=1 AND kind='base'").fetchone()
    return None if row is None else decode_commit(decode(row[0]).commits[0].json).source


def create_start(log: apsw.Connection, cut: Cut, rows: Base, path: Path) -> LogRecord:
    """Write the carryover of a cut to a new file, and return the start record. `rows`: the base of the cut's version.

    Raises Damaged.
    """
    last: Any = log.execute(VERSION_OF_ENTRY, (cut.seq,)).get
    commits: list[EncodedCommit] = []
    while (reached := cut.version + len(commits)) < last:
        commits += read_commits(log, reached, last - reached, 1 << 30)
    at = commit_time(log, cut.version) or 0
    with closing(apsw.Connection(str(path))) as carryover:
        carryover.execute("PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF").fetchall()
        state = ProjectLog(carryover, "", "", str(path))
        with transaction(carryover):
            _collect_state(log, cut.seq, state, carryover)
            dropped_history.remove_details(carryover, cut.version)
            dropped_history.store_kept(carryover, pieces_needed_after(log, cut.seq), commits)
            carryover.execute(DELETE_OLD_OUTCOMES, (at - OUTCOME_RETENTION_MS,))
        carryover.execute("VACUUM")
    cursors = tuple([short_digest(digest) for (digest,) in log.execute(CURSOR_DIGESTS, (cut.version, cut.seq))])
    digest: Any = log.execute(DIGEST_AT, (cut.seq,)).get
    start = LogStart(
        rows, Base(file_hash(path), path.stat().st_size, 0), digest, first_digest(log), cursors, fork_source(log)
    )
    (record,) = encode(LogEntry(cut.seq, cut.version, at, tuple(commits), kind="start", start=start))
    return record


def _collect_state(log: apsw.Connection, seq: int, state: ProjectLog, carryover: apsw.Connection) -> None:
    """Derive the tables as they were after an entry. Those of the log also know later entries, which a restore to an
    earlier version must not see."""
    for entry in stored_entries(log, 0, seq):
        if entry.start is None:
            state.index_entry(entry)
            continue
        hash = entry.start.carryover.hash
        try:
            with open_carryover(Path(log.filename).with_name(f"base-{hash}.db"), hash) as former:
                for table in STATE_TABLES:
                    copy_table(former, carryover, table)
        except Damaged:  # otherwise no later cut could ever be erased
            _recover_state(log, entry, carryover)
    carryover.execute("DELETE FROM pieces")


def _recover_state(log: apsw.Connection, start: LogEntry, carryover: apsw.Connection) -> None:
    """Derive the tables of a damaged carryover from those of the log, by removing what later entries have added. Named
    versions keep their current names."""
    for table in STATE_TABLES:
        copy_table(log, carryover, table)
    for entry in stored_entries(log, start.seq, last_position(log).seq):
        carryover.executemany(DELETE_OUTCOME, [recorded.id for recorded in entry.outcomes])
    carryover.execute(RESET_CLIENTS)
    carryover.execute("DELETE FROM contracts WHERE version>?", (start.version,))
    carryover.execute("DELETE FROM named_versions WHERE id>?", (start.seq,))
