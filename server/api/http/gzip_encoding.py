"""Compressed responses (RFC 9110 section 8.4). Nothing is compressed twice: built files and chunks are cached."""

from __future__ import annotations

import gzip
import zlib
from collections import OrderedDict
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from starlette.datastructures import Headers

from ...processes.request_threads import offload

if TYPE_CHECKING:
    from .routes.snapshot_routes import SnapshotBody

#: A gzip header without name and time (RFC 1952 section 2.3), and an empty last block.
HEADER = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"
END = b"\x03\x00"
#: Chunks to keep in memory, at 64 KiB at most. They belong to all projects of the server.
CACHED_CHUNKS = 1024


def accepts_gzip(headers: Headers) -> bool:
    """Whether the client wants a whole, compressed response. Ranges always refer to the uncompressed bytes."""
    return "gzip" in headers.get("accept-encoding", "") and "range" not in headers


@lru_cache(maxsize=256)
def compressed_file(path: Path, modified_at: float) -> bytes:
    """`modified_at`: when the file was last modified, so that a new build is compressed again."""
    return gzip.compress(path.read_bytes(), mtime=0)


class ChunkCompressor:
    """Compresses chunks one by one, so that after an edit only the changed ones are compressed again."""

    def __init__(self) -> None:
        self._blocks: OrderedDict[bytes, bytes] = OrderedDict()

    async def compress(self, digest: bytes, chunk: bytes) -> bytes:
        """Complete deflate blocks that can be joined with others."""
        blocks = self._blocks.get(digest)
        if blocks is None:
            blocks = self._blocks[digest] = await offload(_deflate, chunk)
        self._blocks.move_to_end(digest)
        if len(self._blocks) > CACHED_CHUNKS:
            self._blocks.popitem(last=False)
        return blocks


def _deflate(chunk: bytes) -> bytes:
    compressor = zlib.compressobj(wbits=-zlib.MAX_WBITS)
    return compressor.compress(chunk) + compressor.flush(zlib.Z_SYNC_FLUSH)


class CompressedBody:
    """The gzip stream of a whole snapshot, one chunk at a time."""

    def __init__(self, body: SnapshotBody, compressor: ChunkCompressor) -> None:
        self._body = body
        self._compressor = compressor
        self._checksum = self._size = 0
        self.more = True

    async def next(self) -> bytes:
        head = b"" if self._size else HEADER
        digest = self._body.digest
        chunk = await self._body.next()
        self._checksum = zlib.crc32(chunk, self._checksum)
        self._size = self._size + len(chunk)
        blocks = head + await self._compressor.compress(digest, chunk)
        if self._body.more:
            return blocks
        self.more = False
        return blocks + END + self._checksum.to_bytes(4, "little") + (self._size % 2**32).to_bytes(4, "little")
