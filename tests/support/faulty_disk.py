"""A disk that fails at step n. Every write, sync and rename of a node is a step."""

from __future__ import annotations

import errno
import os
import signal
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any, Literal

import apsw

from sharelite.storage.checksums import VFS
from sharelite.storage.files import Files

Fault = Literal["kill", "full"]


class Steps:
    """Counts steps. At step `at` the process is killed, or the disk is full until `recover`."""

    def __init__(self, at: int = 0, fault: Fault = "kill", once: bool = False) -> None:
        self.count = 0
        self.at = at
        self._fault = fault
        self._once = once
        self.hit = False

    def advance(self, full: Callable[[], Exception]) -> None:
        self.count += 1
        if not self.at or self.count < self.at or (self._once and self.count > self.at):
            return
        self.hit = True
        if self._fault == "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        raise full()

    def fail(self) -> None:
        """Fail from the next step on."""
        self.at = self.count + 1

    def recover(self) -> None:
        self.at = 0


def _no_space() -> Exception:
    return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


class FaultyFiles(Files):
    """`Files` with a step before each operation that changes the disk."""

    def __init__(self, steps: Steps) -> None:
        name = f"faulty-{id(self)}"
        super().__init__(name)
        self.steps = steps
        self._keep = _Disk(name, steps)

    def create(self, path: Path, content: bytes) -> None:
        self.steps.advance(_no_space)
        super().create(path, content)

    def append(self, path: Path, content: bytes) -> None:
        self.steps.advance(_no_space)
        super().append(path, content)

    def extend(self, path: Path, size: int) -> None:
        self.steps.advance(_no_space)
        super().extend(path, size)

    def sync(self, path: Path) -> None:
        self.steps.advance(_no_space)
        super().sync(path)

    def sync_all(self, paths: Collection[Path]) -> None:
        """Sync one file after the other, so that steps have a fixed order."""
        for path in paths:
            self.sync(path)

    def rename(self, old: Path, new: Path) -> None:
        self.steps.advance(_no_space)
        super().rename(old, new)

    def sync_folder(self, path: Path) -> None:
        self.steps.advance(_no_space)
        super().sync_folder(path)


class _File(apsw.VFSFile):
    def __init__(self, steps: Steps, name: Any, flags: list[int]) -> None:
        super().__init__(VFS, name, flags)
        self._steps = steps

    def xWrite(self, data: Any, offset: int) -> None:
        self._steps.advance(apsw.FullError)
        super().xWrite(data, offset)

    def xTruncate(self, size: int) -> None:
        self._steps.advance(apsw.FullError)
        super().xTruncate(size)


class _Disk(apsw.VFS):
    def __init__(self, name: str, steps: Steps) -> None:
        super().__init__(name, VFS)
        self._steps = steps

    def xOpen(self, name: Any, flags: list[int]) -> apsw.VFSFile:
        return _File(self._steps, name, flags)
