"""Publishes snapshots in the background, and deletes old ones and unused chunks."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from concurrent.futures import Executor

from ..common.errors import Damaged
from ..config import SnapshotPolicy
from .catalog import Catalog
from .log_follower import LogFollower, Schedule

logger = logging.getLogger(__name__)
RETIRE_SECONDS = 60.0
MIN_SWEEP_SECONDS = 1.0
#: Snapshots that are built in the background at the same time.
CONCURRENCY = 2


def snapshot_schedule(policy: SnapshotPolicy) -> Schedule:
    interval = min(policy.min_interval_seconds, policy.max_lag_seconds)
    return Schedule(
        policy.quiet_seconds,
        policy.max_lag_seconds,
        min_interval_seconds=interval,
        max_backoff_seconds=max(interval, RETIRE_SECONDS),
        concurrency=CONCURRENCY,
        leader_only=False,
    )


class SnapshotMaintenance(LogFollower):
    """The leader publishes snapshots of open projects; its cursor is the newest snapshot. Every node deletes its own
    garbage. `reads` executes long work."""

    def __init__(self, catalog: Catalog, policy: SnapshotPolicy, reads: Executor) -> None:
        super().__init__("publishing a snapshot", catalog, snapshot_schedule(policy))
        self._policy = policy
        self._reads = reads
        loop = asyncio.get_running_loop()
        self._swept_at = self._retired_at = loop.time()
        self._retired_everywhere_at = 0.0
        catalog.snapshot_stores.on_damage.append(lambda project: loop.call_soon_threadsafe(self._on_damage, project))

    def _on_damage(self, project: str) -> None:
        if not self.has_work(project):  # a change postpones the run, and clients repeat their failed reads
            self.wake(project)

    def wants(self, project: str) -> bool:
        opened = self._catalog.opened(project)
        if opened is None or opened is self._catalog.own or not opened.is_leader:
            return False
        snapshots = self._catalog.snapshot_stores.of(project)
        return opened.version > snapshots.version or snapshots.is_damaged

    def resume(self) -> Iterable[str]:
        """A new leader waits for a pause like after any change, instead of publishing everything at once."""
        for project in self._catalog.open_projects():
            self.wake(project.id)
        return ()

    async def run(self, project: str) -> None:
        if self.wants(project) and (opened := self._catalog.opened(project)) is not None:
            await opened.snapshot()

    async def maintain(self) -> None:
        while True:
            await asyncio.sleep(min(RETIRE_SECONDS, max(self._policy.sweep_seconds, MIN_SWEEP_SECONDS)))
            try:
                await self._collect_garbage()
            except Exception:
                logger.exception("cannot delete old snapshots; retrying")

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
