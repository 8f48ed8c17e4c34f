"""The state of backups, and restoring projects from them."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import asdict

from ...backup.restore_point import RestorePoint
from ...errors import BadRequest, ShareliteError
from .api_route import RouteCall
from .backend import Backend, Backup
from .request_body import NonNegative, Version


class NoBackup(ShareliteError):
    code = "not_found"
    message = "this server has no backup; start it with --backup"


class BackupProgress(Struct):
    """`behind_seconds`: the age of the oldest change that is not in the backup; `waiting`: the number of projects with
    such changes."""

    behind_seconds: float
    waiting: int
    failing: bool


class BackedUpProject(Struct):
    """The newest version and the newest snapshot in the backup, and why the project cannot be backed up."""

    id: str
    name: str
    version: int | None
    snapshot: int | None
    problem: str | None


class BackupStatus(BackupProgress, kw_only=True):
    """`problem`: why backups currently fail."""

    address: str
    problem: str | None
    projects: list[BackedUpProject]


class RestoreBody(Struct, forbid_unknown_fields=True):
    """`project`: id or name in the backup; `at`: milliseconds since 1970. `replace` restores in place; otherwise a new
    project is created, which needs another `name` if its own is taken."""

    project: str
    version: Version | None = None
    at: NonNegative | None = None
    name: str | None = None
    replace: bool = False


class RestoredProject(Struct):
    id: str
    name: str
    version: int
    replaced: bool


async def get_backup(call: RouteCall) -> BackupStatus:
    """Get the state of the backup for each project, and current problems."""
    backup = _backup(call.server)
    scheduler = backup.scheduler
    projects = []
    for record in call.server.catalog.projects.ready():
        position = scheduler.uploaded(record.id)
        problem = scheduler.problems.get(record.id)
        version, snapshot = (None, None) if position is None else (position.version, position.snapshot)
        projects.append(BackedUpProject(record.id, record.name, version, snapshot, problem))
    lag = asdict(progress(backup))
    return BackupStatus(**lag, address=scheduler.address, problem=scheduler.problem, projects=projects)


async def restore(call: RouteCall, body: RestoreBody) -> RestoredProject:
    """Restore a project from the backup, as a new one or in place.

    The restore continues if you disconnect.
    """
    catalog = call.server.catalog
    restores = _backup(call.server).restores
    if body.version is not None and body.at is not None:
        raise BadRequest("give either `version` or `at`, not both")
    if body.replace and body.name is not None:
        raise BadRequest("a replaced project keeps its name: omit `name`")
    point = RestorePoint(body.version, body.at)
    if body.replace:
        record = catalog.projects.by_name(body.project) or catalog.projects.get(body.project)
        done = await restores.restore_in_place(record, point)
    else:
        record, done = await restores.restore_as_new(body.project, point, body.name, call.user)
        call.created(f"/v1/projects/{record.id}")
    return RestoredProject(record.id, record.name, done.version, body.replace)


def progress(backup: Backup) -> BackupProgress:
    """How far the backup is behind. Visible to everyone."""
    scheduler = backup.scheduler
    return BackupProgress(round(scheduler.lag_seconds, 1), scheduler.pending_count, scheduler.failing)


def _backup(server: Backend) -> Backup:
    """Raises NoBackup."""
    if server.backup is None:
        raise NoBackup
    return server.backup
