"""Read CSV as rows of a table. The first line holds column names; a dot separates nested properties.

The file may come from an export or from a spreadsheet, which has its own separators and adds empty rows and columns.
"""

from __future__ import annotations

import codecs
import json
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from ...schema.canonical_json import InvalidValue
from ...schema.contract_column import Column
from ...schema.contract_inference import FRACTIONS
from ...schema.contract_table import ROWID, Table
from ..documents import NOT_UTF8, DocumentError, Trees, reject_constant, set_path
from . import csv_format
from .csv_dates import DateReader, date_kind
from .csv_numbers import DecimalMark, NumberReader

#: A line number with the cells of the row that begins there.
Line = tuple[int, list[csv_format.CsvCell]]

EMPTY_CELL = csv_format.CsvCell("", False)
SEPARATORS = ",;\t|"
#: Excel's way to name the separator, in a line of its own.
SEPARATOR_LINE = re.compile(r'("?)sep=([^"\r\n])\1[,;\t]*(?=[\r\n])', re.IGNORECASE)
#: An SQL literal, which exports use in columns that may also hold texts.
BYTES = re.compile(r"x'((?:[0-9a-f]{2})*)'\Z")
#: Excel shows numbers of more than 11 digits like this, and saves only what it shows.
ROUNDED = re.compile(r"-?[1-9](?:[.,][0-9]{1,5})?E\+1[1-9]")
#: Spreadsheets write booleans in the language of their user.
BOOLEANS = {
    **dict.fromkeys("true 1 yes wahr vrai verdadero vero verdadeiro waar 是".split(), True),
    **dict.fromkeys("false 0 no falsch faux falso onwaar 否".split(), False),
}


def rows(
    content: bytes,
    table: Table,
    errors: list[DocumentError],
    decimal: DecimalMark | None = None,
    is_export: bool = False,
) -> Trees:
    """Yield each row as a JSON object, with null for empty cells.

    `is_export`: no spreadsheet has written the file, so dates stay as they are and empty rows at the end are data too.
    """
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as problem:
        errors.append(DocumentError(f"line {content.count(10, 0, problem.start) + 1}", NOT_UTF8))
        return
    named = SEPARATOR_LINE.match(text)
    text = text[named.end() :] if named else text
    separator = named[2] if named else _separator(text, table)
    try:
        lines = _lines(text, separator, content.startswith(codecs.BOM_UTF8))
        number, header = next(lines, (1, []))
        if not header:
            errors.append(DocumentError("line 1", "the first line must contain the column names"))
            return
        names = [cell.text for cell in header]
        columns = _columns(table, names, f"line {number}", errors)
        if not any(columns):
            return
        numbers = NumberReader(decimal, separator, _cells_of(_is_numeric, text, separator, columns))
        dates = None if is_export else DateReader(_cells_of(date_kind, text, separator, columns))
        for number, cells in _without_empty_rows(lines, len(names), table.key == (ROWID,), is_export):
            location = f"line {number}"
            if len(cells) != len(names):
                errors.append(
                    DocumentError(location, f"has {len(cells)} values, the first line has {len(names)} names")
                )
            elif any(
                cell.text for cell, name, column in zip(cells, names, columns, strict=True) if not (name or column)
            ):
                errors.append(DocumentError(location, "has a value in a column without a name"))
            else:
                yield location, _from_cells(columns, cells, numbers, dates, location, errors)
    except csv_format.InvalidCsv as problem:
        errors.append(DocumentError(f"line {problem.line}", problem.message))


def _lines(text: str, separator: str, is_for_excel: bool = False) -> Iterator[Line]:
    """The rows from the header on. `is_for_excel`: remove the apostrophes that an export puts before formulas."""
    has_begun = False
    for number, cells in csv_format.read(text, separator):
        has_begun = has_begun or not _is_empty(cells)
        if has_begun and is_for_excel:
            yield number, [cell._replace(text=csv_format.ESCAPED_FORMULA.sub("", cell.text)) for cell in cells]
        elif has_begun:
            yield number, cells


def _separator(text: str, table: Table) -> str:
    """The header shows the separator. If it has one name, a comma without quotes shows that it is the semicolon."""
    best = max(SEPARATORS, key=lambda each: _fit(text, each, table))
    with suppress(csv_format.InvalidCsv):  # reported when the rows are read
        if _fit(text, best, table)[1] == 1 and any(len(cells) > 1 for _, cells in _lines(text, best)):
            return ";"
    return best


def _fit(text: str, separator: str, table: Table) -> tuple[int, int]:
    """How well a separator splits the header: the numbers of known names and of all names."""
    try:
        _, header = next(_lines(text, separator), (1, []))
    except csv_format.InvalidCsv:
        return 0, 0
    return sum(column is not None for column in _find_columns(table, [cell.text for cell in header])), len(header)


