"""Upload a project's log and newest snapshot to the backup (SPEC A1, A10). Blocking; reads files that the server has
open.

The order matters: first chunks, then the objects that refer to them, then `project.json`. After an interruption, the
next upload continues from what the backup contains.
"""

from __future__ import annotations

import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..catalog.project_folders import COMPLETE_MARKER
from ..catalog.project_index import WAS_DELETED
from ..common.errors import Damaged, ShareliteError, Unavailable
from ..common.model import Base
from ..common.names import CATALOG_ID, DEFAULT_WORKSPACE
from ..common.slots import slot_of_id
from ..common.sqlite_errors import is_damage
from ..config import BackupPolicy
from ..platforms import system
from ..storage.checksums import PAGE_SIZE
from ..storage.files import Files
from ..storage.object_store import ObjectNotFound, ObjectStore, ObjectStoreError, in_parallel
from ..storage.project_databases import HISTORY_LOST_MARKER
from ..storage.snapshots.chunk_store import ChunkStore
from ..storage.snapshots.manifest import CHUNK, Manifest, SnapshotHash, read_manifest
from ..storage.snapshots.snapshot_store import BASE_SNAPSHOT
from ..sync.log import digests, log_entry
from ..sync.log.apply_changes import POSITION, describe_file_error
from ..sync.log.dropped_history import read_cut, read_start
from ..sync.log.log_entry import LogRecord
from ..sync.log.log_recovery import bases_of
from ..sync.log.project_log import (
    first_digest,
    last_commit_time,
    last_complete_position,
    last_lost_entry,
    read_records,
)
from .backup_layout import (
    FORMAT,
    PROJECTS,
    ROOT,
    BackupIndex,
    ChunkList,
    FormerLog,
    LogSegment,
    StoredMember,
    StoredSnapshot,
    StoredStart,
    base_key,
    chunk_key,
    chunk_list,
    decode,
    encode,
    index_key,
    segment_key,
    snapshot_key,
    start_seq,
    start_version,
)
from .backup_retention import DAY, expired_snapshots, retained_logs
from .log_segments import PAGE_BYTES, LogRow, follows, pack, segments_to_merge

EPOCH = "SELECT epoch FROM identity"
DIGEST_AT = "SELECT digest FROM entries WHERE seq=?"
IS_LOST = "SELECT 1 FROM entries WHERE seq=? AND kind='lost'"
FIRST = "SELECT body FROM entries WHERE seq=1 AND kind='base'"
HAS_LEFT = "SELECT 1 FROM slot WHERE id=? AND state='left'"
#: Parallel chunk uploads per project.
CONCURRENCY = 8
#: Chunks uploaded within this many seconds are not uploaded again, because garbage collection keeps them. The second
#: value limits how many are remembered.
REUPLOAD_SECONDS = 3600.0
MAX_REMEMBERED = 200_000
#: Indexes that are remembered after they were written.
MAX_WRITTEN = 1_000


class UploadTask(Struct, frozen=True):
    """A project to upload. `folder` holds its files. `snapshot` is the path of its newest manifest, which is protected
    until the upload ends. With `is_shared`, other nodes write to the backup too, so it may be ahead of this node.
    `is_vacant`: this is the catalog of a shard without slots, which may be removed at any time."""

    id: str
    folder: str
    name: str
    contract: str | None = None
    public: bool | str = False
    created: int = 0
    by: str = ""
    snapshot: str | None = None
    is_shared: bool = False
    workspace: str = DEFAULT_WORKSPACE
    title: str = ""
    meta: str = "{}"
    members: tuple[StoredMember, ...] = ()
    is_vacant: bool = False


class UploadReport(Struct, frozen=True):
    """What the backup contains of a project after an upload."""

    seq: int
    version: int
    snapshot: int
    start_version: int = 0


class BackupConflict(ObjectStoreError):
    """The backup contains a different continuation of this log. It is left unchanged."""

    code = "backup_conflict"

    def __init__(self, where: str, task: UploadTask, why: str) -> None:
        advice = "is this data directory an older copy, or the backup that of another server? Use another backup"
        super().__init__(where, f"project {task.name or task.id!r} {why}", advice)


class BackupIndexChanged(ShareliteError):
    """Another server has changed the project's index since this upload began. It is left unchanged."""

    code = "backup_superseded"

    def __init__(self, name: str) -> None:
        self.name = name

    def __str__(self) -> str:
        return f"another server has backed up or deleted project {self.name!r} at the same time"


