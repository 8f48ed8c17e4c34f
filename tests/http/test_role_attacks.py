"""Attempts of guests and contractors to learn or change more than their role allows."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pytest

from sharelite.access.auth import Identity
from sharelite.common.model import GrantedRole
from sharelite.project.project import Project
from sharelite.schema.contract import Contract
from sharelite.schema.roles.scope import bind_scope
from sharelite.service.permissions import WorkspaceAction, is_allowed_in
from tests.support.building_site import MARKER, OWNER, ROWS, SITE, TEXT, create_site, table
from tests.support.scoped_sockets import load_scope, open_scope
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

#: An order refers to an offer by product and supplier, and to a customer by tax number.
SHOP: dict[str, Any] = {
    "type": "object",
    "properties": {
        "customer": table({"secret_tax": TEXT | {"x-sql": {"unique": True}}}),
        "offer": table({"product": TEXT, "supplier": TEXT}, unique=[["product", "supplier"]]),
        "purchase": table(
            {"product": TEXT, "secret_supplier": TEXT, "payer": TEXT},
            references=[
                {"columns": ["product", "secret_supplier"], "table": "offer", "target": ["product", "supplier"]},
                {"columns": ["payer"], "table": "customer", "target": ["secret_tax"]},
            ],
        ),
    },
    "x-access": {
        "clerk": {
            "customer": {"read": True, "hide": ["secret_tax"]},
            "offer": {"read": True},
            "purchase": {"write": True, "hide": ["secret_supplier"]},
        }
    },
}
SHOP_ROWS: list[Any] = [
    ["i", "customer", ["kim"], {"secret_tax": "17"}],
    ["i", "offer", ["a"], {"product": "nails", "supplier": "Ace"}],
    ["i", "offer", ["b"], {"product": "screws", "supplier": "Ace"}],
    ["i", "offer", ["c"], {"product": "glue", "supplier": "Bond"}],
    ["i", "purchase", ["first"], {"product": "nails", "secret_supplier": "Ace"}],
]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("attacks") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture
def owner(server: ServerThread) -> Caller:
    return Caller(server, OWNER)


@pytest.fixture
def clerk(server: ServerThread) -> Caller:
    return Caller(server, "cleo:acme:clerk")


@pytest.fixture
def shop(owner: Caller) -> str:
    path = f"projects/{owner.create('acme', contract=SHOP)}"
    owner.do("POST", f"{path}/mutations", {"changes": SHOP_ROWS})
    return path


def test_a_role_named_admin_is_not_the_operator() -> None:  # P31
    eve = Identity("eve", {"acme": "admin"})
    assert [action for action in WorkspaceAction if is_allowed_in(eve, "acme", action)] == [WorkspaceAction.LIST]


@pytest.mark.parametrize("column", ["product", "payer"])
def test_a_selection_cannot_follow_a_partly_hidden_reference(clerk: Caller, shop: str, column: str) -> None:  # P27
    only = {"offer": {"supplier": "Ace"}, "customer": {"id": "kim"}, "purchase": {column: "$readable"}}
    response = clerk.send("GET", f"{shop}/db?only={quote(json.dumps(only))}")
    assert response.status_code == 400
    assert MARKER not in response.text


@pytest.mark.parametrize(("column", "right", "wrong"), [("product", "screws", "glue"), ("payer", "17", "18")])
def test_a_partly_hidden_reference_confirms_no_guess(
    clerk: Caller, shop: str, column: str, right: str, wrong: str
) -> None:  # P38
    pushes = [{"changes": [["u", "purchase", ["first"], {column: guess}]]} for guess in (wrong, right)]
    first, second = [clerk.send("POST", f"{shop}/mutations", push).json() for push in pushes]
    assert first == second
    assert MARKER not in json.dumps(first)


def test_the_rules_of_a_writer_cannot_name_a_hidden_target(owner: Caller, shop: str) -> None:  # P29, P32
    rules = SHOP["x-access"]["clerk"] | {"purchase": {"write": {"payer": "$readable"}}}
    response = owner.send("PUT", f"{shop}/members/max", {"role": rules})
    assert response.status_code == 400
    assert "secret_tax is hidden" in response.text


@pytest.mark.slow
def test_the_names_of_a_scope_confirm_no_guess_of_its_rules(server: ServerThread, owner: Caller) -> None:  # P32
    guessed = bind_scope(Contract.parse(SITE), GrantedRole("guest"), "gus")
    names = []
    for project in (create_site(owner), create_site(owner)):
        header = json.loads(Caller(server, "gus").send("GET", f"projects/{project}/db").headers["sharelite-rights"])
        with open_scope(server, project, "gus") as socket:
            assert (socket.welcome["scope"], socket.welcome["readable"]) == (header["scope"], header["readable"])
        names.append({header["scope"], header["readable"]})
    assert names[0].isdisjoint({guessed.digest, guessed.role_digest, *names[1]})


def test_a_member_who_returns_cannot_replay_their_absence(server: ServerThread, owner: Caller) -> None:  # P35
    project = create_site(owner)
    earlier = load_scope(server, project, "gus").hello
    owner.do("DELETE", f"projects/{project}/members/gus")
    for name in ("secret", "Walls"):
        owner.do("POST", f"projects/{project}/mutations", {"changes": [["u", "layer", ["walls"], {"name": name}]]})
    owner.do("PUT", f"projects/{project}/members/gus", {"role": "guest"})
    with server.open(project, "gus", **earlier) as socket:
        assert socket.receive()["type"] == "reset"


@pytest.mark.parametrize(
    "route", ["commits?after=2", "diff?from=2&to=4", "tables?version=4", "export?format=ndjson&version=4", "fork"]
)
def test_a_node_that_catches_up_checks_the_role_again(
    server: ServerThread, owner: Caller, monkeypatch: pytest.MonkeyPatch, route: str
) -> None:  # P31
    name = server.new_name()
    root = Caller(server, "root")
    root.do("PUT", f"contracts/{name}", SITE)
    project = owner.create("acme", contract=name)
    path = f"projects/{project}"
    owner.do("POST", f"{path}/mutations", {"changes": ROWS})
    owner.do("PUT", f"{path}/members/ida", {"role": "inspector"})

    async def receive_later_commits(*_: object) -> None:
        monkeypatch.undo()
        hiding = SITE | {"x-access": {"inspector": {"layer": {"read": True}}}}
        await asyncio.to_thread(root.do, "PUT", f"contracts/{name}", hiding)
        await asyncio.to_thread(owner.do, "POST", f"{path}/mutations", {"changes": [["i", "folder", ["secret"], {}]]})

    monkeypatch.setattr(Project, "catch_up_to", receive_later_commits)
    inspector = Caller(server, "ida:other:member")
    if route == "fork":
        assert (
            inspector.status("POST", "workspaces/other/projects", {"from": {"project": project, "version": 4}}) == 403
        )
    else:
        assert inspector.status("GET", f"{path}/{route}") == 403


@pytest.mark.slow
def test_a_deeply_nested_selection_does_not_stop_the_project(server: ServerThread, owner: Caller) -> None:  # P27
    """How deep JSON can be depends on the stack of the thread that reads it."""
    name = server.new_name()
    root = Caller(server, "root")
    root.do("PUT", f"contracts/{name}", SITE)
    path = f"projects/{owner.create('acme', contract=name)}"
    earlier = owner.do("GET", f"{path}/contract")["hash"]
    root.do("PUT", f"contracts/{name}", SITE | {"title": "Site"})
    headers = {"authorization": "Bearer con:acme:contractor", "content-type": "application/json"}
    statuses = set()
    for depth in range(sys.getrecursionlimit() - 30, sys.getrecursionlimit()):
        only = f'{{"element":{{"storey":{"[" * depth}{"]" * depth}}}}}'
        push = f'{{"contract":"{earlier}","changes":[],"only":{only}{" " * 300_000}}}'  # is decoded in a thread
        statuses.add(server.http.post(f"/v1/{path}/mutations", content=push, headers=headers).status_code)
    assert max(statuses) < 500
