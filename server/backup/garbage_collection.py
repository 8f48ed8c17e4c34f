"""Remove unreferenced objects from a backup (SPEC A10). Blocking.

Unreferenced objects are recorded first, and removed by the next run if they are still unreferenced. This gives a
restore in progress a day to finish. Objects written recently, by the storage's clock, are kept because they may be
about to be referenced. If any `project.json` or snapshot cannot be read, nothing is removed.
"""

from __future__ import annotations

import time
from typing import TypeVar

from msgspec.structs import replace

from ..config import BackupPolicy
from ..storage.object_store import ObjectStore, in_parallel
from .backup_layout import (
    CHUNKS,
    FORMAT,
    GARBAGE,
    PROJECTS,
    ROOT,
    BackupIndex,
    ChunkList,
    Garbage,
    decode,
    encode,
    of_chunk,
)
from .backup_retention import remaining

DAY_SECONDS = 86_400
T = TypeVar("T")

ROOT_DOCUMENT = b"""{
 "format": 1,
 "what": "backups of Sharelite projects: projects/<id>/project.json says what there is of each",
 "read": "a snapshot's chunks, one behind the other, are an SQLite database"
}
"""


def sweep_in_time(backup: ObjectStore, policy: BackupPolicy) -> int:
    """Run `sweep` if enough time has passed since the last run on any node."""
    about = backup.stat(ROOT)
    return 0 if about is not None and time.time() - about.at < policy.sweep else sweep(backup, policy)


def sweep(backup: ObjectStore, policy: BackupPolicy) -> int:
    """Remove objects that were unreferenced in the last run, at least `grace` ago, and still are. Returns their number.

    Raises ObjectStoreError and Damaged, and then removes nothing more.
    """
    backup.put(ROOT, ROOT_DOCUMENT)
    about = backup.stat(ROOT)
    now = time.time() if about is None else about.at
    before = backup.stat(GARBAGE)
    if before is not None and now - before.at < policy.grace:
        return 0
    unneeded = _unneeded(backup, policy, now)
    known = set(decode(backup.get(GARBAGE), Garbage, GARBAGE).names) if before is not None else set()
    gone = [name for name in unneeded if name in known]
    # Remove project.json last, so that an interrupted run can be continued.
    removed = 0
    for last in (False, True):
        some = [name for name in gone if name.endswith("/project.json") == last]
        removed += sum(in_parallel(lambda name: _removed(backup, name, now - policy.grace), some))
    backup.put(GARBAGE, encode(Garbage(FORMAT, [name for name in unneeded if name not in known])))
    return removed


def _removed(backup: ObjectStore, name: str, old: float) -> bool:
    """Remove an object unless it was rewritten since it was listed."""
    there = backup.stat(name)
    if there is None or there.at > old:
        return False
    backup.delete(name)
    return True


def _unneeded(backup: ObjectStore, policy: BackupPolicy, now: float) -> list[str]:
    """Unreferenced objects, except those written recently. The objects of deleted projects and replaced logs are kept
    for some days."""
    objects = list(backup.names(PROJECTS))
    indexes = [stored for stored in objects if stored.name.endswith("/project.json")]
    oldest = now - policy.days * DAY_SECONDS
    named: set[str] = set()
    for stored, index in zip(
        indexes, in_parallel(lambda stored: _read(backup, stored.name, BackupIndex), indexes), strict=True
    ):
        if index.deleted is None or stored.at >= oldest:
            named |= replace(index, former=remaining(index.former, policy, now)).named() | {stored.name}
    snapshots = [name for name in named if "/snapshots/" in name]
    for document in in_parallel(lambda name: _read(backup, name, ChunkList), snapshots):
        named.update(map(of_chunk, document.chunks))
    objects += backup.names(CHUNKS)
    return [stored.name for stored in objects if stored.name not in named and stored.at <= now - policy.grace]


def _read(backup: ObjectStore, name: str, type: type[T]) -> T:
    return decode(backup.get(name), type, name)
