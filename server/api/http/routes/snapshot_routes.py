"""Snapshots: immutable database files, served completely or as byte ranges.

`SnapshotResponse` reads cached data directly on the event loop and uses a thread only for disk
reads. Starlette's FileResponse uses a thread for every piece, which limited it to 1,000 requests/s (measured).
"""

from __future__ import annotations

import asyncio
import json
import logging
import re
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack
from functools import partial
from itertools import islice
from typing import Annotated
from urllib.parse import quote

from msgspec import Meta, Struct, convert, field, to_builtins
from starlette.datastructures import Headers
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from ....access.roles import read_claim
from ....common.errors import BadRequest, Damaged, NotFound
from ....processes.request_threads import offload
from ....schema.canonical_json import InvalidValue, parse
from ....service.download_access import SignedAccess, SnapshotGone
from ....service.load_access import LoadAccess, ViewAs
from ....service.permissions import ProjectAction
from ....storage.snapshots.byte_ranges import COMPRESSED, RangeResponse, evaluate, range_headers
from ....storage.snapshots.chunk_store import ChunkStore
from ....storage.snapshots.manifest import CHUNK, Snapshot
from ....storage.snapshots.snapshot_store import Snapshots
from ....sync.scopes.client_rights import ClientRights
from ....transfer.scope_files import read_scope_file
from .. import error_responses
from ..api_route import PROJECT, ProjectCall, RouteList
from ..gzip_encoding import ChunkCompressor, CompressedBody, accepts_gzip
from ..range_responses import IDENTITY_ENCODING, MAX_AGE, PIECE_SECONDS, range_error, send_pieces
from ..request_body import VersionQuery
from ..responses import Stream

logger = logging.getLogger(__name__)
FILE = re.compile(r"([0-9]{1,19})-([0-9a-f]{64})\.db\Z")
#: The same identifier in a query.
SNAPSHOT = re.compile(r"([0-9]{1,19})-([0-9a-f]{64})", re.ASCII)
DATABASE = "application/vnd.sqlite3"
MEDIA_TYPE = DATABASE.encode()
#: Chunks that are read together if they are not cached.
READ_AHEAD_CHUNKS = 8
#: Proxies limit all headers of a response together, nginx to 4 KiB.
MAX_RIGHTS_BYTES = 3 << 10
routes = RouteList()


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


class DatabaseQuery(VersionQuery):
    """Without `version`: the current one. `only`: a JSON object with a condition for each table of which you need only
    some rows. `role`, `user`: if you may read everything, get the file that this user gets with this role, which is a
    name or a JSON object as in a token."""

    only: str | None = None
    role: str | None = None
    user: Annotated[str, Meta(min_length=1, max_length=256)] | None = None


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


@routes.get("/v1/snapshots/{project}/{file}", ProjectAction.READ_SNAPSHOT)
async def get_snapshot_file(call: ProjectCall) -> Annotated[Response, DATABASE]:
    """Download a snapshot or a byte range of it.

    The content of a URL never changes. If the snapshot has been deleted, the 410 response names the newest one,
    except for signed URLs.
    """
    scope = call.request.scope
    downloads = call.downloads
    file = scope["path_params"]["file"]
    match = FILE.match(file)
    if match is None:
        raise NotFound("snapshot", file[:100])
    version = int(match[1])
    hash = match[2]
    store = downloads.store(ProjectAction.READ_SNAPSHOT)
    try:
        snapshot = store.cached(version, hash) or await downloads.fetch(version, hash, partial(_requested_bytes, scope))
    except SnapshotGone as gone:
        successor = None if gone.successor is None else downloads.describe(gone.successor, call.root)
        return error_responses.response(gone, snapshot=successor)
    if isinstance(call.project, SignedAccess) and call.project.expires is not None:
        caching = f"public, max-age={max(0, int(call.project.expires - time.time()))}"
    else:
        caching = f"{'public' if downloads.is_public else 'private'}, max-age={MAX_AGE}"
    headers = [(b"cache-control", f"{caching}, immutable, no-transform".encode())]
    return SnapshotResponse(store, downloads.chunks, snapshot, headers)


@routes.get(PROJECT + "/db", ProjectAction.LOAD)
async def get_database(call: ProjectCall, query: DatabaseQuery) -> Annotated[Response, DATABASE]:
    """Download the database of a project, or the part of it that your role may read and `only` selects.

    The response header Sharelite-Version is the cursor at which the changefeed continues, and Sharelite-Size the size
    without compression. Sharelite-Rights contains your rights as in `welcome`. A part also has Sharelite-Loaded, for
    `hello`. Only the whole database has an ETag and byte ranges.
    """
    async with AsyncExitStack() as stack:
        loaded = await LoadAccess(call.project, query.only, _view_as(query)).database(query.version, stack)
        file = loaded.file
        state = file.manifest if isinstance(file, Snapshot) else file
        headers = {
            "sharelite-version": str(state.version),
            "sharelite-epoch": loaded.epoch,
            "sharelite-size": str(state.size),
            "sharelite-rights": _rights_header(loaded.rights),
            "content-disposition": f"attachment; filename*=UTF-8''{quote(call.project.record.label, safe='')}.db",
        }
        if isinstance(file, Snapshot):
            downloads = call.downloads
            headers["cache-control"] = f"{'' if downloads.is_public else 'private, '}no-cache, no-transform"
            raw = Headers(headers).raw
            return SnapshotResponse(downloads.store(), downloads.chunks, file, raw, call.server.compressor)
        is_compressed = accepts_gzip(call.request.headers)
        headers |= {
            "cache-control": "private, no-store, no-transform",
            "accept-ranges": "none",
            "content-encoding": "gzip" if is_compressed else "identity",
            "content-length": str(file.compressed_size if is_compressed else file.size),
            **({} if loaded.certificate is None else {"sharelite-loaded": loaded.certificate}),
        }
        return _ScopeResponse(read_scope_file(file, is_compressed), DATABASE, stack, headers)


