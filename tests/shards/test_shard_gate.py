"""A shard serves only its own slots, and trusts only the other shards (SPEC K)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from websockets.exceptions import ConnectionClosedError, InvalidStatus
from websockets.sync.client import ClientConnection, connect

from sharelite.config import Limits
from sharelite.shards.router_trust import sign_client
from sharelite.shards.shard_client import MESSAGES_PATH, SIGNATURE_HEADER
from tests.support.in_process_shards import SHARDS_KEY, InProcessShards, in_process_shards
from tests.support.server_thread import TIMEOUT
from tests.support.waiting import wait_for


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    with in_process_shards(tmp_path_factory.mktemp("shards")) as started:
        yield started


def test_a_shard_never_says_that_a_project_of_another_shard_is_missing(shards: InProcessShards) -> None:  # K22
    project = shards.project(shards.workspace(1))
    answer = shards[0].http.get(f"/v1/projects/{project}")
    assert (answer.status_code, answer.json()["error"]["code"]) == (421, "unavailable")
    with pytest.raises(InvalidStatus, match="421"):
        connect(shards[0].address(project))
    assert shards[1].http.get(f"/v1/projects/{project}").status_code == 200


def test_a_refused_websocket_logs_no_error(shards: InProcessShards, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(InvalidStatus, match="421"):
        connect(shards[0].address("f" * 32))
    shards[0].http.get("/healthz")  # the event loop has finished with the websocket
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


def test_a_shard_creates_no_project_in_a_workspace_of_another_shard(shards: InProcessShards) -> None:  # K22
    assert shards[0].http.post(f"/v1/workspaces/{shards.workspace(1)}/projects", json={}).status_code == 421


@pytest.mark.slow
def test_a_client_that_fills_a_shard_through_a_router_keeps_nobody_out(tmp_path: Path) -> None:  # W10
    with in_process_shards(tmp_path, 1, limits=Limits(connections=8)) as shards, ExitStack() as sockets:
        url = shards[0].address(shards.project(shards.workspace(0)))
        shards[0].http.close()
        wait_for(lambda: not shards[0].connections)

        def connect_as(address: str) -> ClientConnection:
            headers = {"sharelite-client": sign_client(SHARDS_KEY, 0, "http", address).decode()}
            return sockets.enter_context(connect(url, additional_headers=headers))

        hostile = [connect_as("6.6.6.6") for _ in range(8)]

        assert connect_as("203.0.113.7").ping().wait(TIMEOUT)
        with pytest.raises(ConnectionClosedError, match="no close frame"):
            hostile[-1].recv(TIMEOUT)


def test_a_shard_finds_the_owner_of_each_slot(shards: InProcessShards) -> None:
    slot_map = shards.services(0).shards.slot_map
    assert [shards.run(0, slot_map.find(slot)) for slot in ("00", "7f", "80", "ff")] == [0, 0, 1, 1]


@pytest.mark.parametrize("signature", ["", "1.2.3", "9" * 5000, "²".encode("latin-1")])
def test_a_message_without_the_key_is_refused(shards: InProcessShards, signature: str) -> None:
    answer = shards[0].http.post(MESSAGES_PATH + "0", headers={SIGNATURE_HEADER: signature}, content=b"x")
    assert answer.status_code == 401
