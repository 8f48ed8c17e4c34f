"""The replicator of a cluster node: proposes entries through Raft and queues committed entries per project.

Every node receives the same records in the same order and checks each against the position of its project's log. The
leader finds its own proposals in the same queue as a follower, after everything committed before them.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import secrets
import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import Generic, Protocol, TypeVar

import apsw

from .apply_queue import ApplyQueue
from .proposal_batch import PendingProposal, ProposalBatcher
from .raft_port import RaftPort, RaftRole
from .record_payload import DIGEST_BYTES, LogHead, ProposedEntry, unpack
from .single_node import LocalReplication, PendingReplication, ReplicationResult

logger = logging.getLogger(__name__)

#: Seconds to wait for a proposed entry, or for the next part of a large one. After that its outcome is unknown.
PROPOSAL_SECONDS = 20.0
#: Maximum bytes in all apply queues; delivery pauses above it.
MAX_BYTES = 64 << 20
NO_LEADER = RaftRole(False, 0, None)

EntryT = TypeVar("EntryT", contravariant=True)
RecordT = TypeVar("RecordT", bound="NumberedRecord", contravariant=True)


class NumberedRecord(Protocol):
    """A record of a project's log."""

    @property
    def seq(self) -> int: ...
    @property
    def kind(self) -> str: ...
    @property
    def version(self) -> int | None: ...
    @property
    def body(self) -> bytes: ...


class ReplicatedLog(Protocol[RecordT, EntryT]):
    """A project's log as the replicator uses it. `link` returns the chained digest after one more body."""

    project: str
    epoch: str

    @property
    def position(self) -> LogHead: ...
    def link(self, previous: bytes, body: bytes) -> bytes: ...
    def append(self, records: Sequence[RecordT], entry: EntryT | None) -> None: ...


class ReplicatorHost(Protocol):
    """The node that a replicator runs in. Called on the port's thread and on workers."""

    def open_project(self, project: str) -> None:
        """Open a project, because an entry has arrived for it."""

    def install(self, index: int) -> None:
        """Fetch the state up to an index from another node. Blocks."""

    def fetch_base(self, project: str, base: str) -> None:
        """Fetch the file that a project's log continues from. Blocks."""

    def replicate_base(self, project: str, base: str) -> None:
        """Have a majority of the nodes fetch and sync that file. Blocks. Raises Unavailable."""

    def on_divergence(self, project: str, seq: int) -> None:
        """After the entry `seq`, a project differs from the proposer's."""

    def on_published(self, project: str, version: int, hash: str) -> None:
        """The leader has published a snapshot."""

    def on_role(self, role: RaftRole) -> None: ...

    def on_failure(self, why: str) -> None:
        """The node must stop."""


