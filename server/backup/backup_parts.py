"""The parts of a backup: one for each shard, each with the layout of a whole backup (SPEC K32). Blocking.

Shard 0 has the root, so a single server that becomes a shard continues its backup. A shard writes only to its own part.
A project that has moved has a *copy* in several parts, so restores read all of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from ..common.errors import NotFound
from ..storage.object_store import ObjectNotFound, ObjectStore, ObjectStoreError, StoredObject, in_parallel
from .backup_layout import ASSET_COPIES, SHARD_NUMBERS, SHARDS, BackupIndex, FormerLog, decode, index_key, start_version


def part_address(address: str, shard: int) -> str:
    path, mark, options = address.partition("?") if address.startswith("s3://") else (address, "", "")
    return address if shard == 0 else f"{path.rstrip('/')}/{SHARDS}{shard}{mark}{options}"


def open_part(backup: ObjectStore, shard: int) -> ObjectStore:
    return backup if shard == 0 else BackupPart(backup, shard)


def register_part(backup: ObjectStore, shard: int) -> None:
    """Call this before writing to a part, so that `all_parts` finds it."""
    if shard != 0:
        backup.put(f"{SHARD_NUMBERS}{shard}", b"")


def all_parts(backup: ObjectStore) -> dict[int, ObjectStore]:
    """By the number of their shard, in order."""
    names = [stored.name.removeprefix(SHARD_NUMBERS) for stored in backup.names(SHARD_NUMBERS)]
    return {shard: open_part(backup, shard) for shard in sorted({0, *map(int, filter(str.isdecimal, names))})}


def whole_backup(backup: ObjectStore) -> ObjectStore:
    """The objects of all parts, for reading."""
    return JoinedParts(list(all_parts(backup).values()))


def has_copies(backup: ObjectStore) -> bool:
    """Whether a part has copies of assets. False if it has never had an asset, or is the store of assets itself."""
    return backup.stat(ASSET_COPIES) is not None


def with_shared_assets(backup: ObjectStore, parts: Sequence[ObjectStore]) -> ObjectStore:
    """The objects of the assets in some parts. If the backup is also the store of assets, its root has those of all
    shards."""
    return JoinedParts(parts if backup in parts or has_copies(backup) else [*parts, backup])


class BackupPart:
    """The `ObjectStore` of one shard."""

    def __init__(self, backup: ObjectStore, shard: int) -> None:
        self._backup = backup
        self._prefix = f"{SHARDS}{shard}/"
        self.address = part_address(backup.address, shard)

    def get(self, name: str) -> bytes:
        return self._backup.get(self._prefix + name)

    def read(self, name: str, start: int, length: int) -> bytes:
        return self._backup.read(self._prefix + name, start, length)

    def put(self, name: str, content: bytes) -> None:
        self._backup.put(self._prefix + name, content)

    def stat(self, name: str) -> StoredObject | None:
        stored = self._backup.stat(self._prefix + name)
        return None if stored is None else replace(stored, name=name)

    def names(self, prefix: str) -> Iterator[StoredObject]:
        for stored in self._backup.names(self._prefix + prefix):
            yield replace(stored, name=stored.name.removeprefix(self._prefix))

    def delete(self, name: str) -> None:
        self._backup.delete(self._prefix + name)


class JoinedParts:
    """A read-only `ObjectStore` with the objects of some parts. Apart from indexes, objects with the same name are
    interchangeable; the first part wins."""

    def __init__(self, parts: Sequence[ObjectStore]) -> None:
        self._parts = parts
        self.address = parts[0].address

    def get(self, name: str) -> bytes:
        for part in self._parts[:-1]:
            with suppress(ObjectNotFound):
                return part.get(name)
        return self._parts[-1].get(name)

    def read(self, name: str, start: int, length: int) -> bytes:
        return self.get(name)[start : start + length]

    def stat(self, name: str) -> StoredObject | None:
        return next((stored for part in self._parts if (stored := part.stat(name)) is not None), None)

    def names(self, prefix: str) -> Iterator[StoredObject]:
        """An object is listed once for each part that has it."""
        return (stored for part in self._parts for stored in part.names(prefix))

    def put(self, name: str, content: bytes) -> None:
        raise ObjectStoreError(self.address, f"{name} cannot be written by a restore")

    def delete(self, name: str) -> None:
        raise ObjectStoreError(self.address, f"{name} cannot be deleted by a restore")


class ProjectCopies:
    """All that the backup has of one project. `index` is that of the newest copy, with the replaced logs of all copies.
    `objects` has what it refers to. Raises NotFound."""

    def __init__(self, backup: ObjectStore, project: str, parts: Iterable[ObjectStore] | None = None) -> None:
        """`parts`: all parts, if the caller has listed them."""

        def read(part: ObjectStore) -> tuple[ObjectStore, BackupIndex] | None:
            try:
                return part, decode(part.get(index_key(project)), BackupIndex, index_key(project))
            except ObjectNotFound:
                return None

        copies = [copy for copy in in_parallel(read, parts or all_parts(backup).values()) if copy is not None]
        if not copies:
            raise NotFound("project in the backup", project)
        newest = newest_index([index for _, index in copies])
        self._backup = backup
        self._copies = sorted(copies, key=lambda copy: copy[1] is not newest)
        self.objects = JoinedParts([part for part, _ in self._copies])
        self.index = replace(newest, former=_former_logs(newest, [index for _, index in self._copies[1:]]))

    def assets(self, since: int | None) -> ObjectStore:
        """The objects of its assets. A copy keeps the pins that it had when the project moved away, so it counts only
        if the restore needs the assets of that time. `since`: see `needed_since`."""
        (newest, _), *older = self._copies
        needed = [part for part, index in older if index.moved is None or (since is not None and since <= index.moved)]
        return with_shared_assets(self._backup, [newest, *needed])


def newest_index(copies: Sequence[BackupIndex]) -> BackupIndex:
    """The newest of the copies of a project. Clocks decide only between different logs."""
    replaced = {former.epoch for index in copies for former in index.former}
    epoch = max(copies, key=lambda index: (index.epoch not in replaced, index.moved is None, index.at)).epoch
    same_log = [index for index in copies if index.epoch == epoch]
    return max(same_log, key=lambda index: (index.seq, index.moved is None, index.deleted is not None, index.at))


def _former_logs(newest: BackupIndex, older: Sequence[BackupIndex]) -> tuple[FormerLog, ...]:
    """The longest copy of each replaced log, oldest first. History that was dropped since a move stays dropped."""
    others = [log for index in older for log in index.former if start_version(log) >= start_version(newest)]
    logs: dict[str, FormerLog] = {}
    for log in [*newest.former, *others]:
        known = logs.get(log.epoch, log)
        longest = max(known, log, key=lambda each: each.log[-1].last if each.log else 0)
        logs[log.epoch] = replace(longest, at=min(known.at, log.at))  # a part may learn of the replacement later
    return tuple(sorted(logs.values(), key=lambda log: log.at))
