"""Canonical JSON (RFC 8785): equal values have equal text on every node and in every browser.

Numbers are IEEE 754 doubles. An integer that a double cannot represent is rejected, not rounded. The text may show
different digits for the same double: 2**60 is written as 1152921504606847000.
"""

from __future__ import annotations

import json
import math
from typing import Any

import msgspec

#: Maximum nesting depth of a stored value.
MAX_DEPTH = 64
_MAX_EXACT_INTEGER = 2**53


class InvalidValue(ValueError):
    """The value cannot be stored. The message says why."""


class NotJson(InvalidValue):
    """The value cannot be represented as JSON, or the text is not valid JSON."""


def canonical(value: Any) -> str:
    """Serialise a value as RFC 8785 text. Raises NotJson."""
    return _serialize(value, MAX_DEPTH)


def parse(text: str) -> Any:
    """Parse JSON text. Raises NotJson, also for NaN and lone surrogates, which json.loads accepts."""
    try:
        return msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError) as problem:
        raise NotJson(f"not a JSON text: {problem}") from None


def number(value: float) -> str:
    """Format a number like ECMAScript's Number.prototype.toString (RFC 8785 section 3.2.2.3)."""
    if not math.isfinite(value):
        raise NotJson(f"{value} is not a JSON number")
    if value == 0:
        return "0"
    mantissa, _, exponent = repr(abs(value)).partition("e")
    whole, _, fraction = mantissa.partition(".")
    digits = (whole + fraction).lstrip("0")
    point = len(whole) + int(exponent or 0) - (len(whole + fraction) - len(digits))
    digits = digits.rstrip("0")
    sign = "-" if value < 0 else ""
    # The decimal point comes after the first `point` digits (ECMA-262 section 6.1.6.1.20).
    count = len(digits)
    if count <= point <= 21:
        return sign + digits + "0" * (point - count)
    if 0 < point <= 21:
        return f"{sign}{digits[:point]}.{digits[point:]}"
    if -6 < point <= 0:
        return f"{sign}0.{'0' * -point}{digits}"
    rest = f".{digits[1:]}" if count > 1 else ""
    return f"{sign}{digits[0]}{rest}e{'+' if point > 0 else '-'}{abs(point - 1)}"


def _serialize(value: Any, depth_left: int) -> str:
    if depth_left < 0:
        raise NotJson(f"arrays and objects are nested deeper than {MAX_DEPTH} levels")
    if isinstance(value, str):
        return _string(value)
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    if isinstance(value, int):
        return _integer(value)
    if isinstance(value, float):
        return number(value)
    if isinstance(value, list | tuple):
        return "[" + ",".join(_serialize(item, depth_left - 1) for item in value) + "]"
    if isinstance(value, dict):
        return (
            "{"
            + ",".join(f"{_string(name)}:{_serialize(value[name], depth_left - 1)}" for name in _sorted_names(value))
            + "}"
        )
    raise NotJson(f"a {type(value).__name__} cannot be in a JSON value")


def _sorted_names(value: dict[Any, Any]) -> list[str]:
    """Sort names by UTF-16 code units (RFC 8785 section 3.2.3), which differs from code point order."""
    if not all(isinstance(name, str) for name in value):
        raise NotJson("the names in an object must be strings")
    if all(name.isascii() for name in value):
        return sorted(value)
    return sorted(value, key=lambda name: name.encode("utf-16-be", "surrogatepass"))


def _integer(value: int) -> str:
    if -_MAX_EXACT_INTEGER <= value <= _MAX_EXACT_INTEGER:
        return str(value)
    try:
        nearest = float(value)
    except OverflowError:
        raise NotJson("the number is too large") from None
    text = number(nearest)
    if int(nearest) != value and text != str(value):  # the digits that ECMAScript shows stand for the same double
        raise NotJson(f"{str(value)[:40]} would lose digits as a JSON number; store it as a string")
    return text


def _string(value: str) -> str:
    if not value.isascii() and not is_well_formed(value):
        raise NotJson("a string with half of a surrogate pair cannot be stored")
    return json.dumps(value, ensure_ascii=False)


def is_well_formed(text: str) -> bool:
    """Whether the text is free of lone surrogates, which UTF-8 cannot encode."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True
