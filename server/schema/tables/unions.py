"""Read `anyOf` and `oneOf`, with which Pydantic and Zod write optional values, literals and unions of models.

The browser client must come to the same results, in contract/unions.ts.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ..canonical_json import canonical
from ..contract_document import ANNOTATIONS, LAYOUT_KEYWORDS, Document, merge_schemas
from ..contract_errors import ContractErrors, Schema, join

UNION_KEYWORDS = ("anyOf", "oneOf")
MAX_VARIANTS = 100
#: Keywords that apply other schemas to the same value. They might reject null.
_CONDITIONS = frozenset({"allOf", "anyOf", "oneOf", "not", "if"})
_NULL: Schema = {"type": "null"}


class _Accepted(NamedTuple):
    """The JSON types and the values that a schema accepts at most. None: any."""

    types: list[str] | None
    values: list[Any] | None


class SchemaResolver:
    """Brings schemas into the form that determines the table layout. `used` holds the locations of all `x-sql` keywords
    that became part of a result."""

    def __init__(self, document: Document, errors: ContractErrors) -> None:
        self._document = document
        self._errors = errors
        self.used: set[str] = set()
        #: By `id` of the schema. The entry keeps the schema alive, so that its `id` is not reused.
        self._accepted: dict[int, tuple[Any, _Accepted]] = {}

    def resolve(self, schema: Any, location: str) -> tuple[Schema, str]:
        """Follow references, turn "X or null" into X with the type null, and add a `type` that is implied.

        The result accepts the same values.
        """
        found, where = self._follow(schema, location)
        if "type" in found:
            return found, where
        if wrapped := _only_alternative(found):
            keyword, number = wrapped
            inner, inner_location = self.resolve(found[keyword][number], join(where, keyword, number))
            outer = {name: value for name, value in found.items() if name != keyword}
            if len(found[keyword]) == 1:
                return merge_schemas(inner, outer, where, self._errors), inner_location
            if "type" in inner and not inner.keys() & _CONDITIONS:
                return merge_schemas(_with_null(inner), outer, where, self._errors), inner_location
            found = {name: value for name, value in inner.items() if name in ANNOTATIONS or name[:2] == "x-"} | found
        types, values = self._accepted_by(schema)
        implied: Schema = {"type": types[0] if len(types) == 1 else types} if types else {}
        if values and not found.keys() & {"enum", "const"}:
            implied["enum"] = values
        return found | implied, where

    def resolve_rows(self, schema: Any, location: str) -> tuple[Schema, str]:
        """Like `resolve`, but a union of objects becomes one object with the properties of all of them."""
        found, where = self.resolve(schema, location)
        keyword = next((keyword for keyword in UNION_KEYWORDS if keyword in found), None)
        if keyword is None or "properties" in found:
            return found, where
        variants = self._variants(found, where)
        if len(variants) > MAX_VARIANTS:
            self._errors.add(where, f"the rows of a table can have at most {MAX_VARIANTS} alternatives")
            self._errors.raise_if_any()
        if not all(is_closed_object(variant) and variant["type"] == "object" for variant, _ in variants):
            return found, where
        return {name: value for name, value in found.items() if name != keyword} | self._merge(found, variants), where

    def _variants(self, schema: Schema, location: str) -> list[tuple[Schema, str]]:
        keyword = next((keyword for keyword in UNION_KEYWORDS if keyword in schema), None)
        if keyword is None or "properties" in schema:
            return [(schema, location)]
        inner = (self.resolve(one, join(location, keyword, number)) for number, one in enumerate(schema[keyword]))
        return [variant for found in inner for variant in self._variants(*found)]

    def _merge(self, union: Schema, variants: list[tuple[Schema, str]]) -> Schema:
        """Properties that differ between the variants accept the values of each, and a condition ties them together."""
        schemas: dict[str, list[Any]] = {}
        options: dict[str, Schema] = {}
        needs = [{discriminator_of(union)} for _ in variants]
        for (variant, location), needed in zip(variants, needs, strict=True):
            for name, inner in variant["properties"].items():
                found, _ = self.resolve(inner, join(location, "properties", name))
                schemas.setdefault(name, []).append(inner)
                options[name] = options.get(name, {}) | found.get("x-sql", {})
                if name in variant.get("required", ()) and "default" not in found and "null" not in types_of(found):
                    needed.add(name)
        required = [name for name in schemas if all(name in needed for needed in needs)]
        properties: Schema = {}
        differing = []
        for name, found_schemas in schemas.items():
            distinct = list({canonical(inner): inner for inner in found_schemas}.values())
            if len(distinct) == 1 and len(found_schemas) == len(variants):
                properties[name] = distinct[0]
                continue
            differing.append(name)
            alternatives = distinct if name in required else [*distinct, _NULL]
            properties[name] = {"anyOf": alternatives, "default": None, "x-sql": options[name]}
        conditions = [
            {name: variant[name] for name in variant.keys() & _CONDITIONS}
            | {
                "properties": {name: variant["properties"].get(name, False) for name in differing},
                "required": [name for name in differing if name in needed],
            }
            for (variant, _), needed in zip(variants, needs, strict=True)
        ]
        for name in properties.keys() - differing - set(required):
            if all(name in variant.get("required", ()) for variant, _ in variants):
                required.append(name)
        return {"properties": properties, "required": sorted(required), "anyOf": conditions}

    def _follow(self, schema: Any, location: str) -> tuple[Schema, str]:
        current = schema
        pointer = location
        while isinstance(current, dict):
            self.used.add(join(pointer, "x-sql"))
            if "$ref" not in current:
                break
            pointer = self._document.target(current["$ref"])
            current = self._document.at(pointer)
        return self._document.resolve(schema, location, self._errors)

    def _accepted_by(self, schema: Any) -> _Accepted:
        if id(schema) not in self._accepted:
            self._accepted[id(schema)] = schema, self._find_accepted(schema)
        return self._accepted[id(schema)][1]

    def _find_accepted(self, schema: Any) -> _Accepted:
        found, _ = self._document.resolve(schema, "", ContractErrors())
        values = [None] if found.get("type") == "null" else _listed_values(found)
        if "type" in found or values is not None:
            return _Accepted(types_of(found) or sorted({_type_of(value) for value in values or ()}), values)
        keyword = next((keyword for keyword in UNION_KEYWORDS if keyword in found), None)
        if keyword is None:
            parts = map(self._accepted_by, found.get("allOf", ()))
            return next((part for part in parts if part.types), _Accepted(None, None))
        alternatives = [self._accepted_by(inner) for inner in found[keyword]]
        if not all(types for types, _ in alternatives):
            return _Accepted(None, None)
        types = sorted({kind for inner in alternatives for kind in inner.types or ()})
        if any(inner.values is None for inner in alternatives):
            return _Accepted(types, None)
        distinct = {canonical(value): value for inner in alternatives for value in inner.values or ()}
        return _Accepted(types, list(distinct.values()))


def types_of(schema: Schema) -> list[str]:
    types = schema.get("type", [])
    return [types] if isinstance(types, str) else list(types)


def is_closed_object(schema: Schema) -> bool:
    """Whether the schema describes an object, or null, and lists all its properties."""
    is_closed = schema.get("additionalProperties", False) is False and "patternProperties" not in schema
    return set(types_of(schema)) - {"null"} == {"object"} and "properties" in schema and is_closed


def discriminator_of(schema: Schema) -> str | None:
    """The property that `discriminator` names. An object must have it."""
    option = schema.get("discriminator")
    name = option.get("propertyName") if isinstance(option, dict) else None
    return name if isinstance(name, str) else None


def tag_conditions(document: Document, schema: Schema, keyword: str) -> dict[int, Schema]:
    """For the alternatives of a union that a property tells apart: a quick test that each requires, by its number.

    No value passes more than one of the tests. Without them, validating a recursive union takes exponential time.
    """
    tags: dict[str, dict[int, list[Any]]] = {}
    for number, alternative in enumerate(schema[keyword]):
        found = _referenced(document, alternative)
        if found.get("type") == "object":
            for name in dict.fromkeys([discriminator_of(schema), *found.get("required", ())]):
                if values := _listed_values(_referenced(document, found.get("properties", {}).get(name))):
                    tags.setdefault(str(name), {})[number] = values
    for name, by_number in sorted(tags.items(), key=lambda tag: -len(tag[1])):
        texts = [canonical(value) for values in by_number.values() for value in values]
        if len(by_number) > 1 and len(set(texts)) == len(texts):
            return {
                number: {"type": "object", "required": [name], "properties": {name: {"enum": values}}}
                for number, values in by_number.items()
            }
    return {}


def _referenced(document: Document, schema: Any) -> Schema:
    while isinstance(schema, dict) and "$ref" in schema:
        schema = document.at(document.target(schema["$ref"]))
    return schema if isinstance(schema, dict) else {}


def _only_alternative(schema: Schema) -> tuple[str, int] | None:
    """The place of the inner schema, if this one only wraps it, perhaps together with null."""
    keywords = schema.keys() & {*_CONDITIONS, *LAYOUT_KEYWORDS, "enum", "const"}
    if len(keywords) != 1 or not keywords <= {"allOf", *UNION_KEYWORDS}:
        return None
    (keyword,) = keywords
    others = [number for number, inner in enumerate(schema[keyword]) if keyword == "allOf" or inner != _NULL]
    return (keyword, others[0]) if len(others) == 1 else None


def _with_null(schema: Schema) -> Schema:
    nullable = {name: value for name, value in schema.items() if name != "const"}
    nullable["type"] = list(dict.fromkeys([*types_of(schema), "null"]))
    values = _listed_values(schema)
    if values is not None:
        nullable["enum"] = values if None in values else [*values, None]
    return nullable


def _listed_values(schema: Schema) -> list[Any] | None:
    values: list[Any] | None = [schema["const"]] if "const" in schema else schema.get("enum")
    return values


def _type_of(value: Any) -> str:
    if isinstance(value, float):
        return "integer" if value.is_integer() else "number"
    return {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}.get(type(value), "null")
