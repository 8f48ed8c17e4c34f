"""Repairs a damaged log.db on a single node by rebuilding it from its entries (SPEC L7).

The entries are read without page checksums, because their digests show exactly which ones are sound. A flipped bit
then costs one entry instead of a page or a whole table. An entry that cannot be read becomes a placeholder with the
same seq, so that data.db, clients and the backup continue from their positions.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import chain, islice
from typing import Any, NamedTuple

import apsw

from ..common.errors import Damaged
from ..storage.project_databases import ProjectDatabases
from ..sync.log import digests
from ..sync.log.apply_changes import SYSTEM_ERRORS, describe_file_error, has_wrong_content
from ..sync.log.dropped_history import copy_table, read_start
from ..sync.log.log_entry import LogEntry, LogRecord, decode, join, part_number
from ..sync.log.project_log import ENTRIES_AFTER, LogPosition, ProjectLog
from ..sync.sqlite_transaction import transaction

logger = logging.getLogger(__name__)

#: Entries per transaction.
ENTRIES_PER_TRANSACTION = 1000
#: Damage can change the type of a value.
RECORD = "SELECT CAST(ifnull(digest,'') AS BLOB), CAST(ifnull(body,'') AS BLOB) FROM entries WHERE seq=?"
#: Reads only the index, so it works if the last page of the table is damaged.
NEWEST_VERSION = "SELECT max(version) FROM entries WHERE version IS NOT NULL"
EPOCH = "SELECT epoch FROM identity"
DATA_POSITION = 'SELECT epoch, seq, version, log_digest FROM "_sharelite" WHERE id=1 AND project=?'
#: Without `pieces`, because new entries must not refer to the pieces of lost ones.
DERIVED_TABLES = "SELECT name FROM sqlite_schema WHERE type='table' AND name NOT IN ('entries', 'identity', 'pieces')"


class _StoredRecord(NamedTuple):
    """A row of the damaged log. `body` is None if the row is missing or does not match its digest."""

    seq: int
    digest: bytes
    body: bytes | None


class _Recovered(NamedTuple):
    """A sound entry, and the digests of the lost records before it. Without an entry: the lost records at the end."""

    lost: Sequence[bytes]
    records: Sequence[LogRecord]
    entry: LogEntry | None


def is_log_damaged(databases: ProjectDatabases) -> bool:
    """Whether log.db or its write-ahead log is damaged. Reads the whole file. Raises errors of the disk."""
    with _skipping_damage(), closing(databases.log_reader()) as log:
        is_sound = log.execute("PRAGMA quick_check(1)").fetchall() == [("ok",)] and _digests_match(log)
        return not is_sound or has_hidden_commits(databases)
    return True


def has_hidden_commits(databases: ProjectDatabases) -> bool:
    """Whether damage in the write-ahead log of log.db hides commits, which SQLite would drop without an error."""
    hidden = databases.hidden_commits()
    if hidden != 1:
        return hidden > 1
    # A power cut can tear the last commit, but then data.db does not have it either.
    seq = _data_position(databases)[1].seq
    with _skipping_damage(), closing(databases.log_reader()) as log:
        return seq > 0 and log.execute(RECORD, (seq,)).fetchone() is None
    return True


def _digests_match(log: apsw.Connection) -> bool:
    """Finds what page checksums miss: a page of zeros, or a damaged frame that a checkpoint has moved."""
    previous = digests.START
    records: Any = log.execute(ENTRIES_AFTER, (0,))
    for _, kind, _, digest, body in records:
        if kind != "lost" and digests.chain(previous, body) != digest:
            return False
        previous = digest
    return True


def rebuild_log(databases: ProjectDatabases) -> bool:
    """Rebuild log.db if it is damaged, and return whether that was done. The file must be closed.

    Raises Damaged if that fails, or would lose commits that data.db does not have. The file then stays unchanged.
    """
    try:
        if not is_log_damaged(databases):
            return False
        lost = _rebuild(databases)
    except (Damaged, apsw.Error, OSError, ValueError) as problem:
        why = problem.why if isinstance(problem, Damaged) else describe_file_error(problem)
        failure = Damaged(str(databases.log_path), f"is damaged and cannot be rebuilt: {why}")
        logger.critical("project %s: %s", databases.project, failure)
        raise failure from problem
    if lost:
        logger.critical(
            "project %s: log.db was damaged and has been rebuilt without %d of its entries. The rows are complete. "
            "Restore the project from its backup, or continue in a fork",
            databases.project, lost,
        )  # fmt: skip
    else:
        logger.error("project %s: log.db was damaged and has been rebuilt from its entries", databases.project)
    return True


def _rebuild(databases: ProjectDatabases) -> int:
    """Returns the number of lost records."""
    epoch, data = _data_position(databases)
    hidden = databases.hidden_commits()
    with ExitStack() as readers:
        unverified = verified = None
        with _skipping_damage():
            unverified = readers.enter_context(closing(databases.unverified_log_reader()))
        with _skipping_damage():
            verified = readers.enter_context(closing(databases.log_reader()))
        last = _last_seq(unverified, data)
        epoch = _value(verified, EPOCH) or epoch
        # Each hidden commit has at least one entry, and data.db must have applied them all.
        if not last or not epoch or (hidden > 1 and _row(unverified, RECORD, max(1, data.seq - hidden + 1))):
            raise _commits_missing(data)
        with databases.new_log() as connection:
            new = ProjectLog(connection, databases.project, epoch, str(databases.log_path))
            with _skipping_damage():  # without its start record, the dropped entries count as lost
                _copy_start(unverified, new)
            lost = _copy_entries(_recover(_stored_records(unverified, data, new.position, last)), new, data)
            if (_value(verified, NEWEST_VERSION) or 0) > new.position.version:
                raise _commits_missing(data)
            if lost:
                _copy_derived_tables(verified, connection)
                databases.mark_history_lost()
            readers.close()  # Windows cannot replace an open file
    return lost


def _commits_missing(data: LogPosition) -> Damaged:
    return Damaged("log.db", f"commits after version {data.version} are lost. Restore the project from its backup")


def _data_position(databases: ProjectDatabases) -> tuple[str, LogPosition]:
    """The epoch and position of data.db; the start of the log if they cannot be read."""
    if databases.data_path.exists():
        with _skipping_damage(), closing(databases.data("read")) as reader:
            if row := _row(reader, DATA_POSITION, databases.project):
                epoch, seq, version, digest = row
                return epoch, LogPosition(int.from_bytes(seq, "big"), int.from_bytes(version, "big"), digest)
    return "", LogPosition(0, 0, digests.START)


def _last_seq(old: apsw.Connection | None, data: LogPosition) -> int:
    """The end of the log. Raises Damaged if a record that data.db lacks does not match its digest."""
    seq, _, digest = data
    with _skipping_damage():
        if old is not None and (start := read_start(old)) is not None and start.seq > seq:
            seq = start.seq - 1
    while row := _row(old, RECORD, seq + 1):
        seq += 1
        digest = digests.chain(digest, row[1])
        if digest != row[0]:
            raise _commits_missing(data)
    return seq


def _copy_start(old: apsw.Connection | None, new: ProjectLog) -> None:
    record = None if old is None else read_start(old)
    row = None if record is None else _row(old, RECORD, record.seq)
    if record is not None and row is not None and digests.chain(digests.START, row[1]) == row[0]:
        new.start_at(record)


def _stored_records(
    old: apsw.Connection | None, data: LogPosition, after: LogPosition, last: int
) -> Iterator[_StoredRecord]:
    """Look up each seq separately, because a scan would end at the first damaged page."""
    previous = after.digest
    for seq in range(after.seq + 1, last + 1):
        digest, body = _row(old, RECORD, seq) or (b"", b"")
        if seq == data.seq:
            digest = data.digest
        is_sound = digests.chain(previous, body) == digest and not body.startswith(digests.START_RECORD)
        yield _StoredRecord(seq, digest, body if is_sound else None)
        previous = digest


def _recover(stored_records: Iterator[_StoredRecord]) -> Iterator[_Recovered]:
    """Group records into entries. An entry in several parts is lost if one of them is."""
    lost: list[bytes] = []
    parts: list[tuple[bytes, LogRecord]] = []
    for seq, digest, body in stored_records:
        number, count = (0, 0) if body is None else part_number(body)
        if body is not None and number < count:
            parts.append((digest, LogRecord(seq, "part", None, body)))
            continue
        if body is None or len(parts) + 1 < count:
            lost += [*(stored for stored, _ in parts), digest]
        else:
            records = [record for _, record in parts]
            entry = decode(body if count == 1 else join([*(part.body for part in records[1 - count :]), body]))
            last = LogRecord(seq, entry.kind if count == 1 else "part", entry.version, body)
            yield _Recovered(lost, [*records, last], entry)
            lost = []
        parts = []
    yield _Recovered([*lost, *(stored for stored, _ in parts)], (), None)


def _copy_entries(entries: Iterator[_Recovered], new: ProjectLog, data: LogPosition) -> int:
    """Returns the number of lost records."""
    count = 0
    for first in entries:
        with new.batch():
            for lost, records, entry in chain([first], islice(entries, ENTRIES_PER_TRANSACTION)):
                count += len(lost)
                new.append_lost(lost, data.version if entry is None else entry.base_version)
                new.append(records, entry)
    return count


def _copy_derived_tables(old: apsw.Connection | None, new: apsw.Connection) -> None:
    """Prefer the sound tables of the old log: they also know the mutation ids and names in the lost entries."""
    if old is None:
        return
    for (table,) in new.execute(DERIVED_TABLES).fetchall():
        with _skipping_damage(), transaction(new):
            copy_table(old, new, str(table))


def _row(connection: apsw.Connection | None, sql: str, *parameters: int | str) -> Any:
    """The first row of a query; None if there is none, or if it cannot be read."""
    if connection is not None:
        with _skipping_damage():
            return connection.execute(sql, parameters).fetchone()
    return None


def _value(connection: apsw.Connection | None, sql: str) -> Any:
    return (_row(connection, sql) or (None,))[0]


@contextmanager
def _skipping_damage() -> Iterator[None]:
    """Leave the block if a file has the wrong content. Errors of the disk or the machine are raised."""
    try:
        yield
    except (apsw.Error, Damaged, UnicodeDecodeError) as problem:
        if isinstance(problem, SYSTEM_ERRORS) and not has_wrong_content(problem):
            raise
