"""Assets: immutable files and folders that rows refer to. They are uploaded in pieces, and served as byte ranges."""

from __future__ import annotations

import time
from functools import partial
from posixpath import splitext
from typing import Annotated

from msgspec import Meta, Struct
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from ....access.auth import rate_limit_key
from ....assets.asset_pruning import KEEP_DAYS
from ....common.errors import BadRequest, ShareliteError, Unavailable
from ....config import KIB
from ....processes.budget import FREE_BYTES
from ....service.asset_access import AssetAccess, AssetFile, AssetInfo, AssetPage, PrunedAssets
from ....service.download_access import SignedAccess
from ....service.permissions import ProjectAction
from ....storage.assets.asset_manifest import MAX_MANIFEST_BYTES, PIECE_BYTES
from ....storage.snapshots.byte_ranges import RangeResponse, evaluate, range_headers
from ..api_route import ASSET_PIECE, PROJECT, ProjectCall, RouteList
from ..range_responses import IDENTITY_ENCODING, MAX_AGE, range_error, send_pieces
from ..request_body import BinaryBody, Version

ASSET = PROJECT + "/assets/{asset}"
BINARY = "application/octet-stream"
PDF = "application/pdf"
MAX_IDS = 100
#: A manifest counts as one more request for each of these, because checking it takes time.
BYTES_PER_REQUEST = 8 * KIB
#: Bytes that are sent at once. A slow client must read them within `PIECE_SECONDS`.
SEND_BYTES = 512 * KIB
#: All other files are attachments. No type here runs as a script or a style sheet.
MEDIA_TYPES = {
    ".avif": "image/avif",
    ".bmp": "image/bmp",
    ".geojson": "application/geo+json",
    ".gif": "image/gif",
    ".glb": "model/gltf-binary",
    ".gltf": "model/gltf+json",
    ".heic": "image/heic",
    ".jpeg": "image/jpeg",
    ".jpg": "image/jpeg",
    ".json": "application/json",
    ".ktx2": "image/ktx2",
    ".m4a": "audio/mp4",
    ".mov": "video/quicktime",
    ".mp3": "audio/mpeg",
    ".mp4": "video/mp4",
    ".pdf": PDF,
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
    ".wav": "audio/wav",
    ".webm": "video/webm",
    ".webp": "image/webp",
}
#: An SVG that is opened as a page gets an origin of its own, and can neither run scripts nor load anything.
SANDBOX = (b"content-security-policy", b"sandbox; default-src 'none'")
#: Some browsers do not start their PDF viewer in a sandbox. The viewer isolates the file itself, and `nosniff` keeps
#: any other content from being read as a page.
PDF_POLICY = (b"content-security-policy", b"default-src 'none'; object-src 'self'; style-src 'unsafe-inline'")
routes = RouteList()


class MissingPieces(Struct):
    """The numbers of the pieces to send, from 0. If there are none, the asset is ready."""

    missing: list[int]


class AssetQuery(Struct):
    """`ids`: up to 100, separated by commas. Without it: one page of all assets."""

    ids: str | None = None
    after: str = ""
    limit: Annotated[int, Meta(ge=1, le=MAX_IDS)] = MAX_IDS


class PruneRequest(Struct, forbid_unknown_fields=True):
    """`before`: the oldest version that keeps its assets, as a number or a name; without it, all versions do.
    `keep_days`: assets that were added or copied within this time stay too."""

    before: Version | Annotated[str, Meta(min_length=1, max_length=1000)] | None = None
    keep_days: Annotated[float, Meta(ge=0, le=100_000)] = KEEP_DAYS
    dry_run: bool = False


@routes.put(ASSET, ProjectAction.ADD_ASSETS)
async def put_asset_manifest(call: ProjectCall, body: BinaryBody) -> MissingPieces:
    """Begin or resume the upload of an asset. The body is its manifest, whose SHA-256 is the id.

    Repeat this request after the last piece. The manifest is `{"files":[[PATH,SIZE]],"pieces":[SHA-256]}` in compact
    JSON, for the files sorted by path, joined, and cut into pieces of 4 MiB.
    """
    manifest = await body.read(MAX_MANIFEST_BYTES)
    call.server.charge(call.request, call.identity, len(manifest) / BYTES_PER_REQUEST)
    return MissingPieces(await call.assets.begin_upload(call.request.path_params["asset"], manifest))


@routes.put(ASSET_PIECE, ProjectAction.ADD_ASSETS)
async def put_asset_piece(call: ProjectCall, body: BinaryBody) -> None:
    """Upload one piece of an asset, in any order and to any node. It must match the manifest."""
    path = call.request.path_params
    client = rate_limit_key(call.identity, call.request)
    read = partial(body.read, PIECE_BYTES, call.wait_for_turn)
    try:
        await call.assets.put_piece(path["asset"], path["piece"], client, read)
    except ShareliteError:
        await body.discard()
        await call.wait_for_turn()
        raise


