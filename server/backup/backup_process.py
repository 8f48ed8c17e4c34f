"""The process that accesses the backup. It ends with the server, and the next upload continues unfinished work."""

from __future__ import annotations

import threading
from functools import cache
from pathlib import Path

import msgspec

from ..config import BackupPolicy
from ..platforms import system
from ..processes.worker_process import Request, serve
from ..storage.assets.asset_store import AssetStore, Pin
from ..storage.files import Files
from ..storage.folder_store import open_store
from .backed_up_assets import AssetReport, back_up_assets, pins_to_restore, restore_assets
from .backup_layout import ASSET_COPIES, BackupIndex
from .garbage_collection import sweep_if_due
from .project_restorer import RestoreResult, fetch_rows, find_project
from .restore_service import RestoreRequest
from .uploader import Uploader, UploadReport, UploadTask

#: Parallel requests: four uploads of logs and two of assets leave room for restores.
CONCURRENCY = 8


class BackupOperations:
    """The operations that the server can request. All raise ShareliteError."""

    def __init__(self, address: str, data: Path, policy: BackupPolicy) -> None:
        self._address = address
        self._data = data
        self._policy = policy
        self._lock = threading.Lock()
        self._uploader: Uploader | None = None

    def upload(self, request: Request, task: UploadTask) -> UploadReport:
        return self._get_uploader().upload(task, request.check)

    def delete(self, request: Request, project: str) -> None:
        self._get_uploader().delete(project)

    def delete_missed(self, request: Request) -> None:
        self._get_uploader().delete_missed(self._data / "catalog")

    def sweep(self, request: Request, is_asset_store: bool) -> int:
        backup = open_store(self._address)
        if is_asset_store:  # it may have been a separate backup before
            backup.delete(ASSET_COPIES)
        return sweep_if_due(backup, self._policy)

    def back_up_assets(
        self, request: Request, address: str, workspace: str, project: str, seconds: float
    ) -> AssetReport:
        return back_up_assets(_assets(address), _assets(self._address), workspace, project, seconds, request.check)

    def find_pins(self, request: Request, workspace: str, project: str, since: int | None) -> list[Pin]:
        return pins_to_restore(_assets(self._address), workspace, project, since)

    def restore_assets(self, request: Request, address: str, pins: dict[Pin, Pin]) -> list[str]:
        return restore_assets(_assets(self._address), _assets(address), pins)

    def fetch_rows(self, request: Request, project: str) -> int:
        return fetch_rows(open_store(self._address), Files(), project, self._data / "projects" / project)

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
                self._uploader = Uploader(open_store(self._address), Files(), self._data, self._policy)
            return self._uploader


@cache
def _assets(address: str) -> AssetStore:
    return AssetStore(open_store(address))


def main(address: str, data: str, policy: str) -> None:
    system.lower_priority()
    serve(BackupOperations(address, Path(data), msgspec.json.decode(policy, type=BackupPolicy)), CONCURRENCY)
