"""Convert a foreign SQLite file to a Sharelite database with the same rows. Runs in a separate process
(transfer_process.py)."""

from __future__ import annotations

import hashlib
import multiprocessing
import os
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct

from ..common.errors import FileRejected
from ..common.imported_schema import SkippedItem, TablePlan
from ..common.model import Base
from ..common.sql_syntax import quoted
from ..platforms import system
from ..schema.contract_inference import InferenceResult, infer
from ..schema.contract_table import ROWID
from ..schema.tables.table_ddl import create_index, create_table, create_view
from ..storage.checksums import PAGE_SIZE, RESERVED, VFS
from ..storage.files import LIMITS
from ..storage.foreign.file_survey import survey
from ..storage.foreign.foreign_database import Clock, check, foreign_database
from ..storage.foreign.row_copy import continue_sequence, copy
from ..sync.log import digests
from ..sync.log.apply_changes import finish_base
from ..sync.stored_tables import StoredTable, read_tables
from .clean_database import HEADER

#: Progress callback: phase, steps done, and total steps.
ReportProgress = Callable[[str, int, int], None]

#: Rows per piece of work, small enough to keep all workers busy until the end.
ROWS_PER_TASK = 50_000
WORKERS = 2
#: Smaller files are hashed without workers. On Windows and macOS, starting one takes longer than that work, and its
#: processor time can count towards the limit of the import.
PARALLEL_BYTES = 4 << 20


class ImportedDatabase(Struct, frozen=True):
    """The new database, its contract, the number of rows by table, and what could not be imported."""

    base: Base
    contract: dict[str, Any]
    rows: dict[str, int]
    skipped: tuple[SkippedItem, ...]


def infer_file_contract(path: Path, seconds: float) -> InferenceResult:
    """Infer the contract of a foreign file without importing it. Raises FileRejected and OSError."""
    clock = Clock(seconds)
    with foreign_database(path, clock) as source:
        check(source)
        return infer(survey(source, clock))


def build(path: Path, target: Path, seconds: float, report_progress: ReportProgress) -> ImportedDatabase:
    """Copy a foreign file to a new, synced database at `target`. Raises FileRejected and OSError."""
    clock = Clock(seconds)
    report_progress("checking", 0, 0)
    with foreign_database(path, clock) as source:
        check(source)
        report_progress("analyzing", 0, 0)
        inferred = infer(survey(source, clock))
        skipped = _copy_tables(source, target, inferred, report_progress)
    contract = inferred.contract
    total = _row_digest(target, report_progress)
    connection = _open_target(target)
    finish_base(connection, contract.document, contract.hash, total)
    connection.close()
    rows = {plan.name: plan.rows for plan in inferred.plans}
    found, size = _sync_and_hash(target)
    return ImportedDatabase(Base(found, size, total), contract.document, rows, (*inferred.skipped, *skipped))


def _open_target(path: Path) -> apsw.Connection:
    """Open the new database without a journal. After an error it is discarded."""
    connection = apsw.Connection(str(path), vfs=VFS)
    connection.reserve_bytes("main", RESERVED)
    for limit, value in LIMITS.items():
        connection.limit(limit, value)
    for pragma in (
        f"page_size={PAGE_SIZE}", "auto_vacuum=NONE", "journal_mode=OFF", "synchronous=OFF", "cache_size=-32000",
        "temp_store=FILE", "locking_mode=EXCLUSIVE",
    ):  # fmt: skip
        connection.execute(f"PRAGMA {pragma}").fetchall()
    return connection


def _copy_tables(
    source: apsw.Connection, path: Path, inferred: InferenceResult, report_progress: ReportProgress
) -> list[SkippedItem]:
    """Create tables, copy rows, then create indexes and views, in the order of the contract."""
    target = _open_target(path)
    try:
        for name in HEADER:
            target.execute(f"PRAGMA {name}={int(source.pragma(name))}").fetchall()
        target.execute("BEGIN")
        tables = inferred.contract.tables
        for table in tables.values():
            target.execute(create_table(table))
        skipped = [
            each for plan in inferred.plans for each in _copy_rows(source, target, plan, inferred, report_progress)
        ]
        report_progress("indexing", 0, 0)
        for table in tables.values():
            for index in table.indexes:
                try:
                    target.execute(create_index(table, index))
                except apsw.ConstraintError as problem:
                    why = f"has rows that violate its own UNIQUE constraints: {problem}"
                    raise FileRejected(f"table {table.name!r} {why}") from None
        for table in tables.values():
            target.execute(create_view(table))
        target.execute("COMMIT")
    finally:
        target.close()
    return skipped


def _copy_rows(
    source: apsw.Connection,
    target: apsw.Connection,
    plan: TablePlan,
    inferred: InferenceResult,
    report_progress: ReportProgress,
) -> list[SkippedItem]:
    total = sum(each.rows for each in inferred.plans)
    before = sum(each.rows for each in inferred.plans[: inferred.plans.index(plan)])
    done = 0

    def progress(rows: int) -> None:
        nonlocal done
        done = min(done + rows, plan.rows)
        report_progress("copying", before + done, total)

    report_progress("copying", before, total)
    if inferred.contract.tables[plan.name].autoincrement:
        continue_sequence(source, target, plan)
    names = [*([ROWID] if plan.hidden else []), *(column.name for column in plan.columns)]
    placeholders = ",".join("?" * len(names))
    insert = f"INSERT INTO main.{quoted(plan.name)}({', '.join(map(quoted, names))}) VALUES({placeholders})"
    return copy(source, target, plan, insert, progress)


def _row_digest(path: Path, report_progress: ReportProgress) -> int:
    """Compute the row digest in several processes, because hashing is most of the work."""
    connection = _open_target(path)
    ranges = list(_row_ranges(connection, path))
    connection.close()
    if len(ranges) <= 1 or path.stat().st_size < PARALLEL_BYTES or (os.cpu_count() or 1) == 1:
        return sum(map(_range_digest, ranges)) % digests.MODULUS
    total = 0
    with multiprocessing.get_context(system.START_METHOD).Pool(WORKERS) as pool:
        for number, part in enumerate(pool.imap_unordered(_range_digest, ranges)):
            report_progress("hashing", number, len(ranges))
            total += part
    return total % digests.MODULUS


class _RowRange(Struct, frozen=True):
    path: Path
    shape: StoredTable
    first: int
    last: int


def _row_ranges(connection: apsw.Connection, path: Path) -> Iterator[_RowRange]:
    """Split tables into ranges of rowids. `_rowid_` always works, because no column has this name."""
    for shape in read_tables(connection).values():
        row: Any = connection.execute(
            f"SELECT min(_rowid_), max(_rowid_), count(*) FROM main.{quoted(shape.table)}"
        ).fetchone()
        first, last, count = row
        if not count:
            continue
        width = max(1, (last - first + 1) * ROWS_PER_TASK // count)
        for start in range(first, last + 1, width):
            yield _RowRange(path, shape, start, min(start + width - 1, last))


def _range_digest(row_range: _RowRange) -> int:
    flags = apsw.SQLITE_OPEN_READONLY
    with system.using(row_range.path.parent), closing(apsw.Connection(str(row_range.path), flags=flags)) as connection:
        return digests.table_digest(
            connection, row_range.shape, "WHERE _rowid_ BETWEEN ? AND ?", (row_range.first, row_range.last)
        )


def _sync_and_hash(path: Path) -> tuple[str, int]:
    with open(path, "rb+") as file:
        system.sync(file.fileno())
        return hashlib.file_digest(file, "sha256").hexdigest(), file.tell()
