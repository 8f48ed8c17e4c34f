"""The objects of assets in a folder or bucket. Blocking and thread-safe.

    assets/<home>/<id>/manifest, 0, 1, ...          home: the project that received the upload
    pins/<workspace>/<project>/<id>.<home>.<size>   empty; workspace: the SHA-256 of its name
    removed-pins/<the same>                         in a backup: keeps the bytes of a removed pin for some days
    unpinned/<home>/<id>                            empty; the last collection found no pin for these bytes
    dropped/<project>/<id>                          empty; a version that was dropped referred to this asset

A *pin* is the right of a project to read an asset. It is written before the bytes, so bytes without a pin are garbage.
Uploads are never shared between projects by their id; otherwise an id would reveal and grant something.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterable, Iterator
from itertools import groupby

from msgspec import Struct

from ...common.errors import Damaged
from ..object_store import ObjectNotFound, ObjectStore
from .asset_manifest import PIECE_BYTES, AssetInvalid, AssetManifest, load_manifest

ASSETS = "assets/"
PINS = "pins/"
UNPINNED = "unpinned/"
DROPPED = "dropped/"
REMOVED_PINS = "removed-pins/"
MANIFEST = "manifest"
#: An empty object that tells an asset that has lost a piece from an upload that was abandoned.
COMPLETE = "complete"
#: Where the store is in a data directory, unless it has an address of its own.
DEFAULT_FOLDER = "assets"
#: What each pin adds to the bytes of its workspace. A tiny asset takes about this much of a disk, and forks must not
#: multiply pins without limit.
PIN_BYTES = 16 << 10
PIN_NAME = re.compile(r"(?:removed-)?pins/([0-9a-f]{64})/([0-9a-f]{32})/([0-9a-f]{64})\.([0-9a-f]{32})\.([0-9]{1,19})")
#: The name of a folder of `ASSETS`, or of an object of `UNPINNED` or `DROPPED`.
PROJECT_AND_ID = re.compile(r"[a-z]+/([0-9a-f]{32})/([0-9a-f]{64})")


class Pin(Struct, frozen=True):
    """`workspace`: see `workspace_key`. `size`: `AssetManifest.stored_size`, or 0 if the pin was copied before the
    manifest had arrived. `at`: when it was written, in seconds since 1970."""

    workspace: str
    project: str
    id: str
    home: str
    size: int
    at: float = 0.0

    @property
    def name(self) -> str:
        return f"{PINS}{self.workspace}/{self.project}/{self.id}.{self.home}.{self.size}"

    @property
    def removed_name(self) -> str:
        return REMOVED_PINS + self.name.removeprefix(PINS)

    @property
    def folder(self) -> str:
        """The prefix of the asset's objects. Pins with the same folder share their bytes."""
        return f"{ASSETS}{self.home}/{self.id}/"


class AssetFolder(Struct, frozen=True):
    """The objects of one asset. `pin` has only `id` and `home`. `written`: the time of the newest object."""

    pin: Pin
    written: float
    has_manifest: bool
    was_complete: bool


def workspace_key(workspace: str) -> str:
    """Names of workspaces are not valid object names, and can identify a customer."""
    return hashlib.sha256(workspace.encode()).hexdigest()


def pinned_bytes(pins: Iterable[Pin]) -> int:
    """The bytes that these pins keep. Shared ones count once."""
    sizes: dict[str, int] = {}
    for pin in pins:
        sizes[pin.folder] = max(pin.size, sizes.get(pin.folder, 0))
    return sum(sizes.values())


def counted_bytes(pins: Collection[Pin]) -> int:
    """What these pins count towards the quota of their workspace."""
    return pinned_bytes(pins) + PIN_BYTES * len(pins)


def best_pins(pins: Iterable[Pin]) -> dict[str, Pin]:
    """One pin for each id, of the pins of one project. There can be several after an interrupted change."""
    return {pin.id: pin for pin in sorted(pins, key=lambda pin: (pin.id, pin.size, pin.home))}


