"""Snapshots are created from the database and its write-ahead log, with the same bytes on every node (SPEC I)."""

from __future__ import annotations

import errno
import hashlib
import os
import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from itertools import islice, pairwise
from pathlib import Path

import apsw
import pytest

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import Unavailable
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.platforms import system
from sharelite.project.open_pipeline import create_translation
from sharelite.project.snapshots.snapshot_publisher import NotPublished, PinnedVersion, Publisher
from sharelite.schema.contract import Contract
from sharelite.storage.files import WRITEBACK_BYTES, Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.storage.snapshots.chunk_store import YOUNG_SECONDS, ChunkStore
from sharelite.storage.snapshots.chunk_worker import ChunkMaker
from sharelite.storage.snapshots.manifest import CHUNK, Snapshot
from sharelite.storage.snapshots.page_diff import differing
from sharelite.storage.snapshots.wal_overlay import WalOverlay
from sharelite.sync import wire_format
from sharelite.sync.log.apply_changes import DatabaseWriter, Mismatch, create_position_table
from sharelite.sync.log.project_log import ProjectLog, published_snapshots
from tests.support.lanes import seeds
from tests.support.recording_disk import Disk, Step, files_after_power_loss, write_files
from tests.support.write_pipelines import (
    EPOCH,
    PROJECT,
    SCENE,
    Client,
    databases,
    delete,
    insert,
    new_pipeline,
    publisher,
    put,
    run_batch,
)


class PublishingProject:
    """A project and its snapshot publisher, opened and closed as by a server."""

    def __init__(
        self, folder: Path, make: bool = True, files: Files | None = None, chunk_maker: ChunkMaker | None = None
    ) -> None:
        folder.mkdir(exist_ok=True)
        self._written = 0 if make else 1000
        self.folder = folder
        self.files = ProjectDatabases(files or Files(), folder, PROJECT)
        if make:
            self.pipeline = new_pipeline(folder, files=self.files)
        else:
            self.pipeline = WritePipeline(self.files, SingleNode(), {}, "", create_translation)
            self.pipeline.set_contract(Contract.parse(SCENE))
        self.publisher = publisher(self.pipeline, self.files, folder, chunk_maker)
        self.publisher.recover()
        self.ann = Client(self.pipeline)

    def publish(self) -> Snapshot:
        return publish(self.publisher)

    def begin(self) -> PinnedVersion:
        pinned = self.publisher.prepare()
        self.publisher.begin(pinned)
        return pinned

    def content(self, snapshot: Snapshot) -> bytes:
        return content(self.publisher, snapshot)

    def write(self, first: int, count: int, **more: str) -> None:
        """Change these rows, each time to new values."""
        self._written += 1
        texts = {n: f"{n} {self._written}" for n in range(first, first + count)}
        run_batch(
            self.pipeline, [self.ann.mutation(put("note", f"n{n}", text=text, **more)) for n, text in texts.items()]
        )


def publish(publisher: Publisher) -> Snapshot:
    pinned = publisher.prepare()
    try:
        publisher.begin(pinned)
        return finish(publisher, pinned)
    finally:
        pinned.close()


def finish(publisher: Publisher, pinned: PinnedVersion) -> Snapshot:
    snapshot = publisher.build_snapshot(pinned)
    publisher.finish(pinned, snapshot)
    publisher.make_available(snapshot, logged=True)
    return snapshot


def content(publisher: Publisher, snapshot: Snapshot) -> bytes:
    manifest = snapshot.manifest
    return b"".join(publisher.chunks.read(manifest.chunk(index)) for index in range(manifest.count()))


@contextmanager
def publishing_project(
    folder: Path, make: bool = True, files: Files | None = None, chunk_maker: ChunkMaker | None = None
) -> Iterator[PublishingProject]:
    instance = PublishingProject(folder, make, files, chunk_maker)
    try:
        yield instance
    finally:
        instance.pipeline.close()


@contextmanager
def open_snapshot(path: Path, snapshot: bytes) -> Iterator[apsw.Connection]:
    path.write_bytes(snapshot)
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    try:
        yield connection
    finally:
        connection.close()


