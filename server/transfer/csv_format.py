"""CSV (RFC 4180) that round-trips: an empty cell is NULL, and a quoted cell is text.

An empty text is written as `""`. In columns that accept both texts and numbers, texts are always quoted.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import apsw

from ..errors import ShareliteError
from ..schema.contract_column import ColumnType
from ..sql_syntax import quoted
from .sql_lines import concat_sql

#: Bytes to collect before writing, and before scanning for special characters.
PIECE = 1 << 20
SCAN_BYTES = 1 << 13
CELL = re.compile(r'(?:"((?:[^"]++|"")*+)"|([^",\r\n][^,\r\n]*+|))(,|\r\n|\r|\n|\Z)')
#: Placeholders for separators, until a piece is written. These bytes never occur in UTF-8, so a single scan of many
#: rows shows whether any text needs quotes.
COMMA = b"\xff"
QUOTE = b"\xfe"
END = b"\xfd"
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


def generate(connection: apsw.Connection, table: str, headings: Sequence[CsvHeading]) -> Iterator[bytes]:
    """Write a table as CSV in large pieces: a header line, then its rows."""
    connection.create_scalar_function("base64", _base64, 1, deterministic=True)
    yield (",".join(map(_header_cell, headings)) + "\r\n").encode()
    texts = [index for index, heading in enumerate(headings) if heading.type == "TEXT"]
    cells = concat_sql([_cell_sql(heading) for heading in headings], separator=_literal(COMMA))
    rows = connection.execute(f"SELECT CAST({cells} AS BLOB) FROM {quoted(table)}")
    buffer = bytearray()
    for batch in _batches(rows):
        combined = END.join(batch)
        buffer += END.join([_quote_texts(line, texts) for line in batch]) if _needs_quotes(combined) else combined
        buffer += END
        if len(buffer) > PIECE:
            yield _replace_placeholders(buffer)
            buffer.clear()
    if buffer:
        yield _replace_placeholders(buffer)


def _batches(rows: Iterable[Any]) -> Iterator[list[bytes]]:
    """Group the values of a single-column result."""
    batch: list[bytes] = []
    size = 0
    for (line,) in rows:
        batch.append(line)
        size += len(line)
        if size > SCAN_BYTES:
            yield batch
            batch = []
            size = 0
    if batch:
        yield batch


def _replace_placeholders(buffer: bytearray) -> bytes:
    return bytes(buffer).replace(COMMA, b",").replace(QUOTE, b'"').replace(END, b"\r\n")


def _needs_quotes(text: bytes) -> bool:
    return b"," in text or b'"' in text or b"\n" in text or b"\r" in text


def _quote_texts(line: bytes, texts: Sequence[int]) -> bytes:
    """Quote the texts of a row that need it."""
    cells = line.split(COMMA)
    for position in texts:
        if _needs_quotes(cells[position]):
            cells[position] = QUOTE + cells[position].replace(b'"', QUOTE * 2) + QUOTE
    return COMMA.join(cells)


def read(text: str) -> Iterator[tuple[int, list[CsvCell]]]:
    """Yield the rows of a CSV text with their line numbers. An empty line is a row with one empty cell. Raises
    InvalidCsv."""
    position = 0
    line = 1
    row: list[CsvCell] = []
    start = 1
    while position < len(text) or row:
        match = CELL.match(text, position)
        if match is None:
            raise InvalidCsv(line, _syntax_error(text, position))
        inside, bare, end = match.groups()
        row.append(CsvCell(bare, False) if inside is None else CsvCell(inside.replace('""', '"'), True))
        line += len(BREAK.findall(inside)) if inside else 0
        position = match.end()
        if end != ",":
            yield start, row
            row = []
            line = line + 1
            start = line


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


def _syntax_error(text: str, position: int) -> str:
    """Describe a syntax error. Only cells that start with a quote can be invalid."""
    closed = re.compile(r'"(?:[^"]++|"")*+"').match(text, position)
    if closed is None:
        return "the quote that opens here is never closed"
    return f"expected a comma or the end of the line after the closing quote, got {text[closed.end()]!r}"


def _header_cell(heading: CsvHeading) -> str:
    special = not heading.name or any(letter in heading.name for letter in '",\r\n')
    return '"' + heading.name.replace('"', '""') + '"' if special else heading.name


def _cell_sql(heading: CsvHeading) -> str:
    """SQL expression that formats a cell. Cells of text columns are quoted later, if necessary."""
    name = quoted(heading.name)
    quote = _literal(QUOTE)
    in_quotes = f"""concat({quote},replace({name},'"',{_literal(QUOTE * 2)}),{quote})"""
    match heading.type:
        case "INTEGER":
            return f"ifnull({name},'')"
        case "REAL":
            return f"CASE WHEN {name} IS NULL THEN '' ELSE quote({name}) END"
        case "BLOB":
            return f"CASE WHEN {name} IS NULL THEN '' ELSE base64({name}) END"
        case "TEXT":
            return f"CASE {name} WHEN '' THEN {_literal(QUOTE * 2)} ELSE ifnull({name},'') END"
    blob = f"'x''' || lower(hex({name})) || ''''" if heading.any_bytes else f"base64({name})"
    return (
        f"CASE typeof({name}) WHEN 'text' THEN {in_quotes} WHEN 'integer' THEN {name} "
        f"WHEN 'real' THEN quote({name}) WHEN 'blob' THEN {blob} ELSE '' END"
    )


def _base64(*arguments: Any) -> str:
    return base64.b64encode(arguments[0]).decode() or '""'


def _literal(value: bytes) -> str:
    return f"x'{value.hex()}'"
