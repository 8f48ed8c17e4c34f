"""The state of backups, and restoring projects from them."""

from __future__ import annotations

from msgspec import Struct

from ....backup.restore_point import RestorePoint
from ....catalog.project_index import PageRequest
from ....common.errors import BadRequest
from ....service.operator_access import BackupStatus, RestoredProject
from ....service.permissions import ServerAction
from ..api_route import RouteCall, RouteList
from ..request_body import NonNegative, PageSize, Version

routes = RouteList()


class RestoreBody(Struct, forbid_unknown_fields=True):
    """`project`: id, name or `workspace/name` in the backup; `at`: milliseconds since 1970. `replace` restores in
    place. Otherwise a new, private project is created in the same workspace; it needs another `name` if its own is
    taken, and gets the original's members only `with_members`. `old_access`: replace the project even if its roles
    may then allow more than now."""

    project: str
    version: Version | None = None
    at: NonNegative | None = None
    name: str | None = None
    replace: bool = False
    with_members: bool = False
    old_access: bool = False


class BackupQuery(Struct):
    """`after`: the `next` of the previous page."""

    limit: PageSize = 100
    after: str | None = None


@routes.get("/v1/backup", ServerAction.MANAGE_BACKUP)
async def get_backup(call: RouteCall, query: BackupQuery) -> BackupStatus:
    """Get the state of the backup and its current problems, with one page of projects."""
    return await call.operator.backup_status(PageRequest(query.limit, query.after))


@routes.post("/v1/backup/restore", ServerAction.MANAGE_BACKUP)
async def restore(call: RouteCall, body: RestoreBody) -> RestoredProject:
    """Restore a project from the backup, as a new one or in place.

    The restore continues if you disconnect.
    """
    if body.version is not None and body.at is not None:
        raise BadRequest("give either `version` or `at`, not both")
    if body.replace and body.name is not None:
        raise BadRequest("a replaced project keeps its name: omit `name`")
    if body.replace and body.with_members:
        raise BadRequest("a replaced project keeps its members: omit `with_members`")
    point = RestorePoint(body.version, body.at)
    if body.replace:
        return await call.operator.restore_in_place(body.project, point, body.old_access)
    restored = await call.operator.restore_as_new(body.project, point, body.name, body.with_members)
    call.created(f"/v1/projects/{restored.id}")
    return restored
