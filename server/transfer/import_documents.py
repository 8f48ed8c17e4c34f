"""Convert documents to rows of a table: CSV, JSON, NDJSON, GeoJSON, or the JSON tree of a whole project.

Pure conversion from bytes to row operations, with the location of each error. The command line (cli/) sends them.
"""

from __future__ import annotations

import codecs
import io
import json
import zipfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal

import msgspec
from msgspec import Struct

from ..common.errors import Rejected
from ..common.model import Key, Row, ValidationError
from ..schema.contract import Contract
from ..schema.contract_table import Table
from ..schema.tables.plain_tables import plain_name
from ..schema.tables.row_trees import flatten
from ..sync import wire_format
from . import geojson_rows
from .csv import csv_format, csv_rows
from .csv.csv_numbers import DecimalMark
from .documents import DocumentError, InvalidDocument, Trees, read_json, reject_constant
from .new_keys import KeyFactory, with_keys

Form = Literal["csv", "json", "ndjson", "geojson", "zip"]
FORMATS: dict[str, Form] = {
    ".csv": "csv",
    ".tsv": "csv",
    ".txt": "csv",
    ".json": "json",
    ".ndjson": "ndjson",
    ".jsonl": "ndjson",
    ".geojson": "geojson",
    ".zip": "zip",
}
#: Rows between progress reports.
PROGRESS_ROWS = 1000
#: Limit on the uncompressed size of an archive in bytes.
MAX_UNPACKED = 4 << 30


class DocumentRow(Struct, frozen=True):
    """A row with its nested lists: its location in the document, and the operations that write it.

    `lists` names the tables of the lists that are replaced, including lists within them. Items that the document does
    not contain are deleted.
    """

    location: str
    changes: tuple[list[Any], ...]
    size: int
    lists: tuple[str, ...] = ()


def read_rows(
    content: bytes,
    form: Form,
    contract: Contract,
    table: str | None,
    op: str,
    keys: KeyFactory,
    progress: Callable[[int], None] = lambda rows: None,
    decimal: DecimalMark | None = None,
) -> list[DocumentRow]:
    """Convert and validate a document. Without `table`, it contains a whole project. Parents come first.

    `op` is `i` to insert rows, or `s` to also update existing ones (SPEC J7). `progress` receives the number of
    validated rows. Rows that are inserted into one table get a key if they have none. Raises InvalidDocument.
    """
    errors: list[DocumentError] = []
    reader = _DocumentReader(contract, op, keys, decimal, errors)
    found: list[DocumentRow] = []
    locations: dict[tuple[str, bytes], str] = {}
    if table is not None:
        rows = reader.table(content, form, table)
    else:
        rows = reader.archive(content) if form == "zip" else reader.tree(content)
    for item in rows:
        found.append(item)
        for _, name, key, _ in item.changes:
            text = msgspec.json.encode(key)
            if (name, text) in locations:
                why = f"the key {text.decode()} of {name} already occurs at {locations[name, text]}"
                errors.append(DocumentError(item.location, why))
            locations[name, text] = item.location
        if len(found) % PROGRESS_ROWS == 0:
            progress(len(found))
    if errors:
        raise InvalidDocument(errors)
    return found


