"""Requests that try to take the server's memory, time or disk or connections."""

from __future__ import annotations

import asyncio
import json
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import apsw
import pytest
from websockets.exceptions import ConnectionClosed

from sharelite.access.auth import Identity
from sharelite.common.errors import Unavailable
from sharelite.common.model import Statement
from sharelite.config import MIB, Limits
from sharelite.processes.budget import FREE_BYTES, Reservation
from sharelite.project.sql.project_sql import StatementRejected
from tests.support.http_project import Sql, error
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.sql_websocket import Rejection, sql_socket
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

#: 12 values of 60 MB at the same time, without a loop in which SQLite could be interrupted.
WIDE = "length(max(" + ", ".join(f"CAST(zeroblob({60_000_000 + n}) AS TEXT)" for n in range(12)) + "))"
#: Takes minutes, also without a loop.
SLOW = "length(trim(hex(zeroblob(9000000)), replace(hex(zeroblob(2000)), '0', 'a') || '0'))"
NINE_MIB = f"SELECT hex(zeroblob({9 * MIB // 2}))"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("limits") / "data", limits=Limits(transit_memory=64 * MIB)) as serving:
        yield serving


@pytest.fixture
def sql(server: ServerThread) -> Iterator[Sql]:
    """A project with the table `item`. The test fails if SQLite allocates much memory in the server's own process."""
    sql = Sql(server, None)
    sql.run("CREATE TABLE item(id INTEGER PRIMARY KEY, v)")
    apsw.memory_high_water(True)
    before = apsw.memory_used()
    yield sql
    assert apsw.memory_high_water() - before < 40 * MIB


@pytest.mark.parametrize(
    "statements",
    [
        [f"SELECT {WIDE}"],
        [f"INSERT INTO item(v) VALUES ({WIDE})"],
        ["INSERT INTO item(v) VALUES (1)", {"sql": "SELECT " + ",".join(["?1"] * 2000), "params": ["x" * 500_000]}],
    ],
    ids=["read", "write", "wide row after a write"],
)
def test_a_statement_cannot_exceed_its_memory(sql: Sql, statements: list[Any]) -> None:  # Q7
    status, code, message = sql.rejected(*statements)

    assert (status, code) == (422, "over_budget") and "memory limit" in message
    assert sql.rows("SELECT count(*) FROM item") == [[0]]


def test_a_stored_trigger_cannot_exceed_its_memory(sql: Sql) -> None:  # Q7
    sql.run(f"CREATE TRIGGER wide AFTER INSERT ON item BEGIN SELECT {WIDE}; END")

    answer = sql.server.http.post(f"/v1/projects/{sql.project}/mutations", json={"changes": [["i", "item", [1], {}]]})

    assert error(answer) == (422, "over_budget")


def test_a_transaction_that_exceeds_its_memory_is_rolled_back(sql: Sql) -> None:  # Q7
    with sql_socket(sql.server, sql.project) as ann:
        ann.begin()
        ann.run("INSERT INTO item(v) VALUES (1)")
        with pytest.raises(Rejection) as failed:
            ann.run(f"UPDATE item SET v = {WIDE}")

    assert (failed.value.code, failed.value.transaction) == ("over_budget", "gone")
    assert sql.rows("INSERT INTO item(v) VALUES (2) RETURNING id") == [[1]]


def test_a_write_that_cannot_be_interrupted_is_killed(sql: Sql, monkeypatch: pytest.MonkeyPatch) -> None:  # Q7
    with monkeypatch.context() as patch:
        patch.setattr("sharelite.sql.sql_guard.WRITE_SECONDS", 0.1)
        patch.setattr("sharelite.project.sql.dry_runs.VALIDATION_SECONDS", 0.0)
        status, code, message = sql.rejected(f"INSERT INTO item(v) VALUES ({SLOW})")

    assert (status, code) == (422, "over_budget") and "time limit" in message
    assert sql.rows("INSERT INTO item(v) VALUES (2) RETURNING id") == [[1]]


def test_a_mutation_above_a_limit_leaves_the_rest_of_its_batch(sql: Sql) -> None:  # M2
    async def batch() -> list[Any]:
        writes = [Statement(f"INSERT INTO item(v) VALUES ({value})") for value in (1, WIDE, 3)]
        return await asyncio.gather(*[sql.server.app.sql(sql.project, each) for each in writes], return_exceptions=True)

    _, rejected, _ = asyncio.run_coroutine_threadsafe(batch(), sql.server.loop).result(TIMEOUT)

    assert isinstance(rejected, StatementRejected) and rejected.code == "over_budget"
    assert sql.rows("SELECT id, v FROM item") == [[1, 1], [2, 3]]


