"""Distributes base files, the databases that logs continue from, between nodes (SPEC K4).

They are not sent through Raft. Before a log refers to a base file, a majority of the nodes has fetched and synced it;
the other nodes fetch it when that entry arrives. The base of a cut is built by each node itself, and fetched only by a
node that lacks the dropped entries.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from weakref import WeakValueDictionary

import apsw
from msgspec import Struct

from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..common.errors import Damaged, NotFound, Unavailable
from ..common.names import CATALOG_ID
from ..platforms import system
from ..storage.files import Files
from ..storage.snapshots.manifest import Manifest, SnapshotHash, decode
from ..storage.snapshots.snapshot_store import BASE_SNAPSHOT
from ..sync.log.dropped_history import read_start

logger = logging.getLogger(__name__)

PIECE_BYTES = 4 << 20
REQUEST_SECONDS = 30.0
#: Seconds for the other nodes to fetch a new base file, and seconds to search for a missing one.
REPLICATE_SECONDS = 1800.0
FETCH_SECONDS = 60.0
RETRY_SECONDS = 0.2
ID = re.compile(r"[0-9a-f]{32}\Z")
HASH = re.compile(r"[0-9a-f]{64}\Z")


class CopyBase(NodeMessage[None], frozen=True):
    """Fetch and sync a base, which has this hash."""

    project: str
    base: str


class FetchBaseManifest(NodeMessage[bytes | None], frozen=True):
    """The encoded manifest of a base; None if it is a plain file."""

    project: str
    base: str


class BasePiece(Struct, frozen=True):
    """`size`: of the whole file."""

    size: int
    content: bytes


class FetchBasePiece(NodeMessage[BasePiece], frozen=True):
    """A piece of a base that is a plain file."""

    project: str
    base: str
    offset: int


class BaseReplaced(Damaged):
    """The other nodes have dropped the history that begins with a base, so this node must fetch their log again."""

    code = "base_replaced"

    def __init__(self, path: Path) -> None:
        super().__init__(str(path), "was replaced by a later base on the other nodes")


class BaseFiles:
    """`fetch` and `replicate_base` block and are called on workers; everything else runs on the event loop's thread."""

    def __init__(
        self,
        links: NodeLinks,
        other_nodes: Callable[[], Awaitable[list[str]]],
        files: Files,
        data: Path,
        fetch_chunks: Callable[[Manifest], Awaitable[None]],
    ) -> None:
        """`other_nodes` returns the other members. `fetch_chunks` fetches the chunks of a snapshot, and raises
        Unavailable."""
        self._links = links
        self._other_nodes = other_nodes
        self._files = files
        self._data = data
        self._fetch_chunks = fetch_chunks
        self._loop = asyncio.get_running_loop()
        #: Transfers to nodes that were not needed for the majority.
        self._background: set[asyncio.Task[bool]] = set()
        #: A lock exists while it is used.
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        links.handle(FetchBasePiece, self._handle_base)
        links.handle(FetchBaseManifest, self._handle_snapshot)
        links.handle(CopyBase, self._handle_copy)

    def fetch(self, project: str, base: str) -> None:
        """Fetch and sync a base file. Worker thread. Raises BaseReplaced, and Unavailable if no reachable node has
        it."""
        asyncio.run_coroutine_threadsafe(self._fetch(project, base, FETCH_SECONDS), self._loop).result()

    def replicate_base(self, project: str, base: str) -> None:
        """Have a majority of the nodes fetch and sync a local base file. Worker thread. Raises Unavailable."""
        asyncio.run_coroutine_threadsafe(self._replicate(project, base), self._loop).result()

    async def _replicate(self, project: str, base: str) -> None:
        others = await self._other_nodes()
        needed = (len(others) + 1) // 2
        waiting = {asyncio.create_task(self._replicate_to(node, project, base)) for node in others}
        copies = 0
        while waiting and copies < needed:
            done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            copies += sum(task.result() for task in done)
        self._background |= waiting
        for task in waiting:
            task.add_done_callback(self._background.discard)
        if copies < needed:
            raise Unavailable("a majority of the nodes could not copy the imported file", 5.0)

    async def _replicate_to(self, node: str, project: str, base: str) -> bool:
        try:
            await self._links.request(node, CopyBase(project, base), REPLICATE_SECONDS)
        except (Unreachable, RemoteError) as problem:
            logger.warning("node %s did not copy an imported file: %s", node, problem)
            return False
        return True

    async def _fetch(self, project: str, base: str, seconds: float) -> None:
        async with self._locks.setdefault(base, asyncio.Lock()):
            path = self._path(project, base)
            if path.exists() or path.with_suffix(BASE_SNAPSHOT).exists():
                return
            await asyncio.to_thread(self._files.make_folder, path.parent)
            deadline = self._loop.time() + seconds
            while self._loop.time() < deadline:
                is_replaced = False
                for node in self._links.reachable():
                    try:
                        if not await self._fetch_snapshot(node, project, base, path):
                            await self._download(node, project, base, path)
                        return
                    except (Unreachable, RemoteError) as problem:
                        logger.info("node %s did not send an imported file: %s", node, problem)
                        is_replaced |= isinstance(problem, RemoteError) and problem.code == BaseReplaced.code
                if is_replaced:
                    raise BaseReplaced(path)
                await asyncio.sleep(RETRY_SECONDS)
        raise Unavailable(f"project {project}: no reachable node has the imported file that it starts from")

    async def _fetch_snapshot(self, node: str, project: str, base: str, path: Path) -> bool:
        """If the node has the base as a snapshot, fetch that, since most of its chunks are already here. The manifest
        is written last, so its presence means the snapshot is complete. Returns False if the node has a plain file."""
        encoded = await self._links.request(node, FetchBaseManifest(project, base), REQUEST_SECONDS)
        if encoded is None:
            return False
        manifest = decode(encoded, "another node's manifest")
        if manifest.hash != base:
            raise Unreachable(node, True)
        await self._fetch_chunks(manifest)
        await asyncio.to_thread(self._files.write, path.with_suffix(BASE_SNAPSHOT), encoded)
        return True

    async def _download(self, node: str, project: str, base: str, path: Path) -> None:
        """Download a base file in pieces. An interrupted download resumes."""
        temporary = path.with_name(path.name + ".part")
        while True:
            offset = temporary.stat().st_size if temporary.exists() else 0
            piece = await self._links.request(node, FetchBasePiece(project, base, offset), REQUEST_SECONDS)
            await asyncio.to_thread(_append, temporary, piece.content)
            if offset + len(piece.content) >= piece.size:
                break
        if base not in await asyncio.to_thread(base_hashes, temporary):
            temporary.unlink()
            raise Unreachable(node, True)
        await asyncio.to_thread(self._files.sync_file, temporary)
        await asyncio.to_thread(self._files.move, temporary, path)

    async def _handle_base(self, node: str, request: FetchBasePiece) -> BasePiece:
        path = self._path(request.project, request.base)
        if not path.exists():
            if await asyncio.to_thread(self._has_dropped_entries, path.parent):
                raise BaseReplaced(path)
            raise NotFound("imported file", request.base)
        return await asyncio.to_thread(read_piece, path, request.offset)

    def _has_dropped_entries(self, folder: Path) -> bool:
        try:
            with self._files.reading_log(folder) as reader:
                return read_start(reader) is not None
        except (apsw.Error, Damaged):  # this node has no usable log of the project
            return False

    async def _handle_snapshot(self, node: str, request: FetchBaseManifest) -> bytes | None:
        path = self._path(request.project, request.base)
        return await asyncio.to_thread(self._files.read, path.with_suffix(BASE_SNAPSHOT))

    async def _handle_copy(self, node: str, request: CopyBase) -> None:
        await self._fetch(request.project, request.base, REPLICATE_SECONDS)

    def _path(self, project: str, base: str) -> Path:
        if not ID.match(project) or not HASH.match(base):
            raise NotFound("imported file", base)
        folder = self._data / "catalog" if project == CATALOG_ID else self._data / "projects" / project
        return folder / f"base-{base}.db"


def _append(path: Path, piece: bytes) -> None:
    with path.open("ab") as file:
        file.write(piece)


def read_piece(path: Path, offset: int) -> BasePiece:
    with system.using(path.parent), path.open("rb") as file:
        file.seek(offset)
        return BasePiece(path.stat().st_size, file.read(PIECE_BYTES))


def base_hashes(path: Path) -> tuple[str, str]:
    """The hash of a file as an import and as a snapshot. The base of a restored fork is identified by the latter."""
    file_hash = hashlib.sha256()
    snapshot_hash = SnapshotHash()
    with path.open("rb") as file:
        while piece := file.read(PIECE_BYTES):
            file_hash.update(piece)
            snapshot_hash.update(piece)
    return file_hash.hexdigest(), snapshot_hash.hexdigest()
