"""Clusters of real Raft processes on loopback, for tests and benchmarks. Records are bytes; SQLite is not involved."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from sharelite.cluster.raft.journal import JournalSizes
from sharelite.cluster.raft.message_guard import RaftTiming
from sharelite.cluster.raft.process_pipe import Setup
from sharelite.cluster.raft.raft_client import RaftClient
from sharelite.cluster.raft_port import Member, RaftRole
from tests.support.free_ports import free_port, free_ports

KEY = bytes(range(32))
TIMEOUT = 60.0
SMALL = JournalSizes(segment=256 << 10, grow=64 << 10, cache=1 << 20, keep=64 << 10)
#: Seconds, for a busy machine.
STEADY = RaftTiming(heartbeat=0.1, election=1.0)


class RecordingOwner:
    """An owner that stores what it receives, and lets tests wait for it."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.records: list[tuple[int, bytes]] = []
        self.manifests: list[tuple[int, bytes]] = []
        self.roles: list[RaftRole] = []
        self.failure: str | None = None

    def on_record(self, index: int, term: int, payload: bytes) -> None:
        with self.changed:
            self.records.append((index, payload))
            self.changed.notify_all()

    def on_role(self, role: RaftRole) -> None:
        with self.changed:
            self.roles.append(role)
            self.changed.notify_all()

    def on_manifest(self, index: int, term: int, manifest: bytes) -> None:
        with self.changed:
            self.manifests.append((index, manifest))
            self.records.clear()
            self.changed.notify_all()

    def on_failure(self, why: str) -> None:
        with self.changed:
            self.failure = why
            self.changed.notify_all()

    def wait(self, until: Callable[[], Any], seconds: float = TIMEOUT) -> None:
        with self.changed:
            assert self.changed.wait_for(until, seconds), self.describe()

    def describe(self) -> str:
        newest = self.records[-1] if self.records else None
        return f"{len(self.records)} records, the newest {newest}, roles {self.roles[-3:]}, failure {self.failure}"

    @property
    def payloads(self) -> list[bytes]:
        with self.changed:
            return [payload for _, payload in self.records]


class RealCluster:
    """Nodes 0, 1, 2 ... of one cluster, in one folder."""

    def __init__(self, folder: Path, nodes: int = 3, sizes: JournalSizes = SMALL, timing: RaftTiming = STEADY) -> None:
        self.folder = folder
        self._sizes = sizes
        self._timing = timing
        ports = free_ports(nodes)
        self.founders = tuple(Member(f"n{index}", 1, f"127.0.0.1:{port}") for index, port in enumerate(ports))
        self.members = dict(enumerate(self.founders))
        self.handles: dict[int, RaftClient] = {}
        self.owners: dict[int, RecordingOwner] = {}

    def __enter__(self) -> RealCluster:
        for index in self.members:
            self.start(index)
        return self

    def __exit__(self, *_: object) -> None:
        for handle in self.handles.values():
            handle.stop()

    def setup(self, index: int, **more: Any) -> Setup:
        member = self.members[index]
        founders = self.founders if member in self.founders else ()
        options: dict[str, Any] = {
            "key": KEY,
            "timing": self._timing,
            "sizes": self._sizes,
            "founders": founders,
        } | more
        return Setup(self.folder / f"{member.id}", "cluster", member, **options)

    def start(self, index: int, **more: Any) -> RecordingOwner:
        self.handles[index] = RaftClient(self.setup(index, **more))
        owner = self.owners[index] = RecordingOwner()
        self.handles[index].start(owner)
        return owner

    def kill(self, index: int) -> None:
        """kill -9. Returns after the node's owner has noticed."""
        pid = self.handles[index].pid
        assert pid is not None
        os.kill(pid, signal.SIGKILL)
        self.owners[index].wait(lambda: self.owners[index].failure is not None)

    def join(self, incarnation: int = 1, node: str = "") -> int:
        """Start a node that is not a member yet, on its own port."""
        index = max(self.members) + 1
        self.members[index] = Member(node or f"n{index}", incarnation, f"127.0.0.1:{free_port()}")
        self.start(index)
        return index

    def leader(self, seconds: float = TIMEOUT) -> int:
        """The node that leads. Waits until there is one."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            for index, handle in self.handles.items():
                if handle.role.leader and self.owners[index].failure is None:
                    return index
            threading.Event().wait(0.01)
        raise AssertionError(f"no leader was elected: {[owner.describe() for owner in self.owners.values()]}")

    def write(self, payload: bytes, seconds: float = TIMEOUT) -> None:
        """Propose to the current leader until the record is acknowledged. It may end up in the log several times."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            index = self.leader()
            if self.handles[index].propose(payload).result(seconds) == "committed":
                return
        raise AssertionError("nothing was acknowledged")

    def wait_for_record(self, payload: bytes, *indexes: int) -> None:
        """Wait until these nodes have received this record."""
        for index in indexes or self.members:
            owner = self.owners[index]
            owner.wait(lambda owner=owner: any(one == payload for _, one in owner.records[-2000:]))  # type: ignore[misc]
