"""Copy the rows of foreign tables into new tables. The caller provides the INSERT statements."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import apsw

from ...common.errors import FileRejected
from ...common.imported_schema import ColumnPlan, SkippedItem, TablePlan
from ...common.model import Value
from ...common.sql_syntax import quoted
from .file_survey import LARGEST

#: Matches only the table that SQLite itself creates, so that a forged one is not read.
COUNTS = (
    "SELECT 1 FROM main.sqlite_schema WHERE name='sqlite_sequence' AND sql='CREATE TABLE sqlite_sequence(name,seq)'"
)
LAST = "SELECT max(seq) FROM main.sqlite_sequence WHERE name=? AND typeof(seq)='integer'"
SET_SEQUENCE = "INSERT INTO main.sqlite_sequence(name, seq) VALUES(?, ?)"
#: Rows between progress reports.
PROGRESS_ROWS = 20_000

Progress = Callable[[int], None]
_Row = Sequence[Value]


def copy(
    source: apsw.Connection, target: apsw.Connection, plan: TablePlan, insert: str, progress: Progress
) -> list[SkippedItem]:
    """Copy a table and return what could not be copied unchanged. If the plan hides the key, `insert` takes `_rowid_`
    first.

    Raises FileRejected if rows violate their own keys, and apsw errors.
    """
    try:
        return _copied(source, target, plan, insert, progress, _Plain(plan))
    except UnicodeDecodeError:
        target.execute(f"DELETE FROM main.{quoted(plan.name)}")
        return _copied(source, target, plan, insert, progress, _Tolerant(plan))


def continue_sequence(source: apsw.Connection, target: apsw.Connection, plan: TablePlan) -> None:
    """Continue the file's AUTOINCREMENT sequence. Call before inserting rows."""
    if source.execute(COUNTS).fetchone() is None:
        return
    last: Any = source.execute(LAST, (plan.source,)).fetchone()
    if last[0] is not None:
        target.execute(SET_SEQUENCE, (plan.name, last[0]))


def _copied(
    source: apsw.Connection, target: apsw.Connection, plan: TablePlan, insert: str, progress: Progress, reader: _Plain
) -> list[SkippedItem]:
    rows = _with_progress(source.execute(reader.select()), progress)
    numbered: Iterator[_Row] = reader.read(rows)
    if plan.hidden and plan.rowid is None:
        numbered = ((number, *row) for number, row in enumerate(numbered, 1))
    try:
        target.executemany(insert, numbered)
    except apsw.ConstraintError as problem:
        raise FileRejected(f"table {plan.source!r} has rows that contradict its own keys: {problem}") from None
    return reader.skipped()


def _with_progress(rows: Any, progress: Progress) -> Iterator[_Row]:
    for number, row in enumerate(rows, 1):
        yield row
        if number % PROGRESS_ROWS == 0:
            progress(PROGRESS_ROWS)


class _Plain:
    """Reads rows, converting numbers to the form that Sharelite stores."""

    def __init__(self, plan: TablePlan) -> None:
        self._plan = plan

    def select(self) -> str:
        listed = [_value(column) for column in self._plan.columns]
        return f"SELECT {', '.join([*self._hidden(), *listed])} FROM main.{quoted(self._plan.source)}"

    def read(self, rows: Iterator[_Row]) -> Iterator[_Row]:
        return rows

    def skipped(self) -> list[SkippedItem]:
        return []

    def _hidden(self) -> list[str]:
        return [self._plan.rowid] if self._plan.hidden and self._plan.rowid is not None else []


class _Tolerant(_Plain):
    """Reads a table with invalid UTF-8 text. Invalid bytes become U+FFFD."""

    def __init__(self, plan: TablePlan) -> None:
        super().__init__(plan)
        self._first = len(self._hidden())
        self._bad = [0] * len(plan.columns)

    def select(self) -> str:
        listed = []
        for column in self._plan.columns:
            name = quoted(column.source)
            bare = f"CASE typeof({name}) WHEN 'text' THEN CAST({name} AS BLOB) ELSE {_value(column)} END"
            listed += [f"typeof({name})", bare]
        return f"SELECT {', '.join([*self._hidden(), *listed])} FROM main.{quoted(self._plan.source)}"

    def read(self, rows: Iterator[_Row]) -> Iterator[_Row]:
        for row in rows:
            cells = row[self._first :]
            yield *row[: self._first], *map(self._cell, range(len(self._bad)), cells[::2], cells[1::2])

    def _cell(self, index: int, kind: Value, value: Value) -> Value:
        if kind != "text" or not isinstance(value, bytes):
            return value
        try:
            return value.decode()
        except UnicodeDecodeError:
            self._bad[index] += 1
            return value.decode(errors="replace")

    def skipped(self) -> list[SkippedItem]:
        return [
            SkippedItem(
                "text",
                f"{self._plan.source}.{column.source}",
                f"{bad:,} values are not valid UTF-8; invalid bytes become U+FFFD",
            )
            for column, bad in zip(self._plan.columns, self._bad, strict=True)
            if bad
        ]


def _value(column: ColumnPlan) -> str:
    """SQL expression for a column as Sharelite stores it. Infinities become NULL, and adding 0.0 turns -0.0 into
    0.0."""
    name = quoted(column.source)
    finite = f"CASE WHEN {name} BETWEEN -{LARGEST} AND {LARGEST} THEN CAST({name} AS REAL)+0.0 END"
    if column.form == "real":
        return finite
    return f"CASE typeof({name}) WHEN 'real' THEN {finite} ELSE {name} END" if column.form == "any" else name
