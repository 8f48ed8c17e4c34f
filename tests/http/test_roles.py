"""Roles of the contract over HTTP: how they are granted, and that no route shows what they hide."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from starlette.routing import Route

from sharelite.access.auth import Identity
from sharelite.api.http.routes.route_table import all_routes
from sharelite.config import Limits
from tests.support import tenants
from tests.support.building_site import MARKER, OWNER, SITE, create_site
from tests.support.project_assets import ProjectAssets
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller

COMMENT = {"changes": [["i", "comment", ["new"], {"element": "wall", "author": "gus"}]]}
WITHOUT_COSTS = {"*": {"read": True}, "element": {"read": True, "hide": ["secret_cost"]}}


async def login(token: str | None, connection: object) -> Identity | None:
    if token == "with rules":
        return Identity("rue", {"acme": {"role": WITHOUT_COSTS}})
    return await tenants.login(token, connection)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("roles") / "data"
    with ServerThread(data, authenticate=login, limits=Limits(requests_burst=100_000)) as serving:
        yield serving


@pytest.fixture
def owner(server: ServerThread) -> Caller:
    return Caller(server, OWNER)


@pytest.fixture
def site(owner: Caller) -> Iterator[str]:
    """The path of a new project."""
    path = f"projects/{create_site(owner)}"
    yield path
    owner.do("DELETE", path)


def tables(caller: Caller, site: str) -> list[str]:
    return list(caller.do("GET", f"{site}/contract")["document"]["properties"])


def test_tokens_members_links_and_public_grant_a_role(server: ServerThread, owner: Caller, site: str) -> None:  # P30
    link = owner.do("POST", f"{site}/links", {"role": "guest"})["token"]
    for token in ("eva:acme:guest", "gus", link):
        assert tables(Caller(server, token), site) == ["settings", "layer", "element", "comment"]
    owner.do("PATCH", site, {"public": "guest"})
    assert Caller(server, None).do("GET", site)["role"] == "guest"
    assert tables(Caller(server, None), site) == ["settings", "layer", "element", "comment"]


def test_a_grant_can_have_its_own_rules(server: ServerThread, owner: Caller, site: str) -> None:  # P30
    member = owner.do("PUT", f"{site}/members/max", {"role": WITHOUT_COSTS})
    assert member["role"] == WITHOUT_COSTS
    for token in ("with rules", "max"):
        contract = Caller(server, token).send("GET", f"{site}/contract").text
        assert "secret_invoice" in contract and "secret_cost" not in contract


def test_one_grant_applies(server: ServerThread, site: str) -> None:  # P2, P30
    tokens = ("con:acme:guest", "con:acme:reader", "con:acme:editor")
    assert [Caller(server, token).do("GET", site)["role"] for token in tokens] == ["contractor", "contractor", "editor"]


def test_the_public_writes_only_with_a_login(server: ServerThread, owner: Caller, site: str) -> None:  # P30
    owner.do("PATCH", site, {"public": "guest"})
    for user, status in (("anonymous", 401), ("zoe", 200)):
        comment = {"changes": [["i", "comment", [user], {"element": "wall", "author": user}]]}
        assert (
            Caller(server, None if user == "anonymous" else user).status("POST", f"{site}/mutations", comment) == status
        )


def test_a_public_role_does_not_make_the_snapshots_public(
    server: ServerThread, owner: Caller, site: str
) -> None:  # P31
    owner.do("PATCH", site, {"public": "guest"})
    unsigned, _, signature = owner.do("GET", f"{site}/snapshot")["url"].removeprefix("/v1/").partition("?")
    assert signature and Caller(server, None).status("GET", unsigned) == 401
    for path in (unsigned, f"{site}/db"):
        assert owner.send("GET", path).headers["cache-control"].startswith("private")


@pytest.mark.parametrize(
    ("grant", "message"),
    [
        ({"role": "gest"}, "expected one of reader, editor, owner, guest"),
        ({"role": "member"}, "expected one of"),
        ({"role": "contractor", "parameters": {"layers": []}}, "/parameters/roots: the role contractor needs"),
        ({"role": "guest", "parameters": {"layers": []}}, "not a parameter"),
        ({"role": "guest", "parameters": {"user": "ada"}}, "cannot be the name of a parameter"),
        ({"role": "editor", "parameters": {"layers": []}}, "has no parameters"),
        ({"role": {"elements": {"read": True}}}, "/role/elements"),
        ({"role": "contractor", "parameters": {"layers": ["x" * 9000], "roots": []}}, "8,192 bytes"),
    ],
)
def test_a_role_that_cannot_work_is_not_granted(owner: Caller, site: str, grant: Any, message: str) -> None:  # P28
    for method, path in (("PUT", "members/eva"), ("POST", "links")):
        assert message in owner.send(method, f"{site}/{path}", grant).json()["error"]["message"]


@pytest.mark.parametrize("public", ["editor", "owner", "gest", "no name"])
def test_public_takes_only_roles_of_the_contract(owner: Caller, site: str, public: str) -> None:  # P28
    assert owner.status("PATCH", site, {"public": public}) == 400


@pytest.mark.parametrize("public", ["gest", "contractor"])
def test_a_new_project_takes_only_a_public_role_that_works(owner: Caller, site: str, public: str) -> None:  # P28
    for source in ({"contract": SITE}, {"from": {"project": site.removeprefix("projects/")}}):
        refused = owner.send("POST", "workspaces/acme/projects", {**source, "public": public})
        assert (refused.status_code, public in refused.text) == (400, True)


def test_an_unknown_role_opens_and_lists_nothing(server: ServerThread, site: str) -> None:  # P28
    manager = Caller(server, "mo:acme:manager")
    assert manager.do("GET", "projects")["projects"] == []
    for path in ("", "/db", "/contract"):
        assert "no role 'manager'" in manager.send("GET", site + path).json()["error"]["message"]


def test_a_list_shows_less_to_a_role_that_hides_something(server: ServerThread, site: str) -> None:  # P31
    (as_guest,), (as_inspector,) = [Caller(server, user).do("GET", "projects")["projects"] for user in ("gus", "ida")]
    assert (as_guest["meta"], as_guest["size"], as_guest["version"], as_guest["by"]) == ({}, None, None, None)
    assert as_inspector["meta"] and as_inspector["size"] and as_inspector["by"] == "ada"


@pytest.mark.slow
def test_a_list_knows_the_roles_of_closed_projects(tmp_path: Path) -> None:  # P28, P31
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        create_site(Caller(server, OWNER))
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        lists = [Caller(server, f"eva:acme:{role}").do("GET", "projects") for role in ("guest", "inspector", "manager")]
        assert [[bool(each["meta"]) for each in page["projects"]] for page in lists] == [[False], [True], []]
        assert Caller(server, OWNER).do("GET", "workspaces/acme")["usage"]["open_projects"] == 0


def test_a_role_follows_a_change_of_the_contract(server: ServerThread, owner: Caller) -> None:  # P28, P31
    name = server.new_name()
    root = Caller(server, "root")
    root.do("PUT", f"contracts/{name}", SITE)
    path = f"projects/{owner.create('acme', contract=name)}"
    inspector = Caller(server, "eva:acme:inspector")
    statuses = [inspector.status("GET", f"{path}/commits")]
    for roles in ({"inspector": WITHOUT_COSTS}, {}):
        root.do("PUT", f"contracts/{name}", SITE | {"x-access": roles})
        statuses += [inspector.status("GET", f"{path}/{route}") for route in ("commits", "db")]
    owner.do("DELETE", path)
    assert statuses == [200, 403, 200, 403, 403]


def test_a_guest_can_leave(server: ServerThread, site: str) -> None:  # P31
    gus = Caller(server, "gus")
    gus.do("DELETE", f"{site}/members/gus")
    assert gus.status("GET", site) == 404


def test_an_owner_who_becomes_a_guest_loses_their_wider_links(server: ServerThread, owner: Caller, site: str) -> None:
    owner.do("PUT", f"{site}/members/max", {"role": "owner"})
    for role in ("reader", "guest"):
        Caller(server, "max").do("POST", f"{site}/links", {"role": role})
    owner.do("PUT", f"{site}/members/max", {"role": "guest"})
    assert [link["role"] for link in owner.do("GET", f"{site}/links")["links"]] == ["guest"]


@pytest.mark.slow
@pytest.mark.parametrize("user", ["gus", "con", "con:acme:member", None])
def test_no_route_sends_what_a_role_hides(
    server: ServerThread, owner: Caller, site: str, user: str | None
) -> None:  # P32
    owner.do("PATCH", site, {"public": "guest"})
    owner.do("POST", f"{site}/versions", {"name": "secret version"})
    snapshot = owner.do("GET", f"{site}/snapshot")
    project = site.removeprefix("projects/")
    asset = ProjectAssets(server.http, project, OWNER).add({"secret.txt": b"secret"})
    owner.do("PATCH", site, {"meta": {"thumbnail": asset.ref}})
    values = {"project": project, "workspace": "acme", "file": f"{snapshot['version']}-{snapshot['hash']}.db"}
    values |= {"asset": asset.id, "signature": "-", "path": "secret.txt"}
    queries = (
        "",
        "version=1",
        "version=2",
        "from=1&after=0&format=json&text=s",
        "role=inspector",
        "role=editor",
        "only={}",
        f"ids={asset.id}",
    )
    bodies: list[Any] = [
        {"statements": ["SELECT * FROM element"]},
        {"from": {"project": project}},
        {"changes": [["d", "element", ["wall"]]]},
        {"changes": [["d", "layer", ["walls"]]]},
        COMMENT,
    ]
    caller = Caller(server, user)
    received = []
    for route in all_routes():
        if isinstance(route, Route) and route.path.startswith("/v1/"):
            path = re.sub(r"\{(\w+)[^}]*\}", lambda name: values.get(name[1], "1"), route.path).removeprefix("/v1/")
            for method in (route.methods or set()) - {"HEAD"}:
                if method == "GET":
                    received += [caller.send(method, f"{path}?{query}") for query in queries]
                else:
                    received += [caller.send(method, path, body) for body in bodies]
    assert any(b"looks good" in response.content for response in received), "the caller gets the visible rows"
    leaks = [each for each in received if MARKER.encode() in each.content or MARKER in str(each.headers)]
    assert [f"{each.request.method} {each.url}" for each in leaks] == []
    assert [str(each.url) for each in received if each.status_code >= 500] == []
