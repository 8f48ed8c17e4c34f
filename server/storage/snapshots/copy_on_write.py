"""A writable view of a snapshot. Changed pages go to a temporary file; all others are read from the snapshot's chunks.

Building a past version or the first state of a fork therefore costs only the difference from an existing snapshot.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Protocol

import apsw

from ...platforms import system
from ..checksums import PAGE_SIZE, VFS
from ..files import Files
from .chunk_store import ChunkBatch
from .manifest import CHUNK, DIGEST_BYTES, Manifest
from .snapshot_vfs import NAME, SingleFileVfs, SnapshotVfsFile
from .wal_overlay import PAGES_IN_CHUNK, normalise


class Below(Protocol):
    """The unchanged data below: a snapshot or a plain file."""

    def xRead(self, amount: int, offset: int) -> bytes: ...

    def xFileSize(self) -> int: ...


class CopyOnWrite(SnapshotVfsFile):
    """The SQLite file interface. `below` is None for a new, empty database."""

    def __init__(self, below: Below | None, scratch: Path) -> None:
        """`scratch` is a folder with space for the changed pages."""
        self._below = below
        self._size = self._under = 0 if below is None else below.xFileSize()
        flags = apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE
        name = str(scratch / f"altered-{secrets.token_hex(8)}")
        self._new = apsw.VFSFile(VFS, name, [flags | apsw.SQLITE_OPEN_EXCLUSIVE | apsw.SQLITE_OPEN_DELETEONCLOSE, 0])
        if below is not None:  # the checksum VFS writes checksums only after it has seen the header
            self._new.xWrite(bytearray(below.xRead(PAGE_SIZE, 0)), 0)
        self._written: set[int] = set()

    def xRead(self, amount: int, offset: int) -> bytes:
        found = b""
        end = min(offset + amount, self._size)
        while offset < end:
            page, start = divmod(offset, PAGE_SIZE)
            length = min(PAGE_SIZE - start, end - offset)
            piece = b""
            if page in self._written:
                piece = self._new.xRead(length, offset)
            elif self._below is not None and offset < self._under:
                piece = self._below.xRead(length, offset)
            found += piece.ljust(length, b"\0")
            offset += length
        return found

    def xWrite(self, data: bytes, offset: int) -> None:
        """SQLite writes whole pages only."""
        assert not offset % PAGE_SIZE and not len(data) % PAGE_SIZE, "pages have the size of the snapshot's pages"
        for start in range(0, len(data), PAGE_SIZE):
            self._new.xWrite(bytearray(data[start : start + PAGE_SIZE]), offset + start)
        self._written.update(range(offset // PAGE_SIZE, (offset + len(data)) // PAGE_SIZE))
        self._size = max(self._size, offset + len(data))

    def xTruncate(self, newsize: int) -> None:
        self._size = newsize

    def xSync(self, flags: int) -> None: ...

    def xDeviceCharacteristics(self) -> int:
        return 0

    def chunks(self, seq: int, known: Manifest | None, batch: ChunkBatch) -> bytes:
        """Return the hashes of all chunks of a snapshot at `seq`. Chunks that differ from the snapshot below (`known`)
        are written durably."""
        before = b"" if known is None else known.chunks
        count = -(-self._size // CHUNK)
        hashes = bytearray(before[: count * DIGEST_BYTES].ljust(count * DIGEST_BYTES, b"\0"))
        same = 0 if known is None else known.size // CHUNK
        differ = {0, *range(same, count), *(page // PAGES_IN_CHUNK for page in self._written)}
        for index in sorted(index for index in differ if index < count):
            content = bytearray(self.xRead(CHUNK, index * CHUNK))
            if index == 0:
                normalise(content, seq)
            hashes[index * DIGEST_BYTES : (index + 1) * DIGEST_BYTES] = batch.put(bytes(content))
        batch.finish()
        return bytes(hashes)

    def close(self) -> None:
        self._new.xClose()


class PlainFile:
    """A database file that is no longer written."""

    def __init__(self, path: Path) -> None:
        self._handle = system.open_file(path)

    def xRead(self, amount: int, offset: int) -> bytes:
        return system.read_at(self._handle, amount, offset)

    def xFileSize(self) -> int:
        return os.fstat(self._handle).st_size


@contextmanager
def altered(files: Files, file: CopyOnWrite) -> Iterator[apsw.Connection]:
    """Open a writable connection to the file."""
    vfs = SingleFileVfs(file)
    try:
        with closing(files.copy_on_write(vfs.name, NAME)) as connection:
            yield connection
    finally:
        vfs.unregister()
