"""Finds which of some assets a role can see in the current rows (SPEC J24). It runs in a query process.

It looks for the rows that refer to the assets, and tests only those against the role's conditions. With an index on the
property, the cost does not grow with the project or the scope.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Generator
from contextlib import closing
from typing import NamedTuple

import apsw
from msgspec import Struct

from ..common.model import Row, Value
from ..common.sql_syntax import quoted
from ..schema.asset_properties import asset_values
from ..schema.contract_column import Column
from ..schema.contract_document import Document
from ..schema.contract_errors import Schema
from ..schema.roles.row_filter import RefersTo, RowFilter, RowMatcher, with_dependencies
from ..schema.roles.scope import Scope
from ..sql.reads import OnRows, consistent_read
from ..sql.statement_runner import StatementRunner
from ..storage.assets.asset_manifest import REFERENCE

CONTRACT_HASH = 'SELECT contract_hash FROM main."_sharelite" WHERE id=2'


class VisibleColumn(NamedTuple):
    rows: RowFilter
    column: Column
    has_index: bool


class AssetSearch(Struct, frozen=True):
    """`document` is empty unless a column holds JSON."""

    contract: str
    document: Schema
    columns: list[VisibleColumn]

    @staticmethod
    def of(scope: Scope) -> AssetSearch:
        contract = scope.contract
        columns = [
            VisibleColumn(table.readable, column, contract.tables[name].can_look_up(column))
            for name, table in scope.tables.items()
            for column in contract.asset_columns.get(name, ())
            if column.name not in table.hidden and not table.readable.is_empty
        ]
        columns.sort(key=lambda each: not each.has_index)
        has_json = any(each.column.form == "json" for each in columns)
        return AssetSearch(contract.hash, contract.document if has_json else {}, columns)


def find_visible_assets(
    runner: StatementRunner, on_rows: OnRows | None, search: AssetSearch, ids: list[str]
) -> list[str] | None:
    """Those of `ids` that a visible property of a readable row refers to. None if the project has another contract."""
    with consistent_read(runner):
        if runner.connection.execute(CONTRACT_HASH).get != search.contract:
            return None
        finder = _Finder(runner, search, ids)
        for visible in search.columns:
            finder.search(visible)
        return [id for id in ids if id not in finder.wanted]


class _Finder:
    def __init__(self, runner: StatementRunner, search: AssetSearch, ids: list[str]) -> None:
        self.wanted = set(ids)
        self._runner = runner
        self._document = Document(search.document, "")
        self._matcher = RowMatcher(self._find_row)
        #: The columns that conditions name, by table. Other cells can be large.
        self._tested: defaultdict[str, set[str]] = defaultdict(set)
        for rows in with_dependencies(each.rows for each in search.columns):
            for test in rows.tests:
                self._tested[rows.table].update(test.columns if isinstance(test, RefersTo) else [test.column])

    def search(self, visible: VisibleColumn) -> None:
        column = visible.column
        name = quoted(column.name)
        self._test_rows(visible, self._ids_in(column, column.default), f"{name} IS NULL")
        if visible.has_index:
            for id in list(self.wanted):  # `0` is the character after `/`
                self._test_rows(visible, {id}, f"{name} >= ? AND {name} < ?", f"asset:{id}/", f"asset:{id}0")
        elif column.form == "json":
            self._test_rows(visible, self.wanted, f"instr({name}, '\"asset:')")
        else:
            marks = ", ".join("?" * len(self.wanted))
            self._test_rows(visible, self.wanted, f"substr({name}, 7, 64) IN ({marks})", *self.wanted)

    def _test_rows(self, visible: VisibleColumn, ids: set[str], where: str, *parameters: Value) -> None:
        """Ends as soon as all of `ids` are found."""
        if self.wanted.isdisjoint(ids):
            return
        rows, column, _ = visible
        names = [*self._tested[rows.table], column.name]
        with closing(self._select(rows.table, names, where, parameters)) as candidates:
            for row in candidates:
                cell = row[column.name]
                found = self._ids_in(column, column.default if cell is None else cell)
                if found and self._matcher.contains(rows, row):
                    self.wanted -= found
                    if self.wanted.isdisjoint(ids):
                        return

    def _ids_in(self, column: Column, cell: Value) -> set[str]:
        if not isinstance(cell, str) or self.wanted.isdisjoint(REFERENCE.findall(cell)):
            return set()
        texts = asset_values(json.loads(cell), [column.schema], self._document) if column.form == "json" else [cell]
        matches = [match for text in texts if (match := REFERENCE.match(text)) and text.startswith("/", match.end())]
        return self.wanted.intersection(match[1] for match in matches)

    def _find_row(self, table: str, columns: tuple[str, ...], values: tuple[Value, ...]) -> Row | None:
        where = " AND ".join(f"{quoted(name)} = ?" for name in columns)
        with closing(self._select(table, [*self._tested[table], *columns], where, values)) as rows:
            return next(rows, None)

    def _select(self, table: str, names: list[str], where: str, parameters: tuple[Value, ...]) -> Generator[Row]:
        names = list(dict.fromkeys(names))
        sql = f"SELECT {', '.join(map(quoted, names))} FROM main.{quoted(table)} WHERE {where}"
        with closing(self._runner.connection.execute(sql, parameters)) as cursor:
            for cells in cursor:
                if self._runner.guard.exceeded:  # SQLite does not interrupt statements as short as these
                    raise apsw.InterruptError
                yield dict(zip(names, cells, strict=True))
