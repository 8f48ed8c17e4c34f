"""Convert between stored rows and the nested JSON objects that the contract describes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ...common.errors import Rejected
from ...common.model import Row, ValidationError
from ..canonical_json import InvalidValue
from ..contract_column import Column
from .table_layout import NestedList, ObjectLayout

if TYPE_CHECKING:
    from ..contract_table import Table

#: Returns the items of a nested list in order, including their own lists.
Lists = Callable[[NestedList], Sequence[Any]]
_DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"


def row_to_object(group: ObjectLayout, row: Row, lists: Lists | None = None) -> dict[str, Any] | None:
    """Build a JSON object with defaults filled in, or None if it is absent. Nested lists are omitted without
    `lists`."""
    if group.sparse and all(row.get(leaf.name) is None for leaf in group.leaves):
        return None
    tree: dict[str, Any] = {}
    for name, member in group.members.items():
        if isinstance(member, Column):
            value = row.get(member.name)
            if value is None:
                value = member.default
            if value is not None:
                tree[name] = member.to_tree(value)
            elif member.required and member.nullable:
                tree[name] = None
        elif isinstance(member, ObjectLayout):
            inner = row_to_object(member, row, lists)
            if inner is not None or (member.required and member.nullable):
                tree[name] = inner
        elif lists is not None:
            tree[name] = list(lists(member))
    return tree


def nested_object(
    tables: Mapping[str, Table], name: str, row: Row, rows: Mapping[str, Sequence[Row]]
) -> dict[str, Any]:
    """Build a JSON object with its nested lists. `rows` holds the items by table. Items without a key of their own have
    an `_id`."""
    table = tables[name]

    def lists(found: NestedList) -> Sequence[Any]:
        child = tables[found.table]
        parent = child.key[: len(table.key)]
        key = [row[name] for name in table.key]
        items = [item for item in rows.get(found.table, ()) if [item[name] for name in parent] == key]
        return [
            nested_object(tables, found.table, item, rows)
            for item in sorted(items, key=lambda item: sort_key(child, item))
        ]

    tree = row_to_object(table.root, row, lists) or {}
    return {table.own_key[0]: row[table.own_key[0]], **tree} if table.hidden_key else tree


def sort_key(table: Table, row: Row) -> tuple[Any, ...]:
    """Sort key of a row in its list: first its order, then its key."""
    order = row.get(table.order) if table.order else None
    return (order is not None, order or "", *((isinstance(row[k], str), row[k]) for k in table.own_key))


def flatten(
    tables: Mapping[str, Table],
    name: str,
    tree: Mapping[str, Any],
    new_id: Callable[[], str],
    new_key: Callable[[], int] | None = None,
    position: Row | None = None,
    patch: bool = False,
) -> dict[str, list[Row]]:
    """Convert a JSON object to stored rows by table, parents first. Raises Rejected with all values that cannot be
    stored.

    Values equal to the default become NULL, and NULLs are omitted. `new_id` generates missing `_id`s of items without a
    key, and `new_key` generates missing `_rowid_`s. `position` is that of a row in a nested list
    (`_parent.<key>`, `_order`).

    With `patch`, the object changes a row as a JSON Merge Patch does (RFC 7396): the rows contain every named property,
    with None for NULL. A named list is included even if empty, and its items have all their columns.
    """
    found: dict[str, list[Row]] = {}
    errors: list[ValidationError] = []
    start: Row = {"_id": 1} if tables[name].singleton else dict(position or {})
    _Flattener(tables, new_id, new_key, found, errors, patch).row(tables[name], tree, start, "")
    if errors:
        raise Rejected("invalid", f"{name}: {errors[0].pointer}: {errors[0].message}", tuple(errors))
    return found


class _Flattener:
    def __init__(
        self,
        tables: Mapping[str, Table],
        new_id: Callable[[], str],
        new_key: Callable[[], int] | None,
        found: dict[str, list[Row]],
        errors: list[ValidationError],
        patch: bool,
    ) -> None:
        self._tables = tables
        self._rows = found
        self._errors = errors
        self._patch = patch
        self._key_factories = {"_id": new_id, "_rowid_": new_key}

    def row(self, table: Table, tree: Any, start: Row, pointer: str) -> None:
        """Convert one row and its lists. `start` holds the parent's key and the position in the list."""
        if not isinstance(tree, Mapping):
            self._errors.append(ValidationError("must be an object", table.name, pointer=pointer or "/"))
            return
        row = dict(start) if self._patch else table.stored_defaults | start
        if table.hidden_key:
            hidden = table.own_key[0]
            own_id = tree.get(hidden)
            new = self._key_factories[hidden]
            if type(own_id) is (str if hidden == "_id" else int) and own_id != "":
                row[hidden] = own_id
            elif new is not None:
                row[hidden] = new()
            tree = {name: value for name, value in tree.items() if name != hidden}
        lists = list(self._store_properties(table, table.root, tree, row, pointer))
        absent = [key for key in table.key if row.get(key) is None]
        if absent:
            self._errors += [
                ValidationError(f"{key} is required", table.name, pointer=f"{pointer}/{key}") for key in absent
            ]
            return
        self._rows.setdefault(table.name, []).append(row)
        for nested, items, where in lists:
            self._store_list(table, nested, items, row, where)

    def _store_properties(
        self, table: Table, group: ObjectLayout, tree: Mapping[str, Any], row: Row, pointer: str
    ) -> Iterator[tuple[NestedList, Any, str]]:
        """Store the properties of an object in `row`. Yields its lists."""
        for name, value in tree.items():
            where = f"{pointer}/{name}"
            member = group.members.get(name)
            if isinstance(member, Column):
                self._store_cell(table, member, value, row, where)
            elif isinstance(member, ObjectLayout) and isinstance(value, Mapping):
                yield from self._store_properties(table, member, value, row, where)
            elif isinstance(member, NestedList) and isinstance(value, list | tuple):
                yield member, value, where
            elif member is not None and value is None:
                if self._patch:  # null removes the content
                    if isinstance(member, ObjectLayout):
                        row |= {leaf.name: leaf.stored_default for leaf in member.leaves}
                    for nested in member.lists if isinstance(member, ObjectLayout) else [member]:
                        yield nested, (), where
            else:
                needed = "an object" if isinstance(member, ObjectLayout) else "an array"
                message = "the contract has no such property" if member is None else f"must be {needed}"
                self._errors.append(ValidationError(message, table.name, pointer=where))

    def _store_cell(self, table: Table, column: Column, value: Any, row: Row, pointer: str) -> None:
        try:
            stored = column.from_tree(value)
        except InvalidValue as problem:
            self._errors.append(ValidationError(str(problem), table.name, pointer=pointer))
            return
        same = stored == column.default and type(stored) is type(column.default)
        if stored is not None and not same:
            row[column.name] = stored
        elif self._patch:
            row[column.name] = None
        else:
            row.pop(column.name, None)

    def _store_list(self, parent: Table, nested: NestedList, items: Sequence[Any], row: Row, pointer: str) -> None:
        table = self._tables[nested.table]
        above: Row = {f"_parent.{key}": row[key] for key in parent.key}
        if self._patch:
            self._rows.setdefault(table.name, [])
            above = {column.name: column.stored_default for column in table.properties} | above
        orders = first_orders(len(items)) if table.order == "_order" else []
        for number, item in enumerate(items):
            start = above | ({"_order": orders[number]} if orders else {})
            self.row(table, item, start, f"{pointer}/{number}")


def first_orders(count: int) -> list[str]:
    """Fractional indexes for a new list: a0, a1, ..., az, b00, ..., as the npm package fractional-indexing generates
    them."""
    orders = []
    width = 1
    number = 0
    for _ in range(count):
        digits = ""
        rest = number
        for _ in range(width):
            rest, digit = divmod(rest, 62)
            digits = _DIGITS[digit] + digits
        orders.append(chr(ord("a") + width - 1) + digits)
        number += 1
        if number == 62**width:
            width = width + 1
            number = 0
    return orders
