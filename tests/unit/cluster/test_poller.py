"""The poller of the Raft process."""

from __future__ import annotations

import select
import socket

import pytest

from sharelite.cluster.raft.poller import READ, Poller

pytestmark = pytest.mark.portable


def test_a_callback_can_unsubscribe_another_ready_socket() -> None:
    poller = Poller()
    calls = []
    first, second = ends = socket.socketpair()

    def unsubscribe_both(descriptor: int, events: int) -> None:
        calls.append(events)
        for end in ends:
            poller.unsubscribe(end.fileno())

    with first, second:
        for sender, receiver in (ends, ends[::-1]):
            sender.send(b"x")
            assert select.select([receiver], [], [], 60)[0]
            poller.subscribe(receiver.fileno(), unsubscribe_both, READ)
        poller.poll(60)
    assert calls == [READ]
