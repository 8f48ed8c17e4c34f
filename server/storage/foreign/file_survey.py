"""Inspect a foreign file: its ordinary tables, the values in their columns, and which references hold.

Runs only queries on `sqlite_schema`, pragmas about ordinary tables, and SELECTs on their columns. Virtual table modules
are never executed.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from string import ascii_lowercase, ascii_uppercase
from typing import Any, NamedTuple

import apsw

from ...common.imported_schema import (
    SkippedItem,
    Storage,
    Survey,
    SurveyedColumn,
    SurveyedReference,
    SurveyedTable,
    affinity,
)
from ...common.sql_syntax import quoted
from .foreign_database import STEPS_PER_CHECK, Clock

SCHEMA = "SELECT type, name, tbl_name, sql FROM main.sqlite_schema ORDER BY rowid"
COLUMNS = "SELECT name, type, \"notnull\", dflt_value, pk, hidden FROM pragma_table_xinfo(?, 'main') ORDER BY cid"
REFERENCES = (
    'SELECT id, "table", "from", "to", upper(on_update), upper(on_delete) FROM pragma_foreign_key_list(?, \'main\') '
    "ORDER BY id, seq"
)
INDEXES = "SELECT name, \"unique\", origin, partial FROM pragma_index_list(?, 'main') ORDER BY seq DESC"
INDEXED = "SELECT cid, name, \"desc\" OR coll<>'BINARY' FROM pragma_index_xinfo(?, 'main') WHERE key=1 ORDER BY seqno"
OPTIONS = "SELECT strict, wr FROM pragma_table_list(?) WHERE schema='main'"
VIRTUAL = re.compile(r"\s*CREATE\s+VIRTUAL\s+TABLE\b.*?\bUSING\s+[\"\[`]?(\w+)", re.IGNORECASE | re.DOTALL)
#: Shadow tables of SQLite's built-in virtual table modules.
SHADOWS = {
    "fts3": "content segments segdir docsize stat",
    "fts4": "content segments segdir docsize stat",
    "fts5": "data idx content docsize config",
    "rtree": "node parent rowid",
    "rtree_i32": "node parent rowid",
    "geopoly": "node parent rowid",
}
KINDS: tuple[Storage, ...] = ("integer", "real", "text", "blob")
AFFINE: dict[str, Storage] = {"TEXT": "text", "INTEGER": "integer", "REAL": "real", "BLOB": "blob", "NUMERIC": "real"}
REASONS = {
    "view": "views are not imported; run the query of the view instead",
    "trigger": "triggers are imported only with `sharelite import --triggers`",
}
LOWER = str.maketrans(ascii_uppercase, ascii_lowercase)
EXACT = 2**53
LARGEST = "1.7976931348623157e308"
#: CPU time in seconds for checking one reference. With an index it takes far less.
REFERENCE_SECONDS = 10.0
EXPRESSIONS_PER_SELECT = 150


#: Constraints on values that a contract cannot express, or expresses differently.
UNSUPPORTED = {
    "CHECK": "it is not imported; add the condition to the contract as JSON Schema",
    "COLLATE": "it is not imported; text is compared byte by byte, also in unique columns",
}
#: Quoted names, strings and comments.
QUOTED = re.compile(r"""'(?:[^']|'')*'|"(?:[^"]|"")*"|`(?:[^`]|``)*`|\[[^\]]*\]|--[^\n]*|/\*.*?\*/""", re.DOTALL)


def survey(connection: apsw.Connection, clock: Clock) -> Survey:
    """Collect everything needed to infer a contract. Raises FileRejected and apsw errors."""
    words, skipped = _listed(connection)
    encoding = connection.pragma("encoding")
    if encoding != "UTF-8":
        skipped.append(SkippedItem("encoding", "the file", f"its text is converted from {encoding} to UTF-8"))
    found = [_table(connection, clock, name, unquoted, skipped) for name, unquoted in words.items()]
    return Survey(tuple(table for table in found if table is not None), tuple(skipped))


