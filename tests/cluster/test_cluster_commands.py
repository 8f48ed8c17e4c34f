"""`sharelite cluster` with real processes (SPEC K20): a single server becomes a cluster and keeps all its data."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import httpx
import msgspec
import pytest

from sharelite.cluster.cluster_config import read_cluster_config
from sharelite.replication.replica_folders import WITHDRAWN_FOLDER, ReplicaFault
from tests.support.cluster_workload import position
from tests.support.command_line import error_of, output_of
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.free_ports import free_port
from tests.support.import_export import import_file
from tests.support.lanes import long_except
from tests.support.network_namespaces import network
from tests.support.server_process import ROOT, RunningServer
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for

CLIENT = "c" * 32


class GrowingCluster:
    """A single server, and the configurations of the cluster whose first node it becomes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.nodes = {"a": RunningServer(folder / "a")}

    def init(self) -> None:
        a = self.nodes["a"]
        ports = self.ports(a)
        output_of("cluster", "init", self.configs, "--data", a.data, "--node", "a=127.0.0.1", *ports)
        a.command += ["--cluster", str(self.configs / "a.toml")]
        a.start()

    def add(self, name: str) -> None:
        node = self.nodes[name] = RunningServer(self.folder / name, "--cluster", str(self.configs / f"{name}.toml"))
        output_of("cluster", "add", self.configs / "a.toml", f"{name}=127.0.0.1", *self.ports(node))
        node.start()

    @property
    def configs(self) -> Path:
        return self.folder / "configs"

    @staticmethod
    def ports(node: RunningServer) -> tuple[str, ...]:
        raft = free_port()
        peer = free_port()
        return "--raft-port", str(raft), "--peer-port", str(peer), "--http-port", str(node.port)

    def status(self, node: str) -> str:
        return output_of("cluster", "--url", self.nodes[node].url, "status")


@pytest.fixture
def growing(tmp_path: Path) -> Iterator[GrowingCluster]:
    created = GrowingCluster(tmp_path)
    try:
        yield created
    finally:
        for node in created.nodes.values():
            node.stop()


def content(server: RunningServer) -> list[Any]:
    """Everything that clients see: projects, commits, snapshots and their bytes."""
    found: list[Any] = []
    for each in server.request("GET", "/v1/projects?level=strict")[1]["projects"]:
        path = f"/v1/projects/{each['id']}"
        snapshot = server.request("GET", f"{path}/snapshot")[1]
        commits = server.request("GET", f"{path}/commits?after=0")[1]["commits"]
        content = httpx.get(f"{server.url}{snapshot['url']}").raise_for_status().content
        summary = {key: each[key] for key in ("id", "name", "contract", "created", "by", "version", "updated")}
        snapshot["url"] = snapshot["url"].split("?")[0]  # The query is a signature that expires.
        found.append((summary, commits, snapshot, content))
    return found


def edit(server: RunningServer, project: str, counter: int) -> tuple[int, Any]:
    body = {"id": [CLIENT, counter], "changes": [["i", "note", [f"n{counter}"], {"text": "x"}]]}
    return server.request("POST", f"/v1/projects/{project}/mutations", body)


def test_a_single_server_becomes_a_cluster_and_keeps_its_data(growing: GrowingCluster) -> None:  # K20
    alone = growing.nodes["a"]
    alone.start()
    project = alone.create("notes", NOTES)
    answers = [edit(alone, project, counter) for counter in range(1, 21)]
    with httpx.Client(base_url=alone.url) as http:
        import_file(http, database_bytes(growing.folder / "sample.db", SAMPLE), "sample.db")
    before = content(alone)
    alone.stop()
    place = position(alone.data, project)
    growing.init()
    assert content(alone) == before and len(before) == 2
    assert [edit(alone, project, counter) for counter in range(1, 21)] == answers, (
        "a repeated request must get the same answer"
    )
    growing.add("b")
    growing.add("c")
    for node in growing.nodes.values():
        assert [each[:2] for each in content(node)] == [each[:2] for each in before]
        for summary, _, _, snapshot_bytes in before:  # A URL from one node works at all of them.
            url = alone.request("GET", f"/v1/projects/{summary['id']}/snapshot")[1]["url"]
            assert httpx.get(f"{node.url}{url}").raise_for_status().content == snapshot_bytes
    assert [line.split()[:2] for line in growing.status("b").splitlines()[1:]] == [
        ["a", "leader"], ["b", "follower"], ["c", "follower"],
    ]  # fmt: skip
    alone.kill()
    assert edit(growing.nodes["c"], project, 21)[0] == 200
    for node in growing.nodes.values():
        node.stop()
    assert position(growing.nodes["b"].data, project)[0] == place[0], "the epoch is the same"


