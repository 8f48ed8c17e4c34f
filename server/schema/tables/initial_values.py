"""Convert an SQL DEFAULT to the contract's `x-sql.initial`."""

from __future__ import annotations

import re
from typing import Any

from ...common.errors import Rejected
from ...common.imported_schema import affinity
from ..canonical_json import NotJson, canonical, parse
from ..contract_column import INT_MAX, INT_MIN
from ..contract_errors import Schema

NUMBER = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?|[+-]?\.\d+([eE][+-]?\d+)?")
#: Numbers that SQLite and Python format identically.
SAME_FORMAT = re.compile(r"-?\d+|-?\d{1,7}\.\d{1,7}")
HEX = re.compile(r"([+-]?)(0[xX][0-9a-fA-F]{1,16})")
TEXT = re.compile(r"""'((?:[^']|'')*)'|"((?:[^"]|"")*)"|([^\W\d]\w*)""")
NOW = {
    "CURRENT_DATE": "date", "CURRENT_TIME": "time", "CURRENT_TIMESTAMP": "timestamp",
    "DATE('NOW')": "date", "TIME('NOW')": "time", "DATETIME('NOW')": "timestamp",
}  # fmt: skip


def initial_value(default: str, column: Schema) -> Any:
    """Convert a DEFAULT expression; None for NULL. Raises Rejected if a contract cannot express it."""
    value = _parse(default, column)
    try:
        reparsed = parse(canonical(value))
        canonical(reparsed)
    except NotJson as problem:
        raise Rejected("invalid", f"DEFAULT {default[:80]}: cannot be expressed in a contract: {problem}") from None
    if isinstance(reparsed, int) and not INT_MIN <= reparsed <= INT_MAX and column.get("type") != "number":
        raise Rejected("invalid", f"DEFAULT {default[:80]}: the integer has more than 64 bits")
    return value


def _parse(default: str, column: Schema) -> Any:
    text = default.strip()
    while text.startswith("(") and text.endswith(")"):
        text = text[1:-1].strip()
    if text.upper() == "NULL":
        return None
    if (now := "".join(text.upper().split())) in NOW:
        return {"now": NOW[now]}
    if text.upper() in ("TRUE", "FALSE"):
        return _apply_affinity(int(text.upper() == "TRUE"), column)
    if name := TEXT.fullmatch(text):  # SQLite treats a bare or quoted name as text
        single, double, bare = name.groups()
        return _apply_affinity(bare or (single or "").replace("''", "'") or (double or "").replace('""', '"'), column)
    if NUMBER.fullmatch(text):
        return _apply_affinity(_number(text), column)
    if (number := HEX.fullmatch(text)) and (value := int(number[2], 16)) <= INT_MAX:
        return _apply_affinity(-value if number[1] == "-" else value, column)
    raise Rejected(
        "invalid", f"DEFAULT {default}: use a literal value, CURRENT_DATE, CURRENT_TIME or CURRENT_TIMESTAMP"
    )


def _number(text: str) -> int | float:
    """Parse a number as SQLite does: REAL if it has a fraction, an exponent or more than 64 bits."""
    number = float(text)
    if set(text) & set(".eE") or abs(number) > 2**63:
        return number
    return int(text) if INT_MIN <= int(text) <= INT_MAX else number


def _apply_affinity(value: Any, column: Schema) -> Any:
    """Convert a literal as the column's type affinity would: `DEFAULT '10'` on an INTEGER column is a number."""
    declared = column.get("x-sql", {}).get("declared", "")
    kind = column.get("type")
    numeric = bool(declared) and affinity(declared) == "NUMERIC"
    if isinstance(value, str) and (numeric or kind in ("integer", "number")) and NUMBER.fullmatch(value.strip()):
        value = _number(value.strip())
    if isinstance(value, float) and (numeric or kind == "integer") and abs(value) < 2**63 and value.is_integer():
        return int(value)
    if isinstance(value, int | float) and kind == "string" and "contentEncoding" not in column:
        printed = str(value + 0)  # + 0 turns -0.0 into 0.0
        return printed if SAME_FORMAT.fullmatch(printed) else value
    return value
