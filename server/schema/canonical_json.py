"""Canonical JSON (RFC 8785): equal values have equal text on every node and in every browser.

Numbers are IEEE 754 doubles. An integer that a double cannot represent is rejected, not rounded. The text may show
different digits for the same double: 2**60 is written as 1152921504606847000.
"""

from __future__ import annotations

from typing import Any

import msgspec
import rfc8785

#: Maximum nesting depth of a stored value.
MAX_DEPTH = 64
_MAX_EXACT_INTEGER = 2**53 - 1


class InvalidValue(ValueError):
    """The value cannot be stored. The message says why."""


class NotJson(InvalidValue):
    """The value cannot be represented as JSON, or the text is not valid JSON."""


def canonical(value: Any) -> str:
    """Serialise a value as RFC 8785 text. Raises NotJson."""
    try:
        return rfc8785.dumps(_as_doubles(value, MAX_DEPTH)).decode()
    except rfc8785.FloatDomainError:
        raise NotJson("infinity or NaN is not a JSON number") from None
    except (rfc8785.CanonicalizationError, UnicodeEncodeError) as error:
        if isinstance(error.__cause__ or error, UnicodeEncodeError):
            raise NotJson("a string with half of a surrogate pair cannot be stored") from None
        raise NotJson(f"not a JSON value: {error}") from None


def parse(text: str) -> Any:
    """Parse JSON text. Raises NotJson, also for NaN and lone surrogates, which json.loads accepts."""
    try:
        return msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError) as problem:
        raise NotJson(f"not a JSON text: {problem}") from None


def _as_doubles(value: Any, depth_left: int) -> Any:
    """A copy in which large integers are floats; rfc8785 rejects them all, and does not limit the depth."""
    if depth_left < 0:
        raise NotJson(f"arrays and objects are nested deeper than {MAX_DEPTH} levels")
    if isinstance(value, list | tuple):
        return [_as_doubles(item, depth_left - 1) for item in value]
    if isinstance(value, dict):
        return {name: _as_doubles(member, depth_left - 1) for name, member in value.items()}
    if not isinstance(value, int) or abs(value) <= _MAX_EXACT_INTEGER:
        return value
    try:
        nearest = float(value)
    except OverflowError:
        raise NotJson("the number is too large") from None
    # The digits that ECMAScript shows stand for the same double.
    if int(nearest) != value and rfc8785.dumps(nearest).decode() != str(value):
        raise NotJson(f"{str(value)[:40]} would lose digits as a JSON number; store it as a string")
    return nearest


def is_well_formed(text: str) -> bool:
    """Whether the text is free of lone surrogates, which UTF-8 cannot encode."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True
