"""The `x-sql` options of a table: key, indexes, unique sets, references, order and tree."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from ...common.model import ListLimit
from ..canonical_json import InvalidValue
from ..contract_column import Column
from ..contract_document import ANNOTATIONS
from ..contract_errors import ContractErrors, Schema, join
from ..contract_table import ROWID, ForeignKey, Index, Table
from ..vocabulary import OBJECT_OPTIONS, PROPERTY_OPTIONS, TABLE_OPTIONS
from .search_options import fulltext_columns, spatial_columns
from .table_layout import RowLayout

REFERENCE_OPTIONS = frozenset("columns table target onDelete onUpdate".split())
ACTIONS = {"cascade": "CASCADE", "set null": "SET NULL", "restrict": "RESTRICT", "no action": "NO ACTION"}
#: SQLite's limit is 2,000. Change capture needs a few columns.
MAX_COLUMNS = 1_900
MAX_NAME = 512
#: Table options that an export writes after the column list.
OPTIONS = ("", "STRICT", "WITHOUT ROWID", "STRICT, WITHOUT ROWID")
#: Accepts only a type name, so that `declared` cannot inject SQL into an export.
DECLARED = re.compile(r"|[A-Za-z_]\w*(?: [A-Za-z_]\w*)*(?: ?\([+-]?\d{1,9}(?: ?, ?[+-]?\d{1,9})?\))?", re.ASCII)


class TableBuilder:
    """Builds the tables of a contract from their row layouts, given parents first."""

    def __init__(self, document: Schema, errors: ContractErrors) -> None:
        self._document = document
        self._errors = errors
        self.tables: dict[str, Table] = {}
        self._foreign_keys: list[tuple[Table, ForeignKey, str]] = []
        self._sql: dict[str, Schema] = {}

    def read(self, layouts: Iterable[RowLayout]) -> dict[str, Table]:
        layouts = list(layouts)
        for rows in layouts:
            self._sql[rows.name] = rows.sql
            self.tables[rows.name] = self._table(rows)
        for rows in layouts:
            self._add_references_and_indexes(rows, self.tables[rows.name])
        for name, table in self.tables.items():
            columns = tuple(f"_parent.{name}" for name in table.key)
            limited = [nested for nested in table.root.lists if nested.minimum or nested.maximum is not None]
            limits = tuple(ListLimit(nested.table, columns, nested.minimum, nested.maximum) for nested in limited)
            self.tables[name] = replace(table, lists=limits)
        return self.tables

    def _table(self, rows: RowLayout) -> Table:
        leaves = {leaf.name: leaf for leaf in rows.root.leaves}
        own = self._own_key(rows, leaves)
        parent = self.tables[rows.parent] if rows.parent else None
        order = self._order(rows, leaves)
        columns = {column.name: column for column in self._hidden_columns(rows, parent, own, order)}
        columns |= leaves
        if len(columns) > MAX_COLUMNS:
            self._errors.add(rows.location, f"the table has {len(columns):,} columns; the limit is {MAX_COLUMNS:,}")
        key = (*(f"_parent.{name}" for name in (parent.key if parent else ())), *own)
        length = (rows.schema.get("minItems", 0), rows.schema.get("maxItems"))
        if rows.parent or rows.singleton:
            length = (0, None)  # counted per parent
        elif length[0] > 0:
            self._errors.add(join(rows.location, "minItems"), "must be 0, because tables start empty")
        return Table(
            rows.name, rows.singleton, rows.parent, rows.path, key, own, columns, rows.root, order,
            self._tree(rows, own, leaves), (), (), length, (), self._document, rows.root.location, rows.sql.get("name"),
            self._autoincrement(rows, own, leaves), self._primary(rows, own, leaves), self._options(rows),
            former_names=self._former_names(rows.sql, self._option_pointer(rows, "renamedFrom")),
        )  # fmt: skip

    def _autoincrement(self, rows: RowLayout, own: tuple[str, ...], leaves: Mapping[str, Column]) -> bool:
        option = rows.sql.get("autoincrement")
        if option is None:
            return False
        plain = len(own) == 1 and own[0] in leaves and leaves[own[0]].type == "INTEGER" and not rows.parent
        if option is not True or not plain or leaves[own[0]].form != "plain":
            self._errors.add(
                self._option_pointer(rows, "autoincrement"),
                "`autoincrement` must be true, and requires a key of one integer",
            )
        return plain

    def _former_names(self, sql: Schema, where: str) -> tuple[str, ...]:
        option = sql.get("renamedFrom", [])
        if option != [] and not _as_names(option):
            self._errors.add(where, "`renamedFrom` must be a former name or a list of former names")
        return _as_names(option)

    def _primary(self, rows: RowLayout, own: tuple[str, ...], leaves: Mapping[str, Column]) -> tuple[str, ...]:
        option = rows.sql.get("primary", [])
        if option and (own != (ROWID,) or not isinstance(option, list) or not set(map(str, option)) <= leaves.keys()):
            message = f"`primary` must list columns of the imported PRIMARY KEY, and requires the key {ROWID!r}"
            self._errors.add(self._option_pointer(rows, "primary"), message)
            return ()
        return tuple(option)

    def _options(self, rows: RowLayout) -> str:
        option = rows.sql.get("options", "")
        if option not in OPTIONS:
            self._errors.add(
                self._option_pointer(rows, "options"), f"`options` must be one of {', '.join(map(repr, OPTIONS))}"
            )
        return str(option)

    def _own_key(self, rows: RowLayout, leaves: Mapping[str, Column]) -> tuple[str, ...]:
        if rows.singleton:
            if "key" in rows.sql:
                self._errors.add(self._option_pointer(rows, "key"), "a singleton has no key")
            return ("_id",)
        if rows.sql.get("key") == ROWID and rows.parent is None:
            if rows.root.lists or not leaves:
                self._errors.add(
                    rows.location, "a table without a key needs properties and cannot contain lists; add a key"
                )
            return (ROWID,)
        if "key" not in rows.sql and "id" not in rows.root.schema["properties"]:
            if rows.parent is None:
                self._errors.add(
                    rows.location, "a table needs a key: add a property `id`, or name another one in x-sql.key"
                )
            return ("_id",)
        names = _as_names(rows.sql.get("key", "id"))
        if not names:
            self._errors.add(
                self._option_pointer(rows, "key"), "`key` must be the name of a property or a list of names"
            )
        for name in names:
            column = leaves.get(name)
            if column is None:
                self._errors.add(
                    self._option_pointer(rows, "key"), f"the key {name!r} is not a property with its own column"
                )
                continue
            if "number" in column.kinds:
                self._errors.add(join(column.location, "type"), "a key cannot be a number, only an integer or a string")
            elif column.form in ("json", "base64", "any"):
                self._errors.add(column.location, "a key must be a string, an integer or a boolean")
            self._forbid_default(column, "key")
        return tuple(name for name in names if name in leaves) or ("_id",)

    def _forbid_default(self, column: Column, keyword: str) -> None:
        if column.default is not None:
            self._errors.add(join(column.location, "default"), f"a `{keyword}` property cannot have a default")

    def _order(self, rows: RowLayout, leaves: Mapping[str, Column]) -> str | None:
        if "order" not in rows.sql:
            return "_order" if rows.parent else None
        name = rows.sql["order"]
        if rows.singleton or name not in leaves or leaves[name].type != "TEXT" or leaves[name].form != "plain":
            self._errors.add(self._option_pointer(rows, "order"), "`order` must name a string property of the row")
            return None
        self._forbid_default(leaves[name], "order")
        return str(name)

    def _tree(self, rows: RowLayout, own: tuple[str, ...], leaves: Mapping[str, Column]) -> str | None:
        if "tree" not in rows.sql:
            return None
        name = rows.sql["tree"]
        where = self._option_pointer(rows, "tree")
        if name not in leaves or len(own) != 1 or rows.parent or rows.singleton:
            self._errors.add(
                where, "`tree` must name a property that refers to its own table, and requires a key of one column"
            )
            return None
        self._forbid_default(leaves[name], "tree")
        return str(name)

    def _hidden_columns(
        self, rows: RowLayout, parent: Table | None, own: tuple[str, ...], order: str | None
    ) -> Iterable[Column]:
        for column in parent.key_columns if parent else ():
            yield replace(column, name=f"_parent.{column.name}", path=(), schema={})
        integer = frozenset({"integer"})
        string = frozenset({"string"})
        if own == ("_id",) and rows.singleton:
            yield Column("_id", (), "INTEGER", "plain", integer, {"const": 1}, rows.location)
        elif own == ("_id",):
            yield Column("_id", (), "TEXT", "plain", string, {}, rows.location)
        if own == (ROWID,):
            yield Column(ROWID, (), "INTEGER", "plain", integer, {}, rows.location)
        if order == "_order":
            yield Column("_order", (), "TEXT", "plain", string, {}, rows.location)

    def _add_references_and_indexes(self, rows: RowLayout, table: Table) -> None:
        """Read references and indexes. Requires that all tables are known."""
        for keyword in sorted(rows.sql.keys() - TABLE_OPTIONS.keys()):
            self._errors.add_unknown(
                self._option_pointer(rows, keyword), keyword, TABLE_OPTIONS, "an x-sql option of a table"
            )
        foreign_keys = [*self._table_foreign_keys(rows, table)]
        if table.parent:
            target = self.tables[table.parent].key
            columns = tuple(f"_parent.{name}" for name in target)
            foreign_keys.insert(0, ForeignKey(columns, table.parent, target, "CASCADE", "NO ACTION"))
        indexes = [*self._table_indexes(rows, table)]
        for column in rows.root.leaves:
            sql = column.schema.get("x-sql", {})
            where = join(column.location, "x-sql")
            for keyword in sorted(sql.keys() - PROPERTY_OPTIONS.keys()):
                self._errors.add_unknown(
                    join(where, keyword), keyword, PROPERTY_OPTIONS, "an x-sql option of a property"
                )
            foreign_keys += self._column_foreign_key(table, column, sql, where)
            self._check_import_options(sql, where)
            self._former_names(sql, join(where, "renamedFrom"))
            self._check_initial(table, column, sql, where)
            if column.form == "any" and column.schema.keys() - ANNOTATIONS:
                self._errors.add(join(where, "any"), "`any` cannot be combined with a type or a condition")
            indexes += [
                Index("", (column.name,), keyword == "unique")
                for keyword in ("unique", "index")
                if sql.get(keyword) is True
            ]
        for group in rows.root.groups[1:]:
            sql = group.schema.get("x-sql", {})
            where = join(group.location, "x-sql")
            for keyword in sorted(sql.keys() - OBJECT_OPTIONS.keys()):
                self._errors.add_unknown(join(where, keyword), keyword, OBJECT_OPTIONS, "an x-sql option of an object")
            self._former_names(sql, join(where, "renamedFrom"))
        self._check_import_options(rows.sql, self._option_pointer(rows, "name"))
        self._check_constraint_names(rows)
        search = (
            rows.sql,
            {leaf.name: leaf for leaf in rows.root.leaves},
            join(rows.root.location, "x-sql"),
            self._errors,
        )
        if table.tree and not any(foreign_key.columns == (table.tree,) for foreign_key in foreign_keys):
            foreign_keys.append(ForeignKey((table.tree,), table.name, table.key, "NO ACTION", "NO ACTION"))
        for index in indexes:
            for name in index.columns if index.unique else ():
                self._forbid_default(table.columns[name], "unique")
        foreign_keys = [
            foreign_key for foreign_key in foreign_keys if self._check_foreign_key(table, foreign_key, rows)
        ]
        self.tables[table.name] = replace(
            table, foreign_keys=tuple(foreign_keys), indexes=table_indexes(table, indexes, foreign_keys),
            fulltext=fulltext_columns(*search), spatial=spatial_columns(*search),
        )  # fmt: skip

    def _check_import_options(self, sql: Schema, where: str) -> None:
        """Check the options that preserve the names and types of an imported file."""
        if "name" in sql and not (isinstance(sql["name"], str) and len(sql["name"]) <= MAX_NAME):
            self._errors.add(where, f"`name` must be the original name, at most {MAX_NAME} characters")
        if "declared" in sql and not DECLARED.fullmatch(str(sql["declared"])):
            self._errors.add(where, "`declared` must be an SQL type such as VARCHAR(20)")
        if sql.get("any", True) is not True:
            self._errors.add(where, "`any` must be true or absent")

    def _check_constraint_names(self, rows: RowLayout) -> None:
        match rows.sql.get("constraintNames", []):
            case list(names) if all(map(_is_constraint_name, names)):
                return
        self._errors.add(
            self._option_pointer(rows, "constraintNames"),
            "must be a list of {name, kind, columns}, where `kind` is key, unique or references",
        )

    def _check_initial(self, table: Table, column: Column, sql: Schema, where: str) -> None:
        """Check that `initial` is a valid value of the column."""
        option = sql.get("initial")
        if isinstance(option, dict):
            if option.keys() != {"now"} or option["now"] not in ("date", "time", "timestamp"):
                self._errors.add(
                    join(where, "initial"), '`initial` must be a value or {"now": "date", "time" or "timestamp"}'
                )
            return
        plain = option is None or (isinstance(option, str) and "\0" not in option) or isinstance(option, int | float)
        if not plain or isinstance(option, bool):
            self._errors.add(join(where, "initial"), "`initial` must be a string or a number")
        elif option is not None and column.form not in ("plain", "boolean", "any"):
            self._errors.add(join(where, "initial"), "only strings, numbers and booleans can have an `initial` value")
        elif option is not None:
            try:
                column.to_stored(option)
            except InvalidValue as problem:
                self._errors.add(join(where, "initial"), str(problem))

    def _index_name(self, entry: Any, where: str) -> str:
        """The name of an index that is written as `{"columns": [...], "name": "..."}` instead of a list."""
        if not isinstance(entry, dict):
            return ""
        name = str(entry.get("name", ""))
        reserved = name.startswith("_") or name.lower().startswith("sqlite_")
        if reserved or entry.keys() != {"columns", "name"} or not 0 < len(name) <= MAX_NAME:
            self._errors.add(
                where, "a named index must be {columns, name}, and its name cannot begin with _ or sqlite_"
            )
        return name

    def _table_foreign_keys(self, rows: RowLayout, table: Table) -> Iterable[ForeignKey]:
        option = rows.sql.get("references", [])
        for number, entry in enumerate(option if isinstance(option, list) else [option]):
            where = join(self._option_pointer(rows, "references"), number)
            if not isinstance(entry, dict) or not {"columns", "table"} <= entry.keys() <= REFERENCE_OPTIONS:
                self._errors.add(where, "must be {columns, table, target?, onDelete?, onUpdate?}")
                continue
            columns, target = (_as_names(entry.get(keyword)) for keyword in ("columns", "target"))
            yield from self._new_foreign_key(table, columns, entry["table"], target, entry, where)

    def _column_foreign_key(self, table: Table, column: Column, sql: Schema, where: str) -> Iterable[ForeignKey]:
        if "references" not in sql:
            for keyword in sql.keys() & {"onDelete", "onUpdate"}:
                self._errors.add(join(where, keyword), f"`{keyword}` requires `references`")
            return
        option = sql["references"]
        entry = {"table": option} if isinstance(option, str) else option
        if not isinstance(entry, dict) or not {"table"} <= entry.keys() <= {"table", "column"}:
            self._errors.add(join(where, "references"), "`references` must be the name of a table or {table, column}")
            return
        yield from self._new_foreign_key(
            table, (column.name,), entry["table"], _as_names(entry.get("column")), sql, where
        )

    def _new_foreign_key(
        self, table: Table, columns: tuple[str, ...], name: Any, target: tuple[str, ...], sql: Schema, where: str
    ) -> Iterable[ForeignKey]:
        if name not in self.tables or self.tables[name].singleton:
            self._errors.add(where, f"the table {name!r} does not exist")
            return
        actions = [str(sql.get(keyword, "no action")).lower() for keyword in ("onDelete", "onUpdate")]
        for keyword, action in zip(("onDelete", "onUpdate"), actions, strict=True):
            if action not in ACTIONS:
                self._errors.add(join(where, keyword), f"`{keyword}` must be one of {', '.join(ACTIONS)}")
                return
        foreign_key = ForeignKey(
            columns, name, target or self.tables[name].key, *(ACTIONS[action] for action in actions)
        )
        self._foreign_keys.append((table, foreign_key, where))
        yield foreign_key

    def _check_foreign_key(self, table: Table, foreign_key: ForeignKey, rows: RowLayout) -> bool:
        where = next((where for _, found, where in self._foreign_keys if found is foreign_key), rows.location)
        target = self.tables[foreign_key.table]
        columns = [table.columns.get(name) for name in foreign_key.columns]
        if foreign_key.target == (ROWID,):
            self._errors.add(where, f"{foreign_key.table} has no key to refer to; add one")
            return False
        if None in columns or len(foreign_key.columns) != len(foreign_key.target):
            ends = (
                f"{', '.join(foreign_key.columns)} do not match {', '.join(foreign_key.target)} of {foreign_key.table}"
            )
            self._errors.add(where, f"the columns {ends}")
            return False
        if foreign_key.target != target.key and not self._is_unique(target, foreign_key.target):
            self._errors.add(
                where, f"{', '.join(foreign_key.target)} is neither the key of {foreign_key.table} nor unique there"
            )
            return False
        for column, name in zip(columns, foreign_key.target, strict=True):
            if column is not None and column.path:
                self._check_referring_column(table, column, target.columns[name], foreign_key, where)
        return True

    def _is_unique(self, table: Table, columns: tuple[str, ...]) -> bool:
        """Reads the raw options, because the target table may not have been processed yet."""
        sets = [_index_columns(entry) for entry in _as_list(self._sql.get(table.name, {}).get("unique", []))]
        column = table.columns.get(columns[0]) if len(columns) == 1 else None
        return columns in sets or (column is not None and column.schema.get("x-sql", {}).get("unique") is True)

    def _check_referring_column(
        self, table: Table, column: Column, target: Column, foreign_key: ForeignKey, where: str
    ) -> None:
        if column.type != target.type:
            self._errors.add(
                where, f"{column.name} is {column.type}, but {foreign_key.table}.{target.name} is {target.type}"
            )
        if foreign_key.on_delete == "SET NULL" and (
            column.name in table.key or (column.required and not column.nullable)
        ):
            self._errors.add(where, f"{column.name} is required, so `set null` is not possible")
        self._forbid_default(column, "references")

    def _table_indexes(self, rows: RowLayout, table: Table) -> Iterable[Index]:
        for keyword in ("unique", "index"):
            for number, entry in enumerate(_as_list(rows.sql.get(keyword, []))):
                where = join(self._option_pointer(rows, keyword), number)
                columns = _index_columns(entry)
                missing = [name for name in columns if name not in table.columns]
                if missing or not columns:
                    self._errors.add(where, f"unknown column: {', '.join(missing) or 'none given'}")
                else:
                    yield Index(self._index_name(entry, where), columns, keyword == "unique")

    def _option_pointer(self, rows: RowLayout, keyword: str) -> str:
        location = rows.location if keyword in rows.schema.get("x-sql", {}) else rows.root.location
        return join(location, "x-sql", keyword)


def _as_names(option: Any) -> tuple[str, ...]:
    if isinstance(option, str):
        return (option,)
    return tuple(option) if isinstance(option, list) and all(isinstance(name, str) for name in option) else ()


def _is_constraint_name(entry: Any) -> bool:
    match entry:
        case {"name": str(), "kind": "key" | "unique" | "references", "columns": list(columns), **others}:
            return bool(_as_names(columns)) and not others
    return False


def _index_columns(entry: Any) -> tuple[str, ...]:
    return _as_names(entry.get("columns") if isinstance(entry, dict) else entry)


def _as_list(option: Any) -> list[Any]:
    return option if isinstance(option, list) else [option]


def table_indexes(table: Table, requested: Iterable[Index], foreign_keys: Iterable[ForeignKey]) -> tuple[Index, ...]:
    """Name and deduplicate the indexes without a name, and index all referring columns. Without such an index, deleting
    a referenced row would scan the whole table.

    An index with a name is created even if it is redundant, because migrations look for it and drop it.
    """

    def unnamed(columns: tuple[str, ...], unique: bool) -> Index:
        return Index(f"_{'unique' if unique else 'index'}.{table.name}({','.join(columns)})", columns, unique)

    found: list[Index] = []
    taken = {table.key}
    for index in sorted(requested, key=lambda index: not index.unique):
        if index.name:
            found.append(index)
        elif index.columns not in taken:
            taken.add(index.columns)
            found.append(unnamed(index.columns, index.unique))
    for foreign_key in foreign_keys:
        indexed = (table.key, *(index.columns for index in found))
        if not any(columns[: len(foreign_key.columns)] == foreign_key.columns for columns in indexed):
            found.append(unnamed(foreign_key.columns, False))
    return tuple(found)
