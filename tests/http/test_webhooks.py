"""Webhooks of one server (SPEC F4 to F10)."""

from __future__ import annotations

import asyncio
import json
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from sharelite.config import Limits, WebhookPolicy
from sharelite.webhooks.webhook_events import WebhookEvent
from sharelite.webhooks.webhook_queues import WebhookQueues
from sharelite.webhooks.webhook_registry import WebhookRegistry
from tests.support.command_line import error_of, output_of
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread
from tests.support.tenants import login
from tests.support.waiting import wait_for
from tests.support.webhook_receiver import QUICK, WebhookReceiver, webhook_receiver

#: `project.changed` is not sent before the server stops.
NEVER = replace(QUICK, quiet_seconds=3600, max_lag_seconds=3600)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("data"), webhooks=QUICK, limits=Limits(webhooks=2)) as running:
        yield running


@pytest.fixture
def receiver() -> Iterator[WebhookReceiver]:
    with webhook_receiver() as running:
        yield running


@pytest.fixture
def workspace() -> str:
    return secrets.token_hex(8)


def create(server: ServerThread, workspace: str = "default") -> str:
    created = server.http.post(f"/v1/workspaces/{workspace}/projects", json={"contract": NOTES})
    return str(created.raise_for_status().json()["id"])


def edit(server: ServerThread, project: str) -> int:
    mutation = {"id": [secrets.token_hex(16), 1], "changes": [["i", "note", [secrets.token_hex(4)], {}]]}
    answer = server.http.post(f"/v1/projects/{project}/mutations", json=mutation)
    return int(answer.raise_for_status().json()["version"])


def retitle(server: ServerThread, project: str, title: str) -> None:
    server.http.patch(f"/v1/projects/{project}", json={"title": title}).raise_for_status()


