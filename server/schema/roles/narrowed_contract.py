"""The contract of a scope: it defines only the visible tables and properties, and names nothing else (SPEC P33).

The document is written from the parsed tables, not pruned, so a keyword that is not handled here cannot reveal
anything. It accepts every row that the real contract accepts. The server alone checks what a part cannot: unique sets,
the lengths of lists, and conditions on hidden properties.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Container, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from ...common.errors import RoleNotUsable
from ...common.model import ContractChange, NameChanges
from ...processes.budget import SizedCache
from ..contract_column import Column
from ..contract_document import Document
from ..contract_errors import ContractErrors, Schema, join
from ..contract_table import ForeignKey, Table
from ..keywords import SCHEMA_KEYWORDS, SCHEMA_LIST_KEYWORDS, SCHEMA_MAP_KEYWORDS
from ..tables.table_ddl import create_index, create_table, create_view
from ..tables.table_layout import CROSS_PROPERTY_KEYWORDS, NestedList, ObjectLayout
from ..tables.table_options import table_indexes
from ..tables.unions import SchemaResolver, discriminator_of, is_closed_object
from .scope import Scope, is_visible_reference

#: Limit on the schemas that are written, before equal ones are shared. Only nested references can reach it.
MAX_WRITTEN_BYTES = 8 << 20
#: Memory of a cached contract for each byte of its text and statements.
MEMORY_FACTOR = 12
_KEPT_OPTIONS = ("renamedFrom", "sharedText", "initial", "any", "name", "declared")
_LABELS = ("title", "readOnly", "deprecated")


class NarrowedContract(NamedTuple):
    """It goes by the hash of the real contract. Do not change `document`, which is shared; `text` is its JSON.

    `columns`: by table, in stored order. `names`: these and the paths of objects. `create_tables`, and `create_others`
    for indexes and views: the SQL schema.
    """

    document: Schema
    text: str
    columns: Mapping[str, tuple[str, ...]]
    names: Mapping[str, frozenset[str]]
    create_tables: tuple[str, ...]
    create_others: tuple[str, ...]


_CACHE = SizedCache[NarrowedContract](64 << 20)


def narrow_contract(scope: Scope) -> NarrowedContract:
    """The contract for a scope that is not the whole project. Scopes that hide the same names share it. Raises
    RoleNotUsable if it is too large."""
    tables = scope.contract.tables
    # The hash ignores the order of properties.
    outline = [(name, list(tables[name].columns), sorted(each.hidden)) for name, each in scope.tables.items()]
    key = hashlib.sha256(repr((scope.contract.hash, outline)).encode()).digest()
    narrowed = _CACHE.find(key)
    if narrowed is None:
        visible = _visible_tables(scope)
        document = _DocumentWriter(scope, visible).write()
        narrowed = NarrowedContract(
            document,
            json.dumps(document, separators=(",", ":")),
            {name: tuple(table.columns) for name, table in visible.items()},
            {name: _stored_names(table) for name, table in visible.items()},
            tuple(map(create_table, visible.values())),
            (
                *(create_index(table, index) for table in visible.values() for index in table.indexes),
                *map(create_view, visible.values()),
            ),
        )
        size = sum(map(len, (narrowed.text, *narrowed.create_tables, *narrowed.create_others)))
        _CACHE.put(key, narrowed, MEMORY_FACTOR * size)
    return narrowed


def narrow_changes(scope: Scope, changes: Sequence[ContractChange]) -> list[ContractChange]:
    """The changes that led to the scope's contract, with only the former names of what is visible now.

    A client finds no present name for something that is hidden, and treats it as dropped.
    """
    if scope.reads_everything:
        return list(changes)
    visible = narrow_contract(scope).names
    narrowed = []
    for change in reversed(changes):
        names = change.names
        tables, earlier = _narrow_names(names.tables, frozenset(visible))
        later = {name: visible[tables.get(name) or name] for name in sorted(earlier)}
        columns = {name: _narrow_names(names.columns.get(name, {}), kept) for name, kept in later.items()}
        filled = {
            name: {column: value for column, value in names.filled.get(name, {}).items() if column in kept}
            for name, kept in later.items()
        }
        names = NameChanges(
            tables,
            {name: listed for name, (listed, _) in columns.items() if listed},
            [name for name in names.rekeyed if name in earlier],
            {name: values for name, values in filled.items() if values},
        )
        narrowed.append(ContractChange(change.version, change.former, names))
        visible = {name: before for name, (_, before) in columns.items()}
    return narrowed[::-1]


def _narrow_names(
    renames: Mapping[str, str | None], visible: frozenset[str]
) -> tuple[dict[str, str | None], frozenset[str]]:
    """The renames that concern the visible names of the later contract, and the earlier names of these."""
    kept = {old: new if new in visible else None for old, new in renames.items() if old in visible or new in visible}
    return kept, visible.difference(renames).union(old for old, new in kept.items() if new is not None)


def _stored_names(table: Table) -> frozenset[str]:
    return frozenset([*table.columns, *(".".join(group.path) for group in table.root.groups[1:])])


def _visible_tables(scope: Scope) -> dict[str, Table]:
    """A set of columns stays unique only if a reference needs that."""

    def is_visible(table: str, columns: tuple[str, ...]) -> bool:
        return scope.tables[table].hidden.isdisjoint(columns)

    tables = [scope.contract.tables[name] for name in scope.tables]
    links = {
        table.name: tuple(link for link in table.foreign_keys if is_visible_reference(table.name, link, scope.tables))
        for table in tables
    }
    targets = {(link.table, link.target) for each in links.values() for link in each}
    visible = {}
    for table in tables:
        name = table.name
        hidden = scope.tables[name].hidden
        indexes = [
            index._replace(name="", unique=index.unique and (name, index.columns) in targets)
            for index in table.indexes
            if is_visible(name, index.columns)
        ]
        visible[name] = replace(
            table,
            columns={each: column for each, column in table.columns.items() if each not in hidden},
            root=_visible_object(table.root, hidden, scope),
            foreign_keys=links[name],
            indexes=table_indexes(table, indexes, links[name]),
            fulltext=tuple(each for each in table.fulltext if each not in hidden),
            spatial=table.spatial if is_visible(name, table.spatial) else (),
        )
    return visible


def _visible_object(group: ObjectLayout, hidden: frozenset[str], scope: Scope) -> ObjectLayout:
    """Returns the same object if it hides nothing."""
    members: dict[str, Column | ObjectLayout | NestedList] = {}
    for name, member in group.members.items():
        if isinstance(member, ObjectLayout):
            if (inner := _visible_object(member, hidden, scope)).members:
                members[name] = inner
        elif member.name not in hidden if isinstance(member, Column) else member.table in scope.tables:
            members[name] = member
    if all(members.get(name) is member for name, member in group.members.items()):
        return group
    narrowed = replace(group, members=members)
    # Without a required property, its columns cannot tell whether it is null.
    return narrowed if narrowed.requires_values else replace(narrowed, schema=group.schema | {"type": "object"})


class _DocumentWriter:
    """Schemas that the real contract reaches through `$ref` go into `$defs`, under numbers."""

    def __init__(self, scope: Scope, tables: Mapping[str, Table]) -> None:
        self._real = scope.contract.tables
        self._tables = tables
        self._source = Document(scope.contract.document, "")
        self._resolver = SchemaResolver(self._source, ContractErrors())
        self._hides = not scope.reads_everything
        self._bytes_left = MAX_WRITTEN_BYTES
        self._definitions: Schema = {}
        #: Names in `$defs`: by the text of a schema that is written here, or by the pointer of one that is copied.
        self._names: dict[str, str] = {}
        self._to_copy: list[str] = []
        whole = {id(group) for table in tables.values() for group in table.root.groups}
        groups = [group for table in self._real.values() for group in table.root.groups if id(group) not in whole]
        #: The `properties` that have a hidden member, by `id`. A JSON value may refer to their schema.
        self._partly_hidden = {id(group.schema["properties"]) for group in groups}
        if self._hides:
            self._partly_hidden.add(id(self._source.value["properties"]))

    def write(self) -> Schema:
        source = self._source.value
        properties = {
            name: self._table(table, source["properties"][name], join("/properties", name))
            for name, table in self._tables.items()
            if table.parent is None
        }
        notes = _notes(source, properties if self._hides else None)
        while self._to_copy:  # not by recursion, because chains of references can be long
            pointer = self._to_copy.pop()
            self._definitions[self._names[pointer]] = self._counted(self._copy(self._source.at(pointer)))
        definitions = {"$defs": self._definitions} if self._definitions else {}
        return {**notes, "type": "object", "properties": properties, **definitions}

    def _table(self, table: Table, written: Any, location: str) -> Schema:
        real = self._real[table.name].root
        rows = self._object(table, table.root, real)
        options = _table_options(table)
        if table.singleton:
            return rows | options
        schema, where = self._resolver.resolve(written, location)
        items = self._placed(rows, real.location != join(where, "items"))
        notes = self._counted(_notes(schema, None if table.root is real else table.root.members) | options)
        return self._placed({**notes, "type": "array", "items": items}, where != location)

    def _object(self, table: Table, group: ObjectLayout, real: ObjectLayout) -> Schema:
        """Its default is left out: the layout has moved it to the properties."""
        properties = {}
        for name, member in group.members.items():
            location = join(group.location, "properties", name)
            if isinstance(member, NestedList):
                properties[name] = self._table(self._tables[member.table], group.schema["properties"][name], location)
                continue
            if isinstance(member, Column):
                schema = self._column(table, member)
            else:
                inner = real.members[name]
                assert isinstance(inner, ObjectLayout)
                schema = self._object(table, member, inner)
                schema |= {"x-sql": {"renamedFrom": list(member.former_names)}} if member.former_names else {}
            properties[name] = self._placed(schema, member.location != location)
        conditions = {name: value for name, value in group.schema.items() if name in CROSS_PROPERTY_KEYWORDS}
        schema = _notes(group.schema, None if group is real else group.members) | self._condition(
            conditions, group, real
        )
        if required := [name for name in group.schema.get("required", ()) if name in group.members]:
            schema["required"] = required
        return {**self._counted(schema), "type": group.schema["type"], "properties": properties}

    def _condition(self, schema: Any, group: ObjectLayout, real: ObjectLayout) -> Any:
        """What a condition on an object implies for its visible properties."""
        if group is real or not isinstance(schema, dict):
            return self._copy(schema)
        whole = {name for name, member in group.members.items() if member is real.members[name]}
        properties = schema.get("properties", {})
        alternatives = schema.get("anyOf") or schema.get("oneOf") or ()
        implied: Schema = {
            "required": [name for name in schema.get("required", ()) if name in whole],
            "properties": {name: self._copy(inner) for name, inner in properties.items() if name in whole},
            "dependentRequired": {
                name: [other for other in others if other in whole]
                for name, others in schema.get("dependentRequired", {}).items()
                if name in whole
            },
            "allOf": [self._condition(inner, group, real) for inner in schema.get("allOf", ())],
            "anyOf": [self._condition(inner, group, real) for inner in alternatives],
            "discriminator": {"propertyName": tag} if (tag := discriminator_of(schema)) in whole else None,
        }
        return {name: value for name, value in implied.items() if value}

    def _column(self, table: Table, column: Column) -> Schema:
        schema: Schema = self._copy(column.schema, is_column=True)
        if column.form == "json" and '"$ref"' in json.dumps(schema):
            # It may be one JSON value only because it is recursive, which its copy need not be.
            if is_closed_object(schema):
                schema["patternProperties"] = {}
            elif is_closed_object(self._resolver.resolve(column.schema.get("items", {}), "")[0]):
                schema["items"] = {"allOf": [schema["items"], {}]}
        given = column.schema.get("x-sql", {})
        options = {name: given[name] for name in _KEPT_OPTIONS if name in given}
        if (link := _own_reference(table, column)) is not None:
            options |= {"references": given["references"], **_actions(link)}
        return self._counted(schema | ({"x-sql": options} if options else {}))

    def _copy(self, schema: Any, is_column: bool = False) -> Any:
        """The schema of a value, without `x-sql`."""
        if not isinstance(schema, dict):
            return schema
        if not is_column and id(schema.get("properties")) in self._partly_hidden:
            return {"type": schema.get("type", "object")}
        copy: Schema = {}
        for name, value in schema.items():
            if name in SCHEMA_KEYWORDS:
                copy[name] = self._copy(value)
            elif name in SCHEMA_LIST_KEYWORDS:
                copy[name] = [self._copy(inner) for inner in value]
            elif name in SCHEMA_MAP_KEYWORDS and name != "$defs":
                copy[name] = {key: self._copy(inner) for key, inner in value.items()}
            elif name == "$ref":
                if (pointer := self._source.target(value)) not in self._names:
                    self._to_copy.append(pointer)
                copy[name] = "#/$defs/" + self._name(pointer)
            elif name == "discriminator":  # its `mapping` names definitions
                copy |= {name: {"propertyName": tag}} if (tag := discriminator_of(schema)) else {}
            elif name not in ("$defs", "$id", "$schema", "x-sql", "x-access"):
                copy[name] = value
        return copy

    def _placed(self, schema: Schema, is_referenced: bool) -> Schema:
        if not is_referenced:
            return schema
        name = self._name(json.dumps(schema))
        self._definitions[name] = schema
        return {"$ref": f"#/$defs/{name}"}

    def _name(self, key: str) -> str:
        return self._names.setdefault(key, f"d{len(self._names)}")

    def _counted(self, schema: Schema) -> Schema:
        self._bytes_left -= len(json.dumps(schema))
        if self._bytes_left < 0:
            raise RoleNotUsable("the contract is too large to narrow, because references multiply its schemas")
        return schema


def _notes(schema: Schema, visible: Container[str] | None) -> Schema:
    """The annotations of an object or a list. `visible`: its remaining properties, if it hides any. Then annotations
    that may list properties are left out, except the visible part of `x-label`."""
    if visible is None:
        names = [name for name in schema if name in (*_LABELS, "description") or name.startswith("x-")]
        return {name: schema[name] for name in names if name not in ("x-sql", "x-access")}
    notes = _labels(schema, visible)
    if isinstance(translations := schema.get("x-i18n"), dict):
        notes["x-i18n"] = {tag: _labels(each, visible) for tag, each in translations.items() if isinstance(each, dict)}
    return notes


def _labels(schema: Schema, visible: Container[str]) -> Schema:
    labels = {name: schema[name] for name in _LABELS if name in schema}
    given = schema.get("x-label")
    names = given if isinstance(given, list) else [given]
    if kept := [name for name in names if isinstance(name, str) and name in visible]:
        labels["x-label"] = kept
    return labels


def _own_reference(table: Table, column: Column) -> ForeignKey | None:
    """The visible reference that a property declares. It comes after those that its table declares."""
    option = column.schema.get("x-sql", {}).get("references")
    if option is None:
        return None
    given = {"table": option} if isinstance(option, str) else option
    for link in reversed(table.foreign_keys):
        if (link.columns, link.table) == ((column.name,), given["table"]):
            return link if given.get("column") in (None, link.target[0], list(link.target)) else None
    return None


def _actions(link: ForeignKey) -> Schema:
    actions = {"onDelete": link.on_delete, "onUpdate": link.on_update}
    return {event: action.lower() for event, action in actions.items() if action != "NO ACTION"}


def _table_options(table: Table) -> Schema:
    declared = {_own_reference(table, column) for column in table.properties}
    links = [link for link in table.foreign_keys[table.parent is not None :] if link not in declared]
    options = {
        "key": None if table.own_key == ("_id",) else table.own_key[0] if table.hidden_key else list(table.own_key),
        "order": None if table.order == "_order" else table.order,
        "tree": table.tree,
        "autoincrement": table.autoincrement,
        "renamedFrom": list(table.former_names),
        "name": table.original_name,
        "unique": [list(index.columns) for index in table.indexes if index.unique],
        "index": [list(index.columns) for index in table.indexes if not index.unique],
        "references": [
            {"columns": list(link.columns), "table": link.table, "target": list(link.target), **_actions(link)}
            for link in links
        ],
        "fulltext": list(table.fulltext),
        "spatial": list(table.spatial),
    }
    kept = {name: value for name, value in options.items() if value}
    return {"x-sql": kept} if kept else {}
