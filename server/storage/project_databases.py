"""The SQLite files of one project, and the open connections to them."""

from __future__ import annotations

import errno
import json
import logging
import os
import shutil
import tempfile
import time
from collections.abc import Collection, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import apsw

from ..common.errors import Damaged, DiskFull, Unavailable
from ..common.model import Base
from ..platforms import system
from .files import ConnectionKind, Files, set_busy_timeout
from .snapshots.chunk_store import ChunkStore
from .snapshots.chunking import Since
from .snapshots.dirty_pages import DirtyPages
from .snapshots.manifest import decode
from .snapshots.snapshot_store import BASE_SNAPSHOT, FOLDER
from .snapshots.wal_overlay import NO_MARK, WalMark, WalOverlay, WalPages, WalScan, hidden_commits
from .wal_preallocation import WalPreallocator

logger = logging.getLogger(__name__)

TRUNCATE_MS = 200
#: Marks a project whose log was rebuilt without some of its entries.
HISTORY_LOST_MARKER = "history-lost"
#: Exists while the files of a project may still contain dropped history.
ERASING_MARKER = "erasing"
#: Files that a repair has set aside, and those of an interrupted copy or rebuild.
SET_ASIDE = ("*.db.damaged-*", "*.db.diverged*", "*.db.part*", "*.db.new*")
#: The WHERE clause lets SQLite find the newest version through the index instead of scanning the log.
NEWEST = "SELECT coalesce(max(version), 0) FROM entries WHERE version IS NOT NULL"


def read_contract(reader: apsw.Connection, schema: str = "main") -> dict[str, Any]:
    """The contract document stored in a database."""
    row: Any = reader.execute(f'SELECT contract FROM {schema}."_sharelite" WHERE id=2').fetchone()
    found: dict[str, Any] = json.loads(row[0])
    return found


