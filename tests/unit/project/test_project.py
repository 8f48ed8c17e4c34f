"""An open project on the event loop: group commit, responses, feed, upgrades (SPEC M, F, C)."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, TypeVar

import apsw
import pytest

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import CursorGone, MutationOutcomeUnknown, Rejected, Unavailable
from sharelite.common.model import Outcome, Statement
from sharelite.pipeline.interfaces import Replicator
from sharelite.project.no_replication import NoReplication
from sharelite.project.project import Project
from sharelite.project.sql import project_sql
from sharelite.schema.contract import Contract
from sharelite.schema.contract_inference import empty_contract
from sharelite.sql import sql_requests
from sharelite.sql.sql_requests import SqlRequest
from sharelite.storage.project_databases import ProjectDatabases
from tests.support.in_process_workers import workers_on
from tests.support.write_pipelines import SCENE, Client, databases, insert, new_pipeline, publisher, put, update

T = TypeVar("T")


@asynccontextmanager
async def open_project(
    folder: Path,
    replicator: Replicator | None = None,
    contract: dict[str, Any] = SCENE,
    files: ProjectDatabases | None = None,
) -> AsyncIterator[tuple[Project, Client]]:
    pool = ThreadPoolExecutor(4)
    files = files or databases(folder)
    pipeline = new_pipeline(folder, contract, files=files, replicator=replicator)
    project = Project(
        pipeline, files, workers_on(pool), Contract.parse(contract), publisher(pipeline, files, folder), NoReplication()
    )
    try:
        yield project, Client(pipeline)
    finally:
        await project.close()
        pool.shutdown()


def run(folder: Path, scenario: Callable[[Project, Client], Awaitable[T]], replicator: Replicator | None = None) -> T:
    async def main() -> T:
        async with open_project(folder, replicator) as (project, client):
            return await scenario(project, client)

    return asyncio.run(main())


def test_waiting_mutations_are_committed_together(tmp_path: Path) -> None:
    async def scenario(project: Project, ann: Client) -> list[Outcome]:
        return await asyncio.gather(*[project.mutate(ann.mutation(put("note", f"n{i}"))) for i in range(100)])

    outcomes = run(tmp_path, scenario)
    assert [outcome.version for outcome in outcomes] == list(range(2, 102))
    reader = databases(tmp_path).log_reader()
    entries = reader.execute("SELECT count(*) FROM entries").fetchall()[0][0]
    reader.close()
    assert isinstance(entries, int) and entries <= 4


def test_the_feed_has_a_commit_before_its_response(tmp_path: Path) -> None:  # W2
    async def scenario(project: Project, ann: Client) -> None:
        outcome = await project.mutate(ann.mutation(insert("note", "a")))
        frame = project.feed.frame(1)
        assert frame is not None and frame.cursor == outcome.version and '"note"' in frame.texts[0]

    run(tmp_path, scenario)


def test_the_same_id_sent_twice_at_once_has_one_effect(tmp_path: Path) -> None:  # M3
    async def scenario(project: Project, ann: Client) -> None:
        mutation = ann.mutation(insert("note", "a"))
        answers = await asyncio.gather(project.mutate(mutation), project.mutate(mutation))
        assert list(answers) == [Outcome("committed", 2)] * 2
        assert project.version == 2

    run(tmp_path, scenario)


def test_commits_are_read_from_the_log(tmp_path: Path) -> None:  # F1
    async def scenario(project: Project, ann: Client) -> None:
        for i in range(5):
            await project.mutate(ann.mutation(put("note", "a", size=i + 1)))
        assert [commit.version for commit in await project.commits(3, 2)] == [4, 5]
        with pytest.raises(CursorGone):
            await project.commits(99)

    run(tmp_path, scenario)


class _PausingReplicator(SingleNode):
    """A replicator that pauses after writing the second entry: it is durable, but not applied or published yet."""

    def __init__(self) -> None:
        self.written = threading.Event()
        self.proceed = threading.Event()

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        log.append(records, entry)
        if entry.seq == 2:
            self.written.set()
            assert self.proceed.wait(60)
        return "committed"


def test_a_commit_is_not_read_from_the_log_before_it_is_announced(tmp_path: Path) -> None:  # F2
    paused = _PausingReplicator()

    async def scenario(project: Project, ann: Client) -> None:
        answer = project.submit(ann.mutation(insert("note", "a")))
        await asyncio.to_thread(paused.written.wait)
        assert await project.commits(1) == [] and await project.commits(0, 1) != []
        paused.proceed.set()
        await answer
        assert [commit.version for commit in await project.commits(1)] == [2]

    run(tmp_path, scenario, paused)


def _changed(change: Callable[[dict[str, Any]], None]) -> Contract:
    import copy

    document = copy.deepcopy(SCENE)
    change(document["properties"]["note"]["items"]["properties"])
    return Contract.parse(document)


def test_an_additive_upgrade_is_a_commit(tmp_path: Path) -> None:  # C7
    wider = _changed(lambda columns: columns.update(colour={"type": "string", "default": "red"}))

    async def scenario(project: Project, ann: Client) -> None:
        await project.mutate(ann.mutation(insert("note", "a")))
        report = await project.upgrade(wider, "ann")
        assert (report.losses, project.version, project.contract.hash) == ((), 3, wider.hash)
        frame = project.feed.frame(2)
        assert frame is not None and '"kind":"schema"' in frame.texts[0]
        assert (await project.mutate(ann.mutation(update("note", "a", colour="blue")))).kind == "committed"

    run(tmp_path, scenario)


def test_a_destructive_upgrade_needs_the_flag(tmp_path: Path) -> None:  # C10
    narrower = _changed(lambda columns: columns.pop("size"))

    async def scenario(project: Project, ann: Client) -> None:
        await project.mutate(ann.mutation(insert("note", "a", size=5)))
        assert (await project.upgrade(narrower, "ann", dry_run=True)).losses == ("note.size: 1 value cannot be kept",)
        with pytest.raises(Rejected, match="size"):
            await project.upgrade(narrower, "ann")
        assert project.version == 2
        await project.upgrade(narrower, "ann", lose_data=True)
        outcome = await project.mutate(ann.mutation(update("note", "a", size=1)))
        assert outcome.rejection is not None and outcome.rejection.code == "invalid"

    run(tmp_path, scenario)


def test_an_upgrade_names_the_values_that_cannot_be_converted(tmp_path: Path) -> None:  # C12
    retyped = _changed(lambda columns: columns.update(size={"type": "boolean"}))

    async def scenario(project: Project, ann: Client) -> None:
        for key, size in (("a", 1), ("b", 5)):
            await project.mutate(ann.mutation(insert("note", key, size=size)))
        planned = await project.upgrade(retyped, "ann", dry_run=True)
        (lost,) = planned.lost
        assert (lost.table, lost.key, lost.pointer) == ("note", ["b"], "/size")
        assert lost.message == "5.0 cannot be converted to boolean"
        assert planned.losses == ("note.size: 1 value cannot be converted to boolean",)
        with pytest.raises(Rejected) as rejected:
            await project.upgrade(retyped, "ann")
        assert rejected.value.errors == planned.lost
        assert (await project.upgrade(retyped, "ann", lose_data=True)).lost == planned.lost

    run(tmp_path, scenario)


def test_a_tightened_contract_is_checked_against_existing_rows(tmp_path: Path) -> None:  # C9
    tighter = _changed(lambda columns: columns["size"].update(maximum=10, default=1))

    async def scenario(project: Project, ann: Client) -> None:
        await project.mutate(ann.mutation(insert("note", "a", size=50)))
        with pytest.raises(Rejected) as caught:
            await project.upgrade(tighter, "ann", lose_data=True)
        assert caught.value.errors[0].table == "note" and caught.value.errors[0].key == ["a"]
        assert (await project.mutate(ann.mutation(update("note", "a", size=60)))).kind == "committed"

    run(tmp_path, scenario)


class _Full(SingleNode):
    """A replicator whose disk is full from the third entry on."""

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        if entry.seq > 2:
            raise apsw.FullError("disk full")
        return super().replicate(log, records, entry)


def test_a_partly_committed_statement_is_not_retried(tmp_path: Path) -> None:  # Q4
    async def scenario(project: Project, ann: Client) -> bytes:
        many = {"sql": "INSERT INTO note(id) VALUES (?)", "many": [[f"n{number}"] for number in range(1500)]}
        request = sql_requests.decode(json.dumps({"statements": [many], "transaction": False}))
        return await project_sql.run(project, request, "ann")

    (answer,) = json.loads(run(tmp_path, scenario, _Full()))["results"]
    assert answer["error"]["code"] == "unknown" and "the first 1,000 parameter sets" in answer["error"]["message"]


def test_an_error_says_which_table_changes_are_committed(tmp_path: Path) -> None:  # Q4
    async def scenario() -> None:
        async with open_project(tmp_path, _Full(), empty_contract()) as (project, _):
            request = SqlRequest(tuple(Statement(f"CREATE TABLE {name}(x)") for name in "ab"))
            with pytest.raises(MutationOutcomeUnknown, match="the statements before /statements/1 are committed"):
                await project_sql.run(project, request, "ann")
            assert list(project.contract.tables) == ["a"]

    asyncio.run(scenario())


class _FailingReplicator(SingleNode):
    """A replicator whose disk fails at the second entry."""

    def __init__(self) -> None:
        self.calls = 0

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        self.calls += 1
        if self.calls == 2:
            raise apsw.IOError("sync failed")
        log.append(records, entry)
        return "committed"


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_an_io_error_gives_an_unknown_outcome_and_stops_the_project(tmp_path: Path) -> None:  # L4
    async def scenario(project: Project, ann: Client) -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        with pytest.raises(MutationOutcomeUnknown):
            await project.mutate(ann.mutation(insert("note", "a")))
        with pytest.raises(Unavailable, match="closed after an error"):
            await project.mutate(ann.mutation(insert("note", "b")))

    run(tmp_path, scenario, _FailingReplicator())


def test_readers_switch_to_a_rebuilt_database(tmp_path: Path) -> None:  # L5
    async def scenario(project: Project, ann: Client) -> None:
        await project.mutate(ann.mutation(insert("note", "a", text="one")))
        assert await project.read(_texts) == [("one",)]
        other_connection = databases(tmp_path).data("apply")
        other_connection.execute("UPDATE note SET text='forged'")
        other_connection.close()
        await project.mutate(ann.mutation(insert("note", "b", text="two")))
        assert await project.read(_texts) == [("one",), ("two",)]

    run(tmp_path, scenario)


def _texts(connection: apsw.Connection) -> Any:
    return connection.execute("SELECT text FROM note ORDER BY id").fetchall()
