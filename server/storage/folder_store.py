"""Stores objects in a folder. `open_store` chooses between this and an S3 bucket."""

from __future__ import annotations

import os
import re
import secrets
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from ..platforms import system
from .files import Files
from .object_store import ObjectNotFound, ObjectStore, ObjectStoreError, StoredObject, parse_address

NAME = re.compile(r"[A-Za-z0-9][\w.-]*(/[A-Za-z0-9][\w.-]*)*\Z", re.ASCII)
#: Folder for incomplete writes, and the age in seconds at which leftovers of killed processes are removed.
UNFINISHED = ".unfinished"
UNFINISHED_SECONDS = 86_400.0
MOVE_ATTEMPTS = 10


def open_store(address: str, timeout: float | None = None) -> ObjectStore:
    """Open a store by its address (see `object_store.parse_address`). `timeout`: see `S3Store`. Raises
    ObjectStoreError."""
    location = parse_address(address)
    if location.bucket:
        from .s3_store import S3Store  # importing boto3 takes half a second

        return S3Store(location, timeout)
    return FolderStore(Path(address.removeprefix("file://")))


def is_same_store(address: str, other: str) -> bool:
    """Whether two addresses name the same folder, or the same prefix of a bucket. An invalid one names nothing."""

    def place(address: str) -> object:
        location = parse_address(address)
        if location.bucket:
            return (location.endpoint or "").rstrip("/"), location.bucket, location.prefix
        existing, missing = _split_folder(address)
        state = existing.stat()
        return state.st_dev, state.st_ino, missing

    try:
        return place(address) == place(other)
    except (ObjectStoreError, OSError):  # reported when the store is used
        return False


def shares_disk(address: str, path: Path) -> bool:
    """Whether a store is a folder on the same file system as an existing path. The folder need not exist yet."""
    return not parse_address(address).bucket and _split_folder(address)[0].stat().st_dev == path.stat().st_dev


def _split_folder(address: str) -> tuple[Path, Path]:
    """The part of a folder's path that exists, and the rest."""
    folder = Path(os.path.abspath(address.removeprefix("file://")))
    existing = next((each for each in (folder, *folder.parents) if each.exists()), folder)
    return existing, folder.relative_to(existing)


class FolderStore:
    """An `ObjectStore` with one file for each object."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._files = Files()
        self.address = str(folder)

    def get(self, name: str) -> bytes:
        return self.read(name, 0, -1)

    def read(self, name: str, start: int, length: int) -> bytes:
        try:
            with system.using(path := self._path(name)), path.open("rb") as file:
                file.seek(start)
                return file.read(length)
        except (FileNotFoundError, NotADirectoryError):
            raise ObjectNotFound(name) from None
        except OSError as problem:
            raise self._error(problem) from problem

    def put(self, name: str, content: bytes) -> None:
        path = self._path(name)
        temporary = self._folder / UNFINISHED / secrets.token_hex(16)
        try:
            self._files.make_folder(temporary.parent)
            try:
                self._files.create(temporary, content)
                self._files.sync(temporary)
                self._move(temporary, path)
            except BaseException:
                temporary.unlink(missing_ok=True)
                raise
        except OSError as problem:
            raise self._error(problem) from problem

    def _move(self, temporary: Path, path: Path) -> None:
        """`delete` removes empty folders, also the one that was just created here."""
        for remaining in reversed(range(MOVE_ATTEMPTS)):
            try:
                self._files.make_folder(path.parent)
                with system.replacing(path):
                    return self._files.move(temporary, path)
            except (FileNotFoundError, FileExistsError):
                if not remaining:
                    raise

    def stat(self, name: str) -> StoredObject | None:
        try:
            with system.using(path := self._path(name)):
                state = path.stat()
        except (FileNotFoundError, NotADirectoryError):
            return None
        except OSError as problem:
            raise self._error(problem) from problem
        return StoredObject(name, state.st_size, state.st_mtime)

    def names(self, prefix: str) -> Iterator[StoredObject]:
        self._remove_incomplete()
        start = self._folder / prefix.rpartition("/")[0]
        for folder, folders, files in os.walk(start, onerror=self._on_walk_error):
            parent = "".join(f"{part}/" for part in Path(folder).relative_to(self._folder).parts)
            folders[:] = sorted(each for each in folders if each != UNFINISHED and (parent + each).startswith(prefix))
            for name in sorted(parent + file for file in files):
                # Other names are not objects: .DS_Store of macOS, the locks of Windows.
                if name.startswith(prefix) and NAME.match(name) and (found := self.stat(name)) is not None:
                    yield found

    def delete(self, name: str) -> None:
        try:
            with system.replacing(path := self._path(name)):
                path.unlink(missing_ok=True)
        except OSError as problem:
            raise self._error(problem) from problem
        with suppress(OSError):  # a folder is not empty
            for folder in path.parents[: name.count("/") - 1] if "/" in name else ():
                folder.rmdir()

    def _path(self, name: str) -> Path:
        if not NAME.match(name):
            raise ObjectStoreError(self.address, f"{name!r} is not a valid object name")
        return self._folder / name

    def _remove_incomplete(self) -> None:
        """Remove incomplete writes of killed processes."""
        for path in (self._folder / UNFINISHED).glob("*"):
            try:
                if path.stat().st_mtime < time.time() - UNFINISHED_SECONDS:
                    path.unlink()
            except FileNotFoundError:
                pass

    def _on_walk_error(self, problem: OSError) -> None:
        if not isinstance(problem, FileNotFoundError):
            raise self._error(problem)

    def _error(self, problem: OSError) -> ObjectStoreError:
        return ObjectStoreError(
            self.address, f"{problem.strerror or problem}", "check the disk and the permissions of the folder"
        )
