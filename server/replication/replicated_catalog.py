"""Applies catalog changes made on other nodes: projects, contracts and nodes (SPEC K4).

Nodes learn about projects from the commits of the catalog. Entries for a project are applied once the catalog includes
that project. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import apsw
import msgspec

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ContractRecord, NodeRecord
from ..catalog.project_folders import FilesNotHere
from ..catalog.slot_registry import MOVE_TAG
from ..cluster.cluster_replicator import ClusterReplicator
from ..common.errors import (
    CursorGone,
    Damaged,
    MutationOutcomeUnknown,
    NotLeading,
    NotWritable,
    Quarantined,
    ShareliteError,
    WrongShard,
)
from ..common.model import Change
from ..common.names import CATALOG_ID
from ..project.project import Project
from ..sync.wire_format import decode_commit
from .local_replicas import LocalReplicas

logger = logging.getLogger(__name__)
#: First and longest pause between attempts, in seconds; it doubles each time.
MIN_PAUSE = 0.2
MAX_PAUSE = 5.0
CLOSING_PAUSE = 0.02
#: The pause between two searches for the files of deleted projects.
SWEEP_SECONDS = 6 * 3600.0


class ReplicatedCatalog:
    """Keeps a catalog in step with the cluster. `on_io_error` is called if files cannot be read or written."""

    def __init__(
        self,
        catalog: Catalog,
        replicas: LocalReplicas,
        cluster: ClusterReplicator,
        on_io_error: Callable[[BaseException], None],
    ) -> None:
        self._catalog = catalog
        self._replicas = replicas
        self._cluster = cluster
        self._on_io_error = on_io_error
        self.on_nodes_change: list[Callable[[], None]] = []
        self._own: Project | None = None
        self._applied_version = 0
        self._changed = asyncio.Event()
        self._follow_task: asyncio.Task[None] | None = None
        self._sweep_task: asyncio.Task[None] | None = None
        self._sweep_due = asyncio.Event()
        self._removing = asyncio.Lock()
        self._opening: dict[str, asyncio.Task[None]] = {}

    async def start(self) -> None:
        """Wait for a catalog: the local one, one from the cluster, or a new one if this node leads a new cluster."""
        own = await self._open_or_create()
        self._applied_version = own.version
        await self._catalog.load(own)
        self._own = own  # only now can this node tell whether a project exists
        self._follow_task = asyncio.create_task(self._follow(own))
        self._sweep_task = asyncio.create_task(self._remove_missed_deletions())
        self._notify()

    async def _remove_missed_deletions(self) -> None:
        """Delete the files of deleted projects. The node may have missed a deletion or been stopped during one. Files
        that the catalog does not know stay, because their project may be about to arrive."""
        while True:
            self._sweep_due.clear()
            try:
                async for project in self._replicas.deleted_folders():
                    await self._remove(project)
            except (ShareliteError, OSError) as problem:
                logger.warning("the files of deleted projects stay for now: %s", problem)
            with suppress(TimeoutError):
                async with asyncio.timeout(SWEEP_SECONDS):
                    await self._sweep_due.wait()

    async def _remove(self, project: str) -> None:
        """If the files cannot be deleted, the next sweep tries again: this node must go on following the catalog."""
        self._cluster.apply_queue(project).close()
        async with self._removing:  # a sweep can find the project whose deletion is just being applied
            try:
                await self._replicas.remove(project)
            except OSError as problem:
                logger.warning("the files of the deleted project %s stay for now: %s", project, problem)

    @property
    def ready(self) -> bool:
        """Whether the catalog is available."""
        return self._follow_task is not None

    async def close(self) -> None:
        tasks = [*self._opening.values(), *(task for task in (self._follow_task, self._sweep_task) if task)]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def wake(self) -> None:
        """Called when the role changes."""
        self._notify()

    def open_project(self, project: str) -> None:
        """Called when an entry arrives for a project that is not open."""
        if project == CATALOG_ID:
            self._notify()
        elif project not in self._opening:
            task = self._opening[project] = asyncio.create_task(self._apply_entries(project))
            task.add_done_callback(lambda _: self._opening.pop(project, None))

    async def wait_for_index(self, project: str, index: int) -> None:
        """Wait until a project's files and feed include everything delivered up to an index. Raises NotFound."""
        apply_queue = self._cluster.apply_queue(project)
        if project != CATALOG_ID:
            async with self._catalog.hold(project) as opened:
                await opened.apply_delivered(lambda: apply_queue.is_pending(index))
            return
        while self._own is None:
            await self._wait_for_change()
        await self._own.apply_delivered(lambda: apply_queue.is_pending(index))
        while self._applied_version < self._own.version:
            await self._wait_for_change()

    def _notify(self) -> None:
        """Wake all waiting tasks. Each notification has its own event, so none of them can miss it."""
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()

    async def _wait_for_change(self) -> None:
        await self._changed.wait()

    async def _open_or_create(self) -> Project:
        while True:
            changed = self._changed  # taken first, so that no change during the attempt is missed
            try:
                return await self._replicas.open_catalog()
            except (FilesNotHere, Damaged):
                if not self._cluster.leading:
                    await changed.wait()
                    continue
            try:
                await self._replicas.create_catalog()
            except (NotLeading, MutationOutcomeUnknown) as problem:
                logger.warning("cannot create the catalog, retrying: %s", problem)
                await asyncio.sleep(MIN_PAUSE)

    async def _apply_entries(self, project: str) -> None:
        """Open a project to apply its entries, or discard them if it does not exist."""
        apply_queue = self._cluster.apply_queue(project)
        pause = MIN_PAUSE
        reported = ""
        while not apply_queue.has_subscriber and (first := apply_queue.first()) is not None:
            try:
                await self.wait_for_index(CATALOG_ID, first.index)  # find out whether the project exists at that point
                record = self._catalog.projects.get_stored(project)
                if record is None or record.state == "deleting":
                    apply_queue.close()
                elif self._catalog.is_creating(project):  # it ends only if the event loop runs
                    await asyncio.sleep(MIN_PAUSE)
                else:
                    await self._replicas.apply_delivered(project)
            except Quarantined:  # the comparison between nodes decides
                return
            except WrongShard:  # its slot was given up, and it is still closing
                await asyncio.sleep(CLOSING_PAUSE)
            except (apsw.Error, OSError, NotWritable) as problem:
                logger.exception("project %s cannot apply the entries of the cluster", project)
                self._on_io_error(problem)
                return
            except ShareliteError as problem:
                if reported != (reported := str(problem)):  # log each problem once: repeats would fill a full disk
                    logger.error("project %s cannot apply the entries of the cluster, retrying: %s", project, problem)
                await asyncio.sleep(pause)
                pause = min(2 * pause, MAX_PAUSE)

    async def _follow(self, own: Project) -> None:
        """Follow the catalog's own feed."""
        subscription = own.feed.subscribe(self._notify)
        try:
            while True:
                while self._applied_version < own.version:
                    await self._apply_commits(own)
                    self._notify()
                await self._wait_for_change()
        except (apsw.Error, OSError) as problem:
            logger.exception("the catalog cannot follow the cluster")
            self._on_io_error(problem)
        finally:
            subscription.close()

    async def _apply_commits(self, own: Project) -> None:
        """Apply the next commits. If they were dropped while this node was away, read the current rows instead."""
        try:
            commits = await own.commits(self._applied_version)
        except CursorGone:
            version = own.version
            await self._catalog.read_contracts_and_nodes()
            self._applied_version = version
            self._sweep_due.set()
            for listener in self.on_nodes_change:
                listener()
            return
        for commit in commits:
            decoded = decode_commit(commit.json)
            for change in () if decoded.tag == MOVE_TAG else decoded.changes:  # a move takes care of the files itself
                await self._apply_change(change)
            self._applied_version = commit.version

    async def _apply_change(self, change: Change) -> None:
        new: dict[str, Any] = dict(change.new or {})
        if change.table == "contract" and change.op == "i":
            supported = {name: value for name, value in new.items() if name in ContractRecord.__struct_fields__}
            values = supported | {"document": json.loads(new["document"])}
            name, version = change.key
            self._catalog.contracts.add(ContractRecord(name=str(name), version=int(str(version)), **values))
        elif change.table == "node":
            id = str(change.key[0])
            existing = {} if id not in self._catalog.nodes else msgspec.structs.asdict(self._catalog.nodes[id])
            if change.op == "d":
                self._catalog.nodes.pop(id, None)
            else:
                self._catalog.nodes[id] = NodeRecord(**{**existing, "id": id, **new})
            for listener in self.on_nodes_change:
                listener()
        elif change.table == "project" and change.op == "d":
            await self._remove(str(change.key[0]))
        elif change.table == "project" and new.get("state") == "deleting":
            await self._replicas.close(str(change.key[0]))
