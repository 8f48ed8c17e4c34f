"""Merges the changes of one project into another: a fork into its origin, the origin into a fork, or one fork into
another (SPEC H21). Event loop's thread; logs are read on reader threads."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..errors import NotLeading, Rejected
from ..model import Change, Key, MergeSource, Mutation, MutationId, Outcome, PreparedChanges, Row, ValidationError
from ..sql.statement_runner import StatementRunner
from ..sync.database_diff import row_reader
from ..sync.open_transaction import OpenTransaction
from ..sync.row_history import find_merges
from ..sync.row_merge import MergeConflict, MergeResult, Prefer, merge_changes
from ..sync.version_diff import VersionDiff, combine_changes, inverse
from ..sync.wire_format import encode_key
from .project_history import commit_at
from .worker_pool import uncancelled

if TYPE_CHECKING:
    from .project import Project

#: Maximum conflicts listed in a rejection.
MAX_LISTED_CONFLICTS = 100


class MergeOutcome(Struct, frozen=True):
    """The result of a merge or its dry run. `source`: the merged project and its version; `conflicts`: rows that both
    projects changed, resolved by `prefer`."""

    outcome: Outcome
    source: MergeSource
    changes: tuple[Change, ...]
    conflicts: tuple[MergeConflict, ...] = ()


async def merge(
    here: Project,
    there: Project,
    by: str,
    *,
    id: MutationId | None = None,
    tag: str | None = None,
    body_hash: bytes = b"",
    prefer: Prefer | None = None,
    dry_run: bool = False,
) -> MergeOutcome:
    """Merge the changes of `there` into `here` with one commit. Without `prefer`, a conflict rejects the merge. Raises
    Rejected, StatementRejected, NotProcessed."""
    if not here.is_leader:
        raise NotLeading
    make_mutation = partial(Mutation, by, id=id, tag=tag, body_hash=body_hash)
    if not dry_run and (outcome := await here.history.original_outcome(make_mutation(PreparedChanges(0)))) is not None:
        return await _recorded_outcome(here, there, outcome)
    return await _merge(here, there, make_mutation, prefer, dry_run)


async def _recorded_outcome(here: Project, there: Project, outcome: Outcome) -> MergeOutcome:
    if outcome.kind != "committed":
        return MergeOutcome(outcome, MergeSource(there.id, there.epoch, there.version), ())
    commit = await here.readers.log(partial(commit_at, outcome.version))
    assert commit.source is not None, "the body hash identifies a merge"
    return MergeOutcome(outcome, commit.source, commit.changes)


@uncancelled
async def _merge(
    here: Project,
    there: Project,
    make_mutation: Callable[[PreparedChanges], Mutation],
    prefer: Prefer | None,
    dry_run: bool,
) -> MergeOutcome:
    result = MergeResult([], [])
    # Merges in both directions at once would each start from rows that the other one is about to change.
    async with min(here, there, key=lambda project: project.id).history.merge_lock:
        source = MergeSource(there.id, there.epoch, there.version)
        theirs = await _changes_since_base(here, there, source.version)
        deleted_rows = await _deleted_here(here, there, theirs) if prefer == "there" else {}
        contract = here.contract.hash

        async def changes(transaction: OpenTransaction) -> Callable[[], list[Change]]:
            return partial(work, transaction)

        def work(transaction: OpenTransaction) -> list[Change]:
            nonlocal result
            if here.contract.hash != contract:
                raise Rejected("conflict", "the contract has changed in the meantime; repeat the merge")
            result = merge_changes(
                theirs, transaction.dry_run.row_reader(), lambda table, key: deleted_rows.get((table, key)), prefer
            )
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

        written = await here.history.write(changes, mutation, False, dry_run)
    if written.repeated:
        return await _recorded_outcome(here, there, written.outcome)
    return MergeOutcome(written.outcome, source, written.changes, tuple(result.conflicts))


async def _changes_since_base(here: Project, there: Project, end: int) -> list[Change]:
    """The changes made in `there`, up to version `end`, since both projects last had the same rows. Raises Rejected
    `unrelated`, `contract_changed`, `too_large` or `over_budget`."""
    if here.contract.hash != there.contract.hash:
        raise Rejected(
            "contract_changed", "the projects have different contracts; upgrade both to the same contract first"
        )
    ours, theirs = [await each.readers.log(partial(commit_at, 1)) for each in (here, there)]
    start = _fork_point(here, there, ours.source, theirs.source)
    last_merge = _last_merge(await here.readers.log(partial(find_merges, start[0], here.version)), there)
    last_merge_back = _last_merge(await there.readers.log(partial(find_merges, start[1], end)), here)
    if (
        not last_merge_back[0] or last_merge[0] > last_merge_back[1]
    ):  # the last merge from there is the newest common state
        return await there.readers.log(partial(_read_changes, max(last_merge[1], start[1]), end, ()))
    back = [
        inverse(change) for change in await here.readers.log(partial(_read_changes, start[0], last_merge_back[1], ()))
    ]
    return await there.readers.log(partial(_read_changes, start[1], end, back))


def _read_changes(start: int, end: int, before: Sequence[Change], log: apsw.Connection) -> list[Change]:
    """The combined changes between two versions, appended to `before`. Reader thread."""
    diff = VersionDiff(start).read(log, end)
    if diff.rewritten:
        why = f"a contract rewrote tables at version {diff.rewritten}, after the two had the same rows"
        raise Rejected("contract_changed", f"{why}, so earlier changes cannot be merged")
    changes = [change for change, _ in diff]
    return combine_changes(before, changes) if before else changes


async def _deleted_here(here: Project, there: Project, theirs: Sequence[Change]) -> dict[tuple[str, Key], Row | None]:
    """The complete rows that `there` has changed and `here` has deleted."""
    changed = [(change.table, change.key) for change in theirs if change.op == "u"]

    def rows(names: Sequence[tuple[str, Key]], reader: StatementRunner) -> dict[tuple[str, Key], Row | None]:
        read_row = row_reader(reader.connection)
        return {name: read_row(*name) for name in names}

    deleted = [name for name, row in (await here.readers.query(partial(rows, changed))).items() if row is None]
    return await there.readers.query(partial(rows, deleted)) if deleted else {}


def _last_merge(merges: Mapping[int, MergeSource], other: Project) -> tuple[int, int]:
    """The version at which another project was last merged, and the version of it that was merged; zeros if never."""
    found = [(version, source) for version, source in merges.items() if source.project == other.id]
    if any(source.epoch != other.epoch for _, source in found):
        raise Rejected("unrelated", RESTORED)
    return max(((version, source.version) for version, source in found), default=(0, 0))


def _fork_point(here: Project, there: Project, ours: MergeSource | None, theirs: MergeSource | None) -> tuple[int, int]:
    """The versions at which two projects had the same rows, according to the first commit of each."""
    if ours is not None and (ours.project, ours.epoch) == (there.id, there.epoch):
        return 1, ours.version
    if theirs is not None and (theirs.project, theirs.epoch) == (here.id, here.epoch):
        return theirs.version, 1
    if ours is not None and ours == theirs:
        return 1, 1
    if (ours is not None and ours.project == there.id) or (theirs is not None and theirs.project == here.id):
        raise Rejected("unrelated", RESTORED)
    raise Rejected(
        "unrelated",
        "the projects are not related: neither is a fork of the other, and they are not forks of the same version",
    )


RESTORED = "one of the projects was restored from a backup after the fork; create a new fork"
