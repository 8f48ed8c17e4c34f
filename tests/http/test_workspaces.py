"""Workspaces: creating and listing their projects, and what separates them."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import pytest

from bench.catalog import filled
from tests.support.http_project import error
from tests.support.project_assets import ProjectAssets
from tests.support.server_thread import NOTES, ServerThread
from tests.support.tenants import Caller, login


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("workspaces") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture
def acme(server: ServerThread) -> str:
    """The name of a new workspace."""
    return f"acme-{server.new_name()}"


@pytest.fixture
def ada(server: ServerThread, acme: str) -> Caller:
    """The owner of that workspace."""
    return Caller(server, f"ada:{acme}:owner")


def test_a_new_tenant_creates_a_first_project_with_a_named_contract(server: ServerThread, acme: str) -> None:  # P17
    Caller(server, "root").do("PUT", "contracts/notes", NOTES)
    li = Caller(server, f"li:{acme}:member")
    project = li.do(
        "POST", f"workspaces/{acme}/projects", {"title": "工厂 1/2", "meta": {"a": [1]}, "contract": "notes"}
    )
    assert [project[member] for member in ("title", "name", "meta", "role")] == ["工厂 1/2", None, {"a": [1]}, "owner"]
    assert project["id"][:2] == hashlib.sha256(acme.encode()).hexdigest()[:2]
    assert Caller(server, "li").do("GET", f"projects/{project['id']}/members")["members"][0]["name"] == "Li"


def test_the_operator_does_not_become_a_member(server: ServerThread, acme: str) -> None:  # P17
    root = Caller(server, "root")
    assert root.do("GET", f"projects/{root.create(acme)}/members") == {"members": []}


def test_a_name_is_unique_in_its_workspace_only(server: ServerThread, ada: Caller, acme: str) -> None:  # P17
    eve = Caller(server, "eve:evil:owner")
    hers = eve.create("evil", name="Budget")
    assert ada.titles(f"workspaces/{acme}/projects?name=Budget") == []
    assert ada.create(acme, name="Budget") != hers
    assert ada.status("POST", f"workspaces/{acme}/projects", {"name": "BUDGET"}) == 409
    assert eve.titles(f"workspaces/{acme}/projects?name=Budget") == []


def test_an_invited_owner_cannot_take_a_name(server: ServerThread, ada: Caller, acme: str) -> None:  # P17
    project = ada.create(acme, name="Notes")
    ada.do("PUT", f"projects/{project}/members/mallory", {"role": "owner"})
    mallory = Caller(server, "mallory:evil:owner")
    assert mallory.status("PATCH", f"projects/{project}", {"name": "Budget"}) == 403
    assert mallory.do("PATCH", f"projects/{project}", {"name": "Notes", "title": "Budget"})["title"] == "Budget"


def test_a_project_without_a_title_is_listed_under_its_name(ada: Caller, acme: str) -> None:  # P18
    project = ada.create(acme, name="Plan")
    ada.do("PATCH", f"projects/{project}", {"name": "Budget"})
    assert ada.titles(f"workspaces/{acme}/projects?q=BUD") == ["Budget"]
    assert ada.do("PATCH", f"projects/{project}", {"name": None})["title"] == ""


@pytest.mark.parametrize("sort", ["created", "-created", "title", "-title"])
def test_pages_have_every_project_once_and_in_order(
    server: ServerThread, ada: Caller, acme: str, sort: str
) -> None:  # P18
    titles = ["b", "Z", "a", "北京", "a"]
    for title in titles:
        ada.create(acme, title=title)
    expected = sorted(titles, key=str.casefold) if "title" in sort else titles
    found = []
    after = ""
    for _ in range(3):
        page = ada.do("GET", f"workspaces/{acme}/projects?limit=2&sort={sort}{after}")
        found += [project["title"] for project in page["projects"]]
        after = f"&after={page['next']}"
    assert (found, page["next"]) == (expected[::-1] if sort[0] == "-" else expected, None)


@pytest.mark.slow
def test_the_cost_of_lists_does_not_grow_with_the_projects_of_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # P18
    steps: list[int] = []

    def count_steps(event: dict[str, Any]) -> None:
        steps.append(event["stmt_status"]["SQLITE_STMTSTATUS_VM_STEP"])

    def trace(connection: apsw.Connection) -> None:
        if connection.readonly("main") and Path(connection.filename).parent.name == "catalog":
            connection.trace_v2(apsw.SQLITE_TRACE_PROFILE, count_steps)

    others = 10_000
    data = filled(tmp_path / "data", others)
    monkeypatch.setattr(apsw, "connection_hooks", [*apsw.connection_hooks, trace])
    with ServerThread(data, authenticate=login) as server:
        project = Caller(server, "ada:acme:member").create("acme")
        steps.clear()
        for token in ("ada", "ada:acme:member", "ada:acme:owner"):
            for path in ("projects", "projects?sort=title&q=user", "workspaces/acme/projects"):
                Caller(server, token).do("GET", path)
        Caller(server, "ada:acme:member").do("GET", "contracts")
        assert Caller(server, None).status("GET", "projects") == 401
        assert [each["id"] for each in Caller(server, "ada").do("GET", "projects")["projects"]] == [project]
        assert 0 < sum(steps) < others, "SQLite needs several steps for each row that it reads"


def test_a_list_unites_workspaces_and_shared_projects(server: ServerThread, ada: Caller, acme: str) -> None:  # P18
    bob = Caller(server, f"bob{acme}:bobs-{acme}:editor")
    bob.create(f"bobs-{acme}", title="Private")
    shared = ada.create(acme, title="Shared")
    ada.create(acme, title="Hidden")
    ada.create(acme, public=True)
    ada.do("PUT", f"projects/{shared}/members/bob{acme}", {"role": "reader"})
    assert bob.titles("projects") == ["Private", "Shared"]
    assert bob.titles("projects?q=ARE") == bob.titles(f"workspaces/{acme}/projects") == ["Shared"]


@pytest.mark.parametrize(
    "query", ["limit=0", "limit=201", "after=x", "after=WzFd", "sort=size", "sort=title&after=WzEsIiJd"]
)
def test_an_invalid_page_is_a_bad_request(ada: Caller, query: str) -> None:
    assert error(ada.send("GET", f"projects?{query}")) == (400, "bad_request")


@pytest.mark.parametrize(
    "body", [{"title": "x" * 301}, {"title": "a\0"}, {"meta": {"a": "x" * 16_384}}, {"name": "a/b"}]
)
def test_an_invalid_description_is_rejected_with_its_place(ada: Caller, acme: str, body: dict[str, Any]) -> None:
    project = ada.create(acme)
    for method, path in (("POST", f"workspaces/{acme}/projects"), ("PATCH", f"projects/{project}")):
        response = ada.send(method, path, body)
        assert (response.status_code, response.json()["error"]["errors"][0]["pointer"]) == (422, f"/{next(iter(body))}")


def test_metadata_is_not_nested_so_deeply_that_lists_cannot_be_decoded(ada: Caller, acme: str) -> None:
    path = f"projects/{ada.create(acme)}"
    assert [ada.status("PATCH", path, {"meta": {"a": json.loads("[" * n + "]" * n)}}) for n in (31, 32)] == [200, 422]


def test_many_combining_marks_do_not_block_the_server(ada: Caller, acme: str) -> None:  # W11
    text = "a" + "\u0301" * 30_000 + "\u0316" * 30_000  # sorting them takes quadratic time
    path = f"projects/{ada.create(acme)}"
    ada.do("POST", f"{path}/versions", {"name": "first"})
    start = time.process_time()
    assert [ada.status("PATCH", path, {member: text}) for member in ("title", "name")] == [422, 422]
    assert ada.status("POST", f"workspaces/{acme}/projects", {"from": {"project": path[9:], "version": text}}) == 404
    assert time.process_time() - start < 3


def test_an_invalid_workspace_name_is_explained(server: ServerThread) -> None:
    assert "lowercase" in Caller(server, "root").send("POST", "workspaces/Acme/projects", {}).text


def test_a_public_project_shows_neither_its_name_nor_its_users(
    server: ServerThread, ada: Caller, acme: str
) -> None:  # P5
    project = ada.create(acme, name="Show", public=True)
    eve = Caller(server, "eve")
    with server.open(project, "ada"):
        seen = eve.do("GET", f"projects/{project}")
    assert (seen["by"], seen["users"], eve.titles(f"workspaces/{acme}/projects?name=Show")) == (None, [], [])
    assert (seen["names"], seen["member"]) == ({}, False)


def test_a_denial_says_which_token_is_needed(server: ServerThread, ada: Caller, acme: str) -> None:
    link = ada.do("POST", f"projects/{ada.create(acme)}/links", {"role": "reader"})["token"]
    assert "requires a login" in Caller(server, link).send("GET", f"workspaces/{acme}/projects").text
    assert "only the operator" in ada.send("PATCH", f"workspaces/{acme}", {"quotas": {"projects": 9}}).text


@pytest.mark.slow
def test_a_copy_of_a_template_is_private_and_cannot_be_merged(
    server: ServerThread, ada: Caller, acme: str
) -> None:  # P19
    root = Caller(server, "root")
    template = root.create("gallery", public=True)
    root.write(template, "from the template")
    root.do("PUT", f"projects/{template}/members/eve", {"role": "owner"})
    copy = ada.create(acme, **{"from": {"project": template}})
    rows = ada.do("POST", f"projects/{copy}/sql", {"statements": ["SELECT text FROM note"]})["results"][0]["rows"]
    assert (rows, Caller(server, "eve").status("GET", f"projects/{copy}")) == ([["from the template"]], 404)
    assert error(ada.send("POST", f"projects/{copy}/merge", {"from": template})) == (409, "unrelated")


def test_every_user_can_get_a_personal_workspace(tmp_path: Path) -> None:  # P16
    with ServerThread(tmp_path / "data", authenticate=login, personal_workspaces=True) as server:
        ada = Caller(server, "ada")
        own = ada.do("GET", "me")["personal_workspace"]
        project = ada.create(own)
        impostor = Caller(server, f"eve:{own}:owner")
        assert impostor.status("GET", f"projects/{project}") == 404
        assert Caller(server, None).do("GET", "me")["personal_workspace"] is None


@pytest.mark.slow
def test_a_tenant_receives_no_byte_of_another_workspace(server: ServerThread, ada: Caller, acme: str) -> None:  # P4
    marker = f"marker{server.new_name()}"
    owner = Caller(server, f"{marker}:{acme}:owner")
    contract = {**NOTES, "title": marker}
    project = owner.create(acme, name=marker, title=marker, meta={marker: 1}, contract=contract)
    owner.write(project, marker)
    owner.do("POST", f"projects/{project}/versions", {"name": marker})
    owner.do("POST", f"workspaces/{acme}/imports", {"title": marker, "size": 512})
    link = owner.do("POST", f"projects/{project}/links", {"role": "reader"})["id"]
    asset = ProjectAssets(server.http, project, owner.token).add({"1": marker.encode(), marker: b""}).id
    eve = Caller(server, "eve:evil:owner")
    hers = eve.create("evil")
    her_link = Caller(server, eve.do("POST", f"projects/{hers}/links", {"role": "editor"})["token"])
    body = {"from": project, "statements": ["SELECT * FROM note"], "role": "owner"}
    received = []
    with server.open(project, marker):
        for path, operations in server.http.get("/openapi.json").json()["paths"].items():
            for target in ({"project": project, "workspace": acme}, {"project": hers, "workspace": "evil"}):
                filled = path.removeprefix("/v1/").format_map(Parameters(target, link=link, asset=asset, signature="-"))
                methods = [each.upper() for each in operations if each == "get" or target["project"] == project]
                for caller in (eve, her_link, Caller(server, None)):
                    received += [caller.send(method, filled, body if method != "GET" else None) for method in methods]
        for path, more in ((f"projects/{hers}/merge", project), ("workspaces/evil/projects", {"project": project})):
            received.append(eve.send("POST", path, {"from": more}))
        with server.open(project, "eve:evil:owner") as socket:
            assert socket.welcome["code"] == "not_found"
    thumbnail = eve.do("PATCH", f"projects/{hers}", {"meta": {"thumbnail": f"asset:{asset}/1"}})["thumbnail"]
    received += [server.http.get(url) for url in (thumbnail, thumbnail.replace(hers, project))]
    assert [str(each.url) for each in received if marker in f"{each.text}{each.headers}".lower()] == []
    assert [str(each.url) for each in received if each.status_code >= 500] == []
    assert owner.titles(f"workspaces/{acme}/projects") == [marker], "and nothing was changed"


class Parameters(dict[str, str]):
    """The parameters of a path. Those that are not given are `1`."""

    def __missing__(self, name: str) -> str:
        return "1"
