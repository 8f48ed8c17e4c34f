"""A router while slots move, and while nodes die or hang (SPEC K23, K24)."""

from __future__ import annotations

import asyncio
import http.client
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from sharelite.catalog.catalog_records import SlotRecord
from sharelite.common.errors import Unavailable
from sharelite.config import Limits
from sharelite.router.router_server import ShardWithoutKeys
from sharelite.router.shard_node import RouterTiming
from sharelite.shards.slot_map import SlotMap, SlotMoving
from tests.support.router_thread import RouterThread, router_thread
from tests.support.scripted_shard import Handler, ScriptedShard, project_in, scripted_shard, table_of
from tests.support.server_thread import TIMEOUT
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

PATH = project_in("00")
OTHER = project_in("80")
#: Only requests make the router ask, and they wait for a move for as long as it takes.
ON_DEMAND = RouterTiming(check=10 * TIMEOUT, answer=10 * TIMEOUT, move=TIMEOUT)
IMPATIENT = RouterTiming(check=0.1, answer=1, move=0.1)
PREFLIGHT = {"origin": "https://app.example", "access-control-request-method": "POST"}


@pytest.fixture
def first() -> Iterator[ScriptedShard]:
    with scripted_shard(0, "00") as shard:
        yield shard


@pytest.fixture
def second() -> Iterator[ScriptedShard]:
    with scripted_shard(1, "80") as shard:
        yield shard


@pytest.fixture
def router(first: ScriptedShard, second: ScriptedShard, tmp_path: Path) -> Iterator[RouterThread]:
    with router_thread(table_of(tmp_path, first, second), timing=ON_DEMAND) as started:
        yield started


def give_up(shard: ScriptedShard) -> None:
    shard.records = [SlotRecord("00", "leaving", 2, 1)]
    shard.script = Handler.refuse


def take_over(shard: ScriptedShard) -> None:
    shard.records = [*shard.records, SlotRecord("00", "owned", 2)]


def node_for(router: RouterThread, path: str = PATH) -> str | None:
    node: str | None = router.http.get(path).headers.get("x-node")
    return node


def test_a_write_waits_for_a_move(router: RouterThread, first: ScriptedShard, second: ScriptedShard) -> None:  # K23
    give_up(first)
    with ThreadPoolExecutor() as threads:
        answer = threads.submit(router.http.post, PATH, content=b"edit")
        wait_for(lambda: first.received)
        take_over(second)
        assert (answer.result().content, answer.result().headers["x-node"]) == (b"edit", second.url)
    assert len(first.received) == len(second.received) == 1


def test_a_large_body_is_for_the_client_to_repeat(
    router: RouterThread, first: ScriptedShard, second: ScriptedShard
) -> None:
    def read_and_refuse(handler: Handler) -> None:
        handler.body()
        handler.refuse()

    give_up(first)
    take_over(second)
    first.script = read_and_refuse
    body = bytes(1 << 20)
    assert router.http.post(PATH, content=body).json()["error"]["code"] == "unavailable"
    wait_for(lambda: router.http.post(PATH, content=body).content == body)


def test_a_move_that_is_stuck_gives_an_error(first: ScriptedShard, second: ScriptedShard, tmp_path: Path) -> None:
    give_up(first)
    with router_thread(table_of(tmp_path, first, second), timing=RouterTiming(answer=TIMEOUT, move=0.1)) as router:
        assert "slot 00 is moving to shard 1" in router.http.get(PATH).text
    with router_thread(table_of(tmp_path, first)) as router:
        assert "shard 1 is missing from the router's shard table" in router.http.get(PATH).text


def test_a_slot_is_found_after_its_old_shard_has_gone(
    router: RouterThread, first: ScriptedShard, second: ScriptedShard
) -> None:  # K23
    take_over(second)
    first.stop()
    assert router.http.post(PATH, content=b"edit").headers["x-node"] == second.url


def test_a_query_picks_the_shard_only_without_a_slot(
    router: RouterThread, first: ScriptedShard, second: ScriptedShard
) -> None:
    paths = ("/v1/backup?shard=0", "/metrics?a=b&shard=1", PATH + "?shard=1")
    assert [node_for(router, path) for path in paths] == [first.url, second.url, first.url]
    assert router.http.get("/metrics?shard=2").status_code == 404


def test_a_page_may_send_a_request_for_a_dead_shard(
    router: RouterThread, first: ScriptedShard, second: ScriptedShard
) -> None:
    first.stop()
    assert router.http.options(PATH, headers=PREFLIGHT).headers["x-node"] == second.url
    second.stop()
    answer = router.http.options(PATH, headers=PREFLIGHT)
    assert answer.is_success and "authorization" in answer.headers["access-control-allow-headers"]


