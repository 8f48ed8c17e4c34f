"""SQL drivers on a cluster of real processes whose nodes are killed (SPEC D2, D3, Q9, K4): the driver reports the
outcome of each transaction correctly, and non-deterministic functions have the same results on every node."""

from __future__ import annotations

import json
import os
import random
import secrets
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from sharelite.dbapi import LEGACY_TRANSACTION_CONTROL, OperationalError, OutcomeUnknown, connect
from tests.support.cluster_processes import ClusterProcesses, cluster_processes, cluster_status
from tests.support.cluster_workload import position, wait_until_converged
from tests.support.server_process import TIMEOUT

TABLES = (
    "CREATE TABLE account(id INTEGER PRIMARY KEY, sum INTEGER NOT NULL)",
    "CREATE TABLE mark(id TEXT PRIMARY KEY, account INTEGER REFERENCES account(id) ON DELETE CASCADE, chance, at TEXT)",
    "CREATE TABLE seen(id INTEGER PRIMARY KEY AUTOINCREMENT, mark TEXT, chance INTEGER)",
    "CREATE TRIGGER each_mark AFTER INSERT ON mark BEGIN INSERT INTO seen(mark, chance) VALUES (NEW.id, random()); END",
)
ACCOUNTS = 4
INITIAL_BALANCE = 1000
MARK = "INSERT INTO mark(id, account, chance, at) VALUES (?, ?, random() / 1e18, datetime('now'))"
#: Error codes after which nothing was committed and the transaction can be retried.
RETRYABLE_CODES = {"conflict", "lease_expired", "unavailable", "rate_limited", "not_leader"}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path) as created:
        yield created


class TransferClient(threading.Thread):
    """Moves money between accounts and stores a mark with each transfer. `outcomes` has the result for each mark."""

    def __init__(self, hosts: list[str], project: str, seed: int, stop: threading.Event) -> None:
        super().__init__(name=f"teller-{seed}")
        self.rng = random.Random(seed)
        self.stop = stop
        self.rng.shuffle(hosts)
        self.connection = connect(f"sharelite://{','.join(hosts)}/{project}", timeout=TIMEOUT)
        self.outcomes: dict[str, str] = {}
        self.failure: BaseException | None = None

    def run(self) -> None:
        try:
            while not self.stop.is_set():
                mark = f"{self.name}-{len(self.outcomes)}"
                self.outcomes[mark] = self.done(self.move if self.rng.random() < 0.7 else self.write, mark)
        except BaseException as problem:
            self.failure = problem
        finally:
            self.connection.close()

    def done(self, work: Callable[[str], None], mark: str) -> str:
        """The expected outcome: `there`, `nothing` or `unknown`."""
        try:
            work(mark)
            return "there"
        except OutcomeUnknown:
            return "unknown"
        except OperationalError as problem:
            assert problem.code in RETRYABLE_CODES, (problem.code, str(problem))
            return "nothing"
        finally:
            with suppress(OperationalError):  # The transaction was lost with its leader.
                self.connection.rollback()
            self.connection.autocommit = LEGACY_TRANSACTION_CONTROL

    def move(self, mark: str) -> None:
        """Transfer money in one transaction."""
        one, other = self.rng.sample(range(ACCOUNTS), 2)
        amount = self.rng.randrange(1, 50)
        self.connection.begin(self.rng.choice(("deferred", "immediate")))
        ((left,),) = self.connection.execute("SELECT sum FROM account WHERE id=?", (one,)).fetchall()
        self.connection.execute("SAVEPOINT s")
        self.connection.execute("UPDATE account SET sum=sum-? WHERE id=?", (amount, one))
        self.connection.execute("UPDATE account SET sum=sum+? WHERE id=?", (amount, other))
        if left < amount:
            self.connection.execute("ROLLBACK TO s")
        self.connection.execute(MARK, (mark, one))
        self.connection.commit()

    def write(self, mark: str) -> None:
        """Run statements in autocommit mode."""
        self.connection.autocommit = True
        self.connection.execute(
            "UPDATE mark SET chance=random() WHERE id IN (SELECT id FROM mark ORDER BY random() LIMIT 3)"
        )
        self.connection.execute(MARK, (mark, self.rng.randrange(ACCOUNTS)))


