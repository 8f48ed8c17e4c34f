"""Published snapshots of a project: a folder of manifests, plus who is reading which snapshot.

`<name>` is a published snapshot. `<name>.staged` is a snapshot whose chunks are durable but whose `published` entry may
not be in the log yet. Only the file system survives a restart; everything else here is a cache.
"""

from __future__ import annotations

import threading
import time
from bisect import insort
from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from weakref import WeakValueDictionary

from ...common.errors import Damaged
from ...config import SnapshotPolicy
from ...platforms import system
from ..files import Files
from .chunk_store import ChunkStore
from .chunk_worker import ChunkMaker
from .manifest import Manifest, Snapshot, SnapshotName, decode, encode, name_of, parse_name
from .snapshot_retention import SnapshotAge, retired

FOLDER = "snapshots"
STAGED = ".staged"
#: In the data directory: like `projects`, for those that are being copied from another shard.
ARRIVING_FOLDER = "arriving"
#: Suffix of the manifest, outside the snapshots folder, of the snapshot on which a fork's log is based.
BASE_SNAPSHOT = ".snapshot"
#: Size limit of the manifest cache, in bytes.
CACHED_BYTES = 64 << 20
#: Closed projects whose list of snapshots stays in memory.
RECENT_PROJECTS = 4096


