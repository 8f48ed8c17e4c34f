"""Read GeoJSON (RFC 7946) as rows of a table."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from ..schema.contract_column import Column
from ..schema.contract_table import Table
from .documents import DocumentError, Trees, read_json, set_path

#: Column names for the coordinates of a point, and below for its height. They may be the last part of a nested name.
POINTS = (("lon", "lat"), ("lng", "lat"), ("longitude", "latitude"), ("x", "y"))
HEIGHTS = ("altitude", "elevation", "height", "alt", "z")
MEMBERS = frozenset({"type", "id", "bbox", "geometry", "properties"})
GEOMETRIES = ("geometry", "geom", "shape", "the_geom")


def rows(content: bytes, table: Table, errors: list[DocumentError]) -> Trees:
    document = read_json(content, errors)
    if errors:
        return
    if isinstance(document, dict) and document.get("type") == "Feature":
        document = {"features": [document]}
    yield from features(document, table, errors)


def features(document: Any, table: Table, errors: list[DocumentError]) -> Trees:
    features = document.get("features") if isinstance(document, dict) else None
    if not isinstance(features, list):
        errors.append(DocumentError("/", "expected GeoJSON: a FeatureCollection or a Feature"))
        return
    mapper = _FeatureMapper(table)
    for number, feature in enumerate(features):
        location = f"/features/{number}"
        if not isinstance(feature, dict):
            errors.append(DocumentError(location, "a feature must be an object"))
            continue
        try:
            tree, unmapped = mapper.tree(feature)
        except ValueError as problem:
            errors.append(DocumentError(location, str(problem)))
            continue
        why = f"{table.name} has no column for it, and no JSON column `properties` for the rest"
        errors += [DocumentError(f"{location}/properties/{name}", why) for name in unmapped]
        yield location, tree


class _FeatureMapper:
    """Maps features to the columns of a table. Properties go to columns of the same name, and others to a JSON column
    `properties`. A point goes to two or three number columns, and any other geometry to a JSON column."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._names = {column.original_name.lower(): column for column in table.properties}
        self._names |= {column.name.lower(): column for column in table.properties}
        self._point = self._find_point_columns()
        self._geometry = next((self._names[name] for name in GEOMETRIES if name in self._names), None)
        rest = self._names.get("properties")
        self._rest = rest if rest is not None and rest.form == "json" else None
        key = [table.columns[name] for name in table.own_key]
        self._id = key[0] if len(key) == 1 and key[0].path else None

    def tree(self, feature: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Convert a feature to a row. Also returns the names of properties without a column."""
        tree: dict[str, Any] = {}
        properties = feature.get("properties") or {}
        if not isinstance(properties, dict):
            raise ValueError("`properties` must be an object")
        rest: dict[str, Any] = {}
        # Members outside the GeoJSON standard (RFC 7946 section 6.1), and the `id` if there is no key column for it.
        foreign_members = {name: value for name, value in feature.items() if name not in MEMBERS}
        if self._id is None and feature.get("id") is not None:
            foreign_members["id"] = feature["id"]
        for name, value in {**foreign_members, **properties}.items():
            column = self._names.get(name.lower())
            if column is None or column is self._rest:
                rest[name] = value
            elif value is not None or column is not self._id:
                set_path(tree, column.path, value)
        if rest and self._rest is not None:
            set_path(tree, self._rest.path, rest)
        if "id" in feature and self._id is not None and self._id.path[0] not in tree:
            id = feature["id"]
            set_path(tree, self._id.path, str(id) if self._id.type == "TEXT" else id)
        if feature.get("geometry") is not None:
            self._set_location(tree, feature["geometry"])
        return tree, [] if self._rest is not None else list(rest)

    def _set_location(self, tree: dict[str, Any], geometry: Any) -> None:
        kind = geometry.get("type") if isinstance(geometry, dict) else None
        if kind == "Point" and self._point is not None:
            at = geometry.get("coordinates")
            if not isinstance(at, list) or len(at) < 2:
                raise ValueError("a point must have two or three coordinates")
            if any(at[len(self._point) :]):
                raise ValueError(f"{self._table.name} has no column for the height of a point, such as altitude")
            for column, value in zip(self._point, at, strict=False):
                set_path(tree, column.path, value)
        elif self._geometry is not None:
            value = geometry if self._geometry.form == "json" else json.dumps(geometry, separators=(",", ":"))
            set_path(tree, self._geometry.path, value)
        else:
            needed = "two numbers such as lon and lat" if kind == "Point" else "a property `geometry` of any JSON value"
            raise ValueError(f"{self._table.name} has no column for a {kind}; it needs {needed}")

    def _find_point_columns(self) -> tuple[Column, ...] | None:
        numbers = {column.name.lower(): column for column in self._table.properties if column.type == "REAL"}
        for first, second in POINTS:
            for name, column in numbers.items():
                prefix = name.removesuffix(first)
                if name == prefix + first and prefix + second in numbers and prefix[-1:] in ("", "."):
                    heights = [numbers[prefix + suffix] for suffix in HEIGHTS if prefix + suffix in numbers]
                    return (column, numbers[prefix + second], *heights[:1])
        return None
