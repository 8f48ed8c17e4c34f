"""Creates, opens and deletes the folders of projects. Everything here blocks; call it on a worker."""

from __future__ import annotations

import secrets
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple, TypeVar

import apsw

from ..common.errors import Damaged, Unavailable
from ..common.model import Base, MergeSource
from ..common.names import CATALOG_ID
from ..config import Limits
from ..pipeline.interfaces import Replicator
from ..pipeline.write_pipeline import WritePipeline
from ..platforms import system
from ..project.open_pipeline import commit_first_version
from ..project.project import Project
from ..project.project_interfaces import Replication
from ..project.snapshots.snapshot_publisher import Publisher
from ..project.workers import Workers
from ..schema.contract import Contract
from ..storage.disk_errors import check_disk
from ..storage.files import Files
from ..storage.project_databases import ERASING_MARKER, HISTORY_LOST_MARKER, ProjectDatabases
from ..storage.project_summaries import ProjectSummary
from ..storage.snapshots.manifest import Manifest, encode
from ..storage.snapshots.snapshot_store import SnapshotStores
from ..sync.history.named_versions import list_named_versions
from ..sync.log.dropped_history import dropped_version
from ..sync.log.project_log import last_commit_time, published_snapshots
from ..sync.mutations.server_functions import ServerFunction
from .slot_registry import WriteFence

T = TypeVar("T")

#: Folder in which restored projects are prepared; suffix of the folder that one replaces; and the file that marks a
#: restored folder as complete. The file holds the time of the replacement, as Unix time in ms.
RESTORE_FOLDER = "restored"
FORMER_SUFFIX = ".former"
COMPLETE_MARKER = "whole"
#: Marks a project whose files were deleted except for the log.
LOG_ONLY_MARKER = "log-only"
#: Folders that a background search takes from `project_ids` at once.
PAGE_FOLDERS = 100


class FilesNotHere(Unavailable):
    """Other nodes of the cluster have this project, but it has not arrived here yet."""

    def __init__(self, project: str) -> None:
        super().__init__(f"project {project} is not on this node yet")


class NodeResources(NamedTuple):
    """What the projects of a server share."""

    files: Files
    data: Path
    workers: Workers
    functions: Mapping[str, ServerFunction]
    snapshot_stores: SnapshotStores
    limits: Limits
    is_shard: bool = False


