"""Runs read-only SQL on one reader and returns the result as JSON, JSON lines or Python values (SPEC Q).

These functions run in the process of `project/query_process.py` and within its time limit, so their arguments and
results must be serializable.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import apsw

from ..errors import Rejected, ShareliteError
from ..model import Result, Statement
from . import sql_responses
from .statement_runner import BULK_SECONDS, Description, Rows, StatementRunner

#: Receives part of the rows of a long read.
Put = Callable[[bytes], None]
POSITION = 'SELECT version FROM main."_sharelite" WHERE id=1'

#: Time limit for all statements of one request.
SECONDS = 30.0
#: Limits of `read_quickly`: steps of SQLite's virtual machine per statement (about a millisecond), and bytes of rows
#: per request.
QUICK_STEPS, QUICK_BYTES = 20_000, 256 << 10
#: Functions whose run time does not depend on their arguments. `IN` is not a function, but looks like one.
_CHEAP = re.compile(r"\b(?:in|count|sum|min|max|avg|total|coalesce|ifnull|nullif)\s*\(", re.IGNORECASE)
_NOT_QUICK = re.compile(r"\w\s*\(|[\"'`\]/]\s*\(|\|\||->|\b(?:like|glob|match|regexp|pragma|explain)\b", re.IGNORECASE)


class VersionGone(ShareliteError):
    """The requested version does not exist or can no longer be read."""

    code = "version_gone"

    def __init__(self, wanted: int, present: int, oldest: int = 0) -> None:
        self.wanted, self.present, self.oldest = wanted, present, oldest
        first = f"its oldest readable version is {oldest or 1}"
        if oldest:
            first += ", the last one that removed data from this filtered copy"
        self.message = f"version {wanted} is not available: the project is at version {present}, and {first}"


@contextmanager
def consistent_read(statements: StatementRunner, at: int | None = None) -> Iterator[int]:
    """Read one consistent state of the project. Yields its version. Raises VersionGone if it is not `at`."""
    connection = statements.connection
    if not connection.in_transaction:  # with search indexes, the caller has begun the transaction
        connection.execute("BEGIN")
    try:
        version = position(connection)
        if at is not None and at != version:
            raise VersionGone(at, version)
        yield version
    finally:
        if connection.in_transaction:  # a damaged page ends the transaction
            connection.execute("ROLLBACK")


def position(connection: apsw.Connection) -> int:
    """The version of the project that a connection sees."""
    row: Any = connection.execute(POSITION).fetchone()
    return int.from_bytes(row[0], "big")


def run_one(statements: StatementRunner, statement: Statement, index: int, **more: Any) -> Result:
    """Run one statement of a request. Raises Rejected with the position of the statement."""
    try:
        return statements.run(statement, **more)
    except UnicodeDecodeError:
        raise Rejected("invalid", "a text value is not valid UTF-8; read it with CAST(... AS BLOB)").at(
            f"/statements/{index}"
        ) from None
    except Rejected as rejected:
        raise rejected.at(f"/statements/{index}") from None


def as_json(statements: StatementRunner, statement: Statement, index: int, put: Put | None = None) -> bytes:
    """Like `run_one`, but returns JSON. With many rows, parts of them go to `put` first."""
    if put is None:
        return sql_responses.result(run_one(statements, statement, index))
    into = sql_responses.ResponsePieces(index, put)
    result = run_one(statements, statement, index, take=into.take)
    return sql_responses.result(result, into.rest())


def seconds_for(statements: Sequence[Statement]) -> float:
    """Time limit of a request. Statements with many parameter sets get more."""
    return SECONDS + BULK_SECONDS * sum(len(each.many or ()) for each in statements)


def read(statements: StatementRunner, put: Put | None, asked: Sequence[Statement], at: int | None = None) -> bytes:
    """Run a request and return the response body."""
    with consistent_read(statements, at) as version:
        return sql_responses.answer(
            version, [as_json(statements, each, index, put) for index, each in enumerate(asked)]
        )


def read_lines(statements: StatementRunner, put: Put, asked: Sequence[Statement], at: int | None = None) -> bytes:
    """Run a request and write all rows to `put`, one line each."""
    with consistent_read(statements, at) as version:
        for index, statement in enumerate(asked):
            into = sql_responses.ResponseLines(index, version, put)
            result = run_one(statements, statement, index, take=into.take, head=into.head)
            put(sql_responses.tail(into.count, result.seconds))
    return b""


def read_alone(statements: StatementRunner, put: None, statement: Statement, index: int) -> bytes:
    """Run one statement in its own transaction and return its result."""
    with consistent_read(statements):
        return as_json(statements, statement, index)


def values(statements: StatementRunner, put: None, asked: Sequence[Statement]) -> tuple[int, tuple[Result, ...]]:
    """Run a request and return the version and the results as Python values."""
    with consistent_read(statements) as version:
        return version, tuple([run_one(statements, each, index) for index, each in enumerate(asked)])


def describe(statements: StatementRunner, put: None, sql: str) -> Description:
    """Describe a statement, based on the current tables. Raises Rejected."""
    with consistent_read(statements):
        return statements.describe(sql)


def read_inside(
    statements: StatementRunner, put: Put | None, base: int | None, statement: Statement, index: int
) -> tuple[int, bytes]:
    """Run one statement in an open transaction and return the version and the result. Raises VersionGone if the version
    is no longer `base`, the one that the transaction has read before."""
    version = position(statements.connection)
    if base is not None and base != version:
        raise VersionGone(base, version)
    return version, as_json(statements, statement, index, put)


def may_be_quick(statement: Statement) -> bool:
    """Whether every step of a statement is fast for all values, because it calls no expensive function."""
    return (
        statement.many is None and len(statement.sql) < 10_000 and not _NOT_QUICK.search(_CHEAP.sub("", statement.sql))
    )


def read_quickly(statements: StatementRunner, asked: Sequence[Statement]) -> bytes | None:
    """Like `read`, for statements that are `may_be_quick`. Returns None if they exceed the limits for quick reads."""
    connection, size = statements.connection, 0

    def take(index: int) -> Callable[[Rows, int], None]:
        def taken(rows: Rows, more: int) -> None:
            nonlocal size
            size += more
            if size > QUICK_BYTES:
                raise _Slow
            found[index] += rows

        return taken

    def slow() -> bool:
        nonlocal size
        size = QUICK_BYTES + 1
        return True

    found: list[Rows] = [[] for _ in asked]
    try:
        with consistent_read(statements) as version, statements.guard.within(SECONDS):
            # SQLite adds up the steps of all runs of a prepared statement. So the handler would sooner or later also
            # interrupt the statements that begin and end the transaction.
            connection.set_progress_handler(slow, QUICK_STEPS)
            try:
                results = [run_one(statements, each, index, take=take(index)) for index, each in enumerate(asked)]
            finally:
                connection.set_progress_handler(None)
    except _Slow:
        return None
    except Rejected:
        if size > QUICK_BYTES:
            return None
        raise
    return sql_responses.answer(
        version,
        [sql_responses.result(each, sql_responses.rows(rows)) for each, rows in zip(results, found, strict=True)],
    )


class _Slow(Exception):
    """The statements exceed the limits for quick reads."""
