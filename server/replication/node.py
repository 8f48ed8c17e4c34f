"""The interface behind which a standalone server and a cluster node differ. Only `app.py` chooses between them."""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, Protocol

from msgspec import Struct

from ..catalog.catalog import Catalog
from ..cluster.node_links import NodeLinks
from ..cluster.node_messages import AnswerT, NodeMessage
from ..common.metrics import Metrics
from ..project.project_interfaces import Replication
from .peer_snapshots import PeerSnapshots


class ClusterMember(Struct, frozen=True):
    """`behind`: log entries that the node has not received yet."""

    node: str
    role: Literal["leader", "follower"]
    connected: bool
    behind: int | None
    url: str | None


class ClusterStatus(Struct, frozen=True):
    """`node`: the node that answers; `problems`: what keeps that node from being ready."""

    cluster: str
    node: str
    leader: str | None
    term: int
    nodes: list[ClusterMember]
    problems: list[str]


class Node(Replication, Protocol):
    """This server's part in holding projects: `SingleServer` or `ClusterNode`. Event loop's thread.

    Projects and the catalog see only `Replication`; the API and the services around the catalog also use the rest.
    """

    catalog: Catalog
    links: NodeLinks
    peer_snapshots: PeerSnapshots
    #: Whether other nodes write to the same backup, which may then be ahead of this one.
    shares_backup: bool

    @property
    def visible_index(self) -> int:
        """An index that covers every answer that this node has given."""

    async def ask_leader(self, request: NodeMessage[AnswerT], *, work_seconds: float = 0) -> AnswerT:
        """Send a request to the leader, which may be this node. `work_seconds`: additional time for its answer. Raises
        NotLeading if there is none, MutationOutcomeUnknown if the request may have had an effect, and RemoteError."""

    def leader_url(self) -> str:
        """The URL of another node that leads, for clients. Raises NotLeading."""

    async def wait_for_index(self, project: str, index: int) -> None:
        """Wait until the catalog and a project include everything up to an index. Raises NotFound, or NotLeading on
        timeout."""

    async def wait_until_visible(self, project: str, index: int) -> None:
        """Wait until this node shows a change that was made through it. A project deleted meanwhile is not an error."""

    async def other_nodes(self) -> list[str]:
        """The other members of the cluster."""

    async def flush_proposals(self) -> None:
        """Wait until each entry that was proposed so far is in its apply queue here, or can never be committed. Leader
        only; raises NotProcessed."""

    async def fetch_missing(self, project: str) -> None:
        """Fetch a project from the other nodes if this one has no files of it, and wait for that."""

    async def forget_slots(self, slots: Collection[str]) -> None:
        """Make sure that no entry of these slots' projects is applied again, even after a restart. They may return
        with longer logs, and old entries would rebuild a part of one. Raises Unavailable."""

    def problems(self) -> list[str]:
        """Reasons not to send requests to this node; empty if it is healthy."""

    def update_metrics(self, metrics: Metrics) -> None:
        """Set the metrics of replication."""

    async def status(self) -> ClusterStatus:
        """The status of the cluster from the leader, or from this node if there is none. Raises NotClustered."""

    async def transfer(self, target: str | None) -> None:
        """Transfer leadership to `target`, or to any node. Raises NotClustered, MembershipRejected, NotLeading,
        ForwardedError."""

    async def remove(self, node: str) -> None:
        """Remove a node from the cluster. Raises NotClustered, MembershipRejected, NotLeading, MutationOutcomeUnknown,
        ForwardedError."""
