"""PEP 249 cursors and rows, compatible with those of `sqlite3`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from string import ascii_lowercase, ascii_uppercase
from typing import TYPE_CHECKING, Any, Self

from ..common.sql_syntax import first_word
from .driver_statements import DDL, statements
from .exceptions import ProgrammingError, ResultLost
from .type_conversion import Params

if TYPE_CHECKING:
    from .connection import Connection

#: SQLite ignores the case of ASCII letters only.
LOWER = str.maketrans(ascii_uppercase, ascii_lowercase)
#: Name, declared type, and five members of PEP 249 that are always None.
Column = tuple[str, str | None, None, None, None, None, None]


class Cursor:
    """Runs statements and holds their results. `execute` loads all rows before it returns."""

    def __init__(self, connection: Connection, /) -> None:
        self._connection = connection
        self._rows: Iterator[tuple[Any, ...]] = iter(())
        self._closed = False
        self.description: tuple[Column, ...] | None = None
        #: Number of rows written; -1 after a statement that does not write, or if the number is unknown.
        self.rowcount = -1
        self.lastrowid: int | None = None
        #: Default number of rows that `fetchmany` returns.
        self.arraysize = 1
        self.row_factory: Callable[[Cursor, tuple[Any, ...]], Any] | None = connection.row_factory

    @property
    def connection(self) -> Connection:
        return self._connection

    def execute(self, sql: str, parameters: Params = (), /) -> Self:
        """Run one statement. Parameters are a sequence for `?` and a mapping for `:name`."""
        self._reset()
        answer = self._connection.run(sql, parameters)
        if answer is None:
            return self
        result, reads = answer
        if result["columns"]:
            pairs = zip(result["columns"], result["types"], strict=True)
            self.description = tuple([(name, kind, None, None, None, None, None) for name, kind in pairs])
        self._rows = iter(result["rows"])
        if not reads:
            self.rowcount = result["affected"] if first_word(sql) not in DDL else -1
            if result["last_id"] is not None:
                self.lastrowid = result["last_id"]
        if result.get("repeated") and "RETURNING" in sql.upper():
            raise ResultLost("the statement was committed, but the rows that it returned were lost with the connection")
        return self

    def executemany(self, sql: str, parameters: Iterable[Params], /) -> Self:
        """Run one statement for each parameter set, sending up to 1,000 sets per message.

        Outside a transaction, each message is a commit. `rowcount` is the number of rows written, also after an error.
        """
        self._reset()
        self.rowcount = 0
        self._connection.run_many(sql, parameters, self._add_rowcount)
        return self

    def executescript(self, sql_script: str, /) -> Self:
        """Run the statements of a script. Commits the open transaction first, unless autocommit is off."""
        self._reset()
        self._connection.commit_before_script()
        for each in statements(sql_script):
            self._connection.run(each, (), begins=False)
        return self

    def fetchone(self) -> Any:
        """The next row, or None."""
        self._check_open()
        return next(self, None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        self._check_open()
        count = self.arraysize if size is None else size
        return list(islice(self, max(0, count)))

    def fetchall(self) -> list[Any]:
        self._check_open()
        return list(self)

    def setinputsizes(self, sizes: Any, /) -> None:
        """Nothing to do."""

    def setoutputsize(self, size: Any, column: Any = None, /) -> None:
        """Nothing to do."""

    def close(self) -> None:
        self._closed = True
        self._rows = iter(())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        self._check_open()
        row = next(self._rows)
        if (factory := self._connection.text_factory) is not str:
            row = tuple([factory(cell.encode()) if isinstance(cell, str) else cell for cell in row])
        return row if self.row_factory is None else self.row_factory(self, row)

    def all(self) -> list[tuple[Any, ...]]:
        """The remaining rows as plain tuples, without applying `row_factory` and `text_factory`."""
        return list(self._rows)

    def _reset(self) -> None:
        self._check_open()
        self._rows = iter(())
        self.description = None
        self.rowcount = -1

    def _add_rowcount(self, result: dict[str, Any]) -> None:
        self.rowcount = -1 if result["affected"] < 0 or self.rowcount < 0 else self.rowcount + result["affected"]

    def _check_open(self) -> None:
        if self._closed:
            raise ProgrammingError("the cursor is closed")
        if self._connection.closed:
            raise ProgrammingError("the connection is closed")


class Row:
    """A row with access by index and by case-insensitive column name, for use as `row_factory`."""

    __slots__ = ("_names", "_cells")

    def __init__(self, cursor: Cursor, cells: tuple[Any, ...], /) -> None:
        self._names = tuple([column[0] for column in cursor.description or ()])
        self._cells = cells

    def keys(self) -> list[str]:
        return list(self._names)

    def __getitem__(self, key: int | slice | str, /) -> Any:
        """Raises IndexError."""
        if isinstance(key, int | slice):
            return self._cells[key]
        if not isinstance(key, str):
            raise IndexError("a row is indexed by position or column name")
        for name, cell in zip(self._names, self._cells, strict=True):
            if name.translate(LOWER) == key.translate(LOWER):
                return cell
        raise IndexError(f"there is no column {key!r}")

    def __len__(self) -> int:
        return len(self._cells)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._cells)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Row):
            return NotImplemented
        return (self._names, self._cells) == (other._names, other._cells)

    def __hash__(self) -> int:
        return hash((self._names, self._cells))

    def __repr__(self) -> str:
        return f"Row({dict(zip(self._names, self._cells, strict=True))!r})"


Sequence.register(Row)


class TypeObject:
    """A PEP 249 type object. It equals each declared type of its kind: `description[0][1] == STRING`."""

    def __init__(self, *types: str) -> None:
        self._types = frozenset(types)

    def __eq__(self, other: object) -> bool:
        return other is self or (isinstance(other, str) and other.upper() in self._types)

    def __hash__(self) -> int:
        return hash(self._types)
