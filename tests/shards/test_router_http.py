"""The router as an HTTP intermediary, byte by byte."""

from __future__ import annotations

import http.client
import select
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.config import Limits
from sharelite.router import client_connection
from sharelite.router.http_messages import ClientRequest
from sharelite.router.shard_node import RouterTiming
from sharelite.router.trusted_proxies import TrustedProxies
from tests.support.router_thread import RouterThread, router_thread
from tests.support.scripted_shard import Handler, ScriptedShard, project_in, scripted_shard, table_of
from tests.support.server_thread import TIMEOUT
from tests.support.waiting import wait_for

PATH = project_in("00")
GET = b"GET %b HTTP/1.1\r\nhost: a\r\n" % PATH.encode()
POST = b"POST %b HTTP/1.1\r\nhost: a\r\n" % PATH.encode()
HANDSHAKE = GET + b"connection: Upgrade\r\nupgrade: websocket\r\n\r\n"
SWITCHING = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
MIB = 1 << 20
#: Far more than the buffers of four sockets.
FLOOD_MIB = 256


@pytest.fixture
def shard() -> Iterator[ScriptedShard]:
    with scripted_shard(0, "00") as started:
        yield started


@pytest.fixture
def router(shard: ScriptedShard, tmp_path: Path) -> Iterator[RouterThread]:
    with router_thread(table_of(tmp_path, shard), timing=RouterTiming(check=0.2, answer=TIMEOUT)) as started:
        yield started


def connect(router: RouterThread, data: bytes = b"") -> socket.socket:
    client = socket.create_connection(("127.0.0.1", router.port), TIMEOUT)
    client.sendall(data)
    return client


def read_all(client: socket.socket) -> bytes:
    return b"".join(iter(lambda: client.recv(MIB), b""))


def read_until(client: socket.socket, end: bytes) -> bytes:
    data = b""
    while not data.endswith(end):
        byte = client.recv(1)
        assert byte, data
        data += byte
    return data


def talk(router: RouterThread, data: bytes) -> bytes:
    """All that the router sends until it closes the connection."""
    with connect(router, data) as client:
        return read_all(client)


def sends(data: bytes) -> Callable[[Handler], None]:
    def script(handler: Handler) -> None:
        handler.wfile.write(data)
        handler.hang_up()

    return script


def flood(sock: socket.socket) -> int:
    """Send until the other end stops reading. Returns the bytes sent."""
    sent = 0
    sock.setblocking(False)
    while sent < FLOOD_MIB * MIB and select.select([], [sock], [], 0.3)[1]:
        sent += sock.send(bytes(MIB))
    sock.settimeout(TIMEOUT)
    return sent


def test_requests_share_connections_to_the_shard(router: RouterThread, shard: ScriptedShard) -> None:
    assert [router.http.post(PATH, content=b"%d" % number).content for number in range(9)][-1] == b"8"
    assert len({each.port for each in shard.received}) < 9


@pytest.mark.parametrize("is_chunked", [False, True])
def test_large_bodies_arrive_unchanged(router: RouterThread, is_chunked: bool) -> None:
    body = bytes(range(256)) * 12_000
    assert router.http.post(PATH, content=iter([body[:5], body[5:]]) if is_chunked else body).content == body


def test_headers_of_one_hop_are_not_passed_on(router: RouterThread, shard: ScriptedShard) -> None:
    shard.script = lambda handler: handler.respond(handler.body(), headers=b"keep-alive: timeout=5\r\nx-kept: 1\r\n")
    hop = b"connection: x-hop, content-length, host\r\nx-hop: 1\r\nte: trailers\r\nupgrade: h2c\r\n"
    with connect(router, POST + hop + b"x-empty:\r\ncontent-length: 3\r\n\r\nend") as client:
        assert read_until(client, b"end") == b"HTTP/1.1 200 OK\r\ncontent-length: 3\r\nx-kept: 1\r\n\r\nend"
    assert shard.received[0].headers.keys() == ["host", "x-empty", "content-length", "sharelite-client"]


def test_ambiguous_requests_reach_no_shard(router: RouterThread, shard: ScriptedShard) -> None:
    for request in [
        POST + b"content-length: 5\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        POST + b"transfer-encoding: chunked\r\ncontent-length: 5\r\n\r\n0\r\n\r\n",
        POST + b"content-length: 0\r\ncontent-length: 5\r\n\r\n",
        POST + b"content-length: +5\r\n\r\n",
        POST + b"transfer-encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        POST + b"transfer-encoding : chunked\r\n\r\n0\r\n\r\n",
        POST + b"x: a\r\n transfer-encoding: chunked\r\n\r\n",
        POST + b"x: a\ntransfer-encoding: chunked\r\n\r\n",
        POST + b"x: a\rb\r\n\r\n",
        POST + b"transfer-encoding: chunked\r\n\r\n1\nx\r\n0\r\n\r\n",
        POST.replace(b"1.1", b"1.0") + b"transfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        HANDSHAKE[:-2] + b"content-length: 5\r\n\r\nhello",
        b"GET http://a/v1/me HTTP/1.1\r\n\r\n",
        b"CONNECT a:80 HTTP/1.1\r\n\r\n",
        b"GET /v1/me#x HTTP/1.1\r\n\r\n",
        b"GET /v1/me?shard=%C2%B2 HTTP/1.1\r\n\r\n",
        b"\x16\x03\x01\x02\x00",
    ]:
        assert talk(router, request).startswith(b"HTTP/1.1 400 "), request
    assert talk(router, HANDSHAKE.replace(b"websocket", b"h2c")).startswith(b"HTTP/1.1 426 ")
    assert talk(router, GET + b"x: y\r\n" * 6000).startswith(b"HTTP/1.1 431 ")
    assert not shard.received


