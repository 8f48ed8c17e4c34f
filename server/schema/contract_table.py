"""One table of a contract: columns, key, indexes and references."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from ..common.imported_schema import affinity
from ..common.model import ColumnType, ListLimit, Reference, Row, Value
from .contract_column import Column
from .contract_errors import Schema
from .tables.table_layout import ObjectLayout
from .validation.row_validation import RowRules

#: SQLite's built-in row key, for tables without a primary key. No property can have this name: none starts with `_`.
ROWID = "_rowid_"


class ForeignKey(NamedTuple):
    """A foreign key with its ON DELETE and ON UPDATE actions."""

    columns: tuple[str, ...]
    table: str
    target: tuple[str, ...]
    on_delete: str
    on_update: str


class Index(NamedTuple):
    name: str
    columns: tuple[str, ...]
    unique: bool


@dataclass(frozen=True, eq=False)
class Table:
    """A table.

    `key` and `columns` are in table order. `own_key` is the part of the key that does not come from the parent table.
    `order` is the column with the fractional index. `tree` is a column that refers to a parent row in the same table.
    `list_path` is the location of a nested list in its parent row. `length` limits the number of rows.
    """

    name: str
    singleton: bool
    parent: str | None
    list_path: tuple[str, ...]
    key: tuple[str, ...]
    own_key: tuple[str, ...]
    columns: Mapping[str, Column]
    root: ObjectLayout
    order: str | None
    tree: str | None
    foreign_keys: tuple[ForeignKey, ...]
    indexes: tuple[Index, ...]
    length: tuple[int, int | None]
    lists: tuple[ListLimit, ...]
    document: Schema
    location: str
    #: Original table name in the imported file.
    original_name: str | None = None
    #: Integer keys are never reused.
    autoincrement: bool = False
    #: For exports: the PRIMARY KEY of the imported table if it cannot be the key here, and the table options.
    primary: tuple[str, ...] = ()
    options: str = ""
    #: Columns in the full-text index, and the columns that hold the point, box or geometry of the spatial index
    #: (search_indexes.py).
    fulltext: tuple[str, ...] = ()
    spatial: tuple[str, ...] = ()
    #: Former names of the table, or of the nested list in its object.
    former_names: tuple[str, ...] = ()

    @cached_property
    def types(self) -> Mapping[str, ColumnType]:
        return {name: column.type for name, column in self.columns.items()}

    @cached_property
    def unique(self) -> tuple[tuple[str, ...], ...]:
        return tuple(dict.fromkeys(index.columns for index in self.indexes if index.unique))

    @cached_property
    def references(self) -> tuple[Reference, ...]:
        return tuple(Reference(link.columns, link.table, link.target) for link in self.foreign_keys)

    @cached_property
    def sparse_objects(self) -> tuple[ObjectLayout, ...]:
        """The objects that are absent while all their columns are NULL, outer ones first."""
        return tuple(group for group in self.root.groups if group.sparse)

    @property
    def fulltext_index(self) -> str | None:
        """Name of the full-text index, if any. The index is stored outside the project's own tables."""
        return f"{self.name}_fulltext" if self.fulltext else None

    @property
    def spatial_index(self) -> str | None:
        """Name of the spatial index, if any."""
        return f"{self.name}_spatial" if self.spatial else None

    @property
    def hidden_key(self) -> bool:
        """Whether the key is a text `_id` or an integer `_rowid_` that the client chooses and that is not a property of
        the row."""
        return self.own_key in (("_id",), (ROWID,)) and not self.singleton

    @property
    def parent_key(self) -> tuple[str, ...]:
        """The key columns that name the parent row of a nested list."""
        return self.key[: len(self.key) - len(self.own_key)]

    @property
    def key_columns(self) -> tuple[Column, ...]:
        return tuple(self.columns[name] for name in self.key)

    @property
    def numeric_columns(self) -> list[str]:
        """Columns declared as NUMERIC, DECIMAL or the like, which can hold texts too."""
        columns = [column for column in self.properties if column.type == "ANY" and column.name not in self.key]
        return [column.name for column in columns if column.declared and affinity(column.declared) == "NUMERIC"]

    @property
    def properties(self) -> tuple[Column, ...]:
        """Columns that are properties of the JSON object, without hidden columns."""
        return tuple(column for column in self.columns.values() if column.path)

    @cached_property
    def in_optional_objects(self) -> frozenset[str]:
        """The columns of objects that can be left out as a whole."""
        return frozenset(column.name for group in self.root.groups if group.sparse for column in group.leaves)

    @cached_property
    def stored_defaults(self) -> Row:
        """The cells that a new row has unless it is given others."""
        return {each.name: each.stored_default for each in self.properties if each.stored_default is not None}

    @cached_property
    def rules(self) -> RowRules:
        """Converts and validates the rows."""
        return RowRules(self.name, self.key, self.columns, self.root, self.document)

    def can_look_up(self, column: Column) -> bool:
        """Whether the key or an index finds the rows with a given text in this column."""
        leading = {self.key[0], *(index.columns[0] for index in self.indexes)}
        return column.form != "json" and column.name in leading

    def read_value(self, name: str, cell: Value) -> Value:
        """Return the value that readers see for a stored cell: NULL becomes the column's default.

        Returns None for unknown properties and for columns that are nested or not plain text or numbers.
        """
        column = self.columns.get(name)
        if column is None or len(column.path) != 1 or column.form != "plain":
            return None
        return column.default if cell is None else cell
