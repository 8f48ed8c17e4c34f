"""Restore a whole data directory from a backup (SPEC A5): each project as of the same time, then the catalog.
Blocking.

The catalog is put in place last. Until then the directory is incomplete, and running the command again starts over.
"""

from __future__ import annotations

import secrets
from contextlib import closing
from pathlib import Path
from typing import Any

from msgspec import Struct

from ..catalog.project_folders import CATALOG_ID, RESTORE_FOLDER
from ..common.errors import Damaged, ShareliteError
from ..storage.files import Files
from ..storage.object_store import ObjectNotFound, ObjectStore, in_parallel
from .backup_layout import BackupIndex, decode, index_key
from .project_restorer import Progress, Restorer, Unrestorable
from .restore_point import RestorePoint

READY = "SELECT id, coalesce(name, nullif(title, ''), id) FROM project WHERE state='ready' ORDER BY 2"
#: Projects restored in parallel, each with several requests.
CONCURRENCY = 4


class RestoreOutcome(Struct, frozen=True):
    """The result for one project. `missing`: the backup never contained it. `problem`: why it could not be restored."""

    id: str
    name: str
    version: int = 0
    missing: bool = False
    problem: str = ""
    unreadable: tuple[int, ...] = ()


def restore_everything(
    backup: ObjectStore, files: Files, data: Path, at: int | None, progress: Progress
) -> list[RestoreOutcome]:
    """Restore to a directory without a catalog. `at` is in ms since 1970; None restores the newest version.

    Raises Unrestorable if the directory already has a catalog.
    """
    if (data / "catalog" / "log.db").exists():
        raise Unrestorable(f"{data} already has projects; use another directory, or restore a single --project")
    for folder in (RESTORE_FOLDER, "projects", "catalog"):
        files.remove_folder(data / folder)
    catalog = data / RESTORE_FOLDER / CATALOG_ID
    point = RestorePoint(at=at)
    Restorer(backup, files, _read_index(backup, CATALOG_ID)).restore(point, catalog, CATALOG_ID, secrets.token_hex(16))
    with closing(files.data(catalog / "data.db", "read")) as reader:
        projects: Any = reader.execute(READY).fetchall()
    progress("projects", len(projects))
    outcomes: list[RestoreOutcome] = []
    for outcome in in_parallel(lambda project: _restore(backup, files, data, project, point), projects, CONCURRENCY):
        outcomes.append(outcome)
        progress(None, 1)
    files.make_folder(data / "projects")
    for outcome in outcomes:
        if not (outcome.missing or outcome.problem):
            files.move(data / RESTORE_FOLDER / outcome.id, data / "projects" / outcome.id)
    files.move(catalog, data / "catalog")
    files.remove_folder(data / RESTORE_FOLDER)
    return outcomes


def _restore(
    backup: ObjectStore, files: Files, data: Path, project: tuple[str, str], point: RestorePoint
) -> RestoreOutcome:
    id, name = project
    try:
        index = _read_index(backup, id)
    except ObjectNotFound:
        return RestoreOutcome(id, name, missing=True)
    try:
        found = Restorer(backup, files, index).restore(point, data / RESTORE_FOLDER / id, id, secrets.token_hex(16))
    except (ShareliteError, Damaged) as problem:
        return RestoreOutcome(id, name, problem=str(problem))
    return RestoreOutcome(id, name, found.version, unreadable=found.unreadable)


def _read_index(backup: ObjectStore, project: str) -> BackupIndex:
    """Read a project's index. Raises ObjectNotFound."""
    return decode(backup.get(index_key(project)), BackupIndex, index_key(project))
