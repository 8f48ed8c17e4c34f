"""Requests that span shards reach the leader of a shard that is a cluster, through any of its nodes."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.app import InShard, ShardTable
from sharelite.catalog.catalog_records import SlotRecord
from sharelite.common.errors import MutationOutcomeUnknown, Unavailable
from sharelite.common.slots import SLOTS
from sharelite.config import Limits
from sharelite.shards.shard_table import table_to_toml
from tests.support.in_process_cluster import in_process_cluster
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.server_thread import NOTES, TIMEOUT
from tests.support.tenants import Caller
from tests.support.waiting import wait_for


@pytest.fixture
def shards(tmp_path: Path) -> Iterator[InProcessShards]:
    """Shard 0 is a cluster. The tests and shard 1 know only one of its followers."""
    options = {"limits": Limits(shard_list_seconds=TIMEOUT), "assets": str(tmp_path / "assets")}
    shards = InProcessShards(tmp_path, 2, "", **options)
    with in_process_cluster(tmp_path, shard=InShard(ShardTable(shards.table), 0), **options) as cluster:
        leader = wait_for(lambda: next((name for name in "abc" if cluster.node(name).leading), None))
        follower = shards.serving[0] = cluster["a" if leader != "a" else "b"]
        addresses = {0: [follower.url], 1: [f"http://127.0.0.1:{shards.ports[1]}"]}
        shards.table.write_text(table_to_toml(addresses, "shards.key"))
        shards.start(1)
        try:
            records = [SlotRecord(slot, "owned", 1) for slot in SLOTS]
            cluster.run(leader, cluster.node(leader).catalog.slots.put(records[:128], "test"))
            shards.run(1, shards.services(1).catalog.slots.put(records[128:], "test"))
            shards.run(0, shards.services(0).node.wait_for_catalog(strict=False))
            yield shards
        finally:
            shards.stop(1)


def test_pushes_copies_lists_and_embedded_calls_work_through_a_follower(shards: InProcessShards) -> None:  # K27, K28
    follower = Caller(shards[0], None)
    single = Caller(shards[1], None)
    single.do("PUT", "contracts/notes", NOTES)
    workspace = shards.workspace(0)
    api = shards[1].app.api()
    origin = shards.run(1, api.create_project(workspace, contract="notes")).id
    shards.run(1, api.sql(origin, "INSERT INTO note(id) VALUES ('a')"))
    copy = single.create(shards.workspace(1), **{"from": {"project": origin}})
    back = follower.create(workspace, **{"from": {"project": copy}})
    assert shards.run(1, api.sql(back, "SELECT id FROM note"))[1][0].rows == [("a",)]
    begun = follower.do("POST", f"workspaces/{workspace}/imports", {"size": 9})
    for caller in (follower, single):
        assert caller.do("GET", "imports") == {"imports": [begun]}
        assert {each["id"] for each in caller.do("GET", "projects")["projects"]} == {origin, copy, back}
        assert len(caller.do("PUT", "contracts/notes", {**NOTES, "title": "new"})["projects"]) == 3


@pytest.mark.slow
def test_an_embedded_change_whose_answer_is_lost_is_reported_as_unknown(tmp_path: Path) -> None:
    with in_process_shards(tmp_path) as shards:
        project = shards.project(shards.workspace(1))
        api = shards[0].app.api()
        assert shards.run(0, api.list_links(project)) == []
        shards.stop(1)
        with pytest.raises(Unavailable):
            shards.run(0, api.list_links(project))
        with pytest.raises(Unavailable):
            shards.run(0, api.create_link(project, "reader"))
        with socket.create_server(("127.0.0.1", shards.ports[1])) as dying:
            dying.settimeout(TIMEOUT)
            call = asyncio.run_coroutine_threadsafe(api.create_link(project, "reader"), shards[0].loop)
            dying.accept()[0].close()
            with pytest.raises(MutationOutcomeUnknown):
                call.result(TIMEOUT)
