"""Sends the files of projects to another shard. Most of a slot is closed, and stays so.

Only a project with a damaged log is opened. That repairs the log, from the rows or from other nodes.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar, TypeVar

import apsw
from msgspec import Struct

from ...catalog.catalog import POLL_SECONDS, Catalog
from ...catalog.project_folders import LOG_ONLY_MARKER
from ...common.errors import Damaged, NotFound, Unavailable
from ...common.slots import slot_of_id
from ...platforms import system
from ...replication.base_files import BasePiece, read_piece
from ...replication.file_copies import LogPage, read_page
from ...storage.project_databases import ERASING_MARKER, HISTORY_LOST_MARKER
from ...storage.project_summaries import ProjectSummary
from ...storage.snapshots.manifest import SnapshotName
from ...storage.snapshots.wal_overlay import hidden_commits
from ...sync.log import digests
from ...sync.log.apply_changes import has_wrong_content
from ...sync.log.project_log import last_lost_entry, last_position
from ..shard_client import ShardMessage
from ..shard_links import ShardLinks

T = TypeVar("T")
MARKERS = (ERASING_MARKER, HISTORY_LOST_MARKER, LOG_ONLY_MARKER)
#: The files of a project that never change: bases, and the manifests of snapshots.
IMMUTABLE_FILE = re.compile(r"base-[0-9a-f]{64}\.(?:db|snapshot)|snapshots/[0-9a-f-]+")
PAGE_BYTES = 4 << 20
CHUNKS_PER_ANSWER = 64
#: How long the description of a project waits for entries that the cluster has committed.
APPLY_SECONDS = 10.0


class ProjectState(Struct, frozen=True):
    """What a copy of a project must have. `seq` and `digest`: the end of its log. `last_lost`: the last entry that
    disk damage has destroyed, or 0. `has_rows`: false for a fork that was never opened, and for a project that has only
    its log. `size`: the bytes that count for its quota."""

    id: str
    epoch: str
    seq: int
    digest: bytes
    last_lost: int
    snapshots: list[SnapshotName]
    markers: list[str]
    has_rows: bool
    summary: ProjectSummary | None
    size: int


class FetchProjectLog(ShardMessage[LogPage], frozen=True):
    """The records after a seq."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
    project: str
    after: int


class FetchProjectFile(ShardMessage[BasePiece | None], frozen=True):
    """A piece of an `IMMUTABLE_FILE`; None if it does not exist."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
    project: str
    name: str
    offset: int


class FetchProjectChunks(ShardMessage[list[bytes | None]], frozen=True):
    """The content of up to `CHUNKS_PER_ANSWER` chunks; None for those that are missing or damaged."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
    hashes: list[bytes]


