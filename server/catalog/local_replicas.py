"""Manages a cluster node's own copies of project files, which can be repaired from other nodes."""

from __future__ import annotations

from ..cluster.apply_queue import ApplyQueue
from ..errors import NotFound, ShareliteError, Unavailable
from ..project.project import Project
from ..project.worker_pool import Workers
from ..storage.project_summaries import ProjectSummaries
from .open_projects import OpenProjects
from .project_folders import CATALOG_ID, ProjectFolders
from .project_index import ProjectIndex


class LocalReplicas:
    """The project files of this node. Event loop's thread."""

    def __init__(
        self,
        projects: ProjectIndex,
        open_projects: OpenProjects,
        folders: ProjectFolders,
        summaries: ProjectSummaries,
        workers: Workers,
    ) -> None:
        self._projects = projects
        self._open_projects = open_projects
        self._folders = folders
        self._summaries = summaries
        self._workers = workers

    async def open_catalog(self, apply_queue: ApplyQueue) -> Project:
        """Open the catalog's project and apply what the cluster has delivered. Raises FilesNotHere, Damaged."""
        return await self._workers.run_on_pipeline_thread(self._folders.open, CATALOG_ID, apply_queue)

    async def create_catalog(self, apply_queue: ApplyQueue) -> None:
        """Create the catalog of a new cluster, on its leader. Raises NotLeading, MutationOutcomeUnknown."""
        await self._workers.run_on_pipeline_thread(self._folders.create_catalog, apply_queue)

    async def finish_reset(self) -> None:
        """Set the catalog's files aside if `abandon_catalog` was called. Call it before the node starts."""
        await self._workers.run_on_pipeline_thread(self._folders.finish_reset)

    def abandon_catalog(self) -> None:
        """Set the catalog's files aside at the next start, so that they are fetched again."""
        self._folders.abandon_catalog()

    async def apply_delivered(self, project: str) -> None:
        """Open a project to apply what the cluster has delivered. It may still be being created."""
        async with self._open_projects.hold(project):
            pass

    async def withdraw(self, project: str, why: str) -> None:
        """Mark a project's replica as out of service, durably."""
        await self._workers.run_on_pipeline_thread(self._folders.withdraw, project, why)

    async def restore_to_service(self, project: str) -> None:
        """Remove the mark of `withdraw`, durably."""
        await self._workers.run_on_pipeline_thread(self._folders.restore_to_service, project)

    async def withdrawn(self) -> dict[str, str]:
        """The projects marked by `withdraw`, with the reasons."""
        found: dict[str, str] = await self._workers.run_on_pipeline_thread(self._folders.withdrawn)
        return found

    async def has_files(self, project: str) -> bool:
        """Whether this node has at least the first version of a project."""
        found: bool = await self._workers.run_on_pipeline_thread(self._folders.is_complete, project)
        return found

    async def set_aside_files(self, project: str, error: ShareliteError) -> None:
        """Close a project and set its files aside for inspection, so that it is rebuilt. Waiting clients get
        `error`."""
        await self._open_projects.retire(project, error)
        await self._workers.run_on_pipeline_thread(self._summaries.delete, project)
        await self._workers.run_on_pipeline_thread(self._folders.set_aside_files, project)

    async def close_and_rename(self, project: str, suffix: str) -> None:
        """Close a project and rename its files, if it has any, so that another node's files can be copied here."""
        if not await self._workers.run_on_pipeline_thread(self._folders.has_files, project):
            return
        await self._open_projects.retire(project, Unavailable("the project is being copied from another node", 2.0))
        await self._workers.run_on_pipeline_thread(self._summaries.delete, project)
        await self._workers.run_on_pipeline_thread(self._folders.close_and_rename, project, suffix)

    async def unknown_folders(self) -> set[str]:
        """Project folders that belong to no known project."""
        found: list[str] = await self._workers.run_on_pipeline_thread(self._folders.folders)
        return {project for project in found if self._projects.get_any(project) is None}

    async def close(self, project: str) -> None:
        """Close a project permanently. Clients are disconnected after at most 5 s."""
        await self._open_projects.retire(project, NotFound("project", project))

    async def remove(self, project: str) -> None:
        """Delete this node's files of a deleted project."""
        self._projects.drop(project)
        await self.close(project)
        await self._workers.run_on_pipeline_thread(self._summaries.delete, project)
        await self._workers.run_on_pipeline_thread(self._folders.remove, project)
