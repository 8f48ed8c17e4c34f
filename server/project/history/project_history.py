"""History of a project: named versions, comparing two versions, rollback and forks (SPEC H).

Everything is derived from the log. Event loop's thread; the log is read on a reader thread.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ...common.cancellation import uncancelled
from ...common.errors import HistoryDropped, NotLeading, Rejected, Unavailable
from ...common.model import (
    Base,
    Change,
    Commit,
    ContractChange,
    Mutation,
    MutationId,
    NameChanges,
    NamedVersion,
    Outcome,
    PreparedChanges,
    ValidationError,
)
from ...common.names import folded
from ...processes.budget import Reservation, SharedSlots
from ...schema.contract import Contract
from ...schema.evolution.contract_upgrade import earlier_tables, plan
from ...schema.evolution.renames import follow_changes
from ...sql.reads import VersionGone, consistent_read
from ...sql.statement_runner import StatementRunner
from ...storage.project_databases import read_contract
from ...sync.history.database_diff import changes_back_to
from ...sync.history.named_versions import list_named_versions
from ...sync.history.version_diff import VersionDiff, inverse
from ...sync.log.apply_changes import contract_changes
from ...sync.log.log_entry import LogEntry
from ...sync.log.project_log import LogPosition, is_known_id, last_lost_entry, read_commits
from ...sync.mutations.open_transaction import OpenTransaction
from ...sync.wire_format import decode_commit
from ..contract_change import lost_values
from ..project_interfaces import CheckAccess, unchecked
from ..sql.project_sql import StatementRejected
from .rollback_plan import RollbackPlan, write_changes

if TYPE_CHECKING:
    from ...pipeline.write_pipeline import WritePipeline
    from ...storage.snapshots.manifest import Manifest, Snapshot
    from ..project import Project
    from ..snapshots.snapshot_publisher import Publisher

T = TypeVar("T")

#: Seconds for which a comparison is cached, so that a client can fetch it page by page.
CACHE_SECONDS = 30.0
#: Awaited with the first version that will remain. If it raises, nothing is dropped.
OnDrop = Callable[["Project", int], Awaitable[None]]
#: Returns the named version to write, given the existing ones, the log position and the time.
NamedVersionFactory = Callable[[Sequence[NamedVersion], LogPosition, int], NamedVersion]


class RollbackResult(Struct, frozen=True):
    """The result of a rollback or its dry run. `restored`: the version that was restored; `skipped`: rows that could
    not be restored, and why."""

    outcome: Outcome
    restored: int
    changes: tuple[Change, ...]
    skipped: tuple[ValidationError, ...]


class WriteResult(NamedTuple):
    """The result of writing changes. `skipped`: changes that could not be made, and why; `repeated`: the mutation id
    was known, and this is the original result."""

    outcome: Outcome
    changes: tuple[Change, ...]
    skipped: tuple[ValidationError, ...]
    repeated: bool


class ForkSource(NamedTuple):
    """The basis of a fork's log: a version, its chunks, which the fork shares, and its contract document."""

    version: int
    base: Base
    manifest: Manifest
    document: dict[str, Any]


