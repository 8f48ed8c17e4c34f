"""Client programs on a cluster whose nodes are killed (SPEC D2, D3, D4): bulk inserts, prepared statements,
HA USE, read-your-writes, and the feed."""

from __future__ import annotations

import asyncio
import secrets
import threading
from collections.abc import Iterator
from contextlib import aclosing

import pytest

import sharelite
from sharelite.dbapi import Connection, OperationalError, connect
from tests.support.cluster_processes import ClusterProcesses, NodeProcess, cluster_processes
from tests.support.cluster_workload import wait_until_converged
from tests.support.driver_internals import socket_of
from tests.support.lanes import long_except
from tests.support.server_process import TIMEOUT

INSERT = "INSERT INTO item(id, part) VALUES (?, ?)"
COUNT = "SELECT count(*), count(DISTINCT id) FROM item"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path_factory.mktemp("programs")) as created:
        yield created


@pytest.fixture
def project(cluster: ClusterProcesses) -> str:
    """A project with a table, on a cluster whose nodes all run and know it."""
    for name, node in cluster.nodes.items():
        if not node.alive:
            cluster.start(name)
    status, answer = cluster.leader().request("POST", "/v1/projects", {"name": secrets.token_hex(8)})
    assert status == 201, answer
    created = str(answer["id"])
    for node in cluster.running():
        node.wait_for_path(f"/v1/projects/{created}")
    with connect(url(cluster, created), timeout=TIMEOUT) as ann:
        ann.execute("CREATE TABLE item(id INTEGER PRIMARY KEY, part TEXT)")
    wait_until_converged(cluster)
    return created


def url(cluster: ClusterProcesses, project: str, *first: str) -> str:
    """A URL with all nodes, these first."""
    names = [*first, *sorted(set(cluster.nodes) - set(first))]
    return f"sharelite://{','.join(f'127.0.0.1:{cluster[name].port}' for name in names)}/{project}"


def followers(cluster: ClusterProcesses) -> list[str]:
    return sorted(set(cluster.nodes) - {cluster.leader().name})


def connected_node(cluster: ClusterProcesses, connection: Connection) -> NodeProcess:
    """The node that a connection uses."""
    wire = socket_of(connection)
    return next(node for node in cluster.nodes.values() if wire.host.endswith(f":{node.port}"))


def when_written(cluster: ClusterProcesses, project: str, killed: str) -> threading.Thread:
    """Kill a node as soon as the first rows exist."""

    def run() -> None:
        with connect(url(cluster, project, *[name for name in "abc" if name != killed]), timeout=TIMEOUT) as bob:
            while bob.execute(COUNT).fetchone() == (0, 0):
                threading.Event().wait(0.005)
        cluster[killed].kill()
        bob.close()

    killer = threading.Thread(target=run)
    killer.start()
    return killer


@pytest.mark.parametrize("at", long_except(["leader", "follower"], "follower"))
def test_a_bulk_insert_survives_the_loss_of_the_leader_without_duplicates(
    cluster: ClusterProcesses, project: str, at: str
) -> None:  # D1, D2
    leader = cluster.leader().name
    first = leader if at == "leader" else followers(cluster)[0]
    ann = connect(url(cluster, project, first), timeout=TIMEOUT, autocommit=True)
    killer = when_written(cluster, project, leader)
    done = ann.executemany(INSERT, ((number, "x" * 50) for number in range(40_000)))
    killer.join(TIMEOUT)
    assert not cluster[leader].alive
    assert done.rowcount in (40_000, -1)  # -1: the count was lost with a response.
    assert ann.execute(COUNT).fetchone() == (40_000, 40_000)
    ann.close()


def test_a_transaction_lost_with_the_leader_can_be_repeated(cluster: ClusterProcesses, project: str) -> None:  # D2, K4
    leader = cluster.leader()
    ann = connect(url(cluster, project, followers(cluster)[0]), timeout=TIMEOUT)

    def sets() -> Iterator[tuple[int, str]]:
        for number in range(3000):
            if number == 2500 and leader.alive:
                leader.kill()
            yield number, "x"

    with pytest.raises(OperationalError) as gone:
        ann.executemany(INSERT, sets())
    assert gone.value.code in ("lease_expired", "unavailable"), gone.value.code
    ann.rollback()
    assert ann.execute(COUNT).fetchone() == (0, 0)
    with ann:
        ann.executemany(INSERT, sets())
    assert ann.execute(COUNT).fetchone() == (3000, 3000)
    ann.close()


def test_a_connection_keeps_its_statements_and_writes_at_another_node(
    cluster: ClusterProcesses, project: str
) -> None:  # D2, K6
    other = secrets.token_hex(8)
    ann = connect(url(cluster, project, *followers(cluster)), timeout=TIMEOUT, autocommit=True)
    ann.execute("HA CREATE DB ?", (other,))
    ann.execute("HA USE ?; CREATE TABLE item(id INTEGER PRIMARY KEY, part TEXT)", (other,))
    for number in range(3):
        was = connected_node(cluster, ann)
        ann.execute(INSERT, (number, "home"))
        ann.execute(f"HA USE ?; {INSERT}", (other, number, "other"))
        was.kill()
        assert ann.execute("SELECT max(id) FROM item").fetchone() == (number,)
        assert ann.execute("HA USE ?; SELECT max(id) FROM item", (other,)).fetchone() == (number,)
        ann.begin()
        ann.execute(INSERT, (100 + number, "home"))
        ann.commit()
        assert connected_node(cluster, ann) is not was and ann.execute("SELECT max(id) FROM item").fetchone() == (
            100 + number,
        )
        ann.execute("DELETE FROM item WHERE id >= 100")
        was.start()
        wait_until_converged(cluster)
    ann.execute(f"CREATE TABLE made_by_{cluster.leader().name}(id INTEGER PRIMARY KEY)")
    ann.close()


def test_a_feed_delivers_each_commit_once_while_nodes_are_killed(cluster: ClusterProcesses, project: str) -> None:  # D4
    leader = cluster.leader().name
    (mine, third) = followers(cluster)
    ann = connect(url(cluster, project, third), timeout=TIMEOUT, autocommit=True)
    after = ann.version

    def write() -> None:
        for number in range(150):
            if number == 50:
                cluster[mine].kill()
            if number == 100:
                cluster[mine].start()
                wait_until_converged(cluster)
                cluster[leader].kill()
            ann.execute(INSERT, (number, "x"))

    async def scenario() -> list[tuple[int, object]]:
        received: list[tuple[int, object]] = []
        async with aclosing(sharelite.feed(url(cluster, project, mine, leader), after=after)) as commits:
            writing = asyncio.create_task(asyncio.to_thread(write))
            while len(received) < 150:
                commit = await asyncio.wait_for(anext(commits), 2 * TIMEOUT)
                received.append((commit.version, commit.changes[0].key[0]))
            await writing
        return received

    assert asyncio.run(scenario()) == [(after + 1 + number, number) for number in range(150)]
    ann.close()
