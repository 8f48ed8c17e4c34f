"""The Raft transport: it rejects strangers, delivers to members in order, and limits the buffers of slow ones."""

from __future__ import annotations

import errno
import os
import pickle
import socket
import threading
import time
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgpack
import pytest

from sharelite.cluster.peer_tls import MAX_HANDSHAKE_BYTES, PeerCredentials, PeerSession
from sharelite.cluster.raft import transport as transports
from sharelite.cluster.raft.poller import Poller
from sharelite.cluster.raft.transport import Transport
from sharelite.cluster.raft_port import Member
from tests.support.free_ports import free_port
from tests.support.raft_processes import KEY, RealCluster

TIMEOUT = 60.0


class Endpoint:
    """A transport on loopback that the test advances, and the messages it received."""

    def __init__(self, name: str) -> None:
        self.poller = Poller()
        self.received: list[tuple[str, Any]] = []
        self.up: set[str] = set()
        self.member = Member(name, 1, f"127.0.0.1:{free_port()}")
        self.transport = Transport(PeerCredentials(KEY, "c", self.member), self.poller, time.monotonic)
        self.transport.attach(lambda peer, message: self.received.append((peer, message)), self.up.add, self.up.discard)


@pytest.fixture
def endpoints() -> Iterator[Callable[..., Endpoint]]:
    created: list[Endpoint] = []

    def endpoint(name: str) -> Endpoint:
        created.append(Endpoint(name))
        return created[-1]

    yield endpoint
    for one in created:
        one.transport.close()


def poll_until(endpoints: list[Endpoint], until: Callable[[], Any], seconds: float = TIMEOUT) -> None:
    deadline = time.monotonic() + seconds
    while not until():
        assert time.monotonic() < deadline, "the condition was not met in time"
        for endpoint in endpoints:
            endpoint.transport.tick()
            endpoint.poller.poll(0.01)


def test_messages_arrive_whole_and_in_order(endpoints: Callable[..., Endpoint]) -> None:  # K19
    ann = endpoints("ann")
    bob = endpoints("bob")
    ann.transport.set_members((bob.member,))
    poll_until([ann, bob], lambda: ann.up)
    sent = [{"type": "x", "n": number, "body": bytes(number * 37 % 90_000)} for number in range(300)]
    for message in sent:
        ann.transport.send(bob.member.id, message)
    poll_until([ann, bob], lambda: len(bob.received) == len(sent))
    assert bob.received == [(ann.member.id, message) for message in sent]


def test_a_transport_without_free_descriptors_tries_again(
    endpoints: Callable[..., Endpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    ann = endpoints("ann")
    bob = endpoints("bob")
    with monkeypatch.context() as exhausted:
        exhausted.setattr(socket, "socket", exhausted_socket)
        ann.transport.set_members((bob.member,))
        ann.transport.tick()
    poll_until([ann, bob], lambda: ann.up)


def exhausted_socket(*_: Any, **__: Any) -> socket.socket:
    raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))