@routes.get(PROJECT + "/assets", ProjectAction.VIEW_ASSETS)
async def list_assets(call: ProjectCall, query: AssetQuery) -> AssetPage:
    """Get the states and URLs of some assets; unknown ids are left out. Editors can also list all assets.

    A role that hides something gets only the assets that visible properties of its current rows refer to.
    """
    if query.ids is None:
        page = await call.assets.page(query.after, query.limit)
        call.server.charge(call.request, call.identity, len(page.assets))
        return page
    ids = query.ids.split(",")
    if len(ids) > MAX_IDS:
        raise BadRequest(f"query: ids: at most {MAX_IDS} in one request")
    call.server.charge(call.request, call.identity, len(ids) - 1)
    return AssetPage(await call.assets.find_all(ids))


@routes.get(ASSET, ProjectAction.VIEW_ASSETS)
async def get_asset(call: ProjectCall) -> AssetInfo:
    """Get the state, the URL and the files of an asset."""
    id = call.request.path_params["asset"]
    return await call.assets.get(id, lambda files: call.server.charge(call.request, call.identity, files / 200))


@routes.delete(ASSET, ProjectAction.REMOVE_ASSETS)
async def delete_asset(call: ProjectCall) -> None:
    """Remove an asset from all versions of this project. Rows that refer to it stay, and forks keep it."""
    await call.assets.remove(call.request.path_params["asset"])


@routes.post(PROJECT + "/assets/prune", ProjectAction.REMOVE_ASSETS)
async def prune_assets(call: ProjectCall, body: PruneRequest) -> PrunedAssets:
    """Remove the assets that no kept version refers to, or report what that would do.

    The current rows, `meta` and named versions always keep theirs, and so do forks. The quota is freed at once, and the
    space in the store within 12 hours. A store that is also the backup keeps the bytes for the backup's period first.
    """
    return await call.assets.prune(body.before, body.keep_days, body.dry_run)


@routes.get("/v1/assets/{project}/{signature}/{asset}/{path:path}", ProjectAction.READ_ASSET)
async def get_asset_file(call: ProjectCall) -> Annotated[Response, BINARY]:
    """Download a file of an asset, or a byte range of it. The URL is sufficient, and its content never changes."""
    scope = call.request.scope
    path: str = scope["path_params"]["path"]
    assets = call.assets
    file = await assets.file(scope["path_params"]["asset"], path)
    size = file.span.size
    tag = f"{file.pin.id}-{file.span.start}-{size}"
    conditions = range_headers(scope["headers"])
    if not size:  # a cache of slices always requests a range, and would pass on the status 416
        conditions = conditions._replace(range=None)
    answer = evaluate(scope["method"], conditions, tag, size)
    if answer.status in (412, 416):
        return range_error(answer, size, tag)
    assert isinstance(call.project, SignedAccess)
    expires = call.project.expires
    max_age = MAX_AGE if expires is None else max(0, int(expires - time.time()))
    media_type = MEDIA_TYPES.get(splitext(path)[1].lower(), BINARY)
    headers = [
        (b"etag", f'"{tag}"'.encode()),
        (b"accept-ranges", b"bytes"),
        (b"cache-control", f"public, max-age={max_age}, immutable, no-transform".encode()),
        (b"cross-origin-resource-policy", b"cross-origin"),
        PDF_POLICY if media_type == PDF else SANDBOX,
    ]
    if answer.status != 304:
        headers += [(b"content-type", media_type.encode()), (b"content-length", b"%d" % (answer.end - answer.start))]
        headers.append(IDENTITY_ENCODING)
        if media_type == BINARY:
            headers.append((b"content-disposition", b"attachment"))
    if answer.status == 206:
        headers.append((b"content-range", f"bytes {answer.start}-{answer.end - 1}/{size}".encode()))
    if scope["method"] == "HEAD":
        answer = answer._replace(end=answer.start)
    return _AssetResponse(assets, file, answer, headers, _reserve_read_size(call, answer.end - answer.start))


def _reserve_read_size(call: ProjectCall, length: int) -> int:
    """Whole pieces need the fewest requests to a bucket. If memory is short, the download continues in small steps."""
    try:
        call.server.reserve_bytes(call.request, min(length, PIECE_BYTES))
    except Unavailable:
        return FREE_BYTES // 2
    return PIECE_BYTES


class _AssetResponse(Response):
    """Sends a range of a file, and reads at most `read_size` bytes ahead."""

    def __init__(
        self,
        assets: AssetAccess,
        file: AssetFile,
        answer: RangeResponse,
        headers: list[tuple[bytes, bytes]],
        read_size: int,
    ) -> None:
        self.status_code = answer.status
        self.raw_headers = headers
        self._assets = assets
        self._file = file
        self._position = answer.start
        self._end = answer.end
        self._read_size = read_size
        self._unsent = memoryview(b"")

    @property
    def more(self) -> bool:
        return self._position < self._end

    async def next(self) -> bytes:
        if not self._unsent:
            length = min(self._read_size, self._end - self._position)
            self._unsent = memoryview(b"")  # an empty slice keeps the earlier bytes in memory
            self._unsent = memoryview(await self._assets.read(self._file, self._position, length))
        part = bytes(self._unsent[:SEND_BYTES])
        self._unsent = self._unsent[len(part) :]
        self._position += len(part)
        return part

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        first = await self.next() if self.more else b""  # so that a missing piece still becomes an error response
        await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
        if self.more:
            await send_pieces(self, first, receive, send)
        else:
            await send({"type": "http.response.body", "body": first})
