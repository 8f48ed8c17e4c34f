"""Backup and restore of shards that are clusters (SPEC K32)."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from sharelite.backup.backup_parts import open_part
from sharelite.config import BackupPolicy
from sharelite.shards.shard_table import table_to_toml
from sharelite.storage.folder_store import FolderStore
from tests.support.backup_stores import wait_for_backup
from tests.support.command_line import output_of
from tests.support.moving_shards import ALONE, MovingShards, moving_shards
from tests.support.waiting import wait_for

FAST_BACKUP = BackupPolicy(quiet_seconds=0.02, max_lag_seconds=0.5)


def replace_by_restored_server(shards: MovingShards, number: int, backup: Path) -> None:
    """Lose all nodes of a shard, and serve its backup at the address of one of them."""
    for node in shards.urls[number]:
        shards.stop(number, node)
    shutil.rmtree(shards.clusters.pop(number).folder)
    shards.urls[number] = {ALONE: shards.urls[number][ALONE]}
    addresses = {shard: list(urls.values()) for shard, urls in shards.urls.items()}
    shards.table.write_text(table_to_toml(addresses, "shards.key"))
    as_shard = ("--shard", number, "--shard-table", shards.table, "--assets", shards.options["assets"])
    output_of("restore", shards.data(number), "--backup", backup, *as_shard)
    shards.start(number)


@pytest.mark.long
def test_a_project_that_moved_between_clusters_is_restored_with_its_history(tmp_path: Path) -> None:  # K32
    backup = tmp_path / "backup"
    with moving_shards(tmp_path, clusters=(0, 1), backup=str(backup), backup_policy=FAST_BACKUP) as shards:
        workspace, slot = shards.workspace()
        project = shards.project(workspace)
        shards.write(project, "before the move")
        shards.move(slot, 0, 1)
        shards.clusters[1].memory.elect(next(node for node in "abc" if node != shards.leader(1)))
        shards.write(project, "with a new leader")

        wait_for_backup(open_part(FolderStore(backup), 1), project, 3)
        earlier = shards.json("POST", "/v1/backup/restore", {"project": project, "version": 2, "name": "earlier"})["id"]
        assert shards.notes(earlier) == ["before the move"]

        wait_for_backup(open_part(FolderStore(backup), 1), earlier, 2)
        wait_for(lambda: shards.serving[1, shards.leader(1)].http.get("/readyz").json()["backup"]["waiting"] == 0)
        replace_by_restored_server(shards, 1, backup)
        assert shards.notes(project) == ["before the move", "with a new leader"]
        assert shards.notes(earlier) == ["before the move"]
        assert shards.write(project, "after the restore")["version"] == 4
        wait_for_backup(open_part(FolderStore(backup), 1), project, 4)
