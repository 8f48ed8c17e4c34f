"""Build the chunks of a snapshot: read, hash and store what changed. chunk_worker.py decides in which process this
runs."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from .chunk_store import ChunkBatch
from .manifest import CHUNK
from .wal_overlay import WalMark, WalOverlay, chunks_of


class Since(Struct, frozen=True, array_like=True):
    """Changes since the previous snapshot. `size` is its size in bytes. `pages` are changed pages that have left the
    write-ahead log; further changes follow the first `frames` frames of the log with these `salts`."""

    size: int
    pages: list[int]
    salts: bytes
    frames: int


class ChunkTask(Struct, frozen=True, array_like=True):
    """A snapshot to build: the database at `path` with the first `frames` frames of the write-ahead log that has these
    `salts`, as of entry `seq`. `since` is None if there is no known previous snapshot."""

    path: str
    salts: bytes
    frames: int
    seq: int
    since: Since | None


class ChunkResult(Struct, frozen=True, array_like=True):
    """Size of the snapshot in bytes, and index and SHA-256 of each chunk that may differ from the previous snapshot."""

    size: int
    chunks: list[tuple[int, bytes]]


def make_chunks(
    overlay: WalOverlay, since: Since | None, batch: ChunkBatch, proceed: Callable[[], None]
) -> ChunkResult:
    """Write the changed chunks durably. Calls `proceed` before each chunk; it may raise to cancel. Raises Damaged and
    OSError."""
    made: list[tuple[int, bytes]] = []
    for index in _wanted(overlay, since):
        proceed()
        made.append((index, batch.put(overlay.chunk(index))))
    batch.finish()
    return ChunkResult(overlay.size, made)


def _wanted(overlay: WalOverlay, since: Since | None) -> list[int]:
    count = -(-overlay.size // CHUNK)
    if since is None:
        return list(range(count))
    pages = overlay.changed(WalMark(since.salts, since.frames)).union(since.pages)
    return sorted({0, *chunks_of(pages, overlay.size), *range(since.size // CHUNK, count)})
