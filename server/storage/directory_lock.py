"""Ensure that only one server process uses a data directory."""

from __future__ import annotations

import os
from pathlib import Path

from ..common.errors import ShareliteError
from ..platforms import system


class DirectoryInUse(ShareliteError):
    code = "directory_in_use"

    def __init__(self, path: Path, owner: str) -> None:
        self.path = path
        self.owner = owner

    def __str__(self) -> str:
        by = f" (process {self.owner})" if self.owner else ""
        return f"{self.path} is in use by another server{by}; stop it, or choose another directory"


class DirectoryLock:
    """Lock held during the `with` block. The operating system releases it if the process dies."""

    def __init__(self, data: Path) -> None:
        self._path = data / "lock"
        self._file = -1

    def __enter__(self) -> DirectoryLock:
        """Create the directory if necessary and lock it. Raises DirectoryInUse and OSError."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._file = system.open_file(self._path, write=True)
        if not system.try_lock(self._file):
            owner = os.read(self._file, 20).decode("ascii", "replace").strip()
            os.close(self._file)
            raise DirectoryInUse(self._path.parent, owner)
        os.truncate(self._file, 0)
        os.write(self._file, f"{os.getpid()}\n".encode())
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._file)
