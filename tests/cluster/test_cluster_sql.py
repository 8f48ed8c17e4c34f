"""SQL at any node of a cluster; the leader executes what only it can do (SPEC K4)."""

from __future__ import annotations

import asyncio
import secrets
import threading
from collections.abc import Iterator
from contextlib import aclosing
from typing import Any

import pytest

import sharelite
from sharelite.dbapi import Connection, OperationalError, ProgrammingError, connect
from tests.support.driver_internals import socket_of, switch_host
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.server_thread import LONG_LEASES, TIMEOUT
from tests.support.sql_websocket import sql_socket
from tests.support.waiting import wait_for
from tests.unit.project.test_search import trees

INSERT = "INSERT INTO note(id, text) VALUES (?, ?)"
ALL = "SELECT id, text FROM note ORDER BY id"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("cluster"), limits=LONG_LEASES) as created:
        yield created


@pytest.fixture(autouse=True)
def led_by_a(cluster: InProcessCluster) -> Iterator[None]:
    yield
    if not cluster.node("a").cluster.leading:
        cluster.memory.elect("a")
    wait_for(lambda: cluster.node("a").cluster.leading)


def connect_to(cluster: InProcessCluster, node: str, project: str, **options: Any) -> Connection:
    return connect(f"sharelite://127.0.0.1:{cluster[node].port}/{project}", timeout=TIMEOUT, **options)


def sql_project(cluster: InProcessCluster) -> str:
    """A project whose contract is inferred from SQL."""
    answer = cluster["a"].http.post("/v1/projects", json={"name": secrets.token_hex(8)})
    assert answer.status_code == 201, answer.text
    return str(answer.json()["id"])


@pytest.mark.parametrize("node", "abc")
@pytest.mark.parametrize("mode", ["deferred", "immediate"])
def test_transactions_work_at_any_node(cluster: InProcessCluster, node: str, mode: str) -> None:  # K4
    project = cluster.project()
    with connect_to(cluster, node, project) as ann:
        ann.begin(mode)
        ann.execute("SAVEPOINT s")
        ann.execute(INSERT, ("x", "lost"))
        ann.execute("ROLLBACK TO s")
        ann.executemany(INSERT, [("a", "one"), ("b", None)])
        assert ann.execute(ALL).fetchall() == [("a", "one"), ("b", None)]
        ann.commit()
        assert ann.execute(ALL).fetchall() == [("a", "one"), ("b", None)]
    for other in "abc":
        ben = connect_to(cluster, other, project)
        response = socket_of(ben).request("sql", statements=[ALL], level="linearizable")
        assert response["results"][0]["rows"] == [("a", "one"), ("b", None)]
        ben.close()


def test_transactions_at_different_nodes_do_not_see_each_other_and_conflict(
    cluster: InProcessCluster,
) -> None:  # Q10, K4
    project = cluster.project()
    ann = connect_to(cluster, "b", project)
    ben = connect_to(cluster, "c", project)
    ann.begin()
    ben.begin()
    assert ann.execute(ALL).fetchall() == ben.execute(ALL).fetchall() == []
    ann.execute(INSERT, ("a", "ann"))
    ann.commit()
    assert ben.execute(ALL).fetchall() == []
    with pytest.raises(OperationalError) as caught:
        ben.execute(INSERT, ("b", "ben"))
    assert caught.value.code == "conflict"
    ben.rollback()
    with ben:
        ben.execute(INSERT, ("b", "ben"))
    cluster.run("b", cluster.node("b").wait_until_current(project))
    assert ann.execute(ALL).fetchall() == [("a", "ann"), ("b", "ben")]


def test_a_rejection_at_a_follower_names_the_statement_and_leaves_the_transaction_open(
    cluster: InProcessCluster,
) -> None:  # Q11, K4
    with connect_to(cluster, "b", cluster.project()) as ann:
        ann.begin()
        ann.execute(INSERT, ("a", "one"))
        with pytest.raises(Exception, match="no such table") as caught:
            ann.execute("DELETE FROM nowhere")
        assert isinstance(caught.value, ProgrammingError | OperationalError) and ann.in_transaction
        ann.commit()
        assert ann.execute(ALL).fetchall() == [("a", "one")]


