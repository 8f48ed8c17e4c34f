"""Log segments in a backup. They contain the records of `log.db` byte for byte, so that the digest chain can be
verified."""

from __future__ import annotations

import gzip
import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgpack

from ..common.errors import Damaged
from ..sync.log import digests
from ..sync.log.log_entry import LogRecord
from .backup_layout import LogSegment

#: Segments of this size in bytes are final: they are not merged.
FINAL_BYTES = 4 << 20
#: Bytes of records read and compressed at a time.
PAGE_BYTES = 16 << 20
COMPRESSION_LEVEL = 6


class LogRow(NamedTuple):
    """A record of `log.db`."""

    seq: int
    kind: str
    version: int | None
    digest: bytes
    body: bytes


def segments_to_merge(log: Sequence[LogSegment], size: int) -> int:
    """Number of segments at the end of the log to merge into a new one of `size` bytes: those no larger than the result
    so far.

    Each byte is rewritten about ten times at most, and a long log has few segments.
    """
    count = 0
    while count < len(log) and log[-1 - count].size <= size < FINAL_BYTES:
        size += log[-1 - count].size
        count += 1
    return count


def pack(rows: Sequence[LogRow]) -> bytes:
    """Compress records. Deterministic."""
    return gzip.compress(b"".join([msgpack.packb(tuple(row)) for row in rows]), COMPRESSION_LEVEL, mtime=0)


def unpack(content: bytes, segment: LogSegment, before: bytes) -> Iterator[LogRow]:
    """Read the records of a segment, verifying the digest chain from `before`. Raises Damaged."""
    expected = segment.first
    for row in _rows(content, segment.name):
        if row.seq != expected or not follows(before, row):
            raise Damaged(segment.name, f"entry {expected} is damaged")
        before = row.digest
        expected = expected + 1
        yield row
    if expected != segment.last + 1 or before.hex() != segment.digest:
        raise Damaged(segment.name, f"does not end with entry {segment.last}")


def follows(before: bytes, row: LogRow) -> bool:
    """Whether a record continues the digest chain. The placeholder for a lost entry has no body to verify."""
    return row.kind == "lost" or digests.chain(before, row.body) == row.digest


def to_record(row: LogRow) -> LogRecord:
    body = row.digest if row.kind == "lost" else row.body
    return LogRecord(row.seq, row.kind, row.version, body)  # type: ignore[arg-type]


def _rows(content: bytes, name: str) -> Iterator[LogRow]:
    try:
        unpacker = msgpack.Unpacker(max_buffer_size=0)
        unpacker.feed(gzip.decompress(content))
        for row in unpacker:
            yield LogRow(*row)
    except (OSError, EOFError, zlib.error, ValueError, TypeError, msgpack.UnpackException) as problem:
        raise Damaged(name, f"cannot be unpacked: {problem}") from None
