"""A router in front of real shards (SPEC K23, K24)."""

from __future__ import annotations

import http.client
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import httpx
import pytest
from starlette.requests import HTTPConnection
from websockets.exceptions import InvalidStatus

from sharelite.access.auth import Identity
from sharelite.app import InShard, ShardTable
from sharelite.catalog.catalog_records import SlotRecord
from sharelite.common.slots import slot_of_workspace
from sharelite.router.trusted_proxies import TrustedProxies
from sharelite.shards.router_trust import sign_client
from sharelite.shards.slot_moves import ReceiveSlots
from tests.support.free_ports import free_port
from tests.support.in_process_cluster import in_process_cluster
from tests.support.in_process_shards import SHARDS_KEY, InProcessShards, in_process_shards
from tests.support.router_thread import RouterThread, router_thread
from tests.support.scripted_shard import project_in, write_table
from tests.support.server_process import RunningServer
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread
from tests.support.waiting import wait_for


async def by_address(token: str | None, connection: HTTPConnection) -> Identity:
    """An operator who is named after what the shard knows of the connection."""
    assert connection.client is not None
    return Identity(f"{connection.scope['scheme']}-{connection.client.host}", admin=True)


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    folder = tmp_path_factory.mktemp("shards")
    with in_process_shards(folder, authenticate=by_address, hosts=["127.0.0.1"]) as started:
        yield started


@pytest.fixture(scope="module")
def router(shards: InProcessShards) -> Iterator[RouterThread]:
    with router_thread(shards.table) as started:
        yield started


@pytest.fixture(scope="module")
def projects(shards: InProcessShards) -> list[str]:
    """One on each shard."""
    return [shards.project(shards.workspace(number)) for number in (0, 1)]


def unavailable(answer: httpx.Response) -> str:
    """The message of an error that a page of any origin can read, and that names no address."""
    assert (answer.status_code, answer.json()["error"]["code"]) == (503, "unavailable")
    assert answer.headers["retry-after"] and answer.headers["access-control-allow-origin"] == "*"
    assert "127.0.0.1" not in answer.text
    return str(answer.json()["error"]["message"])


@pytest.mark.parametrize("shard", [0, 1])
def test_requests_and_sockets_reach_the_owner(shards: InProcessShards, router: RouterThread, shard: int) -> None:  # K23
    created = router.http.post(f"/v1/workspaces/{shards.workspace(shard)}/projects", json={"contract": NOTES})
    project = created.json()["id"]
    with router.open(project) as ws:
        ws.push("a", text="through the router")
        ws.receive()
    answer = shards[shard].http.post(f"/v1/projects/{project}/sql", json={"statements": ["SELECT text FROM note"]})
    assert "through the router" in answer.text


def test_requests_and_sockets_follow_a_move(shards: InProcessShards, router: RouterThread) -> None:  # K23
    project = shards.project(workspace_in("02"))
    assert router.http.get(f"/v1/projects/{project}").status_code == 200
    shards.run(1, shards.services(1).shards.request(1, ReceiveSlots(("02",), 0)))
    wait_for(lambda: shards[1].http.get(f"/v1/projects/{project}").status_code == 200)
    with router.open(project) as ws:
        assert ws.welcome["type"] == "welcome"
    assert router.http.get(f"/v1/projects/{project}").status_code == 200


def workspace_in(slot: str) -> str:
    return next(name for name in (f"moved-{number}" for number in count()) if slot_of_workspace(name) == slot)


def test_a_file_can_be_read_in_ranges(router: RouterThread, projects: list[str]) -> None:
    whole = router.http.get(f"/v1/projects/{projects[1]}/db", follow_redirects=True)
    assert whole.content.startswith(b"SQLite format 3")
    url = router.http.get(f"/v1/projects/{projects[1]}/snapshot").json()["url"]
    part = router.http.get(url, headers={"range": "bytes=7-12"})
    assert (part.status_code, part.content) == (206, b"format")
    head = router.http.head(url, headers={"accept-encoding": "identity"})
    assert int(head.headers["content-length"]) == len(router.http.get(url).content)


def test_events_arrive_while_their_stream_is_open(router: RouterThread, projects: list[str]) -> None:
    path = f"/v1/projects/{projects[0]}"
    with router.http.stream("GET", f"{path}/commits?after=0", headers={"accept": "text/event-stream"}) as events:
        router.http.post(f"{path}/mutations", json={"changes": [["s", "note", ["e"], {"text": "news"}]]})
        assert any("news" in line for line in events.iter_lines())


def test_a_shard_sees_the_client_behind_trusted_proxies(router: RouterThread) -> None:  # K23
    headers = {"x-forwarded-for": "6.6.6.6, 203.0.113.7, 127.0.0.1", "x-forwarded-proto": "https"}
    assert router.http.get("/v1/me", headers=headers).json()["user"] == "https-203.0.113.7"


@pytest.mark.slow
def test_a_client_cannot_forge_its_address(shards: InProcessShards) -> None:  # K23
    stolen = sign_client(SHARDS_KEY, 0, "http", "6.6.6.6").decode()
    headers = {"x-forwarded-for": "6.6.6.6", "x-forwarded-proto": "https", "sharelite-client": stolen}
    with router_thread(shards.table, proxies=TrustedProxies("10.0.0.0/8")) as router:
        assert router.http.get("/v1/me?shard=0", headers=headers).json()["user"] == "http-127.0.0.1"