class ProjectSource:
    """Event loop's thread."""

    def __init__(self, catalog: Catalog, shards: ShardLinks, data: Path) -> None:
        self._catalog = catalog
        self._projects = data / "projects"
        shards.handle(FetchProjectLog, self._handle_log)
        shards.handle(FetchProjectFile, self._handle_file)
        shards.handle(FetchProjectChunks, self._handle_chunks)

    async def describe(self, project: str) -> ProjectState | None:
        """None if the project is not ready: it was deleted, or its creation is not acknowledged. Raises Unavailable,
        Damaged and apsw errors."""
        catalog = self._catalog
        record = catalog.projects.get_stored(project)
        if record is None or record.state != "ready":
            return None
        if (problem := catalog.withdrawn.get(project)) is not None:
            raise problem.with_traceback(None)
        deadline = asyncio.get_running_loop().time() + APPLY_SECONDS
        while catalog.has_unapplied(project) and not self._is_served_and_open(project):
            if asyncio.get_running_loop().time() > deadline:
                raise Unavailable("the leader has not applied all of its entries")
            await asyncio.sleep(POLL_SECONDS)
        folder = self._projects / project
        if catalog.opened(project) is None and await asyncio.to_thread(_hides_commits, folder):
            async with catalog.hold_any(project):  # a reader would take the damage for the end of the log
                pass
        summary = catalog.cached_summary(project)
        size = catalog.quotas.recorded_bytes(record)

        def read(reader: apsw.Connection) -> ProjectState:
            snapshots = catalog.snapshot_stores.of(project).names()  # first, so that none is ahead of the log
            epoch = _begin(reader)
            seq, version, digest = last_position(reader)
            markers = [name for name in MARKERS if (folder / name).exists()]
            current = summary if summary is not None and summary.version == version else None
            has_rows = (folder / "data.db").exists()
            last_lost = last_lost_entry(reader) if HISTORY_LOST_MARKER in markers else 0
            return ProjectState(project, epoch, seq, digest, last_lost, snapshots, markers, has_rows, current, size)

        state = await self._read_repairing(project, read)
        if state.last_lost > max((name.seq for name in state.snapshots), default=0):
            async with catalog.hold_any(project) as opened:  # its log cannot rebuild its rows
                await opened.snapshots.publish_unlogged()
            state = await self._read_repairing(project, read)
        return state

    async def _read_repairing(self, project: str, function: Callable[[apsw.Connection], T]) -> T:
        """Read a log. If it is damaged, the project finds that too and begins a repair, so a later call can succeed."""
        try:
            return await self._catalog.read_log(project, function)
        except (Damaged, apsw.Error) as problem:
            if not has_wrong_content(problem) or project in self._catalog.withdrawn:
                raise
        async with self._catalog.hold_any(project) as opened:
            return await opened.readers.log(function)

    def _is_served_and_open(self, project: str) -> bool:
        """Then it may always have entries on their way, and it is described again."""
        return self._catalog.slots.owns(slot_of_id(project)) and self._catalog.opened(project) is not None

    async def _handle_log(self, message: FetchProjectLog) -> LogPage:
        self._require_stored(message.project)
        try:
            return await self._read_repairing(message.project, lambda reader: _read_log(reader, message.after))
        except apsw.Error as problem:
            raise Unavailable(f"its log cannot be read ({problem})") from None

    async def _handle_file(self, message: FetchProjectFile) -> BasePiece | None:
        self._require_stored(message.project)
        if not IMMUTABLE_FILE.fullmatch(message.name):
            raise NotFound("file", message.name)
        try:
            return await asyncio.to_thread(read_piece, self._projects / message.project / message.name, message.offset)
        except FileNotFoundError:
            return None

    async def _handle_chunks(self, message: FetchProjectChunks) -> list[bytes | None]:
        def read(digest: bytes) -> bytes | None:
            try:
                return self._catalog.snapshot_stores.chunks.read(digest)
            except Damaged:
                return None

        return await asyncio.to_thread(lambda: [read(digest) for digest in message.hashes[:CHUNKS_PER_ANSWER]])

    def _require_stored(self, project: str) -> None:
        if self._catalog.projects.get_stored(project) is None:
            raise NotFound("project", project)


def _hides_commits(folder: Path) -> bool:
    with system.using(folder):
        return hidden_commits(folder / "log.db-wal") > 0


def _begin(reader: apsw.Connection) -> str:
    """Returns the epoch. The transaction ends with the connection: `with reader` would hide a damaged page behind the
    error of its rollback."""
    reader.execute("BEGIN")
    epoch: Any = reader.execute("SELECT epoch FROM identity").get
    return str(epoch)


def _read_log(reader: apsw.Connection, after: int) -> LogPage:
    epoch = _begin(reader)  # one transaction, because dropping history replaces entries
    page = read_page(reader, epoch, after, PAGE_BYTES)
    previous = page.digest or digests.START
    for record in page.records:  # the target checks that too, but only this shard can repair it
        if record.kind != "lost" and digests.chain(previous, record.body) != record.digest:
            raise Damaged(reader.filename, f"entry {record.seq} does not match its digest")
        previous = record.digest
    return page
