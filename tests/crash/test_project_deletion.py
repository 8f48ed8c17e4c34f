"""Deleting and creating a project, with a crash or a full disk between any two steps (SPEC L11)."""

from __future__ import annotations

import asyncio
import hashlib
import os
import random
import shutil
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.common.errors import AlreadyExists, ShareliteError
from sharelite.common.model import Edit, Mutation
from sharelite.replication.single_server import SingleServer
from sharelite.storage.files import Files
from sharelite.storage.snapshots.snapshot_store import SnapshotStores
from tests.support.catalog_queries import ready_projects
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.in_process_workers import resources_on
from tests.support.write_pipelines import SCENE, insert

pytestmark = pytest.mark.slow

Scenario = Callable[[Catalog, SnapshotStores], Awaitable[Any]]


class StepwiseRemoval(FaultyFiles):
    """Removes folders file by file; each removal is a step."""

    def remove_folder(self, path: Path) -> None:
        for found in sorted(path.rglob("*"), reverse=True):
            self.steps.advance(lambda: OSError("no file is removed any more"))
            found.rmdir() if found.is_dir() else found.unlink()
        super().remove_folder(path)


def run(folder: Path, scenario: Scenario, custom_files: Files | None = None) -> Any:
    async def main() -> Any:
        pool = ThreadPoolExecutor(4)
        files = custom_files or Files()
        server = SingleServer(resources_on(pool, files, folder))
        catalog = server.catalog
        await server.start()
        try:
            return await scenario(catalog, catalog.snapshot_stores)
        finally:
            await catalog.close()
            pool.shutdown()

    return asyncio.run(main())


async def create_project(catalog: Catalog, name: str) -> None:
    record = await catalog.create(ProjectSettings(name), SCENE, "ann")
    async with catalog.hold(record.id) as project:
        await project.mutate(Mutation("ann", Edit((insert("note", "a"),))))
        await project.snapshot()


async def assert_intact(catalog: Catalog, snapshot_stores: SnapshotStores, name: str) -> None:
    """Check that a project has its row and its snapshot, and accepts another row."""
    record = catalog.projects.by_name("default", name)
    assert record is not None and record.state == "ready"
    async with catalog.hold(record.id) as project:
        assert await project.read(lambda reader: reader.execute("SELECT count(*) FROM note").fetchone()) == (1,)
        snapshot = await project.snapshot()
        chunks = [snapshot_stores.chunks.read(snapshot.manifest.chunk(n)) for n in range(snapshot.manifest.count())]
        hashes = b"".join(hashlib.sha256(chunk).digest() for chunk in chunks)
        assert hashlib.sha256(hashes).hexdigest() == snapshot.hash
        await project.mutate(Mutation("ann", Edit((insert("note", "b"),))))


async def check_after_restart(catalog: Catalog, snapshot_stores: SnapshotStores) -> bool:
    """Whether Rome still exists. Checks that it is intact, or gone with its name free; Bern must be intact."""
    await assert_intact(catalog, snapshot_stores, "Bern")
    there = any(record.name == "Rome" for record in ready_projects(catalog))
    if there:
        await assert_intact(catalog, snapshot_stores, "Rome")
        return True
    await create_project(catalog, "Rome")
    assert len(ready_projects(catalog)) == 2
    return False


def folders(data: Path) -> int:
    return len(list((data / "projects").iterdir()))


