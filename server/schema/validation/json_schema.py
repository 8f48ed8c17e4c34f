"""Validate values with jsonschema-rs: linear-time patterns, formats as annotations only, no network access."""

from __future__ import annotations

import hashlib
import json
import math
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property, lru_cache
from itertools import islice
from typing import Any, TypeVar

import jsonschema_rs
import msgspec

from ...common.model import ValidationError
from ...processes.budget import SizedCache
from ..canonical_json import canonical
from ..contract_document import ANNOTATIONS, Document
from ..contract_errors import Schema, join
from ..keywords import SCHEMA_KEYWORDS, SCHEMA_LIST_KEYWORDS, SCHEMA_MAP_KEYWORDS, walk_schemas
from ..tables.unions import UNION_KEYWORDS, discriminator_of, tag_conditions
from .pattern_matching import STATE_CACHE_BYTES, name_pattern, read_pattern
from .reference_graph import MAX_VISITS
from .validation_limits import INLINE_WORK, charge, other_process, spend, timed

T = TypeVar("T")

_IGNORED = ANNOTATIONS | {"$id", "$schema", "$defs", "contentSchema"}
MAX_ERRORS = 20
MAX_MESSAGE_LENGTH = 300
#: With a schema up to this weight, checking a value takes about as long as decoding it, and needs no limit.
LIGHT_WEIGHT = 8
#: Listing errors is this much more work than checking. jsonschema-rs collects all of them before it returns the first.
ERRORS_FACTOR = 10
#: Work for each byte of a schema that is compiled. Each column has its own copy of the schemas that it refers to.
COMPILE_FACTOR = 2
#: Work for compiling one pattern of `patternProperties`, and for each unit of its `compiled_size`.
NAME_PATTERN_WORK = 1000
NAME_PATTERN_FACTOR = 10
#: Memory of a compiled schema: for itself, and for each byte of its text (measured).
COMPILED_BYTES = 2000
COMPILED_FACTOR = 40
#: Only a light schema up to this memory stays compiled for as long as its contract is in use.
SMALL_COMPILED_BYTES = 8000

#: The compiled schemas of all contracts, by the hash of their text.
COMPILED = SizedCache[jsonschema_rs.Draft202012Validator](256 << 20)


class _PatternKeyword:
    def __init__(self, parent_schema: Schema, value: Any, schema_path: list[str | int]) -> None:
        self._source = value

    def validate(self, instance: Any) -> None:
        if isinstance(instance, str):
            read_pattern(self._source).check(instance)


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
        self._schema = schema
        self._document = Document(document, "")
        copy = _EngineSchema(schema, self._document)
        text = json.dumps(copy.value)
        spend(COMPILE_FACTOR * len(text) + sum(NAME_PATTERN_WORK + NAME_PATTERN_FACTOR * n for n in copy.pattern_sizes))
        self._hash = hashlib.sha256(text.encode()).digest()
        self._size = COMPILED_BYTES + COMPILED_FACTOR * len(text) + STATE_CACHE_BYTES * len(copy.pattern_sizes)
        compiled = COMPILED.get(self._hash, self._size, copy.compile)
        self._weight = _weight(schema, self._document)
        is_cheap = self._weight <= LIGHT_WEIGHT and self._size <= SMALL_COMPILED_BYTES
        self.is_valid: Callable[[Any], bool] = compiled.is_valid if is_cheap else self._is_valid_within_limits

    def errors(self, value: Any, pointer: str) -> Iterator[ValidationError]:
        """Yield at most MAX_ERRORS validation errors. `pointer` is the location of the value in its row."""
        return iter(self._within_limits(ERRORS_FACTOR, SchemaValidator._list_errors, value, pointer))

    def _is_valid_within_limits(self, value: Any) -> bool:
        return self._within_limits(1, SchemaValidator._check, value)

    def _within_limits(self, factor: int, method: Callable[..., T], value: Any, *more: Any) -> T:
        """Call a method here or, if it may take long, in another process. Raises Rejected, Unavailable."""
        work = factor * self._weight * len(value if isinstance(value, str) else msgspec.json.encode(value))
        allowed = spend(work)
        if work <= INLINE_WORK or (isolate := other_process()) is None:
            return timed(method, self, value, *more)
        schema, document = self._texts
        result: T
        arguments = (schema, document, method, value, *more)
        result, seconds = isolate(f"contract {hash(document)}", allowed, _call, arguments)
        charge(seconds)
        return result

    @cached_property
    def _texts(self) -> tuple[str, str]:
        return json.dumps(self._schema), sys.intern(json.dumps(self._document.value))

    def _compiled(self) -> jsonschema_rs.Draft202012Validator:
        return COMPILED.get(self._hash, self._size, lambda: _EngineSchema(self._schema, self._document).compile())

    def _check(self, value: Any) -> bool:
        return self._compiled().is_valid(value)

    def _list_errors(self, value: Any, pointer: str) -> list[ValidationError]:
        errors = []
        for error in islice(_causes(self._compiled().iter_errors(value)), MAX_ERRORS):
            where = join(pointer, *error.instance_path)
            if isinstance(error.kind, jsonschema_rs.ValidationErrorKind.Required):
                where = join(where, error.kind.property)
            is_short = len(error.message) <= MAX_MESSAGE_LENGTH
            message = error.message if is_short else error.message[: MAX_MESSAGE_LENGTH - 3] + "..."
            errors.append(ValidationError(message, pointer=where))
        return errors


