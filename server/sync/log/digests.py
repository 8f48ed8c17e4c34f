"""The two digests of a project: a hash chain over its log, and a sum over its cells.

The row digest is a sum mod 2^128. An update costs only as much as its change, and the order of rows does not matter.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from functools import lru_cache

import apsw
import msgpack

from ...common.model import Key, Value
from ...common.sql_syntax import quoted
from ..stored_tables import StoredTable

MODULUS = 2**128
START = bytes(32)
#: The first bytes of a start record: a msgpack array of seven fields, format 1, and the kind.
START_RECORD = b"\x97\x01\xa5start"

_pack = msgpack.Packer(use_bin_type=True).pack
#: Cache of packed table and column names.
_pack_name = lru_cache(8192)(_pack)


def row_prefix(table: str, key: Key) -> bytes:
    """Return the common prefix hashed for each cell of a row."""
    return b"".join((b"\x94", _pack_name(table), _pack(key)))  # msgpack array of four: table, key, column, value


def cells_digest(start: bytes, columns: Iterable[str], values: Iterable[Value]) -> int:
    """Return the digest of these cells of the row with the prefix `start`, including key columns if given. NULL cells
    are skipped."""
    sha256 = hashlib.sha256
    integer = int.from_bytes
    total = 0
    for column, value in zip(columns, values, strict=True):
        if value is not None:
            total += integer(sha256(start + _pack_name(column) + _pack(value)).digest()[:16], "big")
    return total


def database_digest(connection: apsw.Connection, tables: Iterable[StoredTable]) -> int:
    """Compute the row digest of a whole database."""
    return sum(table_digest(connection, shape) for shape in tables) % MODULUS


def table_digest(
    connection: apsw.Connection, shape: StoredTable, condition: str = "", values: tuple[int, ...] = ()
) -> int:
    """Compute the digest of a table's rows, or of those that match `condition`. One cell takes about 0.7 us."""
    names = (*shape.key, *shape.columns)
    width = len(shape.key)
    column_list = ", ".join(map(quoted, names))
    head = b"\x94" + _pack(shape.table)  # the same array of four as in `row_prefix`
    columns = [_pack(name) for name in names]
    sha256 = hashlib.sha256
    integer = int.from_bytes
    total = 0
    for row in connection.execute(f"SELECT {column_list} FROM main.{quoted(shape.table)} {condition}", values):
        start = head + _pack(row[:width])
        for column, value in zip(columns, row, strict=True):
            if value is not None:
                total += integer(sha256(start + column + _pack(value)).digest()[:16], "big")
    return total % MODULUS


def chain(previous: bytes, body: bytes) -> bytes:
    """Return the log digest after one more record. A start record states it, since the entries that led to it are gone;
    a checksum follows, so that damage gives another digest."""
    if body.startswith(START_RECORD) and hashlib.sha256(body[:-32]).digest() == body[-32:]:
        return body[-64:-32]
    return hashlib.sha256(previous + body).digest()
