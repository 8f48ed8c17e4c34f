"""One caller's access to the history of a project: named versions, differences, rollback and merge (SPEC H)."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Mapping
from itertools import islice
from typing import Any

import apsw
import msgspec
from msgspec import Struct, field

from ..common.errors import BadRequest, Rejected
from ..common.model import MergeSource, MutationId, NamedVersion, ValidationError
from ..common.names import is_project_id, valid_name
from ..common.slots import slot_of_id
from ..project.history import project_merge
from ..project.history.project_history import RollbackResult
from ..project.history.project_merge import MergeOutcome
from ..project.project import Project
from ..sync.history.row_history import CommitSummary, Page, commit_page, commit_summaries, row_commits
from ..sync.history.row_merge import MergeConflict, Prefer
from ..sync.history.version_diff import inverse
from ..sync.wire_format import decode_key, encode_change, encode_key, encode_value
from .permissions import ProjectAction
from .project_access import ProjectAccess

logger = logging.getLogger(__name__)
#: Changes and conflicts that a result lists in full.
MAX_LISTED = 100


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


class RemainingHistory(Struct):
    """`first_version`: the oldest version that the project still has."""

    first_version: int


class HistoryAccess:
    """Denied actions raise as `ProjectAccess.require`."""

    def __init__(self, access: ProjectAccess) -> None:
        self._access = access
        self._texts = access.services.texts
        self._user = access.identity.user
        self._name = access.identity.name

    async def named_versions(self) -> list[NamedVersion]:
        async with self._access.hold(ProjectAction.READ_HISTORY) as project:
            return await project.history.named_versions()

    async def name_version(self, name: str, version: int | None) -> NamedVersion:
        """Name a version; None for the current one."""
        async with self._access.hold(ProjectAction.NAME_VERSIONS) as project:
            self._require_bytes()
            if version is None:
                await self._texts.flush(project)
            named = await project.history.name_version(valid_name(name), self._user, version)
        logger.info("version named", extra=self._access.log_fields(version=named.version))
        return named

    async def rename_version(self, id: int, name: str) -> NamedVersion:
        async with self._access.hold(ProjectAction.NAME_VERSIONS) as project:
            self._require_bytes()
            return await project.history.rename_version(id, valid_name(name))

    def _require_bytes(self) -> None:
        """Raises OverQuota, because every name adds an entry to the log."""
        if (problem := self._access.services.catalog.quotas.over_quota(self._access.record.workspace)) is not None:
            raise problem

    async def remove_name(self, id: int) -> None:
        async with self._access.hold(ProjectAction.NAME_VERSIONS) as project:
            await project.history.delete_name(id)

    async def drop(self, before: int | str) -> RemainingHistory:
        """Drop all versions before a version, given by number or name."""
        async with self._access.hold(ProjectAction.DROP_HISTORY) as project:
            await project.history.drop(before, self._access.services.catalog.on_drop)
            first = project.history.first_version
        logger.info("history dropped", extra=self._access.log_fields(version=first))
        return RemainingHistory(first)

    async def rollback(
        self, to: int | str, *, partial: bool, dry_run: bool, id: MutationId | None, tag: str | None
    ) -> RollbackInfo:
        """Restore the rows of a version, given by number or name. `partial`: skip rows that cannot be restored."""
        body_hash = _body_hash("rollback", to, partial, tag)
        async with self._access.hold(ProjectAction.ROLL_BACK) as project:
            done = await project.history.rollback(
                to,
                self._user,
                by_name=self._name,
                id=id,
                tag=tag,
                body_hash=body_hash,
                skip_invalid=partial,
                dry_run=dry_run,
                check_access=self._access.checker(ProjectAction.ROLL_BACK),
            )
            result = _commit_result(done, _column_types(project))
        if done.outcome.kind == "committed":
            extra = self._access.log_fields(version=done.outcome.version)
            logger.info("rolled back to version %d", done.restored, extra=extra)
        return RollbackInfo(**result, restored=done.restored, skipped=done.skipped)

    async def merge(
        self, origin: str, *, prefer: Prefer | None, dry_run: bool, id: MutationId | None, tag: str | None
    ) -> MergeInfo:
        """Merge the changes of the project with the id `origin` since the common version."""
        access = self._access
        slots = access.services.catalog.slots
        if is_project_id(origin) and not slots.owns(slot_of_id(origin)):
            slots.require(slot_of_id(access.id))  # both may have just moved
            raise Rejected("unrelated", "the projects are not related: a fork is in the workspace of its origin")
        other = await ProjectAccess.find(access.services, access.identity, origin, ProjectAction.COPY)
        if other.id == access.id:
            raise BadRequest("from: a project cannot be merged into itself; name its fork or its origin")
        body_hash = _body_hash("merge", other.id, prefer, tag)
        async with access.hold(ProjectAction.MERGE) as project, other.hold(ProjectAction.COPY) as source:
            for each in (project, source):
                await self._texts.flush(each)
            copies = access.services.asset_copies
            with copies.copying(source.id, source.version):
                done = await project_merge.merge(
                    project,
                    source,
                    self._user,
                    lambda: (access.require(ProjectAction.MERGE), other.require(ProjectAction.COPY)),
                    lambda values: copies.merging(other.id, access.id, values),
                    by_name=self._name,
                    id=id,
                    tag=tag,
                    body_hash=body_hash,
                    prefer=prefer,
                    dry_run=dry_run,
                )
            types = _column_types(project)
        if done.outcome.kind == "committed":
            extra = access.log_fields(version=done.outcome.version)
            logger.info("merged version %d of project %s", done.source.version, done.source.project, extra=extra)
        conflicts = [_conflict(each, types) for each in done.conflicts[:MAX_LISTED]]
        result = _commit_result(done, types)
        return MergeInfo(**result, source=done.source, conflicts=conflicts, conflicting=len(done.conflicts))

    async def diff(self, start: int, end: int | None, after: int, limit: int) -> DiffPage:
        """The rows that differ between two versions (`end` None: the current one), without the first `after` rows."""
        async with self._access.hold(ProjectAction.READ_HISTORY) as project:
            until = project.version if end is None else end
            for version in (start, until):
                await project.history.resolve_version(version)
            self._access.require(ProjectAction.READ_HISTORY)  # this node may have caught up with new rules
            span = await project.history.diff(min(start, until), max(start, until))
            types = _column_types(project)

            def page(log: apsw.Connection) -> DiffPage:
                found = list(islice(span, after, after + limit + 1))
                rows = []
                versions = set()
                for change, trace in found[:limit]:
                    columns = (change.new or {}).keys() | (change.old or {}).keys()
                    last = {column: version for column, version in trace.column_versions.items() if column in columns}
                    change = change if start <= until else inverse(change)
                    known = types if change.table in types else {change.table: {}}
                    rows.append(RowDifference(encode_change(change, known), trace.version, last))
                    versions |= {trace.version, *last.values()}
                next_page = after + limit if len(found) > limit else None
                return DiffPage(start, until, rows, commit_summaries(log, versions), next_page, span.rewritten or None)

            return await project.readers.log(page)

    async def commits(self, before: int, limit: int) -> Page:
        """The commits before a version, newest first."""
        async with self._access.hold(ProjectAction.READ_HISTORY) as project:
            before = min(before, project.version + 1)
            return await project.readers.log(lambda log: commit_page(log, before, limit))

    async def row_commits(self, table: str, key: str, property: str | None, before: int, limit: int) -> Page:
        """Like `commits`, but only those that changed a row, or one of its properties. `key` is JSON."""
        async with self._access.hold(ProjectAction.READ_HISTORY) as project:
            before = min(before, project.version + 1)
            tables = project.contract.tables
            try:
                row = decode_key(msgspec.json.decode(key, type=list[Any]), table)
                if table in tables:
                    row = tables[table].rules.store_key(row)
            except (msgspec.DecodeError, Rejected, UnicodeError, RecursionError) as problem:
                raise BadRequest(f'key: expected the key of a row as JSON, like ["a1"]: {problem}') from None
            changes = await project.history.contract_changes() if table in tables else ()
            return await project.readers.log(lambda log: row_commits(log, table, row, before, limit, property, changes))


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


def _column_types(project: Project) -> Mapping[str, Mapping[str, str]]:
    return {name: table.types for name, table in project.contract.tables.items()}
