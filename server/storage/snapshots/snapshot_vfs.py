"""Open a snapshot as a SQLite database, through a VFS with a single file that reads from chunks.

The file never changes, so readers take no locks, block no writers and can read for as long as they hold the snapshot.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import lru_cache

import apsw

from ...common.errors import Damaged
from ..project_databases import ProjectDatabases
from .chunk_store import ChunkStore
from .manifest import CHUNK, Manifest, Snapshot
from .snapshot_store import Snapshots

#: Chunks cached per reader.
CACHED_CHUNKS = 64
NAME = "snapshot.db"


@contextmanager
def open_snapshot(
    databases: ProjectDatabases, snapshots: Snapshots, chunks: ChunkStore, snapshot: Snapshot
) -> Iterator[apsw.Connection]:
    """Open a read-only connection to a snapshot and protect the snapshot from retirement. Raises Damaged, also during
    reads."""
    with snapshots.reading(snapshot):
        vfs = SingleFileVfs(SnapshotVfsFile(snapshot.manifest, chunks))
        try:
            with closing(databases.snapshot(vfs.name, NAME)) as connection:
                yield connection
        except Damaged as problem:
            snapshots.report_damage(problem)
            raise
        finally:
            vfs.unregister()


class SingleFileVfs(apsw.VFS):
    """A VFS that returns the same file for every open. With temp_store=MEMORY SQLite opens no other."""

    def __init__(self, file: SnapshotVfsFile) -> None:
        self.name = f"snapshot-{secrets.token_hex(8)}"
        self._file = file
        super().__init__(self.name, "")

    def xFullPathname(self, name: str) -> str:
        return name

    def xAccess(self, pathname: str, flags: int) -> bool:
        return pathname == NAME

    def xOpen(self, name: object, flags: list[int]) -> SnapshotVfsFile:  # type: ignore[override]
        flags[1] = flags[0]
        return self._file


class SnapshotVfsFile:
    """The read-only SQLite file interface."""

    def __init__(self, manifest: Manifest, chunks: ChunkStore) -> None:
        self._size = manifest.size
        self._chunk = lru_cache(CACHED_CHUNKS)(lambda index: chunks.read(manifest.chunk(index)))

    def xRead(self, amount: int, offset: int) -> bytes:
        """Returns fewer bytes at the end of the file."""
        found = b""
        end = min(offset + amount, self._size)
        while offset < end:
            index, start = divmod(offset, CHUNK)
            piece = self._chunk(index)[start : start + end - offset]
            found = found + piece
            offset = offset + len(piece)
        return found

    def xFileSize(self) -> int:
        return self._size

    def xDeviceCharacteristics(self) -> int:
        return apsw.SQLITE_IOCAP_IMMUTABLE

    def xSectorSize(self) -> int:
        return 4096

    def xFileControl(self, op: int, pointer: int) -> bool:
        return False

    def xLock(self, level: int) -> None: ...

    def xUnlock(self, level: int) -> None: ...

    def xCheckReservedLock(self) -> bool:
        return False

    def xClose(self) -> None: ...
