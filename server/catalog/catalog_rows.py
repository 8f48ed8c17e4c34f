"""Reads the rows of the catalog from its database, so that memory and start time do not grow with it."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Generic, Protocol, TypeVar

import apsw
import msgspec

from ..common.errors import Unavailable
from ..common.model import Change, Key, Operation
from ..processes.request_threads import caller_threads
from ..project.project import Project
from ..project.readers import Readers
from ..sync.log.apply_changes import SYSTEM_ERRORS
from ..sync.wire_format import decode_commit

T = TypeVar("T")
Row = dict[str, Any]
#: Rows that each table caches. A project can have 16 KiB of metadata.
CACHED_ROWS = 4096


class WriteCatalog(Protocol):
    """Commits operations to the catalog as one mutation of a user. Raises Rejected, NotProcessed."""

    def __call__(self, by: str, /, *operations: Operation) -> Awaitable[None]: ...


class CatalogRows:
    """Queries on the catalog's project, which give no rows until it is attached. Event loop's thread."""

    def __init__(self) -> None:
        #: Called for each changed row, once queries see it. None stands for unknown changes of any rows.
        self.on_change: list[Callable[[Change | None], None]] = []
        #: Commits that data.db lacks because the disk is full. Without them, a revoked link would keep working.
        self.unapplied: list[Change] = []
        #: Increases with each change, so that a result derived from rows can be kept until then.
        self.generation = 0
        self._own: Project | None = None
        self._version = 0

    def attach(self, own: Project) -> None:
        """Read from this project from now on."""
        self._own = own
        self._version = own.version
        own.feed.subscribe(self._on_commits)
        self._report(None)

    def select(self, sql: str, *parameters: Any) -> list[Row]:
        """Run a query without leaving the thread, so it must read few rows, by an index. Raises Unavailable."""
        if self._own is None:
            return []
        readers = self._own.readers
        if readers.ended is not None:
            raise Unavailable("the catalog is being reopened")
        with _reporting_errors(readers):
            reader = readers.acquire()
            try:
                return select(reader.statements.connection, sql, parameters)
            finally:
                readers.release(reader)

    async def read(self, function: Callable[[apsw.Connection], T]) -> T:
        """Run longer queries on the caller's threads; outside of requests, on a reader thread. Raises Unavailable."""
        if self._own is None:
            raise Unavailable("the catalog is not open yet")
        readers = self._own.readers

        def with_reader() -> T:
            reader = readers.acquire()
            try:
                return function(reader.statements.connection)
            finally:
                readers.release(reader)

        with _reporting_errors(readers):
            # Lists must work on a full disk, even if they are behind.
            return await readers.run_cleanup(with_reader, threads=caller_threads())

    def _on_commits(self) -> None:
        assert self._own is not None
        commits = self._own.feed.commits_after(self._version)
        self._version = self._own.version
        changes = [change for commit in commits or () for change in decode_commit(commit.json).changes]
        self.unapplied = [] if self._own.is_data_current else [*self.unapplied, *changes]
        if commits is None:
            self._report(None)
        for change in changes:
            self._report(change)

    def _report(self, change: Change | None) -> None:
        self.generation += 1
        for listener in self.on_change:
            listener(change)


class CachedTable(Generic[T]):
    """Finds the rows of one table by their key, as structs. Every request needs some, so recent ones are cached."""

    def __init__(self, rows: CatalogRows, table: str, key: Sequence[str], kind: type[T]) -> None:
        self._rows = rows
        self._table = table
        self._key = key
        self._kind = kind
        self._sql = f"SELECT * FROM {table} WHERE {' AND '.join(f'{column}=?' for column in key)}"
        self._cache: OrderedDict[Key, T | None] = OrderedDict()
        self._lock = threading.Lock()
        rows.on_change.insert(0, self._invalidate)  # before the listeners that read the row again

    def get(self, *key: str) -> T | None:
        """Any thread. Raises Unavailable."""
        with self._lock:
            if key in self._cache:
                self._cache.move_to_end(key)
            else:
                self._cache[key] = self._read(key)
                if len(self._cache) > CACHED_ROWS:
                    self._cache.popitem(last=False)
            return self._cache[key]

    def _read(self, key: Key) -> T | None:
        row = next(iter(self._rows.select(self._sql, *key)), None)
        for change in self._rows.unapplied:
            if (change.table, change.key) == (self._table, key):
                before = dict(zip(self._key, key, strict=True)) if change.op == "i" else row
                row = None if change.op == "d" or before is None else {**before, **(change.new or {})}
        return None if row is None else to_record(row, self._kind)

    def _invalidate(self, change: Change | None) -> None:
        with self._lock:
            if change is None:
                self._cache.clear()
            elif change.table == self._table:
                self._cache.pop(change.key, None)


@contextmanager
def _reporting_errors(readers: Readers) -> Iterator[None]:
    """Callers include the callbacks of the event loop, which expect no other error than Unavailable."""
    try:
        with readers.reporting_damage():
            yield
    except SYSTEM_ERRORS as problem:
        raise Unavailable(f"the catalog cannot be read ({type(problem).__name__})") from problem


def select(connection: apsw.Connection, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
    """The rows of a query, by column name."""
    cursor = connection.execute(sql, parameters)
    return [dict(zip([name for name, _ in cursor.get_description()], row, strict=True)) for row in cursor]


def to_record(row: Row, kind: type[T]) -> T:
    """A row as a struct. NULL stands for the default of a field, and other columns are ignored."""
    return msgspec.convert({name: value for name, value in row.items() if value is not None}, kind, strict=False)


def row_operation(table: str, key: Sequence[str], record: msgspec.Struct) -> Operation:
    """The operation that inserts or replaces the row of a record. `key`: the names of its key columns."""
    values = msgspec.structs.asdict(record)
    return Operation("s", table, tuple([values.pop(column) for column in key]), values)
