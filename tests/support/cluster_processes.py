"""A cluster of real processes on loopback or in network namespaces, for scenarios and benchmarks."""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from scripts.system_tools import find_faketime
from sharelite.cluster.cluster_config import ClusterConfig, NodeAddress, new_key, to_toml
from tests.support.free_ports import free_ports
from tests.support.network_namespaces import Network
from tests.support.server_process import TIMEOUT, RunningServer


class NodeProcess(RunningServer):
    """One node: `sharelite serve DATA --cluster PLAN`. Its Raft process ends with it."""

    def __init__(self, folder: Path, config: ClusterConfig, *options: str, network: Network | None = None) -> None:
        self.name = config.node
        self._network = network
        path = folder / f"{config.node}.toml"
        path.write_text(to_toml(config, "cluster.key"))
        super().__init__(folder / config.node, "--cluster", str(path), *options)
        port = int(config.me.url.rsplit(":", 1)[1])
        self.command[self.command.index("--port") + 1] = str(port)
        self.port = port
        self.url = config.me.url
        if network is not None:
            self.command = [*network.inside(self.name), *self.command]

    def dial(self, timeout: float) -> socket.socket:
        if self._network is None:
            return super().dial(timeout)
        return self._network.dial(self.name, self.port, timeout)

    def connection(self, timeout: float = TIMEOUT) -> http.client.HTTPConnection:
        return NodeConnection(self, timeout)

    def begin(self) -> None:
        """Start without waiting until the node is ready."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.data.parent, env=self._environment, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log,
            )  # fmt: skip

    def wait(self, seconds: float = TIMEOUT) -> None:
        self._wait_until_ready(seconds)

    def stop_cleanly(self) -> bool:
        """Stop the node gracefully. Returns whether it exited with status 0."""
        self.stop()
        assert self.process is not None
        return self.process.returncode == 0

    def wait_for_path(self, path: str) -> None:
        """Wait until GET of this path succeeds, for example until a new leader has created the resource."""
        deadline = time.monotonic() + TIMEOUT
        pause = threading.Event()
        while (status := self.request("GET", path)[0]) != 200:
            assert time.monotonic() < deadline, f"{path}: still {status}"
            pause.wait(0.05)

    def fake_clock(self, how: str) -> None:
        """From the next start, the clocks of the node's processes are wrong. `how`: libfaketime syntax, `+40d x1.1`."""
        self._environment |= {"LD_PRELOAD": _faketime(), "FAKETIME": how, "FAKETIME_DONT_RESET": "1"}

    def set_time(self, how: str) -> None:
        """Set the time of day, for example `+40d`. Running processes notice within a second.

        Call it once before the first start, too.
        """
        path = self.data.parent / f"{self.name}.clock"
        path.with_suffix(".new").write_text(f"{how}\n")
        path.with_suffix(".new").replace(path)  # an empty file would set the clock back
        self._environment |= {"LD_PRELOAD": _faketime(), "FAKETIME_TIMESTAMP_FILE": str(path)}
        self._environment |= {"FAKETIME_CACHE_DURATION": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}

    def skip_time(self, days: float) -> None:
        """Set all clocks this far ahead, as if the time had passed: timers fire, and files are old. Running processes
        notice within a second. Call it once before the first start, too."""
        self.set_time(f"+{days * 86_400:.0f}")
        self._environment |= {"FAKETIME_DONT_FAKE_MONOTONIC": "0", "NO_FAKE_STAT": "1"}

    def raft_pid(self) -> int:
        """The process id of the node's Raft process."""
        children = Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().split()
        return next(int(pid) for pid in children if b"raft.raft_process" in Path(f"/proc/{pid}/cmdline").read_bytes())

    def send(self, number: signal.Signals) -> None:
        """Send a signal to both processes of the node."""
        for pid in (self.pid, self.raft_pid()):
            os.kill(pid, number)


def _faketime() -> str:
    library = find_faketime()
    assert library, "this test needs libfaketime; skip it with `pytest -k 'not clocks'`"
    return library


class NodeConnection(http.client.HTTPConnection):
    """An HTTP connection to a node on any network."""

    def __init__(self, node: NodeProcess, timeout: float) -> None:
        super().__init__("127.0.0.1", node.port, timeout=timeout)
        self._node = node
        self._seconds = timeout

    def connect(self) -> None:
        self.sock = self._node.dial(self._seconds)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


class ClusterProcesses:
    """Nodes by name, on loopback or each on its own machine of a `Network`."""

    def __init__(self, folder: Path, names: str = "abc", *options: str, network: Network | None = None) -> None:
        self.folder = folder
        self.options = options
        self.network = network
        (folder / "cluster.key").write_text(new_key())
        self.addresses = {name: node_address() if network is None else machine_address(network, name) for name in names}
        self.cluster = "c" * 32
        self.nodes = {name: self.new_node(name) for name in names}

    def new_node(self, name: str, joins: bool = False) -> NodeProcess:
        config = ClusterConfig(self.cluster, name, b"", self.addresses, joins)
        return NodeProcess(self.folder, config, *self.options, network=self.network)

    def start(self, *names: str) -> None:
        chosen = [self.nodes[name] for name in names or self.nodes]
        for node in chosen:
            node.begin()
        for node in chosen:
            node.wait()

    def stop(self) -> None:
        for node in self.nodes.values():
            if node.alive:
                node.process.send_signal(signal.SIGTERM)  # type: ignore[union-attr]
        for node in self.nodes.values():
            node.stop()

    def __getitem__(self, name: str) -> NodeProcess:
        return self.nodes[name]

    def running(self) -> list[NodeProcess]:
        return [node for node in self.nodes.values() if node.alive]

    def leader(self) -> NodeProcess:
        """The leader according to the running nodes. Waits until there is one."""
        deadline = time.monotonic() + TIMEOUT
        pause = threading.Event()
        while time.monotonic() < deadline:
            for node in self.running():
                status = cluster_status(node)
                if status is not None and status["leader"] == node.name:
                    return node
            pause.wait(0.05)
        raise AssertionError("no leader was elected")


def cluster_status(node: NodeProcess) -> dict[str, Any] | None:
    """The cluster status that a node reports; None if it does not respond."""
    try:
        with closing(node.connection(3)) as connection:
            connection.request("GET", "/v1/cluster")
            answer = connection.getresponse()
            status: dict[str, Any] = json.load(answer)
            return status if answer.status == 200 else None
    except (OSError, http.client.HTTPException, ValueError):
        return None


def node_address() -> NodeAddress:
    raft, peer, http = free_ports(3)
    return NodeAddress(f"127.0.0.1:{raft}", f"127.0.0.1:{peer}", f"http://127.0.0.1:{http}")


def machine_address(network: Network, name: str) -> NodeAddress:
    """The address of a node on its machine. Clients connect from the same machine; nodes never redirect them."""
    host = network.address(name)
    return NodeAddress(f"{host}:7400", f"{host}:7500", f"http://{host}:8080")


@contextmanager
def cluster_processes(
    folder: Path, *options: str, names: str = "abc", network: Network | None = None
) -> Iterator[ClusterProcesses]:
    cluster = ClusterProcesses(folder, names, *options, network=network)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()
