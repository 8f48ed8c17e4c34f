"""The embedded API and server functions, on the leader and on a follower."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
from starlette.requests import HTTPConnection

from sharelite.app import Caller, Identity, Sharelite, Transaction
from sharelite.common.errors import AlreadyExists, BadRequest, ContractInvalid, Forbidden, NotFound, Rejected
from tests.support.in_process_cluster import InProcessCluster
from tests.support.memory_cluster import MemoryCluster
from tests.support.server_thread import NOTES

BOB = Identity("bob", name="Bob B.")
pytestmark = pytest.mark.parametrize("node", ["a", "b"], ids=["leader", "follower"])


async def authenticate(token: str | None, connection: HTTPConnection) -> Identity:
    return BOB


def sign(transaction: Transaction, args: Mapping[str, Any]) -> None:
    caller: Caller = transaction.caller
    text = json.dumps([caller.user, caller.name, caller.role, caller.workspace])
    transaction.insert("note", (args["id"],), {"text": text})


class SigningCluster(InProcessCluster):
    def app(self, name: str, **options: Any) -> Sharelite:
        app = super().app(name, **options)
        app.function("sign", seconds=60)(sign)
        return app


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with MemoryCluster("a", "b", "c").running() as memory:
        running = SigningCluster(tmp_path_factory.mktemp("nodes"), memory)
        running.start(authenticate=authenticate)
        try:
            assert running.node("a").leading
            yield running
        finally:
            running.stop()


@pytest.fixture
def workspace() -> str:
    return secrets.token_hex(8)


def test_a_function_knows_its_caller(cluster: InProcessCluster, node: str, workspace: str) -> None:  # M18
    server = cluster[node]
    api = server.app.api()
    project = cluster.run(node, api.create_project(workspace, contract=NOTES)).id
    cluster.run(node, api.put_member(project, "bob", "editor"))
    forged = {"call": "sign", "role": "owner", "workspace": "other", "user": "ann"}

    body = {"id": [secrets.token_hex(16), 1], "args": {"id": "http"}, **forged}
    server.http.post(f"/v1/projects/{project}/mutations", json=body).raise_for_status()
    with server.open(project, "token") as socket:
        socket.send("push", id=[socket.client, 1], args={"id": "socket"}, **forged)
        while socket.receive()["type"] != "commits":
            pass
    cluster.run(node, server.app.api(BOB).call(project, "sign", {"id": "embedded"}))
    cluster.run(node, api.call(project, "sign", {"id": "application"}))

    _, (notes,) = cluster.run(node, api.sql(project, "SELECT id, text FROM note"))
    assert {id: json.loads(text) for id, text in notes.rows} == {
        **dict.fromkeys(("http", "socket", "embedded"), ["bob", "Bob B.", "editor", workspace]),
        "application": ["application", None, "owner", workspace],
    }


def test_an_application_manages_projects(cluster: InProcessCluster, node: str, workspace: str) -> None:  # W17
    async def scenario() -> None:
        api = cluster[node].app.api()
        plan = await api.create_project(workspace, name="Plan", meta={"tags": ["a"]}, contract=NOTES, request_id="1")
        assert (
            await api.create_project(workspace, request_id="1") == plan == await api.find_project(f"{workspace}/plan")
        )
        copy = await api.create_project(workspace, title="Copy", origin=f"{workspace}/Plan", version=1)
        first = await api.list_projects(workspace, limit=1, sort="title")
        second = await api.list_projects(workspace, after=first.next, sort="title")
        assert (first.projects, second.projects, second.next) == ([copy], [plan], None)

        updated = await api.update_project(plan.id, title="New", name=None)
        assert (updated.title, updated.name, updated.meta) == ("New", None, {"tags": ["a"]})
        await api.delete_project(copy.id)
        assert await api.find_project(copy.id) is None
        assert (await api.list_projects(workspace)).projects == [updated]

    cluster.run(node, scenario())


def test_an_application_manages_access_and_workspaces(
    cluster: InProcessCluster, node: str, workspace: str
) -> None:  # W17
    async def scenario() -> None:
        api = cluster[node].app.api()
        project = (await api.create_project(workspace)).id
        members = [await api.put_member(project, user, "reader") for user in ("cy", "di")]
        link = await api.create_link(project, "editor")
        webhook = await api.add_webhook(workspace, "http://localhost/", ("project.updated",))
        assert await api.list_members(project) == members and link.token.startswith("link.")
        assert [each.id for each in await api.list_links(project)] == [link.id]
        assert [each.id for each in await api.list_webhooks(workspace)] == [webhook.id]
        assert not (await api.test_webhook(workspace, webhook.id)).ok

        await api.remove_member(project, "cy")
        await api.remove_from_workspace(workspace, "di")
        await api.revoke_link(project, link.id)
        await api.remove_webhook(workspace, webhook.id)
        assert not (
            await api.list_members(project) or await api.list_links(project) or await api.list_webhooks(workspace)
        )

        await api.update_workspace(workspace, {"retention_days": 7})
        info = await api.get_workspace(workspace)
        assert (info.retention_days, info.usage.projects) == (7, 1) and workspace in await api.list_workspaces()
        await api.delete_workspace(workspace)
        assert workspace not in await api.list_workspaces() and await api.find_project(project) is None

    cluster.run(node, scenario())


def test_an_identity_has_only_its_own_rights(cluster: InProcessCluster, node: str, workspace: str) -> None:  # W17
    async def scenario() -> None:
        ann = cluster[node].app.api(Identity("ann", {workspace: "member"}))
        bob = cluster[node].app.api(BOB)
        project = await ann.create_project(workspace, name="Plan", contract=NOTES)
        assert project.role == "owner" and await bob.find_project(f"{workspace}/Plan") is None
        with pytest.raises(NotFound, match=project.id):
            await bob.delete_project(project.id)
        await ann.put_member(project.id, "bob", "reader")
        for denied in (bob.delete_project(project.id), bob.call(project.id, "sign"), ann.delete_workspace(workspace)):
            with pytest.raises(Forbidden):
                await denied

    cluster.run(node, scenario())


def test_errors_keep_their_class_and_details(cluster: InProcessCluster, node: str, workspace: str) -> None:
    async def scenario() -> None:
        api = cluster[node].app.api()
        project = await api.create_project(workspace, name="Plan")
        with pytest.raises(AlreadyExists, match="'plan' already exists"):
            await api.create_project(workspace, name="plan")
        with pytest.raises(ContractInvalid, match="/type"):
            await api.create_project(workspace, contract={"type": "nonsense"})
        with pytest.raises(Rejected) as rejected:
            await api.update_project(project.id, title="x" * 1000)
        assert (rejected.value.code, rejected.value.errors[0].pointer) == ("invalid", "/title")
        owner: Any = "owner"
        with pytest.raises(BadRequest, match="role"):
            await api.create_link(project.id, owner)

    cluster.run(node, scenario())