def test_a_snapshot_is_a_plain_file_of_one_version(tmp_path: Path) -> None:  # I1
    with publishing_project(tmp_path) as here:
        here.write(0, 50)
        snapshot = here.publish()
        here.write(50, 50)
        with open_snapshot(tmp_path / "snapshot.db", here.content(snapshot)) as plain:
            assert plain.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            assert plain.execute("SELECT count(*) FROM note").fetchall() == [(50,)]
            assert plain.pragma("journal_mode") == "delete"
    assert (snapshot.manifest.version, snapshot.manifest.size % 4096) == (51, 0)


def test_the_hash_of_a_snapshot_is_that_of_its_chunks(tmp_path: Path) -> None:  # I2
    with publishing_project(tmp_path) as here:
        here.write(0, 200)
        snapshot = here.publish()
        whole = here.content(snapshot)
    pieces = [hashlib.sha256(whole[place : place + CHUNK]).digest() for place in range(0, len(whole), CHUNK)]
    assert snapshot.hash == hashlib.sha256(b"".join(pieces)).hexdigest() and len(whole) == snapshot.manifest.size


def test_a_chunk_that_is_protected_again_is_not_hashed_again(tmp_path: Path) -> None:
    chunks = ChunkStore(Files(), tmp_path)
    with chunks.batch() as batch:
        digest = batch.put(b"chunk")
        batch.finish()
    os.utime(chunks.path(digest), (0, 0))
    assert chunks.missing([digest, bytes(32)]) == [bytes(32)]
    assert chunks.path(digest).stat().st_mtime == 0
    assert (chunks.sweep([]), chunks.sweep([], time.time() + 2 * YOUNG_SECONDS)) == (0, 1)


def test_only_changed_chunks_are_hashed_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with publishing_project(tmp_path) as here:
        for start in range(0, 1000, 100):
            here.write(start, 100, any="x" * 1000)
        first = here.publish()
        hashed: list[int] = []
        chunk = WalOverlay.chunk

        def counted(self: WalOverlay, index: int) -> bytes:
            hashed.append(index)
            return chunk(self, index)

        monkeypatch.setattr(WalOverlay, "chunk", counted)
        here.write(500, 1)
        second = here.publish()
        assert first.manifest.count() > 12 and len(hashed) <= 4
        whole = here.content(second)
        here.pipeline.checkpoint()
        with open_snapshot(tmp_path / "snapshot.db", whole) as plain:
            assert plain.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def test_starting_a_snapshot_does_not_read_the_write_ahead_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with publishing_project(tmp_path) as here:
        here.publish()
        for start in range(0, 500, 100):
            here.write(start, 100, any="x" * 4000)
        assert here.files.wal_pages() > 500
        reads: list[int] = []

        def counted(handle: int, length: int, offset: int) -> bytes:
            reads.append(length)
            return os.pread(handle, length, offset)

        monkeypatch.setattr(system, "read_at", counted)
        pinned = here.begin()
        assert sum(reads) <= 8
        finish(here.publisher, pinned)
        assert sum(reads) > 500 * 4096
        pinned.close()


def test_a_snapshot_reads_each_wal_frame_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with publishing_project(tmp_path) as here:
        here.write(0, 300, any="x" * 4000)
        here.publish()
        read: list[int] = []

        def counted(handle: int, length: int, offset: int) -> bytes:
            read.append(length)
            return os.pread(handle, length, offset)

        monkeypatch.setattr(system, "read_at", counted)
        here.write(7, 1)
        pinned = here.begin()
        snapshot = here.publisher.build_snapshot(pinned)
        assert here.files.wal_pages() > 300 and sum(read) < 200 * 4120
        assert snapshot.hash == hash_of(here.files, pinned.seq)
        here.publisher.finish(pinned, snapshot)
        pinned.close()


def _rejected(*_: object) -> int:
    raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))


@pytest.mark.parametrize("share", [os.copy_file_range, _rejected, None])
def test_a_file_is_assembled_from_chunks_with_and_without_block_sharing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, share: Callable[..., int] | None
) -> None:
    if share is None:  # Python was built for an older C library
        monkeypatch.delattr(os, "copy_file_range")
    else:
        monkeypatch.setattr(os, "copy_file_range", share)
    with publishing_project(tmp_path) as here:
        here.write(0, 60, any="x" * 20_000)
        snapshot = here.publish()
        here.publisher.chunks.assemble(snapshot.manifest, tmp_path / "fork.db")
        assert (tmp_path / "fork.db").read_bytes() == here.content(snapshot)
        assert snapshot.manifest.size > 10 * CHUNK


