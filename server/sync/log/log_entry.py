"""Log entries and their encoding. An entry is encoded once and has the same bytes on every node.

Formats, as msgpack arrays:

    [format, "commits", seq, base version, at, commits, outcomes]
    [format, "commits", seq, base version, at, commits, outcomes, long values, pieces]
    [format, "base", ...]     the same fields; the first entry of an imported project, names its database by hash
    [format, "publish", seq, base version, at]     asks every node for a snapshot of this seq
    [format, "published", seq, base version, at, [seq, version, hash]]            the hash of that snapshot
    [format, "named_version", seq, base version, at, [id, name, version, at, by]]     names a version
    [format, "cut", seq, base version, at, [seq, version]]                        drops the history before a version
    [format, "start", seq, base version, at, start, digest + checksum]            replaces all entries up to `seq`

A later `named_version` entry with the same id renames the version, or removes its name if `name` is empty.

A commit in an entry is the same JSON text that subscribers receive, without its long values (`long_values.py`). An
entry larger than `PART_BYTES` is split into several records and takes effect with the last one.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

import msgpack
import msgspec
from msgspec import Struct

from ...common.model import (
    Base,
    Commit,
    EncodedCommit,
    MergeSource,
    MutationId,
    NamedVersion,
    Outcome,
    Rejection,
    Unreverted,
)

FORMAT = 1
#: Size of one part in bytes. Raft carries at most 1 MiB, including its own data.
PART_BYTES = 768 << 10
#: Format, kind, seq, base version and time fit into this many bytes at the start of an entry.
HEAD_BYTES = 64

EntryKind = Literal["commits", "part", "base", "publish", "published", "named_version", "cut", "start", "lost"]
OUTCOME_KINDS: tuple[Literal["committed", "no_op", "rejected"], ...] = ("committed", "no_op", "rejected")

_decode_rejection = msgspec.json.Decoder(Rejection).decode
_decode_unreverted = msgspec.json.Decoder(tuple[Unreverted, ...]).decode
_decode_skipped = msgspec.json.Decoder(tuple[int, ...]).decode


class RecordedOutcome(Struct, frozen=True, gc=False):
    """An outcome as stored in the log."""

    id: MutationId
    user: str
    body_hash: bytes
    outcome: Outcome


class Published(Struct, frozen=True, gc=False):
    """The snapshot made for a `publish` entry.

    `seq` and `version` are those of that entry; `hash` covers the snapshot's content (64 hexadecimal digits).
    """

    seq: int
    version: int
    hash: str


class Cut(Struct, frozen=True, gc=False):
    """The decision to drop the commits up to `version`, and the entries up to `seq`. `decided`: the seq of the `cut`
    entry itself."""

    seq: int
    version: int
    decided: int


class LogStart(Struct, frozen=True):
    """What remains of dropped entries.

    `rows` is the database at the version of the cut. `carryover` is a file with the tables of the log at the cut
    (`dropped_history.py`). `digest` and `first_digest` are the log digests after the last and the first dropped entry,
    and `cursors` the short ones at the version of the cut. `source` is the origin of a fork.
    """

    rows: Base
    carryover: Base
    digest: bytes
    first_digest: bytes
    cursors: tuple[str, ...]
    source: MergeSource | None


class LongValue(NamedTuple):
    """A value that belongs at `offset` in the stored JSON of the entry's commit with the index `commit`.

    Replacing references by their pieces `depth` times turns `root` into the value. It needs at most the first
    `piece_count` pieces of its own entry.
    """

    commit: int
    offset: int
    is_blob: bool
    root: bytes
    depth: int
    piece_count: int


class LogEntry(Struct, frozen=True):
    """A batch of commits and outcomes, or a control entry. `base_version` is the version before its first commit.

    `snapshot` is set only in `published` entries; `named_version`, `cut` and `start` only in entries of that kind.
    `long_values` are missing from `commits`, which are not valid JSON until `LongValueReader` has put them back.
    `pieces` are those that this entry adds to the log. The commits of a `start` entry are stored in a table.
    """

    seq: int
    base_version: int
    at: int
    commits: tuple[EncodedCommit, ...] = ()
    outcomes: tuple[RecordedOutcome, ...] = ()
    kind: Literal["commits", "base", "publish", "published", "named_version", "cut", "start"] = "commits"
    snapshot: Published | None = None
    named_version: NamedVersion | None = None
    long_values: tuple[LongValue, ...] = ()
    pieces: tuple[bytes, ...] = ()
    cut: Cut | None = None
    start: LogStart | None = None

    @property
    def version(self) -> int:
        return self.base_version + len(self.commits)


class LogRecord(Struct, frozen=True, gc=False):
    """One row of the log: an entry or a part of one, encoded.

    `version` is the version after it; None for a part before the last, which has no effect yet. The body of a `lost`
    record, which a backup can contain, is the log digest after it.
    """

    seq: int
    kind: EntryKind
    version: int | None
    body: bytes


def encode(entry: LogEntry) -> list[LogRecord]:
    """Encode an entry as records with consecutive seqs. `entry.seq` is the seq of the **first** one."""
    members: list[Any] = []
    if entry.snapshot is not None:
        members = [[entry.snapshot.seq, entry.snapshot.version, entry.snapshot.hash]]
    elif entry.named_version is not None:
        members = [list(msgspec.structs.astuple(entry.named_version))]
    elif entry.cut is not None:
        members = [[entry.cut.seq, entry.cut.version]]
    elif entry.start is not None:
        members = [msgspec.json.encode(entry.start), entry.start.digest + bytes(32)]
    elif entry.kind != "publish":
        outcomes = [
            [
                bytes.fromhex(recorded.id.client),
                recorded.id.counter,
                recorded.user,
                recorded.body_hash,
                *encode_outcome(recorded.outcome),
            ]
            for recorded in entry.outcomes
        ]
        members = [[commit.json for commit in entry.commits], outcomes]
        if entry.long_values:
            members += [entry.long_values, entry.pieces]
    body: bytes = msgpack.packb([FORMAT, entry.kind, entry.seq, entry.base_version, entry.at, *members])
    if entry.start is not None:  # see `digests.chain`
        body = body[:-32] + hashlib.sha256(body[:-32]).digest()
    if len(body) <= PART_BYTES:
        return [LogRecord(entry.seq, entry.kind, entry.version, body)]
    count = -(-len(body) // PART_BYTES)
    records = []
    for part in range(count):
        seq = entry.seq + part
        piece = body[part * PART_BYTES : (part + 1) * PART_BYTES]
        version = entry.version if part == count - 1 else None
        records.append(LogRecord(seq, "part", version, msgpack.packb([FORMAT, "part", seq, part + 1, count, piece])))
    return records


def decode(body: bytes) -> LogEntry:
    """Decode an entry. Join its parts first."""
    form, kind, seq, base, at, *members = msgpack.unpackb(body, max_bin_len=1 << 30, max_str_len=1 << 30)
    if form != FORMAT or kind not in ("commits", "base", "publish", "published", "named_version", "cut", "start"):
        raise ValueError(f"unsupported log entry (format {form!r}, kind {kind!r}); this release reads format {FORMAT}")
    if kind in ("publish", "published"):
        return LogEntry(seq, base, at, kind=kind, snapshot=Published(*members[0]) if members else None)
    if kind == "named_version":
        return LogEntry(seq, base, at, kind=kind, named_version=NamedVersion(*members[0]))
    if kind == "cut":
        return LogEntry(seq, base, at, kind=kind, cut=Cut(members[0][0], members[0][1], seq))
    if kind == "start":
        return LogEntry(seq, base, at, kind=kind, start=msgspec.json.decode(members[0], type=LogStart))
    commits = tuple([EncodedCommit(base + 1 + number, text) for number, text in enumerate(members[0])])
    outcomes = []
    for client, counter, user, body_hash, *outcome in members[1]:
        outcomes.append(RecordedOutcome(MutationId(client.hex(), counter), user, body_hash, decode_outcome(*outcome)))
    values, pieces = members[2:] or ((), ())
    long_values = tuple(map(LongValue._make, values))
    return LogEntry(seq, base, at, commits, tuple(outcomes), kind, long_values=long_values, pieces=tuple(pieces))


def encode_outcome(outcome: Outcome) -> tuple[int, int, bytes | None]:
    """The kind, the version, and as JSON the rejection, the skipped operations or what an undo has left alone."""
    details = outcome.rejection or outcome.skipped or outcome.unreverted
    return OUTCOME_KINDS.index(outcome.kind), outcome.version, msgspec.json.encode(details) if details else None


def decode_outcome(kind: int, version: int, details: bytes | None) -> Outcome:
    if details is None:
        return Outcome(OUTCOME_KINDS[kind], version)
    if OUTCOME_KINDS[kind] == "rejected":
        return Outcome("rejected", version, _decode_rejection(details))
    if details.startswith(b"[{"):
        return Outcome(OUTCOME_KINDS[kind], version, unreverted=_decode_unreverted(details))
    return Outcome(OUTCOME_KINDS[kind], version, skipped=_decode_skipped(details))


def join(parts: Sequence[bytes]) -> bytes:
    """Join the parts of an entry, in order. Raises ValueError if one is missing."""
    pieces: list[bytes] = []
    for index, part in enumerate(parts):
        form, kind, _, k, count, piece = _unpack_part(part)
        if form != FORMAT or kind != "part" or k != index + 1 or count != len(parts):
            raise ValueError(f"expected part {index + 1} of {len(parts)}, got part {k} of {count}")
        pieces.append(piece)
    return b"".join(pieces)


def entry_time(first: bytes) -> int:
    """Read the time of an entry (milliseconds since 1970) from its first record without decoding the rest."""
    return int(_head(_unpack_part(first)[5] if _head(first)[1] == "part" else first)[4])


def _head(body: bytes) -> list[Any]:
    """Decode the first five fields, which are short."""
    unpacker = msgpack.Unpacker()
    unpacker.feed(body[:HEAD_BYTES])
    unpacker.read_array_header()
    return [unpacker.unpack() for _ in range(5)]


def part_count(body: bytes) -> int:
    """Return the number of parts of the entry that this part belongs to."""
    return int(_unpack_part(body)[4])


def part_number(body: bytes) -> tuple[int, int]:
    """Return which part of how many a record is; (1, 1) for a whole entry."""
    if _head(body)[1] != "part":
        return 1, 1
    _, _, _, number, count, _ = _unpack_part(body)
    return number, count


def _unpack_part(body: bytes) -> list[Any]:
    fields: list[Any] = msgpack.unpackb(body, max_bin_len=1 << 30)
    return fields


class PreparedEntry(Struct, frozen=True):
    """A new entry ready to be replicated: its records, and its commits in decoded form for apply."""

    entry: LogEntry
    records: tuple[LogRecord, ...]
    commits: tuple[Commit, ...]
