"""A disk that records every write and sync, and derives what it may contain after a power loss (SPEC L1).

Writes since the last sync may be present, missing, or torn at a 512-byte sector.
"""

from __future__ import annotations

import os
import random
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO, Literal, NamedTuple

import apsw

from sharelite.platforms import system
from sharelite.storage.checksums import PAGE_SIZE, VFS, write_checksum
from sharelite.storage.files import Files

SECTOR = 512


class Step(NamedTuple):
    kind: Literal["write", "truncate", "sync", "delete", "make", "append", "rename", "unlink", "names"]
    path: str
    offset: int = 0
    data: bytes = b""


class _File(apsw.VFSFile):
    def __init__(self, disk: Disk, name: Any, flags: list[int]) -> None:
        super().__init__(VFS, name, flags)
        self._disk = disk
        self._main = bool(flags[0] & apsw.SQLITE_OPEN_MAIN_DB)
        self._path = str(name.filename()) if isinstance(name, apsw.URIFilename) else str(name or "")

    def xWrite(self, data: Any, offset: int) -> None:
        written = bytearray(data)
        if self._main and len(written) == PAGE_SIZE:
            write_checksum(written)  # The real VFS does the same.
        self._disk.note(Step("write", self._path, offset, bytes(written)))
        super().xWrite(data, offset)

    def xTruncate(self, size: int) -> None:
        self._disk.note(Step("truncate", self._path, size))
        super().xTruncate(size)

    def xSync(self, flags: int) -> None:
        self._disk.syncing(self._path)
        super().xSync(flags)
        self._disk.note(Step("sync", self._path))


class Disk(apsw.VFS):
    """A SQLite VFS, registered under its name, on top of real files. As the `syncs` of `Files`, it also records the
    syncs that really reach the system."""

    def __init__(self, name: str) -> None:
        super().__init__(name, VFS)
        self.name = name
        self.steps: list[Step] = []
        self._paths: set[str] = set()

    def note(self, step: Step) -> None:
        if step.path:
            self.steps.append(step)
            self._paths.add(step.data.decode() if step.kind == "rename" else step.path)

    def sync(self, handle: int) -> None:
        system.sync(handle)
        synced = os.fstat(handle)
        for path in list(self._paths):
            if os.path.exists(path) and os.path.samestat(os.stat(path), synced):
                self.note(Step("sync", path))

    def sync_folder(self, path: Path) -> None:
        system.sync_folder(path)
        self.note(Step("names", str(path)))

    def syncing(self, path: str) -> None:
        """Called before each sync. Override it to raise, as a failing disk does."""

    def xOpen(self, name: Any, flags: list[int]) -> apsw.VFSFile:
        return _File(self, name, flags)

    def xDelete(self, name: str, sync_folder: bool) -> None:
        super().xDelete(name, sync_folder)
        self.note(Step("delete", name))


class DiskFiles(Files):
    """`Files` on a recording disk, for the files that SQLite does not write."""

    def __init__(self, name: str, *, in_cluster: bool = False) -> None:
        self.disk = Disk(name)
        super().__init__(name, in_cluster=in_cluster, syncs=self.disk)

    @contextmanager
    def write_large(self, path: Path) -> Iterator[BinaryIO]:
        with super().write_large(path) as file:
            yield file
            file.flush()
            self.disk.note(Step("make", file.name, 0, Path(file.name).read_bytes()))

    def create(self, path: Path, content: bytes) -> None:
        self.disk.note(Step("make", str(path), 0, content))
        super().create(path, content)

    def append(self, path: Path, content: bytes) -> None:
        size = path.stat().st_size if path.exists() else 0
        self.disk.note(Step("append", str(path), size, content))
        super().append(path, content)

    def extend(self, path: Path, size: int) -> None:
        there = path.stat().st_size
        self.disk.note(Step("write", str(path), there, bytes(max(0, size - there))))
        super().extend(path, size)

    def sync_all(self, paths: Collection[Path]) -> None:
        """Sync one file after the other, so that steps have a fixed order."""
        for path in paths:
            self.sync(path)

    def rename(self, old: Path, new: Path) -> None:
        self.disk.note(Step("rename", str(old), 0, str(new).encode()))
        super().rename(old, new)

    def unlink(self, path: Path) -> None:
        self.disk.note(Step("unlink", str(path)))
        super().unlink(path)

    def remove(self, path: Path) -> None:
        self.unlink(path)
        self.sync_folder(path.parent)