class History:
    """The history of one open project."""

    def __init__(
        self, project: Project, pipeline: WritePipeline, publisher: Publisher, build_limit: SharedSlots
    ) -> None:
        """`build_limit`: limits how many past snapshots the node builds at the same time."""
        self._project = project
        self._pipeline = pipeline
        self._publisher = publisher
        self._build_limit = build_limit
        self._snapshot_lock = asyncio.Lock()
        #: Held during a merge with a project whose id is greater. Merges in both directions share this lock.
        self.merge_lock = asyncio.Lock()
        self._cached_diff: VersionDiff | None = None
        self._cache_cleanup = ExitStack()

    @property
    def dropped_version(self) -> int:
        """The last version whose commit was dropped; 0 if the project has its whole history."""
        return self._pipeline.dropped_version

    @property
    def first_version(self) -> int:
        """The oldest version that can be read."""
        return max(1, self.dropped_version)

    @property
    def start_version(self) -> int:
        """The last version whose commit was removed from this node's log; 0 if it has all of them."""
        return self._pipeline.start_version

    @property
    def needs_erasing(self) -> bool:
        """Whether the files of this node may still contain dropped history."""
        return self._pipeline.needs_erasing

    def require_kept(self, version: int) -> None:
        """Raises HistoryDropped for a version before the first one."""
        if version < self.dropped_version:
            raise HistoryDropped(self.dropped_version)

    @uncancelled
    async def drop(self, before: int | str, listeners: Sequence[OnDrop] = ()) -> None:
        """Drop all versions before a version or named version; `erase_dropped` then removes them from the files of each
        node. Dropping them again changes nothing. Raises what `resolve_version` raises, NotProcessed."""
        project = self._project
        if isinstance(before, int) and 1 <= before <= self.first_version:
            return
        version = await self.resolve_version(before)
        if await project.readers.log(last_lost_entry):  # raises unless the version can become the base
            await self.snapshot(version)
        for listener in listeners:
            await listener(project, version)
        async with project.exclusive():
            await project.append_entry(partial(self._pipeline.drop_history, version))
            project.feed.drop(self.dropped_version)
        self._clear_cache()

    @uncancelled
    async def erase_dropped(self) -> None:
        """Remove dropped history from the files of this node. Each step can be repeated after a crash. One call at a
        time. Raises Unavailable, Damaged, OSError."""
        project = self._project
        pipeline = self._pipeline
        while self.needs_erasing:
            if 0 < project.snapshots.newest_version < self.dropped_version:  # clients cannot continue from that one
                await project.snapshot()
            cut = pipeline.cut
            if cut is not None and cut.version > pipeline.start_version:
                record = await project.readers.run(self._publisher.past_snapshots.create_start, cut)
                async with self._snapshot_lock, project.exclusive():
                    await project.run_exclusive(partial(pipeline.start_log_at, record))
            start_version = pipeline.start_version
            async with self._snapshot_lock:
                await project.snapshots.retire_before_cut()
            await project.readers.delete_search()
            async with project.exclusive():
                if (pipeline.cut, pipeline.start_version) == (cut, start_version):  # else more was dropped meanwhile
                    await project.run_exclusive(pipeline.erase_remains)
            project.report_change()

    async def named_versions(self) -> list[NamedVersion]:
        """All named versions, sorted by version."""
        return await self._project.readers.log(list_named_versions)

    async def name_version(self, name: str, by: str, version: int | None = None) -> NamedVersion:
        """Name a version (None: the current one). Giving a version the name it already has changes nothing. Raises
        Rejected, NotProcessed."""

        def named_version(existing: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            number = position.version if version is None else version
            if not 1 <= number <= position.version:
                raise Rejected("version_gone", f"there is no version {number}; the project is at {position.version}")
            if number < self.dropped_version:
                raise Rejected(HistoryDropped.code, str(HistoryDropped(self.dropped_version)))
            if (duplicate := _find_by_name(existing, name)) is not None:
                if duplicate.version == number and version is not None:
                    raise _Unchanged(duplicate)
                raise _name_exists(name)
            if len(existing) >= (limit := self._project.limits.named_versions):
                raise Rejected("too_large", f"a project has at most {limit:,} named versions; delete some")
            return NamedVersion(position.seq + 1, name, number, at, by)

        return await self._append_named_version(named_version)

    async def rename_version(self, id: int, name: str) -> NamedVersion:
        """Rename a named version. Raises Rejected `not_found` or `already_exists`, NotProcessed."""

        def named_version(existing: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            found = _find_by_id(existing, id)
            if found.name == name:
                raise _Unchanged(found)
            if (duplicate := _find_by_name(existing, name)) is not None and duplicate.id != id:
                raise _name_exists(name)
            return NamedVersion(id, name, found.version, found.at, found.by)

        return await self._append_named_version(named_version)

    async def delete_name(self, id: int) -> None:
        """Delete a name; its version remains. Raises Rejected `not_found`, NotProcessed."""

        def named_version(existing: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            found = _find_by_id(existing, id)
            return NamedVersion(id, "", found.version, found.at, found.by)

        await self._append_named_version(named_version)

    async def resolve_version(self, version: int | str) -> int:
        """Resolve a version number or the name of a named version. Raises Rejected `not_found`, VersionGone,
        HistoryDropped, and Unavailable on a node that is behind and cannot catch up."""
        if isinstance(version, str):
            found = _find_by_name(await self.named_versions(), version)
            if found is None:
                raise Rejected("not_found", f"there is no named version {version!r}")
            version = found.version
        await self._project.catch_up_to(version)
        if not 1 <= version <= self._project.version:
            raise VersionGone(version, self._project.version)
        self.require_kept(version)
        return version

    async def snapshot(self, version: int) -> Snapshot:
        """Return a snapshot of exactly this version, building it if necessary. Raises VersionGone, Rejected
        `version_gone` or `over_budget`, Damaged, Unavailable."""
        await self.resolve_version(version)
        if self._project.snapshots.newest_version <= version:  # so that the newest snapshot is not of an old version
            newest = await self._project.snapshot()
            if newest.manifest.version == version:  # else another client has committed meanwhile
                return newest
        async with self._snapshot_lock, self._build_limit.hold(self._project.id):  # without a reader thread
            self.require_kept(version)
            return await self._project.readers.run(self._publisher.past_snapshots.snapshot, version)

    async def read_version(self, version: int, function: Callable[[apsw.Connection], T]) -> T:
        """Run a function on a reader thread, with the database of this version. Raises what `snapshot` raises."""

        def read_current(statements: StatementRunner) -> list[T]:
            with consistent_read(statements) as current:
                return [function(statements.connection)] if current == version else []

        def read_snapshot() -> T:
            with self._open_snapshot(version) as snapshot:
                return function(snapshot)

        if version == self._project.version and (found := await self._project.readers.query(read_current)):
            return found[0]
        await self.snapshot(version)
        return await self._project.readers.run(read_snapshot)

    async def contract(self, version: int | None) -> Contract:
        """Return the contract of a version (None: the current one). Raises what `snapshot` raises."""
        if version is None:
            return self._project.contract
        await self.snapshot(version)
        return await self._project.readers.run(self._contract_at, version)

    async def contract_changes(self) -> list[ContractChange]:
        """The changes that led to the current contract, oldest first."""
        return await self._project.read(contract_changes)

    def _contract_at(self, version: int) -> Contract:
        with self._open_snapshot(version) as snapshot:
            return Contract.parse(read_contract(snapshot))

    @contextmanager
    def _open_snapshot(self, version: int) -> Iterator[apsw.Connection]:
        with self._publisher.open_snapshot(version) as snapshot:
            if snapshot is None:
                raise Unavailable("the snapshot of a version was just deleted; try again")
            yield snapshot

    @asynccontextmanager
    async def fork(self, version: int | None) -> AsyncIterator[ForkSource]:
        """Provide a version as the basis of another project. Its chunks are kept until the `with` block ends; then the
        new project must reference them. Raises what `snapshot` raises."""
        snapshot = await (self._project.snapshot() if version is None else self.snapshot(version))
        with self._publisher.snapshots.reading(snapshot), self._publisher.protect_chunks():
            found = await self._project.readers.run(self._publisher.past_snapshots.create_base, snapshot)
            yield ForkSource(snapshot.manifest.version, *found)

    def reserve_memory(self) -> Reservation:
        """An empty reservation for comparing versions. The cached diff makes room for it."""
        self._clear_cache()
        return Reservation(self._project.memory, f"history of {self._project.id}")

    async def diff(self, start: int, end: int) -> VersionDiff:
        """The combined changes from one version to a later one. Raises Rejected `too_large` or `over_budget`, and
        Unavailable."""
        async with self._project.readers.comparing():
            diff = self._cached_diff
            if diff is None or (diff.start, diff.end) != (start, end):
                with ExitStack() as stack:
                    diff = VersionDiff(start, stack.enter_context(self.reserve_memory()))
                    await self._project.readers.log(partial(diff.read, end=end))
                    if diff.rewritten:
                        diff.override(await self._diff_snapshots(diff))
                    self._cache_diff(diff, stack.pop_all())
            return diff

    async def _diff_snapshots(self, diff: VersionDiff) -> list[Change]:
        """Compare the snapshots of two versions, as if the earlier one had been upgraded to the later contract."""
        start = diff.start
        end = diff.end
        for version in (start, end):
            await self.snapshot(version)

        def work() -> list[Change]:
            with self._open_snapshot(start) as before, self._open_snapshot(end) as after:
                former, current = (Contract.parse(read_contract(each)) for each in (before, after))
                earlier = earlier_tables(former, current, _names_since(start, former, current, after))
                return diff.collect(map(inverse, changes_back_to(after, before, earlier)))

        return await self._project.readers.run(work)

    async def rollback(
        self,
        to: int | str,
        by: str,
        *,
        by_name: str | None = None,
        id: MutationId | None = None,
        tag: str | None = None,
        body_hash: bytes = b"",
        skip_invalid: bool = False,
        dry_run: bool = False,
        check_access: CheckAccess = unchecked,
    ) -> RollbackResult:
        """Restore all rows to a past version or named version with a new commit. `skip_invalid`: skip rows that can no
        longer be restored, instead of failing. Raises what `resolve_version` raises, StatementRejected, NotProcessed.

        This also undoes commits that arrive while it runs. History is kept, so a rollback can itself be rolled back.
        """
        if not self._project.is_leader:
            raise NotLeading
        make_mutation = partial(Mutation, by, id=id, tag=tag, body_hash=body_hash, user_name=by_name)
        if not dry_run and (outcome := await self.original_outcome(make_mutation(PreparedChanges(0)))) is not None:
            return await self._repeated_result(to, outcome)
        return await self._roll_back_to(
            await self.resolve_version(to), make_mutation, skip_invalid, dry_run, check_access
        )

    @uncancelled
    async def original_outcome(self, mutation: Mutation) -> Outcome | None:
        """The original outcome of a repeated mutation id; None if the id is new. Raises StatementRejected."""
        if mutation.id is None or not await self._project.readers.log(partial(is_known_id, mutation.id)):
            return None
        async with self._project.exclusive():
            outcome = await self._project.commit_transaction(mutation)
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        return outcome

    async def _repeated_result(self, to: int | str, outcome: Outcome) -> RollbackResult:
        """Return the original result of a rollback, even if the named version has changed since."""
        if outcome.kind == "committed":
            return await self._recorded_result(outcome)
        if isinstance(to, int):
            return RollbackResult(outcome, await self.resolve_version(to), (), ())
        # The rows were already those of a version: the named one, if it still has the same rows.
        found = _find_by_name(await self.named_versions(), to)
        version = outcome.version
        if found is None or found.version > version:
            return RollbackResult(outcome, version, (), ())
        if await self._project.readers.run(any, await self.diff(found.version, version)):
            return RollbackResult(outcome, version, (), ())
        return RollbackResult(outcome, await self.resolve_version(found.version), (), ())

    async def _recorded_result(self, outcome: Outcome) -> RollbackResult:
        commit = await self._project.readers.log(partial(commit_at, outcome.version))
        assert commit.restored is not None, "the body hash identifies a rollback"
        return RollbackResult(outcome, commit.restored, commit.changes, ())

    @uncancelled
    async def _roll_back_to(
        self,
        version: int,
        make_mutation: Callable[[PreparedChanges], Mutation],
        skip_invalid: bool,
        dry_run: bool,
        check_access: CheckAccess,
    ) -> RollbackResult:
        with self.reserve_memory() as memory:
            return await self._plan_and_write(version, make_mutation, skip_invalid, dry_run, check_access, memory)

    async def _plan_and_write(
        self,
        version: int,
        make_mutation: Callable[[PreparedChanges], Mutation],
        skip_invalid: bool,
        dry_run: bool,
        check_access: CheckAccess,
        memory: Reservation,
    ) -> RollbackResult:
        project = self._project
        current = project.version  # newer commits may not be in data.db yet
        plan: RollbackPlan | Rejected
        try:
            diff = await project.readers.compare(lambda log: VersionDiff(version, memory).read(log, current))
            plan = RollbackPlan(diff)
            if diff.rewritten:
                plan = await self._plan_from_snapshot(version, skip_invalid, memory)
        except Rejected as rejected:
            plan = rejected

        async def changes(transaction: OpenTransaction) -> Callable[[], list[Change]]:
            """Extend the plan by the commits that arrived before the pipeline was held."""
            nonlocal plan
            if isinstance(plan, RollbackPlan):
                since = plan.since
                try:
                    await project.readers.log(lambda log: since.read(log, transaction.base))
                    if since.rewritten:
                        raise Rejected("conflict", "the contract has changed in the meantime; repeat the rollback")
                except Rejected as rejected:
                    plan = rejected
            check_access()
            return partial(_changes, plan)

        result = await self.write(
            changes, lambda prepared: make_mutation(replace(prepared, restored=version)), skip_invalid, dry_run
        )
        if result.repeated:
            return await self._recorded_result(result.outcome)
        assert isinstance(plan, RollbackPlan), "a rejection has been raised"
        return RollbackResult(result.outcome, version, result.changes, (*plan.skipped, *result.skipped))

    async def write(
        self,
        changes: Callable[[OpenTransaction], Awaitable[Callable[[], Sequence[Change]]]],
        make_mutation: Callable[[PreparedChanges], Mutation],
        skip_invalid: bool,
        dry_run: bool,
    ) -> WriteResult:
        """Commit exact row changes as exclusive work.

        `changes` is awaited while the pipeline is held, so nothing can change in between. It returns a function that
        computes the changes on a worker. `skip_invalid`: skip changes that cannot be made. Raises StatementRejected.
        """
        project = self._project
        async with project.exclusive():
            transaction = await project.begin_transaction(None)
            try:
                edit = await changes(transaction)
            except BaseException:
                await project.run_exclusive(transaction.dry_run.end)
                raise
            prepared, skipped = await project.run_exclusive(partial(write_changes, transaction, edit, skip_invalid))
            if dry_run:
                outcome = Outcome("rejected" if prepared.rejection else "no_op", transaction.base, prepared.rejection)
            else:
                outcome = await project.commit_transaction(make_mutation(prepared))
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        repeated = outcome.kind == "committed" and outcome.version <= transaction.base
        return WriteResult(outcome, prepared.changes, skipped, repeated)

    async def _plan_from_snapshot(self, version: int, skip_invalid: bool, memory: Reservation) -> RollbackPlan:
        """Plan a rollback across a contract that rewrote tables, by comparing both states: the log lacks these
        changes."""
        snapshot = await self.snapshot(version)
        current = self._project.contract

        def compare(statements: StatementRunner) -> RollbackPlan:
            now = statements.connection
            with consistent_read(statements) as base, self._open_snapshot(snapshot.manifest.version) as then:
                former = Contract.parse(read_contract(then))
                names = _names_since(version, former, current, now)
                earlier = earlier_tables(former, current, names)
                errors = [
                    ValidationError(f"the key of {name} has changed", name) for name in earlier if not earlier[name]
                ]
                errors += lost_values(then, plan(former, current, names).losses)[1]
                if errors and not skip_invalid:
                    why = f"the contract has changed since: {errors[0].message}. Use `partial` to restore the rest"
                    raise Rejected("contract_changed", why, tuple(errors))
                since = VersionDiff(base, memory)
                return RollbackPlan(since, since.collect(changes_back_to(now, then, earlier)), tuple(errors))

        async with self._project.readers.comparing():
            return await self._project.readers.query(compare)

    @uncancelled
    async def _append_named_version(self, build: NamedVersionFactory) -> NamedVersion:
        results: list[NamedVersion] = []

        def entry(position: LogPosition, at: int) -> LogEntry:
            results.append(build(self._pipeline.named_versions(), position, at))
            return LogEntry(position.seq + 1, position.version, at, kind="named_version", named_version=results[-1])

        try:
            async with self._project.exclusive():
                await self._project.append_entry(partial(self._pipeline.append, entry))
        except _Unchanged as unchanged:
            return unchanged.named_version
        return results[-1]

    def _cache_diff(self, diff: VersionDiff, cleanup: ExitStack) -> None:
        cleanup.callback(asyncio.get_running_loop().call_later(CACHE_SECONDS, self._clear_cache).cancel)
        self._cached_diff = diff
        self._cache_cleanup = cleanup

    def _clear_cache(self) -> None:
        self._cached_diff = None
        self._cache_cleanup.close()


class _Unchanged(Rejected):
    """The named version already is as requested."""

    def __init__(self, named_version: NamedVersion) -> None:
        super().__init__("already_exists", f"a named version {named_version.name!r} already exists")
        self.named_version = named_version


def _names_since(version: int, former: Contract, current: Contract, later: apsw.Connection) -> NameChanges:
    """What the tables and columns of a version are called in a later database."""
    changes = [change for change in contract_changes(later) if change.version > version]
    return follow_changes(former.tables, changes, returning_to=current.hash)


def _changes(plan: RollbackPlan | Rejected) -> list[Change]:
    if isinstance(plan, Rejected):
        raise plan
    return plan.changes()


def commit_at(version: int, log: apsw.Connection) -> Commit:
    return decode_commit(read_commits(log, version - 1, 1, 1)[0].json)


def _find_by_name(versions: Sequence[NamedVersion], name: str) -> NamedVersion | None:
    fold = folded(name)
    return next((each for each in versions if folded(each.name) == fold), None)


def _find_by_id(versions: Sequence[NamedVersion], id: int) -> NamedVersion:
    for each in versions:
        if each.id == id:
            return each
    raise Rejected("not_found", f"there is no named version {id}")


def _name_exists(name: str) -> Rejected:
    return Rejected("already_exists", f"a named version {name!r} already exists; choose another name")