def in_a_cluster(growing: GrowingCluster) -> tuple[RunningServer, str]:
    """A former single server, now stopped as the first node of a cluster, and its project."""
    first = growing.nodes["a"]
    first.start()
    project = first.create("notes", NOTES)
    first.stop()
    growing.init()
    return first, project


def test_the_last_node_of_a_cluster_becomes_a_single_server(growing: GrowingCluster) -> None:  # K20
    a, project = in_a_cluster(growing)
    answers = [edit(a, project, counter) for counter in range(1, 21)]
    a.kill()
    for words in (("serve", a.data), ("cluster", "leave", a.data)):
        assert "with --cluster" in error_of(*words)
    a.start()
    a.stop()
    output_of("cluster", "leave", a.data)
    del a.command[-2:]  # --cluster CONFIG
    a.start()
    assert [edit(a, project, counter) for counter in range(1, 21)] == answers
    assert edit(a, project, 21) == (200, {"version": 22})


def test_a_node_with_a_project_out_of_service_cannot_leave(growing: GrowingCluster) -> None:  # K20
    a, project = in_a_cluster(growing)
    a.stop()
    marker = a.data / WITHDRAWN_FOLDER / project
    marker.parent.mkdir()
    marker.write_bytes(msgspec.json.encode(ReplicaFault("no majority of the nodes has the same data")))
    assert f"project {project} is out of service" in error_of("cluster", "leave", a.data)
    a.start()  # the only member is a majority
    wait_for(lambda: not marker.exists())
    a.stop()
    output_of("cluster", "leave", a.data)


def test_a_node_can_continue_alone_after_losing_its_cluster(growing: GrowingCluster) -> None:  # K21
    _, project = in_a_cluster(growing)
    growing.add("b")
    growing.add("c")
    b = growing.nodes["b"]
    answers = [edit(b, project, counter) for counter in range(1, 21)]
    for node in growing.nodes.values():
        node.kill()
    assert (
        "a, c may have newer data" in (message := error_of("cluster", "leave", b.data))
        and "--without-others" in message
    )
    assert "start it with --cluster" in error_of("cluster", "leave", b.data, "--without-others", "--yes")
    b.start()
    assert [edit(b, project, counter) for counter in range(1, 21)] == answers
    b.stop()
    output_of("cluster", "leave", b.data)
    del b.command[-2:]  # --cluster CONFIG
    b.start()
    assert [edit(b, project, counter) for counter in range(1, 22)] == [*answers, (200, {"version": 22})]


@pytest.mark.parametrize("in_cluster", long_except([True, False], True))
def test_a_node_killed_while_leaving_continues_alone(growing: GrowingCluster, in_cluster: bool) -> None:  # K20
    a, project = in_a_cluster(growing)
    answers = [edit(a, project, counter) for counter in range(1, 21)]
    a.stop()
    (a.data / "raft").rename(a.data / "raft.left")
    if not in_cluster:
        del a.command[-2:]
    for known in (20, 21):
        a.start()
        assert [edit(a, project, counter) for counter in range(1, known + 1)] == answers
        answers.append(edit(a, project, known + 1))
        a.stop()


def test_a_data_directory_joins_a_cluster_only_once(growing: GrowingCluster) -> None:  # K20
    alone = growing.nodes["a"]
    alone.start()
    assert "in use" in error_of("cluster", "init", growing.configs, "--data", alone.data, "--node", "a=127.0.0.1")
    alone.stop()
    growing.configs.mkdir()
    (growing.configs / "cluster.key").touch()
    before = (alone.data / "node.json").read_bytes()
    assert "already exists" in error_of(
        "cluster", "init", growing.configs, "--data", alone.data, "--node", "b=127.0.0.1"
    )
    assert (alone.data / "node.json").read_bytes() == before
    (growing.configs / "cluster.key").unlink()
    growing.init()
    alone.stop()
    other = growing.folder / "other"
    assert "node a of a cluster" in error_of("cluster", "init", other, "--data", alone.data, "--node", "b=127.0.0.1")
    assert not other.exists()


@pytest.mark.parametrize("hosts", ["ab", "abcd", "abcdef", "aab"])
def test_a_cluster_starts_with_one_three_or_five_nodes(tmp_path: Path, hosts: str) -> None:  # K20
    nodes = [arg for name in hosts for arg in ("--node", f"{name}=10.0.0.1")]
    message = error_of("cluster", "init", tmp_path / "configs", *nodes)
    assert "same name" in message if hosts == "aab" else "3 or 5" in message
    assert not (tmp_path / "configs").exists()


