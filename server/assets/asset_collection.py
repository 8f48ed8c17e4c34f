"""Removes the pins of deleted projects, abandoned uploads, and bytes that no pin names (SPEC J27). Leader's event loop.

Only what belongs to a project of this catalog, or to one of its tombstones, is ever removed: an empty server on the
same bucket deletes nothing, and a shard nothing of other shards' slots. Listings only find candidates, which are
checked again under the lock of their workspace.

Bytes are deleted by the second run that finds them without a pin, because nodes cache pins and a listing is not atomic.
A run keeps one number for each asset in memory, and nothing for its pieces.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from contextlib import AsyncExitStack, suppress
from itertools import islice
from typing import TypeVar

import apsw
from msgspec.structs import replace

from ..catalog.catalog import Catalog
from ..catalog.log_follower import LogFollower, Schedule
from ..common.errors import Damaged, NotLeading, ShareliteError, Unavailable
from ..common.model import Change
from ..common.slots import slot_of_id
from ..storage.assets.asset_store import COMPLETE, AssetFolder, Pin, workspace_key
from ..storage.object_store import in_parallel
from .asset_pruning import DAY_SECONDS, KEEP_DAYS, AssetPruning
from .asset_service import AssetService

logger = logging.getLogger(__name__)
T = TypeVar("T")

#: Seconds from becoming the leader to the first run, between runs, and after a run that has failed.
FIRST_RUN_SECONDS = 60.0
RUN_SECONDS = 6 * 3600.0
RETRY_SECONDS = 600.0
#: The least time between the two runs that delete bytes, and since the bytes were written.
GRACE_SECONDS = 3600.0
ABANDONED_SECONDS = 7 * DAY_SECONDS
#: Items that one step takes from a listing, and about the objects that are deleted while uploads wait.
PAGE_ITEMS = 500
DELETED_OBJECTS = 1000
#: Projects that are deleted together lose their pins together.
SCHEDULE = Schedule(quiet_seconds=0.2, max_lag_seconds=2.0, concurrency=2)
#: Whose share of the threads a run uses. No workspace has this name.
THREADS = "(collection)"


class AssetCollection(LogFollower):
    """`run` removes the pins of the projects that a workspace has just deleted. `collect` does the rest, including the
    deletions that a crash has interrupted."""

    subject = "workspace"

    def __init__(self, catalog: Catalog, assets: AssetService, pruning: AssetPruning) -> None:
        super().__init__("removing the assets of deleted projects", catalog, SCHEDULE, [])
        self._assets = assets
        self._pruning = pruning
        self._deleted = defaultdict[str, set[str]](set)
        self._collecting = asyncio.Lock()
        catalog.rows.on_change.append(self._on_row_change)

    def resume(self) -> Iterable[str]:
        return list(self._deleted)

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        return ()

    def workspace_of(self, workspace: str, /) -> str:
        return workspace

    def _on_row_change(self, change: Change | None) -> None:
        is_wanted = self._is_active and self._assets.has_store
        if is_wanted and change is not None and change.table == "project" and change.op == "d":
            with suppress(Unavailable):  # the catalog is being reopened; `run` checks again
                if not self._is_own(str(change.key[0])):  # its row goes because its slot has moved
                    return
            workspace = str((change.old or {})["workspace"])
            self._deleted[workspace].add(str(change.key[0]))
            asyncio.get_running_loop().call_soon(self.wake, workspace)

    async def run(self, workspace: str, /) -> float | None:
        projects = list(islice(self._deleted[workspace], PAGE_ITEMS))
        key = workspace_key(workspace)
        # Wait for an upload or a merge that has begun before the deletion. Later ones notice it.
        async with self._assets.lock(workspace):
            pass
        if pins := await self._pins_of(key, filter(self._is_deleted, projects)):
            async with self._assets.lock(workspace):
                await self._assets.unpin(workspace, pins)
        self._deleted[workspace].difference_update(projects)
        if self._deleted[workspace]:
            return 0.0
        del self._deleted[workspace]
        return None

    async def _pins_of(self, key: str, projects: Iterable[str]) -> list[Pin]:
        pins: list[Pin] = []
        for project in projects:
            pins += [pin async for pin in self._listed(self._assets.store.pins(key, project))]
        return pins

    async def maintain(self) -> None:
        pause = FIRST_RUN_SECONDS
        while self._assets.has_store:
            await asyncio.sleep(pause)
            try:
                await self.collect()
                pause = RUN_SECONDS
            except Exception as problem:
                trace = None if isinstance(problem, ShareliteError) else problem
                logger.warning("garbage collection of assets failed, retrying later: %s", problem, exc_info=trace)
                pause = RETRY_SECONDS

    async def collect(self, now: float | None = None) -> None:
        """Run once. `now`: the time that ages are measured from, in seconds since 1970. Raises NotProcessed."""
        now = time.time() if now is None else now
        async with self._collecting:
            workspaces = await self._recount()
            await self._prune_dropped(now)
            # A collision of hashes can only keep garbage until the next start, when they change.
            holders: dict[int, str | None] = {}
            sized: set[int] = set()
            async for pin in self._listed(self._assets.store.pins()):
                holders[folder := hash(pin.folder)] = workspaces.get(pin.workspace)
                if pin.size:
                    sized.add(folder)
            async for pin in self._kept_for_backup(now):
                holders.setdefault(hash(pin.folder), None)
            await self._delete_unpinned(holders, now)
            await self._check_folders(holders, sized, now)

    # Pins

    async def _recount(self) -> dict[str, str]:
        """Remove the pins of deleted projects, and count the bytes of each workspace again. Returns the names of the
        workspaces that have pins, by their keys."""
        catalog = self._catalog
        assets = self._assets
        projects = defaultdict[str, set[str]](set)
        async for pin in self._listed(assets.store.pins()):
            projects[pin.workspace].add(pin.project)

        async def pins_of_deleted(key: str) -> list[Pin]:
            deleted = [project async for project in self._listed(projects.pop(key, ())) if self._is_deleted(project)]
            return await self._pins_of(key, deleted)

        names: dict[str, str] = {}
        after = ""
        while page := catalog.workspaces.page(after, PAGE_ITEMS):
            after = page[-1].name
            for name in [record.name for record in page]:
                if (key := workspace_key(name)) in projects or catalog.quotas.asset_bytes(name):
                    names[key] = name
                    pins = await pins_of_deleted(key)
                    async with assets.lock(name):
                        await assets.unpin(name, pins)
            await asyncio.sleep(0)
        for key in list(projects):  # of a deleted workspace, or of another server
            await assets.run(THREADS, assets.delete_pins, await pins_of_deleted(key))
        return names

    async def _kept_for_backup(self, now: float) -> AsyncIterator[Pin]:
        """Yield the removed pins that a restore may still need, and delete the others."""
        store = self._assets.store
        oldest = now - self._assets.backup_days * DAY_SECONDS
        async for page in self._pages(store.removed_pins()):
            expired = []
            for pin in page:
                if pin.at <= oldest and self._is_known(pin.project):
                    expired.append(pin.removed_name)
                else:
                    yield pin
            await self._for_each(store.objects.delete, expired)

    async def _prune_dropped(self, now: float) -> None:
        """Prune the assets that `AssetPruning.note_dropped` has noted."""
        noted = defaultdict[str, list[str]](list)
        async for project, id, at in self._listed(self._assets.store.dropped()):
            if at <= now - GRACE_SECONDS and self._is_own(project):  # the note is written before the history is dropped
                noted[project].append(id)
        for project, ids in noted.items():
            try:
                done = await self._prune(project, set(ids), now - KEEP_DAYS * DAY_SECONDS)
            except (ShareliteError, apsw.Error) as problem:  # one project must not hold up the others
                logger.warning("project %s keeps the assets of dropped versions for now: %s", project, problem)
            else:
                await self._for_each(
                    lambda note: self._assets.store.delete_dropped(*note), [(project, id) for id in done]
                )

    async def _prune(self, project: str, ids: set[str], added_before: float) -> set[str]:
        """Returns the ids that are settled. An asset that is still used is noted again when that version is dropped."""
        record = self._catalog.projects.get_any(project)
        if record is None:
            return ids if self._is_deleted(project) else set()
        pins = await self._assets.all_pins(record)
        ids -= {pin.id for pin in pins if pin.at >= added_before}
        if any(pin.id in ids for pin in pins):
            async with self._catalog.hold(project) as opened:
                removed = await self._pruning.prune(opened, 1, added_before, only=ids)
            logger.info("assets of dropped versions removed", extra={"project": project, "assets": len(removed)})
        return ids

    # Bytes

    async def _delete_unpinned(self, pinned: Collection[int], now: float) -> None:
        """Delete the assets that an earlier run has found without a pin."""
        store = self._assets.store
        async for listed in self._pages(store.unpinned()):
            page = [pin for pin in listed if self._is_own(pin.home)]
            await self._for_each(store.delete_unpinned, [pin for pin in page if hash(pin.folder) in pinned])
            due = defaultdict[tuple[str | None, str], list[Pin]](list)
            for pin in page:
                if hash(pin.folder) not in pinned and pin.at <= now - GRACE_SECONDS:
                    if (home := self._catalog.projects.get_any(pin.home)) is not None:
                        due[home.workspace, workspace_key(home.workspace)].append(pin)
                    elif self._is_deleted(pin.home):
                        due[None, pin.home[:2]].append(pin)  # the id of a project begins like the key of its workspace
            for (workspace, key_prefix), pins in due.items():
                while pins:
                    async with AsyncExitStack() as stack:
                        if workspace is not None:
                            await stack.enter_async_context(self._assets.lock(workspace))
                        await stack.enter_async_context(self._assets.deletion_lock)
                        await self._assets.run(THREADS, self._delete_some, key_prefix, pins, now)

    def _delete_some(self, key_prefix: str, pins: list[Pin], now: float) -> None:
        """Take assets from a list, and delete those that still have no pin. Blocking."""
        store = self._assets.store
        pinned = {pin.folder for pin in store.pins_of_workspaces(key_prefix)}
        count = 0

        def delete(name: str) -> None:
            if not self._is_active:  # the next leader may be pinning it again
                raise NotLeading
            self._catalog.slots.require(key_prefix[:2])  # and so may the next owner
            store.objects.delete(name)

        while pins and count < DELETED_OBJECTS:
            pin = pins.pop()
            objects = list(store.objects.names(pin.folder))
            if pin.folder not in pinned and all(stored.at <= now - GRACE_SECONDS for stored in objects):
                delete(pin.folder + COMPLETE)  # first, so that what an interruption leaves is an unfinished upload
                list(in_parallel(delete, [stored.name for stored in objects]))
            store.delete_unpinned(pin)
            count += len(objects) + 1

    async def _check_folders(self, holders: dict[int, str | None], sized: set[int], now: float) -> None:
        """Note the assets without a pin for the next run, and look at those whose upload was never confirmed."""
        assets = self._assets
        abandoned = defaultdict[str, list[Pin]](list)
        arrived = defaultdict[str, dict[str, int]](dict)
        async for folder in self._listed(assets.store.folders()):
            pin = folder.pin
            if (number := hash(pin.folder)) not in holders:
                if self._is_known(pin.home):
                    await assets.run(THREADS, assets.store.put_unpinned, pin)
                continue
            workspace = holders[number]
            if workspace is None or not folder.has_manifest or (folder.was_complete and number in sized):
                continue
            try:
                manifest = await assets.manifest(workspace, pin)
            except Damaged:  # `sharelite verify` reports it
                continue
            if manifest is None:
                continue
            if number not in sized:
                arrived[workspace][pin.folder] = manifest.stored_size
            if not await assets.run(THREADS, assets.store.missing, pin, manifest):
                await assets.run(THREADS, assets.store.mark_complete, pin)
            elif _is_abandoned(folder, now):
                abandoned[workspace].append(pin)
        for workspace in abandoned.keys() | arrived.keys():
            await self._settle(workspace, abandoned[workspace], arrived[workspace], now)

    async def _settle(self, workspace: str, abandoned: list[Pin], arrived: dict[str, int], now: float) -> None:
        """Remove the pins of abandoned uploads, and give placeholders the sizes of the assets that have arrived."""
        assets = self._assets
        store = assets.store

        def find_idle() -> set[str]:
            folders = (folder for pin in abandoned for folder in store.folders(pin.folder))
            return {folder.pin.folder for folder in folders if _is_abandoned(folder, now)}

        async with assets.lock(workspace):
            pins = [pin async for pin in self._listed(store.pins(workspace_key(workspace)))]
            idle = await assets.run(THREADS, find_idle)
            for pin in [pin for pin in pins if pin.folder in idle]:
                # Resuming an upload writes its pin again.
                if pin.at > now - ABANDONED_SECONDS or self._catalog.projects.get_any(pin.project) is None:
                    idle.discard(pin.folder)
            unsized = [pin for pin in pins if not pin.size and pin.folder in arrived and pin.folder not in idle]
            with_size = [replace(pin, size=arrived[pin.folder]) for pin in unsized]
            await self._for_each(store.put_pin, with_size)
            await assets.unpin(workspace, [pin for pin in pins if pin.folder in idle])
            assets.report_changed_pins(with_size)

    def _is_own(self, project: str) -> bool:
        return self._catalog.slots.owns(slot_of_id(project))

    def _is_known(self, project: str) -> bool:
        projects = self._catalog.projects
        return self._is_own(project) and (projects.get_any(project) is not None or projects.was_deleted(project))

    def _is_deleted(self, project: str) -> bool:
        projects = self._catalog.projects
        return self._is_own(project) and projects.get_any(project) is None and projects.was_deleted(project)

    async def _pages(self, items: Iterable[T]) -> AsyncIterator[list[T]]:
        """Read a listing on the threads of the store, in steps after which it can be cancelled."""
        remaining = iter(items)
        while page := await self._assets.run(THREADS, lambda: list(islice(remaining, PAGE_ITEMS))):
            yield page
            if len(page) < PAGE_ITEMS:
                return

    async def _listed(self, items: Iterable[T]) -> AsyncIterator[T]:
        async for page in self._pages(items):
            for item in page:
                yield item

    async def _for_each(self, work: Callable[[T], None], items: list[T]) -> None:
        if items:
            await self._assets.run(THREADS, lambda: list(in_parallel(work, items)))


def _is_abandoned(folder: AssetFolder, now: float) -> bool:
    return not folder.was_complete and folder.written <= now - ABANDONED_SECONDS
