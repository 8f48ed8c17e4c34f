"""Snapshots of past versions, built by a separate process."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from sharelite.common.errors import Damaged, Rejected, Unavailable
from sharelite.project.snapshots import past_snapshots
from tests.unit.storage.test_snapshots import hash_of, publishing_project

pytestmark = pytest.mark.slow


def test_a_past_version_has_its_original_bytes(tmp_path: Path) -> None:  # H1
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20)
        then = here.pipeline.position
        whole = hash_of(here.files, here.pipeline.position.seq)
        here.write(0, 20)
        assert here.publisher.past_snapshots.snapshot(then.version).hash == whole


def test_a_project_that_closes_does_not_wait_for_a_past_version(tmp_path: Path) -> None:  # H1
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20)
        here.publisher.cancelled.set()
        with pytest.raises(Unavailable, match="is being closed"):
            here.publisher.past_snapshots.snapshot(1)


def test_a_past_version_that_takes_too_long_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # H1
    monkeypatch.setattr(past_snapshots, "WALL_CLOCK_FACTOR", 0.5 / past_snapshots.CPU_SECONDS)
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20)
        snapshot = here.publish()
        here.write(0, 20)
        for chunk in filter(Path.is_file, list(here.publisher.chunks.folder.rglob("*"))):
            chunk.unlink()
            os.mkfifo(chunk)  # reading it blocks, so the process cannot finish in time on any machine
        with pytest.raises(Rejected) as rejected:
            here.publisher.past_snapshots.snapshot(snapshot.manifest.version + 1)
        assert rejected.value.code == "over_budget"


def test_damage_found_by_the_process_is_reported_as_damage(tmp_path: Path) -> None:  # H1
    with publishing_project(tmp_path / "here") as here:
        here.write(0, 20)
        snapshot = here.publish()
        here.write(0, 20)
        for chunk in here.publisher.chunks.folder.rglob("*"):
            if chunk.is_file():
                chunk.write_bytes(b"")
        with pytest.raises(Damaged):
            here.publisher.past_snapshots.snapshot(snapshot.manifest.version + 1)
