"""A property that is stored in its own column: type, accepted values and the meaning of NULL."""

from __future__ import annotations

import base64
import binascii
import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal

from ..common.model import Value
from .canonical_json import InvalidValue, canonical, is_well_formed, parse
from .contract_errors import Schema, join

ColumnType = Literal["TEXT", "INTEGER", "REAL", "BLOB", "ANY"]
#: How a stored cell converts to JSON. `plain`: unchanged. `boolean`: 0 or 1. `json`: canonical JSON text. `base64`:
#: bytes as base64 text. `any`: unchanged, except that bytes become `{"$b": base64}`.
Form = Literal["plain", "boolean", "json", "base64", "any"]

SCALARS = frozenset({"string", "integer", "number", "boolean"})
_TYPES: dict[str, ColumnType] = {"string": "TEXT", "integer": "INTEGER", "number": "REAL", "boolean": "INTEGER"}
INT_MIN = -(2**63)
INT_MAX = 2**63 - 1


@dataclass(frozen=True, slots=True)
class Column:
    """A column. `kinds` are the accepted JSON types without null. `default` is the stored value that NULL stands for.

    `nullable` means that `type` includes null, or that the property is required and accepts any value. NULL then reads
    as null if the property is required. Otherwise it reads as an absent property, because a stored JSON null cannot be
    distinguished from a missing value.
    A nullable property needs NULL for null, so its default is stored in new rows, as `stored_default`.

    Hidden columns (`_id`, `_order`, `_parent.*`) are not properties and have an empty `path`.
    """

    name: str
    path: tuple[str, ...]
    type: ColumnType
    form: Form
    kinds: frozenset[str]
    schema: Schema
    location: str
    nullable: bool = False
    required: bool = False
    default: Value = None
    stored_default: Value = None

    @property
    def needs_value(self) -> bool:
        """Whether the surrounding object is invalid while this column is NULL."""
        return self.required and self.default is None and not self.nullable

    @property
    def original_name(self) -> str:
        """Original column name in the imported file, or the current name."""
        return str(self.schema.get("x-sql", {}).get("name", self.name))

    @property
    def declared(self) -> str | None:
        """Declared type in the imported file, if it differs from the type that Sharelite declares."""
        declared: str | None = self.schema.get("x-sql", {}).get("declared")
        return declared

    @property
    def initial(self) -> Any:
        """Value that SQL stores if an INSERT omits the column: a literal, or {"now": "date" | "time" | "timestamp"}."""
        return self.schema.get("x-sql", {}).get("initial", self.stored_default)

    @property
    def former_names(self) -> tuple[str, ...]:
        """Former names of the property, without those of the objects around it."""
        return former_names(self.schema.get("x-sql", {}))

    @property
    def shared_text(self) -> str | None:
        """`plain` or `rich` if the property is a shared text."""
        kind: str | None = self.schema.get("x-sql", {}).get("sharedText")
        return kind

    @property
    def has_time_default(self) -> bool:
        """Whether SQL stores the current time if an INSERT omits the column."""
        return isinstance(self.initial, dict)

    @property
    def type_name(self) -> str:
        """The accepted JSON types, for people."""
        return " or ".join(sorted(self.kinds)) if self.form == "plain" else self.form

    def has_same_type(self, other: Column) -> bool:
        return (self.type, self.form) == (other.type, other.form)

    def has_same_default(self, other: Column) -> bool:
        return (self.default, type(self.default)) == (other.default, type(other.default))

    @property
    def pointer(self) -> str:
        """JSON pointer of the property within its row."""
        return join("", *(self.path or (self.name,)))

    def to_stored(self, value: Any) -> Value:
        """Convert a value received from a client to its stored form. Raises InvalidValue."""
        if value is None:
            return None
        if self.form == "plain":
            return CONVERTERS[self.type](value, self.kinds)
        if self.form == "boolean":
            if isinstance(value, int | float) and value in (0, 1):
                return int(value)
            raise InvalidValue(f"must be true or false, not {describe_value(value)}")
        if self.form == "json":
            parsed = json_value(value)
            return None if parsed is None else canonical(parsed)
        if isinstance(value, bytes):
            return value
        if self.form == "any":
            return to_scalar(value, SCALARS)
        raise InvalidValue(f"must be bytes, not {describe_value(value)}")

    def from_tree(self, value: Any) -> Value:
        """Convert a JSON property value, with base64 as text, to its stored form. Raises InvalidValue."""
        if value is None:
            return None
        if self.form == "json":
            return canonical(value)
        if self.form == "any" and isinstance(value, dict):
            if value.keys() != {"$b"} or not isinstance(value["$b"], str):
                raise InvalidValue('must not be an object, except {"$b": "<base64>"} for bytes')
            return _from_base64(value["$b"])
        if self.form == "base64" and isinstance(value, str):
            return _from_base64(value)
        return self.to_stored(value)

    def to_tree(self, value: Value) -> Any:
        """Convert a stored, non-NULL cell to a JSON property value. Raises InvalidValue if SQL stored something that
        JSON cannot represent."""
        if value in (0, 1) and (self.form == "boolean" or (self.type == "ANY" and "boolean" in self.kinds)):
            return bool(value)
        if self.form == "json":
            return json_value(value)
        if isinstance(value, bytes):
            if self.form not in ("base64", "any"):
                raise InvalidValue("this property cannot hold bytes")
            text = base64.b64encode(value).decode()
            return text if self.form == "base64" else {"$b": text}
        return value


