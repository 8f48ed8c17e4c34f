"""Lets an administrator choose the correct replica of a project if no majority of nodes agrees (SPEC K72).

No node serves the project at that point, so its state is read from the files. The chosen node keeps its rows, even if
its log does not produce them, and the other nodes copy them. Event loop's thread.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from typing import Any

import apsw
import msgspec
from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.project_folders import ReplicaFiles
from ..cluster.cluster_replicator import ClusterReplicator
from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..errors import NotProcessed, Quarantined, ShareliteError

logger = logging.getLogger(__name__)

REQUEST_SECONDS = 10.0
#: Seconds for reading all rows of a large project.
ACCEPT_SECONDS = 600.0


class ReplicaChoiceRejected(NotProcessed):
    """The choice cannot be made. The message gives the reason and the next step."""

    code = "replica_choice_rejected"


class ReplicaState(Struct, frozen=True):
    """A node's replica of a project, or the problem that prevented reading it."""

    node: str
    replica: ReplicaFiles | None
    problem: str | None


class ReplicaChoice:
    """`is_suspect` tells whether a project is under comparison here; `stuck` has the reasons why replicas reject new
    entries."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        links: NodeLinks,
        catalog: Catalog,
        is_suspect: Callable[[str], bool],
        stuck: Mapping[str, str],
    ) -> None:
        self._cluster = cluster
        self._links = links
        self._catalog = catalog
        self._is_suspect = is_suspect
        self._stuck = stuck
        #: The chosen node by project.
        self.chosen: dict[str, str] = {}
        links.handle("replica", self._handle_replica)
        links.handle("choose", self._handle_choose)
        links.handle("chosen", self._handle_chosen)

    async def replicas(self, project: str) -> list[ReplicaState]:
        """The replica of each node. Raises NotFound."""
        self._catalog.projects.get(project)
        return [
            await self._replica(node, project) for node in sorted([self._links.me, *await self._cluster.other_nodes()])
        ]

    async def choose(self, project: str, node: str, by: str) -> None:
        """Make one node's replica the correct one. Raises ReplicaChoiceRejected, Unreachable, RemoteError."""
        others = await self._cluster.other_nodes()
        if not self._is_suspect(project):
            raise ReplicaChoiceRejected(f"the replicas of project {project} agree, so there is nothing to choose")
        if node not in (self._links.me, *others):
            raise ReplicaChoiceRejected(
                f"the cluster has no node {node}; choose one of {', '.join(sorted((self._links.me, *others)))}"
            )
        if unreachable := set(others) - set(self._links.reachable()):
            raise ReplicaChoiceRejected(
                f"node {', '.join(sorted(unreachable))} cannot be reached and may agree with another one; start it, or "
                "remove it with `sharelite cluster remove`"
            )
        logger.warning("project %s: %s chose the replica of node %s", project, by, node)
        await self._links.request(node, "choose", [project, by], ACCEPT_SECONDS)
        self.chosen[project] = node
        self._links.notify_all("chosen", [project, node, by])

    async def _replica(self, node: str, project: str) -> ReplicaState:
        try:
            return msgspec.convert(await self._links.request(node, "replica", project, REQUEST_SECONDS), ReplicaState)
        except (Unreachable, RemoteError) as problem:
            return ReplicaState(node, None, str(problem))

    async def _handle_replica(self, node: str, project: Any) -> Any:
        try:
            found = await self._catalog.replicas.describe(project)
            problem = self._stuck.get(project)
        except (apsw.Error, OSError) as error:
            found = None
            problem = f"its files cannot be read: {error}"
        return msgspec.to_builtins(ReplicaState(self._links.me, found, problem))

    async def _handle_choose(self, node: str, content: Any) -> None:
        """Accept this node's rows as they are."""
        project, by = content
        why = Quarantined(project, "an administrator is choosing the correct replica")
        logger.warning("project %s: the rows of this node are now the correct ones, chosen by %s", project, by)
        try:
            await self._catalog.replicas.accept(project, why)
        except ShareliteError as problem:
            raise ReplicaChoiceRejected(f"the replica of node {self._links.me} cannot be used: {problem}") from None
        self.chosen[project] = self._links.me

    async def _handle_chosen(self, node: str, content: Any) -> None:
        project, chosen, by = content
        if self._is_suspect(project) and chosen != self._links.me:
            logger.warning("project %s: copying the replica of node %s, chosen by %s", project, chosen, by)
            self.chosen[project] = chosen
