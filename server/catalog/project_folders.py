"""Creates, opens and deletes the folders of projects. Everything here blocks; call it on a worker."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import apsw

from ..cluster.apply_queue import ApplyQueue
from ..errors import Damaged, NotFound, Unavailable
from ..model import Base, MergeSource
from ..pipeline.interfaces import Replicator
from ..pipeline.log_rebuild import has_hidden_commits, rebuild_log
from ..pipeline.write_pipeline import WritePipeline
from ..platforms import system
from ..project.open_pipeline import commit_first_version, open_pipeline
from ..project.project import Project
from ..project.project_interfaces import LeaderAccess
from ..project.snapshot_publisher import Publisher
from ..project.worker_pool import Workers
from ..schema.contract import Contract
from ..storage.disk_errors import check_disk, disk_errors_explained
from ..storage.files import Files
from ..storage.project_databases import HISTORY_LOST_MARKER, ProjectDatabases
from ..storage.project_summaries import ProjectSummary
from ..storage.snapshots.manifest import Manifest, encode
from ..storage.snapshots.snapshot_store import FOLDER, SnapshotStores
from ..sync.apply_changes import has_wrong_content
from ..sync.named_versions import list_named_versions
from ..sync.project_log import last_commit_time, published_snapshots, read_entries
from ..sync.server_functions import ServerFunction
from .catalog_records import CONTRACT

CATALOG_ID = "0" * 32
#: Folder in which restored projects are prepared; suffix of the folder that one replaces; and the file that marks a
#: restored folder as complete. The file holds the time of the replacement, as Unix time in ms.
RESTORE_FOLDER = "restored"
FORMER_SUFFIX = ".former"
COMPLETE_MARKER = "whole"
#: Marks a project whose files were deleted except for the log.
LOG_ONLY_MARKER = "log-only"
#: Marks that the catalog must be fetched again from the cluster.
REFETCH_MARKER = "catalog-differs"
#: Marks a replica that is out of service, so that it stays so after a restart. The file holds the reason.
WITHDRAWN_MARKER = "withdrawn"


class FilesNotHere(Unavailable):
    """Other nodes of the cluster have this project, but it has not arrived here yet."""

    def __init__(self, project: str) -> None:
        super().__init__(f"project {project} is not on this node yet")


class ProjectFolders:
    """The project folders in a data directory. In its methods, `apply_queue` has the entries that the cluster delivers
    for a project; it is None on a single node."""

    def __init__(
        self,
        files: Files,
        data: Path,
        workers: Workers,
        replicator: Replicator,
        functions: Mapping[str, ServerFunction],
        snapshot_stores: SnapshotStores,
        leader: LeaderAccess | None = None,
    ) -> None:
        self._files = files
        self._data = data
        self._workers = workers
        self._replicator = replicator
        self._functions = functions
        self._leader = leader
        self._snapshot_stores = snapshot_stores
        #: Projects that had a `HISTORY_LOST_MARKER`. A restore or an operator may have removed it since.
        self._history_lost: set[str] = set()

    def create(
        self,
        project: str,
        contract: Contract,
        by: str,
        origin: tuple[Base, Path | Manifest] | None = None,
        apply_queue: ApplyQueue | None = None,
        source: MergeSource | None = None,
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
            if self._leader is not None:
                self._leader.replicate_base(project, base.hash)
        with self._new_files(databases, apply_queue) as pipeline:
            if origin is None:
                commit_first_version(pipeline, contract, by)
            else:
                pipeline.start_from_base(contract, contract.document, origin[0], by, source)
        self._files.sync_folder(databases.data_path.parent)
        size = origin[0].size if origin is not None and origin[0].snapshot else databases.size()
        return ProjectSummary(pipeline.position.version, size, pipeline.updated, contract.hash)

    def create_from_backup(self, project: str, restored: Path, apply_queue: ApplyQueue | None = None) -> ProjectSummary:
        """Create a project from a restored folder. In a cluster, this replicates every entry of its log to all
        nodes."""
        databases = self._databases(project)
        if apply_queue is None:
            self._files.make_folder(databases.data_path.parent.parent)
            self._files.move(restored, databases.data_path.parent)
            self._files.sync_folder(restored.parent)
            return self._summary(databases)
        self._files.make_folder(databases.data_path.parent)
        for base in restored.glob("base-*.db"):
            self._files.move(base, databases.data_path.parent / base.name)
            if self._leader is not None:
                self._leader.replicate_base(project, base.stem.removeprefix("base-"))
        with (
            closing(self._files.log(restored / "log.db", read_only=True)) as reader,
            self._new_files(databases, apply_queue) as pipeline,
        ):
            for records, entry in read_entries(reader):
                pipeline.append_restored(records, entry)
            summary = ProjectSummary(pipeline.position.version, databases.size(), pipeline.updated)
        self._files.sync_folder(databases.data_path.parent)
        self._files.remove_folder(restored)
        return summary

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

    def is_log_only(self, project: str) -> bool:
        """Whether `keep_only_log` has deleted the rows of this project. False for a new fork, which has no rows yet
        either."""
        path = self._databases(project).data_path
        return path.with_name(LOG_ONLY_MARKER).exists() and not path.exists()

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

    def find_lost_history(self) -> None:
        """Look for projects whose log has lost entries before this start."""
        markers = (self._data / "projects").glob(f"*/{HISTORY_LOST_MARKER}")
        self._history_lost.update(marker.parent.name for marker in markers)

    def lost_history(self) -> list[str]:
        """The projects whose log has lost entries."""
        return [project for project in sorted(self._history_lost) if self._has_lost_history(project)]

    def _has_lost_history(self, project: str) -> bool:
        return (self._folder(project) / HISTORY_LOST_MARKER).exists()

    def check_disk(self) -> None:
        """Raises DiskError if nothing can be written now."""
        check_disk(self._files, self._data)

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

    def _summary(self, databases: ProjectDatabases) -> ProjectSummary:
        with closing(databases.log_reader()) as reader:
            return ProjectSummary(databases.version(), databases.size(), last_commit_time(reader))

    def open(self, project: str, apply_queue: ApplyQueue | None = None) -> Project:
        """Open a project and apply what the cluster has delivered. On a single node, a damaged log.db is rebuilt first.
        Raises NotFound or, in a cluster, FilesNotHere; DiskError, Damaged, apsw errors. After an error, all files are
        closed."""
        with disk_errors_explained(self._folder(project)):
            if apply_queue is not None:
                return self._open(self._databases(project), apply_queue)
            opened = self._open_repairing_log(project, partial(self._open, apply_queue=None))
        if self._has_lost_history(project):
            self._history_lost.add(project)
        return opened

    def _open_repairing_log(self, project: str, open: Callable[[ProjectDatabases], Project]) -> Project:
        """Open a project on a single node, where no other copy of a damaged log exists."""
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

    def _open(self, databases: ProjectDatabases, apply_queue: ApplyQueue | None) -> Project:
        project = databases.project
        first = None if apply_queue is None else apply_queue.peek()
        if first is None and not databases.log_path.exists():
            raise NotFound("log of project", project) if apply_queue is None else FilesNotHere(project)
        if apply_queue is None:
            _check_version(databases, databases.version())  # else recovery would accept an empty log
        elif first is None and databases.version() == 0:
            # Lost in a power cut; it will be resent. Opening the files now would store an empty epoch for good.
            raise FilesNotHere(project)
        elif project == CATALOG_ID and first is not None and first.seq == 1:
            self._remove_if_empty(databases)  # this node may have tried to create it too, with another epoch
        self._files.make_folder(databases.data_path.parent)
        pipeline = self._new_pipeline(databases, "" if first is None else first.epoch, apply_queue)
        try:
            if apply_queue is not None:
                pipeline.catch_up()
                _check_version(databases, pipeline.position.version)
                self._files.sync_folder(databases.data_path.parent)
            return self._build_project(pipeline, databases, apply_queue)
        except BaseException:
            pipeline.close()
            raise

    def _remove_if_empty(self, databases: ProjectDatabases) -> None:
        """Delete a log without commits, and its database. The log goes last, so that a retry completes this."""
        if databases.log_path.exists() and databases.version() == 0:
            with system.replacing(databases.log_path.parent):
                for path in (databases.data_path, databases.log_path):
                    for ending in ("", "-wal", "-shm"):
                        self._files.remove(path.with_name(path.name + ending))

    def open_catalog(self) -> Project:
        """Open the catalog's project on a single node, creating it if necessary. Raises DiskError."""
        with disk_errors_explained(self._folder(CATALOG_ID)):
            return self._open_repairing_log(CATALOG_ID, self._open_catalog)

    def _open_catalog(self, databases: ProjectDatabases) -> Project:
        self._files.make_folder(databases.data_path.parent)
        if databases.data_path.exists() and databases.log_path.exists():
            databases.log_reader().close()  # raises for an emptied file, which the writer would take for a new log
        pipeline = self._new_pipeline(databases, secrets.token_hex(16), None)
        try:
            if pipeline.position.version == 0:
                commit_first_version(pipeline, Contract.parse(CONTRACT, "catalog"), "sharelite")
                self._files.sync_folder(databases.data_path.parent)
            return self._build_project(pipeline, databases, None)
        except BaseException:
            pipeline.close()
            raise

    def create_catalog(self, apply_queue: ApplyQueue) -> None:
        """Create the catalog of a new cluster. Raises MutationOutcomeUnknown, and NotLeading also if another node was
        first; then `open` takes that node's epoch."""
        with self._new_files(self._databases(CATALOG_ID), apply_queue) as pipeline:
            if pipeline.position.version == 0:
                commit_first_version(pipeline, Contract.parse(CONTRACT, "catalog"), "sharelite")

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

    def set_aside_files(self, project: str) -> None:
        """Set the log and database of a closed project aside, replacing older ones, and delete its snapshots."""
        self.close_and_rename(project, ".diverged")
        databases = self._databases(project)
        self._files.make_folder(databases.data_path.parent)
        with system.replacing(databases.data_path.parent):
            self._files.remove_folder(databases.data_path.parent / FOLDER)
        self._files.sync_folder(databases.data_path.parent)
        self._snapshot_stores.remove(project)

    def withdraw(self, project: str, why: str) -> None:
        """Mark a replica as out of service, durably."""
        marker = self._databases(project).data_path.with_name(WITHDRAWN_MARKER)
        if self._files.read(marker) != why.encode():
            self._files.make_folder(marker.parent)
            self._files.write(marker, why.encode())

    def restore_to_service(self, project: str) -> None:
        """Remove the mark of `withdraw`, durably."""
        self._files.remove(self._databases(project).data_path.with_name(WITHDRAWN_MARKER))

    def withdrawn(self) -> dict[str, str]:
        """The projects marked by `withdraw`, with the reasons."""
        markers = (self._data / "projects").glob(f"*/{WITHDRAWN_MARKER}")
        return {marker.parent.name: marker.read_text("utf-8") for marker in markers}

    def has_files(self, project: str) -> bool:
        return self._databases(project).log_path.exists()

    def close_and_rename(self, project: str, suffix: str) -> None:
        """Rename the files of a closed project. The log goes first: without it, the project counts as missing. If a
        crash interrupts this, the next call renames the rest."""
        databases = self._databases(project)
        with system.replacing(self._folder(project)):
            for path in (databases.log_path, databases.data_path):
                aside = path.with_name(path.name + suffix)
                if path.exists():  # the write-ahead log there belongs to an older file
                    for part in ("-wal", "-shm"):
                        aside.with_name(aside.name + part).unlink(missing_ok=True)
                for part in ("", "-wal", "-shm"):  # the database first: without its write-ahead log it lacks commits
                    old = path.with_name(path.name + part)
                    if old.exists():
                        old.replace(aside.with_name(aside.name + part))
        databases.dirty_pages.invalidate()
        databases.delete_search()
        self._files.remove(databases.damage_marker)

    def abandon_catalog(self) -> None:
        """Set the catalog's files aside at the next start."""
        self._files.write(self._data / REFETCH_MARKER, b"")

    def finish_reset(self) -> None:
        """Set the catalog's files aside if `abandon_catalog` was called. Call it first."""
        if (self._data / REFETCH_MARKER).exists():
            self.set_aside_files(CATALOG_ID)
            self._files.unlink(self._data / "synced-index")
            self._files.unlink(self._data / REFETCH_MARKER)

    def folders(self) -> list[str]:
        """The ids of all projects that have a folder."""
        return self._files.folders(self._data / "projects")

    def named_versions(self, project: str) -> set[int]:
        """The versions of a project that have a name."""
        try:
            with self._files.reading_log(self._folder(project)) as reader:
                return {named_version.version for named_version in list_named_versions(reader)}
        except apsw.CantOpenError:  # it was just deleted
            return set()

    def was_published(self, project: str, version: int, hash: str) -> bool:
        """Whether a snapshot was ever published, according to the log."""
        with self._files.reading_log(self._folder(project)) as reader:
            return any((snapshot.version, snapshot.hash) == (version, hash) for snapshot in published_snapshots(reader))

    @contextmanager
    def _new_files(self, databases: ProjectDatabases, apply_queue: ApplyQueue | None) -> Iterator[WritePipeline]:
        """Open a pipeline on new files. The calling thread waits for the cluster itself, so it needs no wake-up
        calls."""
        self._files.make_folder(databases.data_path.parent)
        if apply_queue is not None:
            apply_queue.wake = lambda: None
        try:
            with closing(self._new_pipeline(databases, secrets.token_hex(16), apply_queue)) as pipeline:
                yield pipeline
        finally:
            if apply_queue is not None:
                apply_queue.wake = None

    def _new_pipeline(self, databases: ProjectDatabases, epoch: str, apply_queue: ApplyQueue | None) -> WritePipeline:
        functions = {} if databases.project == CATALOG_ID else self._functions
        return open_pipeline(databases, self._replicator, functions, epoch, apply_queue)

    def _build_project(
        self, pipeline: WritePipeline, databases: ProjectDatabases, apply_queue: ApplyQueue | None
    ) -> Project:
        contract = Contract.parse(databases.contract())
        pipeline.set_contract(contract)
        stores = self._snapshot_stores
        publisher = Publisher(pipeline, databases, stores.of(databases.project), stores.chunks, stores.chunk_maker)
        publisher.recover()
        return Project(pipeline, databases, self._workers, contract, publisher, self._leader, apply_queue)

    def _databases(self, project: str) -> ProjectDatabases:
        return ProjectDatabases(self._files, self._folder(project), project, self._snapshot_stores.chunks)

    def _folder(self, project: str) -> Path:
        return self._data / "catalog" if project == CATALOG_ID else self._data / "projects" / project


def _check_version(databases: ProjectDatabases, version: int) -> None:
    if version == 0:
        raise Damaged(
            str(databases.log_path), "contains no version of the project; restore the project from its backup"
        )
