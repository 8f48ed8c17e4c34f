"""Filtered copies: a subset of a project's tables, columns and rows, as a contract and as SQL over the source (SPEC E).

Anything not selected appears in neither, so it cannot leak.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from ..sql_syntax import quoted
from .contract import Contract
from .contract_column import Column
from .contract_errors import ContractErrors, Schema, join
from .contract_table import Table
from .renames import current_path
from .table_layout import NestedList, ObjectLayout

#: Keywords about a single value, which stay valid when neighbouring properties are removed.
SINGLE_VALUE_KEYWORDS = frozenset(
    "title description default examples deprecated readOnly type enum const format contentEncoding contentMediaType "
    "multipleOf minimum exclusiveMinimum maximum exclusiveMaximum".split()
)
COLUMN_OPTIONS = frozenset({"any", "name", "declared"})

Path = tuple[str, ...]


class TableFilter(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Filter of one table. `properties` are dotted paths, each including everything below it; None selects all,
    including properties added later. `where` is an SQL condition on the row; None selects all rows."""

    properties: tuple[str, ...] | None = None
    where: str | None = None


#: Filters by top-level table. Nested lists are included with their rows.
TableFilters = Mapping[str, TableFilter]


class FilteredTable(NamedTuple):
    """Source of one table of a filtered copy. `select` reads all columns and accepts further conditions. `root` is the
    top-level table that contains these rows."""

    table: Table
    select: str
    root: str


def current_filters(origin: Contract, only: TableFilters) -> TableFilters:
    """The same filters for tables and properties that the origin has renamed since. Conditions stay as they are."""
    found = {}
    for name, part in only.items():
        table, *_ = current_path(origin.tables, [name])
        paths = [current_path(origin.tables, [table, *path.split(".")])[1:] for path in part.properties or ()]
        properties = None if part.properties is None else tuple(map(".".join, paths))
        found[table] = replace(part, properties=properties)
    return found


def filtered_contract(origin: Contract, only: TableFilters) -> Contract:
    """Build the contract of a filtered copy. Raises ContractInvalid if the filter names something that does not
    exist."""
    errors = ContractErrors()
    parts: Schema = {}
    for name, part in only.items():
        table = origin.tables.get(name)
        if table is None or table.parent is not None:
            available = ", ".join(each.name for each in origin.tables.values() if each.parent is None)
            errors.add(join("", name), f"the table does not exist; available: {available or 'none'}")
            continue
        if table.singleton and part.where is not None:
            errors.add(join("", name, "where"), "a singleton always has its row; select properties instead")
        parts[name] = _table_schema(origin, table, _selection(table, part, errors))
    if not only:
        errors.add("", "select at least one table")
    errors.raise_if_any()
    title = {"title": origin.document["title"]} if "title" in origin.document else {}
    return Contract.parse({**title, "type": "object", "properties": parts})


def source_queries(contract: Contract, only: TableFilters) -> list[FilteredTable]:
    """Queries that fill the tables of a filtered copy, parents first. They read the source rows from schema `main`."""
    found = []
    for table in contract.tables.values():
        root = table
        while root.parent is not None:
            root = contract.tables[root.parent]
        where = only[root.name].where
        condition = "1"
        if where is not None:
            pairs = zip(root.key, table.key, strict=False)
            same = " AND ".join(f"_seen.{quoted(outer)}=_row.{quoted(inner)}" for outer, inner in pairs)
            # with defaults, as readers see them
            full_row = f"SELECT 1 FROM main.{quoted(root.name + '_full')} AS _seen WHERE {same}"
            condition = f"EXISTS({full_row} AND (\n{where}\n))"
        columns = ", ".join(map(quoted, table.columns))
        select = f"SELECT {columns} FROM main.{quoted(table.name)} AS _row WHERE {condition}"
        found.append(FilteredTable(table, select, root.name))
    return found


