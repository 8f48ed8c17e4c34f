"""Snapshots: immutable database files, served completely or as byte ranges.

This is a separate ASGI application. It reads cached data directly on the event loop and uses a thread only for disk
reads. Starlette's FileResponse uses a thread for every piece, which limited it to 1,000 requests/s (measured).
"""

from __future__ import annotations

import asyncio
import json
import logging
import re
import time
from collections.abc import Iterator
from itertools import islice
from typing import TYPE_CHECKING, Annotated, Any
from urllib.parse import quote

from msgspec import Meta, Struct, convert, field
from starlette.datastructures import Headers
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from ...auth import ANONYMOUS_IDENTITY, Identity
from ...errors import BadRequest, Damaged, NotFound, ShareliteError, Unavailable
from ...storage.snapshots.byte_ranges import COMPRESSED, RangeResponse, evaluate, range_headers
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.manifest import CHUNK, Manifest, Snapshot
from ...storage.snapshots.page_diff import differing
from . import error_responses
from .api_route import ProjectCall
from .backend import Backend, backend
from .gzip_encoding import ChunkCompressor, CompressedBody, accepts_gzip
from .request_body import VersionQuery, query

if TYPE_CHECKING:
    from ...catalog.catalog_records import ProjectRecord
    from ...storage.snapshots.snapshot_store import Snapshots

logger = logging.getLogger(__name__)
FILE = re.compile(r"([0-9]{1,19})-([0-9a-f]{64})\.db\Z")
#: The same identifier in a query.
SNAPSHOT = re.compile(r"([0-9]{1,19})-([0-9a-f]{64})", re.ASCII)
#: A signature in a query. Signatures contain no characters that need escaping.
SIGNATURE = re.compile(rb"(?:^|&)s=([^&]+)")
MEDIA_TYPE = b"application/vnd.sqlite3"
#: Proxies that compress everything (nginx with `gzip_types *`) skip responses with an explicit encoding.
IDENTITY_ENCODING = (b"content-encoding", b"identity")
MAX_AGE = 31_536_000
#: Chunks that are read together if they are not cached.
READ_AHEAD_CHUNKS = 8
#: Pieces that are sent before other connections get a turn. A fast client never makes us wait.
PIECES_PER_YIELD = 4
#: Clients that take longer than this to read a piece are disconnected.
PIECE_SECONDS = 60.0


class SnapshotInfo(Struct):
    """`seq`: the last log entry that the snapshot contains; `url`: for a private project signed, with an expiry;
    `hash`: SHA-256 of the SHA-256 hashes of its 64 KiB chunks."""

    project: str
    epoch: str
    version: int
    seq: int
    url: str
    size: int
    page_size: int
    hash: str


class ListedSnapshot(Struct):
    version: int
    hash: str


class SnapshotList(Struct):
    snapshots: list[ListedSnapshot]


class SnapshotQuery(VersionQuery):
    """Without `version`: the newest snapshot. With `hash` too: exactly that snapshot, to renew its URL."""

    hash: Annotated[str, Meta(pattern="^[0-9a-f]{64}$")] | None = None


class PagesQuery(Struct):
    """Two snapshots as VERSION-HASH, as in their URLs. A version can have another snapshot after an old copy of the
    data directory was restored."""

    start: str = field(name="from")
    end: str = field(name="to")


class ChangedPages(Struct):
    """Page numbers start at 1."""

    start: int = field(name="from")
    end: int = field(name="to")
    pages: list[int]


class SnapshotGone(ShareliteError):
    """The snapshot was published once and is deleted."""

    code = "gone"

    def __init__(self, version: int) -> None:
        self.message = f"the snapshot of version {version} no longer exists; use the newest one"


class SnapshotFile:
    """Download a snapshot or a byte range of it.

    The content of a URL never changes. If the snapshot has been deleted, the 410 response names the newest one,
    except for signed URLs.
    """

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        server = backend(Request(scope))
        project = scope["path_params"]["project"]
        file = scope["path_params"]["file"]
        record, identity, caching = await _authorize(server, scope, project, file)
        match = FILE.match(file)
        if match is None:
            raise NotFound("snapshot", file[:100])
        version = int(match[1])
        hash = match[2]
        snapshots = server.snapshot_stores.of(record.id)
        snapshot = snapshots.cached(version, hash) or await asyncio.to_thread(snapshots.find, version, hash)
        if snapshot is None:
            snapshot = await _fetch_from_peer(server, record, version, hash, scope)
        if snapshot is None:
            await (await _gone_response(server, record, identity, version, hash, scope))(scope, receive, send)
            return
        headers = [(b"cache-control", f"{caching}, immutable, no-transform".encode())]
        await send_snapshot(server, snapshots, snapshot, headers, scope, receive, send)


