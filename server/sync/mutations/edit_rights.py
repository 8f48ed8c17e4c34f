"""Edit rights of readers: what a user with the role `reader` may still change (SPEC P6, P7).

    comment            rows of this table, and of the lists in them
    wall.status        one property and everything below it, but no inserts or deletes
    comment@author     the same, if this property of the row is the user's name before and after

Only the net effect of a mutation counts. SQLite may report an update as a delete and an insert, and unique values that
two rows swap are NULL for a moment.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice

from msgspec.structs import replace

from ...common.errors import MAX_ERRORS, Rejected
from ...common.model import Change, Edit, FunctionCall, Key, Mutation, Rejection, Row, ValidationError, Value
from ...schema.contract_table import Table
from ..history.version_diff import combine_changes
from ..wire_format import encode_key

FORBIDDEN = Rejection("forbidden", "this requires the role editor; you have reader")
TRIGGERS_REQUIRED = Rejection(
    "forbidden", "only owners can write without stored triggers; to import with them, use --triggers"
)
ReadRow = Callable[[str, Key], Row | None]


def authorize_mutation(mutation: Mutation, role: str, edits: tuple[str, ...], workspace: str) -> Mutation:
    """Check a mutation against the role of its user, and mark it as rejected if it is not allowed.

    Readers are limited to their edit rights. They cannot call server functions, whose side effects outside the project
    cannot be checked. Only owners can bypass stored triggers, because they could also drop them. Server functions
    receive the caller's role and the project's workspace.
    """
    if isinstance(mutation.body, FunctionCall):
        mutation = replace(mutation, body=replace(mutation.body, role=role, workspace=workspace))
    if mutation.rejection is not None or role == "owner":
        return mutation
    if isinstance(mutation.body, Edit) and not mutation.body.triggers:
        return replace(mutation, rejection=TRIGGERS_REQUIRED)
    if role != "reader":
        return mutation
    if isinstance(mutation.body, Edit):
        return replace(mutation, edits=edits)
    return replace(mutation, rejection=FORBIDDEN)


def unknown_edit_rights(edits: Sequence[str], tables: Mapping[str, Table]) -> Iterator[str]:
    """Yield edit rights that match nothing in the contract. They are probably typing errors."""
    for edit in edits:
        path, _, owner = edit.partition("@")
        name = _table_of(path, tables)
        columns = () if name is None else tables[name].types
        known = path == name or any(_within(f"{name}.{column}", path) for column in columns)
        if not known or (owner and owner not in columns):
            yield edit


def check_edit_rights(
    edits: Sequence[str], user: str, changes: Iterable[Change], tables: Mapping[str, Table], read_row: ReadRow
) -> None:
    """Check all changes of a mutation, including those made by foreign keys and stored triggers.

    `read_row` reads a row as it is after the changes. Raises Rejected `forbidden` with every forbidden change.
    """
    net = combine_changes(changes)
    if errors := tuple(islice(_forbidden(edits, user, net, _Owners(net, tables, read_row)), MAX_ERRORS)):
        raise Rejected("forbidden", f"{errors[0].message}; you may edit {', '.join(edits)}", errors)


def _forbidden(
    edits: Sequence[str], user: str, changes: Iterable[Change], owners: _Owners
) -> Iterator[ValidationError]:
    parts = [edit.partition("@") for edit in edits]
    for change in changes:
        columns: Collection[str | None] = change.new or () if change.op == "u" else (None,)  # None: the whole row
        for column in columns:
            target = change.table if column is None else f"{change.table}.{column}"
            rights = [part for part in parts if _within(target, part[0])]
            if any(not mark or owners.of(path, owner, change) == {user} for path, mark, owner in rights):
                continue
            if rights:
                why = f"you may edit {target} only in rows whose {rights[0][2]} is {user}"
            elif column is not None:
                why = f"you may not change {target} here"
            else:
                why = f"you may not {'add' if change.op == 'i' else 'delete'} rows of {target} here"
            pointer = None if column is None else "/" + column.replace(".", "/")
            yield ValidationError(why, change.table, encode_key(change.key), pointer)


def _within(target: str, path: str) -> bool:
    return target == path or target.startswith(f"{path}.")


def _table_of(path: str, tables: Collection[str]) -> str | None:
    return max((name for name in tables if _within(path, name)), key=len, default=None)


class _Owners:
    """Finds the owners of rows before and after the mutation."""

    def __init__(self, net: Iterable[Change], tables: Mapping[str, Table], read_row: ReadRow) -> None:
        self._tables = tables
        self._read_row = read_row
        self._changes = {(change.table, change.key): change for change in net}
        self._cache: dict[tuple[str, Key, str], set[Value]] = {}

    def of(self, path: str, owner: str, change: Change) -> set[Value]:
        """Return the owners of the row that the path refers to: the changed row, or the one whose list contains it."""
        name = _table_of(path, self._tables)
        if name is None:
            return set()
        key = change.key[: len(self._tables[name].key)]
        found = self._cache.get((name, key, owner))
        if found is None:
            reads = self._tables[name].read_value
            found = self._cache[name, key, owner] = {reads(owner, cell) for cell in self._cells(name, key, owner)}
        return found

    def _cells(self, name: str, key: Key, column: str) -> Iterator[Value]:
        """Yield the values of the column before and after the mutation."""
        if column in self._tables[name].key:
            yield key[self._tables[name].key.index(column)]
            return
        change = self._changes.get((name, key))
        if change is None or (change.op == "u" and column not in (change.new or {})):
            yield (self._read_row(name, key) or {}).get(column)
            return
        yield from (cells.get(column) for cells in (change.old, change.new) if cells is not None)
