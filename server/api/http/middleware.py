"""The only middleware: what every HTTP request and websocket passes before its route (SPEC W).

It checks header size, host name and origin, assigns a request id, and counts and logs requests. It turns errors into
responses; unexpected ones are logged and answered without internal details.
"""

from __future__ import annotations

import logging
import os
import posixpath
import re
import time
from contextlib import ExitStack
from urllib.parse import urlsplit

from prometheus_client import Counter, Histogram
from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ...common.errors import BadRequest, ShareliteError
from ...common.logs import REQUEST_ID, request_id
from ...common.metrics import Metrics
from ...config import Settings
from ...shards.shard_client import MESSAGES_PATH
from ...sync.sessions.session_actions import TRY_LATER
from . import error_responses
from .backend import CLEANUP, IDENTITY
from .error_responses import HttpError

logger = logging.getLogger(__name__)
SAFE_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
METHODS = SAFE_METHODS | {"POST", "PUT", "PATCH", "DELETE"}
PREFLIGHT_HEADERS = [
    (b"access-control-allow-methods", b"GET, HEAD, POST, PUT, PATCH, DELETE"),
    # Tracing tools and gateways add headers of their own. The wildcard does not cover Authorization (Fetch standard).
    (b"access-control-allow-headers", b"authorization, *"),
    (b"access-control-max-age", b"600"),
]
#: Requests that take longer, and those that fail, are logged at level INFO; all others at level DEBUG.
SLOW_SECONDS = 1.0
#: Longer response bodies are sent in pieces.
PIECE_BYTES = 1 << 20
#: Headers of every response, besides its request id.
COMMON_HEADERS = ((b"x-content-type-options", b"nosniff"), (b"referrer-policy", b"same-origin"))
EXPOSED_HEADERS = (
    "accept-ranges, content-length, content-range, etag, location, retry-after, sharelite-epoch, sharelite-loaded, "
    "sharelite-rights, sharelite-size, sharelite-version, x-request-id"
)
#: Snapshots and assets are readable from pages of any origin, because their URL is sufficient.
FILES = ("/v1/snapshots/", "/v1/assets/")
ASSET_SIGNATURE = re.compile(r"(/v1/assets/[^/]*/)[^/]{2,}")


class RequestGuard:
    """ASGI middleware around the routes."""

    def __init__(self, app: ASGIApp, settings: Settings, metrics: Metrics) -> None:
        self._app = app
        self._settings = settings
        self._metrics = metrics
        #: Looking up a metric by its labels costs more than counting, so they are kept.
        self._counters: dict[tuple[str, str, int], tuple[Counter, Histogram]] = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        with ExitStack() as scope[CLEANUP]:
            if scope["type"] not in ("http", "websocket") or IDENTITY in scope:  # checked by another node
                await self._app(scope, receive, send)
                return
            request = _GuardedRequest(self, scope, send)
            token = request_id.set(request.id)
            try:
                await request.run(self._app, receive)
            finally:
                request_id.reset(token)

    def rejection(self, scope: Scope, headers: dict[bytes, bytes]) -> ShareliteError | None:
        """The reason to reject a request, if any."""
        size = sum([len(name) + len(value) + 4 for name, value in scope["headers"]]) + len(scope["path"])
        if size + len(scope["query_string"]) > self._settings.limits.header:
            return HttpError("header_too_large", f"headers: at most {self._settings.limits.header:,} bytes")
        host = headers.get(b"host", b"").decode("latin-1")
        hosts = self._settings.hosts
        if not _is_valid_host(host):
            return BadRequest("the Host header is invalid")
        # Shards call each other by their addresses, and sign these requests.
        if hosts is not None and host_name(host) not in hosts and not scope["path"].startswith(MESSAGES_PATH):
            return HttpError("misdirected", "this host name is not allowed; add it with --name")
        unsafe = scope["type"] == "websocket" or scope["method"] not in SAFE_METHODS
        if unsafe and b"origin" in headers and not self._is_allowed_origin(headers):
            return HttpError("forbidden", "pages of this origin cannot send requests to this server; see --origin")
        return None

    def allowed_origin(self, scope: Scope, headers: dict[bytes, bytes]) -> bytes | None:
        """The origin that may read the response. Any for `FILES`: only their URL grants access, browsers send no
        credentials for them, and shared caches may serve a response to several pages."""
        if scope["path"].removeprefix(scope.get("root_path", "")).startswith(FILES):
            return b"*"
        return headers[b"origin"] if b"origin" in headers and self._is_allowed_origin(headers) else None

    def _is_allowed_origin(self, headers: dict[bytes, bytes]) -> bool:
        """Whether the request comes from one of our own pages or an allowed origin. Origins are compared exactly."""
        origin = headers[b"origin"].decode("latin-1")
        host = headers.get(b"host", b"").decode("latin-1")
        return origin in self._settings.origins or origin in (f"http://{host}", f"https://{host}")

    def count(self, scope: Scope, status: int, seconds: float) -> None:
        """Count a request by route, and log it."""
        route = getattr(scope.get("route"), "path", None) or "none"
        method = scope["method"] if scope["method"] in METHODS else "other"
        if (counters := self._counters.get((method, route, status))) is None:
            requests = self._metrics.requests
            durations = self._metrics.request_seconds
            counters = requests.labels(method, route, str(status)), durations.labels(route)
            self._counters[method, route, status] = counters
        counters[0].inc()
        counters[1].observe(seconds)
        level = logging.INFO if status >= 400 or seconds > SLOW_SECONDS else logging.DEBUG
        if logger.isEnabledFor(level):
            extra = {"method": method, "path": _logged_path(scope), "status": status, "ms": round(seconds * 1000, 1)}
            logger.log(level, "request", extra=extra)


