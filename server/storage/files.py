"""All file access of a node goes through `Files`: a VFS name for SQLite, and methods for other files.

Tests substitute an implementation that loses unsynced data, tears sectors and fails the n-th operation.
"""

from __future__ import annotations

import hashlib
import os
import shutil
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import BinaryIO, Literal, Protocol
from urllib.parse import quote

import apsw

from ..common.errors import Damaged
from ..common.sqlite_errors import is_damage
from ..platforms import system
from .checksums import PAGE_SIZE, RESERVED, VFS
from .snapshots.manifest import SnapshotHash
from .temporary_files import TemporaryFileVfs

#: Purpose of a connection. `dry_run` enables foreign keys and stored triggers; `apply` disables both, and CHECK
#: constraints; `read` is read-only.
ConnectionKind = Literal["dry_run", "apply", "read"]

SYNC_CONCURRENCY = 8
#: Milliseconds that a connection waits for a lock. Even readers must wait while another one recovers a write-ahead log.
BUSY_MS = 10_000
#: The page that SQLite never writes, because it uses those bytes for file locks.
LOCK_PAGE = (1 << 30) // PAGE_SIZE + 1
#: Bytes copied per step.
COPY_BYTES = 1 << 20
#: Bytes of a large file to write between requests to start writing them to disk.
WRITEBACK_BYTES = 2 << 20
#: More pages than any cache holds.
NEVER_SPILL = 2**31 - 1
#: SQLite limits. The commonly recommended 100 columns and trigger depth of 10 would break ordinary contracts and
#: cascades.
LIMITS = {
    apsw.SQLITE_LIMIT_LENGTH: 64 << 20,
    apsw.SQLITE_LIMIT_SQL_LENGTH: 4 << 20,
    apsw.SQLITE_LIMIT_COLUMN: 2000,
    apsw.SQLITE_LIMIT_TRIGGER_DEPTH: 200,
    apsw.SQLITE_LIMIT_VDBE_OP: 250_000,
    apsw.SQLITE_LIMIT_ATTACHED: 0,
    #: JSON functions search from the start for each path argument, and cannot be interrupted.
    apsw.SQLITE_LIMIT_FUNCTION_ARG: 127,
    #: LIKE tries the pattern at each position of a text, and cannot be interrupted.
    apsw.SQLITE_LIMIT_LIKE_PATTERN_LENGTH: 1000,
}


class MainFile:
    """Reads the pages of a database's main file through SQLite's VFS. Closing an ordinary file handle would release the
    POSIX locks of SQLite's connections to it."""

    def __init__(self, vfs: str, path: Path) -> None:
        flags = [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READONLY, 0]
        self._path = path
        self._file = apsw.VFSFile(vfs, str(path), flags)
        self._file.xRead(100, 0)  # the VFS learns from the header that the file has checksums

    def page(self, number: int) -> bytes:
        """Read a page; numbers start at 1. Raises Damaged and apsw errors."""
        try:
            found = self._file.xRead(PAGE_SIZE, (number - 1) * PAGE_SIZE)
        except apsw.IOError as problem:
            if is_damage(problem):
                raise Damaged(str(self._path), f"page {number} is damaged") from problem
            raise
        if len(found) < PAGE_SIZE and number != LOCK_PAGE:
            raise Damaged(str(self._path), f"ends before page {number}")
        return found.ljust(PAGE_SIZE, b"\0")

    def size(self) -> int:
        return self._file.xFileSize()

    def close(self) -> None:
        self._file.xClose()


class Syncs(Protocol):
    """The system calls that make files and their names durable. Simulated disks observe them."""

    def sync(self, handle: int) -> None: ...
    def sync_folder(self, path: Path) -> None: ...