class Uploader:
    """Uploads the projects of a data directory. Threads may upload different projects in parallel."""

    def __init__(self, backup: ObjectStore, files: Files, data: Path, policy: BackupPolicy) -> None:
        self._backup = backup
        self._files = files
        self._policy = policy
        self._chunks = ChunkStore(files, data / "chunks")
        #: Last written documents, because a store may return an outdated object.
        self._written = OrderedDict[str, BackupIndex]()
        self._uploaded_at: dict[str, float] = {}
        self._reupload_seconds = min(REUPLOAD_SECONDS, policy.grace_seconds / 2)

    def upload(self, task: UploadTask, check: Callable[[], None] = lambda: None) -> UploadReport:
        """Upload all new log entries. `check` raises an exception if the upload was cancelled. Raises ObjectStoreError,
        BackupIndexChanged, Damaged, apsw errors and OSError."""
        address = self._backup.address
        with self._reading_log(Path(task.folder)) as reader:
            ((epoch,),) = reader.execute(EPOCH).fetchall()
            end = last_complete_position(reader)
            found = self._find_index(task, str(epoch), first_digest(reader).hex())
            if found.seq > end.seq and task.is_shared:
                return _report(found)
            if found.seq > end.seq:
                raise BackupConflict(address, task, f"is at entry {found.seq} in the backup, but at {end.seq} here")
            start = read_start(reader)
            cut = read_cut(reader)
            is_kept = found.seq >= (1 if start is None else start.seq)
            is_comparable = is_kept and not reader.execute(IS_LOST, (found.seq,)).get
            if is_comparable and _digest_at(reader, found.seq) != found.digest:
                raise BackupConflict(address, task, f"has a different entry {found.seq} in the backup")
            former = found.former
            if former and (root := self._backup.stat(ROOT)) is not None:  # written by each garbage collection
                former = retained_logs(former, self._policy, root.at)
            index = replace(
                found, name=task.name, contract=task.contract, public=task.public, created=task.created, by=task.by,
                workspace=task.workspace, title=task.title, meta=task.meta, members=task.members, deleted=None,
                moved=(found.moved or _now()) if task.is_vacant else None, former=former,
            )  # fmt: skip
            write = partial(self._write, found=found, check=check)
            if start is None:
                index = self._upload_base(task, index, reader)
            elif log_entry.decode(start.body).base_version > start_version(index):
                index = self._upload_start(task, index, reader, start, start.seq if cut is None else cut.decided)
            index = self._upload_log(task, index, reader, end.seq, write)
            index = replace(index, updated=last_commit_time(reader))
            if task.id == CATALOG_ID and (Path(task.folder) / HISTORY_LOST_MARKER).exists():
                index = self._upload_catalog_rows(task, index, last_lost_entry(reader))
        written = found
        if index != found and task.snapshot is not None:  # the log does not wait for the snapshot
            index = written = write(index)
        index = self._upload_snapshot(task, index, 0 if cut is None else cut.decided)
        if index != written:
            write(index)
        return _report(index)

    def reports(self, projects: Sequence[str]) -> dict[str, UploadReport]:
        """What the backup contains of these projects. Those that it lacks are left out."""

        def read(project: str) -> BackupIndex | None:
            try:
                return self._read(project)
            except ObjectNotFound:
                return None

        return {index.id: _report(index) for index in in_parallel(read, projects) if index is not None}

    def delete(self, project: str) -> None:
        """Mark a project as deleted. It can still be restored for some time."""
        self._start_retention(project, deleted=_now())

    def mark_moved(self, slot: str) -> None:
        """Note that another shard has backed up the projects of a slot."""
        list(in_parallel(partial(self._start_retention, moved=_now()), self._projects(slot), CONCURRENCY))

    def _projects(self, slot: str = "") -> Iterator[str]:
        for stored in self._backup.names(PROJECTS + slot):
            project = stored.name.split("/")[1]
            if stored.name == index_key(project) and project != CATALOG_ID:
                yield project

    def _start_retention(self, project: str, **mark: int) -> None:
        """The retention period begins with the last write of the index, so it is marked only once."""
        try:
            index = self._read(project)
        except ObjectNotFound:
            return
        if not index.expires:
            self._write(replace(index, **mark), index)

    def delete_missed(self, catalog: Path) -> None:
        """Mark all projects that this server's catalog has deleted or given away, in case the server was killed before
        it reported that. Projects of other servers are not affected."""
        for project in self._projects():
            if self._has_row(catalog, WAS_DELETED, project):
                self.delete(project)
            elif self._has_row(catalog, HAS_LEFT, slot_of_id(project)):
                self._start_retention(project, moved=_now())

    def _has_row(self, catalog: Path, sql: str, key: str) -> bool:
        with system.using(catalog), closing(self._files.data(catalog / "data.db", "read")) as rows:
            return bool(rows.execute(sql, (key,)).get)

    @contextmanager
    def _reading_log(self, folder: Path) -> Iterator[apsw.Connection]:
        """Raises Damaged also for a damaged page."""
        try:
            with self._files.reading_log(folder) as reader:
                yield reader
        except apsw.Error as problem:
            if is_damage(problem):
                raise Damaged(str(folder / "log.db"), describe_file_error(problem)) from problem
            raise

    def _read(self, project: str) -> BackupIndex:
        """Read a project's index. Raises ObjectNotFound."""
        name = index_key(project)
        return decode(self._backup.get(name), BackupIndex, name)

    def _find_index(self, task: UploadTask, epoch: str, first: str) -> BackupIndex:
        """The backup's index for this log, or a new one. Raises BackupConflict."""
        new = BackupIndex(FORMAT, task.id, task.name, epoch, digest=digests.START.hex(), first=first)
        written = self._written.get(task.id)
        try:
            index = self._read(task.id)
        except ObjectNotFound:
            index = new
        if written is not None and written.epoch == epoch and written.at > index.at:
            missing = {segment.name for segment in written.log} - {segment.name for segment in index.log}
            if all(self._backup.stat(name) is not None for name in missing):
                index = self._write(written, index)  # write it again, so that other readers see it
        if index.moved is not None and self._has_expired(task.id):  # garbage collection may have removed some objects
            self._backup.delete(index_key(task.id))
            self._written.pop(task.id, None)
            return new
        if index.epoch == epoch:
            return index
        is_vacated = task.id == CATALOG_ID and index.moved is not None  # a new shard has the number of a drained one
        if index.first != first and not is_vacated:
            raise BackupConflict(self._backup.address, task, "is a different project in the backup")
        if epoch in {former.epoch for former in index.former}:
            raise BackupConflict(self._backup.address, task, "has a later log in the backup")
        marker = Path(task.folder) / COMPLETE_MARKER  # states when this log replaced the former one, perhaps long ago
        replaced = int((marker.read_text("utf-8") if marker.exists() else "") or _now())
        former = FormerLog(index.epoch, replaced, index.log, index.snapshots, index.start)
        return replace(new, former=(*index.former, former), base=index.base, deleted=index.deleted, moved=index.moved)

    def _has_expired(self, project: str) -> bool:
        stored = self._backup.stat(index_key(project))
        return stored is None or stored.at * 1000 < _now() - self._policy.days * DAY

    def _upload_base(self, task: UploadTask, index: BackupIndex, reader: apsw.Connection) -> BackupIndex:
        """Upload the imported file on which the log is based, if there is one."""
        row: Any = reader.execute(FIRST).fetchone()
        for base in () if row is None or index.start is not None else bases_of("base", row[0]):
            if index.base != base_key(task.id, base.hash):
                return replace(index, base=self._put_base(task, base))
        return index

    def _upload_start(
        self, task: UploadTask, index: BackupIndex, reader: apsw.Connection, start: LogRecord, clean_seq: int
    ) -> BackupIndex:
        """Begin the log with a start record, and release every object that may contain dropped history. `clean_seq`:
        the first entry whose snapshot has no remains of it."""
        assert start.version is not None, "a start record is complete"
        base_version = log_entry.decode(start.body).base_version
        files = tuple([self._put_base(task, base) for base in bases_of(start.kind, start.body)])
        log = [segment for segment in index.log if segment.last > start.seq]
        if log and log[0].first <= start.seq:
            log[0] = self._put_segment(index, _read_rows(reader, start.seq, log[0].last), start.version)
        if not log:
            digest = digests.chain(digests.START, start.body).hex()
            index = replace(index, seq=start.seq, version=start.version, digest=digest)
        return replace(
            index,
            start=StoredStart(start.seq, start.version, base_version, start.body, files),
            base=None,
            log=tuple(log),
            snapshots=tuple(each for each in index.snapshots if each.seq >= max(start.seq, clean_seq)),
            former=tuple(each for each in index.former if start_version(each) >= base_version),
        )

    def _put_base(self, task: UploadTask, base: Base) -> str:
        """Upload a file that the log names. Returns the name of its list of chunks."""
        name = base_key(task.id, base.hash)
        chunks = list(in_parallel(self._put_chunk, self._base_chunks(task, base), CONCURRENCY))
        self._backup.put(name, encode(ChunkList(FORMAT, task.id, base.size, chunks, hash=base.hash)))
        return name

    def _base_chunks(self, task: UploadTask, base: Base) -> Iterator[bytes]:
        """The chunks of a base file. Raises Damaged at the end if the hash does not match."""
        path = Path(task.folder) / f"base-{base.hash}.db"
        if base.snapshot and path.with_suffix(BASE_SNAPSHOT).exists():
            manifest = read_manifest(path.with_suffix(BASE_SNAPSHOT))
            yield from (self._chunks.read(manifest.chunk(index)) for index in range(manifest.count()))
            return
        hash = SnapshotHash() if base.snapshot else sha256()
        with open(path, "rb") as file:
            while chunk := file.read(CHUNK):
                hash.update(chunk)
                yield chunk
        if hash.hexdigest() != base.hash:
            raise Damaged(str(path), f"is damaged: its hash is {hash.hexdigest()}")

    def _upload_log(
        self,
        task: UploadTask,
        index: BackupIndex,
        reader: apsw.Connection,
        end: int,
        write: Callable[[BackupIndex], BackupIndex],
    ) -> BackupIndex:
        """Upload the entries that the backup lacks. Small segments at its end are merged with them."""
        while index.seq < end:
            rows = _read_rows(reader, index.seq, end, PAGE_BYTES)
            content = pack(rows)
            merged = segments_to_merge(index.log, len(content))
            if merged and last_lost_entry(reader, index.log[-merged].first - 1):  # only the backup may still have it
                merged = 0
            if merged:
                rows = _read_rows(reader, index.log[-merged].first - 1, rows[-1].seq)
                content = pack(rows)
            segment = self._put_segment(index, rows, index.version, content)
            log = (*index.log[: len(index.log) - merged], segment)
            index = replace(index, seq=segment.last, version=segment.version, digest=segment.digest, log=log)
            if index.seq < end:
                write(index)
        return index

    def _put_segment(
        self, index: BackupIndex, rows: Sequence[LogRow], before: int, content: bytes | None = None
    ) -> LogSegment:
        """Upload records. `before`: the version before them; `content`: their packed form, if it is known."""
        content = content or pack(rows)
        name = segment_key(index.id, index.epoch, rows[0].seq, rows[-1].seq)
        version = max((row.version for row in rows if row.version is not None), default=before)
        self._backup.put(name, content)
        return LogSegment(name, rows[0].seq, rows[-1].seq, version, rows[-1].digest.hex(), len(content))

    def _upload_snapshot(self, task: UploadTask, index: BackupIndex, clean_seq: int) -> BackupIndex:
        """Upload the newest snapshot, if it is missing and not older than the entry `clean_seq`, and remove old ones
        from the index."""
        with system.using(task.folder):
            manifest = None if task.snapshot is None else read_manifest(task.snapshot)
        newest = index.snapshots[-1] if index.snapshots else None
        min_seq = max(clean_seq, start_seq(index), 0 if newest is None else newest.seq + 1)
        if manifest is not None and manifest.epoch == index.epoch and manifest.seq >= min_seq:
            uploaded = set[str]()
            if newest is not None:
                uploaded.update(decode(self._backup.get(newest.name), ChunkList, newest.name).chunks)
            new = [chunk for chunk in dict.fromkeys(chunk_list(manifest).chunks) if chunk not in uploaded]
            list(in_parallel(self._put_chunk, (self._chunks.read(bytes.fromhex(chunk)) for chunk in new), CONCURRENCY))
            index = self._add_snapshot(index, manifest)
        old = expired_snapshots(index.snapshots, self._policy, _now())
        return replace(index, snapshots=tuple(snapshot for snapshot in index.snapshots if snapshot not in old))

    def _upload_catalog_rows(self, task: UploadTask, index: BackupIndex, lost: int) -> BackupIndex:
        """The catalog has no snapshots, so upload its rows once if its log has lost the entry `lost`."""
        if index.snapshots and index.snapshots[-1].seq >= lost:
            return index
        with closing(self._files.data(Path(task.folder) / "data.db", "read")) as rows:
            rows.execute("BEGIN")
            position: Any = rows.execute(POSITION).fetchone()
            content = rows.serialize("main")
        seq, version = (int.from_bytes(each, "big") for each in position[:2])
        pieces = (content[start : start + CHUNK] for start in range(0, len(content), CHUNK))
        chunks = bytes.fromhex("".join(in_parallel(self._put_chunk, pieces, CONCURRENCY)))
        manifest = Manifest(FORMAT, task.id, index.epoch, version, seq, _now(), len(content), PAGE_SIZE, chunks)
        return self._add_snapshot(index, manifest)

    def _add_snapshot(self, index: BackupIndex, manifest: Manifest) -> BackupIndex:
        """Upload the list of a snapshot's chunks, which must be in the backup already."""
        name = snapshot_key(manifest)
        self._backup.put(name, encode(chunk_list(manifest)))
        stored = StoredSnapshot(name, manifest.seq, manifest.version, manifest.at, manifest.size, manifest.hash)
        return replace(index, snapshots=(*index.snapshots, stored))

    def _put_chunk(self, content: bytes) -> str:
        name = sha256(content).hexdigest()
        now = time.monotonic()
        if now - self._uploaded_at.get(name, -self._reupload_seconds) >= self._reupload_seconds:
            self._backup.put(chunk_key(name), content)
            if len(self._uploaded_at) >= MAX_REMEMBERED:
                self._uploaded_at.clear()
            self._uploaded_at[name] = now
        return name

    def _write(self, index: BackupIndex, found: BackupIndex, check: Callable[[], None] = lambda: None) -> BackupIndex:
        """Write a project's index. `found`: the one on which it is based. Raises BackupIndexChanged."""
        try:
            stored = self._read(index.id)
        except ObjectNotFound:
            stored = found
        was_given_up = stored.expires and not found.expires and not index.expires
        if _is_ahead(stored, index) or was_given_up:
            self._written.pop(index.id, None)
            raise BackupIndexChanged(index.label)
        check()
        index = replace(index, at=_now())
        self._backup.put(index_key(index.id), encode(index))
        self._written.pop(index.id, None)
        self._written[index.id] = index
        if len(self._written) > MAX_WRITTEN:
            self._written.popitem(last=False)
        return index


