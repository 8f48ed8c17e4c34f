"""What `Files` calls durable survives a power loss."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from pathlib import Path

import pytest

from sharelite.storage.files import Files
from tests.support.recording_disk import DiskFiles, files_after_power_loss

CONTENT = b"durable " * 300


def write(files: Files, path: Path) -> None:
    files.write(path, CONTENT)


def append(files: Files, path: Path) -> None:
    files.append(path, CONTENT)
    files.sync_folder(path.parent)


def copy(files: Files, path: Path) -> None:
    path.with_name("source").write_bytes(CONTENT)
    files.copy(path.with_name("source"), path, hashlib.sha256(CONTENT).hexdigest())


def synced_with(sync: Callable[[Files, Path], None]) -> Callable[[Files, Path], None]:
    def create(files: Files, path: Path) -> None:
        files.create(path, CONTENT)
        sync(files, path)
        files.sync_folder(path.parent)

    return create


WAYS = {
    "write": write,
    "append": append,
    "copy": copy,
    "sync": synced_with(Files.sync),
    "sync_file": synced_with(Files.sync_file),
    "sync_all": synced_with(lambda files, path: Files.sync_all(files, [path])),
    "rewrite": synced_with(Files.rewrite),
}


@pytest.mark.parametrize("way", WAYS)
def test_a_synced_file_survives_a_power_loss(tmp_path: Path, way: str) -> None:  # L1
    files = DiskFiles(f"durable-{way}")
    WAYS[way](files, tmp_path / "file")
    for seed in range(20):
        assert files_after_power_loss(files.disk.steps, random.Random(seed)).get(str(tmp_path / "file")) == CONTENT
