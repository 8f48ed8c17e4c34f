"""Decides what an undo reverts: only what has not changed since its step (SPEC M19 to M22).

The result is an ordinary edit, which passes all checks. The plan reads only what the user's role may read, so what it
leaves alone reveals nothing hidden.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from typing import Any, Literal

import apsw
from apsw.ext import query_info

from ...common.errors import Rejected
from ...common.model import (
    Edit,
    Key,
    Operation,
    Rejection,
    Row,
    StepRow,
    UndoStep,
    Unreverted,
    UnrevertedReason,
    ValidationError,
)
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ...schema.contract_table import ForeignKey, Table
from ...schema.roles.row_filter import RowMatcher
from ..log.apply_changes import same_value
from ..wire_format import encode_key
from . import row_sql
from .scope_check import WriteScope
from .scope_rows import Columns, RowName, RowReader, RowState, cells_of

#: An answer names at most this many rows, with this many characters of keys and properties. It is stored.
MAX_REPORTED = 200
MAX_REPORTED_LENGTH = 20_000
HIDDEN_STEP = "the undo needs data that your role cannot read or change"


class UndoPlan:
    """One attempt. `refused`: the errors of earlier ones, whose rows or properties are left alone. Raises Rejected."""

    def __init__(
        self,
        connection: apsw.Connection,
        contract: Contract,
        bound: WriteScope | None,
        step: UndoStep,
        refused: Iterable[ValidationError],
    ) -> None:
        self._connection = connection
        self._tables = contract.tables
        self._texts = contract.shared_texts
        self._visible = VisibleRows(connection, bound, len(step.rows))
        self._step = step
        self._refused = defaultdict[tuple[str | None, str], list[str]](list)
        for error in refused:
            self._refused[error.table, repr(error.key)].append(error.pointer or "")
        self._left = [] if self._visible.hides else list(step.lost)
        #: The cells to write. Inserts are by the key to restore, the others by the present key.
        self._inserts: dict[RowName, Row] = {}
        self._updates: dict[RowName, Row] = {}
        self._deletes: dict[RowName, Row] = {}
        #: The keys to which rows return. Those that are `_carried` follow their parent.
        self._moves: dict[RowName, Key] = {}
        self._carried: dict[RowName, Key] = {}
        #: For each restored row, the missing rows that it refers to and that are restored too.
        self._targets = defaultdict[RowName, list[RowName]](list)
        #: Inserts that wait until another row of the step has left their key, or that of their parent.
        self._late: set[RowName] = set()
        self._tables_with_left_rows: set[str] = set()
        self._plan_existing_rows()
        self._plan_inserts()
        self._leave_dangling()
        self._leave_referenced()
        if contract.triggers:
            self._leave_derived()

    def edit(self, typing: Iterable[Operation], has_triggers: bool) -> Edit:
        """`typing`: the updates that undo the step's edits of shared texts."""
        insert: Literal["s", "i"] = "s" if has_triggers else "i"  # a trigger may insert the row before the undo does
        removals = [Operation("d", *name, {}) for name in reversed(self._deletes)]
        for name, key in self._moves.items():
            table = self._tables[name[0]]
            parent = dict(zip(table.parent_key, key, strict=False))
            removals.append(Operation("m", *name, parent | self._updates.get(name, {})))
        # Rows leave their parent before that moves or is deleted.
        removals.sort(key=lambda operation: -len(operation.key))
        operations = (
            *filter(self._has_text, typing),
            *(Operation(insert, *name, self._inserts[name]) for name in self._early_inserts()),
            *(Operation("u", *name, cells) for name, cells in self._updates.items() if name not in self._moves),
            *removals,
            *(Operation("i", *name, cells) for name, cells in self._inserts.items() if name in self._late),
        )
        return Edit(operations, final=tuple(self._final_values()))

    def unreverted(self) -> tuple[Unreverted, ...]:
        """What the edit leaves alone. Beyond the limits, only the reasons remain."""
        named: list[Unreverted] = []
        unnamed: set[UnrevertedReason] = set()
        length = 0
        for each in self._left:
            length += len(repr((each.key, each.columns)))
            if each.table is not None and len(named) < MAX_REPORTED and length < MAX_REPORTED_LENGTH:
                named.append(each)
            else:
                unnamed.add(each.reason)
        return (*named, *map(Unreverted, sorted(unnamed)))

    def without_hidden(self, rejection: Rejection) -> Rejection:
        """The rows of the edit come from the log, so its rejection may quote what the present role hides."""
        if not self._visible.hides:
            return rejection
        return Rejection(rejection.code, HIDDEN_STEP if rejection.code == "forbidden" else "the edit cannot be undone")

    def _early_inserts(self) -> Iterator[RowName]:
        """Rows follow those that they refer to, whose stored triggers may insert them and would fail on a duplicate."""
        unseen = self._inserts.keys() - self._late
        stack = [(name, False) for name in reversed(self._inserts)]
        while stack:
            name, is_ready = stack.pop()
            if is_ready:
                yield name
            elif name in unseen:
                unseen.remove(name)
                stack += [(name, True), *((target, False) for target in self._targets.get(name, ()))]

    def _plan_existing_rows(self) -> None:
        kept = [row for row in self._step.rows if row.old is not None and row.new is not None]
        former_keys = {(row.table, row.key): row.former_key for row in kept}
        for row in sorted((row for row in kept if row.former_key != row.key), key=lambda row: len(row.key)):
            parent = self._parent((row.table, row.key))
            if former_keys.get(parent) != self._parent((row.table, row.former_key))[1]:
                self._plan_move(row)
            elif self._is_vacated(parent):
                self._carried[row.table, row.key] = row.former_key
        for row in self._step.rows:
            # Later updates of a text build on earlier ones, so they are deleted only with their row.
            if row.new is not None and row.table not in self._texts:
                if row.old is None:
                    self._plan_delete((row.table, row.key), row.new)
                else:
                    self._plan_update((row.table, row.key), row.old, row.new)

    def _plan_move(self, row: StepRow) -> None:
        name = (row.table, row.key)
        self._visible.require(row.table, ())
        if self._read(name) is None:
            self._leave("not_found", name)
        elif self._refused_columns(name, {}) is None or self._refused_columns((row.table, row.former_key), {}) is None:
            self._leave("rejected", name)
        else:
            self._moves[name] = row.former_key

    def _plan_update(self, name: RowName, old: Row, new: Row) -> None:
        columns = [column for column in new if not same_value(old[column], new[column])]
        if not columns:
            return
        self._visible.require(name[0], columns)
        current = self._read(name)
        if current is None:
            return self._leave("not_found", name, columns)
        columns = self._differing(name, columns, current, old)
        if changed := self._differing(name, columns, current, new):
            self._leave("changed", name, changed)
        if cells := self._allowed(name, {column: old[column] for column in columns if column not in changed}):
            self._updates[name] = cells

    def _plan_delete(self, name: RowName, written: Row) -> None:
        self._visible.require(name[0], ())
        current = self._read(name)
        if current is None:
            return self._leave("not_found", name)
        # The property of a text follows its updates with a delay, so it does not tell whether the text has changed.
        texts = self._typed_texts(name)
        edited = self._step.edited_by_others
        if self._differing(name, current.keys() - texts, current, written):
            self._leave("changed", name)
        elif any(edited is None or (*name, column) in edited for column in texts):
            self._leave("changed", name)
        elif self._refused_columns(name, {}) is None:
            self._leave("rejected", name)
        else:
            self._deletes[name] = current

    def _plan_inserts(self) -> None:
        #: Other rows have these keys now. They do not get the lists of the deleted ones.
        taken: set[RowName] = set()
        for row in sorted((row for row in self._step.rows if row.new is None), key=lambda row: len(row.key)):
            name = (row.table, row.former_key)
            old: Row = {column: cell for column, cell in (row.old or {}).items() if cell is not None}
            self._visible.require(row.table, old)
            if self._is_vacated(name) or name in self._deletes or self._parent(name) in self._late:
                self._late.add(name)
            current = None if name in self._late else self._read(name)
            if current is not None or self._parent(name) in taken:
                taken.add(name)
                if current is None or self._differing(name, current, current, old):
                    self._leave("exists", name)
            elif (cells := self._allowed(name, old)) is not None:
                self._inserts[name] = cells

    def _leave_dangling(self) -> None:
        """Leave alone what would refer to a row that neither exists nor is restored."""
        restored = {name: self._with_key(name, cells) for name, cells in self._inserts.items()}
        for name in self._updates | self._moves | self._carried:
            restored.setdefault(name, self._with_key(self._final_name(name), self._updates.get(name, {})))
        links = {(link.table, link.target) for table in self._tables.values() for link in table.foreign_keys}
        providers = {
            (table, columns, cells_of(row, columns)): name
            for name, row in restored.items()
            for table, columns in links
            if table == name[0]
        }
        dependents = defaultdict[RowName, list[tuple[RowName, ForeignKey]]](list)
        dangling: list[tuple[RowName, ForeignKey]] = []
        for name, row in restored.items():
            for link in self._tables[name[0]].foreign_keys:
                target = (link.table, link.target, cells_of(row, link.columns))
                if None in target[2] or not self._sets_reference(name, link) or self._visible.has(*target):
                    continue
                if target in providers:
                    dependents[providers[target]].append((name, link))
                    self._targets[name].append(providers[target])
                else:
                    dangling.append((name, link))
        for name, link in dangling:  # the list grows during the loop
            if self._leave_reference(name, link):
                dangling += dependents.pop(name, ())

    def _sets_reference(self, name: RowName, link: ForeignKey) -> bool:
        if name in self._inserts or not self._updates.get(name, {}).keys().isdisjoint(link.columns):
            return True
        return self._is_vacated(name) and link.columns == self._tables[name[0]].parent_key

    def _leave_reference(self, name: RowName, link: ForeignKey) -> bool:
        """Returns whether the whole row is left alone."""
        cells = self._inserts.get(name, self._updates.get(name, {}))
        columns = [column for column in link.columns if column in cells]
        if link.on_delete == "SET NULL" and columns:  # as the delete of its target would have done without the step
            cells.update(dict.fromkeys(columns))
            return False
        if name not in self._inserts and columns:
            self._leave("not_found", name, columns)
            for column in columns:
                del cells[column]
            return False
        if self._inserts.pop(name, None) is not None or self._moves.pop(name, None) is not None:
            self._leave("not_found", name)
            self._updates.get(name, {}).pop(self._tables[name[0]].order or "", None)
        self._carried.pop(name, None)
        return True

    def _leave_referenced(self) -> None:
        """Keep the rows that others refer to. Deleting them would change or delete those, or fail."""
        incoming = defaultdict[str, list[tuple[Table, ForeignKey]]](list)
        for table in self._tables.values():
            for link in () if table.name in self._texts else table.foreign_keys:
                incoming[link.table].append((table, link))
        targets = defaultdict[RowName, list[RowName]](list)
        kept: list[RowName] = []
        for name, cells in self._deletes.items():
            for referrer in self._referrers(self._with_key(name, cells), incoming[name[0]]):
                if referrer not in self._deletes:
                    kept.append(name)
                    break
                targets[referrer].append(name)
        for name in kept:  # the list grows during the loop
            if self._deletes.pop(name, None) is not None:
                self._leave("referenced", name)
                kept += targets[name]

    def _leave_derived(self) -> None:
        """A total cannot return to its old value while one of its rows stays. Its triggers count what is reverted."""
        derived = {each for name in self._tables_with_left_rows for each in self._derived_from(self._tables[name])}
        for name, cells in self._updates.items():
            if columns := [column for column in cells if (name[0], column) in derived]:
                self._leave("changed", name, columns)
                for column in columns:
                    del cells[column]

    def _derived_from(self, table: Table) -> Iterator[tuple[str | None, str | None]]:
        """The columns of other tables that the triggers of a table update. SQLite names them while it compiles."""
        name = quoted(table.name)
        cells = ", ".join(f"{quoted(column)}=NULL" for column in table.columns)
        for statement in (f"INSERT INTO {name} DEFAULT VALUES", f"UPDATE {name} SET {cells}", f"DELETE FROM {name}"):
            with suppress(apsw.SQLError):  # a trigger that does not compile has never written anything
                for each in query_info(self._connection, statement, actions=True).actions or ():
                    if each.trigger_or_view and each.action == apsw.SQLITE_UPDATE and each.table_name != table.name:
                        yield each.table_name, each.column_name

    def _referrers(self, row: Row, links: Iterable[tuple[Table, ForeignKey]]) -> Iterator[RowName]:
        """The rows whose references to a row the plan does not change."""
        for table, link in links:
            sql = row_sql.select(table.name, link.columns, table.key)
            if self._visible.shows(table.name, link.columns):
                with closing(self._connection.execute(sql, cells_of(row, link.target))) as cursor:
                    keys: Any = cursor
                    for name in ((table.name, key) for key in keys):
                        if not self._sets_reference(name, link) and self._visible.has(table.name, table.key, name[1]):
                            yield name

    def _final_values(self) -> Iterator[Operation]:
        for row in self._step.rows:
            table = self._tables[row.table]
            if row.new is None and (cells := self._inserts.get((row.table, row.former_key))) is not None:
                nulls = [name for name in self._visible.columns(table) if not table.columns[name].has_time_default]
                yield Operation("u", row.table, row.former_key, dict.fromkeys(nulls) | cells)
            elif (cells := self._updates.get((row.table, row.key), {})) or (row.table, row.key) in self._moves:
                yield Operation("u", *self._final_name((row.table, row.key)), cells)

    def _has_text(self, operation: Operation) -> bool:
        """Whether the text of an update still exists, and has not been reset."""
        if operation.op != "i" or operation.table not in self._texts or not self._visible.shows(operation.table, ()):
            raise Rejected("invalid", "changes: with `reverts`, they can only insert updates of shared texts")
        owner = self._parent((operation.table, self._tables[operation.table].rules.store_key(operation.key)))
        column = self._texts[operation.table][1]
        exists = owner in self._inserts or self._read(owner) is not None
        if exists and column.pointer not in self._refused.get((owner[0], repr(encode_key(owner[1]))), ()):
            return True
        self._leave("changed" if exists else "not_found", owner, [column.name])
        return False

    def _typed_texts(self, name: RowName) -> set[str]:
        """The shared texts of a row that have updates."""
        return {
            column.name
            for updates, (table, column) in self._texts.items()
            if table.name == name[0] and self._visible.has(updates, self._tables[updates].parent_key, name[1])
        }

    def _allowed(self, name: RowName, cells: Row) -> Row | None:
        """The cells that no earlier attempt has failed on. None if one has failed on the whole row."""
        columns = self._refused_columns(name, cells)
        if columns != []:
            self._leave("rejected", name, columns or ())
        return None if columns is None else {column: cell for column, cell in cells.items() if column not in columns}

    def _refused_columns(self, name: RowName, cells: Row) -> list[str] | None:
        # An error about the length of a list has the key of its parent, or none.
        keys = (encode_key(name[1]), encode_key(self._parent(name)[1]) or None)
        pointers = [pointer for key in keys for pointer in self._refused.get((name[0], repr(key)), ())]
        columns = self._tables[name[0]].columns
        refused: list[str] = []
        for pointer in pointers:
            named = [each for each in cells if f"{pointer}/".startswith(f"{columns[each].pointer}/")]
            if not pointer or not named or named[0] in refused:  # the row is also invalid without this property
                return None
            refused += named
        return refused

    def _differing(self, name: RowName, columns: Iterable[str], one: Row, other: Row) -> list[str]:
        """SQL can store the same value in another form: a default, or JSON with spaces."""
        unequal = [column for column in columns if not same_value(one.get(column), other.get(column))]
        store = self._tables[name[0]].rules.store
        first, second = (store(name[1], {column: row.get(column) for column in unequal}) for row in (one, other))
        return [column for column in unequal if not same_value(first[column], second[column])]

    def _leave(self, reason: UnrevertedReason, name: RowName, columns: Iterable[str] = ()) -> None:
        if name[0] in self._texts:
            return
        self._tables_with_left_rows.add(name[0])
        if self._visible.hides and self._read(name) is None:  # even its key may be hidden from the present role
            self._left.append(Unreverted(reason))
        else:
            self._left.append(Unreverted(reason, name[0], encode_key(name[1]), tuple(columns)))

    def _read(self, name: RowName) -> Row | None:
        return self._visible.read(self._tables[name[0]], name[1])

    def _with_key(self, name: RowName, cells: Row) -> Row:
        return dict(zip(self._tables[name[0]].key, name[1], strict=True)) | cells

    def _parent(self, name: RowName) -> RowName:
        table = self._tables[name[0]]
        return table.parent or "", name[1][: len(table.parent_key)]

    def _is_vacated(self, name: RowName) -> bool:
        return name in self._moves or name in self._carried

    def _final_name(self, name: RowName) -> RowName:
        return name[0], self._moves.get(name) or self._carried.get(name) or name[1]


