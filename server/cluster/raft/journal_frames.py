"""The binary format of a journal record, little endian:

    magic 4 | crc 4 | chain 4 | size 4 | kind 1, 3 zeros | index 8 | term 8 | durable 8 | payload

`crc` covers everything after it. `chain` is the crc of the previous record. `durable` is the position up to which the
journal was synced when the record was created. It distinguishes damage from a torn tail: a damaged record before the
`durable` of a later record had already been synced.
"""

from __future__ import annotations

import struct
import zlib
from enum import IntEnum

from msgspec import Struct

MAGIC = b"SLJ1"
_HEAD = struct.Struct("<4sIIIBxxxQQQ")
_BODY = struct.Struct("<IIBxxxQQQ")
HEAD = _HEAD.size
_CRC_END = 8


class FrameKind(IntEnum):
    """The record types and their fields.

    - HEADER: starts a segment; index is its number, payload its owner.
    - OPENING: index and term of the last entry before the segment.
    - ENTRY: index, term and payload of a log entry.
    - VOTE: term, and the candidate as payload.
    - CUT: entries from index on were removed; term is that of the entry before.
    - COMMIT: the commit index.
    - SNAPSHOT: replaces the entries up to index; manifest and members as payload.
    - INSTALL: the log was replaced and continues after index and term.
    """

    HEADER = 1
    OPENING = 2
    ENTRY = 3
    VOTE = 4
    CUT = 5
    COMMIT = 6
    SNAPSHOT = 7
    INSTALL = 8


KINDS = frozenset(FrameKind)


class JournalFrame(Struct, frozen=True):
    kind: int
    index: int
    term: int
    payload: bytes
    chain: int
    durable: int
    crc: int
    end: int


def pack(kind: int, index: int, term: int, payload: bytes, chain: int, durable: int) -> tuple[bytes, int]:
    """Encode a record. Returns it with its crc, which the next record stores as `chain`."""
    body = _BODY.pack(chain, len(payload), kind, index, term, durable)
    crc = zlib.crc32(payload, zlib.crc32(body))
    return b"".join((MAGIC, crc.to_bytes(4, "little"), body, payload)), crc


def parse(data: bytes | memoryview, at: int) -> JournalFrame | None:
    """Decode the record at an offset. None if there is no complete, valid record."""
    if at + HEAD > len(data):
        return None
    magic, crc, chain, size, kind, index, term, durable = _HEAD.unpack_from(data, at)
    end = at + HEAD + size
    if magic != MAGIC or end > len(data) or kind not in KINDS:
        return None
    if zlib.crc32(memoryview(data)[at + _CRC_END : end]) != crc:
        return None
    return JournalFrame(kind, index, term, bytes(data[at + HEAD : end]), chain, durable, crc, end)


def was_synced(data: bytes, after: int, base: int) -> bool:
    """Whether a later valid record shows that the data at offset `after` had been synced. `base` is the position of
    `data[0]`."""
    at = data.find(MAGIC, after + 1)
    while at != -1:
        frame = parse(data, at)
        if frame is not None and frame.durable > base + after:
            return True
        at = data.find(MAGIC, at + 1)
    return False
