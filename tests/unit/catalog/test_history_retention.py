"""History is dropped when its retention period has passed (SPEC H19, H20)."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from sharelite.catalog import history_retention
from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings, now
from sharelite.catalog.history_retention import DAY_MS, HistoryRetention
from sharelite.common.errors import Unavailable
from sharelite.common.model import Edit, Mutation
from sharelite.common.names import CATALOG_ID
from sharelite.pipeline import batch_executor
from sharelite.storage.snapshots.snapshot_store import SnapshotStores
from tests.crash.test_project_deletion import run
from tests.support.markers import files_with
from tests.support.write_pipelines import SCENE, put

SetAge = Callable[[float], None]


@pytest.fixture
def days_ago(monkeypatch: pytest.MonkeyPatch) -> SetAge:
    """Sets the time of the next commits."""
    return lambda days: monkeypatch.setattr(batch_executor, "now", lambda: int(now() - days * DAY_MS))


async def idle_project(catalog: Catalog, workspace: str, days_ago: SetAge) -> str:
    """A closed project whose versions 2 to 5 are 30, 20, 9 and 0 days old."""
    id = (await catalog.create(ProjectSettings(workspace=workspace), SCENE, "ann")).id
    async with catalog.hold(id) as project:
        for days in (30, 20, 9, 0):
            days_ago(days)
            await project.mutate(Mutation("ann", Edit((put("note", "a", text=str(days)),))))
    await catalog.retire(id, Unavailable("it is idle"))
    return id


async def run_due(job: HistoryRetention, project: str) -> None:
    async with asyncio.timeout(60):
        while not job.pending_count or not job.has_work(project):
            await asyncio.sleep(0)
    await job.drain()


async def first_version(catalog: Catalog, id: str) -> int:
    async with catalog.hold(id) as project:
        return project.history.first_version


def test_idle_projects_lose_the_history_before_their_retention_period(tmp_path: Path, days_ago: SetAge) -> None:  # H19
    async def scenario(catalog: Catalog, _: SnapshotStores) -> None:
        limited, generous, unlimited = [await idle_project(catalog, name, days_ago) for name in ("a", "b", "c")]
        await catalog.workspaces.update("a", "ann", retention_days=10)
        job = HistoryRetention(catalog, 30)
        job.start()
        await run_due(job, limited)
        await catalog.workspaces.update("b", "ann", retention_days=40)
        await run_due(job, generous)
        assert catalog.opened(generous) is None and not job.has_work(unlimited)
        assert [await first_version(catalog, id) for id in (limited, generous, unlimited)] == [3, 1, 1]
        await catalog.workspaces.update("b", "ann", retention_days=5)
        await run_due(job, generous)
        assert await first_version(catalog, generous) == 4
        await job.close()

    run(tmp_path, scenario)


def test_a_project_waits_until_its_oldest_commit_expires(tmp_path: Path, days_ago: SetAge) -> None:  # H19
    async def scenario(catalog: Catalog, _: SnapshotStores) -> float | None:
        id = await idle_project(catalog, "a", days_ago)
        await catalog.workspaces.update("a", "ann", retention_days=40)
        return await HistoryRetention(catalog, 30).run(id)

    assert run(tmp_path, scenario) == pytest.approx(11 * 86_400, abs=600)


def test_a_clock_that_jumps_forward_drops_nothing_for_a_day(
    tmp_path: Path, days_ago: SetAge, monkeypatch: pytest.MonkeyPatch
) -> None:  # H23
    async def scenario(catalog: Catalog, _: SnapshotStores) -> None:
        id = await idle_project(catalog, "a", days_ago)
        await catalog.workspaces.update("a", "ann", retention_days=40)
        job = HistoryRetention(catalog, 30)
        monkeypatch.setattr(history_retention, "now", lambda: now() + 1000 * DAY_MS)
        assert await job.run(id) == pytest.approx(86_400, abs=600)
        assert await first_version(catalog, id) == 1

        monkeypatch.setattr(history_retention, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + 86_400))
        await job.run(id)
        assert await first_version(catalog, id) == 5

    run(tmp_path, scenario)


@pytest.mark.slow
def test_the_catalog_forgets_deleted_projects(tmp_path: Path, days_ago: SetAge) -> None:  # H20
    async def scenario(catalog: Catalog, _: SnapshotStores) -> None:
        assert catalog.own is not None
        for days, name in ((30.1, "zq7marker"), (28, "zq7recent")):
            days_ago(days)
            await catalog.delete((await catalog.create(ProjectSettings(name, title=name), SCENE, name)).id, "ann")
        await catalog.create(ProjectSettings("kept"), SCENE, "ann")
        await HistoryRetention(catalog, 30).run(CATALOG_ID)
        await catalog.own.history.erase_dropped()
        assert files_with("zq7marker", tmp_path) == [] and files_with("zq7recent", tmp_path)
        await catalog.create(ProjectSettings("later"), SCENE, "ann")

    async def names(catalog: Catalog, _: SnapshotStores) -> set[str | None]:
        return {record.name for record in catalog.projects.scan()}

    run(tmp_path, scenario)
    for path in (tmp_path / "catalog").glob("data.db*"):
        path.unlink()
    assert run(tmp_path, names) == {"kept", "later"}
