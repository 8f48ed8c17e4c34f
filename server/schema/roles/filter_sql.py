"""Translate row filters to SQL. It finds the same rows as `RowMatcher`, through indexes where there are any."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ...common.model import Value
from ...common.sql_syntax import quoted
from ..contract_table import Table
from .row_filter import InRange, OneOf, RefersTo, RowFilter, Test

#: A statement and its parameters.
BoundSql = tuple[str, tuple[Value, ...]]


class FilterSql:
    """Run `statements` first, in the same transaction as the queries that use `condition`. They store the rowids of
    each filter once, in a temporary table."""

    def __init__(self, tables: Mapping[str, Table], schema: str = "main") -> None:
        self._tables = tables
        self._schema = schema
        self._stored: dict[RowFilter, str] = {}
        self.statements: list[BoundSql] = []

    def condition(self, rows: RowFilter) -> str:
        """An expression without parameters that holds for the rows of a filter, in a query of its table."""
        if rows.is_everything or rows.is_empty:
            return str(int(rows.is_everything))
        if rows not in self._stored:
            parameters = _Parameters()
            query = self._subtree(rows, parameters) if _parent_link(rows) else self._select(rows, parameters)
            name = self._stored[rows] = f"temp._rows{len(self._stored)}"
            self.statements.append((f"CREATE TABLE {name}(id INTEGER PRIMARY KEY)", ()))
            self.statements.append((f"INSERT INTO {name} {query}", parameters.values))
        return f"_rowid_ IN {self._stored[rows]}"

    def _select(self, rows: RowFilter, parameters: _Parameters) -> str:
        return f"SELECT _rowid_ FROM {self._source(rows)} AS _row WHERE {self._where(rows, rows.clauses, parameters)}"

    def _subtree(self, rows: RowFilter, parameters: _Parameters) -> str:
        """Walks down from the rows that match without their parent. UNION ends a cycle."""
        link = _parent_link(rows)
        assert link is not None
        roots = [clause for clause in rows.clauses if link not in clause]
        children = [[test for test in clause if test != link] for clause in rows.clauses if link in clause]
        keys = [f"_key{number}" for number in range(len(link.target))]
        select = f"SELECT _row._rowid_, {_names(link.target)} FROM"
        source = f"{self._source(rows)} AS _row"
        return (
            f"WITH RECURSIVE _found(_number, {', '.join(keys)}) AS ("
            f"{select} {source} WHERE {self._where(rows, roots, parameters)} UNION "
            f"{select} _found CROSS JOIN {source} WHERE ({_names(link.columns)}) = ({', '.join(keys)}) "
            f"AND +({self._where(rows, children, parameters)})) SELECT _number FROM _found"
        )

    def _where(self, rows: RowFilter, clauses: Sequence[Sequence[Test]], parameters: _Parameters) -> str:
        """The condition for these clauses and for all filters that `rows` is within.

        SQLite has no statistics here, so a unary + makes it use the index of the narrowest filter that has one. The
        rows that a wider filter refers to are not collected if a narrower reference implies them.
        """
        parts = []
        known: list[RefersTo] = []
        has_index = False
        for level in _widening(rows):
            if level is not rows and _parent_link(level):
                subtree = self.condition(level).replace("_rowid_", "_row._rowid_", 1)
                parts.append(f"+({subtree})" if has_index else subtree)
                break
            needed = [
                [test for test in clause if not _is_implied(test, known)]
                for clause in (clauses if level is rows else level.clauses)
            ]
            if all(needed):
                text = " OR ".join(" AND ".join(self._test(test, parameters) for test in each) for each in needed)
                parts.append(f"+({text})" if has_index else f"({text})")
                has_index = has_index or all(self._has_index(rows.table, clause) for clause in needed)
            if len(needed) == 1:
                known += [test for test in needed[0] if isinstance(test, RefersTo)]
        return " AND ".join(parts) or "1"

    def _test(self, test: Test, parameters: _Parameters) -> str:
        """`coalesce(column, default)` would ignore the index of the column."""
        if isinstance(test, RefersTo):
            assert test.rows is not None
            targets = f"SELECT {_names(test.target)} FROM {self._source(test.rows)} WHERE {self.condition(test.rows)}"
            return f"({_names(test.columns)}) IN ({targets})"
        column = quoted(test.column)
        if isinstance(test, OneOf):
            text = f"{column} IN ({', '.join(parameters.add(value) for value in test.values if value is not None)})"
        else:
            text = _range(column, test, parameters)
        return f"({text} OR {column} IS NULL)" if test.holds(None) else text

    def _has_index(self, name: str, clause: Iterable[Test]) -> bool:
        table = self._tables[name]
        leading = {table.key[0], *(index.columns[0] for index in table.indexes)}
        return any(isinstance(test, RefersTo) or test.column in leading for test in clause)

    def _source(self, rows: RowFilter) -> str:
        return f"{self._schema}.{quoted(rows.table)}"


class _Parameters:
    """Numbers the values of one statement, so that a subtree can use them twice within SQLite's limit."""

    def __init__(self) -> None:
        self._numbers: dict[Value, int] = {}

    def add(self, value: Value) -> str:
        return f"?{self._numbers.setdefault(value, len(self._numbers) + 1)}"

    @property
    def values(self) -> tuple[Value, ...]:
        return tuple(self._numbers)


def _range(column: str, test: InRange, parameters: _Parameters) -> str:
    """SQLite compares values of different types too: numbers come before texts, and texts before bytes."""
    limits: list[tuple[str, Any]] = [(">=", test.minimum), ("<=", test.maximum)]
    parts = [f"{column} {operator} {parameters.add(limit)}" for operator, limit in limits if limit is not None]
    types = "'text'" if test.is_text else "'integer', 'real'"
    return " AND ".join([*parts, f"typeof({column}) IN ({types})"])


def _parent_link(rows: RowFilter) -> RefersTo | None:
    return next((test for test in rows.tests if isinstance(test, RefersTo) and test.rows is None), None)


def _widening(rows: RowFilter | None) -> Iterator[RowFilter]:
    while rows is not None:
        yield rows
        rows = rows.within


def _is_implied(test: Test, known: Iterable[RefersTo]) -> bool:
    return isinstance(test, RefersTo) and any(
        (other.columns, other.target) == (test.columns, test.target) and test.rows in list(_widening(other.rows))
        for other in known
    )


def _names(columns: Iterable[str]) -> str:
    return ", ".join(map(quoted, columns))
