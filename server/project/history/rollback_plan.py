"""Computes the changes that restore a past version, and what cannot be restored (SPEC H5, H6). No I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ...common.errors import Rejected
from ...common.model import Change, PreparedChanges, ValidationError
from ...sync.history.version_diff import VersionDiff, combine_changes
from ...sync.mutations.open_transaction import OpenTransaction


class RollbackPlan(NamedTuple):
    """Undo the changes `since` a version, then apply `before`. `skipped`: what the current contract can no longer
    represent."""

    since: VersionDiff
    before: Sequence[Change] = ()
    skipped: tuple[ValidationError, ...] = ()

    def changes(self) -> list[Change]:
        back = self.since.reverse_changes()
        return combine_changes(back, self.before) if self.before else back


def write_changes(
    transaction: OpenTransaction, changes: Callable[[], Sequence[Change]], skip_invalid: bool
) -> tuple[PreparedChanges, tuple[ValidationError, ...]]:
    """Apply and validate the changes in an open transaction. Returns the result and the rows that could not be
    restored. If `changes` raises Rejected, the whole result is rejected. Worker thread; requires the pipeline."""
    try:
        skipped = transaction.dry_run.restore(changes(), skip_invalid)
    except Rejected as rejected:
        transaction.dry_run.end()
        return PreparedChanges(transaction.base, rejection=rejected.rejection()), ()
    except BaseException:
        transaction.dry_run.end()
        raise
    return transaction.finish(), skipped
