"""Validate values with jsonschema-rs: linear-time patterns, formats as annotations only, no network access."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Any

import jsonschema_rs

from ..model import ValidationError
from .contract_errors import Schema, join
from .keywords import SCHEMA_KEYWORDS, SCHEMA_LIST_KEYWORDS, SCHEMA_MAP_KEYWORDS
from .patterns import engine_pattern

_URN = "urn:contract"
MAX_ERRORS = 20
MAX_MESSAGE_LENGTH = 300


class SchemaValidator:
    """Validates values against one schema. References resolve within the document."""

    def __init__(self, schema: Schema, document: Schema) -> None:
        self._patterns: dict[str, str] = {}
        prepared = self._prepare(schema, _URN)
        registry = jsonschema_rs.Registry([(_URN, self._prepare(document, ""))]) if has_references(prepared) else None
        self._validator = jsonschema_rs.Draft202012Validator(
            prepared,
            registry=registry,
            offline=True,
            validate_formats=False,
            pattern_options=jsonschema_rs.RegexOptions(),
        )
        self.is_valid = self._validator.is_valid

    def errors(self, value: Any, pointer: str) -> Iterator[ValidationError]:
        """Yield at most MAX_ERRORS validation errors. `pointer` is the location of the value in its row."""
        for error in islice(self._validator.iter_errors(value), MAX_ERRORS):
            where = join(pointer, *error.instance_path)
            if isinstance(error.kind, jsonschema_rs.ValidationErrorKind.Required):
                where = join(where, error.kind.property)
            yield ValidationError(self._message(error), pointer=where)

    def _message(self, error: jsonschema_rs.ValidationError) -> str:
        if isinstance(error.kind, jsonschema_rs.ValidationErrorKind.Pattern):
            return f"does not match the pattern {self._patterns[error.kind.pattern]}"
        return (
            error.message
            if len(error.message) <= MAX_MESSAGE_LENGTH
            else error.message[: MAX_MESSAGE_LENGTH - 3] + "..."
        )

    def _prepare(self, schema: Any, base: str) -> Any:
        """Copy a schema for jsonschema-rs: absolute references, translated patterns, no `x-` keywords."""
        if not isinstance(schema, dict):
            return schema
        copy: Schema = {}
        for name, value in schema.items():
            if name == "$ref":
                copy[name] = base + value
            elif name == "pattern":
                copy[name] = self._pattern(value)
            elif name == "patternProperties":
                copy[name] = {self._pattern(pattern): self._prepare(inner, base) for pattern, inner in value.items()}
            elif name in SCHEMA_KEYWORDS:
                copy[name] = self._prepare(value, base)
            elif name in SCHEMA_LIST_KEYWORDS:
                copy[name] = [self._prepare(inner, base) for inner in value]
            elif name in SCHEMA_MAP_KEYWORDS:
                copy[name] = {key: self._prepare(inner, base) for key, inner in value.items()}
            elif name not in ("$id", "$schema") and not name.startswith("x-"):
                copy[name] = value
        return copy

    def _pattern(self, pattern: str) -> str:
        text = engine_pattern(pattern)
        self._patterns[text] = pattern
        return text


def has_references(schema: Any) -> bool:
    if isinstance(schema, dict):
        return isinstance(schema.get("$ref"), str) or any(map(has_references, schema.values()))
    return isinstance(schema, list) and any(map(has_references, schema))
