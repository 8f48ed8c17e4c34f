"""A contract has the same versions on all shards (SPEC K27)."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.catalog_records import SlotRecord
from tests.support.command_line import error_of
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.server_thread import TEXT
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow


def notes(*properties: str) -> dict[str, Any]:
    row = {"type": "object", "required": ["id"], "properties": dict.fromkeys(("id", *properties), TEXT)}
    return {"type": "object", "properties": {"note": {"type": "array", "items": row}}}


def newest(shards: InProcessShards, number: int, name: str) -> tuple[int, Any]:
    found = shards[number].http.get(f"/v1/contracts/{name}").json()
    return found.get("version"), found.get("document")


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    with in_process_shards(tmp_path_factory.mktemp("shards")) as started:
        yield started


def test_a_push_at_any_shard_upgrades_and_reports_the_projects_of_all(shards: InProcessShards) -> None:  # K27
    assert shards[1].http.put("/v1/contracts/all", json=notes("text")).status_code == 201
    projects = [shards.project(shards.workspace(number), contract="all") for number in (0, 1)]
    for number, project in enumerate(projects):
        insert = {"statements": ["INSERT INTO note VALUES ('a', 'kept?')"]}
        shards[number].http.post(f"/v1/projects/{project}/sql", json=insert).raise_for_status()

    plans = [shards[number].http.put("/v1/contracts/all?dry_run=true", json=notes()).json() for number in (0, 1)]
    assert plans[0]["projects"] == plans[1]["projects"]
    assert [(each["id"], len(each["lost"])) for each in plans[0]["projects"]] == [(id, 1) for id in projects]
    assert [newest(shards, number, "all")[0] for number in (0, 1)] == [1, 1]

    assert shards[0].http.put("/v1/contracts/all?lose_data=true", json=notes()).status_code == 201
    assert [newest(shards, number, "all") for number in (0, 1)] == [(2, notes())] * 2
    again = shards[1].http.put("/v1/contracts/all", json=notes())
    assert (again.status_code, [each["summary"] for each in again.json()["projects"]]) == (200, [[], []])


def test_a_push_names_the_shard_that_it_missed_which_then_catches_up(  # K27
    shards: InProcessShards, tmp_path: Path
) -> None:
    shards[0].http.put("/v1/contracts/missed", json=notes()).raise_for_status()
    project = shards.project(shards.workspace(0), contract="missed")
    file = tmp_path / "missed.schema.json"
    file.write_text(json.dumps(notes("text")))
    shards.stop(1)
    try:
        assert "shard 1 is unavailable. Nothing was changed" in error_of(
            "contract", "push", file, "--url", shards[0].url
        )
        assert newest(shards, 0, "missed")[0] == 1
        assert "incomplete: shard 1 is" in error_of("contract", "push", file, "--yes", "--url", shards[0].url)
        answer = shards[0].http.put("/v1/contracts/missed", json=notes("text", "more"))
        assert (answer.status_code, answer.json()["missing"]["shards"]) == (503, [1])
        assert [each["id"] for each in answer.json()["projects"]] == [project]
    finally:
        shards.start(1)
    wait_for(lambda: newest(shards, 1, "missed") == (3, notes("text", "more")))


def test_a_push_fails_while_a_slot_has_no_owner(shards: InProcessShards) -> None:  # K27
    slots = shards.services(1).catalog.slots
    shards.run(1, slots.put([SlotRecord("ff", "left", 2, 7)], "test"))
    answer = shards[0].http.put("/v1/contracts/moving", json=notes())
    shards.run(1, slots.put([SlotRecord("ff", "owned", 3)], "test"))
    assert (answer.status_code, answer.json()["missing"]["slots"]) == (503, "ff")


def test_only_the_folder_of_shard_0_makes_versions_and_no_number_is_used_twice(tmp_path: Path) -> None:  # K27
    folder = tmp_path / "contracts"
    folder.mkdir()

    def restart(shards: InProcessShards, number: int, document: dict[str, Any]) -> None:
        if number in shards.serving:
            shards.stop(number)
        (folder / "notes.schema.json").write_text(json.dumps(document))
        shards.start(number)

    (folder / "notes.schema.json").write_text(json.dumps(notes()))
    with in_process_shards(tmp_path, contracts=folder) as shards:
        shards.project(shards.workspace(1), contract="notes")
        shards.stop(0)
        shutil.copytree(tmp_path / "shard-0", tmp_path / "old-backup")
        restart(shards, 1, notes("ignored"))
        assert newest(shards, 1, "notes") == (1, notes())
        shards.project(shards.workspace(1), contract="notes")
        assert "shard 0 is unavailable" in shards[1].http.put("/v1/contracts/notes", json=notes("x")).text

        restart(shards, 0, notes("second"))
        wait_for(lambda: newest(shards, 1, "notes") == (2, notes("second")))

        shards.stop(0)
        shutil.rmtree(tmp_path / "shard-0")
        (tmp_path / "old-backup").rename(tmp_path / "shard-0")
        restart(shards, 0, notes("third"))
        wait_for(lambda: [newest(shards, number, "notes") for number in (0, 1)] == [(3, notes("third"))] * 2)
