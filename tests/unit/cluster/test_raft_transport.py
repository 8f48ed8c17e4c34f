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

from sharelite.cluster.peer_encryption import (
    HELLO_BYTES,
    MAGIC,
    MAX_RAFT_FRAME,
    ConnectionRejected,
    Initiator,
    Responder,
    Secrets,
    Session,
)
from sharelite.cluster.raft import transport as transports
from sharelite.cluster.raft.poller import Poller
from sharelite.cluster.raft.transport import Transport
from sharelite.cluster.raft_port import Member
from tests.support.raft_processes import KEY, RealCluster

TIMEOUT = 60.0
ANN = Member("ann", 1, "127.0.0.1:1")
BOB = Member("bob", 1, "127.0.0.1:2")


def handshake(initiator: Initiator, responder: Responder) -> list[bytes]:
    """Run both ends of a handshake. Returns the dialer's messages. Raises ConnectionRejected of either end."""
    sent = [initiator.hello]
    incoming = bytearray(initiator.hello)
    back = bytearray()
    while initiator.session is None:
        back += responder.feed(incoming)
        answer = initiator.feed(back)
        sent.append(answer)
        incoming += answer
    return sent


def pair(**changed: Any) -> tuple[Initiator, Responder]:
    known: dict[str, Any] = {"key": KEY, "cluster": "c", "me": ANN} | changed
    return Initiator(Secrets(**known), BOB.id), Responder(Secrets(KEY, "c", BOB))


def session() -> tuple[Session, Session, list[bytes]]:
    initiator, responder = pair()
    sent = handshake(initiator, responder)
    assert initiator.session is not None and responder.session is not None and responder.peer == ANN
    return initiator.session, responder.session, sent


@pytest.mark.parametrize(
    "changed",
    [{"key": bytes(32)}, {"cluster": "other"}, {"purpose": "link"}, {"me": Member("bob", 2, "127.0.0.1:3")}],
    ids=str,
)
def test_a_wrong_key_cluster_or_name_is_rejected(changed: dict[str, Any]) -> None:  # K14
    initiator, responder = pair(**changed)
    with pytest.raises(ConnectionRejected):
        handshake(initiator, responder)


def test_a_connection_to_the_wrong_node_is_rejected() -> None:  # K14
    initiator = Initiator(Secrets(KEY, "c", ANN), "bob.2")
    with pytest.raises(ConnectionRejected):
        handshake(initiator, Responder(Secrets(KEY, "c", BOB)))


def test_a_recorded_raft_session_cannot_be_replayed() -> None:  # K15
    sealing, _, sent = session()
    recorded = b"".join([*sent, sealing.seal(b"x")])
    for target in (BOB, Member("cid", 1, "127.0.0.1:3")):
        incoming = bytearray(recorded)
        responder = Responder(Secrets(KEY, "c", target))
        with pytest.raises(ConnectionRejected):
            responder.feed(incoming)
        assert responder.peer is None


@pytest.mark.parametrize("change", ["repeat", "omit", "reorder", "flip", "shorten"])
def test_modified_repeated_and_missing_frames_are_detected(change: str) -> None:  # K15
    sealing, opening, _ = session()
    frames = [sealing.seal(b"%d" % number * 10) for number in range(3)]
    changed = {
        "repeat": [frames[0], frames[0]],
        "omit": [frames[0], frames[2]],
        "reorder": [frames[1], frames[0]],
        "flip": [frames[0][:-1] + bytes([frames[0][-1] ^ 1])],
        "shorten": [(len(frames[0]) - 5).to_bytes(4, "big") + frames[0][4:-1]],
    }[change]
    incoming = bytearray(b"".join(changed))
    with pytest.raises(ConnectionRejected):
        while opening.read_message(incoming) is not None:
            pass


def test_both_ends_can_send() -> None:  # K57
    here, there, _ = session()
    assert there.read_message(bytearray(here.seal(b"question"))) == b"question"
    assert here.read_message(bytearray(there.seal(b"answer"))) == b"answer"


