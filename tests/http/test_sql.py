"""SQL over HTTP on a real server: statements, values, results and restrictions (SPEC Q)."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import apsw
import pytest
from starlette.requests import HTTPConnection

from sharelite.access.auth import Identity
from sharelite.app import create_app
from sharelite.config import Limits
from sharelite.processes.child_process import MAX_MESSAGE_BYTES
from sharelite.sql import statement_kind
from sharelite.sql.sql_guard import MAX_MEMORY_BYTES, SqlGuard, Watchdog
from tests.support.http_project import Sql, error
from tests.support.server_thread import ServerThread
from tests.support.sql_websocket import sql_socket

CLIENT = "c" * 32
COUNT = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) "


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("sql") / "data") as serving:
        yield serving


@pytest.fixture(scope="module")
def impatient_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("impatient") / "data", limits=Limits(sql_read_seconds=0.3)) as serving:
        yield serving


@pytest.fixture
def sql(server: ServerThread) -> Sql:
    return Sql(server)


@pytest.mark.parametrize(
    "value",
    [None, 0, -1, 2**53 - 1, {"$i": str(2**63 - 1)}, {"$i": str(-(2**63))}, 0.1, 3.0, 1e300, 1e-300,
     {"$r": "inf"}, {"$r": "-inf"}, "", "ä\0b", "x" * 100_000, {"$b": ""}, {"$b": "AP8="}],
)  # fmt: skip
def test_values_round_trip(sql: Sql, value: Any) -> None:  # Q1
    assert repr(sql.rows("SELECT ?", value)) == repr([[value]])
    assert sql.run({"sql": "SELECT :a AS x, typeof(:a)", "params": {"a": value}})[0]["rows"][0][0] == value


def test_numbers_can_be_written_in_two_ways(sql: Sql) -> None:  # Q1
    found = sql.rows("SELECT ?, typeof(?), typeof(?)", 2**62, {"$r": 2}, 2.0)
    assert found == [[{"$i": str(2**62)}, "real", "real"]]


def test_a_read_has_columns_types_rows_and_time(sql: Sql) -> None:
    (result,) = sql.run("SELECT id, size, size + 1 AS more FROM note")
    assert (result["columns"], result["types"]) == (["id", "size", "more"], ["TEXT", "REAL", None])
    assert (result["rows"], result["affected"], result["last_id"]) == ([], -1, None) and result["ms"] >= 0


def test_a_write_returns_affected_rows_and_rowid(sql: Sql) -> None:
    one, two, three = sql.run(
        "INSERT INTO note(id, size) VALUES ('a', 1), ('b', 2) RETURNING id, size",
        "UPDATE note SET size = size + 1",
        {"sql": "INSERT INTO note(id) VALUES (?)", "many": [["c"], ["d"], ["e"]]},
    )
    assert (one["rows"], one["affected"], one["last_id"]) == ([["a", 1.0], ["b", 2.0]], 2, 2)
    assert (two["affected"], three["affected"], three["last_id"]) == (2, 3, 5)


def test_a_statement_can_use_the_last_inserted_rowid(server: ServerThread) -> None:
    sql = Sql(server, None)
    sql.run("CREATE TABLE parent(id INTEGER PRIMARY KEY, name TEXT)")
    sql.run("CREATE TABLE child(id INTEGER PRIMARY KEY, parent INTEGER)")
    child = "INSERT INTO child(parent) VALUES (last_insert_rowid())"
    results = sql.run("INSERT INTO parent VALUES (42, 'a')", "UPDATE parent SET name='b'", child, "SELECT 1")
    assert [result["last_id"] for result in results] == [42, None, 1, None]
    assert sql.rows("SELECT parent FROM child") == [[42]]
    sql.run("INSERT INTO parent VALUES (0, 'zero')", child)
    assert sql.rows("SELECT parent FROM child") == [[42], [0]]
    for late in (child, "SELECT last_insert_rowid()"):
        status, code, message = sql.rejected(late)
        assert (status, code) == (422, "failed") and "RETURNING" in message


def test_select_star_follows_contract_upgrades(server: ServerThread) -> None:
    sql = Sql(server, None)
    sql.run("CREATE TABLE a(id INTEGER PRIMARY KEY, x TEXT, y TEXT)")
    sql.run("INSERT INTO a VALUES (1, 'x', 'y')")
    with sql_socket(server, sql.project) as ann:
        for change, columns in (("DROP COLUMN x", ["id", "y"]), ("ADD COLUMN z TEXT", ["id", "y", "z"])):
            sql.run("SELECT * FROM a")
            sql.run(f"ALTER TABLE a {change}")
            assert ann.request("prepare", sql="SELECT * FROM a")["columns"] == columns
            assert sql.run("SELECT * FROM a")[0]["columns"] == columns


def test_the_statements_of_a_request_are_one_commit(sql: Sql) -> None:  # Q2, Q3
    before = sql.version()
    sql.run("INSERT INTO note(id) VALUES ('a')", "INSERT INTO note(id) VALUES ('b')", tag="two")
    (commit,) = sql.commits(before)
    assert (commit["kind"], commit["tag"], commit["by"]) == ("sql", "two", "local")
    assert commit["changes"] == [["i", "note", ["a"], {}], ["i", "note", ["b"], {}]]


def test_a_later_statement_sees_the_earlier_ones(sql: Sql) -> None:  # Q3
    results = sql.run("INSERT INTO note(id) VALUES ('a')", "SELECT count(*) FROM note")
    assert results[1]["rows"] == [[1]]


def test_a_failing_parameter_set_undoes_the_statement_and_is_named(sql: Sql) -> None:  # Q3
    many = [[f"n{place}", "x" * (21 if place == 999 else 1)] for place in range(1000)]
    answer = sql.post({"sql": "INSERT INTO note(id, text) VALUES (?, ?)", "many": many})
    assert error(answer) == (422, "invalid")
    (first,) = answer.json()["error"]["errors"]
    assert (first["table"], first["key"], first["pointer"]) == ("note", ["n999"], "/text")
    assert sql.rows("SELECT count(*) FROM note") == [[0]]


def test_a_statement_that_fails_is_named_with_its_set_of_parameters(sql: Sql) -> None:  # Q3
    answer = sql.post("SELECT 1", {"sql": "INSERT INTO note(id) VALUES (?)", "many": [["a"], ["b"], ["a"]]})
    assert error(answer) == (409, "exists")
    assert answer.json()["error"]["errors"][0]["pointer"] == "/statements/1/many/2"
    assert answer.json()["version"] == sql.version()


def test_statements_outside_a_transaction_succeed_or_fail_separately(sql: Sql) -> None:  # Q3
    one, two, three, four = sql.run(
        "INSERT INTO note(id) VALUES ('a')", "INSERT INTO nowhere VALUES (1)", "SELECT id FROM note",
        {"sql": "INSERT INTO note(id) VALUES (?)", "many": [[f"m{n}"] for n in range(2500)]}, transaction=False,
    )  # fmt: skip
    assert (one["affected"], two["error"]["code"], three["rows"]) == (1, "failed", [["a"]])
    assert two["error"]["errors"][0]["pointer"] == "/statements/1"
    assert four["affected"] == 2500 and sql.rows("SELECT count(*) FROM note") == [[2501]]


def test_a_bulk_statement_that_fails_late_reports_the_committed_sets(sql: Sql) -> None:  # Q4
    many = [[f"n{number}"] for number in range(2500)]
    many[2200] = ["n1"]
    _, failed = sql.run("SELECT 1", {"sql": "INSERT INTO note(id) VALUES (?)", "many": many}, transaction=False)
    assert failed["error"]["code"] == "exists" and "2,000 parameter sets are committed" in failed["error"]["message"]
    assert failed["error"]["errors"][0]["pointer"] == "/statements/1/many/2200"
    assert sql.rows("SELECT count(*) FROM note") == [[2000]]


def test_an_id_has_one_effect_and_one_answer(sql: Sql) -> None:  # Q2
    body = {"statements": ["INSERT INTO note(id) VALUES (hex(randomblob(8)))"], "id": [CLIENT, 1]}
    first = sql.server.http.post(sql.address, json=body).json()
    again = sql.server.http.post(sql.address, json=body).json()
    assert again == {"version": first["version"], "repeated": True, "results": []}
    assert sql.rows("SELECT count(*) FROM note") == [[1]]
    assert sql.rejected("INSERT INTO note(id) VALUES ('b')", id=[CLIENT, 1])[:2] == (409, "id_reused")


def test_sql_writes_appear_in_the_feed_as_row_values(sql: Sql) -> None:  # Q2
    with sql.server.open(sql.project) as ws:
        sql.run("INSERT INTO note(id, text, size) VALUES ('a', datetime('now'), abs(random() % 100))")
        ((_, table, key, row),) = ws.receive()["commits"][0]["changes"]
    assert (table, key) == ("note", ["a"])
    assert sql.rows("SELECT text, size FROM note") == [[row["text"], row["size"]]]


def test_statements_of_one_read_see_one_state(sql: Sql) -> None:  # Q5
    stop = threading.Event()

    def write() -> None:
        while not stop.is_set():
            sql.run("INSERT INTO note(id) VALUES (hex(randomblob(8)))")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(20):
            answer = sql.post(*["SELECT count(*) FROM note"] * 3).json()
            (count,) = {result["rows"][0][0] for result in answer["results"]}
            assert answer["version"] == count + 1
    finally:
        stop.set()
        writer.join()


@pytest.mark.slow
def test_a_read_waits_for_its_requested_version(sql: Sql) -> None:  # K6
    sql.run("INSERT INTO note(id) VALUES ('gone')")
    sql.run("DELETE FROM note")
    version = sql.version()
    assert sql.post("SELECT 1", level="linearizable").json()["version"] == version
    assert sql.post("SELECT 1", at=version).status_code == 200
    assert sql.post("SELECT 1", at=version - 1).json()["version"] == version - 1, (
        "a snapshot of that version is created"
    )
    status, code, message = sql.rejected("SELECT 1", at=0)
    assert (status, code) == (410, "version_gone") and "version 0 is not available" in message
    later = threading.Timer(0.1, lambda: sql.run("INSERT INTO note(id) VALUES ('a')"))
    later.start()
    assert sql.post("SELECT count(*) FROM note", level="session", version=version + 1).json()["results"][0]["rows"] == [
        [1]
    ]


def test_a_version_with_a_snapshot_can_be_queried(sql: Sql) -> None:  # H1
    sql.run("INSERT INTO note(id, text, any) VALUES ('a', 'before', 1.5)")
    published = sql.publish()
    sql.run("UPDATE note SET text = 'after'", "INSERT INTO note(id) VALUES ('b')")
    answer = sql.post("SELECT id, text, any FROM note", "SELECT count(*) FROM note", at=published).json()
    assert answer["version"] == published
    assert [each["rows"] for each in answer["results"]] == [[["a", "before", 1.5]], [[1]]]
    head, row, _ = sql.lines("SELECT text FROM note", at=published)
    assert (head["version"], row) == (published, ["before"])
    assert sql.rows("SELECT count(*) FROM note") == [[2]]
    assert sql.rejected("SELECT * FROM _sharelite", at=published)[:2] == (403, "forbidden")


def test_a_read_at_a_future_version_waits_for_it(sql: Sql, monkeypatch: pytest.MonkeyPatch) -> None:  # K6
    monkeypatch.setattr("sharelite.project.sql.project_sql.VERSION_WAIT_SECONDS", 60.0)
    version = sql.version()
    later = threading.Timer(0.1, lambda: sql.run("INSERT INTO note(id) VALUES ('a')"))
    later.start()
    assert sql.post("SELECT count(*) FROM note", at=version + 1).json()["results"][0]["rows"] == [[1]]
    monkeypatch.setattr("sharelite.project.sql.project_sql.VERSION_WAIT_SECONDS", 0.05)
    status, code, message = sql.rejected("SELECT 1", at=version + 99)
    assert (status, code) == (503, "unavailable") and f"at version {version + 1}" in message


@pytest.mark.slow
@pytest.mark.parametrize("of_snapshot", [True, False])
def test_a_slow_reader_delays_neither_snapshots_nor_writes(sql: Sql, of_snapshot: bool) -> None:
    sql.run("INSERT INTO note(id, text) " + COUNT + "SELECT 'n' || n, 'before' FROM c LIMIT 5000")
    at = {"at": sql.publish()} if of_snapshot else {}
    body = {"statements": ["SELECT a.id, b.text, hex(zeroblob(200)) FROM note a, note b LIMIT 30000"], **at}
    with sql.server.http.stream("POST", sql.address, json=body, headers={"accept": "application/x-ndjson"}) as answer:
        lines = answer.iter_lines()
        version = json.loads(next(lines))["version"]
        for text in ("x", "y"):
            sql.run({"sql": "UPDATE note SET text = ?", "params": [text]})
            assert sql.publish() == sql.version()
        *rows, tail = map(json.loads, lines)
    assert sql.version() == version + 2 and tail["rows"] == len(rows) == 30_000
    assert {row[1] for row in rows} == {"before"}


@pytest.mark.slow
def test_a_damaged_snapshot_is_reported_and_rebuilt(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data") as server:
        sql = Sql(server)
        sql.run("INSERT INTO note(id, text) " + COUNT + "SELECT 'n' || n, hex(randomblob(9)) FROM c LIMIT 9999")
        published = sql.publish()
        for chunk in (tmp_path / "data" / "chunks").iterdir():
            chunk.write_bytes(chunk.read_bytes()[::-1])
        sql.run("INSERT INTO note(id) VALUES ('a')")  # The current version needs no snapshot.
        assert sql.rejected("SELECT count(*) FROM note", at=published)[:2] == (500, "damaged")
        again = sql.publish()
        assert sql.post("SELECT count(*) FROM note", at=again).json()["results"][0]["rows"] == [[10_000]]


@pytest.mark.slow
def test_rows_can_be_streamed_as_ndjson(sql: Sql) -> None:
    head, *rows, tail = sql.lines(COUNT + "SELECT n, hex(zeroblob(400)) AS h FROM c LIMIT 30000")
    assert head == {"statement": 0, "version": sql.version(), "columns": ["n", "h"], "types": [None, None]}
    assert [row[0] for row in rows] == list(range(1, 30001)) and tail["rows"] == 30000


@pytest.mark.slow
def test_rows_that_exceed_the_limit_of_a_message_together_are_streamed(sql: Sql) -> None:
    _, *rows, tail = sql.lines(COUNT + f"SELECT hex(zeroblob({MAX_MESSAGE_BYTES // 12})) FROM c LIMIT 8")
    assert [len(row[0]) for row in rows] == [MAX_MESSAGE_BYTES // 12 * 2] * 8 and tail["rows"] == 8


def test_an_error_during_streaming_is_the_last_line(sql: Sql) -> None:
    *_, last = sql.lines("SELECT 1", "SELECT abs(-9223372036854775808)")
    assert last["error"]["code"] == "failed" and last["error"]["errors"][0]["pointer"] == "/statements/1"
    answer = sql.post("SELEC", headers={"accept": "application/x-ndjson"})
    assert error(answer) == (400, "bad_request")


@pytest.mark.slow
def test_readers_read_and_editors_write(tmp_path: Path) -> None:  # P3
    async def by_name(token: str | None, connection: HTTPConnection) -> Identity | None:
        return Identity(str(token), {"default": "reader" if token == "rita" else "owner"})

    with ServerThread(tmp_path / "data", create_app(tmp_path / "data", authenticate=by_name), token="olga") as server:
        sql = Sql(server)
        sql.run("INSERT INTO note(id) VALUES ('a')")
        server.http.headers["authorization"] = "Bearer rita"
        assert sql.rows("SELECT id FROM note") == [["a"]]
        assert sql.rejected("DELETE FROM note")[:2] == (403, "forbidden")
        assert sql.rejected("WITH x AS (SELECT 1) DELETE FROM note")[:2] == (403, "forbidden")
        assert sql.rejected("SELECT 1", id=[CLIENT, 1])[:2] == (403, "forbidden")


@pytest.mark.parametrize(
    "text",
    ["ATTACH ':memory:' AS x", "DETACH main", "PRAGMA journal_mode=DELETE", "PRAGMA writable_schema=1", "VACUUM",
     "VACUUM INTO 'x'", "ANALYZE", "REINDEX", "SELECT load_extension('x')", "SELECT * FROM _sharelite",
     "DELETE FROM _sharelite", "UPDATE sqlite_schema SET sql=''", "INSERT INTO sqlite_sequence VALUES('a', 1)",
     "WITH _cap_note_i AS (SELECT * FROM _sharelite) SELECT * FROM _cap_note_i",
     "SELECT * FROM temp._chg", "DELETE FROM temp._cap", "CREATE TEMP TABLE x(a)",
     "CREATE VIRTUAL TABLE x USING fts5(a)", "SELECT * FROM sqlite_dbpage",
     "PRAGMA temp_store_directory='x'", "PRAGMA foreign_keys=OFF",
     "PRAGMA database_list", "SELECT file FROM pragma_database_list"],
)  # fmt: skip
def test_a_forbidden_statement_names_the_reason(sql: Sql, text: str) -> None:  # Q6
    before = sql.version()
    status, code, message = sql.rejected(text)
    assert (status, code) in [(403, "forbidden"), (422, "failed")] and message
    assert sql.version() == before and sql.run("INSERT INTO note(id) VALUES ('a')")


LONG = "hex(zeroblob(20000000))"


@pytest.mark.slow
@pytest.mark.parametrize(
    "call",
    [f"trim({LONG}, replace(hex(zeroblob(2000)), '0', 'a') || '0')", f"instr({LONG}, substr({LONG}, 9000000) || '1')",
     f"{LONG} LIKE '%' || substr({LONG}, 1, 900) || '1'", f"json_extract({LONG}, '$.a.a.a')",
     "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 90000) "
     "SELECT json_patch(json_group_object('a' || i, 1), json_group_object('b' || i, 1)) FROM n)"],
    ids=["trim", "instr", "like", "json_extract", "json_patch"],
)  # fmt: skip
def test_an_uninterruptible_read_is_killed(  # Q7
    impatient_server: ServerThread, call: str
) -> None:
    sql = Sql(impatient_server)
    sql.post("SELECT 1")  # starts a query process
    started = time.monotonic()
    sql.post(f"SELECT length({call})")
    assert time.monotonic() - started < 5
    assert sql.rows("SELECT lower('A')") == [["a"]], "the query process was replaced"


def query_processes() -> list[int]:
    """The query processes of this process."""
    found = subprocess.run(["ps", "-o", "pid=,args=", "--ppid", str(os.getpid())], capture_output=True, text=True)
    return [int(line.split()[0]) for line in found.stdout.splitlines() if "query_process" in line]


def test_a_read_is_retried_if_its_process_was_killed(sql: Sql) -> None:  # Q7
    with ThreadPoolExecutor(1) as pool:
        slow = pool.submit(sql.rows, COUNT.replace("FROM c)", "FROM c LIMIT 3000000)") + "SELECT max(n) FROM c")
        time.sleep(0.3)
        for pid in query_processes():
            os.kill(pid, signal.SIGKILL)
        assert slow.result() == [[3_000_000]]


@pytest.mark.parametrize("text", ["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT mutation", " /* x */ ; RELEASE mutation"])
def test_transaction_statements_are_rejected_with_a_hint(sql: Sql, text: str) -> None:  # Q6
    status, code, message = sql.rejected(text)
    assert (status, code) == (400, "bad_request") and "/transactions" in message
    assert sql.rejected("INSERT INTO note(id) VALUES ('a'); ROLLBACK")[:2] == (422, "failed")
    assert sql.rows("SELECT count(*) FROM note") == [[0]]


def test_schema_reflection_queries_are_allowed(sql: Sql) -> None:  # Q6
    assert ["note"] in sql.rows("SELECT name FROM sqlite_schema WHERE type='table'")
    assert sql.rows('PRAGMA main.table_xinfo("note")')[0][1:3] == ["id", "TEXT"]
    assert sql.rows("SELECT name FROM pragma_table_info('note')")[0] == ["id"]
    assert sql.rows("PRAGMA foreign_key_list(note)") and sql.rows("PRAGMA foreign_keys") is not None


@pytest.mark.parametrize(
    "text", ["SELECT 1\0", "\0SELECT 1", "INSERT INTO note(id) VALUES ('a\0')", "CREATE TABLE t(a)\0"]
)
def test_sql_with_a_nul_character_is_rejected_with_its_position(sql: Sql, text: str) -> None:
    status, code, message = sql.rejected(text)
    assert (status, code) == (422, "failed") and f"(position {text.index(chr(0)) + 1})" in message


def test_each_sql_string_holds_one_statement(sql: Sql) -> None:  # Q6
    assert sql.rejected("SELECT 1; SELECT 2")[:2] == (422, "failed")
    assert sql.rows("SELECT 1 ; -- nothing more") == [[1]]
    assert sql.rejected("SELECT 1; /* more */ DELETE FROM note")[:2] == (422, "failed")


@pytest.mark.parametrize(
    ("text", "limit"),
    [("SELECT printf('%.*c', 900000000, 'x')", "64 MiB"), ("SELECT zeroblob(900000000)", "64 MiB"),
     ("SELECT " + " OR ".join(["1"] * 10_000), "1000"),
     ("SELECT " + "(" * 9999 + "1" + ")" * 9999, "limit"), ("SELECT '" + "x" * 2_000_000 + "'", "1 MiB"),
     (COUNT + "SELECT n, hex(zeroblob(5000)) FROM c", "16 MiB"),
     (COUNT + "SELECT count(*) FROM (SELECT hex(randomblob(1000000)) a FROM c ORDER BY a)", "256 MiB")],
)  # fmt: skip
def test_an_oversized_request_names_the_limit(sql: Sql, text: str, limit: str) -> None:  # Q7
    status, code, message = sql.rejected(text)
    assert (status, code) == (422, "over_budget") and limit in message
    assert sql.rows("SELECT 1") == [[1]]


def test_concurrent_heavy_statements_share_a_memory_budget() -> None:  # Q7
    watch = Watchdog()
    watch._thread = threading.current_thread()  # Only this test runs the watch.
    first, second, third = [SqlGuard(apsw.Connection(":memory:"), watchdog=watch) for _ in range(3)]
    used = apsw.memory_used()
    now = time.monotonic()
    with first.within(60), second.within(60):
        watch.check_limits(now, used + MAX_MEMORY_BYTES * 3 // 2)
        assert (first.exceeded, second.exceeded) == (None, None)
    with first.within(60):
        used = watch._used
        watch.check_limits(now, used + MAX_MEMORY_BYTES // 2)
        with third.within(60):
            watch.check_limits(now, used + MAX_MEMORY_BYTES // 2 + MAX_MEMORY_BYTES)
            assert (first.exceeded, third.exceeded) == (None, None)
            watch.check_limits(now, used + MAX_MEMORY_BYTES // 2 + MAX_MEMORY_BYTES + 2)
            assert first.exceeded and "256 MiB" in first.exceeded and third.exceeded is None


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    ["INSERT INTO note(id, any) " + COUNT + "SELECT 'x' || n, n FROM c WHERE n < 0",
     "DELETE FROM note WHERE (" + COUNT + "SELECT sum(length(hex(randomblob(3000000)))) FROM c) = 0"],
)  # fmt: skip
def test_an_endless_write_is_interrupted(sql: Sql, text: str, monkeypatch: pytest.MonkeyPatch) -> None:  # Q7
    monkeypatch.setattr("sharelite.sql.sql_guard.WRITE_SECONDS", 0.3)
    sql.run("INSERT INTO note(id) VALUES ('a')")
    status, code, message = sql.rejected(text)
    assert (status, code) == (422, "over_budget") and "0.3 s" in message
    assert sql.run("INSERT INTO note(id) VALUES ('b')")[0]["affected"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("text", [COUNT + "SELECT max(n) FROM c", COUNT + "SELECT count(*) FROM c a, c b"])
def test_an_endless_read_is_interrupted(impatient_server: ServerThread, text: str) -> None:  # Q7
    status, code, message = Sql(impatient_server).rejected(text)
    assert (status, code) == (422, "over_budget") and "0.3 s" in message


@pytest.mark.parametrize(
    ("sql_", "params"),
    [("SELECT ?, ?", [1]), ("SELECT ?", [1, 2]), ("SELECT :a, :b", {"a": 1}), ("SELECT ?", {"a": 1}), ("SELECT 1", [1]),
     ("SELECT ?", [2**70])],
)  # fmt: skip
def test_invalid_parameters_are_reported(sql: Sql, sql_: str, params: Any) -> None:  # Q1
    status, code, message = sql.rejected({"sql": sql_, "params": params})
    assert (status, code) in [(422, "failed"), (400, "bad_request")] and message


@pytest.mark.parametrize(
    ("text", "kind"),
    [("select 1", "read"), ("  -- x\n/* y */ SELECT 1", "read"), ("", "empty"), (" ; -- x", "empty"),
     ("/* y */ (SELECT 1)", "write"),
     ("WITH a AS (SELECT 'INSERT') SELECT * FROM a", "read"),
     ("WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a", "write"),
     ('WITH "insert" AS (VALUES(1)) DELETE FROM t', "write"), ("CREATE TABLE t(a)", "schema"), ("end", "transaction"),
     ("REPLACE INTO t VALUES(1)", "write"), ("(SELECT 1)", "write"), ("EXPLAIN DELETE FROM t", "read")],
)  # fmt: skip
def test_statements_are_classified_by_their_first_keyword(text: str, kind: str) -> None:
    assert statement_kind.kind(text) == kind


@pytest.mark.parametrize(
    "body",
    [{}, {"statements": 1}, {"statements": [1]}, {"statements": [{}]}, {"statements": [{"sql": "x", "many": 1}]},
     {"statements": [{"sql": "x", "params": [], "many": []}]}, {"statements": [{"prepared": 1}]},
     {"statements": [], "x": 1}, {"statements": [], "level": "strong"}, {"statements": [], "at": -1},
     {"statements": [], "id": [1, 2]},
     {"statements": [{"sql": "x", "params": [[1]]}]}, {"statements": [], "id": [CLIENT, 1], "transaction": False}],
)  # fmt: skip
def test_an_invalid_request_is_reported(sql: Sql, body: Any) -> None:
    assert error(sql.server.http.post(sql.address, json=body)) == (400, "bad_request")
