"""Pages changed since the last snapshot that a checkpoint has already removed from the write-ahead log.

A record is appended and synced before each checkpoint. If the file is missing, torn or belongs to another snapshot, the
next snapshot hashes the whole database.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Collection
from pathlib import Path

from ..files import Files

MAGIC = b"SLK1"
HEAD = struct.Struct(">4sQI")
RECORD = struct.Struct(">II")


class DirtyPages:
    """The `changed` file of a project. Used only on the project's worker thread, like checkpoints."""

    def __init__(self, files: Files, path: Path) -> None:
        self._files = files
        self._path = path
        self.pages: set[int] = set()
        #: `seq` of the snapshot to which `pages` are relative; None if unknown.
        self.base: int | None = None
        self._checksum = 0
        #: Whether the file still belongs to the previous snapshot. It is replaced when the first pages are added.
        self._begins = False
        self._load()

    def start(self, seq: int) -> None:
        """Start over after a snapshot became durable. Touches no file, so that the write path does not wait for the
        disk. Until pages are added, the old file is still correct: it only lists too many pages."""
        self.base = seq
        self.pages = set()
        self._begins = True

    def add(self, pages: Collection[int]) -> None:
        """Record pages durably before they leave the write-ahead log. Raises OSError; the checkpoint must then not
        run."""
        new = sorted(set(pages) - self.pages)
        if self.base is None or not new:
            return
        body = struct.pack(f">{len(new)}I", *new)
        head = HEAD.pack(MAGIC, self.base, 0)[:12]
        before = zlib.crc32(head) if self._begins else self._checksum
        checksum = zlib.crc32(body, before)
        record = RECORD.pack(len(new), checksum) + body
        if self._begins:
            self._files.write(self._path, head + before.to_bytes(4, "big") + record)
        else:
            self._files.append(self._path, record)
        self._begins = False
        self._checksum = checksum
        self.pages.update(new)

    def invalidate(self) -> None:
        """Discard everything, because the database file was replaced."""
        self.base = None
        self.pages = set()
        self._begins = False
        self._files.remove(self._path)

    def _load(self) -> None:
        content = self._files.read(self._path)
        if content is None or len(content) < HEAD.size:
            return
        magic, seq, checksum = HEAD.unpack_from(content)
        if magic != MAGIC or zlib.crc32(content[:12]) != checksum:
            return
        pages: set[int] = set()
        position = HEAD.size
        while position < len(content):
            if position + RECORD.size > len(content):
                return
            count, stated = RECORD.unpack_from(content, position)
            body = content[position + RECORD.size : position + RECORD.size + 4 * count]
            checksum = zlib.crc32(body, checksum)
            if len(body) != 4 * count or checksum != stated:
                return
            pages.update(struct.unpack(f">{count}I", body))
            position += RECORD.size + 4 * count
        self.base = seq
        self.pages = pages
        self._checksum = checksum
