"""An interactive transaction that writes, held open on the dry-run connection (SPEC Q).

It blocks all other writes of the project until it ends. Like every dry run it is then rolled back, and its changes go
through the write path.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...common.errors import Rejected
from ...common.model import PreparedChanges
from .dry_run import DryRun, DryRunMark


class WriteConflict(Rejected):
    """Another commit came between the transaction's first read and its first write."""

    def __init__(self, base: int, current: int) -> None:
        super().__init__(
            "conflict",
            f"the project has changed from version {base} to {current} since the transaction read it; "
            "run the transaction again",
        )


def savepoint_number(names: Sequence[str], name: str) -> int:
    """The number of the latest savepoint with this name. Names are case-insensitive. Raises Rejected."""
    for number in reversed(range(len(names))):
        if names[number].lower() == name.lower():
            return number
    raise Rejected("failed", f"there is no savepoint {name!r}")


class OpenTransaction:
    """One interactive transaction, based on version `base`. Worker thread only."""

    def __init__(self, dry_run: DryRun, base: int) -> None:
        self.dry_run = dry_run
        self.base = base
        self._savepoints: list[tuple[str, DryRunMark]] = []
        dry_run.begin_interactive()

    def savepoint(self, name: str) -> None:
        """Set a savepoint. Names are case-insensitive and may repeat; the most recent one is used."""
        self._savepoints.append((name.lower(), self.dry_run.savepoint(f"held {len(self._savepoints)}")))

    def rollback_to(self, name: str) -> None:
        number = savepoint_number([each for each, _ in self._savepoints], name)
        self.dry_run.rollback_to(f"held {number}", self._savepoints[number][1])
        del self._savepoints[number + 1 :]

    def release(self, name: str) -> None:
        number = savepoint_number([each for each, _ in self._savepoints], name)
        self.dry_run.release(f"held {number}")
        del self._savepoints[number:]

    def finish(self) -> PreparedChanges:
        """Check the changes, roll the transaction back, and return the changes for the write path."""
        try:
            result = self.dry_run.checked_result()
        finally:
            self.dry_run.end()
        return PreparedChanges(self.base, result.changes, result.rejection, size=result.size)
