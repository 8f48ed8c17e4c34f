"""A minimal websocket client, so that the figures measure the server.

Frames are masked with zeros (allowed by RFC 6455, and free), nothing is compressed, and JSON stays bytes.
"""

from __future__ import annotations

import asyncio
import json
import secrets
import socket
from collections.abc import Callable
from typing import Any, cast


def new_client() -> str:
    return secrets.token_hex(16)


def text_frame(payload: bytes) -> bytes:
    """One masked text message."""
    size = len(payload)
    if size < 126:
        head = bytes((0x81, 0x80 | size))
    elif size < 65536:
        head = b"\x81\xfe" + size.to_bytes(2, "big")
    else:
        head = b"\x81\xff" + size.to_bytes(8, "big")
    return head + b"\0\0\0\0" + payload


def binary_frame(payload: bytes) -> bytes:
    return b"\x82" + text_frame(payload)[1:]


def pong(payload: bytes) -> bytes:
    """The response to a ping: the same payload."""
    return bytes((0x8A, 0x80 | len(payload))) + b"\0\0\0\0" + payload


def upgrade(port: int, project: str, address: str = "live") -> bytes:
    return (
        f"GET /v1/projects/{project}/{address} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nUpgrade: websocket\r\n"
        "Connection: Upgrade\r\nSec-WebSocket-Key: c2hhcmVsaXRlIGJlbmNoIQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
    ).encode()


def hello(client: str, token: str | None = None) -> bytes:
    """A hello without a cursor: the feed starts with the next commit."""
    message = {"type": "hello", "protocol": 1, "client": client, "cursor": None, "token": token}
    return text_frame(json.dumps(message).encode())


HELLO_SQL = text_frame(b'{"type":"hello","protocol":1}')


def push(client: str, counter: int, changes: str) -> bytes:
    """A push whose `changes` are already JSON text."""
    return text_frame(f'{{"type":"push","id":["{client}",{counter}],"changes":{changes}}}'.encode())


class Frames:
    """Splits a byte stream into messages: (opcode, payload). Checks the response to the upgrade."""

    def __init__(self) -> None:
        self._buffer = b""
        self._upgraded = False

    def feed(self, data: bytes) -> list[tuple[int, bytes]]:
        buffer = self._buffer + data if self._buffer else data
        start = 0
        found = []
        if not self._upgraded:
            start = buffer.find(b"\r\n\r\n") + 4
            if start < 4:
                self._buffer = buffer
                return []
            assert buffer.startswith(b"HTTP/1.1 101"), buffer[:500]
            self._upgraded = True
        while len(buffer) - start >= 2:
            size = buffer[start + 1]
            body = start + 2
            if size == 126:
                size = int.from_bytes(buffer[start + 2 : start + 4], "big")
                body = start + 4
            elif size == 127:
                size = int.from_bytes(buffer[start + 2 : start + 10], "big")
                body = start + 10
            if len(buffer) < body + size:
                break
            found.append((buffer[start] & 15, buffer[body : body + size]))
            start = body + size
        self._buffer = buffer[start:]
        return found


class AsyncWebSocket(asyncio.Protocol):
    """One connection on the event loop. `on_message` receives each message as bytes."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self._frames = Frames()
        self._first: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()
        self.on_message: Callable[[bytes], None] = self._on_welcome
        self.closed: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # uvloop's is no subclass

    def data_received(self, data: bytes) -> None:
        for opcode, payload in self._frames.feed(data):
            if opcode in (1, 2):
                self.on_message(payload)
            elif opcode == 9:
                self.transport.write(pong(payload))
            elif opcode == 8 and not self.closed.done():
                self.closed.set_result(payload)

    def connection_lost(self, error: Exception | None) -> None:
        if not self.closed.done():
            self.closed.set_result(b"")

    def _on_welcome(self, message: bytes) -> None:
        if not self._first.done():
            self._first.set_result(json.loads(message))

    def hang_up(self) -> None:
        """Close the connection. Fails if it is already lost: an exception in `on_message` would falsify the figures."""
        assert not self.closed.done() and not self.transport.is_closing(), "the connection was lost during the run"
        self.transport.close()

    async def wait_for_welcome(self) -> dict[str, Any]:
        """The server's first message: the welcome."""
        return await asyncio.wait_for(self._first, 30)


