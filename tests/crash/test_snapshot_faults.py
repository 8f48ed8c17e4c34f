"""Publishing snapshots with kill -9, full disks, damaged chunks and concurrent work (SPEC I1, I2, I3, I4, I5)."""

from __future__ import annotations

import os
import random
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from sharelite.common.errors import Damaged, NotProcessed
from sharelite.config import SnapshotPolicy
from sharelite.storage.files import Files
from sharelite.storage.snapshots.manifest import CHUNK, Snapshot, SnapshotName
from sharelite.storage.snapshots.snapshot_retention import IN_USE_SECONDS, SnapshotAge, retired
from sharelite.storage.snapshots.snapshot_store import ManifestCache, Snapshots
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.lanes import seeds
from tests.support.recording_disk import DiskFiles, files_after_power_loss, write_files
from tests.support.write_pipelines import Client, put
from tests.unit.storage.test_snapshots import PublishingProject, finish, hash_of, open_snapshot, publishing_project


@pytest.fixture
def edited_project(tmp_path: Path) -> Path:
    """A project with a snapshot and later edits, some of them already checkpointed."""
    folder = tmp_path / "before"
    with publishing_project(folder) as here:
        here.write(0, 60, any="x" * 20_000)
        here.publish()
        here.write(5, 3)
        here.pipeline.checkpoint()
        here.write(40, 3)
    return folder


def reopen(folder: Path, files: FaultyFiles | None = None) -> PublishingProject:
    here = PublishingProject(folder, make=False, files=files)
    here.ann = Client(here.pipeline, name="c" * 32)
    return here


def in_a_child(folder: Path, step: int) -> bool:
    """Publish, checkpoint, edit and publish again in a process that dies at this step. Returns whether it died."""
    child = os.fork()
    if not child:
        try:
            here = reopen(folder, FaultyFiles(Steps(step)))
            here.publish()
            here.write(70, 2)
            here.pipeline.checkpoint()
            here.publish()
        finally:
            os._exit(0)
    return os.WIFSIGNALED(os.waitpid(child, 0)[1])


def assert_intact(here: PublishingProject, folder: Path) -> None:
    """The newest snapshot is intact, and so are the next two, which hash only the changed pages."""
    newest = here.publisher.snapshots.newest()
    assert newest is not None
    with open_snapshot(folder / "snapshot.db", here.content(newest)) as plain:
        assert plain.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    for first in (20, 60):
        here.write(first, 2)
        pinned = here.begin()
        whole = hash_of(here.files, pinned.seq)
        snapshot = finish(here.publisher, pinned)
        pinned.close()
        assert snapshot.hash == whole
    assert here.publisher.snapshots.staged() == []
    assert here.publisher.snapshots.names() == Snapshots(Files(), here.folder, ManifestCache()).names()


@pytest.mark.slow
@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_publishing_a_snapshot_is_atomic_if_killed_at_any_step(
    edited_project: Path, tmp_path: Path, stride: int
) -> None:  # I4
    step = random.randrange(1 - stride, 1)
    killed = True
    while killed:
        step += stride
        folder = tmp_path / str(step)
        shutil.copytree(edited_project, folder)
        killed = in_a_child(folder, step)
        here = reopen(folder)
        try:
            assert_intact(here, folder)
        finally:
            here.pipeline.close()
        shutil.rmtree(folder)
    assert step > 60, f"only {step} steps"


