"""Restoring an old version while others keep editing (SPEC H5, H6)."""

from __future__ import annotations

import asyncio
import copy
import json
from collections.abc import Awaitable
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.common.model import Mutation, MutationId, Statement
from sharelite.project.history.project_history import RollbackResult
from sharelite.project.project import Project
from sharelite.project.sql import project_sql
from sharelite.project.sql.project_sql import StatementRejected
from sharelite.schema.contract import Contract
from sharelite.sql.sql_requests import SqlRequest
from tests.support.pipeline_internals import PipelineInternals
from tests.support.write_pipelines import SCENE, Client, insert, put, update
from tests.unit.project.test_project import run


def _contract(**size: Any) -> Contract:
    """A different default makes the upgrade rewrite the table."""
    document = copy.deepcopy(SCENE)
    document["properties"]["note"]["items"]["properties"]["size"].update(size)
    return Contract.parse(document)


async def _run_after_mutation(project: Project, *waiting: Awaitable[Any], late: Mutation | None = None) -> list[Any]:
    """The results of tasks that start on the current state, but run after one more mutation."""
    async with project.exclusive():
        tasks = []
        for each in waiting:
            tasks.append(asyncio.ensure_future(each))
            while project._writes._exclusive_waiters < len(tasks):
                await asyncio.sleep(0.001)
        if late is not None:
            await project.commit_transaction(late)
    return await asyncio.gather(*tasks, return_exceptions=True)


def _notes(connection: apsw.Connection) -> Any:
    return connection.execute("SELECT id, text, size FROM note ORDER BY id").fetchall()


def test_named_versions_can_be_read_during_a_write(tmp_path: Path) -> None:  # H2
    async def scenario(project: Project, ann: Client) -> None:
        created = await project.history.name_version("good", "ann")
        writer = PipelineInternals(project).entries
        with writer:  # An open commit has exclusive use of its connection.
            writer.execute("DELETE FROM named_versions")
            assert await project.history.named_versions() == [created]

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_restore_across_rewritten_tables_includes_concurrent_edits(tmp_path: Path) -> None:  # H5
    async def scenario(project: Project, ann: Client) -> None:
        first = await project.mutate(ann.mutation(insert("note", "a", text="one", size=5.0), insert("note", "b")))
        await project.upgrade(_contract(default=13), "ann", lose_data=True)
        await project.mutate(ann.mutation(update("note", "a", text="two")))
        await project.history.snapshot(first.version)
        late = ann.mutation(update("note", "a", text="three", size=6.0), insert("note", "c"))
        (rolled,) = await _run_after_mutation(
            project, project.history.rollback(first.version, "ann", skip_invalid=True), late=late
        )
        assert isinstance(rolled, RollbackResult) and rolled.skipped == ()
        assert await project.read(_notes) == [("a", "one", 5.0), ("b", None, 12.0)], "12 was the default"

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_concurrent_contract_change_stops_a_restore(tmp_path: Path) -> None:  # H6
    async def scenario(project: Project, ann: Client) -> None:
        first = await project.mutate(ann.mutation(insert("note", "a", text="one")))
        await project.mutate(ann.mutation(update("note", "a", text="two")))
        upgrade = project.upgrade(_contract(default=13), "ann", lose_data=True)
        _, stopped = await _run_after_mutation(project, upgrade, project.history.rollback(first.version, "ann"))
        assert isinstance(stopped, StatementRejected) and stopped.code == "conflict"
        await project.history.rollback(first.version, "ann", skip_invalid=True)
        assert [row[:2] for row in await project.read(_notes)] == [("a", "one")]

    run(tmp_path, scenario)


def test_a_repeated_restore_returns_its_first_result(tmp_path: Path) -> None:  # H5
    async def scenario(project: Project, ann: Client) -> None:
        first = await project.mutate(ann.mutation(insert("note", "a", text="one")))
        await project.mutate(ann.mutation(update("note", "a", text="two")))
        done = await project.history.rollback(first.version, "ann", id=MutationId("c" * 32, 1))
        await project.mutate(ann.mutation(insert("note", "b")))
        assert await project.history.rollback(first.version, "ann", id=MutationId("c" * 32, 1)) == done

    run(tmp_path, scenario)


def test_creating_old_snapshots_leaves_reader_threads_free(tmp_path: Path) -> None:  # H1
    async def scenario(project: Project, ann: Client) -> None:
        for text in "abcdef":
            await project.mutate(ann.mutation(put("note", "a", text=text)))
        await project.snapshot()
        tasks = [asyncio.create_task(project.history.snapshot(version)) for version in range(1, 7)]
        while not project.history._snapshot_lock.locked():
            await asyncio.sleep(0.001)
        await project.read(_notes)
        assert not any(task.done() for task in tasks), "each snapshot needs a process"
        for task in tasks:
            task.cancel()

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_snapshot_of_the_current_version_excludes_later_commits(tmp_path: Path) -> None:  # H1
    async def scenario(project: Project, ann: Client) -> None:
        late = ann.mutation(put("note", "a"))
        version = project.version
        (snapshot,) = await _run_after_mutation(project, project.history.snapshot(version), late=late)
        assert (snapshot.manifest.version, project.version) == (version, version + 1)

    run(tmp_path, scenario)


def test_the_requested_version_can_be_read_after_a_newer_commit(tmp_path: Path) -> None:  # H1
    async def scenario(project: Project, ann: Client) -> None:
        request = SqlRequest((Statement("SELECT count(*) FROM note"),), at=project.version)
        async with project.exclusive():
            pipeline = PipelineInternals(project).pipeline
            arrival = await pipeline.run([ann.mutation(put("note", "a"))], asyncio.to_thread)
        assert json.loads(await project_sql.run(project, request, "ann"))["results"][0]["rows"] == [[0]]
        project.announce(arrival)

    run(tmp_path, scenario)
