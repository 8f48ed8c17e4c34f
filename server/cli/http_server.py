"""The HTTP server: uvicorn with stricter limits against slow or abusive clients.

Everything here protects the process before a request or message has been parsed. Its content is handled elsewhere.
"""

from __future__ import annotations

import asyncio
import socket
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import lru_cache, partial
from typing import Any

import httptools
import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol
from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol
from websockets.frames import Frame, Opcode
from websockets.http11 import Request
from websockets.protocol import OPEN

from ..api.http import error_responses
from ..api.http.request_body import DISCARD_BODY
from ..api.http.shard_gate import SET_ADDRESS
from ..api.websocket.live_connection import TRY_SEND
from ..common.connection_limit import (
    HEAD_SECONDS,
    KEEP_ALIVE_SECONDS,
    LINGER_SECONDS,
    STOP_SECONDS,
    UNREAD_SECONDS,
    ConnectionLimit,
)
from ..config import KIB, Limits
from ..platforms import system
from ..processes.budget import FREE_BYTES

#: Input is parsed in pieces of this size, so that many tiny frames cannot block the event loop.
PARSE_BYTES = 8 * 1024
#: Parsing time of one connection before others are served.
SLICE_SECONDS = 0.005
#: Maximum pings per second; our client sends one every 20 s.
MAX_PINGS_PER_SECOND = 200
#: Maximum frames per message; our client sends one.
MAX_FRAGMENTS = 256
#: Maximum unsent bytes for a client that does not read: two of the largest messages.
MAX_UNREAD_BYTES = 4 * 1024 * 1024
#: Memory of a parsed request that waits behind another one on its connection.
PIPELINED_BYTES = 4096
#: Bytes that are read at once: until the application asks for the body of a request, and afterwards.
FIRST_READ_BYTES = 16 * KIB
READ_BYTES = 256 * KIB


class _LimitedReads(asyncio.BufferedProtocol):
    """Lets an `HttpProtocol` choose how much is read. Otherwise, 1,000 uploads take 256 MB before any can be refused.

    All connections of a server share `buffer`, because the event loop reads one at a time.
    """

    def __init__(self, protocol: HttpProtocol, buffer: memoryview) -> None:
        self._protocol = protocol
        self._buffer = buffer

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer[: self._protocol.read_size]

    def buffer_updated(self, nbytes: int) -> None:
        # Windows' event loop delivers one read in several calls, and an upgrade may replace the protocol between them.
        current = self._protocol.transport.get_protocol()
        receiver = current if isinstance(current, WebSocketsSansIOProtocol) else self._protocol
        receiver.data_received(bytes(self._buffer[:nbytes]))

    def connection_lost(self, exc: Exception | None) -> None:
        self._protocol.connection_lost(exc)

    def pause_writing(self) -> None:
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        self._protocol.resume_writing()


