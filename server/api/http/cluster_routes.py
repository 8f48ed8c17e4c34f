"""The cluster of this server: its members and leader, and how to change them."""

from __future__ import annotations

from typing import Literal

from msgspec import UNSET, Struct, UnsetType, convert

from ...errors import BadRequest
from ...service.permissions import ServerAction
from .api_route import RouteCall, RouteList

routes = RouteList()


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


@routes.get("/v1/cluster", ServerAction.VIEW_CLUSTER)
async def get_cluster(call: RouteCall) -> ClusterStatus:
    """Get the state of the cluster."""
    return convert(await call.operator.cluster_status(), ClusterStatus)


@routes.post("/v1/cluster", ServerAction.MANAGE_CLUSTER)
async def change_cluster(call: RouteCall, body: ClusterChange) -> ClusterStatus:
    """Remove a node, or transfer leadership.

    You can send this to any node.
    """
    if (body.remove is UNSET) == (body.transfer is UNSET):
        raise BadRequest("give exactly one of `remove` and `transfer`")
    if body.remove is not UNSET:
        await call.operator.remove_node(body.remove)
    elif body.transfer is not UNSET:
        await call.operator.transfer_leadership(body.transfer)
    return await get_cluster(call)
