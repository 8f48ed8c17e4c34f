"""An in-memory disk for journals. It loses unsynced writes, tears sectors, and fails at operation n."""

from __future__ import annotations

import errno
import random
from dataclasses import dataclass, field
from pathlib import Path

SECTOR = 512


@dataclass(slots=True)
class Content:
    """`now` is what the process sees, `durable` what certainly survives, `unsynced` the writes in between."""

    now: bytearray = field(default_factory=bytearray)
    durable: bytearray = field(default_factory=bytearray)
    unsynced: list[tuple[int, bytes]] = field(default_factory=list)


class MemoryFile:
    def __init__(self, disk: MemoryDisk, content: Content) -> None:
        self._disk = disk
        self._content = content

    def size(self) -> int:
        return len(self._content.now)

    def read(self, offset: int, size: int) -> bytes:
        return bytes(self._content.now[offset : offset + size])

    def write(self, offset: int, data: bytes) -> None:
        self._disk.step("write")
        put(self._content.now, offset, data)
        self._content.unsynced.append((offset, bytes(data)))

    def sync(self) -> None:
        self._disk.step("sync")
        if not self._disk.honest:
            return
        for offset, data in self._content.unsynced:
            put(self._content.durable, offset, data)
        self._content.unsynced.clear()

    def close(self) -> None:
        return None


class MemoryDisk:
    """`honest`: whether a sync has any effect. `fail_at`: operations from this number on raise; only those that change
    something count."""

    def __init__(self, honest: bool = True) -> None:
        self.honest = honest
        self.files: dict[str, Content] = {}
        self._durable_names: dict[str, Content] = {}
        self.steps = 0
        self.fail_at: int | None = None
        self.syncs = 0

    def open(self, path: Path) -> MemoryFile:
        content = self.files.get(str(path))
        if content is None:
            self.step("create")
            content = self.files[str(path)] = Content()
        return MemoryFile(self, content)

    def make_folder(self, path: Path) -> None:
        return None

    def names(self, folder: Path) -> list[str]:
        return sorted(Path(name).name for name in self.files if Path(name).parent == folder)

    def rename(self, old: Path, new: Path) -> None:
        self.step("rename")
        self.files[str(new)] = self.files.pop(str(old))

    def remove(self, path: Path) -> None:
        self.step("remove")
        del self.files[str(path)]

    def sync_folder(self, folder: Path) -> None:
        self.step("sync")
        self._durable_names = dict(self.files)

    def step(self, kind: str) -> None:
        self.steps += 1
        self.syncs += kind == "sync"
        if self.fail_at is not None and self.steps >= self.fail_at:
            raise OSError(errno.ENOSPC, "No space left on device")

    def lose_power(self, rng: random.Random) -> None:
        """Names and bytes changed since their last sync survive, disappear, or tear at a sector boundary."""
        names = dict(self.files) if rng.random() < 0.5 else dict(self._durable_names)
        for content in {id(one): one for one in [*names.values(), *self._durable_names.values()]}.values():
            everything = rng.random() < 0.2
            for offset, data in content.unsynced:
                _survive(content.durable, offset, data, rng, everything)
            content.unsynced.clear()
            content.now = bytearray(content.durable)
        self.files = names
        self._durable_names = dict(names)


def put(target: bytearray, offset: int, data: bytes) -> None:
    if len(target) < offset:
        target.extend(bytes(offset - len(target)))
    target[offset : offset + len(data)] = data


def _survive(durable: bytearray, offset: int, data: bytes, rng: random.Random, everything: bool) -> None:
    roll = 0.0 if everything else rng.random()
    if roll < 0.4:
        put(durable, offset, data)
    elif roll < 0.7:
        end = 0
        while end < len(data):
            start = end
            end = min(len(data), (offset + end) // SECTOR * SECTOR + SECTOR - offset)
            if rng.random() < 0.5:
                put(durable, offset + start, data[start:end])
