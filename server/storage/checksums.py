"""Checksums of database pages (SPEC L6). Reading a damaged page raises an error instead of returning wrong data.

SQLite's `cksumvfs` extension (https://sqlite.org/cksumvfs.html) stores a checksum in the last 8 bytes of each page of
the main file and verifies it on reads. Pages in the write-ahead log have the log's own checksum instead, from which the
page checksum can be derived.
"""

from __future__ import annotations

import struct
import sys
import threading

import apsw
from apsw import sqlite_extra

PAGE_SIZE = 4096
#: Bytes reserved at the end of each page for the checksum. The extension requires exactly this number.
RESERVED = 8
PAYLOAD_BYTES = PAGE_SIZE - RESERVED

_MASK = 0xFFFFFFFF
#: Byte order of a checksum in a page and in the write-ahead log.
_IN_PAGE = struct.Struct("<II")
_IN_LOG = struct.Struct(">II")
_thread_local = threading.local()


def _register_vfs() -> str:
    """Register the checksum VFS and return its name. Databases opened without it have no checksums."""
    name = "cksmvfs"
    default = apsw.vfs_names()[0]
    if name not in apsw.vfs_names():
        connection = apsw.Connection(":memory:")
        try:
            sqlite_extra.load(connection, "cksumvfs")
        except sqlite_extra.NotAvailable as problem:
            sys.exit(f"apsw lacks the SQLite extension cksumvfs ({problem}): install apsw from its wheel on PyPI")
        finally:
            connection.close()
        apsw.set_default_vfs(default)
    return name


VFS = _register_vfs()


def write_checksum(content: bytearray, page: int = 0) -> None:
    """Write the checksum of one page in a buffer (`page` starts at 0). 100 times slower than the extension."""
    start = page * PAGE_SIZE
    first = second = 0
    for one, other in _IN_PAGE.iter_unpack(content[start : start + PAYLOAD_BYTES]):
        first = (first + one + second) & _MASK
        second = (second + other + first) & _MASK
    _IN_PAGE.pack_into(content, start + PAYLOAD_BYTES, first, second)


def page_from_frame(frame: bytes, before: bytes) -> bytes | None:
    """Return the page of a write-ahead log frame with its page checksum, or None if the frame is damaged.

    `before` is the log's cumulative checksum before this frame. Both checksums add the same words in the same way, but
    the log's continues from frame to frame. To remove the contribution of earlier frames, multiply `before` by a matrix
    once per pair of words; `_POWER` is that matrix to the power of all 511 pairs in a page.
    """
    page = frame[-PAGE_SIZE:]
    first, second = _IN_LOG.unpack(before)
    one, other = _IN_PAGE.unpack_from(frame)
    first += one + second
    second += other + first
    one, other = _IN_PAGE.unpack_from(page, PAYLOAD_BYTES)
    after, last = _IN_LOG.unpack_from(frame, 16)
    last -= other + after
    after -= one + last
    after -= _POWER[0] * first + _POWER[1] * second
    last -= _POWER[1] * first + _POWER[2] * second
    page = page[:PAYLOAD_BYTES] + _IN_PAGE.pack(after & _MASK, last & _MASK)
    return page if _verify(page) else None


def _power() -> tuple[int, int, int]:
    """The matrix ((1, 1), (1, 2)) to the power of the word pairs in a page. Its elements are Fibonacci numbers."""
    one = 1
    other = 0
    for _ in range(PAYLOAD_BYTES // 4):
        one, other = other, one + other
    return one & _MASK, other & _MASK, (one + other) & _MASK


_POWER = _power()


def _verify(page: bytes) -> bool:
    """Verify a page with the extension's own function."""
    if not hasattr(_thread_local, "connection"):
        _thread_local.connection = apsw.Connection(":memory:")
    return bool(_thread_local.connection.execute("SELECT verify_checksum(?)", (page,)).fetchone()[0])
