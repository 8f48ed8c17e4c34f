"""Uploads and downloads whole assets, through HTTP or inside the server. Blocking, with bounded memory.

Worker threads make one attempt for each piece. Only the calling thread waits and retries, so Ctrl+C ends a transfer.
"""

from __future__ import annotations

import difflib
import errno
import secrets
import shutil
import time
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Protocol, TypeVar

from msgspec import Struct

from ...common.errors import BadRequest, Conflict, ShareliteError, Unavailable
from ...platforms import system
from ...storage.assets.asset_manifest import ASSET_ID, PIECE_BYTES, AssetInvalid
from ...storage.object_store import in_parallel
from .local_asset import AssetHash, AssetProgress, LocalAsset
from .portable_paths import check_portable

T = TypeVar("T")
S = TypeVar("S")
CONCURRENT_PIECES = 3
#: How often pieces are sent, if the server still lacks some afterwards.
UPLOAD_ROUNDS = 5
#: The default time for the retries of a request: enough for a restart or an election.
RETRY_SECONDS = 120.0
MIN_RETRY_SECONDS = 0.05
MAX_RETRY_SECONDS = 5.0


class TryAgain(Exception):
    """A request can be repeated after some seconds. `problem` is raised if there is no time left."""

    def __init__(self, problem: ShareliteError, seconds: float = 0.0) -> None:
        self.problem = problem
        self.not_before = time.monotonic() + seconds


class AssetIncomplete(Conflict):
    def __init__(self, id: str) -> None:
        self.message = f"asset {id} is not completely uploaded; wait for its upload, or add the same files again"


class AssetTarget(Protocol):
    """A project that receives assets. Thread-safe. Methods raise TryAgain and ShareliteError."""

    def put_manifest(self, id: str, encoded: bytes) -> list[int]:
        """Returns the numbers of the missing pieces."""

    def put_piece(self, id: str, number: int, content: bytes) -> bool:
        """Returns False if the server needs the manifest again."""


class AssetOrigin(Protocol):
    """A project whose assets are read. Thread-safe. Methods raise TryAgain and ShareliteError."""

    def files(self, id: str) -> Sequence[tuple[str, int]]:
        """Paths and sizes. Raises AssetIncomplete, and an error with the code `not_found`."""

    def read(self, id: str, path: str, start: int, length: int) -> bytes:
        """A range of a file, of 1 to `PIECE_BYTES` bytes."""


class AddedAsset(Struct, frozen=True):
    """An asset that a project has completely. `size`: the bytes of its files."""

    id: str
    paths: list[str]
    size: int

    def ref(self, path: str | None = None) -> str:
        """The value for a row. `path` is optional if there is only one file. Raises ValueError."""
        if path is None and len(self.paths) == 1:
            path = self.paths[0]
        if path not in self.paths:
            raise ValueError(f"give the path of one of the asset's files, such as {similar_path(path, self.paths)!r}")
        return f"asset:{self.id}/{path}"


def similar_path(path: str | None, paths: list[str]) -> str:
    """The path that the user may have meant, or else the first one."""
    return next(iter(difflib.get_close_matches(path or "", paths, 1)), paths[0])


def asset_id(text: str) -> str:
    """The id in a reference, or the id itself. Raises BadRequest."""
    id = text.removeprefix("asset:").partition("/")[0]
    if not ASSET_ID.fullmatch(id):
        raise BadRequest(f"{text[:80]!r} is neither the id of an asset (64 hexadecimal digits) nor asset:ID/PATH")
    return id


def no_progress(phase: str, done: int, total: int) -> None:
    """The default `AssetProgress`."""


def upload(target: AssetTarget, asset: LocalAsset, progress: AssetProgress, timeout: float) -> AddedAsset:
    """Send the pieces that the project lacks. `timeout`: see `retry`. Raises ShareliteError, OSError."""
    manifest = asset.manifest
    put_manifest = partial(target.put_manifest, manifest.id, manifest.encode())

    def put_piece(number: int) -> bool:
        return target.put_piece(manifest.id, number, asset.piece(number))

    missing = retry(put_manifest, timeout)
    for _ in range(UPLOAD_ROUNDS):
        if not missing or not set(missing) <= set(range(len(manifest.pieces))):
            break
        done = manifest.size - sum(map(manifest.piece_size, missing))
        progress("uploading", done, manifest.size)
        with closing(_transfer_all(put_piece, missing, timeout)) as results:
            for number, is_stored in zip(missing, results, strict=True):
                if not is_stored:
                    break
                done += manifest.piece_size(number)
                progress("uploading", done, manifest.size)
        missing = retry(put_manifest, timeout)
    if missing:
        raise Unavailable(f"the server does not keep the pieces of asset {manifest.id}; check its storage", 60.0)
    progress("uploading", manifest.size, manifest.size)
    return AddedAsset(manifest.id, manifest.paths, manifest.size)


