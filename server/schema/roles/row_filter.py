"""Sets of rows: conditions whose parameters and references are resolved, and their evaluation on single rows."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from ...common.model import Row, Value


class OneOf(NamedTuple):
    """The stored cell is one of these. They include None if the column's default is among them."""

    column: str
    values: frozenset[Value]

    def holds(self, cell: Value) -> bool:
        return cell in self.values


class InRange(NamedTuple):
    """The stored cell is within the limits, inclusive. Both are texts or both numbers, and only such a cell can match.
    `or_null`: the column's default is within them."""

    column: str
    minimum: Any
    maximum: Any
    or_null: bool

    @property
    def is_text(self) -> bool:
        return isinstance(self.minimum, str) or isinstance(self.maximum, str)

    def holds(self, cell: Value) -> bool:
        if cell is None:
            return self.or_null
        if isinstance(cell, bytes) or isinstance(cell, str) != self.is_text:
            return False
        return (self.minimum is None or cell >= self.minimum) and (self.maximum is None or cell <= self.maximum)


class RefersTo(NamedTuple):
    """`columns` are not NULL, and the row with these values in `target` is one of `rows`. None stands for the filter
    that contains this test, which makes it a subtree."""

    columns: tuple[str, ...]
    target: tuple[str, ...]
    rows: RowFilter | None


Test = OneOf | InRange | RefersTo


class RowFilter:
    """The rows of a table that are `within` another filter, if there is one, and pass all tests of at least one clause.

    A filter refers to itself through at most one reference, and contains the smallest set that fits. Filters are
    immutable. They are equal if they are built alike, so that equal rules of different users are evaluated once.
    """

    __slots__ = ("clauses", "digest", "table", "within")

    def __init__(self, table: str, clauses: Iterable[Iterable[Test]], within: RowFilter | None = None) -> None:
        possible = [clause for clause in map(tuple, clauses) if not any(map(_never_holds, clause))]
        if (within is not None and within.is_empty) or all(map(_refers_to_itself, possible)):
            possible = []
        self.table = table
        self.clauses: tuple[tuple[Test, ...], ...] = ((),) if () in possible else tuple(possible)
        self.within: RowFilter | None = None if within is None or within.is_everything or not possible else within
        tests = [[_describe(test) for test in clause] for clause in self.clauses]
        self.digest: bytes = hashlib.sha256(repr((table, tests, self.within and self.within.digest)).encode()).digest()[
            :16
        ]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, RowFilter) and self.digest == other.digest

    def __hash__(self) -> int:
        return hash(self.digest)

    def __repr__(self) -> str:
        return f"RowFilter({self.table!r}, {self.clauses!r}, {self.within!r})"

    @property
    def is_everything(self) -> bool:
        return self.clauses == ((),) and self.within is None

    @property
    def is_empty(self) -> bool:
        return not self.clauses

    @property
    def tests(self) -> Iterator[Test]:
        return (test for clause in self.clauses for test in clause)

    def depends_only_on(self, columns: tuple[str, ...]) -> bool:
        """Whether these cells of a row, and the rows that they refer to, decide if it belongs to the filter."""
        tested = {
            name for test in self.tests for name in (test.columns if isinstance(test, RefersTo) else [test.column])
        }
        return tested.issubset(columns) and (self.within is None or self.within.depends_only_on(columns))

    def narrowed(self, clauses: Iterable[Iterable[Test]]) -> RowFilter:
        """The rows of this filter that also pass one of these clauses."""
        narrowed = RowFilter(self.table, clauses, self)
        return self if narrowed.clauses == ((),) else narrowed


def with_dependencies(filters: Iterable[RowFilter]) -> list[RowFilter]:
    """These filters and all that they are within or refer to. Each comes once, after those that it depends on."""
    found: dict[RowFilter, None] = {}

    def add(rows: RowFilter | None) -> None:
        if rows is not None and rows not in found:
            add(rows.within)
            for test in rows.tests:
                add(test.rows if isinstance(test, RefersTo) else None)
            found[rows] = None

    for rows in filters:
        add(rows)
    return list(found)


#: Finds the row of a table that has these values in its key or in a unique set of columns.
FindRow = Callable[[str, tuple[str, ...], tuple[Value, ...]], Row | None]


class RowMatcher:
    """Tests rows against filters, in one state of a project. It caches what it learns about referenced rows.

    Rows include their key columns. A cell that is left out is NULL.
    """

    def __init__(self, find_row: FindRow) -> None:
        self._find_row = find_row
        self._known: dict[tuple[RowFilter, tuple[str, ...], tuple[Value, ...]], bool] = {}

    def contains(self, rows: RowFilter, row: Row) -> bool:
        """Follows a subtree upwards in a loop, because it can be 10,000 rows deep."""
        path = []
        verdict = self._test(rows, row)
        while isinstance(verdict, RefersTo):
            values = tuple([row.get(column) for column in verdict.columns])
            name = (rows, verdict.target, values)
            if None in values or name in self._known:
                verdict = self._known.get(name, False)
                break
            self._known[name] = False  # ends a cycle
            path.append(name)
            parent = self._find_row(rows.table, verdict.target, values)
            row = parent or {}
            verdict = parent is not None and self._test(rows, parent)
        self._known.update(dict.fromkeys(path, verdict))
        return verdict

    def contains_key(self, rows: RowFilter, columns: tuple[str, ...], values: tuple[Value, ...]) -> bool:
        """Whether the filter has a row with these values in its key or in a unique set of columns."""
        name = (rows, columns, values)
        if name not in self._known:
            row = None if None in values else self._find_row(rows.table, columns, values)
            self._known[name] = row is not None and self.contains(rows, row)
        return self._known[name]

    def _test(self, rows: RowFilter, row: Row) -> bool | RefersTo:
        """Returns the reference to the row's parent if only that can decide."""
        if rows.within is not None and not self.contains(rows.within, row):
            return False
        verdict: bool | RefersTo = False
        for clause in rows.clauses:
            parent = None
            for test in clause:
                if not isinstance(test, RefersTo):
                    if not test.holds(row.get(test.column)):
                        break
                elif test.rows is None:
                    parent = test
                elif not self.contains_key(test.rows, test.target, tuple([row.get(name) for name in test.columns])):
                    break
            else:
                if parent is None:
                    return True
                verdict = parent
        return verdict


def _never_holds(test: Test) -> bool:
    if isinstance(test, RefersTo):
        return test.rows is not None and test.rows.is_empty
    return isinstance(test, OneOf) and not test.values


def _refers_to_itself(clause: Iterable[Test]) -> bool:
    return any(isinstance(test, RefersTo) and test.rows is None for test in clause)


def _describe(test: Test) -> tuple[object, ...]:
    if isinstance(test, RefersTo):
        return (test.columns, test.target, test.rows and test.rows.digest)
    return (test.column, sorted(map(repr, test.values))) if isinstance(test, OneOf) else tuple(test)
