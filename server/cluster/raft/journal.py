"""The durable journal of a Raft node: entries, term and vote, commit index and snapshot. Implements PySyncObj's journal
interface.

Writes are durable only after `sync`, or after a method that documents it. Position 0 for PySyncObj is the `base`: the
last discarded entry, of which only index and term are known. The newest payloads are cached in memory; older ones are
read from disk and checked. Single-threaded.
"""

from __future__ import annotations

from array import array
from collections import deque
from pathlib import Path
from typing import Any

import msgpack
from msgspec import Struct

from ...common.errors import Damaged
from . import journal_frames
from .journal_disk import Disk
from .journal_frames import FrameKind, JournalFrame
from .journal_segments import ForeignJournal, JournalFailed, JournalIdentity, JournalSegments

__all__ = ["Entry", "JournalIdentity", "Journal", "JournalFailed", "ForeignJournal", "JournalSizes", "JournalSnapshot"]

#: Payload, index and term, in PySyncObj's order.
Entry = tuple[bytes, int, int]
#: PySyncObj's no-op command.
NO_OP = b"\x01"


class JournalSizes(Struct, frozen=True):
    """JournalSizes in bytes. `keep`: discarded entries to retain for nodes that were briefly offline.

    `grow` is the preallocation step; the sync that crosses it is slower and also commits the file system's journal.
    On a busy disk it took 15 to 76 ms with 4 MB steps and 2 ms with 256 KB; other syncs took 1 ms. With 256 KB it
    affects about one in 400 small records.
    """

    segment: int = 32 << 20
    grow: int = 256 << 10
    cache: int = 32 << 20
    keep: int = 64 << 20


class JournalSnapshot(Struct, frozen=True):
    """Replaces all entries up to `index`: the owner's manifest and the members at that point."""

    index: int
    term: int
    manifest: bytes
    members: bytes


