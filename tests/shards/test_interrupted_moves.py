"""A move continues after an interruption at any step, also between clusters (SPEC K30)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.cluster.node_links import RemoteError
from sharelite.common.errors import NotProcessed
from sharelite.common.model import Edit, Mutation, Operation
from sharelite.service.services import Services
from sharelite.shards.slot_moves import ReceiveSlots
from tests.support.lanes import long_except
from tests.support.moving_shards import ALONE, STEPS, MovingShards, held_at, moving_shards
from tests.support.waiting import wait_for

#: The other steps leave the same durable state as one of these, or a shorter way to go.
MAIN_STEPS = ("copied ahead", "slots given up", "projects installed", "deleting the former copy")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingShards]:
    with moving_shards(tmp_path_factory.mktemp("servers")) as started:
        yield started


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingShards]:
    """Shard 2 is a single server."""
    with moving_shards(tmp_path_factory.mktemp("clusters"), 3, clusters=(0, 1)) as started:
        yield started


def notes_on(shards: MovingShards, number: int, node: str, project: str) -> list[str]:
    """From the replica of one node, once it has one."""
    query = {"statements": ["SELECT id FROM note ORDER BY id"]}
    path = f"/v1/projects/{project}/sql?level=linearizable"
    answer = wait_for(
        lambda: (sent := shards.serving[number, node].http.post(path, json=query)).is_success and sent or None
    )
    return [id for (id,) in answer.json()["results"][0]["rows"]]


@pytest.mark.parametrize("name", long_except(STEPS, *MAIN_STEPS))
def test_a_move_continues_after_both_servers_have_restarted(servers: MovingShards, name: str) -> None:  # K30
    workspace, slot = servers.workspace()
    with servers.editing(servers.project(workspace)):
        with held_at(name) as step:
            servers.begin_move(slot, 0, 1)
            step.wait()
            for number in (0, 1):
                servers.serving[number, ALONE].begin_shutdown()
            step.resume(fail=True)
        for number in (0, 1):
            servers.stop(number)
        for number in (1, 0):
            servers.start(number)
        servers.wait_for_moves(1)
    assert (servers.state(0, slot), servers.state(1, slot)) == ("left", "owned")


@pytest.mark.parametrize("name", long_except(STEPS, "slots given up"))
def test_a_move_continues_when_both_clusters_have_new_leaders(clusters: MovingShards, name: str) -> None:  # K30
    workspace, slot = clusters.workspace()
    project = clusters.project(workspace)
    successors = {number: "b" if clusters.leader(number) == "a" else "a" for number in (0, 1)}
    with clusters.editing(project):
        with held_at(name) as step:
            clusters.begin_move(slot, 0, 1)
            step.wait()
            for number, node in successors.items():
                clusters.clusters[number].memory.elect(node)
        wait_for(lambda: all(clusters.leader(number) == node for number, node in successors.items()))
        clusters.wait_for_moves(1)
    assert all(notes_on(clusters, 1, node, project) == clusters.notes(project) for node in "abc")
    wait_for(lambda: not list(clusters.folder.glob(f"0/*/projects/{project}")))


def test_a_slot_moves_between_clusters_and_a_server_and_comes_back(clusters: MovingShards) -> None:  # K29
    workspace, slot = clusters.workspace()
    project = clusters.project(workspace)
    with clusters.editing(project):
        for source, target in ((0, 2), (2, 1), (1, 0)):
            clusters.move(slot, source, target)
    assert all(notes_on(clusters, 0, node, project) == clusters.notes(project) for node in "abc")


def test_no_later_leader_of_the_source_commits_to_a_slot_that_was_given_up(clusters: MovingShards) -> None:  # K30
    workspace, slot = clusters.workspace()
    project = clusters.project(workspace)

    async def write_past_the_gate(services: Services) -> None:
        async with services.catalog.hold_any(project) as opened:
            await opened.mutate(Mutation("ann", Edit((Operation("i", "note", ("late",), {}),))))

    with held_at("fetching the rest") as step:
        clusters.begin_move(slot, 0, 2)
        step.wait()
        for node in "cba":
            clusters.clusters[0].memory.elect(node)
            wait_for(lambda node=node: clusters.leader(0) == node)  # type: ignore[misc]
            with pytest.raises(NotProcessed):
                clusters.run(0, write_past_the_gate)
    clusters.wait_for_moves(2)
    assert clusters.notes(project) == []


def test_nodes_that_have_missed_a_move_catch_up(clusters: MovingShards) -> None:  # K30
    workspace, slot = clusters.workspace()
    project = clusters.project(workspace)
    clusters.write(project, "a")
    assert notes_on(clusters, 0, "c", project) == ["a"]
    for number in (0, 1):
        clusters.stop(number, "c")
    clusters.move(slot, 0, 1)
    assert clusters.state(0, slot) == "leaving"

    clusters.start(1, "c")
    wait_for((clusters.data(1, "c") / "projects" / project / "log.db").exists)  # although no request needs it
    clusters.write(project, "b")
    assert notes_on(clusters, 1, "c", project) == ["a", "b"]
    clusters.start(0, "c")
    wait_for(lambda: clusters.state(0, slot) == "left")
    clusters.move(slot, 1, 0)
    assert notes_on(clusters, 0, "c", project) == ["a", "b"]


@pytest.mark.long
def test_a_slot_cannot_return_while_a_node_has_its_old_files(clusters: MovingShards) -> None:  # K30
    workspace, slot = clusters.workspace()
    clusters.project(workspace)
    clusters.stop(0, "c")
    clusters.move(slot, 0, 2)
    with pytest.raises(RemoteError, match="has not finished an earlier move .*node c"):
        clusters.ask(0, ReceiveSlots((slot,), 2))
    clusters.start(0, "c")


@pytest.mark.long
def test_a_project_that_is_restored_during_the_copy_arrives_restored(tmp_path: Path) -> None:  # K29
    with moving_shards(tmp_path) as shards:
        for shard in (0, 1):
            shards.stop(shard)
            shards.start(shard, backup=str(tmp_path / "backup"))
        workspace, slot = shards.workspace()
        project = shards.project(workspace)
        for note in "ab":
            shards.write(project, note)
        with held_at("copied ahead") as step:
            shards.begin_move(slot, 0, 1)
            step.wait()
            shards.json("POST", "/v1/backup/restore", {"project": project, "version": 2, "replace": True})
        shards.wait_for_moves(1)
        assert shards.notes(project) == ["a"]
