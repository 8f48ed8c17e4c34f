"""The manifest of an asset: its files, and the hashes of their bytes (SPEC J14). Pure logic.

The files are sorted by path and joined, and the result is cut into pieces of 4 MiB. The manifest is compact JSON, and
its SHA-256 is the id of the asset. `client-js/src/assets/manifest.ts` must produce the same bytes.
"""

from __future__ import annotations

import hashlib
import re
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise
from typing import Annotated, NamedTuple

import msgspec
from msgspec import Meta, Struct

from ...common.errors import ShareliteError

PIECE_BYTES = 4 << 20
MAX_MANIFEST_BYTES = 8 << 20
MAX_FILES = 200_000
MAX_PATH_BYTES = 1024
ASSET_ID = re.compile(r"[0-9a-f]{64}")
#: A reference in any text is `asset:<id>/<path>`. The group is the id.
REFERENCE = re.compile(r"asset:([0-9a-f]{64})")
FORBIDDEN_CHARACTER = re.compile(r"[\\\x00-\x1f\x7f-\x9f\ud800-\udfff]")


class AssetInvalid(ShareliteError):
    """A manifest or a piece is not what it claims to be."""

    code = "invalid"

    def __init__(self, message: str) -> None:
        self.message = message


class ManifestDocument(Struct, frozen=True, forbid_unknown_fields=True):
    """`files`: path and size in bytes. `pieces`: SHA-256 in hexadecimal."""

    files: list[tuple[str, Annotated[int, Meta(ge=0, lt=1 << 44)]]]
    pieces: list[str]


class FileSpan(NamedTuple):
    """Where a file is in the joined bytes of its asset."""

    start: int
    size: int


class AssetManifest:
    """A manifest that is known to be valid. Create one with `parse_manifest`, `load_manifest` or `build_manifest`.

    `size`: the bytes of all files. `stored_size` also includes the manifest, and counts towards quotas.
    """

    def __init__(self, id: str, document: ManifestDocument, encoded_size: int) -> None:
        self.id = id
        self.paths = [path for path, _ in document.files]
        self.pieces = document.pieces
        self._starts = array("q", accumulate([size for _, size in document.files], initial=0))
        self.size = self._starts[-1]
        self.stored_size = self.size + encoded_size
        #: An estimate, for caches.
        self.memory = 1000 + encoded_size + 70 * (len(self.paths) + len(self.pieces))

    def files(self) -> Iterator[tuple[str, FileSpan]]:
        for path, (start, end) in zip(self.paths, pairwise(self._starts), strict=True):
            yield path, FileSpan(start, end - start)

    def find(self, path: str) -> FileSpan | None:
        index = bisect_left(self.paths, path_order(path), key=path_order)
        if index == len(self.paths) or self.paths[index] != path:
            return None
        return FileSpan(self._starts[index], self._starts[index + 1] - self._starts[index])

    def piece_size(self, number: int) -> int:
        return min(PIECE_BYTES, self.size - number * PIECE_BYTES)

    def check_piece(self, number: int, content: bytes) -> None:
        """Raises AssetInvalid."""
        if len(content) != self.piece_size(number):
            raise AssetInvalid(f"piece {number} has {len(content):,} bytes, expected {self.piece_size(number):,}")
        if hashlib.sha256(content).hexdigest() != self.pieces[number]:
            raise AssetInvalid(f"piece {number} does not have the SHA-256 of the manifest; has a file changed?")

    def encode(self) -> bytes:
        return msgspec.json.encode(ManifestDocument([(path, span.size) for path, span in self.files()], self.pieces))


def path_order(path: str) -> bytes:
    """The sort key of paths: UTF-16 code units, as in JavaScript."""
    return path.encode("utf-16-be", "surrogatepass")


def build_manifest(files: Sequence[tuple[str, int]], pieces: Iterable[str]) -> AssetManifest:
    """`files`: paths and sizes in `path_order`. Raises AssetInvalid."""
    check_paths([path for path, _ in files])
    encoded = msgspec.json.encode(ManifestDocument(list(files), list(pieces)))
    return parse_manifest(hashlib.sha256(encoded).hexdigest(), encoded)


def load_manifest(id: str, encoded: bytes) -> AssetManifest:
    """Read a manifest that `parse_manifest` once accepted. Raises AssetInvalid if it has changed since."""
    return AssetManifest(id, _decode(id, encoded), len(encoded))


def parse_manifest(id: str, encoded: bytes) -> AssetManifest:
    """Check the manifest of a client. Raises AssetInvalid."""
    # Counting brackets bounds the memory of decoding. The factor leaves room for those in paths.
    if len(encoded) > MAX_MANIFEST_BYTES or encoded.count(b"[") > 2 * MAX_FILES:
        raise _too_many_files()
    document = _decode(id, encoded)
    check_paths([path for path, _ in document.files])
    if msgspec.json.encode(document) != encoded:
        raise AssetInvalid("manifest: expected JSON without spaces or needless escapes, with `files` before `pieces`")
    manifest = AssetManifest(id, document, len(encoded))
    if len(document.pieces) != (count := -(-manifest.size // PIECE_BYTES)):
        raise AssetInvalid(f"manifest: {manifest.size:,} bytes need {count:,} pieces, got {len(document.pieces):,}")
    if not all(map(ASSET_ID.fullmatch, document.pieces)):
        raise AssetInvalid("manifest: each piece must be a SHA-256 in lowercase hexadecimal")
    return manifest


def check_paths(paths: Sequence[str]) -> None:
    """Check the sorted paths of an asset. Raises AssetInvalid."""
    if not paths:
        raise AssetInvalid("an asset needs at least one file")
    if len(paths) > MAX_FILES:
        raise _too_many_files()
    for path in paths:
        if FORBIDDEN_CHARACTER.search(path):
            raise _invalid_path(path, "contains a backslash, a control character or invalid Unicode; rename the file")
        if len(path.encode()) > MAX_PATH_BYTES:
            raise _invalid_path(path, f"is longer than {MAX_PATH_BYTES:,} bytes; rename the file")
        if any(segment in f"/{path}/" for segment in ("//", "/./", "/../")):
            raise _invalid_path(path, "must be relative, without empty, `.` or `..` segments")
    keys = [path_order(path) for path in paths]
    for index, path in enumerate(paths):
        if index and keys[index - 1] >= keys[index]:
            raise _invalid_path(path, "is repeated or out of order; sort the paths by UTF-16 code units")
        folder = keys[index] + b"\0/"
        inner = bisect_left(keys, folder, index)
        if inner < len(keys) and keys[inner].startswith(folder):
            raise _invalid_path(path, "is both a file and a folder")


def _decode(id: str, encoded: bytes) -> ManifestDocument:
    if hashlib.sha256(encoded).hexdigest() != id:
        raise AssetInvalid("manifest: its SHA-256 is not the id of the asset")
    try:
        return msgspec.json.decode(encoded, type=ManifestDocument)
    except (msgspec.DecodeError, UnicodeError) as problem:
        raise AssetInvalid(f"manifest: {str(problem)[:200]}") from None


def _invalid_path(path: str, why: str) -> AssetInvalid:
    return AssetInvalid(f"the path {path[:200]!r} {why}")


def _too_many_files() -> AssetInvalid:
    return AssetInvalid(
        f"an asset can have {MAX_FILES:,} files, whose list fits into {MAX_MANIFEST_BYTES >> 20} MiB; "
        "add its subfolders separately"
    )