class _DocumentReader:
    """Reads the rows of a document and adds what is wrong with them to `errors`."""

    def __init__(
        self, contract: Contract, op: str, keys: KeyFactory, decimal: DecimalMark | None, errors: list[DocumentError]
    ) -> None:
        self._contract = contract
        self._op = op
        self._keys = keys
        self._decimal = decimal
        self._errors = errors

    def table(self, content: bytes, form: Form, name: str) -> Iterator[DocumentRow]:
        """Read the rows of one table. Only CSV can import into a nested list, because it has columns for the parent's
        key."""
        table = self._contract.tables.get(name)
        if table is None or (table.parent is not None and form != "csv"):
            names = ", ".join(each.name for each in self._contract.tables.values() if each.parent is None)
            hint = f"it has {names}" if names else "it has none yet; create one with `sharelite sql` or in the contract"
            raise InvalidDocument([DocumentError("table", f"the contract has no table {name!r}; {hint}")])
        if form == "csv":
            rows = csv_rows.rows(content, table, self._errors, self._decimal)
        else:
            rows = JSON_READERS[form](content, table, self._errors)
        # An import that updates rows can be repeated, which would add the rows without a key again.
        return self._items(table, with_keys(table, rows, self._keys) if self._op == "i" else rows)

    def tree(self, content: bytes) -> Iterator[DocumentRow]:
        document = read_json(content, self._errors)
        if not isinstance(document, dict):
            self._error("/", "a whole project must be a JSON object; to import a list of rows, add --table")
            return
        tables = _parents_first(self._contract)
        for name in document.keys() - {table.name for table in tables}:
            self._error(f"/{name}", "the contract has no such table")
        for table in tables:
            value = document.get(table.name)
            location = f"/{table.name}"
            if value is None:
                continue
            if table.singleton:
                yield from self._items(table, [(location, value)])
            elif isinstance(value, list):
                yield from self._items(table, ((f"{location}/{number}", row) for number, row in enumerate(value)))
            else:
                self._error(location, "must be a list of rows")

    def archive(self, content: bytes) -> Iterator[DocumentRow]:
        """Read a ZIP archive of CSV files, named as in an export."""
        try:
            archive = zipfile.ZipFile(io.BytesIO(content))
        except zipfile.BadZipFile as problem:
            self._error("the archive", str(problem))
            return
        tables = self._contract.tables
        files = dict(zip(tables, csv_format.file_names(map(plain_name, tables.values())), strict=True))
        members = {info.filename: info for info in archive.infolist()}
        for name in members.keys() - set(files.values()):
            self._error(name, "the contract has no such table")
        if sum(info.file_size for info in members.values()) > MAX_UNPACKED:
            self._error("the archive", f"has more than {MAX_UNPACKED >> 20:,} MiB when unpacked")
            return
        nested = [table for table in tables.values() if table.parent is not None]
        for table in [*_parents_first(self._contract), *nested]:
            if (file := files[table.name]) in members:
                rows = csv_rows.rows(archive.read(file), table, self._errors, self._decimal, is_export=True)
                yield from self._items(table, ((f"{file}, {location}", tree) for location, tree in rows))

    def _items(self, table: Table, rows: Iterable[tuple[str, Any]]) -> Iterator[DocumentRow]:
        """Convert and validate rows. A singleton is always updated, because its row exists."""
        op = "s" if table.singleton else self._op
        tables = self._contract.tables
        for location, tree in rows:
            start = _pop_hidden(table, tree)
            try:
                found = flatten(tables, table.name, tree, self._keys.text, self._keys.number, start, op == "s")
            except Rejected as rejected:
                for error in rejected.errors:
                    self._error(_join_location(location, error.pointer), error.message)
                continue
            before = len(self._errors)
            changes = []
            for name, batch in found.items():
                for row in batch:
                    for error in _row_errors(tables[name], row, op == "s" and name == table.name):
                        self._error(_join_location(location, error.pointer), error.message)
                    changes.append(_change(tables[name], row, op))
            if len(self._errors) > before:
                continue
            lists: tuple[str, ...] = ()
            if op == "s" and len(found) > 1:  # including the lists nested in them
                named = tuple(f"{name}." for name in found if name != table.name)
                lists = tuple(name for name in tables if f"{name}.".startswith(named))
            yield DocumentRow(location, tuple(changes), len(msgspec.json.encode(changes)), lists)

    def _error(self, location: str, message: str) -> None:
        self._errors.append(DocumentError(location, message))


def _row_errors(table: Table, row: Row, changes: bool) -> Iterator[ValidationError]:
    """Validate a row, or with `changes` only the columns that it names: the server checks conditions between
    properties, because it has the other cells. Columns with an initial value may be missing."""
    rules = table.rules
    initial = {table.columns[name].pointer for name in rules.with_initial_value if row.get(name) is None}
    if changes:
        alone = [name for name in row if rules.columns_needed((name,)) is not None]
        cells = [error for name in row if name not in alone for error in rules.check_cell(name, row[name])]
        errors = (*rules.check(row, alone), *cells)
    else:
        errors = rules.check(row, None)
    yield from (error for error in errors if error.pointer not in initial)


