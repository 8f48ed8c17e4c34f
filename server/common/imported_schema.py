"""The structure of an uploaded SQLite file as plain values.

`storage/foreign` collects it, `schema/contract_inference` derives a contract from it. All names come from the file and
are not trusted.
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

#: SQLite storage classes, without NULL.
Storage = Literal["integer", "real", "text", "blob"]


class SurveyedColumn(Struct, frozen=True):
    """One column and what its values look like.

    `held`: storage classes found. `precise`: an integer has more digits than a double can hold. `nulls`: contains NULL.
    `infinite`: number of infinities, which projects cannot store. `zeros`: a text contains U+0000. `default`: the SQL
    text of its DEFAULT.
    """

    name: str
    declared: str
    required: bool
    held: frozenset[Storage]
    nulls: bool = False
    precise: bool = False
    infinite: int = 0
    zeros: bool = False
    generated: bool = False
    default: str | None = None


class SurveyedReference(Struct, frozen=True):
    """A foreign key. `broken`: number of rows without a target row; None if counting took too long."""

    columns: tuple[str, ...]
    table: str
    target: tuple[str, ...]
    on_delete: str
    on_update: str
    broken: int | None


class SurveyedTable(Struct, frozen=True):
    """One table. `key`: the PRIMARY KEY columns, empty if it has none. `rowid`: a name that selects the rowid."""

    name: str
    columns: tuple[SurveyedColumn, ...]
    rows: int
    key: tuple[str, ...]
    rowid: str | None
    unique: tuple[tuple[str, ...], ...]
    indexes: tuple[tuple[str, ...], ...]
    references: tuple[SurveyedReference, ...]
    #: Keys of deleted rows are never reused.
    autoincrement: bool = False
    #: Columns and name of each named index.
    names: tuple[tuple[tuple[str, ...], str], ...] = ()
    #: Table options after the column list: `STRICT`, `WITHOUT ROWID`, both or none.
    options: str = ""


class SkippedItem(Struct, frozen=True):
    """A part of the file that is not imported unchanged, and the reason."""

    kind: str
    name: str
    reason: str


class Survey(Struct, frozen=True):
    """The survey of a whole file."""

    tables: tuple[SurveyedTable, ...]
    skipped: tuple[SkippedItem, ...]


class ColumnPlan(Struct, frozen=True):
    """How one column is copied. `plain`: unchanged; `real`: numbers become REAL; `any`: each value keeps its type."""

    source: str
    name: str
    form: Literal["plain", "real", "any"]


class TablePlan(Struct, frozen=True):
    """How one table is copied.

    `hidden`: the rows get a `_rowid_` column, filled with the original `rowid` if it has one.
    """

    source: str
    name: str
    columns: tuple[ColumnPlan, ...]
    rows: int
    hidden: bool
    rowid: str | None


def affinity(declared: str) -> Literal["INTEGER", "TEXT", "BLOB", "REAL", "NUMERIC"]:
    """Return the type affinity of a declared type (SQLite documentation, "Datatypes In SQLite", section 3.1)."""
    upper = declared.upper()
    if "INT" in upper:
        return "INTEGER"
    if any(word in upper for word in ("CHAR", "CLOB", "TEXT")):
        return "TEXT"
    if not upper or "BLOB" in upper:
        return "BLOB"
    return "REAL" if any(word in upper for word in ("REAL", "FLOA", "DOUB")) else "NUMERIC"
