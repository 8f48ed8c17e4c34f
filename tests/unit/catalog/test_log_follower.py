"""Background jobs that follow the logs of projects."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from sharelite.catalog import log_follower
from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.catalog.log_follower import LogFollower, Schedule
from sharelite.common.errors import Unavailable
from sharelite.common.model import Edit, Mutation
from tests.support.write_pipelines import SCENE, put
from tests.unit.catalog.test_catalog import run


class Recorder(LogFollower):
    """Records one version in each run, after failing `failures` times for a project."""

    def __init__(self, catalog: Catalog, cursors: dict[str, int], schedule: Schedule | None = None) -> None:
        super().__init__("recording", catalog, schedule or Schedule(max_backoff_seconds=0.001, concurrency=1))
        self.catalog = catalog
        self.cursors = cursors
        self.seen: list[tuple[str, int]] = []
        self.failures: dict[str, int] = {}

    def wants(self, project: str) -> bool:
        record = self.catalog.projects.get_any(project)
        return record is not None and record.state == "ready"

    async def run(self, project: str) -> float | None:
        cursor = self.cursors.get(project, 0)
        if cursor == (await self.catalog.summary(project)).version:
            return None
        async with self.catalog.hold(project) as opened:
            (next_commit,) = await opened.commits(cursor, 1)
        if self.failures.get(project):
            self.failures[project] -= 1
            raise Unavailable("the receiver is down")
        self.seen.append((project, next_commit.version))
        self.cursors[project] = next_commit.version
        return 0.0 if next_commit.version < opened.version else None


@asynccontextmanager
async def running(job: LogFollower) -> AsyncIterator[None]:
    job.start()
    try:
        yield
    finally:
        await job.close()


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.002)


async def create(catalog: Catalog, name: str, commits: int = 0) -> str:
    project = (await catalog.create(ProjectSettings(name), SCENE, "ann")).id
    for _ in range(commits):
        await commit(catalog, project)
    return project


async def commit(catalog: Catalog, project: str) -> None:
    async with catalog.hold(project) as opened:
        await opened.mutate(Mutation("ann", Edit((put("note", f"n{opened.version}"),))))


def test_a_job_gets_every_commit_in_order_despite_failures(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        job = Recorder(catalog, {})
        async with running(job):
            project = await create(catalog, "a")
            job.failures[project] = 3
            for _ in range(3):
                await commit(catalog, project)
            await until(lambda: (project, 4) in job.seen)
        assert job.seen == [(project, version) for version in (1, 2, 3, 4)] and job.failures[project] == 0

    run(tmp_path, scenario)


def test_a_job_resumes_after_a_restart_and_opens_only_projects_that_are_behind(tmp_path: Path) -> None:
    cursors: dict[str, int] = {}

    async def before(catalog: Catalog) -> str:
        changed = await create(catalog, "changed")
        await create(catalog, "unchanged")
        async with running(job := Recorder(catalog, cursors)):
            await job.drain()
        await commit(catalog, changed)
        return changed

    async def after(catalog: Catalog) -> None:
        async with running(job := Recorder(catalog, cursors)):
            await job.drain()
        assert job.seen == [(changed, 2)]
        assert [project.id for project in catalog.open_projects()] == [changed]

    changed = run(tmp_path, before)
    run(tmp_path, after)


def test_a_job_runs_only_on_the_leader_and_catches_up_when_elected(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        async with running(job := Recorder(catalog, {})):
            (set_role,) = catalog.on_role
            set_role(False)
            project = await create(catalog, "a", commits=1)
            await job.drain()
            assert not job.seen
            set_role(True)
            await until(lambda: job.seen == [(project, 1), (project, 2)])

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_job_resumes_page_by_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_follower, "RESUME_PROJECTS", 2)

    async def scenario(catalog: Catalog) -> None:
        projects = [await create(catalog, name) for name in "abcde"]
        job = Recorder(catalog, {})
        async with running(job):
            assert sum(map(job.has_work, projects)) == 2
            await until(lambda: job.pending_count == 0)
        assert job.cursors.keys() == set(projects)

    run(tmp_path, scenario)


def test_projects_take_turns(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        busy = await create(catalog, "busy", commits=2)
        quiet = await create(catalog, "quiet")
        async with running(job := Recorder(catalog, {})):
            await job.drain()
        assert set(job.seen[:2]) == {(busy, 1), (quiet, 1)} and job.seen[2:] == [(busy, 2), (busy, 3)]

    run(tmp_path, scenario)


def test_a_failing_project_waits_and_does_not_hold_up_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_follower, "FIRST_BACKOFF_SECONDS", 300.0)

    async def scenario(catalog: Catalog) -> None:
        failing = await create(catalog, "failing")
        other = await create(catalog, "other")
        job = Recorder(catalog, {}, Schedule(concurrency=1))
        job.failures[failing] = 1
        async with running(job):
            await job.drain()
            await commit(catalog, failing)
            await job.drain()
            assert job.seen == [(other, 1)] and job.pending_count == 1

    run(tmp_path, scenario)


def test_changes_wait_for_a_pause_unless_the_job_is_drained(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        async with running(job := Recorder(catalog, {}, Schedule(quiet_seconds=300, max_lag_seconds=300))):
            project = await create(catalog, "a", commits=1)
            assert not job.seen and job.lag_seconds > 0
            await job.drain()
            assert job.seen == [(project, 1), (project, 2)] and (job.lag_seconds, job.pending_count) == (0, 0)

    run(tmp_path, scenario)


def test_the_backoff_doubles_up_to_its_limit() -> None:
    assert [Schedule(max_backoff_seconds=5).backoff(failures) for failures in (1, 2, 3, 4, 10_000)] == [1, 2, 4, 5, 5]