class Snapshots:
    """The snapshots of one project. Thread-safe. `on_damage` is called by `report_damage`."""

    def __init__(
        self, files: Files, folder: Path, cache: ManifestCache, on_damage: Callable[[], None] | None = None
    ) -> None:
        self._on_damage = on_damage
        self._files = files
        self._folder = folder / FOLDER
        self._cache = cache
        self._lock = threading.Lock()
        #: Published and staged snapshots. The folder is listed only once.
        self._names: list[SnapshotName] | None = None
        self._staged: set[SnapshotName] = set()
        #: A chunk of the newest snapshot may be missing or damaged, so the next snapshot must be built from scratch.
        self.is_damaged = False
        self._damaged_paths: set[str] = set()

    def report_damage(self, problem: Damaged) -> None:
        """Record that a snapshot could not be read. Each chunk counts once, because a chunk that no new snapshot
        contains is never repaired."""
        with self._lock:
            self.is_damaged = self.is_damaged or problem.path not in self._damaged_paths
            self._damaged_paths.add(problem.path)
        if self._on_damage is not None:
            self._on_damage()

    def retire_damaged(self, snapshot: Snapshot, problem: Damaged) -> None:
        """Retire a snapshot if its damaged chunk is not part of the newest snapshot, since publishing would never
        repair it. Readers are then directed to a newer snapshot. Raises Damaged."""
        newest = self.newest()
        if newest is None or newest.hash == snapshot.hash:
            return
        chunks = {newest.manifest.chunk(index).hex() for index in range(newest.manifest.count())}
        if Path(problem.path).name not in chunks:
            self.retire(name_of(snapshot))

    def names(self) -> list[SnapshotName]:
        """Published snapshots, oldest first. Reads no manifests."""
        with self._lock:
            return list(self._listed())

    def newest(self) -> Snapshot | None:
        """The newest published snapshot. Raises Damaged if its manifest is damaged."""
        names = self.names()
        return self.load(names[-1]) if names else None

    @property
    def version(self) -> int:
        """Version of the newest snapshot, or 0 if there is none."""
        names = self.names() if self._names is None else self._names
        return names[-1].version if names else 0

    @property
    def is_newest_cached(self) -> bool:
        """Whether `newest` can answer without file access."""
        names = self._names
        return names is not None and (not names or self._cache.get(self._key(names[-1])) is not None)

    def find(self, version: int, hash: str) -> Snapshot | None:
        for name in self.names():
            if (name.version, name.hash) == (version, hash):
                return self.load(name)
        return None

    def of_version(self, version: int) -> Snapshot | None:
        """The newest snapshot of a version."""
        found = [name for name in self.names() if name.version == version]
        return self.load(found[-1]) if found else None

    def load(self, name: SnapshotName) -> Snapshot | None:
        """Load a manifest. Returns None if the snapshot was retired in the meantime. Raises Damaged."""
        cached = self._cache.get(self._key(name))
        return self._read(name) if cached is None else cached

    def cached(self, version: int, hash: str) -> Snapshot | None:
        """Like `find`, but without file access. Returns None if the manifest is not cached."""
        for name in self._names or ():
            if (name.version, name.hash) == (version, hash):
                return self._cache.get(self._key(name))
        return None

    def path(self, snapshot: Snapshot) -> Path:
        """Path of a published snapshot's manifest."""
        return self._folder / str(name_of(snapshot))

    def stage(self, manifest: Manifest) -> Snapshot:
        """Write the manifest of a snapshot whose chunks are durable, without publishing it. Raises OSError."""
        snapshot = Snapshot(manifest, manifest.hash)
        name = name_of(snapshot)
        self._files.make_folder(self._folder)
        with self._lock:  # before writing, so that a partly written file is cleaned up
            self._listed()
            self._staged.add(name)
        self._files.write(self._staged_path(name), encode(manifest))
        return snapshot

    def add(self, manifest: Manifest) -> Snapshot:
        """Publish a snapshot immediately, without a log entry. Its chunks must be durable. Raises OSError."""
        snapshot = Snapshot(manifest, manifest.hash)
        self._files.make_folder(self._folder)
        self._files.write(self.path(snapshot), encode(manifest))
        self._add_name(name_of(snapshot))
        self._cache.put(self._key(name_of(snapshot)), snapshot)
        return snapshot

    def publish(self, snapshot: Snapshot, logged: bool = True) -> None:
        """Publish a staged snapshot after its `published` entry was written to the log.

        Raises OSError. If the rename fails or is lost in a power failure, `resolve_staged` repeats it later. With
        `logged=False` there is no log entry to recover from, so the rename is made durable here.
        """
        name = name_of(snapshot)
        self._files.rename(self._staged_path(name), self._folder / str(name))
        self._add_name(name)
        self._cache.put(self._key(name), snapshot)
        if not logged:
            self._files.sync_folder(self._folder)

    def unstage(self, snapshot: Snapshot) -> None:
        """Discard a staged snapshot that will never be published."""
        self._unstage(name_of(snapshot))

    def staged(self) -> list[SnapshotName]:
        """Staged snapshots, for example those left by a crash before publishing."""
        with self._lock:
            self._listed()
            return sorted(self._staged)

    def resolve_staged(self, published: Collection[tuple[int, str]]) -> None:
        """Publish or discard staged snapshots according to the log.

        `published` holds the sequence number and hash of each snapshot published in the log.
        """
        for name in self.staged():
            if (name.seq, name.hash) in published:
                self._files.rename(self._staged_path(name), self._folder / str(name))
                self._add_name(name)
            else:
                self._unstage(name)
            self._files.sync_folder(self._folder)

    def retire(self, name: SnapshotName) -> None:
        """Remove a snapshot. The next sweep removes its chunks."""
        self._files.unlink(self._folder / str(name))
        self._files.sync_folder(self._folder)
        with self._lock:
            self._names = [other for other in self._listed() if other != name]
        self._cache.drop(self._key(name))

    @contextmanager
    def reading(self, snapshot: Snapshot) -> Iterator[None]:
        """Protect a snapshot from retirement during the `with` block and the grace period after it."""
        with self._cache.reading(self._key(name_of(snapshot)), snapshot):
            yield

    def retire_old(
        self, policy: SnapshotPolicy, now: float, named: Callable[[], Collection[int]] = frozenset
    ) -> list[SnapshotName]:
        """Retire snapshots according to the retention policy, and return them. Reads no manifests.

        `named` returns the versions that have a name and must be kept. It is called only if a snapshot is due for
        removal.
        """
        found: list[SnapshotAge] = []
        for name in self.names():
            with suppress(FileNotFoundError):
                at = (self._folder / str(name)).stat().st_mtime
                found.append(SnapshotAge(name, at, self._cache.last_read(self._key(name))))
        gone = retired(found, policy, now, self._cache.started)
        if gone:
            gone = retired(found, policy, now, self._cache.started, named())
        for name in gone:
            self.retire(name)
        return gone

    def all_chunks(self) -> Iterator[bytes]:
        """Chunks of all manifests: published, staged, and the base of a fork. Raises Damaged."""
        missed = True
        while missed:  # a manifest that disappeared while listing may have been renamed
            missed = False
            for path in [*self._folder.parent.glob(f"base-*{BASE_SNAPSHOT}"), *self._manifests()]:
                content = self._files.read(path)
                if content is None:
                    missed = True
                    continue
                manifest = decode(content, str(path))
                yield from (manifest.chunk(index) for index in range(manifest.count()))

    def _listed(self) -> list[SnapshotName]:
        """Published snapshots. Also loads the staged ones. The caller holds the lock."""
        if self._names is None:
            found = [path.name for path in self._manifests()]
            staged = [parse_name(name.removesuffix(STAGED)) for name in found if name.endswith(STAGED)]
            self._staged.update(name for name in staged if name is not None)
            self._names = sorted(name for name in map(parse_name, found) if name is not None)
        return self._names

    def _unstage(self, name: SnapshotName) -> None:
        self._files.unlink(self._staged_path(name))
        with self._lock:
            self._staged.discard(name)

    def _add_name(self, name: SnapshotName) -> None:
        """Add a snapshot to the published list."""
        with self._lock:
            names = list(self._listed())  # copy: other threads may be reading the current list
            if name not in names:
                insort(names, name)
            self._names = names
            self._staged.discard(name)

    def _manifests(self) -> list[Path]:
        try:
            return [path for path in self._folder.iterdir() if parse_name(path.name.removesuffix(STAGED)) is not None]
        except FileNotFoundError:
            return []

    def _read(self, name: SnapshotName) -> Snapshot | None:
        path = self._folder / str(name)
        with system.using(self._folder.parent):
            content = self._files.read(path)
        if content is None:
            with self._lock:
                self._names = None
            return None
        snapshot = Snapshot(manifest := decode(content, str(path)), manifest.hash)
        if name_of(snapshot) != name:
            raise Damaged(str(path), "belongs to another snapshot")
        self._cache.put(self._key(name), snapshot)
        return snapshot

    def _staged_path(self, name: SnapshotName) -> Path:
        return self._folder / f"{name}{STAGED}"

    def _key(self, name: SnapshotName) -> Key:
        return str(self._folder), name


