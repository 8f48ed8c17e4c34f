"""Dry-runs the batches of a project and builds log entries from the results."""

from __future__ import annotations

import secrets
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any

import msgspec

from ..common.errors import BatchTooLarge, OverQuota, Rejected
from ..common.model import (
    Commit,
    CommitKind,
    ContractChange,
    Edit,
    EncodedCommit,
    FunctionCall,
    Key,
    Mutation,
    Outcome,
    PreparedChanges,
    Rejection,
    Sql,
)
from ..processes.budget import Reservation, SizedCache
from ..schema.contract import Contract
from ..schema.evolution.edit_translation import Translation
from ..schema.evolution.scope_translation import translate_in_scope
from ..sql.statement_runner import StatementRunner
from ..storage.project_databases import ProjectDatabases
from ..sync import wire_format
from ..sync.log.apply_changes import contract_changes
from ..sync.log.log_entry import LogEntry, PreparedEntry, RecordedOutcome, encode
from ..sync.log.long_values import cut_long_values
from ..sync.log.project_log import ProjectLog, read_commits
from ..sync.mutations.dry_run import DryRun, ExecutionResult, under_older_contract
from ..sync.mutations.open_transaction import WriteConflict
from ..sync.mutations.recent_changes import RecentChanges
from ..sync.mutations.server_functions import ServerFunction
from .isolated_dry_run import Touched
from .undo_reader import UndoReader

#: Copies of its changes that exist while a commit is encoded, logged and applied.
COMMIT_COPIES = 7
#: This far over the quota of bytes, even the outcomes of rejections and no-ops are no longer recorded.
MAX_EXCESS_BYTES = 1 << 30
SCAN_COMMITS = 1000
SCAN_BYTES = 8 << 20
#: The translations of all projects, which each hold two contracts.
TRANSLATIONS = SizedCache[Translation](256 << 20)
#: The names in such an edit may mean other tables and properties here.
UNKNOWN_CONTRACT = Rejection(
    "contract_changed",
    "the edit was made for a contract that is not in the log of this project, which may have been restored or forked; "
    "check the edit and send it again for the current contract",
)

#: Given an older contract document, the current one and the changes in between, returns a function that translates
#: edits made under the older contract.
Translations = Callable[[dict[str, Any], Contract, Sequence[ContractChange]], Translation]
#: Calls `IsolatedDryRun.run` in a query process.
Isolate = Callable[[Contract, Sequence[Mutation], set[Touched]], Awaitable[list[ExecutionResult]]]


