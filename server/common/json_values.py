"""Encodes SQLite values as JSON, and decodes values and commits (docs/protocol.md).

NULL, text and most numbers are plain JSON. Three forms cover the rest: `{"$i": "..."}` is an integer beyond 2^53,
`{"$r": 3}` a REAL with an integral value in a column without a fixed type, `{"$b": "<base64>"}` a blob.
"""

from __future__ import annotations

import base64
import binascii
import math
from typing import Any

import msgspec

from .model import Base, Change, Commit, MergeSource, MutationId, NameChanges, Row, Unreverted, Value

SAFE_INTEGER = 2**53
INT64 = 2**63


def decode_value(value: Any) -> Any:
    """Decode one value. Raises ValueError."""
    kind = type(value)
    if kind is str or value is None or kind is bool:
        return value
    if kind is int:
        if not -INT64 <= value < INT64:
            raise ValueError("an integer has at most 64 bits")
        return value
    if kind is float:
        if value - value != 0.0:
            raise ValueError("NaN and infinities cannot be stored")
        return value
    if kind is dict and len(value) == 1:
        ((tag, inner),) = value.items()
        return _tagged(tag, inner)
    raise ValueError('a value must be null, a string, a number, {"$i"}, {"$r"} or {"$b"}')


def _tagged(tag: str, inner: Any) -> Value:
    if tag == "$i" and isinstance(inner, str) and len(inner) <= 20:
        number = int(inner)
        if -INT64 <= number < INT64:
            return number
        raise ValueError("an integer has at most 64 bits")
    if tag == "$r" and isinstance(inner, int | float) and not isinstance(inner, bool):
        if isinstance(inner, int) and abs(inner) > 2**1000:
            raise ValueError("NaN and infinities cannot be stored")
        return float(inner)
    if tag == "$b" and isinstance(inner, str):
        try:
            return base64.b64decode(inner, validate=True)
        except binascii.Error:
            raise ValueError("$b: is not base64") from None
    raise ValueError(f"{tag}: is not a known type of value")


def encode_value(value: Value, any_column: bool = True) -> Any:
    """Encode one value. `any_column`: the column type does not tell whether a number is REAL."""
    kind = type(value)
    if kind is str or value is None:
        return value
    if kind is int:
        return value if -SAFE_INTEGER < value < SAFE_INTEGER else {"$i": str(value)}  # type: ignore[operator]
    if kind is float:
        return {"$r": value} if any_column and value.is_integer() else value  # type: ignore[union-attr]
    if kind is bool:  # in the key of a rejected operation, before the contract has converted it
        return value
    return {"$b": base64.b64encode(value).decode()}  # type: ignore[arg-type]


def decode_sql_value(value: Any) -> Any:
    """Like `decode_value`, but accepts `{"$r": "inf"}`: SQL can use infinities, which cannot be stored."""
    match value:
        case {"$r": "inf" | "-inf" as infinite}:
            return float(infinite)
    return decode_value(value)


def encode_sql_value(value: Value) -> Any:
    """Like `encode_value`, but accepts infinities, and a REAL is always written with a fraction or exponent: `3.0`."""
    if type(value) is float:
        return {"$r": str(value)} if math.isinf(value) else value
    return encode_value(value)


def commit_from_json(raw: dict[str, Any], cursor: str | None = None) -> Commit:
    """Decode a commit from parsed JSON."""
    return Commit(
        version=raw["v"],
        at=raw["at"],
        by=raw["by"],
        by_name=raw.get("by_name"),
        kind=raw["kind"],
        changes=tuple([_change(change) for change in raw["changes"]]),
        id=MutationId(*raw["id"]) if "id" in raw else None,
        tag=raw.get("tag"),
        skipped=tuple(raw.get("skipped", ())),
        contract=raw.get("contract"),
        contract_hash=raw.get("contract_hash"),
        contract_number=raw.get("contract_number", 0),
        steps=tuple(raw.get("steps", ())),
        names=NameChanges(**raw.get("names", {})),
        base=_base(raw["base"]) if "base" in raw else None,
        restored=raw.get("restored"),
        source=MergeSource(**raw["source"]) if "source" in raw else None,
        moves=tuple(map(tuple, raw.get("moves", ()))),
        unreverted=tuple([msgspec.convert(each, Unreverted) for each in raw.get("unreverted", ())]),
        cursor=cursor,
    )


def _base(raw: dict[str, Any]) -> Base:
    return Base(raw["hash"], raw["size"], int(raw["row_digest"], 16), raw.get("snapshot", False))


def _change(change: list[Any]) -> Change:
    op, table, key, *rows = change
    new, old = (*rows, None)[:2]
    return Change(op, table, tuple(map(decode_value, key)), _cells(new), _cells(old))


def _cells(cells: dict[str, Any] | None) -> Row | None:
    return None if cells is None else {column: decode_value(value) for column, value in cells.items()}


def decoded_size(text: bytes | str) -> int:
    """Estimate the bytes of memory that a JSON text needs with its decoded values, without decoding it. `[],` takes 3
    bytes as text and 64 as a list."""
    values = sum(map(text.count, b",[{")) if isinstance(text, bytes) else sum(map(text.count, ",[{"))
    return 3 * len(text) + 48 * values
