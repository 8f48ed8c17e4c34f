"""Detects and repairs replicas that differ between nodes (SPEC K13, K14).

Each entry states its proposer's digests of rows and log. On a mismatch, all nodes compare their digests and the
majority decides. A replica in the minority is taken out of service and fetched from correct nodes, and its node gives
up leadership. Without a majority, no node serves the project. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping

from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.project_folders import FilesNotHere
from ..cluster.cluster_replicator import ClusterReplicator
from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..cluster.replica_vote import Digests, ReplicaVote, vote
from ..common.errors import NotFound, Quarantined, ShareliteError
from ..common.names import CATALOG_ID
from .catch_up import CatchUp, NodeBehind
from .local_replicas import LocalReplicas
from .replica_folders import ReplicaFault

logger = logging.getLogger(__name__)

REQUEST_SECONDS = 15.0
#: Seconds a node may take to catch up with the node that asks for its digests.
CATCH_UP_SECONDS = 5.0
POLL_SECONDS = 0.05
#: Seconds until all nodes are asked again, if there was no majority or a repair failed.
RETRY_SECONDS = 2.0
COPYING = ReplicaFault("it is being copied from other nodes", is_being_copied=True)
NO_MAJORITY = (
    "no majority of the nodes has the same data{here}. Restore it from the backup with `sharelite restore --url URL "
    "--project {project} --as NAME`, adding `--version` with an earlier version if that fails. Then delete this project"
)
VOTE_DESCRIPTIONS = {
    "differs": "it differs from the majority",
    "no_majority": "no majority of the nodes agrees",
    "undecided": "too few nodes have answered",
}


class ReplicaDigests(Struct, frozen=True):
    """The digests after recent entries, by seq; None if the replica is damaged."""

    by_seq: dict[int, bytes] | None


class FetchDigests(NodeMessage[ReplicaDigests], frozen=True):
    """The digests of a replica that includes everything up to `raft_index`."""

    project: str
    raft_index: int


class CompareReplicas(NodeMessage[None], frozen=True):
    """The sender has found a difference, at the entry `seq` if it knows one."""

    project: str
    seq: int | None


class Divergence:
    """Compares and repairs replicas. `transfer_leadership` makes another node the leader; `stop_server` stops this
    node."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        links: NodeLinks,
        catalog: Catalog,
        replicas: LocalReplicas,
        catchup: CatchUp,
        transfer_leadership: Callable[[], Awaitable[None]],
        stop_server: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self._links = links
        self._catalog = catalog
        self._replicas = replicas
        self._catchup = catchup
        self._transfer_leadership = transfer_leadership
        self._stop_server = stop_server
        #: Comparisons in progress, by project.
        self._comparisons: dict[str, asyncio.Task[None]] = {}
        self._failing = catchup.failing
        links.handle(FetchDigests, self._handle_digests)
        links.handle(CompareReplicas, self._handle_compare)

    def problems(self) -> list[str]:
        """Problems of this node's replicas, as sentences."""
        found = [str(problem) for problem in self._catalog.withdrawn.values()]
        compared = [project for project in self._comparisons if project not in self._catalog.withdrawn]
        return found + [f"the nodes are comparing their replicas of project {project}" for project in compared]

    @property
    def withdrawn_count(self) -> int:
        """Number of projects out of service on this node."""
        return len(self._catalog.withdrawn)

    @property
    def is_repairing(self) -> bool:
        """Whether other nodes have a correct replica that this node lacks, so that one of them should lead."""
        return any(fault.is_being_copied for fault in self._failing.values())

    def withdraw(self, faults: Mapping[str, ReplicaFault]) -> None:
        """At the start, before anything is served: take the projects out of service that were so when this node
        stopped."""
        for project, fault in faults.items():
            self._catalog.withdrawn[project] = Quarantined(project, fault.why)
            if fault.is_being_copied:
                self._failing[project] = fault

    def compare_withdrawn(self) -> None:
        """Compare all projects that are out of service. Call it when the catalog is loaded."""
        for project in self._catalog.withdrawn:
            self.compare(project, None)

    def compare(self, project: str, seq: int | None, stuck: str | None = None) -> None:
        """Start a comparison for a project. `stuck`: why this replica rejects new entries."""
        if stuck is not None:
            self._failing[project] = ReplicaFault(stuck)
        if project not in self._comparisons:
            task = self._comparisons[project] = asyncio.create_task(self._repair_until_agreed(project, seq))
            task.add_done_callback(lambda _: self._comparisons.pop(project, None))

    async def repair(self, project: str) -> None:
        """Compare a project, and wait until this replica agrees with the majority."""
        self.compare(project, None)
        await asyncio.wait([self._comparisons[project]])

    async def close(self) -> None:
        tasks = list(self._comparisons.values())
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    async def _repair_until_agreed(self, project: str, seq: int | None) -> None:
        """Compare and repair until this replica agrees with the majority."""
        notified = False
        rebuilt = False
        reported = ""
        while project == CATALOG_ID or self._catalog.projects.get_stored(project) is not None:
            repaired = False
            try:
                verdict = await self._vote(project, seq)
                if verdict.result not in ("agrees", reported):
                    logger.critical(
                        "project %s: comparing the replica of this node: %s", project, VOTE_DESCRIPTIONS[verdict.result]
                    )
                    reported = verdict.result
                if not notified:  # the other nodes must compare as well, to find the wrong replica
                    self._links.notify_all(CompareReplicas(project, seq))
                    notified = True
                if verdict.result == "agrees":
                    await self._restore_to_service(project)
                    logger.warning("project %s agrees with the majority again", project)
                    return
                if verdict.result == "differs":
                    rows = rebuilt
                    rebuilt = True
                    await self._repair(project, verdict.majority, rows)
                    repaired = True
                elif verdict.result == "no_majority" and project != CATALOG_ID:  # keep using the catalog
                    here = f" (here: {self._failing[project].why})" if project in self._failing else ""
                    fault = ReplicaFault(NO_MAJORITY.format(here=here, project=project))
                    await self._take_out_of_service(project, fault)
            except (ShareliteError, OSError) as problem:
                logger.error("project %s could not be compared or repaired, retrying: %s", project, problem)
            if repaired:
                seq = None
            else:
                await asyncio.sleep(RETRY_SECONDS)
        self._failing.pop(project, None)  # the project was deleted
        self._catalog.withdrawn.pop(project, None)
        if self._catalog.projects.was_deleted(project):  # the reason in its marker may quote values
            await self._replicas.restore_to_service(project)

    async def _vote(self, project: str, seq: int | None) -> ReplicaVote:
        index = self._cluster.delivered
        others = await self._cluster.other_nodes()
        requests = asyncio.gather(*[self._request_digests(node, project, index) for node in others])
        own, answers = await asyncio.gather(self._own_digests(project, index), requests)
        by_node: dict[str, Digests | None] = {self._links.me: own}
        by_node |= {node: answer.by_seq for node, answer in zip(others, answers, strict=True) if answer is not None}
        return vote(self._links.me, by_node, len(others) + 1, seq)

    async def _request_digests(self, node: str, project: str, index: int) -> ReplicaDigests | None:
        """The digests of another node; None if it does not answer."""
        try:
            return await self._links.request(node, FetchDigests(project, index), REQUEST_SECONDS)
        except (Unreachable, RemoteError) as problem:
            logger.warning("node %s did not send its digests of project %s: %s", node, project, problem)
            return None

    async def _own_digests(self, project: str, index: int) -> dict[int, bytes] | None:
        """Digests after this replica's recent entries, including everything up to an index; None if it is damaged."""
        if project in self._failing:
            return None
        apply_queue = self._cluster.apply_queue(project)
        try:
            async with self._catchup.hold(project) as opened:
                if opened is None:
                    raise NotFound("project", project)
                await opened.apply_delivered(lambda: apply_queue.is_pending(index))
                await opened.record_digests()
        except FilesNotHere:
            return None
        return apply_queue.digests()

    async def _handle_digests(self, node: str, request: FetchDigests) -> ReplicaDigests:
        try:
            async with asyncio.timeout(CATCH_UP_SECONDS):
                while self._cluster.delivered < request.raft_index:
                    await asyncio.sleep(POLL_SECONDS)
        except TimeoutError:
            raise NodeBehind from None
        return ReplicaDigests(await self._own_digests(request.project, request.raft_index))

    async def _handle_compare(self, node: str, request: CompareReplicas) -> None:
        if request.project not in self._comparisons:
            verdict = await self._vote(request.project, request.seq)
            if verdict.result != "agrees":
                self.compare(request.project, request.seq)

    async def _take_out_of_service(self, project: str, fault: ReplicaFault) -> None:
        """Take a project out of service, also after a restart."""
        if project == CATALOG_ID:
            self._replicas.abandon_catalog()
            self._stop_server("the catalog differs from the cluster's; restart this node to copy it from the others")
            raise Quarantined(project, fault.why)
        served = project not in self._catalog.withdrawn
        problem = self._catalog.withdrawn[project] = Quarantined(project, fault.why)
        if served:
            for listener in self._catalog.on_withdraw:
                listener(project, problem)
        await self._replicas.withdraw(project, fault)

    async def _restore_to_service(self, project: str) -> None:
        """Serve a project again. Its files are synced first, because the journal may lack entries that were copied."""
        self._failing.pop(project, None)
        if project in self._catalog.withdrawn:
            await self._catchup.sync(self._cluster.apply_queue(project), self._cluster.delivered)
            await self._replicas.restore_to_service(project)
            del self._catalog.withdrawn[project]

    async def _repair(self, project: str, sources: frozenset[str], rows: bool) -> None:
        """Set the local files aside and fetch the log from correct nodes. `rows`: copy their rows too, because the log
        alone did not repair the replica."""
        await self._take_out_of_service(project, COPYING)
        self._failing[project] = COPYING  # without data, this replica cannot take part in comparisons
        await self._transfer_leadership()
        apply_queue = self._cluster.apply_queue(project)
        apply_queue.pause(self._cluster.synced_index)
        try:
            await self._replicas.set_aside_files(project, Quarantined(project, COPYING.why))
            self._failing[project] = COPYING  # the former files may have reported another reason until now
            await self._catchup.fetch(project, self._cluster.delivered, sources, rows)
        finally:
            apply_queue.resume()
        async with self._catchup.hold(project) as opened:
            if opened is not None:
                await opened.apply_delivered(lambda: apply_queue.first() is not None)
        if not self._failing[project].is_being_copied:
            raise Quarantined(project, self._failing[project].why)
        del self._failing[project]
        logger.warning("project %s was copied from nodes %s", project, ", ".join(sorted(sources)))
