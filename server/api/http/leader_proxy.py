"""Forwards writing requests from followers to the leader of the cluster (SPEC K4).

The follower responds when it has applied the result itself, so that the client can read its own write. Mutations have
their own path, with their ids. The follower authenticates the caller and passes the identity on over the cluster's
internal links, which clients cannot reach.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ...cluster.forwarding import WrongNode
from ...common.errors import Misrouted, ShareliteError, TooLarge
from ...replication.forwarded_requests import ForwardedRequest, ForwardedResponse, forward_to_leader
from . import error_responses, request_body
from .backend import IDENTITY, SHARE, Backend

if TYPE_CHECKING:
    from ...replication.node import Node

SAFE_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
#: Request headers that routes use.
FORWARDED_HEADERS = frozenset(
    {b"content-type", b"content-encoding", b"accept", b"if-match", b"if-none-match", b"x-request-id"}
)
#: Routes that forward requests to the leader themselves, where necessary.
FORWARDED_BY_ROUTE = re.compile(r"/v1/projects/[^/]+/(mutations|sql)|/v1/cluster|/v1/shards/.*")
#: Routes whose writes prove leadership by themselves, and routes about the cluster and the shards.
PROVEN_BY_ROUTE = re.compile(r"/v1/projects/[^/]+/(mutations|sql|transactions.*)|/v1/cluster|/v1/shards/.*")
#: Every node stores the pieces of assets itself, even without a leader.
ASSET_PIECE = re.compile(r"/v1/projects/[^/]+/assets/[^/]+/[0-9]+")
#: The project that a request is for, or that its response has created.
PROJECT_PATH = re.compile(r"/v1/projects/([^/]+)")
#: For larger bodies, clients are redirected to the leader.
MAX_BODY = 32 << 20


class LeaderProxy:
    """Middleware that forwards requests which this node cannot handle."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        server: Backend | None = getattr(scope["app"].state, "backend", None) if scope["type"] == "http" else None
        path = scope["path"].removeprefix(scope.get("root_path", "")) if server is not None else ""
        # All import requests are for the leader, because the uploads are there.
        if server is None or (scope["method"] in SAFE_METHODS and not path.startswith("/v1/imports")):
            await self._app(scope, receive, send)
            return
        if ASSET_PIECE.fullmatch(path):
            await self._app(scope, receive, send)
            return
        leading = server.node.leading
        if IDENTITY in scope and not leading:
            raise WrongNode
        response: ASGIApp = self._app
        try:
            if leading and not PROVEN_BY_ROUTE.fullmatch(path):
                # This node may have been deposed without knowing it, and a rejection writes no log entry that would
                # show this. So it first proves that it still leads (SPEC K5).
                await server.node.wait_for_catalog(strict=False)
            elif not leading and not FORWARDED_BY_ROUTE.fullmatch(path):
                response = await _forward(Request(scope, receive), path, server, server.node)
        except ShareliteError as problem:
            response = error_responses.response(problem)
        await response(scope, receive, send)


async def _forward(request: Request, path: str, server: Backend, node: Node) -> Response:
    """The response of the leader. If the body is too large to forward, the client is redirected there (RFC 9110 section
    15.4.8). Raises HttpError if the body arrives too slowly."""
    identity = await server.identity(request)
    request.scope[SHARE] = server.share(request, identity)  # only the leader checks the caller's access
    body = None
    if int(request.headers.get("content-length", "0") or 0) <= MAX_BODY:
        with suppress(TooLarge):
            body = await request_body.collect(request, MAX_BODY, server.settings.limits.body_seconds)
    if body is None:
        if server.services.shards.table is not None:  # clients cannot reach the nodes of a shard, but a router can
            raise Misrouted("only the leader of this shard accepts a body of this size")
        query = f"?{request.url.query}" if request.url.query else ""
        return RedirectResponse(f"{node.leader_url()}{request.url.path}{query}", 307)
    headers = [(name, value) for name, value in request.scope["headers"] if name in FORWARDED_HEADERS]
    answer = await forward_to_leader(node, identity, request.method, path, body, request.scope["query_string"], headers)
    if answer.status < 400:
        changed = PROJECT_PATH.search(dict(answer.headers).get(b"location", b"").decode()) or PROJECT_PATH.match(path)
        await node.wait_until_visible(changed[1] if changed else "", answer.index)
    response = Response(answer.body, answer.status)
    response.raw_headers = answer.headers
    return response


def forwarded_request_handler(
    app: ASGIApp, state: Any, delivered: Callable[[], int]
) -> Callable[[str, ForwardedRequest], Awaitable[ForwardedResponse]]:
    """The leader's handler for forwarded requests."""

    async def handle(node: str, request: ForwardedRequest) -> ForwardedResponse:
        scope: dict[str, Any] = {
            "type": "http",
            "asgi": {"version": "3.0"},
            "http_version": "1.1",
            "method": request.method,
            "scheme": "http",
            "path": request.path,
            "raw_path": request.path.encode(),
            "root_path": "",
            "query_string": request.query,
            "headers": [*request.headers, (b"content-length", b"%d" % len(request.body))],
            "client": (node, 0),
            "server": None,
            "app": state,
            IDENTITY: request.identity,
        }
        received: list[Message] = [{"type": "http.request", "body": request.body, "more_body": False}]
        sent: list[Message] = []

        async def receive() -> Message:
            return received.pop() if received else {"type": "http.disconnect"}

        async def send(message: Message) -> None:
            sent.append(message)

        try:
            await app(scope, receive, send)
        except WrongNode:
            raise
        except (ShareliteError, HTTPException) as problem:
            sent.clear()
            await error_responses.to_response(scope, problem)(scope, receive, send)
        start, *parts = sent
        body = b"".join([part["body"] for part in parts])
        return ForwardedResponse(delivered(), start["status"], list(start["headers"]), body)

    return handle
