"""Creates the snapshots of an open project, one at a time. Callers that wait share the next one (SPEC I).

In a cluster, each node builds the snapshot that the log asks for. It is published once a majority of the nodes has the
same bytes (SPEC K76). Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING

import apsw

from ..errors import NotLeading, ShareliteError
from ..storage.snapshots.manifest import Snapshot
from .project_interfaces import LeaderAccess
from .snapshot_publisher import NotPublished, Publisher, SnapshotAgreement
from .worker_pool import uncancelled

if TYPE_CHECKING:
    from .project import Project

logger = logging.getLogger(__name__)


class ProjectSnapshots:
    """`agreement` and `leader` are set in a cluster only."""

    def __init__(
        self,
        project: Project,
        publisher: Publisher,
        agreement: SnapshotAgreement | None = None,
        leader: LeaderAccess | None = None,
    ) -> None:
        self._project = project
        self._publisher = publisher
        self._agreement = agreement
        self._leader = leader
        self._build_lock = asyncio.Lock()
        self._build_task: asyncio.Task[None] | None = None
        self._confirm_task: asyncio.Task[None] | None = None
        self._closed = False

    @property
    def is_busy(self) -> bool:
        return self._build_lock.locked() or (self._agreement is not None and self._agreement.has_pending)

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

    async def recent(self, max_lag: int) -> Snapshot:
        """Return a snapshot that is at most this many log entries behind, publishing one if necessary."""
        newest = await self._project.readers.run(self._publisher.newest)
        far = newest is None or self._project.position.seq - newest.manifest.seq > max_lag
        return (
            await self._project.snapshot() if newest is None or far or self._publisher.snapshots.is_damaged else newest
        )

    def start_requested(self) -> None:
        """Build the snapshot that the cluster has asked for, if any."""
        if (
            self._agreement is not None
            and self._agreement.has_pending
            and (self._build_task is None or self._build_task.done())
        ):
            self._build_task = asyncio.create_task(self._build_requested(self._agreement))

    def cancel(self) -> None:
        """Abort the snapshot that is being built, because the project is closing."""
        self._publisher.cancelled.set()
        if self._confirm_task is not None:
            self._confirm_task.cancel()

    async def close(self) -> None:
        """Wait for running work to end, and start no more."""
        async with self._build_lock:
            self._closed = True

    def close_files(self) -> None:
        """Release pending snapshots. Call it on a worker, last."""
        if self._agreement is not None:
            self._agreement.release_all()

    async def _publish(self) -> Snapshot:
        project = self._project
        is_leader = True
        pinned = await project.readers.run(self._publisher.prepare)
        try:
            async with project.exclusive():
                try:
                    await project.append_entry(partial(self._publisher.begin, pinned))
                except NotLeading:
                    is_leader = False
                    await project.run_exclusive(partial(self._publisher.pin_current, pinned))
            with project.readers.reporting_damage():
                snapshot = await project.readers.run(self._publisher.build_snapshot, pinned)
            if is_leader:
                await self._wait_for_majority(snapshot)
                async with project.exclusive():
                    await project.append_entry(partial(self._publisher.finish, pinned, snapshot))
            await project.readers.run(self._publisher.make_available, snapshot, is_leader)
            if not is_leader:
                async with project.exclusive():
                    await project.run_exclusive(partial(self._publisher.reset_dirty_pages, pinned))
            return snapshot
        finally:
            await project.readers.run_cleanup(pinned.close)

    async def _wait_for_majority(self, snapshot: Snapshot) -> None:
        """Wait for a majority to confirm the snapshot. Raises NotPublished if other nodes have different bytes."""
        if self._agreement is None or self._leader is None:
            return
        self._agreement.report_hash(snapshot)
        self._confirm_task = asyncio.create_task(self._leader.confirm_snapshot(self._project.id, snapshot.manifest.seq))
        try:
            await asyncio.wait([self._confirm_task])
            if self._confirm_task.cancelled():
                raise NotPublished("the project is being closed")
            self._confirm_task.result()
        except NotPublished:
            await self._project.readers.run_cleanup(self._publisher.snapshots.unstage, snapshot)
            raise

    async def _build_requested(self, agreement: SnapshotAgreement) -> None:
        """Build snapshots until the cluster asks for no more."""
        project = self._project
        while agreement.has_pending:
            async with self._build_lock:
                pinned = None if self._closed else agreement.take()
                if pinned is None:
                    return
                try:
                    with project.readers.reporting_damage():
                        snapshot = await project.readers.run(self._publisher.build_snapshot, pinned)
                    async with project.exclusive():
                        await project.run_exclusive(partial(agreement.stage, pinned, snapshot))
                except (ShareliteError, apsw.Error, OSError) as problem:
                    logger.warning(
                        "project %s: cannot build the snapshot of entry %d: %s", project.id, pinned.seq, problem
                    )
                    agreement.report_failure(pinned.seq)
                finally:
                    await project.readers.run_cleanup(pinned.close)