@pytest.mark.slow
def test_an_unknown_node_gets_responses_while_connected(
    endpoints: Callable[..., Endpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transports, "NON_MEMBER_SECONDS", 0.2)
    ann = endpoints("ann")
    bob = endpoints("bob")
    ann.transport.set_members((bob.member,))
    poll_until([ann, bob], lambda: ann.up and bob.up)
    ann.transport.set_members(())
    poll_until([ann, bob], lambda: not ann.up and not bob.up)


def test_a_removed_member_gets_responses_while_connected(endpoints: Callable[..., Endpoint]) -> None:
    """An uncommitted member list may lack the current leader, which will truncate that entry."""
    ann = endpoints("ann")
    bob = endpoints("bob")
    ann.transport.set_members((bob.member,))
    bob.transport.set_members((ann.member,))
    poll_until([ann, bob], lambda: ann.up and bob.up)
    bob.transport.set_members(())
    poll_until([ann, bob], lambda: bob.up)
    bob.transport.send(ann.member.id, {"n": 1})
    poll_until([ann, bob], lambda: ann.received)


@pytest.mark.slow
def test_the_buffer_of_a_slow_peer_is_bounded(
    endpoints: Callable[..., Endpoint], monkeypatch: pytest.MonkeyPatch
) -> None:  # K19
    monkeypatch.setattr(transports, "MAX_QUEUED_BYTES", 2 << 20)
    ann = endpoints("ann")
    bob = endpoints("bob")
    ann.transport.set_members((bob.member,))
    poll_until([ann, bob], lambda: ann.up)
    for _ in range(100):
        ann.transport.send(bob.member.id, {"body": bytes(1 << 20)})
        out = ann.transport._out.get(bob.member.id)
        assert out is None or out.connection.queued_bytes <= 4 << 20
    assert not ann.up
    poll_until([ann, bob], lambda: ann.up)


def test_a_member_that_sends_garbage_is_disconnected_and_can_reconnect(endpoints: Callable[..., Endpoint]) -> None:
    ann = endpoints("ann")
    bob = endpoints("bob")
    ann.transport.set_members((bob.member,))
    poll_until([ann, bob], lambda: ann.up)
    out = ann.transport._out[bob.member.id]
    out.connection.send(out.session.seal(b"\xc1 is no msgpack"))
    poll_until([ann, bob], lambda: bob.member.id not in ann.up)
    poll_until([ann, bob], lambda: ann.up)
    ann.transport.send(bob.member.id, {"n": 1})
    poll_until([ann, bob], lambda: bob.received)


class Bomb:
    def __reduce__(self) -> tuple[Any, ...]:
        return (Path.write_text, (Path("executed"), "x"))


def pickled(value: object) -> bytes:
    body = zlib.compress(pickle.dumps(value, protocol=2))
    return len(body).to_bytes(4, "little") + body


CLIENT_HELLO = PeerSession(PeerCredentials(bytes(32), "c", Member("eve", 1, "")), "ann.1").handshake_bytes()
ATTACKS = {
    "pickle": pickled(Bomb()),
    "bomb": pickled(b"\0" * (64 << 20)),
    "readonly": pickled("readonly"),
    "remove": pickled(["remove", "127.0.0.1:1"]),
    "status": pickled(["status"]),
    "two gigabytes": b"\xff\xff\xff\x7f" + bytes(4096),
    "msgpack": msgpack.packb({"type": "append_entries", "term": 99}) * 50,
    "endless handshake": b"\x16\x03\x01\x40\x00\x01\x01\xff\xff" + bytes(100_000),
    "greeting, then rubbish": CLIENT_HELLO + b"\x17\x03\x03\x00\x40" + bytes(64),
    "truncated handshake": CLIENT_HELLO[:40],
    "nothing": b"",
}


@pytest.fixture(scope="module")
def single_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with RealCluster(tmp_path_factory.mktemp("lone"), nodes=1) as cluster:
        cluster.write(b"mine")
        send_raw(cluster, ATTACKS["greeting, then rubbish"])  # The first handshake loads modules, which is no leak.
        yield cluster


def send_raw(cluster: RealCluster, sent: bytes) -> int:
    """Send bytes to the Raft port. Returns the number of bytes received before it closes the connection."""
    host, port = cluster.members[0].address.split(":")
    answered = 0
    with socket.create_connection((host, int(port)), timeout=TIMEOUT) as sock:
        with suppress(ConnectionResetError, BrokenPipeError):
            sock.sendall(sent)
            while data := sock.recv(4096):
                answered += len(data)
    return answered


def memory(pid: int) -> int:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * 4096


@pytest.mark.slow
@pytest.mark.parametrize("name", ATTACKS)
def test_an_unauthenticated_connection_is_closed_soon(single_node: RealCluster, name: str) -> None:  # K19
    pid = single_node.handles[0].pid
    assert pid is not None
    before = memory(pid)
    record_count = len(single_node.owners[0].records)
    for _ in range(1 if name in ("nothing", "truncated handshake") else 10):
        assert send_raw(single_node, ATTACKS[name]) < MAX_HANDSHAKE_BYTES
    assert memory(pid) - before < 1 << 20
    assert not Path("executed").exists()
    single_node.write(b"still there")
    assert set(single_node.owners[0].payloads[record_count:]) == {b"still there"}


@pytest.mark.slow
def test_many_unauthenticated_connections_replace_each_other(single_node: RealCluster) -> None:  # K19
    host, port = single_node.members[0].address.split(":")
    connections = [socket.create_connection((host, int(port)), timeout=TIMEOUT) for _ in range(100)]
    try:
        connections[0].settimeout(TIMEOUT)
        assert connections[0].recv(1) == b""
        single_node.write(b"undisturbed")
    finally:
        for sock in connections:
            sock.close()


def test_the_port_listens_only_at_its_configured_address(single_node: RealCluster) -> None:  # K19
    _, port = single_node.members[0].address.split(":")
    with pytest.raises(OSError):
        socket.create_connection(("127.0.0.2", int(port)), timeout=TIMEOUT)


def test_plain_pysyncobj_executes_unauthenticated_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Proves that the attack is real: the plain library executes it."""
    from pysyncobj import SyncObj, SyncObjConf

    monkeypatch.chdir(tmp_path)
    port = free_port()
    stock = SyncObj(f"127.0.0.1:{port}", [], SyncObjConf(autoTick=False))
    done = threading.Event()

    def attack() -> None:
        with socket.create_connection(("127.0.0.1", port)) as sock:
            sock.sendall(ATTACKS["pickle"])
            done.wait(TIMEOUT)

    thread = threading.Thread(target=attack)
    thread.start()
    deadline = time.monotonic() + TIMEOUT
    while not Path("executed").exists() and time.monotonic() < deadline:
        stock.doTick(0.05)
    done.set()
    thread.join()
    assert Path("executed").exists()
    stock.destroy()