def test_trailers_have_a_limit(router: RouterThread) -> None:
    assert b" 431 " in talk(router, POST + b"transfer-encoding: chunked\r\n\r\n0\r\nx: " + b"y" * 100_000)


def test_messages_between_shards_are_not_relayed(router: RouterThread) -> None:
    for path in (b"/internal/shards/0", b"/%69nternal/shards/0", b"//internal/x", b"/v1/../internal/shards/0"):
        assert b"do not relay" in talk(router, b"POST %b HTTP/1.1\r\n\r\n" % path)


def test_only_the_first_of_pipelined_requests_is_served(router: RouterThread, shard: ScriptedShard) -> None:
    answer = talk(router, POST + b"content-length: 3\r\n\r\none" + (POST + b"content-length: 3\r\n\r\ntwo") * 999)
    assert answer.endswith(b"connection: close\r\n\r\none") and len(shard.received) == 1


def test_a_refused_handshake_opens_no_tunnel(router: RouterThread, shard: ScriptedShard) -> None:
    shard.script = lambda handler: handler.respond(b"no", 403)
    assert talk(router, HANDSHAKE + GET + b"\r\n").endswith(b"connection: close\r\n\r\nno")
    assert router.http.get(PATH).status_code == 403
    assert len({each.port for each in shard.received}) == len(shard.received) == 2


def test_frames_next_to_the_handshake_are_kept(router: RouterThread, shard: ScriptedShard) -> None:
    def script(handler: Handler) -> None:
        handler.wfile.write(SWITCHING + b"first ")
        sends(handler.rfile.read(5))(handler)

    shard.script = script
    assert talk(router, HANDSHAKE + b"early").endswith(b"upgrade: websocket\r\n\r\nfirst early")


