"""Quotas and usage of workspaces."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import httpx
import pytest

from sharelite.config import MIB, Limits
from tests.http.test_shared_text import contract as text_contract
from tests.http.test_shared_text import typed
from tests.support.http_project import error
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import NOTES, ServerThread
from tests.support.sql_websocket import Rejection, sql_socket
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

OVER_QUOTA = (429, "over_quota")


class Tenant(Caller):
    """The owner of a workspace."""

    def __init__(self, server: ServerThread, workspace: str = "") -> None:
        self.workspace = workspace or server.new_name()
        self.path = f"workspaces/{self.workspace}"
        super().__init__(server, f"ada:{self.workspace}:owner")

    def limit(self, **quotas: int | None) -> None:
        Caller(self.server, "root").do("PATCH", self.path, {"quotas": quotas})

    def used(self, what: str) -> int:
        return int(self.do("GET", self.path)["usage"][what])

    def add(self, **members: Any) -> str:
        return self.create(self.workspace, **members)

    def connect(self, stack: ExitStack, project: str, token: str | None = None) -> str:
        """Open a socket until the stack is closed. Returns `welcome`, or the code of the refusal."""
        first = stack.enter_context(self.server.open(project, str(self.token) if token is None else token)).welcome
        return str(first.get("code", first["type"]))


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("quotas") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture
def ada(server: ServerThread) -> Tenant:
    return Tenant(server)


def test_only_the_operator_changes_quotas(ada: Tenant) -> None:  # W18
    defaults = ada.do("GET", ada.path)["quotas"]
    assert ada.status("PATCH", ada.path, {"quotas": {"projects": 10**6}}) == 403
    ada.limit(projects=3, bytes=5)
    ada.limit(bytes=None)
    assert ada.do("GET", ada.path)["quotas"] == {**defaults, "projects": 3}
    assert Caller(ada.server, "root").do("PATCH", ada.path, {"quotas": None})["quotas"] == defaults


def test_quotas_remain_if_an_owner_deletes_the_workspace(ada: Tenant) -> None:  # W18, L17
    defaults = ada.do("GET", ada.path)["quotas"]
    ada.add()
    ada.do("PATCH", ada.path, {"retention_days": 7})
    ada.do("POST", f"{ada.path}/webhooks", {"url": "https://hooks.example/a", "events": ["member.changed"]})
    ada.limit(projects=0)
    ada.do("DELETE", ada.path)
    left = ada.do("GET", ada.path)
    assert (left["quotas"], left["retention_days"], left["usage"]["projects"]) == ({**defaults, "projects": 0}, None, 0)
    assert ada.do("GET", f"{ada.path}/webhooks")["webhooks"] == []
    assert error(ada.send("POST", f"{ada.path}/projects", {})) == OVER_QUOTA
    Caller(ada.server, "root").do("DELETE", ada.path)
    assert ada.do("GET", ada.path)["quotas"] == defaults


def test_a_single_team_has_no_quotas(server: ServerThread, tmp_path: Path) -> None:  # W18
    assert set(Caller(server, "root").do("GET", "workspaces/default")["quotas"].values()) == {None}
    with ServerThread(tmp_path / "data") as without_keys:
        assert set(Caller(without_keys, None).do("GET", "workspaces/any")["quotas"].values()) == {None}


def test_a_project_counts_before_it_is_opened(ada: Tenant) -> None:  # W19
    project = ada.do("GET", f"projects/{ada.add()}")
    wait_for(lambda: ada.used("bytes") >= project["size"] > 0)


def test_projects_copies_and_imports_count_as_projects(ada: Tenant) -> None:  # W19
    ada.limit(projects=2)
    project = ada.add()
    upload = ada.do("POST", f"{ada.path}/imports", {"name": "Old", "size": 10})
    refused = ada.send("POST", f"{ada.path}/projects", {"contract": NOTES})
    assert error(refused) == OVER_QUOTA and "has 2 projects and unfinished imports, and its quota is 2" in refused.text
    assert error(ada.send("POST", f"{ada.path}/projects", {"from": {"project": project}})) == OVER_QUOTA
    ada.do("DELETE", f"imports/{upload['id']}")
    ada.add()


def test_an_unfinished_import_counts_with_its_size(ada: Tenant) -> None:  # W19
    ada.limit(bytes=MIB)
    ada.do("POST", f"{ada.path}/imports", {"name": "One", "size": 600_000})
    assert error(ada.send("POST", f"{ada.path}/imports", {"name": "Two", "size": 600_000})) == OVER_QUOTA
    assert ada.used("bytes") == 600_000


@pytest.mark.slow
def test_a_full_workspace_reads_exports_and_deletes(ada: Tenant) -> None:  # W20
    ada.limit(bytes=MIB)
    large = ada.add()
    small = ada.add()
    assert (ada.write(small, "x"), ada.write(large, "x" * MIB)) == (200, 200)
    wait_for(lambda: ada.used("bytes") > 2 * MIB)

    def sql(statement: str) -> int:
        return ada.status("POST", f"projects/{small}/sql", {"statements": [statement]})

    assert ada.write(small, "more") == sql("UPDATE note SET text='y'") == 429
    assert sql("SELECT * FROM note") == sql("DELETE FROM note") == 200
    assert ada.status("GET", f"projects/{small}/export?format=json") == 200
    ada.do("POST", f"projects/{large}/mutations", {"changes": [["d", "note", ["n"]]]})
    ada.do("DELETE", f"projects/{large}")
    wait_for(lambda: ada.write(small, "more") == 200)


def test_a_full_workspace_drops_tables_but_adds_none(ada: Tenant) -> None:  # W20
    sql = f"projects/{ada.do('POST', f'{ada.path}/projects', {})['id']}/sql"
    ada.do("POST", sql, {"statements": ["CREATE TABLE a(id TEXT PRIMARY KEY)"]})
    ada.limit(bytes=0)
    assert error(ada.send("POST", sql, {"statements": ["CREATE TABLE b(id TEXT PRIMARY KEY)"]})) == OVER_QUOTA
    ada.do("POST", sql, {"statements": ["DROP TABLE a"]})


def test_a_full_workspace_names_no_versions(ada: Tenant) -> None:  # W20
    versions = f"projects/{ada.add()}/versions"
    named = f"{versions}/{ada.do('POST', versions, {'name': 'One'})['id']}"
    ada.limit(bytes=0)
    assert error(ada.send("POST", versions, {"name": "Two"})) == OVER_QUOTA
    assert error(ada.send("PATCH", named, {"name": "Two"})) == OVER_QUOTA
    ada.do("DELETE", named)


@pytest.mark.slow
def test_dropping_history_frees_bytes(ada: Tenant) -> None:  # W20
    ada.limit(bytes=MIB)
    project = ada.add()
    ada.write(project, "x" * MIB)
    wait_for(lambda: ada.used("bytes") > MIB)
    version = ada.do("POST", f"projects/{project}/mutations", {"changes": [["d", "note", ["n"]]]})["version"]
    ada.do("DELETE", f"projects/{project}/history?before={version}")
    wait_for(lambda: ada.write(project, "more") == 200, 60)


@pytest.mark.slow
def test_a_full_workspace_exports_its_latest_typing(ada: Tenant) -> None:  # W20
    project = ada.add(contract=text_contract())
    ada.do("POST", f"projects/{project}/mutations", {"changes": [["i", "note", ["n"], {}], *typed("hello")]})
    ada.limit(bytes=0)
    assert ada.do("GET", f"projects/{project}/export?format=json")["note"][0]["body"] == "hello"


def test_a_refused_push_can_be_sent_again_later(ada: Tenant) -> None:  # W21
    project = ada.add()
    with ada.server.open(project, str(ada.token)) as ws:
        ada.limit(bytes=0)
        ws.push("a")
        ws.push("b")
        assert [ws.receive()["code"] for _ in range(2)] == ["over_quota", "out_of_order"]
        ada.limit(bytes=None)
        ws.counter = 0
        ws.push("a")
        assert ws.receive()["commits"][0]["id"] == [ws.client, 1]


def test_a_transaction_cannot_pass_the_quota(ada: Tenant) -> None:  # W20
    project = ada.add()
    ada.limit(bytes=0)
    with sql_socket(ada.server, project, str(ada.token)) as socket:
        socket.begin("immediate")
        socket.run("INSERT INTO note(id) VALUES('a')")
        with pytest.raises(Rejection, match="over_quota"):
            socket.request("commit")
        assert socket.run("SELECT id FROM note") == []


def test_usage_is_known_on_followers_and_after_a_restart(tmp_path: Path) -> None:  # W22
    with in_process_cluster(tmp_path, authenticate=login) as cluster:
        at_leader = Tenant(cluster["a"], "acme")
        at_follower = Tenant(cluster["b"], "acme")
        at_leader.limit(bytes=MIB)
        project = at_leader.add()
        at_leader.write(project, "x" * MIB)
        wait_for(lambda: at_follower.used("bytes") > MIB)
        assert at_follower.write(project, "more") == 429
    with ServerThread(tmp_path / "single", authenticate=login, limits=Limits(open_projects=1)) as server:
        ada = Tenant(server, "acme")
        ada.write(ada.add(), "x" * MIB)
        wait_for(lambda: ada.write(ada.add(), "this closes the first project") == 200)
        wait_for(lambda: ada.used("bytes") > MIB)
    with ServerThread(tmp_path / "single", authenticate=login) as server:
        assert Tenant(server, "acme").used("bytes") > MIB


@pytest.mark.slow
def test_one_workspace_cannot_take_all_open_projects(tmp_path: Path) -> None:  # W19
    with ServerThread(tmp_path / "data", authenticate=login, limits=Limits(open_projects=4)) as server:
        acme = Tenant(server)
        mallory = Tenant(server)
        plan = acme.add()
        projects = [mallory.add() for _ in range(5)]
        with ExitStack() as stack:
            assert [mallory.connect(stack, each) for each in projects] == ["welcome"] * 3 + ["over_quota"] * 2
            assert acme.write(plan, "x") == 200
        wait_for(lambda: mallory.write(projects[-1], "x") == 200)
        assert mallory.used("open_projects") == 3


def test_all_kinds_of_connections_count(ada: Tenant) -> None:  # W19
    ada.limit(connections=3)
    project = ada.add()
    headers = {"authorization": f"Bearer {ada.token}", "accept": "text/event-stream"}
    with ExitStack() as stack:

        def stream() -> httpx.Response:
            return stack.enter_context(
                ada.server.http.stream("GET", f"/v1/projects/{project}/commits", headers=headers)
            )

        stack.enter_context(sql_socket(ada.server, project, str(ada.token)))
        assert (ada.connect(stack, project), stream().status_code, ada.used("connections")) == ("welcome", 200, 3)
        assert (ada.connect(stack, project), stream().status_code) == ("over_quota", 429)
    wait_for(lambda: ada.used("connections") == 0)


def test_guests_cannot_take_the_connections_of_members(ada: Tenant) -> None:  # W23
    ada.limit(connections=4)
    project = ada.add(public=True)
    link = ada.do("POST", f"projects/{project}/links", {"role": "editor"})["token"]
    with ExitStack() as stack:
        assert [ada.connect(stack, project, token) for token in ("", link, link)] == ["welcome"] * 2 + ["over_quota"]
        assert [ada.connect(stack, project) for _ in range(3)] == ["welcome"] * 2 + ["over_quota"]


def test_guests_cannot_take_the_open_projects_of_members(ada: Tenant) -> None:  # W23
    ada.limit(open_projects=2)
    first, second, third = (ada.add(public=True) for _ in range(3))
    ada.write(second, "it is open now")
    with ExitStack() as stack:
        wait_for(lambda: ada.connect(stack, first, "") == "welcome")
        assert ada.connect(stack, second, "") == "over_quota"
        wait_for(lambda: ada.write(third, "x") == 200)


def test_changes_of_the_catalog_are_limited_but_revoking_is_not(tmp_path: Path) -> None:  # W24
    limits = Limits(catalog_changes=1, catalog_changes_burst=4)
    with ServerThread(tmp_path / "data", authenticate=login, limits=limits) as server:
        ada = Tenant(server)
        project = f"projects/{ada.add()}"
        link = ada.do("POST", f"{project}/links", {"role": "reader"})["id"]
        wait_for(lambda: ada.status("PATCH", project, {"meta": {"a": "x" * 3000}}) == 429)
        ada.do("DELETE", f"{project}/links/{link}")
        Tenant(server).add()


def test_invalid_tokens_are_limited_but_valid_ones_from_that_address_work(tmp_path: Path) -> None:  # P24
    with ServerThread(tmp_path / "data", authenticate=login, limits=Limits(requests=1, requests_burst=10)) as server:
        ada = Tenant(server)
        id = ada.add()
        project = f"projects/{id}"
        visitor = Caller(server, ada.do("POST", f"{project}/links", {"role": "reader"})["token"])
        for token in (f"link.{id}.{'x' * 32}", "link.malformed"):
            assert 429 in [Caller(server, token).status("GET", project) for _ in range(20)]
        assert (ada.status("GET", project), visitor.status("GET", project)) == (200, 200)


def test_removing_a_user_cancels_their_imports_in_that_workspace(ada: Tenant) -> None:  # P25
    bob = Caller(ada.server, f"bob:{ada.workspace}:member")
    bob.do("POST", f"{ada.path}/imports", {"name": "Bob", "size": 100})
    elsewhere = Caller(ada.server, "bob:other:member").do("POST", "workspaces/other/imports", {"size": 10})
    ada.do("POST", f"{ada.path}/imports", {"name": "Ada", "size": 10})
    ada.do("DELETE", f"{ada.path}/members/bob")
    assert [each["id"] for each in bob.do("GET", "imports")["imports"]] == [elsewhere["id"]]
    assert ada.used("bytes") == 10