def _view_as(query: DatabaseQuery) -> ViewAs | None:
    """Raises BadRequest."""
    if query.role is None:
        if query.user is not None:
            raise BadRequest("query: user: also give the role of this user")
        return None
    try:
        claim = parse(query.role) if query.role.startswith("{") else query.role
        return ViewAs(read_claim(claim), query.user)
    except (InvalidValue, ValueError) as problem:
        raise BadRequest(f"query: role: {str(problem).removeprefix('role: ')}") from None


def _rights_header(rights: ClientRights) -> str:
    members = to_builtins(rights)
    text = json.dumps(members, separators=(",", ":"))
    if len(text) > MAX_RIGHTS_BYTES and members.pop("rules", None) is not None:
        text = json.dumps(members | {"rules_omitted": True}, separators=(",", ":"))
    return text.replace("\x7f", "\\u007f")


class _ScopeResponse(Stream):
    """Gives up on a client that does not read, because its file takes disk space."""

    async def stream_response(self, send: Send) -> None:
        async def send_in_time(message: Message) -> None:
            async with asyncio.timeout(PIECE_SECONDS):
                await send(message)

        await super().stream_response(send_in_time)


@routes.get(PROJECT + "/snapshot", ProjectAction.DOWNLOAD)
async def get_snapshot(call: ProjectCall, query: SnapshotQuery) -> SnapshotInfo:
    """Get the URL of the newest snapshot, or of that of an earlier version.

    A missing snapshot is created, unless you name its hash.
    """
    downloads = call.downloads
    if query.hash is not None:
        if query.version is None:
            raise BadRequest("hash: also give the version of the snapshot")
        snapshot = await downloads.existing(query.version, query.hash)
    elif query.version is not None:
        snapshot = await downloads.publish(query.version)
    else:
        snapshot = await downloads.newest() or await downloads.publish(None)
    return convert(downloads.describe(snapshot, call.root), SnapshotInfo)


@routes.get(PROJECT + "/snapshots", ProjectAction.DOWNLOAD)
async def list_snapshots(call: ProjectCall) -> SnapshotList:
    """List the published snapshots that this node stores, newest first."""
    names = await offload(call.downloads.store().names)
    return SnapshotList([ListedSnapshot(name.version, name.hash) for name in reversed(names)])


@routes.get(PROJECT + "/pages", ProjectAction.DOWNLOAD)
async def list_changed_pages(call: ProjectCall, query: PagesQuery) -> ChangedPages:
    """List the numbers of database pages that may differ between two snapshots."""
    start = _version_and_hash(query.start)
    end = _version_and_hash(query.end)
    return ChangedPages(start[0], end[0], await call.downloads.changed_pages(start, end))


def _version_and_hash(name: str) -> tuple[int, str]:
    """Raises BadRequest."""
    match = SNAPSHOT.fullmatch(name)
    if match is None:
        raise BadRequest("from, to: expected snapshots as VERSION-HASH, as in their URLs")
    return int(match[1]), match[2]


def _evaluate(scope: Scope, snapshot: Snapshot) -> RangeResponse:
    return evaluate(scope["method"], range_headers(scope["headers"]), snapshot.hash, snapshot.manifest.size)


def _requested_bytes(scope: Scope, snapshot: Snapshot) -> tuple[int, int] | None:
    response = _evaluate(scope, snapshot)
    return (response.start, response.end) if scope["method"] != "HEAD" and response.status in (200, 206) else None


class SnapshotResponse(Response):
    """The response to a GET or HEAD request for a snapshot, with preconditions and ranges. `compressor`: compress the
    whole snapshot for clients that accept it."""

    def __init__(
        self,
        snapshots: Snapshots,
        chunks: ChunkStore,
        snapshot: Snapshot,
        headers: list[tuple[bytes, bytes]],
        compressor: ChunkCompressor | None = None,
    ) -> None:
        self.raw_headers = headers
        self._snapshots = snapshots
        self._chunks = chunks
        self._snapshot = snapshot
        self._compressor = compressor

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        snapshots = self._snapshots
        snapshot = self._snapshot
        compressor = self._compressor
        size = snapshot.manifest.size
        response = _evaluate(scope, snapshot)
        headers = [(b"etag", f'"{snapshot.hash}"'.encode()), (b"accept-ranges", b"bytes"), *self.raw_headers]
        if response.status in (412, 416):
            await range_error(response, size, snapshot.hash)(scope, receive, send)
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
                plain = SnapshotBody(self._chunks, snapshot, response)
                pieces = CompressedBody(plain, compressor) if compressor is not None and is_compressed else plain
                first = b"" if bodiless else await pieces.next()
                await send({"type": "http.response.start", "status": response.status, "headers": headers})
                if bodiless or not pieces.more:
                    await send({"type": "http.response.body", "body": first})
                else:
                    await send_pieces(pieces, first, receive, send)
        except Damaged as problem:
            snapshots.report_damage(problem)
            logger.error("%s", problem)
            await offload(snapshots.retire_damaged, snapshot, problem)
            raise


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
            self._read_ahead = await offload(lambda: [read(*span) for span in islice(self._spans(), READ_AHEAD_CHUNKS)])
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
