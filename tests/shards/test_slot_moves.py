"""Slots move between standalone shards while people edit (SPEC K29 to K31)."""

from __future__ import annotations

import secrets
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.catalog_records import CONTRACT, SlotRecord
from sharelite.catalog.slot_registry import SLOT_TABLES
from sharelite.cluster.node_links import RemoteError
from sharelite.common.errors import WrongShard
from sharelite.common.model import Edit, Mutation, Operation
from sharelite.common.slots import slot_of_workspace
from sharelite.config import WebhookPolicy
from sharelite.shards.moves.move_source import GiveUpSlots, OpenStream
from sharelite.shards.moves.slot_cleanup import ReleaseSlots
from sharelite.shards.slot_moves import CancelMoves, FetchMoves, ReceiveSlots
from tests.support.asset_collection import collect_assets
from tests.support.import_export import import_file
from tests.support.moving_shards import ALONE, MovingShards, held_at, moving_shards
from tests.support.project_assets import ProjectAssets
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for
from tests.support.webhook_receiver import webhook_receiver


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingShards]:
    webhooks = WebhookPolicy(networks=("127.0.0.0/8",), quiet_seconds=0.01, max_backoff_seconds=0.1)
    with moving_shards(tmp_path_factory.mktemp("shards"), 3, webhooks=webhooks) as started:
        yield started


