"""Copies assets between their store and the backup (SPEC J28). Blocking.

The backup has the layout of `storage/assets/asset_store.py`, but a pin is written after the bytes. So a pin there means
that the copy is complete, and the pins are the cursor: an interrupted run continues with the missing pieces.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import chain, takewhile

from msgspec import Struct
from msgspec.structs import replace

from ..common.errors import Damaged
from ..storage.assets.asset_manifest import AssetInvalid, AssetManifest
from ..storage.assets.asset_store import ASSETS, MANIFEST, AssetStore, Pin, workspace_key
from ..storage.object_store import ObjectNotFound, in_parallel
from .backup_layout import ASSET_COPIES, CLOCK_SECONDS, BackupIndex
from .backup_parts import ProjectCopies, has_copies
from .project_restorer import Progress, no_progress
from .restore_point import RestorePoint

#: Pieces of one asset that are in memory at once.
CONCURRENCY = 4
#: The group is the folder of the asset. The store of assets may be in the backup's `assets/`, with longer names.
ASSET_OBJECT = re.compile(r"(assets/[0-9a-f]{32}/[0-9a-f]{64}/)(?:manifest|complete|[0-9]+)")
ASSET_COPIES_DOCUMENT = b"""{
 "what": "assets/, pins/ and removed-pins/ are copies here, not the files that a server uses"
}
"""


class AssetReport(Struct, frozen=True):
    """The result of one run for a project. `has_more`: its time was up. `unfinished_since`: when the newest asset that
    lacks pieces was pinned, in seconds since 1970. `damage`: why an asset cannot be copied. `copied`, `unfinished`: the
    homes of the assets that were copied, and of those that lack pieces."""

    has_more: bool = False
    unfinished_since: float | None = None
    damage: str | None = None
    copied: frozenset[str] = frozenset()
    unfinished: frozenset[str] = frozenset()


class _Turn:
    """Ends some seconds after the first piece, so that each run makes progress."""

    def __init__(self, seconds: float, check: Callable[[], None]) -> None:
        self._seconds = seconds
        self._check = check
        self._deadline: float | None = None
        self.has_ended = False

    def allows_piece(self, number: int) -> bool:
        self._check()
        if self._deadline is None:
            self._deadline = time.monotonic() + self._seconds
        elif time.monotonic() > self._deadline:
            self.has_ended = True
        return not self.has_ended


def back_up_assets(
    live: AssetStore, backup: AssetStore, workspace: str, project: str, seconds: float, check: Callable[[], None]
) -> AssetReport:
    """Copy the assets of a project that the backup lacks, for about `seconds`, and note the removed ones. `check`
    raises an exception if the run was cancelled. Raises ObjectStoreError."""
    # In this order, a new pin never looks removed, even if two addresses name the same store.
    copied = {pin.name: pin for pin in backup.pins(workspace_key(workspace), project)}
    current = {pin.name: pin for pin in live.pins(workspace_key(workspace), project)}
    check()
    removed = [pin for name, pin in copied.items() if name not in current]
    list(in_parallel(backup.put_removed_pin, removed))
    list(in_parallel(backup.delete_pin, removed))
    report = AssetReport()
    turn = _Turn(seconds, check)
    is_marked = False
    for pin in sorted((pin for name, pin in current.items() if name not in copied), key=lambda pin: -pin.at):
        check()
        try:
            manifest = live.manifest(pin)
            lacking = [] if manifest is None else live.missing(pin, manifest)
            if manifest is None or (lacking and set(lacking) & set(backup.missing(pin, manifest))):
                since = report.unfinished_since or pin.at
                report = replace(report, unfinished_since=since, unfinished=report.unfinished | {pin.home})
                continue
            if not is_marked:
                backup.objects.put(ASSET_COPIES, ASSET_COPIES_DOCUMENT)
                is_marked = True
            for number in _copy_asset(live, pin.folder, backup, pin, manifest, turn.allows_piece):
                raise Damaged(f"piece {number} of asset {pin.id}", "is lost or damaged; run `sharelite verify`")
            if turn.has_ended:
                return replace(report, has_more=True)
            backup.put_pin(pin)
            report = replace(report, copied=report.copied | {pin.home})
        except Damaged as problem:
            report = replace(report, damage=str(problem))
            turn = _Turn(seconds, check)  # or it could use up the time of every run
    return report


def _copy_asset(
    source: AssetStore,
    folder: str,
    target: AssetStore,
    pin: Pin,
    manifest: AssetManifest,
    allows_piece: Callable[[int], bool],
) -> Iterator[int]:
    """Copy the pieces that the target lacks. Yields the numbers of those that are lost or damaged in the source."""

    def copy(number: int) -> int | None:
        try:
            target.put_piece(pin, manifest, number, source.objects.get(f"{folder}{number}"))
        except (ObjectNotFound, AssetInvalid):
            return number
        return None

    target.put_manifest(pin, manifest.encode())  # also if it exists: its time protects the pieces from collection
    numbers = takewhile(allows_piece, target.missing(pin, manifest))
    yield from (number for number in in_parallel(copy, numbers, CONCURRENCY) if number is not None)


# Restoring


def needed_since(index: BackupIndex, point: RestorePoint, committed: int, is_deleted: bool = False) -> int | None:
    """A restore also needs the assets that were removed after this time, in ms since 1970; with None, no removed ones.
    `committed`: the time of the restored version. The deletion of a project removes its assets too."""
    if point.at is not None:
        return point.at
    return committed if point.version is not None or is_deleted or index.deleted is not None else None


def pins_to_restore(copies: ProjectCopies, since: int | None) -> list[Pin]:
    """The pins of a project in the backup, one for each asset. `since`: see `needed_since`."""
    backup = AssetStore(copies.assets(since))
    key = workspace_key(copies.index.workspace)
    found = list(backup.pins(key, copies.index.id))
    if since is not None:
        removed = backup.removed_pins(key, copies.index.id)
        found += [pin for pin in removed if pin.at >= since / 1000 - CLOCK_SECONDS]
    pins: dict[str, Pin] = {}
    for pin in found:
        if not pin.size and (manifest := _sound_manifest(backup, pin)):  # the pin that counted its bytes may be gone
            pin = replace(pin, size=manifest.stored_size)
        if pin.id not in pins or (not _is_complete(backup, pins[pin.id]) and _is_complete(backup, pin)):
            pins[pin.id] = pin
    return list(pins.values())


def _sound_manifest(store: AssetStore, pin: Pin) -> AssetManifest | None:
    try:
        return store.manifest(pin)
    except Damaged:
        return None


def _is_complete(store: AssetStore, pin: Pin) -> bool:
    manifest = _sound_manifest(store, pin)
    return manifest is not None and not store.missing(pin, manifest)


def restore_assets(
    backup: AssetStore, live: AssetStore, pins: Mapping[Pin, Pin], progress: Progress = no_progress
) -> list[str]:
    """Copy the objects that the store of assets lacks. `pins`: for each one there, which must be written first,
    that in the backup. Returns the folders that stay incomplete although the backup should have them."""

    def restore(pin: Pin) -> bool:
        if not _is_complete(live, pin):
            manifest = _sound_manifest(live, pin) or _sound_manifest(backup, pins[pin])
            if manifest is None or list(_copy_asset(backup, pins[pin].folder, live, pin, manifest, lambda _: True)):
                return False
        live.mark_complete(pin)
        return True

    incomplete = []
    if pins:
        progress("assets", len(pins))
    for pin, is_complete in zip(pins, in_parallel(restore, pins, CONCURRENCY), strict=True):
        incomplete += [] if is_complete else [pin.folder]
        progress(None, 1)
    return incomplete if incomplete and has_copies(backup.objects) else []  # otherwise they are unfinished uploads


# Checking and collecting


def verify_assets(
    backup: AssetStore, index: BackupIndex, verified: dict[str, str | None], progress: Progress = no_progress
) -> list[str]:
    """Compare all pieces of a project's assets with their hashes. Returns the problems found. `verified`: the results
    so far by folder, so that shared bytes are read once."""
    key = workspace_key(index.workspace)
    pins = {pin.folder: pin for pin in chain(backup.pins(key, index.id), backup.removed_pins(key, index.id))}
    if unread := [pin for folder, pin in pins.items() if folder not in verified]:
        must_be_complete = has_copies(backup.objects)
        progress("assets", len(unread))
        for pin in unread:
            verified[pin.folder] = _find_damage(backup, pin, must_be_complete)
            progress(None, 1)
    return [problem for folder in pins if (problem := verified[folder]) is not None]


def _find_damage(backup: AssetStore, pin: Pin, must_be_complete: bool) -> str | None:
    def is_sound(manifest: AssetManifest, number: int) -> bool:
        try:
            manifest.check_piece(number, backup.objects.get(f"{pin.folder}{number}"))
        except ObjectNotFound:
            return not must_be_complete
        except AssetInvalid:
            return False
        return True

    try:
        manifest = backup.manifest(pin)
    except Damaged:
        return f"{pin.folder}{MANIFEST} is damaged"
    if manifest is None:
        return f"{pin.folder}{MANIFEST} is missing" if must_be_complete else None
    results = in_parallel(partial(is_sound, manifest), range(len(manifest.pieces)), CONCURRENCY)
    failed = [number for number, result in enumerate(results) if not result]
    if not failed:
        return None
    return f"{pin.folder}{failed[0]} is missing or damaged ({len(failed):,} of {len(manifest.pieces):,} pieces are)"


def unreferenced_copies(backup: AssetStore, is_kept: Mapping[str, bool], oldest: float) -> list[str]:
    """The names of the pins and objects that are no longer needed. `is_kept`: for each project of the backup.
    `oldest`: the start of the retention period, in seconds since 1970."""
    if not has_copies(backup.objects):
        return []
    names = []
    folders = set()
    for pin in backup.pins():
        if is_kept.get(pin.project, pin.at >= oldest):  # the assets of a project can arrive before its log
            folders.add(pin.folder)
        else:
            names.append(pin.name)
    for pin in backup.removed_pins():
        if pin.at >= oldest and is_kept.get(pin.project, True):
            folders.add(pin.folder)
        else:
            names.append(pin.removed_name)
    matches = (ASSET_OBJECT.fullmatch(stored.name) for stored in backup.objects.names(ASSETS))
    return names + [match[0] for match in matches if match and match[1] not in folders]


def manifest_of(name: str) -> str | None:
    """The name of the manifest that belongs to an object; None if it is not part of an asset."""
    match = ASSET_OBJECT.fullmatch(name)
    return None if match is None else match[1] + MANIFEST
