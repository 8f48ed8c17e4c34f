"""Limits the temporary files of a connection: sorted rows, savepoints and captured changes (SPEC Q7).

SQLite has no limit for them, and the limits of the operating system apply to single files.
"""

from __future__ import annotations

import secrets
from typing import Any

import apsw

from ..common.errors import Rejected
from ..processes.budget import ByteBudget, Reservation

#: Bytes of the temporary files of one connection, and of all connections of a process.
MAX_BYTES = 512 << 20
BUDGET = ByteBudget("space for temporary files", 2 * MAX_BYTES, MAX_BYTES)


class TemporaryFileVfs(apsw.VFS):
    """The VFS of one connection. A write beyond the limits raises Rejected or Unavailable from its statement."""

    def __init__(self, base: str) -> None:
        self.name = f"limited-{secrets.token_hex(8)}"
        self._base = base
        super().__init__(self.name, base)
        self._reservation = Reservation(BUDGET, self.name)

    def xOpen(self, name: Any, flags: list[int]) -> apsw.VFSFile:
        if name is None:
            return _TemporaryFile(self._base, flags, self._reservation)
        return apsw.VFSFile(self._base, name, flags)


class _TemporaryFile(apsw.VFSFile):
    def __init__(self, base: str, flags: list[int], reservation: Reservation) -> None:
        super().__init__(base, None, flags)
        self._reservation = reservation
        self._size = 0

    def xWrite(self, data: Any, offset: int) -> None:
        if (growth := offset + len(data) - self._size) > 0:
            if self._reservation.size + growth > MAX_BYTES:
                raise Rejected(
                    "over_budget",
                    f"the write needs more than {MAX_BYTES >> 20} MiB of temporary files; change less at once",
                )
            self._reservation.add(growth)
            self._size += growth
        super().xWrite(data, offset)

    def xTruncate(self, newsize: int) -> None:
        super().xTruncate(newsize)
        self._shrink(min(newsize, self._size))

    def xClose(self) -> None:
        self._shrink(0)
        super().xClose()

    def _shrink(self, size: int) -> None:
        self._reservation.release(self._size - size)
        self._size = size
