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
    """When an open project was last active, in seconds of the loop's clock. `outdated_at`: since when its newest
    snapshot is outdated; `changed_at`: when its version last changed; `attempted_at`: when a snapshot was last
    attempted."""

    version: int
    outdated_at: float
    changed_at: float
    attempted_at: float


def is_due(state: SnapshotState, policy: SnapshotPolicy, now: float) -> bool:
    """Whether a project with an outdated snapshot needs a new one now."""
    quiet = now - state.changed_at >= policy.quiet_seconds and now - state.attempted_at >= policy.min_interval_seconds
    return quiet or now - max(state.outdated_at, state.attempted_at) >= policy.max_lag_seconds


class SnapshotMaintenance:
    """A background task that runs as long as the node. `reads` executes long work."""

    def __init__(self, catalog: Catalog, policy: SnapshotPolicy, reads: Executor) -> None:
        self._catalog = catalog
        self._policy = policy
        self._reads = reads
        self._states: dict[str, SnapshotState] = {}
        self._task: asyncio.Task[None] | None = None
        self._swept_at = self._retired_at = self._retired_everywhere_at = 0.0

    def start(self) -> None:
        self._swept_at = self._retired_at = asyncio.get_running_loop().time()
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
        projects = {project.id: project for project in self._catalog.open_projects() if project.is_leader}
        self._states = {id: state for id, state in self._states.items() if id in projects}
        for project in projects.values():
            if self._is_due(project, asyncio.get_running_loop().time()):
                try:
                    await project.snapshot()
                except ShareliteError as problem:
                    logger.warning("project %s: %s", project.id, problem)
                self._states[project.id].attempted_at = asyncio.get_running_loop().time()

    def _is_due(self, project: Project, now: float) -> bool:
        snapshots = self._catalog.snapshot_stores.of(project.id)
        if project.version <= snapshots.version and not snapshots.is_damaged:
            self._states.pop(project.id, None)
            return False
        state = self._states.get(project.id)
        if state is None:
            state = self._states[project.id] = SnapshotState(
                project.version, now, now, now - self._policy.min_interval_seconds
            )
        if state.version != project.version:
            state.version = project.version
            state.changed_at = now
        return is_due(state, self._policy, now)

    async def _collect_garbage(self) -> None:
        loop = asyncio.get_running_loop()
        snapshot_stores = self._catalog.snapshot_stores
        now = loop.time()
        if now - self._retired_at >= RETIRE_SECONDS:
            everywhere = now - self._retired_everywhere_at >= self._policy.sweep_seconds
            self._retired_at = now
            self._retired_everywhere_at = now if everywhere else self._retired_everywhere_at
            await loop.run_in_executor(self._reads, self._catalog.retire_old_snapshots, self._policy, everywhere)
        if snapshot_stores.has_garbage and now - self._swept_at >= self._policy.sweep_seconds:
            self._swept_at = now
            try:
                deleted = await loop.run_in_executor(self._reads, snapshot_stores.sweep)
                logger.info("chunks swept", extra={"files": deleted})
            except Damaged as problem:
                logger.error("cannot delete unreferenced chunks: %s", problem)
