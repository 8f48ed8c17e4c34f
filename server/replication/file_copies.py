"""Copies a project's files from another node if replaying its log would take longer (SPEC K10).

Rows come as snapshot chunks and the log in ranges; both are checked. They are assembled under temporary names, so an
interrupted copy resumes, and `log.db` is moved last because its presence makes the project exist. The log stays
authoritative: it must lead to the copied rows, and the rows must match the row digest they state. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, closing
from hashlib import sha256
from pathlib import Path
from typing import Any

import apsw
import msgspec
from msgspec import Struct

from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..common.errors import Damaged, NotFound, ShareliteError
from ..project.project import Project
from ..storage.files import Files
from ..storage.project_databases import ERASING_MARKER
from ..storage.snapshots.manifest import CHUNK, Manifest, decode, encode
from ..sync.log import digests
from ..sync.log.apply_changes import POSITION
from ..sync.log.log_entry import EntryKind, LogRecord
from ..sync.log.log_recovery import bases_of
from ..sync.log.project_log import ProjectLog, read_records
from ..sync.stored_tables import read_tables
from .peer_snapshots import CHUNKS_PER_ANSWER, FetchChunks

logger = logging.getLogger(__name__)

#: Projects with fewer missing commits, or more bytes per commit, are replayed, which is faster. Measured: 80 us per
#: replayed commit, 75 ms per MB of a new snapshot. Making a snapshot also syncs so much that it delays commits.
MIN_COMMITS_TO_COPY = 5_000
MAX_BYTES_PER_COMMIT = 1 << 10
#: Maximum age of a snapshot to copy, in entries.
RECENT_ENTRIES = 2_000
#: Seconds for a node to make a snapshot of a large project.
SNAPSHOT_SECONDS = 600.0
REQUEST_SECONDS = 30.0
#: Number of times all nodes are asked before the log is replayed, and seconds between them.
ATTEMPTS = 5
RETRY_SECONDS = 1.0
PARTIAL_SUFFIX = ".part"


class StoredRecord(Struct, frozen=True, array_like=True):
    """A log record, and the digest of the log after it."""

    seq: int
    kind: EntryKind
    version: int | None
    body: bytes
    digest: bytes


class LogPage(Struct, frozen=True):
    """`digest`: of the log before the records; None if it does not reach that far."""

    epoch: str
    digest: bytes | None
    records: list[StoredRecord]

    def continues(self, digest: bytes) -> bool:
        """Whether the records can follow a log with this digest. A start record replaces any shorter log."""
        return self.digest == digest or (bool(self.records) and self.records[0].kind == "start")


class FetchLog(NodeMessage[LogPage], frozen=True):
    """The records after the seq `after`, from a log that includes everything up to `raft_index`."""

    project: str
    after: int
    raft_index: int


class FetchCopy(NodeMessage[bytes | None], frozen=True):
    """The encoded manifest of a recent snapshot that includes everything up to `raft_index`; None if replaying the log
    is faster. `force_rows`: copy the rows even if the log is short."""

    project: str
    raft_index: int
    force_rows: bool
    local_version: int


class FileCopies:
    """`hold_at_index`: a local project that includes everything up to an index. `request_log`: the next records of a
    log from another node, or None if the project was deleted. `fetch_base`: fetch a base file; called on a worker and
    blocks. `close_and_rename`: close a project and rename its files with another suffix."""

    def __init__(
        self,
        links: NodeLinks,
        files: Files,
        data: Path,
        hold_at_index: Callable[[str, int], AbstractAsyncContextManager[Project]],
        request_log: Callable[[FetchLog, frozenset[str] | None], Awaitable[LogPage | None]],
        fetch_base: Callable[[str, str], None],
        close_and_rename: Callable[[str, str], Awaitable[None]],
    ) -> None:
        self._links = links
        self._files = files
        self._data = data
        self._hold_at_index = hold_at_index
        self._request_log = request_log
        self._fetch_base = fetch_base
        self._close_and_rename = close_and_rename
        links.handle(FetchCopy, self._handle_copy)

    async def fetch(self, request: FetchCopy, nodes: Sequence[str], sources: frozenset[str] | None) -> None:
        """Copy the rows and log of a project that is missing or far behind, reusing local data. If no node has a usable
        copy, the local log is unchanged or longer and can be replayed.

        `nodes`: where to fetch rows; `sources`: where to fetch the log, None for any node.
        """
        project = request.project
        folder = self._data / "projects" / project
        try:
            manifest = await self._copy_rows(request, nodes, folder)
            if manifest is not None and await self._copy_log(
                manifest, request.raft_index, sources, folder / f"log.db{PARTIAL_SUFFIX}"
            ):
                await asyncio.to_thread(self._move_into_place, folder)
                logger.info("project %s: %d bytes of rows were copied", project, manifest.size)
        except (ShareliteError, apsw.Error, OSError, ValueError) as problem:
            logger.warning("project %s is replayed instead of copied: %s", project, problem)
        await asyncio.to_thread(self._clean_up, folder, request.local_version)

    async def _copy_rows(self, request: FetchCopy, nodes: Sequence[str], folder: Path) -> Manifest | None:
        """Copy and check the rows. None if the log is short or no node can provide them."""
        for attempt in range(ATTEMPTS):
            if attempt:
                await asyncio.sleep(RETRY_SECONDS)
            for node in nodes:
                try:
                    offer = await self._links.request(node, request, SNAPSHOT_SECONDS)
                    if offer is None:
                        return None
                    manifest = decode(offer, f"the manifest of node {node}")
                    if manifest.project != request.project or manifest.count() != -(-manifest.size // CHUNK):
                        raise Damaged(f"the manifest of node {node}", "belongs to another project")
                    await self._close_and_rename(request.project, PARTIAL_SUFFIX)
                    await self._download(node, manifest, folder)
                    await asyncio.to_thread(self._check_rows, manifest, folder / f"data.db{PARTIAL_SUFFIX}")
                    return manifest
                except RemoteError as error:
                    if error.code == NotFound.code:
                        return None
                    logger.info("node %s did not send its rows: %s", node, error)
                except (Unreachable, Damaged, apsw.Error) as problem:
                    logger.warning("node %s did not send its rows: %s", node, problem)
        return None

    async def _download(self, node: str, manifest: Manifest, folder: Path) -> None:
        """Download the chunks that the local file lacks. Raises Damaged if an offered chunk is missing, RemoteError,
        Unreachable."""
        await asyncio.to_thread(self._files.make_folder, folder)
        path = folder / f"data.db{PARTIAL_SUFFIX}"
        missing = await asyncio.to_thread(_missing_chunks, path, manifest)
        for position in range(0, len(missing), CHUNKS_PER_ANSWER):
            indexes = missing[position : position + CHUNKS_PER_ANSWER]
            hashes = [manifest.chunk(index) for index in indexes]
            chunks = await self._links.request(node, FetchChunks(hashes), REQUEST_SECONDS)
            started = time.monotonic()
            await asyncio.to_thread(_write_chunks, path, indexes, hashes, chunks)
            await asyncio.to_thread(self._files.sync_file, path)
            await asyncio.sleep(time.monotonic() - started)  # leave half of the disk's time to commits

    def _check_rows(self, manifest: Manifest, path: Path) -> None:
        """Check the copied rows against the manifest's entry. Worker thread. Raises Damaged and apsw errors."""
        with closing(self._files.data(path, "apply")) as connection:
            row: Any = connection.execute(POSITION).fetchone()
            seq, version, _, rows = row
            if (int.from_bytes(seq, "big"), int.from_bytes(version, "big")) != (manifest.seq, manifest.version):
                raise Damaged(path.name, f"does not match entry {manifest.seq}")
            if digests.database_digest(connection, read_tables(connection).values()) != int.from_bytes(rows, "big"):
                raise Damaged(path.name, "its rows do not match their digest")
            if (found := connection.pragma("integrity_check")) != "ok":
                raise Damaged(path.name, str(found))
            connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)

    async def _copy_log(self, manifest: Manifest, index: int, sources: frozenset[str] | None, path: Path) -> bool:
        """Fetch the log up to the entry of the rows at least. Returns False if the project was deleted."""
        with closing(self._files.log(path)) as connection:
            log = await asyncio.to_thread(ProjectLog, connection, manifest.project, manifest.epoch, str(path))
            if log.epoch != manifest.epoch:
                raise Damaged(path.name, "belongs to an earlier log")
            while log.position.seq < manifest.seq:
                page = await self._request_log(FetchLog(manifest.project, log.position.seq, index), sources)
                if page is None:
                    return False
                await asyncio.to_thread(append_page, self._files, log, path, page, self._fetch_base)
            await asyncio.to_thread(connection.wal_checkpoint, mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
            return True

    def _move_into_place(self, folder: Path) -> None:
        """Move the files into place, the log last. Worker thread. Raises OSError, and Damaged if the project already
        has a log."""
        if (folder / "log.db").exists():
            raise Damaged("log.db", "already exists")
        for name in ("data.db", "log.db"):
            path = folder / f"{name}{PARTIAL_SUFFIX}"
            _remove_wal(path)
            _remove_wal(folder / name)  # a crash in `close_and_rename` can leave the former write-ahead log
            self._files.sync_file(path)
            self._files.move(path, folder / name)

    def _clean_up(self, folder: Path, version: int) -> None:
        """Restore the former log if the copy failed, and delete temporary files. Worker thread."""
        log = folder / f"log.db{PARTIAL_SUFFIX}"
        if version and log.exists() and not (folder / "log.db").exists():
            self._files.move(log, folder / "log.db")
        for name in ("data.db", "log.db"):
            path = folder / f"{name}{PARTIAL_SUFFIX}"
            _remove_wal(path)
            path.unlink(missing_ok=True)

    async def _handle_copy(self, node: str, request: FetchCopy) -> bytes | None:
        async with self._hold_at_index(request.project, request.raft_index) as opened:
            if request.force_rows:
                return encode((await opened.snapshot()).manifest)
            if not is_copy_faster(opened.version - request.local_version, opened.summary.size):
                return None
            return encode((await opened.snapshots.recent(RECENT_ENTRIES)).manifest)


def read_page(reader: apsw.Connection, epoch: str, after: int, max_bytes: int) -> LogPage:
    """The records of a log after a seq."""
    digest, rows = read_records(reader, after, max_bytes)
    return LogPage(epoch, digests.START if after == 0 else digest, msgspec.convert(rows, list[StoredRecord]))


def append_page(
    files: Files, log: ProjectLog, path: Path, page: LogPage, fetch_base: Callable[[str, str], None]
) -> None:
    """Append fetched records to the log at `path`. Worker thread. Raises Damaged if they do not continue it."""
    if page.epoch != log.epoch or not page.continues(log.position.digest) or not page.records:
        raise Damaged(path.name, f"the log of another node does not continue after entry {log.position.seq}")
    chained = log.position.digest
    records: list[LogRecord] = []
    for record in page.records:
        is_lost = record.kind == "lost"
        chained = record.digest if is_lost else digests.chain(chained, record.body)
        if chained != record.digest:
            raise Damaged(path.name, f"another node sent a damaged entry {record.seq}")
        for base in bases_of(record.kind, record.body):
            fetch_base(log.project, base.hash)
        if record.kind in ("cut", "start"):
            files.write(path.with_name(ERASING_MARKER), b"")
        records.append(LogRecord(record.seq, record.kind, record.version, record.digest if is_lost else record.body))
    log.receive_all(records)


def is_copy_faster(commits: int, size: int) -> bool:
    """Whether copying a project of this size is faster than replaying this many commits."""
    return commits >= MIN_COMMITS_TO_COPY and size <= commits * MAX_BYTES_PER_COMMIT


def _missing_chunks(path: Path, manifest: Manifest) -> list[int]:
    """The chunks that a file lacks. Also truncates or extends the file to its final size."""
    _remove_wal(path)
    path.touch()
    with path.open("r+b") as file:
        file.truncate(manifest.size)
        return [
            index for index in range(manifest.count()) if sha256(file.read(CHUNK)).digest() != manifest.chunk(index)
        ]


def _write_chunks(path: Path, indexes: Sequence[int], hashes: Sequence[bytes], chunks: Sequence[bytes | None]) -> None:
    """Write chunks at their places. Raises Damaged if one is missing or has the wrong hash."""
    with path.open("r+b") as file:
        for index, hash, content in zip(indexes, hashes, chunks, strict=True):
            if content is None or sha256(content).digest() != hash:
                raise Damaged(path.name, f"another node sent no valid chunk {index}")
            file.seek(index * CHUNK)
            file.write(content)


def _remove_wal(path: Path) -> None:
    for suffix in ("-wal", "-shm"):
        path.with_name(path.name + suffix).unlink(missing_ok=True)