def test_mutations_that_exceed_a_limit_only_together_are_committed(sql: Sql) -> None:  # M2
    async def batch() -> list[Any]:
        writes = [sql.server.app.sql(sql.project, f"INSERT INTO item(v) VALUES ({n})", NINE_MIB) for n in range(2)]
        return await asyncio.gather(*writes)

    asyncio.run_coroutine_threadsafe(batch(), sql.server.loop).result(TIMEOUT)

    assert sql.rows("SELECT v FROM item") == [[0], [1]]


def test_row_operations_keep_their_preconditions_with_stored_triggers(sql: Sql) -> None:  # M10, Q7
    sql.run("CREATE TRIGGER nothing_else AFTER INSERT ON item BEGIN SELECT 1; END")
    sql.run("INSERT INTO item(v) VALUES (1)")
    version = sql.version()

    def push(since: int) -> int:
        body = {"changes": [["u", "item", [1], {"v": 2}]], "expect": [["since", "item", [1], since]]}
        return sql.server.http.post(f"/v1/projects/{sql.project}/mutations", json=body).status_code

    assert [push(version - 1), push(version)] == [409, 200]


def test_the_rows_of_all_statements_count_towards_one_response(sql: Sql) -> None:  # Q7
    assert sql.rejected(NINE_MIB, NINE_MIB)[:2] == (422, "over_budget")

    *_, last = sql.run(NINE_MIB, NINE_MIB, "INSERT INTO item(v) VALUES (1)", transaction=False)

    assert last["error"]["code"] == "over_budget"
    assert sql.rows("SELECT count(*) FROM item") == [[0]]


def test_a_response_is_measured_with_its_escapes(sql: Sql) -> None:  # Q7
    assert sql.rejected(f"SELECT printf('%.*c', {6 * MIB}, char(1))")[:2] == (422, "over_budget")


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_large_commit_needs_a_share_of_the_memory(sql: Sql, in_transaction: bool) -> None:  # W11
    with sql_socket(sql.server, sql.project) as ann, pytest.raises(Rejection) as failed:
        if in_transaction:
            ann.begin()
        ann.run(f"INSERT INTO item(v) VALUES (zeroblob({5 * MIB}))")
        ann.commit()

    assert failed.value.code == "unavailable"
    assert sql.rows(f"INSERT INTO item(v) VALUES (zeroblob({MIB})) RETURNING id") == [[1]]


def test_a_body_with_too_many_values_is_not_decoded(sql: Sql) -> None:  # M15
    body = b'{"statements":[{"sql":"SELECT 1","many":[' + b"[]," * 5_000_000 + b"[]]}]}"

    answer = sql.server.http.post(sql.address, content=body, headers={"content-type": "application/json"})

    assert error(answer) == (413, "too_large")


def test_an_unread_response_keeps_out_large_requests_but_not_small_ones(sql: Sql) -> None:  # W11
    large = {"sql": "SELECT length(?)", "params": ["x" * 7 * MIB]}
    assert sql.post(large).status_code == 200
    body = json.dumps({"statements": [f"SELECT hex(zeroblob({7 * MIB}))"]})
    head = f"POST {sql.address} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {len(body)}\r\n\r\n"

    with closing(socket.socket()) as slow:
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.connect(("127.0.0.1", sql.server.port))
        slow.sendall((head + body).encode())
        assert slow.recv(12) == b"HTTP/1.1 200"

        assert error(sql.post(large)) == (503, "unavailable")
        assert sql.rows("SELECT 1") == [[1]]


def test_an_sql_websocket_beyond_its_share_of_memory_is_closed(sql: Sql) -> None:  # W11
    with sql_socket(sql.server, sql.project) as ann, pytest.raises(ConnectionClosed):
        ann.request("sql", statements=["SELECT '" + "," * 900_000 + "'"])


@pytest.mark.parametrize("route", ["commits?after=1", "diff?from=1"])
def test_a_large_result_needs_a_share_of_the_memory(server: ServerThread, route: str) -> None:  # W11
    project = server.project()
    address = f"/v1/projects/{project}"
    server.http.post(f"{address}/mutations", json={"changes": [["i", "note", ["a"], {"text": "x" * MIB}]]})
    memory = server.app.state.backend.catalog.memory

    with Reservation(memory, "user local") as others:
        wait_for(lambda: _reserves(others, 32 * MIB + FREE_BYTES))
        assert server.http.get(address).status_code == 200
        assert error(server.http.get(f"{address}/{route}")) == (503, "unavailable")

    assert len(server.http.get(f"{address}/{route}").content) > MIB


