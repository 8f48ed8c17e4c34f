"""Batches proposed entries: entries that wait at the same time share one Raft record.

Entries larger than a record have a queue of their own. Their parts take turns and few are in flight, so that an entry
of 100,000 rows does not delay the writes of other projects.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import Literal

from ..common.errors import Unavailable
from .raft_port import Proposal, RaftPort
from .record_payload import ITEM_BYTES, ProposedEntry, pack

#: Target size in bytes of a record with several entries. A single entry may use the full RECORD_LIMIT.
TARGET_BYTES = 256 << 10
#: Maximum full records in flight. A partly filled record waits while any other is in flight, because a record costs
#: each node more than an entry.
MAX_IN_FLIGHT = 4
#: Maximum parts of large entries in flight. The second one is sent while the first is being synced.
MAX_PARTS_IN_FLIGHT = 2
#: A record waits for the batches of other projects, until none has started or ended for STALL_SECONDS, and at most for
#: GROUP_SECONDS. Without this, a commit costs about a quarter more processor time when 20 projects write.
STALL_SECONDS = 0.02
GROUP_SECONDS = 0.1

ProposalStatus = Literal["open", "committed", "not_leader", "unknown"]


class PendingProposal:
    """A proposed entry and its outcome. `status` is set on the port's thread, before `notify` is called."""

    __slots__ = ("item", "notify", "status")

    def __init__(self, item: ProposedEntry, notify: Callable[[], None]) -> None:
        self.item = item
        self.notify = notify
        self.status: ProposalStatus = "open"


class ProposalBatcher:
    """Groups proposals into records and proposes them. The records of one project keep their order. Any thread."""

    def __init__(self, port: RaftPort) -> None:
        self._port = port
        self._lock = threading.Lock()
        self._waiting: deque[PendingProposal] = deque()
        self._bytes = 0
        self._in_flight = 0
        #: One token for each batch that the next record waits for, and the time at which it stops waiting.
        self._expected: set[object] = set()
        self._due = 0.0
        self._stall_timer: asyncio.TimerHandle | None = None
        #: The remaining parts of each large entry.
        self._large: deque[deque[PendingProposal]] = deque()
        self._parts_in_flight = 0

    @contextmanager
    def expecting_entry(self) -> Iterator[None]:
        """Keep the next record open while a batch works on a thread. Event loop's thread."""
        token = object()
        self._expected.add(token)
        self._note_progress()
        try:
            yield
        finally:
            self._expected.discard(token)
            self._note_progress()
            self._send_if_ready()

    def _note_progress(self) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
        if self._expected:
            self._stall_timer = asyncio.get_running_loop().call_later(STALL_SECONDS, self._stop_expecting)

    def _stop_expecting(self) -> None:
        self._expected.clear()
        self._send()

    def add(self, proposals: Sequence[PendingProposal]) -> None:
        """Propose the records of one entry."""
        with self._lock:
            if _is_part(proposals[0]):
                self._large.append(deque(proposals))
            else:
                if not self._waiting:
                    self._due = time.monotonic() + GROUP_SECONDS
                self._waiting.extend(proposals)
                self._bytes += sum(map(_size, proposals))
        self._send_if_ready()

    def _send_if_ready(self) -> None:
        """Send now, unless more entries are about to arrive and there is space and time for them."""
        if not self._expected or self._large or self._bytes >= TARGET_BYTES or time.monotonic() >= self._due:
            self._send()

    def _send(self) -> None:
        """Propose waiting entries, up to the in-flight limits."""
        while True:
            with self._lock:
                group = self._next_group()
                if not group:
                    return
                try:
                    # With the lock held, since the parts of a large entry must be appended in order.
                    future = self._port.propose(pack([proposal.item for proposal in group]))
                except Unavailable:  # it was not appended
                    future = Future()
                    future.set_result("not_leader")
            future.add_done_callback(partial(self._on_result, group))

    def _next_group(self) -> list[PendingProposal]:
        """Entries that share the next record, or the next part of a large entry. Large entries take turns."""
        group: list[PendingProposal] = []
        if self._waiting and self._in_flight < (MAX_IN_FLIGHT if self._bytes >= TARGET_BYTES else 1):
            self._in_flight += 1
            size = 0
            while self._waiting and (not group or size + _size(self._waiting[0]) <= TARGET_BYTES):
                group.append(self._waiting.popleft())
                size += _size(group[-1])
            self._bytes -= size
        elif self._large and self._parts_in_flight < MAX_PARTS_IN_FLIGHT:
            self._parts_in_flight += 1
            parts = self._large.popleft()
            group.append(parts.popleft())
            if parts:
                self._large.append(parts)
        return group

    def _on_result(self, group: Sequence[PendingProposal], done: Future[Proposal]) -> None:
        with self._lock:
            if _is_part(group[0]):
                self._parts_in_flight -= 1
            else:
                self._in_flight -= 1
        status: ProposalStatus = "unknown" if done.cancelled() or done.exception() is not None else done.result()
        for proposal in group:
            proposal.status = status
            proposal.notify()
        self._send_if_ready()


def _is_part(proposal: PendingProposal) -> bool:
    return proposal.item.kind == "part"


def _size(proposal: PendingProposal) -> int:
    return len(proposal.item.body) + ITEM_BYTES
