"""Runs single SQL statements from clients on a connection, with limits, and translates SQLite's errors."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Any, NamedTuple

import apsw
from apsw.ext import query_info

from ..common.errors import Rejected
from ..common.model import Params, Result, Statement, Value
from ..common.sql_syntax import is_blank
from ..common.sqlite_errors import constraint_code
from . import sql_responses
from .sql_functions import LastInserted, limit_slow_functions
from .sql_guard import SqlGuard
from .statement_kind import check_text

Rows = list[tuple[Value, ...]]
#: Receives a chunk of rows and their approximate size in bytes.
OnChunk = Callable[[Rows, int], None]
#: Receives the names and declared types of the columns, before the first row.
OnColumns = Callable[[tuple[str, ...], tuple[str | None, ...]], None]

#: Maximum bytes of rows in one response. Larger results must be read as JSON lines.
MAX_BYTES = 16 << 20
#: Limits of a chunk: bytes (approximate) and rows. The first chunk has only one row, to learn its size.
CHUNK_BYTES = 128 << 10
MAX_ROWS = 1000
#: Functions whose run time grows with the square of the value's length, and the maximum bytes of a value or row in
#: statements that write and use them. It takes about a second.
PATCHES = re.compile("jsonb?_patch", re.IGNORECASE)
MAX_PATCH_BYTES = 128 << 10
#: Additional seconds for each parameter set of a statement.
BULK_SECONDS = 0.0005
#: Changes whenever a table changes.
SCHEMA_VERSION = "PRAGMA schema_version"
#: Matches SQLite's messages about exceeded limits.
_LIMIT = re.compile(r"too (?:large|many|complex|big)|at most \d+|stack overflow|[Rr]ecursion limit")
_BINDINGS = re.compile(r"uses (\d+) and there are (?:only )?(\d+)")
#: Matches the error of INSERT without column names into a table that has a hidden key column.
_UNNAMED = re.compile(r"has \d+ columns but \d+ values were supplied")
#: Errors that concern the connection or the process, not only the statement.
FATAL_ERRORS = (apsw.IOError, apsw.FullError, apsw.CorruptError, apsw.NoMemError)


#: The keyword REPLACE, not the function `replace()`.
REPLACES = re.compile(r"\breplace\b(?!\s*\()", re.IGNORECASE)
TRIGGERS = "SELECT sql FROM main.sqlite_schema WHERE type='trigger'"


class RecursiveTriggers:
    """Sets `recursive_triggers` on one connection, where it is on at first (SPEC Q15).

    By default, stored triggers do not fire recursively, and existing databases rely on that: a trigger that stores the
    time of a change updates the row that fired it. But SQLite reports rows deleted by REPLACE to triggers, and so to
    change capture, only while recursive triggers are enabled. They stay on if there are no stored triggers, or if one
    of them uses REPLACE.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        texts = [str(sql) for (sql,) in connection.execute(TRIGGERS)]
        self._always = not texts or any(map(REPLACES.search, texts))
        if not self._always:
            self._set(False)

    @contextmanager
    def around(self, sql: str) -> Iterator[None]:
        """Apply the right setting while a statement runs."""
        replaces = not self._always and REPLACES.search(sql) is not None
        if replaces:
            self._set(True)
        try:
            yield
        finally:
            if replaces:
                self._set(False)

    def _set(self, on: bool) -> None:
        self._connection.execute(f"PRAGMA recursive_triggers={int(on)}").fetchall()


class Description(NamedTuple):
    """A prepared statement: its columns with their declared types, its number of parameters and their names, if any,
    and whether it only reads."""

    columns: tuple[str, ...]
    types: tuple[str | None, ...]
    parameters: int
    names: tuple[str | None, ...] | None
    reads: bool