def test_frames_are_limited_in_size() -> None:  # K16
    _, opening, _ = session()
    with pytest.raises(ConnectionRejected):
        opening.read_message(bytearray((MAX_RAFT_FRAME + 1).to_bytes(4, "big")))


class Endpoint:
    """A transport on loopback that the test advances, and the messages it received."""

    def __init__(self, name: str, **changed: Any) -> None:
        self.poller = Poller()
        self.received: list[tuple[str, Any]] = []
        self.up: set[str] = set()
        given: dict[str, Any] = {"key": KEY, "cluster": "c", "me": Member(name, 1, "127.0.0.1:0")} | changed
        self.transport = Transport(Secrets(**given), self.poller, time.monotonic)
        self.member = Member(given["me"].node, given["me"].incarnation, f"127.0.0.1:{self.transport.address[1]}")
        self.transport._credentials = Secrets(given["key"], given["cluster"], self.member)
        self.transport.attach(lambda peer, message: self.received.append((peer, message)), self.up.add, self.up.discard)


@pytest.fixture
def endpoints() -> Iterator[Callable[..., Endpoint]]:
    created: list[Endpoint] = []

    def endpoint(name: str, **changed: Any) -> Endpoint:
        created.append(Endpoint(name, **changed))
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


def test_messages_arrive_whole_and_in_order(endpoints: Callable[..., Endpoint]) -> None:  # K14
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


def test_the_buffer_of_a_slow_peer_is_bounded(
    endpoints: Callable[..., Endpoint], monkeypatch: pytest.MonkeyPatch
) -> None:  # K16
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
    assert out.initiator.session is not None
    out.connection.send(out.initiator.session.seal(b"\xc1 is no msgpack"))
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


ATTACKS = {
    "pickle": pickled(Bomb()),
    "bomb": pickled(b"\0" * (64 << 20)),
    "readonly": pickled("readonly"),
    "remove": pickled(["remove", "127.0.0.1:1"]),
    "status": pickled(["status"]),
    "two gigabytes": b"\xff\xff\xff\x7f" + bytes(4096),
    "msgpack": msgpack.packb({"type": "append_entries", "term": 99}) * 50,
    "greeting, then a long frame": MAGIC + bytes(32) + b"\x7f\xff\xff\xff" + bytes(100_000),
    "greeting, then rubbish": MAGIC + bytes(32) + b"\0\0\0\x40" + bytes(64),
    "truncated handshake": MAGIC + bytes(7),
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


@pytest.mark.parametrize("name", ATTACKS)
def test_an_unauthenticated_connection_is_closed_soon(single_node: RealCluster, name: str) -> None:  # K16
    pid = single_node.handles[0].pid
    assert pid is not None
    before = memory(pid)
    record_count = len(single_node.owners[0].records)
    for _ in range(1 if name in ("nothing", "truncated handshake") else 10):
        assert send_raw(single_node, ATTACKS[name]) in (0, HELLO_BYTES), (
            "an unauthenticated peer receives at most 32 random bytes"
        )
    assert memory(pid) - before < 1 << 20
    assert not Path("executed").exists()
    single_node.write(b"still there")
    assert set(single_node.owners[0].payloads[record_count:]) == {b"still there"}


def test_many_unauthenticated_connections_replace_each_other(single_node: RealCluster) -> None:  # K16
    host, port = single_node.members[0].address.split(":")
    connections = [socket.create_connection((host, int(port)), timeout=TIMEOUT) for _ in range(100)]
    try:
        connections[0].settimeout(TIMEOUT)
        assert connections[0].recv(1) == b""
        single_node.write(b"undisturbed")
    finally:
        for sock in connections:
            sock.close()


def test_the_port_listens_only_at_its_configured_address(single_node: RealCluster) -> None:  # K16
    _, port = single_node.members[0].address.split(":")
    with pytest.raises(OSError):
        socket.create_connection(("127.0.0.2", int(port)), timeout=TIMEOUT)


def test_plain_pysyncobj_executes_unauthenticated_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Proves that the attack is real: the plain library executes it."""
    from pysyncobj import SyncObj, SyncObjConf

    from tests.support.free_ports import free_port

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
