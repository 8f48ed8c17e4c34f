"""A client's connection to the router, with the limits that a server has for it.

It carries one request at a time. If a client pipelines, the connection closes after the first response. The other
requests reach no shard, and the client sends them again (RFC 9112 section 9.3.2).
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import TYPE_CHECKING, cast

from ..common.connection_limit import HEAD_SECONDS, KEEP_ALIVE_SECONDS, LINGER_SECONDS, SMALL_BYTES, UNREAD_SECONDS
from .exchange import Exchange
from .http_messages import CLOSE, ClientRequest, Refused, own_response
from .node_chooser import destination_of

if TYPE_CHECKING:
    from .router_server import Router

#: If no shard answers, the router allows the request this once, so that the page can read the error. Shards check the
#: origin of each request themselves.
PREFLIGHT = (
    b"access-control-allow-methods: *\r\naccess-control-allow-headers: authorization, *\r\n"
    b"access-control-max-age: 0\r\n"
)


class ClientConnection(asyncio.Protocol):
    _transport: asyncio.Transport

    def __init__(self, router: Router) -> None:
        self._router = router
        self._request: ClientRequest | None = None
        self._exchange: Exchange | None = None
        self._peer = ""
        self._is_proxy = False
        #: Whether the connection ends after this response, and whether that has been written.
        self._is_last = False
        self._is_lingering = False
        self._is_full = False
        self._is_reading = True
        self._close_at = time.monotonic() + HEAD_SECONDS
        #: The unsent bytes at the last check, and when the client last read some.
        self._unsent = 0
        self._read_at = time.monotonic()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._router.clients.add(self)
        if not (peer := transport.get_extra_info("peername")):  # it is already gone
            self._transport.abort()
            return
        self._peer = peer[0]
        self._is_proxy = self._router.proxies.trusts(self._peer)
        self._router.limit.add(self._transport, self._peer)

    def connection_lost(self, exc: Exception | None) -> None:
        self._router.clients.discard(self)
        self._router.limit.remove(self._transport)
        self._end_exchange()
        if self._request is not None:
            self._request.close()

    def data_received(self, data: bytes) -> None:
        if self._exchange is not None and self._exchange.is_websocket:
            self._exchange.send_frames(data)
        elif self._request is None and self._is_full:  # it has not read the last response, so it is pipelining
            self._linger()
        elif not self._is_lingering:
            self._parse(data)
            if len(data) > SMALL_BYTES or (self._request is not None and not self._request.is_complete):
                self._count_buffers()

    def _parse(self, data: bytes) -> None:
        request = self._request
        if request is None:
            request = self._request = ClientRequest(self._router.limits.header)
            self._close_at = time.monotonic() + HEAD_SECONDS
        try:
            request.feed(data)
            if self._exchange is not None:
                self._exchange.send_body()
            elif request.has_head:
                self._start(request)
        except Refused as problem:
            self._is_last = True
            self.refuse(problem)

    def _start(self, request: ClientRequest) -> None:
        router = self._router
        self._close_at = math.inf  # the shard limits the time for the body
        router.limit.set_busy(self._transport, True)
        router.requests += 1
        address = self._peer
        scheme = "http"
        if self._is_proxy:
            if b"x-forwarded-for" in request.noted:
                address = router.proxies.client(address, request.noted[b"x-forwarded-for"])
            if request.noted.get(b"x-forwarded-proto") in (b"https", b"wss"):
                scheme = "https"
        to = destination_of(request, address)
        if to.path == "/healthz" and to.shard is None:
            self._respond(200, {"status": "ok"})
        elif to.path == "/readyz" and to.shard is None and router.nodes.best:
            down = [shard for shard in router.nodes.nodes if shard not in router.nodes.best]
            self._respond(200, {"status": "ready", "unavailable_shards": down})
        else:
            self._exchange = Exchange(self, router.nodes, request, to, scheme)
            self._exchange.start()

    def refuse(self, problem: Refused) -> None:
        """End the current request with an error."""
        self._router.errors[problem.code] += 1
        if self._exchange is not None and self._exchange.has_responded:
            self._end_exchange()
            self.close()
        elif problem.status == 503 and self._request is not None and self._request.is_preflight:
            self._respond(200, {}, PREFLIGHT)
        else:
            self._respond(problem.status, {"error": {"code": problem.code, "message": str(problem), "errors": []}})

    def _respond(self, status: int, content: object, headers: bytes = b"") -> None:
        assert self._request is not None
        self.write(own_response(self._request, status, content, headers + (CLOSE if self.must_close() else b"")))
        self.finish_request()

    def must_close(self) -> bool:
        """Decide whether the response that begins now is the last one."""
        request = self._request
        assert request is not None
        if request.has_surplus or request.is_upgrade or not (request.is_complete and request.keeps_alive):
            self._is_last = True
        return self._is_last

    def finish_request(self) -> None:
        """The response has been written."""
        request = self._request
        assert request is not None
        self._end_exchange()
        request.close()
        self._request = None
        self._router.limit.set_busy(self._transport, False)
        self.set_reading(True)
        if request.has_surplus or not request.is_complete:
            self._linger()
        elif self._is_last:
            self.close()
        else:
            self._close_at = time.monotonic() + KEEP_ALIVE_SECONDS

    def _linger(self) -> None:
        """Discard input for a while. Closing with unread input would reset the connection, and the client could lose
        the response (RFC 9112 section 9.6)."""
        if not self._is_lingering and not self._transport.is_closing():
            self._is_lingering = True
            self._close_at = time.monotonic() + LINGER_SECONDS
            try:
                self._transport.write_eof()
            except OSError:  # the client has gone
                self._transport.abort()

    def _end_exchange(self) -> None:
        if self._exchange is not None:
            self._exchange.cancel()
            self._exchange = None

    def write(self, data: bytes) -> None:
        if not self._transport.is_closing():
            self._transport.write(data)

    def close(self) -> None:
        """Close after the unsent bytes."""
        self._transport.close()

    def abort(self) -> None:
        self._transport.abort()

    def set_reading(self, is_reading: bool) -> None:
        if is_reading == self._is_reading or self._transport.is_closing():
            return
        self._is_reading = is_reading
        if is_reading:
            self._transport.resume_reading()
        else:
            self._transport.pause_reading()
            self._count_buffers()

    def pause_writing(self) -> None:
        self._is_full = True
        if self._exchange is not None:
            self._exchange.client_is_full(True)
        self._count_buffers()

    def resume_writing(self) -> None:
        self._is_full = False
        self._read_at = time.monotonic()
        if self._exchange is not None:
            self._exchange.client_is_full(False)

    def _count_buffers(self) -> None:
        self._router.limit.count_buffers(self._transport, self._buffered)

    def _buffered(self) -> int:
        request = 0 if self._request is None else self._request.head_bytes
        exchange = 0 if self._exchange is None else self._exchange.buffered
        return request + exchange + self._transport.get_write_buffer_size()

    def check(self, now: float) -> None:
        """Enforce the time limits. One regular check of all connections costs less than timers for each request."""
        unsent = self._transport.get_write_buffer_size()
        if not unsent or unsent < self._unsent:
            self._read_at = now
        self._unsent = unsent
        if now - self._read_at > UNREAD_SECONDS:
            self.abort()
        elif now > self._close_at:
            self.close()

    def stop(self) -> None:
        """Close now, or after the response if that will end. Clients resume websockets and event streams."""
        self._is_last = True
        if self._exchange is None or self._exchange.is_endless:
            self.close()
