"""The project folders of a cluster node. Their logs receive what the cluster delivers, and other nodes repair them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import msgspec
from msgspec import Struct

from ..catalog.catalog_records import CONTRACT
from ..catalog.project_folders import RESTORE_FOLDER, FilesNotHere, NodeResources, ProjectFolders, check_version
from ..cluster.cluster_replicator import ClusterReplicator
from ..common.errors import Rejected
from ..common.names import CATALOG_ID, is_project_id
from ..pipeline.write_pipeline import WritePipeline
from ..platforms import system
from ..project.open_pipeline import commit_first_version, open_pipeline
from ..project.project import Project
from ..project.project_interfaces import Replication
from ..project.workers import Workers
from ..schema.contract import Contract
from ..storage.disk_errors import disk_errors_explained
from ..storage.project_databases import ProjectDatabases
from ..storage.project_summaries import ProjectSummary
from ..storage.snapshots.snapshot_store import FOLDER
from ..sync.log.project_log import read_entries

#: Marks that the catalog must be fetched again from the cluster.
REFETCH_MARKER = "catalog-differs"
#: Has a file for each replica that is out of service, so that it stays so after a restart: a ReplicaFault as JSON,
#: named by the project's id. They are in one folder, so that a start need not look at all projects.
WITHDRAWN_FOLDER = "withdrawn"


class ReplicaFault(Struct, frozen=True):
    """Why a replica cannot be used. `is_being_copied`: its files are incomplete until other nodes have sent them."""

    why: str
    is_being_copied: bool = False


class ReplicaFolders(ProjectFolders):
    """The methods block; call them on a worker."""

    def __init__(self, resources: NodeResources, replication: Replication, cluster: ClusterReplicator) -> None:
        super().__init__(resources, replication)
        self._cluster = cluster

    def open(self, project: str, workers: Workers | None = None) -> Project:
        """Also applies what the cluster has delivered."""
        with disk_errors_explained(self._folder(project)):
            return self._open(self._databases(project), workers)

    async def reopen_catalog(self, stopped: Project) -> Project:
        """The node shuts down instead."""
        return stopped

    def create_catalog(self) -> None:
        """Create the catalog of a new cluster. Raises MutationOutcomeUnknown, and NotLeading also if another node was
        first; then `open` takes that node's epoch."""
        with self._new_files(self._databases(CATALOG_ID)) as pipeline:
            if pipeline.position.version == 0:
                commit_first_version(pipeline, Contract.parse(CONTRACT, "catalog"), "sharelite")

    def create_from_backup(self, project: str, restored: Path) -> ProjectSummary:
        """Replicates every entry of the restored log to all nodes."""
        databases = self._databases(project)
        self._files.make_folder(databases.data_path.parent)
        for base in restored.glob("base-*.db"):
            self._files.move(base, databases.data_path.parent / base.name)
            self._replicate_base(project, base.stem.removeprefix("base-"))
        with (
            closing(self._files.log(restored / "log.db", read_only=True)) as reader,
            self._new_files(databases) as pipeline,
        ):
            for records, entry in read_entries(reader):
                pipeline.append_restored(records, entry)
            summary = ProjectSummary(pipeline.position.version, databases.size(), pipeline.updated)
        self._files.sync_folder(databases.data_path.parent)
        self._files.remove_folder(restored)
        return summary

    def check_replaceable(self) -> None:
        """The other nodes have the old log."""
        raise Rejected("invalid", "in a cluster, restore the project under a new name, then rename both")

    def keep_only_log(self, project: str) -> bool:
        """Entries of other nodes may need the rows at any time."""
        return False

    def has_unapplied(self, project: str) -> bool:
        return self._cluster.apply_queue(project).peek() is not None

    def set_aside_files(self, project: str) -> None:
        """Set the log and database of a closed project aside, replacing older ones, and delete its snapshots."""
        self.close_and_rename(project, ".diverged")
        databases = self._databases(project)
        self._files.make_folder(databases.data_path.parent)
        with system.replacing(databases.data_path.parent):
            self._files.remove_folder(databases.data_path.parent / FOLDER)
        self._files.sync_folder(databases.data_path.parent)
        self._snapshot_stores.remove(project)

    def withdraw(self, project: str, fault: ReplicaFault) -> None:
        """Mark a replica as out of service, durably."""
        marker = self._data / WITHDRAWN_FOLDER / project
        content = msgspec.json.encode(fault)
        if self._files.read(marker) != content:
            self._files.make_folder(marker.parent)
            self._files.write(marker, content)

    def restore_to_service(self, project: str) -> None:
        """Remove the mark of `withdraw`, durably."""
        self._files.remove(self._data / WITHDRAWN_FOLDER / project)

    def withdrawn(self) -> dict[str, ReplicaFault]:
        """The projects marked by `withdraw`, with the reasons."""
        return {marker.name: _read_fault(marker) for marker in withdrawn_markers(self._data)}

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
        self._files.remove_folder(self._data / RESTORE_FOLDER)  # of an interrupted restore, which is not continued
        if (self._data / REFETCH_MARKER).exists():
            self.set_aside_files(CATALOG_ID)
            self._files.unlink(self._data / "synced-index")
            self._files.unlink(self._data / REFETCH_MARKER)

    def _open(self, databases: ProjectDatabases, workers: Workers | None) -> Project:
        project = databases.project
        first = self._cluster.apply_queue(project).peek()
        if first is None and (not databases.log_path.exists() or databases.version() == 0):
            # Entries lost in a power cut will be resent. Opening the files now would store an empty epoch for good.
            raise FilesNotHere(project)
        if project == CATALOG_ID and first is not None and first.seq == 1:
            self._remove_if_empty(databases)  # this node may have tried to create it too, with another epoch
        self._files.make_folder(databases.data_path.parent)
        pipeline = self._open_pipeline(databases, "" if first is None else first.epoch)
        try:
            pipeline.catch_up()
            check_version(databases, pipeline.position.version)
            self._files.sync_folder(databases.data_path.parent)
            return self._build_project(pipeline, databases, workers)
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

    @contextmanager
    def _new_files(self, databases: ProjectDatabases) -> Iterator[WritePipeline]:
        """The calling thread waits for the cluster itself, so it needs no wake-up calls."""
        apply_queue = self._cluster.apply_queue(databases.project)
        apply_queue.subscribe(lambda: None)
        try:
            with super()._new_files(databases) as pipeline:
                yield pipeline
        finally:
            apply_queue.unsubscribe()

    def _replicate_base(self, project: str, base: str) -> None:
        self._cluster.host.replicate_base(project, base)

    def _open_pipeline(self, databases: ProjectDatabases, epoch: str) -> WritePipeline:
        project = databases.project
        apply_queue = self._cluster.apply_queue(project)
        replicator = self._fenced(self._cluster, project)
        return open_pipeline(databases, replicator, self._functions_of(project), epoch, apply_queue)


def withdrawn_markers(data: Path) -> list[Path]:
    """The files that `ReplicaFolders.withdraw` has completed in a data directory."""
    return sorted(marker for marker in (data / WITHDRAWN_FOLDER).glob("*") if is_project_id(marker.name))


def _read_fault(marker: Path) -> ReplicaFault:
    """A damaged marker may have said that the files are incomplete, so they are not trusted."""
    try:
        return msgspec.json.decode(marker.read_bytes(), type=ReplicaFault)
    except (msgspec.DecodeError, UnicodeError):
        return ReplicaFault(f"its file in the folder `{WITHDRAWN_FOLDER}` is damaged", is_being_copied=True)