def _is_ahead(stored: BackupIndex, index: BackupIndex) -> bool:
    """Whether a stored index has anything that the other one lacks."""
    if stored.epoch != index.epoch:
        return index.epoch in {former.epoch for former in stored.former}
    if start_version(stored) != start_version(index):
        return start_version(stored) > start_version(index) or stored.seq > index.seq
    newest, own = (each.snapshots[-1].seq if each.snapshots else 0 for each in (stored, index))
    return stored.seq > index.seq or newest > own


def _digest_at(reader: apsw.Connection, seq: int) -> str:
    row: Any = reader.execute(DIGEST_AT, (seq,)).fetchone()
    return "" if row is None else str(row[0].hex())


def _read_rows(reader: apsw.Connection, after: int, last: int, max_bytes: int | None = None) -> list[LogRow]:
    """Records after an entry, up to another entry or a number of bytes. Raises Damaged if their digests do not match,
    so that a damaged log never reaches the backup."""
    rows: list[LogRow] = []
    while after < last and not (rows and max_bytes is not None):
        before, found = read_records(reader, after, PAGE_BYTES if max_bytes is None else max_bytes)
        if found and found[0][1] == "start":
            raise Unavailable("history was dropped during the upload")
        previous = digests.START if before is None else before
        for seq, kind, version, body, digest in found:
            if seq > last:
                break
            rows.append(LogRow(seq, kind, version, digest, body))
            if not follows(previous, rows[-1]):
                raise Damaged(reader.filename, f"entry {seq} is damaged")
            previous = digest
        after = rows[-1].seq
    return rows


def _report(index: BackupIndex) -> UploadReport:
    snapshot = index.snapshots[-1].version if index.snapshots else 0
    return UploadReport(index.seq, index.version, snapshot, start_version(index))


def _now() -> int:
    return time.time_ns() // 1_000_000
