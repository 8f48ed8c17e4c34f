"""An in-memory cluster: the Raft port (`server/cluster/raft_port.py`) without network, disk or randomness.

    cluster = MemoryCluster("a", "b", "c")
    cluster.port("a").start(owner)          # each node has an owner; "a" leads
    done = cluster.port("a").propose(b"...")
    cluster.run()                           # deliver everything, on this thread

Nothing is delivered until `run()`. `with cluster.running():` delivers on one thread per port, as the real port does.
Faults: `cut`, `heal`, `elect`, `hold` (the leader appends, followers receive nothing), `release`.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TypeVar
from unittest.mock import Mock

from sharelite.cluster.cluster_replicator import ClusterReplicator, ReplicatorHost
from sharelite.cluster.raft_port import (
    RECORD_LIMIT,
    Member,
    MembershipRejected,
    Proposal,
    RaftListener,
    RaftNotLeader,
    RaftRole,
    Status,
)
from sharelite.common.errors import TooLarge

T = TypeVar("T")


@dataclass(slots=True)
class _Record:
    index: int
    term: int
    payload: bytes


@dataclass(slots=True)
class _Held:
    """An entry that only the leader has appended."""

    node: str
    record: _Record
    future: Future[Proposal]


@dataclass(slots=True)
class _Log:
    """The committed entries, and how many of them were compacted."""

    records: list[_Record] = field(default_factory=list)
    trimmed: tuple[int, int, bytes] | None = None
    last: int = 0


class MemoryPort:
    """One node of a MemoryCluster. Its callbacks run in `MemoryCluster.run` or on the port's own thread."""

    def __init__(self, cluster: MemoryCluster, member: Member) -> None:
        self.member = member
        self._cluster = cluster
        self._owner: RaftListener | None = None
        self._callbacks: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._failed = False
        self.sent = 0
        self.delivered = 0
        self.role = RaftRole(False, 0, None)

    def start(self, owner: RaftListener) -> None:
        self._owner = owner
        with self._cluster.lock:
            self._cluster.node_started(self)

    def propose(self, payload: bytes) -> Future[Proposal]:
        if len(payload) > RECORD_LIMIT:
            raise TooLarge("a record", len(payload), RECORD_LIMIT)
        with self._cluster.lock:
            return self._cluster.propose(self, payload)

    def read_barrier(self, strict: bool) -> Future[int]:
        future: Future[int] = Future()
        with self._cluster.lock:
            if self._cluster.is_confirmed_leader(self):
                index = self._cluster.log.last
                self.post(lambda: _set(future, index))
            else:
                leader = self._cluster.leader
                self.post(lambda: future.set_exception(RaftNotLeader(leader)))
        return future

    def trim(self, upto: int, manifest: bytes) -> None:
        with self._cluster.lock:
            self._cluster.trim(upto, manifest)

    def status(self) -> Future[Status]:
        future: Future[Status] = Future()
        with self._cluster.lock:
            found = self._cluster.status(self)
        self.post(lambda: _set(future, found))
        return future

    def add(self, member: Member) -> Future[None]:
        with self._cluster.lock:
            return self._cluster.change(self, lambda: self._cluster.join(member))

    def remove(self, node: str) -> Future[None]:
        with self._cluster.lock:
            if node == self.member.node:
                return _failed(MembershipRejected("the leader cannot be removed: transfer leadership first"))
            return self._cluster.change(self, lambda: self._cluster.leave(node))

    def transfer(self, node: str | None = None) -> Future[None]:
        with self._cluster.lock:
            others = [other for other in self._cluster.reachable() if other != self.member.node]
            successor = node or (others[0] if others else None)
            if successor not in others:
                return _failed(MembershipRejected("no other node is connected and up to date; try again"))
            return self._cluster.change(self, lambda: self._cluster.lead(successor))

    def stop(self) -> None:
        with self._cluster.lock:
            self._cluster.node_stopped(self)
        self._owner = None

    def post(self, call: Callable[[], None]) -> None:
        self._callbacks.put(call)

    def drain(self) -> bool:
        """Run the pending callbacks. Returns False if there were none."""
        ran = False
        while True:
            try:
                call = self._callbacks.get_nowait()
            except queue.Empty:
                return ran
            if call is not None:
                ran = True
                self._run(call)

    def serve(self) -> None:
        """Deliver on the port's own thread until `end`."""
        while (call := self._callbacks.get()) is not None:
            self._run(call)

    def end(self) -> None:
        self._callbacks.put(None)

    def deliver(self, record: _Record, future: Future[Proposal] | None = None) -> None:
        self.sent = record.index
        owner = self._owner

        def call() -> None:
            if owner is not None and owner is self._owner:
                owner.on_record(record.index, record.term, record.payload)
                self.delivered = record.index
            if future is not None:
                _set(future, "committed")

        self.post(call)

    def install(self, index: int, term: int, manifest: bytes) -> None:
        self.sent = index
        owner = self._owner

        def call() -> None:
            if owner is not None and owner is self._owner:
                owner.on_manifest(index, term, manifest)
                self.delivered = index

        self.post(call)

    def set_role(self, role: RaftRole) -> None:
        owner = self._owner

        def call() -> None:
            if owner is not None and owner is self._owner and role != self.role:
                self.role = role
                owner.on_role(role)

        self.post(call)

    def fail(self, why: str) -> None:
        """Fail as if the Raft process had been killed."""
        with self._cluster.lock:
            self._cluster.node_stopped(self)
        self._end(why)

    def _end(self, why: str) -> None:
        owner = self._owner
        self._owner = None
        if owner is not None:
            self.post(lambda: owner.on_failure(why))

    def _run(self, call: Callable[[], None]) -> None:
        try:
            call()
        except Exception as problem:
            self.fail(f"the owner raised {problem!r}")


