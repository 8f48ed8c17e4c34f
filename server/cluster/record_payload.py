"""The format of a record in the cluster's log: a batch of entries from several projects.

msgpack `[format, [item, ...]]`. Each item is one log record together with the log position it is based on. It applies
only to a log at exactly that position, so every node makes the same decision.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec
from msgspec import Struct

FORMAT = 1
#: Length of the truncated log digest, enough to tell two logs apart.
DIGEST_BYTES = 16
#: Maximum overhead of an item in addition to its body.
ITEM_BYTES = 256


class LogHead(Protocol):
    """A position in a log: its last entry and the digest after it."""

    @property
    def seq(self) -> int: ...
    @property
    def digest(self) -> bytes: ...


class ProposedEntry(Struct, frozen=True, gc=False, array_like=True):
    """A record (`seq`, `kind`, `version`, `body`) for a project's log at the position `base_seq` with the digest
    `base`.

    `tag` identifies the proposal. `rows` is the proposer's row digest before the record, or empty.
    """

    project: str
    epoch: str
    tag: bytes
    base_seq: int
    base: bytes
    rows: bytes
    seq: int
    kind: str
    version: int | None
    body: bytes

    def fits(self, log: LogHead) -> bool:
        """Whether the log is at the position this record was made for. If not, the record is already applied or
        superseded. A start record stands for all entries up to its own, so it fits any shorter log."""
        if self.kind == "start":
            return log.seq < self.seq
        return self.base_seq == log.seq and self.base == log.digest[:DIGEST_BYTES]

    def contradicts(self, log: LogHead) -> bool:
        """Whether the log has diverged from the cluster's. A proposer has applied everything committed before its
        proposal, so a correct log is at the proposal's base or past it.

        Only the first record of a proposal states `rows`; later parts are not checked, because the proposal may have
        been superseded between them.
        """
        if not self.rows:
            return False
        return self.base_seq > log.seq or (self.base_seq == log.seq and self.base != log.digest[:DIGEST_BYTES])


def pack(items: Sequence[ProposedEntry]) -> bytes:
    return msgspec.msgpack.encode((FORMAT, items))


def unpack(payload: bytes) -> list[ProposedEntry]:
    """Decode a record. Raises ValueError for an unknown format, which stops the node."""
    version, items = msgspec.msgpack.decode(payload, type=tuple[int, msgspec.Raw])
    if version != FORMAT:
        raise ValueError(f"a record of the Raft log has format {version}, but this release reads format {FORMAT}")
    return msgspec.msgpack.decode(items, type=list[ProposedEntry])
