"""The manifest of a snapshot: its chunks in order, and the log entry that it represents."""

from __future__ import annotations

import hashlib
import re
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct

from ...common.errors import Damaged
from ...platforms import system

FORMAT = 1
#: Size of a chunk in bytes: 16 pages.
CHUNK = 64 << 10
DIGEST_BYTES = 32
NAME = re.compile(r"([0-9a-f]{16})-([0-9]{1,19})-([0-9a-f]{64})\Z")


class Manifest(Struct, frozen=True):
    """A snapshot. `chunks` is the concatenated SHA-256 of each 64 KiB chunk; the last chunk may be shorter.

    `at` is in milliseconds since 1970, by the leader's clock.
    """

    format: int
    project: str
    epoch: str
    version: int
    seq: int
    at: int
    size: int
    page_size: int
    chunks: bytes

    @property
    def hash(self) -> str:
        """Hash of the snapshot: SHA-256 of its concatenated chunk hashes."""
        return hashlib.sha256(self.chunks).hexdigest()

    def chunk(self, index: int) -> bytes:
        """SHA-256 of one chunk."""
        return self.chunks[index * DIGEST_BYTES : (index + 1) * DIGEST_BYTES]

    def count(self) -> int:
        return len(self.chunks) // DIGEST_BYTES

    def length(self, index: int) -> int:
        """Length of one chunk in bytes."""
        return min(CHUNK, self.size - index * CHUNK)


class SnapshotHash:
    """Compute a snapshot's hash incrementally. The length of every piece except the last must be a multiple of
    `CHUNK`."""

    def __init__(self) -> None:
        self._whole = hashlib.sha256()

    def update(self, piece: bytes) -> None:
        for start in range(0, len(piece), CHUNK):
            self._whole.update(hashlib.sha256(piece[start : start + CHUNK]).digest())

    def hexdigest(self) -> str:
        return self._whole.hexdigest()


class Snapshot(Struct, frozen=True):
    """A manifest with its hash precomputed, for serving."""

    manifest: Manifest
    hash: str

    @property
    def file(self) -> str:
        """File name in the snapshot's URL."""
        return f"{self.manifest.version}-{self.hash}.db"


class SnapshotName(Struct, frozen=True, order=True):
    """Information encoded in a manifest's file name, so that finding a snapshot needs no other file. Ordered by
    `seq`."""

    seq: int
    version: int
    hash: str

    def __str__(self) -> str:
        return f"{self.seq:016x}-{self.version}-{self.hash}"


def name_of(snapshot: Snapshot) -> SnapshotName:
    return SnapshotName(snapshot.manifest.seq, snapshot.manifest.version, snapshot.hash)


def parse_name(text: str) -> SnapshotName | None:
    """Parse a file name. Returns None if it is not a manifest."""
    match = NAME.match(text)
    return None if match is None else SnapshotName(int(match[1], 16), int(match[2]), match[3])


def encode(manifest: Manifest) -> bytes:
    """Serialise a manifest, prefixed with its SHA-256."""
    body = msgspec.msgpack.encode(manifest)
    return hashlib.sha256(body).digest() + body


def read_manifest(path: str | Path) -> Manifest:
    """Read a manifest, which may be retired meanwhile. Raises OSError and Damaged."""
    with open(system.open_file(path), "rb") as file:
        return decode(file.read(), str(path))


def decode(content: bytes, path: str) -> Manifest:
    """Parse a manifest. Raises Damaged if the checksum does not match."""
    body = content[DIGEST_BYTES:]
    if hashlib.sha256(body).digest() != content[:DIGEST_BYTES]:
        raise Damaged(path, "the manifest of a snapshot is damaged")
    try:
        manifest = msgspec.msgpack.decode(body, type=Manifest)
    except msgspec.DecodeError as problem:
        raise Damaged(path, f"is not the manifest of a snapshot: {problem}") from None
    if manifest.format != FORMAT:
        raise Damaged(path, f"has format {manifest.format}, but this release reads format {FORMAT}")
    return manifest


def describe(snapshot: Snapshot, url: str) -> dict[str, Any]:
    """Describe a snapshot for `/snapshot` and the `welcome` message (SPEC I)."""
    manifest = snapshot.manifest
    return {
        "project": manifest.project,
        "epoch": manifest.epoch,
        "version": manifest.version,
        "seq": manifest.seq,
        "url": url,
        "size": manifest.size,
        "page_size": manifest.page_size,
        "hash": snapshot.hash,
    }
