"""Decisions about the parts of a backup that need no running shard (SPEC K32)."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from sharelite.backup.backup_layout import BackupIndex, FormerLog, LogSegment, StoredStart, encode, index_key
from sharelite.backup.backup_parts import ProjectCopies, all_parts, open_part, part_address, register_part
from sharelite.backup.backup_worker import BackupWorker
from sharelite.backup.restored_slots import restored_records
from sharelite.catalog.catalog_records import SlotRecord, SlotState
from sharelite.config import BackupPolicy
from sharelite.storage.folder_store import FolderStore

INDEX = BackupIndex(1, "ab" * 16, "Plan", "first")


def record(state: SlotState, generation: int, shard: int | None = None) -> SlotRecord:
    return SlotRecord("ab", state, generation, shard)


def backup_with(folder: Path, *copies: BackupIndex) -> FolderStore:
    backup = FolderStore(folder)
    for shard, index in enumerate(copies):
        register_part(backup, shard)
        open_part(backup, shard).put(index_key(index.id), encode(index))
    return backup


def former(last: int, at: int) -> FormerLog:
    return FormerLog("first", at, (LogSegment("log", 1, last, last, "", 1),), ())


@pytest.mark.parametrize(
    ("own", "other", "restored"),
    [
        (record("owned", 1), None, record("owned", 1)),
        (None, record("owned", 1), None),
        (record("owned", 1), record("arriving", 2, 0), record("owned", 1)),
        (record("arriving", 2, 1), record("owned", 1), record("arriving", 2, 1)),
        (record("leaving", 2, 1), record("arriving", 2, 0), record("leaving", 2, 1)),
        # The backup lacks the last moves.
        (record("owned", 1), record("owned", 2), record("left", 2, 1)),
        (record("owned", 1), record("left", 3, 2), record("left", 3, 2)),
        (record("arriving", 2, 1), record("owned", 3), record("left", 3, 1)),
        (None, record("leaving", 2, 0), replace(record("arriving", 2, 1), is_final=True)),
        (record("left", 2, 1), record("left", 3, 0), record("owned", 3)),
    ],
)
def test_a_restored_shard_follows_the_newest_claim(
    own: SlotRecord | None, other: SlotRecord | None, restored: SlotRecord | None
) -> None:  # K32
    known = {shard: {} if each is None else {"ab": each} for shard, each in enumerate((own, other))}
    assert restored_records(0, known).get("ab") == restored


def test_the_address_of_a_part_keeps_the_options_of_a_bucket() -> None:
    assert part_address("s3://backups/app/?region=eu", 12) == "s3://backups/app/shards/12?region=eu"
    assert part_address("s3://backups/app?region=eu", 0) == "s3://backups/app?region=eu"


def test_the_longer_log_is_newer_even_if_clocks_differ(tmp_path: Path) -> None:  # K32
    backup = backup_with(tmp_path, replace(INDEX, seq=5, at=900), replace(INDEX, seq=6, at=100))
    assert ProjectCopies(backup, INDEX.id).index.seq == 6


def test_a_replaced_log_comes_from_the_part_that_has_most_of_it(tmp_path: Path) -> None:  # K32
    returned = replace(INDEX, epoch="second", seq=9, former=(former(last=3, at=700),))
    away = replace(INDEX, epoch="second", seq=8, former=(former(last=7, at=500),), moved=800)
    assert ProjectCopies(backup_with(tmp_path, returned, away), INDEX.id).index.former == (former(last=7, at=500),)


def test_history_that_was_dropped_after_a_move_does_not_return(tmp_path: Path) -> None:  # K32
    source = replace(INDEX, epoch="second", former=(former(last=3, at=500),), moved=800)
    target = replace(INDEX, epoch="second", seq=9, start=StoredStart(9, 9, 8, b"", ()))
    assert ProjectCopies(backup_with(tmp_path, source, target), INDEX.id).index == target


@pytest.mark.slow
def test_shard_0_cleans_up_only_its_own_part_and_those_of_removed_shards(tmp_path: Path) -> None:  # K32
    backup = backup_with(tmp_path, *[replace(INDEX, moved=1)] * 3)
    policy = BackupPolicy(days=-1, grace_seconds=-60, sweep_seconds=-60)

    async def sweep_twice() -> None:
        worker = BackupWorker(str(tmp_path), 0, tmp_path / "data", policy)
        try:
            for _ in range(2):
                await worker.call("sweep", False, [0, 1])
        finally:
            await worker.close()

    asyncio.run(sweep_twice())

    assert [shard for shard, part in all_parts(backup).items() if part.stat(index_key(INDEX.id))] == [1]