def bank(cluster: ClusterProcesses, hosts: list[str]) -> str:
    status, answer = cluster.leader().request("POST", "/v1/projects", {"name": f"bank {secrets.token_hex(4)}"})
    assert status == 201, answer
    project = str(answer["id"])
    for node in cluster.running():
        node.wait_for_path(f"/v1/projects/{project}")
    with connect(f"sharelite://{hosts[-1]}/{project}", timeout=TIMEOUT) as created:
        for sql in TABLES:
            created.execute(sql)
        created.executemany(
            "INSERT INTO account VALUES (?, ?)", [(number, INITIAL_BALANCE) for number in range(ACCOUNTS)]
        )
    return project


def rows(cluster: ClusterProcesses, name: str, project: str, sql: str) -> list[Any]:
    body = {"statements": [sql], "level": "linearizable"}
    status, answer = cluster[name].request("POST", f"/v1/projects/{project}/sql", body)
    assert status == 200, answer
    found: list[Any] = answer["results"][0]["rows"]
    return found


def run_transfers(cluster: ClusterProcesses, rounds: int, seed: int) -> None:
    hosts = [f"127.0.0.1:{node.port}" for node in cluster.nodes.values()]
    project = bank(cluster, hosts)
    stop = threading.Event()
    rng = random.Random(seed)
    clients = [TransferClient(list(hosts), project, seed * 100 + number, stop) for number in range(3)]
    for client in clients:
        client.start()
    pause = threading.Event()
    for number in range(rounds):
        pause.wait(rng.uniform(0.2, 1.0))
        leader = cluster.leader().name
        name = leader if number % 2 == 0 else rng.choice(sorted(set(cluster.nodes) - {leader}))
        cluster[name].kill()
        pause.wait(rng.uniform(0.0, 1.0))
        cluster[name].start()
        wait_until_converged(cluster)
    pause.wait(1)
    stop.set()
    for client in clients:
        client.join(2 * TIMEOUT)
        assert not client.is_alive()
        if client.failure is not None:
            raise client.failure
    check(cluster, project, {mark: outcome for client in clients for mark, outcome in client.outcomes.items()})


def check(cluster: ClusterProcesses, project: str, outcomes: dict[str, str]) -> None:
    found = {
        name: rows(cluster, name, project, "SELECT id, chance, at FROM mark ORDER BY id") for name in cluster.nodes
    }
    first = next(iter(found.values()))
    assert all(each == first for each in found.values()), "random values differ between nodes"
    stored = {row[0] for row in first}
    assert {mark for mark, outcome in outcomes.items() if outcome == "there"} <= stored, (
        "an acknowledged transaction is lost"
    )
    assert not {mark for mark, outcome in outcomes.items() if outcome == "nothing"} & stored, (
        "a transaction that was reported as failed is committed"
    )
    assert sum(outcome == "there" for outcome in outcomes.values()) > 10, outcomes
    ((total,),) = rows(cluster, "a", project, "SELECT sum(sum) FROM account")
    counted = rows(cluster, "a", project, "SELECT mark FROM seen")
    assert total == ACCOUNTS * INITIAL_BALANCE, "a transaction was applied partially"
    assert sorted(row[0] for row in counted) == sorted(stored), "the trigger did not run exactly once per row"
    cluster.stop()
    assert len({position(node.data, project) for node in cluster.nodes.values()}) == 1


def test_the_driver_reports_the_true_outcome_while_nodes_are_killed(
    cluster: ClusterProcesses,
) -> None:  # D2, D3, Q9, K4
    run_transfers(cluster, 4, 1)


@pytest.mark.long
def test_the_driver_reports_the_true_outcome_in_forty_rounds(cluster: ClusterProcesses) -> None:  # D2, D3, Q9, K4
    run_transfers(cluster, 40, 2)


