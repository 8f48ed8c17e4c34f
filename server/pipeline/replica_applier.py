"""Applies the entries delivered by the cluster to the files of an open project. Worker thread only.

Consecutive entries share one transaction in each file, which spreads the cost of the transaction. If anything is
unusual, they are applied one by one, by code that can tell what is wrong.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import apsw

from ..common.errors import Damaged
from ..common.model import Commit, EncodedCommit
from ..schema.contract import Contract
from ..sync import wire_format
from ..sync.log.apply_changes import DatabaseWriter, Mismatch, errors_as_mismatch
from ..sync.log.log_entry import LogEntry, LogRecord, PreparedEntry, decode
from ..sync.log.log_recovery import bases_of
from ..sync.log.project_log import LogPosition, ProjectLog, with_digest
from .batch_executor import BatchExecutor
from .interfaces import DeliveredRecord, Inbox
from .project_files import ProjectFiles

#: Limits of one transaction: records and bytes.
MAX_RECORDS = 64
MAX_BYTES = 4 << 20
#: Bytes of commits that are kept for the changefeed. Small records with long values can hold many large commits.
MAX_DELIVERED_BYTES = 64 << 20


class Delivered:
    """What the cluster delivered during one batch: the newest commits, and a new contract if there was one."""

    def __init__(self, max_bytes: int = MAX_DELIVERED_BYTES) -> None:
        self.commits: deque[EncodedCommit] = deque()
        self.contract: Contract | None = None
        self.omitted = 0
        self._free_bytes = max_bytes

    def add(self, commits: Sequence[EncodedCommit]) -> None:
        """Add the commits of an entry. Earlier ones may be omitted; subscribers then read them from the log."""
        self._free_bytes -= sum([len(commit.json) for commit in commits])
        while commits and self.commits and self._free_bytes < 0:
            self._free_bytes += len(self.commits.popleft().json)
            self.omitted += 1
        self.commits += commits

    def skip(self, count: int) -> None:
        """Pass over commits that were dropped before this node received them."""
        if count > 0:
            self.omitted += len(self.commits) + count
            self._free_bytes += sum([len(commit.json) for commit in self.commits])
            self.commits.clear()


class ReplicaApplier:
    """Applies the records in the inbox, if there is one.

    `parse` parses a contract document. `clear_id_cache` clears cached mutation ids, which new entries may have
    changed.
    """

    def __init__(
        self,
        inbox: Inbox | None,
        files: ProjectFiles,
        executor: BatchExecutor,
        parse: Callable[[dict[str, Any]], Contract] | None,
        clear_id_cache: Callable[[], None],
    ) -> None:
        self._inbox = inbox
        self._files = files
        self._executor = executor
        self._parse = parse
        self._clear_id_cache = clear_id_cache
        #: data.db was rebuilt because its rows differed from the cluster's, and they still differ.
        self._is_suspect = False

    def catch_up(self, delivered: Delivered) -> None:
        """Apply all delivered records.

        Skip those made for another log position: they are already here or were superseded. Raises apsw.FullError; the
        remaining records then stay in the inbox.
        """
        inbox = self._inbox
        files = self._files
        if inbox is None or inbox.peek() is None:
            return
        files.update_data()
        while (record := inbox.peek()) is not None:
            if self._apply_batch(inbox, delivered):
                continue
            if record.fits(files.log.position):
                with errors_as_mismatch(f"entry {record.seq} cannot be applied"):
                    self._apply_one(inbox, record, delivered)
            elif record.contradicts(files.log.position):
                files.record_digests()
                inbox.report_divergence(record.base_seq, files.log.position.seq)
            inbox.pop()

    def _apply_batch(self, inbox: Inbox, delivered: Delivered) -> bool:
        """Apply several records in one transaction. Returns False if they must be applied one by one."""
        files = self._files
        records = inbox.peek_many(MAX_RECORDS)
        reached = files.log.position
        if len(records) < 2 or files.database.position != reached or not records[0].fits(reached):
            return False
        files.update_data()
        try:
            decoded_records = _decode_leading(records)
            applied = (
                _apply_in_transaction(files.log, files.database, decoded_records) if len(decoded_records) > 1 else []
            )
        except (Mismatch, Damaged, apsw.FullError):  # applying them one by one finds it again
            return False
        if applied and files.database.position != files.log.position:
            files.mark_lagging()
        for (position, rows), decoded in zip(applied, decoded_records, strict=False):
            inbox.record_digests(position.seq, position.digest, rows)
            inbox.pop()
            delivered.add(with_digest(decoded.entry.commits, position.digest))
        self._clear_id_cache()
        self._is_suspect = False
        return bool(applied)

    def _apply_one(self, inbox: Inbox, record: DeliveredRecord, delivered: Delivered) -> None:
        files = self._files
        # An empty log has no rows to compare. After a power cut, data.db may already be a copy of its base.
        if files.log.position.seq and files.database.position.seq <= files.log.position.seq:
            files.update_data()
            self._compare(inbox, record.rows)
        for base in bases_of(record.kind, record.body):
            inbox.fetch_base(base.hash)
        if record.kind == "cut":  # the leader has checked only its own disk
            files.require_space_for_cut()
        if record.kind in ("cut", "start"):
            files.mark_erasing()
        version = files.log.position.version
        entry = files.log.receive(LogRecord(record.seq, record.kind, record.version, record.body))
        self._clear_id_cache()
        commits = () if entry is None else tuple([wire_format.decode_commit(each.json) for each in entry.commits])
        try:
            self._apply_to_data(entry, commits)
        except apsw.FullError:
            files.mark_lagging()
        if entry is not None and entry.snapshot is not None:
            inbox.report_published(entry.snapshot.version, entry.snapshot.hash)
        if entry is not None and entry.start is not None:
            delivered.skip(entry.base_version - version)
            self._set_contract(files.contract(), delivered)
        delivered.add(() if entry is None else with_digest(entry.commits, files.log.position.digest))
        for commit in commits:
            if commit.contract is not None:
                self._set_contract(commit.contract, delivered)

    def _set_contract(self, document: dict[str, Any], delivered: Delivered) -> None:
        if self._parse is not None:
            delivered.contract = self._parse(document)
            self._executor.set_contract(delivered.contract)

    def _apply_to_data(self, entry: LogEntry | None, commits: tuple[Commit, ...]) -> None:
        """Bring data.db to the position of the log. After a power cut it may already be there, or ahead."""
        files = self._files
        position = files.log.position
        applied = files.database.position
        if entry is not None and entry.kind in ("base", "start"):
            files.reopen_from_base(ahead=True)
        elif applied.seq < position.seq and entry is None:
            files.database.advance(position)
        elif applied.seq < position.seq and entry is not None:
            files.apply_or_rebuild(PreparedEntry(entry, (), commits))
        elif applied.seq == position.seq and applied.digest != position.digest:
            files.rebuild("its position is not in the log")

    def _compare(self, inbox: Inbox, expected: bytes) -> None:
        """Compare the rows with those of the proposer.

        If they differ, rebuild data.db from the log. If they still differ, ask the cluster which node is right.
        """
        files = self._files
        seq = files.log.position.seq
        if not expected or files.rows == expected:
            self._is_suspect = False
        elif not self._is_suspect:
            self._is_suspect = True
            files.rebuild("its rows differ from those of the cluster")
            if files.rows != expected:
                inbox.report_divergence(seq, seq)
        files.record_digests()


class DecodedRecord(NamedTuple):
    record: DeliveredRecord
    entry: LogEntry
    commits: tuple[Commit, ...]


class AppliedPosition(NamedTuple):
    """The position of both files after an entry, and the row digest there."""

    position: LogPosition
    rows: bytes


def _decode_leading(records: Sequence[DeliveredRecord]) -> list[DecodedRecord]:
    """Decode the leading records that only change rows, up to `MAX_BYTES`."""
    found: list[DecodedRecord] = []
    size = 0
    for record in records:
        size += len(record.body)
        if record.kind != "commits" or (found and size > MAX_BYTES):
            break
        with errors_as_mismatch(f"entry {record.seq} cannot be read"):
            entry = decode(record.body)
            if entry.long_values:  # their pieces may be in records that are not logged yet
                break
            commits = tuple([wire_format.decode_commit(commit.json) for commit in entry.commits])
        if any(commit.contract is not None for commit in commits):
            break
        found.append(DecodedRecord(record, entry, commits))
    return found


def _apply_in_transaction(
    log: ProjectLog, writer: DatabaseWriter, decoded_records: Sequence[DecodedRecord]
) -> list[AppliedPosition]:
    """Append records to the log and apply them to data.db in one transaction each. The log commits first.

    Both files must be at the same position. Stops at the first record that does not fit and returns the positions
    reached. Raises Mismatch or apsw.Error; neither file has changed then, or their state is unknown. If only data.db
    runs out of disk space, it stays behind the log and nothing is raised.
    """
    reached: list[AppliedPosition] = []
    try:
        with errors_as_mismatch("entries cannot be applied"), writer.batch(), log.batch():
            for record, entry, commits in decoded_records:
                if not record.fits(log.position):
                    break
                if record.rows and record.rows != _rows(writer):
                    raise Mismatch(f"the rows before entry {record.seq} differ from those of the cluster")
                log.append((LogRecord(record.seq, record.kind, record.version, record.body),), entry)
                writer.apply(entry, commits, log.position)
                reached.append(AppliedPosition(log.position, _rows(writer)))
    except apsw.FullError:
        if not reached or log.position != reached[-1].position:
            raise
    return reached


def _rows(writer: DatabaseWriter) -> bytes:
    return writer.row_digest.to_bytes(16, "big")
