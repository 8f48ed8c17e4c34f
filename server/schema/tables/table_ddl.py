"""Generate the SQL that creates the tables of a contract. The same contract always gives the same statements.

The tables have no CHECK constraints: the dry run validates rows, and applying a commit must never fail on them.
"""

from __future__ import annotations

from ...common.model import Change
from ...common.sql_syntax import literal, quoted
from ..contract import Contract
from ..contract_column import Column
from ..contract_table import ROWID, ForeignKey, Index, Table


def create_steps(contract: Contract) -> list[str]:
    """Statements that create a new project's schema, in order: tables, indexes, views, triggers."""
    tables = list(contract.tables.values())
    return [
        *(create_table(table) for table in tables),
        *(create_index(table, index) for table in tables for index in table.indexes),
        *(create_view(table) for table in tables),
        *contract.triggers.values(),
    ]


def singletons(contract: Contract) -> list[Change]:
    """Inserts for the rows of singleton tables, which exist from the first version on."""
    tables = [table for table in contract.tables.values() if table.singleton]
    return [Change("i", table.name, (1,), dict(table.stored_defaults), None) for table in tables]


def create_table(table: Table, name: str | None = None) -> str:
    """`name` overrides the table name, for rebuilding a table next to the old one."""
    columns = [column_text(table, column) for column in table.columns.values() if column.name != ROWID]
    if not _has_integer_primary_key(table) and table.key != (ROWID,):
        columns.append(f"PRIMARY KEY({_column_list(table.key)})")
    columns += [f"FOREIGN KEY({_column_list(link.columns)}){reference_text(link)}" for link in table.foreign_keys]
    return f"CREATE TABLE {quoted(name or table.name)}({', '.join(columns)}) STRICT"


def _has_integer_primary_key(table: Table) -> bool:
    """Whether the key is an INTEGER PRIMARY KEY, which is declared with the column."""
    return table.singleton or table.autoincrement


def column_text(table: Table, column: Column) -> str:
    if _has_integer_primary_key(table) and column.name == table.key[0]:
        return f"{quoted(column.name)} INTEGER PRIMARY KEY{' AUTOINCREMENT' if table.autoincrement else ''}"
    required = " NOT NULL" if column.name in table.key else ""
    return f"{quoted(column.name)} {column.type}{required}{initial_text(column)}"


def initial_text(column: Column) -> str:
    """DEFAULT clause of a column."""
    initial = column.initial
    if isinstance(initial, dict):
        return f" DEFAULT CURRENT_{initial['now'].upper()}"
    return "" if initial is None else f" DEFAULT {literal(initial)}"


def reference_text(link: ForeignKey) -> str:
    target = f"{quoted(link.table)}({_column_list(link.target)})"
    return f" REFERENCES {target}{actions_text(link)} DEFERRABLE INITIALLY DEFERRED"


def actions_text(link: ForeignKey) -> str:
    actions = (("DELETE", link.on_delete), ("UPDATE", link.on_update))
    return "".join(f" ON {event} {action}" for event, action in actions if action != "NO ACTION")


def create_index(table: Table, index: Index) -> str:
    unique = "UNIQUE " if index.unique else ""
    return f"CREATE {unique}INDEX {quoted(index.name)} ON {quoted(table.name)}({_column_list(index.columns)})"


def create_view(table: Table) -> str:
    """View `<table>_full`: rows with defaults filled in. Defaults inside an absent object stay NULL."""
    columns = []
    for column in table.columns.values():
        value = value_with_default(table, column)
        name = quoted(column.name)
        columns.append(name if value == name and column.name != ROWID else f"{value} AS {name}")
    return f"CREATE VIEW {quoted(table.name + '_full')} AS SELECT {', '.join(columns)} FROM {quoted(table.name)}"


def value_with_default(table: Table, column: Column) -> str:
    """SQL expression for the value that readers see."""
    name = quoted(column.name)
    if column.default is None:
        return name
    full = f"coalesce({name},{literal(column.default)})"
    inside = [group for group in table.sparse_objects if column.path[: len(group.path)] == group.path]
    if inside:  # the innermost object: if it is present, the outer ones are too
        full = f"CASE WHEN {_any_not_null([leaf.name for leaf in inside[-1].leaves])} THEN {full} END"
    return full


def _any_not_null(leaves: list[str]) -> str:
    """SQL test whether any column is not NULL. Nested as a balanced tree, because SQLite limits expression depth."""
    if len(leaves) == 1:
        return f"{quoted(leaves[0])} IS NOT NULL"
    half = len(leaves) // 2
    return f"({_any_not_null(leaves[:half])} OR {_any_not_null(leaves[half:])})"


def _column_list(names: tuple[str, ...]) -> str:
    return ",".join(map(quoted, names))
