"""Executes the row operations of a push as SQL on the dry-run connection."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Any

import apsw

from ...common.errors import MAX_ERRORS, Rejected
from ...common.model import Edit, Expectation, Key, Operation, Row, ValidationError, Value
from ...common.sql_syntax import quoted
from ...common.sqlite_errors import constraint_code
from ...schema.contract import Contract
from ...schema.contract_table import Table
from ...schema.roles.unknown_names import unknown_table
from ..log.apply_changes import same_value
from ..wire_format import encode_key
from . import row_sql

#: Whether a commit after this version changed the row.
TouchedSince = Callable[[str, Key, int], bool]
#: An operation with its index in the push.
NumberedOperation = tuple[int, Operation]
#: The search for moved rows has no index. In a table with this many rows, every missing row counts as moved.
MAX_SEARCHED = 50_000


class RowOperations:
    """Runs row operations and checks their preconditions. `hides`: the user's role hides something, so rejections do
    not quote SQLite, whose messages name columns and come from stored triggers."""

    def __init__(
        self, connection: apsw.Connection, contract: Contract, touched_since: TouchedSince, hides: bool = False
    ) -> None:
        self.hides = hides
        self._connection = connection
        self._contract = contract
        self._touched_since = touched_since
        #: The `FormerKeys` of the last edit.
        self.former_keys: dict[tuple[str, Key], Key] = {}

    def run(self, edit: Edit, collect_changes: Callable[[], None]) -> list[int]:
        """Run an edit. `collect_changes` is called after each statement. Returns `Outcome.skipped`; raises Rejected.

        Operations that conflict only with each other (two rows that swap a unique value) are retried after the others.
        Cycles are broken with a temporary NULL (SPEC M12). So are long chains, whose retries would take
        quadratic time.
        """
        self.former_keys = {}
        for expectation in edit.expect:
            self._check_expectation(expectation)
        numbered = list(zip(edit.indexes or range(len(edit.operations)), edit.operations, strict=True))
        skipped = self._deletes_of_moved_rows(numbered)
        collided = self._run_pass(numbered, edit.missing, skipped, collect_changes)
        while collided:
            remaining = self._run_pass([each for each, _ in collided], edit.missing, skipped, collect_changes)
            if 2 * len(remaining) > len(collided):
                cleared = [self._clear_unique(operation) for (_, operation), _ in remaining]
                if len(remaining) == len(collided) and not any(cleared):
                    raise remaining[0][1]
                collect_changes()
                before = remaining
                remaining = self._run_pass([each for each, _ in remaining], edit.missing, skipped, collect_changes)
                if len(remaining) == len(before) == len(collided):
                    raise remaining[0][1]
            collided = remaining
        self._require_rows(edit.final)
        for operation in edit.final:
            self._update_differing(operation)
            collect_changes()
        return sorted(set(skipped))

    def _deletes_of_moved_rows(self, operations: list[NumberedOperation]) -> list[int]:
        """The deletes whose row is not in its list, while another list has its key. It may have moved there."""
        deleted = {(each.table, each.key) for _, each in operations if each.op == "d"}
        if not deleted:
            return []
        added = {(each.table, each.key) for _, each in operations if each.op in ("i", "s")}
        missed = defaultdict[Table, list[tuple[int, Key]]](list)
        for index, operation in operations:
            table = self.table(operation.table)
            if operation.op != "d" or table.parent is None or (table.name, operation.key) in added:
                continue
            key = table.rules.store_key(operation.key)
            split = len(table.parent_key)
            if (table.parent, operation.key[:split]) in deleted or self.read(table, key, ()) is not None:
                continue
            missed[table].append((index, key[split:]))
        moved: list[int] = []
        for table in filter(self._can_read_all, missed):
            sql = f"SELECT {row_sql.column_list(table.own_key)} FROM main.{quoted(table.name)} LIMIT {MAX_SEARCHED}"
            found = self._connection.execute(sql).fetchall()
            elsewhere = set(found)
            moved += [index for index, own in missed[table] if own in elsewhere or len(found) == MAX_SEARCHED]
        return moved

    def _can_read_all(self, table: Table) -> bool:
        return True

    def _run_pass(
        self,
        operations: Iterable[NumberedOperation],
        missing: str,
        skipped: list[int],
        collect_changes: Callable[[], None],
    ) -> list[tuple[NumberedOperation, Rejected]]:
        collided: list[tuple[NumberedOperation, Rejected]] = []
        postponed: dict[tuple[str, Key], Rejected] = {}
        for index, operation in operations:
            row = (operation.table, operation.key)
            try:
                if row in postponed:  # later operations on a postponed row must wait too
                    raise postponed[row]
                hit = self.run_one(operation)
            except Rejected as rejected:
                if rejected.code != "unique":
                    raise
                postponed[row] = rejected
                collided.append(((index, operation), rejected))
                continue
            if not hit:
                if missing == "reject" and operation.op != "d":
                    raise _rejection("not_found", operation, "the row does not exist")
                skipped.append(index)
            collect_changes()
        return collided

    def run_one(self, operation: Operation) -> bool:
        """Run one operation. Returns False if the row to update does not exist. Raises Rejected."""
        table = self.table(operation.table)
        key = table.rules.store_key(operation.key)
        try:
            if operation.op == "d":
                if table.singleton:
                    raise _rejection("invalid", operation, "a singleton cannot be deleted")
                self._connection.execute(row_sql.delete(table.name, table.key), key)
                return True
            new_key, row = stored_values(table, key, operation)
            if operation.op == "m":
                return self._move(table, key, new_key, row)
            if operation.op == "u" or table.singleton:
                if operation.op == "i":
                    raise _rejection("exists", operation, "a singleton always exists; update it")
                return self._update(table, key, row)
            self._insert(table, key, row, operation)
        except apsw.ConstraintError as problem:
            raise _constraint_rejection(problem, operation, self.hides) from None
        except apsw.TooBigError:
            raise _rejection("too_large", operation, "the row would be larger than 64 MiB") from None
        return True

    def table(self, name: str) -> Table:
        table = self._contract.tables.get(name)
        if table is None:
            raise unknown_table(name)
        return table

    def _update(self, table: Table, key: Key, row: Row) -> bool:
        if not row:
            return self.read(table, key, ()) is not None
        self._connection.execute(row_sql.update(table.name, table.key, tuple(row)), (*row.values(), *key))
        return bool(self._connection.changes())

    def _require_rows(self, restored: Iterable[Operation]) -> None:
        why = "the undo would delete a row that it restores, through a reference or a stored trigger"
        errors = [
            ValidationError(why, each.table, encode_key(each.key))
            for each in restored
            if not self._connection.execute(row_sql.select(each.table, self.table(each.table).key, ()), each.key).get
        ]
        if errors:
            raise Rejected("reference", why, tuple(errors[:MAX_ERRORS]))

    def _update_differing(self, operation: Operation) -> None:
        table = self.table(operation.table)
        found = self.read(table, operation.key, tuple(operation.values))
        if found is not None:
            wanted = table.rules.store(operation.key, operation.values)
            stored = table.rules.store(operation.key, dict(zip(wanted, found, strict=True)))
            if cells := {name: cell for name, cell in wanted.items() if not same_value(cell, stored[name])}:
                self.run_one(Operation("u", table.name, operation.key, cells))

    def _move(self, table: Table, key: Key, new_key: Key, row: Row) -> bool:
        """Give the rows that begin with `key` another one, and do the same in their nested lists."""
        columns = table.key[: len(key)]
        sql = row_sql.rekey(table.name, columns, (*columns, *row), table.key)
        moved: list[Any] = self._connection.execute(sql, (*new_key, *row.values(), *key)).fetchall()
        for now in moved:
            former = (*key, *now[len(key) :])
            self.former_keys[table.name, now] = self.former_keys.pop((table.name, former), former)
        for nested in self._contract.tables.values() if moved and new_key != key else ():
            if nested.parent == table.name:
                self._move(nested, key, new_key, {})
        return bool(moved)

    def _insert(self, table: Table, key: Key, row: Row, operation: Operation) -> None:
        """List all columns not filled by SQLite, so that most inserts into a table share one prepared statement."""
        cells = dict(zip(table.key, key, strict=True)) | row
        if operation.op == "s":  # it names only some columns, whereas an insert omits those that are NULL
            cells = table.stored_defaults | cells
        omitted = {name for name in table.rules.with_initial_value if cells.get(name) is None}
        columns = tuple(name for name in table.types if name not in omitted) if omitted else tuple(table.types)
        if operation.op == "s":
            sql = row_sql.upsert(table.name, table.key, columns, tuple(row))
        else:
            sql = row_sql.insert(table.name, columns)
        self._connection.execute(sql, [cells.get(column) for column in columns])

    def _clear_unique(self, operation: Operation) -> bool:
        """Set the unique columns that an operation will write to NULL. Returns False if there is nothing to clear."""
        table = self.table(operation.table)
        columns = sorted({c for group in table.unique for c in group if c in operation.values and c not in table.key})
        if not columns or operation.op not in ("u", "s", "m"):
            return False
        sets = ", ".join(f"{quoted(column)}=NULL" for column in columns)
        key = table.rules.store_key(operation.key)
        self._connection.execute(f"UPDATE main.{quoted(table.name)} SET {sets} WHERE {row_sql.where(table.key)}", key)
        return bool(self._connection.changes())

    def _check_expectation(self, expectation: Expectation) -> None:
        table = self.table(expectation.table)
        key = table.rules.store_key(expectation.key)
        if expectation.kind == "since":
            holds = not self._touched_since(table.name, key, expectation.version)
        elif expectation.kind == "absent":
            holds = self.read(table, key, table.key) is None
        else:
            expected = table.rules.store(key, expectation.cells)
            found = self.read(table, key, tuple(expected))
            if found is not None:  # SQL can store the same value in another form: a default, or JSON with spaces
                found = tuple(table.rules.store(key, dict(zip(expected, found, strict=True))).values())
            holds = found is not None and all(map(same_value, found, expected.values()))
        if not holds:
            error = ValidationError(f"the expectation {expectation.kind!r} is not met", table.name, encode_key(key))
            raise Rejected("conflict", f"{table.name} {abbreviate(key)}: another client has changed the row", (error,))

    def read(self, table: Table, key: Key, columns: tuple[str, ...]) -> tuple[Value, ...] | None:
        sql = row_sql.select(table.name, table.key, columns)
        row: tuple[Value, ...] | None = self._connection.execute(sql, key).fetchone()
        return row if row is None or columns else ()


def stored_values(table: Table, key: Key, operation: Operation) -> tuple[Key, Row]:
    """The key of a row after an operation, and the other cells that it writes. Raises Rejected."""
    if operation.op == "m":
        if table.parent is None or not operation.values.keys() >= set(table.parent_key):
            raise _rejection("invalid", operation, "a move needs a row of a nested list, and the key of its new parent")
        key = table.rules.store_key((*map(operation.values.get, table.parent_key), *key[len(table.parent_key) :]))
    return key, table.rules.store(key, operation.values)


def _constraint_rejection(problem: apsw.ConstraintError, operation: Operation, hides: bool) -> Rejected:
    code = constraint_code(problem)
    detail = "" if hides else f" ({problem})"
    why = {
        "exists": "a row with this key already exists",
        "unique": f"another row has the same unique value{detail}",
        "reference": f"another row refers to this one{detail}",
    }.get(code, "a stored trigger rejected the change" if hides else str(problem))
    return _rejection(code, operation, why)


def _rejection(code: str, operation: Operation, why: str) -> Rejected:
    error = ValidationError(why, operation.table, encode_key(operation.key))
    return Rejected(code, f"{operation.table} {abbreviate(operation.key)}: {why}", (error,))


def abbreviate(key: Key) -> str:
    text = ", ".join(map(repr, key))
    return text if len(text) <= 80 else text[:77] + "..."
