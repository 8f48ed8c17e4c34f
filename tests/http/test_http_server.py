"""The HTTP server with an application that only answers."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from typing import Any

import pytest
from starlette.responses import Response
from starlette.types import ASGIApp
from websockets.asyncio.client import connect

from bench.raw import text_frame
from sharelite.api.websocket.live_connection import TRY_SEND
from sharelite.cli import http_server
from sharelite.cli.http_server import HttpServer, uvicorn_config
from sharelite.cli.server_setup import bind_socket
from sharelite.config import Limits

REQUEST = b"GET /v1/projects/%b HTTP/1.1\r\nhost: localhost\r\n\r\n"
#: A request up to its trailers.
CHUNKED = b"POST / HTTP/1.1\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n"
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


@pytest.mark.slow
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


@asynccontextmanager
async def running(app: ASGIApp) -> AsyncIterator[tuple[HttpServer, int]]:
    """The server and its port."""
    ready = asyncio.Event()
    server = HttpServer(uvicorn_config(app, lifespan="off"), ready.set, lambda: asyncio.sleep(0))
    with closing(bind_socket("127.0.0.1", 0)) as listener:
        task = asyncio.create_task(server.serve([listener]))
        await ready.wait()
        try:
            async with asyncio.timeout(60):
                yield server, listener.getsockname()[1]
        finally:
            server.should_exit = server.force_exit = True
            await task


@pytest.mark.parametrize(
    ("length", "rest"),
    [(0, b"\r\n"), (0, b"GET / HTTP/1.1\r\nhost:"), (4, b"body")],
    ids=["empty line", "part of a head", "rest of the body"],
)
def test_bytes_after_a_response_do_not_keep_the_connection_open(
    length: int, rest: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:  # W10
    monkeypatch.setattr(http_server, "KEEP_ALIVE_SECONDS", 0.3)

    async def run() -> None:
        async with running(Response(status_code=204)) as (_, port):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(b"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: %d\r\n\r\n" % length)
            await reader.readuntil(b"\r\n\r\n")
            writer.write(rest)
            with closing(writer), suppress(ConnectionResetError):
                assert await reader.read() == b""

    asyncio.run(run())


async def echo_header_names(scope: Any, receive: Any, send: Any) -> None:
    """Answers after the whole body."""
    while (await receive()).get("more_body"):
        pass
    await Response(b" ".join(name for name, _ in scope["headers"]))(scope, receive, send)


def exchange(*parts: bytes, pause: float = 0.0) -> bytes:
    """Send the parts to `echo_header_names`, and return all that it sends until the connection closes."""

    async def run() -> bytes:
        async with running(echo_header_names) as (_, port):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with closing(writer):
                for part in parts:
                    writer.write(part)
                    await asyncio.sleep(pause)
                received = b""
                with suppress(ConnectionResetError):  # it has not read everything
                    while piece := await reader.read(1 << 16):
                        received += piece
                return received

    return asyncio.run(run())


def test_trailers_do_not_become_headers() -> None:
    answer = exchange(CHUNKED + b"authorization: Bearer forged\r\n\r\n")
    assert answer.endswith(b"\r\n\r\nconnection transfer-encoding")


@pytest.mark.parametrize("line", [b"a: b\r\n", b"aaaaaa"], ids=["many", "one"])
def test_trailers_are_limited_like_headers(line: bytes) -> None:  # W10
    body = b"%x\r\n%b\r\n0\r\n" % (50_000, bytes(50_000))
    trailers = line * (3 * Limits().header // len(line))
    assert exchange(CHUNKED.removesuffix(b"0\r\n") + body + trailers).startswith(b"HTTP/1.1 431 ")


def test_a_pipelined_request_has_time_for_its_body(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_server, "LINGER_SECONDS", 0.01)
    assert exchange(REQUEST % b"a" + CHUNKED, b"\r\n", pause=0.1).count(b"HTTP/1.1 200 ") == 2


def test_an_upgrade_before_the_previous_response_is_refused() -> None:  # W10
    assert exchange(REQUEST % b"a" + UPGRADE).startswith(b"HTTP/1.1 400 ")


def test_a_websocket_is_not_read_while_two_of_its_messages_wait() -> None:  # W10
    async def run() -> None:
        may_read = asyncio.Event()
        received: asyncio.Queue[str] = asyncio.Queue()

        async def app(scope: Any, receive: Any, send: Any) -> None:
            await receive()
            await send({"type": "websocket.accept"})
            await may_read.wait()
            while (message := await receive())["type"] == "websocket.receive":
                received.put_nowait(message["text"])

        async with running(app) as (server, port), connect(f"ws://127.0.0.1:{port}") as client:
            (protocol,) = server.server_state.connections
            for text in "ab":
                await client.send(text)
            while protocol.transport.is_reading():
                await asyncio.sleep(0.01)
            await client.send("c")
            may_read.set()
            assert [await received.get() for _ in range(3)] == ["a", "b", "c"]

    asyncio.run(run())


def test_a_message_is_sent_at_once_only_while_the_socket_is_open_and_has_room() -> None:  # W10
    async def run() -> None:
        sent: list[str] = []
        outside: list[bool] = []
        full = asyncio.Event()

        async def app(scope: Any, receive: Any, send: Any) -> None:
            try_send = scope["extensions"][TRY_SEND]["send"]
            outside.append(try_send("before the handshake"))
            await send({"type": "websocket.accept"})
            while len(sent) < 1000 and try_send(text := f"{len(sent)} " + "字" * 30_000):
                sent.append(text)
            full.set()
            await send({"type": "websocket.send", "text": "last"})
            await send({"type": "websocket.close"})
            outside.append(try_send("after closing"))

        async with running(app) as (_, port), connect(f"ws://127.0.0.1:{port}") as client:
            await full.wait()
            assert 0 < len(sent) < 1000
            assert [message async for message in client] == [*sent, "last"]
        assert outside == [False, False]

    asyncio.run(run())


def test_frames_that_are_read_together_with_the_handshake_reach_the_websocket() -> None:
    """Windows' event loop reads first, and then fills as many buffers of the same protocol as that needs."""

    async def run() -> None:
        received = asyncio.Queue[Any]()

        async def app(scope: Any, receive: Any, send: Any) -> None:
            await receive()
            await send({"type": "websocket.accept"})
            received.put_nowait(await receive())

        async with running(app) as (server, port):
            _, writer = await asyncio.open_connection("127.0.0.1", port)
            while not server.server_state.connections:
                await asyncio.sleep(0.01)
            [connection] = server.server_state.connections
            protocol: Any = connection.transport.get_protocol()
            data = UPGRADE + text_frame(b"x" * 50_000)
            while data:
                buffer = protocol.get_buffer(len(data))
                size = min(len(buffer), len(data))
                buffer[:size] = data[:size]
                protocol.buffer_updated(size)
                data = data[size:]
            assert await received.get() == {"type": "websocket.receive", "text": "x" * 50_000}
            writer.close()

    asyncio.run(run())