class HttpProtocol(HttpToolsProtocol):
    """HTTP with limits for the size and duration of request heads, and for clients that do not read responses."""

    def __init__(self, limit: ConnectionLimit, max_head_bytes: int, read_buffer: memoryview, **more: Any) -> None:
        super().__init__(**more)
        self._read_buffer = read_buffer
        self._max_head_bytes = max_head_bytes
        self._limit = limit

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self._in_head = True
        #: Bytes of the unfinished head, or since the last byte of the body: the parser also collects trailers.
        self._header_bytes = 0
        #: Bytes of the requests that have no complete response yet.
        self._received = 0
        self._head_timer = self.loop.call_later(HEAD_SECONDS, transport.close)
        self._body_timer: asyncio.TimerHandle | None = None
        self._reader_timer: asyncio.TimerHandle | None = None
        super().connection_made(transport)
        transport.set_protocol(_LimitedReads(self, self._read_buffer))
        self._limit.add(transport, self.client[0] if self.client else "")

    def connection_lost(self, exc: Exception | None) -> None:
        self._limit.remove(self.transport)
        self._cancel(self._head_timer)
        self._cancel(self._body_timer)
        self._cancel(self._reader_timer)
        super().connection_lost(exc)

    @property
    def read_size(self) -> int:
        return FIRST_READ_BYTES if self._received < FIRST_READ_BYTES else READ_BYTES

    def data_received(self, data: bytes) -> None:
        self._received += len(data)
        start = 0
        while start < len(data) and not self.transport.is_closing():
            # Even a body is parsed in pieces, because trailers or the next head may follow in the same read.
            piece = data[start : start + self._max_head_bytes - self._header_bytes]
            self._header_bytes += len(piece)
            try:
                self.parser.feed_data(piece)
            except httptools.HttpParserUpgrade as upgrade:
                self._upgrade(data[start + upgrade.args[0] :])
                return
            except httptools.HttpParserError:
                self._reject("400 Bad Request", "bad_request", "the request is not HTTP")
            if self._header_bytes >= self._max_head_bytes:
                why = f"headers: at most {self._max_head_bytes / KIB:g} KiB"
                self._reject("431 Request Header Fields Too Large", "too_large", why)
            start += len(piece)
        self._limit.count_buffers(self.transport, self._buffered)

    def _buffered(self) -> int:
        """The memory of this connection that no `Reservation` counts. A response that waits may have unread rows."""
        requests = min(self._received, 2 * FREE_BYTES) + PIPELINED_BYTES * len(self.pipeline)
        return requests + self.transport.get_write_buffer_size() + (FREE_BYTES if self.flow.write_paused else 0)

    def on_message_begin(self) -> None:
        super().on_message_begin()
        self.scope[SET_ADDRESS] = partial(self._limit.set_address, self.transport)  # type: ignore[literal-required]
        self._in_head = True

    def on_headers_complete(self) -> None:
        """Only this stops the timers of a waiting connection. In uvicorn any byte does, even an empty line."""
        self._in_head = False
        self._header_bytes = 0
        self.scope["headers"] = self.headers.copy()  # uvicorn adds trailers to its list
        self._limit.set_busy(self.transport, True)
        self._unset_keepalive_if_required()
        self._cancel(self._head_timer)
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._header_bytes = 0
        if not self.scope.get(DISCARD_BODY):
            super().on_body(body)
            if not self.cycle.response_complete and len(self.cycle.body) > FIRST_READ_BYTES // 2:
                self.flow.pause_reading()  # until the application asks for it

    def on_message_complete(self) -> None:
        super().on_message_complete()
        self._in_head = True
        self._header_bytes = 0
        self._cancel(self._body_timer)

    def on_response_complete(self) -> None:
        """If the response ends before the request body, give the client some time to read it, but do not accept data
        forever."""
        self._limit.set_busy(self.transport, bool(self.pipeline))
        if not self.pipeline:
            self._received = 0
        super().on_response_complete()
        if not self._in_head and self.cycle.response_complete:  # else the body is that of a pipelined request
            self._body_timer = self.loop.call_later(LINGER_SECONDS, self.transport.close)
        if self.transport.is_closing():
            self._start_reader_timer()

    def timeout_keep_alive_handler(self) -> None:
        super().timeout_keep_alive_handler()
        self._start_reader_timer()

    def pause_writing(self) -> None:
        super().pause_writing()
        self._start_reader_timer()
        self._limit.count_buffers(self.transport, self._buffered)

    def resume_writing(self) -> None:
        super().resume_writing()
        if not self.transport.is_closing():
            self._cancel(self._reader_timer)

    def _start_reader_timer(self) -> None:
        """Disconnect the client if its unsent data does not shrink within a while."""
        self._cancel(self._reader_timer)
        if unsent := self.transport.get_write_buffer_size():
            self._reader_timer = self.loop.call_later(UNREAD_SECONDS, self._check_reader, unsent)

    def _check_reader(self, before: int) -> None:
        if self.transport.get_write_buffer_size() >= before:
            self.transport.abort()
        else:
            self._start_reader_timer()

    def _upgrade(self, rest: bytes) -> None:
        """Switch to the websocket protocol. Data after the handshake already belongs to its first frames."""
        if not self._should_upgrade():
            self._reject("426 Upgrade Required", "bad_request", "connections can only be upgraded to websocket")
            return
        if self.cycle is not None and not self.cycle.response_complete:  # it would go on without flow control
            self._reject("400 Bad Request", "bad_request", "wait for the previous response before you upgrade")
            return
        self.handle_websocket_upgrade()
        if rest:
            self.transport.get_protocol().data_received(rest)  # type: ignore[attr-defined]

    def _reject(self, status: str, code: str, message: str) -> None:
        if not self.transport.is_closing():
            body = error_responses.body(code, message)
            head = f"HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n"
            self.transport.write(f"{head}connection: close\r\n\r\n".encode() + body)
            self.transport.close()

    def _cancel(self, timer: asyncio.TimerHandle | None) -> None:
        if timer is not None:
            timer.cancel()