class ClusterReplicator:
    """Connects this node's projects to the replicated log. `propose` runs on workers, `on_...` methods on the port's
    thread."""

    def __init__(self, port: RaftPort, host: ReplicatorHost) -> None:
        self.port = port
        self.host = host
        self.role = NO_LEADER
        #: Index of the newest record in the apply queues.
        self.delivered = 0
        self._delivering = 0
        #: All records up to this index are in synced files.
        self.synced_index = 0
        self.batcher = ProposalBatcher(port)
        self._apply_queues: dict[str, ApplyQueue] = {}
        self._lock = threading.Lock()
        self._capacity = threading.Condition()
        self._bytes = 0
        self.stopped = False
        self._tags = itertools.count(1)
        self._tag_prefix = secrets.token_bytes(8)

    @property
    def leading(self) -> bool:
        """Whether this node leads and has all entries committed before its term in its apply queues."""
        return self.role.leader

    @property
    def visible_index(self) -> int:
        """An index that covers every answer given by this node. A record can be applied and answered while it is still
        being queued, before `delivered` advances."""
        return max(self._delivering, self.delivered)

    @property
    def queued_bytes(self) -> int:
        """Bytes delivered but not yet written to the projects' files."""
        return self._bytes

    async def other_nodes(self) -> list[str]:
        """The other members according to Raft; the configuration file may name nodes that have left. Event loop's
        thread."""
        status = await asyncio.wrap_future(self.port.status())
        return sorted({member.node for member in status.members} - {status.node})

    def start(self) -> None:
        self.port.start(self)

    def stop(self) -> None:
        """Stop the port. Pending entries end as `unknown`. Blocks."""
        self.stopped = True
        with self._capacity:
            self._capacity.notify_all()
        self.port.stop()
        for apply_queue in self.apply_queues():
            apply_queue.wake_waiter()

    def apply_queue(self, project: str) -> ApplyQueue:
        """The apply queue of a project. Any thread."""
        with self._lock:
            if (apply_queue := self._apply_queues.get(project)) is None:
                apply_queue = self._apply_queues[project] = ApplyQueue(project, self)
            return apply_queue

    def apply_queues(self) -> list[ApplyQueue]:
        with self._lock:
            return list(self._apply_queues.values())

    def drop_apply_queues(self, is_dropped: Callable[[str], bool]) -> None:
        """Discard the queues of projects that have left this cluster. If they return, they get new ones."""
        with self._lock:
            dropped = [self._apply_queues.pop(project) for project in list(self._apply_queues) if is_dropped(project)]
        for apply_queue in dropped:
            apply_queue.close()

    def expecting_entry(self) -> AbstractContextManager[None]:
        return self.batcher.expecting_entry()

    def propose(
        self, log: ReplicatedLog[RecordT, EntryT], records: Sequence[RecordT], entry: EntryT
    ) -> PendingReplication:
        """Propose an entry. It ends as `superseded` if another entry was committed first; that entry is then in the
        apply queue."""
        if not self.role.leader:
            return LocalReplication(lambda: "not_leader")
        apply_queue = self.apply_queue(log.project)
        digest = log.position.digest
        proposals: list[PendingProposal] = []
        for index, record in enumerate(records):
            if index:
                digest = log.link(digest, records[index - 1].body)
            tag = self._tag_prefix + next(self._tags).to_bytes(8, "big")
            rows = b"" if index else apply_queue.rows
            item = ProposedEntry(
                log.project, log.epoch, tag, log.position.seq + index, digest[:DIGEST_BYTES], rows,
                record.seq, record.kind, record.version, record.body,
            )  # fmt: skip
            proposals.append(PendingProposal(item, apply_queue.wake_waiter))
        self.batcher.add(proposals)
        return EntryReplication(self, apply_queue, log, list(zip(records, proposals, strict=True)), entry)

    def confirm_leadership(self, log: ReplicatedLog[RecordT, EntryT]) -> PendingReplication:
        """Confirm that a log has everything the cluster acknowledged for its project before this call, so that its rows
        and mutation ids can be used for an answer (Raft section 8; dissertation sections 6.3 and 6.4).

        It ends as `superseded` if other entries are still in the apply queue.
        """
        if not self.role.leader:
            return LocalReplication(lambda: "not_leader")
        return LeadershipCheck(self, self.apply_queue(log.project), self.port.read_barrier(strict=False))

    def on_record(self, index: int, term: int, payload: bytes) -> None:
        """Port's thread. An unreadable record raises and so stops the node."""
        if index <= self.synced_index:
            return
        items = unpack(payload)
        self._delivering = index
        for item in items:
            self.put(self.apply_queue(item.project), index, item)
        self.delivered = index
        with self._capacity:
            while self._bytes > MAX_BYTES and not self.stopped:
                self._capacity.wait(1.0)

    def put(self, apply_queue: ApplyQueue, index: int, item: ProposedEntry, fetched: bool = False) -> None:
        """Add an entry to an apply queue. `fetched`: it comes from another node's log. Any thread."""
        with self._capacity:
            self._bytes += len(item.body)
        apply_queue.put(index, item, fetched)

    def on_role(self, role: RaftRole) -> None:
        """Port's thread."""
        self.role = role
        logger.info("role", extra={"is_leader": role.leader, "term": role.term, "leader": role.leader_node})
        for apply_queue in self.apply_queues():
            apply_queue.wake_waiter()
        self.host.on_role(role)

    def on_manifest(self, index: int, term: int, manifest: bytes) -> None:
        """Port's thread. Fetches the state up to `index` from another node unless it is already here."""
        if index > self.synced_index:
            self.host.install(index)
            self.synced_index = index
        self.delivered = max(self.delivered, index)

    def on_failure(self, why: str) -> None:
        """Port's thread."""
        self.role = RaftRole(False, self.role.term, None)
        for apply_queue in self.apply_queues():
            apply_queue.wake_waiter()
        self.host.on_failure(why)

    def release(self, size: int) -> None:
        """Note that this many bytes have left an apply queue. Any thread."""
        with self._capacity:
            self._bytes -= size
            if self._bytes <= MAX_BYTES:
                self._capacity.notify_all()