class _EngineSchema:
    """A copy of a schema for jsonschema-rs: numbered references, translated patterns, no annotations."""

    def __init__(self, schema: Schema, document: Document) -> None:
        self._document = document
        #: The pointers that references lead to, and their numbers in the `$defs` of the copy.
        self._targets: dict[str, int] = {}
        #: The `compiled_size` of each pattern that jsonschema-rs compiles itself.
        self.pattern_sizes: list[int] = []
        self.value: Schema = self._prepare(schema)
        definitions: Schema = {}
        self.value["$defs"] = definitions
        while pending := list(self._targets)[len(definitions) :]:
            definitions |= {str(self._targets[each]): self._prepare(document.at(each)) for each in pending}

    def compile(self) -> jsonschema_rs.Draft202012Validator:
        return jsonschema_rs.Draft202012Validator(
            self.value,
            offline=True,
            validate_formats=False,
            pattern_options=jsonschema_rs.RegexOptions(dfa_size_limit=STATE_CACHE_BYTES),
            keywords={"pattern": _PatternKeyword, "uniqueItems": _UniqueItemsKeyword},
        )

    def _prepare(self, schema: Any) -> Any:
        if not isinstance(schema, dict):
            return schema
        copy: Schema = {}
        for name, value in schema.items():
            if name in _IGNORED or name.startswith("x-"):
                continue
            if name == "$ref":
                copy[name] = f"#/$defs/{self._targets.setdefault(self._document.target(value), len(self._targets))}"
            elif name == "patternProperties":
                copy[name] = {name_pattern(pattern): self._prepare(inner) for pattern, inner in value.items()}
                self.pattern_sizes += [read_pattern(pattern).compiled_size for pattern in value]
            elif name in SCHEMA_KEYWORDS:
                copy[name] = self._prepare(value)
            elif name in SCHEMA_LIST_KEYWORDS:
                copy[name] = [self._prepare(inner) for inner in value]
            elif name in SCHEMA_MAP_KEYWORDS:
                copy[name] = {key: self._prepare(inner) for key, inner in value.items()}
            else:
                copy[name] = value
        for name in schema.keys() & UNION_KEYWORDS:
            if (choices := _choices(copy[name])) is not None and canonical(copy.get("enum", choices)) == canonical(
                choices
            ):
                # The error of an `enum` lists the values.
                copy["enum"] = choices
                del copy[name]
                continue
            for number, condition in tag_conditions(self._document, schema, name).items():
                copy[name][number] = {"if": condition, "then": copy[name][number], "else": False}
        if (tag := discriminator_of(schema)) is not None:
            copy["required"] = list(dict.fromkeys([*schema.get("required", ()), tag]))
        return copy


def _choices(alternatives: list[Any]) -> list[Any] | None:
    """The values of a union of nothing but different constants, which is how a contract labels its choices."""
    if not all(isinstance(each, dict) and each.keys() == {"const"} for each in alternatives):
        return None
    values = [each["const"] for each in alternatives]
    return values if len(set(map(canonical, values))) == len(values) else None


def _call(schema: str, document: str, method: Callable[..., T], *arguments: Any) -> tuple[T, float]:
    """Runs in the other process. Returns the result and the processor time."""
    validator = _validator_for(schema, document)
    start = time.thread_time()
    return method(validator, *arguments), time.thread_time() - start


@lru_cache(maxsize=16)
def _validator_for(schema: str, document: str) -> SchemaValidator:
    return SchemaValidator(json.loads(schema), json.loads(document))


def _weight(schema: Schema, document: Document) -> int:
    """How many steps validation can take for one byte of a value. Recursive schemas can exceed this by a factor that
    `MAX_VISITS` limits."""
    references = Counter[str]()
    weights = [0]
    roots = [schema]
    for root in roots:
        for each, _ in walk_schemas(root, ""):
            weights.append(_own_weight(each))
            if "$ref" in each:
                target = document.target(each["$ref"])
                references[target] += 1
                if references[target] == 1:
                    roots.append(document.at(target))
    return min(sum(weights) * math.prod(references.values()), max(sum(weights), MAX_VISITS * max(weights)))


def _own_weight(schema: Schema) -> int:
    patterns = [*schema.get("patternProperties", ()), *([schema["pattern"]] if "pattern" in schema else ())]
    members = [schema.get(name, ()) for name in ("enum", "required", "dependentRequired", *SCHEMA_LIST_KEYWORDS)]
    members += schema.get("dependentRequired", {}).values()
    matching = sum(read_pattern(each).weight for each in patterns)
    return len(schema.keys() - ANNOTATIONS) + sum(map(len, members)) + matching


def _causes(errors: Iterable[jsonschema_rs.ValidationError]) -> Iterator[jsonschema_rs.ValidationError]:
    """Replace the error of a union with those of the one alternative that an object is meant to be (SPEC M14)."""
    kinds = jsonschema_rs.ValidationErrorKind
    for error in errors:
        meant = []
        if isinstance(error.kind, kinds.AnyOf | kinds.OneOfNotValid) and isinstance(error.instance, dict):
            depth = len(error.instance_path)
            meant = [inner for inner in error.kind.context if not any(_rules_out(each, depth) for each in inner)]
        yield from _causes(meant[0]) if len(meant) == 1 and meant[0] else [error]


def _rules_out(error: jsonschema_rs.ValidationError, depth: int) -> bool:
    """Whether an error shows that the object at this depth has another type or another tag than the alternative."""
    kinds = jsonschema_rs.ValidationErrorKind
    if len(error.instance_path) == depth:
        return isinstance(error.kind, kinds.Type | kinds.FalseSchema)
    return len(error.instance_path) == depth + 1 and isinstance(error.kind, kinds.Constant | kinds.Enum)


def has_references(schema: Any) -> bool:
    if isinstance(schema, dict):
        return isinstance(schema.get("$ref"), str) or any(map(has_references, schema.values()))
    return isinstance(schema, list) and any(map(has_references, schema))
