"""What a shard adds before its routes: it refuses requests for other slots, and answers other shards (SPEC K)."""

from __future__ import annotations

import hashlib

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from ...common.errors import BadRequest, Conflict, Misrouted, Unauthenticated, WrongShard
from ...shards.request_slots import slot_of_request
from ...shards.router_trust import CLIENT_HEADER, verify_client
from ...shards.shard_client import MAX_MESSAGE_BYTES, MESSAGES_PATH, SIGNATURE_HEADER, signed_digest
from ...shards.shard_links import InShard
from . import request_body
from .backend import Backend, backend

#: Scope key of our HTTP server: a function that counts the connection towards the limits of another address.
SET_ADDRESS = "sharelite.set_address"


class ShardGate:
    """ASGI middleware."""

    def __init__(self, app: ASGIApp, shard: InShard) -> None:
        self._app = app
        self._shard = shard

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        app = self._app
        server: Backend | None = scope["app"].state.backend if scope["type"] != "lifespan" else None
        if server is not None:
            path = scope["path"].removeprefix(scope.get("root_path", ""))
            self._accept_client(scope)
            method = scope.get("method", "GET")
            if method == "POST" and path.startswith(MESSAGES_PATH):
                app = await self._answer(Request(scope, receive), path.removeprefix(MESSAGES_PATH))
            elif (slot := slot_of_request(method, path)) is not None:
                if not server.catalog.slots.owns(slot):
                    server.services.metrics.misdirected.inc()
                    raise WrongShard(slot)
            elif b"shard=" in scope["query_string"]:
                self._check_number(QueryParams(scope["query_string"]).get("shard"))
        await app(scope, receive, send)

    def _check_number(self, wanted: str | None) -> None:
        """A request for another shard's cluster or backup must not take effect here."""
        if wanted is not None and wanted.lstrip("0") != str(self._shard.number).lstrip("0"):
            raise BadRequest(f"this is shard {self._shard.number}; to reach another one, use the address of a router")

    def _accept_client(self, scope: Scope) -> None:
        """Take the client's address from a router. Raises Misrouted."""
        for name, value in scope["headers"]:
            if name == CLIENT_HEADER:
                client = verify_client(self._shard.table.key, self._shard.number, value)
                if client is None:
                    raise Misrouted("the request was meant for another shard, or the router has another key")
                scheme, address = client
                scope["scheme"] = scheme if scope["type"] == "http" else scheme.replace("http", "ws")
                scope["client"] = address, 0
                if SET_ADDRESS in scope:
                    scope[SET_ADDRESS](address)
                return

    async def _answer(self, request: Request, expected: str) -> Response:
        server = backend(request)
        digest = signed_digest(self._shard.table.key, request.headers.get(SIGNATURE_HEADER, ""))
        if expected != str(self._shard.number):
            raise Conflict(f"it is shard {self._shard.number}, not {expected[:8]}; correct the shard table")
        body = await request_body.collect(request, MAX_MESSAGE_BYTES, server.settings.limits.body_seconds)
        if hashlib.sha256(body).hexdigest() != digest:
            raise Unauthenticated
        return Response(await server.services.shards.answer(body), media_type="application/msgpack")
