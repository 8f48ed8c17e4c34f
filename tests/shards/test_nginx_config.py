"""The output of `sharelite shards nginx`, in a real nginx."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest
from msgspec.structs import replace
from websockets.sync.client import connect

from sharelite.cli.commands.shards.nginx_config import nginx_config
from sharelite.common.slots import slot_of_id
from sharelite.shards.shard_status import ShardState
from tests.support.command_line import error_of, output_of
from tests.support.free_ports import free_port
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.nginx_proxy import generated_proxy
from tests.support.project_assets import PIECE, ProjectAssets
from tests.support.router_thread import RouterThread, router_thread
from tests.support.server_thread import TIMEOUT, LiveSocket
from tests.support.tenants import login


class Deployment(NamedTuple):
    shards: InProcessShards
    router: RouterThread

    def config(self) -> str:
        url = self.router.url
        return output_of("shards", "--url", url, "nginx", "--router", url, "--listen", "127.0.0.1:8000")

    def config_with(self, port: int) -> str:
        """The configuration, with another port for shard 1."""
        return self.config().replace(f":{self.shards.ports[1]} ", f":{port} ")


@pytest.fixture(scope="module")
def deployment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    with in_process_shards(tmp_path_factory.mktemp("shards")) as shards, router_thread(shards.table) as router:
        yield Deployment(shards, router)


@contextmanager
def nginx(config: str, folder: Path) -> Iterator[httpx.Client]:
    with generated_proxy(config, folder / "nginx") as url, httpx.Client(base_url=url, timeout=TIMEOUT) as http:
        yield http


def insert(http: httpx.Client, project: str, text: str = "milk") -> httpx.Response:
    """A mutation without an id, which is not safe to repeat."""
    change = ["s", "note", ["n"], {"text": text}]
    return http.post(f"/v1/projects/{project}/mutations", json={"changes": [change]})


def edit_live(http: httpx.Client, project: str) -> int:
    """Returns the version of the edit."""
    with connect(f"ws://{http.base_url.netloc.decode()}/v1/projects/{project}/live", open_timeout=TIMEOUT) as socket:
        live = LiveSocket(socket)
        live.send("hello", protocol=1, client=live.client, cursor=None)
        assert live.receive()["type"] == "welcome"
        live.push(live.client, text="live")
        while (message := live.receive())["type"] != "commits":
            pass
        return int(message["commits"][0]["v"])


@pytest.mark.parametrize("shard", [0, 1])
def test_requests_with_an_id_need_no_router(deployment: Deployment, tmp_path: Path, shard: int) -> None:  # K34
    shards, router = deployment
    project = shards.project(shards.workspace(shard))
    with nginx(deployment.config(), tmp_path) as http:
        assets = ProjectAssets.create(http, shards.workspace(shard))
        before = router.router.requests

        assert edit_live(http, project) == 2
        events = {"accept": "text/event-stream"}
        with http.stream("GET", f"/v1/projects/{project}/commits?after=2", headers=events) as stream:
            assert insert(http, project).json() == {"version": 3}
            event = next(line for line in stream.iter_lines() if "milk" in line)
            assert json.loads(event.removeprefix("data:"))
        asset = assets.add({"scan.bin": bytes(PIECE) + b"end"})
        end = http.get(assets.url(asset) + "scan.bin", headers={"range": "bytes=-3"})

        assert (end.status_code, end.content) == (206, b"end")
        assert router.router.requests == before


def test_messages_between_shards_cannot_come_from_outside(deployment: Deployment, tmp_path: Path) -> None:
    with nginx(deployment.config(), tmp_path) as http:
        before = deployment.router.router.requests
        assert http.post("/internal/shards/0").status_code == http.post("/%69nternal/shards/0").status_code == 404
        assert deployment.router.router.requests == before


def test_an_outdated_configuration_reaches_the_new_owner(deployment: Deployment, tmp_path: Path) -> None:  # K34
    shards, router = deployment
    project = shards.project(shards.workspace(0))
    slot = slot_of_id(project)
    with nginx(deployment.config(), tmp_path) as http:
        output_of("shards", "--url", router.url, "move", slot, "--to", 1, "--wait=10m")

        assert edit_live(http, project) == 2
        assert insert(http, project, "x" * 500_000).json() == {"version": 3}
        assert shards[1].http.get(f"/v1/projects/{project}").json()["version"] == 3
    assert f"    {slot} sharelite_shard_1;" in deployment.config()
    output_of("shards", "--url", router.url, "move", slot, "--to", 0, "--wait=10m")


def test_a_router_gets_the_requests_that_reach_no_node(deployment: Deployment, tmp_path: Path) -> None:  # K34
    project = deployment.shards.project(deployment.shards.workspace(1))
    with nginx(deployment.config_with(free_port()), tmp_path) as http:
        assert insert(http, project).json() == {"version": 2}
        assert edit_live(http, project) == 3


def test_if_a_node_dies_with_a_request_only_a_read_is_sent_again(deployment: Deployment, tmp_path: Path) -> None:
    project = deployment.shards.project(deployment.shards.workspace(1))

    def receive_and_die() -> bytes:
        with node.accept()[0] as connection:
            return connection.recv(65_536)

    with socket.create_server(("127.0.0.1", 0)) as node, ThreadPoolExecutor(1) as thread:
        node.settimeout(TIMEOUT)
        with nginx(deployment.config_with(node.getsockname()[1]), tmp_path) as http:
            write = thread.submit(receive_and_die)
            read = thread.submit(receive_and_die)

            assert insert(http, project).status_code == 502
            forged = {"x-forwarded-for": "203.0.113.7", "sharelite-signature": "forged"}
            assert http.get(f"/v1/projects/{project}", headers=forged).json()["version"] == 1

    assert write.result().startswith(b"POST ") and b"X-Forwarded-For: 127.0.0.1\r\n" in read.result()
    assert b"203.0.113.7" not in read.result() and b"forged" not in read.result()


def test_routers_get_the_slots_that_nginx_cannot_safely_send_to_a_shard() -> None:
    first = ShardState(0, ["http://[::1]:8080"], True, "00-02", 3, False, 0, 0, 0, 0, 0, None)
    others = [
        replace(first, number=1, slots="02-03", urls=["http://b:8080"]),
        replace(first, number=2, slots="04", urls=["https://c"]),
        replace(first, number=3, slots="05", urls=["http://d;}"]),
        replace(first, number=4, slots="", reachable=False),
    ]

    config = nginx_config([first, *others], ["http://router"], ["listen 80"])

    entries = [line.split() for line in config.splitlines() if line.endswith(tuple(f"shard_{n};" for n in range(5)))]
    assert entries == [["00", "sharelite_shard_0;"], ["01", "sharelite_shard_0;"], ["03", "sharelite_shard_1;"]]


def test_a_router_needs_a_plain_address(deployment: Deployment) -> None:
    error = error_of("shards", "--url", deployment.router.url, "nginx", "--router=10.0.0.9", "--listen=[::1]:80 ssl")
    assert "--router 10.0.0.9: expected http://host:port" in error


@pytest.mark.slow
def test_shards_without_keys_are_not_opened_to_the_network_by_nginx(deployment: Deployment, tmp_path: Path) -> None:
    """A stranger could send `Host: localhost`, and would be the operator."""
    command = ["nginx", "--router=http://router", "--listen=localhost:80"]
    for address in ("80", "443 ssl", "[::]:80", "10.0.0.1"):
        error = error_of("shards", "--url", deployment.router.url, *command, "--listen", address)
        assert f"--listen {address} accepts remote connections, which requires --keys" in error
    with in_process_shards(tmp_path, 1, authenticate=login) as shards:
        assert "listen 80;" in output_of("shards", "--url", shards[0].url, "--token=root", *command, "--listen=80")
