"""Manages a cluster node's own copies of project files, which can be repaired from other nodes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from itertools import islice

from ..catalog.catalog import Catalog
from ..catalog.project_folders import PAGE_FOLDERS
from ..common.errors import NotFound, ShareliteError, Unavailable
from ..common.names import CATALOG_ID
from ..project.project import Project
from ..project.workers import Workers
from .replica_folders import ReplicaFault, ReplicaFolders


class LocalReplicas:
    """The project files of this node. Event loop's thread."""

    def __init__(self, catalog: Catalog, folders: ReplicaFolders, workers: Workers) -> None:
        self._catalog = catalog
        self._folders = folders
        self._workers = workers

    async def open_catalog(self) -> Project:
        """Open the catalog's project and apply what the cluster has delivered. Raises FilesNotHere, Damaged."""
        return await self._workers.run_on_pipeline_thread(self._folders.open, CATALOG_ID)

    async def create_catalog(self) -> None:
        """Create the catalog of a new cluster, on its leader. Raises NotLeading, MutationOutcomeUnknown."""
        await self._workers.run_on_pipeline_thread(self._folders.create_catalog)

    def abandon_catalog(self) -> None:
        """Set the catalog's files aside at the next start, so that they are fetched again."""
        self._folders.abandon_catalog()

    async def apply_delivered(self, project: str) -> None:
        """Open a project to apply what the cluster has delivered. It may still be being created."""
        async with self._catalog.hold_any(project):
            pass

    async def withdraw(self, project: str, fault: ReplicaFault) -> None:
        """Mark a project's replica as out of service, durably."""
        await self._workers.run_on_pipeline_thread(self._folders.withdraw, project, fault)

    async def restore_to_service(self, project: str) -> None:
        """Remove the mark of `withdraw`, durably."""
        await self._workers.run_on_pipeline_thread(self._folders.restore_to_service, project)

    async def withdrawn(self) -> list[str]:
        """The projects that have the mark of `withdraw`."""
        return list(await self._workers.run_on_pipeline_thread(self._folders.withdrawn))

    async def has_files(self, project: str) -> bool:
        """Whether this node has at least the first version of a project."""
        found: bool = await self._workers.run_on_pipeline_thread(self._folders.is_complete, project)
        return found

    async def set_aside_files(self, project: str, error: ShareliteError) -> None:
        """Close a project and set its files aside for inspection, so that it is rebuilt. Waiting clients get
        `error`."""
        await self._catalog.retire(project, error)
        await self._catalog.delete_summary(project)
        await self._workers.run_on_pipeline_thread(self._folders.set_aside_files, project)

    async def close_and_rename(self, project: str, suffix: str) -> None:
        """Close a project and rename its files, if it has any, so that another node's files can be copied here."""
        if not await self._workers.run_on_pipeline_thread(self._folders.has_files, project):
            return
        await self._catalog.retire(project, Unavailable("the project is being copied from another node", 2.0))
        await self._catalog.delete_summary(project)
        await self._workers.run_on_pipeline_thread(self._folders.close_and_rename, project, suffix)

    async def deleted_folders(self) -> AsyncIterator[str]:
        """The deleted projects that still have a folder here. It reads the folders in pages."""
        folders = self._folders.project_ids()
        while page := await asyncio.to_thread(list, islice(folders, PAGE_FOLDERS)):
            for project in page:
                if self._catalog.projects.was_deleted(project):
                    yield project

    async def close(self, project: str) -> None:
        """Close a project permanently. Clients are disconnected after at most 5 s."""
        await self._catalog.retire(project, NotFound("project", project))

    async def remove(self, project: str) -> None:
        """Delete this node's files of a deleted project."""
        await self._catalog.remove_files(project, NotFound("project", project))
