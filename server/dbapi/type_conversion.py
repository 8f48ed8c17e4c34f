"""Converts parameters to JSON and results to Python values, without loss (SPEC Q1)."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from datetime import date, datetime, time
from typing import Any

import msgspec

from ..common.json_values import INT64, SAFE_INTEGER, decode_sql_value, encode_sql_value
from ..common.model import Value
from .exceptions import DataError, ProgrammingError

Params = Sequence[Any] | Mapping[str, Any]
_TAGGED = frozenset({dict})


class OutOfRange(DataError, OverflowError):
    """An integer has more than 64 bits. Also an OverflowError, as in `sqlite3`."""


def encode(value: Any) -> Any:
    """Encode a parameter. Raises DataError for values that SQLite cannot store, ProgrammingError for other types."""
    if value is None:
        return None
    if isinstance(value, str):
        return _text(value)
    if type(value) is int and -SAFE_INTEGER < value < SAFE_INTEGER:
        return value
    if isinstance(value, int):
        if not -INT64 <= value < INT64:
            raise OutOfRange(f"the integer {value} has more than 64 bits")
        return encode_sql_value(int(value))
    if isinstance(value, float):  # NaN is NULL, as in SQLite
        return None if math.isnan(value) else encode_sql_value(float(value))
    if isinstance(value, bytes | bytearray | memoryview):
        return encode_sql_value(bytes(value))
    if isinstance(value, datetime):
        return value.isoformat(" ")
    if isinstance(value, date | time):
        return value.isoformat()
    raise ProgrammingError(
        f"a parameter cannot be of type {type(value).__name__!r}: None, int, float, str, bytes, date, time or datetime"
    )


def _text(value: str) -> str:
    try:
        value.encode()
    except UnicodeEncodeError as problem:
        raise DataError(f"a text is not Unicode: {problem}") from None
    return str(value)


def decode_rows(rows: list[list[Any]]) -> list[tuple[Value, ...]]:
    """Decode the rows of an answer."""
    return [tuple(row) if _TAGGED.isdisjoint(map(type, row)) else tuple(map(decode_sql_value, row)) for row in rows]


def bind_parameters(params: Params, count: int, names: Sequence[str | None] | None) -> list[Any] | dict[str, Any]:
    """Check and encode the parameters of a statement: `count` by position (`?`, `?1`), or those of `names`.

    Raises ProgrammingError if they do not match.
    """
    if isinstance(params, Mapping):
        if names is None and count:
            raise ProgrammingError(f"the statement has {count} parameters by position (?); a sequence is needed")
        expected = [name or f"?{index + 1}" for index, name in enumerate(names or ())]
        return {name: encode(_named_value(params, name)) for name in expected}
    if isinstance(params, str | bytes) or not (hasattr(params, "__getitem__") and hasattr(params, "__len__")):
        raise ProgrammingError(f"parameters are a sequence or a mapping, not {type(params).__name__!r}")
    named = [name for name in names or () if name is not None and not name.isdigit()]
    if named:
        raise ProgrammingError(f"the statement has parameters by name (:{named[0]}); a mapping is needed")
    if len(params) != count:
        raise ProgrammingError(f"the statement has {count} parameters, {len(params)} were given")
    values = params if isinstance(params, tuple | list) else [params[index] for index in range(count)]
    return [value if value is None or (type(value) is str and value.isascii()) else encode(value) for value in values]


def _named_value(params: Mapping[str, Any], name: str) -> Any:
    try:
        return params[name]  # not `in`: a defaultdict creates missing values
    except KeyError:
        raise ProgrammingError(f"the parameter :{name} has no value") from None


def encode_with_size(params: list[Any] | dict[str, Any]) -> tuple[msgspec.Raw, int]:
    """Encode parameters as JSON, and return their size in bytes."""
    encoded = msgspec.json.encode(params)
    return msgspec.Raw(encoded), len(encoded)
