"""Schedule backups and track what the backup contains (SPEC A1). Event loop's thread.

`backup_worker.py` does the work. After a start, or when this cluster node becomes the leader, the state of the backup
is unknown, so every project is checked once, page by page; closed projects are not opened for this. The catalog is
uploaded first: if the backup contains a different catalog, it belongs to another server, and nothing is written.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from itertools import chain, islice
from pathlib import Path
from typing import NamedTuple
from weakref import WeakValueDictionary

import apsw

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord, SlotRecord
from ..catalog.log_follower import LogFollower, Schedule
from ..catalog.project_index import SCAN_ROWS
from ..common.errors import Damaged, ShareliteError
from ..common.names import CATALOG_ID
from ..common.slots import slot_of_id
from ..config import BackupPolicy
from ..storage.snapshots.manifest import Snapshot
from .backup_worker import BackupWorker
from .restore_service import stored_members
from .uploader import UploadReport, UploadTask

logger = logging.getLogger(__name__)

#: Parallel uploads.
CONCURRENCY = 4
#: Seconds between garbage collection attempts, and from the start to the first one.
SWEEP_SECONDS = 3600.0
FIRST_SWEEP_SECONDS = 600.0
#: Seconds between checks for unused projects.
IDLE_SECONDS = 3600.0
DAY_SECONDS = 86_400.0
#: The shortest pause before work that no change has asked for.
MIN_PAUSE_SECONDS = 0.5
#: Time limit for the final uploads when the server stops.
SHUTDOWN_SECONDS = 5.0
#: A manifest needs 67 bytes per chunk and is always uploaded whole, so large projects upload snapshots less often.
SECONDS_PER_CHUNK = 0.06
#: Projects whose last upload is remembered. Forgetting one costs a read of its index.
REMEMBERED_UPLOADS = 4096
#: How long a status request waits for the backup.
STATUS_SECONDS = 5.0


class LastUpload(NamedTuple):
    """`record`: the catalog's record at that time. `next_snapshot`: the earliest time of the next snapshot upload."""

    report: UploadReport
    record: ProjectRecord | None
    next_snapshot: float = 0.0


