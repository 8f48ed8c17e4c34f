"""The history of a project over HTTP: named versions, differences, rollback, merge and dropping (SPEC H)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any

from msgspec import Meta, Struct, field

from ....common.errors import Rejected
from ....common.model import NamedVersion
from ....service.history_access import DiffPage, MergeInfo, RemainingHistory, RollbackInfo
from ....service.permissions import ProjectAction
from ....sql.sql_requests import mutation_id, valid_tag
from ....sync.history.row_history import Page
from ....sync.history.row_merge import Prefer
from ....sync.wire_format import SAFE_INTEGER
from ..api_route import PROJECT, ProjectCall, RouteList
from ..request_body import NonNegative

NAMED_VERSION = PROJECT + "/versions/{named_version}"
routes = RouteList()


class NamedVersions(Struct):
    versions: Sequence[NamedVersion]


class NewName(Struct, forbid_unknown_fields=True):
    """Without `version`: the current one."""

    name: str
    version: int | None = None


class Rename(Struct, forbid_unknown_fields=True):
    name: str


class RollbackRequest(Struct, forbid_unknown_fields=True):
    """`to`: a version number, or the name of a version. `partial`: skip rows that cannot be restored."""

    to: int | str
    partial: bool = False
    dry_run: bool = False
    id: Any = None
    tag: str | None = None


class MergeRequest(Struct, forbid_unknown_fields=True):
    """`from`: the other project. `prefer`: which value wins if both sides changed a property, `ours` or `theirs`."""

    origin: str = field(name="from")
    prefer: Prefer | None = None
    dry_run: bool = False
    id: Any = None
    tag: str | None = None


class DiffQuery(Struct):
    """Without `to`: the current version. `after`: the value of `next` on the previous page."""

    start: NonNegative = field(default=0, name="from")
    end: NonNegative = field(default=0, name="to")
    after: NonNegative = 0
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100


class HistoryQuery(Struct):
    """`key`: of a row of `table`, as JSON like `["a1"]`. `before`: the value of `next` on the previous page."""

    table: str = ""
    key: str = ""
    property: str | None = None
    before: NonNegative = SAFE_INTEGER - 1
    limit: Annotated[int, Meta(ge=1, le=100)] = 20


class DropQuery(Struct):
    """`before`: the oldest version to keep, as a number or a name."""

    before: Annotated[str, Meta(min_length=1, max_length=1000)]


@routes.get(PROJECT + "/versions", ProjectAction.READ_HISTORY)
async def list_named_versions(call: ProjectCall) -> NamedVersions:
    """List named versions, ordered by version."""
    return NamedVersions(await call.history.named_versions())


@routes.post(PROJECT + "/versions", ProjectAction.NAME_VERSIONS)
async def name_version(call: ProjectCall, body: NewName) -> NamedVersion:
    """Name the current or an earlier version."""
    named = await call.history.name_version(body.name, body.version)
    call.created(f"/v1/projects/{call.project.id}/versions/{named.id}")
    return named


@routes.patch(NAMED_VERSION, ProjectAction.NAME_VERSIONS)
async def rename_version(call: ProjectCall, body: Rename) -> NamedVersion:
    """Rename a named version."""
    return await call.history.rename_version(_named_version_id(call), body.name)


@routes.delete(NAMED_VERSION, ProjectAction.NAME_VERSIONS)
async def remove_name(call: ProjectCall) -> None:
    """Remove the name of a version.

    The version itself is kept.
    """
    await call.history.remove_name(_named_version_id(call))


@routes.post(PROJECT + "/rollback", ProjectAction.ROLL_BACK)
async def rollback(call: ProjectCall, body: RollbackRequest) -> RollbackInfo:
    """Restore all rows of a version with a new commit, or report what that would do."""
    return await call.history.rollback(
        body.to, partial=body.partial, dry_run=body.dry_run, id=mutation_id(body.id), tag=valid_tag(body.tag)
    )


@routes.post(PROJECT + "/merge", ProjectAction.MERGE)
async def merge(call: ProjectCall, body: MergeRequest) -> MergeInfo:
    """Merge the changes of another project since the common version, or report what that would do."""
    return await call.history.merge(
        body.origin, prefer=body.prefer, dry_run=body.dry_run, id=mutation_id(body.id), tag=valid_tag(body.tag)
    )


@routes.get(PROJECT + "/diff", ProjectAction.READ_HISTORY)
async def diff(call: ProjectCall, query: DiffQuery) -> DiffPage:
    """List the rows that differ between two versions, with the last commit of each property."""
    return await call.history.diff(query.start, query.end or None, query.after, query.limit)


@routes.get(PROJECT + "/history", ProjectAction.READ_HISTORY)
async def list_history(call: ProjectCall, query: HistoryQuery) -> Page:
    """List commits, newest first; optionally only those of one row or property."""
    if not query.table:
        return await call.history.commits(query.before, query.limit)
    return await call.history.row_commits(query.table, query.key, query.property, query.before, query.limit)


@routes.delete(PROJECT + "/history", ProjectAction.DROP_HISTORY)
async def drop_history(call: ProjectCall, query: DropQuery) -> RemainingHistory:
    """Drop all versions before a version, for good.

    The rows and the id of the project stay. Assets that only the dropped versions refer to are removed within a day,
    but not before they are 30 days old.
    """
    return await call.history.drop(int(query.before) if _is_number(query.before) else query.before)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdecimal() and len(text) <= 16


def _named_version_id(call: ProjectCall) -> int:
    text = call.request.path_params["named_version"]
    if not _is_number(text):
        raise Rejected("not_found", f"there is no named version with the id {text[:20]!r}")
    return int(text)
