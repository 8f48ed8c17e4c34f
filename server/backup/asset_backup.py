"""Schedules the backup of assets (SPEC J28). Event loop's thread.

It is a job of its own, so that commits never cause it work, and a large asset never holds back a log.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from weakref import WeakValueDictionary

from ..assets.asset_service import AssetService
from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord
from ..catalog.log_follower import LogFollower, Schedule
from ..common.errors import ShareliteError
from ..common.slots import slot_of_id
from ..config import BackupPolicy
from ..storage.object_store import ObjectStoreError
from .backed_up_assets import AssetReport
from .backup_scheduler import MIN_PAUSE_SECONDS, SHUTDOWN_SECONDS, BackupScheduler
from .backup_worker import BackupWorker

logger = logging.getLogger(__name__)

#: Projects whose assets are copied at the same time, and how long one copies before it is another's turn.
CONCURRENCY = 2
TURN_SECONDS = 10.0
#: An upload can end without telling the leader. Unfinished ones are checked again after a tenth of their age, but after
#: this long at most. So are damaged assets.
MAX_CHECK_SECONDS = 3600.0
#: Forgetting an unfinished upload only leaves it to that check.
REMEMBERED_HOMES = 10_000


class AssetBackup(LogFollower):
    """Its cursor is each project's pins in the backup. Close it before `scheduler`, which owns the worker."""

    def __init__(
        self,
        catalog: Catalog,
        assets: AssetService,
        scheduler: BackupScheduler,
        worker: BackupWorker,
        policy: BackupPolicy,
    ) -> None:
        schedule = Schedule(policy.quiet_seconds, policy.max_lag_seconds, concurrency=CONCURRENCY)
        super().__init__("the backup of assets", catalog, schedule, assets.on_change)
        self._assets = assets
        self._scheduler = scheduler
        self._worker = worker
        self._locks = WeakValueDictionary[str, asyncio.Lock]()
        #: Projects that need another turn, and since when.
        self._continuing: dict[str, float] = {}
        #: The projects that wait for an upload, by its home. It may end in another project that shares it.
        self._sharing: dict[str, set[str]] = {}
        #: Why no assets can be copied now, and why those of individual projects cannot.
        self.problem: str | None = None
        self.problems: dict[str, str] = {}
        catalog.slots.on_loss.append(self._forget_slots)

    def wants(self, project: str) -> bool:
        return self._assets.has_store and not self._assets.is_backup

    def resume(self) -> Iterable[str]:
        return super().resume() if self.wants("") else ()

    def affects_all(self, problem: BaseException) -> bool:
        return isinstance(problem, ObjectStoreError)

    async def run(self, project: str) -> float | None:
        record = self._catalog.projects.get_any(project)
        if record is None or record.state == "deleting":  # its pins expire with its index
            self._continuing.pop(project, None)
            self.problems.pop(project, None)
            if self.pending_count <= 1:  # no other run is left to find out
                self.problem = None
            return None
        self._continuing.setdefault(project, time.monotonic())
        if record.state != "ready":
            return MIN_PAUSE_SECONDS
        await self._scheduler.claim()
        report = await self._copy(record)
        self._catalog.slots.require_project(project)  # or its problems would be reported here forever
        for home in report.copied:
            for other in self._sharing.pop(home, set()) - {project}:
                self.wake(other)
        for home in report.unfinished:
            if len(self._sharing) >= REMEMBERED_HOMES:
                self._sharing.clear()
            self._sharing.setdefault(home, set()).add(project)
        if report.damage is not None:
            if project not in self.problems:
                logger.error("an asset of project %s cannot be backed up: %s", project, report.damage)
            self.problems[project] = report.damage
        if report.has_more:
            return 0.0
        self._continuing.pop(project, None)
        if report.damage is None:
            self.problems.pop(project, None)
        if report.unfinished_since is None:
            return None if report.damage is None else MAX_CHECK_SECONDS
        age = time.time() - report.unfinished_since
        return max(MIN_PAUSE_SECONDS, self._schedule.max_lag_seconds, min(age / 10, MAX_CHECK_SECONDS))

    async def copy_now(self, project: str) -> None:
        """Copy all complete assets of a project. Raises ShareliteError."""
        while self.wants(project):
            report = await self._copy(self._catalog.projects.get(project))
            if report.damage is not None:
                raise ShareliteError(report.damage)
            if not report.has_more:
                return

    def _forget_slots(self, slots: Collection[str]) -> None:
        for projects in (self._continuing, self.problems):
            for project in [each for each in projects if slot_of_id(each) in slots]:
                del projects[project]

    async def _copy(self, record: ProjectRecord) -> AssetReport:
        address = self._assets.store.objects.address
        try:
            async with self._locks.setdefault(record.workspace, asyncio.Lock()):  # forks copy their shared bytes once
                report: AssetReport = await self._worker.call(
                    "back_up_assets", address, record.workspace, record.id, TURN_SECONDS
                )
        except ObjectStoreError as problem:
            self.problem = f"assets cannot be copied to the backup: {problem}"
            raise
        except ShareliteError as problem:
            self.problems[record.id] = f"its assets cannot be copied to the backup: {problem}"
            raise
        self.problem = None
        return report

    async def maintain(self) -> None:
        try:
            await asyncio.Future()
        finally:  # the next leader reports its own state
            self._continuing.clear()
            self.problems.clear()
            self.problem = None

    async def close(self) -> None:
        """Try pending copies once more, within SHUTDOWN_SECONDS."""
        if self.problem is None and self._scheduler.problem is None:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.drain(), SHUTDOWN_SECONDS)
        await super().close()

    @property
    def pending_projects(self) -> set[str]:
        return super().pending_projects | self._continuing.keys()

    @property
    def lag_seconds(self) -> float:
        now = time.monotonic()
        return max(super().lag_seconds, now - min(self._continuing.values(), default=now))

    @property
    def failing(self) -> bool:
        return self.problem is not None or bool(self.problems)
