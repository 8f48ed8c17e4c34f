"""Remove unreferenced objects from a backup (SPEC A7, A8). Blocking.

Unreferenced objects are recorded first, and removed by the next run if they are still unreferenced. This gives a
restore in progress a day to finish. Objects written recently, by the storage's clock, are kept because they may be
about to be referenced. If any `project.json` or snapshot cannot be read, nothing is removed.
"""

from __future__ import annotations

import time
from typing import TypeVar

from msgspec.structs import replace

from ..config import BackupPolicy
from ..storage.assets.asset_store import AssetStore
from ..storage.object_store import ObjectStore, in_parallel
from .backed_up_assets import manifest_of, unreferenced_copies
from .backup_layout import (
    CHUNKS,
    FORMAT,
    GARBAGE,
    PROJECTS,
    ROOT,
    BackupIndex,
    ChunkList,
    Garbage,
    chunk_key,
    decode,
    encode,
)
from .backup_retention import retained_logs

DAY_SECONDS = 86_400
T = TypeVar("T")

ROOT_DOCUMENT = b"""{
 "format": 1,
 "what": "backups of Sharelite projects: projects/<id>/project.json says what there is of each",
 "read": "a snapshot's chunks, one behind the other, are an SQLite database"
}
"""


def sweep_if_due(backup: ObjectStore, policy: BackupPolicy) -> int:
    """Run `sweep` if enough time has passed since the last run on any node."""
    root = backup.stat(ROOT)
    return 0 if root is not None and time.time() - root.at < policy.sweep_seconds else sweep(backup, policy)


def sweep(backup: ObjectStore, policy: BackupPolicy) -> int:
    """Remove objects that were unreferenced in the last run, at least `grace` ago, and still are. Returns their number.

    Raises ObjectStoreError and Damaged, and then removes nothing more.
    """
    backup.put(ROOT, ROOT_DOCUMENT)
    root = backup.stat(ROOT)
    now = time.time() if root is None else root.at
    before = backup.stat(GARBAGE)
    if before is not None and now - before.at < policy.grace_seconds:
        return 0
    unreferenced = _unreferenced(backup, policy, now)
    recorded = set(decode(backup.get(GARBAGE), Garbage, GARBAGE).names) if before is not None else set()
    garbage = [name for name in unreferenced if name in recorded]
    # Remove project.json and the manifests of assets last, so that an interrupted run can be continued.
    removed = 0
    for last in (False, True):
        names = [name for name in garbage if (name.endswith("/project.json") or name == manifest_of(name)) == last]
        removed += sum(in_parallel(lambda name: _remove_if_old(backup, name, now - policy.grace_seconds), names))
    backup.put(GARBAGE, encode(Garbage(FORMAT, [name for name in unreferenced if name not in recorded])))
    return removed


def _remove_if_old(backup: ObjectStore, name: str, old: float) -> bool:
    """Remove an object unless it was rewritten since it was listed, or its asset is being copied."""
    stored = backup.stat(name)
    if stored is None or stored.at > old:
        return False
    if (manifest := manifest_of(name)) and (stored := backup.stat(manifest)) and stored.at > old:
        return False
    backup.delete(name)
    return True


def _unreferenced(backup: ObjectStore, policy: BackupPolicy, now: float) -> list[str]:
    """Unreferenced objects, except recent ones of logs and snapshots. The objects of deleted and moved projects,
    replaced logs and removed assets are kept for some days."""
    objects = list(backup.names(PROJECTS))
    indexes = [stored for stored in objects if stored.name.endswith("/project.json")]
    oldest = now - policy.days * DAY_SECONDS
    referenced: set[str] = set()
    is_kept: dict[str, bool] = {}
    for stored, index in zip(
        indexes, in_parallel(lambda stored: _read(backup, stored.name, BackupIndex), indexes), strict=True
    ):
        is_kept[index.id] = not index.expires or stored.at >= oldest
        if is_kept[index.id]:
            referenced |= replace(index, former=retained_logs(index.former, policy, now)).object_names() | {stored.name}
    snapshots = [name for name in referenced if "/snapshots/" in name]
    for document in in_parallel(lambda name: _read(backup, name, ChunkList), snapshots):
        referenced.update(map(chunk_key, document.chunks))
    objects += backup.names(CHUNKS)
    return unreferenced_copies(AssetStore(backup), is_kept, oldest) + [
        stored.name for stored in objects if stored.name not in referenced and stored.at <= now - policy.grace_seconds
    ]


def _read(backup: ObjectStore, name: str, type: type[T]) -> T:
    return decode(backup.get(name), type, name)
