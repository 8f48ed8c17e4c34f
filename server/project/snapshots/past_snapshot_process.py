"""The process that builds the snapshot of a past version. See `past_snapshots.py` for the server's side."""

from __future__ import annotations

import errno
from pathlib import Path

import apsw
from msgspec import Struct

from ...common.errors import Damaged, Rejected
from ...platforms import system
from ...processes.worker_process import Request, serve
from ...storage.files import Files
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.copy_on_write import Below, CopyOnWrite, PlainFile, altered
from ...storage.snapshots.manifest import read_manifest
from ...storage.snapshots.snapshot_vfs import SnapshotVfsFile
from ...sync.history.past_rows import PastState, apply_until
from ...sync.log.apply_changes import DatabaseWriter, Mismatch, create_position_table

MAX_MEMORY_BYTES = 2 << 30


class PastSnapshotTask(Struct, frozen=True):
    """Start from `snapshot`, the path of a manifest, or from `base`, the path of a database file; with neither, from an
    empty database."""

    project: str
    epoch: str
    log: str
    chunks: str
    scratch: str
    target: PastState
    seconds: int
    snapshot: str | None = None
    base: str | None = None


class PastSnapshot(Struct, frozen=True):
    """`chunks`: the chunk hashes in order. `at`: the time of the last log entry; 0 if unknown."""

    seq: int
    version: int
    at: int
    size: int
    chunks: bytes


class PastSnapshotBuilder:
    def build(self, request: Request, task: PastSnapshotTask) -> PastSnapshot:
        """Build the snapshot. Raises Rejected, Damaged, OSError. The process is killed when its time is up."""
        system.limit_resources(task.seconds, memory=MAX_MEMORY_BYTES)
        try:
            return _build(task)
        except Mismatch as problem:
            raise Damaged(task.log, f"does not lead there: {problem}") from None
        except (MemoryError, apsw.NoMemError):
            why = f"version {task.target.version} needs more than {MAX_MEMORY_BYTES >> 30} GiB of memory to be rebuilt"
            raise Rejected("over_budget", why) from None
        except apsw.FullError:
            raise OSError(errno.ENOSPC, "the disk is full") from None


def _build(task: PastSnapshotTask) -> PastSnapshot:
    files = Files()
    chunks = ChunkStore(files, Path(task.chunks))
    snapshot = None if task.snapshot is None else read_manifest(task.snapshot)
    source: Below | None = None if snapshot is None else SnapshotVfsFile(snapshot, chunks)
    if task.base is not None:
        source = PlainFile(Path(task.base))
    file = CopyOnWrite(source, Path(task.scratch))
    log = files.log(Path(task.log), read_only=True)
    try:
        with altered(files, file) as connection:
            create_position_table(connection, task.project, task.epoch)
            writer = DatabaseWriter(connection, task.project, task.epoch)
            at = apply_until(writer, log, task.target)
            position = writer.position
        with chunks.batch() as batch:
            hashes = file.chunks(position.seq, snapshot, batch)
        return PastSnapshot(position.seq, position.version, at, file.xFileSize(), hashes)
    finally:
        log.close()
        file.close()


def main() -> None:
    system.lower_priority()
    serve(PastSnapshotBuilder())
