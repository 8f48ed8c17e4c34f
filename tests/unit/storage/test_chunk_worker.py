"""A separate process creates snapshots: the bytes are the same, and a crash leaves a complete snapshot or none."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from sharelite.platforms.unix import NICE
from sharelite.processes.worker_process import CANCEL, Cancelled, Request
from sharelite.project.snapshots.snapshot_publisher import NotPublished
from sharelite.storage.files import Files
from sharelite.storage.snapshots.chunk_process import ChunkBuilder
from sharelite.storage.snapshots.chunk_worker import ChunkWorker
from sharelite.storage.snapshots.chunking import ChunkTask
from tests.unit.storage.test_snapshots import PublishingProject, finish, hash_of, open_snapshot, publishing_project

STRIDES = [3, pytest.param(1, marks=pytest.mark.long)]
TIMEOUT = 60.0


@pytest.fixture
def chunk_worker(tmp_path: Path) -> Iterator[ChunkWorker]:
    with closing(ChunkWorker(tmp_path / "here" / "chunks")) as chunk_worker:
        yield chunk_worker


def assert_intact(here: PublishingProject, folder: Path) -> None:
    """The next snapshot equals one that hashes everything again, and it is a valid database."""
    here.write(3, 2)
    pinned = here.begin()
    whole = hash_of(here.files, pinned.seq)
    snapshot = finish(here.publisher, pinned)
    pinned.close()
    assert snapshot.hash == whole
    with open_snapshot(folder / "snapshot.db", here.content(snapshot)) as plain:
        assert plain.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def test_the_chunk_process_creates_identical_snapshots(tmp_path: Path, chunk_worker: ChunkWorker) -> None:
    with publishing_project(tmp_path / "here", chunk_maker=chunk_worker) as here:
        here.write(0, 60, any="x" * 20_000)
        here.publish()
        first = chunk_worker.pid
        here.write(5, 3)
        here.pipeline.checkpoint()
        assert_intact(here, tmp_path)
        assert_intact(here, tmp_path)
        assert chunk_worker.pid == first != os.getpid()


def test_the_chunk_process_has_a_lower_priority(tmp_path: Path, chunk_worker: ChunkWorker) -> None:
    with publishing_project(tmp_path / "here", chunk_maker=chunk_worker) as here:
        here.publish()
        assert chunk_worker.pid is not None
        mine, its = (os.getpriority(os.PRIO_PROCESS, process) for process in (0, chunk_worker.pid))
        assert its == min(19, mine + NICE)
        group = Path(f"/proc/{chunk_worker.pid}/autogroup")
        if group.exists():
            assert group.read_text().endswith(f"nice {NICE}\n")


def faulty(folder: Path, step: int, fault: str) -> ChunkWorker:
    return ChunkWorker(folder / "chunks", "tests.support.faulty_chunk_process", str(step), fault)


@pytest.mark.slow
@pytest.mark.parametrize("stride", STRIDES)
@pytest.mark.parametrize(("fault", "message"), [("kill", "the snapshot process ended"), ("full", "is full")])
def test_an_interrupted_snapshot_is_not_published(tmp_path: Path, fault: str, message: str, stride: int) -> None:  # I4
    step = 1
    broken = True
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20, any="x" * 20_000)
        here.publish()
        while broken:
            here.write(step % 20, 4, any=f"{step}" * 9000)
            before = here.publisher.snapshots.names()
            with closing(faulty(tmp_path / "here", step, fault)) as chunk_worker:
                here.publisher.chunk_maker = chunk_worker
                try:
                    here.publish()
                    broken = False
                except NotPublished as problem:
                    assert message in str(problem) and here.publisher.snapshots.names() == before
            with closing(ChunkWorker(tmp_path / "here" / "chunks")) as chunk_worker:
                here.publisher.chunk_maker = chunk_worker
                assert_intact(here, tmp_path)
            step += stride
    assert step > 8, f"only {step} steps"


@pytest.mark.slow
def test_a_killed_chunk_process_is_replaced(tmp_path: Path, chunk_worker: ChunkWorker) -> None:  # I4
    with publishing_project(tmp_path / "here", chunk_maker=chunk_worker) as here:
        here.write(0, 20)
        here.publish()
        first = chunk_worker.pid
        assert first
        os.kill(first, signal.SIGKILL)
        assert_intact(here, tmp_path)
        assert chunk_worker.pid not in (first, None)


@pytest.mark.slow
def test_a_hanging_chunk_process_is_killed(tmp_path: Path) -> None:  # I4
    with (
        closing(ChunkWorker(tmp_path / "here" / "chunks", silence=TIMEOUT)) as chunk_worker,
        publishing_project(tmp_path / "here", chunk_maker=chunk_worker) as here,
    ):
        here.write(0, 20)
        here.publish()
        assert chunk_worker.pid
        os.kill(chunk_worker.pid, signal.SIGSTOP)
        chunk_worker.silence = 0.5
        here.write(3, 2)
        with pytest.raises(NotPublished, match="did not respond"):
            here.publish()
        chunk_worker.silence = TIMEOUT
        assert_intact(here, tmp_path)


@pytest.mark.slow
def test_closing_a_project_cancels_its_snapshot(tmp_path: Path) -> None:
    with (
        closing(ChunkWorker(tmp_path / "here" / "chunks", "tests.support.endless_process")) as chunk_worker,
        publishing_project(tmp_path / "here", chunk_maker=chunk_worker) as here,
    ):
        here.write(0, 20)
        threading.Timer(0.3, here.publisher.cancelled.set).start()
        with pytest.raises(NotPublished, match="is being closed"):
            here.publish()


def test_cancelled_snapshots_are_not_created(tmp_path: Path) -> None:
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20)
        pinned = here.begin()
        mark = pinned.overlay.mark
        work = ChunkTask(str(here.files.data_path), mark.salts, mark.frames, pinned.seq, None)
        builder = ChunkBuilder(Files(), tmp_path / "chunks")
        request = Request(1, lambda *_: None)
        assert builder.make_chunks(request, work).chunks
        request.control(CANCEL)
        with pytest.raises(Cancelled):
            builder.make_chunks(request, work)
        pinned.close()


def wait_for_exit(child: subprocess.Popen[bytes]) -> None:
    """Wait until the process and its child have exited: both hold the other end of stderr."""
    assert child.stderr is not None
    late = threading.Timer(TIMEOUT, child.stderr.close)
    late.start()
    child.stderr.read()
    assert late.is_alive(), "another caller is still waiting"
    late.cancel()


STANDALONE_SCRIPT = """
import sys
from pathlib import Path
from sharelite.storage.snapshots.chunk_worker import ChunkWorker
from tests.unit.storage.test_snapshots import PublishingProject
folder = Path(sys.argv[1])
chunk_worker = ChunkWorker(folder / "chunks", idle=float(sys.argv[2]))
here = PublishingProject(folder, chunk_maker=chunk_worker)
here.write(0, 20)
here.publish()
print(chunk_worker.pid, flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("how", ["killed", "left alone"])
def test_the_chunk_process_ends_with_the_server_or_when_idle(tmp_path: Path, how: str) -> None:
    command = [sys.executable, "-c", STANDALONE_SCRIPT, str(tmp_path / "here"), "30" if how == "killed" else "0.1"]
    pipes = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipes, stdout=pipes, stderr=pipes, start_new_session=True) as server:
        assert server.stdout and server.stdin
        pid = int(server.stdout.readline())
        if how == "killed":
            server.kill()
            wait_for_exit(server)
        else:
            wait_for_end(pid)
            server.stdin.close()
            assert server.wait(TIMEOUT) == 0


def wait_for_end(pid: int) -> None:
    """Wait for a process that is not our child; its parent reaps it."""
    over = threading.Event()
    for _ in range(int(TIMEOUT / 0.05)):
        try:
            os.kill(pid, 0)
        except ProcessLookupError:
            return
        over.wait(0.05)
    raise AssertionError("the process is still running")


def test_chunks_in_use_by_another_process_are_not_deleted(tmp_path: Path) -> None:  # I5
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 10)
        snapshot = here.publish()
        chunks = here.publisher.chunks
        snapshots = here.publisher.snapshots
        snapshots.retire(snapshots.names()[0])
        with chunks.batch(everything=True):
            assert chunks.sweep(snapshots.all_chunks(), now=1e12) == 0
        assert chunks.sweep(snapshots.all_chunks(), now=1e12) == snapshot.manifest.count()
