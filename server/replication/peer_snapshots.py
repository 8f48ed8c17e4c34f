"""Serves snapshots that only another node has, so a snapshot URL works on every node (SPEC K9).

The manifest is cached in memory, and chunks are fetched when they are read. Both are checked against the hash in the
URL. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Callable, Iterable

from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..common.errors import Damaged, NotFound, Unavailable
from ..storage.snapshots.manifest import CHUNK, Manifest, Snapshot, decode, encode
from ..storage.snapshots.snapshot_store import SnapshotStores

logger = logging.getLogger(__name__)

#: Cached manifests of other nodes, and chunks in one answer.
CACHED_MANIFESTS = 64
CHUNKS_PER_ANSWER = 16
REQUEST_SECONDS = 10.0
#: Seconds to wait for a snapshot on an unreachable node. After that, clients are sent to a newer one.
WAIT_SECONDS = 60.0


class FetchManifest(NodeMessage[bytes], frozen=True):
    """The encoded manifest of a snapshot."""

    project: str
    version: int
    hash: str


class FetchChunks(NodeMessage[list[bytes | None]], frozen=True):
    """The content of up to `CHUNKS_PER_ANSWER` chunks; None for those that the node lacks."""

    hashes: list[bytes]


class PeerSnapshots:
    """Serves this node's snapshots to other nodes and fetches missing ones from them."""

    def __init__(self, links: NodeLinks, snapshot_stores: SnapshotStores, members: Callable[[], Iterable[str]]) -> None:
        self._links = links
        self._snapshot_stores = snapshot_stores
        self._members = members
        self._manifests: OrderedDict[FetchManifest, Snapshot] = OrderedDict()
        links.handle(FetchManifest, self._handle_snapshot)
        links.handle(FetchChunks, self._handle_chunks)

    async def fetch_manifest(self, project: str, version: int, hash: str) -> Snapshot | None:
        """The manifest of another node's snapshot; None if no reachable node has it."""
        address = FetchManifest(project, version, hash)
        cached = self._manifests.get(address)
        if cached is not None:
            self._manifests.move_to_end(address)
            return cached
        for node in self._links.reachable():
            try:
                content = await self._links.request(node, address, REQUEST_SECONDS)
                manifest = decode(content, "another node's manifest")
                if (
                    FetchManifest(manifest.project, manifest.version, manifest.hash) != address
                    or len(manifest.chunks) % 32
                ):
                    raise Damaged("another node's manifest", "belongs to another snapshot")
            except (RemoteError, Unreachable, Damaged) as problem:
                logger.info("node %s did not send a snapshot: %s", node, problem)
                continue
            snapshot = self._manifests[address] = Snapshot(manifest, manifest.hash)
            if len(self._manifests) > CACHED_MANIFESTS:
                self._manifests.popitem(last=False)
            return snapshot
        return None

    def lost_node_recently(self) -> bool:
        """Whether a missing snapshot may be on a node that was lost only recently."""
        seconds = self._links.disconnected_for(self._members())
        return seconds is not None and seconds < WAIT_SECONDS

    def has_unreachable_nodes(self) -> bool:
        """Whether any node is unreachable, so that its snapshots are unknown."""
        return self._links.disconnected_for(self._members()) is not None

    async def fetch_range(self, snapshot: Snapshot, start: int, end: int) -> bool:
        """Store the chunks for a byte range of a snapshot on this node. Returns False if they seem to be permanently
        lost. Raises Unavailable if a retry may succeed."""
        manifest = snapshot.manifest
        hashes = [manifest.chunk(index) for index in range(start // CHUNK, (end + CHUNK - 1) // CHUNK)]
        missing = await asyncio.to_thread(lambda: [hash for hash in dict.fromkeys(hashes) if self._read(hash) is None])
        for position in range(0, len(missing), CHUNKS_PER_ANSWER):
            try:
                await self._fetch(missing[position : position + CHUNKS_PER_ANSWER])
            except Unavailable:
                if self.lost_node_recently() or not self.has_unreachable_nodes():
                    raise
                return False
        return True

    async def fetch_all(self, manifest: Manifest) -> None:
        """Store all chunks of a snapshot on this node and protect them from garbage collection. Raises Unavailable."""
        hashes = [manifest.chunk(index) for index in range(manifest.count())]
        with self._snapshot_stores.chunks.batch(everything=True):
            missing = await asyncio.to_thread(self._snapshot_stores.chunks.missing, hashes)
            for position in range(0, len(missing), CHUNKS_PER_ANSWER):
                await self._fetch(missing[position : position + CHUNKS_PER_ANSWER])

    async def _fetch(self, missing: list[bytes]) -> None:
        for node in self._links.reachable():
            try:
                answer = await self._links.request(node, FetchChunks(missing), REQUEST_SECONDS)
            except (RemoteError, Unreachable) as problem:
                logger.info("node %s did not send snapshot chunks: %s", node, problem)
                continue
            missing = await asyncio.to_thread(self._store_chunks, missing, answer)
            if not missing:
                return
        raise Unavailable("no reachable node has the complete snapshot")

    def _store_chunks(self, hashes: list[bytes], found: list[bytes | None]) -> list[bytes]:
        """Store the valid chunks of an answer; return the ones that are still missing."""
        with self._snapshot_stores.chunks.batch() as batch:
            stored = {batch.put(content) for content in found if content is not None}
            batch.finish()
        self._snapshot_stores.has_garbage = True
        return [digest for digest in hashes if digest not in stored]

    async def _handle_snapshot(self, node: str, request: FetchManifest) -> bytes:
        snapshots = self._snapshot_stores.of(request.project)
        snapshot = await asyncio.to_thread(snapshots.find, request.version, request.hash)
        if snapshot is None:
            raise NotFound("snapshot", f"{request.version}-{request.hash}.db")
        return encode(snapshot.manifest)

    async def _handle_chunks(self, node: str, request: FetchChunks) -> list[bytes | None]:
        return await asyncio.to_thread(lambda: [self._read(digest) for digest in request.hashes[:CHUNKS_PER_ANSWER]])

    def _read(self, digest: bytes) -> bytes | None:
        try:
            return self._snapshot_stores.chunks.read_part(digest, 0, CHUNK)
        except Damaged:
            return None
