"""Nodes authenticate each other with the cluster key, and detect changes to their traffic."""

from __future__ import annotations

import os
import ssl
from typing import Any

import pytest

from sharelite.cluster.peer_tls import MAX_RAFT_FRAME, ConnectionRejected, PeerCredentials, PeerSession
from sharelite.cluster.raft_port import Member

KEY = bytes(range(32))
ANN = Member("ann", 1, "127.0.0.1:1")
BOB = Member("bob", 1, "127.0.0.1:2")


def credentials(**changed: Any) -> PeerCredentials:
    usual: dict[str, Any] = {"key": KEY, "cluster": "c", "me": ANN}
    return PeerCredentials(**(usual | changed))


def handshake(client: PeerSession, server: PeerSession) -> bytes:
    """Run both ends. Returns what the client has sent."""
    sent = b""
    for _ in range(2):
        sent += (data := client.handshake_bytes())
        server.receive(data)
        client.receive(server.handshake_bytes())
    return sent


def connected() -> tuple[PeerSession, PeerSession]:
    ann = PeerSession(credentials(), BOB.id)
    bob = PeerSession(credentials(me=BOB))
    handshake(ann, bob)
    return ann, bob


def test_both_ends_know_each_other_and_can_send() -> None:  # K19
    ann, bob = connected()
    assert (ann.peer, bob.peer) == (BOB, ANN)
    assert bob.receive(ann.seal(b"question")) == [b"question"]
    assert ann.receive(bob.seal(b"answer")) == [b"answer"]


@pytest.mark.parametrize("piece", [1, 1000, 16_406, 100_000])
def test_messages_are_encrypted_and_arrive_in_any_pieces(piece: int) -> None:  # K19
    ann, bob = connected()
    messages = [b"secret", b"", os.urandom(70_000), b"last"]
    sent = b"".join(map(ann.seal, messages))
    assert b"secret" not in sent
    assert [each for at in range(0, len(sent), piece) for each in bob.receive(sent[at : at + piece])] == messages


@pytest.mark.parametrize(
    "changed",
    [{"key": bytes(32)}, {"cluster": "other"}, {"purpose": "link"}, {"me": Member("bob", 2, "127.0.0.1:3")}],
    ids=["key", "cluster", "purpose", "name"],
)
def test_a_wrong_key_cluster_or_name_is_rejected(changed: dict[str, Any]) -> None:  # K19
    with pytest.raises(ConnectionRejected):
        handshake(PeerSession(credentials(**changed), BOB.id), PeerSession(credentials(me=BOB)))


@pytest.mark.parametrize("has_certificate", [True, False])
def test_a_client_that_accepts_any_server_is_still_rejected(has_certificate: bool) -> None:  # K19
    eve = credentials(key=bytes(32))
    if not has_certificate:
        eve.client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    eve.client.check_hostname = False
    eve.client.verify_mode = ssl.CERT_NONE
    bob = PeerSession(credentials(me=BOB))
    with pytest.raises(ConnectionRejected):
        handshake(PeerSession(eve, BOB.id), bob)
    assert bob.peer is None


def test_a_connection_to_the_wrong_node_is_rejected() -> None:  # K19
    with pytest.raises(ConnectionRejected, match="expected bob.2"):
        handshake(PeerSession(credentials(), "bob.2"), PeerSession(credentials(me=BOB)))


def test_a_recorded_session_cannot_be_replayed() -> None:  # K19
    recorded = handshake(PeerSession(credentials(), BOB.id), PeerSession(credentials(me=BOB)))
    bob = PeerSession(credentials(me=BOB))
    with pytest.raises(ConnectionRejected):
        bob.receive(recorded)
    assert bob.peer is None


@pytest.mark.parametrize("change", ["repeat", "omit", "reorder", "flip"])
def test_modified_repeated_and_missing_frames_are_detected(change: str) -> None:  # K19
    ann, bob = connected()
    first, second, third = (ann.seal(b"%d" % number) for number in range(3))
    changed = {
        "repeat": first + first,
        "omit": first + third,
        "reorder": second + first,
        "flip": first[:-1] + bytes([first[-1] ^ 1]),
    }
    with pytest.raises(ConnectionRejected):
        bob.receive(changed[change])


def test_a_message_that_is_too_large_is_rejected_at_its_start() -> None:  # K19
    ann, bob = connected()
    with pytest.raises(ConnectionRejected):
        bob.receive(ann.seal(bytes(MAX_RAFT_FRAME + 1))[:20_000])
