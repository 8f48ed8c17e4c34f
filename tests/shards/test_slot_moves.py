"""Slots move between standalone shards while people edit (SPEC K29 to K31)."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.config import WebhookPolicy
from tests.support.moving_shards import MovingShards, moving_shards


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingShards]:
    webhooks = WebhookPolicy(networks=("127.0.0.0/8",), quiet_seconds=0.01, max_backoff_seconds=0.1)
    with moving_shards(tmp_path_factory.mktemp("shards"), 3, webhooks=webhooks) as started:
        yield started


def test_a_move_keeps_everything_of_a_workspace(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    project = shards.project(workspace, name="Plan", title="The plan", public=True)
    at = f"/v1/projects/{project}"
    mutation = (secrets.token_hex(16), 1)
    answer = shards.write(project, "a", "x" * 1_000_000, mutation)
    shards.json("POST", f"{at}/versions", {"name": "First"})
    shards.json("PUT", f"{at}/members/ann", {"role": "editor", "name": "Ann"})
    shards.json("POST", f"{at}/links", {"role": "reader"})
    shards.json("PATCH", f"/v1/workspaces/{workspace}", {"retention_days": 30, "quotas": {"projects": 7}})
    snapshot = shards.call("GET", f"{at}/snapshot").json()
    url = f"/v1/snapshots/{project}/{snapshot['url'].rpartition('/')[2]}"
    file = shards.call("GET", url).content
    fork = shards.project(workspace, **{"from": {"project": project}})

    def describe() -> list[Any]:
        paths = [f"{at}/{each}" for each in ("versions", "members", "links", "commits?after=0")]
        settings = shards.json("GET", f"/v1/workspaces/{workspace}") | {"usage": None}
        return [settings, shards.json("GET", at) | {"size": None}, *[shards.json("GET", path) for path in paths]]

    before = describe()
    shards.move(slot, 0, 1)

    assert (shards.state(0, slot), shards.state(1, slot)) == ("left", "owned")
    assert describe() == before
    assert shards.write(project, "a", "x" * 1_000_000, mutation) == answer
    assert shards.call("GET", url).content == file
    shards.write(fork, "b")
    shards.json("POST", f"{at}/merge", {"from": fork})
    assert shards.notes(project) == ["a", "b"]
    assert not list((shards.data(0) / "projects").glob(f"{slot}*"))


def test_editors_lose_nothing_while_a_slot_goes_around_and_comes_back(shards: MovingShards) -> None:  # K29
    workspace, slot = shards.workspace()
    with shards.editing(shards.project(workspace), shards.project(workspace)):
        for source, target in ((0, 1), (1, 2), (2, 0), (0, 1), (1, 0)):
            shards.move(slot, source, target)


def test_clusters(tmp_path: Path) -> None:
    with moving_shards(tmp_path, 3, clusters=(0, 1)) as shards:
        workspace, slot = shards.workspace()
        with shards.editing(shards.project(workspace), shards.project(workspace)):
            for source, target in ((0, 1), (1, 0), (0, 2), (2, 1)):
                shards.move(slot, source, target)
