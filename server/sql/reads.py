"""Runs read-only SQL on one reader and returns the result as JSON, JSON lines or Python values (SPEC Q).

These functions run in the process of `project/sql/query_process.py` and within its time limit, so their arguments and
results must be serializable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import apsw

from ..common.errors import Rejected, ShareliteError
from ..common.model import Result, Statement
from ..config import Limits
from . import sql_responses
from .statement_runner import BULK_SECONDS, Description, StatementRunner

#: Receives part of the rows of a long read.
OnRows = Callable[[bytes], None]
POSITION = 'SELECT version FROM main."_sharelite" WHERE id=1'


class VersionGone(ShareliteError):
    """The requested version does not exist or can no longer be read."""

    code = "version_gone"

    def __init__(self, requested: int, current: int) -> None:
        self.requested = requested
        self.current = current
        self.message = f"version {requested} is not available: the project is at version {current}"


@contextmanager
def consistent_read(runner: StatementRunner, at: int | None = None) -> Iterator[int]:
    """Read one consistent state of the project. Yields its version. Raises VersionGone if it is not `at`."""
    connection = runner.connection
    if not connection.in_transaction:  # with search indexes, the caller has begun the transaction
        connection.execute("BEGIN")
    try:
        version = read_version(connection)
        if at is not None and at != version:
            raise VersionGone(at, version)
        yield version
    finally:
        if connection.in_transaction:  # a damaged page ends the transaction
            connection.execute("ROLLBACK")


def read_version(connection: apsw.Connection) -> int:
    """The version of the project that a connection sees."""
    row: Any = connection.execute(POSITION).fetchone()
    return int.from_bytes(row[0], "big")


def run_one(runner: StatementRunner, statement: Statement, index: int, **options: Any) -> Result:
    """Run one statement of a request. Raises Rejected with the position of the statement."""
    try:
        return runner.run(statement, **options)
    except UnicodeDecodeError:
        raise Rejected("invalid", "a text value is not valid UTF-8; read it with CAST(... AS BLOB)").at(
            f"/statements/{index}"
        ) from None
    except Rejected as rejected:
        raise rejected.at(f"/statements/{index}") from None


def as_json(runner: StatementRunner, statement: Statement, index: int, put: OnRows | None = None) -> bytes:
    """Like `run_one`, but returns JSON. With many rows, parts of them go to `put` first."""
    if put is None:
        return sql_responses.result(run_one(runner, statement, index))
    encoder = sql_responses.ResponsePieces(index, put)
    result = run_one(runner, statement, index, take=encoder.take)
    return sql_responses.result(result, encoder.rest())


def timeout_for(statements: Sequence[Statement], limits: Limits) -> float:
    """Time limit of a request. Statements with many parameter sets get more."""
    return limits.sql_read_seconds + BULK_SECONDS * sum(len(each.many or ()) for each in statements)


def read(runner: StatementRunner, put: OnRows | None, statements: Sequence[Statement], at: int | None = None) -> bytes:
    """Run a request and return the response body."""
    with consistent_read(runner, at) as version:
        return sql_responses.response_body(
            version, [as_json(runner, each, index, put) for index, each in enumerate(statements)]
        )


def read_lines(runner: StatementRunner, put: OnRows, statements: Sequence[Statement], at: int | None = None) -> bytes:
    """Run a request and write all rows to `put`, one line each."""
    with consistent_read(runner, at) as version:
        for index, statement in enumerate(statements):
            encoder = sql_responses.ResponseLines(index, version, put)
            result = run_one(runner, statement, index, take=encoder.take, head=encoder.head)
            put(sql_responses.tail(encoder.count, result.seconds))
    return b""


def read_one(runner: StatementRunner, put: None, statement: Statement, index: int) -> bytes:
    """Run one statement in its own transaction and return its result."""
    with consistent_read(runner):
        return as_json(runner, statement, index)


def read_values(runner: StatementRunner, put: None, statements: Sequence[Statement]) -> tuple[int, tuple[Result, ...]]:
    """Run a request and return the version and the results as Python values."""
    with consistent_read(runner) as version:
        return version, tuple([run_one(runner, each, index) for index, each in enumerate(statements)])


def describe(runner: StatementRunner, put: None, sql: str) -> Description:
    """Describe a statement, based on the current tables. Raises Rejected."""
    with consistent_read(runner):
        return runner.describe(sql)


def read_in_transaction(
    runner: StatementRunner, put: OnRows | None, base: int | None, statement: Statement, index: int
) -> tuple[int, bytes]:
    """Run one statement in an open transaction and return the version and the result. Raises VersionGone if the version
    is no longer `base`, the one that the transaction has read before."""
    version = read_version(runner.connection)
    if base is not None and base != version:
        raise VersionGone(base, version)
    return version, as_json(runner, statement, index, put)
