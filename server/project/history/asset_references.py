"""Finds the ids of the assets that values, rows and commits refer to (SPEC J25, J26). Blocking.

Any text can be a reference, not only a property with `"format": "asset"`. Blobs are searched too, because shared text
is in a blob until it is compacted. The functions yield ids one by one, with repetitions: a tenant can invent millions.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress

import apsw

from ...common.model import Change, Value
from ...common.sql_syntax import quoted
from ...storage.assets.asset_manifest import REFERENCE
from ...sync.stored_tables import read_tables

BINARY_REFERENCE = re.compile(REFERENCE.pattern.encode())
#: SQL can store JSON in which letters are escaped. The JSON of a commit doubles their backslashes.
ESCAPE = re.compile(rb"\\\\?u00([3-7][0-9a-fA-F])")
ENCODED_BLOB = re.compile(rb'\{"\$b":"([A-Za-z0-9+/=]*+)"\}')
#: The length of the shortest reference.
MIN_LENGTH = 70
#: SQLite limits the depth of an expression.
COLUMNS_PER_QUERY = 200
CONTRACT = 'SELECT CAST(contract AS BLOB) FROM "_sharelite" WHERE id=2'


def ids_in_value(value: Value) -> Iterator[str]:
    if isinstance(value, str | bytes) and len(value) >= MIN_LENGTH:
        encoded = value.encode(errors="replace") if isinstance(value, str) else value
        for match in BINARY_REFERENCE.finditer(_unescaped(encoded) if b"\\u00" in encoded else encoded):
            yield match[1].decode()


def referring_values(changes: Iterable[Change]) -> set[Value]:
    """The values with references that these changes write."""
    values = (value for change in changes if change.new is not None for value in (*change.key, *change.new.values()))
    return {value for value in values if any(ids_in_value(value))}


def ids_in_commit(json: bytes) -> Iterator[str]:
    """The ids in the new and the old values of a commit, and in its contract."""
    yield from ids_in_value(json)
    for match in ENCODED_BLOB.finditer(json):
        with suppress(binascii.Error):  # it only looks like a blob
            yield from ids_in_value(binascii.a2b_base64(match[1]))


def ids_in_database(connection: apsw.Connection, only: Container[tuple[str, str]] | None = None) -> Iterator[str]:
    """The ids in all rows, and in the contract: a cell that is NULL stands for the default of its property. `only`: the
    tables and columns to search."""
    queries = [CONTRACT]
    for table in read_tables(connection).values():
        names = [name for name in table.all if table.types[name] not in ("INTEGER", "REAL")]
        names = [name for name in names if only is None or (table.table, name) in only]
        for start in range(0, len(names), COLUMNS_PER_QUERY):
            queries.append(_query(table.table, names[start : start + COLUMNS_PER_QUERY]))
    for query in queries:
        cursor = connection.execute(query)
        try:
            for row in cursor:
                for value in row:
                    yield from ids_in_value(value)
        finally:
            cursor.close()


def _query(table: str, columns: list[str]) -> str:
    """SQLite passes over the rows without references, and does not hold the interpreter lock meanwhile. LIKE and GLOB
    would stop at the first zero byte."""
    cells = [f"CAST({quoted(name)} AS BLOB)" for name in columns]
    conditions = [
        f"(octet_length({quoted(name)})>={MIN_LENGTH} AND "
        f"(instr({cell}, CAST('asset:' AS BLOB)) OR instr({cell}, CAST('\\u00' AS BLOB))))"
        for name, cell in zip(columns, cells, strict=True)
    ]
    return f"SELECT {', '.join(cells)} FROM {quoted(table)} WHERE {' OR '.join(conditions)}"


def _unescaped(text: bytes) -> bytes:
    """Unlike `re.sub`, this needs no memory for each escape."""
    result = bytearray()
    position = 0
    for match in ESCAPE.finditer(text):
        result += text[position : match.start()]
        result.append(int(match[1], 16))
        position = match.end()
    return bytes(result) + text[position:]
