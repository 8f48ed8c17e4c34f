"""Dry run: executes mutations in a transaction that is always rolled back, to find out their changes (SPEC M).

Each mutation runs in a savepoint. Change capture records what it did; then deferred foreign keys, the contract and list
lengths are checked on the resulting rows. A mutation that fails is rolled back to its savepoint and rejected; the
others continue. An edit with a role of the contract or with a selection also passes `scope_check.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from functools import lru_cache, partial
from typing import NamedTuple

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ...common.errors import BatchTooLarge, Rejected
from ...common.model import (
    Change,
    Edit,
    FunctionCall,
    Key,
    Moves,
    Mutation,
    Rejection,
    Result,
    Row,
    Sql,
    Statement,
    UndoStep,
    Unreverted,
    ValidationError,
)
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ..history.database_diff import StoredRows
from ..log.apply_changes import ChangeWriter
from ..log.exact_writes import exact_writes, without_stored_triggers, write_back
from ..stored_tables import read_tables
from ..text.text_resets import TextResetCheck
from ..wire_format import encode_key
from . import row_sql
from .change_capture import ChangeCapture
from .commit_limits import MAX_BYTES, check_commit_limits
from .function_transaction import Caller, Runner, Transaction, run_sql
from .moved_rows import find_moves
from .row_checks import RowChecks
from .row_operations import RowOperations
from .scope_check import ScopeCheck, bind_write_scope
from .scope_rejections import without_hidden
from .server_functions import ServerFunction
from .touched_rows import TouchedRows, changes_between
from .undo_plan import UndoPlan

#: Maximum number of rows that a rollback may leave out.
MAX_SKIPPED = 1000
#: Scopes that stay bound between mutations.
CACHED_SCOPES = 32
#: After these rejections, an undo is tried again without the rows that they name: this often, or up to this many rows.
ROW_CODES = ("invalid", "unique", "exists", "reference", "cycle", "text_reset")
MAX_UNDO_ATTEMPTS = 20
MAX_UNDO_ROWS = 50_000
LIMIT_CODES = ("over_budget", "too_large")


HAS_TRIGGERS = "SELECT 1 FROM main.sqlite_schema WHERE type='trigger' LIMIT 1"
#: Errors that stored triggers can cause. All others come from the file or from Sharelite.
TRIGGER_ERRORS = (apsw.SQLError, apsw.ConstraintError, apsw.MismatchError, apsw.TooBigError)
#: What SQLite's versions say at SQLITE_LIMIT_TRIGGER_DEPTH. Each level of a cascade counts as a trigger.
TOO_DEEP = ("triggers nested too deep", "too many levels of trigger recursion")
#: Finds foreign keys with RESTRICT. All others are declared DEFERRABLE INITIALLY DEFERRED (`schema_steps.py`).
HAS_RESTRICT = """
SELECT 1 FROM main.sqlite_schema AS t, pragma_foreign_key_list(t.name, 'main') AS f
WHERE t.type='table' AND 'RESTRICT' IN (f.on_delete, f.on_update) LIMIT 1
"""


class ExecutionResult(Struct, frozen=True):
    """The result of one mutation: its changes (none if it had no effect), or the reason for its rejection."""

    changes: tuple[Change, ...] = ()
    skipped: tuple[int, ...] = ()
    rejection: Rejection | None = None
    results: tuple[Result, ...] | None = None
    #: Approximate bytes of the changes as JSON.
    size: int = 0
    moves: Moves = ()
    unreverted: tuple[Unreverted, ...] = ()


class DryRun:
    """The dry-run connection of one project. One thread at a time; `run` leaves no changes behind.

    `touched_since(table, key, version)` tells whether a later commit in the log changed the row. Edits must be
    translated already; `Mutation.contract` is set only if it is not the current one.
    """

    def __init__(
        self,
        runner: Runner,
        contract: Contract,
        functions: Mapping[str, ServerFunction],
        touched_since: Callable[[str, Key, int], bool],
    ) -> None:
        self._runner = runner
        self._connection = connection = runner.connection
        self._contract = contract
        self._functions = functions
        self._shapes = read_tables(connection)
        #: With stored triggers, any mutation may write to any table and take long.
        self._has_triggers = connection.execute(HAS_TRIGGERS).fetchone() is not None
        #: `defer_foreign_keys` delays even RESTRICT, but makes SQLite recompile all statements. Use it only if needed.
        self._has_restrict = connection.execute(HAS_RESTRICT).fetchone() is not None
        max_key_columns = max((len(shape.key) for shape in self._shapes.values()), default=1)
        numeric = {table.name: table.numeric_columns for table in contract.tables.values()}
        self._capture = ChangeCapture(connection, max_key_columns, numeric)
        self._logged_since = touched_since
        self._changed_in_batch: set[tuple[str, Key]] = set()
        self._operations = RowOperations(connection, contract, self._touched_since)
        self._checks = RowChecks(connection, contract, self._shapes)
        self._text_resets = TextResetCheck(connection, contract)
        self._bind_scope = lru_cache(CACHED_SCOPES)(partial(bind_write_scope, contract))
        self._affected = _affected_tables(self._shapes, contract)
        self._seq = 0
        self._changes: list[Change] = []
        self._batch_bytes = 0

    def run(self, mutations: Sequence[Mutation]) -> list[ExecutionResult]:
        """Run a batch in order. Each mutation sees the effects of the accepted ones before it.

        Some errors roll back the whole transaction (OR ROLLBACK, an interrupted statement). The mutation that caused it
        is rejected, and the batch runs again without it. Raises BatchTooLarge if the changes of several mutations
        together exceed the limit for one.
        """
        for mutation in mutations:
            self._watch(mutation)
        rejected: dict[int, Rejection] = {}
        while True:
            self._begin()
            results: list[ExecutionResult] = []
            try:
                for index, mutation in enumerate(mutations):
                    results.append(
                        ExecutionResult(rejection=rejected[index])
                        if index in rejected
                        else self._run_mutation(index, mutation)
                    )
                    if self._batch_bytes > MAX_BYTES:
                        raise BatchTooLarge
                return results
            except _RolledBack as rolled_back:
                rejected[rolled_back.index] = rolled_back.rejection
            finally:
                self.end()

    def begin_interactive(self) -> None:
        """Begin an interactive transaction.

        Continue with `statement`, get its changes with `checked_result`, and roll it back with `end`. Do not call `run`
        in between.
        """
        for shape in self._shapes.values():
            self._capture.watch(shape)
        self._begin()
        self._runner.begin()
        self._connection.execute("SAVEPOINT mutation")
        self._changes = []

    def statement(self, statement: Statement) -> Result:
        """Run one statement in the interactive transaction. Raises Rejected.

        A rejected statement has no effect, except what SQLite itself keeps of it (OR FAIL).
        """
        mark = self.savepoint("statement")
        try:
            with self._runner.guard:
                result = self._runner.run(statement)
            self._collect_changes()
            return result
        except Exception as problem:
            is_undone = isinstance(problem, Rejected) and problem.code not in LIMIT_CODES and statement.many is None
            if self.is_open and is_undone:
                self._collect_changes()
            elif self.is_open:
                self.rollback_to("statement", mark)
            raise
        finally:
            if self.is_open:
                self.release("statement")

    def savepoint(self, name: str) -> DryRunMark:
        self._connection.execute(f"SAVEPOINT {quoted(name)}")
        return DryRunMark(len(self._changes), self._seq, self._capture.size)

    def rollback_to(self, name: str, mark: DryRunMark) -> None:
        self._connection.execute(f"ROLLBACK TO {quoted(name)}")
        del self._changes[mark.changes :]
        self._seq = mark.seq
        self._capture.size = mark.size

    def release(self, name: str) -> None:
        self._connection.execute(f"RELEASE {quoted(name)}")

    def checked_result(self) -> ExecutionResult:
        """Return the changes of the interactive transaction, or the reason for its rejection."""
        try:
            return ExecutionResult(tuple(self._checked_changes(0)), size=self._batch_bytes)
        except (Rejected, UnicodeDecodeError) as problem:
            return ExecutionResult(rejection=_as_rejected(problem).rejection())

    def rows(self) -> StoredRows:
        """Return the current rows of the interactive transaction."""
        return StoredRows(self._connection)

    def restore(self, changes: Sequence[Change], skip_invalid: bool = False) -> tuple[ValidationError, ...]:
        """Within the interactive transaction, restore earlier rows without firing cascades or stored triggers.

        With `skip_invalid`, rows that cannot be restored are left out and returned with the reason. Raises Rejected.
        """
        skipped: list[ValidationError] = []
        while True:
            mark = self.savepoint("restored")
            try:
                with exact_writes(self._connection, self._capture):
                    self._changes = write_back(self._connection, self._contract, changes)
                self._checks.check_references(self._changes)
                if skip_invalid:  # otherwise `checked_result` checks it
                    self._checks.load_touched(TouchedRows(self._changes))
                    self._checks.check_rows(self._changes)
                return tuple(skipped)
            except Rejected as rejected:
                self.rollback_to("restored", mark)
                invalid = {(error.table, repr(error.key)) for error in rejected.errors}
                remaining = [
                    change for change in changes if (change.table, repr(encode_key(change.key))) not in invalid
                ]
                if not skip_invalid or len(remaining) == len(changes) or len(skipped) > MAX_SKIPPED:
                    raise
                skipped += rejected.errors
                changes = remaining

    @property
    def is_open(self) -> bool:
        """Whether the interactive transaction is still open. Some errors roll it back."""
        return bool(self._connection.in_transaction)

    def _begin(self) -> None:
        self._seq = self._batch_bytes = self._capture.size = 0
        self._changed_in_batch.clear()
        self._connection.execute("BEGIN IMMEDIATE")
        if self._has_restrict:
            self._connection.execute("PRAGMA defer_foreign_keys=ON").fetchall()

    def end(self) -> None:
        """Roll everything back."""
        self._changes = []
        if self._connection.in_transaction:
            self._connection.execute("ROLLBACK")

    def close(self) -> None:
        self._runner.close()

    def _watch(self, mutation: Mutation) -> None:
        """Create the capture triggers of all tables that the mutation may write to, before the transaction begins."""
        if isinstance(mutation.body, Edit) and not self._has_triggers:
            named = {operation.table for operation in mutation.body.operations}
            if mutation.body.step is not None:
                named.update(row.table for row in mutation.body.step.rows)
            for name in named:
                for table in self._affected.get(name, ()):
                    self._capture.watch(self._shapes[table])
        else:
            for shape in self._shapes.values():
                self._capture.watch(shape)

    def _run_mutation(self, index: int, mutation: Mutation) -> ExecutionResult:
        if mutation.rejection is not None:
            return ExecutionResult(rejection=mutation.rejection)
        if self._has_triggers or not isinstance(mutation.body, Edit):
            self._runner.begin()
        if type(mutation.body) is Edit and mutation.body.step is not None:
            return self._undo(index, mutation, mutation.body, mutation.body.step)
        return self._attempt(index, mutation)

    def _undo(self, index: int, mutation: Mutation, typing: Edit, step: UndoStep) -> ExecutionResult:
        """Revert what still can be. Rows that the checks refuse are left alone, and the rest is tried again."""
        refused: list[ValidationError] = []
        tried: Edit | None = None
        rejection: Rejection | None = None
        for _ in range(min(MAX_UNDO_ATTEMPTS, 2 + MAX_UNDO_ROWS // (len(step.rows) + len(typing.operations) + 1))):
            try:
                bound = None if mutation.role is None else self._bind_scope(mutation.role, mutation.user, None)
                plan = UndoPlan(self._connection, self._contract, bound, step, refused)
                edit = plan.edit(typing.operations, self._has_triggers)
            except Rejected as rejected:
                return ExecutionResult(rejection=rejected.rejection())
            if edit == tried:
                break
            tried = edit
            try:
                result = self._attempt(index, replace(mutation, body=edit, contract=None))
            except _RolledBack as rolled_back:
                raise _RolledBack(index, plan.without_hidden(rolled_back.rejection)) from None
            if result.rejection is None:
                # If nothing is left, the rejection explains more. But a reset has removed the typing already.
                if rejection and rejection.code != "text_reset" and not result.changes:
                    break
                return replace(result, skipped=(), unreverted=plan.unreverted())
            rejection = result.rejection
            if rejection.code not in ROW_CODES:
                break
            refused += {(each.table, repr(each.key), each.pointer): each for each in rejection.errors}.values()
        assert rejection is not None, "the first attempt has run"
        return ExecutionResult(rejection=plan.without_hidden(rejection))

    def _attempt(self, index: int, mutation: Mutation) -> ExecutionResult:
        self._connection.execute("SAVEPOINT mutation")
        start = self._seq
        bytes_before = self._batch_bytes
        self._capture.size = 0
        self._changes = []
        body = mutation.body
        is_current = mutation.contract is None
        try:
            if mutation.role is None and mutation.only is None:
                skipped, results = self._execute(mutation)
                # Most mutations are one update of one row. Its captured change is then complete.
                plain = type(body) is Edit and len(body.operations) == 1 and not self._has_triggers
                is_single_update = plain and len(self._changes) == 1 and self._changes[0].op == "u"
                changes = self._checked_changes(start, is_single_update)
                moves = find_moves(changes, self._operations.former_keys) if type(body) is Edit else ()
            else:
                results = None
                skipped, changes, moves = self._edit_in_scope(mutation, start)
            if self._contract.shared_texts and isinstance(body, Edit):
                self._text_resets.check(changes, mutation.user)
        except (Rejected, UnicodeDecodeError) as problem:
            rejection = _as_rejected(problem).rejection()
            if not self._connection.in_transaction:
                raise _RolledBack(index, rejection) from None
            self._connection.execute("ROLLBACK TO mutation")
            self._connection.execute("RELEASE mutation")
            self._seq = start
            self._batch_bytes = bytes_before
            return ExecutionResult(rejection=rejection if is_current else under_older_contract(rejection))
        self._connection.execute("RELEASE mutation")
        self._changed_in_batch |= {(change.table, change.key) for change in changes}
        return ExecutionResult(tuple(changes), tuple(skipped), None, results, self._batch_bytes - bytes_before, moves)

    def _checked_changes(self, start: int, is_single_update: bool = False) -> list[Change]:
        """Check the mutation's result and return its changes. Raises Rejected or UnicodeDecodeError."""
        self._checks.check_foreign_keys(self._changes)
        changes = self._changes
        if not (is_single_update and self._checks.load_single_update(changes[0])):
            changes = self._load_changes(start)
        size = check_commit_limits(changes)
        self._checks.check_rows(changes)
        self._batch_bytes += size
        return changes

    def _load_changes(self, start: int) -> list[Change]:
        """Load the touched rows for the checks, and return changes that describe them exactly."""
        touched = TouchedRows(self._changes)
        if self._checks.load_touched(touched):
            return self._changes
        # SQLite reports some changes out of order, for example if a cascade changes a key in its own table.
        return self._derive_changes([(table, key) for table, key, _ in touched], start)

    def _edit_in_scope(self, mutation: Mutation, start: int) -> tuple[list[int], list[Change], Moves]:
        """Run and check an edit with a role or a selection. Returns the skipped operations, changes and moves."""
        edit = mutation.body
        assert isinstance(edit, Edit), "only edits get a role or a selection"
        bound = self._bind_scope(mutation.role, mutation.user, mutation.only)
        check = ScopeCheck(self._connection, bound, self._touched_since)
        check.check_request(edit, self._has_triggers)
        skipped = self._edit(edit, check)
        # Reported after the scope's check, which treats references to hidden and to missing rows alike.
        dangling: Rejected | None = None
        try:
            self._checks.check_foreign_keys(self._changes)
        except Rejected as rejected:
            dangling = rejected
        changes = self._load_changes(start)
        check.check_changes(changes)
        try:
            if dangling is not None:
                raise dangling
            size = check_commit_limits(changes)
            self._checks.check_rows(changes)
        except Rejected as rejected:
            raise (without_hidden(rejected, check.scope, check.named) if check.hides else rejected) from None
        self._batch_bytes += size
        return skipped, changes, find_moves(changes, check.former_keys)

    def _execute(self, mutation: Mutation) -> tuple[list[int], tuple[Result, ...] | None]:
        """Execute the mutation. Returns the skipped operations, and the results of its statements if requested."""
        body = mutation.body
        if isinstance(body, Edit):
            return self._edit(body, self._operations), None
        if isinstance(body, Sql):
            results = run_sql(self._runner, body, self._collect_changes)
            return [], results if body.answered else None
        assert isinstance(body, FunctionCall), "prepared changes need no dry run"
        function = self._functions.get(body.name)
        if function is None:
            available = ", ".join(sorted(self._functions)) or "none"
            raise Rejected("unknown_function", f"there is no server function {body.name!r}; available: {available}")
        caller = Caller(mutation.user, body.role, body.workspace, mutation.user_name)
        function.run(
            self._runner, Transaction(self._runner, self._operations, self._collect_changes, caller), body.args
        )
        return [], None

    def _edit(self, edit: Edit, operations: RowOperations) -> list[int]:
        with (
            nullcontext() if edit.triggers or not self._has_triggers else without_stored_triggers(self._connection),
            self._runner.guard if self._has_triggers else nullcontext(),
        ):
            try:
                return operations.run(edit, self._collect_changes)
            except apsw.InterruptError:
                raise Rejected("over_budget", "the stored triggers of this mutation exceed the time limit") from None
            except TRIGGER_ERRORS as problem:
                if not self._has_triggers:
                    if str(problem) in TOO_DEEP:
                        why = "the change cascades through too many levels of references; delete the deepest rows first"
                        raise Rejected("over_budget", why) from None
                    raise
                detail = "" if operations.hides else f": {problem}"
                raise Rejected("failed", f"a stored trigger failed{detail}") from None

    def _collect_changes(self) -> None:
        changes, self._seq = self._capture.changes_since(self._seq)
        self._changes += changes

    def _derive_changes(self, names: list[tuple[str, Key]], start: int) -> list[Change]:
        """Derive the changes from the touched rows, before and after."""
        after = {name: self._row(*name) for name in names}
        self._connection.execute("ROLLBACK TO mutation")
        before = {name: self._row(*name) for name in names}
        changes = changes_between(before, after)
        with exact_writes(self._connection, self._capture):
            writer = ChangeWriter(self._connection)
            for change in changes:
                writer.write(change)
        self._seq = start
        self._checks.load_touched(TouchedRows(changes))
        return changes

    def _row(self, table: str, key: Key) -> Row | None:
        shape = self._shapes[table]
        names = (*shape.key, *shape.columns)
        row = self._connection.execute(row_sql.select(table, shape.key, names), key).fetchone()
        return None if row is None else dict(zip(shape.columns, row[len(shape.key) :], strict=True))

    def _touched_since(self, table: str, key: Key, version: int) -> bool:
        return (table, key) in self._changed_in_batch or self._logged_since(table, key, version)


