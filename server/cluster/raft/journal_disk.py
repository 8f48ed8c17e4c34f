"""File operations of the journal. Tests replace them to lose unsynced data, tear sectors or fail at a chosen
operation.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Protocol

from ...platforms import system


class DiskFile(Protocol):
    """An open file. Writes are durable only after `sync`."""

    def size(self) -> int: ...
    def read(self, offset: int, size: int) -> bytes: ...
    def write(self, offset: int, data: bytes) -> None: ...
    def sync(self) -> None: ...
    def close(self) -> None: ...


class Disk(Protocol):
    """Files in a folder. Created, renamed and removed names are durable only after `sync_folder`."""

    def open(self, path: Path) -> DiskFile: ...
    def make_folder(self, path: Path) -> None: ...
    def names(self, folder: Path) -> list[str]: ...
    def rename(self, old: Path, new: Path) -> None: ...
    def remove(self, path: Path) -> None: ...
    def sync_folder(self, folder: Path) -> None: ...


class SystemFile:
    """A file on the real file system."""

    def __init__(self, path: Path) -> None:
        self._handle = system.open_file(path, write=True)

    def size(self) -> int:
        return os.fstat(self._handle).st_size

    def read(self, offset: int, size: int) -> bytes:
        parts = []
        while size and (part := system.read_at(self._handle, size, offset)):
            parts.append(part)
            offset = offset + len(part)
            size = size - len(part)
        return b"".join(parts)

    def write(self, offset: int, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            done = system.write_at(self._handle, rest, offset)
            offset = offset + done
            rest = rest[done:]

    def sync(self) -> None:
        system.sync(self._handle)

    def close(self) -> None:
        os.close(self._handle)


class SystemDisk:
    """The real file system."""

    def open(self, path: Path) -> DiskFile:
        return SystemFile(path)

    def make_folder(self, path: Path) -> None:
        missing = [folder for folder in (path, *path.parents) if not folder.exists()]
        path.mkdir(parents=True, exist_ok=True)
        for folder in missing:
            self.sync_folder(folder.parent)

    def names(self, folder: Path) -> list[str]:
        return sorted(os.listdir(folder))

    def rename(self, old: Path, new: Path) -> None:
        os.replace(old, new)

    def remove(self, path: Path) -> None:
        os.remove(path)

    def sync_folder(self, folder: Path) -> None:
        system.sync_folder(folder)
