"""The cluster of this server: its members and leader, and how to change them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from msgspec import UNSET, Struct, UnsetType, convert

from ...errors import BadRequest, ShareliteError
from .api_route import RouteCall
from .backend import Backend

if TYPE_CHECKING:
    from ...replication.cluster_node import ClusterNode


class NotClustered(ShareliteError):
    code = "not_found"
    message = "this server does not belong to a cluster"


class ClusterMember(Struct):
    """`behind`: log entries that the node has not received yet."""

    node: str
    role: Literal["leader", "follower"]
    connected: bool
    behind: int | None
    url: str | None


class ClusterStatus(Struct):
    """`node`: the node that answers; `problems`: what keeps that node from being ready."""

    cluster: str
    node: str
    leader: str | None
    term: int
    nodes: list[ClusterMember]
    problems: list[str]


class ClusterChange(Struct, forbid_unknown_fields=True):
    """Exactly one of the members. `transfer`: the new leader, or null for the most up-to-date follower."""

    remove: str | UnsetType = UNSET
    transfer: str | None | UnsetType = UNSET


async def get_cluster(call: RouteCall) -> ClusterStatus:
    """Get the state of the cluster."""
    return convert(await _node(call.server).status(), ClusterStatus)


async def change_cluster(call: RouteCall, body: ClusterChange) -> ClusterStatus:
    """Remove a node, or transfer leadership.

    You can send this to any node.
    """
    node = _node(call.server)
    if (body.remove is UNSET) == (body.transfer is UNSET):
        raise BadRequest("give exactly one of `remove` and `transfer`")
    if body.remove is not UNSET:
        await node.remove(body.remove)
    elif body.transfer is not UNSET:
        await node.transfer(body.transfer)
    return await get_cluster(call)


def _node(server: Backend) -> ClusterNode:
    """Raises NotClustered."""
    if server.node is None:
        raise NotClustered
    return server.node
