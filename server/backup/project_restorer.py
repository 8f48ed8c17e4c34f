"""Restore a project's files from a backup to a separate folder (SPEC A3). Blocking.

The complete log is restored first, verifying the digest of each entry. The rows come from the newest snapshot within
the log, followed by the entries after it. If a snapshot is damaged, restoring takes longer, using an older snapshot or
the whole log.
"""

from __future__ import annotations

import errno
import logging
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime
from hashlib import sha256
from itertools import islice
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..catalog.project_folders import COMPLETE_MARKER
from ..common.errors import Damaged, NotFound, ShareliteError
from ..common.names import folded, is_project_id, split_project_name
from ..common.slots import slot_of_workspace
from ..common.sqlite_errors import is_damage
from ..storage.files import Files
from ..storage.object_store import ObjectNotFound, ObjectStore, in_parallel
from ..storage.project_databases import ProjectDatabases
from ..sync.log import digests
from ..sync.log.apply_changes import POSITION, DatabaseWriter, Mismatch
from ..sync.log.log_entry import LogRecord, entry_time
from ..sync.log.log_recovery import bases_of, catch_up_with_log
from ..sync.log.project_log import ProjectLog, last_commit_time, last_lost_entry
from ..sync.stored_tables import read_tables
from .backup_layout import (
    PROJECTS,
    BackupIndex,
    ChunkList,
    FormerLog,
    LogSegment,
    StoredSnapshot,
    StoredStart,
    base_key,
    chunk_key,
    decode,
    index_key,
)
from .backup_parts import ProjectCopies, all_parts, newest_index
from .log_segments import LogRow, unpack
from .restore_point import RestorePoint, records_up_to

logger = logging.getLogger(__name__)

#: Segments to prefetch, and records to write at a time.
PREFETCH = 4
ENTRIES_PER_TRANSACTION = 2_000
WAL_PAGES = 4_000
EPOCH = "SELECT epoch FROM identity"
SET_IDENTITY = 'UPDATE "_sharelite" SET project=?, epoch=?, log_digest=? WHERE id=1'

#: Progress callback. Called with a description and the number of steps, then with None and the number of steps
#: completed.
Progress = Callable[[str | None, int], None]


class Unrestorable(ShareliteError):
    """The requested version is not in the backup, or is incomplete."""

    code = "unrestorable"


class NotCreatedYet(Unrestorable):
    """The requested time is before the project's first commit."""


class RestoreResult(Struct, frozen=True):
    """The restored files of a project. `unreadable` lists the versions of snapshots that could not be read.
    `is_later`: the requested point was dropped, and this is the oldest version after it. `committed`: the time of the
    version, in ms since 1970. `incomplete_assets`: the ids of those whose pieces the backup has lost."""

    version: int
    seq: int
    snapshot: int
    unreadable: tuple[int, ...] = ()
    is_later: bool = False
    committed: int = 0
    incomplete_assets: tuple[str, ...] = ()


def no_progress(what: str | None, steps: int) -> None: ...


def all_projects(backup: ObjectStore) -> list[BackupIndex]:
    """All projects in one part of the backup, sorted by name. Lists the objects of the storage."""
    return sorted(_read_indexes(backup), key=lambda each: (each.label, -each.at))


def _read_indexes(backup: ObjectStore, slot: str = "") -> Iterator[BackupIndex]:
    names = (each.name for each in backup.names(PROJECTS + slot) if each.name.endswith("/project.json"))
    return in_parallel(lambda name: decode(backup.get(name), BackupIndex, name), names)


def find_project(backup: ObjectStore, project: str) -> BackupIndex:
    """Find the newest copy of a project in any part, by ID, name or `workspace/name`. Among deleted projects with the
    same name, returns the most recent.

    Raises NotFound, and Unrestorable if several existing projects have this name.
    """
    if is_project_id(project):
        return ProjectCopies(backup, project).index
    workspace, name = split_project_name(project)
    copies: dict[str, list[BackupIndex]] = {}
    for part in all_parts(backup).values():
        for index in _read_indexes(part, slot_of_workspace(workspace)):
            copies.setdefault(index.id, []).append(index)
    matches = [
        each
        for each in map(newest_index, copies.values())
        if name and (each.workspace, folded(each.name)) == (workspace, folded(name))
    ]
    if not matches:
        raise NotFound("project in the backup", project)
    existing = [f"{each.id} (version {each.version})" for each in matches if not each.expires]
    if len(existing) > 1:
        raise Unrestorable(f"the backup has several projects {project!r}; use one of their ids: {', '.join(existing)}")
    return min(matches, key=lambda each: (each.expires, -each.at))


