"""The project folders of a standalone server, which repairs a damaged file from the other one."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable
from pathlib import Path

from ..cluster.single_node import SingleNode
from ..common.errors import NotFound
from ..common.names import CATALOG_ID
from ..pipeline.log_rebuild import has_hidden_commits, rebuild_log
from ..pipeline.write_pipeline import WritePipeline
from ..platforms import system
from ..project.open_pipeline import commit_first_version, open_pipeline
from ..project.project import Project
from ..project.workers import Workers
from ..schema.contract import Contract
from ..storage.disk_errors import disk_errors_explained
from ..storage.project_databases import ProjectDatabases
from ..storage.project_summaries import ProjectSummary
from ..storage.snapshots.snapshot_store import FOLDER
from ..sync.log.apply_changes import has_wrong_content
from .catalog_records import CONTRACT
from .project_folders import (
    COMPLETE_MARKER,
    FORMER_SUFFIX,
    LOG_ONLY_MARKER,
    RESTORE_FOLDER,
    ProjectFolders,
    check_version,
)


class StandaloneFolders(ProjectFolders):
    """The methods block; call them on a worker."""

    def open(self, project: str, workers: Workers | None = None) -> Project:
        """A damaged log.db is rebuilt first."""
        with disk_errors_explained(self._folder(project)):
            opened = self._open_repairing_log(project, lambda databases: self._open(databases, workers))
        if self._has_lost_history(project):
            self._history_lost.add(project)
        return opened

    async def reopen_catalog(self, stopped: Project) -> Project:
        await stopped.close()
        return await self._workers.run_on_pipeline_thread(self.open_catalog)

    def create_from_backup(self, project: str, restored: Path) -> ProjectSummary:
        databases = self._databases(project)
        self._files.make_folder(databases.data_path.parent.parent)
        self._files.move(restored, databases.data_path.parent)
        self._files.sync_folder(restored.parent)
        return self._summary(databases)

    def check_replaceable(self) -> None:
        """No other node has the old log."""

    def keep_only_log(self, project: str) -> bool:
        """Delete everything but the log of a closed project. Returns False if the log cannot rebuild the rest."""
        if self._has_lost_history(project):
            return False
        databases = self._databases(project)
        self._files.write(databases.data_path.with_name(LOG_ONLY_MARKER), b"")
        with system.replacing(databases.data_path.parent):
            databases.delete_search()
            for suffix in ("", "-wal", "-shm"):  # data.db first: without its write-ahead log it may be inconsistent
                self._files.remove(databases.data_path.with_name(databases.data_path.name + suffix))
            self._files.remove_folder(databases.data_path.parent / FOLDER)
        self._snapshot_stores.remove(project)
        return True

    def has_unapplied(self, project: str) -> bool:
        return False

    def find_lost_history(self, projects: Iterable[str]) -> None:
        """Note those of the projects whose log has lost entries before this start."""
        self._history_lost.update([project for project in projects if self._has_lost_history(project)])

    def finish_restores(self) -> None:
        """Complete or undo interrupted restores. Call it before any project is opened."""
        folder = self._data / RESTORE_FOLDER
        for name in self._files.folders(folder):
            project = name.removesuffix(FORMER_SUFFIX)
            target = self._data / "projects" / project
            restored = folder / project
            if name.endswith(FORMER_SUFFIX) and not target.exists():
                self._files.move(restored if (restored / COMPLETE_MARKER).exists() else folder / name, target)
        self._files.remove_folder(folder)

    def open_catalog(self) -> Project:
        """Open the catalog's project, creating it if necessary. Raises DiskError."""
        with disk_errors_explained(self._folder(CATALOG_ID)):
            return self._open_repairing_log(CATALOG_ID, self._open_catalog)

    def _open_catalog(self, databases: ProjectDatabases) -> Project:
        self._files.make_folder(databases.data_path.parent)
        if databases.data_path.exists() and databases.log_path.exists():
            databases.log_reader().close()  # raises for an emptied file, which the writer would take for a new log
        pipeline = self._open_pipeline(databases, secrets.token_hex(16))
        try:
            if pipeline.position.version == 0:
                commit_first_version(pipeline, Contract.parse(CONTRACT, "catalog"), "sharelite")
                self._files.sync_folder(databases.data_path.parent)
            return self._build_project(pipeline, databases)
        except BaseException:
            pipeline.close()
            raise

    def _open_repairing_log(self, project: str, open: Callable[[ProjectDatabases], Project]) -> Project:
        """Open a project. A damaged log is rebuilt, because no other copy exists."""
        databases = self._databases(project)
        databases.finish_new_log()
        if has_hidden_commits(databases):
            rebuild_log(databases)
        try:
            return open(databases)
        except Exception as problem:
            if not has_wrong_content(problem) or not rebuild_log(databases):
                raise
        return open(self._databases(project))

    def _open(self, databases: ProjectDatabases, workers: Workers | None) -> Project:
        if not databases.log_path.exists():
            raise NotFound("log of project", databases.project)
        check_version(databases, databases.version())  # else recovery would accept an empty log
        self._files.make_folder(databases.data_path.parent)
        pipeline = self._open_pipeline(databases, "")
        try:
            return self._build_project(pipeline, databases, workers)
        except BaseException:
            pipeline.close()
            raise

    def _replicate_base(self, project: str, base: str) -> None:
        """The local file is synced already."""

    def _open_pipeline(self, databases: ProjectDatabases, epoch: str) -> WritePipeline:
        project = databases.project
        return open_pipeline(databases, self._fenced(SingleNode(), project), self._functions_of(project), epoch)
