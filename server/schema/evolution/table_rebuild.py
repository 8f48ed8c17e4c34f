"""Rebuild a table by copying its rows, for changes that ALTER TABLE cannot make: keys, references, types and defaults.

A value that the new type cannot hold becomes NULL. If a default is removed or changed, the old default is written into
the rows that used it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...common.imported_schema import affinity
from ...common.sql_syntax import literal, quoted
from ..contract_column import SCALARS, Column
from ..contract_table import ROWID, Table
from ..tables.table_ddl import create_table, value_with_default

_PREFIX = "_new."
_INFINITY = "9e999"
_TIME_FORMATS = {"date": "%Y-%m-%d", "time": "%H:%M:%S", "timestamp": "%Y-%m-%d %H:%M:%S"}


def conversion_sql(value: str, old: Column, new: Column) -> str:
    """Return an SQL expression that converts `value` from the old column's type to the new one; NULL if that would lose
    information.

    Every node and browser evaluates it, as part of a schema change. It relies on SQLite's comparison of a number with a
    text: `CAST(value AS REAL)=value` is true for '3.20' and false for '3 m'.
    """
    if old.has_same_type(new):
        return value
    if "base64" in (old.form, new.form):
        blob = f"CASE WHEN TYPEOF({value})='blob' THEN {value} END"
        return blob if "any" in (old.form, new.form) else "NULL"
    if new.form == "json":
        return _to_json(value, old, new)
    if old.form == "json":
        scalar = replace(old, type="ANY", form="plain", kinds=SCALARS - {"boolean"})
        return conversion_sql(_from_json(value), scalar, new)
    if new.form == "boolean":
        return f"CASE WHEN {value} IN (1,'1','true') THEN 1 WHEN {value} IN (0,'0','false') THEN 0 END"
    if new.type == "ANY":
        if old.type == "TEXT" and new.declared and affinity(new.declared) in ("INTEGER", "NUMERIC"):
            return f"CASE WHEN CAST({value} AS NUMERIC)={value} THEN CAST({value} AS NUMERIC) ELSE {value} END"
        return value
    # Postal codes and telephone numbers are texts, even if they have only digits.
    is_number = f"{value} NOT GLOB '[+0][0-9]*'"
    if new.type == "INTEGER":
        whole = f"CAST(CAST({value} AS NUMERIC) AS INTEGER)"
        return f"CASE WHEN {whole}={value} AND {is_number} THEN {whole} END"
    if new.type == "REAL":  # SQLite reads '1e999' as infinity, which JSON does not have
        number = f"CAST({value} AS REAL)"
        finite = f"NULLIF(NULLIF({number},{_INFINITY}),-{_INFINITY})"
        return f"CASE WHEN {number}={value} AND {is_number} THEN {finite} END"
    text = _number_text(value, old)
    if old.type != "ANY":
        return text
    return f"CASE WHEN TYPEOF({value})='text' THEN {value} WHEN TYPEOF({value}) IN ('integer','real') THEN {text} END"


def _number_text(value: str, column: Column) -> str:
    """Format a number or boolean like JSON: 3 instead of 3.0, true instead of 1."""
    whole = f"CAST({value} AS INTEGER)"
    text = f"CASE WHEN {whole}={value} THEN CAST({whole} AS TEXT) ELSE CAST({value} AS TEXT) END"
    if "boolean" in column.kinds:
        text = f"CASE WHEN {value}=1 THEN 'true' WHEN {value}=0 THEN 'false' ELSE {text} END"
    return text


def _to_json(value: str, old: Column, new: Column) -> str:
    """Convert a scalar to JSON text: as it is if the new type allows that, otherwise as the only item of a list."""
    types = new.schema.get("type", [*SCALARS])
    allowed = {types} if isinstance(types, str) else set(types)
    if "number" in allowed:
        allowed.add("integer")
    if old.form == "any" or not (old.kinds <= allowed or "array" in allowed):
        return "NULL"
    # RFC 8785 writes exponents in another way than SQLite.
    number = f"CASE WHEN {_number_text(value, old)} NOT GLOB '*e[+-]*' THEN {_number_text(value, old)} END"
    text = f"CASE WHEN TYPEOF({value})='text' THEN JSON_QUOTE({value}) ELSE {number} END"
    return text if old.kinds <= allowed else f"'['||{text}||']'"


def _from_json(value: str) -> str:
    """The scalar in a JSON text, or in the only item of its list."""
    path = f"CASE WHEN JSON_ARRAY_LENGTH({value})=1 THEN '$[0]' ELSE '$' END"
    kind = f"JSON_TYPE({value},{path})"
    item = f"CASE WHEN {kind} IN ('true','false') THEN {kind} ELSE JSON_EXTRACT({value},{path}) END"
    return f"CASE WHEN JSON_VALID({value}) AND {kind} NOT IN ('array','object') THEN {item} END"


def can_rebuild(old: Table, new: Table) -> bool:
    """Whether every old row can be copied, which requires that the old table has all columns of the new key.

    The exception is a new integer key beside the columns of the old one: SQLite numbers the rows.
    """
    same_kind = old.singleton == new.singleton and (old.parent is None) == (new.parent is None)
    is_integer = [(column.type, column.form) for column in new.key_columns] == [("INTEGER", "plain")]
    is_numbered = is_integer and all(name in new.columns or name == ROWID for name in old.key)
    return same_kind and (is_numbered or all(name in old.columns for name in new.key))


def rebuild(old: Table, new: Table) -> list[str]:
    target = quoted(_PREFIX + new.name)
    name = quoted(new.name)
    values = upgraded_values(old, new, {name: name for name in old.columns})
    columns = ", ".join(map(quoted, values))
    order = ", ".join(map(quoted, old.key))
    steps = [create_table(new, _PREFIX + new.name)]
    if old.autoincrement and new.autoincrement:  # keys of deleted rows are not reused
        sequence = f'SELECT {literal(_PREFIX + new.name)},"seq" FROM "sqlite_sequence" WHERE "name"={literal(old.name)}'
        steps.append(f'INSERT INTO "sqlite_sequence"("name","seq") {sequence}')
    return [
        *steps,
        f"INSERT INTO {target}({columns}) SELECT {', '.join(values.values())} FROM {name} ORDER BY {order}",
        f"DROP TABLE {name}",
        f"ALTER TABLE {target} RENAME TO {name}",
    ]


def upgraded_values(old: Table, new: Table, names: Mapping[str, str]) -> dict[str, str]:
    """SQL expressions for the columns of a new row, given the old one. `names`: the old names of the kept columns."""
    values = {}
    now = datetime.now(UTC)  # a literal, so that all nodes and browsers store the same time
    for column in new.columns.values():
        before = old.columns.get(names.get(column.name, ""))
        if before is not None:
            value = conversion_sql(value_before_upgrade(old, before, column), before, column)
            same = before.has_same_default(column) or column.default is None
            values[column.name] = value if same else f"nullif({value},{literal(column.default)})"
        elif column.has_time_default:
            values[column.name] = literal(now.strftime(_TIME_FORMATS[column.initial["now"]]))
        elif column.initial is not None and column.name not in new.key:
            values[column.name] = literal(column.to_stored(column.initial))
    return values


def value_before_upgrade(table: Table, old: Column, new: Column) -> str:
    """SQL expression for the value to convert: if the default changes, the old one counts as a value."""
    return quoted(old.name) if old.has_same_default(new) else value_with_default(table, old)
