"""CSV (RFC 4180) that round-trips: an empty cell is NULL, and a quoted cell is text.

An empty text is written as `""`. In columns that accept both texts and numbers, texts are always quoted. Exports have
commas between the cells; imports may have other separators.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import apsw

from ...common.errors import ShareliteError
from ...common.sql_syntax import literal, quoted
from ...schema.contract_column import ColumnType
from ..sql_lines import concat_sql

#: Bytes to collect before writing.
PIECE = 1 << 20
#: A spreadsheet runs a cell as a formula if it begins with one of these characters (OWASP, CSV Injection). Where it
#: expects semicolons between the cells, a cell also begins after a semicolon or a line break inside of the quotes.
#: Apostrophes that are already there get another one, so that the change can be undone.
FORMULA = re.compile(r"(?:\A|(?<=[;\r\n]))(?=[' \t\"]*+[-+=@])")
ESCAPED_FORMULA = re.compile(r"(?:\A|(?<=[;\r\n]))'(?=[' \t\"]*+[-+=@])")
#: As many as a spreadsheet has columns.
MAX_CELLS = 16_384
BREAK = re.compile(r"\r\n|\r|\n")


class CsvCell(NamedTuple):
    """The content of a cell without its quotes."""

    text: str
    in_quotes: bool


class InvalidCsv(ShareliteError):
    """The text is not valid CSV from this line on."""

    def __init__(self, line: int, message: str) -> None:
        self.line = line
        self.message = message

    def __str__(self) -> str:
        return f"line {self.line}: {self.message}"


class CsvHeading(NamedTuple):
    """A column of an export. `any_bytes`: it may hold bytes among other values."""

    name: str
    type: ColumnType
    any_bytes: bool


def generate(
    connection: apsw.Connection, table: str, headings: Sequence[CsvHeading], for_excel: bool = False
) -> Iterator[bytes]:
    """Write a table as CSV in large pieces: a header line, then its rows.

    `for_excel` adds a byte order mark, without which Excel does not read UTF-8, and an apostrophe before formulas.
    """
    connection.create_scalar_function("base64", _base64, 1, deterministic=True)
    connection.create_scalar_function("escape_formula", _escape_formula, 1, deterministic=True)
    names = [_escape_formula(heading.name) if for_excel else heading.name for heading in headings]
    yield (",".join(map(_header_cell, names)) + "\r\n").encode("utf-8-sig" if for_excel else "utf-8")
    cells = concat_sql([_cell_sql(heading, for_excel) for heading in headings])
    buffer = bytearray()
    lines: Any = connection.execute(f"SELECT CAST({cells} AS BLOB) FROM {quoted(table)}")
    for (line,) in lines:
        buffer += line
        buffer += b"\r\n"
        if len(buffer) > PIECE:
            yield bytes(buffer)
            buffer.clear()
    if buffer:
        yield bytes(buffer)


def read(text: str, separator: str = ",") -> Iterator[tuple[int, list[CsvCell]]]:
    """Yield the rows of a CSV text with their line numbers. An empty line is a row with one empty cell. Raises
    InvalidCsv."""
    mark = re.escape(separator)
    cell = re.compile(rf'(?:"((?:[^"]++|"")*+)"|([^"{mark}\r\n][^{mark}\r\n]*+|))({mark}|\r\n|\r|\n|\Z)')
    position = 0
    line = 1
    row: list[CsvCell] = []
    start = 1
    while position < len(text) or row:
        match = cell.match(text, position)
        if match is None:
            raise InvalidCsv(line, _syntax_error(text, position, separator))
        inside, bare, end = match.groups()
        row.append(CsvCell(bare, False) if inside is None else CsvCell(inside.replace('""', '"'), True))
        line += len(BREAK.findall(inside)) if inside else 0
        position = match.end()
        if end != separator:
            yield start, row
            row = []
            line = line + 1
            start = line
        elif len(row) == MAX_CELLS:
            raise InvalidCsv(start, f"has more than {MAX_CELLS:,} cells; check the separators and line breaks")


def file_names(names: Iterable[str]) -> list[str]:
    """Convert table names to unique, safe names of CSV files."""
    taken: set[str] = set()
    out = []
    for name in names:
        plain = "".join(letter if letter.isalnum() or letter in " -_." else "_" for letter in name).strip(". ") or "_"
        chosen = plain
        number = 2
        while chosen.casefold() in taken:
            chosen = f"{plain}_{number}"
            number = number + 1
        taken.add(chosen.casefold())
        out.append(f"{chosen}.csv")
    return out


def _syntax_error(text: str, position: int, separator: str) -> str:
    """Describe a syntax error. Only cells that start with a quote can be invalid."""
    closed = re.compile(r'"(?:[^"]++|"")*+"').match(text, position)
    if closed is None:
        return "the quote that opens here is never closed"
    return f"expected {separator!r} or the end of the line after the closing quote, got {text[closed.end()]!r}"


def _header_cell(name: str) -> str:
    special = not name or any(letter in name for letter in '",\r\n')
    return '"' + name.replace('"', '""') + '"' if special else name


def _cell_sql(heading: CsvHeading, for_excel: bool) -> str:
    """SQL expression that formats a cell."""
    name = quoted(heading.name)
    text = f"escape_formula({name})" if for_excel else name
    encoded = f"escape_formula(base64({name}))" if for_excel else f"base64({name})"
    in_quotes = f"""concat('"',replace({text},'"','""'),'"')"""
    match heading.type:
        case "INTEGER":
            return f"ifnull({name},'')"
        case "REAL":
            return f"CASE WHEN {name} IS NULL THEN '' ELSE quote({name}) END"
        case "BLOB":
            return f"CASE WHEN {name} IS NULL THEN '' ELSE {encoded} END"
        case "TEXT":
            special = " OR ".join(f"instr({name},{literal(letter)})" for letter in ',"\r\n')
            return f"CASE WHEN {name} IS NULL THEN '' WHEN {name}='' OR {special} THEN {in_quotes} ELSE {text} END"
    blob = f"'x''' || lower(hex({name})) || ''''" if heading.any_bytes else encoded
    return (
        f"CASE typeof({name}) WHEN 'text' THEN {in_quotes} WHEN 'integer' THEN {name} "
        f"WHEN 'real' THEN quote({name}) WHEN 'blob' THEN {blob} ELSE '' END"
    )


def _base64(*arguments: Any) -> str:
    return base64.b64encode(arguments[0]).decode() or '""'


def _escape_formula(*arguments: Any) -> str:
    return FORMULA.sub("'", arguments[0])
