"""Copies of projects, and the embedded API, across shards (SPEC K28)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.access.auth import Identity
from sharelite.common.errors import AlreadyExists, Conflict, Forbidden, NotFound
from sharelite.common.model import Statement
from sharelite.config import Limits
from sharelite.project.sql.project_sql import StatementRejected
from sharelite.storage.snapshots import chunk_store
from tests.support.http_project import error
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.project_assets import ProjectAssets
from tests.support.server_thread import NOTES, TIMEOUT
from tests.support.tenants import Caller, login


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    limits = Limits(shard_list_seconds=TIMEOUT)
    with in_process_shards(tmp_path_factory.mktemp("shards"), 2, "root", authenticate=login, limits=limits) as started:
        yield started


def rows(caller: Caller, project: str, sql: str = "SELECT text FROM note") -> Any:
    return caller.do("POST", f"projects/{project}/sql", {"statements": [sql]})["results"][0]["rows"]


@pytest.mark.slow
def test_a_copy_on_another_shard_has_the_chosen_version_and_is_independent(  # K28
    shards: InProcessShards, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = Caller(shards[0], "root")
    target = Caller(shards[1], "root")
    source.do("PUT", "contracts/notes", NOTES)
    origin = shards.project(shards.workspace(0), contract="notes")
    source.write(origin, "then")
    source.do("POST", f"projects/{origin}/versions", {"name": "named"})
    source.write(origin, "now")
    rows(source, origin, "INSERT INTO note VALUES ('large', hex(randomblob(1100000)))")
    workspace = shards.workspace(1)
    request = {"from": {"project": origin}, "id": ["a" * 32, 1]}
    current = target.create(workspace, **request)
    assert target.create(workspace, **request) == current
    named = target.create(workspace, **{"from": {"project": origin, "version": "named"}})
    assert error(target.send("POST", f"projects/{current}/merge", {"from": origin})) == (409, "unrelated")
    large = rows(source, origin, "SELECT text FROM note ORDER BY id")

    source.do("DELETE", f"projects/{origin}")
    monkeypatch.setattr(chunk_store, "YOUNG_SECONDS", -1e9)
    for number in (0, 1):
        shards.services(number).catalog.snapshot_stores.sweep()
    assert rows(target, current, "SELECT text FROM note ORDER BY id") == large
    assert rows(target, named) == [["then"]]
    assert target.do("GET", f"projects/{named}")["contract"] == "notes"
    assert target.write(named, "mine") == 200


def test_a_copy_on_another_shard_needs_the_same_rights_and_room(shards: InProcessShards) -> None:  # K28
    origin = shards.project(shards.workspace(0))
    workspace = shards.workspace(1)
    ben = Caller(shards[1], f"ben:{workspace}:member")
    root = Caller(shards[1], "root")

    def copy(**more: Any) -> Any:
        return ben.send("POST", f"workspaces/{workspace}/projects", {"from": {"project": origin, **more}})

    assert error(copy()) == (404, "not_found")
    hiding = {"note": {"read": False}}
    Caller(shards[0], "root").do("PUT", f"projects/{origin}/members/ben", {"role": hiding})
    assert error(copy()) == (403, "forbidden")
    Caller(shards[0], "root").do("PUT", f"projects/{origin}/members/ben", {"role": "reader"})
    assert error(copy(version="unknown")) == (404, "not_found")
    root.do("PATCH", f"workspaces/{workspace}", {"quotas": {"bytes": 1000}})
    assert error(copy()) == (429, "over_quota")
    assert root.titles(f"workspaces/{workspace}/projects") == []
    root.do("PATCH", f"workspaces/{workspace}", {"quotas": None})
    assert copy().json()["role"] == "owner"


def test_a_copy_on_another_shard_gets_its_own_assets(shards: InProcessShards) -> None:  # K28
    origin = ProjectAssets.create(shards[0].http, shards.workspace(0))
    used = origin.add({"model.glb": b"model" * 1000})
    origin.add({"unused.glb": b"unused"})
    origin.set_layer("a", used.ref)
    copy = ProjectAssets(shards[1].http, origin.project).fork(shards.workspace(1))
    assert origin.remove(used).is_success
    assert copy.ids() == {used.id}
    assert copy.download(used) == used.files


@pytest.mark.slow
def test_the_embedded_api_manages_a_workspace_on_another_shard(shards: InProcessShards) -> None:
    api = shards[0].app.api()
    workspace = shards.workspace(1)

    async def scenario() -> None:
        project = await api.create_project(workspace, name="Plan", contract=NOTES)
        assert not api.is_here(project.id)
        assert await api.find_project(f"{workspace}/plan") == project
        assert await api.find_project(f"{workspace}/other") is None
        await api.put_member(project.id, "ada", "reader")
        assert [member.user for member in await api.list_members(project.id)] == ["ada"]
        assert (await api.list_projects(workspace)).projects == [project]
        assert workspace in await api.list_workspaces()
        ada = shards[0].app.api(Identity("ada"))
        assert [each.id for each in (await ada.list_projects()).projects] == [project.id]
        copy = await api.create_project(shards.workspace(0), origin=f"{workspace}/Plan")
        assert api.is_here(copy.id)
        with pytest.raises(AlreadyExists):
            await api.create_project(workspace, name="Plan")
        with pytest.raises(Forbidden):
            await ada.delete_project(project.id)
        await api.delete_project(project.id)
        with pytest.raises(NotFound):
            await api.list_links(project.id)

    shards.run(0, scenario())


def test_embedded_sql_reaches_another_shard_but_feeds_and_files_say_why_not(
    shards: InProcessShards, tmp_path: Path
) -> None:
    app = shards[0].app
    project = shards.project(shards.workspace(1))

    async def scenario() -> None:
        assert (await app.sql(project, "INSERT INTO note(id) VALUES ('a')"))[0] == 2
        _, (result,) = await app.sql(project, Statement("SELECT ?, ?, id FROM note", (b"\0", 1.0)))
        assert repr(result.rows) == repr([(b"\0", 1.0, "a")])
        with pytest.raises(StatementRejected) as rejected:
            await app.sql(project, "INSERT INTO note(id) VALUES ('a')")
        assert rejected.value.version == 2
        with pytest.raises(Conflict, match="on another shard"):
            await anext(app.feed(project))
        with pytest.raises(Conflict, match="on another shard"):
            await app.api().add_asset(project, tmp_path)

    shards.run(0, scenario())
