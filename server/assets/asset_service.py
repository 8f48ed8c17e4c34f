"""Uploads and reads the assets of projects, without access checks. Event loop's thread.

Bytes never pass through the log or Raft: every node uses the same store. Only the leader changes pins, so it can keep
quotas exact. Pieces are accepted and served by any node.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time
from collections import Counter
from collections.abc import Callable, Collection
from concurrent.futures import Executor, Future
from contextlib import nullcontext
from pathlib import Path
from typing import Generic, NamedTuple, ParamSpec, TypeVar
from weakref import WeakValueDictionary

from msgspec.structs import replace

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord
from ..catalog.quotas.workspace_quotas import asset_usage_operation
from ..common.errors import Conflict, Damaged, NotFound, ShareliteError, TooLarge, Unavailable
from ..common.model import SERVER_USER
from ..config import KIB, MIB, Limits
from ..processes.budget import SharedSlots, SharedThreads, SizedCache
from ..project.project_interfaces import CheckAccess
from ..storage.assets.asset_manifest import PIECE_BYTES, AssetManifest, parse_manifest
from ..storage.assets.asset_store import (
    PIN_BYTES,
    AssetStore,
    Pin,
    best_pins,
    counted_bytes,
    load_stored_manifest,
    pinned_bytes,
    workspace_key,
)
from ..storage.object_store import ObjectNotFound, ObjectStoreError, in_parallel
from .upload_slots import UploadSlots

logger = logging.getLogger(__name__)
T = TypeVar("T")
P = ParamSpec("P")

#: The store has threads of its own, so that a bucket that is down delays nothing else.
ASSET_THREADS = 32
#: A node relies on a pin, or on the state of an asset, for this long. It never remembers that something is absent.
CACHE_SECONDS = 60.0
CACHED_ENTRIES = 20_000
MANIFEST_CACHE_BYTES = 48 * MIB
#: Larger manifests are decoded one at a time for each workspace, because that holds the interpreter lock.
LARGE_MANIFEST_BYTES = 256 * KIB
#: Listings of pins at once, for the members and for the guests of a workspace. In a folder, each one reads the names of
#: all pins of a project, and anyone can cause one by asking a public project for an unknown id.
LISTINGS = 4
LISTING_WAIT_SECONDS = 30.0
#: Searches at once for the rows through which roles see assets. The members and the guests of a project get one each.
SEARCHES = 4
#: The part of each limit and quota that guests can fill. A manifest alone counts, and a full workspace cannot commit.
GUEST_SHARE = 0.9
#: The longest pause between the pieces of busy tenants.
MAX_PAUSE_SECONDS = 0.5


class NoAssetStore(Conflict):
    def __init__(self) -> None:
        self.message = (
            "this cluster cannot store files; start all nodes with --assets and the same S3 bucket or shared folder"
        )


class TooManyAssets(ShareliteError):
    code = "too_large"

    def __init__(self, limit: int) -> None:
        self.message = f"a project can have {limit:,} assets; add folders instead of single files, or prune old ones"


class NoRoomForGuests(Unavailable):
    """It has no totals, which would reveal the sizes of hidden assets and of other projects."""

    code = "over_quota"

    def __init__(self, size: int) -> None:
        super().__init__(f"the quota for uploads with a link or a role has no room for {size:,} more bytes", 10.0)
        self.message = f"{self.why}; ask an owner to free space"


class AssetState(NamedTuple):
    """`size`, `received`: bytes of the files. `path`: of the first file. Until the manifest arrives, all are empty."""

    is_ready: bool = False
    size: int = 0
    received: int = 0
    file_count: int = 0
    path: str = ""


class _Recent(Generic[T]):
    """Values that expire after `CACHE_SECONDS`."""

    def __init__(self) -> None:
        self._entries: dict[str, tuple[T, float]] = {}

    def get(self, key: str) -> T | None:
        entry = self._entries.get(key)
        return entry[0] if entry is not None and time.monotonic() < entry[1] else None

    def put(self, key: str, value: T) -> T:
        if len(self._entries) >= CACHED_ENTRIES:
            self._entries.clear()
        self._entries[key] = value, time.monotonic() + CACHE_SECONDS
        return value

    def discard(self, key: str) -> None:
        self._entries.pop(key, None)


class AssetService:
    """`store` is None in a cluster without a shared one. `data_disk`: a path on the disk of the data directory, if the
    store is on that disk too. `is_backup`: the store is also the server's backup, so it keeps removed assets for
    `backup_days`. Methods raise Unavailable while the store cannot be used."""

    def __init__(
        self,
        catalog: Catalog,
        store: AssetStore | None,
        threads: Executor,
        limits: Limits,
        data_disk: Path | None,
        is_backup: bool = False,
        backup_days: float = 0.0,
    ) -> None:
        self.is_backup = is_backup
        self.backup_days = backup_days
        self._catalog = catalog
        self._store = store
        self._threads = SharedThreads(threads, ASSET_THREADS, limits.workspace_share)
        self._limits = limits
        self._data_disk = data_disk
        self._pins = _Recent[Pin]()
        self._ready = _Recent[AssetState]()
        #: The number and the bytes of the pins of a project.
        self._totals = _Recent[Counter[str]]()
        self._manifests = SizedCache[AssetManifest](MANIFEST_CACHE_BYTES)
        self._large_manifests = SharedSlots(2, 1)
        self._listings = SharedSlots(ASSET_THREADS, LISTINGS)
        self.searches = SharedSlots(SEARCHES, 1, limits.workspace_share)
        #: By the node that has another store.
        self._paused_until: dict[str, float] = {}
        self._slowed_writes = asyncio.Lock()
        self._next_slowed_write = 0.0
        self.upload_slots = UploadSlots(limits)
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        #: Held while bytes are deleted. Hold it, inside `lock`, to pin an asset that has no pin and whose home is gone.
        self.deletion_lock = asyncio.Lock()
        #: Called on the leader with the id of a project whose pins have changed, or whose upload was confirmed.
        self.on_change: list[Callable[[str], None]] = []

    @property
    def has_store(self) -> bool:
        return self._store is not None

    @property
    def store(self) -> AssetStore:
        """Use it through `run`. Raises NoAssetStore."""
        if self._store is None:
            raise NoAssetStore
        return self._store

    async def run(self, workspace: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a function that uses the store, on the threads of a workspace."""
        return await self._result(self._threads.of(workspace).submit(function, *args, **kwargs))

    @staticmethod
    async def _result(job: Future[T]) -> T:
        try:
            return await asyncio.wrap_future(job)
        except ObjectStoreError as problem:
            logger.warning("cannot use the store of assets: %s", problem)  # tenants must not learn its address
            raise Unavailable("the server's storage for files is full or cannot be reached", 5.0) from None

    # Pins

    def lock(self, workspace: str) -> asyncio.Lock:
        """Hold this while you change the pins of a workspace."""
        return self._locks.setdefault(workspace, asyncio.Lock())

    def pruning_lock(self, project: str) -> asyncio.Lock:
        """Held while a project is pruned. Hold it from writing pins until the commit that refers to them, and take it
        before `lock`."""
        return self._locks.setdefault(f"{project} pruning", asyncio.Lock())

    async def all_pins(self, project: ProjectRecord, id: str = "", is_guest: bool = False) -> list[Pin]:
        """The pins of a project, or those for one id, as they are stored now."""
        if self._store is None:
            return []
        found = self._store.pins(workspace_key(project.workspace), project.id, id)
        async with self._listings.hold(f"{project.workspace} {is_guest}", LISTING_WAIT_SECONDS, "looking up assets"):
            return await self.run(project.workspace, lambda: list(found))

    async def find_pin(self, project: ProjectRecord, id: str, is_guest: bool = False) -> Pin | None:
        """None if the project has no such asset."""
        key = f"{project.id}/{id}"
        if (pin := self._pins.get(key)) is not None:
            return pin
        pin = best_pins(await self.all_pins(project, id, is_guest)).get(id)
        return self._pins.put(key, pin) if pin is not None and pin.size else pin

    async def unpin(self, workspace: str, pins: Collection[Pin]) -> None:
        """Remove pins, and count the bytes of their workspace again. That lists all its pins, so remove many at once.
        Hold `lock`. Leader only."""
        self._catalog.slots.require_workspace(workspace)  # its next owner may be using them again
        store = self.store
        removed = {pin.name for pin in pins}

        def remove() -> int:
            stored = list(store.pins(workspace_key(workspace)))
            sizes = {pin.folder: pin.size for pin in stored if pin.size}
            kept = {pin.name: pin for pin in stored if pin.name not in removed}
            # Otherwise a fork that was made before the upload would keep the bytes without counting them.
            unsized = [kept.pop(name) for name, pin in list(kept.items()) if not pin.size and pin.folder in sizes]
            sized = [replace(pin, size=sizes[pin.folder]) for pin in unsized]
            list(in_parallel(store.put_pin, sized))
            list(in_parallel(store.delete_pin, unsized))
            self.delete_pins(pins)
            return counted_bytes((kept | {pin.name: pin for pin in sized}).values())

        try:
            total = await self.run(workspace, remove)
        finally:
            self.report_changed_pins(pins)
        await self._record_usage(workspace, total)

    def delete_pins(self, pins: Collection[Pin]) -> None:
        """The blocking part of `unpin`. It is sufficient for a workspace that no longer exists."""
        list(in_parallel(self.store.put_removed_pin, pins if self.is_backup else ()))
        list(in_parallel(self.store.delete_pin, pins))

    def report_changed_pins(self, pins: Collection[Pin]) -> None:
        """Call this after writing or deleting pins in the store."""
        for pin in pins:
            self._pins.discard(f"{pin.project}/{pin.id}")
        for project in {pin.project for pin in pins}:
            self._totals.discard(project)
            self._report_change(project)

    def _report_change(self, project: str) -> None:
        for listener in self.on_change:
            listener(project)

    async def add_usage(self, workspace: str, size: int) -> None:
        """Count new pins without listing all others. Hold `lock`. Leader only."""
        await self._record_usage(workspace, (self._catalog.quotas.asset_bytes(workspace) or 0) + size)

    async def _record_usage(self, workspace: str, size: int) -> None:
        catalog = self._catalog
        async with catalog.workspaces.lock(workspace):  # it must not be removed meanwhile
            if catalog.quotas.asset_bytes(workspace) not in (None, size):
                await catalog.write(SERVER_USER, asset_usage_operation(workspace, size))

    # Uploads

    def pause_uploads(self, node: str, seconds: float) -> None:
        """Call this when another node has a different store, and with 0 seconds when it has the same one."""
        self._paused_until[node] = time.monotonic() + seconds

    def _require_shared_store(self) -> None:
        if self._store is None:
            raise NoAssetStore
        if any(time.monotonic() < until for until in self._paused_until.values()):
            raise Unavailable("the nodes of this cluster store files in different places; check their --assets", 30.0)

    async def begin_upload(
        self, project: ProjectRecord, id: str, encoded: bytes, is_guest: bool, check: CheckAccess
    ) -> list[int]:
        """Add an asset by its manifest, or resume or repair it. Returns the numbers of the missing pieces. Leader only.

        `is_guest`: the caller has a link, or a role of the contract. `check` runs after the wait for other uploads.
        Raises AssetInvalid, TooLarge, TooManyAssets, OverQuota, RateLimited, NoAssetStore.
        """
        self._require_shared_store()
        store = self.store
        workspace = project.workspace
        manifest = await self._decode(workspace, len(encoded), lambda: parse_manifest(id, encoded))
        if manifest.size > self._limits.asset:
            raise TooLarge("the asset", manifest.size, self._limits.asset)
        # Guests wait apart, so that the uploads, forks and merges of members are behind one of them at most.
        turn = self._locks.setdefault(f"{workspace} guests", asyncio.Lock()) if is_guest else nullcontext()
        async with turn, self.lock(workspace):
            check()  # also that the project exists: the pins of a deleted one are removed only once
            earlier = best_pins(await self.all_pins(project, id)).get(id)
            home = project.id if earlier is None else earlier.home
            pin = Pin(workspace_key(workspace), project.id, id, home, manifest.stored_size)
            stored = await self.run(workspace, store.read_manifest, pin)
            is_new = earlier is None or not earlier.size
            totals = await self._require_room(project, pin, earlier is not None, is_guest) if is_new else None
            await self.run(workspace, store.put_pin, pin)  # also an old one, because `prune` keeps recent pins
            self._pins.discard(f"{project.id}/{id}")
            if totals is not None:
                totals.update(assets=earlier is None, bytes=pin.size)
            if earlier is None and stored is None:
                await self.add_usage(workspace, pin.size + PIN_BYTES)
            elif is_new or stored is None:  # another pin may count these bytes, or an earlier attempt has failed
                await self.unpin(workspace, [])
            if stored != encoded:
                await self.run(workspace, store.put_manifest, pin, encoded)
        self._manifests.put(pin.folder.encode(), manifest, manifest.memory)
        missing = await self.run(workspace, store.missing, pin, manifest)
        if missing:
            self._ready.discard(pin.folder)
        else:
            await self.run(workspace, store.mark_complete, pin)
        self._report_change(project.id)
        return missing

    async def _require_room(self, project: ProjectRecord, pin: Pin, is_counted: bool, is_guest: bool) -> Counter[str]:
        """Returns the totals of the project, for the caller to update."""
        limits = self._limits
        self._catalog.quotas.count_change(project.workspace, is_guest=is_guest)
        totals = self._totals.get(project.id)
        if totals is None:
            pins = best_pins(await self.all_pins(project))
            totals = self._totals.put(project.id, Counter(assets=len(pins), bytes=pinned_bytes(pins.values())))
        if is_guest:
            quotas = self._catalog.quotas
            needs = (
                (totals["assets"] + (not is_counted), limits.assets),
                (totals["bytes"] + pin.size, limits.project_assets),
                (quotas.used_bytes(project.workspace) + pin.size + PIN_BYTES, quotas.of(project.workspace).bytes),
            )
            if any(limit is not None and need > limit * GUEST_SHARE for need, limit in needs):
                raise NoRoomForGuests(pin.size)
        if not is_counted and totals["assets"] >= limits.assets:
            raise TooManyAssets(limits.assets)
        if totals["bytes"] + pin.size > limits.project_assets:
            raise TooLarge("with this asset, the project", totals["bytes"] + pin.size, limits.project_assets)
        await self.run(project.workspace, self.require_free_space, 0)
        self._catalog.quotas.admit_assets(project.workspace, pin.size + PIN_BYTES)
        return totals

    def require_free_space(self, size: int) -> None:
        """Blocking. Raises Unavailable if writing this many bytes would leave too little room for commits."""
        if self._data_disk is not None and shutil.disk_usage(self._data_disk).free - size < self._limits.asset_reserve:
            raise Unavailable("the server's disk is nearly full, so it accepts no files", 30.0)

    async def find_upload(self, project: ProjectRecord, id: str) -> tuple[Pin, AssetManifest]:
        """The asset that pieces can be added to. Raises NotFound until the project has received its manifest."""
        self._require_shared_store()
        pin = await self.find_pin(project, id)
        manifest = None if pin is None or not pin.size else await self.manifest(project.workspace, pin)
        if pin is None or manifest is None:
            raise NotFound("the manifest of asset", id)
        return pin, manifest

    async def put_piece(
        self, workspace: str, pin: Pin, manifest: AssetManifest, number: int, content: bytes, is_slowed: bool
    ) -> None:
        """`is_slowed`: the sender is busy while others commit. Raises AssetInvalid."""

        def put() -> None:
            self.require_free_space(PIECE_BYTES)
            self.store.put_piece(pin, manifest, number, content)

        if not is_slowed or self._data_disk is None:
            return await self.run(workspace, put)
        async with self._slowed_writes:  # a commit's sync waits for ours, so leave it half of the disk's time
            await asyncio.sleep(self._next_slowed_write - time.monotonic())
            started = time.monotonic()
            await self.run(workspace, put)
            ended = time.monotonic()
            self._next_slowed_write = ended + min(ended - started, MAX_PAUSE_SECONDS)

    # Reading

    async def manifest(self, workspace: str, pin: Pin) -> AssetManifest | None:
        """None if it has not arrived. Raises Damaged."""
        key = pin.folder.encode()
        if (manifest := self._manifests.find(key)) is not None:
            return manifest
        # Also one at a time for small ones: the first view of a tileset requests many files at once.
        async with self._locks.setdefault(f"{workspace} manifests", asyncio.Lock()):
            if (manifest := self._manifests.find(key)) is not None:
                return manifest
            if (encoded := await self.run(workspace, self.store.read_manifest, pin)) is None:
                return None
            manifest = await self._decode(workspace, len(encoded), lambda: load_stored_manifest(pin, encoded))
            self._manifests.put(key, manifest, manifest.memory)
            return manifest

    async def _decode(self, workspace: str, size: int, decode: Callable[[], AssetManifest]) -> AssetManifest:
        if size <= LARGE_MANIFEST_BYTES:
            return await self.run(workspace, decode)
        async with self._large_manifests.hold(workspace, 30.0, "reading large manifests"):
            return await self.run(workspace, decode)

    async def state(self, workspace: str, pin: Pin) -> AssetState:
        if (state := self._ready.get(pin.folder)) is not None:
            return state
        try:
            manifest = await self.manifest(workspace, pin)
        except Damaged as problem:  # one asset must not break a list, and adding it again repairs it
            logger.error("%s", problem)
            manifest = None
        if manifest is None:
            return AssetState()
        missing = await self.run(workspace, self.store.missing, pin, manifest)
        received = manifest.size - sum(map(manifest.piece_size, missing))
        state = AssetState(not missing, manifest.size, received, len(manifest.paths), manifest.paths[0])
        return state if missing else self._ready.put(pin.folder, state)

    async def read(self, workspace: str, pin: Pin, start: int, length: int) -> bytes:
        """See `AssetStore.read`. Raises NotFound if the piece is missing, and Damaged."""
        threads = self._threads.of(workspace, is_guest=True)  # anyone can have a URL; some threads stay for uploads
        try:
            return await self._result(threads.submit(self.store.read, pin, start, length))
        except (ObjectNotFound, Damaged) as problem:
            self._ready.discard(pin.folder)
            if isinstance(problem, Damaged):
                raise
            raise NotFound(f"piece {start // PIECE_BYTES} of asset", pin.id) from None
