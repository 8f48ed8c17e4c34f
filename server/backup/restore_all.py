"""Restore a whole data directory from a backup (SPEC A5): each project as of the same time, their assets, then
the catalog. Blocking.

The catalog is put in place last. Until then the directory is incomplete, and running the command again starts over.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..catalog.catalog_rows import Row
from ..catalog.project_folders import RESTORE_FOLDER
from ..catalog.quotas.workspace_quotas import asset_usage_operation
from ..common.errors import Damaged, NotFound, ShareliteError
from ..common.model import Operation
from ..common.names import with_workspace
from ..common.slots import shard_folder, slot_of_id, slot_of_workspace
from ..storage.assets.asset_store import DEFAULT_FOLDER, AssetStore, Pin, counted_bytes, workspace_key
from ..storage.files import Files
from ..storage.folder_store import FolderStore
from ..storage.object_store import ObjectStore, in_parallel
from .backed_up_assets import needed_since, pins_to_restore, restore_assets
from .backup_parts import JoinedParts, ProjectCopies, all_parts
from .project_restorer import Progress, Restorer, Unrestorable
from .restore_point import RestorePoint
from .restored_catalog import change_catalog, has_webhook, looser_restored_roles, newest_access, newest_contract
from .restored_slots import BackedUpCatalogs, SlotRecords, SlotSources, restored_records

READY = (
    "SELECT id, workspace, coalesce(name, nullif(title, ''), id) AS label FROM project WHERE state='ready' "
    "ORDER BY 2, 3"
)
ASSET_USAGE = (
    "SELECT name AS workspace, coalesce(bytes, 0) AS bytes FROM workspace "
    "LEFT JOIN asset_usage ON asset_usage.workspace=name"
)
#: Projects restored in parallel, each with several requests.
CONCURRENCY = 4


class RestoreOutcome(Struct, frozen=True):
    """The result for one project. `missing`: the backup never contained it. `problem`: why it could not be restored.
    `is_later`: it has dropped the history of that time, and has its oldest remaining version instead. `looser_roles`:
    those that may allow more than in the newest version of its contract. `incomplete_assets`: see RestoreResult."""

    id: str
    name: str
    version: int = 0
    missing: bool = False
    problem: str = ""
    unreadable: tuple[int, ...] = ()
    is_later: bool = False
    looser_roles: tuple[str, ...] = ()
    incomplete_assets: tuple[str, ...] = ()


class OneShard(NamedTuple):
    """The shard to restore. `others`: the slots of those that run; the backup may lack their last moves."""

    number: int
    others: Mapping[int, SlotRecords]


def restore_everything(
    backup: ObjectStore,
    files: Files,
    data: Path,
    at: int | None,
    progress: Progress,
    old_access: bool = False,
    assets: ObjectStore | None = None,
    only: OneShard | None = None,
) -> list[RestoreOutcome]:
    """Restore to a directory without a catalog: `only` one shard, or all of them as `serve --shards` expects them.
    `at` is in ms since 1970; None restores the newest version. `assets`: their store, if it is not the one in the
    directory.

    Members, links and `public` are the newest ones, unless `old_access` asks for those of that time. Then removed
    webhooks return too. Projects that were never backed up are removed from the catalog.

    Raises Unrestorable if the directory already has a catalog.
    """
    _require_no_catalog(data)
    parts = all_parts(backup)
    first = 0 if only is None else only.number
    temporary = data / RESTORE_FOLDER
    with closing(BackedUpCatalogs(backup, parts, files, temporary)) as catalogs:
        if first not in catalogs.stored:
            what = "a server" if only is None else f"shard {first}"
            raise Unrestorable(f"{backup.address} contains no backup of {what}; check --backup")
        files.remove_folder(temporary)
        records = _restored_slots(catalogs, at, only)
        folders = {shard: data if shard == first else shard_folder(data, shard) for shard in records}
        for folder in folders.values():
            _require_no_catalog(folder)
            files.remove_folder(folder / "projects")
            files.remove_folder(folder / "catalog")
        store = AssetStore(assets or FolderStore(data / DEFAULT_FOLDER))
        restorer = _ShardRestorer(backup, parts, files, temporary, catalogs, store, at, old_access, progress)
        restored = {shard: restorer.restore(shard, each) for shard, each in records.items()}
    for shard, each in restored.items():  # only now, because shards read each other's catalogs
        if each.operations:
            change_catalog(files, each.catalog, each.operations)
        files.make_folder(folders[shard] / "projects")
        for outcome in each.outcomes:
            if not (outcome.missing or outcome.problem):
                files.move(temporary / outcome.id, folders[shard] / "projects" / outcome.id)
    for shard in sorted(restored, reverse=True):
        files.move(restored[shard].catalog, folders[shard] / "catalog")
    files.remove_folder(temporary)
    return [outcome for each in restored.values() for outcome in each.outcomes]


def _require_no_catalog(data: Path) -> None:
    if (data / "catalog" / "log.db").exists():
        raise Unrestorable(
            f"a server has already used {data}; restore into an empty directory, or restore a single --project"
        )


def _restored_slots(catalogs: BackedUpCatalogs, at: int | None, only: OneShard | None) -> dict[int, SlotRecords]:
    """The shards to restore, with their slots. The last ones are left out if they were drained."""
    if only is None and list(catalogs.stored) == [0]:  # no slot has moved, so the newest catalog may even be damaged
        return {0: catalogs.get(0, at).slots}
    running = {} if only is None else {shard: records for shard, records in only.others.items() if records}
    known = {shard: catalogs.get(shard, None).slots for shard in catalogs.stored.keys() - running.keys()} | running
    if only is not None:
        return {only.number: restored_records(only.number, known)}
    records = {shard: restored_records(shard, known) for shard in catalogs.stored}
    needed = [shard for shard, each in records.items() if any(record.state != "left" for record in each.values())]
    return {shard: each for shard, each in records.items() if shard <= max(needed, default=0)}


class _RestoredShard(NamedTuple):
    """`catalog`: its folder, which still lacks the `operations`."""

    catalog: Path
    operations: list[Operation]
    outcomes: list[RestoreOutcome]


@dataclass
class _ShardRestorer:
    backup: ObjectStore
    parts: Mapping[int, ObjectStore]
    files: Files
    folder: Path
    catalogs: BackedUpCatalogs
    store: AssetStore
    at: int | None
    old_access: bool
    progress: Progress

    def restore(self, shard: int, records: SlotRecords) -> _RestoredShard:
        """Restore the projects of a shard to the temporary folder, and their assets to their store."""
        sources = SlotSources(self.catalogs, shard, self.at, records)
        projects = sources.select(READY)
        self.progress("projects", len(projects))
        outcomes: list[RestoreOutcome] = []
        pins: list[Pin] = []
        for outcome, needed in in_parallel(self._restore_project, projects, CONCURRENCY):
            outcomes.append(outcome)
            pins += needed
            self.progress(None, 1)
        incomplete = _restore_assets(AssetStore(JoinedParts([*self.parts.values()])), self.store, pins, self.progress)
        outcomes = [replace(each, incomplete_assets=tuple(incomplete.get(each.id, ()))) for each in outcomes]
        operations = sources.operations()
        operations += [Operation("d", "project", (each.id,), {}) for each in outcomes if each.missing]
        operations += _asset_usage(self.store, sources.select(ASSET_USAGE))
        if self.at is not None and not self.old_access:
            newest = SlotSources(self.catalogs, shard, None, records)
            for id in [each.id for each in outcomes if not each.missing]:
                operations += newest_access(sources.rows(slot_of_id(id)), newest.rows(slot_of_id(id)), id)
            for row in sources.select("SELECT id, workspace FROM webhook"):
                if not has_webhook(newest.rows(slot_of_workspace(row["workspace"])), row["id"]):
                    operations.append(Operation("d", "webhook", (row["id"],), {}))
            outcomes = [self._with_looser_roles(each, newest.rows(slot_of_id(each.id))) for each in outcomes]
        return _RestoredShard(self.catalogs.get(shard, self.at).folder, operations, outcomes)

    def _restore_project(self, project: Row) -> tuple[RestoreOutcome, list[Pin]]:
        """Also returns the pins that the project needs. It gets them even if it fails, or its assets would expire."""
        id = project["id"]
        name = with_workspace(project["workspace"], project["label"])
        try:
            copies = ProjectCopies(self.backup, id, self.parts.values())
        except NotFound:
            return RestoreOutcome(id, name, missing=True), []
        point = RestorePoint(at=self.at)
        try:
            restorer = Restorer(copies.objects, self.files, copies.index)
            found = restorer.restore(point, self.folder / id, id, secrets.token_hex(16), or_oldest=True)
        except (ShareliteError, Damaged) as problem:
            outcome = RestoreOutcome(id, name, problem=str(problem))
        else:
            outcome = RestoreOutcome(id, name, found.version, unreadable=found.unreadable, is_later=found.is_later)
        return outcome, pins_to_restore(copies, needed_since(copies.index, point, copies.index.updated))

    def _with_looser_roles(self, outcome: RestoreOutcome, newest: apsw.Connection) -> RestoreOutcome:
        if outcome.missing or outcome.problem or (contract := newest_contract(newest, outcome.id)) is None:
            return outcome
        return replace(outcome, looser_roles=looser_restored_roles(self.files, self.folder / outcome.id, contract))


def _restore_assets(backup: AssetStore, store: AssetStore, pins: list[Pin], progress: Progress) -> dict[str, list[str]]:
    """Returns the ids of the incomplete assets by project."""
    list(in_parallel(store.put_pin, pins))
    distinct = {pin.folder: pin for pin in pins}.values()
    folders = set(restore_assets(backup, store, {pin: pin for pin in distinct}, progress))
    incomplete: dict[str, list[str]] = {}
    for pin in pins:
        if pin.folder in folders:
            incomplete.setdefault(pin.project, []).append(pin.id)
    return incomplete


def _asset_usage(store: AssetStore, rows: list[Row]) -> list[Operation]:
    """The operations that correct the recorded bytes of the workspaces."""
    recorded = [(row["workspace"], row["bytes"]) for row in rows]
    pins: dict[str, list[Pin]] = {}
    for pin in store.pins():
        pins.setdefault(pin.workspace, []).append(pin)
    sizes = {workspace: counted_bytes(pins.get(workspace_key(workspace), ())) for workspace, _ in recorded}
    return [asset_usage_operation(name, sizes[name]) for name, size in recorded if size != sizes[name]]
