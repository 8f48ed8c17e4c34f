"""A local file or folder as an asset. Blocking; at most one piece is in memory for each call."""

from __future__ import annotations

import gzip
import hashlib
import os
import re
import shutil
import stat
import tempfile
import weakref
import zlib
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, islice
from pathlib import Path
from typing import Literal, NamedTuple

from ...storage.assets.asset_manifest import (
    MAX_FILES,
    PIECE_BYTES,
    AssetInvalid,
    build_manifest,
    check_paths,
    path_order,
)

#: Gets the phase, and its completed and total bytes. An exception that it raises ends the transfer.
AssetProgress = Callable[[Literal["reading", "uploading", "downloading"], int, int], object]
#: Names that operating systems and Git put into folders. `client-js/src/assets/chosen-files.ts` has both patterns too.
CLUTTER = re.compile(
    r"\.(DS_Store|Spotlight-V100|Trashes|fseventsd|git|_.*)|__MACOSX|Icon\r|Thumbs\.db|desktop\.ini|.*:Zone\.Identifier",
    re.IGNORECASE | re.ASCII,
)
#: Exporters gzip these under their plain names, for web servers that are configured to send `Content-Encoding`.
MAY_BE_GZIPPED = re.compile(r"\.(b3dm|cmpt|geojson|glb|gltf|i3dm|json|mvt|pbf|pnts|subtree|terrain)$", re.IGNORECASE)
#: RFC 1952 section 2.3.1.
GZIP_MAGIC = b"\x1f\x8b\x08"
MAX_UNPACKED_BYTES = 1 << 30


class _File(NamedTuple):
    """`path`: in the asset. `modified`: nanoseconds since 1970."""

    path: str
    location: str
    size: int
    modified: int


class LocalAsset:
    """Reads the files once to compute `manifest`. Raises AssetInvalid, also if a file changes, and OSError."""

    def __init__(
        self, source: Path, progress: AssetProgress, *, skip_clutter: bool = True, unpack: bool = True
    ) -> None:
        self._source = source
        found = islice(_find_files(source, skip_clutter), MAX_FILES + 1)
        self._files = sorted(map(self._unpack, found) if unpack else found, key=lambda file: path_order(file.path))
        if not self._files:
            raise AssetInvalid(f"{source} contains no files")
        check_paths([file.path for file in self._files])
        self._starts = list(accumulate([file.size for file in self._files], initial=0))
        size = self._starts[-1]
        pieces = []
        for start in range(0, size, PIECE_BYTES):
            progress("reading", start, size)
            pieces.append(hashlib.sha256(self._read(start)).hexdigest())
        progress("reading", size, size)
        for file in self._files:  # otherwise the asset could mix files from before and after a change
            _require_unchanged(file, os.stat(file.location))
        self.manifest = build_manifest([(file.path, file.size) for file in self._files], pieces)

    def piece(self, number: int) -> bytes:
        """Read a piece again. Thread-safe."""
        content = self._read(number * PIECE_BYTES)
        if hashlib.sha256(content).hexdigest() != self.manifest.pieces[number]:
            raise _changed(str(self._source))
        return content

    @cached_property
    def _unpacked_folder(self) -> str:
        folder = tempfile.mkdtemp(prefix="sharelite-")
        weakref.finalize(self, shutil.rmtree, folder)
        return folder

    def _unpack(self, file: _File) -> _File:
        """A temporary copy of a gzipped tile, or the file itself."""
        if not MAY_BE_GZIPPED.search(file.path):
            return file
        with open(file.location, "rb") as opened:
            if opened.read(len(GZIP_MAGIC)) != GZIP_MAGIC:
                return file
        descriptor, location = tempfile.mkstemp(dir=self._unpacked_folder)
        try:
            with open(descriptor, "wb") as copy, gzip.open(file.location) as packed:
                while content := packed.read(PIECE_BYTES):
                    copy.write(content)
                    if copy.tell() > MAX_UNPACKED_BYTES:
                        raise AssetInvalid(f"{file.location} is gzipped and has more than 1 GiB; unpack it first")
        except (gzip.BadGzipFile, EOFError, zlib.error):
            raise AssetInvalid(f"{file.location} is gzipped and damaged; export it again") from None
        return _describe(file.path, Path(location))

    def _read(self, start: int) -> bytes:
        end = min(start + PIECE_BYTES, self._starts[-1])
        index = bisect_right(self._starts, start) - 1
        parts = []
        while start < end:
            file = self._files[index]
            length = min(end, self._starts[index + 1]) - start
            with open(file.location, "rb") as opened:
                opened.seek(start - self._starts[index])
                parts.append(opened.read(length))
                _require_unchanged(file, os.fstat(opened.fileno()))
            if len(parts[-1]) != length:
                raise _changed(file.location)
            start += length
            index += 1
        return b"".join(parts)


class AssetHash:
    """Computes the id of an asset from its joined files."""

    def __init__(self) -> None:
        self._pieces: list[str] = []
        self._piece = hashlib.sha256()
        self._length = 0

    def update(self, content: bytes) -> None:
        rest = memoryview(content)
        while rest:
            part = rest[: PIECE_BYTES - self._length]
            self._piece.update(part)
            self._length = (self._length + len(part)) % PIECE_BYTES
            if not self._length:
                self._pieces.append(self._piece.hexdigest())
                self._piece = hashlib.sha256()
            rest = rest[len(part) :]

    def id(self, files: Sequence[tuple[str, int]]) -> str:
        """Raises AssetInvalid."""
        return build_manifest(files, [*self._pieces, *([self._piece.hexdigest()] if self._length else [])]).id


def _find_files(source: Path, skip_clutter: bool) -> Iterator[_File]:
    """Links are followed only to files inside the folder. Others could upload private files, or never end."""
    if not source.is_dir():
        yield _describe(source.name, source)
        return
    root = source.resolve()
    folders = [root]
    while folders:
        for entry in folders.pop().iterdir():
            if skip_clutter and CLUTTER.fullmatch(entry.name):
                continue
            target = Path(os.path.realpath(entry))
            is_link = entry.is_symlink() or target != entry  # also a junction of Windows
            if is_link and not (target.is_relative_to(root) and target.is_file()):
                raise AssetInvalid(f"{entry} is a link, and not to a file in {root}; replace it by a copy or remove it")
            if target.is_dir():
                folders.append(entry)
            else:
                yield _describe(entry.relative_to(root).as_posix(), target)


def _describe(path: str, location: Path) -> _File:
    state = location.stat()
    if not stat.S_ISREG(state.st_mode):
        raise AssetInvalid(f"{location} is a pipe, a socket or a device; an asset can have only regular files")
    return _File(path, str(location), state.st_size, state.st_mtime_ns)


def _require_unchanged(file: _File, state: os.stat_result) -> None:
    if (state.st_size, state.st_mtime_ns) != (file.size, file.modified):
        raise _changed(file.location)


def _changed(location: str) -> AssetInvalid:
    return AssetInvalid(f"{location} changed while it was being added; add it again when it is complete")