class Files:
    """The files of a node. `vfs` is the name of a SQLite VFS that verifies checksums.

    With `in_cluster`, the cluster's Raft journal makes commits durable, and commits to `log.db` are not synced.
    """

    def __init__(self, vfs: str = VFS, *, in_cluster: bool = False, syncs: Syncs = system) -> None:
        self._syncs = syncs
        self.vfs = vfs
        self.in_cluster = in_cluster

    def data(self, path: Path, role: ConnectionKind) -> apsw.Connection:
        """Open `data.db`. The first writable connection creates the file in WAL mode."""
        pragmas: list[tuple[str, object, object]] = [
            ("secure_delete", "ON", 1),
            ("wal_autocheckpoint", 0, 0),
            ("synchronous", "NORMAL", 1),
            ("cell_size_check", "ON", 1),
            # SQLite keeps savepoints in memory as a list that it scans after each statement. Deleting 20,000 rows of
            # 600 bytes one by one took 80 s; with a temporary file it takes 2 s.
            ("temp_store", "FILE", 1) if role == "dry_run" else ("temp_store", "MEMORY", 2),
            ("foreign_keys", "ON" if role == "dry_run" else "OFF", int(role == "dry_run")),
            ("recursive_triggers", "ON", 1),
            ("ignore_check_constraints", "ON" if role == "apply" else "OFF", int(role == "apply")),
        ]
        if role == "dry_run":
            # Spilled pages would go to the write-ahead log and could restart it. The writer would mistake this for a
            # commit by another process.
            pragmas.append(("cache_spill", "OFF", 0))
        if role == "read":
            pragmas.append(("query_only", "ON", 1))
        connection = self._open(path, read_only=role == "read")
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, int(role == "dry_run"))
        return self._configure(connection, path, pragmas, create=role != "read")

    def dry_run(self, path: Path) -> apsw.Connection:
        """Open `data.db` for the dry run of mutations. Its temporary files are limited, and so is its memory: changed
        pages are copied to the file of a savepoint first, and captured changes spill into a file."""
        vfs = TemporaryFileVfs(self.vfs)
        try:
            connection = Files(vfs.name).data(path, "dry_run")
        finally:
            vfs.unregister()  # the connection keeps it
        connection.execute(f"PRAGMA main.cache_spill={NEVER_SPILL}").fetchall()  # turns it on for the schema `temp`
        return connection

    def log(self, path: Path, *, read_only: bool = False) -> apsw.Connection:
        """Open `log.db`. On a single node, a commit here makes a mutation durable."""
        pragmas: list[tuple[str, object, object]] = [
            ("wal_autocheckpoint", 1000, 1000),
            ("synchronous", "NORMAL", 1) if self.in_cluster else ("synchronous", "FULL", 2),
            ("cell_size_check", "ON", 1),
            ("temp_store", "MEMORY", 2),
        ]
        connection = self._open(path, read_only=read_only)
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        return self._configure(connection, path, pragmas, create=not read_only)

    @contextmanager
    def reading_log(self, folder: Path) -> Iterator[apsw.Connection]:
        """Read the log of a project that the caller does not hold open, and that may be deleted or replaced."""
        with system.using(folder), closing(self.log(folder / "log.db", read_only=True)) as reader:
            yield reader

    def unverified(self, path: Path) -> apsw.Connection:
        """Open a damaged database read-only, ignoring page checksums and unreadable parts of its schema. The caller
        must verify what it reads."""
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
        set_busy_timeout(connection)
        connection.config(apsw.SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1)
        connection.limit(apsw.SQLITE_LIMIT_LENGTH, LIMITS[apsw.SQLITE_LIMIT_LENGTH])
        connection.pragma("cell_size_check", True)
        return connection

    def search(self, path: Path, data: Path) -> apsw.Connection:
        """Open search indexes with `data.db` attached read-only as schema `data`.

        The indexes can be rebuilt from `data.db`. After a power failure they may lack the latest changes, but are
        consistent.
        """
        pragmas: list[tuple[str, object, object]] = [
            ("synchronous", "NORMAL", 1),
            ("cell_size_check", "ON", 1),
            ("temp_store", "MEMORY", 2),
        ]
        flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
        connection = self._configure(self._connect(str(path), flags, self.vfs), path, pragmas, create=True)
        self.attach(connection, f"file:{quote(str(data))}?mode=ro", "data")
        return connection

    def attach(self, connection: apsw.Connection, name: str, schema: str) -> None:
        """Attach another database. Only possible through this method, because the connection's limit on attached
        databases is 0."""
        connection.limit(apsw.SQLITE_LIMIT_ATTACHED, 1)
        connection.execute(f"ATTACH ? AS {schema}", (name,))
        connection.limit(apsw.SQLITE_LIMIT_ATTACHED, 0)

    def snapshot(self, vfs: str, name: str) -> apsw.Connection:
        """Open a snapshot for reading. `name` is its file name in the given VFS."""
        connection = self._connect(name, apsw.SQLITE_OPEN_READONLY, vfs)
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        for pragma, value in (("cell_size_check", 1), ("temp_store", 2), ("query_only", 1)):
            connection.pragma(pragma, value)
        return connection

    def copy_on_write(self, vfs: str, name: str) -> apsw.Connection:
        """Open a file of a separate VFS for applying log entries. Pages have the same layout as in `data`. Nothing is
        durable."""
        connection = self._connect(name, apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE, vfs)
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        connection.reserve_bytes("main", RESERVED)
        for pragma, value, expected in (
            ("page_size", PAGE_SIZE, PAGE_SIZE), ("auto_vacuum", "NONE", 0), ("locking_mode", "EXCLUSIVE", "exclusive"),
            ("journal_mode", "MEMORY", "memory"), ("secure_delete", "ON", 1), ("synchronous", "OFF", 0),
            ("cell_size_check", "ON", 1), ("temp_store", "MEMORY", 2), ("foreign_keys", "OFF", 0),
            ("recursive_triggers", "ON", 1), ("ignore_check_constraints", "ON", 1),
        ):  # fmt: skip
            connection.execute(f"PRAGMA {pragma}={value}").fetchall()
            if connection.pragma(pragma) != expected:
                raise Damaged(name, f"pragma {pragma} is {connection.pragma(pragma)!r}, but must be {expected!r}")
        return connection

    def _open(self, path: Path, *, read_only: bool) -> apsw.Connection:
        flags = apsw.SQLITE_OPEN_READONLY if read_only else apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE
        return self._connect(str(path), flags, self.vfs)

    def _connect(self, name: str, flags: int, vfs: str) -> apsw.Connection:
        connection = apsw.Connection(name, flags=flags, vfs=vfs, statementcachesize=400)
        set_busy_timeout(connection)  # first, because most pragmas read the file
        for limit, value in LIMITS.items():
            connection.limit(limit, value)
        connection.config(apsw.SQLITE_DBCONFIG_DEFENSIVE, 1)
        connection.config(apsw.SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0)
        connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
        connection.config(apsw.SQLITE_DBCONFIG_DQS_DML, 0)
        connection.config(apsw.SQLITE_DBCONFIG_DQS_DDL, 0)
        return connection

    def _configure(
        self, connection: apsw.Connection, path: Path, pragmas: list[tuple[str, object, object]], *, create: bool
    ) -> apsw.Connection:
        """Run and verify one pragma per call, because several in one statement stop at the first that returns a row."""
        pragmas = [
            ("journal_mode", None, "wal"), ("page_size", None, PAGE_SIZE), ("auto_vacuum", None, 0),
            ("checksum_verification", None, "1"), *pragmas,
            ("fullfsync", "ON", 1),  # macOS only: otherwise commits and checkpoints leave data in the drive's cache
        ]  # fmt: skip
        try:
            if create:
                connection.reserve_bytes("main", RESERVED)
                _run_once(connection, f"PRAGMA page_size={PAGE_SIZE}")
                _run_once(connection, "PRAGMA auto_vacuum=NONE")
                _run_once(connection, "PRAGMA journal_mode=WAL")
            for name, value, expected in pragmas:
                if value is not None:
                    _run_once(connection, f"PRAGMA {name}={value}")
                if (found := connection.pragma(name)) != expected:
                    raise Damaged(str(path), f"pragma {name} is {found!r}, but must be {expected!r}")
        except BaseException:
            connection.close()
            raise
        return connection

    def make_folder(self, path: Path) -> None:
        """Create a folder and its parents, durably."""
        missing = [folder for folder in (path, *path.parents) if not folder.exists()]
        path.mkdir(parents=True, exist_ok=True)
        for folder in missing:
            self.sync_folder(folder.parent)

    def write(self, path: Path, content: bytes) -> None:
        """Replace a small file atomically: after a crash it has either the old or the new content."""
        temporary = path.with_name(path.name + ".new")
        self.create(temporary, content)
        self.sync(temporary)
        self.rename(temporary, path)
        self.sync_folder(path.parent)

    @contextmanager
    def write_large(self, path: Path) -> Iterator[BinaryIO]:
        """Like `write`, for content that the `with` block writes in pieces. If the block raises, nothing changes."""
        temporary = path.with_name(path.name + ".new")
        try:
            with open(temporary, "wb") as file:
                yield file
                file.flush()
                self._syncs.sync(file.fileno())
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise
        self.rename(temporary, path)
        self.sync_folder(path.parent)

    def append(self, path: Path, content: bytes) -> None:
        """Append to a file and sync it. After a crash the last append may be incomplete."""
        with open(path, "ab") as file:
            file.write(content)
            file.flush()
            self._syncs.sync(file.fileno())

    def extend(self, path: Path, size: int) -> None:
        """Extend a file with zeros to a given size, without waiting for the disk. Raises OSError; the file may then be
        partly extended."""
        with open(path, "ab", buffering=0) as file:
            file.write(bytes(max(0, size - os.fstat(file.fileno()).st_size)))
            system.start_writeback(file.fileno())

    def start_writeback(self, path: Path) -> None:
        """Ask the system to start writing a file's data to disk, so that the next sync is faster."""
        handle = system.open_file(path)
        try:
            system.start_writeback(handle)
        finally:
            os.close(handle)

    def create(self, path: Path, content: bytes) -> None:
        """Write a new file. Its content is durable after `sync`, and its name after `sync_folder`."""
        path.write_bytes(content)

    def sync(self, path: Path) -> None:
        with open(path, "r+b", buffering=0) as file:
            self._syncs.sync(file.fileno())

    def sync_all(self, paths: Collection[Path]) -> None:
        """Sync several files in parallel, which the disk combines. Measured for 12 files: 9 ms instead of 62 ms.

        All syncs have finished when this returns or raises.
        """
        with ThreadPoolExecutor(min(SYNC_CONCURRENCY, len(paths)) or 1) as pool:
            for done in [pool.submit(self.sync, path) for path in paths]:
                done.result()

    def rename(self, old: Path, new: Path) -> None:
        """Rename a file, replacing any existing one. Durable after `sync_folder`."""
        os.replace(old, new)

    def remove(self, path: Path) -> None:
        """Remove a file, if it exists, durably."""
        if path.exists():
            path.unlink()
            self.sync_folder(path.parent)

    def unlink(self, path: Path) -> None:
        """Remove a file, not durably: it may reappear after a crash."""
        path.unlink(missing_ok=True)

    def discard(self, path: Path) -> None:
        """Remove a file that readers may still have open. On Windows it then stays, until this is called again."""
        with suppress(PermissionError):
            self.unlink(path)

    def rewrite(self, path: Path) -> None:
        """Rewrite a file's bytes in place and sync them. Does nothing if the file is missing or empty."""
        if not path.exists() or not path.stat().st_size:
            return
        with open(path, "r+b", buffering=0) as file:
            while piece := file.read(COPY_BYTES):
                file.seek(-len(piece), os.SEEK_CUR)
                file.write(piece)
            self._syncs.sync(file.fileno())

    def read(self, path: Path) -> bytes | None:
        """Read a small file, which others may delete meanwhile. Returns None if it does not exist."""
        try:
            with open(path, "rb", opener=lambda name, _: system.open_file(name)) as file:
                return file.read()
        except FileNotFoundError:
            return None

    def copy(self, source: Path, target: Path, digest: str, snapshot: bool = False) -> None:
        """Copy a file atomically and durably, verifying its SHA-256, or with `snapshot` its snapshot hash. Raises
        Damaged."""
        hasher = SnapshotHash() if snapshot else hashlib.sha256()
        if not source.exists():
            raise Damaged(str(source), "is missing, and the log starts from it; restore the project from its backup")
        with open(source, "rb") as reader, self.write_large(target) as writer:
            while piece := reader.read(WRITEBACK_BYTES):
                hasher.update(piece)
                writer.write(piece)
                system.start_writeback(writer.fileno(), wait=True)
            if hasher.hexdigest() != digest:
                raise Damaged(str(source), f"is damaged: its hash is {hasher.hexdigest()}, not {digest}")

    def move(self, source: Path, target: Path) -> None:
        """Move a synced file to another folder on the same disk, durably."""
        os.replace(source, target)
        self.sync_folder(target.parent)

    def remove_folder(self, path: Path) -> None:
        """Remove a folder and its content, if it exists. On Windows, this waits for `system.using`."""
        if path.exists():
            with system.replacing(path):
                shutil.rmtree(path)
            self.sync_folder(path.parent)

    def folders(self, path: Path) -> list[str]:
        return sorted(self.iterate_folders(path))

    def iterate_folders(self, path: Path) -> Iterator[str]:
        """The names of the folders in a folder, in any order. They are not all in memory at once."""
        if path.exists():
            with os.scandir(path) as entries:
                yield from (entry.name for entry in entries if entry.is_dir())

    def sync_file(self, path: Path) -> None:
        """Sync a file that SQLite or another process has written, if it exists."""
        if path.exists():
            self.sync(path)

    def sync_folder(self, path: Path) -> None:
        """Make file names in a folder durable."""
        self._syncs.sync_folder(path)


def set_busy_timeout(connection: apsw.Connection, milliseconds: int = BUSY_MS) -> None:
    """Let a connection wait for locks, by polling. SQLite's blocking locks never wake up under Wine."""
    connection.set_busy_timeout(milliseconds)
    connection.setlk_timeout(0, 0)


def _run_once(connection: apsw.Connection, sql: str) -> None:
    """Without the statement cache, in which it would take memory for as long as the project is open."""
    connection.execute(sql, can_cache=False).fetchall()
