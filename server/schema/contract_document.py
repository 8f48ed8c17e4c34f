"""The JSON document of a contract: size and depth limits, and local references. Remote references are never fetched."""

from __future__ import annotations

from typing import Any
from urllib.parse import unquote

from .canonical_json import NotJson, canonical
from .contract_errors import ContractErrors, Schema, join, steps

MAX_BYTES = 256 * 1024
MAX_DEPTH = 32

#: Keywords beside a `$ref` that may differ from the referenced schema. The outer value wins.
ANNOTATIONS = frozenset(
    "title description default examples deprecated readOnly writeOnly $comment format x-sql".split()
)
#: Keywords that determine the table layout. A conflict between a `$ref` and its target cannot be mapped to columns.
LAYOUT_KEYWORDS = frozenset(
    {"type", "properties", "additionalProperties", "patternProperties", "items", "prefixItems", "contentEncoding"}
)


class Document:
    """A contract document within the size and depth limits."""

    def __init__(self, value: Schema, text: str) -> None:
        self.value = value
        self.text = text

    @classmethod
    def from_value(cls, value: Any) -> Document:
        """Check the limits. Raises ContractInvalid if the document is too large, too deeply nested or not a JSON
        object."""
        errors = ContractErrors()
        if not isinstance(value, dict):
            errors.add("", f"a contract must be a JSON object, not {type(value).__name__}")
            errors.raise_if_any()
        _check_limits(value, errors)
        errors.raise_if_any()
        try:
            text = canonical(value)
        except NotJson as problem:
            errors.add("", str(problem))
            errors.raise_if_any()
        if len(text.encode()) > MAX_BYTES:
            errors.add("", f"the contract has {len(text.encode()):,} bytes, the limit is {MAX_BYTES:,}")
            errors.raise_if_any()
        return cls(value, text)

    def at(self, pointer: str) -> Any:
        """Return the value at a JSON pointer. Raises KeyError."""
        value: Any = self.value
        for step in steps(pointer):
            if isinstance(value, list) and step.isdecimal() and int(step) < len(value):
                value = value[int(step)]
            elif isinstance(value, dict) and step in value:
                value = value[step]
            else:
                raise KeyError(pointer)
        return value

    def target(self, ref: str) -> str:
        """Return the JSON pointer that a `$ref` refers to. Raises ValueError with the reason if it is not a local
        schema."""
        if not ref.startswith("#"):
            raise ValueError(f"{ref!r} is not in this document; remote references are never fetched")
        pointer = unquote(ref[1:])
        if pointer and not pointer.startswith("/"):
            raise ValueError(f"{ref!r} is an anchor; use a JSON pointer such as #/$defs/name")
        try:
            found = self.at(pointer)
        except KeyError:
            raise ValueError(f"{ref!r} does not exist in this document") from None
        if not isinstance(found, dict | bool):
            raise ValueError(f"{ref!r} does not name a schema")
        return pointer

    def resolve(self, schema: Any, pointer: str, errors: ContractErrors) -> tuple[Schema, str]:
        """Resolve the `$ref`s of a schema and merge in the keywords beside them. Returns the schema and its pointer.

        The references must have been checked already for missing targets and cycles (reference_graph.py).
        """
        siblings: Schema = {}
        here = pointer
        while isinstance(schema, dict) and "$ref" in schema:
            own = {name: value for name, value in schema.items() if name != "$ref"}
            siblings = merge_schemas(own, siblings, here, errors)
            here = self.target(schema["$ref"])
            schema = self.at(here)
        base = schema if isinstance(schema, dict) else ({} if schema else {"not": {}})
        return merge_schemas(base, siblings, here, errors) if siblings else base, here


def merge_schemas(inner: Schema, outer: Schema, pointer: str, errors: ContractErrors) -> Schema:
    """Combine two schemas into one that requires both. Annotations of the outer schema win."""
    merged = dict(inner)
    extra = {}
    for name, value in outer.items():
        if name == "x-sql" and name in inner:
            merged[name] = {**inner[name], **value}
        elif name == "required":
            merged[name] = list(dict.fromkeys([*inner.get(name, []), *value]))
        elif name not in inner or name in ANNOTATIONS or name.startswith("x-") or inner[name] == value:
            merged[name] = value
        elif name in LAYOUT_KEYWORDS:
            errors.add(join(pointer, name), f"`{name}` has another value beside a $ref to this schema")
        else:
            extra[name] = value
    if extra:
        merged["allOf"] = [*merged.get("allOf", []), extra]
    return merged


def _check_limits(root: Schema, errors: ContractErrors) -> None:
    """Check depth and approximate size iteratively, stopping at the first limit exceeded."""
    size = 0
    pending: list[tuple[Any, str, int]] = [(root, "", 1)]
    while pending:
        value, pointer, depth = pending.pop()
        if depth > MAX_DEPTH:
            errors.add(pointer, f"objects and arrays are nested deeper than {MAX_DEPTH} levels")
            return
        for name, item in value.items() if isinstance(value, dict) else enumerate(value):
            size += sum(len(text) if isinstance(text, str) else 1 for text in (name, item))
            if size > MAX_BYTES:
                errors.add("", f"the contract has more than {MAX_BYTES:,} bytes")
                return
            if isinstance(item, dict | list):
                pending.append((item, join(pointer, name), depth + 1))
