"""Export a copy of a project's database to other formats. Runs in a separate process (transfer_process.py).

All formats except the JSON tree are generated from an ordinary SQLite database (clean_database.py), so they contain the
values that SQLite stores under the declared types.
"""

from __future__ import annotations

import json
import zipfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import IO, Any

import apsw

from ..schema.contract import Contract
from ..schema.contract_table import Table
from ..schema.tables.plain_tables import exported_columns, plain_name, plain_tables
from . import json_tree, sql_text
from .clean_database import SkippedTriggers, open_with_views, write_database
from .csv import csv_format

PIECE = 1 << 20
CONTRACT = 'SELECT contract FROM "_sharelite" WHERE id=2'


def write(
    source: Path, form: str, out: IO[bytes], report_progress: Callable[[SkippedTriggers], None], for_excel: bool = False
) -> None:
    """Write a copy of data.db as `db`, `sql`, `json`, `csv` (its only table) or `zip` (one CSV file per table).

    Before the first byte, `report_progress` receives what is left out. Uses the folder of the copy for temporary files.
    """
    copy = apsw.Connection(str(source), flags=apsw.SQLITE_OPEN_READONLY)
    row: Any = copy.execute(CONTRACT).fetchone()
    contract = Contract.parse(json.loads(row[0]))
    clean = source.with_name("clean.db")
    if form == "json":
        report_progress({})
        json_tree.write(copy, contract, out)
    elif form == "db":
        report_progress(write_database(source, clean, contract))
        with open(clean, "rb") as file:
            while piece := file.read(PIECE):
                out.write(piece)
    elif form == "sql":
        connection, skipped = open_with_views(source, clean, contract)
        report_progress(skipped)
        sql_text.write(connection, plain_tables(contract), skipped, out)
    else:
        report_progress({})
        connection = open_with_views(source, clean, contract)[0]
        tables = list(contract.tables.values())
        if form == "zip":
            _zip(connection, tables, out, for_excel)
        else:
            (only,) = tables
            out.writelines(_csv(connection, only, for_excel))
    out.flush()


def _zip(connection: apsw.Connection, tables: Sequence[Table], out: IO[bytes], for_excel: bool) -> None:
    """Write an archive with one CSV file per table. Compression runs in parallel with reading."""
    files = csv_format.file_names(map(plain_name, tables))
    with (
        zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive,
        ThreadPoolExecutor(1) as compressor,
    ):
        for table, file in zip(tables, files, strict=True):
            with archive.open(file, "w", force_zip64=True) as entry:
                pending: Future[int] | None = None
                for piece in _csv(connection, table, for_excel):
                    if pending is not None:
                        pending.result()
                    pending = compressor.submit(entry.write, piece)
                if pending is not None:
                    pending.result()


def _csv(connection: apsw.Connection, table: Table, for_excel: bool) -> Iterator[bytes]:
    headings = [
        csv_format.CsvHeading(column.original_name, column.type, column.form == "any")
        for column in exported_columns(table)
    ]
    return csv_format.generate(connection, plain_name(table), headings, for_excel)
