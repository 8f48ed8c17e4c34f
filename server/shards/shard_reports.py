"""What a shard tells the operator about itself."""

from __future__ import annotations

import asyncio
from typing import ClassVar

import apsw
from msgspec import Struct

from ..catalog.catalog_records import SlotRecord
from ..cluster.node_links import RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..common.errors import Unavailable
from ..replication.node import Node
from .shard_client import ShardMessage
from .shard_links import ShardLinks

SLOT_SIZES = """
SELECT substr(id, 1, 2), count(DISTINCT project.workspace), count(*), coalesce(sum(bytes), 0)
FROM project LEFT JOIN usage ON usage.workspace=project.workspace AND usage.project=id
WHERE state='ready' GROUP BY 1
"""
NODE_SECONDS = 2.0


class SlotSize(Struct, frozen=True):
    """`workspaces`: those that have projects. `bytes`: of the projects, without their assets."""

    workspaces: int = 0
    projects: int = 0
    bytes: int = 0


class NodeLoad(Struct, frozen=True):
    open_projects: int = 0
    connections: int = 0


class ShardReport(Struct, frozen=True):
    """`addresses`: its shard table. `sizes`: of its slots that have projects. `problem`: why it is not ready."""

    addresses: dict[int, list[str]]
    records: dict[str, SlotRecord]
    sizes: dict[str, SlotSize]
    load: NodeLoad = NodeLoad()
    problem: str | None = None


class FetchShardReport(ShardMessage[ShardReport], frozen=True):
    needs_leader: ClassVar[bool] = True


class FetchNodeLoad(NodeMessage[NodeLoad], frozen=True):
    """To each node of a shard, because each counts only its own clients."""


class ShardReporter:
    """Answers `FetchShardReport`. Event loop's thread."""

    def __init__(self, node: Node, links: ShardLinks) -> None:
        self._node = node
        self._table = links.table
        links.handle(FetchShardReport, self._report)
        node.links.handle(FetchNodeLoad, self._handle_load)

    async def _report(self, message: FetchShardReport) -> ShardReport:
        catalog = self._node.catalog
        # First, because the slots of different shards are compared: they should be read at the same time.
        records = dict(catalog.slots.records)
        sizes = await catalog.rows.read(_read_sizes)
        loads = await asyncio.gather(*map(self._load_of, {self._node.links.me, *self._node.links.reachable()}))
        addresses = {} if self._table is None else self._table.addresses
        return ShardReport(
            {number: list(urls) for number, urls in addresses.items()},
            records,
            {slot: size for slot, size in sizes.items() if slot in records and records[slot].state == "owned"},
            NodeLoad(sum(load.open_projects for load in loads), sum(load.connections for load in loads)),
            await self._problem(),
        )

    async def _problem(self) -> str | None:
        try:
            await self._node.catalog.check_ready()
        except Unavailable as problem:
            return problem.why
        return "; ".join(self._node.problems()) or None

    async def _load_of(self, node: str) -> NodeLoad:
        try:
            return await self._node.links.request(node, FetchNodeLoad(), NODE_SECONDS)
        except (Unreachable, RemoteError):  # it is starting or has died, so it has no clients
            return NodeLoad()

    async def _handle_load(self, node: str, message: FetchNodeLoad) -> NodeLoad:
        catalog = self._node.catalog
        return NodeLoad(len(catalog.open_projects()), catalog.quotas.all_connections())


def _read_sizes(connection: apsw.Connection) -> dict[str, SlotSize]:
    return {slot: SlotSize(*numbers) for slot, *numbers in connection.execute(SLOT_SIZES)}
