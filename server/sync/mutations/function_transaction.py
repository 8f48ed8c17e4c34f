"""SQL inside the dry run, and the transaction object passed to server functions.

Their changes are captured, checked and replicated as row values; the SQL text is not replicated. `sql/` decides which
statements are allowed and for how long they may run.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Protocol

import apsw
from msgspec import Struct

from ...common.errors import Rejected
from ...common.model import Key, Operation, Result, Row, Sql, Statement, Value
from .row_operations import RowOperations

#: Interval in seconds for interrupting a statement that still runs when its transaction closes.
STOP_SECONDS = 0.05


class Budget(AbstractContextManager[object], Protocol):
    """A context that allows only permitted statements and limits their time to that of one mutation."""

    def within(self, seconds: float) -> AbstractContextManager[object]:
        """Return the same context with another time limit."""


class Runner(Protocol):
    """Runs statements on the dry-run connection. Implemented by `sql/statement_runner.py`."""

    @property
    def connection(self) -> apsw.Connection: ...

    @property
    def guard(self) -> Budget: ...

    def begin(self) -> None:
        """Prepare for the next mutation. Rows inserted earlier no longer count for its results."""

    def run(self, statement: Statement) -> Result:
        """Run one statement. Raises Rejected."""

    def stop(self, why: str) -> None:
        """Interrupt the current statement. May be called from any thread."""

    def close(self) -> None:
        """Close the runner and its connection."""


class Caller(Struct, frozen=True):
    """Who calls a server function. `role`: in this project, `editor` or `owner`. `workspace`: of the project. `name`:
    for display."""

    user: str
    role: str
    workspace: str
    name: str | None


class Transaction:
    """The transaction passed to a server function: SQL and row operations. Reads see earlier writes.

    It is valid until the function returns. Any thread may use it, one at a time.
    """

    def __init__(
        self, runner: Runner, operations: RowOperations, collect_changes: Callable[[], None], caller: Caller
    ) -> None:
        self.caller = caller
        self._runner = runner
        self._operations = operations
        self._collect_changes = collect_changes
        self._lock = threading.Lock()
        self._closed = False

    def execute(self, sql: str, params: Sequence[Value] | Mapping[str, Value] = ()) -> list[tuple[Value, ...]]:
        """Run one statement and return its rows. Raises Rejected."""
        with self._open():
            result = self._runner.run(Statement(sql, params if isinstance(params, dict) else tuple(params)))
            self._collect_changes()
            return result.rows

    def insert(self, table: str, key: Key, values: Row) -> None:
        self._run(Operation("i", table, key, self._operations.table(table).stored_defaults | values))

    def update(self, table: str, key: Key, values: Row) -> None:
        self._run(Operation("u", table, key, values))

    def upsert(self, table: str, key: Key, values: Row) -> None:
        """Insert the row, or update only these columns."""
        self._run(Operation("s", table, key, values))

    def delete(self, table: str, key: Key) -> None:
        self._run(Operation("d", table, key, {}))

    def close(self) -> None:
        """Reject all further calls, and interrupt a running statement."""
        while not self._lock.acquire(timeout=STOP_SECONDS):
            self._runner.stop("its server function has ended")
        self._closed = True
        self._lock.release()

    def _run(self, operation: Operation) -> None:
        with self._open():
            if not self._operations.run_one(operation):
                raise Rejected("not_found", f"{operation.table} {operation.key!r}: the row does not exist")
            self._collect_changes()

    @contextmanager
    def _open(self) -> Iterator[None]:
        with self._lock:
            if self._closed:
                raise Rejected("failed", "the server function that this transaction belongs to has ended")
            check_transaction(self._runner.connection)
            yield


def run_sql(runner: Runner, sql: Sql, collect_changes: Callable[[], None]) -> tuple[Result, ...]:
    """Run statements in order and return their results. A rejection names the statement that failed."""
    results: list[Result] = []
    with runner.guard:
        for index, statement in enumerate(sql.statements):
            try:
                results.append(runner.run(statement))
            except Rejected as rejected:
                raise rejected.at(f"/statements/{index}") if sql.answered else rejected from None
            collect_changes()
    return tuple(results)


def check_transaction(connection: apsw.Connection) -> None:
    """Raise Rejected if the dry run's transaction is gone, because further writes would then be permanent.

    A function can catch the error of a statement that rolled back the transaction (OR ROLLBACK, timeout), but it cannot
    continue afterwards.
    """
    if not connection.in_transaction:
        raise Rejected("failed", "an earlier statement rolled back the whole transaction")
