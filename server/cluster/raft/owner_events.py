"""Determines the events for a node's owner, in order: committed records, manifests, role changes and read barriers.

These objects only read the node's state. `raft_process.py` sends the events.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from msgspec import Struct

from ..raft_port import RaftRole
from . import members, pysyncobj_engine
from .raft_node import RaftNode


class CommittedRecords(NamedTuple):
    """Committed records as (index, term, payload), and the index reached after them."""

    records: list[tuple[int, int, bytes]]
    upto: int


class JournalManifest(Struct, frozen=True):
    index: int
    term: int
    manifest: bytes


class DeliveryCursor:
    """A cursor over committed records. It stores none, so a slow owner costs no memory."""

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        self.cursor = 1

    def take(self, limit: int) -> CommittedRecords | JournalManifest | None:
        """The next records or manifest, about `limit` bytes; None if there is nothing new."""
        journal = self._node.journal
        commit = self._node.commit
        if self.cursor < journal.snapshot.index and (self.cursor == 1 or self.cursor < journal.base):
            snapshot = journal.snapshot
            self.cursor = snapshot.index
            return JournalManifest(snapshot.index, snapshot.term, snapshot.manifest)
        if self.cursor >= commit:
            return None
        records = []
        size = 0
        for index in range(self.cursor + 1, commit + 1):
            payload, _, term = journal.entry(index)
            self.cursor = index
            if payload.startswith(members.RECORD):
                records.append((index, term, payload[len(members.RECORD) :]))
                size += len(payload)
            if size >= limit:
                break
        return CommittedRecords(records, self.cursor)


class RoleTracker:
    """Role changes as the owner may see them: it leads only after all records of earlier terms were delivered."""

    def __init__(self, node: RaftNode, delivery: DeliveryCursor) -> None:
        self._node = node
        self._delivery = delivery
        self._lost = False
        self.reported = RaftRole(False, 0, None)

    def on_leadership_lost(self) -> None:
        """Note a loss of leadership, which may be regained before the next `take`."""
        self._lost = True

    def take(self) -> Iterator[RaftRole]:
        """The role changes since the last call.

        Lost leadership is reported even if the owner never learned about it, because records may have been appended
        meanwhile.
        """
        role = self._current_role()
        lost = self._lost
        self._lost = False
        if lost and role.leader:
            yield RaftRole(False, role.term, None)
        if lost or role != self.reported:
            self.reported = role
            yield role

    def _current_role(self) -> RaftRole:
        node = self._node
        is_leader = node.is_established_leader() and self._delivery.cursor >= self._required_index()
        leader = node.me.id if is_leader else node.active_leader()
        return RaftRole(
            is_leader, node.term, leader.rpartition(".")[0] if leader and (is_leader or not node._isLeader()) else None
        )

    def _required_index(self) -> int:
        """The index up to which a new leader must have delivered records: it may belong to an earlier term."""
        if self.reported.leader and self.reported.term == self._node.term:
            return 0
        return self._node.commit


class ReadBarrier(Struct, frozen=True):
    """`requested_at` is the time of the request. `resolve` receives the index, or None if leadership could not be
    confirmed."""

    requested_at: float
    term: int
    index: int
    resolve: Callable[[int | None], None]


class ReadBarriers:
    """Read barriers waiting for confirmation of leadership."""

    def __init__(self, node: RaftNode, timeout: float) -> None:
        self._node = node
        self._timeout = timeout
        self._waiting: deque[ReadBarrier] = deque()

    def request(self, strict: bool, resolve: Callable[[int | None], None]) -> None:
        node = self._node
        if not node.is_established_leader():
            resolve(None)
        elif not strict and node.guard.has_lease():
            resolve(node.commit)
        else:
            self._waiting.append(ReadBarrier(pysyncobj_engine.now(), node.term, node.commit, resolve))
            node.confirm_leadership()

    def poll(self) -> None:
        """Settle barriers that are confirmed or can no longer be. A barrier needs a majority's answer to a message sent
        after it was requested."""
        node = self._node
        if not self._waiting:
            return
        is_leader = node.is_established_leader()
        confirmed_at = node.guard.quorum_confirmed_at()
        now = pysyncobj_engine.now()
        while self._waiting:
            oldest = self._waiting[0]
            if not is_leader or oldest.term != node.term or now - oldest.requested_at > self._timeout:
                self._waiting.popleft().resolve(None)
            elif confirmed_at > oldest.requested_at:
                self._waiting.popleft().resolve(oldest.index)
            else:
                return
