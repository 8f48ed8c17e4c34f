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

from ..common.errors import Rejected, ShareliteError, Unavailable
from ..platforms import system
from ..processes.budget import Reservation

MEMORY_BYTES = 8 << 20
MAX_BYTES = 4 << 30


class ReaderGone(ShareliteError):
    message = "the client stopped reading the rows"


class Spool:
    """Call `put` on a reader thread, where it calls `wake`; call the other methods on the event loop's thread."""

    def __init__(self, wake: Callable[[], None], memory: Reservation, disk: Reservation) -> None:
        self._wake = wake
        self._memory = memory
        self._disk = disk
        self._lock = threading.Lock()
        self._parts: deque[bytes | tuple[int, int]] = deque()
        self._size = 0
        #: Bytes of the part that was taken last. They count as memory until the client asks for the next one.
        self._sending = 0
        self._file: IO[bytes] | None = None
        self._abandoned = False

    def put(self, data: bytes) -> None:
        """Add bytes. Raises ReaderGone, Rejected `over_budget`, and Unavailable if there is no space."""
        with self._lock:
            if self._abandoned:
                raise ReaderGone
            self._size += len(data)
            if self._size > MAX_BYTES:
                raise Rejected("over_budget", f"the rows exceed the limit of {MAX_BYTES >> 30} GiB for a read")
            if self._memory.size < MEMORY_BYTES:
                self._memory.add(len(data))
                self._parts.append(data)
            else:
                self._parts.append(self._write(data))
        self._wake()

    def reserve(self, size: int) -> None:
        """Count the end of the response, which the caller keeps in memory. Raises Unavailable."""
        with self._lock:
            self._memory.add(size)

    def take(self) -> bytes | None:
        """Return the next bytes, or None if there are none yet. Raises Unavailable."""
        with self._lock:
            self._memory.release(self._sending)
            self._sending = 0
            if not self._parts:
                return None
            part = self._parts.popleft()
            if not isinstance(part, bytes):
                assert self._file is not None, "parts with an offset are in the file"
                position, size = part
                self._memory.add(size)
                part = system.read_at(self._file.fileno(), size, position)
            self._sending = len(part)
            return part

    def abandon(self) -> None:
        """Discard the buffer. Further calls of `put` raise ReaderGone."""
        with self._lock:
            self._abandoned = True
            self._parts.clear()
            if self._file is not None:
                self._file.close()
                self._file = None
            self._memory.release()
            self._disk.release()

    def _write(self, data: bytes) -> tuple[int, int]:
        position = self._disk.size
        self._disk.add(len(data))
        try:
            if self._file is None:
                self._file = tempfile.TemporaryFile("w+b", buffering=0)
            system.write_at(self._file.fileno(), data, position)
        except OSError as problem:
            raise Unavailable(f"the disk has no space for the rows of this query ({problem.strerror})") from None
        return position, len(data)
