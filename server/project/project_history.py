"""History of a project: named versions, comparing two versions, rollback and forks (SPEC H).

Everything is derived from the log. Event loop's thread; the log is read on a reader thread.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..errors import NotLeading, Rejected, Unavailable
from ..model import Base, Change, Commit, Mutation, MutationId, NamedVersion, Outcome, PreparedChanges, ValidationError
from ..names import folded
from ..schema.contract import Contract
from ..schema.contract_upgrade import earlier_tables, plan
from ..sql.reads import VersionGone, consistent_read
from ..sql.statement_runner import StatementRunner
from ..storage.project_databases import document
from ..sync.database_diff import changes_back_to
from ..sync.log_entry import LogEntry
from ..sync.named_versions import listed
from ..sync.open_transaction import OpenTransaction
from ..sync.project_log import LogPosition, commits, is_known_id
from ..sync.version_diff import VersionDiff, inverse
from ..sync.wire_format import decode_commit
from .contract_change import lost_values
from .project_sql import StatementRejected
from .rollback_plan import RollbackPlan, written
from .worker_pool import uncancelled

if TYPE_CHECKING:
    from ..pipeline.write_pipeline import WritePipeline
    from ..storage.snapshots.manifest import Manifest, Snapshot
    from .project import Project
    from .snapshot_publisher import Publisher

#: Maximum named versions of a project.
MAX_NAMED_VERSIONS = 10_000
#: Seconds for which a comparison is cached, so that a client can fetch it page by page.
KEPT_SECONDS = 30.0
#: Returns the named version to write, given the existing ones, the log position and the time.
Wanted = Callable[[Sequence[NamedVersion], LogPosition, int], NamedVersion]


class RollbackResult(Struct, frozen=True):
    """The result of a rollback or its dry run. `restored`: the version that was restored; `left`: rows that could not
    be restored, and why."""

    outcome: Outcome
    restored: int
    changes: tuple[Change, ...]
    left: tuple[ValidationError, ...]


class WriteResult(NamedTuple):
    """The result of writing changes. `left`: changes that could not be made, and why; `repeated`: the mutation id was
    known, and this is the original result."""

    outcome: Outcome
    changes: tuple[Change, ...]
    left: tuple[ValidationError, ...]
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
        self, project: Project, pipeline: WritePipeline, publisher: Publisher, building: asyncio.Semaphore
    ) -> None:
        """`building`: limits how many past snapshots the node builds at the same time."""
        self._project, self._pipeline, self._publisher, self._building = project, pipeline, publisher, building
        self._showing = asyncio.Lock()
        #: Held during a merge with a project whose id is greater. Merges in both directions share this lock.
        self.merging = asyncio.Lock()
        self._kept: VersionDiff | None = None
        self._forgetting: asyncio.TimerHandle | None = None

    async def named_versions(self) -> list[NamedVersion]:
        """All named versions, sorted by version."""
        return await self._project.readers.log(listed)

    async def name(self, name: str, by: str, version: int | None = None) -> NamedVersion:
        """Name a version (None: the current one). Giving a version the name it already has changes nothing. Raises
        Rejected, NotProcessed."""

        def named_version(present: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            named = position.version if version is None else version
            if not 1 <= named <= position.version:
                raise Rejected("version_gone", f"there is no version {named}; the project is at {position.version}")
            if (duplicate := _named(present, name)) is not None:
                if duplicate.version == named and version is not None:
                    raise _Same(duplicate)
                raise _name_exists(name)
            if len(present) >= MAX_NAMED_VERSIONS:
                raise Rejected("too_large", f"a project has at most {MAX_NAMED_VERSIONS:,} named versions; delete some")
            return NamedVersion(position.seq + 1, name, named, at, by)

        return await self._append_named_version(named_version)

    async def rename(self, id: int, name: str) -> NamedVersion:
        """Rename a named version. Raises Rejected `not_found` or `already_exists`, NotProcessed."""

        def named_version(present: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            found = _of(present, id)
            if found.name == name:
                raise _Same(found)
            if (duplicate := _named(present, name)) is not None and duplicate.id != id:
                raise _name_exists(name)
            return NamedVersion(id, name, found.version, found.at, found.by)

        return await self._append_named_version(named_version)

    async def forget(self, id: int) -> None:
        """Delete a name; its version remains. Raises Rejected `not_found`, NotProcessed."""

        def named_version(present: Sequence[NamedVersion], position: LogPosition, at: int) -> NamedVersion:
            found = _of(present, id)
            return NamedVersion(id, "", found.version, found.at, found.by)

        await self._append_named_version(named_version)

    async def version(self, named: int | str) -> int:
        """Resolve a version number or the name of a named version. Raises Rejected `not_found`, VersionGone, and
        Unavailable on a node that is behind and cannot catch up."""
        if isinstance(named, str):
            found = _named(await self.named_versions(), named)
            if found is None:
                raise Rejected("not_found", f"there is no named version {named!r}")
            named = found.version
        await self._project.catch_up_to(named)
        if not max(1, self._project.oldest) <= named <= self._project.version:
            raise VersionGone(named, self._project.version, self._project.oldest)
        return named

    async def snapshot(self, version: int) -> Snapshot:
        """Return a snapshot of exactly this version, building it if necessary. Raises VersionGone, Rejected
        `version_gone` or `over_budget`, Damaged, Unavailable."""
        await self.version(version)
        if self._project.snapshots.newest_version <= version:  # so that the newest snapshot is not of an old version
            newest = await self._project.snapshot()
            if newest.manifest.version == version:  # else another client has committed meanwhile
                return newest
        async with self._showing, self._building:  # waiting must not occupy a reader thread
            return await self._project.readers.run(self._publisher.past_snapshots.snapshot, version)

    async def contract(self, version: int | None) -> Contract:
        """Return the contract of a version (None: the current one). Raises what `snapshot` raises."""
        if version is None:
            return self._project.contract
        await self.snapshot(version)
        return await self._project.readers.run(self._contract_at, version)

    def _contract_at(self, version: int) -> Contract:
        with self._open_snapshot(version) as snapshot:
            return Contract.parse(document(snapshot))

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
            found = await self._project.readers.run(self._publisher.past_snapshots.base, snapshot)
            yield ForkSource(snapshot.manifest.version, *found)

    async def between(self, start: int, end: int) -> VersionDiff:
        """The combined changes from one version to a later one. Raises Rejected `too_large` or `over_budget`."""
        kept = self._kept
        if kept is None or (kept.start, kept.end) != (start, end):
            kept = await self._project.readers.log(lambda log: VersionDiff(start).read(log, end))
            if kept.rewritten:
                kept.state(await self._compared(start, end))
            self._keep(kept)
        return kept

    async def _compared(self, start: int, end: int) -> list[Change]:
        """Compare the snapshots of two versions, as if the earlier one had been upgraded to the later contract."""
        for version in (start, end):
            await self.snapshot(version)

        def work() -> list[Change]:
            with self._open_snapshot(start) as before, self._open_snapshot(end) as after:
                former, present = (Contract.parse(document(each)) for each in (before, after))
                earlier = earlier_tables(former, present)
                return [inverse(change) for change in changes_back_to(after, before, earlier)]

        return await self._project.readers.run(work)

    async def rollback(
        self,
        to: int | str,
        by: str,
        *,
        id: MutationId | None = None,
        tag: str | None = None,
        body_hash: bytes = b"",
        fitting: bool = False,
        dry_run: bool = False,
    ) -> RollbackResult:
        """Restore all rows to a past version or named version with a new commit. `fitting`: skip rows that can no
        longer be restored, instead of failing. Raises what `version` raises, StatementRejected, NotProcessed.

        This also undoes commits that arrive while it runs. History is kept, so a rollback can itself be rolled back.
        """
        if not self._project.leads:
            raise NotLeading
        make = partial(Mutation, by, id=id, tag=tag, body_hash=body_hash)
        if not dry_run and (outcome := await self.first_outcome(make(PreparedChanges(0)))) is not None:
            return await self._repeated(to, outcome)
        return await self._roll_back_to(await self.version(to), make, fitting, dry_run)

    @uncancelled
    async def first_outcome(self, mutation: Mutation) -> Outcome | None:
        """The original outcome of a repeated mutation id; None if the id is new. Raises StatementRejected."""
        if mutation.id is None or not await self._project.readers.log(partial(is_known_id, mutation.id)):
            return None
        async with self._project.exclusive():
            outcome = await self._project.commit_transaction(mutation)
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        return outcome

    async def _repeated(self, to: int | str, outcome: Outcome) -> RollbackResult:
        """Return the original result of a rollback, even if the named version has changed since."""
        if outcome.kind == "committed":
            return await self._recorded_result(outcome)
        if isinstance(to, int):
            return RollbackResult(outcome, await self.version(to), (), ())
        # The rows were already those of a version: the named one, if it still has the same rows.
        found, version = _named(await self.named_versions(), to), outcome.version
        if found is None or found.version > version:
            return RollbackResult(outcome, version, (), ())
        if await self._project.readers.run(any, await self.between(found.version, version)):
            return RollbackResult(outcome, version, (), ())
        return RollbackResult(outcome, await self.version(found.version), (), ())

    async def _recorded_result(self, outcome: Outcome) -> RollbackResult:
        commit = await self._project.readers.log(partial(commit_at, outcome.version))
        assert commit.restored is not None, "the body hash identifies a rollback"
        return RollbackResult(outcome, commit.restored, commit.changes, ())

    @uncancelled
    async def _roll_back_to(
        self, version: int, make: Callable[[PreparedChanges], Mutation], fitting: bool, dry_run: bool
    ) -> RollbackResult:
        project = self._project
        present = project.version  # newer commits may not be in data.db yet
        plan: RollbackPlan | Rejected
        try:
            span = await project.readers.log(lambda log: VersionDiff(version).read(log, present))
            plan = await self._rewritten(version, fitting) if span.rewritten else RollbackPlan(span)
        except Rejected as rejected:
            plan = rejected

        async def changes(held: OpenTransaction) -> Callable[[], list[Change]]:
            """Extend the plan by the commits that arrived before the pipeline was held."""
            nonlocal plan
            if isinstance(plan, RollbackPlan):
                since = plan.since
                try:
                    await project.readers.log(lambda log: since.read(log, held.base))
                    if since.rewritten:
                        raise Rejected("conflict", "the contract has changed in the meantime; repeat the rollback")
                except Rejected as rejected:
                    plan = rejected
            return partial(_changes, plan)

        found = await self.write(changes, lambda done: make(replace(done, restored=version)), fitting, dry_run)
        if found.repeated:
            return await self._recorded_result(found.outcome)
        assert isinstance(plan, RollbackPlan), "a rejection has been raised"
        return RollbackResult(found.outcome, version, found.changes, (*plan.left, *found.left))

    async def write(
        self,
        changes: Callable[[OpenTransaction], Awaitable[Callable[[], Sequence[Change]]]],
        make: Callable[[PreparedChanges], Mutation],
        fitting: bool,
        dry_run: bool,
    ) -> WriteResult:
        """Commit exact row changes as exclusive work.

        `changes` is awaited while the pipeline is held, so nothing can change in between. It returns a function that
        computes the changes on a worker. `fitting`: skip changes that cannot be made. Raises StatementRejected.
        """
        project = self._project
        async with project.exclusive():
            held = await project.begin_transaction(None)
            try:
                edit = await changes(held)
            except BaseException:
                await project.run_exclusive(held.dry_run.end)
                raise
            done, left = await project.run_exclusive(partial(written, held, edit, fitting))
            if dry_run:
                outcome = Outcome("rejected" if done.rejection else "no_op", held.base, done.rejection)
            else:
                outcome = await project.commit_transaction(make(done))
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        repeated = outcome.kind == "committed" and outcome.version <= held.base
        return WriteResult(outcome, done.changes, left, repeated)

    async def _rewritten(self, version: int, fitting: bool) -> RollbackPlan:
        """Plan a rollback across a contract that rewrote tables, by comparing both states: the log lacks these
        changes."""
        snapshot = await self.snapshot(version)
        present = self._project.contract

        def compared(statements: StatementRunner) -> RollbackPlan:
            now = statements.connection
            with consistent_read(statements) as base, self._open_snapshot(snapshot.manifest.version) as then:
                former = Contract.parse(document(then))
                earlier = earlier_tables(former, present)
                errors = [
                    ValidationError(f"the key of {name} has changed", name) for name in earlier if not earlier[name]
                ]
                errors += lost_values(then, plan(former, present).losses)[1]
                if errors and not fitting:
                    why = f"the contract has changed since: {errors[0].message}. Use `partial` to restore the rest"
                    raise Rejected("contract_changed", why, tuple(errors))
                return RollbackPlan(VersionDiff(base), list(changes_back_to(now, then, earlier)), tuple(errors))

        return await self._project.readers.query(compared)

    @uncancelled
    async def _append_named_version(self, make: Wanted) -> NamedVersion:
        results: list[NamedVersion] = []

        def entry(position: LogPosition, at: int) -> LogEntry:
            results.append(make(self._pipeline.named_versions(), position, at))
            return LogEntry(position.seq + 1, position.version, at, kind="named_version", named_version=results[-1])

        try:
            async with self._project.exclusive():
                await self._project.append_entry(partial(self._pipeline.append, entry))
        except _Same as same:
            return same.named_version
        return results[-1]

    def _keep(self, span: VersionDiff) -> None:
        if self._forgetting is not None:
            self._forgetting.cancel()
        self._kept = span
        self._forgetting = asyncio.get_running_loop().call_later(KEPT_SECONDS, self._forget)

    def _forget(self) -> None:
        self._kept = self._forgetting = None


class _Same(Rejected):
    """The named version already is as requested."""

    def __init__(self, named_version: NamedVersion) -> None:
        super().__init__("already_exists", f"a named version {named_version.name!r} already exists")
        self.named_version = named_version


def _changes(plan: RollbackPlan | Rejected) -> list[Change]:
    if isinstance(plan, Rejected):
        raise plan
    return plan.changes()


def commit_at(version: int, log: apsw.Connection) -> Commit:
    return decode_commit(commits(log, version - 1, 1, 1)[0].json)


def _named(versions: Sequence[NamedVersion], name: str) -> NamedVersion | None:
    return next((each for each in versions if folded(each.name) == folded(name)), None)


def _of(versions: Sequence[NamedVersion], id: int) -> NamedVersion:
    for each in versions:
        if each.id == id:
            return each
    raise Rejected("not_found", f"there is no named version {id}")


def _name_exists(name: str) -> Rejected:
    return Rejected("already_exists", f"a named version {name!r} already exists; choose another name")
