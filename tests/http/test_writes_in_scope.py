"""Writes with a role of the contract or with a selection, through HTTP and the websocket (SPEC P6, P7)."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import httpx
import msgspec
import pytest

from sharelite.access.auth import Identity
from sharelite.access.roles import granted_role
from sharelite.app import create_app
from sharelite.schema.contract import Contract
from sharelite.schema.roles.scope import bind_scope
from sharelite.sync.scopes.client_rights import ClientRights
from tests.support.building_site import MARKER
from tests.support.contract_files import VECTORS
from tests.support.server_thread import ServerThread

#: The client's tests use the same vectors.
KNOWN: dict[str, Any] = json.loads((VECTORS / "roles.json").read_text())
GRANTS: dict[str, Any] = KNOWN["grants"]
STATUS = {"forbidden": 403, "outside_selection": 403, "not_found": 404, "exists": 409, "unique": 409}
#: Rules for projects that were made with SQL and have no roles.
EDITS_TEXT = {"role": {"*": {"read": True}, "comment": {"write": True, "change": ["text"]}}}


async def authenticate(token: str | None, connection: object) -> Identity | None:
    """A token is a built-in role, `custom`, or the name of a grant in the vectors."""
    if token in GRANTS:
        grant = GRANTS[token]
        return Identity(grant["user"], {"default": {"role": grant["role"], **grant["parameters"]}})
    return Identity(token, {"default": EDITS_TEXT if token == "custom" else token}) if token else None


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("roles") / "data"
    with ServerThread(data, create_app(data, authenticate=authenticate), token="owner") as serving:
        yield serving


@pytest.fixture(scope="module")
def site(server: ServerThread) -> str:
    """Tests leave its rows as they found them."""
    project = server.project(contract=KNOWN["contract"])
    push(server, project, "owner", changes=KNOWN["rows"]).raise_for_status()
    return project


def push(server: ServerThread, project: str, token: str, **body: Any) -> httpx.Response:
    bearer = {"authorization": f"Bearer {token}"}
    return server.http.post(f"/v1/projects/{project}/mutations", json=body, headers=bearer)


def version(server: ServerThread, project: str) -> int:
    return int(server.http.get(f"/v1/projects/{project}").json()["version"])


@pytest.mark.parametrize("case", KNOWN["cases"], ids=lambda case: f"{case['grant']} {case['changes']}")
def test_a_grant_allows_only_its_edits(server: ServerThread, site: str, case: dict[str, Any]) -> None:  # P6, P7
    before = version(server, site)
    grant = GRANTS[case["grant"]]
    answer = push(server, site, case["grant"], changes=case["changes"], only=grant["only"])
    if answer.is_success:
        server.http.post(f"/v1/projects/{site}/rollback", json={"to": before}).raise_for_status()
        assert case["code"] is None
        assert answer.json() in ({"version": before + 1}, {"version": before, "changed": False})
        return
    error = answer.json()["error"]
    assert (answer.status_code, error["code"]) == (STATUS.get(case["code"], 422), case["code"]), error
    if "at" in case:
        assert [error["errors"][0]["table"], error["errors"][0].get("pointer")] == case["at"]
    if grant["rights"].get("hides") and MARKER not in json.dumps(case["changes"]):
        assert MARKER not in answer.text
    assert version(server, site) == before


def test_the_vectors_have_the_rights_that_the_server_sends() -> None:
    contract = Contract.parse(KNOWN["contract"])
    for grant in GRANTS.values():
        role = granted_role(grant["role"], grant["parameters"])
        scope = bind_scope(contract, role, grant["user"], grant["only"] and json.dumps(grant["only"]))
        assert json.loads(msgspec.json.encode(ClientRights.of(grant["user"], role.name, scope))) == grant["rights"]


@pytest.mark.slow
def test_changes_by_stored_triggers_are_checked_by_their_effect(server: ServerThread) -> None:  # P7
    """A trigger writes the row that is being written. SQLite reports this as a deletion and an insertion."""
    created = server.http.post("/v1/projects", json={"name": server.new_name()}).json()["id"]
    trigger = (
        "CREATE TRIGGER t BEFORE UPDATE OF text ON comment WHEN NEW.text NOT LIKE 'was%' "
        "BEGIN UPDATE comment SET text='was '||OLD.text, edited=iif(NEW.text='twice', 2, edited) WHERE id=NEW.id; END"
    )
    statements = ["CREATE TABLE comment(id TEXT PRIMARY KEY, text TEXT, edited INTEGER)", trigger]
    server.http.post(f"/v1/projects/{created}/sql", json={"statements": statements}).raise_for_status()
    push(server, created, "owner", changes=[["i", "comment", ["k"], {"text": "a"}]]).raise_for_status()
    assert push(server, created, "custom", changes=[["u", "comment", ["k"], {"text": "new"}]]).status_code == 200
    assert push(server, created, "custom", changes=[["u", "comment", ["k"], {"text": "twice"}]]).status_code == 403
    assert push(server, created, "custom", changes=[["d", "comment", ["k"]]]).status_code == 403


def test_a_selection_gives_a_reader_no_right_to_write(server: ServerThread, site: str) -> None:  # P3
    assert push(server, site, "reader", changes=[["u", "wall", ["w"], {"height": 1}]], only={}).status_code == 403


def test_other_write_requests_require_an_editor(server: ServerThread, site: str) -> None:  # P6
    bearer = {"authorization": "Bearer painter"}
    at = f"/v1/projects/{site}"
    requests = [
        ("POST", f"{at}/sql", {"statements": ["UPDATE remark SET text='x' WHERE id='e'"]}),
        ("POST", f"{at}/transactions", {"mode": "immediate"}),
        ("POST", f"{at}/rollback", {"version": 1}),
        ("PATCH", at, {"name": "plan of eva"}),
        ("POST", f"{at}/mutations", {"call": "anything", "args": {}}),
    ]
    answers = [server.http.request(method, path, json=body, headers=bearer) for method, path, body in requests]
    assert [answer.status_code for answer in answers] == [403] * len(requests)
    assert server.http.post(f"{at}/sql", json={"statements": ["SELECT id FROM wall"]}, headers=bearer).is_success


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"call": "anything", "only": {}}, "only: a selection applies to row operations"),
        ({"changes": [], "only": []}, "only: must be an object"),
        ({"changes": [], "only": {"wall": {"id": "x" * 9000}}}, "only: has more than 8,192 bytes"),
        ({"changes": [], "only": {"wal": True}}, "/only/wal: `wal` is not a table"),
    ],
)
def test_an_invalid_selection_is_rejected(server: ServerThread, site: str, body: Any, message: str) -> None:
    error = push(server, site, "editor", **body).json()["error"]
    assert (error["code"], error["message"][: len(message)]) == ("invalid", message)


def test_a_websocket_reports_and_enforces_a_role(server: ServerThread) -> None:  # P6
    project = server.project(contract=KNOWN["contract"])
    push(server, project, "owner", changes=KNOWN["rows"]).raise_for_status()
    with server.open(project, token="painter") as ws:
        assert (ws.welcome["role"], ws.welcome["rules"]) == ("painter", GRANTS["painter"]["rights"]["rules"])
        answers = []
        for counter, (key, only) in enumerate((("e", None), ("k", None), ("e", {"remark": {"text": "1"}})), 1):
            changes = [["u", "remark", [key], {"text": str(counter)}]]
            ws.send("push", id=[ws.client, counter], changes=changes, only=only)
            answers.append(ws.receive())
    assert [answer.get("code", answer["type"]) for answer in answers] == ["commits", "forbidden", "outside_selection"]


def test_a_database_download_states_the_rules(server: ServerThread, site: str) -> None:
    answer = server.http.get(f"/v1/projects/{site}/db", headers={"authorization": "Bearer painter"})
    assert json.loads(answer.headers["sharelite-rights"]) == GRANTS["painter"]["rights"]


@pytest.mark.parametrize(("who", "status"), [("owner", 200), ("editor", 403), ("custom", 403)])
def test_writing_without_stored_triggers_requires_an_owner(server: ServerThread, who: str, status: int) -> None:  # P3
    project = server.http.post("/v1/projects", json={"name": server.new_name()}).json()["id"]
    guard = "CREATE TRIGGER kept BEFORE UPDATE ON comment BEGIN SELECT RAISE(ABORT, 'comments stay'); END"
    created = ["CREATE TABLE comment(id TEXT PRIMARY KEY, text TEXT)", "INSERT INTO comment VALUES('w', 'a')", guard]
    for statement in created:
        server.http.post(f"/v1/projects/{project}/sql", json={"statements": [statement]}).raise_for_status()
    changes = [["u", "comment", ["w"], {"text": "b"}]]
    assert push(server, project, who, changes=changes, triggers=False).status_code == status
    assert "comments stay" in push(server, project, who, changes=[["u", "comment", ["w"], {"text": "c"}]]).text
