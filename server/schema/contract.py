"""A contract: the JSON Schema document that defines the tables and columns of a project and the values they accept.

`Contract.parse` validates the document completely before any row is written. It reads no files (see contract_files.py)
and fetches nothing from the network.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import Any

from ..common.errors import RoleNotUsable
from ..common.model import GrantedRole
from ..processes.budget import SizedCache
from .asset_properties import find_asset_columns
from .contract_column import Column
from .contract_document import ANNOTATIONS, Document
from .contract_errors import ContractErrors, Schema, join
from .contract_table import Table
from .evolution.renames import check_former_names
from .keywords import check_keywords, walk_schemas
from .roles.role_rules import RoleRules, read_role, read_roles
from .tables.stored_triggers import check_definitions
from .tables.table_layout import TableLayout, updates_table
from .tables.table_options import TableBuilder
from .validation.reference_graph import ReferenceGraph
from .validation.row_conditions import check_conditions
from .validation.validation_limits import CONTRACT_WORK, VALIDATION_SECONDS, limit_validation

#: The most memory that one column takes in an open project (measured: 3 to 8 KiB).
COLUMN_BYTES = 8 << 10
#: Rules from grants that a contract keeps after reading them.
CACHED_RULES = 16
#: The memory of a parsed document for each character of its JSON text, at most.
DOCUMENT_BYTES = 32
_TOP_LEVEL_KEYWORDS = frozenset(
    "$schema $id $comment $defs title description type properties required additionalProperties examples".split()
)


@dataclass(frozen=True, eq=False)
class Contract:
    """A parsed contract.

    `hash` is the SHA-256 of the canonical JSON text (RFC 8785). `tables` lists parents before children.
    `inferred` means that the contract was generated, so SQL may change it. `number` is its place among the versions
    of a named contract, several of which can have the same hash; 0 without a name.
    """

    name: str
    document: Schema
    hash: str
    tables: Mapping[str, Table]
    number: int = 0
    roles: Mapping[str, RoleRules] = field(default_factory=dict)

    def rules_of(self, role: GrantedRole) -> RoleRules:
        """The rules of a role that is not built in. Raises RoleNotUsable, which names nothing that is hidden."""
        if role.rules is None:
            if role.name not in self.roles:
                raise RoleNotUsable(f"its contract has no role {role.name!r}")
            return self.roles[role.name]
        if (rules := self._read_custom_rules(role.rules)) is None:
            raise RoleNotUsable("its rules do not fit the contract; `sharelite contract check --role` shows why")
        return rules

    @cached_property
    def _read_custom_rules(self) -> Callable[[str], RoleRules | None]:
        tables = self.tables  # a reference to `self` would keep a closed project's contract until the next collection

        @lru_cache(CACHED_RULES)
        def read(text: str) -> RoleRules | None:
            errors = ContractErrors(suggestions=0)
            rules = read_role(json.loads(text), tables, "/role", errors)
            return None if errors else rules

        return read

    @cached_property
    def role_outlines(self) -> str:
        """The `RoleOutline` of each role as a JSON object, for what is cached about a closed project."""
        return json.dumps({name: rules.outline for name, rules in self.roles.items()})

    @property
    def inferred(self) -> bool:
        return self._sql.get("inferred") is True

    @cached_property
    def searchable(self) -> frozenset[str]:
        """Names of the full-text and spatial indexes, in lower case."""
        names = [name for table in self.tables.values() for name in (table.fulltext_index, table.spatial_index)]
        return frozenset(name.lower() for name in names if name is not None)

    @cached_property
    def shared_texts(self) -> Mapping[str, tuple[Table, Column]]:
        """The properties that are shared texts, by the name of the table with their updates."""
        columns = ((table, column) for table in self.tables.values() for column in table.properties)
        return {updates_table(table.name, each.name): (table, each) for table, each in columns if each.shared_text}

    @cached_property
    def asset_columns(self) -> Mapping[str, tuple[Column, ...]]:
        """The columns with a property whose `format` is `asset`, by table."""
        return find_asset_columns(self.document, self.tables)

    @cached_property
    def memory_bytes(self) -> int:
        """An estimate of the memory that an open project needs for this contract."""
        columns = sum(len(table.columns) for table in self.tables.values())
        rules = [rule for role in self.roles.values() for rule in role.rules.values()]
        return COLUMN_BYTES * columns + sum([rule.memory_bytes for rule in rules])

    @property
    def triggers(self) -> Mapping[str, str]:
        """`CREATE TRIGGER` statements by name. Stored triggers fire only during the dry run."""
        triggers: Mapping[str, str] = self._sql.get("triggers", {})
        return triggers

    @property
    def _sql(self) -> Schema:
        sql: Schema = self.document.get("x-sql", {})
        return sql

    @classmethod
    def parse(cls, document: Any, name: str = "", number: int = 0) -> Contract:
        """Parse and validate a document. Raises ContractInvalid with all errors found, each with its JSON pointer.

        Contracts with the same document share it and their tables, so never change them.
        """
        try:
            text = json.dumps(document)  # not canonical, because the order of properties is that of the columns
        except (TypeError, ValueError, RecursionError):
            return cls._read(Document.from_value(document))  # raises with the reason
        key = hashlib.sha256(text.encode()).digest()
        parsed = _PARSED.find(key)
        if parsed is None:
            # A copy, because the caller may change its document later.
            parsed = cls._read(Document(json.loads(text), Document.from_value(document).text))
            _PARSED.put(key, parsed, parsed.memory_bytes + DOCUMENT_BYTES * len(text))
        return replace(parsed, name=name, number=number)

    @classmethod
    def _read(cls, source: Document) -> Contract:
        errors = ContractErrors()
        check_keywords(source, errors)
        graph = ReferenceGraph(source, errors)
        errors.raise_if_any()
        graph.check(errors)
        errors.raise_if_any()
        _check_top_level(source.value, errors)
        layout = TableLayout(source, graph, errors)
        parts = list(layout.row_layouts())
        for rows in parts:
            check_conditions(rows.root, source, errors)
        tables = TableBuilder(source.value, errors).read(parts) if not errors else {}
        for schema, pointer in walk_schemas(source.value, ""):
            is_unused = "x-sql" in schema and join(pointer, "x-sql") not in layout.used
            if is_unused and pointer and not pointer.startswith("/$defs/"):
                errors.add(join(pointer, "x-sql"), "x-sql has no effect here; put it on a table or on a column")
        errors.raise_if_any()
        check_former_names(tables, errors)
        with limit_validation(VALIDATION_SECONDS, CONTRACT_WORK):
            for table in tables.values():
                _check_rows(table, errors)
                _check_shared_texts(table, errors)
        roles = read_roles(source.value.get("x-access", {}), tables, errors)
        errors.raise_if_any()
        digest = hashlib.sha256(source.text.encode()).hexdigest()
        return cls("", source.value, digest, tables, roles=roles)


#: By the hash of their JSON text. Most projects of a server have one of a few contracts.
_PARSED = SizedCache[Contract](32 << 20)


def _check_top_level(document: Schema, errors: ContractErrors) -> None:
    if document.get("type", "object") != "object" or not isinstance(document.get("properties"), dict):
        errors.add("", "a contract must be an object schema whose `properties` are the tables of a project")
    if document.get("additionalProperties", False) is not False:
        errors.add("/additionalProperties", "must be false: a project has only the tables that its contract defines")
    for keyword in sorted(document.keys() - _TOP_LEVEL_KEYWORDS):
        if not keyword.startswith("x-"):
            errors.add(
                join("", keyword),
                f"`{keyword}` is not allowed at the top level, because it would apply to several tables",
            )
    if "x-sql" in document:
        check_definitions(document["x-sql"], document.get("properties", {}), errors)
    for name in document.get("required", []):
        if name not in document.get("properties", {}):
            errors.add("/required", f"`{name}` is required, but not defined in `properties`")


def _check_shared_texts(table: Table, errors: ContractErrors) -> None:
    """Merged edits cannot be rejected, so every text must be a valid value."""
    used = {*table.key, table.order}.union(*table.unique, *(link.columns for link in table.foreign_keys))
    for column in table.properties:
        if column.shared_text is None:
            continue
        where = join(column.location, "x-sql", "sharedText")
        if column.shared_text not in ("plain", "rich"):
            errors.add(where, '`sharedText` must be "plain" or "rich"')
        if column.kinds != {"string"}:
            errors.add(where, "a shared text must have the type string")
        if column.name in used:
            errors.add(where, "a shared text cannot be a key, an order, a reference or unique")
        for keyword in sorted(column.schema.keys() - ANNOTATIONS - {"type"}):
            if not keyword.startswith("x-"):
                errors.add(
                    join(column.location, keyword), f"remove `{keyword}`: merged edits of a shared text may violate it"
                )


def _check_rows(table: Table, errors: ContractErrors) -> None:
    """Check that each default is valid, and that a singleton table's row is valid when it holds only defaults."""
    rules = table.rules  # compiles the schemas, within the caller's limit
    for column in table.properties:
        default = column.stored_default if column.nullable else column.default
        if default is not None:
            for error in rules.check_cell(column.name, default):
                errors.add(join(column.location, "default"), error.message)
    if table.singleton:
        for error in rules.check({"_id": 1} | table.stored_defaults, None):
            errors.add(
                table.location,
                f"a singleton starts with its defaults, but {error.pointer}: {error.message}; add a default",
            )
