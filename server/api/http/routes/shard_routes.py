"""The shards of this deployment, and moves of slots between them. Any shard answers for all."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from ....common.slots import SLOTS, parse_slots
from ....service.permissions import ServerAction
from ....shards.shard_status import ShardsStatus
from ..api_route import RouteCall, RouteList

routes = RouteList()


class NewMove(Struct, forbid_unknown_fields=True):
    """`slots`: such as `40-7f` or `00-0f,3c`. `to`: the number of a shard."""

    slots: Annotated[str, Meta(max_length=6 * len(SLOTS))]
    to: Annotated[int, Meta(ge=0, lt=len(SLOTS))]


@routes.get("/v1/shards", ServerAction.MANAGE_SHARDS)
async def get_shards(call: RouteCall) -> ShardsStatus:
    """Get the shards with their slots, the unfinished moves, and any problems."""
    return await call.operator.shards.status()


@routes.post("/v1/shards/slots", ServerAction.MANAGE_SHARDS)
async def initialize_slots(call: RouteCall) -> None:
    """Give all slots of a new deployment to shard 0.

    It does nothing if shard 0 has had slots. It fails unless all shards answer, and none has ever had one.
    """
    await call.operator.shards.initialize()


@routes.post("/v1/shards/moves", ServerAction.MANAGE_SHARDS)
async def start_move(call: RouteCall, body: NewMove) -> None:
    """Begin to move slots to a shard.

    The move continues in the background, also after crashes. You can repeat the request.
    """
    await call.operator.shards.move(parse_slots(body.slots), body.to)


@routes.delete("/v1/shards/moves", ServerAction.MANAGE_SHARDS)
async def cancel_moves(call: RouteCall) -> None:
    """Cancel the moves of all slots that their source still serves."""
    await call.operator.shards.cancel_moves()