async def _fetch_from_peer(
    server: Backend, record: ProjectRecord, version: int, hash: str, scope: Scope
) -> Snapshot | None:
    """A snapshot from another cluster node, with the requested chunks. None if no node has it. Raises Unavailable."""
    if server.node is None:
        return None
    snapshot = await server.node.peer_snapshots.fetch_manifest(record.id, version, hash)
    if snapshot is not None and scope["method"] != "HEAD":
        response = evaluate(scope["method"], range_headers(scope["headers"]), snapshot.hash, snapshot.manifest.size)
        if response.status in (200, 206):
            return (
                snapshot
                if await server.node.peer_snapshots.fetch_range(snapshot, response.start, response.end)
                else None
            )
    return snapshot


async def _authorize(
    server: Backend, scope: Scope, project: str, file: str
) -> tuple[ProjectRecord, Identity | None, str]:
    """The project, if the caller can read this snapshot, the caller's identity, and the Cache-Control value.

    A signature in the URL is sufficient, and the identity is then None. An invalid one is rejected before the project
    is looked up, so that the response does not reveal whether it exists.
    """
    identity = None
    signature = SIGNATURE.search(scope["query_string"])
    if signature is not None:
        now = time.time()
        visibility = "public"
        seconds = int(server.signer.check(project, file, signature[1].decode("latin-1"), now) - now)
        record = await server.catalog.find(project)
    else:
        record, identity, _ = await server.authorize(Request(scope), "reader")
        visibility = "private" if server.authorizer.role(ANONYMOUS_IDENTITY, record) is None else "public"
        seconds = MAX_AGE
    return record, identity, f"{visibility}, max-age={seconds}"


async def newest_snapshot(server: Backend, record: ProjectRecord) -> Snapshot | None:
    """The newest snapshot; None if there is none yet. Raises Damaged."""
    return await asyncio.to_thread(server.snapshot_stores.of(record.id).newest)


async def send_snapshot(
    server: Backend,
    snapshots: Snapshots,
    snapshot: Snapshot,
    extra_headers: list[tuple[bytes, bytes]],
    scope: Scope,
    receive: Receive,
    send: Send,
    compressor: ChunkCompressor | None = None,
) -> None:
    """Respond to a GET or HEAD request for a snapshot, with preconditions and ranges. `extra_headers`: additional
    headers; `compressor`: compress the whole snapshot for clients that accept it."""
    size = snapshot.manifest.size
    response = evaluate(scope["method"], range_headers(scope["headers"]), snapshot.hash, size)
    headers = [(b"etag", f'"{snapshot.hash}"'.encode()), (b"accept-ranges", b"bytes"), *extra_headers]
    if response.status in (412, 416):
        await _range_error(response, size, snapshot)(scope, receive, send)
        return
    is_compressed = compressor is not None and response.status == 200 and accepts_gzip(Headers(scope=scope))
    if is_compressed:
        headers[0] = (b"etag", f'"{snapshot.hash}{COMPRESSED}"'.encode())
        headers += [(b"content-type", MEDIA_TYPE), (b"content-encoding", b"gzip"), (b"vary", b"Accept-Encoding")]
    elif response.status != 304:
        headers += [(b"content-type", MEDIA_TYPE), (b"content-length", str(response.end - response.start).encode())]
        headers.append(IDENTITY_ENCODING)
    if response.status == 206:
        headers.append((b"content-range", f"bytes {response.start}-{response.end - 1}/{size}".encode()))
    bodiless = response.status == 304 or scope["method"] == "HEAD"
    try:
        with snapshots.reading(snapshot):
            plain = SnapshotBody(server.snapshot_stores.chunks, snapshot, response)
            pieces = CompressedBody(plain, compressor) if compressor is not None and is_compressed else plain
            first = b"" if bodiless else await pieces.next()
            await send({"type": "http.response.start", "status": response.status, "headers": headers})
            if bodiless or not pieces.more:
                await send({"type": "http.response.body", "body": first})
            else:
                await _send_all(pieces, first, receive, send)
    except Damaged as problem:
        snapshots.report_damage(problem)
        logger.error("%s", problem)
        await asyncio.to_thread(snapshots.retire_damaged, snapshot, problem)
        raise


