"""The dry run of SQL from clients and of stored triggers, inside a query process (SPEC Q7).

A dry run never commits, so its process can be killed at any time. The server gets the captured changes and applies them
like those of any other mutation.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ..common.errors import BatchTooLarge, Rejected
from ..common.model import Key, Mutation, PreparedChanges, Statement
from ..schema.contract import Contract
from ..sql import sql_responses
from ..sql.statement_runner import MAX_BYTES, StatementRunner, approximate_size
from ..sql.transaction_lease import LeaseExpired
from ..storage.project_databases import read_contract
from ..sync.mutations.dry_run import DryRun, ExecutionResult
from ..sync.mutations.open_transaction import OpenTransaction

#: A `since` precondition that the log violates: table, key and version.
Touched = tuple[str, Key, int]


class IsolatedDryRun:
    """One connection. `seconds` is always the time limit of one mutation or statement."""

    def __init__(self, runner: StatementRunner) -> None:
        self._guard = runner.guard
        self._touched: Collection[Touched] = ()
        self._transaction: OpenTransaction | None = None
        contract = Contract.parse(read_contract(runner.connection))
        # The server has the log, so it has translated the edits and looked up their preconditions.
        self._dry_run = DryRun(runner, contract, {}, lambda *row: row in self._touched)

    def run(self, seconds: float, mutations: Sequence[Mutation], touched: Collection[Touched]) -> list[ExecutionResult]:
        """Run a batch. Raises BatchTooLarge."""
        self._guard.default_seconds = seconds
        self._touched = touched
        results = self._dry_run.run(mutations)
        rows = (result.rows for each in results for result in each.results or ())
        if len(mutations) > 1 and sum(map(approximate_size, rows)) > MAX_BYTES:
            raise BatchTooLarge
        return results

    def begin(self, seconds: float, base: int) -> None:
        """Begin an interactive transaction at version `base`."""
        self._guard.default_seconds = seconds
        self._transaction = OpenTransaction(self._dry_run, base)

    def statement(self, statement: Statement) -> tuple[bytes | Rejected, bool]:
        """Return the result as JSON or the rejection, and whether the transaction is still open."""
        dry_run = self._open_transaction().dry_run
        answer: bytes | Rejected
        try:
            answer = sql_responses.result(dry_run.statement(statement))
        except UnicodeDecodeError:
            answer = Rejected("invalid", "a text value is not valid UTF-8; read it with CAST(... AS BLOB)")
        except Rejected as rejected:
            answer = rejected.with_traceback(None)
        return answer, dry_run.is_open

    def savepoint(self, verb: str, name: str) -> tuple[Rejected | None, bool]:
        """Run SAVEPOINT, RELEASE or ROLLBACK TO. Returns like `statement`."""
        transaction = self._open_transaction()
        run = {"SAVEPOINT": transaction.savepoint, "RELEASE": transaction.release, "ROLLBACK": transaction.rollback_to}
        try:
            run[verb](name)
        except Rejected as rejected:
            return rejected.with_traceback(None), transaction.dry_run.is_open
        return None, True

    def finish(self) -> PreparedChanges:
        """End the transaction and return its changes."""
        return self._open_transaction().finish()

    def _open_transaction(self) -> OpenTransaction:
        if self._transaction is None or not self._dry_run.is_open:
            raise LeaseExpired("its process was stopped")
        return self._transaction
