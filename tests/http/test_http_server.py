"""The HTTP server with an application that only answers."""

from __future__ import annotations

import asyncio
import socket
from contextlib import closing, suppress
from typing import Any

import pytest

from sharelite.cli.commands.serve import bind_socket
from sharelite.cli.http_server import HttpServer, uvicorn_config
from sharelite.config import Limits

REQUEST = b"GET /v1/projects/%b HTTP/1.1\r\nhost: localhost\r\n\r\n"
UPGRADE = (
    b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n"
    b"sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


def test_a_connection_sends_small_writes_at_once() -> None:
    """The head and the body of a response are two writes. Unlike uvloop, asyncio does not set this option for us."""
    with closing(bind_socket("127.0.0.1", 0)) as listener:
        listener.listen()
        with socket.create_connection(listener.getsockname()), listener.accept()[0] as accepted:
            assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


def test_the_keep_alive_timeout_does_not_end_a_pipelined_request() -> None:
    """The second request arrives before the first one is answered, and takes longer than the timeout."""
    asyncio.run(asyncio.wait_for(_send_two_requests(), 30))


async def _send_two_requests() -> None:
    second_waits = asyncio.Event()
    ready = asyncio.Event()

    async def app(scope: Any, receive: Any, send: Any) -> None:
        if scope["path"].endswith("first"):
            await second_waits.wait()
        else:
            await asyncio.sleep(1.0)
        await send({"type": "http.response.start", "status": 204, "headers": []})
        await send({"type": "http.response.body"})

    async def disconnect_clients() -> None:
        pass

    config = uvicorn_config(app, lifespan="off")
    config.timeout_keep_alive = 0.5  # type: ignore[assignment]
    server = HttpServer(config, ready.set, disconnect_clients)
    with closing(bind_socket("127.0.0.1", 0)) as listener:
        serving = asyncio.create_task(server.serve([listener]))
        await ready.wait()
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        for name in (b"first", b"second"):
            writer.write(REQUEST % name)
            await asyncio.sleep(0.1)
        second_waits.set()
        for _ in range(2):
            assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 204 ")
        writer.close()
        server.should_exit = True
        await serving


@pytest.mark.parametrize(
    "data",
    [
        b"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 900000\r\n\r\n" + bytes(400_000),
        REQUEST % b"a" * 100,
        UPGRADE + b"\x82\xff" + (900_000).to_bytes(8) + bytes(400_000),
        b"GET /large HTTP/1.1\r\nhost: localhost\r\n\r\n",
    ],
    ids=["part of a body", "pipelined requests", "part of a frame", "unread response"],
)
def test_buffers_beyond_the_total_cost_a_connection(data: bytes) -> None:  # W10
    asyncio.run(asyncio.wait_for(_send_until_disconnected(data), 30))


async def _send_until_disconnected(data: bytes) -> None:
    ready = asyncio.Event()

    async def app(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] == "websocket":
            await send({"type": "websocket.accept"})
        elif scope["path"] == "/large":
            await send({"type": "http.response.start", "status": 200, "headers": []})
            await send({"type": "http.response.body", "body": bytes(20_000_000), "more_body": True})
        while not (await receive())["type"].endswith("disconnect"):
            pass

    config = uvicorn_config(app, Limits(connection_buffers=300_000), lifespan="off")
    server = HttpServer(config, ready.set, lambda: asyncio.sleep(0))
    with closing(bind_socket("127.0.0.1", 0)) as listener:
        serving = asyncio.create_task(server.serve([listener]))
        await ready.wait()
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        writer.write(data)
        with suppress(ConnectionError):
            await reader.read()
        writer.close()
        server.should_exit = server.force_exit = True
        await serving
