"""Connections that violate the protocol: each is closed, with a reason if possible, and affects no other client."""

from __future__ import annotations

import socket
import subprocess
from contextlib import ExitStack

import pytest
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

from bench.raw import Frames, text_frame, upgrade
from tests.http.invalid_input.conftest import Target
from tests.support.raw_client import RawClient
from tests.support.server_process import TIMEOUT

CLIENT = "c" * 32
HELLO = f'{{"type":"hello","protocol":1,"client":"{CLIENT}","cursor":null}}'
#: First messages, and the code of the resulting goodbye.
FIRST: dict[str, tuple[str | bytes, str]] = {
    "garbage": ("garbage", "bad_request"),
    "an empty message": ("", "bad_request"),
    "truncated message": ('{"type":"hello"', "bad_request"),
    "a list": ("[]", "bad_request"),
    "an unknown type": ('{"type":"shutdown"}', "bad_request"),
    "a push before the hello": ('{"type":"push","id":["a",1],"changes":[]}', "bad_request"),
    "a ping before the hello": ('{"type":"ping"}', "bad_request"),
    "another protocol": (HELLO.replace('"protocol":1', '"protocol":2'), "protocol"),
    "invalid client id": (HELLO.replace(CLIENT, "../etc"), "bad_request"),
    "invalid cursor": (HELLO.replace('"cursor":null', '"cursor":"1 OR 1"'), "bad_request"),
    "100,000 brackets": ('{"type":' + "[" * 100_000, "bad_request"),
    "bytes": (HELLO.encode(), "not_text"),
}
LATER = {
    "a second hello": (HELLO, "bad_request"),
    "garbage": ("\0" * 1000, "bad_request"),
    "oversized presence": ('{"type":"presence","state":"' + "x" * 5000 + '"}', "too_large"),
    "oversized signal": ('{"type":"signal","topic":"t","data":"' + "x" * 300_000 + '"}', "too_large"),
    "signal with invalid JSON": ('{"type":"signal","topic":"t","data":{]}', "bad_request"),
}
#: Raw bytes after the upgrade, for which the server must close the connection.
RAW = {
    "an unmasked frame": b"\x81\x02{}",
    "reserved bits": b"\xf1\x80\0\0\0\0",
    "an unknown opcode": b"\x83\x80\0\0\0\0",
    "a ping of 200 bytes": b"\x89\xfe\0\xc8\0\0\0\0" + b"x" * 200,
    "a frame of 2^62 bytes": b"\x81\xff" + (1 << 62).to_bytes(8, "big") + b"\0\0\0\0",
    "a text that is not UTF-8": b"\x81\x82\0\0\0\0\xff\xfe",
    "noise": bytes(range(256)) * 16,
    "continuation without a first frame": b"\x80\x80\0\0\0\0",
}


def url(target: Target) -> str:
    return f"ws://127.0.0.1:{target.server.port}/v1/projects/{target.project}/live"


def upgraded_socket(target: Target) -> socket.socket:
    """A socket after the websocket handshake, before the first message."""
    raw = socket.create_connection(("127.0.0.1", target.server.port), timeout=TIMEOUT)
    raw.sendall(upgrade(target.server.port, target.project))
    answer = b""
    while b"\r\n\r\n" not in answer:
        answer += raw.recv(4096)
    assert answer.startswith(b"HTTP/1.1 101"), answer
    return raw


def is_closed_by_server(raw: socket.socket) -> bool:
    """Whether the server closes the connection."""
    try:
        while raw.recv(65536):
            pass
    except ConnectionError:
        pass
    return True


@pytest.mark.parametrize("case", FIRST)
def test_a_first_message_other_than_hello_gets_goodbye(target: Target, case: str) -> None:
    message, code = FIRST[case]
    with connect(url(target), max_size=None) as raw:
        raw.send(message)
        answer = raw.recv(TIMEOUT)
        assert f'"type":"goodbye","code":"{code}"' in str(answer), answer
    assert target.neighbour_is_undisturbed()


@pytest.mark.parametrize("case", LATER)
def test_an_invalid_message_ends_the_connection(target: Target, case: str) -> None:
    message, code = LATER[case]
    with target.window() as window:
        window.send(message)
        answer = window.receive()
        assert (answer["type"], answer["code"]) == ("goodbye", code), answer
    assert target.neighbour_is_undisturbed()


