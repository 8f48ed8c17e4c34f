"""Check that a contract uses only known JSON Schema keywords, and uses them correctly."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import jsonschema
import jsonschema_rs

from .contract_document import Document
from .contract_errors import ContractErrors, Schema, join
from .validation.pattern_matching import MAX_COMPILED_SIZE, name_pattern, read_pattern
from .validation.patterns import PatternRejected
from .vocabulary import KEYWORDS, TOP_KEYWORDS, UNSUPPORTED_KEYWORDS

DIALECT = "https://json-schema.org/draft/2020-12/schema"

SCHEMA_KEYWORDS = ("items", "additionalProperties", "propertyNames", "not", "if", "then", "else")
SCHEMA_LIST_KEYWORDS = ("allOf", "anyOf", "oneOf", "prefixItems")
SCHEMA_MAP_KEYWORDS = ("$defs", "properties", "patternProperties", "dependentSchemas")
MIN_MULTIPLE_OF = 1e-6


def check_keywords(document: Document, errors: ContractErrors) -> None:
    """Check that all schemas use only known keywords, correctly, and that references resolve."""
    dialect = document.value.get("$schema", DIALECT)
    if not isinstance(dialect, str) or dialect.rstrip("#") != DIALECT:
        errors.add("/$schema", f"must be JSON Schema 2020-12: {DIALECT}")
    for schema, pointer in walk_schemas(document.value, ""):
        _check(schema, pointer, document, errors)
    _compile_patterns(document, errors)
    # jsonschema-rs decides whether the document is valid, 50 times faster than jsonschema, because every project that
    # is opened parses its contract. jsonschema then explains the errors.
    if not _meta_validator().is_valid(document.value):
        meta = jsonschema.Draft202012Validator(jsonschema.Draft202012Validator.META_SCHEMA)
        for error in meta.iter_errors(document.value):
            errors.add(join("", *error.absolute_path), error.message[:300])


def walk_schemas(schema: Any, pointer: str) -> Iterator[tuple[Schema, str]]:
    """Yield each schema object at or below a location with its pointer. Skips anything that is not a schema."""
    if not isinstance(schema, dict):
        return
    yield schema, pointer
    for child, where in subschemas(schema, pointer):
        yield from walk_schemas(child, where)


def subschemas(schema: Schema, pointer: str) -> Iterator[tuple[Any, str]]:
    for name in SCHEMA_KEYWORDS:
        if name in schema:
            yield schema[name], join(pointer, name)
    for name in SCHEMA_LIST_KEYWORDS:
        if isinstance(schema.get(name), list):
            yield from ((child, join(pointer, name, number)) for number, child in enumerate(schema[name]))
    for name in SCHEMA_MAP_KEYWORDS:
        if isinstance(schema.get(name), dict):
            yield from ((child, join(pointer, name, key)) for key, child in schema[name].items())


def _check(schema: Schema, pointer: str, document: Document, errors: ContractErrors) -> None:
    known = {**KEYWORDS, **TOP_KEYWORDS} if pointer == "" else KEYWORDS
    for name, value in schema.items():
        where = join(pointer, name)
        if name in UNSUPPORTED_KEYWORDS and name not in known:
            errors.add(where, f"`{name}` {UNSUPPORTED_KEYWORDS[name]}")
        elif name not in known and not name.startswith("x-"):
            errors.add_unknown(where, name, known, "a known keyword")
        elif name == "x-sql" and pointer and not isinstance(value, dict):
            errors.add(where, "`x-sql` must be an object with options")
        elif name in ("$ref", "multipleOf"):
            _check_value(name, value, where, document, errors)
        elif name == "patternProperties" and isinstance(value, dict):
            for pattern in value:
                _check_value(name, pattern, join(where, pattern), document, errors)


def _compile_patterns(document: Document, errors: ContractErrors) -> None:
    """Check that the engine accepts the patterns. Stops before they become too large together."""
    sources: dict[str, str] = {}
    for schema, pointer in walk_schemas(document.value, ""):
        if isinstance(schema.get("pattern"), str):
            sources.setdefault(schema["pattern"], join(pointer, "pattern"))
        if isinstance(schema.get("patternProperties"), dict):
            for source in schema["patternProperties"]:
                sources.setdefault(source, join(pointer, "patternProperties", source))
    size = 0
    for source, pointer in sources.items():
        try:
            pattern = read_pattern(source)
            size += pattern.compiled_size
            if size > MAX_COMPILED_SIZE:
                advice = "replace counts such as \\p{L}{1,99} by + and `maxLength`"
                errors.add(pointer, f"the patterns of the contract are too large together; {advice}")
                return
            pattern.compile()
        except PatternRejected as problem:
            errors.add(pointer, str(problem))


def _check_value(name: str, value: Any, pointer: str, document: Document, errors: ContractErrors) -> None:
    try:
        if name == "patternProperties":
            name_pattern(value)
        elif name == "$ref" and isinstance(value, str):
            document.target(value)
        elif name == "multipleOf" and isinstance(value, float) and value < MIN_MULTIPLE_OF:
            errors.add(pointer, f"`multipleOf` must be at least {MIN_MULTIPLE_OF}: finer steps do not survive rounding")
    except (PatternRejected, ValueError) as problem:
        errors.add(pointer, str(problem))


@lru_cache(maxsize=1)
def _meta_validator() -> jsonschema_rs.Draft202012Validator:
    """`jsonschema_rs.meta` is not used, because it fetches the URL in a document's `$schema`."""
    return jsonschema_rs.Draft202012Validator({"$ref": DIALECT}, offline=True)
