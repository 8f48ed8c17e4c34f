"""The processes that run SQL reads of clients."""

from __future__ import annotations

import asyncio
from pathlib import Path

import apsw
import pytest

from sharelite.errors import Rejected
from sharelite.project.queries import QueryProcesses
from sharelite.project.query_process import Queries, Source
from sharelite.sql.statement_runner import StatementRunner
from sharelite.worker_process import CANCEL, Request
from tests.support.queries import process_id, stuck
from tests.support.write_pipelines import new_pipeline


def test_a_project_with_stuck_statements_stops_the_reads_of_others_only_once(tmp_path: Path) -> None:  # Q221
    new_pipeline(tmp_path).close()
    mine, *others = [Source(f"{tmp_path}/{'./' * number}data.db") for number in range(9)]

    async def scenario() -> None:
        async with QueryProcesses() as queries:

            async def run_stuck() -> None:
                with pytest.raises(Rejected, match="longer than"):
                    await queries.run(mine, "", 0.1, None, stuck)

            async def processes() -> list[int]:
                return [await queries.run(other, "", 60, None, process_id) for other in others]

            await run_stuck()
            await run_stuck()  # begins in the same process, which is then killed
            before = await processes()
            await run_stuck()
            assert await processes() == before

    asyncio.run(scenario())


def test_a_cancelled_read_that_outlasts_its_project_closes_its_connection(tmp_path: Path) -> None:  # X5
    """Otherwise it would answer later reads, even from a project that was restored in place."""
    new_pipeline(tmp_path).close()
    queries = Queries()
    request = Request(1, print)
    source = Source(str(tmp_path / "data.db"))

    def close_project(statements: StatementRunner, put: None) -> apsw.Connection:
        request.control(CANCEL)
        queries.close_connections(None, source.data)
        return statements.connection

    connection = queries.run(request, source, "", 60, False, close_project)
    with pytest.raises(apsw.ConnectionClosedError):
        connection.execute("SELECT 1")