async def _send_all(pieces: SnapshotBody | CompressedBody, piece: bytes, receive: Receive, send: Send) -> None:
    """Send all pieces at the client's pace. Raises TimeoutError if the client does not read."""
    disconnected = asyncio.ensure_future(wait_for_disconnect(receive))
    try:
        number = 0
        while not disconnected.done():
            number += 1
            async with asyncio.timeout(PIECE_SECONDS):
                await send({"type": "http.response.body", "body": piece, "more_body": pieces.more})
            if not pieces.more:
                return
            if number % PIECES_PER_YIELD == 0:
                await asyncio.sleep(0)
            piece = await pieces.next()
    finally:
        disconnected.cancel()


async def wait_for_disconnect(receive: Receive) -> None:
    """Returns when the client has disconnected."""
    while (await receive())["type"] != "http.disconnect":
        pass


class SnapshotBody:
    """The bytes of a response, one chunk at a time."""

    def __init__(self, chunks: ChunkStore, snapshot: Snapshot, response: RangeResponse) -> None:
        self._chunks = chunks
        self._manifest = snapshot.manifest
        self._position = response.start
        self._end = response.end
        self._read_ahead: list[bytes] = []

    @property
    def more(self) -> bool:
        return self._position < self._end

    @property
    def digest(self) -> bytes:
        """Identifies the chunk of the next piece."""
        return self._manifest.chunk(self._position // CHUNK)

    async def next(self) -> bytes:
        """The next piece. If it is not cached, a thread reads it together with the following ones. Raises Damaged."""
        piece = self._read_ahead.pop(0) if self._read_ahead else self._chunks.read_cached(*next(self._spans()))
        if piece is None:
            read = self._chunks.read_part
            self._read_ahead = await asyncio.to_thread(
                lambda: [read(*span) for span in islice(self._spans(), READ_AHEAD_CHUNKS)]
            )
            piece = self._read_ahead.pop(0)
        self._position += len(piece)
        return piece

    def _spans(self) -> Iterator[tuple[bytes, int, int]]:
        """Chunk, offset and length of each remaining piece."""
        position = self._position
        while position < self._end:
            offset = position % CHUNK
            length = min(CHUNK - offset, self._end - position)
            yield self._manifest.chunk(position // CHUNK), offset, length
            position += length


def _range_error(response: RangeResponse, size: int, snapshot: Snapshot) -> Response:
    if response.status == 412:
        rejection = error_responses.plain("precondition_failed", f"this snapshot has the ETag {snapshot.hash}")
    else:
        rejection = error_responses.plain(
            "range_not_satisfiable", f"the file has {size:,} bytes; request one range within it, such as bytes=0-4095"
        )
        rejection.headers["content-range"] = f"bytes */{size}"
    rejection.headers["etag"] = f'"{snapshot.hash}"'
    return rejection


async def _gone_response(
    server: Backend, record: ProjectRecord, identity: Identity | None, version: int, hash: str, scope: Scope
) -> Response:
    """410 for a snapshot that was published once, with the newest one. A caller without an identity may have lost
    access, and learns nothing about later versions. Raises NotFound for unknown snapshots, or Unavailable if an
    unreachable cluster node may have the snapshot."""
    newest = await newest_snapshot(server, record)
    peers = None if server.node is None else server.node.peer_snapshots
    known = await server.catalog.was_published(record.id, version, hash)
    retired = known and newest is not None and newest.manifest.version >= version
    if peers is not None and not retired and peers.lost_node_recently():
        raise Unavailable("the node that may have this snapshot cannot be reached", 2.0)
    if not known and (peers is None or not peers.has_unreachable_nodes()):
        raise NotFound("snapshot", f"{version}-{hash}.db")
    if identity is None or newest is None:
        return error_responses.response(SnapshotGone(version), snapshot=None)
    successor = describe_snapshot(server, record, identity, newest, scope)
    return error_responses.response(SnapshotGone(version), snapshot=successor)


def describe_snapshot(
    server: Backend, record: ProjectRecord, identity: Identity, snapshot: Snapshot, scope: Scope
) -> dict[str, Any]:
    """A snapshot with a URL that this caller can use."""
    public = server.authorizer.role(ANONYMOUS_IDENTITY, record) is not None
    return server.signer.describe(snapshot, public, time.time(), identity.expires, scope.get("root_path", ""))


class Database:
    """Download the database of a project, or a byte range of it.

    The response header Sharelite-Version is the cursor at which the changefeed continues. Sharelite-Rights contains
    your rights as in `welcome`.
    """

    def __init__(self) -> None:
        self._compressor = ChunkCompressor()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope)
        server = backend(request)
        record, identity, role = await server.authorize(request, "reader")
        snapshot = await self._snapshot(server, record, query(request, VersionQuery).version)
        manifest = snapshot.manifest
        rights = json.dumps({"user": identity.user, "role": role, "edits": server.authorizer.edits(identity, record)})
        headers = [
            (b"cache-control", b"no-cache, no-transform" if record.public else b"private, no-cache, no-transform"),
            (b"sharelite-version", str(manifest.version).encode()),
            (b"sharelite-epoch", manifest.epoch.encode()),
            (b"sharelite-rights", rights.encode()),
            (b"content-disposition", f"attachment; filename*=UTF-8''{quote(record.name, safe='')}.db".encode()),
        ]
        await send_snapshot(
            server, server.snapshot_stores.of(record.id), snapshot, headers, scope, receive, send, self._compressor
        )

    async def _snapshot(self, server: Backend, record: ProjectRecord, version: int | None) -> Snapshot:
        """The snapshot of a version; None for the current one. If none can be published (disk full), the newest
        existing one is used, and the changefeed delivers the rest."""
        if version is not None:
            return await _past_snapshot(server, record, version)
        try:
            async with server.catalog.hold(record.id) as project:
                return await project.snapshot()
        except Unavailable as problem:
            snapshot = await newest_snapshot(server, record)
            if snapshot is None:
                raise
            logger.warning("project %s: serving an older snapshot: %s", record.id, problem)
            return snapshot


async def get_snapshot(call: ProjectCall, query: SnapshotQuery) -> SnapshotInfo:
    """Get the URL of the newest snapshot, or of that of an earlier version.

    A missing snapshot is created, unless you name its hash.
    """
    snapshot: Snapshot | None
    if query.hash is not None:
        if query.version is None:
            raise BadRequest("hash: also give the version of the snapshot")
        snapshot = await _existing_snapshot(call.server, call.record, query.version, query.hash)
    elif query.version is not None:
        snapshot = await _past_snapshot(call.server, call.record, query.version)
    else:
        snapshot = await newest_snapshot(call.server, call.record)
    if snapshot is None:
        async with call.project() as project:
            snapshot = await project.snapshot()
    return convert(
        describe_snapshot(call.server, call.record, call.identity, snapshot, call.request.scope), SnapshotInfo
    )


async def list_snapshots(call: ProjectCall) -> SnapshotList:
    """List the published snapshots that this node stores, newest first."""
    names = await asyncio.to_thread(call.server.snapshot_stores.of(call.record.id).names)
    return SnapshotList([ListedSnapshot(name.version, name.hash) for name in reversed(names)])


async def _existing_snapshot(server: Backend, record: ProjectRecord, version: int, hash: str) -> Snapshot:
    """A snapshot that this node or another one stores. Raises SnapshotGone, Unavailable."""
    snapshot = await asyncio.to_thread(server.snapshot_stores.of(record.id).find, version, hash)
    if snapshot is None and server.node is not None:
        snapshot = await server.node.peer_snapshots.fetch_manifest(record.id, version, hash)
    if snapshot is None:
        raise SnapshotGone(version)
    return snapshot


async def _past_snapshot(server: Backend, record: ProjectRecord, version: int) -> Snapshot:
    async with server.catalog.hold(record.id) as project:
        return await project.history.snapshot(version)


async def list_changed_pages(call: ProjectCall, query: PagesQuery) -> ChangedPages:
    """List the numbers of database pages that may differ between two snapshots."""
    snapshot_stores = call.server.snapshot_stores
    snapshots = snapshot_stores.of(call.record.id)

    def compare() -> ChangedPages:
        start = _find_manifest(snapshots, query.start)
        end = _find_manifest(snapshots, query.end)
        return ChangedPages(start.version, end.version, differing(snapshot_stores.chunks, start, end))

    return await asyncio.to_thread(compare)


def _find_manifest(snapshots: Snapshots, name: str) -> Manifest:
    """The snapshot with this version and hash. Raises BadRequest, SnapshotGone."""
    match = SNAPSHOT.fullmatch(name)
    if match is None:
        raise BadRequest("from, to: expected snapshots as VERSION-HASH, as in their URLs")
    version = int(match[1])
    snapshot = snapshots.find(version, match[2])
    if snapshot is None:
        raise SnapshotGone(version)
    return snapshot.manifest
