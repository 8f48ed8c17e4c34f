"""Computes the changes that restore a past version, and what cannot be restored (SPEC H3, H9). No I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..errors import Rejected
from ..model import Change, PreparedChanges, ValidationError
from ..sync.open_transaction import OpenTransaction
from ..sync.version_diff import VersionDiff, joined


class RollbackPlan(NamedTuple):
    """Undo the changes `since` a version, then apply `before`. `left`: what the current contract can no longer
    represent."""

    since: VersionDiff
    before: Sequence[Change] = ()
    left: tuple[ValidationError, ...] = ()

    def changes(self) -> list[Change]:
        back = self.since.reverse_changes()
        return joined(back, self.before) if self.before else back


def written(
    held: OpenTransaction, changes: Callable[[], Sequence[Change]], fitting: bool
) -> tuple[PreparedChanges, tuple[ValidationError, ...]]:
    """Apply and validate the changes in an open transaction. Returns the result and the rows that could not be
    restored. If `changes` raises Rejected, the whole result is rejected. Worker thread; requires the pipeline."""
    try:
        left = held.dry_run.restore(changes(), fitting)
    except Rejected as rejected:
        held.dry_run.end()
        return PreparedChanges(held.base, rejection=rejected.rejection()), ()
    except BaseException:
        held.dry_run.end()
        raise
    return held.finish(), left
