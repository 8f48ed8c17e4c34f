"""Power loss at any moment: no acknowledged mutation is lost, and no file is corrupt (SPEC L1)."""

from __future__ import annotations

import asyncio
import random
import shutil
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import apsw
import pytest

from sharelite.common.errors import Damaged, NotFound
from sharelite.common.model import Mutation, Outcome
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.sync.log import project_log as logs
from tests.support.lanes import long_except, seeds
from tests.support.pipeline_internals import PipelineInternals
from tests.support.recording_disk import DiskFiles, DiskState, Step, files_after_power_loss, write_files
from tests.support.write_pipelines import (
    PROJECT,
    Client,
    databases,
    new_pipeline,
    reading,
    reopen_pipeline,
    row_digest,
    run_batch,
    update,
)
from tests.support.write_pipelines import put as upsert
from tests.unit.project.test_project import open_project

pytestmark = pytest.mark.slow


class Ack(NamedTuple):
    """A mutation, and the number of disk steps at its acknowledgement."""

    step: int
    mutation: Mutation
    outcome: Outcome


class Workload:
    """A project on a recording disk: batches, rejections, checkpoints, an entry in parts."""

    def __init__(self, folder: Path, seed: int) -> None:
        name = f"remembering-{seed}-{id(self)}"
        files = DiskFiles(name)
        self.disk = files.disk
        self.folder = folder
        self.acks: list[Ack] = []
        rng = random.Random(seed)
        pipeline = new_pipeline(folder, files=ProjectDatabases(files, folder, PROJECT))
        self.started = len(self.disk.steps)
        clients = [Client(pipeline, name=digit * 32) for digit in "cd"]
        for turn in range(30):
            client = rng.choice(clients)
            batch = [self._mutation(client, rng, turn == 20) for _ in range(rng.randint(1, 6))]
            for mutation, answer in zip(batch, run_batch(pipeline, batch).answers, strict=True):
                assert isinstance(answer, Outcome)
                self.acks.append(Ack(len(self.disk.steps), mutation, answer))
            if turn % 7 == 6:
                pipeline.checkpoint()
        pipeline.close()

    def _mutation(self, client: Client, rng: random.Random, big: bool) -> Mutation:
        key = f"n{rng.randint(0, 9)}"
        if big:
            return client.mutation(upsert("note", key, any="x" * 900_000))
        if rng.random() < 0.2:
            return client.mutation(update("note", "missing", text="rejected"))
        if rng.random() < 0.3:
            return client.mutation(upsert("note", key), upsert("note.points", (key, "p"), x=rng.random()))
        return client.mutation(upsert("note", key, text=f"t{rng.randint(0, 999)}", size=rng.randint(0, 100)))


@pytest.fixture(scope="module", params=[pytest.param(0, marks=pytest.mark.quick), *long_except([1, 2])])
def workload(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Workload:
    return Workload(tmp_path_factory.mktemp("workload"), request.param)


def check(files: dict[str, bytes], source: Path, target: Path, acks: list[Ack]) -> None:
    """Check that the files after a power loss are intact and have every acknowledged outcome."""
    write_files(files, source, target)
    pipeline = reopen_pipeline(target)
    try:
        _assert_intact(target, pipeline)
        for ack in acks:
            assert ack.mutation.id is not None
            kept = PipelineInternals(pipeline).log.outcome(ack.mutation.id)
            assert kept is not None and kept.outcome == ack.outcome, f"lost {ack.mutation.id}"
    finally:
        pipeline.close()


def _assert_intact(folder: Path, pipeline: Any) -> None:
    connection = databases(folder).log_reader()
    versions = [commit.version for commit in logs.read_commits(connection, 0, 100_000, 1 << 30)]
    assert versions == list(range(1, pipeline.position.version + 1))
    assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    connection.close()
    with reading(folder) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert pipeline.row_digest == row_digest(folder)


@pytest.mark.parametrize("part", seeds(1, 20))
def test_a_power_loss_loses_no_acknowledged_mutation(workload: Workload, part: int, tmp_path: Path) -> None:  # L1
    rng = random.Random(part)
    remains = DiskState()
    done = 0
    for moment in sorted(rng.randint(workload.started, len(workload.disk.steps)) for _ in range(250)):
        remains.take(workload.disk.steps[done:moment])
        done = moment
        known = [ack for ack in workload.acks if ack.step <= moment]
        check(remains.after_power_loss(rng), workload.folder, tmp_path / "left", known)
        shutil.rmtree(tmp_path / "left")


def test_the_check_detects_a_disk_that_ignores_syncs(workload: Workload, tmp_path: Path) -> None:  # L1
    """Without the syncs of log.db, an acknowledged mutation is lost. This proves that the check can fail."""
    rng = random.Random(1)
    for number in range(50):
        moment = rng.randint(workload.started, len(workload.disk.steps))
        all_steps = workload.disk.steps[:moment]
        without_log_syncs = [
            step for step in all_steps if not (step.kind == "sync" and step.path.endswith("log.db-wal"))
        ]
        known = [ack for ack in workload.acks if ack.step <= moment]
        try:
            check(files_after_power_loss(without_log_syncs, rng), workload.folder, tmp_path / str(number), known)
        except (AssertionError, Damaged, NotFound, apsw.Error):
            return
    pytest.fail("50 power losses on a disk that ignores syncs went undetected")


class FilesWithBases(DiskFiles):
    """Also records the bases that a child process has written."""

    def sync(self, path: Path) -> None:
        if path.suffix == ".new":
            self.disk.note(Step("make", str(path), 0, path.read_bytes()))
        super().sync(path)

    def move(self, source: Path, target: Path) -> None:
        self.disk.note(Step("rename", str(source), 0, str(target).encode()))
        super().move(source, target)


def test_a_power_loss_while_history_is_dropped_loses_nothing_else(tmp_path: Path) -> None:  # L1, H15
    folder = tmp_path / "project"
    folder.mkdir()
    files = FilesWithBases("dropping-history")
    steps = files.disk.steps

    async def drop_twice() -> tuple[int, int]:
        async with open_project(folder, files=ProjectDatabases(files, folder, PROJECT)) as (project, ann):
            for key in "abcd":
                await project.mutate(ann.mutation(upsert("note", key)))
            started = len(steps)
            for version in (3, 4):
                await project.history.drop(version)
                await project.history.erase_dropped()
            return started, row_digest(folder)

    started, expected = asyncio.run(drop_twice())
    rng = random.Random(0)
    for moment in sorted(rng.choices(range(started, len(steps) + 1), k=100)):
        left = tmp_path / "left"
        write_files(files_after_power_loss(steps[:moment], rng), folder, left)
        for _ in ("as it is", "without data.db"):
            with closing(reopen_pipeline(left)) as pipeline:
                assert (pipeline.position.version, row_digest(left)) == (5, expected), f"after step {moment}"
                assert not list(left.glob("data.db.damaged*")), f"after step {moment}"
            for path in left.glob("data.db*"):
                path.unlink()
        shutil.rmtree(left)