async def connect(port: int, project: str, client: str | None, token: str | None = None) -> AsyncWebSocket:
    """A connection that has received its welcome; without a client, a SQL connection."""
    _, ws = await asyncio.get_running_loop().create_connection(AsyncWebSocket, "127.0.0.1", port)
    handshake = (
        upgrade(port, project, "sql") + HELLO_SQL if client is None else upgrade(port, project) + hello(client, token)
    )
    ws.transport.write(handshake)
    welcome = await ws.wait_for_welcome()
    assert welcome["type"] == "welcome", welcome
    return ws


class Poster(asyncio.Protocol):
    """One HTTP connection that sends the next request as soon as the last one is answered.

    After `429 Too Many Requests` it waits for a second, as `Retry-After` says.
    """

    transport: asyncio.Transport

    def __init__(self, port: int, path: str, body: Callable[[], str], token: str | None, limit: int | None) -> None:
        """`limit`: the number of answers after which it stops and sets `finished`."""
        authorization = "" if token is None else f"Authorization: Bearer {token}\r\n"
        self._head = (
            f"POST {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n{authorization}"
            "Content-Type: application/json\r\nContent-Length"
        )
        self._limit = limit
        self.finished = asyncio.Event()
        self._body = body
        self._buffer = b""
        self.done = self.rejected = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self._send()

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        head, found, body = self._buffer.partition(b"\r\n\r\n")
        if not found or len(body) < int(head.partition(b"content-length: ")[2].partition(b"\r\n")[0]):
            return
        self._buffer = b""
        if head.startswith(b"HTTP/1.1 200"):
            self.done += 1
            if self.done == self._limit:
                self.finished.set()
            else:
                self._send()
        else:
            assert head.startswith(b"HTTP/1.1 429"), (head, body)
            self.rejected += 1
            asyncio.get_running_loop().call_later(1.0, self._send)

    def _send(self) -> None:
        body = self._body()
        self.transport.write(f"{self._head}: {len(body)}\r\n\r\n{body}".encode())


async def post(
    port: int, path: str, body: Callable[[], str], index: int = 0, token: str | None = None, limit: int | None = None
) -> Poster:
    """Open a connection. `index`: rate limits count by address, so each one has a loopback address of its own."""
    _, poster = await asyncio.get_running_loop().create_connection(
        lambda: Poster(port, path, body, token, limit), "127.0.0.1", port, local_addr=(f"127.0.1.{index + 1}", 0)
    )
    return poster


class BlockingWebSocket:
    """A websocket on a blocking socket, for the lowest latency between a push and its response."""

    def __init__(self, port: int, project: str, client: str | None, token: str | None = None) -> None:
        """Without a client, a SQL connection."""
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._frames = Frames()
        self._waiting: list[bytes] = []
        handshake = (
            upgrade(port, project, "sql") + HELLO_SQL
            if client is None
            else upgrade(port, project) + hello(client, token)
        )
        self.send(handshake)
        self.welcome = json.loads(self.receive())
        assert self.welcome["type"] == "welcome", self.welcome

    def send(self, frames: bytes) -> None:
        self._socket.sendall(frames)

    def receive(self) -> bytes:
        """The next text message."""
        while not self._waiting:
            data = self._socket.recv(1 << 16)
            assert data, "the server closed the connection"
            for opcode, payload in self._frames.feed(data):
                assert opcode != 8, payload
                if opcode == 9:
                    self._socket.sendall(pong(payload))
                elif opcode == 1:
                    self._waiting.append(payload)
        return self._waiting.pop(0)

    def close(self) -> None:
        self._socket.close()