def test_a_follower_reports_the_errors_of_a_transaction_like_the_leader(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project()
    answers = {}
    for node in "ab":
        with sql_socket(cluster[node], project) as ann:
            ann.begin()
            ann.send("sql", statements=["SELECT 1", "DELETE FROM nowhere"])
            ann.send("rollback")
            ann.send("commit", transaction="lost", id=[secrets.token_hex(16), 1])
            answers[node] = [ann.receive() for _ in range(3)]
    failed, _, lost = answers["b"]
    assert failed == answers["a"][0]
    assert (failed["error"]["errors"][0]["pointer"], failed["transaction"]) == ("/statements/1", "open")
    assert (lost["error"]["code"], lost["version"]) == ("lease_expired", answers["a"][2]["version"])


def test_prepared_statements_of_a_follower_run_in_its_transactions(cluster: InProcessCluster) -> None:  # K4
    with connect_to(cluster, "c", cluster.project(), autocommit=False) as ann:
        for number in range(5):
            ann.execute(INSERT, (str(number), "ä\0"))
            big = 2**63 - 1
            blob = bytes(range(256))
            assert ann.execute("SELECT ?, ?, ?", (big, blob, 1.5)).fetchall() == [(big, blob, 1.5)]
        ann.commit()
        assert len(ann.execute(ALL).fetchall()) == 5


@pytest.mark.parametrize("node", "abc")
def test_tables_can_be_changed_at_any_node(cluster: InProcessCluster, node: str) -> None:  # K4, Q13
    project = sql_project(cluster)
    with connect_to(cluster, node, project) as ann:
        ann.execute("CREATE TABLE city(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL)")
        ann.execute("INSERT INTO city(name) VALUES ('Ulm')")
        ann.commit()
        ann.execute("ALTER TABLE city ADD COLUMN size REAL")
        assert ann.execute("SELECT * FROM city").fetchall() == [(1, "Ulm", None)]
    body = {"statements": ["CREATE INDEX by_name ON city(name)"]}
    answer = cluster[node].http.post(f"/v1/projects/{project}/sql", json=body)
    assert answer.status_code == 200, answer.text


@pytest.mark.parametrize("node", "bc")
def test_http_statements_run_at_the_node_that_receives_them(cluster: InProcessCluster, node: str) -> None:  # K4
    project = cluster.project()
    write = {"statements": [{"sql": INSERT + " RETURNING id", "params": ["a", "one"]}]}
    answer = cluster[node].http.post(f"/v1/projects/{project}/sql", json=write)
    assert answer.status_code == 200 and answer.json()["results"][0]["rows"] == [["a"]], answer.text
    for level in ("any", "linearizable"):
        read = {"statements": [ALL], "level": level}
        assert cluster[node].http.post(f"/v1/projects/{project}/sql", json=read).json()["results"][0]["rows"] == [
            ["a", "one"]
        ]


def test_a_lost_leader_ends_a_transaction_but_not_the_connection(cluster: InProcessCluster) -> None:  # Q12, K4
    project = cluster.project()
    ann = connect_to(cluster, "b", project)
    ben = connect_to(cluster, "c", project, autocommit=True)
    ann.begin("immediate")
    ann.execute(INSERT, ("a", "lost"))
    cluster.memory.elect("c")
    wait_for(lambda: cluster.node("b").cluster.role.leader_node == "c")
    with pytest.raises(OperationalError) as caught:
        ann.execute(INSERT, ("b", "lost"))
    assert caught.value.code == "lease_expired"
    ann.rollback()
    ben.execute(INSERT, ("c", "kept"))
    with ann:
        ann.execute(INSERT, ("d", "kept"))
    assert ann.execute(ALL).fetchall() == [("c", "kept"), ("d", "kept")]


def test_a_commit_interrupted_by_a_leader_change_can_be_retried(cluster: InProcessCluster) -> None:  # Q9, K4
    project = cluster.project()
    ann = connect_to(cluster, "b", project)
    ann.begin()
    ann.execute(INSERT, ("a", "one"))
    cluster.memory.hold()
    outcomes: list[str | None] = []
    committing = threading.Thread(target=caught_commit, args=(ann, outcomes))
    committing.start()
    wait_for(lambda: bool(cluster.memory.held))
    cluster.memory.elect("c")
    cluster.memory.release()
    committing.join(TIMEOUT)
    assert not committing.is_alive()
    code = outcomes[0]
    rows = connect_to(cluster, "c", project).execute(ALL).fetchall()
    assert (code, rows) in ((None, [("a", "one")]), ("lease_expired", []))


def caught_commit(connection: Connection, outcomes: list[str | None]) -> None:
    try:
        connection.commit()
        outcomes.append(None)
    except OperationalError as problem:
        outcomes.append(problem.code)


def test_a_disconnected_client_of_a_follower_releases_its_lock(cluster: InProcessCluster) -> None:  # Q12, K4
    project = cluster.project()
    ann = connect_to(cluster, "b", project)
    ann.begin("immediate")
    ann.close()
    with connect_to(cluster, "a", project, autocommit=True) as ben:
        ben.execute(INSERT, ("b", "ben"))
        assert ben.execute(ALL).fetchall() == [("b", "ben")]


def test_a_client_that_leaves_a_follower_during_begin_holds_no_lock(cluster: InProcessCluster) -> None:  # Q12, K4
    project = cluster.project()
    with connect_to(cluster, "a", project, autocommit=True) as ben:
        for number in range(5):
            with sql_socket(cluster["b"], project) as ann:
                ann.send("begin", mode="immediate")
            ben.execute(INSERT, (str(number), "ben"))


def test_an_oversized_response_is_rejected_and_the_transaction_continues(cluster: InProcessCluster) -> None:  # K4
    with connect_to(cluster, "b", cluster.project()) as ann:
        ann.begin()
        with pytest.raises(Exception, match="exceed 16 MiB"):
            ann.execute("SELECT hex(zeroblob(9000000)) UNION ALL SELECT hex(zeroblob(9000001))")
        ann.execute(INSERT, ("a", "one"))
        ann.commit()
        ann.begin("read_only")
        assert len(ann.execute("SELECT zeroblob(9000000) UNION ALL SELECT zeroblob(9000001)").fetchall()) == 2
        ann.rollback()


def test_a_client_that_switches_nodes_reads_its_earlier_writes(cluster: InProcessCluster) -> None:  # K6
    project = sql_project(cluster)
    for mode, table in (("read_only", "one"), ("deferred", "two")):
        with connect_to(cluster, "a", project, autocommit=True) as ann:
            cluster.memory.cut("c")
            ann.execute(f"CREATE TABLE {table}(id INTEGER PRIMARY KEY)")
            ann.execute(f"INSERT INTO {table} VALUES (7)")
            threading.Timer(0.3, cluster.memory.heal).start()
            switch_host(ann, f"127.0.0.1:{cluster['c'].port}")
            ann.begin(mode)
            assert ann.execute(f"SELECT id FROM {table}").fetchall() == [(7,)]
        ann.close()


def test_a_feed_that_switches_nodes_waits_for_a_lagging_node(cluster: InProcessCluster) -> None:  # K8
    project = cluster.project()
    with connect_to(cluster, "a", project, autocommit=True) as ann:
        cluster.memory.cut("c")
        ann.execute(INSERT, ("a", "one"))
        threading.Timer(0.3, cluster.memory.heal).start()

        async def scenario() -> list[int]:
            url = f"sharelite://127.0.0.1:{cluster['c'].port}/{project}"
            async with aclosing(sharelite.feed(url, after=ann.version)) as commits:
                pending = asyncio.ensure_future(anext(commits))
                await asyncio.to_thread(ann.execute, INSERT, ("b", "two"))
                first = await asyncio.wait_for(pending, TIMEOUT)
            with pytest.raises(OperationalError) as ahead:
                await anext(sharelite.feed(url, after=ann.version + 1))
            return [first.version, ahead.value.code == "reset"]

        assert asyncio.run(scenario()) == [ann.version, True]


def test_each_socket_can_have_a_transaction(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project()
    several = [connect_to(cluster, "b", project) for _ in range(70)]
    for each in several:
        each.begin()
        each.execute(ALL).fetchall()
    for each in several:
        assert each.execute(ALL).fetchall() == []
        each.close()


def test_unprocessed_statements_are_retried_after_an_election(cluster: InProcessCluster) -> None:  # D2
    project = sql_project(cluster)
    ann = connect_to(cluster, "b", project)
    cluster.memory.cut("a", "b")
    threading.Timer(0.5, cluster.memory.heal).start()
    ann.execute("CREATE TABLE later(id INTEGER PRIMARY KEY)")
    assert ann.execute("SELECT count(*) FROM later").fetchone() == (0,)
    name = secrets.token_hex(8)
    cluster.memory.cut("a", "b")
    threading.Timer(0.5, cluster.memory.heal).start()
    ann.execute("HA CREATE DB ?", (name,))
    ann.execute("HA USE ?; CREATE TABLE there(id INTEGER PRIMARY KEY)", (name,))
    with connect_to(cluster, "c", name) as ben:
        ben.execute("INSERT INTO there VALUES (1)")
    assert ann.execute("HA USE ?; SELECT * FROM there", (name,)).fetchall() == [(1,)]
    ann.close()
    ben.close()


def test_each_node_searches_its_own_index(cluster: InProcessCluster) -> None:  # T1
    created = cluster["a"].http.post("/v1/projects", json={"name": secrets.token_hex(8), "contract": trees().document})
    project = created.json()["id"]
    for number, word in enumerate(("oak", "elm", "oak")):
        changes = [["s", "tree", ["t"], {"rank": word}]]
        version = (
            cluster["a"].http.post(f"/v1/projects/{project}/mutations", json={"changes": changes}).json()["version"]
        )
        for node in "abc":
            query = {"text": "oak", "at_least": version}
            found = cluster[node].http.get(f"/v1/projects/{project}/search", params=query).json()
            assert (found["version"], len(found["rows"])) == (version, number % 2 == 0)
