"""The processes that run SQL reads of clients."""

from __future__ import annotations

import asyncio
from pathlib import Path

import apsw
import pytest

from sharelite.common.errors import Rejected
from sharelite.processes.worker_process import CANCEL, Request
from sharelite.project.sql.queries import CANCEL_SECONDS, QueryProcesses
from sharelite.project.sql.query_process import Queries, Source
from sharelite.sql.statement_runner import StatementRunner
from tests.support.queries import process_id, stuck, stuck_once
from tests.support.write_pipelines import new_pipeline

pytestmark = pytest.mark.slow


@pytest.fixture
def sources(tmp_path: Path) -> list[Source]:
    """Three projects, as far as the processes can tell."""
    new_pipeline(tmp_path).close()
    return [Source(f"{tmp_path}/{'./' * number}data.db") for number in range(3)]


async def wait_for_start(path: Path) -> None:
    while not path.exists():
        await asyncio.sleep(0.01)


def test_a_project_with_stuck_statements_stops_the_transactions_of_others_only_once(
    sources: list[Source],
) -> None:  # Q7
    async def scenario() -> None:
        async with QueryProcesses(2) as queries:
            with pytest.raises(Rejected, match="time limit"):
                await queries.run(sources[0], "", 0.1, None, stuck)
            await asyncio.sleep(CANCEL_SECONDS + 0.1)
            before = await queries.run(sources[1], "session", 60, None, process_id)

            assert await queries.run(sources[0], "", 60, None, process_id) != before
            assert await queries.run(sources[1], "session", 60, None, process_id) == before

    asyncio.run(scenario())


def test_the_reads_of_a_project_take_at_most_half_of_the_processes(sources: list[Source]) -> None:  # Q8
    async def scenario() -> None:
        async with QueryProcesses(2) as queries:
            reads = [queries.run(sources[0], "", 60, None, process_id) for _ in range(6)]

            assert len(set(await asyncio.gather(*reads))) == 1

    asyncio.run(scenario())


def test_a_long_request_gives_way_and_is_repeated(sources: list[Source], tmp_path: Path) -> None:  # Q8
    started = tmp_path / "started"

    async def scenario() -> None:
        async with QueryProcesses(1) as queries:
            long = asyncio.create_task(queries.run(sources[0], "", 600, None, stuck_once, started))
            await wait_for_start(started)

            process = await queries.run(sources[1], "", 60, None, process_id)

            assert await long == process

    asyncio.run(scenario())


def test_a_project_without_a_process_goes_first(sources: list[Source], tmp_path: Path) -> None:  # Q8
    async def scenario() -> None:
        async with QueryProcesses(1) as queries:
            first = asyncio.create_task(queries.run(sources[0], "", 600, None, stuck_once, tmp_path / "first"))
            second = asyncio.create_task(queries.run(sources[0], "", 600, None, stuck_once, tmp_path / "second"))
            await wait_for_start(tmp_path / "first")

            await queries.run(sources[1], "", 60, None, process_id)

            assert not (tmp_path / "second").exists()
            first.cancel()
            second.cancel()
            await asyncio.wait([first, second])

    asyncio.run(scenario())


def test_a_cancelled_read_that_outlasts_its_project_closes_its_connection(tmp_path: Path) -> None:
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
