"""The write path of one open project: admit, dry-run, replicate, apply.

`WritePipeline.steps` is the main path; read it first. `Project` decides when a batch runs and publishes its commits.
Everything in between happens here, on one worker thread at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import apsw
from msgspec import Struct

from ..budget import Reservation
from ..cluster.single_node import ReplicationResult
from ..errors import DiskFull, MutationOutcomeUnknown, NotLeading, NotProcessed, Rejected, Unavailable, is_damage
from ..model import Base, Commit, EncodedCommit, MergeSource, Mutation, NamedVersion, Outcome
from ..schema.contract import Contract
from ..storage.project_databases import ProjectDatabases
from ..sync import wire_format
from ..sync.apply_changes import describe_file_error
from ..sync.log_entry import LogEntry, LogRecord, PreparedEntry, encode
from ..sync.mutation_ids import MutationIds
from ..sync.open_transaction import OpenTransaction, WriteConflict
from ..sync.project_log import LogPosition, ProjectLog, with_digest
from ..sync.server_functions import ServerFunction
from .batch_executor import BatchExecutor, Isolate, Translations, now
from .interfaces import Inbox, Replicator
from .project_files import ProjectFiles
from .replica_applier import Delivered, ReplicaApplier
from .schema_change import SchemaChange, try_steps
from .steps import Steps, run_to_end


class BatchResult(Struct, frozen=True):
    """The result of a batch: one answer for each mutation, in order, and the commits to publish.

    `contract` is set if the cluster delivered a new contract; the project follows it from now on.
    """

    answers: tuple[Outcome | NotProcessed, ...] = ()
    commits: tuple[EncodedCommit, ...] = ()
    contract: Contract | None = None
    #: The number of new commits before `commits` that are only in the log.
    omitted: int = 0


class Superseded(NotProcessed):
    """Another entry took this place in the log. Apply it, then try again."""

    code = "superseded"

    def __str__(self) -> str:
        return "another log entry was written first"


class WritePipeline:
    """Runs all writes of one open project, in order. Use it from one worker thread at a time; it has no locks."""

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

    def run(self, batch: Sequence[Mutation], memory: Reservation | None = None) -> BatchResult:
        """Run `steps` to the end on this thread."""
        return run_to_end(self.steps(batch, None, memory))

    def steps(
        self, batch: Sequence[Mutation], isolate: Isolate | None = None, memory: Reservation | None = None
    ) -> Steps[BatchResult]:
        """Take a batch through the whole write path. `isolate` runs SQL from clients in another process. The caller
        releases `memory`, which is reserved for the commits.

        Raises apsw errors if a file is broken; the caller must then close the project.
        """
        delivered = Delivered()
        try:
            while True:
                self._replica.catch_up(delivered)  # apply entries that the cluster ordered before this batch
                answers, pending = self._admit(batch)  # a retried mutation keeps its first answer
                if not batch:
                    break
                if not pending:
                    result = yield from self._confirm_leadership()  # confirm that the known answers are still valid
                else:
                    self._files.update_data()
                    prepared, outcomes = yield from self._dry_run(list(pending.values()), isolate, memory)
                    result = yield from self._replicate(prepared)  # durable and ordered when this returns
                if result == "committed":
                    if pending:
                        self._ids.mark_logged()
                        self._files.apply(prepared)  # the same code as on followers and in recovery
                        for index, outcome in zip(pending, outcomes, strict=True):
                            answers[index] = outcome
                        delivered.add(with_digest(prepared.entry.commits, self._log.position.digest))
                    break
                self._ids.clear_cache()
                if result != "superseded":  # known answers are void too: this log may be out of date
                    answers = [_error_for(result)] * len(batch)
                    break
        except (apsw.FullError, Unavailable) as problem:  # nothing of the batch was logged
            self._ids.clear_cache()
            full = problem if isinstance(problem, Unavailable) else DiskFull()
            if not delivered.commits:
                raise full from None
            answers = [full] * len(batch)
        return BatchResult(tuple(answers), tuple(delivered.commits), delivered.contract, delivered.omitted)  # type: ignore[arg-type]

    def catch_up(self) -> BatchResult:
        """Apply the entries that the cluster has delivered. Raises Unavailable if none could be applied."""
        return self.run(())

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

    def change_schema(self, change: SchemaChange, by: str, *, first: Sequence[object] = ()) -> BatchResult:
        """Commit a new contract together with its schema steps.

        `first` are row changes in the same commit: the singletons of a new project.
        """
        self.try_schema(change)
        at = now()
        commit = Commit(
            self._log.position.version + 1, at, by, "schema", tuple(first),  # type: ignore[arg-type]
            contract=change.document, contract_hash=change.contract.hash, steps=change.steps, names=change.names,
            contract_number=change.contract.number,
        )  # fmt: skip
        prepared = self._executor.prepare_entry(at, (commit,), change.contract)
        self._commit(prepared)
        self._files.apply(prepared)
        self.set_contract(change.contract)
        commits = with_digest(prepared.entry.commits, self._log.position.digest)
        return BatchResult((Outcome("committed", commit.version),), commits)

    def start_from_base(
        self, contract: Contract, document: dict[str, object], base: Base, by: str, source: MergeSource | None = None
    ) -> None:
        """Start a new project from an existing database, which must already be in the project's folder and synced.

        Entry 1 names it, and the `source` of a fork. If `base` is a snapshot, data.db is assembled when the project is
        next opened.
        """
        at = now()
        commit = Commit(
            1, at, by, "import", (), contract=document, contract_hash=contract.hash, base=base, source=source
        )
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
        if entry.kind == "base":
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

    def _admit(self, batch: Sequence[Mutation]) -> tuple[list[Outcome | NotProcessed | None], dict[int, Mutation]]:
        """Return the known answers of retried mutations, and the new mutations by their index in the batch."""
        answers: list[Outcome | NotProcessed | None] = []
        pending: dict[int, Mutation] = {}
        for index, mutation in enumerate(batch):
            answer: Outcome | NotProcessed | None
            try:
                answer = self._ids.admit(mutation)
            except NotProcessed as problem:
                answer = problem
            except Rejected as rejected:
                answer = Outcome("rejected", self._log.position.version, rejected.rejection())
            if answer is None:
                pending[index] = mutation
            answers.append(answer)
        return answers, pending

    def _dry_run(
        self, mutations: Sequence[Mutation], isolate: Isolate | None, memory: Reservation | None
    ) -> Steps[tuple[PreparedEntry, list[Outcome]]]:
        """Dry-run the mutations. If data.db turns out to be damaged, rebuild it and try once more."""
        try:
            return (yield from self._executor.dry_run(mutations, isolate, memory))
        except apsw.Error as problem:
            if not is_damage(problem):
                raise
            self._files.rebuild(describe_file_error(problem))
            return (yield from self._executor.dry_run(mutations, isolate, memory))

    def _commit(self, prepared: PreparedEntry, superseded: type[NotProcessed] = NotLeading) -> None:
        """Replicate a single entry outside a batch. Raises the reason if it was not committed."""
        try:
            result = run_to_end(self._replicate(prepared))
        except apsw.FullError:
            raise DiskFull from None
        if result == "superseded":
            raise superseded()
        if result != "committed":
            raise _error_for(result)

    def _replicate(self, prepared: PreparedEntry) -> Steps[ReplicationResult]:
        """Replicate an entry. If it has neither commits nor outcomes, only confirm that the log is current."""
        entry = prepared.entry
        if entry.kind == "commits" and not entry.commits and not entry.outcomes:
            return (yield from self._confirm_leadership())
        if self._inbox is not None:
            self._inbox.rows = b"" if self._files.lagging else self._files.rows
            self._files.record_digests()
        result = self._replicator.replicate(self._log, prepared.records, entry)
        return result if isinstance(result, str) else (yield from result)

    def _confirm_leadership(self) -> Steps[ReplicationResult]:
        result = self._replicator.confirm_leadership(self._log)
        return result if isinstance(result, str) else (yield from result)


def _error_for(result: ReplicationResult) -> NotProcessed:
    return MutationOutcomeUnknown() if result == "unknown" else NotLeading()