class BackupScheduler(LogFollower):
    """Its cursor is each project's index in the backup. `data` is the data directory. `is_shared`: see UploadTask.
    `is_asset_store`: the server keeps its assets at the same address. `shards` returns the numbers of all shards."""

    def __init__(
        self,
        catalog: Catalog,
        worker: BackupWorker,
        data: Path,
        policy: BackupPolicy,
        is_shared: bool,
        is_asset_store: bool,
        shards: Callable[[], list[int]],
    ) -> None:
        schedule = Schedule(policy.quiet_seconds, policy.max_lag_seconds, concurrency=CONCURRENCY)
        super().__init__("the backup", catalog, schedule)
        self._is_shared = is_shared
        self._is_asset_store = is_asset_store
        self._shards = shards
        self._worker = worker
        self._data = data
        self._policy = policy
        self.address = worker.address
        self._uploads = OrderedDict[str, LastUpload]()
        #: Projects whose members have changed since their last upload began.
        self._changed_members: set[str] = set()
        self._locks = WeakValueDictionary[str, asyncio.Lock]()
        self._claim_lock = asyncio.Lock()
        #: Set while the backup is known to belong to this server, which is certain once it has accepted the catalog.
        self._owns_backup = asyncio.Event()
        self._claimed_slots: Mapping[str, SlotRecord] = {}
        self._next_sweep = time.monotonic() + FIRST_SWEEP_SECONDS
        #: Why no backup is possible now, and why individual projects cannot be backed up.
        self.problem: str | None = None
        self.problems: dict[str, str] = {}
        catalog.on_access_change.append(self._on_access_change)
        catalog.slots.on_loss.append(self._forget_slots)

    def wants(self, project: str) -> bool:
        record = self._catalog.projects.get_any(project)
        if record is not None and record.state != "ready":
            return False
        if project == CATALOG_ID and self._catalog.slots.records != self._claimed_slots:
            return True  # even if an upload has included that commit, its `is_vacant` is from before
        last = self._uploads.get(project)
        opened = self._catalog.opened(project)
        if last is None or opened is None or record != last.record or project in self._changed_members:
            return True
        report = last.report
        is_behind = report.seq < opened.position.seq or report.start_version < opened.history.start_version
        return is_behind or self._has_newer_snapshot(project, report)

    def resume(self) -> Iterable[str]:
        """The previous leader may have uploaded more."""
        self._forget_backup()
        return chain([CATALOG_ID], super().resume())

    def affects_all(self, problem: BaseException) -> bool:
        return _is_outage(problem) or not self._owns_backup.is_set()

    async def run(self, project: str) -> float | None:
        record = self._catalog.projects.get_any(project)
        if record is not None and record.state != "ready":
            return None
        await self.claim()
        async with self._recording_failure(project):
            if record is None and project != CATALOG_ID:
                await self._delete(project)
                return None
            last = await self._upload(project)
        if not self._has_newer_snapshot(project, last.report):
            return None
        return max(MIN_PAUSE_SECONDS, last.next_snapshot - time.monotonic())

    async def maintain(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._sweep())
            if self._policy.idle_days is not None:
                tasks.create_task(self._evict_unused(self._policy.idle_days))

    async def close(self) -> None:
        """Try pending uploads once more, within SHUTDOWN_SECONDS."""
        if self.problem is None:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.drain(), SHUTDOWN_SECONDS)
        await super().close()
        await self._worker.close()

    @property
    def pid(self) -> int | None:
        """Process ID of the backup process, if it is running."""
        return self._worker.pid

    @property
    def failing(self) -> bool:
        """Whether any backup currently fails."""
        return self.problem is not None or bool(self.problems)

    async def uploaded(self, projects: Sequence[str]) -> dict[str, UploadReport]:
        """What the backup contains of some projects. If it cannot be read now, only recent uploads are reported."""
        reports = {project: self._uploads[project].report for project in projects if project in self._uploads}
        unknown = [project for project in projects if project not in reports]
        if unknown and self.problem is None:
            try:
                reports |= await asyncio.wait_for(self._worker.call("reports", unknown), STATUS_SECONDS)
            except (ShareliteError, TimeoutError) as problem:
                logger.warning("the state of the backup cannot be read: %r", problem)
        return reports

    def invalidate(self, project: str) -> None:
        """Discard what is known of a project, because its log was replaced."""
        self._forget(project)
        self.wake(project)

    async def claim(self) -> None:
        """Call this before writing to the backup. Raises ShareliteError unless it belongs to this server."""
        async with self._recording_failure(CATALOG_ID):
            await self._claim_backup()

    async def upload_now(self, project: str) -> None:
        """Upload everything that a project has now. Raises ShareliteError."""
        await self._claim_backup()
        await self._upload(project)

    async def mark_moved(self, slots: Collection[str]) -> None:
        """Let the copies of projects expire whose slots this shard has given up. Raises ShareliteError."""
        await self._claim_backup()
        for project, lock in list(self._locks.items()):
            if slot_of_id(project) in slots:
                async with lock:  # an upload that began before the move may still be running
                    pass
        self._forget_slots(slots)
        owners = {self._catalog.slots.records[slot].shard for slot in slots}
        await self._worker.call("mark_moved", list(slots), [shard for shard in self._shards() if shard in owners])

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
        while True:
            await asyncio.sleep(max(MIN_PAUSE_SECONDS, min(IDLE_SECONDS, days * DAY_SECONDS / 10)))
            await self._owns_backup.wait()
            projects = (record.id for record in self._catalog.projects.scan() if record.state == "ready")
            try:
                while page := list(islice(projects, SCAN_ROWS)):
                    for project in await asyncio.to_thread(self._unused, page, days):
                        await self._evict(project)
            except Exception as problem:
                logger.warning("unused projects keep their local files: %s", problem)

    async def _evict(self, project: str) -> None:
        if self.has_work(project) or self._catalog.opened(project) is not None:
            return
        last = await self._upload(project)  # to be sure that the backup lacks nothing
        if last.report.snapshot and not self.has_work(project) and await self._catalog.keep_only_log(project):
            logger.info("deleted the local rows of an unused project", extra={"project": project})

    def _unused(self, projects: Iterable[str], days: float) -> list[str]:
        """Find projects by the time their folder changed. SQLite creates and removes files there whenever a database is
        opened."""
        oldest = time.time() - days * DAY_SECONDS
        folders = [self._data / "projects" / project for project in projects]
        return [folder.name for folder in folders if (folder / "data.db").exists() and folder.stat().st_mtime < oldest]

    async def _sweep(self) -> None:
        """Run garbage collection if the backup says that it is due. Another node may have done it already."""
        may_lack_deletions = True  # from before this node became the leader
        while True:
            await asyncio.sleep(max(MIN_PAUSE_SECONDS, self._next_sweep - time.monotonic()))
            await self._owns_backup.wait()
            self._next_sweep = time.monotonic() + SWEEP_SECONDS
            try:
                if may_lack_deletions:
                    await self._worker.call("delete_missed")
                    may_lack_deletions = False
                if removed := await self._worker.call("sweep", self._is_asset_store, self._shards()):
                    logger.info("deleted unneeded objects from the backup", extra={"objects": removed})
            except ShareliteError as problem:
                logger.warning("garbage collection of the backup failed, retrying later: %s", problem)

    def _is_ready(self, project: str) -> bool:
        record = self._catalog.projects.get_any(project)
        return record is not None and record.state == "ready"

    def _has_newer_snapshot(self, project: str, report: UploadReport) -> bool:
        return project != CATALOG_ID and self._catalog.snapshot_stores.of(project).version > report.snapshot

    def _forget(self, project: str) -> None:
        self._uploads.pop(project, None)
        self._changed_members.discard(project)
        self.problems.pop(project, None)

    def _forget_slots(self, slots: Collection[str]) -> None:
        for project in {*self._uploads, *self._changed_members, *self.problems} - {CATALOG_ID}:
            if slot_of_id(project) in slots:
                self._forget(project)

    def _on_access_change(self, project: str) -> None:
        if self._catalog.is_leader:
            self._changed_members.add(project)
            self.wake(project)

    def _forget_backup(self) -> None:
        self._owns_backup.clear()
        self._uploads.clear()

    async def _claim_backup(self) -> None:
        """Upload the catalog, unless the backup has accepted it with its current slots. So a restore never finds a
        project in the part of a shard that does not know yet that it owns the slot. Raises ShareliteError."""
        async with self._claim_lock:
            slots = self._catalog.slots.records
            if not self._owns_backup.is_set() or slots != self._claimed_slots:
                await self._upload(CATALOG_ID)
                self._claimed_slots = slots

    async def _delete(self, project: str) -> None:
        async with self._lock_of(project):
            await self._worker.call("delete", project)
            self._forget(project)
            self.problem = None

    async def _upload(self, project: str) -> LastUpload:
        async with self._lock_of(project):
            last = self._uploads[project] = await self._upload_files(project, time.monotonic())
            self._uploads.move_to_end(project)
            if len(self._uploads) > REMEMBERED_UPLOADS:
                self._uploads.popitem(last=False)
            if project == CATALOG_ID:
                self._owns_backup.set()
            self.problem = None
            self.problems.pop(project, None)
            return last

    def _lock_of(self, project: str) -> asyncio.Lock:
        return self._locks.setdefault(project, asyncio.Lock())

    @asynccontextmanager
    async def _recording_failure(self, project: str) -> AsyncIterator[None]:
        try:
            yield
        except ShareliteError as problem:
            self._record_failure(project, problem)
            if isinstance(problem, Damaged) and Path(problem.path).name == "log.db":
                await self._report_damaged_log(project, problem)
            raise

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

    def _record_failure(self, project: str, problem: ShareliteError) -> None:
        if _is_outage(problem):
            if self.problem is None:
                logger.error("the backup is unavailable: %s", problem)
            self.problem = str(problem)
        elif project == CATALOG_ID or self._is_ready(project):  # otherwise it was deleted meanwhile
            if project == CATALOG_ID and problem.code == "backup_conflict":
                self._forget_backup()
            if project not in self.problems:
                logger.error("project %s cannot be backed up: %s", project, problem)
            self.problems[project] = str(problem)

    async def _upload_files(self, project: str, now: float) -> LastUpload:
        """Upload a project. Raises ShareliteError."""
        if project == CATALOG_ID:
            folder = self._data / "catalog"
            slots = self._catalog.slots.records.values()
            is_vacant = self._worker.shard != 0 and all(slot.state == "left" for slot in slots)
            task = UploadTask(project, str(folder), "catalog", is_shared=self._is_shared, is_vacant=is_vacant)
            return LastUpload(await self._worker.upload(task), None)
        self._changed_members.discard(project)
        members = await stored_members(self._catalog, project)
        record = self._catalog.projects.get(project)
        next_snapshot = self._uploads[project].next_snapshot if project in self._uploads else 0.0
        snapshots = self._catalog.snapshot_stores.of(project)
        snapshot: Snapshot | None = None
        with ExitStack() as stack:
            if now >= next_snapshot:
                with suppress(Damaged):  # a new snapshot will be made soon
                    snapshot = await asyncio.to_thread(snapshots.newest)
            if snapshot is not None:
                stack.enter_context(snapshots.reading(snapshot))
                next_snapshot = now + snapshot.manifest.count() * SECONDS_PER_CHUNK
            task = UploadTask(
                project, str(self._data / "projects" / project), record.name or "", record.contract, record.public,
                record.created, record.by, None if snapshot is None else str(snapshots.path(snapshot)),
                self._is_shared, record.workspace, record.title, record.meta, members,
            )  # fmt: skip
            return LastUpload(await self._worker.upload(task), record, next_snapshot)


def _is_outage(problem: BaseException) -> bool:
    """Whether the storage is unavailable for all projects."""
    return isinstance(problem, ShareliteError) and problem.code == "backup"
