"""Websockets on a real server: what clients see of each other, and malicious clients."""

from __future__ import annotations

import asyncio
import json
import secrets
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families
from websockets.sync.client import connect

from bench.raw import Frames, hello, push, text_frame, upgrade
from sharelite.catalog.catalog import Catalog
from sharelite.cli import http_server
from sharelite.config import Limits
from tests.support.pipeline_internals import PipelineInternals
from tests.support.server_thread import TIMEOUT, LiveSocket, ServerThread

#: Without keys, every client is an owner.
LOCAL = {"user": "local", "role": "owner", "can_edit": True}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("sockets") / "data") as serving:
        yield serving


@pytest.fixture
def project(server: ServerThread) -> str:
    return server.project()


def versions(ws: LiveSocket, until: int) -> list[int]:
    """The versions of the received commits, up to `until`."""
    found: list[int] = []
    while not found or found[-1] < until:
        message = ws.receive()
        assert message["type"] == "commits", message
        found += [commit["v"] for commit in message["commits"]]
    return found


def store(server: ServerThread, project: str, text: str) -> int:
    body = {"changes": [["s", "note", [secrets.token_hex(8)], {"text": text}]]}
    return int(server.http.post(f"/v1/projects/{project}/mutations", json=body).json()["version"])


def raw(server: ServerThread) -> socket.socket:
    return socket.create_connection(("127.0.0.1", server.port), timeout=TIMEOUT)


def small_window(server: ServerThread) -> socket.socket:
    """A connection whose receive buffer cannot grow, so that the kernel does not hold a whole response."""
    wire = socket.socket()
    wire.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    wire.settimeout(TIMEOUT)
    wire.connect(("127.0.0.1", server.port))
    return wire


def open_socket(server: ServerThread, project: str) -> socket.socket:
    """A socket that has sent its hello together with the handshake."""
    wire = raw(server)
    wire.sendall(upgrade(server.port, project) + hello(secrets.token_hex(16)))
    return wire


def read_all(wire: socket.socket, until: bytes = b"\0none") -> bytes:
    """All bytes until the server closes the connection or has sent `until`."""
    received = b""
    try:
        while until not in received and (data := wire.recv(65536)):
            received += data
    except ConnectionError:
        pass
    return received


def count(server: ServerThread, name: str, **labels: str) -> float:
    families = text_string_to_metric_families(server.http.get("/metrics").text)
    return sum(s.value for family in families for s in family.samples if s.name == name and s.labels == labels)


def test_every_client_receives_all_commits_in_order(server: ServerThread, project: str) -> None:  # F1
    with ExitStack() as stack:
        sockets = [stack.enter_context(server.open(project)) for _ in range(4)]
        for number in range(20):
            sockets[number % 4].push(f"n{number}", text="x")
        assert [versions(ws, 21) for ws in sockets] == [list(range(2, 22))] * 4


def test_each_of_many_concurrent_pushes_gets_one_response(server: ServerThread, project: str) -> None:  # W1
    with server.open(project) as ws:
        for number in range(600):
            if number % 3 == 2:
                ws.counter += 1
                ws.send("push", id=[ws.client, ws.counter], changes=[["u", "note", ["missing"], {"text": "x"}]])
            else:
                ws.push(f"n{number % 3}", text=str(number))
        answers: list[int] = []
        while len(answers) < 600:
            message = ws.receive()
            ids = [commit["id"] for commit in message["commits"]] if message["type"] == "commits" else [message["id"]]
            answers += [counter for _, counter in ids]
        assert sorted(answers) == list(range(1, 601))


def test_a_push_with_a_lone_surrogate_is_rejected_and_the_next_one_accepted(
    server: ServerThread, project: str
) -> None:  # W1
    with server.open(project) as ws:
        ws.counter = 1
        ws.send("push", id=[ws.client, 1], changes=[], tag="renamed to \ud83d")
        ws.push("next", text="x")
        rejected = ws.receive()
        commits = ws.receive()
    assert (rejected["type"], rejected["id"][1], rejected["code"]) == ("rejected", 1, "invalid")
    assert commits["commits"][0]["id"][1] == 2