@pytest.mark.slow
@pytest.mark.parametrize("stride", [3, pytest.param(1, marks=pytest.mark.long)])
@pytest.mark.parametrize("once", [True, False])
def test_publishing_a_snapshot_recovers_from_a_full_disk(
    edited_project: Path, tmp_path: Path, once: bool, stride: int
) -> None:  # I4
    step = random.randrange(1 - stride, 1)
    hit = True
    while hit:
        step += stride
        folder = tmp_path / f"{step}-{once}"
        shutil.copytree(edited_project, folder)
        steps = Steps(fault="full", once=once)
        here = reopen(folder, FaultyFiles(steps))
        steps.count = 0
        steps.at = step
        pinned = None
        try:
            pinned = here.publisher.prepare()
            here.publisher.begin(pinned)
            finish(here.publisher, pinned)
        except NotProcessed:
            pass
        finally:
            if pinned is not None:
                pinned.close()
        hit = steps.hit
        steps.recover()
        assert_intact(here, folder)
        here.pipeline.close()
        shutil.rmtree(folder)
    assert step > 20, f"only {step} steps"


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(1, 40))
def test_a_power_loss_at_any_moment_leaves_only_intact_snapshots(tmp_path: Path, seed: int) -> None:  # I4
    """Every published snapshot is intact, and the next one equals a snapshot that hashes everything."""
    rng = random.Random(seed)
    files = DiskFiles(f"snapshots-{seed}-{id(rng)}")
    snapshots: list[tuple[int, Snapshot]] = []
    with publishing_project(tmp_path / "lived", files=files) as here:
        here.write(0, 60, any="x" * 20_000)
        started = len(files.disk.steps)
        for turn in range(12):
            here.write(rng.randrange(60), rng.randrange(1, 3))
            if turn % 2:
                snapshots.append((0, here.publish()))
                snapshots[-1] = (len(files.disk.steps), snapshots[-1][1])
            if turn % 3 == 2:
                here.pipeline.checkpoint()
    for number in range(25):
        moment = rng.randint(started, len(files.disk.steps))
        target = tmp_path / str(number)
        write_files(files_after_power_loss(files.disk.steps[:moment], rng), tmp_path / "lived", target)
        after = reopen(target)
        for step, snapshot in snapshots:
            if step <= moment:
                kept = after.publisher.snapshots.find(snapshot.manifest.version, snapshot.hash)
                assert kept is not None and len(after.content(kept)) == kept.manifest.size
        after.publish()
        assert_intact(after, target)
        after.pipeline.close()
        shutil.rmtree(target)


def test_a_snapshot_without_a_log_entry_survives_a_power_loss(tmp_path: Path) -> None:  # I4, K9
    """The snapshot of a follower, whose URL has been published."""
    files = DiskFiles(f"snapshots-{tmp_path.name}")
    with publishing_project(tmp_path / "lived", files=files) as here:
        here.write(0, 60)
        with closing(here.publisher.prepare()) as pinned:
            here.publisher.pin_current(pinned)
            snapshot = here.publisher.build_snapshot(pinned)
            here.publisher.make_available(snapshot, logged=False)
            here.publisher.reset_dirty_pages(pinned)
        steps = list(files.disk.steps)
    for number in range(10):
        write_files(files_after_power_loss(steps, random.Random(number)), tmp_path / "lived", tmp_path / str(number))
        after = reopen(tmp_path / str(number))
        assert [name.hash for name in after.publisher.snapshots.names()] == [snapshot.hash]
        after.pipeline.close()


def first_chunk(here: PublishingProject, snapshot: Snapshot, index: int = 1) -> Path:
    return here.publisher.chunks.path(snapshot.manifest.chunk(index))


@pytest.mark.parametrize("damage", ["lost", "flipped", "swapped", "short"])
def test_a_damaged_chunk_is_rebuilt_and_never_served(tmp_path: Path, damage: str) -> None:  # I2
    with publishing_project(tmp_path) as here:
        here.write(0, 100, any="x" * 1500)
        snapshot = here.publish()
        here.content(snapshot)
        path = first_chunk(here, snapshot)
        whole = path.read_bytes()
        if damage == "lost":
            path.unlink()
        elif damage == "swapped":
            path.write_bytes(first_chunk(here, snapshot, 2).read_bytes())
        else:
            path.write_bytes(whole[:100] if damage == "short" else bytes((whole[0] ^ 1,)) + whole[1:])
        with pytest.raises(Damaged, match=path.name) as found:
            here.content(snapshot)
        here.publisher.snapshots.report_damage(found.value)
        here.ann.do(put("note", "n99", text="later"))
        here.content(here.publish())
        assert path.read_bytes() == whole and len(here.content(snapshot)) == snapshot.manifest.size


