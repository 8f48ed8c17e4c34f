"""Projects open on use and close when idle, on real files (SPEC L15)."""

from __future__ import annotations

import asyncio
import gc
import json
import os
import random
import shutil
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.common.errors import DiskFull, MutationOutcomeUnknown, NotFound, ShareliteError, Unavailable
from sharelite.common.model import Edit, Mutation, MutationId, Outcome
from sharelite.config import Limits
from sharelite.replication.single_server import SingleServer
from sharelite.storage.files import Files
from tests.support.catalog_queries import ready_projects
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.in_process_workers import resources_on
from tests.support.recording_disk import Disk, Step, files_after_power_loss, write_files
from tests.support.write_pipelines import SCENE
from tests.support.write_pipelines import put as upsert

pytestmark = pytest.mark.slow

SHORT_IDLE = Limits(open_projects=3, idle_seconds=0.02)
LONG_IDLE = Limits(open_projects=3, idle_seconds=3600.0)


def run(folder: Path, scenario: Callable[[Catalog], Awaitable[Any]], limits: Limits, files: Files | None = None) -> Any:
    """Run a scenario on a node. Afterwards none of its files may be open."""

    async def main() -> Any:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        with ThreadPoolExecutor(4) as pool:
            custom_files = files or Files()
            server = SingleServer(resources_on(pool, custom_files, folder, limits))
            catalog = server.catalog
            await server.start()
            try:
                return await asyncio.wait_for(scenario(catalog), 60)
            finally:
                await catalog.close()
                assert [task for task in asyncio.all_tasks() if task is not asyncio.current_task()] == []

    result = asyncio.run(main())
    assert open_files(folder) == []
    return result


def open_files(folder: Path) -> list[str]:
    """The files of this folder that the process has open, including database connections."""
    gc.collect()
    under = [one.filename for one in apsw.connections()]
    return sorted(name for name in (*under, *map(_target, os.listdir("/dev/fd"))) if name.startswith(str(folder)))


def _target(descriptor: str) -> str:
    try:
        return os.readlink(f"/dev/fd/{descriptor}")
    except OSError:
        return ""  # The descriptor of the listing itself, or a system without names for descriptors.


def write(key: str, counter: int | None = None) -> Mutation:
    name = None if counter is None else MutationId("c" * 32, counter)
    return Mutation("ann", Edit((upsert("note", key, text=key),)), name, body_hash=key.encode())


async def create_projects(catalog: Catalog, number: int) -> list[str]:
    return [(await catalog.create(ProjectSettings(f"p{n}"), SCENE, "ann")).id for n in range(number)]


async def until(condition: Callable[[], bool]) -> None:
    while not condition():
        await asyncio.sleep(0.005)


async def wait_until_closed(catalog: Catalog) -> None:
    await until(lambda: not any(catalog.counts().values()))


def test_idle_projects_close_and_reopen_with_all_data(tmp_path: Path) -> None:  # L15
    async def scenario(catalog: Catalog) -> None:
        projects = await create_projects(catalog, 3)
        await wait_until_closed(catalog)
        empty = open_files(tmp_path)
        for round in range(3):
            for project in projects:
                async with catalog.hold(project) as opened:
                    assert (await opened.mutate(write(f"n{round}"))).version == round + 2
            await wait_until_closed(catalog)
            assert open_files(tmp_path) == empty

    run(tmp_path, scenario, SHORT_IDLE)


def test_requests_for_more_projects_than_can_be_open_all_succeed(tmp_path: Path) -> None:  # L15
    async def one(catalog: Catalog, project: str, client: str, done: list[Outcome]) -> None:
        for n in range(6):
            mutation = Mutation("ann", Edit((upsert("note", client, text=str(n)),)))
            while True:
                try:
                    async with catalog.hold(project) as opened:
                        assert sum(catalog.counts()[state] for state in ("opening", "open")) <= 3
                        done.append(await opened.mutate(mutation))
                        break
                except Unavailable:
                    await asyncio.sleep(0.001)

    async def scenario(catalog: Catalog) -> None:
        projects = await create_projects(catalog, 8)
        done: dict[str, list[Outcome]] = {project: [] for project in projects}
        await asyncio.gather(*(one(catalog, project, who, done[project]) for project in projects for who in "ab"))
        for outcomes in done.values():
            assert sorted(outcome.version for outcome in outcomes) == list(range(2, 14))

    run(tmp_path, scenario, LONG_IDLE)