@pytest.fixture(scope="module")
def before(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Two projects with the same rows, so that their snapshots share chunks."""
    data = tmp_path_factory.mktemp("before")

    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        for name in ("Rome", "Bern"):
            await create_project(catalog, name)

    run(data, scenario)
    return data


def deleting(steps: Steps, at: int) -> Scenario:
    """Counting starts once the catalog is open."""

    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        rome = catalog.projects.by_name("default", "Rome")
        assert rome is not None
        async with catalog.hold(rome.id):
            pass  # The project is open and idle.
        steps.count = 0
        steps.at = at
        await catalog.delete(rome.id, "ann")
        snapshot_stores.sweep()

    return scenario


@pytest.mark.parametrize("stride", [5, pytest.param(1, marks=pytest.mark.long)])
def test_a_deletion_killed_at_any_step_is_atomic(before: Path, tmp_path: Path, stride: int) -> None:  # L11
    found: list[bool] = []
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
                run(data, deleting(steps, step), StepwiseRemoval(steps))
            finally:
                os._exit(0)
        killed = os.WIFSIGNALED(os.waitpid(child, 0)[1])
        found.append(run(data, check_after_restart))
        assert folders(data) == 2, f"after step {step}"
        shutil.rmtree(data)
    assert found == sorted(found, reverse=True) and found[0] and not found[-1]
    assert step > 12, f"only {step} steps"


@pytest.mark.parametrize("stride", [5, pytest.param(1, marks=pytest.mark.long)])
@pytest.mark.parametrize("once", [True, False])
def test_a_deletion_on_a_full_disk_is_atomic(before: Path, tmp_path: Path, once: bool, stride: int) -> None:  # L11
    step = random.randrange(1 - stride, 1)
    hit = True
    while hit:
        step += stride
        data = tmp_path / f"{step}"
        steps = Steps(fault="full", once=once)
        shutil.copytree(before, data)

        async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
            try:
                await deleting(steps, step)(catalog, snapshot_stores)  # noqa: B023
            except (ShareliteError, OSError):
                pass
            steps.recover()  # noqa: B023
            await check_after_restart(catalog, snapshot_stores)

        run(data, scenario, StepwiseRemoval(steps))
        hit = steps.hit
        assert folders(data) == 2, f"after step {step}"
        shutil.rmtree(data)
    assert step > 12, f"only {step} steps"


def test_a_member_who_is_removed_on_a_full_disk_loses_access(before: Path, tmp_path: Path) -> None:  # P20
    """The disk fills up at each step in turn. After some, the removal is in the log but not in the rows."""
    outcomes = set()
    steps = Steps(fault="full")

    async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
        rome = catalog.projects.resolve("Rome")
        for step in range(1, 100):
            member = await catalog.grants.put_member(rome, "eve", "editor", None, "ann")
            steps.count = 0
            steps.at = step
            with suppress(ShareliteError):
                await catalog.grants.remove_member(member, "ann")
                assert catalog.grants.member(rome.id, member.id) is None
                outcomes.add(len(await catalog.grants.members(rome.id)))
            steps.recover()
            if outcomes == {0, 1}:
                return

    shutil.copytree(before, tmp_path / "data")
    run(tmp_path / "data", scenario, FaultyFiles(steps))
    assert outcomes == {0, 1}


@pytest.mark.parametrize("stride", [5, pytest.param(1, marks=pytest.mark.long)])
def test_a_creation_on_a_full_disk_does_not_block_the_name(before: Path, tmp_path: Path, stride: int) -> None:  # L11
    step = random.randrange(1 - stride, 1)
    hit = True
    while hit:
        step += stride
        data = tmp_path / f"{step}"
        steps = Steps(fault="full")
        shutil.copytree(before, data)

        async def scenario(catalog: Catalog, snapshot_stores: SnapshotStores) -> None:
            steps.count = 0  # noqa: B023
            steps.at = step  # noqa: B023
            try:
                await catalog.create(ProjectSettings("Oslo"), SCENE, "ann")
            except (ShareliteError, OSError):
                steps.recover()  # noqa: B023
                with suppress(AlreadyExists):  # the creation was complete
                    await create_project(catalog, "Oslo")
            assert catalog.projects.by_name("default", "Oslo") is not None

        run(data, scenario, FaultyFiles(steps))
        hit = steps.hit
        assert folders(data) == 3, f"after step {step}"
        shutil.rmtree(data)
    assert step > 8, f"only {step} steps"
