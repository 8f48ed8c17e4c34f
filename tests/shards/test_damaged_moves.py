"""A move neither spreads the damage of a disk, nor fills one (SPEC K29, K30)."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from sharelite.common.errors import Unavailable
from sharelite.config import Limits
from sharelite.shards.slot_moves import CancelMoves, FetchMoves
from sharelite.storage.files import Files
from tests.crash.test_damaged_log import damage_text
from tests.support.moving_shards import MovingShards, held_at, moving_shards
from tests.support.waiting import wait_for


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingShards]:
    with moving_shards(tmp_path_factory.mktemp("shards")) as started:
        yield started


def close_project(shards: MovingShards, project: str) -> Path:
    """Returns its folder on shard 0."""
    shards.run(0, lambda services: services.catalog.retire(project, Unavailable("closed by the test")))
    return shards.data(0) / "projects" / project


def wait_for_problem(shards: MovingShards, text: str) -> None:
    wait_for(lambda: text in (shards.ask(1, FetchMoves())[0].problem or ""))


def test_commits_behind_a_damaged_frame_move_too(shards: MovingShards, tmp_path: Path) -> None:  # K29
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    for note in "abc":
        shards.write(project, note, f"text {note}")
    assert shards.notes(project) == ["a", "b", "c"]
    folder = shards.data(0) / "projects" / project
    killed = shutil.copytree(folder, tmp_path / "killed", ignore=shutil.ignore_patterns("*-shm"))
    damage_text(killed / "log.db-wal", "text b")
    shards.stop(0)
    shutil.rmtree(folder)
    shutil.copytree(killed, folder)
    shards.start(0)

    shards.move(slot, 0, 1)
    assert shards.notes(project) == ["a", "b", "c"]


def test_a_log_with_a_damaged_page_is_repaired_and_moves(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    shards.write(project, "a", "x" * 20_000 + "old text" + "x" * 20_000)
    shards.write(project, "b")
    damage_text(close_project(shards, project) / "log.db", "old text")
    shards.move(slot, 0, 1)
    assert shards.notes(project) == ["a", "b"]


def test_an_entry_that_is_lost_at_the_last_moment_does_not_keep_the_slot_paused(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    with held_at("asking the source to give up") as step:
        shards.begin_move(slot, 0, 1)
        step.wait()
        for note in "ab":
            shards.write(project, note)
        with closing(Files().log(close_project(shards, project) / "log.db")) as log:
            log.execute("UPDATE entries SET body=zeroblob(10) WHERE version=2")
    shards.wait_for_moves(1)
    assert shards.notes(project) == ["a", "b"]


def test_the_status_says_how_to_end_a_pause_that_a_destroyed_project_causes(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    shards.write(project, "a")
    with held_at("asking the source to give up") as step:
        shards.begin_move(slot, 0, 1)
        step.wait()
        shards.write(project, "b")
        shutil.rmtree(folder := close_project(shards, project))
    wait_for_problem(shards, f"arriving/{project}")

    shards.stop(0)
    shutil.copytree(shards.data(1) / "arriving" / project, folder)
    shards.start(0)
    shards.wait_for_moves(1)
    assert shards.notes(project) == ["a"]


def test_a_move_leaves_room_on_the_disk_of_its_target(shards: MovingShards) -> None:  # K30
    workspace, slot = shards.workspace()
    project = shards.project(workspace)
    shards.stop(1)
    shards.start(1, limits=Limits(asset_reserve=1 << 60))
    shards.begin_move(slot, 0, 1)
    wait_for_problem(shards, "free some space, or cancel the move")
    assert not (shards.data(1) / "arriving" / project).exists()
    shards.write(project, "a")

    shards.ask(1, CancelMoves())
    shards.stop(1)
    shards.start(1)
    shards.move(slot, 0, 1)
    assert shards.notes(project) == ["a"]