def download(
    origin: AssetOrigin,
    id: str,
    files: Sequence[tuple[str, int]],
    folder: Path,
    progress: AssetProgress,
    timeout: float,
) -> list[Path]:
    """Write the files of an asset into a folder, and return them. They get their names only when all of them match
    the id; a new folder appears at once. Nothing is replaced. Raises ShareliteError, OSError."""
    paths = [path for path, _ in files]
    check_portable(paths, on_windows=system.HAS_RESERVED_NAMES)
    is_new = not folder.exists()
    names = sorted({path.partition("/")[0] for path in paths})
    _require_absent([folder / name for name in names])
    parent = folder.parent if is_new else folder
    parent.mkdir(parents=True, exist_ok=True)
    if (size := sum(size for _, size in files)) > shutil.disk_usage(parent).free:
        raise OSError(errno.ENOSPC, f"not enough free space for {size:,} bytes", str(parent))
    temporary = parent / f".{secrets.token_hex(8)}.part"
    temporary.mkdir()
    try:
        if _write_files(origin, id, files, temporary, progress, timeout) != id:
            raise AssetInvalid(f"the download does not match the id {id}; run `sharelite verify` on the server")
        moves = {folder: temporary} if is_new else {folder / name: temporary / name for name in names}
        _require_absent(moves)
        for final, written in moves.items():
            written.rename(final)
        system.sync_folder(parent)
    finally:
        if temporary.exists():
            shutil.rmtree(temporary)
    return [folder / path for path in paths]


def _require_absent(paths: Iterable[Path]) -> None:
    for path in paths:
        if path.is_symlink() or path.exists():
            raise FileExistsError(errno.EEXIST, "already exists; remove it or choose another folder", str(path))


def _write_files(
    origin: AssetOrigin,
    id: str,
    files: Sequence[tuple[str, int]],
    folder: Path,
    progress: AssetProgress,
    timeout: float,
) -> str:
    """Returns the id of what was written."""
    ranges = (
        (path, start, min(PIECE_BYTES, size - start)) for path, size in files for start in range(0, size, PIECE_BYTES)
    )
    total = sum(size for _, size in files)
    done = 0
    hash = AssetHash()
    folders = {folder}
    progress("downloading", done, total)
    with closing(_transfer_all(lambda each: origin.read(id, *each), ranges, timeout)) as parts:
        for path, size in files:
            location = folder / path
            location.parent.mkdir(parents=True, exist_ok=True)
            folders.update(folder / each for each in Path(path).parents)
            with location.open("xb") as file:
                for _ in range(0, size, PIECE_BYTES):
                    part = next(parts)
                    hash.update(part)
                    done += file.write(part)
                    progress("downloading", done, total)
                if file.tell() != size:  # the id does not show where one file ends
                    raise AssetInvalid(f"got {file.tell():,} bytes of {path!r}, expected {size:,}")
                file.flush()
                system.sync(file.fileno())
    for each in folders:
        system.sync_folder(each)
    return hash.id(files)


def retry(attempt: Callable[[], T], timeout: float, failure: TryAgain | None = None) -> T:
    """Repeat an attempt while it raises TryAgain, for `timeout` seconds after its first failure."""
    if failure is None:
        try:
            return attempt()
        except TryAgain as first:
            failure = first
    end = time.monotonic() + timeout
    pause = 0.0
    while (now := time.monotonic()) < end and failure.not_before < end:
        time.sleep(min(max(pause, failure.not_before - now), end - now))
        pause = min(max(2 * pause, MIN_RETRY_SECONDS), MAX_RETRY_SECONDS)
        try:
            return attempt()
        except TryAgain as again:
            failure = again
    raise failure.problem


def _transfer_all(work: Callable[[S], T], items: Iterable[S], timeout: float) -> Generator[T]:
    """The results in order."""

    def attempt(item: S) -> Callable[[], T]:
        try:
            result = work(item)
        except TryAgain as failure:
            return partial(retry, partial(work, item), timeout, failure)
        return lambda: result

    with closing(in_parallel(attempt, items, CONCURRENT_PIECES)) as outcomes:
        for finish in outcomes:
            yield finish()
