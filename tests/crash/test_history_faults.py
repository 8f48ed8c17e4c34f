"""Forking, restoring and dropping history, with a crash or a full disk between any two steps (SPEC H)."""

from __future__ import annotations

import os
import random
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.catalog.data_verifier import Verifier
from sharelite.common.errors import ShareliteError
from sharelite.common.model import Edit, Mutation, Operation
from sharelite.storage.snapshots.snapshot_store import SnapshotStores
from tests.crash.test_project_deletion import Scenario, folders, run
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.markers import files_with, sweep_chunks
from tests.support.write_pipelines import SCENE, insert, update
from tests.unit.project.test_history_random import State, state

pytestmark = pytest.mark.slow


def edit(*operations: Operation) -> Mutation:
    return Mutation("ann", Edit(operations))


@pytest.fixture(scope="module")
def before(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A project at version 3, with a snapshot of version 2."""
    data = tmp_path_factory.mktemp("before")

    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        record = await catalog.create(ProjectSettings("Rome"), SCENE, "ann")
        async with catalog.hold(record.id) as project:
            await project.mutate(edit(insert("note", "a", text="one")))
            await project.snapshot()
            await project.mutate(edit(update("note", "a", text="two"), insert("note", "b")))

    run(data, scenario)
    return data


def history_scenario(steps: Steps, at: int) -> Scenario:
    """Name a version, restore one, fork. Counting starts once the project is open."""

    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        rome = catalog.projects.by_name("default", "Rome")
        assert rome is not None
        async with catalog.hold(rome.id) as project:
            steps.count = 0
            steps.at = at
            await project.history.name_version("good", "ann", 2)
            await project.history.rollback(2, "ann")
        await catalog.fork(rome.id, 2, ProjectSettings("Bern"), "ann")

    return scenario


async def rows(catalog: Catalog, id: str) -> tuple[int, State]:
    async with catalog.hold(id) as project:
        return project.version, await project.read(state)


async def check_after_restart(catalog: Catalog, snapshot_stores: SnapshotStores) -> list[Any]:
    """The completed steps. Checks that each is applied completely or not at all, in order, and can be repeated."""
    rome = catalog.projects.by_name("default", "Rome")
    assert rome is not None
    version, found = await rows(catalog, rome.id)
    texts = [row.get("text") for (table, _), row in sorted(found.items()) if table == "note"]
    async with catalog.hold(rome.id) as project:
        named = [named_version.version for named_version in await project.history.named_versions()]
    assert (version, texts) in ((3, ["two", None]), (4, ["one"])) and named in ([], [2])
    bern = catalog.projects.by_name("default", "Bern")
    if bern is None:
        bern = await catalog.fork(rome.id, 2, ProjectSettings("Bern"), "ann")
        forked = False
    else:
        forked = True
    initial, copied = await rows(catalog, bern.id)
    assert initial == 1 and [row["text"] for (table, _), row in copied.items() if table == "note"] == ["one"]
    snapshot_stores.sweep()
    return [bool(named), version == 4, forked]


@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_forks_and_restores_are_atomic_if_the_process_is_killed(
    before: Path, tmp_path: Path, stride: int
) -> None:  # H13
    found: list[list[Any]] = []
    step = random.randrange(1 - stride, 1)
    killed = True
    while killed:
        step += stride
        data = tmp_path / str(step)
        shutil.copytree(before, data)
        child = os.fork()
        if not child:
            try:
                steps = Steps()
                run(data, history_scenario(steps, step), FaultyFiles(steps))
            finally:
                os._exit(0)
        killed = os.WIFSIGNALED(os.waitpid(child, 0)[1])
        found.append(run(data, check_after_restart))
        assert folders(data) == 2, f"after step {step}"
        shutil.rmtree(data)
    assert found == sorted(found) and found[-1] == [True, True, True], found
    assert step > 12, f"only {step} steps"


@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_forks_and_restores_are_atomic_on_a_full_disk(before: Path, tmp_path: Path, stride: int) -> None:  # H13
    step = random.randrange(1 - stride, 1)
    hit = True
    while hit:
        step += stride
        data = tmp_path / f"{step}"
        steps = Steps(fault="full")
        shutil.copytree(before, data)

        async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
            try:
                await history_scenario(steps, step)(catalog, snapshot_stores)  # noqa: B023
            except (ShareliteError, OSError):
                pass
            steps.recover()  # noqa: B023

        run(data, scenario, FaultyFiles(steps))
        run(data, check_after_restart)
        hit = steps.hit
        assert folders(data) == 2, f"after step {step}"
        shutil.rmtree(data)
    assert step > 12, f"only {step} steps"


@pytest.mark.parametrize("stride", [11, pytest.param(1, marks=pytest.mark.long)])
def test_dropping_history_continues_after_the_process_is_killed(
    before: Path, tmp_path: Path, stride: int
) -> None:  # H15
    async def prepare(catalog: Catalog, snapshot_stores: SnapshotStores) -> str:
        id = catalog.projects.resolve("Rome").id
        async with catalog.hold(id) as project:
            await project.mutate(edit(insert("note", "c", text="zq7marker")))
            await project.snapshot()
            await project.mutate(edit(update("note", "c", text="clean")))
            await project.mutate(edit(insert("note", "d")))
        return id

    async def drop(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        async with catalog.hold(id) as project:
            steps.count = 0
            steps.at = step
            await project.history.drop(5)
            await project.history.erase_dropped()

    async def continue_erasing(catalog: Catalog, snapshot_stores: SnapshotStores) -> int:
        for each in catalog.projects_being_erased():
            async with catalog.hold(each) as project:
                await project.history.erase_dropped()
        version, found = await rows(catalog, id)
        assert version == 6 and found["note", ("c",)] == {"text": "clean"}
        sweep_chunks(snapshot_stores, data)
        async with catalog.hold(id) as project:
            return project.history.first_version

    shutil.copytree(before, tmp_path / "prepared")
    id = run(tmp_path / "prepared", prepare)
    step = random.randrange(1 - stride, 1)
    killed = True
    while killed:
        step += stride
        data = shutil.copytree(tmp_path / "prepared", tmp_path / str(step))
        child = os.fork()
        if not child:
            try:
                steps = Steps()
                run(data, drop, FaultyFiles(steps))
            finally:
                os._exit(0)
        killed = os.WIFSIGNALED(os.waitpid(child, 0)[1])
        first = run(data, continue_erasing)
        assert first == (1 if files_with("zq7marker", data) else 5), f"after step {step}"
        assert Verifier(data, lambda *_: None).run(replay=True) == [], f"after step {step}"
        shutil.rmtree(data)
    assert first == 5 and step > 12, f"only {step} steps"


@pytest.mark.parametrize("stride", [13, pytest.param(1, marks=pytest.mark.long)])
def test_dropping_history_continues_after_the_disk_was_full(before: Path, tmp_path: Path, stride: int) -> None:  # H15
    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        id = catalog.projects.resolve("Rome").id
        async with catalog.hold(id) as project:
            await project.mutate(edit(update("note", "a", text="zq7marker")))
            await project.mutate(edit(update("note", "a", text="clean")))
            steps.count = 0
            steps.at = step
            with suppress(ShareliteError, OSError):
                await project.history.drop(5)
                await project.history.erase_dropped()
            steps.recover()
        async with catalog.hold(id) as project:
            assert (await project.mutate(edit(insert("note", "c")))).version == 6
            await project.history.drop(5)
            await project.history.erase_dropped()
        assert (await rows(catalog, id))[1]["note", ("a",)] == {"text": "clean"}
        sweep_chunks(snapshot_stores, data)

    step = random.randrange(1 - stride, 1)
    hit = True
    while hit:
        step += stride
        data = shutil.copytree(before, tmp_path / str(step))
        steps = Steps(fault="full")
        run(data, scenario, FaultyFiles(steps))
        hit = steps.hit
        assert files_with("zq7marker", data) == [], f"after step {step}"
        assert Verifier(data, lambda *_: None).run(replay=True) == [], f"after step {step}"
        shutil.rmtree(data)
    assert step > 12, f"only {step} steps"
