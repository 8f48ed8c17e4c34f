"""Keys for imported rows that have none."""

from __future__ import annotations

import re
import secrets
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import apsw
from msgspec import Struct

from ..common.sql_syntax import quoted
from ..schema.contract_column import Column
from ..schema.contract_table import Table
from .documents import Trees

#: Texts under other names, such as a country code, have a meaning that nothing can invent.
_ID_NAME = re.compile(r"(?i:(?:.*_)?(?:id|uuid|guid))|.*[a-z]I[dD]")
#: The formats of Pydantic and Zod for which a random key is valid.
_FORMATS: dict[str, Callable[[], str]] = {
    **dict.fromkeys(["uuid", "uuid4", "guid"], lambda: str(uuid.uuid4())),
    "nanoid": lambda: secrets.token_urlsafe(16)[:21],
}


class KeyFactory(Struct, frozen=True):
    """`text` and `number` generate random keys. Integer keys begin after `last_integer`."""

    text: Callable[[], str] = lambda: secrets.token_urlsafe(16)  # as `newId` of the client
    number: Callable[[], int] = lambda: secrets.randbits(52)
    last_integer: int = 0


def last_integer_sql(table: Table | None) -> str:
    """A query for the largest key of a table whose rows can be numbered; otherwise it returns 0."""
    column = None if table is None else _generated_column(table)
    if table is None or column is None or column.type != "INTEGER":
        return "SELECT 0"
    return f"SELECT ifnull(max({quoted(column.name)}), 0) FROM {quoted(table.name)}"


def autoincrement_numbers(connection: apsw.Connection) -> dict[str, int]:
    """The largest key that each AUTOINCREMENT table has ever had."""
    # Not `table_exists`, which answers from the schema as this connection last saw it.
    if not connection.execute("SELECT 1 FROM main.sqlite_schema WHERE name='sqlite_sequence'").fetchall():
        return {}
    rows: list[Any] = connection.execute("SELECT name, seq FROM main.sqlite_sequence").fetchall()
    return dict(rows)


def with_keys(table: Table, rows: Trees, keys: KeyFactory) -> Trees:
    """Add the missing keys. Rows that need an integer come last, so that it is none of the document's own."""
    column = _generated_column(table)
    if column is None:
        yield from rows
    elif column.type == "INTEGER":
        yield from _numbered(column.name, rows, keys.last_integer)
    else:
        for location, tree in rows:
            if _lacks(tree, column.name):
                tree[column.name] = _FORMATS.get(column.schema.get("format", ""), keys.text)()
            yield location, tree


def _numbered(name: str, rows: Trees, last: int) -> Iterator[tuple[str, Any]]:
    waiting = []
    for location, tree in rows:
        if _lacks(tree, name):
            waiting.append((location, tree))
            continue
        if isinstance(tree, dict) and isinstance(tree[name], int):
            last = max(last, tree[name])
        yield location, tree
    for number, (location, tree) in enumerate(waiting, last + 1):
        yield location, {**tree, name: number}


def _generated_column(table: Table) -> Column | None:
    """The key of a table, if any new value will do for it."""
    column = table.columns[table.own_key[0]]
    refers = any(column.name in link.columns for link in table.foreign_keys)
    if len(table.own_key) > 1 or len(column.path) != 1 or column.form != "plain" or refers:
        return None
    if column.type == "INTEGER":
        return column
    is_id = column.schema["format"] in _FORMATS if "format" in column.schema else _ID_NAME.fullmatch(column.name)
    return column if is_id else None


def _lacks(tree: Any, name: str) -> bool:
    return isinstance(tree, dict) and tree.get(name) is None
