"""Members and links: what they open, and how they end."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from sharelite.config import Limits
from tests.support.http_project import error
from tests.support.server_thread import ServerThread
from tests.support.sql_websocket import sql_socket
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(
        tmp_path_factory.mktemp("sharing") / "data", authenticate=login, limits=Limits(members=3, links=3)
    ) as serving:
        yield serving


@pytest.fixture
def acme(server: ServerThread) -> str:
    """The name of a new workspace."""
    return f"acme-{server.new_name()}"


@pytest.fixture
def ada(server: ServerThread, acme: str) -> Caller:
    """A user who can create projects there."""
    return Caller(server, f"ada:{acme}:member")


@pytest.fixture
def project(ada: Caller, acme: str) -> str:
    return ada.create(acme)


def share(ada: Caller, project: str, kind: str, role: str = "editor") -> tuple[str, str]:
    """Add a member or a link. Returns its token, and the path that removes it."""
    if kind == "member":
        ada.do("PUT", f"projects/{project}/members/bob", {"role": role})
        return "bob", f"projects/{project}/members/bob"
    link = ada.do("POST", f"projects/{project}/links", {"role": role})
    return link["token"], f"projects/{project}/links/{link['id']}"


@pytest.mark.parametrize("kind", ["member", "link"])
def test_revoking_ends_sockets_streams_and_transactions(
    server: ServerThread, ada: Caller, project: str, kind: str
) -> None:  # P20
    token, path = share(ada, project, kind)
    headers = {"accept": "text/event-stream", "authorization": f"Bearer {token}"}
    Caller(server, token).do("POST", f"projects/{project}/transactions", {"mode": "immediate"})
    events = server.http.stream("GET", f"/v1/projects/{project}/commits", headers=headers)
    with server.open(project, token) as live, sql_socket(server, project, token=token) as driver, events as stream:
        lines = stream.iter_lines()
        next(lines)
        ada.do("DELETE", path)
        assert (live.receive()["code"], driver.receive()["code"]) == ("not_found", "not_found")
        assert "event: goodbye" in list(lines)
    ada.do("POST", f"projects/{project}/transactions", {"mode": "immediate"})
    assert Caller(server, token).status("GET", f"projects/{project}") == (404 if kind == "member" else 401)


def test_a_new_role_reaches_an_open_socket_and_ends_a_write(
    server: ServerThread, ada: Caller, project: str
) -> None:  # P20
    share(ada, project, "member")
    bob = Caller(server, "bob")
    transaction = bob.do("POST", f"projects/{project}/transactions", {"mode": "immediate"})["transaction"]
    with server.open(project, "bob") as live:
        share(ada, project, "member", "reader")
        assert live.receive() == {"type": "rights", "user": "bob", "role": "reader"}
        read = bob.send("POST", f"projects/{project}/transactions/{transaction}/sql", {"statements": ["SELECT 1"]})
        assert "your access to the project has changed" in read.text


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["member", "link"])
def test_a_signed_url_ends_with_its_grant(server: ServerThread, ada: Caller, project: str, kind: str) -> None:  # P21
    token, path = share(ada, project, kind)
    url = server.url + Caller(server, token).do("GET", f"projects/{project}/snapshot")["url"]
    assert httpx.get(url).status_code == 200
    ada.do("DELETE", path)
    share(ada, project, kind)
    assert [httpx.get(each).status_code for each in (url, url.rpartition(".")[0])] == [403, 403]


def test_each_visitor_of_a_link_is_a_user_of_their_own(server: ServerThread, ada: Caller, project: str) -> None:  # P22
    token, _ = share(ada, project, "link")
    users = [Caller(server, token + suffix).do("GET", "me")["user"] for suffix in (".a", ".b", "", ".a")]
    assert len(set(users)) == 3 and users[0] == users[3] and users[0].startswith("visitor:")
    assert ada.status("PUT", f"projects/{project}/members/{users[0]}", {"role": "owner"}) == 400


def test_a_link_opens_only_its_project(server: ServerThread, ada: Caller, acme: str, project: str) -> None:  # P22
    token, _ = share(ada, project, "link")
    other = ada.create(acme)
    assert Caller(server, token).status("GET", f"projects/{other}") == 404
    assert Caller(server, token.replace(project, other)).status("GET", f"projects/{other}") == 401
    assert ada.status("POST", f"projects/{project}/links", {"role": "owner"}) == 400


def test_the_secret_of_a_link_is_shown_once_and_never_stored(tmp_path: Path) -> None:  # P22
    with ServerThread(tmp_path, authenticate=login) as server:
        ada = Caller(server, "ada:acme:member")
        project = ada.create("acme")
        token, path = share(ada, project, "link")
        secret = token.rpartition(".")[2]
        assert secret not in json.dumps(ada.do("GET", f"projects/{project}/links"))
    stored = b"".join(file.read_bytes() for file in tmp_path.rglob("*") if file.is_file())
    assert path.rpartition("/")[2].encode() in stored and secret.encode() not in stored


@pytest.mark.slow
def test_a_link_expires(server: ServerThread, ada: Caller, project: str) -> None:  # P22
    assert ada.status("POST", f"projects/{project}/links", {"role": "reader", "expires": int(time.time())}) == 400
    link = ada.do("POST", f"projects/{project}/links", {"role": "reader", "expires": int(time.time() * 1000) + 3000})
    with server.open(project, link["token"]) as live:
        assert live.closed() == 1008
    wait_for(lambda: Caller(server, link["token"]).status("GET", f"projects/{project}") == 401)


def test_a_member_can_leave_and_loses_their_links(server: ServerThread, ada: Caller, project: str) -> None:  # P23
    share(ada, project, "member", "owner")
    bob = Caller(server, "bob")
    his, _ = share(bob, project, "link")
    hers, _ = share(ada, project, "link")
    bob.do("DELETE", f"projects/{project}/members/bob")
    assert [Caller(server, token).status("GET", f"projects/{project}") for token in ("bob", his, hers)] == [
        404,
        401,
        200,
    ]


def test_an_owner_who_becomes_a_reader_cannot_edit_through_their_link(
    server: ServerThread, ada: Caller, project: str
) -> None:  # P23
    share(ada, project, "member", "owner")
    links = [share(Caller(server, "bob"), project, "link", role)[0] for role in ("editor", "reader")]
    share(ada, project, "member", "editor")
    assert Caller(server, links[0]).write(project, "a") == 200
    share(ada, project, "member", "reader")
    assert [Caller(server, link).status("GET", f"projects/{project}") for link in links] == [401, 200]


def test_a_user_who_is_removed_from_a_workspace_loses_their_webhooks(server: ServerThread, acme: str) -> None:  # P23
    boss, eve = [Caller(server, f"{user}:{acme}:owner") for user in ("boss", "eve")]
    for owner in (boss, eve):
        owner.do("POST", f"workspaces/{acme}/webhooks", {"url": "https://hooks.invalid/"})
    boss.do("DELETE", f"workspaces/{acme}/members/eve")
    assert [each["by"] for each in boss.do("GET", f"workspaces/{acme}/webhooks")["webhooks"]] == ["boss"]


def test_a_user_is_removed_from_all_projects_of_one_workspace(
    server: ServerThread, ada: Caller, acme: str
) -> None:  # P23
    projects = [ada.create(acme), ada.create(acme)]
    elsewhere = Caller(server, "ada:home:member").create("home")
    link, _ = share(ada, projects[0], "link")
    boss = Caller(server, f"boss:{acme}:owner")
    boss.do("DELETE", f"workspaces/{acme}/members/ada")
    assert [ada.status("GET", f"projects/{each}") for each in (*projects, elsewhere)] == [404, 404, 200]
    assert (Caller(server, link).status("GET", "me"), boss.do("GET", f"projects/{projects[0]}")["role"]) == (
        401,
        "owner",
    )


def test_the_strongest_grant_applies(server: ServerThread, ada: Caller, acme: str, project: str) -> None:  # P2
    for member, workspace in (("reader", "editor"), ("editor", "reader")):
        share(ada, project, "member", member)
        assert Caller(server, f"bob:{acme}:{workspace}").do("GET", f"projects/{project}")["role"] == "editor"


def test_a_fork_inherits_no_access(server: ServerThread, ada: Caller, acme: str, project: str) -> None:  # P19
    tokens = [share(ada, project, kind)[0] for kind in ("member", "link")]
    ada.do("PATCH", f"projects/{project}", {"public": True})
    fork = ada.create(acme, **{"from": {"project": project}})
    assert [Caller(server, token).status("GET", f"projects/{fork}") for token in (*tokens, None)] == [404, 404, 401]


def test_members_and_links_are_limited(ada: Caller, project: str) -> None:
    members = [ada.send("PUT", f"projects/{project}/members/https://a.example/{n}", {"role": "reader"}) for n in "1213"]
    links = [ada.send("POST", f"projects/{project}/links", {"role": "reader"}) for _ in range(4)]
    assert [each.is_success for each in members + links] == [True, True, True, False] * 2
    assert error(members[-1]) == error(links[-1]) == (409, "conflict")


@pytest.mark.slow
def test_members_and_links_survive_a_restart(tmp_path: Path) -> None:  # L1
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        ada = Caller(server, "ada:acme:member")
        project = ada.create("acme")
        tokens = [share(ada, project, kind)[0] for kind in ("member", "link")]
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        assert [Caller(server, token).write(project, "x") for token in tokens] == [200, 200]
