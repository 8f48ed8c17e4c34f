"""Publishes snapshots in the background, and deletes old ones and unused chunks."""

from __future__ import annotations

import asyncio
import logging
from concurrent.futures import Executor
from typing import TYPE_CHECKING

from msgspec import Struct

from ..config import SnapshotPolicy
from ..errors import Damaged, ShareliteError

if TYPE_CHECKING:
    from ..project.project import Project
    from .catalog import Catalog

logger = logging.getLogger(__name__)
TICK_SECONDS = 1.0
RETIRE_SECONDS = 60.0


class SnapshotState(Struct):
    """When an open project was last active, in seconds of the loop's clock. `behind`: since when its newest snapshot is
    outdated; `moved`: when its version last changed; `tried`: when a snapshot was last attempted."""

    version: int
    behind: float
    moved: float
    tried: float


def due(seen: SnapshotState, policy: SnapshotPolicy, now: float) -> bool:
    """Whether a project with an outdated snapshot needs a new one now."""
    quiet = now - seen.moved >= policy.quiet and now - seen.tried >= policy.every
    return quiet or now - max(seen.behind, seen.tried) >= policy.behind


class SnapshotMaintenance:
    """A background task that runs as long as the node. `reads` executes long work."""

    def __init__(self, catalog: Catalog, policy: SnapshotPolicy, reads: Executor) -> None:
        self._catalog, self._policy, self._reads = catalog, policy, reads
        self._seen: dict[str, SnapshotState] = {}
        self._task: asyncio.Task[None] | None = None
        self._swept = self._retired = self._everywhere = 0.0

    def start(self) -> None:
        self._swept = self._retired = asyncio.get_running_loop().time()
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _run(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            try:
                await self._publish()
                await self._collect_garbage()
            except Exception:
                logger.exception("snapshot maintenance failed; retrying")

    async def _publish(self) -> None:
        projects = {project.id: project for project in self._catalog.opened() if project.leads}
        self._seen = {id: seen for id, seen in self._seen.items() if id in projects}
        for project in projects.values():
            if self._is_due(project, asyncio.get_running_loop().time()):
                try:
                    await project.snapshot()
                except ShareliteError as problem:
                    logger.warning("project %s: %s", project.id, problem)
                self._seen[project.id].tried = asyncio.get_running_loop().time()

    def _is_due(self, project: Project, now: float) -> bool:
        snapshots = self._catalog.snapshot_stores.of(project.id)
        if project.version <= snapshots.version and not snapshots.is_damaged:
            self._seen.pop(project.id, None)
            return False
        seen = self._seen.get(project.id)
        if seen is None:
            seen = self._seen[project.id] = SnapshotState(project.version, now, now, now - self._policy.every)
        if seen.version != project.version:
            seen.version, seen.moved = project.version, now
        return due(seen, self._policy, now)

    async def _collect_garbage(self) -> None:
        loop, snapshot_stores = asyncio.get_running_loop(), self._catalog.snapshot_stores
        now = loop.time()
        if now - self._retired >= RETIRE_SECONDS:
            everywhere = now - self._everywhere >= self._policy.sweep
            self._retired = now
            self._everywhere = now if everywhere else self._everywhere
            await loop.run_in_executor(self._reads, self._catalog.retire_old_snapshots, self._policy, everywhere)
        if snapshot_stores.has_garbage and now - self._swept >= self._policy.sweep:
            self._swept = now
            try:
                gone = await loop.run_in_executor(self._reads, snapshot_stores.sweep)
                logger.info("chunks swept", extra={"files": gone})
            except Damaged as problem:
                logger.error("cannot delete unreferenced chunks: %s", problem)
