"""Sends the files of projects to another shard. It opens no project: most of a slot is closed, and stays so."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any, ClassVar

import apsw
from msgspec import Struct

from ...catalog.catalog import POLL_SECONDS, Catalog
from ...catalog.project_folders import LOG_ONLY_MARKER
from ...common.errors import Damaged, NotFound, Unavailable
from ...common.slots import slot_of_id
from ...replication.base_files import BasePiece, read_piece
from ...replication.file_copies import LogPage, read_page
from ...storage.project_databases import ERASING_MARKER, HISTORY_LOST_MARKER
from ...storage.project_summaries import ProjectSummary
from ...storage.snapshots.manifest import SnapshotName
from ...sync.log.project_log import last_lost_entry, last_position
from ..shard_client import ShardMessage
from ..shard_links import ShardLinks

MARKERS = (ERASING_MARKER, HISTORY_LOST_MARKER, LOG_ONLY_MARKER)
#: The files of a project that never change: bases, and the manifests of snapshots.
IMMUTABLE_FILE = re.compile(r"base-[0-9a-f]{64}\.(?:db|snapshot)|snapshots/[0-9a-f-]+")
PAGE_BYTES = 4 << 20
CHUNKS_PER_ANSWER = 64
#: How long the description of a project waits for entries that the cluster has committed.
APPLY_SECONDS = 10.0


class ProjectState(Struct, frozen=True):
    """What a copy of a project must have. `seq` and `digest`: the end of its log. `has_rows`: false for a fork that was
    never opened, and for a project that has only its log. `size`: the bytes that count for its quota."""

    id: str
    epoch: str
    seq: int
    digest: bytes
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
        summary = catalog.cached_summary(project)
        size = catalog.quotas.recorded_bytes(record)

        def read(reader: apsw.Connection) -> tuple[ProjectState, int]:
            snapshots = catalog.snapshot_stores.of(project).names()  # first, so that none is ahead of the log
            with reader:
                seq, version, digest = last_position(reader)
                epoch = _epoch(reader)
            markers = [name for name in MARKERS if (folder / name).exists()]
            current = summary if summary is not None and summary.version == version else None
            has_rows = (folder / "data.db").exists()
            state = ProjectState(project, epoch, seq, digest, snapshots, markers, has_rows, current, size)
            return state, last_lost_entry(reader) if HISTORY_LOST_MARKER in markers else 0

        state, last_lost = await catalog.read_log(project, read)
        if last_lost > max((name.seq for name in state.snapshots), default=0):
            async with catalog.hold(project) as opened:  # its log cannot rebuild its rows
                await opened.snapshot()
            state, _ = await catalog.read_log(project, read)
        return state

    def _is_served_and_open(self, project: str) -> bool:
        """Then it may always have entries on their way, and it is described again."""
        return self._catalog.slots.owns(slot_of_id(project)) and self._catalog.opened(project) is not None

    async def _handle_log(self, message: FetchProjectLog) -> LogPage:
        self._require_stored(message.project)
        try:
            return await self._catalog.read_log(message.project, lambda reader: _read_log(reader, message.after))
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


def _epoch(reader: apsw.Connection) -> str:
    epoch: Any = reader.execute("SELECT epoch FROM identity").get
    return str(epoch)


def _read_log(reader: apsw.Connection, after: int) -> LogPage:
    with reader:  # one transaction, because dropping history replaces entries
        page = read_page(reader, _epoch(reader), after, PAGE_BYTES)
    return page