class ProjectFolders(ABC):
    """The project folders in a data directory: `StandaloneFolders`, or `ReplicaFolders` on a cluster node."""

    def __init__(self, resources: NodeResources, replication: Replication) -> None:
        self._files = resources.files
        self._data = resources.data
        self._workers = resources.workers
        self._functions = resources.functions
        self._snapshot_stores = resources.snapshot_stores
        self._replication = replication
        self._is_shard = resources.is_shard
        self.fence = WriteFence(replication.require_writable)
        #: Projects that had a `HISTORY_LOST_MARKER`. A restore or an operator may have removed it since.
        self._history_lost: set[str] = set()

    @abstractmethod
    def open(self, project: str, workers: Workers | None = None) -> Project:
        """Open a project, with the part of the workers that its workspace has, or else with all. Raises NotFound,
        FilesNotHere, DiskError, Damaged, apsw errors. After an error, all files are closed."""

    @abstractmethod
    async def reopen_catalog(self, stopped: Project) -> Project:
        """Close the catalog's project after an error and open it again, or return it if that is not safe. Event loop's
        thread."""

    @abstractmethod
    def create_from_backup(self, project: str, restored: Path) -> ProjectSummary:
        """Create a project from a restored folder, which is gone afterwards."""

    @abstractmethod
    def check_replaceable(self) -> None:
        """Raises Rejected if `replace` cannot be used. Any thread."""

    @abstractmethod
    def keep_only_log(self, project: str) -> bool:
        """Delete everything but the log of a closed project. Returns False if the rest is needed."""

    @abstractmethod
    def has_unapplied(self, project: str) -> bool:
        """Whether a project has committed entries that its files lack until it is opened. Any thread."""

    @abstractmethod
    def _replicate_base(self, project: str, base: str) -> None:
        """Make the base in a project's folder as durable as a log entry. Raises Unavailable."""

    @abstractmethod
    def _open_pipeline(self, databases: ProjectDatabases, epoch: str) -> WritePipeline:
        """Open a pipeline. `epoch` is used if the log is new."""

    def create(
        self,
        project: str,
        contract: Contract,
        by: str,
        origin: tuple[Base, Path | Manifest] | None = None,
        source: MergeSource | None = None,
        by_name: str | None = None,
    ) -> ProjectSummary:
        """Create the files of a new project, at version 1. `origin`: the base that its log starts from: a file, which
        is moved, or a snapshot whose chunks are stored here. `source`: the origin of a fork."""
        databases = self._databases(project)
        self._files.make_folder(databases.data_path.parent)
        if origin is not None:  # the base must exist before the log refers to it
            base, content = origin
            if isinstance(content, Path):
                self._files.move(content, databases.base_path(base.hash))
            else:
                self._files.write(databases.base_snapshot(base.hash), encode(content))
            self._replicate_base(project, base.hash)
        with self._new_files(databases) as pipeline:
            if origin is None:
                commit_first_version(pipeline, contract, by, by_name)
            else:
                pipeline.start_from_base(contract, contract.document, origin[0], by, source, by_name)
        self._files.sync_folder(databases.data_path.parent)
        size = origin[0].size if origin is not None and origin[0].snapshot else databases.size()
        return ProjectSummary(pipeline.position.version, size, pipeline.updated, contract.hash, contract.role_outlines)

    def replace(self, project: str, restored: Path) -> ProjectSummary:
        """Replace the files of a closed project by a restored folder. After a crash, `finish_restores` completes
        this."""
        databases = self._databases(project)
        former = restored.with_name(restored.name + FORMER_SUFFIX)
        self._files.write(restored / COMPLETE_MARKER, str(time.time_ns() // 1_000_000).encode())
        with system.replacing(folder := databases.data_path.parent):
            if folder.exists():
                self._files.move(folder, former)
            self._files.move(restored, folder)
        self._files.sync_folder(restored.parent)
        self._files.remove_folder(former)
        self._snapshot_stores.remove(project)
        return self._summary(databases)

    def project_ids(self) -> Iterator[str]:
        """The ids of all projects that have a folder, in any order."""
        return self._files.iterate_folders(self._data / "projects")

    def is_log_only(self, project: str) -> bool:
        """Whether `keep_only_log` has deleted the rows of this project. False for a new fork, which has no rows yet
        either."""
        path = self._databases(project).data_path
        return path.with_name(LOG_ONLY_MARKER).exists() and not path.exists()

    def lost_history(self) -> list[str]:
        """The projects whose log has lost entries."""
        return [project for project in sorted(self._history_lost) if self._has_lost_history(project)]

    def being_erased(self) -> list[str]:
        """The projects whose files may still contain dropped history."""
        return [project for project in self.project_ids() if self.is_being_erased(project)]

    def is_being_erased(self, project: str) -> bool:
        return (self._folder(project) / ERASING_MARKER).exists()

    def _has_lost_history(self, project: str) -> bool:
        return (self._folder(project) / HISTORY_LOST_MARKER).exists()

    def check_disk(self) -> None:
        """Raises DiskError if nothing can be written now."""
        check_disk(self._files, self._data)

    def _summary(self, databases: ProjectDatabases) -> ProjectSummary:
        with closing(databases.log_reader()) as reader:
            return ProjectSummary(databases.version(), databases.size(), last_commit_time(reader))

    def is_complete(self, project: str) -> bool:
        """Whether the files of an interrupted creation have their first version. An unreadable log counts as none,
        because no client has seen the project yet."""
        databases = self._databases(project)
        try:
            with system.using(databases.log_path.parent):
                return databases.log_path.exists() and databases.version() > 0
        except (Damaged, apsw.Error):
            return False

    def remove(self, project: str) -> None:
        """Delete the files of a project, if any. The log goes first: without it, nothing is left to complete."""
        with system.replacing(folder := self._folder(project)):
            self._files.remove(folder / "log.db")
        self._files.remove_folder(folder)
        self._snapshot_stores.remove(project)

    def named_versions(self, project: str) -> set[int]:
        """The versions of a project that have a name."""
        try:
            with self._files.reading_log(self._folder(project)) as reader:
                return {named_version.version for named_version in list_named_versions(reader)}
        except apsw.CantOpenError:  # it was just deleted
            return set()

    def read_log(self, project: str, function: Callable[[apsw.Connection], T]) -> T:
        """Run a function with a read-only connection to a project's log. Raises Damaged and apsw errors."""
        with self._files.reading_log(self._folder(project)) as reader:
            return function(reader)

    def was_published(self, project: str, version: int, hash: str) -> bool:
        """Whether a snapshot was ever published, according to the log. True if the log no longer knows."""
        with self._files.reading_log(self._folder(project)) as reader:
            if 0 < version <= dropped_version(reader):
                return True
            return any((snapshot.version, snapshot.hash) == (version, hash) for snapshot in published_snapshots(reader))

    @contextmanager
    def _new_files(self, databases: ProjectDatabases) -> Iterator[WritePipeline]:
        """Open a pipeline on new files."""
        self._files.make_folder(databases.data_path.parent)
        with closing(self._open_pipeline(databases, secrets.token_hex(16))) as pipeline:
            yield pipeline

    def _fenced(self, replicator: Replicator, project: str) -> Replicator:
        return self.fence.around(replicator) if self._is_shard and project != CATALOG_ID else replicator

    def _functions_of(self, project: str) -> Mapping[str, ServerFunction]:
        return {} if project == CATALOG_ID else self._functions

    def _build_project(
        self, pipeline: WritePipeline, databases: ProjectDatabases, workers: Workers | None = None
    ) -> Project:
        contract = Contract.parse(databases.contract())
        pipeline.set_contract(contract)
        stores = self._snapshot_stores
        publisher = Publisher(pipeline, databases, stores.of(databases.project), stores.chunks, stores.chunk_maker)
        publisher.recover()
        return Project(pipeline, databases, workers or self._workers, contract, publisher, self._replication)

    def _databases(self, project: str) -> ProjectDatabases:
        return ProjectDatabases(self._files, self._folder(project), project, self._snapshot_stores.chunks)

    def _folder(self, project: str) -> Path:
        return self._data / "catalog" if project == CATALOG_ID else self._data / "projects" / project


def check_version(databases: ProjectDatabases, version: int) -> None:
    """Raises Damaged for an empty log."""
    if version == 0:
        raise Damaged(
            str(databases.log_path), "contains no version of the project; restore the project from its backup"
        )
