"""Edit rights, which let a reader change some tables, some properties, or their own rows (SPEC P6, P7)."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from starlette.requests import HTTPConnection

from sharelite.access.auth import Identity
from sharelite.app import create_app
from sharelite.schema.contract import Contract
from sharelite.sync.mutations.edit_rights import unknown_edit_rights
from tests.support.contract_files import VECTORS
from tests.support.server_thread import ServerThread

#: The client's tests use the same vectors (client-js/test/unit/rights.test.ts).
KNOWN: dict[str, Any] = json.loads((VECTORS / "edits.json").read_text())
PLAN = KNOWN["contract"]
ROWS = KNOWN["rows"]
EDITS: dict[str, list[str]] = {**KNOWN["edits"], "rita": []}


async def authenticate(token: str | None, connection: HTTPConnection) -> Identity | None:
    """The edit rights apply to the projects whose name begins with `plan`."""
    if token in ("boss", "ed"):
        return Identity(token, {"default": "owner" if token == "boss" else "editor"})
    record = connection.app.state.backend.catalog.projects.get(connection.path_params["project"])
    return (
        Identity(token, edits={record.id: EDITS[token]} if record.name.startswith("plan") else {})
        if token in EDITS
        else None
    )


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("edits") / "data"
    with ServerThread(data, create_app(data, authenticate=authenticate), token="boss") as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> str:
    body = {"name": f"plan {server.new_name()}", "contract": PLAN}
    created = server.http.post("/v1/projects", json=body).raise_for_status().json()
    assert post_changes(server, created["id"], "boss", *ROWS).status_code == 200
    return str(created["id"])


def post_changes(server: ServerThread, project: str, who: str, *changes: Any) -> httpx.Response:
    bearer = {"authorization": f"Bearer {who}"}
    return server.http.post(f"/v1/projects/{project}/mutations", json={"changes": changes}, headers=bearer)


@pytest.mark.parametrize("case", KNOWN["cases"], ids=lambda case: f"{case['user']} {case['changes']}")
def test_edit_rights_allow_only_the_granted_edits(
    server: ServerThread, plan: str, case: dict[str, Any]
) -> None:  # P6, P7
    answer = post_changes(server, plan, case["user"], *case["changes"])
    if case["outside"] is None:
        assert answer.json() == {"version": 3}
        return
    error = answer.json()["error"]
    first = error["errors"][0]
    assert (answer.status_code, error["code"]) == (403, "forbidden")
    assert [first["table"], first.get("pointer")] == case["outside"]
    assert all(path in error["message"] for path in EDITS[case["user"]])
    assert server.http.get(f"/v1/projects/{plan}").json()["version"] == 2


def test_edits_by_sql_are_checked_by_their_effect(server: ServerThread) -> None:  # P7
    """A trigger writes the row that is being written. SQLite reports this as a deletion and an insertion."""
    created = (
        server.http.post("/v1/projects", json={"name": f"plan {server.new_name()}"}).raise_for_status().json()["id"]
    )
    trigger = (
        "CREATE TRIGGER t BEFORE UPDATE OF text ON comment WHEN NEW.text NOT LIKE 'was%' "
        "BEGIN UPDATE comment SET text='was '||OLD.text WHERE id=NEW.id; END"
    )
    statements = ["CREATE TABLE comment(id TEXT PRIMARY KEY, text TEXT)", trigger]
    server.http.post(f"/v1/projects/{created}/sql", json={"statements": statements}).raise_for_status()
    assert post_changes(server, created, "boss", ["i", "comment", ["k"], {"text": "a"}]).status_code == 200
    assert post_changes(server, created, "tom", ["u", "comment", ["k"], {"text": "new"}]).status_code == 200
    assert post_changes(server, created, "tom", ["d", "comment", ["k"]]).status_code == 403


def test_a_user_without_edit_rights_can_only_read(server: ServerThread, plan: str) -> None:  # P3, P6
    assert post_changes(server, plan, "rita", ROWS[0]).status_code == 404
    other = server.http.post("/v1/projects", json={"name": server.new_name(), "contract": PLAN}).json()["id"]
    assert post_changes(server, other, "eva", ROWS[0]).status_code == 404


def test_other_write_requests_require_an_editor(server: ServerThread, plan: str) -> None:  # P6
    bearer = {"authorization": "Bearer eva"}
    at = f"/v1/projects/{plan}"
    requests = [
        ("POST", f"{at}/sql", {"statements": ["UPDATE comment SET text='x' WHERE id='e'"]}),
        ("POST", f"{at}/transactions", {"mode": "immediate"}),
        ("POST", f"{at}/rollback", {"version": 1}),
        ("PATCH", at, {"name": "plan of eva"}),
        ("POST", f"{at}/mutations", {"call": "anything", "args": {}}),
    ]
    answers = [server.http.request(method, path, json=body, headers=bearer) for method, path, body in requests]
    assert [answer.status_code for answer in answers] == [403] * len(requests)
    assert (
        server.http.post(f"{at}/sql", json={"statements": ["SELECT id FROM wall"]}, headers=bearer).status_code == 200
    )


def test_a_websocket_reports_and_enforces_edit_rights(server: ServerThread, plan: str) -> None:  # P6
    with server.open(plan, token="eva") as ws:
        assert (ws.welcome["role"], ws.welcome["edits"]) == ("reader", EDITS["eva"])
        for counter, (text, key) in enumerate((("mine", "e"), ("not mine", "k")), 1):
            ws.send("push", id=[ws.client, counter], changes=[["u", "comment", [key], {"text": text + "!"}]])
            answer = ws.receive()
            assert answer["type"] == ("commits" if key == "e" else "rejected")
        assert answer["code"] == "forbidden"
    with server.open(plan, token="boss") as ws:
        assert ws.welcome["edits"] == []


def test_rights_that_match_nothing_in_the_contract_are_reported() -> None:
    right = ["wall.finish", "wall.finish.color", "comment@author", "comment.marks", "seat@user"]
    wrong = ["coment", "wall.finis", "comment@autor", "comment.text@autor", "comment.marks.y"]
    assert list(unknown_edit_rights([*right, *wrong], Contract.parse(PLAN).tables)) == wrong


def test_a_database_download_states_the_edit_rights(server: ServerThread, plan: str) -> None:
    answer = server.http.get(f"/v1/projects/{plan}/db", headers={"authorization": "Bearer eva"})
    assert json.loads(answer.headers["sharelite-rights"]) == {
        "user": "eva",
        "role": "reader",
        "edits": EDITS["eva"],
    }


@pytest.mark.parametrize(("who", "status"), [("boss", 200), ("ed", 403), ("kim", 403)])
def test_writing_without_stored_triggers_requires_an_owner(server: ServerThread, who: str, status: int) -> None:  # P3
    at = "/v1/projects/" + server.http.post("/v1/projects", json={"name": f"plan {server.new_name()}"}).json()["id"]
    guard = "CREATE TRIGGER kept BEFORE UPDATE ON wall BEGIN SELECT RAISE(ABORT, 'walls stay'); END"
    created = ["CREATE TABLE wall(id TEXT PRIMARY KEY, status TEXT)", "INSERT INTO wall VALUES('w', 'a')", guard]
    for statement in created:
        server.http.post(f"{at}/sql", json={"statements": [statement]}).raise_for_status()
    push = {"changes": [["u", "wall", ["w"], {"status": "b"}]], "triggers": False}
    answer = server.http.post(f"{at}/mutations", json=push, headers={"authorization": f"Bearer {who}"})
    assert answer.status_code == status, answer.text
    assert "walls stay" in server.http.post(f"{at}/mutations", json={**push, "triggers": True}).text
