"""Decide which snapshots to remove from a backup (SPEC A8). Pure logic; removes nothing."""

from __future__ import annotations

from collections.abc import Sequence

from ..config import BackupPolicy
from .backup_layout import FormerLog, StoredSnapshot

TEN_MINUTES = 600_000
HOUR = 3600_000
DAY = 86_400_000


def expired_snapshots(snapshots: Sequence[StoredSnapshot], policy: BackupPolicy, now: int) -> list[StoredSnapshot]:
    """Return the snapshots to remove. `snapshots` is ordered oldest first, and `now` is in ms since 1970.

    The newest snapshot is always kept. The one before it is never removed because of its age, in case the newest is
    damaged.
    """
    expired: list[StoredSnapshot] = []
    for snapshot, successor in zip(snapshots[:-2], snapshots[1:], strict=False):
        age = now - snapshot.at
        if age > policy.days * DAY or _interval(snapshot.at, age) == _interval(successor.at, age):
            expired.append(snapshot)
    names = {snapshot.name for snapshot in expired}
    retained = [snapshot for snapshot in snapshots if snapshot.name not in names]
    return expired + retained[: max(0, len(retained) - max(1, policy.max_snapshots))]


def retained_logs(former: Sequence[FormerLog], policy: BackupPolicy, now: float) -> tuple[FormerLog, ...]:
    """The replaced logs to keep. `now` is the time of a garbage collection by the storage's clock, in seconds since
    1970."""
    return tuple(each for each in former if now * 1000 - each.at <= policy.days * DAY)


def _interval(at: int, age: int) -> int:
    """Number of the interval that contains a time: ten minutes, or an hour or a day for older snapshots."""
    return at // (DAY if age > DAY else HOUR if age > HOUR else TEN_MINUTES)
