"""Restore projects on a running server (SPEC A3, A4). The backup process creates the files, and the catalog
creates a project from them.

Use on the event loop's thread.
"""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable
from pathlib import Path

from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord, ProjectSettings
from ..catalog.project_folders import RESTORE_FOLDER
from ..common.cancellation import uncancelled
from ..common.errors import Conflict
from ..common.names import DEFAULT_WORKSPACE, new_project_id, split_project_name, valid_project_name
from .backup_layout import BackupIndex
from .project_restorer import RestoreResult
from .restore_point import RestorePoint


class RestoreRequest(Struct, frozen=True):
    """Restore a project, given by ID or name, to `folder`, with a new `id` and `epoch`."""

    project: str
    point: RestorePoint
    folder: str
    id: str
    epoch: str


class RestoredFiles(Struct, frozen=True):
    """The restored files, and what the backup says about the project."""

    index: BackupIndex
    restored: RestoreResult


#: Restores files as requested. Raises ShareliteError, and then leaves no folder.
RestoreFunction = Callable[[RestoreRequest], Awaitable[RestoredFiles]]


class RestoreService:
    """`upload_now` uploads all changes of a project before it is replaced. `on_replaced` reports that it has a new
    log."""

    def __init__(
        self,
        catalog: Catalog,
        data: Path,
        restore_files: RestoreFunction,
        upload_now: Callable[[str], Awaitable[None]],
        on_replaced: Callable[[str], None],
    ) -> None:
        self._catalog = catalog
        self._data = data
        self.restore_files = restore_files
        self._upload_now = upload_now
        self._on_replaced = on_replaced
        #: Projects currently being replaced.
        self._in_progress: set[str] = set()

    @uncancelled
    async def restore_as_new(
        self, project: str, point: RestorePoint, name: str | None, by: str
    ) -> tuple[ProjectRecord, RestoreResult]:
        """Restore as a new project, with the given name or its original name if that is free.

        `project` is looked up on this server first, then in the backup. Raises AlreadyExists, NotFound and
        Unrestorable.
        """
        name = None if name is None else valid_project_name(name)
        existing = self._catalog.projects.by_name(*split_project_name(project))
        id = new_project_id(DEFAULT_WORKSPACE if existing is None else existing.workspace)
        files = await self._restore_files(project if existing is None else existing.id, point, id)
        index = files.index
        settings = ProjectSettings(name or index.name or None, index.workspace, index.title, index.meta)
        return await self._catalog.create_from_backup(
            id, settings, index.contract, self._folder(id), by
        ), files.restored

    @uncancelled
    async def restore_in_place(self, record: ProjectRecord, point: RestorePoint) -> RestoreResult:
        """Replace a project with an earlier version. Its current state is backed up first, so that this can be undone.

        Raises Rejected in a cluster, where other nodes have the old log, and Conflict if the project is already being
        restored.
        """
        self._catalog.check_replaceable()
        if record.id in self._in_progress:
            raise Conflict(f"project {record.label!r} is already being restored; wait until it is finished")
        self._in_progress.add(record.id)
        try:
            await self._upload_now(record.id)
            files = await self._restore_files(record.id, point, record.id)
            await self._catalog.replace(record.id, self._folder(record.id), lambda: self._upload_now(record.id))
            self._on_replaced(record.id)
            return files.restored
        finally:
            self._in_progress.discard(record.id)

    async def _restore_files(self, project: str, point: RestorePoint, id: str) -> RestoredFiles:
        return await self.restore_files(
            RestoreRequest(project, point, str(self._folder(id)), id, secrets.token_hex(16))
        )

    def _folder(self, id: str) -> Path:
        return self._data / RESTORE_FOLDER / id
