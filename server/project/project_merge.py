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
from ..sync.row_history import merges
from ..sync.row_merge import MergeConflict, MergeResult, Prefer, merged
from ..sync.version_diff import VersionDiff, inverse, joined
from ..sync.wire_format import encode_key
from .project_history import commit_at
from .worker_pool import uncancelled

if TYPE_CHECKING:
    from .project import Project

#: Maximum conflicts listed in a rejection.
MAX_LISTED = 100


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
    if not here.leads:
        raise NotLeading
    make = partial(Mutation, by, id=id, tag=tag, body_hash=body_hash)
    if not dry_run and (outcome := await here.history.first_outcome(make(PreparedChanges(0)))) is not None:
        return await _recorded_outcome(here, there, outcome)
    return await _merge(here, there, make, prefer, dry_run)


async def _recorded_outcome(here: Project, there: Project, outcome: Outcome) -> MergeOutcome:
    if outcome.kind != "committed":
        return MergeOutcome(outcome, MergeSource(there.id, there.epoch, there.version), ())
    commit = await here.readers.log(partial(commit_at, outcome.version))
    assert commit.source is not None, "the body hash identifies a merge"
    return MergeOutcome(outcome, commit.source, commit.changes)


@uncancelled
async def _merge(
    here: Project, there: Project, make: Callable[[PreparedChanges], Mutation], prefer: Prefer | None, dry_run: bool
) -> MergeOutcome:
    found = MergeResult([], [])
    # Merges in both directions at once would each start from rows that the other one is about to change.
    async with min(here, there, key=lambda project: project.id).history.merging:
        source = MergeSource(there.id, there.epoch, there.version)
        theirs = await _changes_since_base(here, there, source.version)
        whole = await _deleted_here(here, there, theirs) if prefer == "there" else {}
        contract = here.contract.hash

        async def changes(held: OpenTransaction) -> Callable[[], list[Change]]:
            return partial(work, held)

        def work(held: OpenTransaction) -> list[Change]:
            nonlocal found
            if here.contract.hash != contract:
                raise Rejected("conflict", "the contract has changed in the meantime; repeat the merge")
            found = merged(theirs, held.dry_run.row_reader(), lambda table, key: whole.get((table, key)), prefer)
            if found.conflicts and prefer is None and not dry_run:
                errors = [
                    ValidationError(str(each), each.change.table, encode_key(each.change.key))
                    for each in found.conflicts[:MAX_LISTED]
                ]
                many = f"{len(found.conflicts):,} values were" if len(found.conflicts) > 1 else "one value was"
                why = f"{many} changed in both projects; choose which side wins with `prefer`"
                raise Rejected("conflict", why, tuple(errors))
            return found.changes

        def mutation(done: PreparedChanges) -> Mutation:
            return make(replace(done, source=source) if theirs else done)

        written = await here.history.write(changes, mutation, False, dry_run)
    if written.repeated:
        return await _recorded_outcome(here, there, written.outcome)
    return MergeOutcome(written.outcome, source, written.changes, tuple(found.conflicts))


async def _changes_since_base(here: Project, there: Project, end: int) -> list[Change]:
    """The changes made in `there`, up to version `end`, since both projects last had the same rows. Raises Rejected
    `unrelated`, `contract_changed`, `too_large` or `over_budget`."""
    if here.contract.hash != there.contract.hash:
        raise Rejected(
            "contract_changed", "the projects have different contracts; upgrade both to the same contract first"
        )
    mine, theirs = [await each.readers.log(partial(commit_at, 1)) for each in (here, there)]
    start = _fork_point(here, there, mine.source, theirs.source)
    last_merge = _latest(await here.readers.log(partial(merges, start[0], here.version)), there)
    given = _latest(await there.readers.log(partial(merges, start[1], end)), here)
    if not given[0] or last_merge[0] > given[1]:  # the last merge from there is the newest common state
        return await there.readers.log(partial(_done, max(last_merge[1], start[1]), end, ()))
    back = [inverse(change) for change in await here.readers.log(partial(_done, start[0], given[1], ()))]
    return await there.readers.log(partial(_done, start[1], end, back))


def _done(start: int, end: int, before: Sequence[Change], log: apsw.Connection) -> list[Change]:
    """The combined changes between two versions, appended to `before`. Reader thread."""
    span = VersionDiff(start).read(log, end)
    if span.rewritten:
        why = f"a contract rewrote tables at version {span.rewritten}, after the two had the same rows"
        raise Rejected("contract_changed", f"{why}, so earlier changes cannot be merged")
    changes = [change for change, _ in span]
    return joined(before, changes) if before else changes


async def _deleted_here(here: Project, there: Project, theirs: Sequence[Change]) -> dict[tuple[str, Key], Row | None]:
    """The complete rows that `there` has changed and `here` has deleted."""
    changed = [(change.table, change.key) for change in theirs if change.op == "u"]

    def rows(names: Sequence[tuple[str, Key]], reader: StatementRunner) -> dict[tuple[str, Key], Row | None]:
        read_row = row_reader(reader.connection)
        return {name: read_row(*name) for name in names}

    gone = [name for name, row in (await here.readers.query(partial(rows, changed))).items() if row is None]
    return await there.readers.query(partial(rows, gone)) if gone else {}


def _latest(merges: Mapping[int, MergeSource], other: Project) -> tuple[int, int]:
    """The version at which another project was last merged, and the version of it that was merged; zeros if never."""
    found = [(version, source) for version, source in merges.items() if source.project == other.id]
    if any(source.epoch != other.epoch for _, source in found):
        raise Rejected("unrelated", RESTORED)
    return max(((version, source.version) for version, source in found), default=(0, 0))


def _fork_point(here: Project, there: Project, mine: MergeSource | None, theirs: MergeSource | None) -> tuple[int, int]:
    """The versions at which two projects had the same rows, according to the first commit of each."""
    if mine is not None and (mine.project, mine.epoch) == (there.id, there.epoch):
        return 1, mine.version
    if theirs is not None and (theirs.project, theirs.epoch) == (here.id, here.epoch):
        return theirs.version, 1
    if mine is not None and mine == theirs:
        return 1, 1
    if (mine is not None and mine.project == there.id) or (theirs is not None and theirs.project == here.id):
        raise Rejected("unrelated", RESTORED)
    raise Rejected(
        "unrelated",
        "the projects are not related: neither is a fork of the other, and they are not forks of the same version",
    )


RESTORED = "one of the projects was restored from a backup after the fork; create a new fork"
