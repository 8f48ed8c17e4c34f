"""Presence and signals across the nodes of a cluster (SPEC W3)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from sharelite.config import Limits
from sharelite.sync.sessions.presence import PresenceFeed, PresencePeer
from sharelite.sync.sessions.session_messages import Sender
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.server_thread import LiveSocket

#: Without keys, every client is an owner.
LOCAL = {"user": "local", "role": "owner", "can_edit": True}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("cluster")) as created:
        yield created


def receive(ws: LiveSocket, kind: str) -> dict[str, Any]:
    while (message := ws.receive())["type"] != kind:
        pass
    return message


def test_presence_is_seen_on_every_node_and_ends_with_its_owner(cluster: InProcessCluster) -> None:  # W3
    project = cluster.project()
    with cluster["b"].open(project) as ben:
        with cluster["c"].open(project) as cleo:
            cleo.send("presence", state={"x": 1})
            assert receive(ben, "presence")["peers"] == {cleo.client: {"x": 1}}
        assert receive(ben, "presence")["peers"] == {cleo.client: None}


def test_new_clients_see_the_users_of_other_nodes(cluster: InProcessCluster) -> None:  # W3
    project = cluster.project()
    with cluster["b"].open(project) as ben:
        ben.send("presence", state="here")
        ben.send("ping")
        receive(ben, "pong")
        with cluster["c"].open(project) as cleo:
            received = receive(cleo, "presence")
            assert received["peers"] == {ben.client: "here"} and received["users"] == {ben.client: LOCAL}


def test_a_signal_reaches_the_clients_of_every_node(cluster: InProcessCluster) -> None:  # W3
    project = cluster.project()
    with cluster["a"].open(project) as ann, cluster["b"].open(project) as ben, cluster["c"].open(project) as cleo:
        ben.send("signal", topic="look", data=[1, 2])
        for other in (ann, cleo):
            received = receive(other, "signal")
            assert (received["from"], received["by"], received["data"]) == (ben.client, LOCAL, [1, 2])


def test_a_user_who_switches_nodes_stays_present(cluster: InProcessCluster) -> None:  # W3
    audience = PresenceFeed(Limits())
    cleo = PresencePeer(Sender("cleo", "editor", can_edit=True))
    assert audience.publish_remote("b", "c1", cleo, b"1")
    assert audience.publish_remote("c", "c1", cleo, b"2")
    assert not audience.publish_remote("b", "c1", cleo, None)
    assert audience.remove_node("c") and not audience.remove_node("b")
