"""Find the stored values that an upgrade would delete."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ...common.sql_syntax import quoted
from ..contract_column import Column
from ..contract_table import ROWID, Table
from .table_rebuild import conversion_sql, value_before_upgrade


class Loss(NamedTuple):
    """Values of a property, or rows (without `column`), that an upgrade may delete.

    `query` finds those that it would delete in the tables before the upgrade, and returns their number, the value and
    the key. `why` completes a sentence about them.
    """

    table: str
    column: Column | None
    why: str
    query: str


def losses(old: Table, new: Table | None, names: dict[str, str]) -> Iterator[Loss]:
    """`new`: None if the rows are not kept. `names`: the new names of the kept columns."""
    if new is None and not old.singleton:
        yield Loss(old.name, None, "cannot be kept", _query(old, "NULL", "1"))
        return
    for column in old.columns.values():
        after = None if new is None else new.columns.get(names.get(column.name, ""))
        value = quoted(column.name)
        if after is None and column.name not in ("_id", ROWID):
            yield Loss(old.name, column, "cannot be kept", _query(old, value, f"{value} IS NOT NULL"))
        elif after is not None and not column.has_same_type(after):
            value = value_before_upgrade(old, column, after)
            lost = f"{value} IS NOT NULL AND {conversion_sql(value, column, after)} IS NULL"
            if column.form == "json":  # an empty list becomes a missing value
                lost += f" AND {value}<>'[]'"
            yield Loss(old.name, column, f"cannot be converted to {after.type_name}", _query(old, value, lost))


def lost_updates(updates: Table, old: Column, new: Column | None) -> Iterator[Loss]:
    """The updates of a shared text that its property does not include: new typing, or any formatting."""
    if new is None or new.shared_text != old.shared_text:
        what, condition = ("formatting", "1") if old.shared_text == "rich" else ("recent typing", "compacted IS NOT 1")
        yield Loss(updates.name, None, f"with {what} cannot be kept", _query(updates, "NULL", condition))


def _query(table: Table, value: str, condition: str) -> str:
    keys = ", ".join(map(quoted, table.key))
    return f"SELECT count(*) OVER (), {value}, {keys} FROM {quoted(table.name)} WHERE {condition} ORDER BY {keys}"