class WebsocketProtocol(WebSocketsSansIOProtocol):
    """Websockets with limits for tiny frames, pings, and clients that do not read. They offer `TRY_SEND`."""

    _unparsed = b""
    #: Bytes received since the application last had all complete messages.
    _received = 0
    _pings = 0
    _second = 0.0

    def __init__(self, limit: ConnectionLimit, **more: Any) -> None:
        super().__init__(**more)
        self._limit = limit

    def connection_lost(self, exc: Exception | None) -> None:
        self._limit.remove(self.transport)
        super().connection_lost(exc)

    def handle_connect(self, event: Request) -> None:
        super().handle_connect(event)
        if not self.close_sent:
            self.scope["extensions"][TRY_SEND] = {"send": self._try_send}
            self.scope[SET_ADDRESS] = partial(self._limit.set_address, self.transport)  # type: ignore[literal-required]

    async def send(self, message: Any) -> None:
        await super().send(message)
        # uvicorn forgets this after a refusal with a response, and would log an error for each one.
        self.handshake_complete |= self.close_sent

    def _try_send(self, text: str) -> bool:
        if not self.writable.is_set() or self.conn.state is not OPEN or self.transport.is_closing():
            return False
        self.transport.write(_text_frame(text))
        return True

    def send_receive_event_to_app(self) -> None:
        """uvicorn pauses reading at every message, which takes two system calls. Pause only if an earlier one waits."""
        self.read_paused = self.queue.empty()
        super().send_receive_event_to_app()

    def data_received(self, data: bytes) -> None:
        self._received = self._unprocessed() + len(data)
        if self._unparsed:
            self._unparsed += data
            if len(self._unparsed) > MAX_UNREAD_BYTES:
                self.transport.abort()
        else:
            self._parse(data)
        self._limit.count_buffers(self.transport, self._buffered)

    def pause_writing(self) -> None:
        super().pause_writing()
        self._limit.count_buffers(self.transport, self._buffered)

    def _unprocessed(self) -> int:
        if not self.queue.empty():
            return self._received
        return len(self._unparsed) + len(self.conn.reader.buffer) + sum(map(len, self.frames))

    def _buffered(self) -> int:
        return self._unprocessed() + self.transport.get_write_buffer_size()

    def _parse(self, data: bytes) -> None:
        """Parse for a short time; continue after other connections had a chance to run."""
        until = time.perf_counter() + SLICE_SECONDS
        for start in range(0, len(data), PARSE_BYTES):
            if self.transport.is_closing():
                return
            super().data_received(data[start : start + PARSE_BYTES])
            if time.perf_counter() > until and start + PARSE_BYTES < len(data):
                self._unparsed = data[start + PARSE_BYTES :]
                self.loop.call_soon(self._resume_parsing)
                return

    def _resume_parsing(self) -> None:
        data = self._unparsed
        self._unparsed = b""
        self._parse(data)

    def handle_cont(self, event: Frame) -> None:
        if len(self.frames) >= MAX_FRAGMENTS:
            self._fail(1009, "too many fragments")
        else:
            super().handle_cont(event)

    def handle_ping(self) -> None:
        now = self.loop.time()
        if now - self._second > 1.0:
            self._pings = 0
            self._second = now
        self._pings += 1
        if self._pings > MAX_PINGS_PER_SECOND:
            self._fail(1008, "too many pings")
        elif self.transport.get_write_buffer_size() > MAX_UNREAD_BYTES:
            self.transport.abort()
        else:
            super().handle_ping()

    def on_task_complete(self, task: asyncio.Task[None]) -> None:
        super().on_task_complete(task)
        if not self.disconnected:
            self.loop.call_later(LINGER_SECONDS, self.transport.abort)

    def _fail(self, code: int, reason: str) -> None:
        self.conn.fail(code, reason)
        self.handle_parser_exception()


@lru_cache(maxsize=8)
def _text_frame(text: str) -> bytes:
    """The clients of a project get the same few messages, one client after the other."""
    return Frame(Opcode.TEXT, text.encode()).serialize(mask=False)


class HttpServer(uvicorn.Server):
    """uvicorn with callbacks when it listens and before it closes websockets."""

    def __init__(
        self, config: uvicorn.Config, ready: Callable[[], None], disconnect_clients: Callable[[], Awaitable[None]]
    ) -> None:
        super().__init__(config)
        self._ready = ready
        self._disconnect_clients = disconnect_clients

    async def serve(self, sockets: list[socket.socket] | None = None) -> None:
        """Serve until SIGINT or SIGTERM. Unlike uvicorn, this returns instead of raising the signal again, because the
        data directory is still open."""
        # Only the main thread can handle signals. In other threads, the caller sets `should_exit`.
        in_main_thread = threading.current_thread() is threading.main_thread()
        with system.stop_signals(partial(self.handle_exit, frame=None)) if in_main_thread else nullcontext():
            await self._serve(sockets)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets)
        if self.started and not self.should_exit:
            self._ready()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        for server in self.servers:
            server.close()
        await self._disconnect_clients()
        await super().shutdown(sockets)


def uvicorn_config(app: ASGIApp, limits: Limits | None = None, **more: Any) -> uvicorn.Config:
    """The uvicorn configuration of Sharelite."""
    limits = limits or Limits()
    limit = ConnectionLimit(min(limits.connections, system.open_file_limit() // 2), limits.connection_buffers)
    return uvicorn.Config(
        app,
        http=partial(HttpProtocol, limit, limits.header, memoryview(bytearray(READ_BYTES))),  # type: ignore[arg-type]
        ws=partial(WebsocketProtocol, limit),  # type: ignore[arg-type]
        ws_max_size=limits.frame,
        ws_per_message_deflate=False,
        ws_ping_interval=20.0,
        ws_ping_timeout=20.0,
        timeout_keep_alive=KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=STOP_SECONDS,
        h11_max_incomplete_event_size=limits.header,
        access_log=False,
        server_header=False,
        log_config=None,
        **more,
    )
