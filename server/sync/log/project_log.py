"""The log of a project: its entries in order, and the outcome of each mutation id (SPEC L).

The log and its base are the only source of truth; everything else can be rebuilt from them. On a single node, a
mutation is durable once the log has committed.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, cast

import apsw
from msgspec.structs import replace

from ...common.errors import Damaged, HistoryDropped
from ...common.model import Base, EncodedCommit, MutationId, MutationRange, NamedVersion, Outcome
from ..history import named_versions
from ..sqlite_transaction import transaction, vacuum
from ..wire_format import decode_commit
from . import digests, dropped_history
from .log_entry import (
    OUTCOME_KINDS,
    LogEntry,
    LogRecord,
    LogStart,
    Published,
    decode,
    decode_outcome,
    encode_outcome,
    entry_time,
    join,
    part_count,
)
from .long_values import LongValueReader, piece_hash, reference

SCHEMA = """
CREATE TABLE IF NOT EXISTS identity(
  id INTEGER PRIMARY KEY CHECK(id=1), format INTEGER NOT NULL, project TEXT NOT NULL, epoch TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS entries(
  seq INTEGER PRIMARY KEY, kind TEXT NOT NULL, version INTEGER, digest BLOB NOT NULL, body BLOB NOT NULL) STRICT;
CREATE INDEX IF NOT EXISTS entries_version ON entries(version) WHERE version IS NOT NULL;
CREATE INDEX IF NOT EXISTS entries_published ON entries(seq) WHERE kind='published';
CREATE TABLE IF NOT EXISTS outcomes(
  client TEXT NOT NULL, counter INTEGER NOT NULL, body_hash BLOB NOT NULL, kind INTEGER NOT NULL,
  version INTEGER NOT NULL, details BLOB, at INTEGER NOT NULL, PRIMARY KEY(client, counter)) WITHOUT ROWID, STRICT;
CREATE INDEX IF NOT EXISTS outcomes_at ON outcomes(at);
CREATE TABLE IF NOT EXISTS contracts(hash TEXT PRIMARY KEY, version INTEGER NOT NULL, document TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS clients(
  client TEXT PRIMARY KEY, user TEXT NOT NULL, counter INTEGER NOT NULL, at INTEGER NOT NULL) WITHOUT ROWID, STRICT;
CREATE TABLE IF NOT EXISTS pieces(hash BLOB PRIMARY KEY, reference INTEGER NOT NULL) WITHOUT ROWID, STRICT;
"""
ADD_ENTRY = "INSERT INTO entries(seq, kind, version, digest, body) VALUES(?,?,?,?,?)"
ADD_OUTCOME = "INSERT INTO outcomes(client, counter, body_hash, kind, version, details, at) VALUES(?,?,?,?,?,?,?)"
SET_CLIENT = (
    "INSERT INTO clients(client, user, counter, at) VALUES(?,?,?,?) "
    "ON CONFLICT(client) DO UPDATE SET counter=excluded.counter, at=excluded.at"
)
ADD_CONTRACT = "INSERT OR IGNORE INTO contracts(hash, version, document) VALUES(?,?,?)"
ADD_PIECE = "INSERT OR IGNORE INTO pieces(hash, reference) VALUES(?,?)"
#: The last outcomes of each client never expire (SPEC M5).
KEPT_OUTCOMES = 1000
DELETE_OLD_OUTCOMES = f"""
DELETE FROM outcomes WHERE at<?1 AND counter<=
  (SELECT counter FROM clients WHERE clients.client=outcomes.client)-{KEPT_OUTCOMES}
"""
#: Cheap test for commits with a contract. Other commits can contain this text too, so decode to be sure.
CONTRACT_MARK = b'"contract_hash":'
LAST_ENTRY = "SELECT seq, digest FROM entries ORDER BY seq DESC LIMIT 1"
LAST_VERSION = "SELECT version FROM entries WHERE version IS NOT NULL ORDER BY seq DESC LIMIT 1"
LAST_COMPLETE_ENTRY = "SELECT seq, version, digest FROM entries WHERE version IS NOT NULL ORDER BY seq DESC LIMIT 1"
FIND_CONTRACT = "SELECT document FROM contracts WHERE hash=?"
FIND_OUTCOME = "SELECT body_hash, kind, version, details FROM outcomes WHERE client=? AND counter=?"
FIND_OUTCOMES = "SELECT kind, version FROM outcomes WHERE client=? AND counter BETWEEN ? AND ?"
FIND_PIECE = "SELECT reference FROM pieces WHERE hash=?"
FIND_CLIENT = "SELECT user, counter FROM clients WHERE client=?"
ENTRIES_AFTER = "SELECT seq, kind, version, digest, body FROM entries WHERE seq>? ORDER BY seq"
VERSION_AT = "SELECT version FROM entries WHERE seq<=? AND version IS NOT NULL ORDER BY seq DESC LIMIT 1"
DIGEST_AT = "SELECT digest FROM entries WHERE seq=?"
#: The first entry of a version contains its commits. Later entries with the same version have only outcomes.
NEXT_VERSION = """
SELECT seq, version, kind, digest, (SELECT digest FROM entries AS p WHERE p.seq=entries.seq-1), body
FROM entries WHERE version>? ORDER BY version, seq LIMIT 1
"""
#: An entry can span several versions. Later entries without commits repeat the version of the entry before them.
HAD_DIGEST = """
SELECT 1 FROM entries WHERE version=(SELECT min(version) FROM entries WHERE version>=?) AND substr(digest,1,8)=? LIMIT 1
"""
PUBLISHED = "SELECT body FROM entries WHERE kind='published' ORDER BY seq"
#: The first entry of the last version contains its commits.
LAST_COMMIT_ENTRY = """
SELECT seq, kind, body FROM entries WHERE kind!='lost' AND version=
  (SELECT version FROM entries WHERE version IS NOT NULL AND kind!='lost' ORDER BY version DESC LIMIT 1)
ORDER BY seq LIMIT 1
"""
RECORD_AT = """
SELECT kind, digest, (SELECT digest FROM entries AS p WHERE p.seq=entries.seq-1), body FROM entries WHERE seq=?
"""
LAST_LOST = "SELECT max(seq) FROM entries WHERE seq>? AND kind='lost'"
BODY_AT = "SELECT body FROM entries WHERE seq=?"
PARTS = "SELECT body FROM entries WHERE seq>? AND seq<=? ORDER BY seq"
CHAIN_RANGE = "SELECT seq, digest, body FROM entries WHERE seq>=? AND seq<=? ORDER BY seq"
OUTCOME_RETENTION_MS = 30 * 24 * 3600 * 1000
PRUNE_INTERVAL = 4096
SYNCHRONOUS_FULL = 2
BASE = "SELECT body FROM entries WHERE seq=1 AND kind='base'"


class EntryLost(Damaged):
    """A rebuilt log has a placeholder for this entry. The commits up to `version` need it; later ones may not."""

    def __init__(self, path: str, seq: int, version: int) -> None:
        super().__init__(path, f"entry {seq} was lost to disk damage; the history continues after version {version}")
        self.seq = seq
        self.version = version


class LogPosition(NamedTuple):
    """A position in the log: last entry, last version, and the log digest after them."""

    seq: int
    version: int
    digest: bytes


class StoredOutcome(NamedTuple):
    """The stored answer to a mutation id."""

    body_hash: bytes
    outcome: Outcome


class ProjectLog:
    """Writes the log. One thread at a time."""

    def __init__(self, connection: apsw.Connection, project: str, epoch: str, path: str) -> None:
        self._connection = connection
        self._path = path
        #: Whether several entries are being written in one transaction.
        self._in_batch = False
        self._is_synced = connection.pragma("synchronous") >= SYNCHRONOUS_FULL
        with transaction(connection):
            connection.execute(SCHEMA + named_versions.SCHEMA + dropped_history.SCHEMA, can_cache=False)
            connection.execute("INSERT OR IGNORE INTO identity VALUES(1,1,?,?)", (project, epoch))
        identity: Any = connection.execute("SELECT format, project, epoch FROM identity").fetchone()
        form: int = identity[0]
        self.project: str = identity[1]
        self.epoch: str = identity[2]
        if form != 1 or self.project != project:
            raise Damaged(
                path,
                f"belongs to project {self.project} and has format {form}; expected project {project} and format 1",
            )
        self.position = last_position(connection)
        #: Time of the last commit in milliseconds since 1970, by the clock of the leader that made it. 0: no commits.
        self.updated = last_commit_time(connection)
        self._read_dropped()

    def _read_dropped(self) -> None:
        start = dropped_history.read_start(self._connection)
        #: The newest decision to drop history, and the last version whose commit was dropped (0: none).
        self.cut = dropped_history.read_cut(self._connection)
        self.dropped_version = dropped_history.dropped_version(self._connection)
        #: The seq of the start record, and the version of its base; 0 if the log has all of its entries. Two cuts
        #: within one entry have the same seq, so only the version tells which start record is newer.
        self.start_seq = 0 if start is None else start.seq
        self.start_version = 0 if start is None else decode(start.body).base_version

    def link(self, previous: bytes, body: bytes) -> bytes:
        """Return the log digest after one more entry."""
        return digests.chain(previous, body)

    def receive(self, record: LogRecord) -> LogEntry | None:
        """Append the next record received from another node.

        Returns the entry that it completes, or None if more parts follow. Raises the errors of `append`, Damaged, and
        ValueError if this release cannot read the entry.
        """
        entry = None
        if record.kind == "start":
            self.start_at(record)
            return _EntryDecoder(self._connection).decode(record.body)
        if record.version is not None:
            entry = _EntryDecoder(self._connection).decode(self._join_parts(record))
        self.append((record,), entry)
        return entry

    @contextmanager
    def batch(self) -> Iterator[None]:
        """Append several entries in one transaction."""
        position = self.position
        updated = self.updated
        self._in_batch = True
        try:
            with transaction(self._connection):
                yield
        except BaseException:
            self.position = position
            self.updated = updated
            raise
        finally:
            self._in_batch = False

    def receive_all(self, records: Sequence[LogRecord]) -> None:
        """Append consecutive records in one transaction; see `receive`."""
        with self.batch():
            for record in records:
                if record.kind == "lost":
                    self.append_lost([record.body], record.version or 0)
                    continue
                entry = None if record.version is None else decode(self._join_parts(record))
                self.append((record,), entry)

    def _join_parts(self, record: LogRecord) -> bytes:
        """Join the parts of an entry. The log has the earlier ones, perhaps after those of an abandoned entry."""
        if record.kind != "part":
            return record.body
        count = part_count(record.body)
        before = self._connection.execute(PARTS, (record.seq - count, record.seq - 1))
        return join([*[part for (part,) in before], record.body])

    def append(self, records: Sequence[LogRecord], entry: LogEntry | None) -> None:
        """Write the records of one entry and its outcomes in one transaction. Records that the log has are skipped.

        `entry` is None if more parts follow. Raises apsw.Error; nothing is written then, except that the result of an
        I/O error is unknown.
        """
        new = [record for record in records if record.seq > self.position.seq]
        if not new:
            return
        if new[0].kind == "start":
            return self.start_at(new[0])
        if new[0].seq != self.position.seq + 1:
            raise Damaged(self._path, f"expected entry {self.position.seq + 1}, got {new[0].seq}")
        _, version, log_digest = self.position
        with nullcontext() if self._in_batch else transaction(self._connection, self._is_synced):
            for record in new:
                log_digest = digests.chain(log_digest, record.body)
                version = version if record.version is None else record.version
                row = (record.seq, record.kind, record.version, log_digest, record.body)
                self._connection.execute(ADD_ENTRY, row)
            if entry is not None:
                self.index_entry(entry)
                if new[-1].seq % PRUNE_INTERVAL < len(new):
                    self._connection.execute(DELETE_OLD_OUTCOMES, (entry.at - OUTCOME_RETENTION_MS,))
        self.position = LogPosition(new[-1].seq, version, log_digest)
        if entry is not None and entry.commits:
            self.updated = entry.at
        elif entry is not None and entry.cut is not None:
            self._read_dropped()

    def start_at(self, record: LogRecord) -> None:
        """Replace all entries up to a start record by that record. A log that ends before it continues from there.

        The carryover must be in the log's folder. Raises Damaged and apsw.Error; nothing is written then.
        """
        entry = decode(record.body)
        assert entry.start is not None and record.version is not None, "it is a start record"
        if entry.base_version <= self.start_version:
            return
        is_behind = self.position.seq < record.seq
        hash = entry.start.carryover.hash
        with (
            dropped_history.open_carryover(Path(self._path).with_name(f"base-{hash}.db"), hash) as carryover,
            nullcontext() if self._in_batch else transaction(self._connection),
        ):
            self._connection.execute("DELETE FROM entries WHERE seq<=?", (record.seq,))
            self._connection.execute("DELETE FROM pieces WHERE reference<?", (reference(record.seq + 1, 0),))
            self._connection.execute(ADD_ENTRY, (record.seq, "start", record.version, entry.start.digest, record.body))
            for table in dropped_history.KEPT_TABLES + (dropped_history.STATE_TABLES if is_behind else ()):
                dropped_history.copy_table(carryover, self._connection, table)
        if is_behind:
            self.position = LogPosition(record.seq, record.version, entry.start.digest)
            self.updated = entry.at
        self._read_dropped()

    def vacuum(self) -> None:
        """Rewrite the file, so that nothing remains of deleted entries."""
        vacuum(self._connection)

    def append_lost(self, log_digests: Sequence[bytes], version: int) -> None:
        """Write placeholders for records that cannot be read. `version` is the version after the last of them."""
        for log_digest in log_digests:
            self._connection.execute(ADD_ENTRY, (self.position.seq + 1, "lost", version, log_digest, b""))
            self.position = LogPosition(self.position.seq + 1, version, log_digest)

    def index_entry(self, entry: LogEntry) -> None:
        """Store the outcomes of an entry, its contract, its named version and the hashes of its pieces."""
        at = entry.at
        outcomes = []
        clients = {}
        for recorded in entry.outcomes:
            (client, counter) = recorded.id
            outcomes.append((client, counter, recorded.body_hash, *encode_outcome(recorded.outcome), at))
            clients[client] = (client, recorded.user, counter, at)
        if outcomes:
            self._connection.executemany(ADD_OUTCOME, outcomes)
            self._connection.executemany(SET_CLIENT, clients.values())
        if entry.named_version is not None:
            named_versions.store_named_version(self._connection, entry.named_version)
        if entry.cut is not None:
            dropped_history.store_cut(self._connection, entry.cut)
        if entry.pieces:
            hashes = [(piece_hash(piece), reference(entry.seq, number)) for number, piece in enumerate(entry.pieces)]
            self._connection.executemany(ADD_PIECE, hashes)
        for commit in () if entry.long_values else entry.commits:  # a contract has an entry of its own, without any
            if CONTRACT_MARK in commit.json and (decoded := decode_commit(commit.json)).contract_hash is not None:
                contract = (decoded.contract_hash, decoded.version, json.dumps(decoded.contract))
                self._connection.execute(ADD_CONTRACT, contract)

    def contract(self, digest: str) -> dict[str, Any] | None:
        """Return a contract that this project has used, by its hash."""
        row: Any = self._connection.execute(FIND_CONTRACT, (digest,)).fetchone()
        return None if row is None else json.loads(row[0])

    def find_piece(self, digest: bytes) -> int | None:
        """Return the reference of a piece of a long value, by its hash. None if the log does not have it."""
        row: tuple[int] | None = self._connection.execute(FIND_PIECE, (digest,)).fetchone()
        return None if row is None else row[0]

    def named_versions(self) -> list[NamedVersion]:
        """Return all named versions, ordered by version."""
        return named_versions.list_named_versions(self._connection)

    def base(self) -> Base | None:
        """Return the database that this log starts from; None if the project started empty."""
        return read_base(self._connection)

    def outcome(self, id: MutationId) -> StoredOutcome | None:
        row = self._connection.execute(FIND_OUTCOME, id).fetchone()
        return None if row is None else StoredOutcome(row[0], decode_outcome(*row[1:]))

    def committed_versions(self, mutations: MutationRange) -> list[int] | None:
        """Return the versions that these mutations created. None if some of their outcomes may have expired.

        A recent mutation without an outcome was refused before it reached the log, or a restore has removed it.
        """
        rows: list[Any] = self._connection.execute(FIND_OUTCOMES, mutations).fetchall()
        _, counter = self.client(mutations.client) or ("", 0)
        if len(rows) <= mutations.last - mutations.first and mutations.first <= counter - KEPT_OUTCOMES:
            return None
        return [version for kind, version in rows if OUTCOME_KINDS[kind] == "committed"]

    def client(self, client: str) -> tuple[str, int] | None:
        """Return the user that a client id belongs to, and its last counter. None if the client is unknown."""
        row: tuple[str, int] | None = self._connection.execute(FIND_CLIENT, (client,)).fetchone()
        return row

    def entries(self, after: int) -> Iterator[tuple[LogPosition, LogEntry | None]]:
        """Yield the position after each later record, and the entry that it completes (None: more parts follow)."""
        return entries_after(self._connection, after, self._path)

    def digest_at(self, seq: int) -> bytes | None:
        """Return the log digest after an entry; None if there is no such entry."""
        row: tuple[bytes] | None = self._connection.execute(DIGEST_AT, (seq,)).fetchone()
        return None if row is None else row[0]

    def close(self) -> None:
        self._connection.close()


class _EntryDecoder:
    """Decodes entries of one log with their long values, whose pieces may be in earlier entries."""

    def __init__(self, reader: apsw.Connection) -> None:
        self._reader = reader
        self._long_values = LongValueReader(partial(_read_pieces, reader))

    def decode(self, body: bytes) -> LogEntry:
        """Raises Damaged or EntryLost if an earlier entry that it needs cannot be read."""
        entry = decode(body)
        if entry.start is not None:
            return replace(entry, commits=dropped_history.kept_commits(self._reader))
        try:
            return self._long_values.complete(entry)
        except EntryLost as lost:
            raise EntryLost(self._reader.filename, lost.seq, entry.version) from None


def last_position(reader: apsw.Connection) -> LogPosition:
    """Return the last position of a log."""
    last: Any = reader.execute(LAST_ENTRY).fetchone()
    if last is None:
        return LogPosition(0, 0, digests.START)
    version: Any = reader.execute(LAST_VERSION).fetchone()
    return LogPosition(last[0], version[0] if version else 0, last[1])


def read_base(reader: apsw.Connection) -> Base | None:
    """`ProjectLog.base` for read-only connections."""
    if (start := read_log_start(reader)) is not None:
        return start.rows
    row: Any = reader.execute(BASE).fetchone()
    return None if row is None else decode_commit(decode(row[0]).commits[0].json).base


def read_log_start(reader: apsw.Connection) -> LogStart | None:
    """Return what remains of the dropped entries; None if the log has all of its entries."""
    record = dropped_history.read_start(reader)
    return None if record is None else decode(record.body).start


def first_digest(reader: apsw.Connection) -> bytes:
    """Return the log digest after entry 1, even if that was dropped; nothing for an empty log."""
    if (start := read_log_start(reader)) is not None:
        return start.first_digest
    digest: Any = reader.execute(DIGEST_AT, (1,)).get
    return bytes(digest or b"")


def entries_after(reader: apsw.Connection, after: int, path: str) -> Iterator[tuple[LogPosition, LogEntry | None]]:
    """`ProjectLog.entries` for read-only connections. Raises Damaged."""
    before: Any = reader.execute(VERSION_AT, (after,)).fetchone()
    reached = before[0] if before else 0
    row: Any = reader.execute(DIGEST_AT, (after,)).fetchone()
    previous = digests.START if row is None else row[0]
    decoder = _EntryDecoder(reader)
    for found in reader.execute(ENTRIES_AFTER, (after,)):
        seq, kind, version, log_digest, body = cast(tuple[int, str, int | None, bytes, bytes], found)
        if kind == "lost":
            raise EntryLost(path, seq, version or 0)
        if digests.chain(previous, body) != log_digest:
            raise Damaged(path, f"entry {seq} does not match its digest")
        previous = log_digest
        if version is None:
            yield LogPosition(seq, reached, log_digest), None
        else:
            reached = version
            yield LogPosition(seq, version, log_digest), decoder.decode(_body(reader, seq, kind, body))


def read_commits(reader: apsw.Connection, after: int, limit: int, max_bytes: int) -> list[EncodedCommit]:
    """Return commits after a version, up to `limit` commits or `max_bytes`, but at least one if there is any.

    Raises Damaged if an entry does not match its digest, EntryLost and HistoryDropped.
    """
    found: list[EncodedCommit] = []
    size = 0
    reached = after
    decoder = _EntryDecoder(reader)
    while row := reader.execute(NEXT_VERSION, (reached,)).fetchone():
        entry: Any = row
        seq, reached, kind, log_digest, before, body = entry
        if kind == "lost":
            raise EntryLost(reader.filename, seq, reached)
        if digests.chain(before or digests.START, body) != log_digest:
            raise Damaged(reader.filename, f"entry {seq} does not match its digest")
        if kind == "part":
            _check_parts(reader, seq - part_count(body), seq - 1)
        decoded = decoder.decode(_body(reader, seq, kind, body))
        if kind == "start" and decoded.base_version > after + len(found):
            raise HistoryDropped(decoded.base_version)
        for commit in with_digest(decoded.commits, log_digest):
            if commit.version <= after:
                continue
            if found and (len(found) >= limit or size + len(commit.json) > max_bytes):
                return found
            found.append(commit)
            size += len(commit.json)
        if len(found) >= limit:
            break
    return found


def read_records(
    reader: apsw.Connection, after: int, max_bytes: int
) -> tuple[bytes | None, list[tuple[int, str, int | None, bytes, bytes]]]:
    """Return the log digest at `after` (None: no such entry) and the stored records after it.

    Each record is seq, kind, version, body, digest. Returns at least one if there is any, and stops after `max_bytes`.
    """
    base: Any = reader.execute(DIGEST_AT, (after,)).fetchone()
    found: list[tuple[int, str, int | None, bytes, bytes]] = []
    size = 0
    for seq, kind, version, log_digest, body in reader.execute(ENTRIES_AFTER, (after,)):
        found.append((seq, kind, version, body, log_digest))
        size += len(body)
        if size >= max_bytes:
            break
    return (None if base is None else base[0]), found


def is_known_id(id: MutationId, reader: apsw.Connection) -> bool:
    """Whether a mutation id was used before. The write path then repeats its answer and does not run it again."""
    row: Any = reader.execute(FIND_CLIENT, (id.client,)).fetchone()
    return row is not None and id.counter <= row[1]


def find_outcome(id: MutationId, user: str, reader: apsw.Connection) -> Outcome | None:
    """The stored outcome of a mutation, if its client id belongs to this user."""
    client: Any = reader.execute(FIND_CLIENT, (id.client,)).fetchone()
    row: Any = reader.execute(FIND_OUTCOME, id).fetchone() if client is not None and client[0] == user else None
    return None if row is None else decode_outcome(*row[1:])


def short_digest(log_digest: bytes) -> str:
    """Return a log digest in the short form used by cursors.

    Together with a version it identifies a history: after an older copy of the data directory was restored, the same
    version number can mean different commits.
    """
    return log_digest[:8].hex()


def with_digest(commits: Sequence[EncodedCommit], log_digest: bytes) -> tuple[EncodedCommit, ...]:
    """Return the commits of an entry with the log digest after it."""
    short = short_digest(log_digest)
    return tuple([EncodedCommit(commit.version, commit.json, short) for commit in commits])


def had_digest(version: int, short: str, reader: apsw.Connection) -> bool:
    """Whether the log had this digest at a version."""
    if reader.execute(HAD_DIGEST, (version, bytes.fromhex(short))).fetchone() is not None:
        return True
    start = read_log_start(reader)
    return start is not None and short in start.cursors and version == dropped_history.dropped_version(reader)


def last_complete_position(reader: apsw.Connection) -> LogPosition:
    """Return the position of the last complete entry."""
    last: Any = reader.execute(LAST_COMPLETE_ENTRY).fetchone()
    return LogPosition(0, 0, digests.START) if last is None else LogPosition(*last)


def last_commit_time(reader: apsw.Connection) -> int:
    """Return the time of the last commit in milliseconds since 1970; 0 if there is none."""
    newest: Any = reader.execute(LAST_COMMIT_ENTRY).fetchone()
    if newest is None:
        return 0
    seq, kind, body = newest
    if kind == "part":
        ((body,),) = reader.execute(BODY_AT, (seq - part_count(body) + 1,)).fetchall()
    return entry_time(body)


def last_lost_entry(reader: apsw.Connection, after: int = 0) -> int:
    """Return the seq of the last placeholder for a lost entry; 0 if there is none after this seq."""
    found: Any = reader.execute(LAST_LOST, (after,)).get
    return int(found or 0)


def read_entries(reader: apsw.Connection) -> Iterator[tuple[list[LogRecord], LogEntry]]:
    """Yield all readable entries with their records. Records of incomplete entries come with the next complete one."""
    pending: list[LogRecord] = []
    decoder = _EntryDecoder(reader)
    for seq, kind, version, _, body in reader.execute(ENTRIES_AFTER, (0,)):
        if kind == "lost":
            continue
        pending.append(LogRecord(seq, kind, version, body))
        if version is not None:
            parts = pending[-part_count(body) :] if kind == "part" else []
            yield pending, decoder.decode(join([each.body for each in parts]) if parts else body)
            pending = []


def stored_entries(reader: apsw.Connection, after: int, last: int) -> Iterator[LogEntry]:
    """Yield the readable entries in a range of seqs, without their long values. Raises Damaged."""
    previous: Any = reader.execute(DIGEST_AT, (after,)).get
    for found in reader.execute(ENTRIES_AFTER, (after,)):
        seq, kind, version, log_digest, body = cast(tuple[int, str, int | None, bytes, bytes], found)
        if seq > last:
            return
        if kind != "lost" and digests.chain(previous or digests.START, body) != log_digest:
            raise Damaged(reader.filename, f"entry {seq} does not match its digest")
        previous = log_digest
        if kind != "lost" and version is not None:
            yield decode(_body(reader, seq, kind, body))


def pieces_needed_after(reader: apsw.Connection, seq: int) -> dict[int, bytes]:
    """Return the pieces of the entries up to `seq` that later entries refer to, by reference. Raises Damaged."""
    needed: dict[int, bytes] = {}
    long_values = LongValueReader(partial(_read_pieces, reader))
    for entry in stored_entries(reader, seq, last_position(reader).seq):
        if entry.long_values:
            with suppress(EntryLost):  # this entry cannot be read either way
                long_values.complete(entry)
                needed |= {each: piece for each, piece in long_values.recent.items() if each < reference(seq + 1, 0)}
    return needed


def published_snapshots(reader: apsw.Connection) -> list[Published]:
    """Return all snapshots ever published, oldest first. Some may have been deleted since."""
    entries = [decode(body) for (body,) in reader.execute(PUBLISHED)]
    return [entry.snapshot for entry in entries if entry.snapshot is not None]


def _read_pieces(reader: apsw.Connection, seq: int) -> Sequence[bytes] | Mapping[int, bytes]:
    """Return the pieces of the entry whose first record is `seq`. Raises Damaged and EntryLost."""
    row: Any = reader.execute(RECORD_AT, (seq,)).fetchone()
    if row is None or row[0] == "start":
        if kept := dropped_history.kept_pieces(reader, seq):
            return kept
        raise EntryLost(reader.filename, seq, 0)
    kind, log_digest, before, body = row
    if kind == "lost":
        raise EntryLost(reader.filename, seq, 0)
    if digests.chain(before or digests.START, body) != log_digest:
        raise Damaged(reader.filename, f"entry {seq} does not match its digest")
    last = seq + part_count(body) - 1 if kind == "part" else seq
    if last > seq:
        _check_parts(reader, seq, last)
    return decode(_body(reader, last, kind, body)).pieces


def _check_parts(reader: apsw.Connection, before: int, last: int) -> None:
    """Check records against their stored digests. Raises Damaged."""
    log_digest = digests.START
    for seq, stored, body in reader.execute(CHAIN_RANGE, (before, last)):
        if seq > before and digests.chain(log_digest, body) != stored:
            raise Damaged(reader.filename, f"entry {seq} does not match its digest")
        log_digest = stored


def _body(connection: apsw.Connection, seq: int, kind: str, body: bytes) -> bytes:
    if kind != "part":
        return body
    count = part_count(body)
    return join([part for (part,) in connection.execute(PARTS, (seq - count, seq))])