class ProjectDatabases:
    """`data.db` and `log.db` of a project. Writable connections may be used only on the project's worker thread."""

    def __init__(self, files: Files, folder: Path, project: str, chunks: ChunkStore | None = None) -> None:
        """`chunks` is the node's chunk store, needed for a fork whose log is based on a snapshot."""
        self._files = files
        self._chunks = chunks
        self.project = project
        self.data_path = folder / "data.db"
        self.log_path = folder / "log.db"
        #: Exists if data.db must be set aside before it is opened again.
        self.damage_marker = folder / "data.db.unfit"
        #: Whether the files may still contain dropped history.
        self.is_erasing = (folder / ERASING_MARKER).exists()
        #: Number of the current file of search indexes; 0 until it is looked up.
        self._search = 0
        self._open: list[apsw.Connection] = []
        self._writer: apsw.Connection | None = None
        self._data_wal = WalPreallocator(files, self.data_path, synced=False)
        self._log: apsw.Connection | None = None
        self._log_wal = WalPreallocator(files, self.log_path, synced=not files.in_cluster)
        #: Pages changed since the newest snapshot that have already left the write-ahead log.
        self.dirty_pages = DirtyPages(files, folder / FOLDER / "changed")
        #: Position in the write-ahead log at which the newest snapshot was taken.
        self._published_at = NO_MARK
        self._recorded_up_to = NO_MARK
        #: Index of the write-ahead log, used only while a snapshot is being made, one at a time.
        self._wal_scan = WalScan()
        #: Number of times that data.db was replaced. Readers of an earlier file must be reopened.
        self.generation = 0

    @property
    def vfs(self) -> str:
        """Name of the SQLite VFS for these files."""
        return self._files.vfs

    def data(self, role: ConnectionKind) -> apsw.Connection:
        """Open data.db. The caller closes `dry_run` and `read` connections."""
        return self._files.data(self.data_path, role)

    def dry_run(self) -> apsw.Connection:
        """Open data.db for mutations (see `Files.dry_run`). The caller closes the connection."""
        return self._files.dry_run(self.data_path)

    def snapshot(self, vfs: str, name: str) -> apsw.Connection:
        """Open a snapshot (see `Files.snapshot`). The caller closes the connection."""
        return self._files.snapshot(vfs, name)

    def writer(self) -> apsw.Connection:
        """Open the only connection that applies commits. It stays open until `close` or until the next call."""
        self._close_writer()
        if (seq := self._files.read(self.damage_marker)) is not None:
            self.set_aside(int(seq))
            self._files.remove(self.damage_marker)
        connection = self._files.data(self.data_path, "apply")
        self._data_wal.attach(connection)
        self._writer = connection
        self._wal_scan = WalScan()
        return connection

    def log(self) -> apsw.Connection:
        """Open the only connection that writes to log.db. It stays open until `close`."""
        connection = self._log = self._files.log(self.log_path)
        self._log_wal.attach(connection)
        self._open.append(connection)
        return connection

    @contextmanager
    def new_log(self) -> Iterator[apsw.Connection]:
        """Write a new log.db, which replaces the closed one at the end of the `with` block.

        The old one is kept as `log.db.damaged-<time>`. After a crash, `finish_new_log` completes the replacement.
        """
        new = self.log_path.with_name("log.db.new")
        self._remove_database(new)
        try:
            with closing(self._files.log(new)) as connection:
                yield connection
                connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
            self._files.sync(new)
            self._files.rename(new, new.with_name(f"log.db.rebuilt-{time.time_ns() // 1_000_000}"))
        finally:
            self._remove_database(new)
        self.finish_new_log()

    def finish_new_log(self) -> None:
        """Put a complete new log in place, if there is one. The old write-ahead log must never meet the new file."""
        folder = self.log_path.parent
        for rebuilt in list(folder.glob("log.db.rebuilt-*")):
            self._files.sync_folder(folder)
            with system.replacing(folder):
                for suffix in ("", "-wal", "-shm"):
                    if (old := folder / f"log.db{suffix}").exists():
                        self._files.rename(old, folder / (rebuilt.name.replace("rebuilt", "damaged") + suffix))
                self._files.sync_folder(folder)
                self._files.rename(rebuilt, self.log_path)
            self._files.sync_folder(folder)

    def _remove_database(self, path: Path) -> None:
        for suffix in ("-wal", "-shm", ""):
            self._files.unlink(path.with_name(path.name + suffix))

    def log_reader(self) -> apsw.Connection:
        """Open log.db read-only. The caller closes the connection."""
        return self._files.log(self.log_path, read_only=True)

    def unverified_log_reader(self) -> apsw.Connection:
        """Open a damaged log.db (see `Files.unverified`). The caller closes the connection."""
        return self._files.unverified(self.log_path)

    def hidden_commits(self) -> int:
        """The number of commits that a damaged frame hides in the write-ahead log of the closed log.db."""
        return hidden_commits(self.log_path.with_name("log.db-wal"))

    def mark_history_lost(self) -> None:
        self._files.write(self.log_path.with_name(HISTORY_LOST_MARKER), b"")

    def mark_erasing(self) -> None:
        """Note durably that history is about to be dropped, so that erasing it continues after a restart."""
        if not self.is_erasing:
            self._files.write(self.log_path.with_name(ERASING_MARKER), b"")
            self.is_erasing = True

    def has_space_to_erase(self) -> bool:
        """Whether the disk has room for a new base, and for rewriting both files. VACUUM also puts a copy of each
        into the temporary folder, which may be on another disk."""
        data_bytes = self.size()
        log_bytes = self.log_path.stat().st_size
        return self._has_space(3 * data_bytes + 2 * log_bytes, max(data_bytes, log_bytes))

    def require_space_to_rewrite(self, path: Path) -> None:
        """Raises DiskFull unless there is room for one step of erasing, which copies data.db or log.db. A step that
        filled the disk would stop the writes of all projects, and a cluster node altogether."""
        size = max(each.stat().st_size for each in (path, path.with_name(path.name + "-wal")) if each.exists())
        if not self._has_space(2 * size, size):
            raise DiskFull

    def _has_space(self, own_bytes: int, temporary_bytes: int) -> bool:
        has_temporary_space = shutil.disk_usage(_temporary_folder()).free > temporary_bytes
        return has_temporary_space and shutil.disk_usage(self.log_path.parent).free > own_bytes

    def add_base(self, path: Path, hash: str) -> None:
        """Move a new base into place, durably."""
        self._files.sync(path)
        self._files.move(path, self.base_path(hash))

    def finish_erasing(self, bases: Collection[str], has_lost_entries: bool) -> None:
        """Delete the files that may contain dropped history, and then the marker. `bases`: the hashes of those that the
        log needs. Call it after `truncate_wal` has succeeded. Raises Unavailable if Windows has one of them open."""
        folder = self.log_path.parent
        needed = {path for base in bases for path in (self.base_path(base), self.base_snapshot(base))}
        unneeded = {path for pattern in ("base-*", *SET_ASIDE) for path in folder.glob(pattern)} - needed
        for path in unneeded:
            self._files.discard(path)
        if any(path.exists() for path in unneeded):
            raise Unavailable("a reader still uses the files of the project")
        self._files.sync_folder(folder)
        if not has_lost_entries:
            self._files.remove(folder / HISTORY_LOST_MARKER)
        self._files.remove(folder / ERASING_MARKER)
        self.is_erasing = False

    def search(self) -> apsw.Connection:
        """Open the search indexes for writing, with `data.db` attached read-only. The caller closes the connection."""
        return self._files.search(self.search_path, self.data_path)

    def attach_search(self, reader: apsw.Connection) -> None:
        """Attach the search indexes to a reader of `data.db`, as schema `search`."""
        self._files.attach(reader, str(self.search_path), "search")

    @property
    def search_path(self) -> Path:
        """The search indexes. New ones get a new file, because readers may still have the previous one open."""
        if not self._search:
            found = self.data_path.parent.glob("search-*.db")
            self._search = max((int(path.stem.removeprefix("search-")) for path in found), default=1)
        return self.data_path.with_name(f"search-{self._search}.db")

    def delete_search(self) -> None:
        """Delete search indexes that are damaged or belong to replaced rows. Readers that have them open are not
        affected."""
        self._search = int(self.search_path.stem.removeprefix("search-")) + 1
        for path in self.data_path.parent.glob("search-*.db*"):
            self._files.discard(path)

    def wal_pages(self) -> int:
        """Length of the longer write-ahead log in pages, since the last checkpoint attempt."""
        return max(self._data_wal.frames, self._log_wal.frames)

    def contract(self) -> dict[str, Any]:
        """The contract document stored in data.db."""
        with closing(self.data("read")) as reader:
            return read_contract(reader)

    def size(self) -> int:
        """Size in bytes of data.db and its write-ahead log."""
        size = 0
        for suffix in ("", "-wal"):
            with suppress(FileNotFoundError):
                size += os.path.getsize(f"{self.data_path}{suffix}")
        return size

    def stored_bytes(self) -> int:
        """The size of rows and history: the used pages of both files, and the base of the log. Unlike the sizes of the
        files, it shrinks when rows are deleted. Use it like a writable connection."""
        size = sum(base.stat().st_size for base in self.data_path.parent.glob("base-*.db"))
        for file in filter(None, (self._writer, self._log)):
            size += (file.pragma("page_count") - file.pragma("freelist_count")) * file.pragma("page_size")
        return size

    def version(self) -> int:
        """Newest version in the log; 0 if there is none."""
        with closing(self.log_reader()) as reader:
            if reader.execute("SELECT 1 FROM sqlite_schema WHERE name='entries'").fetchone() is None:
                return 0
            row: Any = reader.execute(NEWEST).fetchone()
            return int(row[0])

    def resync(self) -> None:
        """Rewrite and sync the write-ahead logs. Call before opening any connection.

        After a failed sync, the operating system may show data that is not on disk, and the next sync does not report
        it. Recovery must rely only on data that is on disk.
        """
        for path in (self.log_path, self.data_path):
            self._files.rewrite(path.with_name(path.name + "-wal"))

    def checkpoint(self) -> None:
        """Checkpoint both files. Pages that cannot be moved yet count again after the next commit. Raises Damaged and
        apsw errors."""
        self._data_wal.frames = self._log_wal.frames = 0
        if self._log is not None:
            self._log.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)
        if self._writer is not None:
            self._record_dirty_pages()
            self._writer.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)

    def sync(self) -> None:
        """Make both files durable in their current state. Earlier checkpoints have synced what they moved. Call while
        no write is in progress."""
        for path in (self.log_path, self.data_path):
            self._files.sync_file(path.with_name(path.name + "-wal"))

    def set_aside(self, seq: int) -> Path:
        """Move data.db aside for inspection. The next writer creates a new one.

        Windows does not allow it while readers have the file open. This then raises PermissionError, which closes the
        project, and `writer` moves the file when the project is opened again.
        """
        self._close_writer()
        self._published_at = NO_MARK
        self.dirty_pages.invalidate()
        aside = self.data_path.with_name(f"data.db.damaged-{seq}")
        for suffix in ("", "-wal", "-shm"):
            old = self.data_path.with_name(self.data_path.name + suffix)
            if old.exists():
                try:
                    self._files.rename(old, aside.with_name(aside.name + suffix))
                except PermissionError:
                    self._files.write(self.damage_marker, str(seq).encode())
                    raise
        self.delete_search()
        self.generation += 1  # last, so that a reader opened meanwhile is recognised as outdated
        self._files.sync_folder(self.data_path.parent)
        return aside

    def base_path(self, base: str) -> Path:
        """Path of the database on which the log is based."""
        return self.data_path.with_name(f"base-{base}.db")

    def base_snapshot(self, base: str) -> Path:
        """Path of the manifest of that database, if it is stored as chunks."""
        return self.data_path.with_name(f"base-{base}{BASE_SNAPSHOT}")

    def reset_to_base(self, base: Base) -> None:
        """Replace data.db with a copy of the base. Raises Damaged if the base does not match its hash, and OSError."""
        self._close_writer()
        self._published_at = NO_MARK
        if self.dirty_pages.base is not None:
            self.dirty_pages.invalidate()
        self._remove_database(self.data_path)
        self.delete_search()
        self._files.sync_folder(self.data_path.parent)
        manifest = self._files.read(self.base_snapshot(base.hash)) if base.snapshot else None
        if manifest is None or self._chunks is None:
            self._files.copy(self.base_path(base.hash), self.data_path, base.hash, base.snapshot)
        else:
            self._chunks.assemble(decode(manifest, str(self.base_snapshot(base.hash))), self.data_path)
        self.writer()  # turns on the write-ahead log, which readers expect
        self.generation += 1  # last, so that readers keep the former file until there is a new one

    def truncate_wal(self) -> bool:
        """Empty the write-ahead logs, so that the next start is faster and their old pages are gone. Returns whether
        both files are synced.

        An open reader may still need the log; it is then kept until next time.
        """
        if self._writer is not None:
            try:
                self._record_dirty_pages()
            except Damaged as problem:  # the next start skips damaged pages and recovers from the log
                logger.error("project %s: closed without a checkpoint: %s", self.project, problem)
                return False
        is_synced = self._writer is not None
        for connection in [*self._open, *([self._writer] if self._writer else [])]:
            set_busy_timeout(connection, TRUNCATE_MS)
            try:
                connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
            except apsw.BusyError:
                is_synced = False
            finally:
                set_busy_timeout(connection)
        self._log_wal.restart()
        self._data_wal.restart()
        return is_synced

    def overlay(self, seq: int) -> WalOverlay:
        """The database as of the writer's last commit, which must be entry `seq`. The caller must hold a read
        transaction that started before this call. Use one overlay at a time."""
        return WalOverlay(self._files, self.data_path, self._frames(), seq, self._wal_scan)

    def mark_published(self, seq: int, mark: WalMark) -> None:
        """Record that the snapshot of entry `seq`, taken at position `mark` of the write-ahead log, is durable."""
        self.dirty_pages.start(seq)
        self._published_at = self._recorded_up_to = mark

    def changes_since(self, seq: int, size: int) -> Since | None:
        """Changes since the snapshot of entry `seq`, whose size is `size` bytes. None if unknown."""
        if self.dirty_pages.base is None or self.dirty_pages.base > seq:
            return None
        return Since(size, list(self.dirty_pages.pages), *self._published_at)

    def close(self) -> None:
        """Close all connections, even if closing one of them fails. Raises apsw errors."""
        with ExitStack() as stack:
            for connection in [*self._open, *([self._writer] if self._writer else [])]:
                stack.callback(connection.close)
            self._open = []
            self._writer = None
            self._log = None

    def _close_writer(self) -> None:
        if self._writer is not None:
            self._writer.close()
            self._writer = None

    def _record_dirty_pages(self) -> None:
        """Verify the pages that the next checkpoint moves out of the write-ahead log, and record them for the next
        snapshot. Raises Damaged and apsw errors; the checkpoint must then not run."""
        if not (frames := self._frames()):
            return
        try:
            with closing(WalPages(self.data_path.with_name(self.data_path.name + "-wal"), frames)) as wal:
                wal.check()
                if self.dirty_pages.base is not None:
                    self.dirty_pages.add(wal.since(self._recorded_up_to))
                    self._recorded_up_to = wal.mark
        except OSError as problem:
            kind = apsw.FullError if problem.errno in (errno.ENOSPC, errno.EDQUOT) else apsw.IOError
            raise kind(f"{problem.filename}: {problem.strerror}") from problem

    def _frames(self) -> int:
        """Number of committed frames in the write-ahead log, as reported by SQLite. 0 if all of them are in the main
        file, because readers then use only that and the next writer restarts the log. Moves no pages."""
        assert self._writer is not None, "writer() comes first"
        frames, moved = self._writer.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_NOOP)
        return 0 if frames == moved else frames


def _temporary_folder() -> str:
    """Where SQLite puts temporary files (sqlite.org/tempfiles.html, section 5)."""
    folders = (os.environ.get("SQLITE_TMPDIR"), os.environ.get("TMPDIR"), "/var/tmp")
    return next((each for each in folders if each and os.access(each, os.W_OK)), None) or tempfile.gettempdir()
