"""Schedule backups and track what the backup contains (SPEC A2). Runs as a task on the event loop.

`backup_worker.py` does the work. After a start, or when this cluster node becomes the leader, the state of the backup
is unknown, so every project is checked once; closed projects are not opened for this. The catalog is uploaded first: if
the backup contains a different catalog, it belongs to another server, and nothing is written.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord
from ..catalog.project_folders import CATALOG_ID
from ..config import BackupPolicy
from ..errors import Damaged, ShareliteError
from ..storage.snapshots.manifest import Snapshot
from .backup_worker import BackupWorker
from .uploader import UploadReport, UploadTask

logger = logging.getLogger(__name__)

TICK_SECONDS = 0.5
#: Seconds between checks for new, renamed and deleted projects.
LIST_SECONDS = 2.0
#: Parallel uploads.
CONCURRENCY = 4
FIRST_PAUSE = 1.0
MAX_PAUSE = 300.0
#: Seconds between garbage collection attempts, and from the start to the first one.
SWEEP_SECONDS = 3600.0
FIRST_SWEEP_SECONDS = 600.0
SWEEPING = "sweeping"
#: Seconds between checks for unused projects.
IDLE_SECONDS = 3600.0
DAY_SECONDS = 86_400.0
EVICTING = "evicting"
#: Time limit for the final uploads when the server stops.
SHUTDOWN_SECONDS = 5.0
#: A manifest needs 67 bytes per chunk and is always uploaded whole, so large projects upload snapshots less often.
SECONDS_PER_CHUNK = 0.06


class PendingBackup(Struct):
    """A project with changes that may not be in the backup. Times are in seconds of the event loop's clock. `seq` is
    the last log entry seen, or -1 if the project has not been checked."""

    seq: int
    since: float
    changed_at: float
    failures: int = 0
    not_before: float = 0.0


def is_due(state: PendingBackup, policy: BackupPolicy, now: float) -> bool:
    """Whether the project should be uploaded now."""
    return now >= state.not_before and (
        now - state.changed_at >= policy.quiet_seconds or now - state.since >= policy.max_lag_seconds
    )


class BackupScheduler:
    """Runs while the server does. `data` is the data directory. `is_shared`: see UploadTask."""

    def __init__(
        self, catalog: Catalog, worker: BackupWorker, data: Path, policy: BackupPolicy, is_shared: bool
    ) -> None:
        self._catalog = catalog
        self._is_shared = is_shared
        self._worker = worker
        self._data = data
        self._policy = policy
        self.address = worker.address
        self._pending: dict[str, PendingBackup] = {}
        self._reports: dict[str, UploadReport] = {}
        #: Earliest time of the next snapshot upload, by project.
        self._next_snapshot: dict[str, float] = {}
        self._uploads: dict[str, asyncio.Task[Any]] = {}
        self._records: dict[str, ProjectRecord] = {}
        self._listed_at = 0.0
        self._leading = False
        #: Whether the backup may lack deletions from before this node became the leader.
        self._may_lack_deletions = True
        self._task: asyncio.Task[None] | None = None
        self._next_sweep = self._next_idle = self._paused_until = 0.0
        self._failures = 0
        #: Why no backup is possible now, and why individual projects cannot be backed up.
        self.problem: str | None = None
        self.problems: dict[str, str] = {}

    def start(self) -> None:
        self._next_sweep = asyncio.get_running_loop().time() + FIRST_SWEEP_SECONDS
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        """Try pending uploads once more, within SHUTDOWN_SECONDS."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        if self.problem is None and self._leading:
            now = asyncio.get_running_loop().time()
            with suppress(TimeoutError):
                async with asyncio.timeout(SHUTDOWN_SECONDS):
                    self._scan_catalog(now)
                    self._find_changes(now)
                    await self._flush()
        for task in self._uploads.values():
            task.cancel()
        await asyncio.gather(*self._uploads.values(), return_exceptions=True)
        await self._worker.close()

    @property
    def lag_seconds(self) -> float:
        """Age in seconds of the oldest change that is not in the backup."""
        now = asyncio.get_running_loop().time()
        return max((now - state.since for state in self._pending.values() if state.seq >= 0), default=0.0)

    @property
    def pid(self) -> int | None:
        """Process ID of the backup process, if it is running."""
        return self._worker.pid

    @property
    def failing(self) -> bool:
        """Whether any backup currently fails."""
        return self.problem is not None or bool(self.problems)

    @property
    def pending_count(self) -> int:
        return len(self._pending)

    def uploaded(self, project: str) -> UploadReport | None:
        """What the backup contains of a project, as far as this server knows."""
        return self._reports.get(project)

    def invalidate(self, project: str) -> None:
        """Discard what is known of a project, because its log was replaced."""
        self._reports.pop(project, None)
        self._next_snapshot.pop(project, None)
        self._records.pop(project, None)

    @property
    def _owns_backup(self) -> bool:
        """Whether the backup is known to belong to this server, which is certain once it has accepted the catalog."""
        return CATALOG_ID in self._reports

    async def upload_now(self, project: str) -> None:
        """Upload everything that a project has now. Raises ShareliteError."""
        if project != CATALOG_ID and not self._owns_backup:
            await self.upload_now(CATALOG_ID)
        while (uploading := self._uploads.get(project)) is not None:
            await asyncio.wait([uploading])
        now = asyncio.get_running_loop().time()
        task = self._uploads[project] = asyncio.create_task(self._upload_files(project, now))
        try:
            self._reports[project] = await task
        finally:
            del self._uploads[project]

    async def _run(self) -> None:
        while True:
            try:
                await self._tick()
            except Exception:
                logger.exception("backing up failed, retrying")
            await asyncio.sleep(TICK_SECONDS)

    async def _tick(self) -> None:
        now = asyncio.get_running_loop().time()
        if not self._catalog.is_leader:
            self._leading = False
            self._pending.clear()
            for task in self._uploads.values():  # the new leader continues them
                task.cancel()
            return
        if not self._leading:  # the previous leader may have uploaded more
            self._leading = self._may_lack_deletions = True
            self._reports.clear()
            self._records.clear()
            self._listed_at = 0.0
        if now - self._listed_at >= LIST_SECONDS:
            self._listed_at = now
            self._scan_catalog(now)
        self._find_changes(now)
        if now < self._paused_until:
            return
        if self._policy.idle_days is not None and now >= self._next_idle and EVICTING not in self._uploads:
            self._next_idle = now + min(IDLE_SECONDS, self._policy.idle_days * DAY_SECONDS / 10)
            self._uploads[EVICTING] = asyncio.create_task(self._evict_unused(self._policy.idle_days))
        if self._owns_backup and now >= self._next_sweep and SWEEPING not in self._uploads:
            self._next_sweep = now + SWEEP_SECONDS
            self._uploads[SWEEPING] = asyncio.create_task(self._sweep())
        for project, state in list(self._pending.items()):
            if len(self._uploads) >= CONCURRENCY:
                return
            if self._can_upload(project) and is_due(state, self._policy, now):
                self._uploads[project] = asyncio.create_task(self._upload(project, state))

    def on_project_closed(self, project: str, seq: int) -> None:
        """Record the final position of a project that was closed."""
        if self._leading:
            self._mark_changed(project, seq, asyncio.get_running_loop().time())

    async def fetch_rows(self, project: str) -> None:
        """Fetch the rows of a project that has only its log on this node. On failure, they are rebuilt from the log."""
        if self.problem is None:
            try:
                version = await self._worker.call("fetch_rows", project)
                logger.info("rows fetched", extra={"project": project, "version": version})
            except ShareliteError as problem:
                logger.warning("project %s: the rows are rebuilt from the log: %s", project, problem)

    async def _evict_unused(self, days: float) -> None:
        """Delete local data except the log for projects not opened for this many days, if the backup is complete."""
        try:
            busy = self._pending.keys() | self._uploads.keys()
            stored = [project for project, report in self._reports.items() if report.snapshot and project not in busy]
            for project in await asyncio.to_thread(self._unused, stored, days):
                if await self._catalog.keep_only_log(project):
                    logger.info("deleted the local rows of an unused project", extra={"project": project})
        except (ShareliteError, OSError) as problem:
            logger.warning("unused projects keep their local files: %s", problem)
        finally:
            del self._uploads[EVICTING]

    def _unused(self, projects: Iterable[str], days: float) -> list[str]:
        """Find projects by the time their folder changed. SQLite creates and removes files there whenever a database is
        opened."""
        oldest = time.time() - days * DAY_SECONDS
        folders = [self._data / "projects" / project for project in projects]
        return [folder.name for folder in folders if (folder / "data.db").exists() and folder.stat().st_mtime < oldest]

    async def _sweep(self) -> None:
        """Run garbage collection if the backup says that it is due. Another node may have done it already."""
        missed = self._may_lack_deletions
        self._may_lack_deletions = False
        try:
            if missed:
                await self._worker.call("delete_missed")
                missed = False
            if removed := await self._worker.call("sweep"):
                logger.info("deleted unneeded objects from the backup", extra={"objects": removed})
        except ShareliteError as problem:
            self._may_lack_deletions |= missed
            logger.warning("garbage collection of the backup failed, retrying later: %s", problem)
        finally:
            del self._uploads[SWEEPING]

    def _find_changes(self, now: float) -> None:
        """Find projects with new changes. Closed projects cost nothing."""
        own = self._catalog.own
        if own is not None and not self._owns_backup:  # the catalog must be uploaded first
            self._pending.setdefault(own.id, PendingBackup(own.position.seq, now, now - self._policy.quiet_seconds))
        for project in [*([own] if own is not None else []), *self._catalog.open_projects()]:
            self._mark_changed(project.id, project.position.seq, now)
        for id in [id for id, at in self._next_snapshot.items() if now >= at]:
            del self._next_snapshot[id]
            report = self._reports.get(id)
            if report is not None and id not in self._pending and self._is_snapshot_due(id, report, now):
                self._pending[id] = PendingBackup(report.seq, now, now - self._policy.quiet_seconds)

    def _scan_catalog(self, now: float) -> None:
        """Find new projects and projects whose catalog record has changed."""
        for record in self._catalog.projects.ready():
            if self._records.get(record.id) != record:
                self._records[record.id] = record
                self._pending.setdefault(record.id, PendingBackup(-1, now, now - self._policy.quiet_seconds))
        self._record_deletions()

    def _record_deletions(self) -> None:
        """Also covers projects that were created and deleted between two checks."""
        for project in (self._records.keys() | self._pending.keys() | self._reports.keys()) - {CATALOG_ID}:
            if self._catalog.projects.get_any(project) is None and self._can_upload(project):
                self._records.pop(project, None)
                self._uploads[project] = asyncio.create_task(self._delete(project))

    def _mark_changed(self, project: str, seq: int, now: float) -> None:
        state = self._pending.get(project)
        report = self._reports.get(project)
        if state is not None:
            if state.seq != seq:
                state.seq = seq
                state.changed_at = now
        elif report is None or report.seq < seq or self._is_snapshot_due(project, report, now):
            self._pending[project] = PendingBackup(seq, now, now)

    def _is_snapshot_due(self, project: str, report: UploadReport, now: float) -> bool:
        newer = project != CATALOG_ID and self._catalog.snapshot_stores.of(project).version > report.snapshot
        return newer and now >= self._next_snapshot.get(project, 0.0)

    async def _delete(self, project: str) -> None:
        for mapping in (self._pending, self._reports, self.problems, self._next_snapshot):
            mapping.pop(project, None)
        try:
            while True:
                try:
                    await self._worker.call("delete", project)
                    return
                except ShareliteError as problem:
                    logger.warning("recording the deletion of project %s failed, retrying: %s", project, problem)
                    await asyncio.sleep(MAX_PAUSE / 10)
        finally:
            del self._uploads[project]

    def _can_upload(self, project: str) -> bool:
        return project not in self._uploads and (project == CATALOG_ID or self._owns_backup)

    async def _upload(self, project: str, state: PendingBackup) -> None:
        """Changes that arrive during the upload start the next one."""
        loop = asyncio.get_running_loop()
        seq = state.seq
        started = loop.time()
        try:
            self._reports[project] = report = await self._upload_files(project, started)
            self._failures = 0
            self.problem = None
            self.problems.pop(project, None)
            if state.seq in (seq, -1) or report.seq >= state.seq:
                self._pending.pop(project, None)
            else:
                state.since = started
                state.failures = 0
        except ShareliteError as problem:
            self._on_upload_failed(project, state, problem, loop.time())
            if isinstance(problem, Damaged) and Path(problem.path).name == "log.db":
                await self._report_damaged_log(project, problem)
        finally:
            del self._uploads[project]

    async def _report_damaged_log(self, project: str, damage: Damaged) -> None:
        """Have the log repaired, because no request may ever read the damaged entry."""
        try:
            if project != CATALOG_ID:
                async with self._catalog.hold(project) as opened:
                    opened.readers.handle_damage(damage)
            elif self._catalog.own is not None:
                self._catalog.own.readers.handle_damage(damage)
        except (ShareliteError, apsw.Error) as problem:
            logger.warning("project %s: its log cannot be repaired now: %s", project, problem)

    def _on_upload_failed(self, project: str, state: PendingBackup, problem: ShareliteError, now: float) -> None:
        if self._catalog.projects.get_any(project) is None and project != CATALOG_ID:
            return  # deleted meanwhile; `_record_deletions` handles it
        if problem.code == "backup":  # the storage is unavailable for all projects
            self._failures += 1
            self._paused_until = now + min(MAX_PAUSE, FIRST_PAUSE * 2 ** min(self._failures - 1, 20))
            if self.problem is None:
                logger.error("the backup is unavailable, retrying: %s", problem)
            self.problem = str(problem)
            return
        if project == CATALOG_ID and problem.code == "backup_conflict":
            self._reports.clear()
        state.failures += 1
        state.not_before = now + min(MAX_PAUSE, FIRST_PAUSE * 2 ** min(state.failures - 1, 20))
        if project not in self.problems:
            logger.error("backing up project %s failed, retrying: %s", project, problem)
        self.problems[project] = str(problem)

    async def _upload_files(self, project: str, now: float) -> UploadReport:
        """Upload a project. Raises ShareliteError."""
        if project == CATALOG_ID:
            folder = self._data / "catalog"
            task = UploadTask(project, str(folder), "catalog", is_shared=self._is_shared)
            return await self._worker.upload(task)
        record = self._catalog.projects.get(project)
        snapshots = self._catalog.snapshot_stores.of(project)
        snapshot: Snapshot | None = None
        with ExitStack() as stack:
            if now >= self._next_snapshot.get(project, 0.0):
                with suppress(Damaged):  # a new snapshot will be made soon
                    snapshot = await asyncio.to_thread(snapshots.newest)
            if snapshot is not None:
                stack.enter_context(snapshots.reading(snapshot))
                self._next_snapshot[project] = now + snapshot.manifest.count() * SECONDS_PER_CHUNK
            task = UploadTask(
                project, str(self._data / "projects" / project), record.name, record.contract, record.public,
                record.created, record.by, None if snapshot is None else str(snapshots.path(snapshot)),
                self._is_shared,
            )  # fmt: skip
            return await self._worker.upload(task)

    async def _flush(self) -> None:
        """Upload everything that is pending, unless an upload fails."""
        while self._pending and self.problem is None:
            self._record_deletions()
            for project, state in list(self._pending.items()):
                if self._can_upload(project) and project not in self.problems and len(self._uploads) < CONCURRENCY:
                    self._uploads[project] = asyncio.create_task(self._upload(project, state))
            if not self._uploads:
                return
            await asyncio.wait(self._uploads.values(), return_when=asyncio.FIRST_COMPLETED)
