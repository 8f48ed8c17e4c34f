"""The display name of a user is kept with their commits, and sent with their presence and signals."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from sharelite.access.auth import Identity
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("names") / "data", authenticate=login) as serving:
        yield serving


def assert_every_write_has_the_name(server: ServerThread) -> None:
    ada = Caller(server, "ada:acme:owner")
    bob = Caller(server, "bob")
    project = ada.create("acme")
    path = f"projects/{project}"
    fork = ada.create("acme", **{"from": {"project": project}})
    for each in (project, fork):
        ada.do("PUT", f"projects/{each}/members/bob", {"role": "owner", "name": "Not from the token"})
    ada.write(fork, "forked")

    bob.do("POST", f"{path}/merge", {"from": fork})
    with server.open(project, "bob") as socket:
        socket.push("pushed", text="x")
        while '"pushed"' not in json.dumps(socket.receive()):
            pass
    bob.write(project, "posted")
    bob.do("POST", f"{path}/sql", {"statements": ["UPDATE note SET text = 'atomic'"]})
    bob.do("POST", f"{path}/sql", {"statements": ["UPDATE note SET text = 'separate'"], "transaction": False})
    transaction = f"{path}/transactions/{bob.do('POST', f'{path}/transactions', {})['transaction']}"
    bob.do("POST", f"{transaction}/sql", {"statements": ["UPDATE note SET text = 'interactive'"]})
    bob.do("POST", f"{transaction}/commit", {})
    bob.do("POST", f"{path}/rollback", {"to": 2})
    ada.do("DELETE", f"{path}/members/bob")

    commits = ada.do("GET", f"{path}/history")["commits"][-2::-1]
    assert [each["kind"] for each in commits] == ["merge", "edit", "edit", "sql", "sql", "sql", "rollback"]
    assert {(each["by"], each["by_name"]) for each in commits} == {("bob", "Bob")}


@pytest.mark.slow
def test_the_history_has_the_name_of_a_user_who_has_left(server: ServerThread) -> None:  # H18
    assert_every_write_has_the_name(server)


@pytest.mark.slow
def test_changes_of_tables_and_csv_imports_have_the_name(server: ServerThread) -> None:  # H18
    ada = Caller(server, "ada:acme:owner")
    path = f"projects/{ada.do('POST', 'workspaces/acme/projects', {})['id']}"
    ada.do("POST", f"{path}/sql", {"statements": ["CREATE TABLE note(id TEXT PRIMARY KEY)"]})
    headers = {"authorization": f"Bearer {ada.token}", "content-type": "application/octet-stream"}
    server.http.post(f"/v1/{path}/csv?table=note", content=b"id\na\n", headers=headers).raise_for_status()
    assert [each["by_name"] for each in ada.do("GET", f"{path}/commits?after=1")["commits"]] == ["Ada", "Ada"]


def test_the_first_commit_of_a_project_or_a_copy_has_the_name(server: ServerThread) -> None:  # H18
    ada = Caller(server, "ada:acme:owner")
    project = ada.create("acme")
    for each in (project, ada.create("acme", **{"from": {"project": project}})):
        assert [commit["by_name"] for commit in ada.do("GET", f"projects/{each}/history")["commits"]] == ["Ada"]


def test_a_client_cannot_choose_its_name(server: ServerThread) -> None:  # H18
    ada = Caller(server, "ada:acme:owner")
    project = ada.create("acme")
    link = ada.do("POST", f"projects/{project}/links", {"role": "editor"})["token"]
    forged = {"name": "Ada", "by_name": "Ada", "user_name": "Ada"}
    Caller(server, link).do("POST", f"projects/{project}/mutations", {"changes": [["i", "note", ["n"], {}]], **forged})
    assert "by_name" not in ada.do("GET", f"projects/{project}/history")["commits"][0]


def assert_presence_and_signals_have_the_name(one: ServerThread, other: ServerThread) -> None:
    project = Caller(one, "ada:acme:owner").create("acme")
    with one.open(project, "ada:acme:owner") as ada, other.open(project, "bob:acme:reader") as bob:
        assert bob.welcome["name"] == "Bob"
        bob.send("presence", state={}, name="Forged")
        assert ada.receive()["users"] == {
            bob.client: {"user": "bob", "role": "reader", "can_edit": False, "name": "Bob"}
        }
        bob.send("signal", topic="wave", data=1, by={"name": "Forged"})
        assert ada.receive()["by"] == {"user": "bob", "role": "reader", "can_edit": False, "name": "Bob"}


def test_presence_and_signals_have_the_name(server: ServerThread) -> None:  # H18
    assert_presence_and_signals_have_the_name(server, server)


def test_a_project_has_the_names_of_its_creator_and_of_who_is_online(server: ServerThread) -> None:  # H18
    project = Caller(server, "ada:acme:owner").create("acme")
    with server.open(project, "bob:acme:reader"):
        seen = Caller(server, "eve:acme:reader").do("GET", f"projects/{project}")
    assert (seen["by"], seen["users"], seen["names"]) == ("ada", ["bob"], {"ada": "Ada", "bob": "Bob"})


def test_the_name_from_any_login_is_short_and_printable() -> None:
    assert Identity("ada", name="A\nda\x00\ud800" + "!" * 500).name == "A da" + "!" * 96
