"""The history of a project over HTTP: named versions, differences, rollback and merge (SPEC H)."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Annotated, Any

import apsw
import msgspec
from msgspec import Meta, Struct, field

from ...errors import BadRequest, Rejected
from ...model import MergeSource, NamedVersion, ValidationError
from ...names import valid_name
from ...project import project_merge
from ...project.project import Project
from ...project.project_history import RollbackResult
from ...project.project_merge import MergeOutcome
from ...sql.sql_requests import mutation_id, valid_tag
from ...sync.row_history import CommitSummary, Page, commit_page, commit_summaries, row_commits
from ...sync.row_merge import MergeConflict, Prefer
from ...sync.version_diff import inverse
from ...sync.wire_format import SAFE_INTEGER, decode_key, encode_change, encode_key, encode_value
from .api_route import ProjectCall
from .request_body import NonNegative

logger = logging.getLogger(__name__)
#: Changes and conflicts that a response lists in full.
MAX_LISTED = 100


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


class CommitResult(Struct, kw_only=True):
    """`version`: of the new commit, if `changed`. `rows`: the number of inserted, updated and deleted rows by table.
    `changes`: the first 100."""

    version: int
    changed: bool
    rows: dict[str, dict[str, int]]
    changes: list[list[Any]]


class RollbackInfo(CommitResult, kw_only=True):
    """`skipped`: rows that cannot be restored."""

    restored: int
    skipped: tuple[ValidationError, ...]


class ConflictInfo(Struct, kw_only=True):
    """A property that both projects changed differently, with its common value (`base`) and the two new ones. Without
    `property`, the conflict is about the whole row."""

    table: str
    key: list[Any]
    property: str | None
    message: str
    base: Any = msgspec.UNSET
    ours: Any = msgspec.UNSET
    theirs: Any = msgspec.UNSET


class MergeInfo(CommitResult, kw_only=True):
    """`source`: the merged version. `conflicts`: the first 100 of `conflicting`."""

    source: MergeSource
    conflicts: list[ConflictInfo]
    conflicting: int


class DiffQuery(Struct):
    """Without `to`: the current version. `after`: the value of `next` on the previous page."""

    start: NonNegative = field(default=0, name="from")
    end: NonNegative = field(default=0, name="to")
    after: NonNegative = 0
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100


class RowDifference(Struct):
    """A row that differs. `version`: the last commit that changed it; `last`: the last commit of each property."""

    change: list[Any]
    version: int
    last: dict[str, int]


class DiffPage(Struct):
    """`commits`: the commits that the rows name. `tables_changed`: the version at which a contract change rewrote
    tables; the data that it dropped is not listed."""

    start: int = field(name="from")
    end: int = field(name="to")
    rows: list[RowDifference]
    commits: dict[int, CommitSummary]
    next: int | None
    tables_changed: int | None


class HistoryQuery(Struct):
    """`key`: of a row of `table`, as JSON like `["a1"]`. `before`: the value of `next` on the previous page."""

    table: str = ""
    key: str = ""
    property: str | None = None
    before: NonNegative = SAFE_INTEGER - 1
    limit: Annotated[int, Meta(ge=1, le=100)] = 20


async def list_named_versions(call: ProjectCall) -> NamedVersions:
    """List named versions, ordered by version."""
    async with call.project() as project:
        return NamedVersions(await project.history.named_versions())


async def name_version(call: ProjectCall, body: NewName) -> NamedVersion:
    """Name the current or an earlier version."""
    async with call.project() as project:
        if body.version is None:
            await call.server.texts.flush(project)
        named = await project.history.name_version(valid_name(body.name), call.user, body.version)
    logger.info("version named", extra={"project": call.record.id, "user": call.user, "version": named.version})
    call.created(f"/v1/projects/{call.record.id}/versions/{named.id}")
    return named


async def rename_version(call: ProjectCall, body: Rename) -> NamedVersion:
    """Rename a named version."""
    async with call.project() as project:
        return await project.history.rename_version(_named_version_id(call), valid_name(body.name))


async def remove_name(call: ProjectCall) -> None:
    """Remove the name of a version.

    The version itself is kept.
    """
    async with call.project() as project:
        await project.history.delete_name(_named_version_id(call))


async def rollback(call: ProjectCall, body: RollbackRequest) -> RollbackInfo:
    """Restore all rows of a version with a new commit, or report what that would do."""
    id = mutation_id(body.id)
    tag = valid_tag(body.tag)
    async with call.project() as project:
        done = await project.history.rollback(
            body.to,
            call.user,
            id=id,
            tag=tag,
            body_hash=_body_hash("rollback", body.to, body.partial, tag),
            skip_invalid=body.partial,
            dry_run=body.dry_run,
        )
        result = _commit_result(done, _column_types(project))
    if done.outcome.kind == "committed":
        extra = {"project": call.record.id, "user": call.user, "version": done.outcome.version}
        logger.info("rolled back to version %d", done.restored, extra=extra)
    return RollbackInfo(**result, restored=done.restored, skipped=done.skipped)


async def merge(call: ProjectCall, body: MergeRequest) -> MergeInfo:
    """Merge the changes of another project since the common version, or report what that would do."""
    catalog = call.server.catalog
    other = await catalog.find(body.origin)
    call.server.authorizer.require_project_role(call.identity, other, "reader")
    if other.id == call.record.id:
        raise BadRequest("from: a project cannot be merged into itself; name its fork or its origin")
    id = mutation_id(body.id)
    tag = valid_tag(body.tag)
    async with call.project() as project, catalog.hold(other.id) as source:
        for each in (project, source):
            await call.server.texts.flush(each)
        done = await project_merge.merge(
            project,
            source,
            call.user,
            id=id,
            tag=tag,
            body_hash=_body_hash("merge", other.id, body.prefer, tag),
            prefer=body.prefer,
            dry_run=body.dry_run,
        )
        types = _column_types(project)
    if done.outcome.kind == "committed":
        extra = {"project": call.record.id, "user": call.user, "version": done.outcome.version}
        logger.info("merged version %d of project %s", done.source.version, done.source.project, extra=extra)
    conflicts = [_conflict(each, types) for each in done.conflicts[:MAX_LISTED]]
    result = _commit_result(done, types)
    return MergeInfo(**result, source=done.source, conflicts=conflicts, conflicting=len(done.conflicts))


def _body_hash(*parts: Any) -> bytes:
    """Distinguishes a retry from another request that reuses the id."""
    return hashlib.sha256(msgspec.json.encode(parts)).digest()[:16]


def _commit_result(done: RollbackResult | MergeOutcome, types: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    labels = {"i": "inserted", "u": "updated", "d": "deleted"}
    rows: dict[str, dict[str, int]] = {}
    for change in done.changes:
        rows.setdefault(change.table, dict.fromkeys(labels.values(), 0))[labels[change.op]] += 1
    return {
        "version": done.outcome.version,
        "changed": done.outcome.kind == "committed",
        "rows": rows,
        "changes": [encode_change(change, types) for change in done.changes[:MAX_LISTED]],
    }


def _conflict(conflict: MergeConflict, types: Mapping[str, Mapping[str, str]]) -> ConflictInfo:
    change = conflict.change
    column = conflict.column
    info = ConflictInfo(table=change.table, key=encode_key(change.key), property=column, message=str(conflict))
    if column is not None:
        untyped = types[change.table][column] == "ANY"
        info.base = encode_value(conflict.base, untyped)
        info.ours = encode_value(conflict.ours, untyped)
        info.theirs = encode_value(conflict.theirs, untyped)
    return info


async def diff(call: ProjectCall, query: DiffQuery) -> DiffPage:
    """List the rows that differ between two versions, with the last commit of each property."""
    start = query.start
    limit = query.limit
    async with call.project() as project:
        end = query.end or project.version
        for version in (start, end):
            await project.history.resolve_version(version)
        span = await project.history.diff(min(start, end), max(start, end))
        types = _column_types(project)

        def page(log: apsw.Connection) -> DiffPage:
            found = list(islice(span, query.after, query.after + limit + 1))
            rows = []
            versions = set()
            for change, trace in found[:limit]:
                columns = (change.new or {}).keys() | (change.old or {}).keys()
                last = {column: version for column, version in trace.column_versions.items() if column in columns}
                change = change if start <= end else inverse(change)
                known = types if change.table in types else {change.table: {}}
                rows.append(RowDifference(encode_change(change, known), trace.version, last))
                versions |= {trace.version, *last.values()}
            next_page = query.after + limit if len(found) > limit else None
            return DiffPage(start, end, rows, commit_summaries(log, versions), next_page, span.rewritten or None)

        return await project.readers.log(page)


async def list_history(call: ProjectCall, query: HistoryQuery) -> Page:
    """List commits, newest first; optionally only those of one row or property."""
    async with call.project() as project:
        before = min(query.before, project.version + 1)
        limit = query.limit
        if not query.table:
            return await project.readers.log(lambda log: commit_page(log, before, limit))
        try:
            key = decode_key(msgspec.json.decode(query.key, type=list[Any]), query.table)
            if query.table in project.contract.tables:
                key = project.contract.tables[query.table].rules.store_key(key)
        except (msgspec.DecodeError, Rejected, UnicodeError, RecursionError) as problem:
            raise BadRequest(f'key: expected the key of a row as JSON, like ["a1"]: {problem}') from None
        contracts = await project.history.contract_changes() if query.table in project.contract.tables else ()
        return await project.readers.log(
            lambda log: row_commits(log, query.table, key, before, limit, query.property, contracts)
        )


def _named_version_id(call: ProjectCall) -> int:
    text = call.request.path_params["named_version"]
    if not (text.isascii() and text.isdecimal() and len(text) <= 16):
        raise Rejected("not_found", f"there is no named version with the id {text[:20]!r}")
    return int(text)


def _column_types(project: Project) -> Mapping[str, Mapping[str, str]]:
    return {name: table.types for name, table in project.contract.tables.items()}
