"""One server repeats each kind of request many times. All succeed, and it closes the files that they used."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest

from tests.support.raw_client import RawClient
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.sql_websocket import Rejection, SqlSocket, sql_socket

pytestmark = pytest.mark.long

ITEM = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, "text": {"type": "string"}}}
CONTRACT = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "properties": {"item": {"type": "array", "x-sql": {"fulltext": ["text"]}, "items": ITEM}},
}
#: Files that pools of connections and pipes to child processes may keep open.
POOLED_FILES = 40


class User:
    """A user with a project of one row, and a SQL connection to it."""

    def __init__(self, server: RunningServer, project: str, sql: SqlSocket) -> None:
        self.server = server
        self.project = project
        self.sql = sql
        self.path = f"/v1/projects/{project}"
        sql.run("INSERT INTO item(id, text) VALUES ('a', 'first')")

    def request(self, method: str, path: str, body: object = None) -> Any:
        status, answer = self.server.request(method, path, body)
        assert status < 300, answer
        return answer

    def write(self, n: int) -> int:
        """Returns the new version."""
        statement = {"sql": "UPDATE item SET text = ?", "params": [f"word {n}"]}
        return int(self.sql.request("sql", statements=[statement])["version"])


def short_read(user: User, n: int) -> None:
    assert user.sql.run("SELECT text FROM item WHERE id = ?", "a") == [["first"]]


def read_in_process(user: User, n: int) -> None:
    assert user.sql.run("SELECT upper(text) FROM item") == [["FIRST"]]


def rejected_write(user: User, n: int) -> None:
    with pytest.raises(Rejection, match="UNIQUE"):
        user.sql.run("INSERT INTO item(id) VALUES ('a')")


def transaction(user: User, n: int) -> None:
    user.sql.begin()
    user.sql.run("SELECT * FROM item")
    user.sql.run("UPDATE item SET text = ?", str(n))
    user.sql.request("commit" if n % 2 else "rollback")


def abandoned_transaction(user: User, n: int) -> None:
    with sql_socket(user.server, user.project) as other:
        other.begin()
        other.run("UPDATE item SET text = 'lost'" if n % 2 else "SELECT * FROM item")


def visit(user: User, n: int) -> None:
    with RawClient(user.server, user.project) as window:
        assert window.push([["u", "item", ["a"], {"text": str(n)}]])["type"] == "commits"


def abandoned_feed(user: User, n: int) -> None:
    with closing(user.server.connection()) as connection:
        connection.request("GET", f"{user.path}/commits?after=0", headers={"accept": "text/event-stream"})
        with connection.getresponse() as response:
            assert response.status == 200


def search(user: User, n: int) -> None:
    user.write(n)
    assert len(user.request("GET", f"{user.path}/search?text={n}")["rows"]) == 1


def download(user: User, n: int) -> None:
    user.write(n)
    assert user.request("GET", f"{user.path}/db")


def read_older_version(user: User, n: int) -> None:
    before = user.write(n) - 1
    assert user.sql.request("sql", statements=["SELECT count(*) FROM item"], at=before)["results"][0]["rows"] == [[1]]


def history_and_rollback(user: User, n: int) -> None:
    before = user.write(n) - 1
    assert len(user.request("GET", f"{user.path}/diff?from={before}")["rows"]) == 1
    assert user.request("GET", f"{user.path}/history")
    assert user.request("POST", f"{user.path}/rollback", {"to": before})["changed"]


def export(user: User, n: int) -> None:
    assert user.request("GET", f"{user.path}/export?format=json")["item"] == [{"id": "a", "text": "first"}]


def fork_and_merge(user: User, n: int) -> None:
    fork = user.request("POST", "/v1/projects", {"name": f"fork {n}", "from": {"project": user.project}})["id"]
    user.request("POST", f"/v1/projects/{fork}/sql", {"statements": [f"UPDATE item SET text = 'fork {n}'"]})
    assert user.request("POST", f"{user.path}/merge", {"from": fork})["changed"]
    user.request("DELETE", f"/v1/projects/{fork}")


REPETITIONS: dict[Callable[[User, int], None], int] = {
    short_read: 6000, read_in_process: 3000, rejected_write: 3000, transaction: 1000, abandoned_transaction: 200,
    visit: 200, abandoned_feed: 200, search: 300, download: 100, read_older_version: 60, history_and_rollback: 100,
    export: 50, fork_and_merge: 50,
}  # fmt: skip


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    with RunningServer(tmp_path_factory.mktemp("endurance") / "data") as running:
        yield running


def open_files(server: RunningServer) -> int:
    return len(os.listdir(f"/proc/{server.pid}/fd"))


@pytest.mark.parametrize("request_once", REPETITIONS, ids=lambda function: function.__name__)
def test_repeated_requests_succeed_and_leak_no_files(
    server: RunningServer, request_once: Callable[[User, int], None]
) -> None:
    project = server.create(request_once.__name__, CONTRACT)
    with sql_socket(server, project) as sql:
        user = User(server, project, sql)
        request_once(user, 0)
        limit = open_files(server) + POOLED_FILES

        for n in range(1, REPETITIONS[request_once]):
            request_once(user, n)

        deadline = time.monotonic() + TIMEOUT
        while open_files(server) > limit:
            assert time.monotonic() < deadline, f"{open_files(server) - limit} more files are open than allowed"
            time.sleep(0.1)
    records = [json.loads(line) for line in server.log.read_text().splitlines() if line.startswith("{")]
    assert [record for record in records if record["level"] == "error"] == []
