"""Lets the journal discard synced entries, and fetches missing entries from other nodes (SPEC K10).

A node that was offline for long, or is empty, fetches ranges of each project's log and applies them like any other
entry. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgpack

from ..catalog.catalog import Catalog
from ..catalog.project_folders import FilesNotHere
from ..cluster.apply_queue import ApplyQueue
from ..cluster.cluster_replicator import ClusterReplicator
from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.record_payload import DIGEST_BYTES, ProposedEntry, pack
from ..common.errors import NotFound, NotProcessed, Quarantined, ShareliteError, Unavailable
from ..common.names import CATALOG_ID
from ..project.project import Project
from ..storage.files import Files
from ..sync.log.digests import START, chain
from ..sync.log.log_recovery import bases_of
from ..sync.log.project_log import LogPosition
from .base_files import BaseReplaced
from .file_copies import FetchCopy, FetchLog, FileCopies, LogPage, read_page
from .local_replicas import LocalReplicas
from .replica_folders import ReplicaFault
from .replicated_catalog import ReplicatedCatalog

logger = logging.getLogger(__name__)

#: The journal is trimmed at this size, or after this many seconds.
JOURNAL_BYTES = 512 << 20
JOURNAL_SECONDS = 600.0
TRIM_CHECK_SECONDS = 5.0
#: Bytes in one answer with log records, and the queue size above which fetching pauses.
PAGE_BYTES = 4 << 20
REQUEST_SECONDS = 60.0
POLL_SECONDS = 0.2
EMPTY_POSITION = LogPosition(0, 0, START)


class CatchUp:
    """Syncs files, trims the journal and fetches logs. `data` is the data directory. `on_divergence` reports that a
    project differs from the cluster's, with the reason."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        links: NodeLinks,
        catalog: Catalog,
        replicas: LocalReplicas,
        replicated_catalog: ReplicatedCatalog,
        files: Files,
        data: Path,
        on_divergence: Callable[[str, str], None],
    ) -> None:
        self._cluster = cluster
        self._links = links
        self._catalog = catalog
        self._replicated_catalog = replicated_catalog
        self._files = files
        self._path = data / "synced-index"
        self._trimmed_at = asyncio.get_running_loop().time()
        self._copies = FileCopies(
            links,
            files,
            data,
            self._hold_at_index,
            self._request_log,
            cluster.host.fetch_base,
            replicas.close_and_rename,
        )
        #: Local replicas that reject new entries, with the reason. Divergence repairs them and updates this.
        self.failing: dict[str, ReplicaFault] = {}
        #: Whether `install` runs. Until it ends, this node lacks projects that will arrive.
        self.installing = False
        self._on_divergence = on_divergence
        links.handle(FetchLog, self._handle_log)
        stored = files.read(self._path)
        if stored is not None:
            cluster.synced_index = cluster.delivered = int(stored)
        self._trimmed_index = cluster.synced_index

    async def run(self) -> None:
        """Trim the journal periodically."""
        while True:
            await asyncio.sleep(TRIM_CHECK_SECONDS)
            try:
                status = await asyncio.wrap_future(self._cluster.port.status())
                overdue = asyncio.get_running_loop().time() - self._trimmed_at > JOURNAL_SECONDS
                if status.journal_bytes > JOURNAL_BYTES or (
                    overdue and self._cluster.delivered > self._cluster.synced_index
                ):
                    await self.trim()
                elif overdue and status.trimmed < self._cluster.synced_index:  # synced by a shutdown
                    self._trim_journal(self._cluster.synced_index)
                elif overdue and self._cluster.leading and status.delivered > self._cluster.delivered:
                    # The journal is trimmed only up to a record. If an idle one ends with the entry of an election or
                    # of a new member, no node could ever delete its last segment (SPEC L18).
                    self._cluster.port.propose(pack([]))
            except (ShareliteError, OSError) as problem:
                logger.warning("the journal was not trimmed, retrying later: %s", problem)

    async def trim(self) -> int:
        """Sync the projects' files and let the journal discard what they contain. Returns the index up to which it
        may."""
        upto = await self.sync_all()
        if upto > self._trimmed_index:
            self._trim_journal(upto)
        self._trimmed_at = asyncio.get_running_loop().time()
        return upto

    async def sync_all(self) -> int:
        """Sync the projects' files. Returns the index up to which a restart needs no record of the journal."""
        upto = self._cluster.delivered
        for apply_queue in self._cluster.apply_queues():
            first = apply_queue.first_unsynced
            if first is None or first > upto:
                continue
            started = time.monotonic()
            try:
                await self.sync(apply_queue, upto)
                await asyncio.sleep(time.monotonic() - started)  # leave half of the disk's time to commits
            except (NotFound, NotProcessed) as problem:
                logger.warning("project %s was not synced, so the journal is kept: %s", apply_queue.project, problem)
                upto = min(upto, first - 1)
        if upto > self._cluster.synced_index:
            self.record_synced(upto)
        return upto

    def _trim_journal(self, upto: int) -> None:
        self._trimmed_index = upto
        self._cluster.port.trim(upto, msgpack.packb({"node": self._links.me}))

    def record_synced(self, upto: int) -> None:
        """Record that all files contain everything up to this index, durably."""
        self._files.write(self._path, str(upto).encode())
        self._cluster.synced_index = max(self._cluster.synced_index, upto)

    def record_all_synced(self) -> None:
        """Record what is synced, after all projects were closed."""
        first = [queue.first_unsynced for queue in self._cluster.apply_queues() if queue.first_unsynced is not None]
        upto = min([self._cluster.delivered + 1, *first]) - 1
        if upto > self._cluster.synced_index:
            self.record_synced(upto)

    async def install(self, index: int) -> None:
        """Fetch everything up to an index whose records no journal has any more."""
        logger.info("copying data that the journals no longer have", extra={"index": index})
        self.installing = True
        try:
            await self._install(index)
        finally:
            self.installing = False

    async def _install(self, index: int) -> None:
        while True:
            try:
                await self.fetch(CATALOG_ID, index)
                break
            except (BaseReplaced, Unavailable) as problem:
                logger.warning("the catalog was not copied, retrying: %s", problem)
                await asyncio.sleep(1.0)
        await self._replicated_catalog.wait_for_index(CATALOG_ID, index)
        while not self._replicated_catalog.ready:
            await asyncio.sleep(POLL_SECONDS)
        for record in self._catalog.projects.scan_stored():
            if record.state != "deleting":
                await self._fetch_with_retries(record.id, index)
        for apply_queue in self._cluster.apply_queues():
            while apply_queue.first() is not None and not self._is_stuck(apply_queue.project):
                await asyncio.sleep(POLL_SECONDS)
        self._cluster.delivered = max(self._cluster.delivered, index)  # recorded, so that a restart needs no other node
        await self.trim()

    async def _fetch_with_retries(self, id: str, index: int) -> None:
        """Retry `fetch` until it succeeds. Replicas that differ from the cluster's are left to the repair."""
        while True:
            try:
                return await self.fetch(id, index)
            except Quarantined as problem:
                logger.warning("%s", problem)
                return
            except LogDiverged as problem:
                self._on_divergence(id, str(problem))
                return
            except ShareliteError as problem:
                logger.warning("project %s was not copied, retrying: %s", id, problem)
                await asyncio.sleep(1.0)

    async def sync(self, apply_queue: ApplyQueue, upto: int) -> None:
        """Apply a project's entries up to an index, and sync its files."""
        async with self.hold(apply_queue.project) as project:
            if project is None:
                apply_queue.close()
                return
            await project.apply_delivered(lambda: apply_queue.is_pending(upto))
            await project.sync(apply_queue.mark_synced)

    @asynccontextmanager
    async def hold(self, id: str) -> AsyncIterator[Project | None]:
        """A project, open inside the `with` block; None if it does not exist. Raises Unavailable while it is being
        created, because a second connection to its files would spoil them."""
        if id == CATALOG_ID:
            yield self._catalog.own
        elif self._catalog.is_creating(id):
            raise Unavailable(f"project {id} is being created")
        elif self._catalog.projects.get_stored(id) is None:
            yield None
        else:
            async with self._catalog.hold_any(id) as project:
                yield project

    async def fetch(self, id: str, index: int, sources: frozenset[str] | None = None, rows: bool = False) -> None:
        """Fetch the missing part of a project's log page by page, check it and add it to the apply queue. Lost requests
        are repeated.

        `sources` limits the nodes to fetch from. `rows` also copies the rows instead of deriving them from the log.
        """
        apply_queue = self._cluster.apply_queue(id)
        while id != CATALOG_ID and apply_queue.first() is not None and not self._is_stuck(id):
            await asyncio.sleep(POLL_SECONDS / 10)  # the position is known only once the queue is empty
        seq, version, digest = await self._position(id)
        if id != CATALOG_ID and apply_queue.first() is None:
            await self._copies.fetch(FetchCopy(id, index, rows, version), self._source_nodes(sources), sources)
            seq, version, digest = await self._position(id)
        while True:
            page = await self._request_log(FetchLog(id, seq, index), sources)
            if page is None:
                return  # the project was deleted
            if not page.continues(digest):
                raise LogDiverged(id, seq)
            for record in page.records:
                if chain(digest, record.body) != record.digest:
                    raise ShareliteError(f"project {id}: another node sent a damaged entry {record.seq}")
                if record.kind == "start":  # now, since the other node may replace these files after its next cut
                    for base in bases_of(record.kind, record.body):
                        await asyncio.to_thread(self._cluster.host.fetch_base, id, base.hash)
                item = ProposedEntry(
                    id, page.epoch, b"", seq, digest[:DIGEST_BYTES], b"",
                    record.seq, record.kind, record.version, record.body,
                )  # fmt: skip
                self._cluster.put(apply_queue, index, item, fetched=True)
                seq = record.seq
                digest = record.digest
            if sum([len(record.body) for record in page.records]) < PAGE_BYTES or self._is_stuck(id):
                return  # last page; while others write, an empty page may never come
            while apply_queue.first() is not None and apply_queue.bytes > PAGE_BYTES and not self._is_stuck(id):
                await asyncio.sleep(POLL_SECONDS / 10)

    def _is_stuck(self, id: str) -> bool:
        """Whether a replica waits for its repair to begin, so that its apply queue does not advance."""
        return id in self.failing and not self.is_being_copied(id)

    def is_being_copied(self, id: str) -> bool:
        """Whether the repair of a replica has begun, so that its files are incomplete."""
        return id in self.failing and self.failing[id].is_being_copied

    async def _position(self, id: str) -> LogPosition:
        try:
            async with self.hold(id) as project:
                return EMPTY_POSITION if project is None else project.position
        except (FilesNotHere, NotFound):  # NotFound: the project is being deleted, which `_request_log` detects
            return EMPTY_POSITION

    async def _request_log(self, request: FetchLog, sources: frozenset[str] | None) -> LogPage | None:
        """Ask the other nodes until one answers. None: the project does not exist there."""
        while True:
            for node in self._source_nodes(sources):
                try:
                    return await self._links.request(node, request, REQUEST_SECONDS)
                except RemoteError as error:
                    if error.code == NotFound.code:
                        return None
                    logger.info("node %s did not send its log: %s", node, error)
                except Unreachable as problem:
                    logger.info("%s", problem)
            await asyncio.sleep(POLL_SECONDS)

    def _source_nodes(self, sources: frozenset[str] | None) -> list[str]:
        """The other nodes, restricted to `sources`. The leader comes last, because all commits depend on it."""
        leader = self._cluster.role.leader_node
        reachable = self._links.reachable()
        nodes = [node for node in self._links.nodes() if sources is None or node in sources]
        return sorted(nodes, key=lambda node: (node not in reachable, node == leader))

    async def _handle_log(self, node: str, request: FetchLog) -> LogPage:
        async with self._hold_at_index(request.project, request.raft_index) as project:
            return await project.readers.log(lambda reader: read_page(reader, project.epoch, request.after, PAGE_BYTES))

    @asynccontextmanager
    async def _hold_at_index(self, id: str, index: int) -> AsyncIterator[Project]:
        """A local project that includes everything up to an index. Raises NodeBehind, NotFound."""
        if self._cluster.delivered < index or self.is_being_copied(id):
            raise NodeBehind
        await self._replicated_catalog.wait_for_index(CATALOG_ID, index)
        async with self.hold(id) as project:
            if project is None:
                raise NotFound("project", id)
            apply_queue = self._cluster.apply_queue(id)
            await project.apply_delivered(lambda: apply_queue.is_pending(index))
            yield project


class LogDiverged(ShareliteError):
    """The local log is not a prefix of the cluster's."""

    def __init__(self, project: str, seq: int) -> None:
        self.project = project
        self.seq = seq

    def __str__(self) -> str:
        return f"project {self.project}: the log of this node differs from the cluster's at entry {self.seq}"


class NodeBehind(ShareliteError):
    code = "behind"

    def __str__(self) -> str:
        return "this node has not caught up yet; ask another one"