def test_a_request_cancelled_while_a_project_opens_releases_it(tmp_path: Path) -> None:  # L15
    async def use(catalog: Catalog, project: str) -> None:
        async with catalog.hold(project):
            await asyncio.Event().wait()

    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        for iterations in range(30):
            user = asyncio.create_task(use(catalog, project))
            for _ in range(iterations):
                await asyncio.sleep(0.0005)
            user.cancel()
            await asyncio.wait([user])
        await wait_until_closed(catalog)

    run(tmp_path, scenario, SHORT_IDLE)


def test_an_abandoned_read_ends_before_the_files_close(tmp_path: Path) -> None:  # L15
    def slow(connection: apsw.Connection) -> Any:
        return connection.execute(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n LIMIT 300000) SELECT sum(i) FROM n"
        ).fetchall()

    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        async with catalog.hold(project) as opened:
            reading = asyncio.create_task(opened.read(slow))
            await asyncio.sleep(0)
            reading.cancel()
            await asyncio.wait([reading])
            assert opened.is_busy
        await wait_until_closed(catalog)

    run(tmp_path, scenario, SHORT_IDLE)


def test_a_failed_open_leaks_no_file_and_can_be_repaired(tmp_path: Path) -> None:  # L15
    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        log = tmp_path / "projects" / project / "log.db"
        whole = log.read_bytes()
        empty = open_files(tmp_path)
        for broken in (b"", b"x" * 8192, whole[:4096]):
            log.write_bytes(broken)
            log.with_name("data.db").unlink()  # with its rows, the project would open
            with pytest.raises((ShareliteError, apsw.Error)):
                async with catalog.hold(project):
                    pass
            assert open_files(tmp_path) == empty and catalog.counts()["failed"] == 1
            log.write_bytes(whole)
            while catalog.counts()["failed"]:
                try:
                    async with catalog.hold(project) as opened:
                        assert opened.version == 1
                except (ShareliteError, apsw.Error):
                    await asyncio.sleep(0.05)
            await wait_until_closed(catalog)

    run(tmp_path, scenario, SHORT_IDLE)


def test_a_project_is_unavailable_while_the_disk_is_full(tmp_path: Path) -> None:  # L3, L9
    steps = Steps(fault="full")

    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        await wait_until_closed(catalog)
        steps.fail()
        with pytest.raises(DiskFull):
            async with catalog.hold(project):
                pass
        assert isinstance(catalog.failed_projects()[project], DiskFull)
        steps.recover()
        while catalog.failed_projects():
            await asyncio.sleep(0.01)

    run(tmp_path, scenario, SHORT_IDLE, FaultyFiles(steps))


def test_a_first_start_on_a_full_disk_reports_it(tmp_path: Path) -> None:  # L3, W16
    async def scenario(catalog: Catalog) -> None: ...

    for at in count(1):
        steps = Steps(at, "full")
        try:
            run(tmp_path / str(at), scenario, LONG_IDLE, FaultyFiles(steps))
        except DiskFull:
            continue
        break
    assert at > 20


def test_a_deletion_waits_for_current_users(tmp_path: Path) -> None:  # L15
    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        async with catalog.hold(project) as opened:
            deleting = asyncio.create_task(catalog.delete(project, "ann"))
            while ready_projects(catalog):
                await asyncio.sleep(0)
            assert (await opened.mutate(write("n"))).kind == "committed" and not deleting.done()
            with pytest.raises(NotFound):
                async with catalog.hold(project):
                    pass
        await deleting
        assert not (tmp_path / "projects" / project).exists()

    run(tmp_path, scenario, LONG_IDLE)