@pytest.mark.long
def test_a_transaction_with_random_values_is_one_version_and_identical_on_every_node(
    cluster: ClusterProcesses,
) -> None:  # Q1
    hosts = [f"127.0.0.1:{node.port}" for node in cluster.nodes.values()]
    project = bank(cluster, hosts)
    # Another node created the tables. `version` of a new connection is that of its own node, which may lag behind.
    before = commits(cluster, "a", project, 0)[-1]["v"]
    with connect(f"sharelite://{hosts[0]}/{project}", timeout=TIMEOUT) as ann:
        ann.executemany(MARK, [(str(number), number % ACCOUNTS) for number in range(20)])
        ann.execute("DELETE FROM mark WHERE id IN (SELECT id FROM mark ORDER BY random() LIMIT 5)")
        ann.execute("INSERT OR REPLACE INTO mark SELECT id, account, random(), at FROM mark ORDER BY random() LIMIT 5")
        ann.execute("DELETE FROM account WHERE id=(SELECT id FROM account ORDER BY random() LIMIT 1)")
        ann.commit()
        assert ann.version == before + 1, "one transaction is one version"
    feeds = {name: commits(cluster, name, project, before) for name in cluster.nodes}
    assert feeds["a"] == feeds["b"] == feeds["c"] and len(feeds["a"]) == 1
    for name in cluster.nodes:
        cluster[name].kill()
    cluster.start()
    wait_until_converged(cluster)
    assert {name: commits(cluster, name, project, before) for name in cluster.nodes} == feeds
    kept = [json.dumps(rows(cluster, name, project, "SELECT * FROM mark ORDER BY id")) for name in cluster.nodes]
    assert len(set(kept)) == 1
    cluster.stop()
    assert len({position(node.data, project) for node in cluster.nodes.values()}) == 1


def commits(cluster: ClusterProcesses, name: str, project: str, after: int) -> list[Any]:
    status, answer = cluster[name].request("GET", f"/v1/projects/{project}/commits?level=strict&after={after}")
    assert status == 200, answer
    found: list[Any] = answer["commits"]
    return found


class LossyProxy:
    """A proxy to a node. From some moment on it drops responses and accepts no new connections."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.cut = threading.Event()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self._listener.getsockname()[1])
        threading.Thread(target=self._serve, daemon=True).start()

    def lose(self) -> None:
        self.cut.set()
        self._listener.shutdown(socket.SHUT_RDWR)

    def _serve(self) -> None:
        with self._listener, suppress(OSError):
            while not self.cut.is_set():
                client = self._listener.accept()[0]
                node = socket.create_connection(("127.0.0.1", self._port))
                threading.Thread(target=self._forward, args=(client, node, False), daemon=True).start()
                threading.Thread(target=self._forward, args=(node, client, True), daemon=True).start()

    def _forward(self, source: socket.socket, target: socket.socket, answers: bool) -> None:
        with source, suppress(OSError):
            while (data := source.recv(65536)) and not (answers and self.cut.is_set()):
                target.sendall(data)
            for each in (source, target):
                each.shutdown(socket.SHUT_RDWR)


def test_a_replaced_leader_does_not_decide_the_outcome_of_a_lost_response(cluster: ClusterProcesses) -> None:  # K5
    old = cluster.leader()
    node = next(each for each in cluster.running() if each is not old)
    project = node.request("POST", "/v1/projects", {"name": "counter"})[1]["id"]
    proxy = LossyProxy(node.port)
    frozen = old.raft_pid()
    hosts = f"127.0.0.1:{proxy.port},127.0.0.1:{old.port}"
    with connect(f"sharelite://{hosts}/{project}", timeout=TIMEOUT, autocommit=True) as connection:
        connection.execute("CREATE TABLE item(id TEXT PRIMARY KEY, n INTEGER)")
        connection.execute("INSERT INTO item VALUES ('counter', 1)")
        os.kill(frozen, signal.SIGSTOP)
        try:
            while (status := cluster_status(node)) is None or status["leader"] in (None, old.name):
                proxy.cut.wait(0.05)
            connection.execute("UPDATE item SET n = 0 WHERE id = 'missing'")  # The former leader never receives it.
            proxy.lose()
            threading.Timer(1.5, os.kill, (frozen, signal.SIGCONT)).start()
            connection.execute("UPDATE item SET n = n + 1 WHERE id = 'counter'")
        finally:
            os.kill(frozen, signal.SIGCONT)
        assert connection.execute("SELECT n FROM item").fetchall() == [(2,)]