def test_requests_follow_the_leader_of_a_cluster(first: ScriptedShard, tmp_path: Path) -> None:
    first.is_leading = False
    with scripted_shard(0, "00") as leader:
        with router_thread(table_of(tmp_path, first, leader), timing=RouterTiming(0.1, TIMEOUT, TIMEOUT)) as router:
            assert {node_for(router) for _ in range(5)} == {leader.url}
            first.is_leading = True
            leader.is_leading = False
            wait_for(lambda: node_for(router) == first.url)
            first.stop()
            assert node_for(router) == leader.url


def test_a_node_that_hangs_is_left(first: ScriptedShard, tmp_path: Path) -> None:
    first.is_leading = False
    with (
        scripted_shard(0, "00") as leader,
        router_thread(table_of(tmp_path, first, leader), timing=IMPATIENT) as router,
    ):
        wait_for(lambda: node_for(router) == leader.url)
        leader.is_awake.clear()
        wait_for(lambda: node_for(router) == first.url)


def test_a_flood_for_a_shard_that_hangs_leaves_room_for_others(
    first: ScriptedShard, second: ScriptedShard, tmp_path: Path
) -> None:  # K24
    table = table_of(tmp_path, first, second)
    timing = RouterTiming(check=0.2, answer=10 * TIMEOUT)
    with router_thread(table, limits=Limits(connections=10), timing=timing) as router, ExitStack() as stack:
        first.is_awake.clear()
        wait_for(lambda: first.is_hanging and router.router.nodes.best[0].is_late)
        for _ in range(5):
            waiting = stack.enter_context(closing(http.client.HTTPConnection("127.0.0.1", router.port)))
            waiting.request("GET", PATH)
        wait_for(lambda: router.router.requests == 5)
        assert "too many requests are waiting" in router.http.get(PATH).text
        assert node_for(router, OTHER) == second.url


def test_a_server_without_the_key_gets_no_request(first: ScriptedShard, tmp_path: Path) -> None:  # K24
    first.key = bytes(32)
    with router_thread(table_of(tmp_path, first)) as router:
        assert "does not have the key" in router.http.get(PATH).text
    assert not first.received


def test_shards_without_keys_are_not_opened_to_the_network(
    first: ScriptedShard, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # P14
    monkeypatch.setattr("sharelite.router.router_server.is_loopback", lambda host: False)  # tests stay on loopback
    with router_thread(table_of(tmp_path, first), timing=RouterTiming(check=0.1, answer=TIMEOUT)) as router:
        first.has_authentication = False
        wait_for(lambda: "without --keys" in router.http.get(PATH).text)
    with pytest.raises(ShardWithoutKeys, match="shard 0"), router_thread(table_of(tmp_path, first)):
        pass


def test_a_shard_with_https_needs_a_trusted_certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = Ed25519PrivateKey.generate()
    name = x509.Name.from_rfc4514_string("CN=shard")
    validity = datetime(2000, 1, 1, tzinfo=UTC), datetime(2999, 1, 1, tzinfo=UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *validity)
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), False)
    pem = tmp_path / "shard.pem"
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    pem.write_bytes(secret + builder.sign(key, None).public_bytes(Encoding.PEM))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)
    with scripted_shard(0, "00", tls=tls) as shard:
        with router_thread(table_of(tmp_path, shard)) as router:
            assert router.http.get(PATH).status_code == 503
        monkeypatch.setenv("SSL_CERT_FILE", str(pem))
        with router_thread(table_of(tmp_path, shard)) as router:
            assert router.http.post(PATH, content=bytes(1 << 20)).content == bytes(1 << 20)


def test_searches_share_their_requests_and_skip_a_shard_that_hangs() -> None:  # K24
    records = {0: [SlotRecord("00", "owned", 1), SlotRecord("01", "leaving", 2, 1)], 1: []}
    asked: list[int] = []

    async def fetch(shard: int) -> list[SlotRecord]:
        asked.append(shard)
        return records[shard] if shard in records else await asyncio.Future[list[SlotRecord]]()

    async def search() -> None:
        slot_map = SlotMap(lambda: [0, 1, 2], fetch)
        assert set(await asyncio.gather(*[slot_map.find("00") for _ in range(100)])) == {0}
        assert asked == [0, 1, 2]
        with pytest.raises(SlotMoving):
            await slot_map.find("01")
        await slot_map.close()

    asyncio.run(asyncio.wait_for(search(), TIMEOUT))


def test_a_search_fails_without_waiting_for_a_shard_that_was_down() -> None:
    async def search() -> None:
        async def fetch(shard: int) -> list[SlotRecord]:
            if slot_map.problems:
                await asyncio.Future()
            raise Unavailable("down")

        slot_map = SlotMap(lambda: [0], fetch)
        await slot_map.refresh()
        with pytest.raises(Unavailable, match="no shard that answers"):
            await slot_map.find("00")
        await slot_map.close()

    asyncio.run(asyncio.wait_for(search(), TIMEOUT))
