"""A router in front of two real shards (SPEC K23, K24)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.router_thread import RouterThread, router_thread
from tests.support.server_thread import NOTES


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    with in_process_shards(tmp_path_factory.mktemp("shards")) as started:
        yield started


@pytest.fixture(scope="module")
def router(shards: InProcessShards) -> Iterator[RouterThread]:
    with router_thread(shards.table) as started:
        yield started


@pytest.mark.parametrize("shard", [0, 1])
def test_requests_and_websockets_reach_the_owner(
    shards: InProcessShards, router: RouterThread, shard: int
) -> None:  # K23
    created = router.http.post(f"/v1/workspaces/{shards.workspace(shard)}/projects", json={"contract": NOTES})
    project = created.json()["id"]
    with router.open(project) as ws:
        ws.push("a", text="through the router")
        ws.receive()
    assert router.http.get(f"/v1/projects/{project}").json() == shards[shard].http.get(f"/v1/projects/{project}").json()
    assert router.http.get("/v1/me").status_code == 200