class ClusterWait(ABC):
    """Waits for the cluster, for at most PROPOSAL_SECONDS."""

    def __init__(self, cluster: ClusterReplicator, apply_queue: ApplyQueue) -> None:
        self._cluster = cluster
        self._apply_queue = apply_queue
        self._deadline = time.monotonic() + PROPOSAL_SECONDS

    async def wait(self) -> None:
        loop = asyncio.get_running_loop()
        ready = asyncio.Event()
        timer = loop.call_later(self._deadline - time.monotonic(), ready.set)
        try:
            self._when_ready(lambda: loop.call_soon_threadsafe(ready.set))
            await ready.wait()
        finally:
            timer.cancel()
            self._apply_queue.stop_waiting()

    def block(self) -> None:
        ready = threading.Event()
        self._when_ready(ready.set)
        ready.wait(self._deadline - time.monotonic())
        self._apply_queue.stop_waiting()

    @property
    def _has_expired(self) -> bool:
        return self._cluster.stopped or time.monotonic() >= self._deadline

    @abstractmethod
    def _when_ready(self, proceed: Callable[[], object]) -> None:
        """Call `proceed` once, on any thread, when `advance` has something to do."""


class EntryReplication(ClusterWait, Generic[RecordT, EntryT]):
    """Moves the records of a proposed entry from the apply queue to the log as they arrive. A large entry does not fit
    into the queue at once."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        apply_queue: ApplyQueue,
        log: ReplicatedLog[RecordT, EntryT],
        records: Sequence[tuple[RecordT, PendingProposal]],
        entry: EntryT,
    ) -> None:
        super().__init__(cluster, apply_queue)
        self._log = log
        self._unwritten = deque(records)
        self._entry = entry

    def advance(self) -> ReplicationResult | None:
        while self._unwritten:
            record, proposal = self._unwritten[0]
            status = proposal.status  # read first: a record is in the queue before it is reported as committed
            first = self._apply_queue.peek()
            if first is None:
                if status == "not_leader":
                    return "not_leader"
                # Committed but not in the queue: the project was deleted meanwhile.
                return None if status == "open" and not self._has_expired else "unknown"
            is_own = first.tag == proposal.item.tag
            if not first.fits(self._log.position):
                self._apply_queue.pop()
                if is_own:
                    return "superseded"
                continue
            if not is_own:
                return "superseded"
            try:
                self._log.append((record,), self._entry if len(self._unwritten) == 1 else None)
            except apsw.FullError:  # the entry is committed; here it stays queued until there is space
                logger.error("project %s: the disk is full; an entry waits until there is space", self._log.project)
                return "unknown"
            self._apply_queue.pop()
            self._unwritten.popleft()
            self._deadline = time.monotonic() + PROPOSAL_SECONDS
        return "committed"

    def _when_ready(self, proceed: Callable[[], object]) -> None:
        _, proposal = self._unwritten[0]
        self._apply_queue.when_delivered(proceed, lambda: proposal.status == "open" and not self._cluster.stopped)


class LeadershipCheck(ClusterWait):
    """Waits for a read barrier."""

    def __init__(self, cluster: ClusterReplicator, apply_queue: ApplyQueue, barrier: Future[int]) -> None:
        super().__init__(cluster, apply_queue)
        self._barrier = barrier

    def advance(self) -> ReplicationResult | None:
        if not self._barrier.done():
            return "not_leader" if self._has_expired else None
        if self._barrier.exception() is not None:
            return "not_leader"
        return "committed" if self._apply_queue.first() is None else "superseded"

    def _when_ready(self, proceed: Callable[[], object]) -> None:
        self._barrier.add_done_callback(lambda _: proceed())
