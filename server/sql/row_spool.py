"""Buffers rows between a reader, which must not block, and a client that may be slow.

The read transaction ends with the query, not with the download. Rows that the client has not fetched yet are kept in
memory, then in an unnamed temporary file.
"""

from __future__ import annotations

import tempfile
import threading
from collections import deque
from collections.abc import Callable
from typing import IO

from ..errors import Rejected, ShareliteError, Unavailable
from ..platforms import system

MEMORY_BYTES = 8 << 20
MAX_BYTES = 4 << 30


class ReaderGone(ShareliteError):
    message = "the client stopped reading the rows"


class Spool:
    """Call `put` on a reader thread, where it calls `wake`; call `take` and `abandon` on the event loop's thread."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._lock = threading.Lock()
        self._parts: deque[bytes | tuple[int, int]] = deque()
        self._in_memory = self._written = self._size = 0
        self._file: IO[bytes] | None = None
        self._abandoned = False

    def put(self, data: bytes) -> None:
        """Add bytes. Raises ReaderGone, Rejected `over_budget`, and Unavailable if the disk is full."""
        with self._lock:
            if self._abandoned:
                raise ReaderGone
            self._size += len(data)
            if self._size > MAX_BYTES:
                raise Rejected("over_budget", f"the rows exceed the limit of {MAX_BYTES >> 30} GiB for a read")
            if self._in_memory < MEMORY_BYTES:
                self._parts.append(data)
                self._in_memory += len(data)
            else:
                self._parts.append(self._write(data))
        self._wake()

    def take(self) -> bytes | None:
        """Return the next bytes, or None if there are none yet."""
        with self._lock:
            if not self._parts:
                return None
            part = self._parts.popleft()
            if isinstance(part, bytes):
                self._in_memory -= len(part)
                return part
            assert self._file is not None, "parts with an offset are in the file"
            position, size = part
            return system.read_at(self._file.fileno(), size, position)

    def abandon(self) -> None:
        """Discard the buffer. Further calls of `put` raise ReaderGone."""
        with self._lock:
            self._abandoned = True
            self._parts.clear()
            if self._file is not None:
                self._file.close()
                self._file = None

    def _write(self, data: bytes) -> tuple[int, int]:
        try:
            if self._file is None:
                self._file = tempfile.TemporaryFile("w+b", buffering=0)
            system.write_at(self._file.fileno(), data, self._written)
        except OSError as problem:
            raise Unavailable(f"the disk has no space for the rows of this query ({problem.strerror})") from None
        self._written += len(data)
        return self._written - len(data), len(data)
