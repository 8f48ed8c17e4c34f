"""Request bodies and queries: read with size and time limits, then decoded into structs."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Awaitable, Callable
from typing import Annotated, Generic, TypeVar

import msgspec
from msgspec import Meta, Struct
from starlette.requests import Request

from ...common.errors import BadRequest, TooLarge, Unavailable
from ...common.json_values import SAFE_INTEGER, decoded_size
from ...processes.request_threads import offload
from .backend import backend
from .error_responses import HttpError

T = TypeVar("T")
Pause = Callable[[], Awaitable[None]]
Decoded = TypeVar("Decoded")
#: Numbers that JavaScript represents exactly; a version that exists is at least 1.
NonNegative = Annotated[int, Meta(ge=0, lt=SAFE_INTEGER)]
Version = Annotated[int, Meta(ge=1, lt=SAFE_INTEGER)]
#: The id of a client and its counter: 1, 2, 3 ...
MutationId = tuple[Annotated[str, Meta(pattern="^[0-9a-f]{32}$")], Version]
PageSize = Annotated[int, Meta(ge=1, le=200)]
Tag = Annotated[str, Meta(max_length=256)]
#: Minimum transfer rate in bytes per second, after an initial grace period.
MIN_BYTES_PER_SECOND = 100 * 1024
#: Larger bodies are decoded in a thread, because they would block the event loop.
LARGE_BYTES = 256 * 1024
DRAIN_BYTES = 64 * 1024 * 1024
DRAIN_SECONDS = 10.0
#: Scope key. If it is true, our HTTP server drops the rest of the body as it arrives, instead of buffering it.
DISCARD_BODY = "sharelite.discard_body"


class VersionQuery(Struct):
    """Without `version`: the current one."""

    version: Version | None = None


class JsonBody(Generic[T]):
    """A mutation or SQL request in the format `T`. It has a decoder of its own, which hashes parts of it as they were
    sent, to recognize retries."""

    def __init__(self, request: Request) -> None:
        self._request = request

    async def decode(self, decoder: Callable[[bytes], Decoded]) -> Decoded:
        """Read and decode it. Raises as `read` and the decoder."""
        limits = backend(self._request).settings.limits
        raw = await read(self._request, limits.mutation, limits.body_seconds)
        return await offload(decoder, raw) if len(raw) > LARGE_BYTES else decoder(raw)


class BinaryBody:
    """A body of the type application/octet-stream."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self._is_read = False

    async def discard(self) -> None:
        """Call this before a request is refused, so that its client reads the response."""
        if not self._is_read and "expect" not in self._request.headers:
            await _drain(self._request)

    async def read(self, limit: int, pause: Pause | None = None, expected: int = 0) -> bytes:
        """See `collect`. Raises TooLarge, HttpError."""
        request = self._request
        kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if kind != "application/octet-stream":
            raise HttpError("unsupported_media_type", "the body must be application/octet-stream")
        self._is_read = True
        return await collect(request, limit, backend(request).settings.limits.body_seconds, pause, expected)


async def read_json(request: Request, kind: type[T], empty: T | None) -> T:
    """Read a JSON body as a struct. `empty`: stands for an empty body, if that is allowed. Raises as `read` and
    `decode`."""
    limits = backend(request).settings.limits
    raw = await read(request, limits.body, limits.body_seconds)
    return await decode(raw, kind) if raw or empty is None else empty


def query(request: Request, kind: type[T]) -> T:
    """The query parameters as a struct; unknown ones are ignored. Raises BadRequest."""
    try:
        return msgspec.convert(dict(request.query_params), kind, strict=False)
    except msgspec.ValidationError as problem:
        why, _, location = str(problem).partition(" - at `$.")
        raise BadRequest(f"query: {location.rstrip('`')}: {why}" if location else f"query: {why}") from None


async def read(request: Request, limit: int, seconds: float) -> bytes:
    """Read a JSON body. Raises TooLarge as early as possible, and HttpError for other content types and slow
    clients."""
    headers = dict(request.scope["headers"])
    kind = headers.get(b"content-type", b"application/json").partition(b";")[0].strip().lower()
    if kind != b"application/json" or (b"content-type" not in headers and b"origin" in headers):
        # Browsers let pages of other origins post some content types without a preflight request.
        raise HttpError("unsupported_media_type", "the body must be application/json")
    if headers.get(b"content-encoding", b"identity").lower() != b"identity":
        raise HttpError("unsupported_media_type", "compressed bodies are not supported; omit content-encoding")
    size = headers.get(b"content-length", b"0")
    if size.isdigit() and int(size) > limit:
        if b"expect" not in headers:
            await _drain(request)
        raise TooLarge("the request body", int(size), limit)
    raw = await collect(request, limit, seconds)
    needed = await offload(decoded_size, raw) if len(raw) > LARGE_BYTES else decoded_size(raw)
    server = backend(request)
    if needed > server.settings.limits.decoded_body:
        raise TooLarge("the request body, with its many values decoded,", needed, server.settings.limits.decoded_body)
    server.reserve_bytes(request, needed - len(raw))
    return raw


async def collect(request: Request, limit: int, seconds: float, pause: Pause | None = None, expected: int = 0) -> bytes:
    """Read a body of any type. Raises TooLarge, Unavailable, and HttpError if it arrives too slowly.

    `pause` is awaited after each chunk. `expected` bytes are allocated at once, because growing buffers fragment the
    memory; pass it only if the number of such requests is limited.
    """
    start = asyncio.get_running_loop().time()
    size = 0
    body = io.BytesIO(bytes(expected))  # joining chunks would need twice the memory, and block the event loop
    memory = backend(request).reserve_memory(request)
    try:
        async with asyncio.timeout(seconds) as timeout:
            while size <= limit:
                message = await request.receive()
                if message["type"] == "http.disconnect":
                    raise BadRequest("the connection closed before the end of the body")
                has_more = message.get("more_body", False)
                memory.add(len(message.get("body", b"")))
                size += body.write(message.pop("body", b""))
                if pause is not None:
                    await pause()
                if not has_more:
                    break
                timeout.reschedule(start + seconds + size / MIN_BYTES_PER_SECOND)
    except TimeoutError:
        raise HttpError("timeout", f"the request body arrived too slowly; got {size:,} bytes") from None
    except Unavailable:
        body.close()
        memory.release()
        if has_more:
            await _drain(request)
        raise
    if size > limit:
        await _drain(request)
        raise TooLarge("the request body", size, limit)
    body.truncate(size)
    return body.getvalue()


async def _drain(request: Request) -> None:
    """Discard the rest of the body, up to a limit: clients that are cut off while sending do not read the response."""
    discarded = 0
    size = request.headers.get("content-length", "")
    request.scope[DISCARD_BODY] = size.isdecimal() and len(size) < 20 and int(size) <= DRAIN_BYTES
    try:
        async with asyncio.timeout(DRAIN_SECONDS):
            while discarded < DRAIN_BYTES:
                message = await request.receive()
                discarded += len(message.pop("body", b""))
                if not message.get("more_body", False):
                    return
    except TimeoutError:
        return


async def decode(raw: bytes, kind: type[T]) -> T:
    """Decode JSON into a struct. Raises BadRequest with the location and the cause."""
    try:
        if len(raw) > LARGE_BYTES:
            return await offload(msgspec.json.decode, raw, type=kind)
        return msgspec.json.decode(raw, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        raise BadRequest(f"request body: {problem}") from None
