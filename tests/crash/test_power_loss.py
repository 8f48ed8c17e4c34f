"""Power loss at any moment: no acknowledged mutation is lost, and no file is corrupt (SPEC L1)."""

from __future__ import annotations

import random
import shutil
from pathlib import Path
from typing import Any, NamedTuple

import apsw
import pytest

from sharelite.common.errors import Damaged, NotFound
from sharelite.common.model import Mutation, Outcome
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.sync.log import project_log as logs
from tests.support.pipeline_internals import PipelineInternals
from tests.support.recording_disk import DiskFiles, DiskState, files_after_power_loss, write_files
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


@pytest.fixture(scope="module", params=[pytest.param(0, marks=pytest.mark.quick), 1, 2])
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


@pytest.mark.parametrize("part", [0, *[pytest.param(part, marks=pytest.mark.long) for part in range(1, 20)]])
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
