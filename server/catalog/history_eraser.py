"""Removes dropped history from the files of this node (SPEC H15)."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from contextlib import suppress

from ..common.errors import NotFound
from ..common.names import CATALOG_ID
from .catalog import Catalog
from .log_follower import LogFollower, Schedule


class HistoryEraser(LogFollower):
    """Runs on every node. Its cursor is a marker in the project's folder, which exists until the work is done."""

    def __init__(self, catalog: Catalog) -> None:
        super().__init__("erasing dropped history", catalog, Schedule(concurrency=2, leader_only=False))
        #: Projects that had the marker when this node started.
        self._interrupted: set[str] = set()

    def wants(self, project: str) -> bool:
        opened = self._catalog.opened(project)
        return project in self._interrupted or (opened is not None and opened.history.needs_erasing)

    def resume(self) -> list[str]:
        return [CATALOG_ID]

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        return filter(self._catalog.is_being_erased, super().resume_slots(slots))

    async def maintain(self) -> None:
        self._interrupted.update(await asyncio.to_thread(self._catalog.projects_being_erased))
        for project in [*self._interrupted, *(each.id for each in self._catalog.open_projects())]:
            self.wake(project)

    async def run(self, project: str) -> None:
        if project == CATALOG_ID:
            if self._catalog.own is not None:
                await self._catalog.own.history.erase_dropped()
            return
        with suppress(NotFound):  # it was deleted
            async with self._catalog.hold(project) as opened:
                await opened.history.erase_dropped()
        self._interrupted.discard(project)
        self._catalog.snapshot_stores.has_garbage = True
