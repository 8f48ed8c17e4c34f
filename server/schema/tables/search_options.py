"""Read the `x-sql.fulltext` and `x-sql.spatial` options of a table: the columns of its search indexes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..contract_column import Column
from ..contract_errors import ContractErrors, Schema, join

Columns = Mapping[str, Column]
#: Two or three numbers are a point; four or six are a box.
COORDINATE_COUNTS = frozenset({2, 3, 4, 6})


def fulltext_columns(sql: Schema, columns: Columns, location: str, errors: ContractErrors) -> tuple[str, ...]:
    """`sql` holds the table's `x-sql` options, and `location` is their location. `true` selects all text columns."""
    names = _names(sql, "fulltext", columns, [name for name, column in columns.items() if _is_text(column)])
    for name in names:
        if name not in columns or not (_is_text(columns[name]) or columns[name].form == "json"):
            errors.add(join(location, "fulltext"), f"fulltext: {name!r} is not a text property")
    return names


def spatial_columns(sql: Schema, columns: Columns, location: str, errors: ContractErrors) -> tuple[str, ...]:
    names = _names(sql, "spatial", columns, [])
    found = [columns[name] for name in names if name in columns]
    geometry = len(names) == 1 and [column.form for column in found] == ["json"]
    numeric = all(column.type in ("REAL", "INTEGER") and column.form == "plain" for column in found)
    numbers = len(names) in COORDINATE_COUNTS and len(found) == len(names) and numeric
    if (names or sql.get("spatial")) and not geometry and not numbers:
        message = "spatial: must name 2 or 3 numbers (a point), 4 or 6 numbers (a box) or one GeoJSON geometry"
        errors.add(join(location, "spatial"), message)
    return names


def _names(sql: Schema, keyword: str, columns: Columns, default: list[str]) -> tuple[str, ...]:
    """Names given by the table, or columns marked with the option."""
    option: Any = sql.get(keyword, [])
    if not isinstance(option, list):
        option = default if option is True else [option] if isinstance(option, str) else []
    marked = [name for name, column in columns.items() if column.schema.get("x-sql", {}).get(keyword) is True]
    return tuple(dict.fromkeys([*map(str, option), *marked]))


def _is_text(column: Column) -> bool:
    return column.type == "TEXT" and column.form == "plain"
