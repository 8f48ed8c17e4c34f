"""Builds and publishes a snapshot, from the `publish` log entry to the `published` one (SPEC I).

The first and last steps run as exclusive work of the write queue; the work between runs on a reader thread. After a
crash, a snapshot is either published completely or not at all.
"""

from __future__ import annotations

import errno
import logging
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from typing import Any

import apsw

from ...common.errors import Damaged, MutationOutcomeUnknown, NotProcessed, Unavailable
from ...pipeline.write_pipeline import WritePipeline
from ...storage.checksums import PAGE_SIZE
from ...storage.project_databases import ProjectDatabases
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.chunk_worker import ChunkMaker, Unfinished
from ...storage.snapshots.chunking import ChunkTask
from ...storage.snapshots.manifest import CHUNK, DIGEST_BYTES, FORMAT, Manifest, Snapshot
from ...storage.snapshots.snapshot_store import Snapshots
from ...storage.snapshots.snapshot_vfs import open_snapshot
from ...storage.snapshots.wal_overlay import WalOverlay
from ...sync.log.apply_changes import Mismatch
from ...sync.log.log_entry import LogEntry, Published
from ...sync.log.project_log import published_snapshots
from .past_snapshots import PastSnapshots

logger = logging.getLogger(__name__)
POSITION = 'SELECT seq, version FROM "_sharelite" WHERE id=1'


class NotPublished(Unavailable):
    """The snapshot could not be published. The previous one remains the newest."""

    def __init__(self, why: str) -> None:
        super().__init__(f"no new snapshot could be published: {why}", 5.0)


@contextmanager
def _read_errors() -> Iterator[None]:
    """Raise NotPublished for errors of the files."""
    try:
        yield
    except (Damaged, OSError, apsw.Error) as problem:
        raise NotPublished(str(problem)) from problem


class PinnedVersion:
    """Read access to the database exactly as it was at one log entry, which `pin` sets.

    Create it before you hold the pipeline, because opening files delays commits. The creator closes it.
    """

    seq: int
    version: int
    at: int
    overlay: WalOverlay

    def __init__(self, databases: ProjectDatabases) -> None:
        self._databases = databases
        self._generation = databases.generation
        self._stack = ExitStack()
        self._reader = databases.data("read")
        self._stack.callback(self._reader.close)
        self._reader.execute(POSITION).fetchall()  # load the schema now, not while commits wait

    def pin(self, seq: int, at: int) -> None:
        """Pin the current state. Call it right after the commit of this entry, on the same thread. Raises Unavailable
        if data.db is behind the log or has been replaced."""
        self._reader.execute("BEGIN")
        position: Any = self._reader.execute(POSITION).fetchone()
        self.seq, self.version = (int.from_bytes(number, "big") for number in position)
        if self.seq != seq or not self.is_same_file:
            raise Unavailable("data.db is behind its log", 5.0)
        self.overlay = self._stack.enter_context(self._databases.overlay(seq))
        self.at = at

    @property
    def is_same_file(self) -> bool:
        """Whether data.db is still the file that was opened, not a rebuilt one."""
        return self._databases.generation == self._generation

    def close(self) -> None:
        self._stack.close()