class BatchExecutor:
    """Dry-runs batches against the current contract. Worker thread only; call `set_contract` first."""

    def __init__(
        self,
        databases: ProjectDatabases,
        log: ProjectLog,
        functions: Mapping[str, ServerFunction],
        translations: Translations,
    ) -> None:
        self._databases = databases
        self.log = log
        self._functions = functions
        self._translations = translations
        self.recent = RecentChanges(self._read_commits)
        #: Begins the keys in TRANSLATIONS that belong to this project and its current contract.
        self._translations_key = b""
        self._contract_changes: list[ContractChange] | None = None
        self.contract: Contract | None = None
        self._types: wire_format.Types = {}
        self._dry_run: DryRun | None = None

    def set_contract(self, contract: Contract) -> None:
        """Use this contract from now on."""
        self.close()
        self.contract = contract
        self._types = _types(contract)
        self._translations_key = secrets.token_bytes(16)
        self._contract_changes = None

    @property
    def dry_runner(self) -> DryRun:
        """The dry run on the current data.db, opened on first use."""
        if self._dry_run is None:
            assert self.contract is not None, "set_contract() comes first"
            runner = StatementRunner(self._databases.dry_run())
            self._dry_run = DryRun(runner, self.contract, self._functions, self._touched_since)
        return self._dry_run

    def close(self) -> None:
        """Close the connection; the next dry run opens it again."""
        if self._dry_run is not None:
            self._dry_run.close()
            self._dry_run = None

    def translate(self, mutations: Sequence[Mutation]) -> list[Mutation]:
        """Translate edits of older contracts, and read the steps of undos. Call it before each dry run."""
        assert self.contract is not None, "set_contract() comes first"
        self.recent.trim()
        return [self._with_step(self._translated(mutation, self.contract), self.contract) for mutation in mutations]

    def dry_run(self, mutations: Sequence[Mutation]) -> list[ExecutionResult]:
        """Run the mutations on this thread and roll them back. Raises BatchTooLarge."""
        if not mutations:
            return []
        body = mutations[0].body
        return [self._prepared_result(body)] if isinstance(body, PreparedChanges) else self.dry_runner.run(mutations)

    def touched_rows(self, mutations: Sequence[Mutation]) -> set[Touched]:
        """The `since` preconditions that the log violates. A query process cannot look them up itself."""
        assert self.contract is not None, "set_contract() comes first"
        tables = self.contract.tables
        touched: set[Touched] = set()
        for expectation in (each for one in mutations if isinstance(one.body, Edit) for each in one.body.expect):
            if expectation.kind == "since" and (table := tables.get(expectation.table)) is not None:
                with suppress(Rejected):  # the dry run reports an invalid key
                    row = table.name, table.rules.store_key(expectation.key), expectation.version
                    if self._touched_since(*row):
                        touched.add(row)
        return touched

    def prepare_batch(
        self, mutations: Sequence[Mutation], results: Sequence[ExecutionResult], memory: Reservation | None
    ) -> tuple[PreparedEntry, list[Outcome]]:
        """Build the log entry that holds the commits and outcomes of a dry run. Reserves `memory` for it. Raises
        Unavailable."""
        assert self.contract is not None, "set_contract() comes first"
        if memory is not None:
            memory.add(COMMIT_COPIES * sum([result.size for result in results]))
        at = now()
        version = self.log.position.version
        commits: list[Commit] = []
        outcomes: list[Outcome] = []
        for mutation, result in zip(mutations, results, strict=True):
            if result.rejection is not None:
                outcomes.append(Outcome("rejected", version, result.rejection))
            elif not result.changes and not _is_merge(mutation):
                outcomes.append(Outcome("no_op", version, None, result.results, result.skipped, result.unreverted))
            else:
                version += 1
                commits.append(_build_commit(version, at, mutation, result))
                outcomes.append(Outcome("committed", version, None, result.results, result.skipped, result.unreverted))
        recorded = [
            RecordedOutcome(mutation.id, mutation.user, mutation.body_hash, outcome)
            for mutation, outcome in zip(mutations, outcomes, strict=True)
            if mutation.id is not None
        ]
        return self.prepare_entry(at, commits, self.contract, recorded), outcomes

    def prepare_entry(
        self, at: int, commits: Sequence[Commit], contract: Contract, recorded: Sequence[RecordedOutcome] = ()
    ) -> PreparedEntry:
        """Build the next log entry. `contract` encodes its commits."""
        position = self.log.position
        types = self._types if contract is self.contract else _types(contract)
        encoded = tuple([wire_format.encode_commit(commit, types) for commit in commits])
        entry = LogEntry(position.seq + 1, position.version, at, encoded, tuple(recorded))
        stored = entry
        if contract.shared_texts:
            stored = cut_long_values(entry, commits, contract, self.log.find_piece)
            entry = msgspec.structs.replace(entry, pieces=stored.pieces)
        return PreparedEntry(entry, tuple(encode(stored)), tuple(commits))

    def _translated(self, mutation: Mutation, contract: Contract) -> Mutation:
        """Translate an edit made under an older contract, if that is known. Only then does `contract` stay set."""
        if mutation.contract is None or mutation.rejection:
            return mutation
        changes = self._upgrades()
        at = _first_change_after(mutation.contract, changes, contract.hash)
        if at == len(changes):
            return msgspec.structs.replace(mutation, contract=None)
        if not isinstance(mutation.body, Edit) or (at is None and "@" not in mutation.contract):
            return mutation
        if at is None:
            return msgspec.structs.replace(mutation, rejection=UNKNOWN_CONTRACT)
        try:
            translate = self._translation(contract, at, len(changes))
            if mutation.role is None and mutation.only is None:
                return msgspec.structs.replace(mutation, body=translate(mutation.body))
            edit, only = translate_in_scope(translate, mutation.body, mutation.role, mutation.only)
            return msgspec.structs.replace(mutation, body=edit, only=only)
        except Rejected as rejected:
            return msgspec.structs.replace(mutation, rejection=under_older_contract(rejected.rejection()))

    def _with_step(self, mutation: Mutation, contract: Contract) -> Mutation:
        """Give an undo the step that it reverts. An undo of mutations without effect becomes an empty edit."""
        edit = mutation.body
        if not isinstance(edit, Edit) or not edit.reverts or mutation.rejection:
            return mutation
        try:
            with closing(self._databases.log_reader()) as connection:
                reader = UndoReader(
                    self.log, connection, contract, self._upgrades(), lambda at: self._translation(contract, at, at + 1)
                )
                step = reader.read(mutation.user, mutation.id.client if mutation.id else None, edit.reverts)
        except Rejected as rejected:
            return msgspec.structs.replace(mutation, rejection=rejected.rejection())
        return msgspec.structs.replace(mutation, body=Edit(()) if step is None else Edit(edit.operations, step=step))

    def _upgrades(self) -> list[ContractChange]:
        if self._contract_changes is None:
            with closing(self._databases.data("read")) as reader:
                self._contract_changes = contract_changes(reader)
        return self._contract_changes

    def _translation(self, current: Contract, start: int, end: int) -> Translation:
        """Translates through the upgrades `[start:end]`. Raises Rejected if the log lacks one of their contracts."""
        key = self._translations_key + start.to_bytes(8) + end.to_bytes(8)
        translation = TRANSLATIONS.find(key)
        if translation is None:
            upgrades = self._upgrades()
            later = current if end == len(upgrades) else Contract.parse(self._former_contract(upgrades[end]))
            translation = self._translations(self._former_contract(upgrades[start]), later, upgrades[start:end])
            TRANSLATIONS.put(key, translation, translation.memory_bytes)
        return translation

    def _former_contract(self, upgrade: ContractChange) -> dict[str, Any]:
        document = self.log.contract(upgrade.former)
        if document is None:
            raise Rejected(UNKNOWN_CONTRACT.code, UNKNOWN_CONTRACT.message)
        return document

    def _prepared_result(self, prepared: PreparedChanges) -> ExecutionResult:
        """Return the changes of a finished interactive transaction, or a conflict if another commit came first."""
        if prepared.rejection is None and prepared.base != self.log.position.version:
            return ExecutionResult(rejection=WriteConflict(prepared.base, self.log.position.version).rejection())
        return ExecutionResult(prepared.changes, rejection=prepared.rejection, size=prepared.size)

    def _touched_since(self, table: str, key: Key, version: int) -> bool:
        return self.recent.touched(table, key, version, self.log.position.version)

    def _read_commits(self, after: int) -> list[EncodedCommit]:
        connection = self._databases.log_reader()
        try:
            return read_commits(connection, after, SCAN_COMMITS, SCAN_BYTES)
        finally:
            connection.close()