def former_names(sql: Schema) -> tuple[str, ...]:
    """The names in `x-sql.renamedFrom`."""
    option = sql.get("renamedFrom", ())
    return (option,) if isinstance(option, str) else tuple(option)


def column_type(kinds: frozenset[str], schema: Schema) -> tuple[ColumnType, Form]:
    """Choose the column type and form. `kinds` excludes null. SQLite cannot tell true from 1, so their union is
    JSON."""
    if accepts_any(schema):
        return "ANY", "any"
    if not kinds or not kinds <= SCALARS or ("boolean" in kinds and kinds & {"integer", "number"}):
        return "TEXT", "json"
    if schema.get("contentEncoding") == "base64" and kinds == {"string"}:
        return "BLOB", "base64"
    if kinds == {"integer", "number"}:
        return "REAL", "plain"
    if len(kinds) > 1:
        return "ANY", "plain"
    (kind,) = kinds
    return _TYPES[kind], "boolean" if kind == "boolean" else "plain"


def accepts_any(schema: Schema) -> bool:
    """Whether `x-sql.any` lets the column hold every SQLite value."""
    sql = schema.get("x-sql")
    return isinstance(sql, dict) and sql.get("any") is True


def json_value(value: Value) -> Any:
    if not isinstance(value, str):
        raise InvalidValue(f"must be JSON text, not {describe_value(value)}")
    return parse(value)


def describe_value(value: Any) -> str:
    """Format a value for an error message, in at most 80 characters."""
    if isinstance(value, bytes):
        return f"{len(value):,} bytes"
    if isinstance(value, int) and not isinstance(value, bool) and abs(value) > INT_MAX:
        return "an integer of more than 64 bits"
    text = "null" if value is None else "true" if value is True else "false" if value is False else repr(value)
    return text if len(text) <= 80 else text[:77] + "..."


def to_text(value: Any, kinds: frozenset[str]) -> str:
    if not isinstance(value, str):
        raise InvalidValue(f"must be a string, not {describe_value(value)}")
    if not value.isascii() and not is_well_formed(value):
        raise InvalidValue("the string contains half of a surrogate pair")
    return value


def to_integer(value: Any, kinds: frozenset[str]) -> int:
    """Accepts 3.0, which is an integer in JSON Schema."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if not isinstance(value, int) or isinstance(value, bool):
        raise InvalidValue(f"must be an integer, not {describe_value(value)}")
    if not INT_MIN <= value <= INT_MAX:
        raise InvalidValue(f"must be an integer of at most 64 bits, not {describe_value(value)}")
    return int(value)


def to_real(value: Any, kinds: frozenset[str]) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise InvalidValue(f"must be a number, not {describe_value(value)}")
    try:
        number = float(value)
    except OverflowError:
        number = math.inf
    if not math.isfinite(number):
        raise InvalidValue("must be a finite number")
    return number or 0.0  # store -0.0 as 0.0, so that equal rows have equal digests


def to_scalar(value: Any, kinds: frozenset[str]) -> Value:
    """A value of a union of scalar types. The value determines its storage type."""
    if isinstance(value, str) and "string" in kinds:
        return to_text(value, kinds)
    if isinstance(value, bool) and "boolean" in kinds:
        return int(value)
    if isinstance(value, int) and not isinstance(value, bool):
        if kinds & {"integer", "number"}:
            return to_integer(value, kinds)
        if "boolean" in kinds and value in (0, 1):
            return value
    if isinstance(value, float) and "number" in kinds:
        return to_real(value, kinds)
    if isinstance(value, float) and "integer" in kinds:
        return to_integer(value, kinds)
    raise InvalidValue(f"must be {' or '.join(sorted(kinds))}, not {describe_value(value)}")


def _from_base64(value: str) -> bytes:
    try:
        return base64.b64decode(value, validate=True)
    except (binascii.Error, ValueError):
        raise InvalidValue("the string is not base64 (RFC 4648 section 4)") from None


CONVERTERS: dict[str, Callable[[Any, frozenset[str]], Value]] = {
    "TEXT": to_text, "INTEGER": to_integer, "REAL": to_real, "ANY": to_scalar,
}  # fmt: skip
