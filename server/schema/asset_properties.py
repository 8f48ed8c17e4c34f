"""Finds the properties with `"format": "asset"`: the columns that hold them, and their values inside JSON.

A property counts if any alternative of its schema has this format.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from .contract_column import Column
from .contract_document import Document
from .contract_errors import Schema
from .contract_table import Table

FORMAT = "asset"
#: Keywords that describe the value itself, and those that describe its parts. `not` and `if` only test it.
_SAME_VALUE = ("allOf", "anyOf", "oneOf", "then", "else")
_PARTS = ("items", "prefixItems", "additionalProperties")
_PARTS_BY_NAME = ("properties", "patternProperties")


def find_asset_columns(document: Schema, tables: Mapping[str, Table]) -> dict[str, tuple[Column, ...]]:
    """The columns that are such a property or contain one, for each table that has any.

    Thousands of columns can share one large schema, so each schema and each list of schemas is visited once.
    """
    source = Document(document, "")
    #: By `id`. The contract keeps the schemas alive.
    outer: defaultdict[int, list[int]] = defaultdict(list)
    pending: list[tuple[Any, bool]] = [(column.schema, True) for each in tables.values() for column in each.properties]
    marked = []
    while pending:
        node, is_schema = pending.pop()
        if is_schema and node.get("format") == FORMAT:
            marked.append(id(node))
        for inner, is_inner_schema in _inner_nodes(node, is_schema, source):
            if isinstance(inner, dict | list):
                if id(inner) not in outer:
                    pending.append((inner, is_inner_schema))
                outer[id(inner)].append(id(node))
    found = set()
    while marked:
        if (key := marked.pop()) not in found:
            found.add(key)
            marked += outer[key]
    columns = {name: [each for each in table.properties if id(each.schema) in found] for name, table in tables.items()}
    return {name: tuple(each) for name, each in columns.items() if each}


def _inner_nodes(node: Any, is_schema: bool, source: Document) -> Iterator[tuple[Any, bool]]:
    """What a schema or a collection of schemas applies, and whether each is a schema."""
    if not is_schema:
        yield from ((inner, True) for inner in (node.values() if isinstance(node, dict) else node))
        return
    if "$ref" in node:
        yield source.at(source.target(node["$ref"])), True
    for keyword in node.keys() & {*_SAME_VALUE, *_PARTS, *_PARTS_BY_NAME}:
        yield node[keyword], isinstance(node[keyword], dict) and keyword not in _PARTS_BY_NAME


def asset_values(value: Any, schemas: Iterable[Any], source: Document) -> Iterator[str]:
    """The texts in a JSON value that one of its schemas gives this format."""
    applied = _applied_schemas(schemas, source)
    if not applied:
        return
    if isinstance(value, str) and any(schema.get("format") == FORMAT for schema in applied):
        yield value
    elif isinstance(value, dict):
        for name, part in value.items():
            yield from asset_values(part, [inner for each in applied for inner in _of_member(each, name)], source)
    elif isinstance(value, list):
        for number, part in enumerate(value):
            yield from asset_values(part, [_of_item(each, number) for each in applied], source)


def _applied_schemas(schemas: Iterable[Any], source: Document) -> list[Schema]:
    """These schemas, and all others that they apply to the same value."""
    found: dict[int, Schema] = {}
    pending = list(schemas)
    while pending:
        schema = pending.pop()
        if isinstance(schema, list):
            pending += schema
        elif isinstance(schema, dict) and id(schema) not in found:
            found[id(schema)] = schema
            pending += [schema.get(keyword) for keyword in _SAME_VALUE]
            if "$ref" in schema:
                pending.append(source.at(source.target(schema["$ref"])))
    return list(found.values())


def _of_member(schema: Schema, name: str) -> list[Any]:
    if name in schema.get("properties", {}):
        return [schema["properties"][name]]
    return [schema.get("additionalProperties"), *schema.get("patternProperties", {}).values()]


def _of_item(schema: Schema, number: int) -> Any:
    first = schema.get("prefixItems", ())
    return first[number] if number < len(first) else schema.get("items")
