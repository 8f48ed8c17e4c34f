"""The two files of an open project: log.db, and data.db, which follows it.

One thread writes them at a time. Every change is in log.db before it is applied to data.db.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import closing
from typing import Any

import apsw

from ..common.errors import Unavailable
from ..storage.project_databases import ProjectDatabases
from ..sync.log.apply_changes import Mismatch
from ..sync.log.log_entry import PreparedEntry
from ..sync.log.log_recovery import catch_up_with_log, rebuild, replay
from ..sync.log.project_log import ProjectLog, last_lost_entry, read_base, read_log_start
from .interfaces import Inbox

logger = logging.getLogger(__name__)

#: Pages in a write-ahead log that make a checkpoint due: during a pause, or even before the next batch.
CHECKPOINT_PAGES = 1000
OVERDUE_PAGES = 4000


class ProjectFiles:
    """Keeps data.db in step with log.db.

    `close_others` closes the other connections to data.db before the file is replaced.
    """

    def __init__(
        self, databases: ProjectDatabases, log: ProjectLog, inbox: Inbox | None, close_others: Callable[[], None]
    ) -> None:
        self._databases = databases
        self._inbox = inbox
        self._close_others = close_others
        self.log = log
        self.database = catch_up_with_log(databases, log, ahead=inbox is not None)
        #: Whether data.db is missing logged changes that readers need, because the disk is full. On a single node they
        #: may still use the older rows, but not the older tables.
        self.lagging = False

    @property
    def rows(self) -> bytes:
        """The row digest as 16 bytes, as sent to other nodes."""
        return self.database.row_digest.to_bytes(16, "big")

    def contract(self) -> dict[str, Any]:
        """The contract document stored in data.db."""
        return self._databases.contract()

    def update_data(self) -> None:
        """Bring data.db up to date with the log. Rebuild it if another process wrote to it. Raises apsw errors."""
        if not self.database.is_only_writer():
            self.rebuild("another process wrote to it")
        elif self.database.position.seq < self.log.position.seq:
            try:
                replay(self.database, self.log)
            except Mismatch as mismatch:
                self.rebuild(str(mismatch))
        self.lagging = False

    def apply_or_rebuild(self, prepared: PreparedEntry) -> None:
        """Apply an entry that is already logged. Rebuild data.db if it does not match the log."""
        try:
            self.database.apply(prepared.entry, prepared.commits, self.log.position)
        except Mismatch as mismatch:
            self.rebuild(str(mismatch))

    def apply(self, prepared: PreparedEntry) -> None:
        """Like `apply_or_rebuild`, but tolerate a full disk: the entry is committed, and data.db catches up later."""
        try:
            self.apply_or_rebuild(prepared)
        except apsw.FullError:
            self.mark_lagging(any(commit.contract is not None for commit in prepared.commits))

    def reopen_from_base(self, ahead: bool = False) -> None:
        """Open data.db again after the log has received a base, as a copy of it.

        `ahead`: data.db may be ahead of the log.
        """
        self._close_others()
        self.database = catch_up_with_log(self._databases, self.log, ahead=ahead)

    def rebuild(self, why: str) -> None:
        """Set data.db aside and rebuild it from the log."""
        self._close_others()
        self.database = rebuild(self._databases, self.log, why)

    def erase_remains(self) -> None:
        """Remove what is left of dropped history in log.db, the write-ahead logs and files that are no longer needed.

        Raises DiskFull, and Unavailable if a reader still needs a write-ahead log.
        """
        self._truncate_wal()  # first, because each attempt to vacuum would add a copy of the log to it
        self._databases.require_space_to_rewrite(self._databases.log_path)
        self.log.vacuum()
        self._truncate_wal()
        with closing(self._databases.log_reader()) as reader:
            start = read_log_start(reader)
            bases = [read_base(reader), None if start is None else start.carryover]
            has_lost_entries = last_lost_entry(reader) > 0
        self._databases.finish_erasing([base.hash for base in bases if base is not None], has_lost_entries)

    def require_space_for_cut(self) -> None:
        """Raises DiskFull unless data.db can be rewritten, which applying a `cut` entry does."""
        self._databases.require_space_to_rewrite(self._databases.data_path)

    def mark_erasing(self) -> None:
        """Call it before the log gets a `cut` entry or a start record."""
        self._databases.mark_erasing()

    def _truncate_wal(self) -> None:
        if not self._databases.truncate_wal():
            raise Unavailable("a reader still uses the files of the project")

    def record_digests(self) -> None:
        """Record the current digests for comparison with other nodes."""
        if self._inbox is not None and self.database.position.seq == self.log.position.seq:
            self._inbox.record_digests(self.log.position.seq, self.log.position.digest, self.rows)

    def checkpoint(self) -> None:
        """Checkpoint both files, as far as readers and a full disk allow."""
        try:
            self.update_data()
            self._databases.checkpoint()
        except apsw.FullError as problem:
            logger.warning("project %s: checkpoint failed: %s; it is retried later", self._databases.project, problem)

    def close(self) -> None:
        """Checkpoint and close all files.

        If the disk is full or broken, leave them as after a crash; the next start recovers.
        """
        self._close_others()
        try:
            if self._databases.truncate_wal() and self._inbox is not None:
                self._inbox.mark_synced()
        except (apsw.IOError, apsw.FullError, apsw.ConnectionClosedError) as problem:
            logger.warning("project %s: closed without a checkpoint: %s", self._databases.project, problem)
        self._databases.close()

    def mark_lagging(self, new_tables: bool = False) -> None:
        """Note that data.db is behind the log because the disk is full. `update_data` tries again."""
        logger.warning("project %s: the disk is full; data.db follows its log later", self._databases.project)
        self.lagging = new_tables or self._inbox is not None