@pytest.mark.slow
def test_server_stops_reading_from_a_client_that_does_not_read_responses(
    server: ServerThread, project: str
) -> None:  # W9
    client = secrets.token_hex(16)
    with closing(raw(server)) as wire:
        wire.sendall(upgrade(server.port, project) + hello(client))
        wire.sendall(b"".join(push(client, n, f'[["s","note",["a"],{{"text":"{n}"}}]]') for n in range(1, 3001)))
        frames = Frames()
        last = 0
        while last < 3000:
            for _, payload in frames.feed(wire.recv(65536)):
                message = json.loads(payload)
                last = message["commits"][-1]["id"][1] if message["type"] == "commits" else last
    assert server.http.get(f"/v1/projects/{project}").json()["version"] == 3001


def test_presence_and_signals_reach_other_clients(server: ServerThread, project: str) -> None:  # W3
    with server.open(project) as ada:
        with server.open(project) as bob:
            bob.send("presence", state={"cursor": [1, 2]})
            assert ada.receive() == {
                "type": "presence", "peers": {bob.client: {"cursor": [1, 2]}}, "users": {bob.client: LOCAL},
            }  # fmt: skip
            bob.send("signal", topic="ping", data=7)
            assert ada.receive() == {"type": "signal", "from": bob.client, "by": LOCAL, "topic": "ping", "data": 7}
        assert ada.receive()["peers"] == {bob.client: None}
    assert server.http.get(f"/v1/projects/{project}/commits").json()["version"] == 1


def test_a_reconnecting_client_replaces_its_older_socket(server: ServerThread, project: str) -> None:
    with server.open(project) as older:
        with server.open(project, client=older.client) as newer:
            assert (older.receive()["code"], older.closed()) == ("replaced", 1008)
            newer.push("a", text="x")
            assert newer.receive()["type"] == "commits"


def test_a_reset_names_the_snapshot_to_continue_from(server: ServerThread, project: str) -> None:  # F2
    snapshot = server.http.get(f"/v1/projects/{project}/snapshot").json()
    with server.open(project, cursor=99) as ws:
        named = ws.receive()["snapshot"]
        assert (named["version"], named["hash"]) == (snapshot["version"], snapshot["hash"])
        content = server.http.get(named["url"]).content
        assert len(content) == snapshot["size"]


def test_the_socket_accepts_another_hello_after_a_reset(server: ServerThread, project: str) -> None:  # F2
    with server.open(project, cursor=1, epoch="f" * 32) as ws:
        assert ws.receive()["type"] == "reset"
        ws.push("a", text="x")
        assert ws.receive()["type"] == "committed"
        ws.send("hello", protocol=1, client=ws.client, cursor=1, epoch=ws.welcome["epoch"])
        assert ws.receive()["type"] == "welcome"
        assert versions(ws, 2) == [2]


def test_a_new_token_after_a_reset_does_not_restart_the_feed(server: ServerThread, project: str) -> None:  # F1, P8
    with server.open(project, cursor=99) as ws:
        assert ws.receive()["type"] == "reset"
        ws.send("auth", token="new")
        ws.send("ping")
        assert ws.receive()["type"] == "pong"


def test_a_large_commit_is_sent_in_parts(server: ServerThread, project: str) -> None:  # F1
    with server.open(project) as ws:
        store(server, project, "ä" * 700_000)
        first = ws.receive()
        rest = [ws.receive() for _ in range(first["of"] - 1)]
        commit = json.loads("".join(part["data"] for part in [first, *rest]))
        assert (commit["v"], len(commit["changes"][0][3]["text"])) == (2, 700_000)
        ws.push("a", text="goes on")
        assert versions(ws, 3) == [3]


