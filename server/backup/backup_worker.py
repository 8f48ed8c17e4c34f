"""Client of the process that accesses the backup (`backup_process.py`). Use on the event loop's thread."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import msgspec

from ..common.errors import ShareliteError
from ..config import BackupPolicy
from ..processes.worker_process import ProcessEnded, WorkerProcess
from ..storage.assets.asset_store import Pin
from ..storage.object_store import ObjectStoreError
from .backup_layout import BackupIndex
from .backup_parts import part_address
from .project_restorer import RestoreResult
from .restore_service import RestoreRequest
from .uploader import UploadReport, UploadTask


class BackupWorker:
    """Starts the process on first use, and again if it has died. It writes to the part of `shard`."""

    def __init__(self, address: str, shard: int, data: Path, policy: BackupPolicy) -> None:
        self.address = part_address(address, shard)
        self.shard = shard
        settings = msgspec.json.encode(policy).decode()
        self._process = WorkerProcess(f"{__package__}.backup_process", address, str(shard), str(data), settings)

    @property
    def pid(self) -> int | None:
        return self._process.pid

    async def call(self, method: str, *arguments: Any) -> Any:
        """Call a method of `backup_process.BackupOperations`. Raises ShareliteError."""
        try:
            return await self._process.ask(method, *arguments)
        except ProcessEnded:
            raise ObjectStoreError(self.address, "the backup process ended") from None
        except ShareliteError:
            raise
        except Exception as problem:
            raise ShareliteError(f"{type(problem).__name__}: {problem}") from problem

    async def upload(self, task: UploadTask) -> UploadReport:
        """Upload what the backup lacks of a project. Raises ShareliteError."""
        report: UploadReport = await self.call("upload", task)
        return report

    async def find(self, project: str) -> BackupIndex:
        """See `find_project`. Raises ShareliteError."""
        index: BackupIndex = await self.call("find", project)
        return index

    async def restore(self, request: RestoreRequest) -> RestoreResult:
        """Restore a project to a folder. Raises ShareliteError."""
        restored: RestoreResult = await self.call("restore", request)
        return restored

    async def find_pins(self, index: BackupIndex, since: int | None) -> list[Pin]:
        """See `pins_to_restore`. Raises ShareliteError."""
        pins: list[Pin] = await self.call("find_pins", index.id, since)
        return pins

    async def restore_assets(self, address: str, pins: dict[Pin, Pin]) -> list[str]:
        """See `backed_up_assets.restore_assets`. Raises ShareliteError."""
        incomplete: list[str] = await self.call("restore_assets", address, pins)
        return incomplete

    async def close(self) -> None:
        """Stop the process without waiting for work in progress, which the next upload continues."""
        await asyncio.to_thread(self._process.close)
