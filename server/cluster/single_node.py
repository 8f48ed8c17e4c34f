"""The replicator of a standalone node: an entry is committed once it is synced to the local log."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Literal, Protocol, TypeVar

#: Outcome of an entry. `superseded`: another entry was committed first; repeat the dry run with the same ids.
ReplicationResult = Literal["committed", "superseded", "not_leader", "unknown"]

EntryT = TypeVar("EntryT", contravariant=True)
RecordT = TypeVar("RecordT", contravariant=True)


class AppendableLog(Protocol[RecordT, EntryT]):
    """The part of a project's log that a replicator uses."""

    def append(self, records: Sequence[RecordT], entry: EntryT | None) -> None: ...


class PendingReplication(Protocol):
    """An entry on its way into the log, or a confirmation of leadership. Wait and `advance` until it has a result."""

    async def wait(self) -> None:
        """Wait until `advance` has something to do, without holding a thread."""

    def block(self) -> None:
        """Like `wait`, for a caller on a worker thread."""

    def advance(self) -> ReplicationResult | None:
        """Write the committed records to the log. Returns None if there is more to wait for. Worker thread; raises the
        errors of the log."""


class LocalReplication:
    """A replication that does not wait for other nodes."""

    def __init__(self, finish: Callable[[], ReplicationResult]) -> None:
        self._finish = finish

    async def wait(self) -> None:
        return

    def block(self) -> None:
        return

    def advance(self) -> ReplicationResult:
        return self._finish()


class SingleNode:
    """Replicates to the local log only."""

    def expecting_entry(self) -> AbstractContextManager[None]:
        """Each project syncs its own log, so there is nothing to group."""
        return nullcontext()

    def confirm_leadership(self, log: AppendableLog[RecordT, EntryT]) -> PendingReplication:
        """A standalone node is the only writer of its log."""
        return LocalReplication(lambda: "committed")

    def propose(
        self, log: AppendableLog[RecordT, EntryT], records: Sequence[RecordT], entry: EntryT
    ) -> PendingReplication:
        return LocalReplication(partial(self.replicate, log, records, entry))

    def replicate(
        self, log: AppendableLog[RecordT, EntryT], records: Sequence[RecordT], entry: EntryT
    ) -> ReplicationResult:
        """Blocks until the entry is synced. Errors of the log propagate."""
        log.append(records, entry)
        return "committed"