def test_a_rollback_needs_a_share_of_the_memory(server: ServerThread) -> None:  # W11
    project = server.project()
    address = f"/v1/projects/{project}"
    for change in (["i", "note", ["a"], {}], ["u", "note", ["a"], {"text": "x" * MIB}]):
        server.http.post(f"{address}/mutations", json={"changes": [change]})

    with Reservation(server.app.state.backend.catalog.memory, f"history of {project}") as others:
        wait_for(lambda: _reserves(others, 32 * MIB + FREE_BYTES))
        assert error(server.http.post(f"{address}/rollback", json={"to": 2})) == (503, "unavailable")

    assert server.http.post(f"{address}/rollback", json={"to": 2}).json()["version"] == 4


def test_comparisons_of_one_project_leave_threads_for_others(server: ServerThread) -> None:  # W11
    busy = server.project()
    other = server.project()
    done = threading.Event()

    async def compare_slowly() -> None:
        async with server.app.state.backend.catalog.hold(busy) as project:
            await asyncio.gather(*[project.readers.compare(lambda log: done.wait(TIMEOUT)) for _ in range(20)])

    comparing = asyncio.run_coroutine_threadsafe(compare_slowly(), server.loop)
    try:
        assert server.http.get(f"/v1/projects/{other}/diff?from=1").status_code == 200
        assert not comparing.done()
    finally:
        done.set()
    comparing.result(TIMEOUT)


def _reserves(reservation: Reservation, size: int) -> bool:
    with suppress(Unavailable):
        reservation.add(size)
    return reservation.size == size


def test_a_client_has_a_limited_number_of_open_requests(tmp_path: Path) -> None:  # W9
    async def login(token: str | None, connection: Any) -> Identity:
        return Identity(str(token), admin=True)

    with ServerThread(tmp_path, token="eve", authenticate=login, limits=Limits(open_requests=2)) as server:
        address = f"/v1/projects/{server.project()}"
        with ExitStack() as held:
            for _ in range(2):
                held.enter_context(
                    server.http.stream("GET", f"{address}/commits", headers={"accept": "text/event-stream"})
                )

            assert error(server.http.get(address)) == (429, "rate_limited")
            assert server.http.get(address, headers={"authorization": "Bearer ann"}).status_code == 200
            assert server.http.get("/readyz").status_code == 200
        wait_for(lambda: server.http.get(address).status_code == 200)


def test_large_contracts_of_open_projects_share_a_limit(tmp_path: Path) -> None:  # W11
    def wide(columns: int) -> str:
        return f"CREATE TABLE wide(id INTEGER PRIMARY KEY, {', '.join(f'c{n} TEXT' for n in range(columns))})"

    with ServerThread(tmp_path / "data", limits=Limits(contract_memory=MIB)) as server:
        first, second, ordinary = (Sql(server, None) for _ in range(3))
        first.run(wide(680))
        assert error(second.post(wide(680))) == (503, "unavailable")
        ordinary.run(wide(490))
        fork = server.http.post("/v1/projects", json={"name": "Fork", "from": {"project": first.project}}).json()
        tables = f"/v1/projects/{fork['id']}/tables"
        assert error(server.http.get(tables)) == (503, "unavailable")
        assert server.http.delete(f"/v1/projects/{first.project}").status_code == 204
        assert server.http.get(tables).status_code == 200


def test_the_operator_sets_the_limits_of_bodies_and_named_versions(tmp_path: Path) -> None:  # W26
    with ServerThread(tmp_path, limits=Limits(named_versions=1, csv_file=3, decoded_body=10_000)) as server:
        address = f"/v1/projects/{server.project()}"
        server.http.post(f"{address}/versions", json={"name": "first"}).raise_for_status()
        binary = {"content-type": "application/octet-stream"}
        refused = [
            server.http.post(f"{address}/versions", json={"name": "second"}),
            server.http.post(f"{address}/csv?table=note", content=b"id\na\n", headers=binary),
            server.http.patch(address, json={"meta": {"tags": [0] * 2_000}}),
        ]
    assert [error(each)[1] for each in refused] == ["too_large"] * 3
