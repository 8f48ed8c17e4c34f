"""Adds, registers and removes cluster members, and detects that this node was removed (SPEC K10, K12)."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import NodeRecord
from ..cluster.cluster_replicator import ClusterReplicator
from ..cluster.forwarding import WrongNode
from ..cluster.node_links import NodeLinks, NotReady, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..cluster.raft_port import Member, RaftNotLeader
from ..common.errors import NotProcessed, ShareliteError
from ..storage.files import Files
from .joining import FetchIncarnations
from .replicated_catalog import ReplicatedCatalog

logger = logging.getLogger(__name__)

POLL_SECONDS = 0.005
REGISTER_SECONDS = 1.0
#: Joining can take long, because the leader first syncs its files and trims its journal.
JOIN_SECONDS = 120.0
#: Seconds without a leader before the other nodes are asked whether this one is still a member.
REMOVAL_CHECK_SECONDS = 2.0
#: File with the incarnation in which this node became a member.
MEMBER_FILE = "member"
REMOVED_MESSAGE = (
    "this node was removed from its cluster. Stop it. To bring it back, add it under a new name (`sharelite cluster "
    "add`), or start it with an empty data directory and the configuration that it joined with"
)


class JoinCluster(NodeMessage[None], frozen=True):
    """To the leader: make this node a member."""

    record: NodeRecord


class RegisterNode(NodeMessage[None], frozen=True):
    """To the leader: store the addresses of a member in the catalog."""

    record: NodeRecord


class RemoveNode(NodeMessage[None], frozen=True):
    """To the leader: remove a member."""

    node: str


class FetchMembers(NodeMessage[list[str] | None], frozen=True):
    """The nodes in the receiver's catalog; None if it has not loaded it yet."""


class Membership:
    """`fetch` gets the cluster's data before this node joins; `trim` is `CatchUp.trim` and `ask_leader` is
    `ClusterNode.ask_leader`. Event loop's thread."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        links: NodeLinks,
        catalog: Catalog,
        replicated_catalog: ReplicatedCatalog,
        files: Files,
        data: Path,
        fetch: Callable[[], Awaitable[None]],
        trim: Callable[[], Awaitable[int]],
        ask_leader: Callable[[NodeMessage[None]], Awaitable[None]],
    ) -> None:
        self._cluster = cluster
        self._links = links
        self._catalog = catalog
        self._replicated_catalog = replicated_catalog
        self._files = files
        self._path = data / MEMBER_FILE
        self._fetch = fetch
        self._trim = trim
        self._ask_leader = ask_leader
        #: Whether another node reported that this one was removed.
        self.was_removed = False
        links.handle(FetchMembers, self._handle_members)
        links.handle(FetchIncarnations, self._handle_incarnations)
        links.handle(RegisterNode, self._handle_register)
        links.handle(JoinCluster, self._handle_join)
        links.handle(RemoveNode, self._handle_remove)

    def has_joined(self, me: NodeRecord) -> bool:
        """Whether this incarnation was ever a member. If it has been removed since, it must not join again by
        itself."""
        return self._files.read(self._path) == str(me.incarnation).encode()

    async def join(self, me: NodeRecord) -> None:
        """Fetch all data, then ask to become a member. Raft delivers everything after that."""
        while True:
            try:
                await self._fetch()
                for node in self._links.reachable():
                    try:
                        await self._links.request(node, JoinCluster(me), JOIN_SECONDS)
                        self._record_membership(me)
                        return
                    except RemoteError as error:
                        logger.info("node %s: %s", node, error)
            except (ShareliteError, OSError) as problem:
                logger.warning("joining the cluster failed, retrying: %s", problem)
            await asyncio.sleep(REGISTER_SECONDS)

    async def register(self, me: NodeRecord) -> None:
        """Store the addresses of this node in the cluster's catalog."""
        while self._catalog.nodes.get(me.id) != me:
            try:
                await self._ask_leader(RegisterNode(me))
                await asyncio.sleep(POLL_SECONDS)
            except (NotProcessed, RemoteError) as problem:
                logger.info("registering this node failed, retrying: %s", problem)
                await asyncio.sleep(REGISTER_SECONDS)
        self._record_membership(me)

    async def check_if_removed(self) -> None:
        """Ask the other nodes whether this one was removed, while there is no leader. A removed node receives no more
        entries, so its own catalog may not show the removal."""
        self.was_removed = False
        if self._files.read(self._path) is None:
            return  # a new cluster has no registered nodes yet
        await asyncio.sleep(REMOVAL_CHECK_SECONDS)
        while self._cluster.role.leader_node is None and not self.was_removed:
            for node in self._links.reachable():
                with suppress(RemoteError, Unreachable):
                    members = await self._links.request(node, FetchMembers(), REMOVAL_CHECK_SECONDS)
                    self.was_removed = self.was_removed or (members is not None and self._links.me not in members)
            await asyncio.sleep(REMOVAL_CHECK_SECONDS)
        if self.was_removed:
            logger.critical(REMOVED_MESSAGE)

    def _record_membership(self, me: NodeRecord) -> None:
        if not self.has_joined(me):
            self._files.write(self._path, str(me.incarnation).encode())

    async def _handle_members(self, node: str, request: FetchMembers) -> list[str] | None:
        return list(self._catalog.nodes) if self._replicated_catalog.ready else None

    async def _handle_incarnations(self, node: str, request: FetchIncarnations) -> dict[str, int]:
        """The highest known incarnation of each node. Includes nodes that have only contacted this Raft process, since
        a node votes and acknowledges before it is registered."""
        if not self._replicated_catalog.ready and self._files.read(self._path) is not None:
            raise NotReady
        incarnations = {id: record.incarnation for id, record in self._catalog.nodes.items()}
        for id, incarnation in (await asyncio.wrap_future(self._cluster.port.status())).incarnations.items():
            incarnations[id] = max(incarnation, incarnations.get(id, 0))
        return incarnations

    async def _handle_register(self, node: str, request: RegisterNode) -> None:
        if not self._cluster.leading:
            raise WrongNode
        await self._catalog.put_node(request.record)

    async def _handle_join(self, node: str, request: JoinCluster) -> None:
        """Add a member; a retry completes an interrupted change. The journal is trimmed first, because Raft sends the
        new member all of it, including what it has already fetched."""
        if not self._cluster.leading:
            raise WrongNode
        me = request.record
        port = self._cluster.port
        member = Member(me.id, me.incarnation, me.raft)
        status = await asyncio.wrap_future(port.status())
        if member not in status.members:
            if any(each.node == me.id for each in status.members):
                await asyncio.wrap_future(port.remove(me.id))
            await self._trim()
            await asyncio.wrap_future(port.add(member))
        await self._catalog.put_node(me)

    async def _handle_remove(self, node: str, request: RemoveNode) -> None:
        """Remove a member; a retry completes an interrupted change."""
        if not self._cluster.leading:
            raise WrongNode
        removed = request.node
        status = await asyncio.wrap_future(self._cluster.port.status())
        if removed not in self._catalog.nodes or any(member.node == removed for member in status.members):
            try:
                await asyncio.wrap_future(self._cluster.port.remove(removed))
            except RaftNotLeader:  # the caller tries another node
                raise WrongNode from None
        await self._catalog.drop_node(removed)