def _pop_hidden(table: Table, tree: Any) -> Row:
    """Remove and return the hidden columns that only CSV contains: parent key and position of a list item, and the key
    of a singleton that holds only lists."""
    if isinstance(tree, dict) and table.singleton and tree.get("_id") == 1:
        return {"_id": tree.pop("_id")}
    if table.parent is None or not isinstance(tree, dict):
        return {}
    hidden = [name for name, column in table.columns.items() if not column.path and name not in table.own_key]
    return {name: value for name in hidden if (value := tree.pop(name, None)) is not None}


def _join_location(location: str, pointer: str | None) -> str:
    inner = "" if pointer in (None, "/") else str(pointer)
    return location + inner if location.startswith("/") else f"{location}, {inner}" if inner else location


def _change(table: Table, row: Row, op: str) -> list[Any]:
    key: Key = tuple(row[name] for name in table.key)
    rest = {name: value for name, value in row.items() if name not in table.key}
    how = "u" if table.singleton else op
    return [how, table.name, wire_format.encode_key(key), wire_format.encode_row(rest, table.types)]


def _parents_first(contract: Contract) -> list[Table]:
    """Order top-level tables so that references point to earlier tables, except in cycles."""
    done: dict[str, Table] = {}

    def visit(table: Table, above: tuple[str, ...]) -> None:
        if table.name in done or table.name in above:
            return
        nested = [each for each in contract.tables.values() if each.name.startswith(table.name + ".")]
        for link in [link for each in (table, *nested) for link in each.foreign_keys]:
            top = contract.tables[link.table.split(".")[0]]
            visit(top, (*above, table.name))
        done[table.name] = table

    for table in contract.tables.values():
        if table.parent is None:
            visit(table, ())
    return list(done.values())


def _json_rows(content: bytes, table: Table, errors: list[DocumentError]) -> Trees:
    document = read_json(content, errors)
    if errors:
        return
    if isinstance(document, dict) and document.get("type") == "FeatureCollection":
        yield from geojson_rows.features(document, table, errors)
    elif table.singleton:
        yield "/", document
    elif isinstance(document, list):
        yield from ((f"/{number}", row) for number, row in enumerate(document))
    else:
        errors.append(DocumentError("/", "expected a list of rows; to import a whole project, omit --table"))


def _ndjson_rows(content: bytes, table: Table, errors: list[DocumentError]) -> Trees:
    for number, line in enumerate(content.removeprefix(codecs.BOM_UTF8).splitlines(), 1):
        if not line.strip():
            continue
        try:
            yield f"line {number}", json.loads(line.decode(), parse_constant=reject_constant)
        except (ValueError, RecursionError) as problem:
            errors.append(DocumentError(f"line {number}", str(problem)))


JSON_READERS: dict[str, Callable[[bytes, Table, list[DocumentError]], Trees]] = {
    "json": _json_rows,
    "ndjson": _ndjson_rows,
    "geojson": geojson_rows.rows,
}


def batches(found: Sequence[DocumentRow], max_changes: int, max_bytes: int) -> Iterator[list[DocumentRow]]:
    """Group rows into mutations with limited numbers of changes and bytes. Each has at least one row."""
    batch: list[DocumentRow] = []
    changes = size = 0
    for item in found:
        if batch and (changes + len(item.changes) > max_changes or size + item.size > max_bytes):
            yield batch
            batch = []
            changes = 0
            size = 0
        batch.append(item)
        changes = changes + len(item.changes)
        size = size + item.size
    if batch:
        yield batch


def locate_errors(batch: Iterable[DocumentRow], errors: Sequence[Mapping[str, Any]]) -> list[DocumentError]:
    """Map errors from the server to locations in the document."""
    locations = {
        (change[1], msgspec.json.encode(change[2])): item.location for item in batch for change in item.changes
    }
    out = []
    for error in errors:
        location = locations.get((error.get("table"), msgspec.json.encode(error.get("key"))), "")
        out.append(
            DocumentError(_join_location(location, error.get("pointer")) or "the server", str(error.get("message")))
        )
    return out