def _listed(connection: apsw.Connection) -> tuple[dict[str, set[str]], list[SkippedItem]]:
    """The unquoted words of each table's CREATE statement, in upper case, and what is not imported."""
    rows: list[Any] = connection.execute(SCHEMA).fetchall()
    virtual = {name: match[1].lower() for kind, name, _, sql in rows if (match := VIRTUAL.match(sql or ""))}
    shadows = {f"{name}_{end}".lower() for name, module in virtual.items() for end in SHADOWS.get(module, "").split()}
    words: dict[str, set[str]] = {}
    skipped = []
    for kind, name, _, sql in rows:
        if name in virtual:
            skipped.append(SkippedItem("virtual table", name, f"tables of the module {virtual[name]} are not copied"))
        elif kind in ("view", "trigger"):
            skipped.append(SkippedItem(kind, name, REASONS[kind]))
        elif kind == "table" and name.lower() in shadows:
            skipped.append(SkippedItem("shadow table", name, "it belongs to a virtual table"))
        elif kind == "table" and not name.lower().startswith("sqlite_") and name != "_sharelite":
            words[name] = set(re.findall(r"\w+", QUOTED.sub(" ", sql or "").upper()))
            skipped += [
                SkippedItem(word.lower(), name, why) for word, why in UNSUPPORTED.items() if word in words[name]
            ]
    return words, skipped


class _Declared(NamedTuple):
    name: str
    declared: str
    required: bool
    default: str | None
    key_position: int
    generated: bool


def _table(
    connection: apsw.Connection, clock: Clock, name: str, words: Collection[str], skipped: list[SkippedItem]
) -> SurveyedTable | None:
    rows: list[Any] = connection.execute(COLUMNS, (name,)).fetchall()
    options: Any = connection.execute(OPTIONS, (name,)).fetchone()
    strict, without = options
    columns = [
        _Declared(
            column, "" if strict and kind == "ANY" else kind or "", bool(required), default, key_position, hidden > 1
        )
        for column, kind, required, default, key_position, hidden in rows
        if hidden != 1
    ]
    if not columns:
        skipped.append(SkippedItem("table", name, "SQLite cannot read its columns"))
        return None
    columns = [column for column in columns if _readable(connection, clock, name, column, skipped)]
    count, held = _value_types(connection, name, columns)
    key = tuple(
        column.name for column in sorted(columns, key=lambda column: column.key_position) if column.key_position
    )
    unique, indexes, names = _indexes(connection, name, skipped)
    declared = ", ".join(word for word, is_set in (("STRICT", strict), ("WITHOUT ROWID", without)) if is_set)
    return SurveyedTable(
        name, held, count, key, _rowid(connection, name, columns), unique, indexes,
        tuple(_references(connection, clock, name)), "AUTOINCREMENT" in words, names, declared,
    )  # fmt: skip


def _readable(
    connection: apsw.Connection, clock: Clock, name: str, column: _Declared, skipped: list[SkippedItem]
) -> bool:
    """Whether a column can be read. A generated column has an expression from the file: its values are imported if it
    runs."""
    if not column.generated:
        return True
    try:
        connection.execute(f"SELECT max(typeof({quoted(column.name)})) FROM main.{quoted(name)}").fetchall()
    except (apsw.SQLError, apsw.ConstraintError, apsw.TooBigError) as problem:
        if clock.passed():
            raise
        skipped.append(
            SkippedItem("generated column", f"{name}.{column.name}", f"its expression cannot be run here: {problem}")
        )
        return False
    skipped.append(
        SkippedItem("generated column", f"{name}.{column.name}", "its values are imported, but not its expression")
    )
    return True


def _value_types(
    connection: apsw.Connection, name: str, columns: Sequence[_Declared]
) -> tuple[int, tuple[SurveyedColumn, ...]]:
    """Find the types of values in each column. The first pass uses few questions per column; the second examines only
    columns with mixed types."""
    row: Any = connection.execute(f"SELECT count(*) FROM main.{quoted(name)}").fetchone()
    held = _evaluate(connection, name, [column for column in columns if _has_one_kind(column)], _few, _of_one_kind)
    held |= _evaluate(connection, name, [column for column in columns if column.name not in held], _all, _of_any_kind)
    return int(row[0]), tuple(held[column.name] for column in columns)


