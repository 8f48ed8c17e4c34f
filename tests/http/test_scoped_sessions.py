"""The websocket of a client that holds a part of a project (SPEC P32 to P36)."""

from __future__ import annotations

import copy
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.api.websocket import project_room
from sharelite.config import MIB, Limits
from sharelite.project import scope_passes
from tests.support.building_site import MARKER, MEMBERS, OWNER, ROWS, SITE, create_site
from tests.support.lanes import seeds
from tests.support.scoped_sockets import check_convergence, load_scope, open_scope
from tests.support.server_thread import LiveSocket, ServerThread
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

SECOND_STOREY = {"element": {"storey": "S2"}}
RENAME_WALLS = ["u", "layer", ["walls"], {"name": "Outer walls"}]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("scoped") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture
def owner(server: ServerThread) -> Caller:
    return Caller(server, OWNER)


@pytest.fixture
def site(owner: Caller) -> str:
    return create_site(owner)


def write(owner: Caller, project: str, *changes: Any, **members: Any) -> int:
    return int(owner.do("POST", f"projects/{project}/mutations", {"changes": changes, **members})["version"])


def until(socket: LiveSocket, kind: str) -> list[dict[str, Any]]:
    """The messages up to the next one of this type."""
    messages = [socket.receive()]
    while messages[-1]["type"] != kind:
        messages.append(socket.receive())
    return messages


def greet_again(socket: LiveSocket, token: str, hello: dict[str, Any]) -> None:
    socket.send("hello", protocol=1, client=socket.client, token=token, **hello)


def next_commit(socket: LiveSocket) -> dict[str, Any]:
    while not (commits := socket.receive()["commits"]):
        pass
    return dict(commits[0])


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(1, 30))
def test_file_and_feed_give_the_rows_of_the_scope(server: ServerThread, seed: int) -> None:  # P34
    check_convergence([server], seed, steps=60)


def test_a_hidden_layer_leaves_with_all_that_depends_on_it(
    server: ServerThread, owner: Caller, site: str
) -> None:  # P34
    with open_scope(server, site, "gus") as guest:
        write(owner, site, ["u", "layer", ["walls"], {"shown": False}])
        changes = next_commit(guest)["changes"]
    assert {(op, *key) for op, _, key, *_ in changes} == {
        ("d", "walls"), ("d", "wall"), ("d", "roof"), ("d", "wall", "level"), ("d", "open")
    }  # fmt: skip


@pytest.mark.parametrize("user", ["gus", "con"])
def test_no_message_has_anything_hidden(server: ServerThread, owner: Caller, site: str, user: str) -> None:  # P32, P36
    load_scope(server, site, OWNER)  # now there is a snapshot
    with open_scope(server, site, user) as socket, server.open(site, OWNER) as ada:
        ada.send("signal", topic="secret", data="secret")
        ada.send("presence", state={"draft": "secret"})
        messages = [socket.welcome, *until(socket, "presence")]
        hidden = [["u", "element", ["wall"], {"secret_cost": "secret"}], ["u", "layer", ["secret-gone"], {"name": ""}]]
        write(owner, site, RENAME_WALLS, *hidden, tag="secret", missing="skip")
        write(owner, site, ["u", "element", ["wall"], {"layer": "secret-vault", "code": "secret too"}])
        last = owner.do("POST", f"projects/{site}/rollback", {"to": 2, "tag": "secret"})["version"]
        while messages[-1].get("to") != last:
            messages.append(socket.receive())
        greet_again(socket, user, {"cursor": 0, "only": {}})
        messages += until(socket, "reset")
    assert MARKER not in json.dumps(messages)
    assert (messages[0]["snapshot"], messages[-1]["snapshot"], messages[0]["hides"]) == (None, None, True)


def test_a_feed_needs_the_signature_of_its_own_file(server: ServerThread, owner: Caller, site: str) -> None:  # P35
    write(owner, site, RENAME_WALLS)
    own = load_scope(server, site, "gus").hello
    wrong = [
        ("gus", own | {"loaded": None}),
        ("gus", own | {"cursor": own["cursor"] - 1}),
        ("gus", own | {"loaded": "1." + own["loaded"].partition(".")[2]}),
        ("gus", own | {"only": SECOND_STOREY}),
        ("gus", own | {"only": {"unknown": True}}),
        ("con", own),
        ("ed", own),
    ]
    for user, hello in wrong:
        with server.open(site, user, **hello) as socket:
            assert socket.receive()["type"] == "reset"


@pytest.mark.parametrize(("user", "role"), [("con", "guest"), ("ed", "guest"), ("gus", "editor")])
def test_another_scope_resets_the_feed(
    server: ServerThread, owner: Caller, site: str, user: str, role: str
) -> None:  # P35
    with open_scope(server, site, user) as socket:
        owner.do("PUT", f"projects/{site}/members/{user}", {"role": role})
        write(owner, site, RENAME_WALLS)
        socket.send("ping")
        rights, reset, _ = until(socket, "pong")
        assert (rights["role"], reset["type"], reset["snapshot"]) == (role, "reset", None)
        greet_again(socket, user, load_scope(server, site, user).hello)
        assert socket.receive()["role"] == role
        version = write(owner, site, ["u", "layer", ["pipes"], {"name": "Ducts"}])
        assert next_commit(socket)["v"] == version