def test_a_damaged_manifest_causes_a_full_rehash(tmp_path: Path) -> None:  # I2
    with publishing_project(tmp_path) as here:
        here.write(0, 30)
        here.publish()
        (path,) = [file for file in (tmp_path / "snapshots").iterdir() if file.name != "changed"]
        whole = path.read_bytes()
        path.write_bytes(bytes((whole[0] ^ 1,)) + whole[1:])
    here = reopen(tmp_path)
    assert here.publisher.newest() is None
    here.write(0, 1)
    right_hash = here.publish()
    assert here.content(right_hash)
    here.pipeline.close()


def test_a_chunk_is_kept_while_any_snapshot_uses_it(tmp_path: Path) -> None:  # I5
    with publishing_project(tmp_path) as here:
        here.write(0, 100, any="x" * 1500)
        first = here.publish()
        here.write(3, 1)
        second = here.publish()
        chunks = here.publisher.chunks
        snapshots = here.publisher.snapshots
        later = 1e12
        assert chunks.sweep(snapshots.all_chunks(), now=later) == 0
        snapshots.retire(snapshots.names()[0])
        assert chunks.sweep(snapshots.all_chunks()) == 0, "young"
        mine = {first.manifest.chunk(n) for n in range(first.manifest.count())}
        both = mine & {second.manifest.chunk(n) for n in range(second.manifest.count())}
        assert chunks.sweep(snapshots.all_chunks(), now=later) == len(mine) - len(both) > 0
        assert len(here.content(second)) == second.manifest.size
        with pytest.raises(Damaged):
            here.content(first)


def test_chunks_of_an_open_batch_are_not_deleted(tmp_path: Path) -> None:  # I5
    with publishing_project(tmp_path) as here:
        here.write(0, 10)
        here.publish()
        chunks = here.publisher.chunks
        with chunks.batch() as batch:
            digest = batch.put(b"x" * CHUNK)
            batch.finish()
            assert chunks.sweep(here.publisher.snapshots.all_chunks(), now=1e12) == 0
        assert chunks.read(digest) == b"x" * CHUNK
        assert chunks.sweep(here.publisher.snapshots.all_chunks(), now=1e12) == 1


POLICY = SnapshotPolicy(keep_unread_seconds=100.0, keep_read_seconds=1000.0, max_snapshots=4)
NOW = 1_000_000.0


def ages(*snapshots: tuple[float, float | None]) -> list[SnapshotAge]:
    """Snapshots, by the seconds since they were published and since they were last read."""
    return [
        SnapshotAge(SnapshotName(n, n, ""), NOW - at, None if read is None else NOW - read)
        for n, (at, read) in enumerate(snapshots)
    ]


def retired_seqs(snapshots: list[SnapshotAge], started: float = 0.0) -> list[int]:
    return [name.seq for name in retired(snapshots, POLICY, NOW, started)]


def test_the_newest_snapshot_is_never_deleted() -> None:  # I5
    assert retired_seqs(ages((9e5, None))) == []


def test_a_snapshot_is_deleted_some_time_after_its_successor_or_last_reader() -> None:  # I5
    assert retired_seqs(ages((500, None), (101, None), (99, None))) == [0]
    assert retired_seqs(ages((5000, 4000), (3000, None), (2000, 900), (1500, None))) == [0, 1]
    assert retired_seqs(ages((5000, float("-inf")), (3000, None))) == []
    assert retired_seqs(ages((500, None), (101, None)), started=NOW - 50) == []


def test_the_oldest_unread_snapshots_above_the_limit_are_deleted() -> None:  # I5
    snapshots = ages((60, IN_USE_SECONDS / 2), (50, None), (40, None), (30, None), (20, None), (10, None))
    assert retired_seqs(snapshots) == [1, 2]


def test_reading_a_snapshot_delays_its_deletion(tmp_path: Path) -> None:  # I5
    with publishing_project(tmp_path) as here:
        here.write(0, 1)
        first = here.publish()
        here.write(1, 1)
        here.publish()
        snapshots = here.publisher.snapshots
        strict = SnapshotPolicy(keep_unread_seconds=0.0, keep_read_seconds=0.0, max_snapshots=0)
        with snapshots.reading(first):
            assert snapshots.retire_old(strict, 1e12) == []
        assert [name.version for name in snapshots.retire_old(strict, 1e12)] == [2]