def test_a_move_keeps_everything_of_a_workspace(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    project = shards.project(workspace, name="Plan", title="The plan", public=True)
    at = f"/v1/projects/{project}"
    mutation = (secrets.token_hex(16), 1)
    answer = shards.write(project, "a", "x" * 1_000_000, mutation)
    shards.json("POST", f"{at}/versions", {"name": "First"})
    shards.json("PUT", f"{at}/members/ann", {"role": "editor", "name": "Ann"})
    shards.json("POST", f"{at}/links", {"role": "reader"})
    shards.json("PATCH", f"/v1/workspaces/{workspace}", {"retention_days": 30, "quotas": {"projects": 7}})
    snapshot = shards.call("GET", f"{at}/snapshot").json()
    url = f"/v1/snapshots/{project}/{snapshot['url'].rpartition('/')[2]}"
    file = shards.call("GET", url).content
    fork = shards.project(workspace, **{"from": {"project": project}})

    def describe() -> list[Any]:
        paths = [f"{at}/{each}" for each in ("versions", "members", "links", "commits?after=0")]
        settings = shards.json("GET", f"/v1/workspaces/{workspace}") | {"usage": None}
        return [settings, shards.json("GET", at) | {"size": None}, *[shards.json("GET", path) for path in paths]]

    before = describe()
    shards.move(slot, 0, 1)

    assert (shards.state(0, slot), shards.state(1, slot)) == ("left", "owned")
    assert describe() == before
    assert shards.write(project, "a", "x" * 1_000_000, mutation) == answer
    assert shards.call("GET", url).content == file
    shards.write(fork, "b")
    shards.json("POST", f"{at}/merge", {"from": fork})
    assert shards.notes(project) == ["a", "b"]
    assert not list((shards.data(0) / "projects").glob(f"{slot}*"))


def test_editors_lose_nothing_while_a_slot_goes_around_and_comes_back(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    with shards.editing(shards.project(workspace), shards.project(workspace)):
        for source, target in ((0, 1), (1, 2), (2, 0)):
            shards.move(slot, source, target)


def test_every_table_of_the_catalog_moves_or_belongs_to_the_shard() -> None:
    assert CONTRACT["properties"].keys() - SLOT_TABLES.keys() == {
        "contract", "node", "slot", "shard", "webhook_catalog_cursor",
    }  # fmt: skip


def test_an_imported_project_moves_with_its_base(shards: MovingShards, tmp_path: Path) -> None:  # K29
    with closing(sqlite3.connect(tmp_path / "notes.db")) as file:
        file.executescript(
            "CREATE TABLE note(id TEXT PRIMARY KEY NOT NULL, text TEXT); INSERT INTO note VALUES('a', '')"
        )
    imported = import_file(shards.serving[0, ALONE].http, (tmp_path / "notes.db").read_bytes(), "Imported")
    shards.move(slot_of_workspace("default"), 0, 1)
    assert shards.notes(imported["project"]) == ["a"]


def test_a_project_that_has_only_its_log_stays_so(shards: MovingShards) -> None:
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    assert shards.run(0, lambda services: services.catalog.keep_only_log(project))
    shards.move(slot, 0, 1)
    assert not (shards.data(1) / "projects" / project / "data.db").exists()
    assert shards.notes(project) == []


def test_changes_during_the_copy_arrive(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    kept = shards.project(workspace, name="One")
    deleted = shards.project(workspace, name="Two")
    for note in "ab":
        shards.write(kept, note, "secret")
    with held_at("copied ahead") as step:
        shards.begin_move(slot, 0, 1)
        step.wait()
        shards.json("DELETE", f"/v1/projects/{deleted}")
        shards.json("PATCH", f"/v1/projects/{kept}", {"name": "Two"})
        created = shards.project(workspace, name="One")
        shards.write(created, "c")
        shards.json("POST", f"/v1/projects/{kept}/sql", {"statements": ["UPDATE note SET text=''"]})
        shards.json("DELETE", f"/v1/projects/{kept}/history?before=4")
    shards.wait_for_moves(1)

    listed = shards.json("GET", f"/v1/workspaces/{workspace}/projects")["projects"]
    assert {each["name"]: each["id"] for each in listed} == {"One": created, "Two": kept}
    assert (shards.notes(kept), shards.notes(created)) == (["a", "b"], ["c"])
    assert shards.call("GET", f"/v1/projects/{deleted}").status_code == 404
    folder = shards.data(1) / "projects" / kept
    wait_for(lambda: not (folder / "erasing").exists() and not list(shards.data(1).glob(f"*/{deleted}")))
    assert b"secret" not in (folder / "log.db").read_bytes()


def test_dropped_history_stays_dropped(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    mutation = (secrets.token_hex(16), 1)
    shards.write(project, "a", id=mutation)
    shards.write(project, "b")
    shards.json("DELETE", f"/v1/projects/{project}/history?before=3")
    wait_for(lambda: not (shards.data(0) / "projects" / project / "erasing").exists())
    shards.move(slot, 0, 1)
    assert shards.call("GET", f"/v1/projects/{project}/commits?after=0").json()["error"]["code"] == "reset"
    assert shards.write(project, "a", id=mutation)["version"] == 2
    assert shards.notes(project) == ["a", "b"]


def test_empty_slots_move_at_once_with_a_workspace_that_appears_meanwhile(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    _, other = shards.workspace()
    shards.json("PUT", "/v1/contracts/notes", NOTES)
    with held_at("asking the source to give up") as step:
        shards.ask(1, ReceiveSlots((slot, other), 0))
        step.wait()
        project = shards.project(workspace, contract="notes")
        shards.write(project, "a")
    shards.wait_for_moves(1)
    assert (shards.state(1, slot), shards.state(1, other), shards.notes(project)) == ("owned", "owned", ["a"])


def test_the_source_says_that_a_given_up_slot_is_elsewhere_and_never_that_it_is_missing(  # K30
    shards: MovingShards,
) -> None:
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    source = shards.serving[0, ALONE]
    with (
        source.open(project) as editor,
        source.http.stream("GET", f"/v1/projects/{project}/commits", headers={"accept": "text/event-stream"}) as events,
        held_at("fetching the rest") as step,
    ):
        shards.begin_move(slot, 0, 1)
        step.wait()
        goodbye = wait_for(lambda: (message := editor.receive())["type"] == "goodbye" and message or None)
        assert goodbye["code"] == "unavailable"
        assert "not_found" not in events.read().decode()
        catalog = shards.services(0).catalog
        assert project not in [record.id for record in catalog.projects.scan()]
        assert workspace not in [record.name for record in catalog.workspaces.page("", 1000)]

        async def write_past_the_gate() -> None:
            async with catalog.hold_any(project) as opened:
                await opened.mutate(Mutation("ann", Edit((Operation("i", "note", ("late",), {}),))))

        for work in (
            write_past_the_gate(),
            catalog.delete(project, "ann"),
            catalog.workspaces.update(workspace, "ann"),
        ):
            with pytest.raises(WrongShard):
                shards.run(0, lambda _, work=work: work)  # type: ignore[misc]
    shards.wait_for_moves(1)
    shards.write(project, "a")
    before = {"cursor": 1, "epoch": editor.welcome["epoch"], "digest": editor.welcome["digest"]}
    with shards.serving[1, ALONE].open(project, **before) as reconnected:
        assert wait_for(lambda: reconnected.receive()["type"] == "commits")


def test_a_cancelled_move_leaves_nothing_and_can_be_started_again(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    log = shards.data(0) / "projects" / shards.project(workspace) / "log.db"
    log.rename(log.with_name("hidden"))
    shards.begin_move(slot, 0, 1)
    assert log.parent.name in wait_for(lambda: shards.ask(1, FetchMoves())[0].problem)
    assert project not in [record.id for record in shards.services(1).catalog.projects.scan()]

    shards.ask(1, CancelMoves())
    wait_for(lambda: shards.state(1, slot) == "left")
    assert not list(shards.data(1).glob(f"*/{slot}??????????????????????????????"))
    assert shards.services(1).catalog.projects.get_row(project) is None
    shards.write(project, "a")

    log.with_name("hidden").rename(log)
    shards.move(slot, 0, 1)
    assert (shards.state(1, slot), shards.notes(project)) == ("owned", ["a"])


def test_of_two_targets_only_one_gets_a_slot(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    with held_at("asking the source to give up") as step:
        shards.begin_move(slot, 0, 1)
        step.wait()
        shards.move(slot, 0, 2)
    wait_for(lambda: shards.state(1, slot) == "left")
    assert (shards.state(0, slot), shards.state(2, slot), shards.notes(project)) == ("left", "owned", [])


def test_late_messages_of_an_earlier_move_change_nothing(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    shards.move(slot, 0, 1)
    shards.move(slot, 1, 0)
    with pytest.raises(RemoteError):
        shards.ask(0, GiveUpSlots(1, "an earlier stream"))
    with pytest.raises(RemoteError, match="different stores"):
        shards.ask(0, OpenStream(1, "a late stream", [SlotRecord(slot, "arriving", 2, 0)], "0" * 32))
    assert shards.ask(0, ReleaseSlots(1, [SlotRecord(slot, "owned", 2, 0)]))
    assert (shards.state(0, slot), shards.notes(project)) == ("owned", [])


def test_a_webhook_gets_every_event_and_none_for_the_move(shards: MovingShards) -> None:  # K31
    workspace, slot = shards.workspace()
    with webhook_receiver() as receiver:
        receiver.subscribe(shards.serving[0, ALONE].http, workspace)
        early = shards.project(workspace)
        receiver.wait_for(early, "project.created")
        receiver.default = 500
        with held_at("asking the source to give up") as step:
            shards.begin_move(slot, 0, 1)
            step.wait()
            late = shards.project(workspace)
            shards.write(early, "a")
        shards.wait_for_moves(1)
        receiver.default = 204
        receiver.wait_for(early, "project.changed", to=2)
        for project in (early, late):
            shards.json("PATCH", f"/v1/projects/{project}", {"title": "Moved"})
            receiver.wait_for(project, "project.updated")
        assert [each["type"] for each in receiver.accepted(late)] == ["project.created", "project.updated"]
        assert [each["type"] for each in receiver.accepted(early)] == [
            "project.created", "project.changed", "project.updated",
        ]  # fmt: skip
        shards.json("DELETE", receiver.webhook)


def test_only_the_owner_of_a_slot_collects_its_assets(shards: MovingShards) -> None:  # K31
    workspace, slot = shards.workspace()
    source = shards.serving[0, ALONE]
    target = shards.serving[1, ALONE]
    original = ProjectAssets.create(source.http, workspace)
    asset = original.add({"model.glb": b"content"})
    original.set_layer("a", asset.ref)
    fork = ProjectAssets(target.http, original.fork().project)
    shards.json("DELETE", f"/v1/projects/{original.project}")  # the source keeps the tombstone of the asset's home
    shards.move(slot, 0, 1)
    for server in (source, target):
        collect_assets(server)
    assert fork.download(asset) == asset.files

    shards.json("DELETE", f"/v1/projects/{fork.project}")
    shards.run(1, lambda services: services.asset_collection.drain())
    collect_assets(source)
    assert list((shards.folder / "assets").rglob(f"*{asset.id}*/*"))
    collect_assets(target)
    assert not list((shards.folder / "assets").rglob(f"*{asset.id}*/*"))
