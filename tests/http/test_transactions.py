"""Interactive transactions on a real server: waiting, commit, rollback and expiry (SPEC Q)."""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
from websockets.sync.client import connect

from sharelite.config import Limits
from sharelite.sql.transaction_lease import Lease, LeaseTerms
from tests.support.http_project import error
from tests.support.server_thread import LONG_LEASES, TIMEOUT, ServerThread, location
from tests.support.sql_websocket import Rejection, SqlSocket, sql_socket
from tests.support.write_pipelines import SCENE

CLIENT = "c" * 32
INSERT = "INSERT INTO note(id) VALUES (?)"
COUNT = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT {}) "
ENDLESS = "INSERT INTO note(id) " + COUNT.format(-1) + "SELECT n FROM c WHERE n < 0"


@pytest.fixture(scope="module")
def shared_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("transactions") / "data") as serving:
        yield serving


@pytest.fixture
def server(request: pytest.FixtureRequest, shared_server: ServerThread, tmp_path: Path) -> Iterator[ServerThread]:
    """A test that passes limits gets a server of its own."""
    limits = getattr(request, "param", None)
    with nullcontext(shared_server) if limits is None else ServerThread(tmp_path / "own", limits=limits) as serving:
        yield serving


@pytest.fixture
def project(server: ServerThread) -> str:
    return create_project(server)


def create_project(server: ServerThread) -> str:
    answer = server.http.post("/v1/projects", json={"name": secrets.token_hex(8), "contract": SCENE})
    return str(answer.json()["id"])


def ids(sql_socket: SqlSocket) -> list[str]:
    return [row[0] for row in sql_socket.run("SELECT id FROM note ORDER BY id")]


def rejected(sql_socket: SqlSocket, type: str, **members: Any) -> Rejection:
    with pytest.raises(Rejection) as found:
        sql_socket.request(type, **members)
    return found.value


def fails(sql_socket: SqlSocket, sql: str, *params: Any) -> Rejection:
    return rejected(sql_socket, "sql", statements=[{"sql": sql, "params": params}])


