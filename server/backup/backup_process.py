"""The process that accesses the backup. It ends with the server, and the next upload continues unfinished work."""

from __future__ import annotations

import threading
from pathlib import Path

import msgspec

from ..config import BackupPolicy
from ..platforms import system
from ..storage.files import Files
from ..storage.folder_store import open_backup
from ..worker_process import Request, serve
from .garbage_collection import sweep_in_time
from .project_restorer import Restorer, fetch_rows, find
from .restore_service import RestoredFiles, RestoreRequest
from .uploader import Uploader, UploadReport, UploadTask

#: Parallel requests.
CONCURRENCY = 4


class BackupWork:
    """The operations that the server can request. All raise ShareliteError."""

    def __init__(self, address: str, data: Path, policy: BackupPolicy) -> None:
        self._address, self._data, self._policy = address, data, policy
        self._lock = threading.Lock()
        self._uploader: Uploader | None = None

    def upload(self, request: Request, task: UploadTask) -> UploadReport:
        return self._opened().upload(task, request.check)

    def delete(self, request: Request, project: str) -> None:
        self._opened().delete(project)

    def delete_missed(self, request: Request) -> None:
        self._opened().delete_missed(self._data / "catalog")

    def sweep(self, request: Request) -> int:
        return sweep_in_time(open_backup(self._address), self._policy)

    def fetch_rows(self, request: Request, project: str) -> int:
        return fetch_rows(open_backup(self._address), Files(), project, self._data / "projects" / project)

    def restore(self, request: Request, wanted: RestoreRequest) -> RestoredFiles:
        backup = open_backup(self._address)
        found = find(backup, wanted.project)
        restored = Restorer(backup, Files(), found).restore(wanted.point, Path(wanted.folder), wanted.id, wanted.epoch)
        return RestoredFiles(found.name, found.contract, found.public, restored)

    def _opened(self) -> Uploader:
        """Created on first use, so that an invalid address is reported to the caller."""
        with self._lock:
            if self._uploader is None:
                self._uploader = Uploader(open_backup(self._address), Files(), self._data, self._policy)
            return self._uploader


def main(address: str, data: str, policy: str) -> None:
    system.lower_priority()
    serve(BackupWork(address, Path(data), msgspec.json.decode(policy, type=BackupPolicy)), CONCURRENCY)
