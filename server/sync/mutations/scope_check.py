"""The write check: a store can change only what it holds (SPEC P6, P7, P37, P38).

1. Before an edit runs, hidden names become unknown, and rows outside the scope become missing.
2. After it has run, each changed row must be in the scope and writable, before and after. No hidden cell may change,
   and no reference to a row outside may be set or removed. So the inverse of an accepted edit is accepted too.
3. `scope_rejections.py` removes what is hidden from the rejections of later checks.

The order of the checks must not depend on hidden data, or the first error would reveal it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

import apsw

from ...common.errors import BadRequest, Rejected, RoleNotUsable
from ...common.model import Change, Edit, Expectation, GrantedRole, Key, Operation, Row, ValidationError, Value
from ...schema.contract import Contract
from ...schema.contract_table import ForeignKey, Table
from ...schema.roles.row_filter import RowMatcher
from ...schema.roles.scope import Scope, bind_scope, is_visible_reference
from ...schema.roles.unknown_names import unknown_column, unknown_table
from ..history.version_diff import combine_changes, row_change
from ..log.apply_changes import same_value
from ..wire_format import encode_key
from .moved_rows import find_moves, former_keys_of
from .row_operations import RowOperations, TouchedSince, abbreviate, stored_values
from .scope_rows import ChangedRow, Columns, RowName, RowReader, RowState, cells_of, changed_rows, tested_columns

NOT_WRITABLE = "your role cannot change this row"
NOT_SELECTED = "the row is outside your selection; select it first"
#: For rows that the push did not name, by code.
SIDE_EFFECTS = {
    "forbidden": "the mutation would also change data that your role cannot change, through a reference or a trigger",
    "outside_selection": "the mutation would also change rows outside your selection; select them first",
}
#: Writes that references and stored triggers may add to an edit. Without a limit, one delete could cascade through
#: millions of hidden rows before it is rejected, again and again.
MAX_SIDE_EFFECTS = 50_000
#: The same in tables that the role cannot write. One is too many, but stopping SQLite repeats the whole batch.
MAX_FORBIDDEN_WRITES = 1000


class WriteScope(NamedTuple):
    """A scope, with what its write checks share."""

    scope: Scope
    columns: dict[str, Columns]
    has_selection: bool


def bind_write_scope(contract: Contract, role: GrantedRole | None, user: str, only: str | None) -> WriteScope:
    """`role`: None if the user may change everything. Raises Rejected."""
    try:
        scope = bind_scope(contract, role or GrantedRole("editor"), user, only)
    except RoleNotUsable as problem:
        raise Rejected("forbidden", str(problem)) from None
    except BadRequest as problem:
        raise Rejected("invalid", str(problem), problem.errors) from None
    return WriteScope(scope, tested_columns(scope), any(each.held != each.readable for each in scope.tables.values()))


class Fault(NamedTuple):
    """Why a change of a row is not allowed."""

    code: str
    why: str
    column: str | None = None


class SideEffectLimit:
    """Counts the rows that SQLite writes, and interrupts it when they are too many."""

    def __init__(self, connection: apsw.Connection, scope: Scope, operations: int) -> None:
        self._connection = connection
        self._tables = scope.tables
        # An operation that swaps a unique value writes its row twice.
        self._writes_left = MAX_SIDE_EFFECTS + 2 * operations
        self._forbidden_left = MAX_FORBIDDEN_WRITES

    def count(self, kind: int, database: str, table: str, rowid: int) -> None:
        if database == "main":
            rules = self._tables.get(table)
            self._writes_left -= 1
            self._forbidden_left -= rules is None or not rules.can_write
            if self._writes_left < 0 or self._forbidden_left < 0:
                self._connection.interrupt()

    def check(self) -> None:
        """Raise Rejected if they were too many."""
        if self._forbidden_left < 0:
            raise Rejected("forbidden", SIDE_EFFECTS["forbidden"])
        if self._writes_left < 0:
            raise Rejected(
                "over_budget",
                f"with a role or a selection, references and triggers can change at most {MAX_SIDE_EFFECTS:,} rows "
                "in one mutation; delete the rows that refer to this one first",
            )


class ScopeCheck(RowOperations):
    """Runs and checks one edit in a scope: call `check_request`, `run` and `check_changes`. They raise Rejected."""

    def __init__(self, connection: apsw.Connection, bound: WriteScope, touched_since: TouchedSince) -> None:
        super().__init__(connection, bound.scope.contract, touched_since, hides=not bound.scope.reads_everything)
        self.scope = bound.scope
        self._has_selection = bound.has_selection
        self._reader = RowReader(connection, bound.columns)
        self._rows_before = RowState(self._reader, self.scope)
        self._before = RowMatcher(self._rows_before.find)
        self._rows_after = RowState(self._reader, self.scope)
        self._after = RowMatcher(self._rows_after.find)
        #: The rows that the edit names, and that exist outside the scope.
        self._outside: set[RowName] = set()
        #: The other rows of its operations. A rejection may name only these.
        self.named: set[RowName] = set()
        #: The rows that the edit deletes and that, as far as the user can know, may live on outside the scope.
        self._missed: set[RowName] = set()

    def check_request(self, edit: Edit, has_triggers: bool) -> None:
        """Step 1. It also rejects operations that the role plainly may not make. If they ran, a conflict could reveal
        the keys and unique values of hidden rows."""
        for expectation in edit.expect:
            self._check_names(expectation, expectation.cells)
        for operation in edit.operations:
            self._check_names(operation, operation.values)
        self._reader.allow(len(edit.expect) + len(edit.operations))
        for expectation in edit.expect:
            table = self.table(expectation.table)
            self._held_row(table, table.rules.store_key(expectation.key))
        for operation in edit.operations:
            table = self.table(operation.table)
            key = table.rules.store_key(operation.key)
            if fault := self._operation_fault(operation, table, key):
                raise self._rejected(table.name, key, fault)
            if (table.name, key) not in self._outside:
                self.named.add((table.name, key))
            if operation.op == "m" and self._held_row(table, key) is not None:
                self.named.add((table.name, stored_values(table, key, operation)[0]))
        self._find_missed_deletes(edit)
        if has_triggers and self.hides:
            self._check_passing_references(edit)

    def run(self, edit: Edit, collect_changes: Callable[[], None]) -> list[int]:
        """Stops SQLite if the edit writes too many rows, which can roll back the transaction."""
        writes = SideEffectLimit(self._connection, self.scope, len(edit.operations))
        self._connection.set_update_hook(writes.count)
        try:
            skipped = super().run(edit, collect_changes)
        except apsw.InterruptError:
            writes.check()
            raise
        finally:
            self._connection.set_update_hook(None)
        writes.check()
        return skipped

    def run_one(self, operation: Operation) -> bool:
        """Also returns False for a delete that misses."""
        if self._outside or self._missed or self.former_keys:
            table = self.table(operation.table)
            key = table.rules.store_key(operation.key)
            if operation.op == "d" and (table.name, key) in self._missed:
                return False
            if self._is_unreachable(table, key):
                stored_values(table, key, operation)  # raises as for a missing row
                return operation.op == "d"
        return super().run_one(operation)

    def read(self, table: Table, key: Key, columns: Columns) -> tuple[Value, ...] | None:
        return None if self._is_unreachable(table, key) else super().read(table, key, columns)

    def _can_read_all(self, table: Table) -> bool:
        return self.scope.tables[table.name].readable.is_everything

    def _is_unreachable(self, table: Table, key: Key) -> bool:
        """Step 1 has not seen the rows that a move has brought here, and they may be hidden."""
        return (table.name, key) in self._outside or (self.hides and (table.name, key) in self.former_keys)

    def check_changes(self, changes: list[Change]) -> None:
        """Step 2. The role comes first, so that `outside_selection` means that only the selection is at fault."""
        rows = changed_rows(changes, self.scope, self._reader)
        rows.sort(key=lambda row: (row.table, row.key) not in self.named)
        for row in rows:
            self._rows_before.replace(row.table, row.key, row.before)
            self._rows_after.replace(row.table, row.key, row.after)
        if self.former_keys:
            rows = self._with_moves(rows, changes)
        for find_fault in (self._role_fault, self._selection_fault) if self._has_selection else (self._role_fault,):
            for row in rows:
                if (fault := find_fault(row)) is None:
                    continue
                if self.hides and (row.table, row.key) not in self.named:
                    code = fault.code if fault.code in SIDE_EFFECTS else "forbidden"
                    raise Rejected(code, SIDE_EFFECTS[code])
                raise self._rejected(row.table, row.key, fault)

    def _with_moves(self, rows: list[ChangedRow], changes: list[Change]) -> list[ChangedRow]:
        """A move counts as an update of the row's parent. The unchanged rows of its lists follow, even if hidden."""
        by_name = {(row.table, row.key): row for row in rows}
        cells = {(each.table, each.key): each.new or each.old or {} for each in combine_changes(changes)}
        former_keys = former_keys_of(changes, find_moves(changes, self.former_keys))
        for (name, key), former in former_keys.items():
            table = self.table(name)
            source = by_name.pop((name, former))
            update = row_change(name, key, cells[name, former], cells[name, key])
            changed = list(update.new or ()) if update else []
            length = len(table.parent_key)
            if former_keys.get((table.parent or "", key[:length])) != former[:length]:
                changed += table.parent_key
            if changed:
                by_name[name, key] = by_name[name, key]._replace(before=source.before, changed=changed)
            else:
                del by_name[name, key]
        return list(by_name.values())

    def _check_names(self, source: Operation | Expectation, columns: Iterable[str]) -> None:
        rules = self.scope.tables.get(source.table)
        if rules is None:
            raise unknown_table(source.table)
        known = self.table(source.table).columns
        for name in columns:
            if name not in known or name in rules.hidden:
                raise unknown_column(source.table, source.key, name)

    def _held_row(self, table: Table, key: Key) -> Row | None:
        """A row before the edit, if it is in the scope."""
        row = self._rows_before.find(table.name, table.key, key)
        if row is None or self._before.contains(self.scope.tables[table.name].held, row):
            return row
        self._outside.add((table.name, key))
        return None

    def _find_missed_deletes(self, edit: Edit) -> None:
        """Uses the rows before the edit, because its own cascades remove rows that it also names."""
        deleted: dict[RowName, Table] = {}
        added: set[RowName] = set()
        for operation in edit.operations:
            table = self.table(operation.table)
            if operation.op == "d" and not table.singleton:
                deleted[table.name, table.rules.store_key(operation.key)] = table
            elif operation.op in ("i", "s"):
                added.add((table.name, table.rules.store_key(operation.key)))
        for (name, key), table in deleted.items():
            goes_with_parent = (table.parent, key[: -len(table.own_key)]) in deleted
            if not goes_with_parent and (name, key) not in added and self._may_be_outside(table, key):
                self._missed.add((name, key))

    def _may_be_outside(self, table: Table, key: Key) -> bool:
        """A missing row counts too, unless the role could read any row with this key."""
        if self._held_row(table, key) is not None:
            return False
        readable = self.scope.tables[table.name].readable
        cells = dict(zip(table.key, key, strict=True))
        would_be_readable = readable.depends_only_on(table.key) and self._before.contains(readable, cells)
        return not would_be_readable or (table.name, key) in self._outside

    def _operation_fault(self, operation: Operation, table: Table, key: Key) -> Fault | None:
        rules = self.scope.tables[table.name]
        row = self._held_row(table, key)
        if table.singleton and (operation.op in ("i", "d") or row is None):
            return None  # it fails when it runs
        if operation.op == "i" or (operation.op == "s" and row is None):
            if not rules.can_write or rules.changeable is not None:
                return Fault("forbidden", f"your role cannot add rows to {table.name}")
            if (table.name, key) not in self._outside:
                return None
            if operation.op == "s" and self._before.contains_key(rules.writable, table.key, key):
                return Fault("outside_selection", NOT_SELECTED)
            return Fault("exists", "a row with this key already exists")
        if row is None:
            return None
        is_writable = rules.can_write and self._before.contains(rules.writable, row)
        if operation.op in ("d", "m"):
            is_allowed = is_writable and rules.changeable is None
            verb = "delete" if operation.op == "d" else "move"
            return None if is_allowed else Fault("forbidden", f"your role cannot {verb} this row")
        if is_writable and (rules.changeable is None or operation.values.keys() <= rules.changeable):
            return None
        new = table.rules.store(key, operation.values)
        old = self.read(table, key, tuple(new)) or ()
        changed = [name for name, cell in zip(new, old, strict=True) if not same_value(cell, new[name])]
        if changed and not is_writable:
            return Fault("forbidden", NOT_WRITABLE)
        return _property_fault(changed, rules.changeable)

    def _check_passing_references(self, edit: Edit) -> None:
        """Reject references to hidden rows even if a later operation replaces them. A stored trigger could copy from
        the hidden row in between."""
        rows: dict[RowName, Row | None] = {}
        written: dict[str, list[Row]] = {}
        wanted: list[tuple[Table, Key, ForeignKey, tuple[Value, ...]]] = []
        for operation in edit.operations:
            table = self.table(operation.table)
            key = table.rules.store_key(operation.key)
            original = self._held_row(table, key)
            row = rows.get((table.name, key), original)
            if operation.op == "d" or (operation.op in ("u", "m") and row is None):
                rows[table.name, key] = None
                continue
            new_key, cells = stored_values(table, key, operation)
            row = (row or {}) | dict(zip(table.key, new_key, strict=True)) | cells
            rows[table.name, key] = row
            written.setdefault(table.name, []).append(row)
            wanted += [(table, key, *each) for each in _references_only_in(table, row, original)]
        targets = {(link.table, link.target) for _, _, link, _ in wanted}
        added = {(name, target, cells_of(row, target)) for name, target in targets for row in written.get(name, ())}
        for table, key, link, values in wanted:
            is_harmless = is_visible_reference(table.name, link, self.scope.tables) and (
                (link.table, link.target, values) in added
                or self.scope.tables[link.table].readable.is_everything
                or self._is_readable(self._before, table, link, values)
            )
            if not is_harmless:
                raise self._rejected(table.name, key, self._missing_target(table, link))

    def _role_fault(self, row: ChangedRow) -> Fault | None:
        rules = self.scope.tables.get(row.table)
        if rules is None or not rules.can_write:
            return Fault("forbidden", NOT_WRITABLE)
        table = self.table(row.table)
        if rules.changeable is not None and (row.before is None or row.after is None):
            return Fault("forbidden", f"your role can neither add nor delete rows of {table.name}")
        if row.before is not None and not self._before.contains(rules.writable, row.before):
            return Fault("forbidden", NOT_WRITABLE)
        if fault := _property_fault([name for name in row.changed if name not in rules.hidden], rules.changeable):
            return fault
        for link, values in _references_only_in(table, row.after, row.before):
            if not self._is_known_target(table, link, values):
                return self._missing_target(table, link)
        if row.after is not None and not self._after.contains(rules.writable, row.after):
            return Fault("forbidden", "with these values, the row would not be one that your role can change")
        if not rules.hidden.isdisjoint(row.changed):
            return Fault("forbidden", "this would change or delete values that are hidden from your role")
        for link, values in _references_only_in(table, row.before, row.after):
            if not self._is_readable(self._before, table, link, values):
                why = "the row refers to one that is hidden from your role, so you cannot remove this reference"
                return Fault("forbidden", why, self._visible_column(table, link))
        return None

    def _selection_fault(self, row: ChangedRow) -> Fault | None:
        table = self.table(row.table)
        held = self.scope.tables[row.table].held
        if row.before is not None and not self._before.contains(held, row.before):
            return Fault("outside_selection", NOT_SELECTED)
        if row.after is not None and not self._after.contains(held, row.after):
            return Fault("outside_selection", "with these values, the row would be outside your selection; widen it")
        for matcher, one, other in ((self._after, row.after, row.before), (self._before, row.before, row.after)):
            for link, values in _references_only_in(table, one, other):
                if not matcher.contains_key(self.scope.tables[link.table].held, link.target, values):
                    why = f"the row refers to one outside your selection; select that row of {link.table} first"
                    return Fault("outside_selection", why, self._visible_column(table, link))
        return None

    def _is_readable(self, matcher: RowMatcher, table: Table, link: ForeignKey, values: tuple[Value, ...]) -> bool:
        if not is_visible_reference(table.name, link, self.scope.tables):
            return False
        return matcher.contains_key(self.scope.tables[link.table].readable, link.target, values)

    def _is_known_target(self, table: Table, link: ForeignKey, values: tuple[Value, ...]) -> bool:
        """Whether the target of a new reference exists for the user. If the edit itself has moved it out of the scope,
        the row that is to blame gets the error."""
        if not is_visible_reference(table.name, link, self.scope.tables):
            return False
        target = self._rows_after.find(link.table, link.target, values)
        if target is None:
            return False
        is_named = (link.table, cells_of(target, self.table(link.table).key)) in self.named
        return is_named or any(self._is_readable(each, table, link, values) for each in (self._before, self._after))

    def _missing_target(self, table: Table, link: ForeignKey) -> Fault:
        target = f"a row of {link.table}" if link.table in self.scope.tables else "a row"
        return Fault("reference", f"refers to {target} that does not exist", self._visible_column(table, link))

    def _visible_column(self, table: Table, link: ForeignKey) -> str | None:
        hidden = self.scope.tables[table.name].hidden
        return next((name for name in reversed(link.columns) if name not in hidden), None)

    def _rejected(self, table: str, key: Key, fault: Fault) -> Rejected:
        pointer = None if fault.column is None else self.table(table).columns[fault.column].pointer
        where = f"{table} {abbreviate(key)}: " + (f"{pointer}: " if pointer else "")
        return Rejected(fault.code, where + fault.why, (ValidationError(fault.why, table, encode_key(key), pointer),))


def _property_fault(changed: list[str], changeable: frozenset[str] | None) -> Fault | None:
    denied = [name for name in changed if changeable is not None and name not in changeable]
    return Fault("forbidden", "your role cannot change this property", denied[0]) if denied else None


def _references_only_in(
    table: Table, row: Row | None, other: Row | None
) -> Iterator[tuple[ForeignKey, tuple[Value, ...]]]:
    """The references that one state of a row has and the other lacks."""
    if row is not None:
        for link in table.foreign_keys:
            values = cells_of(row, link.columns)
            if None not in values and (other is None or values != cells_of(other, link.columns)):
                yield link, values
