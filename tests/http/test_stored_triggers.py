"""Stored triggers run as in any SQLite file; if one fails, the mutation is rejected (SPEC Q15)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.server_thread import ServerThread

TABLE = "CREATE TABLE wall(id TEXT PRIMARY KEY, status TEXT)"
UPDATE = ["u", "wall", ["w"], {"status": "b"}]
DELETE = ["d", "wall", ["w"]]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("triggers") / "data") as serving:
        yield serving


@pytest.mark.parametrize(
    ("trigger", "change", "message"),
    [
        ("AFTER UPDATE ON wall BEGIN SELECT json(NEW.status); END", UPDATE, "malformed JSON"),
        ("AFTER UPDATE ON wall BEGIN SELECT RAISE(ABORT, 'walls stay'); END", UPDATE, "walls stay"),
        ("AFTER DELETE ON wall BEGIN SELECT RAISE(ABORT, 'walls stay'); END", DELETE, "walls stay"),
        ("AFTER DELETE ON wall BEGIN SELECT RAISE(ROLLBACK, 'walls stay'); END", DELETE, "walls stay"),
        ("AFTER DELETE ON wall BEGIN INSERT INTO wall VALUES(OLD.id, zeroblob(100)), (OLD.id, 1); END", DELETE, ""),
    ],
)
def test_a_failing_trigger_rejects_its_mutation(
    server: ServerThread, trigger: str, change: object, message: str
) -> None:  # Q15, M2
    project = server.http.post("/v1/projects", json={"name": server.new_name()}).json()["id"]
    at = f"/v1/projects/{project}"
    request = {"statements": [TABLE, f"CREATE TRIGGER t {trigger}"]}
    server.http.post(f"{at}/sql", json=request).raise_for_status()
    first = server.http.post(f"{at}/mutations", json={"changes": [["i", "wall", ["w"], {"status": "a"}]]}).json()
    answer = server.http.post(f"{at}/mutations", json={"changes": [change]})
    assert 400 <= answer.status_code < 500 and message in answer.json()["error"]["message"], answer.text
    assert answer.json()["version"] == first["version"]
    rows = server.http.post(f"{at}/sql", json={"statements": ["SELECT status FROM wall"]}).json()["results"][0]["rows"]
    assert rows == [["a"]]


@pytest.mark.parametrize("when", ["", "WHEN NEW.at IS OLD.at "])
def test_a_trigger_does_not_fire_itself(server: ServerThread, when: str) -> None:  # Q15
    """As in any SQLite file. Rows that REPLACE deletes are captured nevertheless."""
    project = server.http.post("/v1/projects", json={"name": server.new_name()}).json()["id"]
    at = f"/v1/projects/{project}"
    trigger = f"CREATE TRIGGER n AFTER UPDATE ON t {when}BEGIN UPDATE t SET at=coalesce(at, 0)+1 WHERE id=NEW.id; END"

    def execute(*statements: str) -> None:
        server.http.post(f"{at}/sql", json={"statements": statements}).raise_for_status()

    execute("CREATE TABLE t(id TEXT PRIMARY KEY, title TEXT UNIQUE, at INTEGER)", trigger)
    execute("INSERT INTO t VALUES('a', 'A', NULL), ('b', 'B', NULL)")
    for title in ("A1", "A2"):
        change = ["u", "t", ["a"], {"title": title}]
        assert server.http.post(f"{at}/mutations", json={"changes": [change]}).status_code == 200
    execute("INSERT OR REPLACE INTO t VALUES('c', 'A2', 7)", "UPDATE t SET title='B1' WHERE id='b'")
    last = server.http.get(f"{at}/commits").json()["commits"][-1]["changes"]
    assert ["d", "t", ["a"]] in [change[:3] for change in last]
    rows = server.http.post(f"{at}/sql", json={"statements": ["SELECT * FROM t ORDER BY id"]}).json()["results"][0]
    assert rows["rows"] == [["b", "B1", 1], ["c", "A2", 7]]