def test_a_deletion_waits_only_for_a_limited_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # L15
    monkeypatch.setattr("sharelite.catalog.project_lifecycle.GRACE_SECONDS", 0.05)

    async def scenario(catalog: Catalog) -> None:
        (project,) = await create_projects(catalog, 1)
        async with catalog.hold(project) as opened:
            await catalog.delete(project, "ann")
            with pytest.raises(Unavailable):
                await opened.mutate(write("n"))
            with pytest.raises(Unavailable):
                await opened.snapshot()

    run(tmp_path, scenario, LONG_IDLE)


class _RecordingFiles(Files):
    """Records which files of projects are opened."""

    def __init__(self) -> None:
        super().__init__()
        self.opened: list[str] = []

    def _open(self, path: Path, *, read_only: bool) -> apsw.Connection:
        if path.parent.parent.name == "projects":
            self.opened.append(path.parent.name)
        return super()._open(path, read_only=read_only)


def test_startup_and_listing_open_no_project(tmp_path: Path) -> None:  # L15
    async def first(catalog: Catalog) -> list[str]:
        projects = await create_projects(catalog, 5)
        for project in projects[:3]:
            async with catalog.hold(project) as opened:
                await opened.mutate(write("n"))
        return projects

    async def second(catalog: Catalog) -> list[int]:
        summaries = [await catalog.summary(record.id) for record in ready_projects(catalog)]
        assert all(summary.size > 4096 for summary in summaries)
        return [summary.version for summary in summaries]

    run(tmp_path, first, LONG_IDLE)
    files = _RecordingFiles()
    assert run(tmp_path, second, LONG_IDLE, files) == [2, 2, 2, 1, 1]
    assert files.opened == []


def test_projects_that_were_open_at_a_crash_are_checked_again(tmp_path: Path) -> None:  # L15
    async def dies(catalog: Catalog) -> str:
        written, silent = await create_projects(catalog, 2)
        async with catalog.hold(written) as opened:
            await opened.mutate(write("a"))
        async with catalog.hold(written) as opened:
            await opened.mutate(write("b"))
            shutil.copytree(tmp_path / "first", tmp_path / "second")
        return written

    async def versions(catalog: Catalog) -> list[int]:
        return [(await catalog.summary(record.id)).version for record in ready_projects(catalog)]

    project = run(tmp_path / "first", dies, LONG_IDLE)
    files = _RecordingFiles()
    assert run(tmp_path / "second", versions, LONG_IDLE, files) == [3, 1]
    assert set(files.opened) == {project}


def test_the_time_of_the_last_change_survives_a_restart(tmp_path: Path) -> None:  # L15
    async def first(catalog: Catalog) -> list[int]:
        projects = await create_projects(catalog, 3)
        found = []
        for project, length in zip(projects, (0, 10, 2_000_000), strict=True):  # The last one takes several records.
            async with catalog.hold(project) as opened:
                if length:
                    change = upsert("note", "n", text="x" * length)
                    await opened.mutate(Mutation("ann", Edit((change,))))
                await opened.snapshot()
                (commit,) = await opened.commits(opened.version - 1)
                assert (await catalog.summary(project)).updated == json.loads(commit.json)["at"]
                found.append(opened.summary.updated)
        return found

    async def second(catalog: Catalog) -> list[int]:
        return [(await catalog.summary(record.id)).updated for record in ready_projects(catalog)]

    result = run(tmp_path, first, LONG_IDLE)
    files = _RecordingFiles()
    assert run(tmp_path, second, LONG_IDLE, files) == result and files.opened == []
    (tmp_path / "summaries.db").unlink()
    assert run(tmp_path, second, LONG_IDLE, files) == result and len(set(files.opened)) == 3


