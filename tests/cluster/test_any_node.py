"""A cluster as clients see it: any node serves any request (SPEC K4)."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from sharelite.catalog.project_folders import ProjectFolders
from sharelite.common.model import Change
from sharelite.replication.replicated_catalog import ReplicatedCatalog
from sharelite.storage.project_summaries import ProjectSummary
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.replicas import texts, wait_until_deleted, write
from tests.support.server_thread import NOTES, TIMEOUT


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("cluster")) as created:
        yield created


@pytest.mark.quick
@pytest.mark.parametrize("node", "abc")
def test_a_project_created_at_any_node_exists_on_every_node(cluster: InProcessCluster, node: str) -> None:  # K4
    project = cluster[node].project(f"made at {node}")
    responses = [cluster[other].http.get(f"/v1/projects/{project}?level=strict").json() for other in "abc"]
    assert [each["name"] for each in responses] == [f"made at {node}"] * 3
    assert [cluster[other].http.get(f"/v1/projects/{project}").status_code for other in node] == [200]


@pytest.mark.quick
@pytest.mark.parametrize("node", "abc")
def test_any_node_accepts_mutations_and_reads_its_own_writes(cluster: InProcessCluster, node: str) -> None:  # K4
    project = cluster[node].project()
    assert write(cluster, node, project, "one") == 2
    assert texts(cluster, node, project) == ["one"]
    for other in "abc":
        assert texts(cluster, other, project, "?level=linearizable") == ["one"]


def test_a_slow_request_body_times_out_at_any_node(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:  # W10
    backend = cluster["b"].app.state.backend
    limits = structs.replace(backend.settings.limits, body_seconds=0.2)
    monkeypatch.setattr(backend, "settings", structs.replace(backend.settings, limits=limits))
    head = b"POST /v1/projects HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000\r\n\r\n{"
    with socket.create_connection(("127.0.0.1", cluster["b"].port), timeout=TIMEOUT) as wire:
        wire.sendall(head)
        assert wire.recv(1000).startswith(b"HTTP/1.1 408 ")


@pytest.mark.parametrize("node", "bc")
def test_a_project_is_visible_at_every_node_immediately(cluster: InProcessCluster, node: str) -> None:  # K4
    for _ in range(10):
        project = cluster["a"].project()
        assert cluster[node].http.get(f"/v1/projects/{project}").status_code == 200
    assert cluster[node].http.get(f"/v1/projects/{'0' * 32}").status_code == 404


def test_a_mutation_id_has_one_effect_at_any_node(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project("b")
    assert [write(cluster, node, project, "same") for node in "bacab"] == [2] * 5
    assert texts(cluster, "c", project, "?level=strict") == ["same"]


def test_a_client_on_a_follower_gets_its_own_commit_in_its_feed(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project()
    with cluster["b"].open(project) as ben, cluster["c"].open(project) as cleo:
        ben.push("n", text="from ben")
        assert ben.receive()["commits"][0]["id"] == [ben.client, 1]
        assert cleo.receive()["commits"][0]["changes"][0][1:3] == ["note", ["n"]]
        ben.send("push", id=[ben.client, 2], changes=[["i", "note", ["n"], {}]])
        rejected = ben.receive()
        assert (rejected["type"], rejected["code"], rejected["version"]) == ("rejected", "exists", 2)


def test_every_node_lists_the_uploads_in_progress(cluster: InProcessCluster) -> None:  # K4
    upload = cluster["b"].http.post("/v1/imports", json={"name": "plan", "size": 100}).raise_for_status().json()["id"]
    for node in "abc":
        assert [each["id"] for each in cluster[node].http.get("/v1/imports").json()["imports"]] == [upload]


def test_many_pushes_of_one_client_on_a_follower_keep_their_order(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project()
    with cluster["b"].open(project) as ben:
        for number in range(100):
            ben.push("n", text=str(number))
        seen: list[int] = []
        while len(seen) < 100:
            seen += [commit["id"][1] for commit in ben.receive()["commits"]]
        assert seen == list(range(1, 101))


def test_deleting_a_project_disconnects_clients_on_every_node(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project("b")
    with cluster["c"].open(project) as cleo:
        assert cluster["b"].http.delete(f"/v1/projects/{project}").status_code == 204
        assert cleo.receive()["type"] == "goodbye"
    for node in "abc":
        wait_until_deleted(cluster, node, project)


def test_a_contract_stored_through_a_follower_applies_on_every_node(cluster: InProcessCluster) -> None:  # K4
    assert cluster["c"].http.put("/v1/contracts/notes", json=NOTES).status_code == 201
    answer = cluster["b"].http.post("/v1/projects", json={"name": "by contract", "contract": "notes"})
    assert answer.status_code == 201, answer.text
    wider = {**NOTES, "properties": {**NOTES["properties"], "more": {"type": "object", "properties": {}}}}
    assert cluster["b"].http.put("/v1/contracts/notes", json=wider).status_code == 201
    with cluster["c"].open(answer.json()["id"]) as cleo:
        assert "more" in cleo.welcome["contract"]["properties"]


def test_followers_pass_on_errors_of_the_leader_unchanged(cluster: InProcessCluster) -> None:  # K4
    cluster["a"].project("twice")
    for node in "bc":
        answer = cluster[node].http.post("/v1/projects", json={"name": "twice", "contract": NOTES})
        assert (answer.status_code, answer.json()["error"]["code"]) == (409, "already_exists")


def test_a_read_waits_for_the_requested_version(cluster: InProcessCluster) -> None:  # K6
    project = cluster.project()
    version = write(cluster, "a", project, "new")
    assert texts(cluster, "c", project, f"?at_least={version}") == ["new"]
    assert cluster["c"].http.get(f"/v1/projects/{project}/commits?level=wrong").status_code == 400


def test_linearizable_reads_are_current_and_reads_of_any_level_never_wait(
    cluster: InProcessCluster,
) -> None:  # K6
    project = cluster.project()
    write(cluster, "a", project, "old")
    assert texts(cluster, "c", project, "?level=linearizable") == ["old"]
    busy = threading.Event()
    over = threading.Event()

    async def hold() -> None:
        async with cluster.node("c").catalog.hold(project) as opened, opened.exclusive():
            busy.set()
            await asyncio.to_thread(over.wait)

    holding = threading.Thread(target=cluster.run, args=("c", hold()))
    holding.start()
    assert busy.wait(60)
    write(cluster, "a", project, "new", row="m", counter=2)
    assert texts(cluster, "c", project, "?level=any") == ["old"]
    threading.Timer(0.1, over.set).start()
    assert texts(cluster, "c", project, "?level=linearizable") == ["old", "new"]
    holding.join()


def test_a_client_that_switches_nodes_is_not_reset(cluster: InProcessCluster) -> None:  # K8
    project = cluster.project()
    with cluster["b"].open(project) as ben:
        apply_queue = cluster.node("b").cluster.apply_queue(project)
        seen = apply_queue.peek
        apply_queue.peek = lambda: None  # type: ignore[method-assign]
        version = write(cluster, "a", project, "new")

        def proceed() -> None:
            apply_queue.peek = seen  # type: ignore[method-assign]
            apply_queue.wake_project()

        threading.Timer(0.3, proceed).start()
        with cluster["b"].open(project, cursor=version) as cleo:
            assert cleo.welcome["version"] == version
        assert ben.receive()["commits"][0]["v"] == version


def test_acknowledged_writes_are_readable_right_after_an_election(tmp_path: Path) -> None:  # K6
    with in_process_cluster(tmp_path) as created:
        project = created.project()
        write(created, "a", project, "one")
        (leader,) = [node for node in "abc" if created.node(node).cluster.leading]
        created.memory.elect("b" if leader != "b" else "c")
        for node in "abc":
            for level in ("linearizable", "strict"):
                assert texts(created, node, project, f"?level={level}") == ["one"]


@pytest.mark.parametrize("lag", [0.0, 0.5], ids=["current", "lagging"])
def test_the_next_leader_completes_a_creation_and_its_request_gets_the_project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, lag: float
) -> None:  # L11
    with in_process_cluster(tmp_path) as created:
        (leader,) = [node for node in "abc" if created.node(node).cluster.leading]
        make = ProjectFolders.create

        def deposed(*args: Any, **named: Any) -> ProjectSummary:
            summary = make(*args, **named)
            created.memory.elect("b" if leader != "b" else "c")
            return summary

        async def apply_late(self: ReplicatedCatalog, change: Change) -> None:
            await asyncio.sleep(lag)
            await apply(self, change)

        apply = ReplicatedCatalog._apply_change
        monkeypatch.setattr(ReplicatedCatalog, "_apply_change", apply_late)
        monkeypatch.setattr(ProjectFolders, "create", deposed)
        answer = created[leader].http.post("/v1/projects", json={"name": "Rome", "contract": NOTES})
        assert answer.status_code == 201, answer.text
        assert texts(created, leader, answer.json()["id"]) == []


def test_an_isolated_leader_answers_no_linearizable_read(tmp_path: Path) -> None:  # K6
    with in_process_cluster(tmp_path) as created:
        project = created["a"].project()
        created.memory.hold()
        for node in "ab":
            answer = created[node].http.get(f"/v1/projects/{project}?level=linearizable")
            assert (answer.status_code, answer.json()["error"]["code"]) == (503, "unavailable")
            assert created[node].http.get(f"/v1/projects/{project}?level=any").status_code == 200
        created.memory.release()
