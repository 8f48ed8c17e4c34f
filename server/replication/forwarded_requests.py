"""Forwards an HTTP request to the leader over the links between nodes (SPEC K4).

The node that received the request authenticates the client. The leader trusts it, because clients cannot reach these
links.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec import Struct

from ..access.auth import Identity
from ..cluster.forwarding import ANSWER_SECONDS, ForwardedError
from ..cluster.node_links import RemoteError
from ..cluster.node_messages import NodeMessage

if TYPE_CHECKING:
    from .node import Node

Header = tuple[bytes, bytes]


class ForwardedResponse(Struct, frozen=True):
    """`index`: the cluster's index after the request."""

    index: int
    status: int
    headers: list[Header]
    body: bytes


class ForwardedRequest(NodeMessage[ForwardedResponse], frozen=True):
    """To the leader: answer the HTTP request of a user whom the sender has authenticated."""

    identity: Identity
    method: str
    path: str
    query: bytes
    headers: list[Header]
    body: bytes


async def forward_to_leader(
    node: Node,
    identity: Identity,
    method: str,
    path: str,
    body: bytes,
    query: bytes,
    headers: Iterable[Header],
) -> ForwardedResponse:
    """Raises NotLeading (the request had no effect), MutationOutcomeUnknown, ForwardedError."""
    request = ForwardedRequest(identity, method, path, query, list(headers), body)
    try:
        return await node.ask_leader(request, work_seconds=ANSWER_SECONDS)
    except RemoteError as error:
        raise ForwardedError(error) from None
