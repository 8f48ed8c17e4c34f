"""The write path of one open project: admit, dry-run, replicate, apply.

`WritePipeline.run` is the main path; read it first. `Project` decides when a batch runs and publishes its commits.
Everything in between happens here, on one worker thread at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import closing
from typing import Any, NamedTuple, Protocol, TypeVar

import apsw
from msgspec import Struct

from ..cluster.single_node import PendingReplication, ReplicationResult
from ..common.errors import (
    Damaged,
    DiskFull,
    MutationOutcomeUnknown,
    NotLeading,
    NotProcessed,
    OverQuota,
    RateLimited,
    Rejected,
    Unavailable,
)
from ..common.model import Base, Commit, EncodedCommit, MergeSource, Mutation, NamedVersion, Outcome
from ..common.sqlite_errors import is_damage
from ..processes.budget import Reservation
from ..schema.contract import Contract
from ..storage.disk_errors import disk_errors_explained
from ..storage.project_databases import ProjectDatabases
from ..sync import wire_format
from ..sync.history.log_start import last_entry_to_drop, seconds_until_next_cut
from ..sync.log.apply_changes import describe_file_error
from ..sync.log.log_entry import Cut, LogEntry, LogRecord, PreparedEntry, encode
from ..sync.log.project_log import LogPosition, ProjectLog, with_digest
from ..sync.mutations.dry_run import ExecutionResult
from ..sync.mutations.mutation_ids import MutationIds
from ..sync.mutations.open_transaction import OpenTransaction, WriteConflict
from ..sync.mutations.server_functions import ServerFunction
from .batch_executor import BatchExecutor, Isolate, Translations, now, require_deletions, runs_foreign_sql
from .interfaces import Inbox, Replicator
from .isolated_dry_run import Touched
from .project_files import ProjectFiles
from .replica_applier import Delivered, ReplicaApplier
from .schema_change import SchemaChange, try_steps

T = TypeVar("T")


class InThread(Protocol):
    """Runs a function on a worker thread, and does not return or raise before the function has."""

    def __call__(self, function: Callable[..., T], /, *args: object) -> Coroutine[Any, Any, T]: ...


class RepairPostponed(Damaged):
    """A dry run has found damage, so nothing of its batch was logged. The project must close to be repaired, because
    Windows cannot move a file that readers have open."""


class BatchResult(Struct, frozen=True):
    """The result of a batch: one answer for each mutation, in order, and the commits to publish.

    `contract` is set if the cluster delivered a new contract; the project follows it from now on.
    """

    answers: tuple[Outcome | NotProcessed, ...] = ()
    commits: tuple[EncodedCommit, ...] = ()
    contract: Contract | None = None
    #: The number of new commits before `commits` that are only in the log.
    omitted: int = 0


class AdmittedBatch(NamedTuple):
    """The known answers of a batch, and the mutations that have None there, translated to the current contract."""

    answers: list[Outcome | NotProcessed | None]
    mutations: list[Mutation]


class ProposedBatch(NamedTuple):
    """A batch that is being replicated. Its answers are valid once it is committed. `prepared` is None if all of them
    were known."""

    answers: Sequence[Outcome | NotProcessed]
    prepared: PreparedEntry | None
    replication: PendingReplication


class Superseded(NotProcessed):
    """Another entry took this place in the log. Apply it, then try again."""

    code = "superseded"

    def __str__(self) -> str:
        return "another log entry was written first"


class WritePipeline:
    """Runs all writes of one open project, in order. It has no locks: make one call at a time. Await `run` on the
    event loop, and call the other methods on a worker thread."""

    def __init__(
        self,
        databases: ProjectDatabases,
        replicator: Replicator,
        functions: Mapping[str, ServerFunction],
        epoch: str,
        translations: Translations,
        inbox: Inbox | None = None,
        parse: Callable[[dict[str, Any]], Contract] | None = None,
    ) -> None:
        """`inbox` holds the entries delivered by the cluster; `parse` parses a contract document."""
        self._databases = databases
        self._replicator = replicator
        self._inbox = inbox
        self._log = log = ProjectLog(databases.log(), databases.project, epoch, str(databases.log_path))
        self._executor = BatchExecutor(databases, log, functions, translations)
        self._files = ProjectFiles(databases, log, inbox, self._executor.close)
        self._ids = MutationIds(log)
        self._replica = ReplicaApplier(inbox, self._files, self._executor, parse, self._ids.clear_cache)

    @property
    def client_users(self) -> dict[str, str]:
        """The users of connected clients that can edit, whose ids no other user can take."""
        return self._ids.client_users

    @property
    def position(self) -> LogPosition:
        return self._log.position

    @property
    def updated(self) -> int:
        return self._log.updated

    @property
    def epoch(self) -> str:
        return self._log.epoch

    @property
    def row_digest(self) -> int:
        return self._files.database.row_digest

    def named_versions(self) -> list[NamedVersion]:
        """The named versions in the log."""
        return self._log.named_versions()

    def set_contract(self, contract: Contract) -> None:
        """Validate mutations against this contract from now on."""
        self._executor.set_contract(contract)

    async def run(
        self,
        batch: Sequence[Mutation],
        in_thread: InThread,
        isolate: Isolate | None = None,
        memory: Reservation | None = None,
        over_quota: OverQuota | None = None,
    ) -> BatchResult:
        """Take a batch through the whole write path. `isolate` runs SQL from clients in another process. The caller
        releases `memory`, which is reserved for the commits. With `over_quota`, only deletions are accepted.

        Raises apsw errors if a file is broken. The caller must close the project then, and also after cancelling this.
        """
        delivered = Delivered()

        def propose(
            admitted: AdmittedBatch, results: Sequence[ExecutionResult]
        ) -> tuple[ProposedBatch, ReplicationResult | None]:
            if over_quota is not None:
                require_deletions(admitted.mutations, results, over_quota, len(batch))
            proposed = self._propose_batch(admitted, results, memory)
            # A single server has nothing to wait for. Applying in a call of its own costs one writer a tenth more.
            return proposed, self._apply(proposed, delivered)

        try:
            while True:
                if self.has_unapplied:  # entries that the cluster ordered before this batch
                    await in_thread(self._replica.catch_up, delivered)

                if isolate is not None and runs_foreign_sql(batch, self._contract):
                    admitted, results = await self._dry_run_isolated(batch, in_thread, isolate)
                    proposed, result = await in_thread(propose, admitted, results)
                else:
                    with self._replicator.expecting_entry():
                        proposed, result = await in_thread(lambda: propose(*self._dry_run(batch)))

                while result is None:  # the cluster replicates; a large entry arrives in several parts
                    await proposed.replication.wait()
                    with self._replicator.expecting_entry():
                        result = await in_thread(self._apply, proposed, delivered)

                if result == "committed":
                    return _result(proposed.answers, delivered)
                self._ids.clear_cache()
                if result != "superseded":  # known answers are void too: this log may be out of date
                    return _result([_error_for(result)] * len(batch), delivered)
        except (apsw.FullError, Unavailable) as problem:  # nothing of the batch was logged
            return self._give_up(batch, delivered, problem)

    def catch_up(self) -> BatchResult:
        """Apply the entries that the cluster has delivered. Raises Unavailable if none could be applied."""
        delivered = Delivered()
        try:
            self._replica.catch_up(delivered)
        except (apsw.FullError, Unavailable) as problem:
            return self._give_up((), delivered, problem)
        return _result((), delivered)

    def begin_transaction(self, base: int | None) -> tuple[OpenTransaction | WriteConflict | DiskFull, BatchResult]:
        """Begin an interactive transaction that writes. Nothing else may run here until it ends.

        `base` is the version that the transaction has read, None if it has read nothing. Returns WriteConflict if the
        project has moved on, and DiskFull if data.db is behind the log. The BatchResult holds the entries that the
        cluster delivered before; publish it in any case.
        """
        result = self.catch_up()
        try:
            self.update_data()
        except DiskFull as full:
            return full, result
        version = self._log.position.version
        if base is not None and base != version:
            return WriteConflict(base, version), result
        return OpenTransaction(self._executor.dry_runner, version), result

    @property
    def has_unapplied(self) -> bool:
        """Whether the cluster has delivered entries that are not applied yet."""
        return self._inbox is not None and self._inbox.peek() is not None

    @property
    def lagging(self) -> bool:
        """Whether data.db is missing logged changes because the disk is full."""
        return self._files.lagging

    @property
    def is_data_current(self) -> bool:
        """Whether data.db has all logged changes. Unlike `lagging`, this also reports those that readers can miss."""
        return self._files.database.position.seq >= self._log.position.seq

    def update_data(self) -> None:
        """Apply all logged entries to data.db. Raises DiskFull."""
        try:
            self._files.update_data()
        except apsw.FullError:
            raise DiskFull from None

    def try_schema(self, change: SchemaChange) -> None:
        """Run the steps of a new contract and roll them back. Raises Rejected if existing rows violate it."""
        self.update_data()
        try:
            try_steps(self._databases, change)
        except apsw.FullError:
            raise DiskFull from None

    def change_schema(
        self, change: SchemaChange, by: str, *, first: Sequence[object] = (), by_name: str | None = None
    ) -> BatchResult:
        """Commit a new contract together with its schema steps.

        `first` are row changes in the same commit: the singletons of a new project.
        """
        self.try_schema(change)
        at = now()
        commit = Commit(
            self._log.position.version + 1, at, by, "schema", tuple(first),  # type: ignore[arg-type]
            contract=change.document, contract_hash=change.contract.hash, steps=change.steps, names=change.names,
            contract_number=change.contract.number, by_name=by_name,
        )  # fmt: skip
        prepared = self._executor.prepare_entry(at, (commit,), change.contract)
        self._commit(prepared)
        self._files.apply(prepared)
        self.set_contract(change.contract)
        commits = with_digest(prepared.entry.commits, self._log.position.digest)
        return BatchResult((Outcome("committed", commit.version),), commits)

    def start_from_base(
        self,
        contract: Contract,
        document: dict[str, object],
        base: Base,
        by: str,
        source: MergeSource | None = None,
        by_name: str | None = None,
    ) -> None:
        """Start a new project from an existing database, which must already be in the project's folder and synced.

        Entry 1 names it, and the `source` of a fork. If `base` is a snapshot, data.db is assembled when the project is
        next opened.
        """
        at = now()
        commit = Commit(
            1, at, by, "import", (), contract=document, contract_hash=contract.hash, base=base, source=source,
            by_name=by_name,
        )  # fmt: skip
        entry = LogEntry(1, 0, at, (wire_format.encode_commit(commit, {}),), (), "base")
        self._commit(PreparedEntry(entry, tuple(encode(entry)), (commit,)))
        if not base.snapshot:
            self._files.reopen_from_base()
            self.set_contract(contract)

    def append_restored(self, records: Sequence[LogRecord], entry: LogEntry) -> None:
        """Append the next entry of a restored log unchanged. Raises MutationOutcomeUnknown or NotLeading."""
        prepared = PreparedEntry(
            entry, tuple(records), tuple([wire_format.decode_commit(each.json) for each in entry.commits])
        )
        self._commit(prepared)
        if entry.kind in ("base", "start"):
            self._files.reopen_from_base()
        else:
            self._files.apply_or_rebuild(prepared)

    def append(self, build_entry: Callable[[LogPosition, int], LogEntry]) -> LogPosition:
        """Append an entry without mutations. `build_entry` builds it from the current position and time.

        Raises Unavailable or Superseded if it was not logged, MutationOutcomeUnknown if that is not known.
        """
        self.update_data()
        entry = build_entry(self._log.position, now())
        prepared = PreparedEntry(entry, tuple(encode(entry)), ())
        self._commit(prepared, superseded=Superseded)
        self._files.apply(prepared)
        return self._log.position

    @property
    def dropped_version(self) -> int:
        """The last version whose commit was dropped; 0 if the project has its whole history."""
        return self._log.dropped_version

    @property
    def start_seq(self) -> int:
        """The last entry that was removed from this node's log; 0 if it has all of them."""
        return self._log.start_seq

    @property
    def start_version(self) -> int:
        """The last version whose commit was removed from this node's log; 0 if it has all of them."""
        return self._log.start_version

    @property
    def cut(self) -> Cut | None:
        """The newest decision to drop history."""
        return self._log.cut

    @property
    def needs_erasing(self) -> bool:
        """Whether the files of this node may still contain dropped history."""
        return self._databases.is_erasing or self.dropped_version > self.start_version

    def drop_history(self, version: int) -> None:
        """Decide to drop the commits up to a version, unless that is decided already. Raises RateLimited and what
        `append` raises."""
        if version <= max(1, self.dropped_version):
            return
        if not self._databases.has_space_to_erase():  # every write would wait until data.db can be rewritten
            raise Unavailable("the server's disk has too little free space to rewrite the project's files", 60.0)
        with closing(self._databases.log_reader()) as reader:
            if wait := seconds_until_next_cut(reader, self._databases.stored_bytes(), now()):
                raise RateLimited("requests to drop this project's history, each of which rewrites its files", wait)
            seq = last_entry_to_drop(reader, version)
        with disk_errors_explained(self._databases.log_path.parent):
            self._files.mark_erasing()
        self.append(
            lambda now, at: LogEntry(now.seq + 1, now.version, at, kind="cut", cut=Cut(seq, version, now.seq + 1))
        )

    def start_log_at(self, record: LogRecord) -> None:
        """Replace the dropped entries of this node's log by a start record. Raises DiskError."""
        self.update_data()
        with disk_errors_explained(self._databases.log_path.parent):
            self._files.mark_erasing()
            self._log.start_at(record)

    def erase_remains(self) -> None:
        """See `ProjectFiles.erase_remains`. Raises Unavailable."""
        self.update_data()
        with disk_errors_explained(self._databases.log_path.parent):
            self._files.erase_remains()

    def checkpoint(self) -> BatchResult:
        """Checkpoint both files, as far as readers and a full disk allow."""
        self._files.checkpoint()
        return BatchResult()

    def record_digests(self) -> None:
        """Record the current digests for comparison with other nodes."""
        self._files.record_digests()

    def rebuild(self, why: str) -> None:
        """Rebuild data.db from the log."""
        self._files.rebuild(why)

    def close(self) -> None:
        self._files.close()

    @property
    def _contract(self) -> Contract:
        assert self._executor.contract is not None, "set_contract() comes first"
        return self._executor.contract

    def _dry_run(self, batch: Sequence[Mutation]) -> tuple[AdmittedBatch, list[ExecutionResult]]:
        """Admit a batch and dry-run it on this thread."""
        admitted = self._admit(batch)
        return admitted, self._repairing_data(self._executor.dry_run, admitted.mutations)

    async def _dry_run_isolated(
        self, batch: Sequence[Mutation], in_thread: InThread, isolate: Isolate
    ) -> tuple[AdmittedBatch, list[ExecutionResult]]:
        """Like `_dry_run`, but in a query process. No thread waits for it."""

        def admit() -> tuple[AdmittedBatch, set[Touched]]:
            admitted = self._admit(batch)
            return admitted, self._executor.touched_rows(admitted.mutations)

        admitted, touched = await in_thread(admit)
        try:
            results = await isolate(self._contract, admitted.mutations, touched) if admitted.mutations else []
        except apsw.Error as problem:
            await in_thread(self._repair_data, problem)
            results = await isolate(self._contract, admitted.mutations, touched)
        return admitted, results

    def _admit(self, batch: Sequence[Mutation]) -> AdmittedBatch:
        """A retried mutation keeps its first answer. If there are new ones, get data.db ready for their dry run."""
        answers: list[Outcome | NotProcessed | None] = []
        for mutation in batch:
            try:
                answers.append(self._ids.admit(mutation))
            except NotProcessed as problem:
                answers.append(problem)
            except Rejected as rejected:
                answers.append(Outcome("rejected", self._log.position.version, rejected.rejection()))
        new = [mutation for mutation, answer in zip(batch, answers, strict=True) if answer is None]
        if new:
            self._files.update_data()
        return AdmittedBatch(answers, self._repairing_data(self._executor.translate, new))

    def _propose_batch(
        self, admitted: AdmittedBatch, results: Sequence[ExecutionResult], memory: Reservation | None
    ) -> ProposedBatch:
        """Propose the results of a dry run. Without any, only confirm that the known answers are still valid."""
        if admitted.mutations:
            prepared, outcomes = self._executor.prepare_batch(admitted.mutations, results, memory)
            replication = self._propose(prepared)
        else:
            prepared = None
            outcomes = []
            replication = self._replicator.confirm_leadership(self._log)
        new = iter(outcomes)
        answers = [next(new) if answer is None else answer for answer in admitted.answers]
        return ProposedBatch(answers, prepared, replication)

    def _propose(self, prepared: PreparedEntry) -> PendingReplication:
        """Propose an entry. If it has neither commits nor outcomes, only confirm that the log is current."""
        entry = prepared.entry
        if entry.kind == "commits" and not entry.commits and not entry.outcomes:
            return self._replicator.confirm_leadership(self._log)
        if self._inbox is not None:
            self._inbox.rows = b"" if self._files.lagging else self._files.rows
            self._files.record_digests()
        return self._replicator.propose(self._log, prepared.records, entry)

    def _apply(self, proposed: ProposedBatch, delivered: Delivered) -> ReplicationResult | None:
        """Log what has been committed, and apply the entry once it is complete. It is durable and ordered by then."""
        result = proposed.replication.advance()
        if result == "committed" and proposed.prepared is not None:
            self._ids.mark_logged()
            self._files.apply(proposed.prepared)  # the same code as on followers and in recovery
            delivered.add(with_digest(proposed.prepared.entry.commits, self._log.position.digest))
        return result

    def _give_up(self, batch: Sequence[Mutation], delivered: Delivered, problem: Exception) -> BatchResult:
        """Raises Unavailable, unless there are delivered commits to publish."""
        self._ids.clear_cache()
        unavailable = problem if isinstance(problem, Unavailable) else DiskFull()
        if not delivered.commits:
            raise unavailable from None
        return _result([unavailable] * len(batch), delivered)

    def _repairing_data(self, function: Callable[[Sequence[Mutation]], T], mutations: Sequence[Mutation]) -> T:
        """If data.db turns out to be damaged, rebuild it and call the function once more."""
        try:
            return function(mutations)
        except apsw.Error as problem:
            self._repair_data(problem)
            return function(mutations)

    def _repair_data(self, problem: apsw.Error) -> None:
        if not is_damage(problem):
            raise problem
        try:
            self._files.rebuild(describe_file_error(problem))
        except PermissionError as in_use:
            raise RepairPostponed(str(self._databases.data_path), "cannot be replaced while it is open") from in_use

    def _commit(self, prepared: PreparedEntry, superseded: type[NotProcessed] = NotLeading) -> None:
        """Replicate a single entry outside a batch, on this thread. Raises the reason if it was not committed."""
        replication = self._propose(prepared)
        try:
            while (result := replication.advance()) is None:
                replication.block()
        except apsw.FullError:
            raise DiskFull from None
        if result == "superseded":
            raise superseded()
        if result != "committed":
            raise _error_for(result)


def _result(answers: Sequence[Outcome | NotProcessed], delivered: Delivered) -> BatchResult:
    return BatchResult(tuple(answers), tuple(delivered.commits), delivered.contract, delivered.omitted)


def _error_for(result: ReplicationResult) -> NotProcessed:
    return MutationOutcomeUnknown() if result == "unknown" else NotLeading()