class _Names:
    """Directory entries, now and after a power loss. Changes of names reach the disk in order."""

    def __init__(self) -> None:
        self.now: dict[str, str] = {}
        self.durable: dict[str, str] = {}
        self._pending: list[tuple[str, str | None]] = []
        self._count = 0

    def file(self, path: str, *, durable: bool) -> str:
        """The file behind a name, created if missing. SQLite's files keep their names."""
        if path not in self.now:
            self._count += 1
            self.now[path] = f"{self._count}"
            if durable:
                self.durable[path] = self.now[path]
            else:
                self._pending.append((path, self.now[path]))
        return self.now[path]

    def rename(self, old: str, new: str) -> None:
        self.now[new] = self.now.pop(old)
        self._pending += [(new, self.now[new]), (old, None)]

    def drop(self, path: str, *, durable: bool) -> None:
        self.now.pop(path, None)
        self._pending.append((path, None))
        if durable:
            self._persist([(path, None)])

    def sync(self, folder: str) -> None:
        self._persist([change for change in self._pending if os.path.dirname(change[0]) == folder])
        self._pending = [change for change in self._pending if os.path.dirname(change[0]) != folder]

    def crash(self, rng: random.Random) -> dict[str, str]:
        left = dict(self.durable)
        _rename(left, self._pending[: rng.randint(0, len(self._pending))])
        return left

    def _persist(self, changes: list[tuple[str, str | None]]) -> None:
        _rename(self.durable, changes)


def _rename(names: dict[str, str], changes: list[tuple[str, str | None]]) -> None:
    for path, file in changes:
        if file is None:
            names.pop(path, None)
        else:
            names[path] = file


class DiskState:
    """The content of a disk after the steps so far: what is durable, and what may be lost."""

    def __init__(self) -> None:
        self._files: dict[str, bytearray] = {}
        self._unsynced: dict[str, list[Step]] = {}
        self._names = _Names()

    def take(self, steps: Iterable[Step]) -> None:
        for step in steps:
            if step.kind == "names":
                self._names.sync(step.path)
            elif step.kind == "rename":
                self._names.rename(step.path, step.data.decode())
            elif step.kind in ("delete", "unlink"):
                self._names.drop(step.path, durable=step.kind == "delete")
            else:
                self._change(self._names.file(step.path, durable=step.kind not in ("make", "append")), step)

    def _change(self, file: str, step: Step) -> None:
        if step.kind == "sync":
            for earlier in self._unsynced.pop(file, []):
                _apply(self._files, earlier)
        elif step.kind == "make":
            self._unsynced.setdefault(file, []).extend([Step("truncate", file), Step("write", file, 0, step.data)])
        else:
            kind = "write" if step.kind == "append" else step.kind
            self._unsynced.setdefault(file, []).append(Step(kind, file, step.offset, step.data))

    def after_power_loss(self, rng: random.Random) -> dict[str, bytes]:
        """The files as the disk may hold them if power is lost now. More steps may follow."""
        files = self._files | {file: bytearray(self._files.get(file, b"")) for file in self._unsynced}
        lossy = rng.random() < 0.8
        for waiting in self._unsynced.values():
            for step in waiting:
                _survive(files, step, rng if lossy else None)
        left = self._names.crash(rng) if lossy else self._names.now
        return {path: bytes(files.get(file, b"")) for path, file in left.items()}


def files_after_power_loss(steps: Iterable[Step], rng: random.Random) -> dict[str, bytes]:
    """The files as the disk may hold them if power is lost right after these steps."""
    state = DiskState()
    state.take(steps)
    return state.after_power_loss(rng)


def write_files(files: dict[str, bytes], source: Path, target: Path) -> None:
    """Write such files into another folder."""
    for path, content in files.items():
        place = target / os.path.relpath(path, source)
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_bytes(content)


def _survive(files: dict[str, bytearray], step: Step, rng: random.Random | None) -> None:
    if rng is None:
        return _apply(files, step)
    if step.kind == "truncate":
        return _apply(files, step) if rng.random() < 0.5 else None
    roll = rng.random()
    if roll < 0.4:
        _apply(files, step)
    elif roll < 0.7:
        for start in range(0, len(step.data), SECTOR):
            if rng.random() < 0.5:
                _apply(files, Step("write", step.path, step.offset + start, step.data[start : start + SECTOR]))
    return None


def _apply(files: dict[str, bytearray], step: Step) -> None:
    content = files.setdefault(step.path, bytearray())
    if step.kind == "truncate":
        del content[step.offset :]
        return
    if len(content) < step.offset:
        content.extend(bytes(step.offset - len(content)))
    content[step.offset : step.offset + len(step.data)] = step.data
