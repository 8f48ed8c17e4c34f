"""The replicator of a cluster node: proposes entries through Raft and queues committed entries per project.

Every node receives the same records in the same order and checks each against the position of its project's log. The
leader finds its own proposals in the same queue as a follower, after everything committed before them (SPEC K51).
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import secrets
import threading
import time
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import Future
from typing import NamedTuple, Protocol, TypeVar

import apsw

from .apply_queue import ApplyQueue
from .proposal_batch import PendingProposal, ProposalBatcher
from .raft_port import RaftPort, RaftRole
from .record_payload import DIGEST_BYTES, LogHead, ProposedEntry, unpack
from .single_node import ReplicationResult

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


class DeliveryWait(NamedTuple):
    """Wait up to `seconds` for the next entry of an apply queue, unless `keep_waiting` returns False."""

    apply_queue: ApplyQueue
    seconds: float
    keep_waiting: Callable[[], bool]

    def then(self, proceed: Callable[[], None]) -> None:
        self.apply_queue.when_delivered(proceed, self.keep_waiting)


class BarrierWait(NamedTuple):
    """Wait up to `seconds` for a read barrier."""

    barrier: Future[int]
    seconds: float

    def then(self, proceed: Callable[[], None]) -> None:
        self.barrier.add_done_callback(lambda _: proceed())


class ReplicatorHost(Protocol):
    """The node that a replicator runs in. Called on the port's thread and on workers."""

    def open_project(self, project: str) -> None:
        """Open a project, because an entry has arrived for it."""

    def install(self, index: int) -> None:
        """Fetch the state up to an index from another node. Blocks."""

    def fetch_base(self, project: str, base: str) -> None:
        """Fetch the file that a project's log continues from. Blocks."""

    def on_divergence(self, project: str, seq: int) -> None:
        """After the entry `seq`, a project differs from the proposer's."""

    def on_published(self, project: str, version: int, hash: str) -> None:
        """The leader has published a snapshot."""

    def on_role(self, role: RaftRole) -> None: ...

    def on_failure(self, why: str) -> None:
        """The node must stop."""


class ClusterReplicator:
    """Connects this node's projects to the replicated log. `replicate` runs on workers, `on_...` methods on the port's
    thread. For `expects_more`, see ProposalBatcher."""

    def __init__(self, port: RaftPort, host: ReplicatorHost, expects_more: Callable[[], bool] = lambda: False) -> None:
        self.port = port
        self.host = host
        self.role = NO_LEADER
        #: Index of the newest record in the apply queues.
        self.delivered = 0
        self._delivering = 0
        #: All records up to this index are in synced files.
        self.synced_index = 0
        self.batcher = ProposalBatcher(port, expects_more)
        self._apply_queues: dict[str, ApplyQueue] = {}
        self._lock = threading.Lock()
        self._capacity = threading.Condition()
        self._bytes = 0
        self._stopped = False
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
        self._stopped = True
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

    def replicate(
        self, log: ReplicatedLog[RecordT, EntryT], records: Sequence[RecordT], entry: EntryT
    ) -> Generator[DeliveryWait, None, ReplicationResult]:
        """Propose an entry and append it to the log once it is committed. Errors of the log propagate.

        Returns `superseded` if another entry was committed first; that entry is now in the apply queue.
        """
        if not self.role.leader:
            return "not_leader"
        apply_queue = self.apply_queue(log.project)
        digest = log.position.digest
        proposals: list[PendingProposal] = []
        for index, record in enumerate(records):
            if index:
                digest = log.link(digest, records[index - 1].body)
            tag = self._tag_prefix + next(self._tags).to_bytes(8, "big")
            item = ProposedEntry(
                log.project, log.epoch, tag, record.seq - 1, digest[:DIGEST_BYTES], b"" if index else apply_queue.rows,
                record.seq, record.kind, record.version, record.body,
            )  # fmt: skip
            proposals.append(PendingProposal(item, apply_queue.wake_waiter))
        self.batcher.add(proposals)
        try:
            for index, proposal in enumerate(proposals):
                result = yield from self._wait_until_delivered(apply_queue, log, proposal)
                if result != "committed":
                    return result
                log.append(records[index : index + 1], entry if index == len(records) - 1 else None)
                apply_queue.pop()
        except apsw.FullError:  # the entry is committed; here it stays queued until there is space
            logger.error("project %s: the disk is full; an entry waits until there is space", log.project)
            return "unknown"
        finally:
            apply_queue.stop_waiting()
        return "committed"

    def confirm_leadership(
        self, log: ReplicatedLog[RecordT, EntryT]
    ) -> Generator[BarrierWait, None, ReplicationResult]:
        """Confirm that a log has everything the cluster acknowledged for its project before this call, so that its rows
        and mutation ids can be used for an answer (Raft section 8; dissertation sections 6.3 and 6.4).

        Returns `superseded` if other entries are still in the apply queue.
        """
        if not self.role.leader:
            return "not_leader"
        barrier = self.port.read_barrier(strict=False)
        deadline = time.monotonic() + PROPOSAL_SECONDS
        while not barrier.done():
            remaining = deadline - time.monotonic()
            if remaining <= 0 or self._stopped:
                return "not_leader"
            yield BarrierWait(barrier, remaining)
        if barrier.exception() is not None:
            return "not_leader"
        return "committed" if self.apply_queue(log.project).first() is None else "superseded"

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
            while self._bytes > MAX_BYTES and not self._stopped:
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

    def _wait_until_delivered(
        self, apply_queue: ApplyQueue, log: ReplicatedLog[RecordT, EntryT], proposal: PendingProposal
    ) -> Generator[DeliveryWait, None, ReplicationResult]:
        """Wait until a proposal is first in its queue, dropping superseded entries before it."""
        deadline = time.monotonic() + PROPOSAL_SECONDS
        while True:
            first = apply_queue.first()
            if first is None:
                if proposal.status == "not_leader":
                    return "not_leader"
                remaining = deadline - time.monotonic()
                if proposal.status == "unknown" or remaining <= 0 or self._stopped:
                    return "unknown"
                if proposal.status == "committed" and apply_queue.first() is None:  # the project was deleted meanwhile
                    return "unknown"
                yield DeliveryWait(
                    apply_queue, remaining, lambda: proposal.status in ("open", "committed") and not self._stopped
                )
            elif first.item.fits(log.position):
                return "committed" if first.item.tag == proposal.item.tag else "superseded"
            else:
                apply_queue.pop()
                if first.item.tag == proposal.item.tag:
                    return "superseded"

    def release(self, size: int) -> None:
        """Note that this many bytes have left an apply queue. Any thread."""
        with self._capacity:
            self._bytes -= size
            if self._bytes <= MAX_BYTES:
                self._capacity.notify_all()