@pytest.mark.parametrize(("key", "shard"), [(bytes(32), 0), (SHARDS_KEY, 1)])
def test_a_shard_refuses_an_address_not_signed_for_it(shards: InProcessShards, key: bytes, shard: int) -> None:  # K23
    answer = shards[0].http.get("/v1/me", headers={"sharelite-client": sign_client(key, shard, "http", "::2").decode()})
    assert answer.status_code == 421


def test_a_shard_checks_the_host_name_that_the_client_used(router: RouterThread) -> None:
    assert router.http.get("/v1/me", headers={"host": "evil.example"}).json()["error"]["code"] == "misdirected"


@pytest.mark.slow
def test_a_dead_shard_fails_only_its_own_workspaces(shards: InProcessShards, projects: list[str]) -> None:  # K24
    with router_thread(shards.table) as router, router.open(projects[0]) as ws:
        shards.stop(1)
        try:
            assert "shard 1 is unavailable" in unavailable(router.http.get(f"/v1/projects/{projects[1]}"))
            with pytest.raises(InvalidStatus, match="503"), router.open(projects[1]):
                pass
            ws.push("b", text="still here")
            wait_for(lambda: "still here" in str(ws.receive()))
            assert router.http.get("/v1/me").status_code == 200
            assert router.http.get("/readyz").json() == {"status": "ready", "unavailable_shards": [1]}
            assert [router.http.get(f"/readyz?shard={number}").status_code for number in (0, 1)] == [200, 503]
        finally:
            shards.start(1)
        wait_for(lambda: router.http.get(f"/v1/projects/{projects[1]}").status_code == 200)


@pytest.mark.slow
def test_swapped_numbers_give_an_error(shards: InProcessShards, projects: list[str], tmp_path: Path) -> None:  # K24
    with router_thread(write_table(tmp_path, {0: [shards[1].url], 1: [shards[0].url]})) as router:
        assert "it is shard 1, not 0" in unavailable(router.http.get(f"/v1/projects/{projects[0]}"))
        assert "it is shard 0, not 1" in unavailable(router.http.get("/readyz"))
        assert router.http.get("/healthz").status_code == 200


@pytest.mark.slow
def test_a_wrong_key_gives_an_error(shards: InProcessShards, projects: list[str], tmp_path: Path) -> None:  # K24
    with router_thread(write_table(tmp_path, {0: [shards[0].url], 1: [shards[1].url]}, bytes(32))) as router:
        assert "another key" in unavailable(router.http.get(f"/v1/projects/{projects[0]}"))


@pytest.mark.slow
def test_a_shard_is_unavailable_until_it_is_listed(
    shards: InProcessShards, projects: list[str], tmp_path: Path
) -> None:  # K24
    with router_thread(write_table(tmp_path, {0: [shards[0].url]})) as router:
        assert router.http.get(f"/v1/projects/{projects[0]}").status_code == 200
        assert "no shard that answers owns slot" in unavailable(router.http.get(f"/v1/projects/{projects[1]}"))
        write_table(tmp_path, {0: [shards[0].url], 1: [shards[1].url]})
        wait_for(lambda: router.http.get(f"/v1/projects/{projects[1]}").status_code == 200)


@pytest.mark.slow
def test_a_server_that_is_no_shard_hides_no_project(
    shards: InProcessShards, projects: list[str], tmp_path: Path
) -> None:  # K24
    with ServerThread(tmp_path / "data") as plain:
        with router_thread(write_table(tmp_path, {0: [shards[0].url], 1: [plain.url]})) as router:
            assert "it is not a shard" in unavailable(router.http.get(f"/v1/projects/{projects[1]}"))


@pytest.mark.slow
def test_a_slot_with_two_claims_is_served_by_neither(shards: InProcessShards) -> None:  # K24
    slots = shards.services(0).catalog.slots
    shards.run(0, slots.put([SlotRecord("ff", "owned", 1)], "test"))
    try:
        with router_thread(shards.table) as router:
            assert "shards 0 and 1 both claim slot ff" in unavailable(router.http.get(project_in("ff")))
            assert router.http.get(project_in("fe")).status_code == 404
    finally:
        shards.run(0, slots.put([SlotRecord("ff", "left", 1, 1)], "test"))


def test_a_body_too_large_for_a_follower_reaches_the_leader(tmp_path: Path) -> None:
    table = write_table(tmp_path, {0: [f"http://127.0.0.1:{free_port()}"]})
    with in_process_cluster(tmp_path, shard=InShard(ShardTable(table), 0), assets=str(tmp_path / "assets")) as cluster:
        wait_for(lambda: cluster.node("a").leading)
        write_table(tmp_path, {0: [cluster[name].url for name in "bac"]})
        with router_thread(table) as router:
            assert [announce_large_body(server.port) for server in (cluster["b"], router)] == [421, 413]


def announce_large_body(port: int) -> int:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)) as connection:
        connection.request("PUT", "/v1/contracts/a", headers={"content-length": str(1 << 30), "expect": "100-continue"})
        return connection.getresponse().status


def test_the_command_routes_until_it_is_stopped(shards: InProcessShards, projects: list[str]) -> None:
    port = free_port()
    with RunningServer(shards.table, "--metrics-port", str(port), command="route") as process:
        wait_for(lambda: process.request("GET", f"/v1/projects/{projects[1]}")[0] == 200)
        metrics = f"http://127.0.0.1:{port}/metrics"
        wait_for(lambda: 'sharelite_router_nodes_up{shard="1"} 1.0' in httpx.get(metrics, timeout=TIMEOUT).text)
    assert process.process is not None and process.process.returncode == 0
    assert "Traceback" not in process.log.read_text()
