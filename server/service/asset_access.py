"""One caller's access to the assets of a project (SPEC J)."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import Literal, NamedTuple
from urllib.parse import quote

import msgspec
from msgspec import Struct

from ..assets.asset_pruning import DAY_SECONDS
from ..assets.asset_service import AssetState
from ..assets.visible_assets import AssetSearch, find_visible_assets
from ..catalog.catalog_records import ProjectRecord
from ..common.errors import BadRequest, Forbidden, NotFound, Rejected, Unauthenticated, Unavailable
from ..processes.request_threads import offload
from ..storage.assets.asset_manifest import ASSET_ID, REFERENCE, AssetInvalid, FileSpan, check_paths
from ..storage.assets.asset_store import Pin, best_pins
from ..storage.snapshots.signed_urls import SignatureInvalid
from ..transfer.scope_copy import ContractOutdated
from .download_access import SignedAccess
from .permissions import ProjectAction, ProjectRights
from .project_access import ProjectAccess
from .services import Services

logger = logging.getLogger(__name__)
#: Stands for the signature in the URLs of a project that anyone can read completely.
UNSIGNED = "-"
#: Assets of one request whose state is read at the same time.
CONCURRENT_STATES = 8
#: For the search for visible rows that refer to some assets, and for the wait before it.
SEARCH_SECONDS = 5.0
SEARCH_WAIT_SECONDS = 30.0


class CannotWriteAssets(Forbidden):
    def __init__(self, role: str) -> None:
        self.message = f'uploads need the right to write a property with "format": "asset"; the role {role} has none'


class AssetInfo(Struct, kw_only=True, omit_defaults=True):
    """`size`, `received`: bytes of the files. `path`: of the first file. `added`: milliseconds since 1970.

    `url`: only of a ready asset; append a path with percent-encoded segments. It works until `expires`, in milliseconds
    since 1970, or without that for as long as the project is public. `files`: paths and sizes, only for a single asset.
    """

    id: str
    state: Literal["missing", "ready"]
    size: int
    received: int
    file_count: int
    path: str
    added: int
    url: str | None = None
    expires: int | None = None
    files: list[tuple[str, int]] | None = None


class AssetPage(Struct):
    """`next`: pass it as `after` for the next page; null on the last one."""

    assets: list[AssetInfo]
    next: str | None = None


class PrunedAsset(Struct):
    """`size`: bytes of its files and its manifest."""

    id: str
    size: int


class PrunedAssets(Struct):
    """`bytes`: the sum of their sizes. Those that a fork keeps still count for the workspace."""

    removed: list[PrunedAsset]
    bytes: int


class AssetFile(NamedTuple):
    pin: Pin
    span: FileSpan


class AssetAccess:
    """Denied actions raise as `ProjectAccess.require`. `root`: the path at which the server is mounted."""

    def __init__(self, access: ProjectAccess, root: str = "") -> None:
        self._access = access
        self._assets = access.services.assets
        self._workspace = access.record.workspace
        self._root = root

    async def begin_upload(self, id: str, manifest: bytes) -> list[int]:
        """See `AssetService.begin_upload`."""
        access = self._access
        rights = await self._require_upload()
        is_guest = access.is_guest or not rights.role.is_built_in
        check = access.checker(ProjectAction.ADD_ASSETS)
        return await self._assets.begin_upload(access.record, _valid_id(id), manifest, is_guest, check)

    async def _require_upload(self) -> ProjectRights:
        """`require` lets every role pass that writes anything (SPEC J24)."""
        access = self._access
        rights = access.require(ProjectAction.ADD_ASSETS)
        if not rights.role.is_built_in:
            async with access.hold(ProjectAction.ADD_ASSETS) as project:
                if not access.scope(project, ProjectAction.ADD_ASSETS).can_write_assets:
                    raise CannotWriteAssets(rights.role.name)
        return rights

    async def put_piece(self, id: str, number: int, client: str, read: Callable[[int], Awaitable[bytes]]) -> None:
        """Store a piece, which is only `read` if there is room. `read` gets its size. `client`: whose limit it counts
        towards. Raises NotFound before the manifest, AssetInvalid, RateLimited."""
        access = self._access
        await self._require_upload()
        async with self._assets.upload_slots.hold(self._workspace, client, access.is_guest):
            pin, manifest = await self._assets.find_upload(access.record, _valid_id(id))
            if not 0 <= number < len(manifest.pieces):
                raise AssetInvalid(f"there is no piece {number}: the asset has {len(manifest.pieces)}, counted from 0")
            content = await read(manifest.piece_size(number))
            await self._require_upload()
            await self._assets.put_piece(self._workspace, pin, manifest, number, content, access.share.is_slowed)
            access.services.metrics.asset_bytes_received.inc(len(content))

    async def page(self, after: str, limit: int) -> AssetPage:
        """The assets of the project in the order of their ids."""
        access = self._access
        access.require(ProjectAction.LIST_ASSETS)
        stored = best_pins(await self._assets.all_pins(access.record, is_guest=access.is_guest))
        pins = [pin for id, pin in stored.items() if id > after]
        found = await self._states([pin.id for pin in pins[:limit]], stored)
        access.require(ProjectAction.LIST_ASSETS)
        return AssetPage([self._describe(*each) for each in found], pins[limit - 1].id if len(pins) > limit else None)

    async def find_all(self, ids: Sequence[str]) -> list[AssetInfo]:
        """Those of the assets that the project has, and that the caller's role can see. Raises Unavailable, and
        Rejected if finding them in the rows takes too long."""
        access = self._access
        rights = access.require(ProjectAction.VIEW_ASSETS)
        ids = [_valid_id(id) for id in dict.fromkeys(ids)]
        # The rows come first, so that the store is asked about neither hidden nor unknown ids.
        found = await self._states(ids if rights.reads_everything else await self._visible(ids), {})
        if access.require(ProjectAction.VIEW_ASSETS) != rights:  # the URLs are signed for the grant of this moment
            raise Unavailable("your role has just changed", 0.1)
        return [self._describe(*each) for each in found]

    async def _visible(self, ids: list[str]) -> list[str]:
        access = self._access
        slots = self._assets.searches.of(self._workspace, access.is_guest)
        seconds = min(SEARCH_SECONDS, access.services.limits.sql_read_seconds)
        async with (
            slots.hold(f"{access.id} {access.is_guest}", SEARCH_WAIT_SECONDS, "looking for assets in rows"),
            access.hold(ProjectAction.VIEW_ASSETS) as project,
        ):
            search = AssetSearch.of(access.scope(project, ProjectAction.VIEW_ASSETS))
            if not search.columns:
                return []
            try:
                visible = await project.readers.query_in_process(find_visible_assets, search, ids, seconds=seconds)
            except Rejected as problem:
                advice = "the contract needs an index on the properties that refer to assets"
                raise Rejected("over_budget", f"finding the assets of your role takes too long; {advice}") from problem
        if visible is None:
            raise ContractOutdated
        return visible

    async def get(self, id: str, charge: Callable[[int], None]) -> AssetInfo:
        """An asset with its files. `charge` gets their number before they are listed. Raises NotFound, and as
        `find_all`."""
        found = await self.find_all([id])
        pin = await self._find_pin(id) if found else None
        if pin is None:
            raise NotFound("asset", id)
        (info,) = found
        charge(info.file_count)
        info.files = []
        if info.file_count and (manifest := await self._assets.manifest(self._workspace, pin)) is not None:
            await offload(info.files.extend, ((path, span.size) for path, span in manifest.files()))
        return info

    async def _find_pin(self, id: str) -> Pin | None:
        return await self._assets.find_pin(self._access.record, id, self._access.is_guest)

    async def _states(self, ids: list[str], known: dict[str, Pin]) -> list[tuple[Pin, AssetState]]:
        async def look_up(id: str) -> tuple[Pin, AssetState] | None:
            pin = known.get(id) or await self._find_pin(id)
            return None if pin is None else (pin, await self._assets.state(self._workspace, pin))

        found = []
        for start in range(0, len(ids), CONCURRENT_STATES):
            found += await asyncio.gather(*map(look_up, ids[start : start + CONCURRENT_STATES]))
        return [each for each in found if each is not None]

    def _describe(self, pin: Pin, state: AssetState) -> AssetInfo:
        info = AssetInfo(
            id=pin.id,
            state="ready" if state.is_ready else "missing",
            size=state.size,
            received=state.received,
            file_count=state.file_count,
            path=state.path,
            added=int(pin.at * 1000),
        )
        if state.is_ready:
            info.url, info.expires = self.sign(pin.id)
        return info

    def sign(self, id: str) -> tuple[str, int | None]:
        """The base URL of an asset for this caller, and its expiry in milliseconds since 1970. It checks no rights.

        The signature is in the path, because a relative URL drops the query.
        """
        access = self._access
        grant = access.grant
        assert grant is not None
        signature = UNSIGNED
        expires = None
        if access.record.public is not True:
            stamp = _public_stamp(access.record) if grant.source == "public" else grant.stamp
            signature, seconds = access.services.signer.sign_asset(access.id, id, time.time(), stamp)
            expires = seconds * 1000
        return f"{self._root}/v1/assets/{access.id}/{signature}/{id}/", expires

    def thumbnail(self) -> str | None:
        """The URL of the file that `meta.thumbnail` refers to, for callers who get `meta` (SPEC J32). The store is not
        asked, so the file may be missing."""
        access = self._access
        if access.grant is None or not access.sees_everything or "asset:" not in access.record.meta:
            return None
        reference = msgspec.json.decode(access.record.meta).get("thumbnail")
        asset, _, path = reference.partition("/") if isinstance(reference, str) else ("", "", "")
        if (match := REFERENCE.fullmatch(asset)) is None:
            return None
        try:
            check_paths([path])  # a browser would resolve `..` to another route
        except AssetInvalid:
            return None
        return self.sign(match[1])[0] + quote(path)

    async def remove(self, id: str) -> None:
        """Remove an asset from all versions of this project. Raises NotFound."""
        access = self._access
        async with self._assets.lock(self._workspace):
            access.require(ProjectAction.REMOVE_ASSETS)
            if not (pins := await self._assets.all_pins(access.record, _valid_id(id))):
                raise NotFound("asset", id)
            await self._assets.unpin(self._workspace, pins)
        logger.info("asset removed", extra=access.log_fields(asset=id))

    async def prune(self, before: int | str | None, keep_days: float, dry_run: bool) -> PrunedAssets:
        """Remove the assets that are not needed from a version on, given by number or name; None keeps all versions.
        Raises as `AssetPruning.prune` and `History.resolve_version`."""
        access = self._access
        services = access.services
        added_before = time.time() - keep_days * DAY_SECONDS if keep_days else inf  # the store's clock may be ahead
        async with access.hold(ProjectAction.REMOVE_ASSETS) as project:
            first = project.history.first_version
            if isinstance(before, str) or (before is not None and before > first):
                first = await project.history.resolve_version(before)
            await services.texts.flush(project)
            check_access = access.checker(ProjectAction.REMOVE_ASSETS)
            pins = await services.asset_pruning.prune(
                project, first, added_before, dry_run=dry_run, check_access=check_access
            )
        if pins and not dry_run:
            logger.info("assets pruned", extra=access.log_fields(assets=len(pins)))
        return PrunedAssets([PrunedAsset(pin.id, pin.size) for pin in pins], sum(pin.size for pin in pins))

    async def file(self, id: str, path: str) -> AssetFile:
        """Raises NotFound."""
        self._access.require(ProjectAction.READ_ASSET)
        pin = await self._find_pin(_valid_id(id))
        manifest = None if pin is None else await self._assets.manifest(self._workspace, pin)
        if pin is None or manifest is None:
            raise NotFound("asset", id)
        if (span := manifest.find(path)) is None:
            raise NotFound("file", path[:200])
        return AssetFile(pin, span)

    async def read(self, file: AssetFile, start: int, length: int) -> bytes:
        """At least one of these bytes of a file. Raises as `AssetService.read`."""
        content = await self._assets.read(self._workspace, file.pin, file.span.start + start, length)
        self._access.services.metrics.asset_bytes_sent.inc(len(content))
        return content


async def verify_asset_url(services: Services, project: str, id: str, signature: str) -> SignedAccess:
    """The access that the URL of an asset gives. Raises SignatureInvalid, which does not reveal whether the project
    exists."""
    signed = None if signature == UNSIGNED else services.signer.check_asset(project, id, signature, time.time())

    def find() -> ProjectRecord:
        record = services.catalog.projects.get(project)
        if signed is None:
            is_valid = record.public is True
        elif signed.grant.startswith("p"):
            is_valid = signed.grant == _public_stamp(record)
        else:
            is_valid = not signed.grant or services.authorizer.is_unchanged(project, signed.grant)
        if not is_valid:
            raise Unauthenticated
        return record

    try:
        record = await services.catalog.look_up(find)
    except (NotFound, Unauthenticated):
        raise SignatureInvalid("the access that this URL came from has changed", "assets") from None
    return SignedAccess(services, record, None if signed is None else signed.expires, ProjectAction.READ_ASSET)


def _public_stamp(project: ProjectRecord) -> str:
    """Like `Grant.stamp`, for the public role. URLs of assets live too long to outlast a change of it."""
    return "p" + hashlib.sha256(repr(project.public).encode()).hexdigest()[:8]


def _valid_id(id: str) -> str:
    if not ASSET_ID.fullmatch(id):
        raise BadRequest(f"{id[:80]!r} is not the id of an asset, which has 64 lowercase hexadecimal digits")
    return id