@pytest.mark.parametrize("content", [b"", b"no database at all" * 500])
def test_lost_summaries_of_closed_projects_are_rebuilt(tmp_path: Path, content: bytes) -> None:  # L15
    async def first(catalog: Catalog) -> None:
        await create_projects(catalog, 2)

    async def second(catalog: Catalog) -> None:
        assert [(await catalog.summary(record.id)).version for record in ready_projects(catalog)] == [1, 1]

    run(tmp_path, first, LONG_IDLE)
    (tmp_path / "summaries.db").write_bytes(content)
    run(tmp_path, second, LONG_IDLE)


class _FailingSyncDisk(Disk):
    """A disk on which the next syncs of a log fail: the data is never written, although the system still shows it.

    Set `fails` to 2 for the commit and the checkpoint before the file is closed."""

    fails = 0

    def syncing(self, path: str) -> None:
        if self.fails and path.endswith("log.db-wal"):
            self.fails -= 1
            synced = max(n for n, step in enumerate(self.steps) if step == Step("sync", path))
            self.steps[:] = [step for n, step in enumerate(self.steps) if n <= synced or step.path != path]
            raise apsw.IOError("sync failed")


class _FailingSyncFiles(Files):
    """`Files` on that disk, which also records what is written outside of SQLite."""

    def __init__(self, disk: Disk) -> None:
        super().__init__(disk.name)
        self._disk = disk

    def rewrite(self, path: Path) -> None:
        super().rewrite(path)
        if path.exists():
            self._disk.note(Step("write", str(path), 0, path.read_bytes()))
            self._disk.note(Step("sync", str(path)))


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_failed_sync_neither_loses_nor_repeats_a_mutation(tmp_path: Path) -> None:  # L4
    disk = _FailingSyncDisk("forgetful")

    async def scenario(catalog: Catalog) -> str:
        (project,) = await create_projects(catalog, 1)
        stopped: list[tuple[str, str]] = []
        catalog.on_stop.append(lambda who, problem: stopped.append((who, problem.code)))
        async with catalog.hold(project) as opened:
            await opened.mutate(write("a", 1))
            disk.fails = 2
            with pytest.raises(MutationOutcomeUnknown):
                await opened.mutate(write("b", 2))
            assert opened.failure is not None and list(catalog.failed_projects()) == [project]
        async with catalog.hold(project) as opened:
            assert stopped == [(project, "unavailable")] and catalog.failed_projects() == {}
            first = await opened.mutate(write("b", 2))
            assert (first, await opened.mutate(write("b", 2))) == (Outcome("committed", 3), first)
            acknowledged.extend(disk.steps)
            assert await opened.read(texts) == ["a", "b"]
        return project

    acknowledged: list[Step] = []
    project = run(tmp_path / "node", scenario, LONG_IDLE, _FailingSyncFiles(disk))
    for seed in range(8):
        there = tmp_path / str(seed)
        shutil.copytree(tmp_path / "node", there, ignore=shutil.ignore_patterns("projects"))
        write_files(files_after_power_loss(acknowledged, random.Random(seed)), tmp_path / "node", there)

        async def after(catalog: Catalog) -> None:
            async with catalog.hold(project) as opened:
                assert (opened.version, await opened.read(texts)) == (3, ["a", "b"])

        run(there, after, LONG_IDLE)


def texts(connection: apsw.Connection) -> list[Any]:
    return [text for (text,) in connection.execute("SELECT text FROM note ORDER BY id")]


def test_a_stopped_catalog_reopens_for_the_next_change(tmp_path: Path) -> None:
    disk = _FailingSyncDisk("forgetful-catalog")

    async def scenario(catalog: Catalog) -> None:
        await create_projects(catalog, 1)
        disk.fails = 2
        with pytest.raises(MutationOutcomeUnknown):
            await catalog.create(ProjectSettings("half"), SCENE, "ann")
        assert len(catalog.failed_projects()) == 1
        await catalog.create(ProjectSettings("whole"), SCENE, "ann")
        assert catalog.failed_projects() == {} and [record.name for record in ready_projects(catalog)] == [
            "p0",
            "whole",
        ]
        await catalog.create(ProjectSettings("half"), SCENE, "ann")

    run(tmp_path, scenario, LONG_IDLE, _FailingSyncFiles(disk))