class _Selection(NamedTuple):
    """Selected paths within a row, each including everything below it. None selects all."""

    paths: frozenset[Path] | None

    def includes(self, path: Path) -> bool:
        if self.paths is None:
            return True
        return any(path[: len(each)] == each or each[: len(path)] == path for each in self.paths)

    def within(self, path: Path) -> _Selection:
        """The selection for the rows of a nested list."""
        if self.paths is None or any(path[: len(each)] == each for each in self.paths):
            return _Selection(None)
        return _Selection(frozenset(each[len(path) :] for each in self.paths if each[: len(path)] == path))


def _selection(table: Table, part: TableFilter, errors: ContractErrors) -> _Selection:
    if part.properties is None:
        return _Selection(None)
    paths = [tuple(name.split(".")) for name in part.properties]
    for number, path in enumerate(paths):
        if not _path_exists(table.root, path):
            available = ", ".join(table.root.members)
            errors.add(
                join("", table.name, "properties", number), f"{'.'.join(path)!r} does not exist; available: {available}"
            )
    return _Selection(frozenset(paths))


def _path_exists(group: ObjectLayout, path: Path) -> bool:
    """Whether a path exists. Paths below a nested list are not checked."""
    member = group.members.get(path[0])
    if isinstance(member, ObjectLayout) and len(path) > 1:
        return _path_exists(member, path[1:])
    return member is not None and (len(path) == 1 or isinstance(member, NestedList))


def _table_schema(origin: Contract, table: Table, paths: _Selection) -> Schema:
    """Build the table schema without references or unique sets. The source enforces them, and their targets may be
    missing from the copy."""
    always = {table.columns[name].path for name in (*table.own_key, *([table.order] if table.order else []))}
    row = _object_schema(origin, table, table.root, paths, frozenset(always))
    if table.singleton:
        return row
    sql: Schema = (
        {} if table.own_key == ("_id",) else {"key": table.own_key[0] if table.hidden_key else list(table.own_key)}
    )
    selected = {".".join(path) for path in _leaves(row)}
    if table.order is not None and table.order in selected:
        sql["order"] = table.order
    if fulltext := [name for name in table.fulltext if name in selected]:
        sql["fulltext"] = fulltext
    if table.spatial and selected.issuperset(table.spatial):
        sql["spatial"] = list(table.spatial)
    if table.original_name is not None:
        sql["name"] = table.original_name
    return {"type": "array", **({"x-sql": sql} if sql else {}), "items": row}


def _object_schema(
    origin: Contract, table: Table, group: ObjectLayout, paths: _Selection, always: frozenset[Path]
) -> Schema:
    properties: Schema = {}
    required: list[str] = []
    for name, member in group.members.items():
        if not paths.includes(member.path) and not any(
            path[: len(member.path)] == member.path for path in always if path
        ):
            continue
        if isinstance(member, NestedList):
            properties[name] = _table_schema(origin, origin.tables[member.table], paths.within(member.path))
            continue
        if isinstance(member, Column):
            properties[name] = {
                keyword: value
                for keyword, value in member.schema.items()
                if keyword in SINGLE_VALUE_KEYWORDS or _is_display_keyword(keyword)
            }
            sql = {
                keyword: value for keyword, value in member.schema.get("x-sql", {}).items() if keyword in COLUMN_OPTIONS
            }
            if sql:
                properties[name]["x-sql"] = sql
        elif (inner := _object_schema(origin, table, member, paths, always))["properties"]:
            properties[name] = inner
        if member.required and name in properties:
            required.append(name)
    metadata = {
        keyword: value
        for keyword, value in group.schema.items()
        if keyword in ("title", "description") or _is_display_keyword(keyword)
    }
    return {**metadata, "type": "object", **({"required": required} if required else {}), "properties": properties}


def _is_display_keyword(keyword: str) -> bool:
    """Whether an `x-` keyword is display metadata for editors."""
    return keyword.startswith("x-") and keyword != "x-sql"


def _leaves(schema: Schema, path: Path = ()) -> list[Path]:
    found: list[Path] = []
    for name, inner in schema.get("properties", {}).items():
        found += _leaves(inner, (*path, name)) if "properties" in inner else [(*path, name)]
    return found
