"""Find the pages in which two snapshots differ, so that a viewer that switches between them can drop them from its
cache (SPEC I)."""

from __future__ import annotations

from ...common.errors import Damaged
from .chunk_store import ChunkStore
from .manifest import CHUNK, Manifest
from .wal_overlay import PAGES_IN_CHUNK

#: Number of chunks compared page by page. Beyond it, all pages of a differing chunk are reported.
MAX_COMPARED_CHUNKS = 512


def differing(chunks: ChunkStore, one: Manifest, other: Manifest) -> list[int]:
    """Page numbers that may differ, ascending from 1. Reads chunks from disk, so do not call it on the event loop."""
    page = one.page_size
    pages = max(one.size, other.size) // one.page_size
    found: list[int] = []
    compared = 0
    for index in range((pages * page + CHUNK - 1) // CHUNK):
        if one.chunk(index) == other.chunk(index):
            continue
        first = index * PAGES_IN_CHUNK + 1
        numbers = range(first, min(first + PAGES_IN_CHUNK, pages + 1))
        compared += 1
        left, right = (_content(chunks, manifest, index, compared) for manifest in (one, other))
        for position, number in enumerate(numbers):
            span = slice(position * page, (position + 1) * page)
            if left is None or right is None or left[span] != right[span]:
                found.append(number)
    return found


def _content(chunks: ChunkStore, manifest: Manifest, index: int, compared: int) -> bytes | None:
    if compared > MAX_COMPARED_CHUNKS or index >= manifest.count():
        return None
    try:
        return chunks.read(manifest.chunk(index))
    except Damaged:
        return None
