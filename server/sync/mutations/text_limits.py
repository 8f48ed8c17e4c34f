"""Limits the updates of a shared text, so that the server can always compact what it has accepted (SPEC M15)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import apsw

from ...common.errors import Rejected
from ...common.model import Change, Key, Row, ValidationError
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ..wire_format import encode_key
from . import row_sql

#: One commit must hold the old and the new updates in base64, and the old and the new value.
MAX_BYTES = 12 << 20
#: A full text still takes mutations up to SMALL_BYTES until this size, because deleting characters adds an update too.
RESERVE_BYTES = MAX_BYTES + (1 << 20)
SMALL_BYTES = 64 << 10
#: What each row counts in addition to its id and data.
ROW_BYTES = 100


def check_text_limits(connection: apsw.Connection, contract: Contract, changes: Sequence[Change]) -> None:
    """Raises Rejected `too_large` if the changes, which the connection already shows, grow a text beyond the limit."""
    growth = Counter[tuple[str, Key]]()
    for change in changes:
        if change.table in contract.shared_texts:
            growth[change.table, change.key[:-1]] += _size(change.key, change.new) - _size(change.key, change.old)
    for (name, key), added in (+growth).items():
        where = row_sql.where(contract.tables[name].key[:-1])
        sql = f"SELECT total(length(data) + octet_length(id) + {ROW_BYTES}) FROM main.{quoted(name)} WHERE {where}"
        rows: list[Any] = connection.execute(sql, key).fetchall()
        if rows[0][0] > (RESERVE_BYTES if added <= SMALL_BYTES else MAX_BYTES):
            table, column = contract.shared_texts[name]
            why = f"a shared text can have at most {MAX_BYTES >> 20} MiB; delete a part of it first"
            error = ValidationError(why, table.name, encode_key(key), "/" + column.name.replace(".", "/"))
            raise Rejected("too_large", f"{table.name} {error.key}: {error.pointer}: {why}", (error,))


def _size(key: Key, row: Row | None) -> int:
    data = (row or {}).get("data")
    return len(data) + len(str(key[-1]).encode()) + ROW_BYTES if isinstance(data, bytes) else 0
