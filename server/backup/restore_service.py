"""Restore projects on a running server (SPEC A3, A4). The backup process creates the files, and the catalog
creates a project from them.

Use on the event loop's thread.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Protocol

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..assets.asset_service import AssetService
from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord, ProjectSettings
from ..catalog.grant_registry import member_operation, new_member
from ..catalog.project_folders import RESTORE_FOLDER
from ..common.cancellation import uncancelled
from ..common.errors import AlreadyExists, Conflict, NotFound, ShareliteError
from ..common.names import CATALOG_ID, is_project_id, new_project_id, split_project_name, valid_project_name
from ..storage.assets.asset_store import Pin, best_pins, pinned_bytes, workspace_key
from ..storage.files import Files
from ..storage.object_store import ObjectStore, in_parallel
from .backed_up_assets import needed_since
from .backup_layout import BackupIndex, StoredMember
from .backup_parts import ProjectCopies
from .project_restorer import Progress, Restorer, RestoreResult, no_progress
from .restore_point import RestorePoint
from .restored_catalog import looser_restored_roles


class RestoreRequest(Struct, frozen=True):
    """Restore the project with the ID `project` to `folder`, with a new `id` and `epoch`."""

    project: str
    point: RestorePoint
    folder: str
    id: str
    epoch: str

    def run(self, backup: ObjectStore, progress: Progress = no_progress) -> RestoreResult:
        """Blocks."""
        copies = ProjectCopies(backup, self.project)
        restorer = Restorer(copies.objects, Files(), copies.index, progress)
        return restorer.restore(self.point, Path(self.folder), self.id, self.epoch)


class RestoreSource(Protocol):
    """Reads a backup. The methods raise ShareliteError."""

    async def find(self, project: str) -> BackupIndex:
        """See `find_project`."""

    async def restore(self, request: RestoreRequest) -> RestoreResult:
        """After an error, no folder is left."""

    async def find_pins(self, index: BackupIndex, since: int | None) -> list[Pin]:
        """See `pins_to_restore`."""

    async def restore_assets(self, address: str, pins: dict[Pin, Pin]) -> list[str]:
        """See `restore_assets`. `address`: that of the store of assets."""


class RestoreService:
    """`upload_now` uploads all changes of a project before it is replaced. `on_replaced` reports that it has a new
    log."""

    def __init__(
        self,
        catalog: Catalog,
        assets: AssetService,
        data: Path,
        source: RestoreSource,
        upload_now: Callable[[str], Awaitable[None]],
        on_replaced: Callable[[str], None],
    ) -> None:
        self._catalog = catalog
        self._assets = assets
        self._data = data
        self.source = source
        self._upload_now = upload_now
        self._on_replaced = on_replaced
        #: Projects currently being replaced.
        self._in_progress: set[str] = set()

    @uncancelled
    async def restore_as_new(
        self,
        project: str,
        point: RestorePoint,
        name: str | None,
        by: str,
        with_members: bool = False,
        request: str | None = None,
    ) -> tuple[ProjectRecord, RestoreResult]:
        """Restore as a new, private project in the original's workspace, with the given name or the original one.
        `with_members`: it gets the members that the original has now, or had when it was deleted. Each `request`
        creates at most one project.

        `project` is looked up on this server first, then in the backup. Raises AlreadyExists, Conflict, NotFound and
        Unrestorable.
        """
        projects = self._catalog.projects
        existing = None if is_project_id(project) else projects.by_name(*split_project_name(project))
        index = await self.source.find(project if existing is None else existing.id)
        if index.id == CATALOG_ID:
            raise NotFound("project in the backup", project)
        name = (index.name or None) if name is None else valid_project_name(name)
        if name is not None and projects.by_name(index.workspace, name) is not None:
            raise AlreadyExists("project", name)
        id = new_project_id(index.workspace)
        async with self._restored_files(index.id, point, id) as restored:
            settings = ProjectSettings(name, index.workspace, index.title, index.meta, request=request)

            async def restore_assets(record: ProjectRecord) -> None:
                nonlocal restored
                restored = await self._restore_assets(index, point, restored, record)

            folder = self._folder(id)
            record = await self._catalog.create_from_backup(id, settings, index.contract, folder, by, restore_assets)
        if with_members:
            await self._copy_members(index, record, by)
        return record, restored

    async def _copy_members(self, original: BackupIndex, copy: ProjectRecord, by: str) -> None:
        catalog = self._catalog
        async with catalog.workspaces.lock(copy.workspace):
            is_here = catalog.projects.get_any(original.id) is not None
            found = await stored_members(catalog, original.id) if is_here else original.members
            members = [new_member(copy, each.user, each.role, each.name, by) for each in found]
            await catalog.write(by, *map(member_operation, members))

    @uncancelled
    async def restore_in_place(self, record: ProjectRecord, point: RestorePoint, old_access: bool) -> RestoreResult:
        """Replace a project with an earlier version. Its current state is backed up first, so that this can be undone.

        Raises Rejected in a cluster, where other nodes have the old log, and Conflict if the project is already being
        restored, or if a role would allow more again and `old_access` is not set.
        """
        self._catalog.check_replaceable()
        if record.id in self._in_progress:
            raise Conflict(f"project {record.label!r} is already being restored; wait until it is finished")
        self._in_progress.add(record.id)
        try:
            await self._upload_now(record.id)
            async with self._restored_files(record.id, point, record.id) as restored:
                if not old_access:
                    await self._require_no_looser_roles(record)
                index = await self.source.find(record.id)
                async with self._assets.pruning_lock(record.id):
                    result = await self._restore_assets(index, point, restored, record)
                    await self._catalog.replace(record.id, self._folder(record.id), lambda: self._upload_now(record.id))
            self._on_replaced(record.id)
            return result
        finally:
            self._in_progress.discard(record.id)

    async def _restore_assets(
        self, index: BackupIndex, point: RestorePoint, restored: RestoreResult, target: ProjectRecord
    ) -> RestoreResult:
        """Give `target` the assets that the original has in the backup, and those that it has now: the backup may not
        have them yet. They count towards the quota, which does not stop a restore. Raises NoAssetStore."""
        assets = self._assets
        is_deleted = self._catalog.projects.get_any(index.id) is None
        stored = await self.source.find_pins(index, needed_since(index, point, restored.committed, is_deleted))
        if not stored and not assets.has_store:
            return restored
        copies = {self._pin_for(target, pin): pin for pin in stored}
        # Pins come first, so that the bytes are not collected.
        async with assets.lock(target.workspace), assets.deletion_lock:
            folders = {pin.folder for pin in await self._put_pins(index.id, target, list(copies))}
        copies = {pin: original for pin, original in copies.items() if pin.folder in folders}
        incomplete = set(await self.source.restore_assets(assets.store.objects.address, copies)) if copies else set()
        assets.report_changed_pins(copies)  # now they are complete
        return replace(restored, incomplete_assets=tuple(pin.id for pin in copies if pin.folder in incomplete))

    def _pin_for(self, target: ProjectRecord, stored: Pin) -> Pin:
        """Bytes whose home this catalog has never had would never be collected, so they get a new one."""
        projects = self._catalog.projects
        is_known = projects.get_any(stored.home) is not None or projects.was_deleted(stored.home)
        return replace(stored, project=target.id, home=stored.home if is_known else target.id)

    async def _put_pins(self, original: str, target: ProjectRecord, restored: list[Pin]) -> list[Pin]:
        """Write the restored pins, and the current ones of the original. Returns all of them."""
        assets = self._assets
        store = assets.store
        workspace = target.workspace
        present = await assets.run(workspace, lambda: list(store.pins(workspace_key(workspace))))
        pins = best_pins(replace(pin, project=target.id) for pin in present if pin.project == original)
        for pin in restored:
            other = pins.get(pin.id)
            if other is None or (other.home != pin.home and not (await assets.state(workspace, other)).is_ready):
                pins[pin.id] = pin
        own = {pin.name: pin for pin in present if pin.project == target.id}
        if added := [pin for pin in pins.values() if pin.name not in own]:
            size = pinned_bytes(present + added) - pinned_bytes(present)
            await assets.run(workspace, assets.require_free_space, size)
            try:
                await assets.run(workspace, lambda: list(in_parallel(store.put_pin, added)))
            finally:
                assets.report_changed_pins(added)
        if pins:  # also if an interrupted attempt has written them
            await assets.unpin(workspace, [pin for name, pin in own.items() if name != pins[pin.id].name])
        return list(pins.values())

    async def _require_no_looser_roles(self, record: ProjectRecord) -> None:
        if record.contract is not None:
            current = self._catalog.contracts.get(record.contract).document
        else:
            try:
                async with self._catalog.hold(record.id) as project:
                    current = project.contract.document
            except (ShareliteError, apsw.Error):  # damage is a reason to restore it; nothing tells its rules then
                return
        if roles := await asyncio.to_thread(looser_restored_roles, Files(), self._folder(record.id), current):
            raise Conflict(
                f"in that version of {record.label!r}, these roles may allow more than now: {', '.join(roles)}. "
                "Restore it as a new project, or accept the old rules with --old-access (`old_access`)"
            )

    @asynccontextmanager
    async def _restored_files(self, project: str, point: RestorePoint, id: str) -> AsyncIterator[RestoreResult]:
        """Restore a project to the folder of `id`, which is removed if the catalog rejects it."""
        folder = self._folder(id)
        restored = await self.source.restore(RestoreRequest(project, point, str(folder), id, secrets.token_hex(16)))
        try:
            yield restored
        except ShareliteError:  # after other errors, the next start may need the folder to complete a replacement
            await asyncio.to_thread(Files().remove_folder, folder)
            raise

    def _folder(self, id: str) -> Path:
        return self._data / RESTORE_FOLDER / id


async def stored_members(catalog: Catalog, project: str) -> tuple[StoredMember, ...]:
    """The current members of a project, as the backup stores them."""
    return tuple([StoredMember(each.user, each.role, each.name) for each in await catalog.grants.members(project)])
