"""Validate values with jsonschema-rs: linear-time patterns, formats as annotations only, no network access."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Any
from urllib.parse import quote

import jsonschema_rs

from ..model import ValidationError
from .canonical_json import canonical
from .contract_document import Document
from .contract_errors import Schema, join, steps
from .keywords import SCHEMA_KEYWORDS, SCHEMA_LIST_KEYWORDS, SCHEMA_MAP_KEYWORDS
from .pattern_matching import compile_pattern, name_pattern
from .unions import UNION_KEYWORDS, discriminator_of, tag_conditions

_URN = "urn:contract"
MAX_ERRORS = 20
MAX_MESSAGE_LENGTH = 300


class _PatternKeyword:
    def __init__(self, parent_schema: Schema, value: Any, schema_path: list[str | int]) -> None:
        self._pattern = compile_pattern(value)

    def validate(self, instance: Any) -> None:
        if isinstance(instance, str):
            self._pattern.check(instance)


class _UniqueItemsKeyword:
    """Takes linear time. That of jsonschema-rs needs minutes for 30,000 integers of more than 64 bits."""

    def __init__(self, parent_schema: Schema, value: Any, schema_path: list[str | int]) -> None:
        self._is_set = value

    def validate(self, instance: Any) -> None:
        if self._is_set and isinstance(instance, list) and len(set(map(canonical, instance))) < len(instance):
            raise ValueError("it has the same item twice")


class SchemaValidator:
    """Validates values against one schema. References resolve within the document."""

    def __init__(self, schema: Schema, document: Schema) -> None:
        self._document = Document(document, "")
        prepared = self._prepare(schema, _URN)
        registry = jsonschema_rs.Registry([(_URN, self._prepare(document, ""))]) if has_references(prepared) else None
        self._validator = jsonschema_rs.Draft202012Validator(
            prepared,
            registry=registry,
            offline=True,
            validate_formats=False,
            pattern_options=jsonschema_rs.RegexOptions(),
            keywords={"pattern": _PatternKeyword, "uniqueItems": _UniqueItemsKeyword},
        )
        self.is_valid = self._validator.is_valid

    def errors(self, value: Any, pointer: str) -> Iterator[ValidationError]:
        """Yield at most MAX_ERRORS validation errors. `pointer` is the location of the value in its row."""
        for error in islice(self._validator.iter_errors(value), MAX_ERRORS):
            where = join(pointer, *error.instance_path)
            if isinstance(error.kind, jsonschema_rs.ValidationErrorKind.Required):
                where = join(where, error.kind.property)
            is_short = len(error.message) <= MAX_MESSAGE_LENGTH
            message = error.message if is_short else error.message[: MAX_MESSAGE_LENGTH - 3] + "..."
            yield ValidationError(message, pointer=where)

    def _prepare(self, schema: Any, base: str) -> Any:
        """Copy a schema for jsonschema-rs: absolute references, translated patterns, no `x-` keywords."""
        if not isinstance(schema, dict):
            return schema
        copy: Schema = {}
        for name, value in schema.items():
            if name == "$ref":
                copy[name] = f"{base}#{quote(self._prepared_pointer(self._document.target(value)), safe='/$')}"
            elif name == "patternProperties":
                copy[name] = {name_pattern(pattern): self._prepare(inner, base) for pattern, inner in value.items()}
            elif name in SCHEMA_KEYWORDS:
                copy[name] = self._prepare(value, base)
            elif name in SCHEMA_LIST_KEYWORDS:
                copy[name] = [self._prepare(inner, base) for inner in value]
            elif name in SCHEMA_MAP_KEYWORDS:
                copy[name] = {key: self._prepare(inner, base) for key, inner in value.items()}
            elif name not in ("$id", "$schema", "contentSchema") and not name.startswith("x-"):
                copy[name] = value
        for name in schema.keys() & UNION_KEYWORDS:
            for number, condition in tag_conditions(self._document, schema, name).items():
                copy[name][number] = {"if": condition, "then": copy[name][number], "else": False}
        if (tag := discriminator_of(schema)) is not None:
            copy["required"] = list(dict.fromkeys([*schema.get("required", ()), tag]))
        return copy

    def _prepared_pointer(self, pointer: str) -> str:
        """The location of a schema in the copy, in which the alternatives with a tag have moved into `then`."""
        schema: Any = self._document.value
        prepared = ""
        rest = iter(steps(pointer))
        for keyword in rest:
            prepared = join(prepared, keyword)
            if keyword in SCHEMA_KEYWORDS or (step := next(rest, None)) is None:
                schema = schema[keyword]
                continue
            prepared = join(prepared, step)
            if keyword in UNION_KEYWORDS and int(step) in tag_conditions(self._document, schema, keyword):
                prepared = join(prepared, "then")
            schema = schema[keyword][int(step) if isinstance(schema[keyword], list) else step]
        return prepared


def has_references(schema: Any) -> bool:
    if isinstance(schema, dict):
        return isinstance(schema.get("$ref"), str) or any(map(has_references, schema.values()))
    return isinstance(schema, list) and any(map(has_references, schema))