class DryRunMark(NamedTuple):
    """A savepoint of the interactive transaction: the number of changes, the last captured seq and their bytes."""

    changes: int
    seq: int
    size: int


def _affected_tables(tables: Iterable[str], contract: Contract) -> dict[str, tuple[str, ...]]:
    """Return, for each table, itself and all tables that a write to it can change through foreign keys. Change capture
    must cover all of them (SPEC M1)."""
    referring: dict[str, set[str]] = {name: set() for name in tables}
    for name, table in contract.tables.items():
        for reference in table.references:
            referring.setdefault(reference.table, set()).add(name)
    affected = {}
    for start in tables:
        found = [start]
        for name in found:  # the list grows during the loop
            found += referring[name] - set(found)
        affected[start] = tuple(found)
    return affected


def under_older_contract(rejection: Rejection) -> Rejection:
    """The rejection of an edit that was made under another contract."""
    if rejection.code != "invalid":
        return rejection
    errors = rejection.errors or (ValidationError("the contract has changed"),)
    return Rejection("contract_changed", f"the contract has changed: {rejection.message}", errors)


def _as_rejected(problem: Rejected | UnicodeDecodeError) -> Rejected:
    return problem if isinstance(problem, Rejected) else Rejected("invalid", f"text is not UTF-8: {problem}")


class _RolledBack(Exception):
    def __init__(self, index: int, rejection: Rejection) -> None:
        self.index = index
        self.rejection = rejection
