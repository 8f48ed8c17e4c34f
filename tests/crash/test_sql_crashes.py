"""SQL under adverse conditions: non-deterministic functions, cascades and REPLACE in the feed; crashes and lost
connections at every step."""

from __future__ import annotations

import json
import secrets
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import apsw
import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import Unavailable
from sharelite.common.model import Mutation, MutationId, Outcome, Statement
from sharelite.schema.contract import Contract
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.sync import wire_format
from sharelite.sync.log import digests
from sharelite.sync.log.apply_changes import ChangeWriter
from sharelite.sync.mutations.open_transaction import OpenTransaction
from sharelite.sync.stored_tables import read_tables
from tests.support.server_process import RunningServer
from tests.support.server_thread import TIMEOUT
from tests.support.sql_websocket import Rejection, SqlSocket, sql_socket
from tests.support.write_pipelines import SCENE, new_pipeline, only_outcome, rows, run_batch

#: Statements with non-deterministic results, or with side effects inside SQLite.
NONDETERMINISTIC = [
    "INSERT INTO layer(id, title) VALUES ('l1', 'one'), ('l2', 'two'), ('l3', 'three')",
    "INSERT INTO note(id, layer, text, size) WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 60) "
    "SELECT hex(randomblob(4)), 'l' || (1 + n % 3), substr(datetime('now'), 1, 19), abs(random() % 100) FROM c",
    "UPDATE note SET text = time('now', '+' || abs(random() % 60) || ' seconds') WHERE id IN "
    "(SELECT id FROM note ORDER BY random() LIMIT 10)",
    "DELETE FROM note WHERE id IN (SELECT id FROM note ORDER BY random() LIMIT 5)",
    "REPLACE INTO layer(id, title) VALUES ('l9', 'two')",
    "INSERT INTO layer(id, title) VALUES ('l1', 'uno') ON CONFLICT(id) DO UPDATE SET title = excluded.title || id",
    "UPDATE layer SET id = id || '+' WHERE id = 'l9'",
    "DELETE FROM layer WHERE id = 'l3'",
]


TRIGGER = (
    'CREATE TRIGGER "audit" AFTER DELETE ON note WHEN OLD.size > 50 BEGIN '
    "INSERT INTO note(id, text) VALUES ('t' || hex(randomblob(4)), time('now')); END"
)
TRIGGERED = {**SCENE, "x-sql": {"triggers": {"audit": TRIGGER}}}


class Follower:
    """A client that keeps only rows: it creates the tables of the contract and applies every commit of the feed."""

    def __init__(self, server: RunningServer, project: str) -> None:
        self.database = apsw.Connection(":memory:")
        self.database.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        for step in create_steps(Contract.parse(TRIGGERED)):
            self.database.execute(step)
        self._writer = ChangeWriter(self.database)
        self.version = 0
        address = f"ws://127.0.0.1:{server.port}/v1/projects/{project}/live"
        self._open = ExitStack()
        self._socket = self._open.enter_context(connect(address, max_size=None))
        hello = {"type": "hello", "protocol": 1, "client": secrets.token_hex(16), "cursor": 0}
        self._socket.send(json.dumps(hello))

    def close(self) -> None:
        self._open.close()

    def follow(self, version: int) -> None:
        while self.version < version:
            message = json.loads(self._socket.recv(TIMEOUT))
            for commit in message.get("commits", ()):
                assert commit["v"] == self.version + 1
                for change in wire_format.decode_commit(json.dumps(commit).encode()).changes:
                    self._writer.write(change)
                self.version = commit["v"]

    def digest(self) -> int:
        return digests.database_digest(self.database, read_tables(self.database).values())


def stored_digest(data: Path, project: str) -> tuple[int, int]:
    """The row digest stored in the database, and the one computed from its rows."""
    database = apsw.Connection(str(data / "projects" / project / "data.db"))
    stated: Any = database.execute('SELECT row_digest FROM "_sharelite" WHERE id=1').fetchall()[0][0]
    return int.from_bytes(stated, "big"), digests.database_digest(database, read_tables(database).values())


def test_random_values_are_identical_in_every_feed_and_after_recovery(tmp_path: Path) -> None:  # Q2, Q15
    with RunningServer(tmp_path / "data") as server:
        project = server.create("chance", TRIGGERED)
        followers = [Follower(server, project) for _ in range(3)]
        with sql_socket(server, project) as ann:
            for text in NONDETERMINISTIC:
                version = ann.request("sql", statements=[text])["version"]
            ann.begin()
            for text in ["UPDATE note SET size = abs(random() % 100)", "DELETE FROM note WHERE random() % 4 = 0"]:
                ann.run(text)
            version = ann.commit()["version"]
        for follower in followers:
            follower.follow(version)
            follower.close()
        server.kill()
        server.start()
        assert server.request("POST", f"/v1/projects/{project}/sql", {"statements": ["SELECT 1"]})[0] == 200
        server.stop()
        assert {*stored_digest(server.data, project)} == {follower.digest() for follower in followers}
        assert rows(server.data / "projects" / project, "SELECT count(*) FROM note")[0][0] > 0