Key = tuple[str, SnapshotName]


class ManifestCache:
    """Cached manifests, and the readers of each snapshot. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._snapshots: OrderedDict[Key, Snapshot] = OrderedDict()
        self._bytes = 0
        self._readers: Counter[Key] = Counter()
        self._held: dict[Key, Snapshot] = {}
        self._read: dict[Key, float] = {}
        self.started = time.time()

    def get(self, key: Key) -> Snapshot | None:
        with self._lock:
            snapshot = self._snapshots.get(key)
            if snapshot is not None:
                self._snapshots.move_to_end(key)
            return snapshot

    def put(self, key: Key, snapshot: Snapshot) -> None:
        with self._lock:
            old = self._snapshots.pop(key, None)
            self._bytes += len(snapshot.manifest.chunks) - (len(old.manifest.chunks) if old else 0)
            self._snapshots[key] = snapshot
            while self._bytes > CACHED_BYTES and len(self._snapshots) > 1:
                _, old = self._snapshots.popitem(last=False)
                self._bytes -= len(old.manifest.chunks)

    def drop(self, key: Key) -> None:
        with self._lock:
            old = self._snapshots.pop(key, None)
            self._bytes -= len(old.manifest.chunks) if old else 0
            if not self._readers[key]:
                self._read.pop(key, None)

    @contextmanager
    def reading(self, key: Key, snapshot: Snapshot) -> Iterator[None]:
        with self._lock:
            self._readers[key] += 1
            self._held[key] = snapshot
        try:
            yield
        finally:
            with self._lock:
                self._read[key] = time.time()
                self._readers[key] -= 1
                if not self._readers[key]:
                    del self._readers[key], self._held[key]

    def last_read(self, key: Key) -> float | None:
        """Time of the last read in seconds since 1970; infinity during a read; None if not read since the server
        started."""
        with self._lock:
            return float("inf") if self._readers[key] else self._read.get(key)

    def held(self) -> list[Snapshot]:
        """Snapshots being read now, even if their manifests have been removed."""
        with self._lock:
            return list(self._held.values())


class SnapshotStores:
    """The snapshots of all projects on a node, which share one chunk store."""

    def __init__(self, files: Files, data: Path, chunk_maker: ChunkMaker) -> None:
        self._files = files
        self._data = data
        self.chunks = ChunkStore(files, data / "chunks")
        self.chunk_maker = chunk_maker
        self._cache = ManifestCache()
        self._lock = threading.Lock()
        self._projects = WeakValueDictionary[str, Snapshots]()
        #: Keeps the most recently used ones alive, in addition to those of open projects.
        self._recent = OrderedDict[str, Snapshots]()
        #: Whether unreferenced chunks may exist. True at startup, because a crash may have left some.
        self.has_garbage = True
        #: Called on any thread with a project whose snapshot could not be read.
        self.on_damage: list[Callable[[str], object]] = []

    def of(self, project: str) -> Snapshots:
        """The snapshots of a project, whether it is open or not."""
        with self._lock:
            snapshots = self._projects.get(project)
            if snapshots is None:
                snapshots = self._projects[project] = Snapshots(
                    self._files, self._data / "projects" / project, self._cache, partial(self._report_damage, project)
                )
            self._recent[project] = snapshots
            self._recent.move_to_end(project)
            if len(self._recent) > RECENT_PROJECTS:
                self._recent.popitem(last=False)
            return snapshots

    def _report_damage(self, project: str) -> None:
        for listener in self.on_damage:
            listener(project)

    def remove(self, project: str) -> None:
        """Remove the store of a deleted project."""
        with self._lock:
            self._projects.pop(project, None)
            self._recent.pop(project, None)
            self.has_garbage = True

    def retire_old(self, policy: SnapshotPolicy, everywhere: bool, named: Callable[[str], Collection[int]]) -> None:
        """Retire old snapshots of all projects, or only of those used recently. `named` returns the
        named versions of a project, whose snapshots are kept."""
        with self._lock:
            known = dict(self._projects)
        projects = self._files.iterate_folders(self._data / "projects") if everywhere else list(known)
        for project in projects:
            with system.using(folder := self._data / "projects" / project):
                snapshots = known.get(project) or Snapshots(self._files, folder, self._cache)
                if snapshots.retire_old(policy, time.time(), partial(named, project)):
                    self.has_garbage = True

    def sweep(self) -> int:
        """Remove unreferenced chunks, and return their number. Reads every manifest, so run it on its own thread.

        Raises Damaged and removes nothing if a manifest cannot be read, because its chunks are then unknown.
        """
        self.has_garbage = False
        removed = self.chunks.sweep(self._referenced())
        if self.chunks.has_spared:  # they may hold dropped or deleted values, so they must not wait for other garbage
            self.has_garbage = True
        return removed

    def _referenced(self) -> Iterator[bytes]:
        for parent in (self._data / ARRIVING_FOLDER, self._data / "projects"):  # folders move in this direction
            for project in self._files.iterate_folders(parent):
                with system.using(folder := parent / project):
                    yield from Snapshots(self._files, folder, self._cache).all_chunks()
        for snapshot in self._cache.held():
            yield from (snapshot.manifest.chunk(index) for index in range(snapshot.manifest.count()))