_Found = dict[str, SurveyedColumn]


def _evaluate(
    connection: apsw.Connection,
    table: str,
    columns: Sequence[_Declared],
    questions: Callable[[_Declared], list[str]],
    read: Callable[[_Declared, Sequence[Any]], SurveyedColumn | None],
) -> _Found:
    """Run the questions of all columns, with as many columns per SELECT as allowed."""
    found: _Found = {}
    for start in range(0, len(columns), EXPRESSIONS_PER_SELECT):
        some = columns[start : start + EXPRESSIONS_PER_SELECT]
        asked = [question for column in some for question in questions(column)]
        answers: Any = connection.execute(f"SELECT {', '.join(asked)} FROM main.{quoted(table)}").fetchone()
        each = len(asked) // len(some)
        for number, column in enumerate(some):
            surveyed = read(column, answers[number * each : (number + 1) * each])
            if surveyed is not None:
                found[column.name] = surveyed
    return found


def _has_one_kind(column: _Declared) -> bool:
    """Whether the quick questions suffice. Keys must also be checked for U+0000."""
    return not column.key_position and affinity(column.declared) in ("TEXT", "INTEGER", "REAL") and not column.generated


def _few(column: _Declared) -> list[str]:
    name = quoted(column.name)
    kind = AFFINE[affinity(column.declared)]
    infinite = f"total({name} NOT BETWEEN -{LARGEST} AND {LARGEST})" if kind == "real" else "0"
    other = f"max(typeof({name}) NOT IN ('{kind}','null'))"
    return [other, f"max(typeof({name})='{kind}')", f"max({name} IS NULL)", infinite]


def _of_one_kind(column: _Declared, answers: Sequence[Any]) -> SurveyedColumn | None:
    other, this, nulls, infinite = answers
    kind = AFFINE[affinity(column.declared)]
    if other:
        return None
    return _surveyed(column, frozenset({kind} if this else ()), nulls=bool(nulls), infinite=int(infinite or 0))


def _all(column: _Declared) -> list[str]:
    name = quoted(column.name)
    return [
        *(f"max(typeof({name})='{kind}')" for kind in KINDS),
        f"max({name} IS NULL)",
        f"max(typeof({name})='integer' AND {name} NOT BETWEEN -{EXACT} AND {EXACT})",
        f"total(typeof({name})='real' AND {name} NOT BETWEEN -{LARGEST} AND {LARGEST})",
        f"max(typeof({name})='text' AND instr({name}, char(0))>0)" if column.key_position else "0",
    ]


def _of_any_kind(column: _Declared, answers: Sequence[Any]) -> SurveyedColumn:
    held = frozenset(kind for kind, there in zip(KINDS, answers, strict=False) if there)
    nulls, precise, infinite, zeros = answers[4:]
    return _surveyed(
        column, held, nulls=bool(nulls), precise=bool(precise), infinite=int(infinite or 0), zeros=bool(zeros)
    )


def _surveyed(column: _Declared, held: frozenset[Storage], **more: Any) -> SurveyedColumn:
    required = column.required or bool(column.key_position)
    return SurveyedColumn(
        column.name, column.declared, required, held, generated=column.generated, default=column.default, **more
    )


def _rowid(connection: apsw.Connection, table: str, columns: Sequence[_Declared]) -> str | None:
    """A name that refers to the rowid. None if the table has no rowid, or if its columns use all three names."""
    taken = {column.name.lower() for column in columns}
    for name in ("rowid", "_rowid_", "oid"):
        if name not in taken:
            try:
                connection.execute(f"SELECT {name} FROM main.{quoted(table)} LIMIT 0").fetchall()
            except apsw.SQLError:
                return None
            return name
    return None


Columns = tuple[str, ...]


