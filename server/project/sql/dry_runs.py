"""Sends the dry runs of a project to a query process. `pipeline/isolated_dry_run.py` is the other side."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...common.errors import BatchTooLarge, Rejected
from ...common.model import Mutation, Sql, Statement
from ...pipeline.isolated_dry_run import IsolatedDryRun, Touched
from ...schema.contract import Contract
from ...sql import sql_guard
from ...sql.statement_runner import BULK_SECONDS
from ...storage.project_databases import ProjectDatabases
from ...sync.mutations.dry_run import ExecutionResult
from .queries import QueryRunner
from .query_process import Function, Source

#: Seconds for validating changes, after the time limit at which the process interrupts the statements.
VALIDATION_SECONDS = 5.0


class DryRuns:
    """All methods require the pipeline, with data.db up to date."""

    def __init__(self, databases: ProjectDatabases, queries: QueryRunner) -> None:
        self._databases = databases
        self._queries = queries

    async def run_batch(
        self, contract: Contract, mutations: Sequence[Mutation], touched: set[Touched]
    ) -> list[ExecutionResult]:
        """Dry-run a batch, which gets the time of one mutation. Raises BatchTooLarge."""
        statements = [each for one in mutations if isinstance(one.body, Sql) for each in one.body.statements]
        arguments = sql_guard.WRITE_SECONDS, mutations, touched
        try:
            results: list[ExecutionResult] = await self.run(
                contract, "", IsolatedDryRun.run, *arguments, statements=statements
            )
        except Rejected as rejected:  # at a limit of the process, which cannot tell whose fault it is
            if len(mutations) > 1:
                raise BatchTooLarge from None
            return [ExecutionResult(rejection=rejected.rejection())]
        return results

    async def run(
        self, contract: Contract, session: str, method: Function, *arguments: Any, statements: Sequence[Statement] = ()
    ) -> Any:
        """Call a method of `IsolatedDryRun`. `session` names an interactive transaction, or is "". Raises like
        `QueryRunner.run`."""
        databases = self._databases
        source = Source(
            str(databases.data_path),
            databases.generation,
            vfs=databases.vfs,
            dry_run=IsolatedDryRun,
            contract=contract.hash,
        )
        seconds = sql_guard.WRITE_SECONDS + BULK_SECONDS * sum(len(each.many or ()) for each in statements)
        return await self._queries.run(source, session, seconds + VALIDATION_SECONDS, None, method, *arguments)