def _logged_path(scope: Scope) -> str:
    """Without the signature of an asset, which would give access to the readers of the log."""
    return ASSET_SIGNATURE.sub(r"\1...", scope["path"][:400])[:200]


def _is_valid_host(host: str) -> bool:
    """Whether URLs can contain this host. Starlette puts it into the URL of the request."""
    try:
        urlsplit(f"http://{host}")
    except ValueError:
        return False
    return True


def host_name(host: str) -> str:
    """The host name in a Host header, without the port."""
    name, _, port = host.lower().rpartition(":")
    return name if port.isdecimal() else host.lower()


class _GuardedRequest:
    """A request or websocket that passes through the middleware."""

    def __init__(self, guard: RequestGuard, scope: Scope, send: Send) -> None:
        self._guard = guard
        self._scope = scope
        self._send = send
        #: The first value of each header.
        self._headers = headers = dict(reversed(scope["headers"]))
        requested_id = headers.get(b"x-request-id", b"").decode("latin-1")
        self.id = requested_id if REQUEST_ID.match(requested_id) else os.urandom(8).hex()
        self._status = 0
        self._origin = guard.allowed_origin(scope, headers)
        self._start = time.perf_counter()

    async def run(self, app: ASGIApp, receive: Receive) -> None:
        scope = self._scope
        headers = self._headers
        is_preflight = b"access-control-request-method" in headers and b"origin" in headers
        try:
            rejection = self._guard.rejection(scope, headers)
            if rejection is not None:
                await self._reject(rejection)
            elif is_preflight and scope["type"] == "http" and scope["method"] == "OPTIONS":
                await self._respond(204, b"", [] if self._origin is None else PREFLIGHT_HEADERS)
            else:
                await app(scope, receive, self._send_with_headers)
        except Exception as problem:
            is_expected = isinstance(problem, ShareliteError | HTTPException)
            if not is_expected or self._status:
                logger.error("request failed", exc_info=problem, extra={"path": _logged_path(scope)})
            if not self._status:
                message = "the server failed; its log has the reason, under the id of this request"
                await self._reject(problem if is_expected else HttpError("internal", message))
            elif scope["type"] == "http":
                raise ResponseInterrupted from None
        finally:
            if scope["type"] == "http":
                self._guard.count(scope, self._status, time.perf_counter() - self._start)

    async def _send_with_headers(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._status = message["status"]
            headers = [*message.get("headers", ()), *self._common_headers()]
            for index, (name, value) in enumerate(headers):
                if name == b"location":
                    headers[index] = name, self._relative(value.decode("latin-1")).encode("latin-1")
            if b"origin" in self._headers and self._origin != b"*":
                MutableHeaders(raw=headers).add_vary_header("Origin")
            message = {**message, "headers": headers}
        elif message["type"] == "http.response.body" and len(body := message.get("body", b"")) > PIECE_BYTES:
            # `send` waits only for earlier data. In pieces, the request keeps its reservation until the client reads.
            *starts, last = range(0, len(body), PIECE_BYTES)
            for start in starts:
                await self._send({**message, "body": body[start : start + PIECE_BYTES], "more_body": True})
            message = {**message, "body": body[last:]}
        elif message["type"] == "websocket.accept":
            self._status = 101
        elif message["type"] == "websocket.close" and not self._status:
            # Closed before it was accepted: unknown path, or the server is shutting down.
            code = "unavailable" if message.get("code") == TRY_LATER else "not_found"
            await self._reject(HttpError(code, "there is no such websocket, or the server is stopping"))
            return
        await self._send(message)

    def _relative(self, location: str) -> str:
        """Make a redirect to this server relative (RFC 9110 section 10.2.2): a proxy may have changed the path or the
        scheme without telling us."""
        address = urlsplit(location)
        if address.netloc.encode("latin-1") not in (b"", self._headers.get(b"host")):
            return location
        folder, _, name = address.path.rpartition("/")
        here = self._scope["path"].rpartition("/")[0]
        path = posixpath.join(posixpath.relpath(folder or "/", here or "/"), name)
        return address._replace(scheme="", netloc="", path=path).geturl()

    def _common_headers(self) -> list[tuple[bytes, bytes]]:
        """Headers of every response."""
        common = [(b"x-request-id", self.id.encode()), *COMMON_HEADERS]
        if self._origin is not None:
            common.append((b"access-control-allow-origin", self._origin))
            common.append((b"access-control-expose-headers", EXPOSED_HEADERS.encode()))
        return common

    async def _reject(self, problem: Exception) -> None:
        response = error_responses.to_response(self._scope, problem)
        await self._respond(response.status_code, bytes(response.body), response.raw_headers)

    async def _respond(self, status: int, body: bytes, headers: list[tuple[bytes, bytes]]) -> None:
        kind = "http"
        if self._scope["type"] == "websocket":
            if "websocket.http.response" not in self._scope.get("extensions", {}):
                await self._send({"type": "websocket.close", "code": 1008, "reason": ""})
                return
            kind = "websocket.http"
        self._status = status
        await self._send(
            {"type": f"{kind}.response.start", "status": status, "headers": headers + self._common_headers()}
        )
        await self._send({"type": f"{kind}.response.body", "body": body})


class ResponseInterrupted(Exception):
    """Raised if a response fails after its start. The connection is aborted, so that clients notice the truncation."""
