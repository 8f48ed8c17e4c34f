"""Drops history that is older than its retention period (SPEC H19, H20)."""

from __future__ import annotations

import asyncio
import logging
import time
from functools import partial

import apsw

from ..common.errors import NotFound, Unavailable
from ..common.model import Change
from ..common.names import CATALOG_ID
from ..project.project import Project
from ..sync.history.log_start import oldest_commit_time, version_at
from ..sync.log.project_log import last_lost_entry
from .catalog import Catalog
from .catalog_records import now
from .log_follower import LogFollower, Schedule

logger = logging.getLogger(__name__)

DAY_MS = 86_400_000
#: History may outlive its period by a tenth, and by at most this long. Each drop rewrites the project's files.
MAX_SLACK_MS = DAY_MS
#: A change only starts or moves the timer of a project, so it is not urgent.
SCHEDULE = Schedule(quiet_seconds=60.0, max_lag_seconds=3600.0, max_backoff_seconds=3600.0, concurrency=1)
RETRY_SECONDS = 5.0
#: A clock that jumps forward by more than this may be wrong. Nothing is dropped until it has kept the new time so long.
CLOCK_JUMP_SECONDS = 86_400.0


class ClockWatch:
    """Compares the time of day with the monotonic clock. It cannot tell that the time was wrong from the start."""

    def __init__(self) -> None:
        self._trusted_offset = now() / 1000 - time.monotonic()
        self._jumped_at: float | None = None

    def seconds_until_trusted(self) -> float:
        monotonic = time.monotonic()
        offset = now() / 1000 - monotonic
        if (jump := offset - self._trusted_offset) > CLOCK_JUMP_SECONDS:
            if self._jumped_at is None:
                self._jumped_at = monotonic
                logger.error(
                    "the clock has jumped forward by %.0f days. If it is wrong, correct it within a day: "
                    "retention periods then drop history by the new time",
                    jump * 1000 / DAY_MS,
                )
            if (remaining := self._jumped_at + CLOCK_JUMP_SECONDS - monotonic) > 0:
                return remaining
        self._trusted_offset = max(self._trusted_offset, offset)
        self._jumped_at = None
        return 0.0


class HistoryRetention(LogFollower):
    """Runs on the leader, for the catalog and for the projects of workspaces with a retention period. Its cursor is the
    oldest commit in a project's log: the job sleeps until that expires, and opens the project only then.

    The catalog's history names deleted projects, so it is kept no longer than the backup keeps them: `backup_days`.
    Restoring everything to an earlier time needs it until then.
    """

    def __init__(self, catalog: Catalog, backup_days: float) -> None:
        super().__init__("dropping expired history", catalog, SCHEDULE)
        self._catalog_period = max(DAY_MS, backup_days * DAY_MS - MAX_SLACK_MS)
        #: Workspaces whose period has changed since their projects were woken. None stands for all that have one.
        self._changed: set[str | None] = set()
        self._has_changes = asyncio.Event()
        self._clock = ClockWatch()
        catalog.rows.on_change.append(self._on_row_change)

    def wants(self, project: str) -> bool:
        return self._period(project) is not None

    def resume(self) -> list[str]:
        self._on_row_change(None)
        return [CATALOG_ID]

    async def maintain(self) -> None:
        while True:
            await self._has_changes.wait()
            workspace = self._changed.pop()
            if not self._changed:
                self._has_changes.clear()
            try:
                for name in self._catalog.workspaces.with_retention() if workspace is None else [workspace]:
                    await self._wake_projects(name)
            except Unavailable as problem:
                logger.warning("retention periods are applied later: %s", problem)
                self._note_change(workspace)
                await asyncio.sleep(RETRY_SECONDS)

    async def run(self, project: str) -> float | None:
        if (period := self._period(project)) is None:
            return None
        try:
            oldest = await self._catalog.read_log(project, oldest_commit_time)
            if oldest is None:
                return None
            if (remaining := oldest + period + min(period / 10, MAX_SLACK_MS) - now()) > 0:
                return remaining / 1000
            if seconds := self._clock.seconds_until_trusted():
                return seconds
            if project != CATALOG_ID:
                async with self._catalog.hold(project) as opened:
                    await self._drop_expired(opened)
            elif await self._catalog.read_log(project, last_lost_entry):
                logger.error("the catalog keeps its history, because its damaged log cannot rebuild a base")
                return None
            elif self._catalog.own is not None:
                await self._drop_expired(self._catalog.own)
        except (NotFound, apsw.CantOpenError):
            if self._period(project) is not None:  # otherwise it was deleted
                raise
        return SCHEDULE.quiet_seconds  # however short the period is

    async def _drop_expired(self, project: Project) -> None:
        """The version that was current when the period began is kept, so that every time since then can be restored."""
        if (period := self._period(project.id)) is not None:
            version = await project.readers.log(partial(version_at, at=int(now() - period)))
            listeners = () if project.id == CATALOG_ID else self._catalog.on_drop
            await project.history.drop(min(version, project.version), listeners)
            logger.info("expired history dropped", extra={"project": project.id, "version": version})

    def _period(self, project: str) -> float | None:
        """In milliseconds; None if the project keeps its history, or does not exist."""
        if project == CATALOG_ID:
            return self._catalog_period
        record = self._catalog.projects.get_any(project)
        if record is None or record.state != "ready":
            return None
        days = self._catalog.workspaces.get(record.workspace).retention_days
        return None if days is None else days * DAY_MS

    async def _wake_projects(self, workspace: str) -> None:
        catalog = self._catalog
        if catalog.slots.owns_workspace(workspace) and catalog.workspaces.get(workspace).retention_days is not None:
            for record in self._catalog.projects.scan(workspace=workspace):
                self.wake(record.id)
                await asyncio.sleep(0)
        await asyncio.sleep(0)

    def _on_row_change(self, change: Change | None) -> None:
        if change is None:
            self._note_change(None)
        elif change.table == "workspace" and (change.new or {}).get("retention_days") is not None:
            self._note_change(str(change.key[0]))

    def _note_change(self, workspace: str | None) -> None:
        self._changed.add(workspace)
        self._has_changes.set()
