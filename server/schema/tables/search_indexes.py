"""SQL for the search indexes of a contract: tables in a separate database, and the queries that fill them (SPEC T).

The project's own tables do not refer to them. Index entries use the rowids of the indexed table.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from ...common.sql_syntax import quoted
from ..contract import Contract
from ..contract_table import Table
from .table_ddl import value_with_default
from .tokenizer import TOKENIZER

#: Column names reserved by FTS5.
RESERVED = frozenset({"rank", "rowid"})
BOUNDS = ("minx", "maxx", "miny", "maxy", "minz", "maxz")
#: R*Tree coordinates are 32-bit floats. Larger values are stored at this limit, and queries check the exact values in
#: the rows.
MAX_COORDINATE = 3e38
#: Selects the x and y values of all positions in a GeoJSON geometry, and computes their bounds.
POSITIONS = "type IN ('integer','real') AND key IN (0,1) AND path LIKE '$%.coordinates%'"
GEOMETRY = ", ".join(f"{name[:3]}(CASE key WHEN {'xy'.index(name[3])} THEN atom END) AS {name}" for name in BOUNDS[:4])


class IndexPart(NamedTuple):
    """Fills one table of an index. `into` is the start of the INSERT statement, and `select` returns `width` columns
    with the rowid first."""

    into: str
    select: str
    width: int


@dataclass(frozen=True, eq=False)
class SearchIndex:
    """The search indexes of one table."""

    table: Table

    @property
    def rowids(self) -> str:
        """Name of the table that maps keys to rowids."""
        return "_rowids." + self.table.name

    @property
    def dimensions(self) -> int:
        return 3 if len(self.table.spatial) in (3, 6) else 2

    @property
    def bounds(self) -> tuple[str, ...]:
        return BOUNDS[: 2 * self.dimensions]

    @cached_property
    def create(self) -> list[str]:
        """Statements that create the index tables."""
        keys = ", ".join(_numbered("k", self.table.key))
        tables = [
            f"CREATE TABLE {quoted(self.rowids)}({keys}, row INTEGER NOT NULL, PRIMARY KEY({keys})) WITHOUT ROWID"
        ]
        if self.table.fulltext_index:
            columns = f"{self._text_columns()}, tokenize='{TOKENIZER}'"
            tables.append(f"CREATE VIRTUAL TABLE {quoted(self.table.fulltext_index)} USING fts5({columns})")
        if self.table.spatial_index:
            tables.append(
                f"CREATE VIRTUAL TABLE {quoted(self.table.spatial_index)} USING rtree(id, {', '.join(self.bounds)})"
            )
        return tables

    def parts(self, schema: str, where: str = "1") -> list[IndexPart]:
        """Statements that index the rows matching a condition on the table's own columns."""
        source = self._source(schema, where)
        texts = self.table.fulltext
        keys = ", ".join(_numbered("k", self.table.key))
        into = f"INSERT INTO {quoted(self.rowids)}(row, {keys})"
        parts = [IndexPart(into, f"SELECT row, {keys} FROM ({source})", 1 + len(self.table.key))]
        if self.table.fulltext_index:
            words = ", ".join(self._indexed_text(name, position) for position, name in enumerate(texts))
            into = f"INSERT INTO {quoted(self.table.fulltext_index)}(rowid, {self._text_columns()})"
            parts.append(IndexPart(into, f"SELECT row, {words} FROM ({source})", 1 + len(texts)))
        if self.table.spatial_index:
            edges = ", ".join(f"max(min({bound}, {MAX_COORDINATE}), -{MAX_COORDINATE})" for bound in self.bounds)
            select = f"SELECT row, {edges} FROM ({self.boxes(schema, where)})"
            parts.append(IndexPart(f"INSERT INTO {quoted(self.table.spatial_index)}", select, 1 + len(self.bounds)))
        return parts

    @cached_property
    def delete_key(self) -> str:
        """Remove a key and return its rowid."""
        keys = " AND ".join(f"{name}=?" for name in _numbered("k", self.table.key))
        return f"DELETE FROM {quoted(self.rowids)} WHERE {keys} RETURNING row"

    @cached_property
    def remove(self) -> list[str]:
        """Remove a rowid from the indexes."""
        texts = [f"DELETE FROM {quoted(self.table.fulltext_index)} WHERE rowid=?"] if self.table.fulltext_index else []
        return texts + (
            [f"DELETE FROM {quoted(self.table.spatial_index)} WHERE id=?"] if self.table.spatial_index else []
        )

    def boxes(self, schema: str, where: str) -> str:
        """Query for the rowid and exact bounds of each row that has a location."""
        source = self._source(schema, where)
        space = _numbered("s", self.table.spatial)
        if len(space) == 1:
            boxes = f"SELECT row, {GEOMETRY} FROM ({source}), {_json_tree('s0')} WHERE {POSITIONS} GROUP BY row"
            return f"SELECT * FROM ({boxes}) WHERE minx IS NOT NULL AND miny IS NOT NULL"
        ends = [", ".join((space[axis], space[axis - self.dimensions])) for axis in range(self.dimensions)]
        bounds = [f"{name[:3]}({ends['xyz'.index(name[3])]}) AS {name}" for name in self.bounds]
        present = " AND ".join(f"{name} IS NOT NULL" for name in space)
        return f"SELECT row, {', '.join(bounds)} FROM ({source}) WHERE {present}"

    @property
    def by_key(self) -> str:
        """SQL condition that selects a row by its key."""
        return " AND ".join(f"{quoted(name)}=?" for name in self.table.key)

    def _source(self, schema: str, where: str) -> str:
        """Query for the indexed values as readers see them, under internal column names."""
        table = self.table
        columns = ["_rowid_ AS row", *(f"{quoted(name)} AS k{index}" for index, name in enumerate(table.key))]
        for letter, names in (("t", table.fulltext), ("s", table.spatial)):
            values = (value_with_default(table, table.columns[name]) for name in names)
            columns += [f"{value} AS {letter}{index}" for index, value in enumerate(values)]
        return f"SELECT {', '.join(columns)} FROM {schema}.{quoted(table.name)} WHERE {where}"

    def _indexed_text(self, name: str, number: int) -> str:
        """Indexed text of a column. For a JSON value, this is all the text in it."""
        if self.table.columns[name].form != "json":
            return f"t{number}"
        return f"(SELECT group_concat(atom, ' ') FROM {_json_tree(f't{number}')} WHERE type='text')"

    def _text_columns(self) -> str:
        """Column names of the full-text index. Underscores are appended to reserved names until they are unique."""
        taken = RESERVED | {str(self.table.fulltext_index).lower()}
        others = {name.lower() for name in self.table.fulltext}
        names = []
        for name in self.table.fulltext:
            if name.lower() in taken:
                while name.lower() in taken | others:
                    name += "_"
            names.append(name)
        return ", ".join(map(quoted, names))


def search_indexes(contract: Contract) -> tuple[SearchIndex, ...]:
    """Search indexes that a contract defines."""
    return tuple(SearchIndex(table) for table in contract.tables.values() if table.fulltext or table.spatial)


def _json_tree(value: str) -> str:
    """Walk a JSON value. Invalid JSON, which SQL may have stored, counts as null."""
    return f"json_tree(CASE WHEN json_valid({value}) THEN {value} ELSE 'null' END)"


def _numbered(letter: str, names: Collection[str]) -> list[str]:
    return [f"{letter}{index}" for index, _ in enumerate(names)]
