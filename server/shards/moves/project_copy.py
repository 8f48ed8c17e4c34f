"""Brings the copy of one project up to a state that its shard has described. It blocks; run it on a worker.

The log comes in pages, as between the nodes of a cluster, and is checked against its digests. The rows begin as the
newest snapshot, and follow the log as after a crash. A copy continues where it has stopped, so repeating it is cheap.
"""

from __future__ import annotations

import logging
from contextlib import closing
from pathlib import Path
from typing import Protocol

from ...cluster.node_messages import AnswerT
from ...common.errors import Damaged, NotFound
from ...replication.base_files import base_hashes
from ...replication.file_copies import append_page
from ...storage.files import Files
from ...storage.project_databases import ERASING_MARKER, ProjectDatabases
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.manifest import Manifest, SnapshotName, decode, encode, read_manifest
from ...storage.snapshots.snapshot_store import BASE_SNAPSHOT, FOLDER
from ...sync.log.log_recovery import catch_up_with_log
from ...sync.log.project_log import ProjectLog
from ..shard_client import ShardMessage
from .project_source import (
    CHUNKS_PER_ANSWER,
    MARKERS,
    FetchProjectChunks,
    FetchProjectFile,
    FetchProjectLog,
    ProjectState,
)

logger = logging.getLogger(__name__)


class AskSource(Protocol):
    """Sends a message to the source of a move, and blocks until it has answered. Raises ShareliteError."""

    def __call__(self, message: ShardMessage[AnswerT], /) -> AnswerT: ...


class OtherLog(Damaged):
    """The copy cannot continue with the source's log, which was restored from a backup or has lost entries."""

    def __init__(self, path: Path) -> None:
        super().__init__(str(path), "the project was replaced while it was being copied")


class ProjectCopy:
    """`files` must sync each commit to a log."""

    def __init__(self, files: Files, chunks: ChunkStore, folder: Path, state: ProjectState, ask: AskSource) -> None:
        self._files = files
        self._chunks = chunks
        self._folder = folder
        self._state = state
        self._ask = ask

    def update(self, is_paused: bool) -> None:
        """Afterwards the copy is durable. `is_paused`: clients wait, so the last entries are applied to the rows only
        when the project opens. Raises ShareliteError, Mismatch, OSError and apsw errors."""
        try:
            self._update(is_paused)
        except OtherLog:
            self._files.remove_folder(self._folder)
            self._update(is_paused)

    def _update(self, is_paused: bool) -> None:
        state = self._state
        self._files.make_folder(self._folder)
        with closing(ProjectDatabases(self._files, self._folder, state.id, self._chunks)) as databases:
            log = ProjectLog(databases.log(), state.id, state.epoch, str(databases.log_path))
            is_new = log.position.seq == 0
            self._copy_log(log, databases.log_path)
            if is_paused and log.position.seq != state.seq:
                raise OtherLog(databases.log_path)
            snapshots = self._copy_snapshots()
            self._copy_markers(has_remains=not is_new or log.dropped_version > log.start_version)
            if state.has_rows and snapshots and not databases.data_path.exists():
                self._chunks.assemble(read_manifest(snapshots[-1]), databases.data_path)
            if state.has_rows and (state.last_lost or not is_paused):  # after a loss, this proves that it has the rows
                catch_up_with_log(databases, log)
            if not is_paused:
                databases.truncate_wal()
        self._files.sync_folder(self._folder)

    def _copy_log(self, log: ProjectLog, path: Path) -> None:
        state = self._state
        if log.epoch != state.epoch or 0 < log.position.seq < state.last_lost:
            raise OtherLog(path)
        while log.position.seq < state.seq:
            page = self._ask(FetchProjectLog(state.id, log.position.seq))
            if page.epoch != log.epoch or not page.continues(log.position.digest):
                raise OtherLog(path)
            append_page(self._files, log, path, page, self._copy_base)
        if log.digest_at(state.seq) != state.digest and log.start_seq <= state.seq:
            raise OtherLog(path)

    def _copy_markers(self, has_remains: bool) -> None:
        """`has_remains`: the copy may have history that the source has erased."""
        for name in MARKERS:
            path = self._folder / name
            if name in self._state.markers and not path.exists():
                self._files.write(path, b"")
            elif name not in self._state.markers and not (name == ERASING_MARKER and has_remains):
                self._files.remove(path)

    def _copy_base(self, project: str, base: str) -> None:
        path = self._folder / f"base-{base}.db"
        manifest_path = path.with_suffix(BASE_SNAPSHOT)
        if path.exists() or manifest_path.exists() or self._copy_snapshot(manifest_path, base):
            return
        partial = path.with_name(path.name + ".part")
        with self._files.write_large(partial) as file:
            while piece := self._ask(FetchProjectFile(project, path.name, file.tell())):
                file.write(piece.content)
                if file.tell() >= piece.size:
                    break
            else:
                raise NotFound("base of the log", base)
        if base not in base_hashes(partial):
            raise Damaged(str(path), "does not match its hash")
        self._files.move(partial, path)

    def _copy_snapshots(self) -> list[Path]:
        """Keep the same snapshots as the source, so that their URLs stay valid. Returns them, oldest first."""
        folder = self._folder / FOLDER
        wanted = {folder / str(name): name for name in self._state.snapshots}
        for retired in set(folder.glob("*")) - wanted.keys():
            self._files.remove(retired)
        if wanted:
            self._files.make_folder(folder)
        return [path for path, name in wanted.items() if path.exists() or self._try_snapshot(path, name)]

    def _try_snapshot(self, path: Path, name: SnapshotName) -> bool:
        """The log can rebuild a snapshot, so a damaged one must not stop a move."""
        try:
            return self._copy_snapshot(path, name.hash)
        except Damaged as problem:
            logger.warning("project %s moves without the snapshot %s: %s", self._state.id, name, problem)
            return False

    def _copy_snapshot(self, path: Path, hash: str) -> bool:
        """Copy a manifest and its chunks. False if the source does not have the manifest. Raises Damaged."""
        name = path.relative_to(self._folder).as_posix()
        content = b""
        while piece := self._ask(FetchProjectFile(self._state.id, name, len(content))):
            content += piece.content
            if len(content) >= piece.size:
                break
        else:
            return False
        manifest = decode(content, name)
        if manifest.hash != hash:
            raise Damaged(name, "belongs to another snapshot")
        with self._chunks.batch(everything=True):  # until the manifest refers to the chunks
            self._copy_chunks(manifest, name)
            self._files.write(path, encode(manifest))
        return True

    def _copy_chunks(self, manifest: Manifest, name: str) -> None:
        missing = self._chunks.missing(manifest.chunk(index) for index in range(manifest.count()))
        with self._chunks.batch() as batch:
            for start in range(0, len(missing), CHUNKS_PER_ANSWER):
                hashes = missing[start : start + CHUNKS_PER_ANSWER]
                found = self._ask(FetchProjectChunks(hashes))
                if [content and batch.put(content) for content in found] != hashes:
                    raise Damaged(name, "a chunk is missing or damaged")
            batch.finish()
