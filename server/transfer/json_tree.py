"""Write a whole project as the JSON tree that its contract describes, row by row, in constant memory."""

from __future__ import annotations

from collections.abc import Iterator
from typing import IO, Any

import apsw
import msgspec

from ..common.model import Row
from ..common.sql_syntax import quoted
from ..schema.contract import Contract
from ..schema.contract_column import Column
from ..schema.contract_table import Table
from ..schema.tables.row_trees import row_to_object, sort_key

_encode = msgspec.json.Encoder().encode
BUFFER = 1 << 20


def write(connection: apsw.Connection, contract: Contract, out: IO[bytes]) -> None:
    """Write `{table: [rows] | {singleton}}`. Importing it under the same contract gives the same rows."""
    buffer = bytearray(b"{")
    top_level = [table for table in contract.tables.values() if table.parent is None]
    for number, table in enumerate(top_level):
        buffer += b",\n" * bool(number) + _encode(table.name) + b":"
        if table.singleton:
            for tree in _TableReader(connection, contract, table).trees():
                buffer += _encode(tree)
            continue
        buffer += b"["
        for row, tree in enumerate(_TableReader(connection, contract, table).trees()):
            buffer += b",\n" if row else b"\n"
            buffer += _encode(tree)
            if len(buffer) > BUFFER:
                out.write(buffer)
                buffer.clear()
        buffer += b"]"
    out.write(buffer + b"}\n")
    out.flush()


class _TableReader:
    """Reads the rows of a table as JSON objects with their nested lists."""

    def __init__(self, connection: apsw.Connection, contract: Contract, table: Table) -> None:
        self._table = table
        self._parent_key_length = len(table.key) - len(table.own_key)
        self._lists = {
            nested.table: _TableReader(connection, contract, contract.tables[nested.table])
            for nested in table.root.lists
        }
        names = list(table.columns)
        column_list = ", ".join(map(quoted, names))
        self._names = names
        self._rows: Iterator[Any] = iter(
            connection.execute(f"SELECT {column_list} FROM {quoted(table.name)}{_sort_by_key(table)}")
        )
        self._next: tuple[tuple[Any, ...], Row] | None = None
        #: Whether all cells are shown unchanged, which is common and can be done faster.
        self._is_plain = not (self._lists or table.hidden_key or table.singleton or table.parent) and all(
            map(_is_bare, table.root.members.values())
        )

    def trees(self) -> Iterator[dict[str, Any]]:
        """All rows of a top-level table."""
        if not self._lists:
            names = self._names
            tree = self._tree
            for row in self._rows:
                yield tree(dict(zip(names, row, strict=True)))
            return
        while (row := self._take()) is not None:
            yield self._tree(row)

    def items_of(self, parent: tuple[Any, ...]) -> list[dict[str, Any]]:
        """The items of one parent, in order. Call with parents in key order."""
        items = []
        while (row := self._peek()) is not None and row[0] == parent:
            self._next = None
            items.append((row[1], self._tree(row[1])))
        items.sort(key=lambda item: sort_key(self._table, item[0]))
        return [tree for _, tree in items]

    def _take(self) -> Row | None:
        found = self._peek()
        self._next = None
        return None if found is None else found[1]

    def _peek(self) -> tuple[tuple[Any, ...], Row] | None:
        if self._next is None:
            row = next(self._rows, None)
            if row is None:
                return None
            cells = dict(zip(self._names, row, strict=True))
            self._next = tuple(cells[name] for name in self._table.key[: self._parent_key_length]), cells
        return self._next

    def _tree(self, row: Row) -> dict[str, Any]:
        if self._is_plain:
            return {name: cell for name, cell in row.items() if cell is not None}
        table = self._table
        key = tuple(row[name] for name in table.key)
        tree = row_to_object(table.root, row, lambda nested: self._lists[nested.table].items_of(key)) or {}
        return {"_id": row["_id"], **tree} if table.own_key == ("_id",) and not table.singleton else tree


def _is_bare(member: object) -> bool:
    if not isinstance(member, Column):
        return False
    plain = member.form == "plain" and "boolean" not in member.kinds
    return plain and member.default is None and not (member.nullable and member.required)


def _sort_by_key(table: Table) -> str:
    """Sort rows with lists by key, so that all lists are read in one pass."""
    if table.parent is None and not table.root.lists:
        return " ORDER BY _rowid_"
    return f" ORDER BY {', '.join(map(quoted, table.key))}"
