"""Merges the changes of one project into another: a fork into its origin, the origin into a fork, or one fork into
another (SPEC H9). Event loop's thread; logs are read on reader threads."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ...common.cancellation import uncancelled
from ...common.errors import NotLeading, Rejected
from ...common.model import Change, MergeSource, Mutation, MutationId, Outcome, PreparedChanges, ValidationError, Value
from ...processes.budget import Reservation
from ...sql.reads import consistent_read
from ...sql.statement_runner import StatementRunner
from ...sync.history.database_diff import StoredRows
from ...sync.history.log_start import fork_source
from ...sync.history.row_history import find_merges
from ...sync.history.row_merge import MergeConflict, MergeResult, Prefer, merge_changes
from ...sync.history.version_diff import VersionDiff, combine_changes, inverse
from ...sync.log.schema_steps import rewrites_rows
from ...sync.mutations.open_transaction import OpenTransaction
from ...sync.wire_format import encode_key
from ..project_interfaces import CheckAccess
from .asset_references import referring_values
from .project_history import commit_at

if TYPE_CHECKING:
    from ..project import Project

#: Maximum conflicts listed in a rejection.
MAX_LISTED_CONFLICTS = 100
#: A merge starts again after it has copied assets, and may then find more.
ATTEMPTS = 4
#: Gives the project the assets that values of the other one refer to. They are kept until the `with` block ends.
CopyAssets = Callable[[Collection[Value]], AbstractAsyncContextManager[None]]


class MergeOutcome(Struct, frozen=True):
    """The result of a merge or its dry run. `source`: the merged project and its version; `conflicts`: rows that both
    projects changed, resolved by `prefer`."""

    outcome: Outcome
    source: MergeSource
    changes: tuple[Change, ...]
    conflicts: tuple[MergeConflict, ...] = ()


class _NeedsAssets(Rejected):
    """The changes refer to assets. They are copied while the pipeline is free, so that no commit waits for a bucket."""

    def __init__(self) -> None:
        super().__init__("conflict", "references to assets have changed in the meantime; repeat the merge")


async def merge(
    project: Project,
    other: Project,
    by: str,
    check_access: CheckAccess,
    copy_assets: CopyAssets,
    *,
    by_name: str | None = None,
    id: MutationId | None = None,
    tag: str | None = None,
    body_hash: bytes = b"",
    prefer: Prefer | None = None,
    dry_run: bool = False,
) -> MergeOutcome:
    """Merge the changes of `other` into `project` with one commit. Without `prefer`, a conflict rejects the merge.
    Raises Rejected, StatementRejected, NotProcessed."""
    if not project.is_leader:
        raise NotLeading
    make_mutation = partial(Mutation, by, id=id, tag=tag, body_hash=body_hash, user_name=by_name)
    if (
        not dry_run
        and (outcome := await project.history.original_outcome(make_mutation(PreparedChanges(0)))) is not None
    ):
        return await _recorded_outcome(project, other, outcome)
    return await _merge(project, other, make_mutation, prefer, dry_run, check_access, copy_assets)


async def _recorded_outcome(project: Project, other: Project, outcome: Outcome) -> MergeOutcome:
    if outcome.kind != "committed":
        return MergeOutcome(outcome, MergeSource(other.id, other.epoch, other.version), ())
    commit = await project.readers.log(partial(commit_at, outcome.version))
    assert commit.source is not None, "the body hash identifies a merge"
    return MergeOutcome(outcome, commit.source, commit.changes)


@uncancelled
async def _merge(
    project: Project,
    other: Project,
    make_mutation: Callable[[PreparedChanges], Mutation],
    prefer: Prefer | None,
    dry_run: bool,
    check_access: CheckAccess,
    copy_assets: CopyAssets,
) -> MergeOutcome:
    result = MergeResult([], [])
    references: set[Value] = set()
    # Merges in both directions at once would each start from rows that the other one is about to change.
    async with min(project, other, key=lambda each: each.id).history.merge_lock, AsyncExitStack() as stack:
        memory = stack.enter_context(project.history.reserve_memory())
        source = MergeSource(other.id, other.epoch, other.version)
        theirs = await _changes_since_base(project, other, source.version, memory)
        contract = project.contract

        async def changes(transaction: OpenTransaction) -> Callable[[], list[Change]]:
            def compare(reader: StatementRunner) -> MergeResult:
                with consistent_read(reader):
                    their_rows = StoredRows(reader.connection)
                    return merge_changes(contract.tables, theirs, transaction.dry_run.rows(), their_rows, prefer)

            nonlocal result
            if is_unchanged():
                result = await other.readers.query(compare)
            if is_unchanged() and not dry_run and (prefer is not None or not result.conflicts):
                found = await project.readers.run_cleanup(referring_values, result.changes)
                if not found <= references:
                    check_access()
                    references.update(found)
                    raise _NeedsAssets
            check_access()
            return work

        def is_unchanged() -> bool:
            return project.contract.hash == other.contract.hash == contract.hash

        def work() -> list[Change]:
            if not is_unchanged():
                raise Rejected("conflict", "the contract has changed in the meantime; repeat the merge")
            if result.conflicts and prefer is None and not dry_run:
                errors = [
                    ValidationError(str(each), each.change.table, encode_key(each.change.key))
                    for each in result.conflicts[:MAX_LISTED_CONFLICTS]
                ]
                many = f"{len(result.conflicts):,} values were" if len(result.conflicts) > 1 else "one value was"
                why = f"{many} changed in both projects; choose which side wins with `prefer`"
                raise Rejected("conflict", why, tuple(errors))
            return result.changes

        def mutation(prepared: PreparedChanges) -> Mutation:
            return make_mutation(replace(prepared, source=source) if theirs else prepared)

        for _ in range(ATTEMPTS):
            async with copy_assets(frozenset(references)) if references else nullcontext():
                with suppress(_NeedsAssets):
                    written = await project.history.write(changes, mutation, False, dry_run)
                    break
        else:
            raise _NeedsAssets
    if written.repeated:
        return await _recorded_outcome(project, other, written.outcome)
    return MergeOutcome(written.outcome, source, written.changes, tuple(result.conflicts))


async def _changes_since_base(project: Project, other: Project, end: int, memory: Reservation) -> list[Change]:
    """The changes made in `other`, up to version `end`, since both projects last had the same rows. Raises Rejected
    `unrelated`, `version_gone`, `contract_changed`, `too_large` or `over_budget`."""
    if project.contract.hash != other.contract.hash:
        raise Rejected(
            "contract_changed", "the projects have different contracts; upgrade both to the same contract first"
        )
    ours, theirs = [await each.readers.log(fork_source) for each in (project, other)]
    start = _fork_point(project, other, ours, theirs)
    kept = (max(start[0], project.history.dropped_version), max(start[1], other.history.dropped_version))
    last_merge = _last_merge(await project.readers.compare(partial(find_merges, kept[0], project.version)), other)
    last_merge_back = _last_merge(await other.readers.compare(partial(find_merges, kept[1], end)), project)
    # If the last merge from the other project is the newest common state, nothing before it is needed.
    needed = last_merge if last_merge[0] > last_merge_back[1] else start
    _require_history(project, needed[0], "this project")
    _require_history(other, needed[1], "the other project")
    common = max(start[0], last_merge[0], last_merge_back[1])
    for change in await project.history.contract_changes():
        if change.version > common:
            commit = await project.readers.log(partial(commit_at, change.version))
            if rewrites_rows(commit.steps):
                raise _rewritten(change.version)
    if (
        not last_merge_back[0] or last_merge[0] > last_merge_back[1]
    ):  # the last merge from the other project is the newest common state
        return await other.readers.compare(partial(_read_changes, memory, max(last_merge[1], start[1]), end, ()))
    back = [
        inverse(change)
        for change in await project.readers.compare(partial(_read_changes, memory, start[0], last_merge_back[1], ()))
    ]
    return await other.readers.compare(partial(_read_changes, memory, start[1], end, back))


def _require_history(project: Project, version: int, label: str) -> None:
    if version < project.history.dropped_version:
        raise Rejected(
            "version_gone",
            f"a merge needs the history of {label} from version {version}, but an owner or the workspace's retention "
            f"period has dropped it before version {project.history.first_version}. Both projects keep their rows: "
            "export and import those that you need, and continue in a new fork",
        )


def _read_changes(
    memory: Reservation, start: int, end: int, before: Sequence[Change], log: apsw.Connection
) -> list[Change]:
    """The combined changes between two versions, appended to `before`. Reader thread."""
    diff = VersionDiff(start, memory).read(log, end)
    if diff.rewritten:
        raise _rewritten(diff.rewritten)
    changes = [change for change, _ in diff]
    return combine_changes(before, changes) if before else changes


def _rewritten(version: int) -> Rejected:
    why = f"a contract rewrote tables at version {version}, after the two had the same rows"
    return Rejected("contract_changed", f"{why}, so earlier changes cannot be merged")


def _last_merge(merges: Mapping[int, MergeSource], other: Project) -> tuple[int, int]:
    """The version at which another project was last merged, and the version of it that was merged; zeros if never."""
    found = [(version, source) for version, source in merges.items() if source.project == other.id]
    if any(source.epoch != other.epoch for _, source in found):
        raise Rejected("unrelated", RESTORED)
    return max(((version, source.version) for version, source in found), default=(0, 0))


def _fork_point(
    project: Project, other: Project, ours: MergeSource | None, theirs: MergeSource | None
) -> tuple[int, int]:
    """The versions at which two projects had the same rows, according to the first commit of each."""
    if ours is not None and (ours.project, ours.epoch) == (other.id, other.epoch):
        return 1, ours.version
    if theirs is not None and (theirs.project, theirs.epoch) == (project.id, project.epoch):
        return theirs.version, 1
    if ours is not None and ours == theirs:
        return 1, 1
    if (ours is not None and ours.project == other.id) or (theirs is not None and theirs.project == project.id):
        raise Rejected("unrelated", RESTORED)
    raise Rejected(
        "unrelated",
        "the projects are not related: neither is a fork of the other, and they are not forks of the same version",
    )


RESTORED = "one of the projects was restored from a backup after the fork; create a new fork"