def test_the_shard_asks_for_an_expected_body(router: RouterThread) -> None:
    with connect(router, POST + b"expect: 100-continue\r\ncontent-length: 4\r\n\r\n") as client:
        assert read_until(client, b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
        client.sendall(b"body")
        assert read_until(client, b"body").startswith(b"HTTP/1.1 200 ")


def test_an_early_response_ends_both_connections(router: RouterThread, shard: ScriptedShard) -> None:
    shard.script = lambda handler: handler.respond(b"early")
    assert talk(router, POST + b"content-length: 1000\r\n\r\n").endswith(b"connection: close\r\n\r\nearly")
    router.http.get(PATH)
    assert shard.received[0].port != shard.received[1].port


def test_responses_without_a_length_are_framed_for_the_client(router: RouterThread, shard: ScriptedShard) -> None:
    shard.script = sends(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n")
    assert router.http.get(PATH).content == b"abc"
    assert talk(router, GET.replace(b"1.1", b"1.0") + b"\r\n") == b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nabc"
    shard.script = sends(b"HTTP/1.0 200 OK\r\n\r\nuntil the end")
    assert router.http.get(PATH).content == b"until the end"


@pytest.mark.parametrize("rest", [b"content-length: 9\r\n\r\nab", b"transfer-encoding: chunked\r\n\r\n2\r\nab\r\n"])
def test_a_client_notices_a_truncated_response(router: RouterThread, shard: ScriptedShard, rest: bytes) -> None:
    shard.script = sends(b"HTTP/1.1 200 OK\r\n" + rest)
    with pytest.raises(httpx.RemoteProtocolError):
        router.http.get(PATH)


def test_a_write_is_not_sent_again_after_its_connection_broke(router: RouterThread, shard: ScriptedShard) -> None:
    router.http.get(PATH)
    shard.script = Handler.hang_up
    answer = router.http.post(PATH)
    assert (answer.status_code, answer.json()["error"]["code"]) == (503, "unknown")
    assert [each.line.split()[0] for each in shard.received] == ["GET", "POST"]


def test_a_read_is_sent_again_after_its_connection_broke(router: RouterThread, shard: ScriptedShard) -> None:
    shard.script = lambda handler: handler.hang_up() if len(shard.received) == 1 else handler.echo()
    assert router.http.get(PATH).status_code == 200


@pytest.mark.slow
@pytest.mark.parametrize("head", [b"HTTP/1.1 200 OK\r\ncontent-length: 999999999999\r\n\r\n", SWITCHING])
def test_a_client_that_does_not_read_holds_the_shard_back(
    router: RouterThread, shard: ScriptedShard, head: bytes
) -> None:
    sent: list[int] = []

    def script(handler: Handler) -> None:
        handler.wfile.write(head)
        sent.append(flood(handler.connection))
        handler.hang_up()

    shard.script = script
    with connect(router, HANDSHAKE if head == SWITCHING else GET + b"\r\n") as client:
        assert wait_for(lambda: sent)[0] < FLOOD_MIB * MIB
        assert len(read_all(client).partition(b"\r\n\r\n")[2]) == sent[0]


@pytest.mark.slow
@pytest.mark.parametrize("head", [POST + b"content-length: 999999999999\r\n\r\n", HANDSHAKE])
def test_a_shard_that_does_not_read_holds_the_client_back(
    router: RouterThread, shard: ScriptedShard, head: bytes
) -> None:
    sent: list[int] = []

    def script(handler: Handler) -> None:
        handler.wfile.write(SWITCHING if head == HANDSHAKE else b"")
        size = wait_for(lambda: sent)[0]
        handler.respond(b"all" if handler.rfile.read(size) == bytes(size) else b"other")
        handler.hang_up()

    shard.script = script
    with connect(router, head) as client:
        sent.append(flood(client))
        assert sent[0] < FLOOD_MIB * MIB and read_all(client).endswith(b"all")


@pytest.mark.slow
def test_a_client_that_never_reads_is_closed(
    router: RouterThread, shard: ScriptedShard, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_connection, "UNREAD_SECONDS", 0.2)
    closed = threading.Event()

    def script(handler: Handler) -> None:
        handler.wfile.write(SWITCHING)
        with suppress(OSError):
            while True:
                handler.wfile.write(bytes(MIB))
        closed.set()

    shard.script = script
    with connect(router, HANDSHAKE):
        assert closed.wait(TIMEOUT)


@pytest.mark.slow
def test_a_slow_head_is_closed(router: RouterThread, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_connection, "HEAD_SECONDS", 0.2)
    with suppress(ConnectionError):  # if even this arrives too late
        assert talk(router, GET) == b""


def test_idle_connections_make_room_for_new_ones(
    shard: ScriptedShard, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_connection, "HEAD_SECONDS", 10 * TIMEOUT)
    with router_thread(table_of(tmp_path, shard), limits=Limits(connections=1)) as router, connect(router) as idle:
        assert router.http.get(PATH).status_code == 200
        with suppress(ConnectionResetError):
            assert idle.recv(1) == b""


def test_a_stopping_router_finishes_requests_and_closes_websockets(shard: ScriptedShard, tmp_path: Path) -> None:
    has_closed = threading.Event()

    def script(handler: Handler) -> None:
        if "upgrade" in handler.headers:
            handler.wfile.write(SWITCHING)
            handler.rfile.read()
            has_closed.set()
        else:
            handler.respond(b"finished" if has_closed.wait(TIMEOUT) else b"")

    shard.script = script
    with router_thread(table_of(tmp_path, shard)) as router:
        websocket = connect(router, HANDSHAKE)
        read_until(websocket, b"\r\n\r\n")
        request = http.client.HTTPConnection("127.0.0.1", router.port, timeout=TIMEOUT)
        request.request("GET", PATH)
        wait_for(lambda: len(shard.received) == 2)
    with websocket, closing(request):
        assert request.getresponse().read() == b"finished"


@given(st.lists(st.binary(min_size=1, max_size=40), max_size=4), st.booleans(), st.integers(1, 60), st.binary())
def test_a_body_never_includes_what_follows(parts: list[bytes], is_chunked: bool, step: int, surplus: bytes) -> None:
    body = b"".join(parts)
    data = POST + b"content-length: %d\r\n\r\n%b" % (len(body), body)
    if is_chunked:
        chunks = b"".join(b"%x;x=y\r\n%b\r\n" % (len(part), part) for part in parts)
        data = POST + b"transfer-encoding: chunked\r\n\r\n%b0\r\ntrailer-field: 1\r\n\r\n" % chunks
    data += POST + b"content-length: %d\r\n\r\n%b" % (len(surplus), surplus)
    request = ClientRequest(200)
    for start in range(0, len(data), step):
        request.feed(data[start : start + step])
    assert request.is_complete and request.has_surplus
    assert request.take_body(False) == body and b"trailer-field" not in request.head()


@pytest.mark.parametrize(
    ("forwarded_for", "client"),
    [
        (b"6.6.6.6, 1.2.3.4, 10.0.0.2", "1.2.3.4"),
        (b"1.2.3.4:5678", "1.2.3.4"),
        (b"[2001:db8::1]:443,::ffff:10.0.0.2", "2001:db8::1"),
        (b"6.6.6.6, unknown", "10.0.0.1"),
        (b"", "10.0.0.1"),
    ],
)
def test_the_client_is_the_last_address_that_is_no_proxy(forwarded_for: bytes, client: str) -> None:
    assert TrustedProxies("10.0.0.0/8").client("10.0.0.1", forwarded_for) == client
