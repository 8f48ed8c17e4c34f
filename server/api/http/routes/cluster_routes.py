"""The cluster of this server: its members and leader, and how to change them."""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType

from ....common.errors import BadRequest
from ....replication.node import ClusterStatus
from ....service.permissions import ServerAction
from ..api_route import RouteCall, RouteList

routes = RouteList()


class ClusterChange(Struct, forbid_unknown_fields=True):
    """Exactly one of the members. `transfer`: the new leader, or null for the most up-to-date follower."""

    remove: str | UnsetType = UNSET
    transfer: str | None | UnsetType = UNSET


@routes.get("/v1/cluster", ServerAction.MANAGE_CLUSTER)
async def get_cluster(call: RouteCall) -> ClusterStatus:
    """Get the state of the cluster."""
    return await call.operator.cluster_status()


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
