"""Read CSV as rows of a table. The first line holds column names; a dot separates nested properties."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Sequence
from typing import Any

from ..schema.canonical_json import InvalidValue
from ..schema.contract_column import Column
from ..schema.contract_table import Table
from . import csv_format
from .documents import DocumentError, Trees, reject_constant, set_path

NOT_UTF8 = "is not UTF-8 text; pass the encoding with --encoding (cp1252 for most Excel files)"
EMPTY_CELL = csv_format.CsvCell("", False)
#: A JSON number (RFC 8259 section 6). Python also accepts 1_000, 007 and nan, which are texts here.
NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
#: An SQL literal, which exports use in columns that may also hold texts.
BYTES = re.compile(r"x'((?:[0-9a-f]{2})*)'\Z")
BOOLEANS = {"true": True, "1": True, "yes": True, "false": False, "0": False, "no": False}


def rows(content: bytes, table: Table, errors: list[DocumentError]) -> Trees:
    """Yield each row as a JSON object, with null for empty cells."""
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as problem:
        errors.append(DocumentError(f"line {content.count(10, 0, problem.start) + 1}", NOT_UTF8))
        return
    names: list[str] | None = None
    columns: list[Column | None] = []
    try:
        for number, cells in csv_format.read(text):
            if names is None:
                if cells == [EMPTY_CELL]:
                    continue
                names = [cell.text for cell in cells]
                columns = _columns(table, names, f"line {number}", errors)
                if not any(columns):
                    return
                continue
            location = f"line {number}"
            # An empty line is a row with a single NULL, if there is only one column and it may be NULL.
            if cells == [EMPTY_CELL] and (len(columns) > 1 or columns[0] is None or columns[0].required):
                continue
            if len(cells) != len(names):
                errors.append(
                    DocumentError(location, f"has {len(cells)} values, the first line has {len(names)} names")
                )
                continue
            yield location, _from_cells(columns, cells, location, errors)
    except csv_format.InvalidCsv as problem:
        errors.append(DocumentError(f"line {problem.line}", problem.message))
    if names is None:
        errors.append(DocumentError("line 1", "the first line must contain the column names"))


def _columns(table: Table, names: Sequence[str], location: str, errors: list[DocumentError]) -> list[Column | None]:
    by_name = {column.original_name: column for column in table.columns.values()} | dict(table.columns)
    found = [by_name.get(name) or by_name.get(name.strip()) for name in names]
    for name, column in zip(names, found, strict=True):
        if column is None:
            # In many countries, programs separate columns by semicolons. The whole first line is then read as one name.
            other = next((mark for mark in ";\t|" if not by_name.keys().isdisjoint(name.split(mark))), None)
            hint = "" if other is None else f"; columns must be separated by commas, not by {other!r}"
            errors.append(
                DocumentError(location, f"{table.name} has no property {name!r}; it has {', '.join(by_name)}{hint}")
            )
    counts = Counter(column.name for column in found if column is not None)
    errors += [
        DocumentError(location, f"has the column {name!r} {count} times") for name, count in counts.items() if count > 1
    ]
    return found


def _from_cells(
    columns: Sequence[Column | None], cells: Sequence[csv_format.CsvCell], location: str, errors: list[DocumentError]
) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for column, cell in zip(columns, cells, strict=True):
        if column is None:
            continue
        is_null = cell.text == "" and not (cell.in_quotes and (column.form == "base64" or _accepts_text(column)))
        try:
            value = None if is_null else _from_cell(column, cell)
            set_path(tree, column.path or (column.name,), value if column.path else column.to_stored(value))
        except (ValueError, InvalidValue) as problem:
            errors.append(DocumentError(f"{location}, {column.pointer}", str(problem)))
    return tree


def _accepts_text(column: Column) -> bool:
    if column.form == "plain":
        return column.type == "TEXT" or "string" in column.kinds
    return column.form == "any"


def _from_cell(column: Column, cell: csv_format.CsvCell) -> Any:
    """Convert a cell to a value of the column's type. Raises ValueError."""
    text = cell.text
    if column.form == "base64" or (column.form == "plain" and column.type == "TEXT"):
        return text
    if column.form == "boolean":
        if text.lower() not in BOOLEANS:
            raise ValueError(f"must be true or false, not {text[:80]!r}")
        return BOOLEANS[text.lower()]
    if column.form == "json":
        return json.loads(text, parse_constant=reject_constant)
    if cell.in_quotes and _accepts_text(column):
        return text
    if column.form == "any" and (literal := BYTES.match(text)) is not None:
        return bytes.fromhex(literal[1])
    if _accepts_text(column):
        try:
            return text if (number := _number(text)) is None else column.to_stored(number)
        except InvalidValue:
            return text
    number = _number(text.strip(" \t"))
    if number is None:
        raise ValueError(f"must be a number, not {text[:80]!r}")
    return number


def _number(text: str) -> int | float | None:
    found = NUMBER.fullmatch(text)
    if found is None:
        return None
    return int(text) if found.groups() == (None, None) else float(text)
