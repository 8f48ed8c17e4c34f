"""Map a row schema to columns. Objects become columns with dotted names; arrays of objects become child tables.

A schema that cannot be mapped is rejected with its JSON pointer.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from ..canonical_json import InvalidValue
from ..contract_column import Column, accepts_any, column_type, former_names
from ..contract_document import ANNOTATIONS, Document
from ..contract_errors import ContractErrors, Schema, join
from ..validation.reference_graph import ReferenceGraph
from .unions import SchemaResolver, is_closed_object, types_of

#: Object keywords that involve several properties at once.
CROSS_PROPERTY_KEYWORDS = frozenset(
    "allOf anyOf oneOf not if then else dependentRequired dependentSchemas minProperties maxProperties propertyNames "
    "const enum discriminator".split()
)
CONTENT_KEYWORDS = frozenset("allOf anyOf oneOf not if then else enum const".split())
#: Limit on the properties of all tables together. Only nested references can multiply them beyond this number.
MAX_PROPERTIES = 12_000
#: In bytes of UTF-8.
MAX_NAME_BYTES = 128
CLOSED_OBJECT_HINT = "with `properties`, without additional properties"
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
    """The name of the table with the updates of a shared text. Rules for the property include it."""
    return f"{table}.{column}._updates"


def is_updates_table(name: str) -> bool:
    return name.endswith("._updates")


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

    `requires_values`: the object is invalid if it holds only defaults. `sparse`: the object is also optional or
    nullable, so it counts as absent or null while all its columns are NULL.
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
        return self.required and not self.nullable and self.requires_values

    @property
    def nullable(self) -> bool:
        return bool(self.path) and "null" in types_of(self.schema)

    @property
    def sparse(self) -> bool:
        return bool(self.path) and (self.nullable or not self.required) and self.requires_values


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
        self._resolver = SchemaResolver(document, errors)
        self.used = self._resolver.used
        #: For schemas that may turn out to be inside a JSON value, where `x-sql` has no effect.
        self._probe = SchemaResolver(document, errors)
        self._properties_left = MAX_PROPERTIES

    def row_layouts(self) -> Iterator[RowLayout]:
        """Yield every table of the contract, parents before children."""
        properties = self._document.value.get("properties", {})
        self._check_names(properties, "/properties", tables=True)
        for name, schema in properties.items():
            location = join("/properties", name)
            found, where = self._resolver.resolve(schema, location)
            types = set(types_of(found)) - {"null"}
            if types == {"array"}:
                yield from self._table(name, found, where, None, ())
            elif types != {"object"}:
                self._errors.add(location, "must be an array of objects (a table) or an object (a singleton)")
            elif not is_closed_object(found):
                self._errors.add(where, f"a singleton must be an object {CLOSED_OBJECT_HINT}")
            else:
                children: list[RowLayout] = []
                root = self._group((), found, where, True, name, children)
                yield RowLayout(name, found, where, root, found.get("x-sql", {}), None, True)
                yield from children

    def _table(
        self, name: str, schema: Schema, location: str, parent: str | None, path: tuple[str, ...]
    ) -> Iterator[RowLayout]:
        items, where = self._resolver.resolve_rows(schema.get("items", {}), join(location, "items"))
        if "prefixItems" in schema or not is_closed_object(items) or items["type"] != "object":
            self._errors.add(where, f"the rows of a table must be objects {CLOSED_OBJECT_HINT}")
            return
        if schema.get("default") not in (None, []):
            self._errors.add(join(location, "default"), "a table cannot have a default, because it starts empty")
        for keyword in sorted(schema.keys() & CONTENT_KEYWORDS):
            self._errors.add(join(location, keyword), f"`{keyword}` cannot be used here: list items are separate rows")
        children: list[RowLayout] = []
        root = self._group((), items | {"default": None}, where, True, name, children)
        sql = {**items.get("x-sql", {}), **schema.get("x-sql", {})}
        yield RowLayout(name, schema, location, root, sql, parent, False, path)
        yield from children

    def _can_flatten(self, schema: Schema, location: str) -> bool:
        return is_closed_object(schema) and location not in self._graph.recursive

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
        defaults = schema.get("default") or {}
        if not isinstance(defaults, dict) or not defaults.keys() <= schema["properties"].keys():
            self._errors.add(join(location, "default"), "the default must be an object with the properties of this one")
            defaults = {}
        needed = set(schema.get("required", ()))
        for name, inner in schema["properties"].items():
            found, where = self._resolver.resolve(inner, join(location, "properties", name))
            if name in defaults:
                found = found | {"default": defaults[name]}
            group.members[name] = self._member((*path, name), found, where, name in needed, table, children)
        for name in sorted(needed - schema["properties"].keys()):
            self._errors.add(join(location, "required"), f"`{name}` is required, but not defined in `properties`")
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
            tables: list[RowLayout] = []
            group = self._group(path, schema, location, required, table, tables)
            if _columns_can_hold(group):
                children += tables
                return group
            parts: list[Column | RowLayout] = [*group.leaves, *tables]
            for part in parts:
                if part.schema.get("x-sql"):
                    message = f"x-sql has no effect here: the optional object {'.'.join(path)} is stored as JSON"
                    self._errors.add(join(part.location, "x-sql"), message)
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
        if schema.get("uniqueItems") or schema.get("default") not in (None, []):
            return False
        items, where = self._probe.resolve(schema["items"], join(location, "items"))
        return items.get("type") == "object" and self._can_flatten(items, where)

    def _column(self, path: tuple[str, ...], schema: Schema, location: str, required: bool) -> Column:
        kinds = frozenset(types_of(schema)) - {"null"}
        nullable = "null" in types_of(schema) or (required and _accepts_everything(schema))
        kind, form = column_type(kinds, schema)
        plain = frozenset({"json"}) if kinds and form == "json" else kinds
        column = Column(".".join(path), path, kind, form, plain, schema, location, nullable, required)
        default = schema.get("default")
        if default is None:
            return column
        try:
            stored = column.from_tree(default)
        except InvalidValue as problem:
            self._errors.add(join(location, "default"), str(problem))
            return column
        return replace(column, required=True, stored_default=stored) if nullable else replace(column, default=stored)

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


def _columns_can_hold(group: ObjectLayout) -> bool:
    """An object that can be absent or null needs all its columns to be NULL then, and only then."""
    if not group.sparse:
        return not group.nullable
    has_stored_default = any(leaf.stored_default is not None for leaf in group.leaves)
    return not (group.lists or has_stored_default or (group.nullable and group.schema.get("default") is not None))


def _accepts_everything(schema: Schema) -> bool:
    """Whether the schema is that of Python's `Any` or Zod's `unknown`."""
    keywords = [name for name in schema if name not in ANNOTATIONS and not name.startswith("x-")]
    return not keywords and schema.get("default") is None and not accepts_any(schema)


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
