"""Stores the long values of shared texts as pieces that log entries share (SPEC Y7). No I/O.

Each compaction commits the old and the new version of a string and of a Yjs update, which are nearly the same. They are
cut out of the commit and split at places that depend only on the nearby content. An entry contains the pieces that the
log does not have yet. The list of references to a value's pieces is split in the same way, until one reference is left.
So an edit adds a few pieces, and reading a value never has to follow its earlier versions.
"""

from __future__ import annotations

import hashlib
import struct
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from ...common.model import Commit, EncodedCommit
from ...schema.contract import Contract
from ..wire_format import encode_json, encode_value
from .log_entry import LogEntry, LongValue

#: Shorter values stay in their commit.
MIN_LENGTH = 512
MIN_PIECE_BYTES = 128
MAX_PIECE_BYTES = 1024
#: A reference is the seq of an entry, followed by this many bits for the number of a piece in it.
NUMBER_BITS = 24
REFERENCE = struct.Struct("<Q")
#: Bytes that the rolling hash covers. With fewer, similar lines would all offer the same places to split.
WINDOW_BYTES = MIN_PIECE_BYTES
MULTIPLIER = int.from_bytes(hashlib.shake_128(b"sharelite").digest(WINDOW_BYTES))
#: Bytes hashed at once. Other threads wait meanwhile.
BLOCK_BYTES = 64 << 10


def piece_hash(piece: bytes) -> bytes:
    return hashlib.sha256(piece).digest()[:20]


def reference(seq: int, number: int) -> int:
    return seq << NUMBER_BITS | number


def cut_long_values(
    entry: LogEntry, commits: Sequence[Commit], contract: Contract, find: Callable[[bytes], int | None]
) -> LogEntry:
    """Return the entry as the log stores it. `find` returns the reference of a logged piece, given its hash."""
    pieces: list[bytes] = []
    references: dict[bytes, int] = {}

    def add(piece: bytes) -> bytes:
        if piece not in references:
            if (found := find(piece_hash(piece))) is None:
                found = reference(entry.seq, len(pieces))
                pieces.append(piece)
            references[piece] = found
        return REFERENCE.pack(references[piece])

    stored: list[EncodedCommit] = []
    values: list[LongValue] = []
    for number, (commit, encoded) in enumerate(zip(commits, entry.commits, strict=True)):
        rest = bytearray()
        position = 0
        for value in _long_values(commit, contract):
            json = encode_json(encode_value(value))
            start = encoded.json.index(json, position)
            rest += encoded.json[position:start]
            position = start + len(json)
            data = value if isinstance(value, bytes) else value.encode()
            depth = 0
            while len(data) > REFERENCE.size:
                data = b"".join(map(add, _split(data)))
                depth += 1
            values.append(LongValue(number, len(rest), isinstance(value, bytes), data, depth, len(pieces)))
        stored.append(replace(encoded, json=bytes(rest) + encoded.json[position:]) if position else encoded)
    return replace(entry, commits=tuple(stored), long_values=tuple(values), pieces=tuple(pieces))


class LongValueReader:
    """Puts long values back into their commits. `read_pieces` returns the pieces of the entry that starts at a seq."""

    def __init__(self, read_pieces: Callable[[int], Sequence[bytes] | Mapping[int, bytes]]) -> None:
        self._read_pieces = read_pieces
        #: The pieces that the last entry used. The next one usually needs nearly the same.
        self.recent: dict[int, bytes] = {}

    def complete(self, entry: LogEntry) -> LogEntry:
        """Return the entry with whole commits. Raises what `read_pieces` raises."""
        if not entry.long_values:
            return entry
        parts = defaultdict[int, list[bytes]](list)
        positions = defaultdict[int, int](int)
        for value, data in zip(entry.long_values, self._read_values(entry), strict=True):
            before = entry.commits[value.commit].json[positions[value.commit] : value.offset]
            parts[value.commit] += (before, encode_json(encode_value(data if value.is_blob else data.decode())))
            positions[value.commit] = value.offset
        commits = [
            replace(commit, json=b"".join([*parts[number], commit.json[positions[number] :]]))
            for number, commit in enumerate(entry.commits)
        ]
        return replace(entry, commits=tuple(commits), long_values=())

    def _read_values(self, entry: LogEntry) -> list[bytes]:
        """Resolve one level of all values at a time, so that they share the reads of earlier entries."""
        contents = [value.root for value in entry.long_values]
        used: dict[int, bytes] = {}
        for depth in range(max(value.depth for value in entry.long_values), 0, -1):
            lists = {
                number: [each for (each,) in REFERENCE.iter_unpack(contents[number])]
                for number, value in enumerate(entry.long_values)
                if value.depth >= depth
            }
            used |= self._fetch(entry, set[int]().union(*lists.values()))
            for number, references in lists.items():
                contents[number] = b"".join([used[each] for each in references])
        self.recent = used
        return contents

    def _fetch(self, entry: LogEntry, references: set[int]) -> dict[int, bytes]:
        found = {each: self.recent[each] for each in references & self.recent.keys()}
        missing = defaultdict[int, list[int]](list)
        for each in references - found.keys():
            missing[each >> NUMBER_BITS].append(each)
        for seq, wanted in missing.items():
            pieces = entry.pieces if seq == entry.seq else self._read_pieces(seq)
            found |= {each: pieces[each - reference(seq, 0)] for each in wanted}
        return found


def _long_values(commit: Commit, contract: Contract) -> Iterator[str | bytes]:
    """The long strings and updates of shared texts, in the order of the commit's JSON."""
    if commit.contract is not None:
        return
    columns = {(table.name, column.name) for table, column in contract.shared_texts.values()}
    columns |= {(name, "data") for name in contract.shared_texts}
    for change in commit.changes:
        for name, value in (*(change.new or {}).items(), *(change.old or {}).items()):
            if isinstance(value, str | bytes) and len(value) >= MIN_LENGTH and (change.table, name) in columns:
                yield value


def _split(data: bytes) -> Iterator[bytes]:
    """Content-defined chunking: a piece ends where the rolling hash is zero, or else where it is smallest."""
    hashes = b"".join([_rolling_hash(data, start) for start in range(0, len(data), BLOCK_BYTES)])
    start = 0
    while start < len(data):
        first = start + MIN_PIECE_BYTES
        last = start + MAX_PIECE_BYTES
        end = hashes.find(0, first, last)
        if end < 0:
            end = len(data) if last >= len(data) else hashes.rindex(min(hashes[first:last]), first, last)
        yield data[start:end]
        start = end


def _rolling_hash(data: bytes, start: int) -> bytes:
    """One byte for each byte of a block. A multiplication mixes each with the window before it, without a loop."""
    before = min(start, 2 * WINDOW_BYTES)
    block = data[start - before : start + BLOCK_BYTES]
    product = int.from_bytes(block, "little") * MULTIPLIER
    return product.to_bytes(len(block) + WINDOW_BYTES, "little")[before : len(block)]
