"""Helpers for responses, shared by several routes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import AsyncExitStack, aclosing
from typing import Any

import msgspec
from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

NDJSON = "application/x-ndjson"
#: Headers of responses that are generated while they are sent: neither caches nor proxies may hold them back.
STREAMING_HEADERS: Mapping[str, str] = {"cache-control": "no-store", "x-accel-buffering": "no"}


def json_response(value: Any, status: int = 200) -> Response:
    """A JSON response that must not be cached."""
    return encoded_response(msgspec.json.encode(value), status)


def encoded_response(json: bytes, status: int = 200) -> Response:
    """Like `json_response`, for a value that is encoded already."""
    return Response(json, status, {"cache-control": "no-store"}, "application/json")


async def prefetch_first(content: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Wait for the first piece, so that early failures become error responses instead of broken connections."""
    first = await anext(content, b"")

    async def all_pieces() -> AsyncGenerator[bytes]:
        async with aclosing(content):
            yield first
            async for piece in content:
                yield piece

    return all_pieces()


class Stream(StreamingResponse):
    """A streaming response that keeps its project open until it ends."""

    def __init__(
        self,
        content: AsyncGenerator[bytes],
        media_type: str,
        stack: AsyncExitStack,
        headers: Mapping[str, str] = STREAMING_HEADERS,
    ) -> None:
        super().__init__(content, 200, headers, media_type)
        self._content = content
        self._stack = stack.pop_all()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async with self._stack, aclosing(self._content):
            if scope["method"] == "HEAD":  # creating the body would be wasted work, and it may be endless
                await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
                await send({"type": "http.response.body", "body": b""})
                return
            await super().__call__(scope, receive, send)