def _first_change_after(stamp: str, changes: Sequence[ContractChange], current: str) -> int | None:
    """Index of the change that replaced the contract of a push (SPEC C13): `len(changes)` for the current contract,
    None for an unknown one."""
    digest, _, since = stamp.partition("@")
    found = None
    for at in range(len(changes), -1, -1):
        if digest == (changes[at].former if at < len(changes) else current):
            if since in ("", str(changes[at - 1].version if at else 0)):
                return at
            found = at if found is None else found
    return found


def _types(contract: Contract) -> wire_format.Types:
    return {name: table.types for name, table in contract.tables.items()}


def runs_foreign_sql(mutations: Sequence[Mutation], contract: Contract) -> bool:
    """Whether the dry run needs a query process, for SQL from clients or for stored triggers. Server functions are
    code of this process; the write queue gives them batches of their own."""
    bodies = [mutation.body for mutation in mutations]
    if any(isinstance(body, FunctionCall | PreparedChanges) for body in bodies):
        return False
    return bool(contract.triggers) or any(isinstance(body, Sql) and body.statements for body in bodies)


def require_deletions(
    mutations: Sequence[Mutation], results: Sequence[ExecutionResult], over_quota: OverQuota, batch_size: int
) -> None:
    """Raises `over_quota` unless a dry run has only deleted rows and cleared values; BatchTooLarge for a batch of
    several mutations, so that each gets its own answer."""
    for mutation, result in zip(mutations, results, strict=True):
        if result.changes:
            values = (value for change in result.changes for value in (change.new or {}).values())
            adds = any(change.op == "i" for change in result.changes) or any(value is not None for value in values)
        else:
            adds = over_quota.excess > MAX_EXCESS_BYTES and (mutation.id is not None or _is_merge(mutation))
        if adds and not mutation.ignores_quota:
            raise over_quota if batch_size == 1 else BatchTooLarge()


def _is_merge(mutation: Mutation) -> bool:
    """A merge is committed even if it changes no rows, to record that both sides made the same changes."""
    return isinstance(mutation.body, PreparedChanges) and mutation.body.source is not None


def _build_commit(version: int, at: int, mutation: Mutation, result: ExecutionResult) -> Commit:
    body = mutation.body
    kind: CommitKind = "edit" if isinstance(body, Edit) else "call" if isinstance(body, FunctionCall) else "sql"
    commit = Commit(
        version,
        at,
        mutation.user,
        kind,
        result.changes,
        mutation.id,
        mutation.tag,
        result.skipped,
        by_name=mutation.user_name,
        moves=result.moves,
        unreverted=result.unreverted,
    )
    if isinstance(body, PreparedChanges) and body.restored is not None:
        return msgspec.structs.replace(commit, kind="rollback", restored=body.restored)
    if isinstance(body, PreparedChanges) and body.source is not None:
        return msgspec.structs.replace(commit, kind="merge", source=body.source)
    return commit


def now() -> int:
    """Milliseconds since 1970. Only the leader reads the clock and writes the time into the entry; apply never does."""
    return time.time_ns() // 1_000_000
