"""Decide which snapshots can be removed (SPEC I5). Pure logic; removes nothing."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import Struct

from ...config import SnapshotPolicy
from .manifest import SnapshotName

#: A snapshot read within this many seconds counts as in use, because viewers request pages only occasionally.
IN_USE_SECONDS = 600.0


class SnapshotAge(Struct, frozen=True):
    """A published snapshot. `at` is when it was published. `read` is when it was last read: infinity for now, None if
    not since the server started."""

    name: SnapshotName
    at: float
    read: float | None


def retired(
    snapshots: Sequence[SnapshotAge], policy: SnapshotPolicy, now: float, started: float, named: Collection[int] = ()
) -> list[SnapshotName]:
    """Return the snapshots that can be removed, oldest first. Keeps the newest snapshot and those of named versions.

    `snapshots` is ordered oldest first. `started` is when this process started; earlier reads are unknown.
    """
    gone: list[SnapshotName] = []
    for snapshot, successor in zip(snapshots, snapshots[1:], strict=False):
        replaced = max(successor.at, snapshot.at)  # a snapshot of a past version may be newer than its successor
        if snapshot.read is None:
            free = max(replaced, started) + policy.keep_unread_seconds
        else:
            free = max(replaced, snapshot.read) + policy.keep_read_seconds
        if now >= free and snapshot.name.version not in named:
            gone.append(snapshot.name)
    surplus = len(snapshots) - len(gone) - policy.max_snapshots
    for snapshot in snapshots[:-1]:
        if snapshot.name.version in named:
            continue
        if (
            surplus > 0
            and snapshot.name not in gone
            and (snapshot.read is None or snapshot.read < now - IN_USE_SECONDS)
        ):
            gone.append(snapshot.name)
            surplus -= 1
    return sorted(gone)
