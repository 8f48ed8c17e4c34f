"""Entries that the cluster has committed for one project and its files do not have yet.

The port's thread adds entries; the project's worker applies them in order. An entry stays queued until it is written,
so a full disk loses nothing.
"""

from __future__ import annotations

import threading
from collections import OrderedDict, deque
from collections.abc import Callable
from itertools import islice
from typing import TYPE_CHECKING

from msgspec import Struct

from .record_payload import DIGEST_BYTES, ProposedEntry

if TYPE_CHECKING:
    from .cluster_replicator import ClusterReplicator


class DeliveredEntry(Struct, frozen=True, gc=False):
    """An entry and the index of its record."""

    index: int
    item: ProposedEntry


#: Number of recent digests kept per project, for comparison with other nodes.
MAX_DIGESTS = 512


class ApplyQueue:
    """The queue of one project."""

    def __init__(self, project: str, cluster: ClusterReplicator) -> None:
        self.project = project
        self._cluster = cluster
        self._wake: Callable[[], None] | None = None
        #: Row digest to state in the next proposal.
        self.rows = b""
        #: Index of the first record applied since the last sync; None if everything is synced.
        self.first_unsynced: int | None = None
        #: Log digest and row digest after each recent entry, by seq.
        self._digests: OrderedDict[int, bytes] = OrderedDict()
        self._items: deque[DeliveredEntry] = deque()
        #: Entries that arrive while the log is fetched from another node. They follow the fetched ones.
        self._held_back: deque[DeliveredEntry] | None = None
        self._lock = threading.Lock()
        #: Called once when the next entry arrives.
        self._waiter: Callable[[], object] | None = None
        self._closed = False

    def put(self, index: int, item: ProposedEntry, fetched: bool = False) -> None:
        """Add an entry. Port's thread; with `fetched` (the entry comes from another node's log) the event loop's
        thread."""
        delivered = DeliveredEntry(index, item)
        with self._lock:
            if self._closed:
                self._cluster.release(len(item.body))
                return
            if self._held_back is not None and not fetched:
                self._held_back.append(delivered)
                return
            self._items.append(delivered)
            if self.first_unsynced is None:
                self.first_unsynced = index
            notify = self._waiter or self.wake_project
            self._waiter = None
        notify()

    def subscribe(self, wake: Callable[[], None]) -> None:
        """Call `wake` on the port's thread when an entry arrives and no caller waits for it. Without a subscriber, the
        host opens the project instead."""
        self._wake = wake

    def unsubscribe(self) -> None:
        self._wake = None

    @property
    def has_subscriber(self) -> bool:
        return self._wake is not None

    def wake_project(self) -> None:
        """Have the queued entries applied: by the open project, or by opening it."""
        if (wake := self._wake) is not None:
            wake()
        else:
            self._cluster.host.open_project(self.project)

    def peek(self) -> ProposedEntry | None:
        """The first entry without its index."""
        return None if (delivered := self.first()) is None else delivered.item

    def peek_many(self, limit: int) -> list[ProposedEntry]:
        """Up to `limit` entries. They stay queued until `pop`."""
        with self._lock:
            return [delivered.item for delivered in islice(self._items, limit)]

    def fetch_base(self, base: str) -> None:
        """Fetch the base file that the log continues from. Worker thread, blocks. Raises Unavailable."""
        self._cluster.host.fetch_base(self.project, base)

    def report_divergence(self, seq: int, last: int) -> None:
        """Start a comparison between nodes, because a proposal does not match the local state after `seq`. `last` is
        the newest local entry. Worker thread."""
        with self._lock:
            for recorded in [recorded for recorded in self._digests if recorded > last]:
                del self._digests[recorded]
        self._cluster.host.on_divergence(self.project, seq)

    def record_digests(self, seq: int, log: bytes, rows: bytes) -> None:
        """Remember the digests after an entry. Worker thread."""
        with self._lock:
            self._digests[seq] = log[:DIGEST_BYTES] + rows
            self._digests.move_to_end(seq)
            while len(self._digests) > MAX_DIGESTS:
                self._digests.popitem(last=False)

    def report_published(self, version: int, hash: str) -> None:
        """Have a snapshot copied that the leader has published. Worker thread."""
        self._cluster.host.on_published(self.project, version, hash)

    def digests(self) -> dict[int, bytes]:
        """The current digests by seq. Any thread."""
        with self._lock:
            return dict(self._digests)

    def pause(self, synced_index: int) -> None:
        """Drop the queue, since another node's log has the same entries, and hold back new ones until `resume`.
        Meanwhile the journal keeps everything after `synced_index`."""
        with self._lock:
            size = self._queued_bytes()
            self._items.clear()
            self._digests.clear()
            self._held_back = deque() if self._held_back is None else self._held_back
            self.first_unsynced = synced_index + 1
        self.wake_waiter()
        self._cluster.release(size)

    def resume(self) -> None:
        """Append the entries that were held back."""
        with self._lock:
            self._items.extend(self._held_back or ())
            self._held_back = None
        self.wake_waiter()
        if self.first() is not None:
            self.wake_project()

    def first(self) -> DeliveredEntry | None:
        """The first entry. It stays queued until `pop`."""
        with self._lock:
            return self._items[0] if self._items else None

    def pop(self) -> None:
        """Remove the first entry: it is in the files, or was superseded."""
        with self._lock:
            delivered = self._items.popleft()
        self._cluster.release(len(delivered.item.body))

    def when_delivered(self, proceed: Callable[[], object], keep_waiting: Callable[[], bool]) -> None:
        """Call `proceed` once, when an entry arrives or on `wake_waiter`. Calls it immediately if an entry is queued or
        `keep_waiting`, evaluated under the lock, returns False."""
        with self._lock:
            if not self._items and keep_waiting():
                self._waiter = proceed
                return
        proceed()

    def wake_waiter(self) -> None:
        """Wake the waiting caller to check its condition again."""
        with self._lock:
            notify = self._waiter
            self._waiter = None
        if notify is not None:
            notify()

    def stop_waiting(self) -> None:
        """Cancel `when_delivered`."""
        with self._lock:
            self._waiter = None

    def is_pending(self, index: int) -> bool:
        """Whether a record up to this index is not yet in the files."""
        with self._lock:
            return bool(self._items) and self._items[0].index <= index

    def mark_synced(self) -> None:
        """Note that all applied entries are synced. Must not run while entries are being applied."""
        with self._lock:
            if self._held_back is None:  # otherwise the files are about to be replaced
                self.first_unsynced = self._items[0].index if self._items else None

    @property
    def bytes(self) -> int:
        """Size of the queued entries."""
        with self._lock:
            return self._queued_bytes()

    def close(self) -> None:
        """Discard the queue of a deleted project and ignore later entries."""
        with self._lock:
            self._closed = True
            size = self._queued_bytes() + sum(len(delivered.item.body) for delivered in self._held_back or ())
            self._items.clear()
            self._held_back = None
            self.first_unsynced = None
        self.wake_waiter()
        self._cluster.release(size)

    def _queued_bytes(self) -> int:
        """Size of the queued entries. Call it with the lock held."""
        return sum(len(each.item.body) for each in self._items)