class Journal:
    """`config` is the first byte of entries that contain a list of members."""

    def __init__(
        self, disk: Disk, folder: Path, identity: JournalIdentity, sizes: JournalSizes, config: bytes, members: bytes
    ) -> None:
        """Open and recover a journal, or create one with these members. Raises Damaged, ForeignJournal,
        JournalFailed."""
        self._segments = JournalSegments(disk, folder, identity, sizes.grow)
        self._sizes = sizes
        self._config_prefix = config
        self.base = 1
        self.base_term = 0
        self.term = 0
        self.vote: str | None = None
        self.commit = 1
        self.snapshot = JournalSnapshot(1, 0, b"", members)
        self._positions = array("Q")
        self._lengths = array("Q")
        self._terms = array("Q")
        self._configs: list[tuple[int, bytes]] = []
        self._recent: deque[bytes] = deque()
        self._recent_bytes = 0
        self._buffer: list[bytes] = []
        self._buffered_entries = 0
        self._buffered_bytes = 0
        self._written_commit = 1
        self._failure: JournalFailed | None = None
        try:
            for frame in self._segments.recover():
                self._replay(frame)
            if not self._segments.all:
                self._segments.start_segment(self._opening_records(FrameKind.OPENING))
        except OSError as problem:
            raise JournalFailed(folder, problem) from problem
        self.commit = self._written_commit = max(self.base, self.snapshot.index, min(self.commit, self.last))

    @property
    def last(self) -> int:
        return self.base + len(self._terms)

    @property
    def last_term(self) -> int:
        return self._terms[-1] if self._terms else self.base_term

    @property
    def members(self) -> bytes:
        """The newest list of members, committed or not."""
        return self._configs[-1][1] if self._configs else self.snapshot.members

    @property
    def config_index(self) -> int:
        """The index of that list."""
        return self._configs[-1][0] if self._configs else self.snapshot.index

    @property
    def size(self) -> int:
        """Size of all segments in bytes."""
        return self._segments.size

    @property
    def torn_bytes(self) -> int:
        """Bytes removed from the end during recovery."""
        return self._segments.torn_bytes

    def term_at(self, index: int) -> int | None:
        """The term of an entry, or None if the journal does not know it."""
        if index == self.base:
            return self.base_term
        offset = index - self.base - 1
        return self._terms[offset] if 0 <= offset < len(self._terms) else None

    def entry(self, index: int) -> Entry:
        """The entry at an index. The base reads as a no-op, because only its term is known."""
        if index == self.base:
            return NO_OP, index, self.base_term
        offset = index - self.base - 1
        from_end = len(self._terms) - offset
        if from_end <= len(self._recent):
            return self._recent[-from_end], index, self._terms[offset]
        return self._segments.read(self._positions[offset], self._lengths[offset]).payload, index, self._terms[offset]

    def batch(self, first: int, limit: int) -> list[Entry]:
        """Entries from `first` on, up to `limit` bytes but at least one if there is any."""
        found: list[Entry] = []
        size = 0
        for index in range(max(first, self.base + 1), self.last + 1):
            size += self._lengths[index - self.base - 1] + 24
            if found and size > limit:
                break
            found.append(self.entry(index))
        return found

    def bytes_between(self, after: int, next_index: int) -> int:
        """Size of the entries between two indexes, both exclusive."""
        first = max(after, self.base) - self.base
        end = next_index - self.base - 1
        if end <= first:
            return 0
        stop = self._positions[end] if end < len(self._terms) else self._segments.position + self._buffered_bytes
        return stop - self._positions[first]

    def sync(self) -> None:
        """Make all writes durable. After a failure, every call raises the same error."""
        if self._failure is not None:
            raise self._failure
        if not self._buffer:
            return
        if self.commit != self._written_commit:
            self._buffer_record(FrameKind.COMMIT, self.commit, 0)
            self._written_commit = self.commit
        data = b"".join(self._buffer)
        try:
            self._segments.write(data)
            self._buffer.clear()
            self._buffered_entries = self._buffered_bytes = 0
            if self._segments.length >= self._sizes.segment:
                self._segments.start_segment(self._opening_records(FrameKind.OPENING))
        except JournalFailed as problem:
            self._failure = problem
            raise
        self._evict()

    def set_vote(self, term: int, vote: str | None) -> None:
        """Store term and vote, durably."""
        self.term = term
        self.vote = vote
        self._buffer_record(FrameKind.VOTE, 0, term, (vote or "").encode())
        self.sync()

    def trim(self, upto: int, manifest: bytes) -> None:
        """Allow entries up to `upto` to be discarded and store the `manifest` that replaces them, durably."""
        term = self.term_at(upto)
        if upto <= self.snapshot.index or term is None:
            return
        assert upto <= self.commit, "only committed entries may be trimmed"
        members = next((members for at, members in reversed(self._configs) if at <= upto), self.snapshot.members)
        self.snapshot = JournalSnapshot(upto, term, manifest, members)
        self._configs = [config for config in self._configs if config[0] > upto]
        self._buffer_record(FrameKind.SNAPSHOT, upto, term, self._packed_snapshot())
        self.sync()
        self._delete_old_segments(self._sizes.keep)

    def expire(self) -> None:
        """Delete the trimmed entries from before the previous call, however few they are, so that an idle cluster does
        not keep the data of deleted projects."""
        self.sync()
        self._delete_old_segments(0)
        if self._segments.all[-1].opening < self.last:
            try:
                self._segments.start_segment(self._opening_records(FrameKind.OPENING))
            except JournalFailed as problem:
                self._failure = problem
                raise

    def install(self, snapshot: JournalSnapshot) -> None:
        """Replace the whole log with a leader's snapshot, durably. After a crash, either the old or the new log is
        there."""
        self.sync()
        self._reset(snapshot.index, snapshot.term)
        self.snapshot = snapshot
        self.commit = snapshot.index
        old = len(self._segments.all)
        try:
            self._segments.start_segment(self._opening_records(FrameKind.INSTALL))
            self._segments.drop(old)
        except JournalFailed as problem:
            self._failure = problem
            raise
        self._written_commit = self.commit

    def close(self) -> None:
        self._segments.close()

    # The interface of pysyncobj.journal.Journal. Positions count from the base.

    def __getitem__(self, offset: int | slice) -> Any:
        indexes = range(self.base, self.last + 1)[offset]
        return self.entry(indexes) if isinstance(indexes, int) else [self.entry(index) for index in indexes]

    def add(self, command: bytes, idx: int, term: int) -> None:
        assert idx == self.last + 1, f"entry {idx} cannot follow {self.last}"
        position = self._segments.position + self._buffered_bytes
        self._buffer_record(FrameKind.ENTRY, idx, term, command)
        self._append(command, idx, term, position)

    def deleteEntriesFrom(self, offset: int) -> None:
        first = self.base + offset
        if offset < 1 or first > self.last:
            return
        self._buffer_record(FrameKind.CUT, first, self.term_at(first - 1) or 0)
        self._truncate(first)

    def setRaftCommitIndex(self, index: int) -> None:
        """Written with the next sync. Losing it only costs time."""
        self.commit = index

    def setCurrentTerm(self, term: int, votedFor: str | None) -> None:
        self.set_vote(term, votedFor)

    def onOneSecondTimer(self) -> None:
        return None

    def _buffer_record(self, kind: int, index: int, term: int, payload: bytes = b"") -> None:
        record = self._segments.encode_record(kind, index, term, payload)
        self._buffer.append(record)
        self._buffered_bytes += len(record)

    def _append(self, payload: bytes, index: int, term: int, position: int) -> None:
        self._positions.append(position)
        self._lengths.append(len(payload))
        self._terms.append(term)
        self._recent.append(payload)
        self._recent_bytes += len(payload)
        self._buffered_entries += 1
        if payload.startswith(self._config_prefix):
            self._configs.append((index, payload[len(self._config_prefix) :]))

    def _truncate(self, first: int) -> None:
        keep = first - self.base - 1
        removed = len(self._terms) - keep
        del self._positions[keep:], self._lengths[keep:], self._terms[keep:]
        for _ in range(min(removed, len(self._recent))):
            self._recent_bytes -= len(self._recent.pop())
        self._buffered_entries = max(0, self._buffered_entries - removed)
        self._segments.clamp_openings(first - 1, self.last_term)
        self._configs = [config for config in self._configs if config[0] < first]

    def _evict(self) -> None:
        """Remove the oldest cached payloads that are already on disk."""
        while self._recent_bytes > self._sizes.cache and len(self._recent) > self._buffered_entries:
            self._recent_bytes -= len(self._recent.popleft())

    def _reset(self, index: int, term: int) -> None:
        self._truncate(self.base + 1)
        self._configs.clear()
        self.base = index
        self.base_term = term

    def _delete_old_segments(self, keep: int) -> None:
        """Delete segments whose entries are all trimmed, except for the newest `keep` bytes."""
        segments = self._segments.all
        retain_from = self._segments.position - keep
        count = 0
        while count + 1 < len(segments):
            successor = segments[count + 1]
            if successor.opening > self.snapshot.index or successor.base > retain_from:
                break
            count += 1
        if not count:
            return
        opening = segments[count].opening
        term = segments[count].opening_term
        self._segments.drop(count)
        if opening > self.base:
            removed = opening - self.base
            excess = len(self._recent) - (len(self._terms) - removed)
            for _ in range(max(0, excess)):
                self._recent_bytes -= len(self._recent.popleft())
            del self._positions[:removed], self._lengths[:removed], self._terms[:removed]
            self.base = opening
            self.base_term = term

    def _opening_records(self, kind: FrameKind) -> list[tuple[int, int, int, bytes]]:
        """The first records of a segment. They repeat the current state, so that older segments can be deleted."""
        return [
            (kind, self.last, self.last_term, b""),
            (FrameKind.SNAPSHOT, self.snapshot.index, self.snapshot.term, self._packed_snapshot()),
            (FrameKind.VOTE, 0, self.term, (self.vote or "").encode()),
            (FrameKind.COMMIT, self.commit, 0, b""),
        ]

    def _packed_snapshot(self) -> bytes:
        packed: bytes = msgpack.packb([self.snapshot.manifest, self.snapshot.members])
        return packed

    def _replay(self, frame: JournalFrame) -> None:
        if frame.kind == FrameKind.ENTRY:
            if frame.index != self.last + 1:
                raise Damaged("the journal", f"entry {frame.index} follows entry {self.last}")
            position = self._segments.position - (journal_frames.HEAD + len(frame.payload))
            self._append(frame.payload, frame.index, frame.term, position)
            self._buffered_entries = 0
            self._evict()
        elif frame.kind == FrameKind.OPENING and len(self._segments.all) == 1:
            self.base = frame.index
            self.base_term = frame.term
        elif frame.kind == FrameKind.OPENING:  # later segments only repeat the position
            if frame.index != self.last:
                raise Damaged("the journal", f"entry {frame.index + 1} follows entry {self.last}")
        elif frame.kind == FrameKind.INSTALL:
            self._reset(frame.index, frame.term)
        elif frame.kind == FrameKind.VOTE:
            self.term = frame.term
            self.vote = frame.payload.decode() or None
        elif frame.kind == FrameKind.CUT and frame.index > self.base:
            self._truncate(frame.index)
        elif frame.kind == FrameKind.CUT:
            self._reset(frame.index - 1, frame.term)
        elif frame.kind == FrameKind.COMMIT:
            self.commit = frame.index
        elif frame.kind == FrameKind.SNAPSHOT:
            manifest, members = msgpack.unpackb(frame.payload)
            self.snapshot = JournalSnapshot(frame.index, frame.term, manifest, members)
            self._configs = [config for config in self._configs if config[0] > frame.index]