def _cells_of(
    is_wanted: Callable[[Column], object], text: str, separator: str, columns: Sequence[Column | None]
) -> Iterator[str]:
    """The cells of some columns, except those that quotes mark as texts."""
    places = [place for place, column in enumerate(columns) if column is not None and is_wanted(column)]
    also_texts = {place for place, column in enumerate(columns) if column is not None and _is_mixed(column)}
    if places:
        with suppress(csv_format.InvalidCsv):  # reported when the rows are read
            for _, cells in _lines(text, separator):
                for place in places:
                    if place < len(cells) and not (cells[place].in_quotes and place in also_texts):
                        yield cells[place].text.strip(" \t")


def _without_empty_rows(lines: Iterator[Line], width: int, is_keyless: bool, is_export: bool) -> Iterator[Line]:
    """Only a table without a key can have a row of nothing but NULL. At the end of a file, spreadsheets write such rows
    for cells that were once used."""
    waiting: list[Line] = []
    for number, cells in lines:
        if not _is_empty(cells):
            yield from waiting
            waiting.clear()
            yield number, cells
        elif is_keyless and len(cells) == width:
            waiting.append((number, cells))
    if is_export:
        yield from waiting


def _is_empty(cells: Sequence[csv_format.CsvCell]) -> bool:
    return all(cell == EMPTY_CELL for cell in cells)


def _find_columns(table: Table, names: Sequence[str]) -> list[Column | None]:
    by_name = {column.original_name: column for column in table.columns.values()} | dict(table.columns)
    by_lower_name = {name.lower(): column for name, column in by_name.items()}
    return [by_name.get(name) or by_lower_name.get(name.strip().lower()) for name in names]


def _columns(table: Table, names: Sequence[str], location: str, errors: list[DocumentError]) -> list[Column | None]:
    found = _find_columns(table, names)
    known = ", ".join(column.original_name for column in table.columns.values())
    for name, column in zip(names, found, strict=True):
        if column is None and (name or not any(found)):
            errors.append(DocumentError(location, f"{table.name} has no property {name!r}; it has {known}"))
    counts = Counter(column.name for column in found if column is not None)
    errors += [
        DocumentError(location, f"has the column {name!r} {count} times") for name, count in counts.items() if count > 1
    ]
    return found


def _from_cells(
    columns: Sequence[Column | None],
    cells: Sequence[csv_format.CsvCell],
    numbers: NumberReader,
    dates: DateReader | None,
    location: str,
    errors: list[DocumentError],
) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for column, cell in zip(columns, cells, strict=True):
        if column is None:
            continue
        is_null = cell.text == "" and not (cell.in_quotes and (column.form == "base64" or _accepts_text(column)))
        try:
            value = None if is_null else _from_cell(column, cell, numbers)
            if dates and isinstance(value, str) and not (cell.in_quotes and _is_mixed(column)):
                value = dates.iso_text(value, kind) if (kind := date_kind(column)) else value
            set_path(tree, column.path or (column.name,), value if column.path else column.to_stored(value))
        except (ValueError, RecursionError, InvalidValue) as problem:
            errors.append(DocumentError(f"{location}, {column.pointer}", str(problem)))
    return tree


def _is_numeric(column: Column) -> bool:
    """Whether a column is meant for numbers. One that is declared DECIMAL accepts texts too, as in SQLite."""
    if column.form != "plain" or column.type == "TEXT":
        return False
    return not _accepts_text(column) or FRACTIONS.match(column.declared or "") is not None


def _accepts_text(column: Column) -> bool:
    if column.form == "plain":
        return column.type == "TEXT" or "string" in column.kinds
    return column.form == "any"


def _is_mixed(column: Column) -> bool:
    """Whether a column accepts texts among other values."""
    return column.type != "TEXT" and _accepts_text(column)


def _from_cell(column: Column, cell: csv_format.CsvCell, numbers: NumberReader) -> Any:
    """Convert a cell to a value of the column's type. Raises ValueError."""
    text = cell.text
    if column.form == "base64" or (column.form == "plain" and column.type == "TEXT"):
        return text
    if column.form == "boolean":
        if text.lower() not in BOOLEANS:
            raise ValueError(f"must be true or false, not {text[:80]!r}")
        return BOOLEANS[text.lower()]
    if column.form == "json":
        try:
            return json.loads(text, parse_constant=reject_constant)
        except json.JSONDecodeError as problem:
            raise ValueError(f'must be JSON, such as ["a", "b"], not {text[:80]!r} ({problem.msg})') from None
    if cell.in_quotes and _accepts_text(column):
        return text
    if (column.declared or "").upper() in ("BOOLEAN", "BOOL") and text.lower() in BOOLEANS:
        return int(BOOLEANS[text.lower()])
    if column.form == "any" and (literal := BYTES.match(text)) is not None:
        return bytes.fromhex(literal[1])
    number = numbers.number(text.strip(" \t")) if _is_numeric(column) else numbers.plain_number(text)
    if _accepts_text(column):
        try:
            return text if number is None else column.to_stored(number)
        except InvalidValue:
            return text
    if number is None:
        advice = "; save the cells without a percent or currency format" if re.search(r"[%$€£¥￥]", text) else ""
        raise ValueError(f"must be a number, not {text[:80]!r}{advice}")
    if column.type == "INTEGER" and ROUNDED.fullmatch(text):
        raise ValueError(f"{text} has lost its last digits; give the cells a number format without an exponent")
    return number