class VisibleRows:
    """The current rows as a role sees them. `rows`: about how many will be read."""

    def __init__(self, connection: apsw.Connection, bound: WriteScope | None, rows: int) -> None:
        self._connection = connection
        self._scope = None if bound is None or bound.scope.reads_everything else bound.scope
        self.hides = self._scope is not None
        if bound is not None:
            reader = RowReader(connection, bound.columns)
            reader.allow(rows)
            self._matcher = RowMatcher(RowState(reader, bound.scope).find)

    def shows(self, table: str, columns: Iterable[str]) -> bool:
        scope = self._scope
        return scope is None or (table in scope.tables and scope.tables[table].hidden.isdisjoint(columns))

    def require(self, table: str, columns: Iterable[str]) -> None:
        if not self.shows(table, columns):
            raise Rejected("forbidden", HIDDEN_STEP)

    def columns(self, table: Table) -> Columns:
        """Without the key."""
        hidden = () if self._scope is None else self._scope.tables[table.name].hidden
        return tuple([name for name in table.columns if name not in table.key and name not in hidden])

    def has(self, table: str, columns: Columns, values: Key) -> bool:
        if self._scope is None:
            return self._connection.execute(row_sql.select(table, columns, ()), values).fetchone() is not None
        rules = self._scope.tables.get(table)
        return rules is not None and self._matcher.contains_key(rules.readable, columns, values)

    def read(self, table: Table, key: Key) -> Row | None:
        if self.hides and not self.has(table.name, table.key, key):
            return None
        columns = self.columns(table)
        found = self._connection.execute(row_sql.select(table.name, table.key, columns), key).fetchone()
        return None if found is None else dict(zip(columns, found, strict=bool(columns)))
