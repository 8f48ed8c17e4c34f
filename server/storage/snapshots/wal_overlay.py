"""The database as of one commit: the main file overlaid with the write-ahead log up to that commit.

The caller must hold a read transaction that started right after the commit. It keeps checkpoints from writing newer
pages into the main file, and keeps the write-ahead log from restarting.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from ...common.errors import Damaged
from ...platforms import system
from ..checksums import PAGE_SIZE, page_from_frame, write_checksum
from ..files import Files, MainFile
from .manifest import CHUNK

#: A header, then frames that consist of a header and a page. See
#: https://sqlite.org/fileformat.html#the_write_ahead_log.
WAL_HEADER = 32
FRAME_HEAD = 24
#: Page number, database size in pages (set in commit frames), salts.
HEAD = struct.Struct(">II8s")
FRAME = FRAME_HEAD + PAGE_SIZE
PAGES_IN_CHUNK = CHUNK // PAGE_SIZE
#: Frames per read. One system call per frame would release the GIL each time.
FRAMES_PER_READ = 64
#: Constant for the SQLite version that wrote last (bytes 96-99), so that equal content gives equal bytes.
WRITER_VERSION = 3_054_001


class WalMark(NamedTuple):
    """A position in the write-ahead log. The salts change whenever the log restarts."""

    salts: bytes
    frames: int


NO_MARK = WalMark(b"", 0)


class WalScan:
    """Index of the frames of a write-ahead log. Reused between snapshots, so that each frame is read once."""

    def __init__(self) -> None:
        self.upto = NO_MARK
        #: Last frame of each page, counted from 1.
        self.last: dict[int, int] = {}
        #: Database size in pages after the last frame; 0 if there are no frames.
        self.size = 0


class WalPages:
    """The pages in the first `frames` frames of a write-ahead log.

    SQLite reports the number of committed frames through its WAL hook. Later frames may belong to a rolled-back
    transaction and are ignored. The frames are read on first use.
    """

    def __init__(self, path: Path, frames: int, walked: WalScan | None = None) -> None:
        """`walked` is an existing index of the same file, which is extended. It must not be shared between threads."""
        self._path = path
        self._handle = system.open_file(path) if frames else -1
        self.mark = WalMark(system.read_at(self._handle, 8, 16), frames) if frames else NO_MARK
        self._known = walked or WalScan()

    @property
    def size(self) -> int:
        """Database size in pages after the last frame; 0 if the main file determines it. Raises Damaged."""
        return self._walked().size

    def since(self, earlier: WalMark) -> set[int]:
        """Pages written after an earlier mark, or all pages if the log has restarted since. Raises Damaged."""
        first = earlier.frames if earlier.salts == self.mark.salts else 0
        if self._known.upto != self.mark:
            return {number for _, number, _ in self._heads(first)}
        return {page for page, frame in self._known.last.items() if frame > first}

    def page(self, number: int) -> bytes | None:
        """The newest content of a page, with its checksum. None if the page is only in the main file. Raises
        Damaged."""
        frame = self._walked().last.get(number)
        if frame is None:
            return None
        start = WAL_HEADER + (frame - 1) * FRAME
        content = system.read_at(self._handle, FRAME, start)
        found, _, salts = HEAD.unpack_from(content) if len(content) == FRAME else (0, 0, b"")
        if (found, salts) != (number, self.mark.salts):
            raise self._foreign(frame)
        before = system.read_at(self._handle, 8, start - 8 if frame == 1 else start - FRAME + 16)
        page = page_from_frame(content, before)
        if page is None:
            raise Damaged(str(self._path), f"frame {frame} of {self.mark.frames} is damaged")
        return page

    def check(self) -> None:
        """Verify the pages that a checkpoint would move, because the main file gives them new checksums. Raises
        Damaged."""
        for number in self._walked().last:
            self.page(number)

    def close(self) -> None:
        if self._handle >= 0:
            os.close(self._handle)
            self._handle = -1

    def _walked(self) -> WalScan:
        known = self._known
        mark = self.mark
        if known.upto == mark:
            return known
        continues = known.upto.salts == mark.salts and known.upto.frames < mark.frames
        last, size = (known.last, known.size) if continues else ({}, 0)
        new: dict[int, int] = {}
        for frame, number, pages in self._heads(known.upto.frames if continues else 0):
            new[number] = frame
            size = pages
        if mark.frames and not size:
            raise Damaged(str(self._path), f"frame {mark.frames} does not end a transaction")
        last.update(new)
        known.last = last
        known.size = size
        known.upto = mark
        return known

    def _heads(self, behind: int) -> Iterator[tuple[int, int, int]]:
        """Yield frame number, page number and database size for each frame after the first `behind`."""
        for first in range(behind, self.mark.frames, FRAMES_PER_READ):
            count = min(FRAMES_PER_READ, self.mark.frames - first)
            piece = system.read_at(self._handle, count * FRAME, WAL_HEADER + first * FRAME)
            for index in range(count):
                whole = len(piece) >= index * FRAME + FRAME_HEAD
                page, size, salts = HEAD.unpack_from(piece, index * FRAME) if whole else (0, 0, b"")
                if salts != self.mark.salts:
                    raise self._foreign(first + index + 1)
                yield first + index + 1, page, size

    def _foreign(self, frame: int) -> Damaged:
        return Damaged(str(self._path), f"frame {frame} of {self.mark.frames} belongs to an earlier write-ahead log")


def hidden_commits(path: Path) -> int:
    """Count the commits of a write-ahead log from its first damaged frame on. Call it before SQLite writes to the log.

    SQLite treats a damaged frame as the end of the log after a power failure, and drops everything after it. If all
    commits were synced, a power failure explains only one.
    """
    if not path.exists():
        return 0
    is_damaged = False
    hidden = 0
    with open(path, "rb") as file:
        header = file.read(WAL_HEADER)
        salts = header[16:24]
        before = header[24:]
        while len(frame := file.read(FRAME)) == FRAME and frame[8:16] == salts:
            is_damaged = is_damaged or page_from_frame(frame, before) is None
            _, commit, _ = HEAD.unpack_from(frame)
            hidden += bool(is_damaged and commit)
            before = frame[16:24]
    return hidden


class WalOverlay:
    """The database as of one commit, read in chunks as a snapshot stores them. Page 1 is normalised.

    Creating an overlay takes constant time however long the write-ahead log is, because commits wait for it.
    """

    def __init__(self, files: Files, path: Path, frames: int, seq: int, walked: WalScan | None = None) -> None:
        self._wal = WalPages(path.with_name(path.name + "-wal"), frames, walked)
        self._main = MainFile(files.vfs, path)
        self._seq = seq
        self._pages = 0

    @property
    def mark(self) -> WalMark:
        return self._wal.mark

    @property
    def pages(self) -> int:
        """Database size in pages. Raises Damaged if the write-ahead log is not what SQLite reported."""
        if not self._pages:
            self._pages = self._wal.size or self._main.size() // PAGE_SIZE
        return self._pages

    @property
    def size(self) -> int:
        return self.pages * PAGE_SIZE

    def __enter__(self) -> WalOverlay:
        return self

    def __exit__(self, *_: object) -> None:
        self._wal.close()
        self._main.close()

    def changed(self, since: WalMark) -> set[int]:
        """Pages in the write-ahead log after a mark."""
        return self._wal.since(since)

    def chunk(self, index: int) -> bytes:
        """Read one chunk. Raises Damaged."""
        first = index * PAGES_IN_CHUNK + 1
        content = bytearray()
        for number in range(first, min(first + PAGES_IN_CHUNK, self.pages + 1)):
            content += self._wal.page(number) or self._main.page(number)
        if index == 0:
            normalise(content, self._seq)
        return bytes(content)


def normalise(content: bytearray, seq: int) -> None:
    """Overwrite the fields of page 1 that vary between databases with equal rows: journal mode, counters and library
    version."""
    content[18:20] = b"\x01\x01"
    content[24:28] = content[92:96] = (seq % 2**32).to_bytes(4, "big")
    content[96:100] = WRITER_VERSION.to_bytes(4, "big")
    write_checksum(content)


def chunks_of(pages: set[int], size: int) -> list[int]:
    """Indexes of the chunks that contain these pages. `size` is the database size in bytes."""
    count = (size + CHUNK - 1) // CHUNK
    return sorted({(page - 1) // PAGES_IN_CHUNK for page in pages if (page - 1) // PAGES_IN_CHUNK < count})
