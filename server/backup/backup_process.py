"""The process that accesses the backup. It ends with the server, and the next upload continues unfinished work."""

from __future__ import annotations

import threading
from functools import cache
from pathlib import Path

import msgspec

from ..common.errors import Conflict
from ..common.names import CATALOG_ID
from ..config import BackupPolicy
from ..platforms import system
from ..processes.worker_process import Request, serve
from ..storage.assets.asset_store import AssetStore, Pin
from ..storage.files import Files
from ..storage.folder_store import open_store
from ..storage.object_store import ObjectStore
from .backed_up_assets import AssetReport, back_up_assets, pins_to_restore, restore_assets
from .backup_layout import ASSET_COPIES, BackupIndex, index_key
from .backup_parts import ProjectCopies, all_parts, open_part, register_part, whole_backup
from .garbage_collection import sweep_if_due
from .project_restorer import RestoreResult, fetch_rows, find_project
from .restore_service import RestoreRequest
from .uploader import Uploader, UploadReport, UploadTask

#: Parallel requests: four uploads of logs and two of assets leave room for restores.
CONCURRENCY = 8


class BackupOperations:
    """The operations that the server can request. All raise ShareliteError."""

    def __init__(self, address: str, shard: int, data: Path, policy: BackupPolicy) -> None:
        self._address = address
        self._shard = shard
        self._data = data
        self._policy = policy
        self._lock = threading.Lock()
        self._uploader: Uploader | None = None

    def upload(self, request: Request, task: UploadTask) -> UploadReport:
        return self._get_uploader().upload(task, request.check)

    def delete(self, request: Request, project: str) -> None:
        self._get_uploader().delete(project)

    def mark_moved(self, request: Request, slots: list[str], owners: list[int]) -> None:
        """`owners`: the shards that have the slots now."""
        backup = _store(self._address)
        for shard in owners:
            if open_part(backup, shard).stat(index_key(CATALOG_ID)) is None:
                raise Conflict(f"shard {shard} has no part in {backup.address}; give all shards the same --backup")
        for slot in slots:
            self._get_uploader().mark_moved(slot)

    def delete_missed(self, request: Request) -> None:
        self._get_uploader().delete_missed(self._data / "catalog")

    def sweep(self, request: Request, is_asset_store: bool, shards: list[int]) -> int:
        """Shard 0 also cleans up after shards that were removed. `shards`: the current ones."""
        backup = open_store(self._address)
        if self._shard != 0:
            return sweep_if_due(open_part(backup, self._shard), self._policy)
        if is_asset_store:  # it may have been a separate backup before
            backup.delete(ASSET_COPIES)
        parts = [part for shard, part in all_parts(backup).items() if shard == 0 or shard not in shards]
        return sum(sweep_if_due(part, self._policy) for part in parts)

    def back_up_assets(
        self, request: Request, address: str, workspace: str, project: str, seconds: float
    ) -> AssetReport:
        part = AssetStore(open_part(_store(self._address), self._shard))
        return back_up_assets(AssetStore(_store(address)), part, workspace, project, seconds, request.check)

    def find_pins(self, request: Request, project: str, since: int | None) -> list[Pin]:
        return pins_to_restore(ProjectCopies(_store(self._address), project), since)

    def restore_assets(self, request: Request, address: str, pins: dict[Pin, Pin]) -> list[str]:
        return restore_assets(AssetStore(whole_backup(_store(self._address))), AssetStore(_store(address)), pins)

    def fetch_rows(self, request: Request, project: str) -> int:
        part = open_part(open_store(self._address), self._shard)
        return fetch_rows(part, Files(), project, self._data / "projects" / project)

    def reports(self, request: Request, projects: list[str]) -> dict[str, UploadReport]:
        return self._get_uploader().reports(projects)

    def find(self, request: Request, project: str) -> BackupIndex:
        return find_project(open_store(self._address), project)

    def restore(self, request: Request, restore_request: RestoreRequest) -> RestoreResult:
        return restore_request.run(open_store(self._address))

    def _get_uploader(self) -> Uploader:
        """Created on first use, so that an invalid address is reported to the caller."""
        with self._lock:
            if self._uploader is None:
                backup = open_store(self._address)
                register_part(backup, self._shard)
                self._uploader = Uploader(open_part(backup, self._shard), Files(), self._data, self._policy)
            return self._uploader


@cache
def _store(address: str) -> ObjectStore:
    return open_store(address)


def main(address: str, shard: str, data: str, policy: str) -> None:
    system.lower_priority()
    settings = msgspec.json.decode(policy, type=BackupPolicy)
    serve(BackupOperations(address, int(shard), Path(data), settings), CONCURRENCY)