def fetch_rows(backup: ObjectStore, files: Files, project: str, folder: Path) -> int:
    """Fetch the newest snapshot as data.db, for a project that has only its log in the folder. Returns the snapshot's
    version.

    Opening the project then applies the rest of the log, and verifies that the rows match. Raises Unrestorable.
    """
    index = decode(backup.get(index_key(project)), BackupIndex, project)
    with closing(files.log(folder / "log.db", read_only=True)) as reader:
        ((epoch,),) = reader.execute(EPOCH).fetchall()
    if index.epoch != epoch or not index.snapshots:
        raise Unrestorable(f"the backup has no snapshot of this log of project {index.label!r}")
    snapshot = index.snapshots[-1]
    temporary = folder / "data.db.part"
    try:
        document = decode(backup.get(snapshot.name), ChunkList, snapshot.name)
        Restorer(backup, files, index).assemble(document, temporary, "rows")
        files.sync_file(temporary)
        files.move(temporary, folder / "data.db")
    finally:
        temporary.unlink(missing_ok=True)
    return snapshot.version


def _is_before(point: RestorePoint, start: StoredStart) -> bool:
    if point.version is not None and point.version < start.version:
        return True
    return point.at is not None and point.at < entry_time(start.record)


class Restorer:
    """Restores one project."""

    def __init__(self, backup: ObjectStore, files: Files, index: BackupIndex, progress: Progress = no_progress) -> None:
        self._backup = backup
        self._files = files
        self._index = index
        self._progress = progress

    def restore(
        self, point: RestorePoint, folder: Path, id: str, epoch: str, *, or_oldest: bool = False
    ) -> RestoreResult:
        """Restore the project to a new folder, with a new `id` and `epoch`. Replaces an existing folder. With
        `or_oldest`, a point in the dropped history stands for the oldest version that remains.

        Raises Unrestorable, ObjectStoreError, OSError and apsw errors, and then removes the folder.
        """
        log: BackupIndex | FormerLog = self._index
        if point.at is not None:
            log = next((former for former in self._index.former if point.at < former.at), log)
        self._segments = log.log
        self._start = log.start
        is_later = False
        if log.start is not None and _is_before(point, log.start):
            if not or_oldest:
                raise self._dropped(log.start)
            point = RestorePoint(version=log.start.version)
            is_later = True
        self._files.remove_folder(folder)
        self._files.make_folder(folder)
        try:
            # Logs are compressed about five times.
            needed = 5 * sum(segment.size for segment in log.log) + (log.snapshots[-1].size if log.snapshots else 0)
            if (free := shutil.disk_usage(folder).free) < needed:
                space = f"about {needed >> 20:,} MiB are needed, and {free >> 20:,} MiB are free"
                raise Unrestorable(f"not enough disk space for project {self._index.label!r}: {space}")
            restored = self._restore_files(point, ProjectDatabases(self._files, folder, id), epoch, log.snapshots)
            for path in folder.iterdir():
                self._files.sync_file(path)
            self._files.write(folder / COMPLETE_MARKER, b"")
            return replace(restored, is_later=is_later)
        except BaseException as problem:
            self._files.remove_folder(folder)
            if isinstance(problem, apsw.FullError) or getattr(problem, "errno", None) in (errno.ENOSPC, errno.EDQUOT):
                raise Unrestorable(
                    f"project {self._index.label!r}: the disk is full, and nothing was restored"
                ) from problem
            raise

    def _dropped(self, start: StoredStart) -> Unrestorable:
        when = datetime.fromtimestamp(entry_time(start.record) / 1000, UTC).isoformat(timespec="milliseconds")
        return Unrestorable(
            f"project {self._index.label!r}: its earlier history was dropped; "
            f"the oldest version that can be restored is {start.version}, of {when}"
        )

    def _restore_files(
        self, point: RestorePoint, databases: ProjectDatabases, epoch: str, snapshots: Sequence[StoredSnapshot]
    ) -> RestoreResult:
        name = self._index.label
        folder = databases.log_path.parent
        log = ProjectLog(databases.log(), databases.project, epoch, str(databases.log_path))
        try:
            self._progress("log", sum(segment.last - segment.first + 1 for segment in self._segments))
            if self._start is not None:
                start = LogRecord(self._start.seq, "start", self._start.version, self._start.record)
                self._restore_base(start, folder)
                log.start_at(start)
            records = records_up_to(self._rows(log.position.digest), point)
            while batch := list(islice(records, ENTRIES_PER_TRANSACTION)):
                self._restore_base(batch[0], folder)
                log.receive_all(batch)
                if databases.wal_pages() > WAL_PAGES:
                    databases.checkpoint()
                self._progress(None, len(batch))
            version = log.position.version
            if version == 0:
                raise NotCreatedYet(f"project {name!r} did not exist yet at that time")
            if point.version is not None and version < point.version:
                raise Unrestorable(
                    f"project {name!r} has no version {point.version} in the backup; the newest is {version}"
                )
            with closing(databases.log_reader()) as reader:
                committed = last_commit_time(reader)
                if last_lost_entry(reader):
                    databases.mark_history_lost()
            snapshot, unreadable = self._restore_rows(databases, log, snapshots)
            apply = self._apply_log(databases, log)
            if not snapshot and apply.position.seq:
                logger.info("project %s: rebuilding the rows from the whole log", name)
            for path in folder.glob("data.db.damaged-*"):  # a snapshot that does not match the log
                path.unlink()
            with closing(databases.data("read")) as reader:
                if digests.database_digest(reader, read_tables(reader).values()) != apply.row_digest:
                    raise Unrestorable(f"project {name!r}: its rows do not match their digest")
            databases.truncate_wal()
            return RestoreResult(version, log.position.seq, snapshot, unreadable, committed=committed)
        finally:
            databases.close()

    def _apply_log(self, databases: ProjectDatabases, log: ProjectLog) -> DatabaseWriter:
        """Bring the rows to the end of the log. Raises Unrestorable, with the newest version that can be restored."""
        try:
            return catch_up_with_log(databases, log)
        except Mismatch as problem:
            version = DatabaseWriter(databases.writer(), log.project, log.epoch).position.version
            advice = f"; version {version} can" if version else ""
            raise Unrestorable(
                f"project {self._index.label!r}: {problem}: versions from {version + 1} on cannot be restored{advice}"
            ) from problem

    def _rows(self, before: bytes) -> Iterator[LogRow]:
        """The records of all segments. `before`: the log digest before them."""
        for segment, content in in_parallel(lambda segment: (segment, self._fetch(segment)), self._segments, PREFETCH):
            try:
                yield from unpack(content, segment, before)
            except Damaged as problem:
                raise self._unrestorable(segment, str(problem)) from problem
            before = bytes.fromhex(segment.digest)

    def _fetch(self, segment: LogSegment) -> bytes:
        """Fetch a segment. Raises Unrestorable and ObjectStoreError."""
        try:
            return self._backup.get(segment.name)
        except ObjectNotFound as problem:
            raise self._unrestorable(segment, str(problem)) from problem

    def _unrestorable(self, segment: LogSegment, why: str) -> Unrestorable:
        """Build an error that says which versions are lost and which can still be restored."""
        before = max((earlier.version for earlier in self._segments if earlier.last < segment.first), default=0)
        affected = f"versions {before + 1} to {segment.version} and later ones cannot be restored"
        advice = f"; version {before} can" if before else ""
        return Unrestorable(f"project {self._index.label!r}: {why}: {affected}{advice}")

    def _restore_base(self, first: LogRecord, folder: Path) -> None:
        """Restore the files on which the log is based, before writing the record that refers to them."""
        for base in bases_of(first.kind, first.body):
            name = base_key(self._index.id, base.hash)
            path = folder / f"base-{base.hash}.db"
            chunk_list = decode(self._backup.get(name), ChunkList, name)
            found = self.assemble(chunk_list, path, "base")
            if base.snapshot:
                found = sha256(b"".join(map(bytes.fromhex, chunk_list.chunks))).hexdigest()
            if found != base.hash:
                raise Unrestorable(f"{name}: its chunks do not match the hash {base.hash}")

    def _restore_rows(
        self, databases: ProjectDatabases, log: ProjectLog, snapshots: Sequence[StoredSnapshot]
    ) -> tuple[int, tuple[int, ...]]:
        """Restore the newest readable snapshot within the log as data.db. Returns its version (0 if there is none), and
        the versions of unreadable snapshots."""
        unreadable: list[int] = []
        for snapshot in reversed(snapshots):
            chained = log.digest_at(snapshot.seq)
            if chained is None:
                continue
            try:
                document = decode(self._backup.get(snapshot.name), ChunkList, snapshot.name)
                self.assemble(document, databases.data_path, f"rows of version {snapshot.version}")
                with closing(self._files.data(databases.data_path, "apply")) as connection:
                    row: Any = connection.execute(POSITION).fetchone()
                    if int.from_bytes(row[0], "big") != snapshot.seq:
                        raise Damaged("data.db", f"does not match entry {snapshot.seq}")
                    connection.execute(SET_IDENTITY, (log.project, log.epoch, chained))
                return snapshot.version, tuple(unreadable)
            except (Damaged, ObjectNotFound, apsw.Error) as problem:
                if isinstance(problem, apsw.Error) and not is_damage(problem):
                    raise
                logger.warning(
                    "project %s: the snapshot of version %d: %s", self._index.label, snapshot.version, problem
                )
                unreadable.append(snapshot.version)
                for path in databases.data_path.parent.glob("data.db*"):
                    path.unlink()
        return 0, tuple(unreadable)

    def assemble(self, document: ChunkList, path: Path, what: str) -> str:
        """Assemble a file from its chunks, verifying each. Returns the SHA-256 of the file."""
        self._progress(what, len(document.chunks))
        found = sha256()
        with open(path, "wb") as file:
            for content in in_parallel(self._chunk, document.chunks):
                found.update(content)
                file.write(content)
                self._progress(None, 1)
            if file.tell() != document.size:
                raise Damaged(path.name, f"has {file.tell()} bytes in the backup, not {document.size}")
        return found.hexdigest()

    def _chunk(self, name: str) -> bytes:
        content = self._backup.get(chunk_key(name))
        if sha256(content).hexdigest() != name:
            raise Damaged(chunk_key(name), "is damaged")
        return content
