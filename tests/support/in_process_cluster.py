"""Three servers of one cluster in this process, over the in-memory port, for tests that need their objects."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from sharelite.app import InCluster, Sharelite, create_app
from sharelite.cluster.cluster_config import ClusterConfig, NodeAddress
from sharelite.replication.cluster_node import ClusterNode
from tests.support.free_ports import free_port
from tests.support.memory_cluster import MemoryCluster
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread

KEY = bytes(range(32))


class InProcessCluster:
    """Nodes by name. `serving` holds the servers of the latest start."""

    def __init__(self, folder: Path, memory: MemoryCluster, names: str = "abc") -> None:
        self.folder = folder
        self.memory = memory
        self.addresses = {
            name: NodeAddress("memory", f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}") for name in names
        }
        self.serving: dict[str, ServerThread] = {}

    def app(self, name: str, **options: Any) -> Sharelite:
        config = ClusterConfig("c" * 32, name, KEY, self.addresses)
        port = self.memory.port(name)
        # A node with a journal is already a member of its cluster.
        (self.folder / name / "raft" / "journal").mkdir(parents=True, exist_ok=True)
        return create_app(self.folder / name, cluster=InCluster(config, lambda *_: port), **options)

    def start(self, *names: str, **options: Any) -> None:
        """Start these nodes together: none becomes ready without a majority."""
        starting = []
        for name in names or self.addresses:
            self.serving[name] = serving = ServerThread(self.folder / name, self.app(name, **options))
            thread = threading.Thread(target=serving.__enter__)
            thread.start()
            starting.append(thread)
        for thread in starting:
            thread.join(TIMEOUT)
            assert not thread.is_alive()

    def run(self, name: str, work: Any) -> Any:
        """Run a coroutine on the event loop of a node."""
        return asyncio.run_coroutine_threadsafe(work, self[name].loop).result(TIMEOUT)

    def node(self, name: str) -> ClusterNode:
        found = self.serving[name].app.state.backend.node
        assert isinstance(found, ClusterNode)
        return found

    def project(self, at: str = "a", contract: dict[str, Any] = NOTES) -> str:
        """Create a project, of notes by default, at one node and wait until all nodes know it."""
        created = self[at].project(contract=contract)
        deadline = time.monotonic() + TIMEOUT
        for serving in self.serving.values():
            while serving.http.get(f"/v1/projects/{created}").status_code != 200:
                assert time.monotonic() < deadline
                time.sleep(0.01)
        return created

    def stop(self) -> None:
        for serving in self.serving.values():
            serving.stop()

    def __getitem__(self, name: str) -> ServerThread:
        return self.serving[name]


@contextmanager
def in_process_cluster(folder: Path, **options: Any) -> Iterator[InProcessCluster]:
    with MemoryCluster("a", "b", "c").running() as memory:
        created = InProcessCluster(folder, memory)
        created.start(**options)
        try:
            yield created
        finally:
            created.stop()
