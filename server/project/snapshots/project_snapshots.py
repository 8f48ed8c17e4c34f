"""Creates the snapshots of an open project, one at a time. Callers that wait share the next one (SPEC I).

In a cluster, the leader publishes snapshots and the other nodes copy them (SPEC K9). A follower builds its own only
for a client that needs a newer one. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING

from ...common.cancellation import uncancelled
from ...common.errors import NotLeading
from ...storage.snapshots.manifest import Manifest, Snapshot
from .snapshot_publisher import Publisher

if TYPE_CHECKING:
    from ..project import Project

logger = logging.getLogger(__name__)


class ProjectSnapshots:
    """The snapshots of one open project."""

    def __init__(self, project: Project, publisher: Publisher) -> None:
        self._project = project
        self._publisher = publisher
        self._build_lock = asyncio.Lock()

    @property
    def is_busy(self) -> bool:
        return self._build_lock.locked()

    def versions(self) -> list[int]:
        """The versions that have a snapshot on this node."""
        return sorted({name.version for name in self._publisher.snapshots.names()})

    @property
    def newest_version(self) -> int:
        """The version of the newest snapshot; 0 if there is none."""
        return self._publisher.snapshots.version

    @uncancelled
    async def at_least(self, version: int) -> Snapshot:
        """Return a snapshot of this version or a later one, publishing it if necessary. Raises Unavailable or
        NotPublished."""
        async with self._build_lock:
            newest = await self._project.readers.run(self._publisher.newest)
            if newest is not None and newest.manifest.version >= version and not self._publisher.snapshots.is_damaged:
                return newest
            return await self._publish()

    @uncancelled
    async def publish_unlogged(self) -> None:
        """Build a snapshot of the current entry as a follower does, so this works while the log accepts no entries.
        Raises Unavailable or NotPublished."""
        async with self._build_lock:
            await self._publish(is_logged=False)

    async def recent(self, max_lag: int) -> Snapshot:
        """Return a snapshot that is at most this many log entries behind, publishing one if necessary."""
        newest = await self._project.readers.run(self._publisher.newest)
        far = newest is None or self._project.position.seq - newest.manifest.seq > max_lag
        return (
            await self._project.snapshot() if newest is None or far or self._publisher.snapshots.is_damaged else newest
        )

    @uncancelled
    async def add_copy(self, manifest: Manifest) -> None:
        """Add a snapshot of another node, whose chunks are stored here. Raises OSError, Unavailable.

        That node may store the same rows in other bytes, so the next snapshot built here must not reuse its chunks
        unread.
        """
        project = self._project
        async with self._build_lock:
            if not self._publisher.is_after_cut(manifest.seq):
                return
            async with project.exclusive():
                await project.run_exclusive(self._publisher.discard_dirty_pages)
            await project.readers.run(self._publisher.snapshots.add, manifest)
            project.report_change()

    async def retire_before_cut(self) -> None:
        """See `Publisher.retire_before_cut`."""
        async with self._build_lock:
            await self._project.readers.run(self._publisher.retire_before_cut)

    def cancel(self) -> None:
        """Abort the snapshot that is being built, because the project is closing."""
        self._publisher.cancelled.set()

    async def close(self) -> None:
        """Wait for running work to end."""
        async with self._build_lock:
            pass

    async def _publish(self, is_logged: bool = True) -> Snapshot:
        project = self._project
        pinned = await project.readers.run(self._publisher.prepare)
        try:
            async with project.exclusive():
                try:
                    if is_logged:
                        await project.append_entry(partial(self._publisher.begin, pinned))
                except NotLeading:
                    is_logged = False
                if not is_logged:
                    await project.run_exclusive(partial(self._publisher.pin_current, pinned))
            with project.readers.reporting_damage():
                snapshot = await project.readers.run(self._publisher.build_snapshot, pinned)
            if is_logged:
                async with project.exclusive():
                    await project.append_entry(partial(self._publisher.finish, pinned, snapshot))
            await project.readers.run(self._publisher.make_available, snapshot, is_logged)
            project.report_change()
            if not is_logged:
                async with project.exclusive():
                    await project.run_exclusive(partial(self._publisher.reset_dirty_pages, pinned))
            return snapshot
        finally:
            await project.readers.run_cleanup(pinned.close)
