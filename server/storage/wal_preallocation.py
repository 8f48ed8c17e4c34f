"""Preallocate write-ahead logs and start writing them early, so that commits and checkpoints wait less for the disk.

Syncing a file that has grown also updates its block list, usually through a file system journal that all files share,
including snapshots being written. Syncing overwritten bytes avoids this. A log that is synced with each commit is
therefore extended with zeros, which SQLite treats as its end, to about twice the size used so far. After the log
restarts, it overwrites itself. Closing a project frees the space.
"""

from __future__ import annotations

import errno
import logging
from pathlib import Path

import apsw

from .files import Files
from .snapshots.wal_overlay import FRAME, WAL_HEADER

logger = logging.getLogger(__name__)

#: Minimum log size for preallocation, which is a few commits (most open projects stay below it), and maximum
#: preallocation, in bytes.
MIN_LOG_BYTES = 128 << 10
AHEAD_BYTES = 1 << 20
#: Frames written before the disk is asked to start. Measured: the initial sync of a checkpoint of 16 MB takes 0.5 ms
#: instead of 7 ms, and concurrent commits are not slowed down.
WRITEBACK_FRAMES = 256


class WalPreallocator:
    """The write-ahead log of one file. Used on the writer's thread."""

    def __init__(self, files: Files, path: Path, *, synced: bool) -> None:
        """`path` is the database. `synced` means that each commit is synced."""
        self._files = files
        self._path = path.with_name(path.name + "-wal")
        self._synced = synced
        #: Frames since the log was created or restarted.
        self.frames = 0
        self._writeback_frame = 0
        self._allocated = 0

    def attach(self, connection: apsw.Connection) -> None:
        """Track the commits of a connection. This disables SQLite's automatic checkpoints."""
        connection.set_wal_hook(self._on_commit)

    def restart(self) -> None:
        """Call this when the log has been truncated."""
        self.frames = self._allocated = 0

    def _on_commit(self, connection: apsw.Connection, database: str, frames: int) -> int:
        self.frames = frames
        try:
            used = WAL_HEADER + frames * FRAME
            if self._synced:
                if used >= MIN_LOG_BYTES and used + MIN_LOG_BYTES > self._allocated:
                    self._allocated = used + MIN_LOG_BYTES + min(used, AHEAD_BYTES)
                    self._files.extend(self._path, self._allocated)
            elif not 0 <= frames - self._writeback_frame < WRITEBACK_FRAMES:
                self._writeback_frame = frames
                self._files.start_writeback(self._path)
        except OSError as problem:  # the commit is complete; the next sync reports disk errors
            if problem.errno not in (errno.ENOSPC, errno.EDQUOT):
                logger.warning("%s: %s", self._path, problem)
        return apsw.SQLITE_OK