@pytest.mark.slow
def test_a_transaction_is_one_commit(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann, sql_socket(server, project) as bob, server.open(project) as ws:
        ann.begin()
        ann.run(INSERT, "a")
        ann.run("UPDATE note SET size = 3 WHERE id = 'a'")
        assert (ids(ann), ids(bob)) == (["a"], [])
        answer = ann.commit(tag="two steps")
        (commit,) = ws.receive()["commits"]
        assert answer["changed"] and (commit["v"], commit["tag"], commit["kind"]) == (
            answer["version"],
            "two steps",
            "sql",
        )
        assert [change[0] for change in commit["changes"]] == ["i", "u"]
        assert ids(bob) == ["a"]


def test_a_rollback_leaves_no_commit(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        version = ann.begin("immediate")["version"]
        ann.run(INSERT, "a")
        ann.rollback()
        assert ids(ann) == [] and ann.begin()["version"] == version
        assert ann.commit() == {"type": "answer", "n": 6, "version": version, "changed": False}


def test_beginning_a_transaction_blocks_no_other_writer(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann, sql_socket(server, project) as bob:
        ann.begin()
        assert ids(ann) == []
        bob.run(INSERT, "b")
        assert ids(ann) == [] and ids(bob) == ["b"]


def test_a_read_only_transaction_rejects_writes(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        ann.begin("read_only")
        assert (fails(ann, INSERT, "a").code, ids(ann)) == ("forbidden", [])


def test_rolling_back_to_a_savepoint_undoes_later_statements(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run("SAVEPOINT before_the_turn")
        ann.run(INSERT, "a")
        ann.run('SAVEPOINT "an other"')
        ann.run(INSERT, "b")
        ann.run("savepoint S")
        ann.run(INSERT, "c")
        ann.run("RELEASE SAVEPOINT s")
        assert ids(ann) == ["a", "b", "c"]
        ann.run("ROLLBACK TO 'AN OTHER'")
        ann.run(INSERT, "d")
        assert ids(ann) == ["a", "d"] and fails(ann, "RELEASE s").code == "failed"
        ann.commit()
        assert ids(ann) == ["a", "d"]
        (commit,) = server.http.get(f"/v1/projects/{project}/commits", params={"after": 1}).json()["commits"]
        assert [change[2] for change in commit["changes"]] == [["a"], ["d"]]


def test_a_savepoint_before_the_first_write_undoes_all_writes(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run("SAVEPOINT s")
        ann.run(INSERT, "a")
        ann.run("ROLLBACK TRANSACTION TO SAVEPOINT s")
        assert ids(ann) == [] and not ann.commit()["changed"]


@pytest.mark.parametrize(
    "text", ["COMMIT", "ROLLBACK", "BEGIN", "ROLLBACK TO mutation", "RELEASE mutation", "SAVEPOINT"]
)
def test_commit_and_rollback_statements_are_rejected(server: ServerThread, project: str, text: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run(INSERT, "a")
        assert fails(ann, text).transaction == "open"
        assert fails(ann, "CREATE TABLE x(a)").transaction == "open"
        assert ann.commit()["changed"]


def test_last_insert_rowid_works_in_a_transaction(server: ServerThread) -> None:
    project = server.http.post("/v1/projects", json={"name": secrets.token_hex(8)}).json()["id"]
    with sql_socket(server, project) as ann:
        ann.run("CREATE TABLE a(id INTEGER PRIMARY KEY, other INTEGER)")
        ann.begin()
        ann.run("INSERT INTO a(id) VALUES (42)")
        ann.run("UPDATE a SET other = 1")
        ann.run("INSERT INTO a(other) VALUES (last_insert_rowid())")
        assert ann.run("SELECT last_insert_rowid(), other FROM a WHERE id = 43") == [[43, 42]]
        ann.commit()
        ann.begin("immediate")
        assert fails(ann, "INSERT INTO a(other) VALUES (last_insert_rowid())").code == "failed"


def test_a_failed_statement_keeps_the_earlier_ones(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run(INSERT, "a")
        failed = fails(ann, "INSERT INTO note(id) VALUES ('b'), ('a')")
        assert (failed.code, failed.transaction) == ("exists", "open")
        assert fails(ann, "SELEC").code == "failed" and fails(ann, "SELECT ?").code == "failed"
        ann.run("INSERT OR FAIL INTO note(id) VALUES ('c')")
        assert fails(ann, "INSERT OR FAIL INTO note(id) VALUES ('d'), ('a')").transaction == "open"
        ann.commit()
        assert ids(ann) == ["a", "c", "d"]


def test_a_statement_that_fails_halfway_is_undone(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run(INSERT, "a")
        failed = rejected(ann, "sql", statements=[{"sql": INSERT, "many": [["b"], ["c"], ["a"]]}])
        assert (failed.transaction, failed.errors[0]["pointer"]) == ("open", "/statements/0/many/2")
        large = "INSERT INTO note(id) " + COUNT.format(500) + "SELECT 'n' || n FROM c RETURNING hex(zeroblob(30000))"
        assert (fails(ann, large).code, ids(ann)) == ("over_budget", ["a"])
        ann.run("SAVEPOINT s")
        assert fails(ann, large).transaction == "open"
        ann.run("RELEASE s")
        ann.commit()
        assert ids(ann) == ["a"]


def test_a_statement_with_an_unreadable_answer_is_undone(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann:
        ann.begin("immediate")
        failed = fails(ann, "INSERT INTO note(id) VALUES ('a') RETURNING CAST(x'ff' AS TEXT)")
        assert (failed.code, failed.transaction) == ("invalid", "open")
        assert not ann.commit()["changed"] and ids(ann) == []


def test_a_statement_that_rolls_back_the_transaction_is_reported(server: ServerThread, project: str) -> None:  # Q11
    with sql_socket(server, project) as ann, sql_socket(server, project) as bob:
        ann.begin()
        ann.run(INSERT, "a")
        failed = fails(ann, "INSERT OR ROLLBACK INTO note(id) VALUES ('a')")
        assert (failed.code, failed.transaction) == ("exists", "gone")
        assert fails(ann, INSERT, "b").code == "lease_expired"
        bob.run(INSERT, "c")
        assert rejected(ann, "commit").code == "lease_expired"
        assert ids(ann) == ["c"]


def test_a_commit_that_breaks_the_contract_names_the_row(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        ann.begin()
        ann.run(INSERT, "a")
        ann.run("INSERT INTO note(id, text) VALUES ('b', ?)", "x" * 21)
        rejection = rejected(ann, "commit", id=[CLIENT, 1])
        assert (rejection.code, rejection.errors[0]["key"], rejection.errors[0]["pointer"]) == (
            "invalid",
            ["b"],
            "/text",
        )
        assert ids(ann) == []
        ann.begin()
        ann.run("INSERT INTO note(id, layer) VALUES ('c', 'nowhere')")
        assert rejected(ann, "commit", id=[CLIENT, 2]).code == "reference"


def test_a_repeated_commit_has_one_effect(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        transaction = ann.begin()["transaction"]
        ann.run(INSERT, "a")
        first = ann.commit(id=[CLIENT, 1])
    with sql_socket(server, project) as again:
        second = again.commit(id=[CLIENT, 1], transaction=transaction)
        assert (second["version"], second["changed"]) == (first["version"], True)
        assert rejected(again, "commit", id=[CLIENT, 1], transaction="d" * 32).code == "id_reused"
        assert ids(again) == ["a"]


def test_a_commit_that_never_arrived_is_reported_as_not_committed(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        transaction = ann.begin()["transaction"]
        ann.run(INSERT, "a")
    with sql_socket(server, project) as again:
        for _ in range(2):
            assert rejected(again, "commit", id=[CLIENT, 1], transaction=transaction).code == "lease_expired"
        assert ids(again) == []
        again.run(INSERT, "b")


def test_a_read_only_transaction_commits_without_an_id_during_other_writes(
    server: ServerThread, project: str
) -> None:  # Q9
    with sql_socket(server, project) as ann, sql_socket(server, project) as bob:
        bob.begin("immediate")
        ann.begin()
        assert ids(ann) == [] and not ann.commit()["changed"]
        bob.run(INSERT, "b")
        assert bob.commit()["changed"]


def test_a_commit_without_changes_consumes_its_id(server: ServerThread, project: str) -> None:  # Q9
    with sql_socket(server, project) as ann:
        ann.begin()
        assert not ann.commit(id=[CLIENT, 1])["changed"]
        ann.begin()
        ann.run(INSERT, "a")
        assert ann.commit(id=[CLIENT, 2])["changed"]


@pytest.mark.slow
@pytest.mark.parametrize("server", [Limits(write_idle_seconds=0.2, write_transaction_seconds=5.0)], indirect=True)
def test_an_idle_transaction_is_rolled_back(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as ann, server.open(project) as ws:
        ann.begin()
        ann.run(INSERT, "a")
        ws.push("b", text="waits for the turn")
        assert ws.receive()["commits"][0]["v"] == 2
        failed = fails(ann, INSERT, "c")
        assert (failed.code, failed.transaction) == ("lease_expired", "gone") and "0.2 s" in failed.message
        ann.rollback()
        assert ids(ann) == ["b"]


@pytest.mark.slow
@pytest.mark.parametrize("server", [Limits(write_idle_seconds=0.3, write_transaction_seconds=0.5)], indirect=True)
def test_a_transaction_above_its_time_limit_is_rolled_back(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as ann:
        ann.begin("immediate")
        with pytest.raises(Rejection) as failed:
            for number in range(1000):
                ann.run(INSERT, f"n{number}")
                time.sleep(0.01)
        assert failed.value.code == "lease_expired" and "0.5 s" in failed.value.message


@pytest.mark.slow
@pytest.mark.parametrize("server", [Limits(write_idle_seconds=0.2, write_transaction_seconds=30.0)], indirect=True)
def test_a_late_commit_reports_the_expired_lease(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as ann, sql_socket(server, project) as bob:
        ann.begin("immediate")
        bob.begin("immediate")
        bob.rollback()
        late = [rejected(ann, "commit", id=[CLIENT, 1]), rejected(ann, "commit", id=[CLIENT, 1])]
        assert [each.code for each in late] == ["lease_expired"] * 2
        assert "it was idle for 0.2 s" in late[0].message


@pytest.mark.slow
@pytest.mark.parametrize("server", [Limits(write_idle_seconds=0.3, write_transaction_seconds=0.5)], indirect=True)
def test_a_long_statement_ends_with_the_lease(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as ann:
        ann.begin("immediate")
        assert fails(ann, ENDLESS).transaction == "gone"
        assert rejected(ann, "commit").code == "lease_expired"
        ann.run(INSERT, "a")


@pytest.mark.slow
@pytest.mark.parametrize("server", [Limits(read_idle_seconds=0.2, read_transaction_seconds=5.0)], indirect=True)
def test_a_long_read_transaction_expires(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as ann:
        ann.begin()
        ids(ann)
        time.sleep(0.4)
        assert fails(ann, "SELECT 1").code == "lease_expired"


def test_each_statement_renews_the_lease() -> None:  # Q12
    lease = Lease(100.0, LeaseTerms.reading(Limits()))
    lease.begin(100.0, LeaseTerms(2.0, 10.0))
    lease.touch(101.5)
    assert (lease.deadline(busy=False), lease.deadline(busy=True)) == (103.5, 110.0)
    assert lease.expired(103.0, busy=False) is None and lease.expired(105.0, busy=True) is None
    assert "2 s" in str(lease.expired(103.5, busy=False)) and "10 s" in str(lease.expired(110.0, busy=True))


@pytest.mark.slow
@pytest.mark.parametrize("server", [LONG_LEASES], indirect=True)
def test_a_connection_that_ends_rolls_back_at_once(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as bob:
        with sql_socket(server, project) as ann:
            ann.begin()
            ann.run(INSERT, "a")
        bob.run(INSERT, "b")
        assert ids(bob) == ["b"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "message", [{"type": "begin", "mode": "immediate"}, {"type": "commit", "id": [CLIENT, 1], "transaction": "lost"}]
)
@pytest.mark.parametrize("server", [LONG_LEASES], indirect=True)
def test_a_connection_that_ends_in_a_request_does_not_stop_the_project(
    server: ServerThread, project: str, message: dict[str, Any]
) -> None:  # Q12
    for number in range(20):
        with sql_socket(server, project) as ann:
            ann.send(**message)
        change = ["i", "note", [f"{number}"], {}]
        pushed = server.http.post(f"/v1/projects/{project}/mutations", json={"changes": [change]})
        assert pushed.status_code == 200, pushed.text


@pytest.mark.slow
@pytest.mark.parametrize("server", [LONG_LEASES], indirect=True)
def test_a_connection_that_ends_in_a_statement_ends_the_statement(server: ServerThread, project: str) -> None:  # Q12
    with sql_socket(server, project) as bob:
        with sql_socket(server, project) as ann:
            ann.begin("immediate")
            ann.send("sql", statements=[ENDLESS])
        bob.run(INSERT, "b")
        assert ids(bob) == ["b"]


def test_transactions_that_wait_for_each_other_do_not_deadlock(server: ServerThread, project: str) -> None:  # Q12
    found: list[str] = []

    def write(name: str) -> None:
        with sql_socket(server, project) as one:
            one.begin()
            ids(one)
            barrier.wait(TIMEOUT)
            try:
                one.run(INSERT, name)
                one.commit()
                found.append("committed")
            except Rejection as rejection:
                found.append(rejection.code)

    barrier = threading.Barrier(2)
    threads = [threading.Thread(target=write, args=(name,)) for name in "ab"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(TIMEOUT)
    assert sorted(found) == ["committed", "conflict"]


def test_pushes_are_applied_between_transactions(server: ServerThread, project: str) -> None:  # Q12
    stop = threading.Event()

    def write(name: str) -> None:
        with sql_socket(server, project) as one:
            number = 0
            while not stop.is_set():
                one.begin("immediate")
                one.run(INSERT, f"{name}{(number := number + 1)}")
                one.commit()

    writers = [threading.Thread(target=write, args=(name,)) for name in "abc"]
    for writer in writers:
        writer.start()
    try:
        with server.open(project) as ws:
            for number in range(20):
                ws.push(f"push {number}")
                while not any(commit.get("id") == [ws.client, ws.counter] for commit in ws.receive()["commits"]):
                    pass
    finally:
        stop.set()
        for writer in writers:
            writer.join(TIMEOUT)


def test_a_transaction_over_http_from_begin_to_commit(server: ServerThread, project: str) -> None:
    created = server.http.post(f"/v1/projects/{project}/transactions", json={"mode": "deferred"})
    assert created.status_code == 201
    address = location(created)
    answer = server.http.post(
        f"{address}/sql", json={"statements": [{"sql": INSERT, "params": ["a"]}, "SELECT * FROM note"]}
    )
    assert answer.json()["writing"] and answer.json()["results"][1]["rows"][0][0] == "a"
    bad = server.http.post(f"{address}/sql", json={"statements": ["SELEC"]})
    assert error(bad) == (422, "failed") and bad.json()["transaction"] == "open"
    body = {"id": [CLIENT, 1], "tag": "t"}
    committed = server.http.post(f"{address}/commit", json=body).json()
    assert committed == {"version": 2, "changed": True} == server.http.post(f"{address}/commit", json=body).json()
    assert error(server.http.post(f"{address}/sql", json={"statements": ["SELECT 1"]})) == (410, "lease_expired")


def test_a_transaction_over_http_is_rolled_back_and_forgotten(server: ServerThread, project: str) -> None:
    address = location(server.http.post(f"/v1/projects/{project}/transactions", json={}))
    assert server.http.delete(address).status_code == 204 == server.http.delete(address).status_code
    assert error(server.http.post(f"{address}/commit", json={})) == (410, "lease_expired")
    assert error(server.http.delete(f"/v1/projects/{project}/transactions/{'0' * 32}")) == (410, "lease_expired")
    assert error(server.http.delete(address.replace(project, create_project(server)))) == (410, "lease_expired")


def test_a_rollback_over_http_interrupts_the_running_statement(server: ServerThread, project: str) -> None:  # Q12
    begin_response = server.http.post(f"/v1/projects/{project}/transactions", json={"mode": "immediate"})
    address = location(begin_response)
    answers: list[Any] = []
    body = {"statements": [ENDLESS]}
    running = threading.Thread(target=lambda: answers.append(server.http.post(f"{address}/sql", json=body)))
    running.start()
    transaction = server.app.state.backend.services.transactions._open[begin_response.json()["transaction"]]
    while not transaction._busy:
        threading.Event().wait(0.01)
    assert server.http.delete(address).status_code == 204
    running.join(TIMEOUT)
    (answer,) = answers
    assert answer.json()["transaction"] == "gone" and "rolled back" in answer.text


def test_transactions_over_http_are_limited_in_number(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data", limits=Limits(http_transactions_per_user=2)) as server:
        project = server.project()
        opened = [server.http.post(f"/v1/projects/{project}/transactions", json={}) for _ in range(3)]
        assert [answer.status_code for answer in opened] == [201, 201, 429]
        for answer in opened[:2]:
            server.http.delete(location(answer))
        assert server.http.post(f"/v1/projects/{project}/transactions", json={}).status_code == 201


def test_a_project_that_is_deleted_ends_its_transactions(server: ServerThread) -> None:  # Q12
    project = create_project(server)
    with sql_socket(server, project) as ann:
        ann.begin("immediate")
        ann.run(INSERT, "a")
        assert server.http.delete(f"/v1/projects/{project}").status_code == 204
        assert ann.receive()["type"] == "goodbye"


@pytest.mark.slow
def test_a_server_shutdown_ends_its_transactions(tmp_path: Path) -> None:  # Q12
    with ServerThread(tmp_path / "data") as server:
        project = create_project(server)
        with sql_socket(server, project) as ann:
            ann.begin("immediate")
            ann.run(INSERT, "a")
            server.stop()


def test_a_prepared_statement_is_run_by_its_number(server: ServerThread, project: str) -> None:
    with sql_socket(server, project) as ann:
        created = ann.request("prepare", sql="SELECT id, size FROM note WHERE id = :id")
        assert (created["columns"], created["types"], created["names"], created["reads"]) == (
            ["id", "size"],
            ["TEXT", "REAL"],
            ["id"],
            True,
        )
        insert = ann.request("prepare", sql=INSERT)
        assert (insert["parameters"], insert["names"], insert["reads"]) == (1, None, False)
        ann.request("sql", statements=[{"prepared": insert["prepared"], "many": [["a"], ["b"]]}])
        (result,) = ann.request("sql", statements=[{"prepared": created["prepared"], "params": {"id": "b"}}])["results"]
        assert result["rows"] == [["b", None]]
        ann.request("finalize", prepared=created["prepared"])
        assert rejected(ann, "sql", statements=[{"prepared": created["prepared"]}]).code == "bad_request"
        assert rejected(ann, "prepare", sql="SELECT * FROM nowhere").code == "failed"
        assert rejected(ann, "prepare", sql="ATTACH 'x' AS y").code == "forbidden"


def test_the_size_of_prepared_statements_is_limited(server: ServerThread, project: str) -> None:
    with sql_socket(server, project) as ann:
        large = [ann.request("prepare", sql=f"SELECT {number} --" + "x" * 1_000_000) for number in range(4)]
        assert rejected(ann, "prepare", sql="SELECT 5 --" + "x" * 1_000_000).code == "rate_limited"
        ann.request("finalize", prepared=large[0]["prepared"])
        ann.request("prepare", sql="SELECT 5 --" + "x" * 1_000_000)


@pytest.mark.slow
def test_many_rows_are_sent_in_parts_before_the_response(server: ServerThread, project: str) -> None:
    numbers = COUNT.format(200_000) + "SELECT n, n * 0.5 FROM c"
    with sql_socket(server, project) as ann:
        assert [row[0] for row in ann.run(numbers)] == list(range(1, 200_001))
        ann.begin()
        assert len(ann.run(numbers)) == 200_000 and ann.run("SELECT 1") == [[1]]


@pytest.mark.parametrize("first", ["{}", "[", '{"type":"sql","n":1}', '{"type":"hello","protocol":2}', b"x"])
def test_a_first_message_other_than_hello_ends_the_connection(server: ServerThread, project: str, first: Any) -> None:
    with connect(f"ws://127.0.0.1:{server.port}/v1/projects/{project}/sql") as socket:
        socket.send(first)
        assert '"goodbye"' in str(socket.recv(TIMEOUT))


def test_an_unknown_message_is_an_error_and_the_connection_continues(server: ServerThread, project: str) -> None:
    with sql_socket(server, project) as ann:
        assert rejected(ann, "dance").code == "bad_request"
        assert rejected(ann, "sql", statements=1).code == "bad_request"
        assert ids(ann) == []
