"""The files of a journal: numbered segments `<number>.journal` with records (journal_frames.py).

Positions count bytes across all segments ever written. Segments are preallocated in steps, so that a sync need not
update the file size. A new segment is created only after all earlier data is synced; it is written under a temporary
name, synced and renamed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import msgpack
from msgspec import Struct

from ...common.errors import Damaged, ShareliteError
from . import journal_frames
from .journal_disk import Disk, DiskFile
from .journal_frames import FrameKind, JournalFrame

FORMAT = 1
#: What to do if the journal is lost. The node then returns as another member, with the data of the others.
REJOIN_HINT = "delete the folder `raft` in the data directory and start the node again; it rejoins as a new member"
SUFFIX = ".journal"


class JournalIdentity(Struct, frozen=True):
    """The owner of a journal. A node that lost its journal returns with a higher incarnation."""

    cluster: str
    node: str
    incarnation: int


class ForeignJournal(ShareliteError):
    """The journal belongs to another node, cluster or incarnation."""

    code = "journal_foreign"

    def __init__(self, path: Path, found: JournalIdentity, expected: JournalIdentity) -> None:
        self.path = path
        self.found = found
        self.expected = expected

    def __str__(self) -> str:
        return (
            f"{self.path} belongs to node {self.found.node}.{self.found.incarnation} of cluster {self.found.cluster}, "
            f"but this is node {self.expected.node}.{self.expected.incarnation} of cluster "
            f"{self.expected.cluster}; check the data directory"
        )


class JournalFailed(ShareliteError):
    """The journal could not be written or synced. Its state on disk is unknown, so the node must stop."""

    code = "journal_failed"

    def __init__(self, path: Path, problem: OSError) -> None:
        self.path = path
        self.problem = problem

    def __str__(self) -> str:
        return (
            f"cannot write {self.path}: {self.problem.strerror or self.problem}; check the disk, then restart the node"
        )


@dataclass(slots=True)
class JournalSegment:
    """`base` is the position of the first byte; `opening` is the index of the last entry before the segment."""

    number: int
    base: int
    path: Path
    file: DiskFile
    allocated: int
    opening: int = 0
    opening_term: int = 0


class JournalSegments:
    """Reads, appends and deletes segments. `chain`, `position` and `durable` describe the end of the journal."""

    def __init__(self, disk: Disk, folder: Path, identity: JournalIdentity, grow: int) -> None:
        self._disk = disk
        self._folder = folder
        self._identity = identity
        self._grow = grow
        self.all: list[JournalSegment] = []
        self.chain = 0
        self.position = 0
        self.durable = 0
        #: Bytes that recovery cut off.
        self.torn_bytes = 0

    @property
    def length(self) -> int:
        """Bytes used in the newest segment."""
        return self.position - self.all[-1].base

    @property
    def size(self) -> int:
        """Bytes used in all segments."""
        return self.position - self.all[0].base if self.all else 0

    def recover(self) -> Iterator[JournalFrame]:
        """Yield all records in order; the iterator must be exhausted. Raises Damaged, ForeignJournal."""
        self._disk.make_folder(self._folder)
        names = self._disk.names(self._folder)
        for name in names:
            if name.endswith(".new"):
                self._disk.remove(self._folder / name)
        numbers = [int(name.removesuffix(SUFFIX), 16) for name in names if name.endswith(SUFFIX)]
        for index, number in enumerate(numbers):
            if number != numbers[0] + index:
                raise Damaged(str(self._path(number - 1)), f"is missing; {REJOIN_HINT}")
            yield from self._recover_segment(number, first=index == 0, last=number == numbers[-1])

    def encode_record(self, kind: int, index: int, term: int, payload: bytes) -> bytes:
        """Encode the next record for `write`."""
        data, self.chain = journal_frames.pack(kind, index, term, payload, self.chain, self.durable)
        return data

    def write(self, data: bytes) -> None:
        """Append records and sync. Raises JournalFailed."""
        segment = self.all[-1]
        offset = self.position - segment.base
        try:
            if offset + len(data) > segment.allocated:
                self._allocate(segment, offset + len(data))
            segment.file.write(offset, data)
            segment.file.sync()
        except OSError as problem:
            raise JournalFailed(segment.path, problem) from problem
        self.position += len(data)
        self.durable = self.position

    def start_segment(self, opening: list[tuple[int, int, int, bytes]]) -> None:
        """Start a new segment with a header and these records. All earlier records must be synced."""
        number = self.all[-1].number + 1 if self.all else 1
        base = self.position
        path = self._path(number)
        records = [self._header(number), *opening]
        data = b"".join([self.encode_record(*record) for record in records])
        temporary = path.with_name(path.name + ".new")
        try:
            file = self._disk.open(temporary)
            file.write(0, data)
            segment = JournalSegment(number, base, path, file, len(data), opening[0][1], opening[0][2])
            self._allocate(segment, len(data))
            file.sync()
            self._disk.rename(temporary, path)
            self._disk.sync_folder(self._folder)
        except OSError as problem:
            raise JournalFailed(path, problem) from problem
        self.all.append(segment)
        self.position = self.durable = base + len(data)

    def read(self, position: int, size: int) -> JournalFrame:
        """Read the record at a position with a payload of `size` bytes. Raises Damaged."""
        segment = next(segment for segment in reversed(self.all) if segment.base <= position)
        data = segment.file.read(position - segment.base, journal_frames.HEAD + size)
        frame = journal_frames.parse(data, 0)
        if frame is None:
            raise Damaged(str(segment.path), f"the record at {position - segment.base} is damaged")
        return frame

    def drop(self, count: int) -> None:
        """Delete the oldest segments."""
        removed = self.all[:count]
        self.all = self.all[count:]
        try:
            for segment in removed:
                segment.file.close()
                self._disk.remove(segment.path)
            self._disk.sync_folder(self._folder)
        except OSError as problem:
            raise JournalFailed(removed[0].path, problem) from problem

    def clamp_openings(self, last: int, term: int) -> None:
        """Adjust the segments after entries were removed from the end of the log."""
        for segment in self.all:
            if segment.opening > last:
                segment.opening = last
                segment.opening_term = term

    def close(self) -> None:
        for segment in self.all:
            segment.file.close()
        self.all = []

    def _path(self, number: int) -> Path:
        return self._folder / f"{number:016x}{SUFFIX}"

    def _header(self, number: int) -> tuple[int, int, int, bytes]:
        owner = self._identity
        payload = msgpack.packb([FORMAT, owner.cluster, owner.node, owner.incarnation, self.position])
        return FrameKind.HEADER, number, 0, payload

    def _allocate(self, segment: JournalSegment, needed: int) -> None:
        """Preallocate zeros up to the next step. The following sync makes the size durable."""
        if self._grow:
            end = -(-needed // self._grow) * self._grow
            segment.file.write(segment.allocated, bytes(end - segment.allocated))
            segment.allocated = end

    def _recover_segment(self, number: int, first: bool, last: bool) -> Iterator[JournalFrame]:
        path = self._path(number)
        file = self._disk.open(path)
        data = file.read(0, file.size())
        segment = JournalSegment(number, self.position, path, file, len(data))
        header = self._check_header(segment, data, first)
        self.all.append(segment)
        self.position = segment.base + header.end
        self.chain = header.crc
        at = header.end
        while (frame := journal_frames.parse(data, at)) is not None and frame.chain == self.chain:
            if frame.kind in (FrameKind.OPENING, FrameKind.INSTALL):
                segment.opening = frame.index
                segment.opening_term = frame.term
            self.chain = frame.crc
            at = frame.end
            self.position = segment.base + at
            yield frame
        self._check_tail(segment, data, at, last)
        self.durable = self.position

    def _check_header(self, segment: JournalSegment, data: bytes, first: bool) -> JournalFrame:
        """Check the header's format, owner and position."""
        header = journal_frames.parse(data, 0)
        if header is None or header.kind != FrameKind.HEADER or header.index != segment.number:
            raise Damaged(str(segment.path), f"its header is damaged; {REJOIN_HINT}")
        version, cluster, node, incarnation, base = msgpack.unpackb(header.payload)
        if version != FORMAT:
            raise Damaged(str(segment.path), f"has format {version}, but this release reads format {FORMAT}")
        found = JournalIdentity(cluster, node, incarnation)
        if found != self._identity:
            raise ForeignJournal(segment.path, found, self._identity)
        if not first and (base != self.position or header.chain != self.chain):
            raise Damaged(str(segment.path), f"does not continue the segment before it; {REJOIN_HINT}")
        segment.base = base
        return header

    def _check_tail(self, segment: JournalSegment, data: bytes, at: int, last: bool) -> None:
        """Check the end of a segment: zeros are free space, and a torn tail is cut off. Raises Damaged if synced data
        is damaged."""
        rest = data[at:].rstrip(b"\0")
        if not rest:
            return
        if not last or journal_frames.was_synced(data, at, segment.base):
            raise Damaged(
                str(segment.path),
                f"the record at {at} was synced and is damaged now; {REJOIN_HINT}",
            )
        self.torn_bytes = len(rest)
        try:
            segment.file.write(at, bytes(len(rest)))
            segment.file.sync()
        except OSError as problem:
            raise JournalFailed(segment.path, problem) from problem
