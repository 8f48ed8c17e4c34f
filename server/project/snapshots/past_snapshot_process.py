"""The process that builds the rows of a past version. See `past_snapshots.py` for the server's side."""

from __future__ import annotations

import errno
import shutil
from contextlib import closing
from pathlib import Path

import apsw
from msgspec import Struct

from ...common.errors import Damaged, Rejected
from ...common.model import Base
from ...platforms import system
from ...processes.worker_process import Request, serve
from ...storage.files import Files
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.copy_on_write import Below, CopyOnWrite, PlainFile, altered
from ...storage.snapshots.manifest import read_manifest
from ...storage.snapshots.snapshot_vfs import SnapshotVfsFile
from ...sync.history.log_start import create_start
from ...sync.history.past_rows import PastState, apply_until
from ...sync.log.apply_changes import DatabaseWriter, Mismatch, create_position_table
from ...sync.log.dropped_history import file_hash
from ...sync.log.log_entry import Cut, LogRecord
from ...sync.sqlite_transaction import vacuum

MAX_MEMORY_BYTES = 2 << 30
#: The files that `build_start` writes.
NEW_BASE = "base-rows.new"
NEW_CARRYOVER = "base-carryover.new"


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

    def build_start(self, request: Request, task: PastSnapshotTask, cut: Cut) -> LogRecord:
        """Write the base and the carryover of a cut to the folder `scratch`, and return the start record. Raises
        Damaged, OSError, apsw errors."""
        system.limit_resources(task.seconds, memory=MAX_MEMORY_BYTES)
        with closing(Files().log(Path(task.log), read_only=True)) as log:
            try:
                rows = _write_base(task, cut, log, Path(task.scratch) / NEW_BASE)
            except Mismatch as problem:
                raise Damaged(task.log, f"does not lead to version {cut.version}: {problem}") from None
            return create_start(log, cut, rows, Path(task.scratch) / NEW_CARRYOVER)


def _write_base(task: PastSnapshotTask, cut: Cut, log: apsw.Connection, path: Path) -> Base:
    """Write the rows of the cut's version, at the position before the start record."""
    files = Files()
    if task.snapshot is not None:
        ChunkStore(files, Path(task.chunks)).assemble(read_manifest(task.snapshot), path)
    elif task.base is not None:
        shutil.copyfile(task.base, path)
    with closing(files.data(path, "apply")) as connection:
        connection.pragma("journal_mode", "TRUNCATE")
        connection.pragma("synchronous", "OFF")
        create_position_table(connection, task.project, task.epoch)
        writer = DatabaseWriter(connection, task.project, task.epoch)
        apply_until(writer, log, task.target)
        writer.advance(writer.position._replace(seq=cut.seq - 1))
        vacuum(connection)
    return Base(file_hash(path), path.stat().st_size, writer.row_digest)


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
            writer.set_identity()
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
