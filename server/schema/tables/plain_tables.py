"""Describe the tables of a contract as an ordinary SQLite schema for exports, with original names and declared types.

Values are those that readers see, with defaults instead of NULL. `_rowid_` and the `_id` of a singleton are left out.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import Struct

from ...common.imported_schema import affinity
from ...common.sql_syntax import literal, quoted
from ..contract import Contract
from ..contract_column import Column, ColumnType
from ..contract_table import ROWID, Index, Table
from .table_ddl import actions_text, initial_text, value_with_default

#: SQL conditions for values that a column affinity would change, by stored type. SQLite compares text with numbers by
#: the same rules: numeric text compares as a number, and any other text is greater than every number.
IS_NUMERIC_TEXT = "typeof({0})='text' AND {0}<=CAST(9e999 AS REAL)"
IS_WHOLE_REAL = "typeof({0})='real' AND {0}=CAST({0} AS INTEGER)"
TO_NUMERIC = {"TEXT": IS_NUMERIC_TEXT, "ANY": f"{IS_WHOLE_REAL} OR {IS_NUMERIC_TEXT}"}
TO_INTEGERS = ("INTEGER", "NUMERIC")
#: Column types allowed in a STRICT table.
STRICT = frozenset({"INT", "INTEGER", "REAL", "TEXT", "BLOB", "ANY"})
CHANGED_BY_AFFINITY: dict[str, dict[str, str]] = {
    "TEXT": {"INTEGER": "{0} IS NOT NULL", "REAL": "{0} IS NOT NULL", "ANY": "typeof({0}) IN ('integer','real')"},
    "REAL": {
        "TEXT": IS_NUMERIC_TEXT,
        "INTEGER": "{0} IS NOT NULL",
        "ANY": f"typeof({{0}})='integer' OR {IS_NUMERIC_TEXT}",
    },
    "INTEGER": TO_NUMERIC,
    "NUMERIC": TO_NUMERIC,
    "BLOB": {},
}


class PlainColumn(Struct, frozen=True):
    """A column of an export. `value` is an SQL expression over the project's table, and `type` is its type. `altered`
    is an SQL condition for values that the declared type would change; empty if there are none."""

    name: str
    type: ColumnType
    value: str
    altered: str


class PlainTable(Struct, frozen=True):
    """A table of an export. `source` is its name in the project.

    `converts`: a declared type turns whole REAL values back into integers. `autoincrement`: the key is AUTOINCREMENT.
    `order`: the ORDER BY clause, for tables with rowids. `keeps_rowid`: the rowid is the only key, so it is preserved.
    """

    source: str
    name: str
    columns: tuple[PlainColumn, ...]
    indexes: tuple[str, ...]
    converts: bool
    autoincrement: bool
    order: str
    keeps_rowid: bool


def plain_name(table: Table) -> str:
    return table.name if table.original_name is None else table.original_name


def plain_tables(contract: Contract) -> list[PlainTable]:
    taken = {plain_name(table).lower() for table in contract.tables.values()}
    return [_plain_table(table, number, taken) for number, table in enumerate(contract.tables.values(), 1)]


def exported_columns(table: Table) -> list[Column]:
    """Columns to export. A table needs at least one column, so a table that holds only lists exports its key."""
    columns = list(table.columns.values())
    return [column for column in columns if not _is_hidden(table, column)] or columns


def create_plain(contract: Contract, table: Table, undeclared: Collection[str] = ()) -> str:
    """The CREATE TABLE statement. `undeclared` names the exported columns that must omit their declared type."""
    parts = [_column(table, column, column.original_name in undeclared) for column in exported_columns(table)]
    if not table.singleton and table.key != (ROWID,):
        parts.append(f"PRIMARY KEY({_column_list(table, table.key)}{' AUTOINCREMENT' if table.autoincrement else ''})")
    if table.primary:
        parts.append(f"PRIMARY KEY({_column_list(table, table.primary)})")
    parts += [
        f"UNIQUE({_column_list(table, index.columns)})" for index in table.indexes if _is_constraint(table, index)
    ]
    for link in table.foreign_keys:
        target = contract.tables[link.table]
        # A foreign key to a column that is not exported would make SQLite reject every write.
        if not any(_is_hidden(target, target.columns[name]) for name in link.target):
            names = f"{quoted(plain_name(target))}({_column_list(target, link.target)})"
            parts.append(f"FOREIGN KEY({_column_list(table, link.columns)}) REFERENCES {names}{actions_text(link)}")
    return f"CREATE TABLE {quoted(plain_name(table))}({', '.join(parts)}){_options(table)}"


def _options(table: Table) -> str:
    """Table options of the imported file. WITHOUT ROWID is dropped if there is no key or if the key may hold NULL."""
    keyed = table.key != (ROWID,) or (table.primary and all(table.columns[name].required for name in table.primary))
    kept = [word for word in table.options.split(", ") if word and (keyed or word != "WITHOUT ROWID")]
    return f" {', '.join(kept)}" if kept else ""


def _is_constraint(table: Table, index: Index) -> bool:
    """Whether a unique set is declared in the table. Others become named indexes."""
    return index.unique and index.name.startswith("_") and index.columns != table.primary


def _plain_table(table: Table, number: int, taken: Collection[str]) -> PlainTable:
    exported = exported_columns(table)
    name = plain_name(table)
    indexes = []
    for position, index in enumerate((index for index in table.indexes if not _is_constraint(table, index)), 1):
        # The primary key implies an index, and Sharelite adds indexes for references.
        refers = index.name.startswith("_") and any(link.columns == index.columns for link in table.foreign_keys)
        if index.columns != table.primary and not refers:
            own = index.name.startswith("_") or index.name.lower() in taken
            index_name = quoted(f"index_{number}_{position}" if own else index.name)
            kind = "UNIQUE INDEX" if index.unique else "INDEX"
            indexes.append(f"CREATE {kind} {index_name} ON {quoted(name)}({_column_list(table, index.columns)})")
    converts = any(column.type == "REAL" and _affinity(column) in TO_INTEGERS for column in exported)
    columns = []
    for column in exported:
        value = value_with_default(table, column)
        altered = CHANGED_BY_AFFINITY[_affinity(column)].get(column.type, "")
        columns.append(PlainColumn(column.original_name, column.type, value, altered.format(value)))
    order = "" if "WITHOUT ROWID" in _options(table) else " ORDER BY _rowid_"
    keeps_rowid = (
        bool(order) and table.key == (ROWID,) and all(column.original_name.lower() != ROWID for column in exported)
    )
    return PlainTable(
        table.name, name, tuple(columns), tuple(indexes), converts, table.autoincrement, order, keeps_rowid
    )


def _affinity(column: Column) -> str:
    return "BLOB" if column.declared is None else affinity(column.declared)


def _is_hidden(table: Table, column: Column) -> bool:
    return column.name == ROWID or (table.singleton and column.name == "_id")


def _column(table: Table, column: Column, undeclared: bool) -> str:
    own = "" if column.type == "ANY" else column.type
    is_autoincrement = table.autoincrement and column.name in table.key  # SQLite allows AUTOINCREMENT only on INTEGER
    declared = own if column.declared is None or undeclared or is_autoincrement else column.declared
    not_null = column.name in table.key or (column.required and not column.nullable and len(column.path) == 1)
    if "STRICT" in table.options and declared.upper() not in STRICT:
        declared = column.type
    text = " ".join(filter(None, [quoted(column.original_name), declared, "NOT NULL" if not_null else ""]))
    if column.initial is None and column.default is not None and len(column.path) == 1:
        # The value that readers of the project see. Defaults inside an object apply only if the object is present,
        # which SQL cannot express.
        return f"{text} DEFAULT ({literal(column.default)})"
    return text + initial_text(column)


def _column_list(table: Table, names: Sequence[str]) -> str:
    return ", ".join(quoted(table.columns[name].original_name) for name in names)
