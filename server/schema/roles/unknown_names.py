"""The rejections for names in an edit. A hidden name must get exactly the same one as a name that does not exist."""

from __future__ import annotations

from ...common.errors import Rejected
from ...common.json_values import encode_value
from ...common.model import Key, ValidationError


def unknown_table(name: str) -> Rejected:
    error = ValidationError("unknown table", name)
    return Rejected("invalid", f"there is no table {name!r} in the contract", (error,))


def unknown_column(table: str, key: Key, name: str) -> Rejected:
    why = f"{table} has no column {name!r}"
    error = ValidationError(why, table, [encode_value(value) for value in key], "/" + name.replace(".", "/"))
    return Rejected("invalid", why, (error,))
