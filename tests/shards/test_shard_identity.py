"""A data directory refuses options that would hide or duplicate its projects (SPEC K24)."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from sharelite.app import InShard, ShardTable
from sharelite.cluster.node_links import RemoteError
from sharelite.common.slots import SLOTS
from sharelite.shards.moves.shard_identity import WrongDirectory
from sharelite.shards.slot_moves import ClaimAllSlots, FetchMoves, ReceiveSlots
from tests.support.moving_shards import MovingShards
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for


@pytest.fixture
def shards(tmp_path: Path) -> Iterator[MovingShards]:
    """None of them runs yet."""
    with closing(MovingShards(tmp_path, 2, {})) as created:
        yield created


def test_a_server_with_projects_becomes_shard_0_and_no_other(shards: MovingShards) -> None:  # K24
    with ServerThread(shards.data(0)) as server:
        project = server.project()
    with pytest.raises(WrongDirectory, match="must be shard 0"):
        shards.start(0, shard=InShard(ShardTable(shards.table), 1))
    shards.start(0)
    assert all(shards.state(0, slot) == "owned" for slot in SLOTS)
    shards.stop(0)
    with ServerThread(shards.data(0)) as server:  # it still has all slots
        assert server.http.get(f"/v1/projects/{project}").status_code == 200


def test_a_shard_refuses_another_number_and_to_run_alone(shards: MovingShards) -> None:  # K24
    shards.start(0)
    with pytest.raises(RemoteError, match="all shards must run"):
        shards.ask(0, ClaimAllSlots())
    shards.start(1)
    shards.ask(0, ClaimAllSlots())
    shards.ask(1, ReceiveSlots(SLOTS[128:], 0))
    shards.wait_for_moves(1)
    shards.stop(0)
    with pytest.raises(WrongDirectory, match="belongs to shard 0, not 1"):
        shards.start(0, shard=InShard(ShardTable(shards.table), 1))
    with pytest.raises(WrongDirectory, match=r"only the slots 00-7f.*--shards 1"):
        shards.start(0, shard=None)

    shutil.rmtree(shards.data(0))
    shards.start(0)
    with pytest.raises(RemoteError, match="shard 1 has had slots"):
        shards.ask(0, ClaimAllSlots())
    shards.stop(0)
    with ServerThread(shards.data(0)) as server:
        server.project()
    with pytest.raises(WrongDirectory, match="shard 1 of this table already has slots"):
        shards.start(0)


def test_the_key_can_change_but_not_the_deployment(shards: MovingShards, tmp_path: Path) -> None:  # K24
    for attempt in ("former", "current"):
        (tmp_path / "shards.key").write_text(attempt.encode().ljust(32).hex())
        for number in (0, 1):
            shards.start(number)
        shards.ask(0, ClaimAllSlots())
        shards.move("ff", 0, 1)
        for number in (0, 1):
            shards.stop(number)
            shards.data(number).rename(tmp_path / f"{attempt}-{number}")
    (tmp_path / "shards.key").write_text("ab" * 32)
    (tmp_path / "current-0").rename(shards.data(0))
    shards.start(0)
    (tmp_path / "former-1").rename(shards.data(1))
    with pytest.raises(WrongDirectory, match="another deployment"):
        shards.start(1)


def test_no_slot_moves_to_a_shard_with_another_store_of_assets(shards: MovingShards) -> None:  # K31
    shards.start(0)
    shards.start(1, assets=None)
    shards.ask(0, ClaimAllSlots())
    shards.begin_move("ff", 0, 1)
    assert "--assets" in wait_for(lambda: shards.ask(1, FetchMoves())[0].problem)
    assert shards.state(0, "ff") == "owned"