@pytest.mark.slow
def test_a_client_behind_the_in_memory_tail_is_served_from_the_log(server: ServerThread, project: str) -> None:  # F1
    last = [store(server, project, str(number % 10) * 300_000) for number in range(20)][-1]
    with server.open(project, cursor=1) as ws:
        assert versions(ws, last) == list(range(2, last + 1))


@pytest.mark.slow
def test_sockets_of_one_user_are_limited(tmp_path: Path) -> None:  # W9
    with ServerThread(tmp_path / "data", limits=Limits(sockets_per_user=2)) as server:
        project = server.project()
        with server.open(project), server.open(project):
            with server.open(project) as third:
                assert third.welcome["code"] == "rate_limited"
        with server.open(project) as again:
            assert again.welcome["type"] == "welcome"


@pytest.mark.slow
def test_a_client_that_never_reads_is_disconnected_without_delaying_others(tmp_path: Path) -> None:  # W10
    with ServerThread(tmp_path / "data", limits=Limits(slow_seconds=1.0)) as server, closing(raw(server)) as non_reader:
        project = server.project()
        non_reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        non_reader.sendall(upgrade(server.port, project) + hello(secrets.token_hex(16)))
        with server.open(project) as ws:
            for number in range(40):
                last = store(server, project, str(number % 10) * 200_000)
            assert versions(ws, last) == list(range(2, last + 1))
            while count(server, "sharelite_sockets_closed_total", code="slow") == 0:
                pass
            ws.send("ping")
            assert ws.receive()["type"] == "pong"


@pytest.mark.slow
def test_a_client_whose_socket_was_full_gets_all_commits_in_order(server: ServerThread, project: str) -> None:  # F1
    with closing(raw(server)) as wire:
        wire.sendall(upgrade(server.port, project) + hello(secrets.token_hex(16)))
        frames = Frames()
        while not frames.feed(wire.recv(65536)):  # the welcome
            pass
        for number in range(40):
            last = store(server, project, str(number % 10) * 200_000)
        found: list[int] = []
        while last not in found:
            messages = [json.loads(payload) for opcode, payload in frames.feed(wire.recv(1 << 20)) if opcode == 1]
            found += [commit["v"] for message in messages for commit in message["commits"]]
    assert found == list(range(2, last + 1))


def test_clients_get_commits_from_an_asgi_server_without_our_extension(
    server: ServerThread, project: str, monkeypatch: pytest.MonkeyPatch
) -> None:  # F1
    monkeypatch.setattr(http_server, "TRY_SEND", "another extension")
    with ExitStack() as stack:
        sockets = [stack.enter_context(server.open(project)) for _ in range(20)]
        for number, ws in enumerate(sockets):
            ws.push(f"n{number}", text="x")
        assert [versions(ws, 21) for ws in sockets] == [list(range(2, 22))] * 20


@pytest.mark.slow
def test_a_client_without_hello_is_disconnected(tmp_path: Path) -> None:  # W5
    with ServerThread(tmp_path / "data", limits=Limits(hello_seconds=0.2)) as server, closing(raw(server)) as wire:
        wire.sendall(upgrade(server.port, server.project()))
        assert b"no_hello" in read_all(wire, b"no_hello")


def fragment(opcode: int, payload: bytes = b"", final: bool = False) -> bytes:
    return bytes((opcode | (0x80 if final else 0), 0x80 | len(payload))) + b"\0\0\0\0" + payload


FLOODS: dict[str, tuple[bytes, int]] = {
    "empty fragments": (fragment(1) + fragment(0) * 400_000, 1009),
    "fragments of one byte": (fragment(1) + fragment(0, b"x") * 400_000, 1009),
    "pings": (fragment(9, b"x", True) * 400_000, 1008),
    "messages": (text_frame(b'{"type":"ping"}') * 100_000, 1013),
}


