"""Storage for snapshot data: 64 KiB chunks named by their SHA-256, shared between versions and projects.

A chunk is either complete or absent: it is written, synced and renamed, and the folder is synced, before a manifest
refers to it. Unreferenced chunks are removed later.
"""

from __future__ import annotations

import hashlib
import os
import secrets
import threading
import time
from collections import OrderedDict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from ...common.errors import Damaged
from ...platforms import system
from ..files import WRITEBACK_BYTES, Files
from .manifest import CHUNK, Manifest

#: Chunks written before they are synced together.
CHUNKS_PER_SYNC = 256
#: Younger chunks are kept, because they may belong to a snapshot in progress.
YOUNG_SECONDS = 3600.0
#: Number of chunks whose verification is remembered.
MAX_VERIFIED = 65_536
NEW = ".new"
VERIFY = "`sharelite verify` lists the snapshots"


class ChunkStamp(NamedTuple):
    """Identifies the state of a file. Changes whenever the file is written."""

    inode: int
    size: int
    mtime_ns: int


class ChunkStore:
    """The chunks of all projects on a node. Thread-safe."""

    def __init__(self, files: Files, folder: Path) -> None:
        self._files = files
        self.folder = folder
        self._lock = threading.Lock()
        self._batches: set[ChunkBatch] = set()
        self._checked: OrderedDict[bytes, ChunkStamp] = OrderedDict()
        #: Whether the last sweep had to keep unreferenced chunks.
        self.has_spared = False

    def path(self, digest: bytes) -> Path:
        return self.folder / digest.hex()

    def batch(self, everything: bool = False) -> ChunkBatch:
        """Start writing chunks. They are protected from `sweep` during the `with` block. `everything` protects all
        chunks, for use while another process writes."""
        self._files.make_folder(self.folder)
        return ChunkBatch(self, self._files, everything)

    @contextmanager
    def _opened(self, digest: bytes) -> Iterator[int]:
        """Open a chunk and verify its content.

        The hash is checked on the first read and whenever the file has changed since. Raises Damaged if the chunk is
        missing or its hash does not match.
        """
        path = f"{self.folder}/{digest.hex()}"
        with system.using(path):
            try:
                handle = system.open_file(path)
            except FileNotFoundError:
                raise Damaged(path, f"a chunk of a snapshot is missing; {VERIFY}") from None
            try:
                self._check(handle, digest, path)
                yield handle
            finally:
                os.close(handle)

    def read(self, digest: bytes) -> bytes:
        """Read a whole chunk. Raises Damaged."""
        return self.read_part(digest, 0, CHUNK)

    def read_part(self, digest: bytes, offset: int, length: int) -> bytes:
        """Read part of a chunk; shorter at its end. May wait for the disk. Raises Damaged."""
        with self._opened(digest) as handle:
            return system.read_at(handle, length, offset)

    def read_cached(self, digest: bytes, offset: int, length: int) -> bytes | None:
        """Like `read_part`, but never waits for the disk. Returns None if the chunk is unverified or not in the page
        cache. Raises Damaged."""
        if digest not in self._checked:
            return None
        with self._opened(digest) as handle:
            return system.read_cached(handle, length, offset)

    def missing(self, digests: Iterable[bytes]) -> list[bytes]:
        """Return the chunks that are missing. The others are protected from `sweep` for an hour."""
        missing: list[bytes] = []
        for digest in dict.fromkeys(digests):
            try:
                with system.using(path := self.path(digest)):
                    _keep(path)
            except FileNotFoundError:
                missing.append(digest)
        return missing

    def assemble(self, manifest: Manifest, target: Path) -> None:
        """Write a snapshot to a file, atomically and durably. Written in steps, so that commits of other projects do
        not wait for the disk.

        Raises Damaged and OSError.
        """
        with self._files.write_large(target) as written:
            for index in range(manifest.count()):
                with self._opened(manifest.chunk(index)) as handle:
                    system.append(handle, written.fileno())
                if (index + 1) % (WRITEBACK_BYTES // CHUNK) == 0:
                    system.start_writeback(written.fileno(), wait=True)

    def names(self, prefix: str = "") -> Iterator[bytes]:
        """Digests of the stored chunks, from their file names."""
        if self.folder.exists():
            for entry in os.scandir(self.folder):
                if len(entry.name) == 64 and entry.name.startswith(prefix):
                    yield bytes.fromhex(entry.name)

    def sweep(self, named: Iterable[bytes], now: float | None = None) -> int:
        """Remove unreferenced chunks and temporary files left by crashes. Returns the number of files removed.

        `named` must hold the chunks of all manifests. Young chunks and chunks of a current batch are kept.
        """
        wanted = set(named)
        removed = 0
        self.has_spared = False
        oldest = (time.time() if now is None else now) - YOUNG_SECONDS
        for path in list(self.folder.iterdir()) if self.folder.exists() else ():
            digest = _digest(path.name)
            if digest in wanted or (digest is None and not path.name.endswith(NEW)):
                continue
            with system.replacing(path), self._lock:
                state = path.stat() if path.exists() else None
                young = state is not None and max(state.st_atime, state.st_mtime) > oldest
                if not young and not any(batch.everything or digest in batch.digests for batch in self._batches):
                    self._files.unlink(path)
                    removed += 1
                else:
                    self.has_spared = True
        return removed

    def _has(self, digest: bytes, content: bytes, batch: ChunkBatch) -> bool:
        """Whether the chunk exists with this content. Also protects it from `sweep`."""
        with self._lock:
            batch.digests.add(digest)
        path = self.path(digest)
        try:
            with system.using(path):
                _keep(path)
                return path.read_bytes() == content
        except FileNotFoundError:
            return False

    def _check(self, handle: int, digest: bytes, path: str) -> None:
        state = os.fstat(handle)
        stamp = ChunkStamp(state.st_ino, state.st_size, state.st_mtime_ns)
        if self._checked.get(digest) == stamp:
            return
        if hashlib.sha256(system.read_at(handle, state.st_size, 0)).digest() != digest:
            raise Damaged(path, f"a chunk of a snapshot is damaged; {VERIFY}")
        with self._lock:
            self._checked[digest] = stamp
            if len(self._checked) > MAX_VERIFIED:
                self._checked.popitem(last=False)


class ChunkBatch:
    """The chunks written for one snapshot."""

    def __init__(self, chunks: ChunkStore, files: Files, everything: bool = False) -> None:
        self._chunks = chunks
        self._files = files
        self.everything = everything
        self._token = secrets.token_hex(8)
        self._waiting: dict[bytes, Path] = {}
        self.digests: set[bytes] = set()

    def __enter__(self) -> ChunkBatch:
        with self._chunks._lock:
            self._chunks._batches.add(self)
        return self

    def __exit__(self, *_: object) -> None:
        with self._chunks._lock:
            self._chunks._batches.discard(self)
        for path in self._waiting.values():
            self._files.unlink(path)

    def put(self, content: bytes) -> bytes:
        """Add a chunk, and return its SHA-256. Durable after `finish`. Raises OSError."""
        digest = hashlib.sha256(content).digest()
        if digest not in self._waiting and not self._chunks._has(digest, content, self):
            path = self._chunks.path(digest)
            temporary = path.with_name(f"{path.name}.{self._token}{NEW}")
            self._waiting[digest] = temporary
            self._files.create(temporary, content)
            self._files.start_writeback(temporary)
            if len(self._waiting) >= CHUNKS_PER_SYNC:
                self._flush()
        return digest

    def finish(self) -> None:
        """Make all added chunks durable."""
        self._flush()
        self._files.sync_folder(self._chunks.folder)

    def _flush(self) -> None:
        self._files.sync_all(self._waiting.values())
        for digest, path in self._waiting.items():
            with system.replacing(target := self._chunks.path(digest)):  # it is damaged, or another batch was faster
                self._files.rename(path, target)
        self._waiting.clear()


def _keep(path: Path) -> None:
    """Protect a chunk from `sweep`. Changes only the access time: a new modification time would have it verified again.
    Raises FileNotFoundError."""
    os.utime(path, ns=(time.time_ns(), path.stat().st_mtime_ns))


def _digest(name: str) -> bytes | None:
    try:
        return bytes.fromhex(name) if len(name) == 64 else None
    except ValueError:
        return None