def test_a_push_keeps_its_outcome_after_its_user_has_become_a_reader(
    server: ServerThread, owner: Caller, site: str
) -> None:  # M3, P3
    changes = [["i", "element", ["door"], {"layer": "walls"}]]
    with open_scope(server, site, "con") as first:
        first.send("push", id=[first.client, 1], changes=changes)
        version = next_commit(first)["v"]
    for user in ("con", "gus"):
        owner.do("PUT", f"projects/{site}/members/{user}", {"role": "reader"})
    with server.open(site, "con") as again, server.open(site, "gus") as other:
        for socket, counter in ((again, 1), (again, 2), (other, 1)):
            socket.send("push", id=[first.client, counter], changes=changes)
        assert until(again, "committed")[-1]["version"] == version
        assert [until(socket, "rejected")[-1]["code"] for socket in (again, other)] == ["forbidden"] * 2


def test_another_role_with_the_same_rows_keeps_the_feed(server: ServerThread, owner: Caller, site: str) -> None:  # P35
    with open_scope(server, site, "ed", SECOND_STOREY) as socket:
        owner.do("PUT", f"projects/{site}/members/ed", {"role": "reader"})
        assert socket.receive()["role"] == "reader"
        assert write(owner, site, RENAME_WALLS) == next_commit(socket)["v"]


def test_a_new_contract_resets_scopes_and_roles_that_begin_to_hide(server: ServerThread, owner: Caller) -> None:  # P35
    root = Caller(server, "root")
    name = server.new_name()
    root.do("PUT", f"contracts/{name}", SITE)
    project = owner.create("acme", contract=name)
    write(owner, project, *ROWS)
    for user in ("gus", "ida"):
        owner.do("PUT", f"projects/{project}/members/{user}", MEMBERS[user])
    offline = load_scope(server, project, "gus").hello
    changed = copy.deepcopy(SITE)
    changed["x-access"]["inspector"]["secret_invoice"] = {"read": False}
    with open_scope(server, project, "gus") as guest, open_scope(server, project, "ida") as inspector:
        root.do("PUT", f"contracts/{name}", changed)
        assert [message["type"] for message in until(guest, "reset")] == ["reset"]
        assert [message["type"] for message in until(inspector, "reset")] == ["rights", "reset"]
    with server.open(project, "gus", **offline) as guest:
        assert guest.receive() == {"type": "reset", "reason": "the contract has changed", "snapshot": None}


def test_dropped_history_resets_an_older_cursor(server: ServerThread, owner: Caller, site: str) -> None:  # F1
    offline = load_scope(server, site, "gus").hello
    owner.do("DELETE", f"projects/{site}/history?before={write(owner, site, RENAME_WALLS)}")
    with server.open(site, "gus", **offline) as guest:
        assert guest.receive()["type"] == "reset"


def test_a_live_session_can_select_another_part(server: ServerThread, owner: Caller, site: str) -> None:  # P27
    with server.open(site, "ed") as socket:
        greet_again(socket, "ed", load_scope(server, site, "ed", SECOND_STOREY).hello)
        assert "scope" in socket.receive()
        write(owner, site, *[["u", "element", [id], {"status": "built"}] for id in ("wall", "roof")])
        assert [key for _, _, key, *_ in next_commit(socket)["changes"]] == [["roof"]]


def test_an_answer_follows_the_cursor_past_hidden_commits(server: ServerThread, owner: Caller, site: str) -> None:  # W2
    with open_scope(server, site, "con") as socket:
        hidden = write(owner, site, ["d", "secret_invoice", ["secret-1"]])
        socket.send("push", id=[socket.client, 1], changes=[["u", "element", ["wall"], {"status": "unknown"}]])
        moved, rejected = until(socket, "rejected")
        assert (moved["to"], moved["commits"], rejected["version"]) == (hidden, [], hidden)


def test_a_long_catch_up_continues_with_new_commits(
    server: ServerThread, owner: Caller, site: str, monkeypatch: pytest.MonkeyPatch
) -> None:  # P34
    monkeypatch.setattr(scope_passes, "CATCH_UP_SECONDS", 0)
    hello = load_scope(server, site, "gus").hello
    missed = write(owner, site, RENAME_WALLS)
    with server.open(site, "gus", **hello) as socket:
        assert next_commit(socket)["v"] == missed
        later = write(owner, site, ["u", "layer", ["pipes"], {"name": "Drains"}])
        assert next_commit(socket)["v"] == later


def test_scoped_clients_reconnect_if_new_rights_take_too_long(
    server: ServerThread, owner: Caller, site: str, monkeypatch: pytest.MonkeyPatch
) -> None:  # W25
    monkeypatch.setattr(project_room, "RIGHTS_SECONDS", 0)
    with open_scope(server, site, "gus") as scoped, open_scope(server, site, "ed") as whole:
        owner.do("PUT", f"projects/{site}/members/ida", {"role": "guest"})
        assert until(scoped, "goodbye")[-1]["code"] == "unavailable"
        version = write(owner, site, RENAME_WALLS)
        assert until(whole, "commits")[-1]["commits"][0]["v"] == version


@pytest.mark.slow
def test_large_scopes_of_sessions_count_as_memory(tmp_path: Path) -> None:  # W11
    large = {"role": {"layer": {"read": [{"id": "$ids"}] * 16}}, "parameters": {"ids": ["x"] * 1000}}
    with ServerThread(tmp_path, authenticate=login, limits=Limits(transit_memory=20 * MIB)) as server:
        owner = Caller(server, OWNER)
        site = create_site(owner)
        owner.do("PUT", f"projects/{site}/members/max", large)

        def greeting() -> str:
            with server.open(site, "max") as socket:
                return str(socket.welcome.get("code", socket.welcome["type"]))

        with server.open(site, "max") as first:
            assert first.welcome["type"] == "welcome"
            assert greeting() == "unavailable"
        wait_for(lambda: greeting() == "welcome")