def _indexes(
    connection: apsw.Connection, table: str, skipped: list[SkippedItem]
) -> tuple[tuple[Columns, ...], tuple[Columns, ...], tuple[tuple[Columns, str], ...]]:
    """Unique sets, other indexes, and the names of indexes made by CREATE INDEX."""
    unique: list[Columns] = []
    plain: list[Columns] = []
    names: dict[Columns, str] = {}
    rows: list[Any] = connection.execute(INDEXES, (table,)).fetchall()
    for name, is_unique, origin, partial in rows:
        indexed: list[Any] = connection.execute(INDEXED, (name,)).fetchall()
        if partial or any(cid < 0 for cid, _, _ in indexed):
            reason = "it is partial" if partial else "it uses an expression"
            skipped.append(SkippedItem("index", name, f"{reason}; only indexes on whole columns are supported"))
        elif origin != "pk":
            columns = tuple(column for _, column, _ in indexed)
            (unique if is_unique else plain).append(columns)
            if origin == "c":
                names.setdefault(columns, name)
                if any(ordered for _, _, ordered in indexed):
                    skipped.append(
                        SkippedItem("index", name, "it is imported in ascending order, without its collation")
                    )
    return tuple(dict.fromkeys(unique)), tuple(dict.fromkeys(plain)), tuple(names.items())


def _references(connection: apsw.Connection, clock: Clock, table: str) -> Iterator[SurveyedReference]:
    rows: list[Any] = connection.execute(REFERENCES, (table,)).fetchall()
    for number in dict.fromkeys(row[0] for row in rows):
        mine = [row for row in rows if row[0] == number]
        parent = _real_name(connection, mine[0][1])
        columns = tuple(row[2] for row in mine)
        columns_there = [row[3] for row in mine]
        target = (
            _key(connection, parent) if columns_there[0] is None else _real_columns(connection, parent, columns_there)
        )
        broken = (
            _count_dangling(connection, clock, table, columns, parent, target) if len(target) == len(columns) else None
        )
        yield SurveyedReference(columns, parent, target, mine[0][5], mine[0][4], broken)


def _real_name(connection: apsw.Connection, name: str) -> str:
    """Find a table's actual name. A foreign key may write it in different case."""
    row: Any = connection.execute(
        "SELECT name FROM main.sqlite_schema WHERE type='table' AND name=? COLLATE NOCASE", (name,)
    ).fetchone()
    return str(row[0]) if row else name


def _real_columns(connection: apsw.Connection, table: str, names: Sequence[str]) -> tuple[str, ...]:
    """Find the actual column names. SQLite ignores the case of ASCII letters only."""
    rows: list[Any] = connection.execute(COLUMNS, (table,)).fetchall()
    real = {row[0].translate(LOWER): row[0] for row in rows}
    return tuple(real.get(name.translate(LOWER), name) for name in names)


def _key(connection: apsw.Connection, table: str) -> tuple[str, ...]:
    rows: list[Any] = connection.execute(COLUMNS, (table,)).fetchall()
    return tuple(row[0] for row in sorted(rows, key=lambda row: row[4]) if row[4])


def _count_dangling(
    connection: apsw.Connection, clock: Clock, table: str, columns: Sequence[str], parent: str, target: Sequence[str]
) -> int | None:
    """Count the rows whose target is missing. Compares as Sharelite does: by type, and byte by byte."""
    given = " AND ".join(f"c.{quoted(column)} IS NOT NULL" for column in columns)
    met = " AND ".join(
        f"p.{quoted(there)} = c.{quoted(here)} COLLATE BINARY AND typeof(p.{quoted(there)}) = typeof(c.{quoted(here)})"
        for here, there in zip(columns, target, strict=True)
    )
    part = Clock(min(REFERENCE_SECONDS, max(0.1, clock.deadline - Clock(0).deadline)))
    connection.set_progress_handler(part.passed, STEPS_PER_CHECK)
    try:
        row: Any = connection.execute(
            f"SELECT count(*) FROM main.{quoted(table)} c WHERE {given} "
            f"AND NOT EXISTS(SELECT 1 FROM main.{quoted(parent)} p WHERE {met})"
        ).fetchone()
    except (apsw.SQLError, apsw.InterruptError):
        return None
    finally:
        connection.set_progress_handler(clock.passed, STEPS_PER_CHECK)
    return int(row[0])