class StatementRunner:
    """Runs the statements of one connection. Use it on one thread at a time."""

    def __init__(self, connection: apsw.Connection, killable: bool = False) -> None:
        """`killable`: this process can be killed if a SQLite function takes too long, so such calls need no limits."""
        self.connection = connection
        if not killable:
            limit_slow_functions(connection)
        self.guard = SqlGuard(connection, killable)
        self._killable = killable
        self._cursor = self._new_cursor()
        self._inserted = LastInserted(connection)
        self._text = self._excerpt = ""
        self._began = False
        self._reads = True
        self._columns: tuple[str, ...] = ()
        self._types: tuple[str | None, ...] = ()
        self._recursion = RecursiveTriggers(connection)

    def run(self, statement: Statement, take: OnChunk | None = None, head: OnColumns | None = None) -> Result:
        """Run a statement inside `with guard`. Rows go to `take` as they arrive; without it, they are returned in the
        result, up to the size limit of a response. Raises Rejected."""
        start = time.perf_counter()
        self._set_text(statement.sql)
        self._began = False
        self._reads = True
        self._columns = self._types = ()
        self._inserted.begin_statement()
        if not self._killable:  # the rows go to a server function, not into one response
            self.guard.row_bytes = 0
        collector = _RowCollector(self.guard)
        with self._recursion.around(statement.sql), self._limit_patches(statement.sql):
            self.guard.strict = True
            try:
                affected = self._execute_all(statement, take or collector.take, head)
            except BaseException:
                self._cursor.close(True)  # resets the statement
                self._cursor = self._new_cursor()
                raise
            finally:
                self.guard.strict = False
        seconds = time.perf_counter() - start
        affected = -1 if self._reads else affected
        return Result(self._columns, self._types, collector.rows, affected, self._inserted.current, seconds)

    @contextmanager
    def _limit_patches(self, sql: str) -> Iterator[None]:
        """Limit the length of values while a statement uses a function with quadratic run time."""
        if self._killable or PATCHES.search(sql) is None:
            yield
            return
        before = self.connection.limit(apsw.SQLITE_LIMIT_LENGTH, MAX_PATCH_BYTES)
        try:
            yield
        finally:
            self.connection.limit(apsw.SQLITE_LIMIT_LENGTH, before)

    def begin(self) -> None:
        """Start a mutation, which can have several statements. `last_insert_rowid()` sees no inserts from before it."""
        self._inserted.begin_mutation()

    def _set_text(self, sql: str) -> None:
        """Prefix the SQL text with the schema version.

        The prefix separates prepared statements of clients from those of the server, which were authorized with other
        rights. It also prevents reusing one after a schema change, when it would report the old columns.
        """
        check_text(sql)
        self._text = f"/*{self.connection.execute(SCHEMA_VERSION).get}*/{sql}"
        self._excerpt = sql[:200]

    def _new_cursor(self) -> apsw.Cursor:
        cursor = self.connection.cursor()
        cursor.exec_trace = self._on_execute
        return cursor

    def describe(self, sql: str) -> Description:
        """Describe a statement without running it. Call it in a transaction that has read, so that the tables are
        current. Raises Rejected."""
        self._set_text(sql)
        self.guard.denied = None
        self.guard.strict = True
        try:
            info = query_info(self.connection, self._text)
        except FATAL_ERRORS:
            raise
        except apsw.Error as problem:
            raise self._rejected(problem) from None
        finally:
            self.guard.strict = False
        described = info.description
        names = info.bindings_names if any(info.bindings_names) else None
        return Description(
            tuple([name for name, _ in described]),
            tuple([kind for _, kind in described]),
            info.bindings_count,
            names,
            info.is_readonly,
        )

    def stop(self, why: str) -> None:
        """Interrupt the running statement, which then raises Rejected with this message. Any thread."""
        self.guard.stop(why)

    def close(self) -> None:
        self._cursor.close()
        self.connection.close()

    def _execute_all(self, statement: Statement, take: OnChunk, head: OnColumns | None) -> int:
        if statement.many is None:
            return self._execute_once(statement.params, take, head)
        self.guard.extend(BULK_SECONDS * len(statement.many))
        affected = 0
        for index, params in enumerate(statement.many):
            try:
                affected += self._execute_once(params, take, head if index == 0 else None)
            except Rejected as rejected:
                raise rejected.at(f"/many/{index}") from None
        return affected

    def _execute_once(self, params: Params, take: OnChunk, head: OnColumns | None) -> int:
        """Run the statement with one parameter set. Returns the number of affected rows."""
        cursor = self._cursor
        try:
            cursor.execute(self._text, params or None)
            if head is not None:
                head(self._columns, self._types)
            count = 1
            while chunk := list(islice(cursor, count)):
                size = approximate_size(chunk)
                if size <= MAX_BYTES:
                    take(chunk, size)
                else:  # together they may be too long for a message between processes
                    for row in chunk:
                        take([row], approximate_size([row]))
                count = max(1, min(MAX_ROWS, 8 * count, CHUNK_BYTES * len(chunk) // size))
                chunk.clear()  # frees long values before the next ones are read
        except apsw.Error as problem:
            if isinstance(problem, FATAL_ERRORS):
                raise
            raise self._rejected(problem) from None
        except KeyError as problem:
            raise Rejected("failed", f"the parameter :{problem.args[0]} has no value") from None
        except UnicodeDecodeError:
            raise
        except (TypeError, ValueError, OverflowError) as problem:
            raise Rejected("failed", f"{problem}: {self._excerpt}") from None
        return 0 if self._reads else self.connection.changes()

    def _on_execute(self, cursor: Any, sql: str, bindings: Any) -> bool:
        """Record the statement's properties before it runs, and reject a second one in the same text."""
        if self._began:  # repeated with other parameters
            return True
        self._began = True
        if len(sql) < len(self._text) and not is_blank(self._text[len(sql) :]):
            raise Rejected(
                "failed", "You can only execute one statement at a time: there is text after the first semicolon"
            )
        self._reads = cursor.is_readonly
        described = cursor.get_description()
        self._columns = tuple([name for name, _ in described])
        self._types = tuple([kind for _, kind in described])
        return True

    def _rejected(self, problem: apsw.Error) -> Rejected:
        if isinstance(problem, apsw.ConstraintError):
            return Rejected(constraint_code(problem), str(problem))
        if isinstance(problem, apsw.MismatchError):
            return Rejected("invalid", f"{problem}: {self._excerpt}")
        if isinstance(problem, apsw.AuthError) or str(problem).startswith("not authorized to use function"):
            action = self.guard.denied or "this statement"
            return Rejected("forbidden", f"{action} is not allowed here: {self._excerpt}")
        if isinstance(problem, apsw.InterruptError):
            return Rejected("over_budget", f"{self.guard.exceeded or 'the statement was interrupted'}: {self._excerpt}")
        if isinstance(problem, apsw.TooBigError):
            is_short = self.connection.limit(apsw.SQLITE_LIMIT_LENGTH) == MAX_PATCH_BYTES
            limit = "128 KiB where json_patch() writes" if is_short else "64 MiB"
            return Rejected("over_budget", f"{problem}, the limit for one value or row is {limit}: {self._excerpt}")
        if isinstance(problem, apsw.SQLError) and _LIMIT.search(str(problem)):
            return Rejected("over_budget", f"{problem}: {self._excerpt}")
        if isinstance(problem, apsw.BindingsError) and (counts := _BINDINGS.search(str(problem))):
            expected, given = counts.groups()
            return Rejected("failed", f"the statement has {expected} parameters, {given} were given: {self._excerpt}")
        if isinstance(problem, apsw.ReadOnlyError):
            return Rejected("forbidden", f"a read-only request cannot write: {self._excerpt}")
        advice = "; name the columns" if _UNNAMED.search(str(problem)) else ""
        return Rejected("failed", f"{problem}{advice}: {self._excerpt}")


class _RowCollector:
    """Collects the rows of one response. Raises Rejected if they are too large."""

    def __init__(self, guard: SqlGuard) -> None:
        self.rows: Rows = []
        self._guard = guard

    def take(self, chunk: Rows, size: int) -> None:
        if self._guard.row_bytes + size > MAX_BYTES // 8 and size <= MAX_BYTES:
            size = max(size, len(sql_responses.rows(chunk)) // 2)  # a control character takes six bytes in JSON
        self._guard.row_bytes += size
        check_response_size(self._guard.row_bytes)
        self.rows += chunk


def check_response_size(size: int) -> None:
    """Raises Rejected if a response has more bytes of rows than allowed."""
    if size > MAX_BYTES:
        raise Rejected(
            "over_budget",
            f"the rows exceed {MAX_BYTES >> 20} MiB, the limit for one response; "
            "request application/x-ndjson, or fewer rows with LIMIT",
        )


def approximate_size(rows: Rows) -> int:
    size = 0
    for column in zip(*rows, strict=True):
        size += 8 * len(column)
        if not {str, bytes}.isdisjoint(map(type, column)):
            size += sum([len(cell) for cell in column if type(cell) is str or type(cell) is bytes])
    return size
