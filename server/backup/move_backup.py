"""What the backup does at the end of a move, so that a project is always in one of its parts (SPEC K32). Leader's
event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from itertools import islice

from ..catalog.catalog import Catalog
from ..common.errors import ShareliteError, Unavailable
from .asset_backup import AssetBackup
from .backup_scheduler import CONCURRENCY, BackupScheduler

HAD_PROJECTS = (
    "SELECT id FROM project WHERE id BETWEEN ?1 AND ?1||'g' "
    "UNION ALL SELECT id FROM tombstone WHERE id BETWEEN ?1 AND ?1||'g' LIMIT 1"
)


class MoveBackup:
    """Empty slots move even while the backup is unavailable. Methods raise ShareliteError, and can be repeated."""

    def __init__(self, catalog: Catalog, logs: BackupScheduler, assets: AssetBackup) -> None:
        self._catalog = catalog
        self._logs = logs
        self._assets = assets
        #: The projects that need no work in the next attempt, by the slot and its generation.
        self._done: dict[tuple[str, int], set[str]] = {}

    async def back_up(self, slots: Sequence[str]) -> None:
        """On the target, before the source may delete its files: back up all projects of slots, with their assets."""
        keys = [(slot, self._catalog.slots.records[slot].generation) for slot in slots]
        for key in keys:
            done = self._done.setdefault(key, set())
            projects = (record.id for record in self._catalog.projects.scan(slot=key[0]) if record.id not in done)
            while page := list(islice(projects, CONCURRENCY)):
                for problem in await asyncio.gather(*map(self._back_up, page), return_exceptions=True):
                    if problem is not None:
                        raise problem
                done.update(page)
        for key in keys:
            del self._done[key]

    async def _back_up(self, project: str) -> None:
        try:
            await self._logs.upload_now(project)
            await self._assets.copy_now(project)
        except ShareliteError as problem:
            record = self._catalog.projects.get_any(project)
            if record is not None and record.state == "ready":  # otherwise it is newer than the move, or deleted
                raise Unavailable(f"project {project} is not in the backup of its new shard yet: {problem}") from None

    async def let_expire(self, slots: Sequence[str]) -> None:
        """On the source, before it deletes its files: begin the retention period of its copies."""
        if used := [slot for slot in slots if self._catalog.rows.select(HAD_PROJECTS, slot)]:
            await self._logs.mark_moved(used)
