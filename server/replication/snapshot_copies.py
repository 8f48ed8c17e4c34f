"""Copies the snapshots that the leader publishes, so that their URLs outlive it (SPEC K9).

Only chunks that this node lacks are fetched. A failed copy is not fatal: `peer_snapshots.py` serves the URL from
another node, and the next snapshot is copied again. Chunks that a reader finds damaged are fetched again (SPEC I2).
Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging

import apsw

from ..catalog.catalog import Catalog
from ..common.errors import ShareliteError, Unavailable
from ..storage.snapshots.manifest import Manifest
from .peer_snapshots import PeerSnapshots

logger = logging.getLogger(__name__)

#: Seconds before each request for a manifest. The leader serves a snapshot shortly after the log has announced it.
PAUSES = (0.01, 0.05, 0.25, 1.0, 4.0)
#: Snapshots whose chunks are fetched at the same time. Forwarded mutations use the same links.
CONCURRENCY = 2


class SnapshotCopies:
    """Copies one snapshot of a project at a time. Of those that wait, only the newest is copied."""

    def __init__(self, catalog: Catalog, peers: PeerSnapshots) -> None:
        self._catalog = catalog
        self._peers = peers
        #: Version and hash of the next snapshot to copy, by project.
        self._waiting: dict[str, tuple[int, str]] = {}
        self._damaged: set[str] = set()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._transfers = asyncio.Semaphore(CONCURRENCY)
        self._closed = False
        loop = asyncio.get_running_loop()
        catalog.snapshot_stores.on_damage.append(lambda project: loop.call_soon_threadsafe(self._on_damage, project))

    def copy(self, project: str, version: int, hash: str) -> None:
        """Copy a snapshot in the background."""
        self._waiting[project] = (version, hash)
        self._start(project)

    async def close(self) -> None:
        self._closed = True
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def _on_damage(self, project: str) -> None:
        if not self._catalog.is_leader:  # the leader publishes a new snapshot instead
            self._damaged.add(project)
            self._start(project)

    def _start(self, project: str) -> None:
        if project not in self._tasks and not self._closed:
            self._tasks[project] = asyncio.create_task(self._copy_waiting(project))

    async def _copy_waiting(self, project: str) -> None:
        try:
            while project in self._waiting or project in self._damaged:
                try:
                    if project in self._waiting:
                        await self._copy(project, *self._waiting.pop(project))
                    else:
                        self._damaged.remove(project)
                        await self._repair(project)
                except (ShareliteError, OSError, apsw.Error) as problem:
                    logger.info("project %s: a snapshot was not copied: %s", project, problem)
        finally:
            del self._tasks[project]

    async def _repair(self, project: str) -> None:
        """Verify the chunks of the newest snapshot, and fetch the damaged ones. A copy only notices missing files."""
        snapshot = await asyncio.to_thread(self._catalog.snapshot_stores.of(project).newest)
        if snapshot is not None:
            async with self._transfers:
                await self._peers.fetch_range(snapshot, 0, snapshot.manifest.size)

    async def _copy(self, project: str, version: int, hash: str) -> None:
        stores = self._catalog.snapshot_stores
        if await asyncio.to_thread(stores.of(project).find, version, hash) is not None:
            return
        manifest = await self._fetch_manifest(project, version, hash)
        async with self._transfers:
            with stores.chunks.batch(everything=True):  # no manifest refers to the chunks yet
                await self._peers.fetch_all(manifest)
                async with self._catalog.hold(project) as opened:
                    await opened.snapshots.add_copy(manifest)

    async def _fetch_manifest(self, project: str, version: int, hash: str) -> Manifest:
        """Raises Unavailable."""
        for pause in PAUSES:
            await asyncio.sleep(pause)
            if (snapshot := await self._peers.fetch_manifest(project, version, hash)) is not None:
                return snapshot.manifest
            if project in self._waiting:  # there is a newer one
                break
        raise Unavailable("no reachable node has it")
