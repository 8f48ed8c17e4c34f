"""Map a row schema to columns. Objects become columns with dotted names; arrays of objects become child tables.

A schema that cannot be mapped is rejected with its JSON pointer.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from .canonical_json import InvalidValue
from .contract_column import SCALARS, Column, column_type, former_names
from .contract_document import Document
from .contract_errors import ContractErrors, Schema, join
from .reference_graph import ReferenceGraph

#: Object keywords that involve several properties at once.
CROSS_PROPERTY_KEYWORDS = frozenset(
    "allOf anyOf oneOf not if then else dependentRequired dependentSchemas minProperties maxProperties propertyNames "
    "const enum".split()
)
CONTENT_KEYWORDS = frozenset("allOf anyOf oneOf not if then else enum const".split())
#: Limit on the properties of all tables together. Only nested references can multiply them beyond this number.
MAX_PROPERTIES = 12_000
#: In bytes of UTF-8.
MAX_NAME_BYTES = 128
CLOSED_OBJECT_HINT = "with `properties`, without additional properties, and not recursive"
#: The Yjs updates of a shared text are stored like a nested list. `compacted`: the property includes this update.
TEXT_UPDATES: Schema = {
    "x-sql": {"order": "id"},
    "items": {
        "type": "object",
        "required": ["id", "data"],
        "properties": {
            "id": {"type": "string"},
            "data": {"type": "string", "contentEncoding": "base64"},
            "compacted": {"type": "boolean"},
        },
    },
}


def updates_table(table: str, column: str) -> str:
    """The name of the table with the updates of a shared text. Edit rights for the property include it."""
    return f"{table}.{column}._updates"


@dataclass(frozen=True, slots=True)
class NestedList:
    """A list inside a row, stored in a child table."""

    path: tuple[str, ...]
    table: str
    minimum: int
    maximum: int | None


@dataclass(frozen=True, slots=True)
class ObjectLayout:
    """An object flattened into columns. The outermost group is the row itself.

    `requires_values`: the object is invalid if it holds only defaults. `sparse`: the object is also optional, so it
    counts as absent while all its columns are NULL.
    """

    path: tuple[str, ...]
    schema: Schema
    location: str
    required: bool
    members: dict[str, Column | ObjectLayout | NestedList] = field(default_factory=dict)

    @property
    def former_names(self) -> tuple[str, ...]:
        """Former names of the object, without those of the objects around it."""
        return former_names(self.schema.get("x-sql", {}))

    @property
    def leaves(self) -> list[Column]:
        leaves: list[Column] = []
        for member in self.members.values():
            if not isinstance(member, NestedList):
                leaves += member.leaves if isinstance(member, ObjectLayout) else [member]
        return leaves

    @property
    def lists(self) -> list[NestedList]:
        lists: list[NestedList] = []
        for member in self.members.values():
            if not isinstance(member, Column):
                lists += member.lists if isinstance(member, ObjectLayout) else [member]
        return lists

    @property
    def groups(self) -> list[ObjectLayout]:
        """This object and all objects below it."""
        inner = [member for member in self.members.values() if isinstance(member, ObjectLayout)]
        return [self, *(found for group in inner for found in group.groups)]

    @property
    def requires_values(self) -> bool:
        return any(member.needs_value for member in self.members.values() if not isinstance(member, NestedList))

    @property
    def needs_value(self) -> bool:
        """Whether the surrounding object is invalid while all columns of this one are NULL."""
        return self.required and self.requires_values

    @property
    def sparse(self) -> bool:
        return bool(self.path) and not self.required and self.requires_values


@dataclass(frozen=True, slots=True)
class RowLayout:
    """The rows of one table, before keys and references are read. `schema` is the schema of the list, or of the object
    for a singleton."""

    name: str
    schema: Schema
    location: str
    root: ObjectLayout
    sql: Schema
    parent: str | None
    singleton: bool
    path: tuple[str, ...] = ()


class TableLayout:
    """Maps a contract document to tables. `used` holds the locations of all `x-sql` keywords that were applied."""

    def __init__(self, document: Document, graph: ReferenceGraph, errors: ContractErrors) -> None:
        self._document = document
        self._graph = graph
        self._errors = errors
        self.used: set[str] = set()
        self._properties_left = MAX_PROPERTIES

    def row_layouts(self) -> Iterator[RowLayout]:
        """Yield every table of the contract, parents before children."""
        properties = self._document.value.get("properties", {})
        self._check_names(properties, "/properties", tables=True)
        for name, schema in properties.items():
            location = join("/properties", name)
            found, where = self._resolve(schema, location)
            if found.get("type") == "array":
                yield from self._table(name, found, where, None, ())
            elif found.get("type") != "object":
                self._errors.add(location, "must be an array of objects (a table) or an object (a singleton)")
            elif not self._can_flatten(found, where):
                self._errors.add(where, f"a singleton must be an object {CLOSED_OBJECT_HINT}")
            else:
                children: list[RowLayout] = []
                root = self._group((), found, where, True, name, children)
                yield RowLayout(name, found, where, root, found.get("x-sql", {}), None, True)
                yield from children

    def _resolve(self, schema: Any, location: str) -> tuple[Schema, str]:
        """Resolve the references of a schema, and mark the `x-sql` keywords on the way as used."""
        current = schema
        pointer = location
        while isinstance(current, dict):
            self.used.add(join(pointer, "x-sql"))
            if "$ref" not in current:
                break
            pointer = self._document.target(current["$ref"])
            current = self._document.at(pointer)
        return self._document.resolve(schema, location, self._errors)

    def _table(
        self, name: str, schema: Schema, location: str, parent: str | None, path: tuple[str, ...]
    ) -> Iterator[RowLayout]:
        items, where = self._resolve(schema.get("items", {}), join(location, "items"))
        if "prefixItems" in schema or not self._can_flatten(items, where):
            self._errors.add(where, f"the rows of a table must be objects {CLOSED_OBJECT_HINT}")
            return
        if schema.get("default", []) != []:
            self._errors.add(join(location, "default"), "a list cannot have a default, because it starts empty")
        for keyword in sorted(schema.keys() & CONTENT_KEYWORDS):
            self._errors.add(join(location, keyword), f"`{keyword}` cannot be used here: list items are separate rows")
        children: list[RowLayout] = []
        root = self._group((), items, where, True, name, children)
        sql = {**items.get("x-sql", {}), **schema.get("x-sql", {})}
        yield RowLayout(name, schema, location, root, sql, parent, False, path)
        yield from children

    def _can_flatten(self, schema: Schema, location: str) -> bool:
        if schema.get("type") != "object" or "properties" not in schema or "patternProperties" in schema:
            return False
        return schema.get("additionalProperties", False) is False and location not in self._graph.recursive

    def _group(
        self,
        path: tuple[str, ...],
        schema: Schema,
        location: str,
        required: bool,
        table: str,
        children: list[RowLayout],
    ) -> ObjectLayout:
        group = ObjectLayout(path, schema, location, required)
        self._properties_left -= len(schema["properties"])
        if self._properties_left < 0:  # stop immediately, because continuing could take exponential time
            self._errors.add(
                "", f"its tables have more than {MAX_PROPERTIES:,} properties, because references multiply them"
            )
            self._errors.raise_if_any()
        self._check_names(schema["properties"], join(location, "properties"))
        if path and schema.get("default", {}) != {}:
            self._errors.add(join(location, "default"), "set the defaults on the properties of this object")
        needed = set(schema.get("required", ()))
        for name, inner in schema["properties"].items():
            found, where = self._resolve(inner, join(location, "properties", name))
            group.members[name] = self._member((*path, name), found, where, name in needed, table, children)
        for name in sorted(needed - schema["properties"].keys()):
            self._errors.add(join(location, "required"), f"`{name}` is required, but not defined in `properties`")
        if group.sparse and group.lists:
            message = "an optional object cannot contain a list: require it, or add defaults to what it requires"
            self._errors.add(location, message)
        return group

    def _member(
        self,
        path: tuple[str, ...],
        schema: Schema,
        location: str,
        required: bool,
        table: str,
        children: list[RowLayout],
    ) -> Column | ObjectLayout | NestedList:
        if self._can_flatten(schema, location):
            return self._group(path, schema, location, required, table, children)
        if schema.get("type") == "array" and self._is_table(schema, location):
            name = f"{table}.{'.'.join(path)}"
            children.extend(self._table(name, schema, location, table, path))
            return NestedList(path, name, schema.get("minItems", 0), schema.get("maxItems"))
        column = self._column(path, schema, location, required)
        if column.shared_text:
            children.extend(self._table(updates_table(table, column.name), TEXT_UPDATES, location, table, path))
        return column

    def _is_table(self, schema: Schema, location: str) -> bool:
        if "prefixItems" in schema or not isinstance(schema.get("items"), dict) or location in self._graph.recursive:
            return False
        return self._can_flatten(*self._document.resolve(schema["items"], join(location, "items"), self._errors))

    def _column(self, path: tuple[str, ...], schema: Schema, location: str, required: bool) -> Column:
        types = schema.get("type", [])
        kinds = frozenset([types] if isinstance(types, str) else types)
        if "type" not in schema and schema.keys() & {"enum", "const"}:
            self._errors.add(location, "add the `type` of these values; it determines the column type")
        if "boolean" in kinds and kinds & {"integer", "number"}:
            self._errors.add(join(location, "type"), "a boolean and a number cannot share a column")
        form = column_type(kinds - {"null"}, schema)
        plain = kinds - {"null"} if kinds - {"null"} <= SCALARS else frozenset({"json"})
        column = Column(".".join(path), path, *form, plain, schema, location, "null" in kinds, required)
        default = schema.get("default")
        where = join(location, "default")
        if "default" not in schema or (default is None and column.nullable):
            return column
        if column.nullable:
            self._errors.add(where, "a property that may be null cannot have another default")
            return column
        try:
            stored = column.from_tree(default)
        except InvalidValue as problem:
            self._errors.add(where, str(problem))
            return column
        if stored is None:
            self._errors.add(where, "null is not a valid value of this property")
        return replace(column, default=stored)

    def _check_names(self, properties: Schema, location: str, tables: bool = False) -> None:
        seen: dict[str, str] = {}
        for name, schema in properties.items():
            where = join(location, name)
            is_table = tables or (isinstance(schema, dict) and schema.get("type") == "array")
            reason = _name_error(name, is_table)
            if reason:
                self._errors.add(where, reason)
            duplicate = seen.setdefault(name.lower(), name)
            if duplicate != name:
                self._errors.add(where, f"{name!r} and {duplicate!r} differ only in case, which SQL ignores")


def _name_error(name: str, table: bool) -> str | None:
    if not name or len(name.encode("utf-8", "replace")) > MAX_NAME_BYTES:
        return f"a name must have 1 to {MAX_NAME_BYTES} bytes"
    if "." in name:
        return "a name cannot contain a dot: dots join the names of nested properties"
    if name.startswith("_"):
        return "names that begin with _ are reserved for Sharelite"
    if any(ord(letter) < 32 or ord(letter) == 127 for letter in name):
        return "a name cannot contain control characters"
    if table and name.lower().startswith("sqlite_"):
        return "names that begin with sqlite_ are reserved for SQLite"
    if table and name.lower().endswith("_full"):
        return "names that end in _full are reserved for the views with defaults"
    return None
