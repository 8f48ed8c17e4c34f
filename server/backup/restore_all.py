"""Restore a whole data directory from a backup (SPEC A5): each project as of the same time, their assets, then
the catalog. Blocking.

The catalog is put in place last. Until then the directory is incomplete, and running the command again starts over.
"""

from __future__ import annotations

import secrets
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..catalog.project_folders import RESTORE_FOLDER
from ..catalog.quotas.workspace_quotas import asset_usage_operation
from ..common.errors import Damaged, ShareliteError
from ..common.model import Operation
from ..common.names import CATALOG_ID, with_workspace
from ..storage.assets.asset_store import DEFAULT_FOLDER, AssetStore, Pin, counted_bytes, workspace_key
from ..storage.files import Files
from ..storage.folder_store import FolderStore
from ..storage.object_store import ObjectNotFound, ObjectStore, in_parallel
from .backed_up_assets import needed_since, pins_to_restore, restore_assets
from .backup_layout import BackupIndex, decode, index_key
from .project_restorer import Progress, Restorer, Unrestorable
from .restore_point import RestorePoint
from .restored_catalog import change_catalog, looser_restored_roles, newest_access, newest_contract, removed_webhooks

READY = "SELECT id, workspace, coalesce(name, nullif(title, ''), id) FROM project WHERE state='ready' ORDER BY 2, 3"
ASSET_USAGE = "SELECT name, coalesce(bytes, 0) FROM workspace LEFT JOIN asset_usage ON asset_usage.workspace=name"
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


def restore_everything(
    backup: ObjectStore,
    files: Files,
    data: Path,
    at: int | None,
    progress: Progress,
    old_access: bool = False,
    assets: ObjectStore | None = None,
) -> list[RestoreOutcome]:
    """Restore to a directory without a catalog. `at` is in ms since 1970; None restores the newest version.
    `assets`: their store, if it is not the one in the directory.

    Members, links and `public` are the newest ones, unless `old_access` asks for those of that time. Then removed
    webhooks return too. Projects that were never backed up are removed from the catalog.

    Raises Unrestorable if the directory already has a catalog.
    """
    if (data / "catalog" / "log.db").exists():
        raise Unrestorable(f"{data} already has projects; use another directory, or restore a single --project")
    if backup.stat(index_key(CATALOG_ID)) is None:
        raise Unrestorable(f"{backup.address} contains no backup of a server; check --backup")
    for folder in (RESTORE_FOLDER, "projects", "catalog"):
        files.remove_folder(data / folder)
    catalog = data / RESTORE_FOLDER / CATALOG_ID
    point = RestorePoint(at=at)
    catalog_restorer = Restorer(backup, files, _read_index(backup, CATALOG_ID))
    catalog_restorer.restore(point, catalog, CATALOG_ID, secrets.token_hex(16))
    with closing(files.data(catalog / "data.db", "read")) as reader:
        projects: Any = reader.execute(READY).fetchall()
        asset_usage: Any = reader.execute(ASSET_USAGE).fetchall()
    progress("projects", len(projects))
    outcomes: list[RestoreOutcome] = []
    pins: list[Pin] = []
    for outcome, own in in_parallel(lambda each: _restore(backup, files, data, each, point), projects, CONCURRENCY):
        outcomes.append(outcome)
        pins += own
        progress(None, 1)
    store = AssetStore(assets or FolderStore(data / DEFAULT_FOLDER))
    incomplete = _restore_assets(AssetStore(backup), store, pins, progress)
    outcomes = [replace(each, incomplete_assets=tuple(incomplete.get(each.id, ()))) for each in outcomes]
    operations = [Operation("d", "project", (each.id,), {}) for each in outcomes if each.missing]
    operations += _asset_usage(store, asset_usage)
    if at is not None and not old_access:
        newest = data / RESTORE_FOLDER / "newest"
        catalog_restorer.restore(RestorePoint(), newest, CATALOG_ID, secrets.token_hex(16))
        with (
            closing(files.data(catalog / "data.db", "read")) as then,
            closing(files.data(newest / "data.db", "read")) as now,
        ):
            operations += [
                change for each in outcomes if not each.missing for change in newest_access(then, now, each.id)
            ]
            operations += removed_webhooks(then, now)
            outcomes = [_with_looser_roles(each, files, data, now) for each in outcomes]
    if operations:
        change_catalog(files, catalog, operations)
    files.make_folder(data / "projects")
    for outcome in outcomes:
        if not (outcome.missing or outcome.problem):
            files.move(data / RESTORE_FOLDER / outcome.id, data / "projects" / outcome.id)
    files.move(catalog, data / "catalog")
    files.remove_folder(data / RESTORE_FOLDER)
    return outcomes


def _restore(
    backup: ObjectStore, files: Files, data: Path, project: tuple[str, str, str], point: RestorePoint
) -> tuple[RestoreOutcome, list[Pin]]:
    """Also returns the pins that the project needs. It gets them even if it fails, or its assets would expire."""
    id, workspace, label = project
    name = with_workspace(workspace, label)
    try:
        index = _read_index(backup, id)
    except ObjectNotFound:
        return RestoreOutcome(id, name, missing=True), []
    try:
        folder = data / RESTORE_FOLDER / id
        found = Restorer(backup, files, index).restore(point, folder, id, secrets.token_hex(16), or_oldest=True)
    except (ShareliteError, Damaged) as problem:
        outcome = RestoreOutcome(id, name, problem=str(problem))
    else:
        outcome = RestoreOutcome(id, name, found.version, unreadable=found.unreadable, is_later=found.is_later)
    return outcome, pins_to_restore(AssetStore(backup), workspace, id, needed_since(index, point, index.updated))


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


def _asset_usage(store: AssetStore, recorded: list[tuple[str, int]]) -> list[Operation]:
    """The operations that correct the recorded bytes of the workspaces."""
    pins: dict[str, list[Pin]] = {}
    for pin in store.pins():
        pins.setdefault(pin.workspace, []).append(pin)
    sizes = {workspace: counted_bytes(pins.get(workspace_key(workspace), ())) for workspace, _ in recorded}
    return [asset_usage_operation(name, sizes[name]) for name, size in recorded if size != sizes[name]]


def _with_looser_roles(outcome: RestoreOutcome, files: Files, data: Path, newest: apsw.Connection) -> RestoreOutcome:
    if outcome.missing or outcome.problem or (contract := newest_contract(newest, outcome.id)) is None:
        return outcome
    return replace(outcome, looser_roles=looser_restored_roles(files, data / RESTORE_FOLDER / outcome.id, contract))


def _read_index(backup: ObjectStore, project: str) -> BackupIndex:
    """Read a project's index. Raises ObjectNotFound."""
    return decode(backup.get(index_key(project)), BackupIndex, index_key(project))
