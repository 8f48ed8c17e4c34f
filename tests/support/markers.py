"""Searches files for values that must be gone."""

from __future__ import annotations

import gzip
import os
import time
from contextlib import suppress
from pathlib import Path

from sharelite.common.names import CATALOG_ID
from sharelite.storage.object_store import ObjectNotFound, ObjectStore
from sharelite.storage.snapshots.snapshot_store import SnapshotStores


def files_with(marker: str, folder: Path) -> list[str]:
    """The files below a folder that contain a text, also in compressed form."""
    found = []
    # Unlike `rglob`, this passes over folders that are removed meanwhile.
    for path in [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]:
        # Closing a -shm file would release the locks of a server in this process. It holds only page numbers.
        if not path.is_file() or path.name.endswith("-shm"):
            continue
        with suppress(FileNotFoundError):
            content = path.read_bytes()
            if marker.encode() in (gzip.decompress(content) if path.suffix == ".gz" else content):
                found.append(path.relative_to(folder).as_posix())
    return found


def objects_with(marker: str, backup: ObjectStore) -> list[str]:
    """The objects of a backup that contain a text, also in compressed form."""
    found = []
    for stored in list(backup.names("")):
        with suppress(ObjectNotFound):
            content = backup.get(stored.name)
            if marker.encode() in (gzip.decompress(content) if stored.name.endswith(".gz") else content):
                found.append(stored.name)
    return found


def sweep_chunks(stores: SnapshotStores, data: Path) -> None:
    """Collect the chunks that no snapshot needs, as the server does once they are old enough."""
    needed = [chunk for folder in (data / "projects").iterdir() for chunk in stores.of(folder.name).all_chunks()]
    stores.chunks.sweep(needed, time.time() + 86_400)


def is_erased(data: Path, project: str) -> bool:
    """Whether a node has removed the dropped history of a project from its files."""
    folder = data / "catalog" if project == CATALOG_ID else data / "projects" / project
    return not (folder / "erasing").exists() and len(list(folder.glob("base-*.db"))) == 2