class Publisher:
    """The steps of a publication, for one open project. `ProjectSnapshots` calls them in order."""

    def __init__(
        self,
        pipeline: WritePipeline,
        databases: ProjectDatabases,
        snapshots: Snapshots,
        chunks: ChunkStore,
        chunk_maker: ChunkMaker,
    ) -> None:
        self.snapshots = snapshots
        self._pipeline = pipeline
        self._databases = databases
        self.chunks = chunks
        self.chunk_maker = chunk_maker
        #: Set when the project closes, to abort running work.
        self.cancelled = threading.Event()
        self.past_snapshots = PastSnapshots(databases, snapshots, chunks, pipeline.epoch, self.cancelled)

    @contextmanager
    def open_snapshot(self, version: int) -> Iterator[apsw.Connection | None]:
        """Open the snapshot of a version, or yield None if it has none. Reader thread. Raises Damaged."""
        snapshot = self.snapshots.of_version(version)
        if snapshot is None:
            yield None
            return
        with open_snapshot(self._databases, self.snapshots, self.chunks, snapshot) as connection:
            yield connection

    @contextmanager
    def hold_paths(self, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
        """The paths of a snapshot's manifest and chunk folder. Both are kept until the `with` block ends."""
        with self.snapshots.reading(snapshot):
            try:
                yield str(self.snapshots.path(snapshot)), str(self.chunks.folder)
            except Damaged as problem:
                self.snapshots.report_damage(problem)
                raise

    def protect_chunks(self) -> AbstractContextManager[object]:
        """Prevent the deletion of chunks until the `with` block ends."""
        return self.chunks.batch(everything=True)

    def recover(self) -> None:
        """Clean up after an interruption: publish staged snapshots that the log confirms, and delete the others. Do not
        call it during a publication."""
        if self.snapshots.staged():
            reader = self._databases.log_reader()
            try:
                logged = [(snapshot.seq, snapshot.hash) for snapshot in published_snapshots(reader)]
                self.snapshots.resolve_staged(logged)
            finally:
                reader.close()

    def retire_before_cut(self) -> None:
        """Retire all snapshots that may contain remains of dropped values: all but those of data.db after the cut, when
        it was rewritten. Reader thread; do not call it during a publication."""
        self.recover()
        with closing(self._databases.log_reader()) as reader:
            clean = {(each.seq, each.hash) for each in published_snapshots(reader) if self.is_after_cut(each.seq)}
        for name in self.snapshots.names():
            if (name.seq, name.hash) not in clean:
                self.snapshots.retire(name)

    def is_after_cut(self, seq: int) -> bool:
        """Whether data.db was free of dropped values at this entry."""
        cut = self._pipeline.cut
        return seq >= max(self._pipeline.start_seq, 0 if cut is None else cut.decided)

    def newest(self) -> Snapshot | None:
        """The newest snapshot. If its manifest is damaged, returns None, so that a new one is built. Reader thread."""
        try:
            return self.snapshots.newest()
        except Damaged as problem:
            logger.error(
                "project %s: %s. The next snapshot hashes the whole database", self._databases.project, problem
            )
            return None

    def prepare(self) -> PinnedVersion:
        """Prepare the state that `begin` or `pin_current` pins. Reader thread. The caller closes it. Raises
        NotPublished."""
        with _read_errors():
            self.recover()
            return PinnedVersion(self._databases)

    def begin(self, pinned: PinnedVersion) -> None:
        """On the leader: append the `publish` entry and pin the database at it. Requires the pipeline."""
        at = 0

        def entry(position: Any, now: int) -> LogEntry:
            nonlocal at
            at = now
            return LogEntry(position.seq + 1, position.version, now, kind="publish")

        position = self._pipeline.append(entry)
        with _read_errors():
            pinned.pin(position.seq, at)

    def pin_current(self, pinned: PinnedVersion) -> None:
        """On a follower: pin the database at its current entry. Requires the pipeline."""
        with _read_errors():
            pinned.pin(self._pipeline.position.seq, time.time_ns() // 1_000_000)

    def make_available(self, snapshot: Snapshot, logged: bool) -> None:
        """Make a snapshot available on this node. `logged`: it has a `published` entry. Reader thread, because
        renaming files can block."""
        try:
            self.snapshots.publish(snapshot, logged)
        except OSError as problem:  # a staged, logged snapshot appears with the next one, or when the project opens
            raise NotPublished(f"{problem.strerror or problem}") from problem

    def reset_dirty_pages(self, pinned: PinnedVersion) -> None:
        """Track changed pages from this snapshot on, now that it is durable. Requires the pipeline."""
        if pinned.is_same_file:
            self._databases.mark_published(pinned.seq, pinned.overlay.mark)
            self.snapshots.is_damaged = False

    def discard_dirty_pages(self) -> None:
        """Make the next snapshot hash the whole database. Requires the pipeline. Raises NotPublished."""
        with _read_errors():
            self._databases.dirty_pages.invalidate()

    def build_snapshot(self, pinned: PinnedVersion) -> Snapshot:
        """Hash and store the changed chunks, and stage the manifest. Reader thread. Raises NotPublished, and Mismatch
        if a page of data.db differs from what was written."""
        try:
            project = self._databases.project
            epoch = self._pipeline.epoch
            (size, chunks) = self._hash_chunks(pinned)
            return self.snapshots.stage(
                Manifest(FORMAT, project, epoch, pinned.version, pinned.seq, pinned.at, size, PAGE_SIZE, chunks)
            )
        except OSError as problem:
            full = problem.errno in (errno.ENOSPC, errno.EDQUOT)
            why = "the disk is full" if full else f"{problem.strerror or problem}"
            raise NotPublished(why) from problem
        except Damaged as problem:
            if pinned.is_same_file:
                raise Mismatch(str(problem)) from problem
            raise NotPublished(str(problem)) from problem
        except Unfinished as problem:
            raise NotPublished(str(problem)) from problem

    def finish(self, pinned: PinnedVersion, snapshot: Snapshot) -> None:
        """Append the `published` entry; `make_available` follows. Requires the pipeline."""
        record = Published(pinned.seq, pinned.version, snapshot.hash)
        try:
            self._pipeline.append(
                lambda now, at: LogEntry(now.seq + 1, now.version, at, kind="published", snapshot=record)
            )
        except MutationOutcomeUnknown:
            raise
        except NotProcessed:
            self.snapshots.unstage(snapshot)
            raise
        self.reset_dirty_pages(pinned)

    def _hash_chunks(self, pinned: PinnedVersion) -> tuple[int, bytes]:
        """The size of the database and the hashes of all chunks. Only chunks that may have changed since the previous
        snapshot are hashed."""
        mark = pinned.overlay.mark
        previous = self.newest()
        since = None
        if previous is not None and not self.snapshots.is_damaged:
            since = self._databases.changes_since(previous.manifest.seq, previous.manifest.size)
        task = ChunkTask(str(self._databases.data_path), mark.salts, mark.frames, pinned.seq, since)
        result = self.chunk_maker.make_chunks(pinned.overlay, task, self.chunks, self.cancelled)
        if not pinned.is_same_file:  # the hashing process may have opened the new file
            raise Unfinished("the database was rebuilt in the meantime")
        length = -(-result.size // CHUNK) * DIGEST_BYTES
        hashes = bytearray(previous.manifest.chunks[:length] if previous is not None else b"")
        hashes.extend(bytes(length - len(hashes)))
        for index, digest in result.chunks:
            hashes[index * DIGEST_BYTES : (index + 1) * DIGEST_BYTES] = digest
        return result.size, bytes(hashes)