def test_a_webhook_gets_the_life_of_a_project_in_order(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:  # F4, F5
    receiver.subscribe(server.http, workspace)
    project = create(server, workspace)
    edit(server, project)
    receiver.wait_for(project, "project.changed")
    retitle(server, project, "Plan")
    for body in ({"role": "reader"}, {"role": "reader", "name": "Bob"}, {"role": "editor"}):
        server.http.put(f"/v1/projects/{project}/members/bob", json=body).raise_for_status()
    server.http.delete(f"/v1/projects/{project}/members/bob").raise_for_status()
    server.http.delete(f"/v1/projects/{project}").raise_for_status()

    receiver.wait_for(project, "project.deleted")
    expected: list[dict[str, Any]] = [
        {"type": "project.created", "by": "local"},
        {"type": "project.changed", "from": 1, "to": 2, "tables": ["note"], "users": ["local"], "complete": True},
        {"type": "project.updated", "by": "local", "changed": ["title"]},
        *[
            {"type": "member.changed", "by": "local", "user": "bob", "role": role}
            for role in ("reader", "editor", None)
        ],
        {"type": "project.deleted", "by": "local"},
    ]
    assert receiver.accepted(project) == [{"workspace": workspace, "project": project, **each} for each in expected]


def test_a_webhook_gets_only_later_events_of_its_types_and_workspace(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:  # F4
    project = create(server, workspace)
    for _ in range(4):
        before = edit(server, project)
    receiver.subscribe(server.http, workspace, events=["project.changed", "project.deleted"])
    foreign = create(server, f"{workspace}-other")
    edit(server, foreign)
    server.http.delete(f"/v1/projects/{foreign}").raise_for_status()
    retitle(server, project, "Plan")
    edit(server, project)

    assert receiver.wait_for(project, "project.changed")["from"] == before
    assert len(receiver.attempts) == 1


def test_a_receiver_that_is_down_gets_everything_later_with_the_same_ids(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:  # F5, F6
    receiver.default = 503
    receiver.subscribe(server.http, workspace)
    project = create(server, workspace)
    for _ in range(10):
        version = edit(server, project)
    wait_for(lambda: len(receiver.attempts) > 2 and receiver.state(server.http)["pending"] == 2)
    assert "503" in receiver.state(server.http)["problem"] and len({each.id for each in receiver.attempts}) == 1

    receiver.default = 204

    receiver.wait_for(project, "project.changed", to=version)
    assert receiver.accepted(project)[1]["from"] == 1
    wait_for(lambda: receiver.state(server.http)["pending"] == 0)
    state = receiver.state(server.http)
    assert state["problem"] is None and state["last_failure"] <= state["last_success"]


def test_refused_events_wait_and_hold_up_no_other_project(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:  # F9
    receiver.script.extend([b"HTTP/1.1 500 Error\r\nretry-after: 3600\r\n\r\n"] * 5)
    receiver.subscribe(server.http, workspace)
    for _ in range(5):
        retitle(server, create(server, workspace), "Waits")
    wait_for(lambda: len(receiver.attempts) == 5)

    receiver.wait_for(create(server, workspace), "project.created")

    wait_for(lambda: receiver.state(server.http)["pending"] == 10)
    assert len(receiver.attempts) == 6 and "500" in receiver.state(server.http)["problem"]


@pytest.mark.parametrize("response", [b"410 Gone", b"429 Slow down\r\nretry-after: 3600"])
def test_a_receiver_can_pause_its_webhook_until_a_test_event(
    server: ServerThread, receiver: WebhookReceiver, workspace: str, response: bytes
) -> None:  # F10
    receiver.script.append(b"HTTP/1.1 %s\r\n\r\n" % response)
    receiver.subscribe(server.http, workspace)
    create(server, workspace)
    wait_for(lambda: receiver.state(server.http)["problem"])
    later = create(server, workspace)
    wait_for(lambda: receiver.state(server.http)["pending"] == 2)

    assert server.http.post(f"{receiver.webhook}/test").json()["ok"]

    receiver.wait_for(later, "project.created")
    assert receiver.attempts[1].event["type"] == "webhook.test"


def test_a_hanging_receiver_delays_no_other(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:  # F7
    with webhook_receiver() as hanging:
        hanging.default = "hang"
        hanging.subscribe(server.http, workspace)
        receiver.subscribe(server.http, workspace)
        project = create(server, workspace)
        wait_for(lambda: hanging.attempts)

        receiver.wait_for(project, "project.changed", to=edit(server, project))

        assert hanging.state(server.http)["last_failure"] is None
        server.http.delete(hanging.webhook).raise_for_status()


@pytest.mark.slow
def test_hanging_receivers_get_only_the_share_of_their_workspace(
    tmp_path: Path, receiver: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:  # F7
    monkeypatch.setattr("sharelite.webhooks.webhook_delivery.CONCURRENT_WEBHOOKS", 2)
    with (
        ServerThread(tmp_path, token="root", authenticate=login, webhooks=QUICK) as server,
        webhook_receiver() as first,
        webhook_receiver() as second,
    ):
        for hanging in (first, second):
            hanging.default = "hang"
            hanging.subscribe(server.http, "evil")
        receiver.subscribe(server.http, "acme")
        create(server, "evil")
        wait_for(lambda: first.attempts or second.attempts)

        receiver.wait_for(create(server, "acme"), "project.created")

        assert len(first.attempts + second.attempts) == 1


@pytest.mark.slow
def test_a_full_queue_drops_its_oldest_events(tmp_path: Path, receiver: WebhookReceiver) -> None:  # F6
    with ServerThread(tmp_path, webhooks=QUICK, limits=Limits(webhook_events=2)) as server:
        receiver.default = 500
        receiver.subscribe(server.http)
        project = create(server)
        for user in "abcd":
            server.http.put(f"/v1/projects/{project}/members/{user}", json={"role": "reader"}).raise_for_status()
        wait_for(lambda: receiver.state(server.http)["dropped"] == 3)
        assert receiver.state(server.http)["pending"] == 2

        receiver.default = 204

        receiver.wait_for(project, "member.changed", user="d")
        assert [each.get("user") for each in receiver.accepted(project)][-2:] == ["c", "d"]


@pytest.mark.slow
def test_a_restart_misses_nothing_and_opens_only_changed_projects(
    tmp_path: Path, receiver: WebhookReceiver
) -> None:  # F5
    with ServerThread(tmp_path, webhooks=NEVER) as server:
        receiver.default = 500
        edit(server, create(server))
        receiver.subscribe(server.http)
        edit(server, create(server, "without-webhooks"))
        project = create(server)
        edit(server, project)
        edit(server, project)
    receiver.default = 204

    with ServerThread(tmp_path, webhooks=QUICK) as server:
        receiver.wait_for(project, "project.changed")
        assert [(each["type"], each.get("from"), each.get("to")) for each in receiver.accepted(project)] == [
            ("project.created", None, None),
            ("project.changed", 1, 3),
        ]
        assert [each.id for each in server.app.state.backend.catalog.open_projects()] == [project]


@pytest.mark.slow
def test_changes_are_reported_even_if_their_history_was_dropped(
    tmp_path: Path, receiver: WebhookReceiver
) -> None:  # F5
    with ServerThread(tmp_path, webhooks=NEVER) as server:
        receiver.subscribe(server.http)
        project = create(server)
        for _ in range(3):
            version = edit(server, project)
        server.http.delete(f"/v1/projects/{project}/history?before={version}").raise_for_status()

    with ServerThread(tmp_path, webhooks=QUICK) as server:
        receiver.wait_for(project, "project.changed", to=version, complete=False)
        receiver.wait_for(project, "project.changed", to=edit(server, project), complete=True)


@pytest.mark.slow
def test_events_continue_after_the_history_of_the_catalog_was_dropped(
    tmp_path: Path, receiver: WebhookReceiver
) -> None:
    with ServerThread(tmp_path, webhooks=QUICK) as server:
        receiver.subscribe(server.http)
        create(server, "without-webhooks")
        own = server.app.state.backend.catalog.own
        asyncio.run_coroutine_threadsafe(own.history.drop(own.version), server.loop).result(TIMEOUT)

    with ServerThread(tmp_path, webhooks=QUICK) as server:
        receiver.wait_for(create(server), "project.created")


@pytest.mark.slow
def test_a_restore_in_place_is_reported_as_a_change(tmp_path: Path, receiver: WebhookReceiver) -> None:
    with ServerThread(tmp_path / "data", webhooks=QUICK, backup=str(tmp_path / "backup")) as server:
        project = create(server)
        version = edit(server, project)
        edit(server, project)
        receiver.subscribe(server.http)

        body = {"project": project, "version": version, "replace": True}
        server.http.post("/v1/backup/restore", json=body).raise_for_status()

        assert receiver.wait_for(project, "project.changed", to=version, complete=False)["from"] == 0


def test_deleting_a_workspace_removes_its_webhooks(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:
    receiver.default = 500
    receiver.subscribe(server.http, workspace)
    project = create(server, workspace)
    events = [WebhookEvent("project.updated", str(number), 0, workspace, project, {}) for number in range(250)]
    services = server.app.state.backend.services
    queues = WebhookQueues(services.catalog, WebhookRegistry(services.catalog), Limits().webhook_events)
    append = queues.append(receiver.webhook.rpartition("/")[2], events)
    asyncio.run_coroutine_threadsafe(append, server.loop).result(TIMEOUT)

    server.http.delete(f"/v1/workspaces/{workspace}").raise_for_status()

    assert server.http.get(f"/v1/workspaces/{workspace}/webhooks").json() == {"webhooks": []}
    rows = services.catalog.rows
    assert rows.select("SELECT * FROM webhook_event WHERE instr(body, ?)", workspace) == []


@pytest.mark.parametrize(
    "body",
    [{"url": "ftp://a.example"}, {"url": "http://10.0.0.1/"}, {"url": "https://a.example", "events": []}],
)
def test_an_invalid_webhook_is_refused(server: ServerThread, workspace: str, body: dict[str, Any]) -> None:
    refused = server.http.post(f"/v1/workspaces/{workspace}/webhooks", json=body)
    assert refused.status_code == 400 and refused.json()["error"]["message"].startswith(("url:", "events:"))


def test_a_workspace_has_few_webhooks_and_cannot_use_those_of_another(
    server: ServerThread, receiver: WebhookReceiver, workspace: str
) -> None:
    receiver.subscribe(server.http, workspace)
    receiver.subscribe(server.http, workspace)
    assert server.http.post(f"/v1/workspaces/{workspace}/webhooks", json={"url": receiver.url}).status_code == 409
    foreign = receiver.webhook.replace(workspace, "other")
    assert (server.http.post(f"{foreign}/test").status_code, server.http.delete(foreign).status_code) == (404, 404)
    assert "whsec_" not in server.http.get(f"/v1/workspaces/{workspace}/webhooks").text


def test_a_name_of_a_private_address_gets_no_request_by_default(
    tmp_path: Path, receiver: WebhookReceiver
) -> None:  # F8
    with ServerThread(tmp_path, webhooks=WebhookPolicy()) as server:
        receiver.subscribe(server.http, url=f"http://localhost:{receiver.port}/")
        result = server.http.post(f"{receiver.webhook}/test").json()
    assert not result["ok"] and "--webhook-network" in result["problem"] and not receiver.attempts


@pytest.mark.slow
def test_the_commands_add_test_list_and_remove(server: ServerThread, receiver: WebhookReceiver, workspace: str) -> None:
    options = ("--url", server.url, "--workspace", workspace)
    _, id, _, receiver.secret = output_of(
        "webhooks", "add", receiver.url, "--event", "project.changed", *options
    ).split()
    assert "204" in output_of("webhooks", "test", id, *options)
    assert receiver.attempts[0].event["type"] == "webhook.test"
    receiver.default = 307
    assert "redirects are not followed" in error_of("webhooks", "test", id, *options)
    assert "project.changed" in output_of("webhooks", "list", *options)
    output_of("webhooks", "remove", id, *options)
    assert json.loads(output_of("webhooks", "list", "--json", *options)) == []
