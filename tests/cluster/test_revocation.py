"""Members and links in a cluster: every node knows a change at once."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from websockets.exceptions import ConnectionClosed

from tests.http.test_sharing import share
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.tenants import Caller, login


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("revocation"), authenticate=login) as nodes:
        yield nodes


@pytest.mark.parametrize("kind", ["member", "link"])
@pytest.mark.parametrize("at", "abc")
def test_a_grant_works_on_every_node_at_once(cluster: InProcessCluster, kind: str, at: str) -> None:  # P20
    ada = Caller(cluster[at], "ada:acme:member")
    project = ada.create("acme")
    token, _ = share(ada, project, kind)
    assert [Caller(cluster[node], token).write(project, node) for node in "abc"] == [200] * 3


@pytest.mark.parametrize(("kind", "at"), [("member", "a"), ("member", "b"), ("link", "a"), ("link", "c")])
def test_revoking_ends_sockets_that_open_and_write_on_all_nodes(
    cluster: InProcessCluster, kind: str, at: str
) -> None:  # P20
    ada = Caller(cluster[at], "ada:acme:member")
    project = ada.create("acme")
    token, path = share(ada, project, kind)
    writing = threading.Barrier(7)
    with ThreadPoolExecutor(6) as pool:
        clients = [
            pool.submit(write_until_refused, cluster[node], project, token, writing, reconnects)
            for node in "abc"
            for reconnects in (False, True)
        ]
        writing.wait(TIMEOUT)
        ada.do("DELETE", path)
        assert {client.result(TIMEOUT) for client in clients} <= {"not_found", "unauthenticated"}
    assert {Caller(cluster[node], token).write(project, "late") for node in "abc"} == {404 if kind == "member" else 401}


def write_until_refused(
    node: ServerThread, project: str, token: str, writing: threading.Barrier, reconnects: bool
) -> str:
    """Returns the code of the goodbye. `reconnects`: use a new socket for each write."""
    has_written = False
    while True:
        with node.open(project, token) as socket:
            message = socket.welcome
            while message["type"] != "goodbye":
                with suppress(ConnectionClosed):  # the reason has arrived, and is read below
                    socket.push("n", text=f"{socket.client} {socket.counter}")
                mine = json.dumps([socket.client, socket.counter])
                while message["type"] != "goodbye" and mine not in json.dumps(message):
                    message = socket.receive()
                if not has_written:
                    has_written = True
                    writing.wait(TIMEOUT)
                if reconnects:
                    break
            if message["type"] == "goodbye":
                return str(message["code"])
