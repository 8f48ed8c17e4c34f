"""Builds snapshots of past versions in a separate process (SPEC H1).

Call it on a reader thread: it blocks until the snapshot is ready. Commits continue meanwhile.
"""

from __future__ import annotations

import threading
from contextlib import closing, nullcontext
from typing import Any

from msgspec.structs import replace

from ...common.errors import Damaged, Rejected, Unavailable
from ...common.model import Base
from ...processes.worker_process import Cancelled, NoProgress, ProcessEnded, WorkerProcess
from ...storage.checksums import PAGE_SIZE
from ...storage.files import Files
from ...storage.project_databases import ProjectDatabases, read_contract
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.copy_on_write import CopyOnWrite, altered
from ...storage.snapshots.manifest import FORMAT, Manifest, Snapshot
from ...storage.snapshots.snapshot_store import Snapshots
from ...storage.snapshots.snapshot_vfs import SnapshotVfsFile
from ...sync.history.past_rows import PastState, find_state, is_between_entries
from ...sync.log.apply_changes import detach_base
from ...sync.log.log_entry import Cut, LogRecord
from ...sync.log.log_recovery import bases_of
from ...sync.log.project_log import read_base
from .past_snapshot_process import NEW_BASE, NEW_CARRYOVER, PastSnapshot, PastSnapshotTask

#: Limit of processor seconds for one snapshot, and the factor that gives the wall-clock limit.
CPU_SECONDS = 120
WALL_CLOCK_FACTOR = 4
#: No request waits for the base of a cut, and a project cannot avoid a long replay.
CUT_CPU_SECONDS = 3600


class PastSnapshots:
    """The snapshots of past versions of one open project."""

    def __init__(
        self,
        databases: ProjectDatabases,
        snapshots: Snapshots,
        chunks: ChunkStore,
        epoch: str,
        cancelled: threading.Event,
    ) -> None:
        """`cancelled` is set when the project closes."""
        self._databases = databases
        self._snapshots = snapshots
        self._chunks = chunks
        self._epoch = epoch
        self._cancelled = cancelled

    def snapshot(self, version: int) -> Snapshot:
        """Return the snapshot of a version, building it if necessary. One call at a time. Raises Rejected
        `version_gone` or `over_budget`, Damaged, Unavailable."""
        found = self._snapshots.of_version(version)
        return self._build(version) if found is None else found

    def create_base(self, snapshot: Snapshot) -> tuple[Base, Manifest, dict[str, Any]]:
        """Create the base of a fork from a snapshot: a copy without the project's identity, with durable chunks.
        Returns it with its manifest and contract document. Raises Damaged, OSError."""
        file = CopyOnWrite(SnapshotVfsFile(snapshot.manifest, self._chunks), self._chunks.folder.parent)
        try:
            with altered(Files(), file) as connection:
                rows = detach_base(connection)
                contract = read_contract(connection)
            with self._chunks.batch() as batch:
                hashes = file.chunks(0, snapshot.manifest, batch)
        finally:
            file.close()
        manifest = Manifest(FORMAT, "", "", 0, 0, snapshot.manifest.at, file.xFileSize(), PAGE_SIZE, hashes)
        return Base(manifest.hash, manifest.size, rows, snapshot=True), manifest, contract

    def create_start(self, cut: Cut) -> LogRecord:
        """Write the base and the carryover of a cut, durably, and return the start record that names them. One call at
        a time. Raises Rejected `over_budget`, Damaged, Unavailable, OSError."""
        folder = self._databases.log_path.parent
        for path in folder.glob("base-*.new*"):  # of an interrupted attempt
            path.unlink()
        self._databases.require_space_to_rewrite(self._databases.data_path)
        task, source = self._task(cut.version)
        task = replace(task, scratch=str(folder), seconds=CUT_CPU_SECONDS)
        with nullcontext() if source is None else self._snapshots.reading(source):
            record: LogRecord = _run("build_start", task, self._cancelled, cut)
        for name, base in zip((NEW_BASE, NEW_CARRYOVER), bases_of(record.kind, record.body), strict=True):
            self._databases.add_base(folder / name, base.hash)
        return record

    def _task(self, version: int) -> tuple[PastSnapshotTask, Snapshot | None]:
        """How to build a version, and the snapshot that this starts from."""
        with closing(self._databases.log_reader()) as log:
            state = find_state(log, version)
            base = read_base(log)
            earlier = [
                name
                for name in self._snapshots.names()
                if name.seq <= state.seq
                and name.version <= version
                and is_between_entries(log, PastState(name.seq, name.version))
            ]
        start = self._snapshots.load(earlier[-1]) if earlier else None
        source = None if start is None else self._snapshots.path(start)
        if source is None and base is not None and self._databases.base_snapshot(base.hash).exists():
            source = self._databases.base_snapshot(base.hash)
            base = None
        task = PastSnapshotTask(
            self._databases.project,
            self._epoch,
            str(self._databases.log_path),
            str(self._chunks.folder),
            str(self._chunks.folder.parent),
            state,
            CPU_SECONDS,
            None if source is None else str(source),
            None if source is not None or base is None else str(self._databases.base_path(base.hash)),
        )
        return task, start

    def _build(self, version: int) -> Snapshot:
        task, start = self._task(version)
        with self._chunks.batch(everything=True):
            built: PastSnapshot = _run("build", task, self._cancelled)
            at = built.at or (0 if start is None else start.manifest.at)
            return self._snapshots.add(
                Manifest(
                    FORMAT, task.project, self._epoch, built.version, built.seq, at, built.size, PAGE_SIZE,
                    built.chunks,
                )
            )  # fmt: skip


def _run(method: str, task: PastSnapshotTask, cancelled: threading.Event, *arguments: object) -> Any:
    """Run the process. Raises Rejected, Damaged, and Unavailable if the project closes or the disk fails."""
    version = task.target.version
    with closing(WorkerProcess(f"{__package__}.past_snapshot_process")) as process:
        try:
            timeout = task.seconds * WALL_CLOCK_FACTOR
            return process.run(method, task, *arguments, cancelled=cancelled, progress_timeout=timeout)
        except Cancelled:
            raise Unavailable("the project is being closed") from None
        except (Rejected, Damaged):
            raise
        except Exception as problem:
            if isinstance(problem, NoProgress) or (isinstance(problem, ProcessEnded) and problem.was_killed):
                why = f"version {version} is too many changes away from the nearest snapshot to read it in time"
                raise Rejected("over_budget", why) from None
            why = getattr(problem, "strerror", None) or str(problem)
            raise Unavailable(f"version {version} cannot be read: {why}", 5.0) from problem