def test_a_large_copy_is_written_back_gradually(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sizes = [0]

    def spy(handle: int, *, wait: bool = False) -> None:
        if wait:
            sizes.append(os.fstat(handle).st_size)

    monkeypatch.setattr(system, "start_writeback", spy)
    with publishing_project(tmp_path) as here:
        here.write(0, 300, any="x" * 20_000)
        snapshot = here.publish()
        here.publisher.chunks.assemble(snapshot.manifest, tmp_path / "fork.db")
        there = sizes[:]
        sizes[:] = [0]
        Files().copy(tmp_path / "fork.db", tmp_path / "copy.db", snapshot.hash, snapshot=True)
    for recorded in (there, sizes):
        assert max(after - before for before, after in pairwise([*recorded, snapshot.manifest.size])) <= WRITEBACK_BYTES


class CountingFiles(Files):
    """Counts file operations outside of SQLite."""

    touched = 0

    def create(self, path: Path, content: bytes) -> None:
        self.touched += 1
        super().create(path, content)

    def rename(self, old: Path, new: Path) -> None:
        self.touched += 1
        super().rename(old, new)


def test_commits_do_not_wait_for_snapshot_files(tmp_path: Path) -> None:
    files = CountingFiles()
    with publishing_project(tmp_path, files=files) as here:
        here.write(0, 50)
        here.publish()
        pinned = here.publisher.prepare()
        before = files.touched
        here.publisher.begin(pinned)
        assert files.touched == before
        snapshot = here.publisher.build_snapshot(pinned)
        before = files.touched
        here.publisher.finish(pinned, snapshot)
        pinned.close()
        assert files.touched == before > 0


def test_a_snapshot_of_a_replaced_database_is_not_published(tmp_path: Path) -> None:  # I1
    with publishing_project(tmp_path) as here:
        here.write(0, 5)
        pinned = here.publisher.prepare()
        here.files.generation += 1
        with pytest.raises(Unavailable):
            here.publisher.begin(pinned)
        pinned.close()
        pinned = here.begin()
        here.files.generation += 1
        with pytest.raises(NotPublished, match="rebuilt"):
            here.publisher.build_snapshot(pinned)
        pinned.close()
        assert here.publisher.snapshots.names() == [] and here.publish().manifest.version == 6


def test_a_truncated_or_foreign_write_ahead_log_is_not_published(tmp_path: Path) -> None:  # I4
    with publishing_project(tmp_path) as here:
        here.write(0, 20)
        wal = tmp_path / "data.db-wal"
        for damage in ("short", "other"):
            pinned = here.begin()
            whole = wal.read_bytes()
            wal.write_bytes(whole[:-5000] if damage == "short" else whole[:40] + bytes(8) + whole[48:])
            with pytest.raises(Mismatch, match=r"frame \d+ of \d+ belongs to an earlier write-ahead log"):
                here.publisher.build_snapshot(pinned)
            wal.write_bytes(whole)
            pinned.close()
        assert here.publisher.snapshots.names() == []


@pytest.mark.slow
def test_changed_pages_are_listed(tmp_path: Path) -> None:
    with publishing_project(tmp_path) as here:
        for start in range(0, 2000, 200):
            here.write(start, 200)
        first = here.publish()
        before = here.content(first)
        here.write(1000, 1)
        second = here.publish()
        after = here.content(second)
        changed = differing(here.publisher.chunks, first.manifest, second.manifest)
    pages = range(max(len(before), len(after)) // 4096)
    real = [n + 1 for n in pages if before[n * 4096 : (n + 1) * 4096] != after[n * 4096 : (n + 1) * 4096]]
    assert changed == real and 0 < len(changed) < len(pages) / 4


class Replica:
    """The data.db of another node, built from the same entries with other transactions, checkpoints, restarts and power
    losses."""

    def __init__(self, folder: Path, log: ProjectLog, rng: random.Random) -> None:
        self.vfs = f"replica-{id(self)}"
        self.disk = Disk(self.vfs)
        self.folder = folder
        self.log = log
        self.rng = rng
        self.hashes: dict[int, str] = {}
        folder.mkdir()
        self._open()

    def _open(self) -> None:
        self.files = ProjectDatabases(Files(self.vfs), self.folder, PROJECT)
        connection = self.files.writer()
        create_position_table(connection, PROJECT, EPOCH)
        self.apply = DatabaseWriter(connection, PROJECT, EPOCH)

    def run(self) -> None:
        while self.apply.position.seq < self.log.position.seq:
            with self.apply.batch() if self.rng.randrange(2) else nullcontext():
                kind = self._some(self.rng.choice((1, 2, 5, 20)))
            if kind == "publish":
                self.hashes[self.apply.position.seq] = hash_of(self.files, self.apply.position.seq)
            match self.rng.randrange(8):
                case 0:
                    self.files.checkpoint()
                case 1:
                    self.files.truncate_wal()
                    self._again({})
                case 2:
                    self._again(files_after_power_loss(self.disk.steps, self.rng))
        self.files.close()

    def _some(self, most: int) -> str:
        """Apply the next entries, up to one that requests a snapshot. Returns the kind of the last one."""
        kind = ""
        for to, entry in islice(self.log.entries(self.apply.position.seq), most):
            assert entry is not None
            self.apply.apply(entry, [wire_format.decode_commit(commit.json) for commit in entry.commits], to)
            if (kind := entry.kind) == "publish":
                break
        return kind

    def _again(self, left: dict[str, bytes]) -> None:
        """Close the database, and reopen it with its current files or with those left by a power loss."""
        self.files.close()
        for name in ("data.db", "data.db-wal", "data.db-shm") if left else ():
            (self.folder / name).unlink(missing_ok=True)
        write_files(left, self.folder, self.folder)
        self.disk.steps = [Step("write", str(path), 0, path.read_bytes()) for path in self.folder.glob("data.db*")]
        self.disk.steps += [Step("sync", step.path) for step in self.disk.steps]
        self._open()


def hash_of(files: ProjectDatabases, seq: int) -> str:
    """The hash of a snapshot of the current state, with every page read and hashed."""
    reader = files.data("read")
    reader.execute("BEGIN; SELECT * FROM sqlite_schema").fetchall()
    with WalOverlay(files._files, files.data_path, files._frames(), seq) as overlay:
        pieces = [overlay.chunk(index) for index in range((overlay.size + CHUNK - 1) // CHUNK)]
    reader.close()
    return hashlib.sha256(b"".join(hashlib.sha256(piece).digest() for piece in pieces)).hexdigest()


def random_history(folder: Path, rng: random.Random) -> dict[int, str]:
    """A project with all kinds of edits, snapshots and checkpoints. Returns the hashes of its snapshots by seq."""
    with publishing_project(folder) as here:
        for turn in range(40):
            here.write(rng.randrange(60), rng.randrange(1, 12))
            here.ann.do(put("layer", f"l{turn}", title=f"t{turn}"), delete("note", f"n{rng.randrange(60)}"))
            here.ann.do(put("note", "big", any="x" * rng.randrange(20_000)))
            here.ann.do(insert("note", "big"))
            if rng.random() < 0.3:
                here.publish()
            if rng.random() < 0.2:
                here.pipeline.checkpoint()
        here.publish()
        reader = here.files.log_reader()
        by_seq = {snapshot.seq: snapshot.hash for snapshot in published_snapshots(reader)}
        reader.close()
        return by_seq


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(3, 200))
def test_replicas_with_the_same_entries_have_identical_files(tmp_path: Path, seed: int) -> None:
    """The replicas group entries differently into transactions, and differ in checkpoints, restarts, kills and power
    losses. The leader also performs dry runs."""
    rng = random.Random(seed)
    hashes = random_history(tmp_path / "leader", rng)
    connection = databases(tmp_path / "leader").log()
    log = ProjectLog(connection, PROJECT, EPOCH, "log.db")
    for number in range(3):
        replica = Replica(tmp_path / str(number), log, rng)
        replica.run()
        assert replica.hashes == {**hashes, **replica.hashes} and replica.hashes
        assert {seq: hashes[seq] for seq in replica.hashes} == replica.hashes
    connection.close()
