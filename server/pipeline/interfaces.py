"""What the write path needs from a cluster: replication of new entries, and an inbox of delivered ones."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import Any, Protocol

from ..cluster.single_node import PendingReplication
from ..sync.log.log_entry import LogEntry, LogRecord
from ..sync.log.project_log import LogPosition, ProjectLog


class Replicator(Protocol):
    """Makes entries durable and ordered. No method waits; they run on a worker thread unless stated otherwise.

    The result `superseded` means that another entry came first. In a cluster, that entry is in the inbox.
    """

    def expecting_entry(self) -> AbstractContextManager[None]:
        """Surrounds work that an entry is likely to follow: a dry run, or applying the previous entry. Entries of other
        projects wait briefly, to be replicated together with it. Event loop's thread."""

    def propose(self, log: ProjectLog, records: Sequence[LogRecord], entry: LogEntry) -> PendingReplication:
        """Start to replicate the next entry of a log."""

    def confirm_leadership(self, log: ProjectLog) -> PendingReplication:
        """Ends as `committed` if this log has every entry that was acknowledged before the call."""


class DeliveredRecord(Protocol):
    """A log record delivered by the cluster, with the position of the log that it was made for."""

    @property
    def seq(self) -> int: ...
    @property
    def kind(self) -> Any: ...
    @property
    def version(self) -> int | None: ...
    @property
    def body(self) -> bytes: ...
    @property
    def epoch(self) -> str: ...
    @property
    def rows(self) -> bytes: ...
    @property
    def base_seq(self) -> int: ...
    def fits(self, log: LogPosition) -> bool: ...
    def contradicts(self, log: LogPosition) -> bool: ...


class Inbox(Protocol):
    """Records delivered by the cluster to one project, in order.

    Worker thread; implemented by `cluster/apply_queue.py`.
    """

    #: The row digest to send with the next proposal.
    rows: bytes

    def peek(self) -> DeliveredRecord | None:
        """Return the next record. It stays in the inbox until `pop`."""

    def peek_many(self, limit: int) -> Sequence[DeliveredRecord]:
        """Return up to `limit` records, in order. Each stays in the inbox until `pop`."""

    def pop(self) -> None: ...

    def mark_synced(self) -> None:
        """Report that all records taken so far are in synced files."""

    def fetch_base(self, base: str) -> None:
        """Fetch the database that the log starts from into the project's folder, and sync it. Raises Unavailable."""

    def report_divergence(self, seq: int, last: int) -> None:
        """Ask the cluster which nodes have the correct entries after `seq`. `last` is the last entry on this node."""

    def record_digests(self, seq: int, log: bytes, rows: bytes) -> None:
        """Record the digests of log and rows after an entry."""

    def report_published(self, version: int, hash: str) -> None:
        """Report that another node has published a snapshot, so that this node copies it."""