@pytest.mark.slow
@pytest.mark.parametrize("which", ["raft", "peer"])
def test_a_used_cluster_port_is_reported(tmp_path: Path, which: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        ports = {"raft": free_port(), "peer": free_port(), "http": free_port(), which: port}
        named = [arg for name, number in ports.items() for arg in (f"--{name}-port", str(number))]
        output_of("cluster", "init", tmp_path / "configs", "--node", "a=127.0.0.1", *named)
        config = tmp_path / "configs" / "a.toml"
        message = error_of("serve", tmp_path / "data", "--port", ports["http"], "--cluster", config)
    assert f"127.0.0.1:{port}" in message and "in use" in message, message


#: A length of 2 GiB; an endless request head; a websocket whose first frame is 2 GiB; nothing.
HOSTILE_PAYLOADS = (
    b"\x7f\xff\xff\xff" + bytes(1024),
    b"GET / HTTP/1.1\r\nX-A: " + b"a" * 4_000_000,
    b"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n\x82\xff" + (2 << 30).to_bytes(8, "big") + bytes(1 << 20),
    b"",
)


@pytest.mark.parametrize("port", ["raft", "peer"])
def test_unauthenticated_connections_use_little_memory(growing: GrowingCluster, port: str) -> None:  # K19
    growing.nodes["a"].start()
    growing.nodes["a"].stop()
    growing.init()
    host, _, target_port = getattr(read_cluster_config(growing.configs / "a.toml").me, port).rpartition(":")
    node = growing.nodes["a"]
    pids = [node.pid, *map(int, Path(f"/proc/{node.pid}/task/{node.pid}/children").read_text().split())]
    owned = growing.folder / "owned"
    payloads = [*HOSTILE_PAYLOADS, f"cos\nsystem\n(S'touch {owned}'\ntR.".encode()]
    send_payloads(host, int(target_port), payloads, 5)
    before = [resident_bytes(pid) for pid in pids]
    before_files = files(pids)
    send_payloads(host, int(target_port), payloads, 60)
    growth = [resident_bytes(pid) - was for pid, was in zip(pids, before, strict=True)]
    assert max(growth) < 4 << 20, growth  # 32 unfinished TLS handshakes take up to 3 MiB
    with ExitStack() as silent:  # New connections replace silent ones.
        for number in range(300):
            connection = silent.enter_context(socket.create_connection((host, int(target_port)), 60))
            connection.sendall(b"GET"[: number % 4])
        wait_while_running(lambda: files(pids) < before_files + 100, node.process)
    assert not owned.exists()
    assert edit(node, node.create("goes on", NOTES), 1)[0] == 200


def send_payloads(host: str, port: int, payloads: list[bytes], times: int) -> None:
    """Send all of them at once, this many times."""
    for _ in range(times):
        with ExitStack() as stack:
            for what in payloads:
                connection = stack.enter_context(socket.create_connection((host, port), 60))
                with suppress(OSError):
                    connection.sendall(what)


def resident_bytes(pid: int) -> int:
    """Resident memory of a process in bytes."""
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * 4096


def files(pids: list[int]) -> int:
    """The number of files that these processes have open."""
    return sum(len(list(Path(f"/proc/{pid}/fd").iterdir())) for pid in pids)


@pytest.mark.long
def test_make_cluster_stops_all_its_nodes(tmp_path: Path) -> None:
    """Needs a separate network namespace, because the ports are fixed."""
    folder = tmp_path / "cluster"
    with network("a") as wires, (tmp_path / "log").open("w+b") as log:
        command = [*wires.inside("a"), sys.executable, str(ROOT / "scripts" / "cluster.py"), str(folder)]
        process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        try:
            wait_while_running(lambda: b"Ctrl-C stops all" in (tmp_path / "log").read_bytes(), process)
            assert len(processes(folder)) == 3
        finally:
            process.terminate()
            process.wait(60)
        assert processes(folder) == []


def wait_while_running(condition: Callable[[], bool], process: subprocess.Popen[bytes] | None) -> None:
    deadline = time.monotonic() + 180
    pause = threading.Event()
    while not condition():
        assert time.monotonic() < deadline and process is not None and process.poll() is None
        pause.wait(0.2)


def processes(folder: Path) -> list[int]:
    """The processes that serve a data directory in this folder."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            words = path.read_bytes().split(b"\0")
            if b"serve" in words and any(arg.startswith(f"{folder}/".encode()) for arg in words):
                found.append(int(path.parent.name))
    return found