class AssetStore:
    """All methods raise ObjectStoreError."""

    def __init__(self, objects: ObjectStore) -> None:
        self.objects = objects

    def pins(self, workspace: str = "", project: str = "", id: str = "") -> Iterator[Pin]:
        """All pins, or those of a workspace (by its key), of one of its projects, or of one asset there."""
        return self._pins(PINS, workspace, project, id)

    def removed_pins(self, workspace: str = "", project: str = "") -> Iterator[Pin]:
        """Like `pins`. `at` is the time of the removal."""
        return self._pins(REMOVED_PINS, workspace, project, "")

    def _pins(self, folder: str, workspace: str, project: str, id: str) -> Iterator[Pin]:
        prefix = folder + "".join(f"{part}/" for part in (workspace, project) if part) + id
        for stored in self.objects.names(prefix):
            if match := PIN_NAME.fullmatch(stored.name):
                yield Pin(match[1], match[2], match[3], match[4], int(match[5]), stored.at)

    def pins_of_workspaces(self, key_prefix: str) -> Iterator[Pin]:
        """The pins of the workspaces whose keys begin like this, and then their removed pins."""
        for folder in (PINS, REMOVED_PINS):
            yield from self._pins(folder + key_prefix, "", "", "")

    def put_pin(self, pin: Pin) -> None:
        self.objects.put(pin.name, b"")

    def put_removed_pin(self, pin: Pin) -> None:
        self.objects.put(pin.removed_name, b"")

    def delete_pin(self, pin: Pin) -> None:
        self.objects.delete(pin.name)

    def read_manifest(self, pin: Pin) -> bytes | None:
        """None if it has not arrived."""
        try:
            return self.objects.get(pin.folder + MANIFEST)
        except ObjectNotFound:
            return None

    def manifest(self, pin: Pin) -> AssetManifest | None:
        """None if it has not arrived. Raises Damaged."""
        encoded = self.read_manifest(pin)
        return None if encoded is None else load_stored_manifest(pin, encoded)

    def put_manifest(self, pin: Pin, encoded: bytes) -> None:
        self.objects.put(pin.folder + MANIFEST, encoded)

    def missing(self, pin: Pin, manifest: AssetManifest) -> list[int]:
        """The numbers of the pieces that are absent or have the wrong size. Without any, the asset is ready."""
        sizes = {stored.name.removeprefix(pin.folder): stored.size for stored in self.objects.names(pin.folder)}
        numbers = range(len(manifest.pieces))
        return [number for number in numbers if sizes.get(str(number)) != manifest.piece_size(number)]

    def mark_complete(self, pin: Pin) -> None:
        """Call this when no piece is missing."""
        if self.objects.stat(pin.folder + COMPLETE) is None:
            self.objects.put(pin.folder + COMPLETE, b"")

    def put_piece(self, pin: Pin, manifest: AssetManifest, number: int, content: bytes) -> None:
        """Raises AssetInvalid, and then stores nothing."""
        manifest.check_piece(number, content)
        self.objects.put(f"{pin.folder}{number}", content)

    def read(self, pin: Pin, start: int, length: int) -> bytes:
        """Read from the joined files, at most to the end of the piece at `start`. Raises ObjectNotFound, Damaged."""
        number, offset = divmod(start, PIECE_BYTES)
        length = min(length, PIECE_BYTES - offset)
        content = self.objects.read(f"{pin.folder}{number}", offset, length)
        if len(content) != length:
            raise Damaged(f"piece {number} of asset {pin.id}", "is too short; add the same files again")
        return content

    # Garbage collection

    def folders(self, prefix: str = ASSETS) -> Iterator[AssetFolder]:
        for folder, objects in groupby(self.objects.names(prefix), lambda stored: stored.name.rpartition("/")[0]):
            if match := PROJECT_AND_ID.fullmatch(folder):
                times = {stored.name.rpartition("/")[2]: stored.at for stored in objects}
                pin = Pin("", "", match[2], match[1], 0)
                yield AssetFolder(pin, max(times.values()), MANIFEST in times, COMPLETE in times)

    def unpinned(self) -> Iterator[Pin]:
        """The assets that were found without a pin, with `id`, `home`, and the time as `at`."""
        return (Pin("", "", id, home, 0, at) for home, id, at in self._notes(UNPINNED))

    def put_unpinned(self, pin: Pin) -> None:
        """An earlier time stays."""
        if self.objects.stat(name := f"{UNPINNED}{pin.home}/{pin.id}") is None:
            self.objects.put(name, b"")

    def delete_unpinned(self, pin: Pin) -> None:
        self.objects.delete(f"{UNPINNED}{pin.home}/{pin.id}")

    def dropped(self) -> Iterator[tuple[str, str, float]]:
        """The project, the id and the time of each note."""
        return self._notes(DROPPED)

    def put_dropped(self, project: str, id: str) -> None:
        self.objects.put(f"{DROPPED}{project}/{id}", b"")

    def delete_dropped(self, project: str, id: str) -> None:
        self.objects.delete(f"{DROPPED}{project}/{id}")

    def _notes(self, prefix: str) -> Iterator[tuple[str, str, float]]:
        for stored in self.objects.names(prefix):
            if match := PROJECT_AND_ID.fullmatch(stored.name):
                yield match[1], match[2], stored.at


def load_stored_manifest(pin: Pin, encoded: bytes) -> AssetManifest:
    """Raises Damaged."""
    try:
        return load_manifest(pin.id, encoded)
    except AssetInvalid:
        raise Damaged(f"the manifest of asset {pin.id}", "does not match its id; add the same files again") from None
