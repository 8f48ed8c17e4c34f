"""The replicator of a standalone node: an entry is committed once it is synced to the local log."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, Protocol, TypeVar

#: Outcome of an entry. `superseded`: another entry was committed first; repeat the dry run with the same ids.
ReplicationResult = Literal["committed", "superseded", "not_leader", "unknown"]

EntryT = TypeVar("EntryT", contravariant=True)
RecordT = TypeVar("RecordT", contravariant=True)


class AppendableLog(Protocol[RecordT, EntryT]):
    """The part of a project's log that a replicator uses."""

    def append(self, records: Sequence[RecordT], entry: EntryT | None) -> None: ...


class SingleNode:
    """Runs on the project's worker thread and blocks until the entry is synced. Errors of the log propagate."""

    def confirm_leadership(self, log: AppendableLog[RecordT, EntryT]) -> ReplicationResult:
        """A standalone node is the only writer of its log."""
        return "committed"

    def replicate(
        self, log: AppendableLog[RecordT, EntryT], records: Sequence[RecordT], entry: EntryT
    ) -> ReplicationResult:
        log.append(records, entry)
        return "committed"