class MemoryCluster:
    """Nodes that share one log. The first node is the first leader, in whatever order the nodes start."""

    def __init__(self, *nodes: str) -> None:
        self.lock = threading.RLock()
        self.log = _Log()
        self.term = 0
        self.leader: str | None = None
        self._ports = {node: MemoryPort(self, Member(node, 1, f"memory:{at}")) for at, node in enumerate(nodes, 1)}
        self._members = set(nodes)
        self._up: set[str] = set()
        self._cut: set[str] = set()
        self.holding = False
        self.held: list[_Held] = []
        self._threads: dict[str, threading.Thread] = {}
        self._threaded = False

    def replicator(self, name: str) -> ClusterReplicator:
        """A replicator without a server around it."""
        return ClusterReplicator(self.port(name), Mock(ReplicatorHost))

    def port(self, node: str) -> MemoryPort:
        return self._ports[node]

    def run(self) -> None:
        """Deliver on the calling thread until nothing is pending."""
        while any([port.drain() for port in self._ports.values()]):
            pass

    @contextmanager
    def running(self) -> Iterator[MemoryCluster]:
        """Deliver on one thread per port, including ports that join later."""
        self._threaded = True
        for port in self._ports.values():
            self._serve(port)
        try:
            yield self
        finally:
            self._threaded = False
            for port in list(self._ports.values()):
                port.end()
            for thread in self._threads.values():
                thread.join(60)
            self._threads.clear()

    def cut(self, *nodes: str) -> None:
        """Isolate these nodes. A leader without a majority steps down; the others elect the first of them."""
        with self.lock:
            self._cut |= set(nodes)
            self._update_leader()

    def heal(self) -> None:
        with self.lock:
            self._cut.clear()
            self._update_leader()

    def elect(self, node: str) -> None:
        """Make this node the leader. Held entries are lost; their futures end as `unknown`."""
        with self.lock:
            self.lead(node)

    def hold(self) -> None:
        """From now on the leader appends entries without replicating them."""
        with self.lock:
            self.holding = True

    def release(self) -> None:
        """Commit the held entries."""
        with self.lock:
            self.holding = False
            held = self.held
            self.held = []
            for one in held:
                self._commit(one.record, one.node, one.future)

    def restart(self, node: str) -> MemoryPort:
        """A new port for a node that stopped or failed. It receives the whole log again."""
        old = self._ports[node]
        with self.lock:
            self.node_stopped(old)
            port = self._ports[node] = MemoryPort(self, old.member)
        old.end()
        if self._threaded:
            self._serve(port)
        return port

    # Called by the ports, with the lock held.

    def node_started(self, port: MemoryPort) -> None:
        self._up.add(port.member.node)
        self._update_leader()

    def node_stopped(self, port: MemoryPort) -> None:
        self._up.discard(port.member.node)
        if self.leader == port.member.node:
            self._step_down()
        self._update_leader()

    def propose(self, port: MemoryPort, payload: bytes) -> Future[Proposal]:
        future: Future[Proposal] = Future()
        if self.leader != port.member.node:
            port.post(lambda: _set(future, "not_leader"))
            return future
        self.log.last += 1
        record = _Record(self.log.last, self.term, payload)
        if self.holding:
            self.held.append(_Held(port.member.node, record, future))
        else:
            self._commit(record, port.member.node, future)
        return future

    def is_confirmed_leader(self, port: MemoryPort) -> bool:
        return self.leader == port.member.node and not self.holding

    def trim(self, upto: int, manifest: bytes) -> None:
        if self.log.trimmed is not None and upto <= self.log.trimmed[0]:
            return
        gone = [record for record in self.log.records if record.index <= upto]
        self.log.records = self.log.records[len(gone) :]
        self.log.trimmed = (upto, gone[-1].term if gone else self.term, manifest)

    def status(self, port: MemoryPort) -> Status:
        members = tuple(sorted(self._ports[node].member for node in self._members))
        first = self.log.records[0].index if self.log.records else self.log.last + 1
        trimmed = self.log.trimmed[0] if self.log.trimmed else 0
        node = port.member.node
        last = self.log.last
        matched = {other: self._ports[other].sent for other in self._members - {node}} if self.leader == node else {}
        connected = frozenset(self.reachable()) - {node}
        received = {other.node: other.incarnation for other in members if other.node in connected}
        return Status(
            node, port.role, members, connected, first, last, last, port.delivered, trimmed, matched, received, 0
        )  # fmt: skip

    def change(self, port: MemoryPort, change: Callable[[], None]) -> Future[None]:
        if self.leader != port.member.node:
            return _failed(RaftNotLeader(self.leader))
        future: Future[None] = Future()
        change()
        port.post(lambda: _set(future, None))
        return future

    def join(self, member: Member) -> None:
        port = MemoryPort(self, member)
        self._ports[member.node] = port
        self._members.add(member.node)
        if self._threaded:
            self._serve(port)

    def leave(self, node: str) -> None:
        self._members.discard(node)
        self._update_leader()

    def lead(self, node: str) -> None:
        self._step_down()
        self.term += 1
        self.log.last += 1
        self.leader = node
        self._catch_up()
        self._notify_roles()

    def reachable(self) -> list[str]:
        return [node for node in self._ports if node in (self._up & self._members) - self._cut]

    def _update_leader(self) -> None:
        reachable = self.reachable()
        has_majority = len(reachable) > len(self._members) // 2
        if self.leader is not None and (self.leader not in reachable or not has_majority):
            self._step_down()
        awaits_first_node = self.term == 0 and next(iter(self._ports)) not in reachable
        if self.leader is None and has_majority and not awaits_first_node:
            self.lead(reachable[0])
        self._catch_up()
        self._notify_roles()

    def _step_down(self) -> None:
        held = self.held
        self.held = []
        for one in held:
            self._ports[one.node].post(_set_later(one.future, "unknown"))
        self.leader = None

    def _commit(self, record: _Record, node: str, future: Future[Proposal]) -> None:
        self.log.records.append(record)
        for other in self.reachable():
            if other == node:
                self._ports[other].deliver(record, future)
            else:
                self._ports[other].deliver(record)

    def _catch_up(self) -> None:
        if self.leader is None:
            return
        for node in self.reachable():
            port = self._ports[node]
            if self.log.trimmed is not None and port.sent < self.log.trimmed[0]:
                port.install(*self.log.trimmed)
            for record in self.log.records:
                if record.index > port.sent:
                    port.deliver(record)

    def _notify_roles(self) -> None:
        reachable = self.reachable()
        for node in self._up:
            known = self.leader if node in reachable else None
            self._ports[node].set_role(RaftRole(known == node, self.term, known))

    def _serve(self, port: MemoryPort) -> None:
        thread = threading.Thread(target=port.serve, name=f"cluster-{port.member.node}", daemon=True)
        self._threads[f"{port.member.node}-{len(self._threads)}"] = thread
        thread.start()


def _set(future: Future[T], value: T) -> None:
    with suppress(InvalidStateError):
        future.set_result(value)


def _set_later(future: Future[Proposal], value: Proposal) -> Callable[[], None]:
    return lambda: _set(future, value)


def _failed(problem: Exception) -> Future[None]:
    future: Future[None] = Future()
    future.set_exception(problem)
    return future