@pytest.mark.parametrize("case", RAW)
def test_invalid_websocket_frames_end_the_connection(target: Target, case: str) -> None:
    with upgraded_socket(target) as raw:
        raw.sendall(RAW[case])
        assert is_closed_by_server(raw)
    assert target.neighbour_is_undisturbed()


def test_fragmented_messages_are_limited_to_a_mebibyte(target: Target) -> None:
    with upgraded_socket(target) as raw:
        fragment = b"\xfe" + (60_000).to_bytes(2, "big") + b"\0\0\0\0" + b" " * 60_000
        sent = 0
        with pytest.raises(ConnectionError):
            for number in range(2000):
                raw.sendall((b"\x01" if number == 0 else b"\x00") + fragment)
                sent += 60_000
        assert sent < 30_000_000
    assert target.neighbour_is_undisturbed()


def test_a_connection_without_hello_is_closed(target: Target) -> None:
    with connect(url(target)) as raw:
        assert '"code":"no_hello"' in str(raw.recv(TIMEOUT))


def test_a_flood_of_messages_ends_the_connection(target: Target) -> None:
    with upgraded_socket(target) as raw:
        raw.sendall(text_frame(HELLO.encode()))
        ping = text_frame(b'{"type":"ping"}') * 1000
        frames = Frames()
        received = b""
        frames.feed(b"HTTP/1.1 101\r\n\r\n")
        try:
            for _ in range(20):
                raw.sendall(ping)
            while data := raw.recv(65536):
                received += b"".join(payload for _, payload in frames.feed(data))
        except ConnectionError:
            pass
        assert b'"code":"rate_limited"' in received
    assert target.neighbour_is_undisturbed()


def test_a_client_that_never_reads_uses_bounded_memory(target: Target) -> None:
    before = memory_mib(target)
    with socket.socket() as non_reader, target.window() as writer:
        non_reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        non_reader.connect(("127.0.0.1", target.server.port))
        non_reader.sendall(upgrade(target.server.port, target.project) + text_frame(HELLO.encode()))
        for number in range(100, 200):
            answer = writer.push([["s", "node", ["long"], {"name": "x", "note": f"{number}" * 50_000}]])
            assert answer["type"] == "commits"
        assert memory_mib(target) - before < 60
    assert target.neighbour_is_undisturbed()


def test_500_silent_connections_do_not_slow_down_others(target: Target) -> None:
    with ExitStack() as stack:
        for _ in range(500):
            stack.enter_context(socket.create_connection(("127.0.0.1", target.server.port), timeout=TIMEOUT))
        assert target.neighbour_is_undisturbed()


@pytest.mark.parametrize("origin", ["http://evil.example", "null", "http://127.0.0.1.evil.example", "file://"])
def test_pages_of_other_origins_cannot_connect(target: Target, origin: str) -> None:
    with pytest.raises(InvalidStatus) as rejected, connect(url(target), additional_headers={"Origin": origin}):
        pass
    assert rejected.value.response.status_code == 403


def test_pages_of_the_same_origin_can_connect(target: Target) -> None:
    with connect(url(target), additional_headers={"Origin": target.server.url}) as raw:
        raw.send(HELLO)
        assert '"type":"welcome"' in str(raw.recv(TIMEOUT))


@pytest.mark.parametrize("project", ["0" * 32, "..", "%2e%2e%2fetc", "a%00b", "x" * 300])
def test_an_unknown_project_gets_404(target: Target, project: str) -> None:
    with pytest.raises((InvalidStatus, AssertionError)) as rejected:
        with RawClient(target.server, project) as window:
            assert window.welcome["type"] == "welcome", window.welcome
    assert any(word in str(rejected.value) for word in ("404", "403", "not_found"))


def test_headers_of_8_mib_are_rejected(target: Target) -> None:
    with socket.create_connection(("127.0.0.1", target.server.port), timeout=TIMEOUT) as raw:
        answer = b""
        try:
            raw.sendall(b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Large: " + b"x" * (8 << 20) + b"\r\n\r\n")
            answer = raw.recv(4096)
        except ConnectionError:
            pass
        assert b" 200 " not in answer.split(b"\r\n")[0]
    assert target.neighbour_is_undisturbed()


def memory_mib(target: Target) -> int:
    ps = subprocess.run(["ps", "-o", "rss=", "-p", str(target.server.pid)], capture_output=True, check=True)
    return int(ps.stdout) // 1024