def steps(ann: SqlSocket, id: list[Any], name: str) -> Iterator[Callable[[], object]]:
    """The steps of a transaction that writes two rows. It commits completely with the last one, or not at all."""
    yield lambda: ann.begin()
    yield lambda: ann.run("SELECT count(*) FROM note")
    yield lambda: ann.run("INSERT INTO note(id) VALUES (?)", f"{name} 1")
    yield lambda: ann.run("SAVEPOINT s")
    yield lambda: ann.run("INSERT INTO note(id) VALUES (?)", f"{name} 2")
    yield lambda: ann.commit(id=id)


@pytest.mark.parametrize("end", ["server", "connection"])
def test_a_transaction_is_atomic_if_the_server_or_the_connection_ends(tmp_path: Path, end: str) -> None:  # Q9
    with RunningServer(tmp_path / "data") as server:
        project = server.create("in the middle", SCENE)
        counter = 0
        client = secrets.token_hex(16)
        for phase in range(2, 7):
            for delay in (0.0, 0.002) if phase == 5 else (0.001,):
                counter += 1
                outcome = interrupt(server, project, [client, counter], phase, delay, end)
                with sql_socket(server, project) as again:
                    found = [row[0] for row in again.run("SELECT id FROM note WHERE id LIKE ? || ' %'", str(counter))]
                assert found == ([f"{counter} 1", f"{counter} 2"] if outcome == "committed" else [])
                assert phase < 6 or outcome == "committed"


def interrupt(server: RunningServer, project: str, id: list[Any], phase: int, delay: float, end: str) -> str:
    """Run up to this phase, interrupt the transaction there, and return its outcome."""
    with sql_socket(server, project) as ann:
        transaction_id = ""
        for place, step in enumerate(steps(ann, id, str(id[1]))):
            if place == phase:
                threading.Thread(target=no_progress, args=(step,)).start()
                time.sleep(delay)
                break
            answer = step()
            transaction_id = (
                str(answer["transaction"]) if isinstance(answer, dict) and "transaction" in answer else transaction_id
            )
        if end == "server":
            server.kill()
            server.start()
        else:
            ann.socket.socket.close()
    return retry(server, project, id, transaction_id)


def retry(server: RunningServer, project: str, id: list[Any], transaction: str) -> str:
    with sql_socket(server, project) as again:
        try:
            again.commit(id=id, transaction=transaction or "0" * 32)
        except Rejection as rejected:
            return str(rejected.code)
    return "committed"


def no_progress(step: Callable[[], object]) -> None:
    try:
        step()
    except (ConnectionClosed, OSError, AssertionError):
        return


class _Full(SingleNode):
    """A replicator whose disk is full once."""

    def __init__(self) -> None:
        self.full = False

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        if self.full:
            self.full = False
            raise apsw.FullError("disk full")
        log.append(records, entry)
        return "committed"


def test_a_commit_on_a_full_disk_has_no_effect_and_can_be_retried(tmp_path: Path) -> None:  # Q9
    replicator = _Full()
    pipeline = new_pipeline(tmp_path, replicator=replicator)
    held, _ = pipeline.begin_transaction(None)
    assert isinstance(held, OpenTransaction)
    held.dry_run.statement(Statement("INSERT INTO note(id) VALUES ('a')"))
    mutation = Mutation("ann", held.finish(), MutationId("c" * 32, 1))
    replicator.full = True
    with pytest.raises(Unavailable, match="disk is full"):
        run_batch(pipeline, [mutation])
    assert rows(tmp_path, "SELECT id FROM note") == []
    assert only_outcome(run_batch(pipeline, [mutation])) == Outcome("committed", 2)
    assert rows(tmp_path, "SELECT id FROM note") == [("a",)]
    pipeline.close()


TREE = {
    "type": "object",
    "properties": {
        "part": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {
                    "id": {"type": "integer"},
                    "place": {"type": "integer", "x-sql": {"unique": True}},
                    "parent": {"type": "integer", "x-sql": {"references": "part", "onDelete": "cascade"}},
                },
            },
        }
    },
}


def test_cascades_within_a_table_and_swapped_unique_values_replay(tmp_path: Path) -> None:  # Q2
    with RunningServer(tmp_path / "data") as server:
        project = server.create("tree", TREE)
        with sql_socket(server, project) as ann:
            ann.run(
                "INSERT INTO part(id, place, parent) VALUES (1, 1, NULL), (2, 2, 1), (3, 3, 2), (4, 4, 3), (5, 5, NULL)"
            )
            assert ann.request("sql", statements=["INSERT INTO part(place) VALUES (6)"])["results"][0]["last_id"] == 6
            with pytest.raises(Rejection, match="unique"):
                ann.run("UPDATE part SET place = CASE id WHEN 1 THEN 5 WHEN 5 THEN 1 END WHERE id IN (1, 5)")
            ann.begin()
            ann.run("UPDATE part SET place = -1 WHERE id = 1")
            ann.run("UPDATE part SET place = 1 WHERE id = 5")
            ann.run("UPDATE part SET place = 5 WHERE id = 1")
            ann.commit()
            assert ann.request("sql", statements=["DELETE FROM part WHERE id = 1"])["results"][0]["affected"] == 1
            assert ann.run("SELECT id, place FROM part ORDER BY id") == [[5, 1], [6, 6]]
        server.stop()
        stated, found = stored_digest(server.data, project)
        assert stated == found
