"""Remembers when rows last changed, for `since` preconditions (SPEC M10)."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...common.errors import HistoryDropped
from ...common.model import EncodedCommit, Key
from ..log.project_log import EntryLost
from ..wire_format import decode_commit

#: How far to look back, in versions and in bytes of commits. Older rows count as changed.
MAX_VERSIONS = 10_000
MAX_BYTES = 64 << 20
#: Number of rows remembered between batches.
MAX_ROWS = 100_000


class RecentChanges:
    """Reads recent commits once and caches their rows, so that a thousand preconditions cost as much as one.

    Worker thread only. `read(after)` returns some commits after a version, none at the end of the log.
    """

    def __init__(self, read: Callable[[int], Sequence[EncodedCommit]]) -> None:
        self._read = read
        self._changed_at: dict[tuple[str, Key], int] = {}
        self._from = self._to = 0
        self._horizon = 0

    def touched(self, table: str, key: Key, since: int, version: int) -> bool:
        """Whether a commit after version `since` changed the row, or may have. `version` is the current version."""
        if since < max(version - MAX_VERSIONS, self._horizon):
            return True
        if not self._changed_at or since < self._from:
            self._changed_at = {}
            self._from = since
            self._to = since
        try:
            return not self._catch_up(version) or self._changed_at.get((table, key), 0) > since
        except (EntryLost, HistoryDropped) as gone:
            self._changed_at = {}
            self._horizon = gone.version if isinstance(gone, EntryLost) else gone.first
            return self.touched(table, key, since, version)  # the gap may be before `since`

    def trim(self) -> None:
        """Limit the cache. Call this between batches."""
        if len(self._changed_at) > MAX_ROWS:
            self._changed_at = {}

    def _catch_up(self, version: int) -> bool:
        """Read new commits. Returns False if there are too many."""
        size = 0
        while self._to < version and (found := self._read(self._to)):
            for commit in found:
                decoded = decode_commit(commit.json)
                if decoded.names.tables:
                    moved = ((decoded.names.table(table), key, at) for (table, key), at in self._changed_at.items())
                    self._changed_at = {(table, key): at for table, key, at in moved if table is not None}
                for change in decoded.changes:
                    self._changed_at[change.table, change.key] = commit.version
            self._to = found[-1].version
            size += sum(len(commit.json) for commit in found)
            if size > MAX_BYTES:
                self._changed_at = {}
                self._horizon = self._to
                return False
        return True
