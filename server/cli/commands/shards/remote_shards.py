"""The routes of `/v1/shards`, for the commands that use them."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import msgspec

from ....cluster.node_links import RemoteError
from ....common.slots import format_slots
from ....shards.shard_status import ShardsStatus
from ...remote_server import RemoteServer, ServerError

#: A `Rebalancer` gives up at these. Any other failure may be that of a router or shard that is restarting.
CODES: dict[int | None, str] = {400: "bad_request", 401: "unauthenticated", 403: "forbidden", 404: "not_found"}


def fetch_status(server: RemoteServer) -> ShardsStatus:
    """Raises ServerError."""
    return msgspec.convert(server.request("GET", "/v1/shards"), ShardsStatus)


class RemoteShards:
    """`ShardOperations` over HTTP. Methods raise RemoteError."""

    def __init__(self, server: RemoteServer) -> None:
        self._server = server

    async def status(self) -> ShardsStatus:
        return msgspec.convert(await self._request("GET", "/v1/shards"), ShardsStatus)

    async def initialize(self) -> None:
        await self._request("POST", "/v1/shards/slots")

    async def move(self, slots: Sequence[str], target: int) -> None:
        await self._request("POST", "/v1/shards/moves", {"slots": format_slots(slots), "to": target})

    async def _request(self, method: str, path: str, body: Any = None) -> Any:
        try:
            return await asyncio.to_thread(self._server.request, method, path, body)
        except ServerError as problem:
            raise RemoteError(CODES.get(problem.status, "unavailable"), str(problem)) from None
