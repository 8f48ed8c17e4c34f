"""Gives forks and merges the assets of their rows, before they become visible (SPEC J25). Leader's event loop.

Within a workspace only pins are copied. A pin never leaves its workspace, so a fork in another one gets the bytes. The
store may be unreachable unless something refers to an asset.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Container, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from itertools import chain

from msgspec.structs import replace

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord
from ..common.errors import Damaged, TooLarge, Unavailable
from ..common.model import Value
from ..config import MIB, Limits
from ..processes.budget import SharedSlots
from ..project.history.asset_references import ids_in_database, ids_in_value
from ..project.project import Project
from ..storage.assets.asset_manifest import AssetInvalid, AssetManifest
from ..storage.assets.asset_store import MANIFEST, PIN_BYTES, Pin, best_pins, counted_bytes, pinned_bytes, workspace_key
from ..storage.object_store import ObjectNotFound, in_parallel
from .asset_service import AssetService, TooManyAssets

#: Pins of one project for assets whose upload has not begun. Rows can have any number of invented ids.
MAX_PLACEHOLDERS = 256
#: Pieces that all copies between workspaces have in memory, and the assets that one copy works on at the same time.
COPIED_PIECES = 8
COPIED_ASSETS = 4
#: Searching this many bytes of rows takes about as long as a request to a bucket.
LARGE_PROJECT_BYTES = 2 * MIB


class AssetCopies:
    """Methods raise Unavailable, TooManyAssets, TooLarge and OverQuota. They can leave spare pins, but never a row
    without one."""

    def __init__(self, catalog: Catalog, assets: AssetService, limits: Limits) -> None:
        self._catalog = catalog
        self._assets = assets
        self._limits = limits
        self._pieces = SharedSlots(COPIED_PIECES, COPIED_ASSETS, limits.workspace_share)
        self._copied_versions: list[tuple[str, int]] = []

    @contextmanager
    def copying(self, project: str, version: int) -> Iterator[None]:
        """Keep pruning from removing the assets of a version and later ones, while it is forked or merged."""
        self._copied_versions.append((project, version))
        try:
            yield
        finally:
            self._copied_versions.remove((project, version))

    def copied_versions(self, project: str) -> list[int]:
        return [version for id, version in self._copied_versions if id == project]

    async def fork(self, origin: Project, version: int, target: ProjectRecord) -> None:
        """Copy the assets of a version, and those in `meta`, to a project that is being created. Raises NotFound if the
        origin was deleted, and Damaged."""
        source = self._catalog.projects.get(origin.id)
        if source.workspace != target.workspace:
            await self.copy_bytes(source, target, await self.pins_to_copy(origin, version, target.meta))
        elif ids := (await self._referenced(origin, version, target.meta))[0]:
            await self._copy_pins(source, target, ids)

    async def pins_to_copy(self, origin: Project, version: int, meta: str) -> list[Pin]:
        """What `copy_bytes` needs, which may run on another shard. `meta`: of the new project."""
        ids, pinned = await self._referenced(origin, version, meta)
        return [pinned[id] for id in ids if id in pinned]

    async def _referenced(self, origin: Project, version: int, meta: str) -> tuple[list[str], dict[str, Pin]]:
        """The ids that a version and `meta` refer to, and the origin's pins."""
        if not self._assets.has_store:
            return [], {}
        read = partial(origin.history.read_version, version)
        source = self._catalog.projects.get(origin.id)
        only = await self._searched_columns(origin, source)
        if not any(ids_in_value(meta)) and not await read(lambda rows: any(ids_in_database(rows, only))):
            return [], {}
        pinned = await self._source_pins(source)
        # The caller chooses `meta`, and must not get placeholders for what the origin may receive later.
        inherited = set(ids_in_value(source.meta))
        in_meta = [id for id in ids_in_value(meta) if id in pinned or id in inherited]
        return await read(lambda rows: _select(chain(in_meta, ids_in_database(rows)), pinned)), pinned

    async def _searched_columns(self, origin: Project, source: ProjectRecord) -> set[tuple[str, str]] | None:
        """None for all. A fork reads no rows otherwise, so a large project without assets is searched only where it
        expects some."""
        if origin.summary.size > LARGE_PROJECT_BYTES:
            with suppress(Unavailable):  # the rows tell whether the store is needed
                if not await self._source_pins(source):
                    found = origin.contract.asset_columns
                    return {(table, column.name) for table, columns in found.items() for column in columns}
        return None

    @asynccontextmanager
    async def merging(self, origin: str, project: str, values: Collection[Value]) -> AsyncIterator[None]:
        """Copy the assets that values refer to. Commit the values in the `with` block, during which pruning waits."""
        source, target = map(self._catalog.projects.get, (origin, project))
        assert source.workspace == target.workspace, "projects of different workspaces are unrelated"
        async with self._assets.pruning_lock(project):
            if self._assets.has_store:
                found = chain.from_iterable(map(ids_in_value, values))
                ids = await self._assets.run(source.workspace, _select, found, await self._source_pins(source))
                await self._copy_pins(source, target, ids)
            yield

    async def _source_pins(self, source: ProjectRecord) -> dict[str, Pin]:
        pins = best_pins(await self._assets.all_pins(source))
        self._catalog.projects.get(source.id)  # those of a deleted project may be gone
        return pins

    async def _copy_pins(self, source: ProjectRecord, target: ProjectRecord, ids: list[str]) -> None:
        assets = self._assets
        workspace = target.workspace
        async with assets.lock(workspace):
            theirs = await self._source_pins(source)
            existing = await assets.all_pins(target)
            ours = best_pins(existing)
            added = [
                replace(theirs[id], project=target.id)
                for id in ids
                if id in theirs and (id not in ours or await self._is_better(workspace, theirs[id], ours[id]))
            ]
            room = max(0, MAX_PLACEHOLDERS - sum(not pin.size for pin in chain(ours.values(), added)))
            awaited = [id for id in ids if id not in theirs and id not in ours][:room]
            added += await assets.run(workspace, self._placeholders, source, target, awaited)
            if not added:
                return
            self._require_room((ours | best_pins(added)).values())
            self._catalog.quotas.require_bytes(workspace, PIN_BYTES * len(added))
            await self._put_pins(workspace, added)
            names = {pin.id: pin.name for pin in added}  # an interrupted merge may have written them already
            if replaced := [pin for pin in existing if names.get(pin.id, pin.name) != pin.name]:
                await assets.unpin(workspace, replaced)
            else:
                await assets.add_usage(workspace, PIN_BYTES * len(added))

    async def _is_better(self, workspace: str, theirs: Pin, ours: Pin) -> bool:
        """The same files can have been added to both projects, and one of the uploads may never end."""
        if theirs.home == ours.home:
            return False
        their_state, our_state = [await self._assets.state(workspace, pin) for pin in (theirs, ours)]
        return (their_state.is_ready, their_state.file_count) > (our_state.is_ready, our_state.file_count)

    def _placeholders(self, source: ProjectRecord, target: ProjectRecord, ids: list[str]) -> list[Pin]:
        """Pins for assets that the source has not received yet. If it has their manifest but no pin, an owner has
        removed them, and a copy must not bring them back. Blocking."""
        pins = [Pin(workspace_key(target.workspace), target.id, id, source.id, 0) for id in ids]
        manifests = in_parallel(self._assets.store.objects.stat, [pin.folder + MANIFEST for pin in pins])
        return [pin for pin, manifest in zip(pins, manifests, strict=True) if manifest is None]

    def _require_room(self, pins: Collection[Pin]) -> None:
        if len(pins) > self._limits.assets:
            raise TooManyAssets(self._limits.assets)
        if (size := pinned_bytes(pins)) > self._limits.project_assets:
            raise TooLarge("with the copied assets, the project", size, self._limits.project_assets)

    async def _put_pins(self, workspace: str, pins: list[Pin]) -> None:
        try:
            await self._assets.run(workspace, lambda: list(in_parallel(self._assets.store.put_pin, pins)))
        finally:
            self._assets.report_changed_pins(pins)

    async def copy_bytes(self, source: ProjectRecord, target: ProjectRecord, pins: list[Pin]) -> None:
        """Copy those assets that are ready to another workspace. The new pins come first, and reserve the quota."""
        assets = self._assets
        workspace = target.workspace
        copies: dict[Pin, Pin] = {}

        async def plan(pin: Pin) -> None:
            if (await assets.state(source.workspace, pin)).is_ready:
                manifest = await self._manifest(source, pin)
                if manifest.size > self._limits.asset:
                    raise TooLarge(f"the asset {pin.id}", manifest.size, self._limits.asset)
                copies[pin] = Pin(workspace_key(workspace), target.id, pin.id, target.id, manifest.stored_size)

        async def copy(pin: Pin) -> None:
            manifest = await self._manifest(source, pin)
            await assets.run(workspace, lambda: assets.store.put_manifest(copies[pin], manifest.encode()))
            for number in range(len(manifest.pieces)):
                async with self._pieces.of(workspace).hold(target.id):
                    await assets.run(workspace, self._copy_piece, pin, copies[pin], manifest, number)
            await assets.run(workspace, assets.store.mark_complete, copies[pin])

        await _for_each(plan, pins)
        if not copies:
            return
        self._require_room(copies.values())
        size = counted_bytes(copies.values())
        await assets.run(workspace, assets.require_free_space, size)
        async with assets.lock(workspace):
            self._catalog.quotas.admit_assets(workspace, size)
            await self._put_pins(workspace, list(copies.values()))
            await assets.unpin(workspace, [])
        await _for_each(copy, copies)

    async def _manifest(self, source: ProjectRecord, pin: Pin) -> AssetManifest:
        if (manifest := await self._assets.manifest(source.workspace, pin)) is None:
            raise _removed(pin)
        return manifest

    def _copy_piece(self, source: Pin, target: Pin, manifest: AssetManifest, number: int) -> None:
        """Blocking."""
        store = self._assets.store
        self._assets.require_free_space(manifest.piece_size(number))
        try:
            store.put_piece(target, manifest, number, store.objects.get(f"{source.folder}{number}"))
        except ObjectNotFound:
            raise _removed(source) from None
        except AssetInvalid:
            why = "does not match its manifest; ask the operator to run `sharelite verify`"
            raise Damaged(f"piece {number} of asset {source.id}", why) from None


def _select(ids: Iterable[str], pinned: Container[str]) -> list[str]:
    """The ids that are pinned, and the first of the others."""
    selected: dict[str, None] = {}
    unknown = 0
    for id in ids:
        if id not in selected and (id in pinned or unknown < MAX_PLACEHOLDERS):
            selected[id] = None
            unknown += id not in pinned
    return list(selected)


async def _for_each(work: Callable[[Pin], Awaitable[None]], pins: Iterable[Pin]) -> None:
    """Work on a few pins at a time. After an error, it is raised once the work that has begun has ended."""
    remaining = list(pins)

    async def take_turns() -> None:
        try:
            while remaining:
                await work(remaining.pop())
        finally:
            remaining.clear()

    for result in await asyncio.gather(*[take_turns() for _ in range(COPIED_ASSETS)], return_exceptions=True):
        if result is not None:
            raise result


def _removed(pin: Pin) -> Unavailable:
    return Unavailable(f"a part of asset {pin.id} was removed while it was copied", 60.0)
