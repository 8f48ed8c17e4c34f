"""Forwards an HTTP request to the leader over the links between nodes (SPEC K56).

The node that received the request authenticates the client. The leader trusts it, because clients cannot reach these
links.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

import msgspec

from ..auth import Identity
from ..cluster.forwarding import ANSWER_SECONDS, ForwardedError
from ..cluster.node_links import RemoteError

if TYPE_CHECKING:
    from .cluster_node import ClusterNode

Header = tuple[bytes, bytes]
#: Routes whose time depends on the amount of data. The leader gets as long for them as for a mutation.
BULK_ROUTES = re.compile(r"/v1/projects/[^/]+/(csv|rollback|merge)|/v1/contracts/[^/]+")


async def forward_to_leader(
    node: ClusterNode,
    identity: Identity,
    method: str,
    path: str,
    body: bytes,
    query: bytes,
    headers: Iterable[Header],
) -> tuple[int, int, list[Header], bytes]:
    """Return the cluster's index after the request, the status, headers and body. Raises NotLeading (the request had no
    effect), MutationOutcomeUnknown, ForwardedError."""
    content = [method, path, query, [list(each) for each in headers], body, msgspec.to_builtins(identity)]
    seconds = ANSWER_SECONDS if BULK_ROUTES.fullmatch(path) else 0
    try:
        index, status, response_headers, answer = await node.ask_leader("http", content, work_seconds=seconds)
    except RemoteError as error:
        raise ForwardedError(error) from None
    return index, status, [(name, value) for name, value in response_headers], answer
