"""Every kept version can read its files after random operations, restores and kills. See `support/asset_model.py`."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.asset_model import AssetModel
from tests.support.asset_model_server import KilledModelServer, ModelServer
from tests.support.lanes import long_except


@pytest.mark.slow
@pytest.mark.parametrize("is_backup_shared", long_except([False, True], False))
def test_kept_versions_can_read_their_files(tmp_path: Path, is_backup_shared: bool) -> None:  # J18, J25, J26, J27, J28
    AssetModel(ModelServer(tmp_path, is_backup_shared), seed=int(is_backup_shared)).run(steps=58)


@pytest.mark.long
@pytest.mark.parametrize("is_backup_shared", [False, True])
def test_kept_versions_can_read_their_files_after_kills(tmp_path: Path, is_backup_shared: bool) -> None:  # J28
    server = KilledModelServer(tmp_path, is_backup_shared)

    AssetModel(server, seed=2 + is_backup_shared).run(steps=87, kill_probability=0.25)

    assert server.kills
