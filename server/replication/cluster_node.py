"""Connects a server to its cluster: starts Raft, forwards its events to the event loop, and answers requests from other
nodes.

Event loop's thread; callbacks on the port's thread are passed to it.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Collection, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn

import msgspec

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import NodeRecord
from ..catalog.project_folders import NodeResources
from ..cluster.cluster_config import ClusterConfig
from ..cluster.cluster_replicator import ClusterReplicator
from ..cluster.forwarding import ForwardedError, Forwarding, WrongNode
from ..cluster.node_links import NOT_AUTHENTICATED, NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import AnswerT, NodeMessage
from ..cluster.raft_port import RaftNotLeader, RaftPort, RaftRole
from ..common.errors import (
    MutationOutcomeUnknown,
    NotFound,
    NotLeading,
    NotProcessed,
    Quarantined,
    ShareliteError,
    Unavailable,
)
from ..common.metrics import Metrics
from ..common.model import Edit, Mutation, MutationId, Outcome
from ..common.names import CATALOG_ID
from ..common.slots import slot_of_id
from ..project.project import Project
from ..sync.log.apply_changes import describe_file_error
from .base_files import BaseFiles
from .catch_up import CatchUp
from .divergence import RETRY_SECONDS, Divergence
from .local_replicas import LocalReplicas
from .membership import REMOVED_MESSAGE, Membership, RemoveNode
from .node import ClusterMember, ClusterStatus
from .peer_snapshots import PeerSnapshots
from .replica_folders import ReplicaFolders
from .replicated_catalog import ReplicatedCatalog
from .snapshot_copies import SnapshotCopies

logger = logging.getLogger(__name__)

#: Seconds to wait for a leader, and for this node to catch up with an answer.
LEADER_SECONDS = 8.0
CATCH_UP_SECONDS = 8.0
STATUS_SECONDS = 1.0
POLL_SECONDS = 0.005
#: Seconds for which the disk counts as full after a failed write.
DISK_FULL_SECONDS = 5.0
TRANSFER_SECONDS = 5.0
FLUSH_SECONDS = 20.0
FAILOVER_SECONDS = 10.0


class FetchReadIndex(NodeMessage[int], frozen=True):
    """To the leader: an index that covers everything that it has acknowledged. `strict`: it asks a majority first."""

    strict: bool


class UpgradeProject(NodeMessage[int], frozen=True):
    """To the leader: upgrade a project to the newest version of its contract. The answer is the index after that."""

    project: str


class FetchStatus(NodeMessage[ClusterStatus], frozen=True):
    """The status of the cluster as the receiver sees it."""


class TransferLeadership(NodeMessage[None], frozen=True):
    """To the leader: hand over leadership to `target`, or to any node."""

    target: str | None


class ClusterNode:
    """Implements Node (node.py), which documents its methods, and ReplicatorHost."""

    shares_backup = True
    failover_seconds = FAILOVER_SECONDS

    def __init__(
        self,
        resources: NodeResources,
        config: ClusterConfig,
        port: RaftPort,
        links: NodeLinks,
        stop_server: Callable[[str], None],
        after_election: Callable[[Catalog], Awaitable[None]],
    ) -> None:
        """`stop_server` gets the reason. `after_election` is additional work for a new leader.

        Call `start` before the next await, because other nodes can send requests from now on.
        """
        files = resources.files
        data = resources.data
        self.config = config
        self.links = links
        self._stop_server = stop_server
        self._after_election = after_election
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        self._transfer_task: asyncio.Task[None] | None = None
        self._disk_full_until = 0.0
        #: The latest term in which this node finished its work as a new leader.
        self._ready_term = 0
        #: The latest term in which this node led with all commits of former leaders in its catalog.
        self._catalog_term = 0

        self.cluster = cluster = ClusterReplicator(port, self)
        folders = ReplicaFolders(resources, self, cluster)
        folders.finish_reset()  # before CatchUp reads how far the files are synced
        self.catalog = catalog = Catalog(resources, folders, self)
        self._replicas = replicas = LocalReplicas(catalog, folders, resources.workers)
        self._forwarding = Forwarding(cluster, links, catalog.hold)
        self.peer_snapshots = PeerSnapshots(links, resources.snapshot_stores, lambda: catalog.nodes)
        self._snapshot_copies = SnapshotCopies(catalog, self.peer_snapshots)
        self._bases = BaseFiles(links, cluster.other_nodes, files, data, self.peer_snapshots.fetch_all)
        self.replicated_catalog = ReplicatedCatalog(catalog, replicas, cluster, self.report_io_error)
        self.catchup = CatchUp(
            cluster, links, catalog, replicas, self.replicated_catalog, files, data, self._report_divergence
        )
        self.divergence = Divergence(
            cluster, links, catalog, replicas, self.catchup, self.transfer_leadership, stop_server
        )
        self.divergence.withdraw(folders.withdrawn())
        self.membership = Membership(
            cluster, links, catalog, self.replicated_catalog, files, data,
            partial(self.catchup.install, 0), self.catchup.trim, self.ask_leader,
        )  # fmt: skip
        links.handle(FetchReadIndex, self._handle_barrier)
        links.handle(UpgradeProject, self._handle_upgrade)
        links.handle(FetchStatus, self._handle_status)
        links.handle(TransferLeadership, self._handle_transfer)

    async def start(self, me: NodeRecord, joins: bool) -> None:
        """Start Raft and wait for the catalog. `joins`: this node joins an existing cluster."""
        self.cluster.start()
        joining = self.run(self.membership.join(me)) if joins and not self.membership.has_joined(me) else None
        await self.replicated_catalog.start()
        self.run(self._compare_withdrawn())
        if joining is not None:
            await joining
        self.replicated_catalog.on_nodes_change.append(self._connect_nodes)
        self._connect_nodes()
        self.run(self.catchup.run())
        if self.cluster.leading:
            self.run(self._take_over())
        self.run(self.membership.register(me))

    @property
    def leading(self) -> bool:
        return self.cluster.leading

    @property
    def visible_index(self) -> int:
        return self.cluster.visible_index

    async def close(self) -> None:
        """Hand over leadership, close the catalog, and stop."""
        await self.transfer_leadership()
        await self._flush_journal()
        await self.replicated_catalog.close()
        await self.divergence.close()
        await self._snapshot_copies.close()
        await self.catalog.close()
        for task in self._tasks:
            task.cancel()
        await self._forwarding.close()
        await self.links.close()
        await asyncio.to_thread(self.cluster.stop)
        self.catchup.record_all_synced()

    async def transfer_leadership(self) -> None:
        """Transfer leadership before this node stops, if another node can take over."""
        if self.cluster.leading:
            try:
                async with asyncio.timeout(TRANSFER_SECONDS):
                    await asyncio.wrap_future(self.cluster.port.transfer())
            except (NotProcessed, TimeoutError) as problem:
                logger.warning("leadership was not handed over: %s", problem)

    async def _flush_journal(self) -> None:
        """Before the only member of a cluster stops, write everything from its journal to the files, so that it can
        leave the cluster."""
        if not self.cluster.leading:
            return
        try:
            async with asyncio.timeout(FLUSH_SECONDS):
                status = await asyncio.wrap_future(self.cluster.port.status())
                if len(status.members) == 1:
                    await self.catchup.trim()
        except (ShareliteError, OSError, TimeoutError) as problem:
            logger.warning("some commits are only in the journal, not in the files: %s", problem or "it took too long")

    def _connect_nodes(self) -> None:
        """Connect to every node named in the configuration or the catalog."""
        configured = {name: address.peer for name, address in self.config.nodes.items()}
        self.links.connect(configured | {id: node.peer for id, node in self.catalog.nodes.items()})

    def require_writable(self, project: str) -> None:
        if self._catalog_term != self.cluster.role.term:  # a former leader may have given up the slot
            raise NotLeading
        self.catalog.slots.require_project(project)

    async def other_nodes(self) -> list[str]:
        return await self.cluster.other_nodes()

    async def flush_proposals(self) -> None:
        # Proposals keep their order, so any entry will do. A mutation with an id gets one, even if it changes nothing.
        assert self.catalog.own is not None, "the catalog is loaded before the services start"
        await self.catalog.own.mutate(Mutation("sharelite", Edit(()), MutationId(secrets.token_hex(16), 1)))

    async def fetch_missing(self, project: str) -> None:
        while self.catchup.installing:
            await asyncio.sleep(RETRY_SECONDS)
        if self.cluster.apply_queue(project).first() is None and not await self._replicas.has_files(project):
            await self.divergence.repair(project)

    async def forget_slots(self, slots: Collection[str]) -> None:
        index = self.cluster.delivered
        self.cluster.drop_apply_queues(lambda project: project != CATALOG_ID and slot_of_id(project) in slots)
        for project in await self._replicas.withdrawn():
            if slot_of_id(project) in slots:
                await self._replicas.restore_to_service(project)
        if await self.catchup.sync_all() < index:
            raise Unavailable("a project of this node cannot be synced, so its journal must be kept")

    def submit(self, project: Project, mutation: Mutation) -> asyncio.Future[Outcome]:
        return self._forwarding.submit(project, mutation)

    def resubmit(
        self, project: Project, mutation: Mutation, future: asyncio.Future[Outcome], problem: NotProcessed
    ) -> None:
        self._forwarding.resubmit(project, mutation, future, problem)

    def subscribe(self, project: str, wake: Callable[[], None]) -> None:
        self.cluster.apply_queue(project).subscribe(wake)

    def unsubscribe(self, project: str) -> None:
        apply_queue = self.cluster.apply_queue(project)
        apply_queue.unsubscribe()
        if apply_queue.peek() is not None:  # it arrived while the project was closing
            apply_queue.wake_project()

    def can_repair(self, problem: Exception) -> bool:
        return True

    def repair(self, project: Project, why: str) -> None:
        self._report_divergence(project.id, why)

    def raise_unreadable(self, project: str, problem: Exception) -> NoReturn:
        why = describe_file_error(problem)
        self._report_divergence(project, why)
        raise Quarantined(project, why) from problem

    def _report_divergence(self, project: str, why: str) -> None:
        """A local replica cannot apply the cluster's entries. A comparison with the other nodes decides which is
        wrong."""
        logger.critical("project %s cannot apply the entries of the cluster: %s", project, why)
        self.divergence.compare(project, None, stuck=why or "its files cannot be read")

    def report_missing_files(self, project: str) -> None:
        """A project has no files here. Fetch them, unless its entries are about to arrive."""
        if not self.catchup.installing and project not in self.catalog.withdrawn:
            self.run(self._fetch_missing(project))

    async def _fetch_missing(self, project: str) -> None:
        with suppress(NotLeading):  # the next request for the project tries again
            await self.wait_for_catalog(False)
            if self.cluster.apply_queue(project).first() is None and not await self._replicas.has_files(project):
                logger.critical("project %s has no files on this node", project)
                self.divergence.compare(project, None)

    async def _compare_withdrawn(self) -> None:
        """Compare the projects that were out of service when this node stopped. Only the current catalog shows which of
        them have been deleted."""
        while self.catalog.withdrawn:
            try:
                await self.wait_for_catalog(False)
            except Unavailable:
                await asyncio.sleep(RETRY_SECONDS)
            else:
                self.divergence.compare_withdrawn()
                return

    def report_disk_full(self) -> None:
        """The disk is full. A leader without disk space blocks the whole cluster, so it hands over leadership."""
        self._disk_full_until = self._loop.time() + DISK_FULL_SECONDS
        if self.cluster.leading and (self._transfer_task is None or self._transfer_task.done()):
            logger.error("the disk is full; handing over leadership")
            self._transfer_task = self.run(self.transfer_leadership())

    def report_io_error(self, problem: BaseException) -> None:
        """Stop the server after an error that makes its files unreliable."""
        self._stop_server(f"{type(problem).__name__}: {problem}")

    async def ask_leader(
        self, request: NodeMessage[AnswerT], seconds: float = LEADER_SECONDS, *, work_seconds: float = 0
    ) -> AnswerT:
        deadline = self._loop.time() + seconds
        while self._loop.time() < deadline:
            leader = self.cluster.role.leader_node
            try:
                if leader is not None and (self.cluster.leading or leader != self.links.me):
                    return await self.links.request(leader, request, deadline + work_seconds - self._loop.time())
            except Unreachable as problem:
                if problem.was_sent:
                    raise MutationOutcomeUnknown from None
            except WrongNode:
                pass
            except RemoteError as error:
                if error.code != WrongNode.code:
                    raise
            await asyncio.sleep(POLL_SECONDS)
        raise NotLeading

    async def barrier(self, strict: bool) -> int:
        """An index that covers everything acknowledged before this call. Raises NotLeading."""
        try:
            return await self.ask_leader(FetchReadIndex(strict))
        except (MutationOutcomeUnknown, RemoteError):
            raise NotLeading from None

    async def wait_until_current(self, project: str) -> None:
        await self.wait_for_index(project, await self.barrier(strict=False))

    async def wait_for_catalog(self, strict: bool) -> int:
        index = await self.barrier(strict)
        await self.wait_for_index(CATALOG_ID, index)
        return index

    async def wait_for_index(self, project: str, index: int) -> None:
        try:
            async with asyncio.timeout(CATCH_UP_SECONDS):
                while self.cluster.delivered < index:
                    await asyncio.sleep(POLL_SECONDS)
                await self.replicated_catalog.wait_for_index(CATALOG_ID, index)
                if project != CATALOG_ID:
                    await self.replicated_catalog.wait_for_index(project, index)
        except TimeoutError:
            raise NotLeading from None

    async def wait_until_visible(self, project: str, index: int) -> None:
        try:
            await self.wait_for_index(CATALOG_ID, index)
            if self.catalog.projects.get_stored(project) is not None:
                await self.wait_for_index(project, index)
        except (NotFound, NotProcessed) as problem:
            logger.info("answered before this node applied the change: %s", problem)

    def leader_url(self) -> str:
        url = self._url(self.cluster.role.leader_node or "")
        if url is None:
            raise NotLeading
        return url.rstrip("/")

    async def status(self) -> ClusterStatus:
        try:
            found = await self.ask_leader(FetchStatus(), STATUS_SECONDS)
        except (NotLeading, MutationOutcomeUnknown, RemoteError):
            found = await self._handle_status(self.links.me, FetchStatus())
        return msgspec.structs.replace(found, node=self.links.me, problems=self.problems())

    async def _handle_status(self, node: str, request: FetchStatus) -> ClusterStatus:
        status = await asyncio.wrap_future(self.cluster.port.status())
        reached = status.matched | {status.node: status.delivered}
        role = self.cluster.role
        nodes = [
            ClusterMember(
                member.node,
                role="leader" if member.node == role.leader_node else "follower",
                connected=member.node == status.node or member.node in status.connected,
                behind=status.committed - reached[member.node] if member.node in reached else None,
                url=self._url(member.node),
            )
            for member in status.members
        ]
        return ClusterStatus(self.config.cluster, self.links.me, role.leader_node, role.term, nodes, self.problems())

    def update_metrics(self, metrics: Metrics) -> None:
        cluster = self.cluster
        metrics.set_cluster(
            cluster.leading, cluster.role.term, cluster.delivered, cluster.queued_bytes, self.divergence.withdrawn_count
        )

    def _url(self, node: str) -> str | None:
        address = self.catalog.nodes.get(node) or self.config.nodes.get(node)
        return None if address is None else address.url

    def problems(self) -> list[str]:
        role = self.cluster.role
        found: list[str] = []
        if role.leader_node is None:
            found.append(REMOVED_MESSAGE if self.membership.was_removed else "the cluster has no leader")
        found += [NOT_AUTHENTICATED % node for node in self.links.rejected()]
        if role.leader and self._ready_term != role.term:
            found.append("the new leader is still completing interrupted operations and loading its contracts")
        if self._loop.time() < self._disk_full_until:
            found.append("the disk is full")
        return found + self.divergence.problems()

    async def transfer(self, target: str | None) -> None:
        former = self.cluster.role.leader_node
        with suppress(MutationOutcomeUnknown):  # a former leader may not answer; the loop below checks the result
            await self._run_on_leader(TransferLeadership(target))
        deadline = self._loop.time() + LEADER_SECONDS
        # This node can learn of the new leader before that node knows it, and reports it in its status.
        while self.cluster.role.leader_node in (None, former) or (await self.status()).leader is None:
            if self._loop.time() > deadline:
                raise NotLeading
            await asyncio.sleep(POLL_SECONDS)

    async def remove(self, node: str) -> None:
        await self._run_on_leader(RemoveNode(node))

    async def _run_on_leader(self, request: NodeMessage[None]) -> None:
        try:
            await self.ask_leader(request)
        except RemoteError as error:
            raise ForwardedError(error) from None

    async def _handle_transfer(self, node: str, request: TransferLeadership) -> None:
        """Raises WrongNode if this node does not lead, so that the caller tries another one."""
        try:
            await asyncio.wrap_future(self.cluster.port.transfer(request.target))
        except RaftNotLeader:
            raise WrongNode from None

    def _role_changed(self, role: RaftRole) -> None:
        self._forwarding.role_changed()
        self.replicated_catalog.wake()
        for listener in self.catalog.on_role:
            listener(role.leader)
        if not self.replicated_catalog.ready:
            return
        self.run(self._take_over() if role.leader else self._step_down())
        if role.leader_node is None:
            self.run(self.membership.check_if_removed())

    async def _take_over(self) -> None:
        """Complete interrupted operations as the new leader. A node with a differing replica first tries to hand over
        leadership."""
        term = self.cluster.role.term
        if self.divergence.is_repairing:
            await self.transfer_leadership()
        try:
            # The records in memory follow the catalog's log with a delay, and may lack what the former leader began.
            await self.replicated_catalog.wait_for_index(CATALOG_ID, self.cluster.delivered)
            self._catalog_term = max(self._catalog_term, term)
            await self.catalog.lead()
            await self._after_election(self.catalog)
        except (NotProcessed, NotFound) as problem:
            logger.info("interrupted operations are left to the next leader: %s", problem)
        except ShareliteError:
            logger.exception("cannot complete interrupted operations")
        finally:
            self._ready_term = term

    async def _step_down(self) -> None:
        """End open transactions: after a change of leader, entries from other nodes come first."""
        for project in self.catalog.open_projects():
            for holder in list(project.holders):
                await holder.abort("this node is no longer the leader of the cluster")

    async def _handle_barrier(self, node: str, request: FetchReadIndex) -> int:
        try:
            index = await asyncio.wrap_future(self.cluster.port.read_barrier(request.strict))
            # Internal entries of Raft, such as those after an election, are never delivered.
            return min(index, self.cluster.visible_index)
        except NotProcessed:
            raise WrongNode from None

    async def request_upgrade(self, project: str) -> None:
        if self.cluster.role.leader_node is None:
            return
        try:
            await self.wait_for_index(project, await self.ask_leader(UpgradeProject(project)))
        except (NotProcessed, NotFound, RemoteError) as problem:
            logger.info("project %s was not moved to its newest contract: %s", project, problem)

    async def _handle_upgrade(self, node: str, request: UpgradeProject) -> int:
        if not self.cluster.leading:
            raise WrongNode
        async with self.catalog.hold(request.project) as opened:
            await self.catalog.upgrade_contract(opened)
        return self.cluster.visible_index

    def run(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a task that is cancelled when the node closes."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    # ReplicatorHost: called on other threads

    def open_project(self, project: str) -> None:
        self._call_on_loop(self.replicated_catalog.open_project, project)

    def install(self, index: int) -> None:
        asyncio.run_coroutine_threadsafe(self.catchup.install(index), self._loop).result()

    def fetch_base(self, project: str, base: str) -> None:
        self._bases.fetch(project, base)

    def replicate_base(self, project: str, base: str) -> None:
        self._bases.replicate_base(project, base)

    def on_divergence(self, project: str, seq: int) -> None:
        self._call_on_loop(self.divergence.compare, project, seq)

    def on_published(self, project: str, version: int, hash: str) -> None:
        self._call_on_loop(self._snapshot_copies.copy, project, version, hash)

    def on_role(self, role: RaftRole) -> None:
        self._call_on_loop(self._role_changed, role)

    def on_failure(self, why: str) -> None:
        self._call_on_loop(self._stop_server, why)

    def _call_on_loop(self, function: Callable[..., None], *arguments: object) -> None:
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(function, *arguments)