@pytest.mark.parametrize("flood", FLOODS)
def test_a_flood_of_messages_ends_only_its_own_connection(
    server: ServerThread, project: str, flood: str
) -> None:  # W10
    bytes_, code = FLOODS[flood]
    with closing(open_socket(server, project)) as wire, server.open(project) as ws:
        try:
            wire.sendall(bytes_)
        except ConnectionError:
            pass
        received = read_all(wire, code.to_bytes(2, "big"))
        ws.push("a", text="x")
        assert ws.receive()["type"] == "commits"
        assert received == b"" or code.to_bytes(2, "big") in received


def test_request_headers_are_rejected_after_32_kib(server: ServerThread) -> None:  # W10
    with closing(raw(server)) as wire:
        wire.sendall(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\nx: " + b"x" * 32 * 1024)
        answer = read_all(wire)
        assert answer.startswith(b"HTTP/1.1 431 ") and b'"code":"too_large"' in answer


def test_many_small_headers_count_toward_the_header_limit(server: ServerThread) -> None:  # W10
    with closing(raw(server)) as wire:
        wire.sendall(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n" + b"x: y\r\n" * 6000 + b"\r\n")
        assert read_all(wire).startswith(b"HTTP/1.1 431 ")


def test_non_http_bytes_get_a_400_response(server: ServerThread) -> None:  # W7
    with closing(raw(server)) as wire:
        wire.sendall(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n")
        answer = read_all(wire)
        assert answer.startswith(b"HTTP/1.1 400 ") and b'"code":"bad_request"' in answer


def test_a_request_without_complete_headers_times_out(
    server: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:  # W10
    monkeypatch.setattr(http_server, "HEAD_SECONDS", 0.2)
    with closing(raw(server)) as silent, closing(raw(server)) as slow:
        slow.sendall(b"GET / HTTP/1.1\r\nhost:")
        assert (read_all(silent), read_all(slow)) == (b"", b"")


@pytest.mark.slow
def test_unread_response_is_discarded_after_the_time_limit(  # W10
    server: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http_server, "UNREAD_SECONDS", 0.2)
    body = json.dumps({"statements": ["SELECT hex(zeroblob(7000000))"]}).encode()
    head = f"POST /v1/projects/{server.project()}/sql HTTP/1.1\r\nhost: localhost\r\n"
    with closing(small_window(server)) as unread, closing(raw(server)) as read:
        for wire in (unread, read):
            wire.sendall(head.encode() + b"content-length: %d\r\n\r\n" % len(body) + body)
        received = 0
        while received < 14_000_000:
            received += len(read.recv(1 << 20))
        first_bytes = len(unread.recv(1000, socket.MSG_WAITALL))  # more than the headers
        while any(protocol.transport.get_write_buffer_size() for protocol in server.connections):
            time.sleep(0.01)
        assert first_bytes + len(read_all(unread)) < 14_000_000


@pytest.mark.slow
def test_a_request_body_that_arrives_too_slowly_times_out(tmp_path: Path) -> None:  # W10
    with ServerThread(tmp_path / "data", limits=Limits(body_seconds=0.3)) as server, closing(raw(server)) as wire:
        head = b"POST /v1/projects HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n"
        wire.sendall(head + b"content-length: 1000\r\n\r\n{")
        answer = read_all(wire)
        assert answer.startswith(b"HTTP/1.1 408 ") and b'"code":"timeout"' in answer


def test_a_websocket_upgrade_of_an_unknown_path_gets_404(server: ServerThread) -> None:  # W7
    with closing(raw(server)) as wire:
        wire.sendall(upgrade(server.port, "a/b"))
        assert read_all(wire).startswith(b"HTTP/1.1 404 ")


def test_closed_sockets_leave_the_metrics_and_the_user_list(server: ServerThread, project: str) -> None:  # W12
    before = count(server, "sharelite_sockets")
    with server.open(project), server.open(project):
        assert count(server, "sharelite_sockets") == before + 2
    while count(server, "sharelite_sockets") > before:
        pass
    assert server.http.get(f"/v1/projects/{project}").json()["users"] == []


@pytest.mark.slow
def test_a_project_closes_when_its_last_client_has_left(tmp_path: Path) -> None:  # L15
    with ServerThread(tmp_path / "data", limits=Limits(idle_seconds=0.05)) as server:
        project = server.project()
        address = f"/v1/projects/{project}/commits"
        with server.open(project) as ws:
            with server.http.stream("GET", address, headers={"accept": "text/event-stream"}) as events:
                assert next(events.iter_lines()).startswith("id: 1@")
            time.sleep(0.3)  # There is no event for something that must not happen.
            assert count(server, "sharelite_projects", state="open") == 1
            ws.push("a", text="x")
            assert versions(ws, 2) == [2]
        while count(server, "sharelite_projects", state="open"):
            time.sleep(0.01)
        assert server.http.get("/v1/projects").json()["projects"][0]["version"] == 2
        with server.open(project, cursor=1, epoch=ws.welcome["epoch"]) as ws:
            assert versions(ws, 2) == [2]


def test_projects_above_the_limit_are_unavailable_while_all_open_ones_are_in_use(tmp_path: Path) -> None:  # L15
    with ServerThread(tmp_path / "data", limits=Limits(open_projects=1)) as server:
        one = server.project()
        two = server.project()
        with server.open(one):
            answer = server.http.get(f"/v1/projects/{two}/commits")
            assert answer.status_code == 503 and int(answer.headers["retry-after"]) > 0
            with server.open(two) as ws:
                assert (ws.welcome["type"], ws.welcome["code"], ws.closed()) == ("goodbye", "unavailable", 1013)
        with server.open(two) as ws:
            assert ws.welcome["type"] == "welcome"


@pytest.mark.slow
def test_a_handshake_begun_before_a_project_stopped_does_not_affect_new_clients(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data") as server:
        project = server.project()
        catalog = server.app.state.backend.catalog
        upgrade = catalog.upgrade_contract
        stopped = threading.Event()

        async def delayed(opened: Any) -> None:
            catalog.upgrade_contract = upgrade
            await asyncio.to_thread(stopped.wait)

        catalog.upgrade_contract = delayed
        with connect(server.address(project)) as socket:
            late = LiveSocket(socket)
            late.send("hello", protocol=1, client=late.client, cursor=None)
            while catalog.upgrade_contract is delayed:
                time.sleep(0.01)
            PipelineInternals(catalog.open_projects()[0]).break_log()
            server.http.post(f"/v1/projects/{project}/mutations", json={"changes": [["i", "note", ["a"], {}]]})
            with server.open(project) as ada:
                stopped.set()
                assert late.receive()["code"] == "unavailable"
                version = store(server, project, "x")
                assert versions(ada, version) == [version]


def test_clients_of_a_stopped_project_are_disconnected_and_can_resume(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data") as server:
        project = server.project()
        with server.open(project) as ws, server.open(project) as other:
            ws.push("a", text="x")
            assert versions(ws, 2) == versions(other, 2) == [2]
            catalog: Catalog = server.app.state.backend.catalog
            (opened,) = catalog.open_projects()
            PipelineInternals(opened).break_log()
            ws.push("b", text="y")
            for each in (ws, other):
                while (message := each.receive())["type"] != "goodbye":
                    assert message["code"] == "unknown"
                assert (message["code"], each.closed()) == ("unavailable", 1013) and message["retry_after"] > 0
        hello = {"client": ws.client, "cursor": 2, "epoch": ws.welcome["epoch"]}
        with server.open(project, **hello) as again:
            again.counter = 1
            again.push("b", text="y")
            assert versions(again, 3) == [3]
