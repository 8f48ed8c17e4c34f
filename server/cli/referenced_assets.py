"""Finds the assets that an exported, published or imported file refers to."""

from __future__ import annotations

import json
import math
import zipfile
from contextlib import suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import apsw

from ..common.sql_syntax import quoted
from ..project.history.asset_references import MIN_LENGTH, ids_in_database, ids_in_value
from ..storage.assets.asset_manifest import REFERENCE
from ..storage.foreign.foreign_database import Clock, foreign_database

if TYPE_CHECKING:
    from ..schema.contract import Contract

READ_BYTES = 1 << 20
#: Virtual tables have no root page.
TABLES = "SELECT name FROM main.sqlite_schema WHERE type='table' AND rootpage>0"
COLUMNS = "SELECT name FROM pragma_table_info(?, 'main')"


def ids_in_meta(meta: object) -> set[str]:
    """`meta`: decoded, or as JSON."""
    return set(ids_in_value(str(meta)))


def ids_in_file(file: Path) -> set[str]:
    """The ids in a text file, or in the files of a ZIP archive."""
    with file.open("rb") as opened:
        if opened.read(4) != b"PK\x03\x04":
            opened.seek(0)
            return _ids_in_stream(opened)
    ids = set()
    with zipfile.ZipFile(file) as archive:
        for name in archive.namelist():
            if name.lower().endswith(".csv"):
                with archive.open(name) as member:
                    ids |= _ids_in_stream(member)
    return ids


def _ids_in_stream(stream: IO[bytes]) -> set[str]:
    ids: set[str] = set()
    text = b""
    while content := stream.read(READ_BYTES):
        # References are ASCII in every encoding of an import, except for the zeros of UTF-16.
        text = text[-MIN_LENGTH:] + content.replace(b"\0", b"")
        ids.update(ids_in_value(text))
    return ids


def ids_in_sqlite_file(file: Path) -> set[str]:
    """The ids in the texts of any SQLite file. Raises FileRejected."""
    ids: set[str] = set()
    with foreign_database(file, Clock(math.inf)) as connection:
        for table in _names(connection, TABLES):
            with suppress(apsw.SQLError):  # an import skips and reports a table that SQLite cannot read
                for name in map(quoted, _names(connection, COLUMNS, table)):
                    where = f"typeof({name})='text' AND instr({name}, 'asset:')"
                    sql = f"SELECT CAST({name} AS BLOB) FROM main.{quoted(table)} WHERE {where}"
                    cells: Any = connection.execute(sql)
                    for (content,) in cells:
                        ids.update(ids_in_value(content.replace(b"\0", b"")))
    return ids


def ids_in_snapshot(file: Path) -> set[str]:
    with foreign_database(file, Clock(math.inf)) as connection:
        return set(ids_in_database(connection))


def ids_in_asset_properties(file: Path, contract: Contract) -> set[str]:
    """The ids in the properties whose `format` is `asset`, as far as the file of a scope has them."""
    from ..schema.asset_properties import asset_values
    from ..schema.contract_document import Document

    document = Document(contract.document, "")
    ids: set[str] = set()
    with foreign_database(file, Clock(math.inf)) as connection:
        for table, columns in contract.asset_columns.items():
            visible = _names(connection, COLUMNS, table)
            for column in [each for each in columns if each.name in visible]:
                value = f"ifnull({quoted(column.name)}, ?1)"
                sql = f"SELECT {value} FROM main.{quoted(table)} WHERE typeof({value})='text'"
                cells: Any = connection.execute(sql, (column.default,))
                for (cell,) in cells:
                    is_json = column.form == "json"
                    texts = asset_values(json.loads(cell), [column.schema], document) if is_json else [cell]
                    ids.update(match[1] for text in texts if (match := REFERENCE.match(text)))
    return ids


def _names(connection: apsw.Connection, sql: str, *parameters: str) -> list[str]:
    return [str(name) for (name,) in connection.execute(sql, parameters)]
