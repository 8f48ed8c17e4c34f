"""The process that runs SQL from clients: reads, dry runs and changes of tables (SPEC Q7).

SQLite looks for an interrupt only between the steps of a loop, and counts memory only for the whole process. So only
the limits of a process, and killing it, bound a statement. `queries.py` is the parent's side.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import apsw
from msgspec import Struct

from ...common.errors import Rejected, Unavailable
from ...common.names import DEFAULT_WORKSPACE
from ...platforms import system
from ...processes.worker_process import Request, serve
from ...schema.tables.tokenizer import register_tokenizer
from ...sql.sql_guard import MAX_MEMORY_BYTES
from ...sql.statement_runner import StatementRunner
from ...storage.checksums import VFS
from ...storage.files import Files
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.manifest import read_manifest
from ...storage.snapshots.snapshot_vfs import NAME, SingleFileVfs, SnapshotVfsFile

Function = Callable[..., Any]

#: Idle connections that stay open, over all projects.
MAX_IDLE = 100
#: SQLite's memory for idle connections and open transactions, in addition to that of the running request.
RESERVE_BYTES = 64 << 20
#: Memory of the process, including Python's copies of rows and changes.
PROCESS_BYTES = 640 << 20
SELECT_SEQ = 'SELECT seq FROM main."_sharelite" WHERE id=1'
SELECT_INDEXED_SEQ = 'SELECT seq FROM search."_stamp"'


class Source(Struct, frozen=True):
    """The files to read. `generation` and `search_generation` change when data.db and the search indexes are
    replaced."""

    data: str
    generation: int = 0
    #: Path of the search indexes to attach.
    search: str | None = None
    search_generation: int = 0
    #: Read a snapshot instead of `data`: the path of its manifest, and the folder of its chunks.
    snapshot: str | None = None
    chunks: str = ""
    #: SQLite VFS. Tests that run queries in their own process use another one.
    vfs: str = VFS
    #: For a dry run: the class `IsolatedDryRun` and the hash of the current contract. A process imports the class only
    #: when it arrives, because that takes as long as its start.
    dry_run: Callable[[StatementRunner], object] | None = None
    contract: str = ""
    #: The function makes its own database in memory, and gets no connection. `data` only names the project.
    scratch: bool = False
    #: Whose share of the processes the request uses.
    workspace: str = DEFAULT_WORKSPACE

    @property
    def writes(self) -> bool:
        return self.dry_run is not None or self.scratch


class MemoryInUse(Unavailable):
    """The request ran out of memory because of others in its process."""

    def __init__(self) -> None:
        super().__init__("open transactions are using the memory for SQL")


def out_of_memory() -> Rejected:
    limit = f"its memory limit of {MAX_MEMORY_BYTES >> 20} MiB"
    return Rejected(
        "over_budget", f"the statement exceeded {limit}; read or write fewer rows or shorter values at once"
    )


class SearchIndexOutdated(Unavailable):
    """The search indexes are at a different version than the rows."""

    def __init__(self) -> None:
        super().__init__("the tables of the project are being changed")


class Reader(NamedTuple):
    """A connection and its statements. `vfs` is set when it reads a snapshot, `dry_run` when it writes."""

    source: Source
    statements: StatementRunner
    vfs: SingleFileVfs | None
    dry_run: object | None = None

    @classmethod
    def open(cls, source: Source) -> Reader:
        files = Files(source.vfs)
        if source.snapshot is not None:
            manifest = read_manifest(source.snapshot)
            vfs = SingleFileVfs(SnapshotVfsFile(manifest, ChunkStore(files, Path(source.chunks))))
            return cls(source, StatementRunner(files.snapshot(vfs.name, NAME), killable=True), vfs)
        if source.dry_run is not None:
            statements = StatementRunner(files.dry_run(Path(source.data)), killable=True)
            return cls(source, statements, None, source.dry_run(statements))
        connection = files.data(Path(source.data), "read")
        if source.search is not None:
            register_tokenizer(connection)
            files.attach(connection, source.search, "search")
        return cls(source, StatementRunner(connection, killable=True), None)

    def close(self) -> None:
        self.statements.close()
        if self.vfs is not None:
            self.vfs.unregister()


class Queries:
    """Handles the requests of the parent process. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._idle: list[Reader] = []
        #: Open transactions, by session name.
        self._sessions: dict[str, Reader] = {}

    def run(
        self,
        request: Request,
        source: Source,
        session: str,
        seconds: float,
        streams: bool,
        function: Function,
        *arguments: Any,
    ) -> Any:
        """Call a function of `sql/reads.py` with a reader or, if the source is for a dry run, a method of
        `IsolatedDryRun`. `session` names a transaction that stays open, or is "". `streams`: send parts of a long
        result early."""
        reader = self._take(source, session)
        with nullcontext() if source.scratch else system.using(os.path.dirname(source.data)):
            try:
                if source.scratch:
                    return function(*arguments)
                reader = reader or Reader.open(source)
                return self._call(reader, request, session, seconds, streams, function, arguments)
            except (MemoryError, apsw.NoMemError):
                if reader is not None:
                    reader.close()
                    reader = None
            finally:
                if reader is not None:
                    self._release(reader, session, request)
        raise MemoryInUse if apsw.memory_used() > RESERVE_BYTES else out_of_memory()

    def _call(
        self,
        reader: Reader,
        request: Request,
        session: str,
        seconds: float,
        streams: bool,
        function: Function,
        arguments: tuple[Any, ...],
    ) -> Any:
        statements = reader.statements
        cancel = partial(statements.guard.stop, "the query was cancelled")
        try:
            if reader.dry_run is not None:
                request.on_cancel(cancel)
                return function(reader.dry_run, *arguments)
            if (session or reader.source.search) and not statements.connection.in_transaction:
                _begin(statements.connection, reader.source)
            with statements.guard.within(seconds):
                request.on_cancel(cancel)
                return function(statements, request.send if streams else None, *arguments)
        finally:
            request.on_cancel(None)

    def _take(self, source: Source, session: str) -> Reader | None:
        """Take the connection of a session, or an idle one. Makes the others give up memory beyond their reserve."""
        with self._lock:
            reader = self._sessions.pop(session, None)
            if reader is None:
                reader = next((each for each in reversed(self._idle) if each.source == source), None)
                if reader is not None:
                    self._idle.remove(reader)
            while self._idle and apsw.memory_used() > RESERVE_BYTES // 2:
                self._idle.pop(0).close()
            if apsw.memory_used() > RESERVE_BYTES // 2:
                for other in self._sessions.values():
                    other.statements.connection.release_memory()
            return reader

    def end(self, request: Request | None, session: str) -> None:
        """End an open transaction."""
        with self._lock:
            reader = self._sessions.pop(session, None)
        if reader is not None:
            self._release(reader)

    def close_connections(self, request: Request | None, data: str) -> None:
        """Close the idle connections of a project."""
        with self._lock:
            closing = [reader for reader in self._idle if reader.source.data == data]
            self._idle = [reader for reader in self._idle if reader.source.data != data]
        for reader in closing:
            reader.close()

    def _release(self, reader: Reader, session: str = "", request: Request | None = None) -> None:
        """Keep a reader for the next request. After a cancelled request, close it: `end` or `close_connections` may
        already have run."""
        if not session and reader.statements.connection.in_transaction:
            reader.statements.connection.execute("ROLLBACK")
        with self._lock:
            if request is not None and request.cancelled:
                reader.close()
            elif reader.statements.connection.in_transaction:
                self._sessions[session] = reader
            else:
                self._idle.append(reader)
                if len(self._idle) > MAX_IDLE:
                    self._idle.pop(0).close()


def _begin(connection: apsw.Connection, source: Source) -> None:
    """Begin a transaction that sees the rows and the search indexes at the same version. Raises SearchIndexOutdated."""
    connection.execute("BEGIN")
    rows: Any = connection.execute(SELECT_SEQ).fetchone()
    if source.search is not None:
        indexed: Any = connection.execute(SELECT_INDEXED_SEQ).fetchone()
        if int.from_bytes(rows[0], "big") != indexed[0]:
            connection.execute("ROLLBACK")
            raise SearchIndexOutdated


def main(priority: str) -> None:
    """`priority`: `low` where workspaces share the server. SQL can keep all cores busy, and the edits of other
    workspaces must not wait for it."""
    if priority == "low":
        system.lower_priority()
    system.limit_memory_arenas()  # each arena reserves 64 MiB of addresses, which count towards the limit
    system.limit_resources(None, memory=PROCESS_BYTES)
    apsw.hard_heap_limit(MAX_MEMORY_BYTES + RESERVE_BYTES)
    serve(Queries())
