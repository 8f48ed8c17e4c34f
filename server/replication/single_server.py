"""A standalone server: a node that always leads and has no links to others."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from itertools import islice

from ..catalog.catalog import Catalog
from ..catalog.project_folders import PAGE_FOLDERS, NodeResources
from ..catalog.standalone_folders import StandaloneFolders
from ..cluster.node_links import NodeLinks
from ..cluster.node_messages import AnswerT, NodeMessage
from ..common.errors import NotLeading, ShareliteError
from ..common.metrics import Metrics
from ..project.no_replication import NoReplication
from .node import ClusterStatus
from .peer_snapshots import PeerSnapshots


class NotClustered(ShareliteError):
    code = "not_found"
    message = "this server does not belong to a cluster"


class SingleServer(NoReplication):
    """Implements Node (node.py)."""

    shares_backup = False
    visible_index = 0

    def __init__(self, resources: NodeResources) -> None:
        self._workers = resources.workers
        self._folders = StandaloneFolders(resources, self)
        self.catalog = Catalog(resources, self._folders, self)
        self.links = NodeLinks(b"", "", "")  # never listens or connects
        self.peer_snapshots = PeerSnapshots(self.links, resources.snapshot_stores, self.links.nodes)
        self._search: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Open the catalog, and complete the restores, creations and deletions that a crash interrupted."""
        await self._workers.run_on_pipeline_thread(self._folders.finish_restores)
        self._search = asyncio.create_task(self._find_lost_history())
        await self.catalog.load(await self._workers.run_on_pipeline_thread(self._folders.open_catalog))
        await self.catalog.lead()
        for node in self.catalog.nodes:  # left over from a cluster that this server belonged to
            await self.catalog.drop_node(node)

    async def _find_lost_history(self) -> None:
        """Runs in the background, so that the start does not depend on the number of projects."""
        projects = self._folders.project_ids()
        while page := await asyncio.to_thread(list, islice(projects, PAGE_FOLDERS)):
            await asyncio.to_thread(self._folders.find_lost_history, page)

    async def close(self) -> None:
        if self._search is not None:
            self._search.cancel()
        await self.catalog.close()

    async def ask_leader(self, request: NodeMessage[AnswerT], *, work_seconds: float = 0) -> AnswerT:
        return await self.links.request(self.links.me, request)

    def leader_url(self) -> str:
        raise NotLeading

    async def wait_for_index(self, project: str, index: int) -> None:
        """A change is visible when it is acknowledged."""

    async def wait_until_visible(self, project: str, index: int) -> None:
        """A change is visible when it is acknowledged."""

    def require_writable(self, project: str) -> None:
        self.catalog.slots.require_project(project)

    async def other_nodes(self) -> list[str]:
        return []

    async def flush_proposals(self) -> None:
        """The outcome of an entry is known at once."""

    async def fetch_missing(self, project: str) -> None:
        """No other node has it."""

    async def forget_slots(self, slots: Collection[str]) -> None:
        """Entries are only in the logs of their projects."""

    def problems(self) -> list[str]:
        return []

    def update_metrics(self, metrics: Metrics) -> None:
        """Nothing is replicated."""

    async def status(self) -> ClusterStatus:
        raise NotClustered

    async def transfer(self, target: str | None) -> None:
        raise NotClustered

    async def remove(self, node: str) -> None:
        raise NotClustered
