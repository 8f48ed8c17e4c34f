"""Writes the file of a scope, in a query process. `scope_files.py` is the server's side.

The rows go into a new database. A copy of the project from which rows are deleted would keep them in its free pages.
"""

from __future__ import annotations

import gzip
import secrets
import shutil
from contextlib import closing
from pathlib import Path
from urllib.parse import quote

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ..common.errors import Unavailable
from ..common.model import Value
from ..common.sqlite_errors import is_damage
from ..platforms import system
from ..sql.reads import OnRows
from ..sql.statement_runner import StatementRunner
from ..storage.checksums import PAGE_SIZE
from ..storage.files import set_busy_timeout
from ..storage.temporary_files import TemporaryFileVfs

#: The schema under which the statements find the project's tables.
SOURCE = "project"
FLAGS = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
PRAGMAS = (
    f"page_size={PAGE_SIZE}", "journal_mode=OFF", "synchronous=OFF", "cache_size=-32000", "temp_store=FILE",
    "foreign_keys=OFF", "trusted_schema=OFF", "cell_size_check=ON",
)  # fmt: skip
POSITION = f"""SELECT version, (SELECT contract_hash FROM {SOURCE}."_sharelite" WHERE id=2),
  (SELECT count(*) FROM {SOURCE}."_sharelite" WHERE id>2) FROM {SOURCE}."_sharelite" WHERE id=1"""
#: Steps of SQLite's virtual machine between checks for cancellation.
PROGRESS_STEPS = 50_000
#: The file is compressed for each version, so speed counts. Level 6 takes three times as long.
GZIP_LEVEL = 1
PIECE_BYTES = 256 << 10


class CopyTask(Struct, frozen=True):
    """The `statements` create and fill the tables. They fit the project while it has this contract, after this number
    of contract changes."""

    folder: str
    contract: str
    contract_changes: int
    statements: list[tuple[str, tuple[Value, ...]]]
    max_bytes: int


class ScopeFile(Struct, frozen=True):
    """The file at `path` is compressed with gzip. `size` is that of the database in it."""

    path: str
    version: int
    size: int
    compressed_size: int


class ContractOutdated(Unavailable):
    """The project has another contract than the scope."""

    def __init__(self) -> None:
        super().__init__("the contract of the project is being changed")


def copy_scope(runner: StatementRunner, on_rows: OnRows | None, task: CopyTask) -> ScopeFile | None:
    """None if the file would be too large. Raises ContractOutdated, Unavailable, and apsw errors for damage."""
    folder = Path(task.folder)
    path = folder / secrets.token_hex(8)  # an attempt that gave way to another request may still be running
    packed = path.with_suffix(".gz")
    with system.using(folder):
        max_bytes = task.max_bytes
        try:
            if (free := shutil.disk_usage(folder).free) < 2 * max_bytes:
                max_bytes = max(PAGE_SIZE, free // 4)  # a small scope still fits, and leaves room for commits
            version = _write_database(runner, replace(task, max_bytes=max_bytes), path)
            _compress(runner, path, packed)
            return ScopeFile(str(packed), version, path.stat().st_size, packed.stat().st_size)
        except apsw.FullError:
            if max_bytes < task.max_bytes or shutil.disk_usage(folder).free < max_bytes:
                raise _disk_full() from None
            return None
        except (OSError, apsw.IOError, apsw.CantOpenError) as problem:
            if is_damage(problem):
                raise
            reason = getattr(problem, "strerror", None) or type(problem).__name__
            raise Unavailable(
                f"the server cannot write the file for this part of the project ({reason})", 5.0
            ) from None
        finally:
            path.unlink(missing_ok=True)


def _write_database(runner: StatementRunner, task: CopyTask, path: Path) -> int:
    """Returns the version. The runner's own connection cannot write, so it only names the source and the limits."""
    source = runner.connection
    vfs = TemporaryFileVfs(source.open_vfs)
    try:
        connection = apsw.Connection(str(path), flags=FLAGS, vfs=vfs.name)
    finally:
        vfs.unregister()  # the connection keeps it
    with closing(connection):
        set_busy_timeout(connection)
        for pragma in (*PRAGMAS, f"max_page_count={task.max_bytes // PAGE_SIZE}"):
            connection.execute(f"PRAGMA {pragma}").fetchall()
        connection.set_progress_handler(lambda: runner.guard.exceeded is not None, PROGRESS_STEPS)
        connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
        connection.config(apsw.SQLITE_DBCONFIG_DQS_DML, 0)
        connection.execute(f"ATTACH ? AS {SOURCE}", (f"file:{quote(source.filename)}?mode=ro&vfs={source.open_vfs}",))
        connection.execute("BEGIN")
        version, contract, changes = connection.execute(POSITION).get
        if (contract, changes) != (task.contract, task.contract_changes):
            raise ContractOutdated
        for statement, parameters in task.statements:
            connection.execute(statement, parameters)
        connection.execute("COMMIT")
    return int.from_bytes(version, "big")


def _compress(runner: StatementRunner, source: Path, target: Path) -> None:
    with source.open("rb") as plain, target.open("wb") as file, gzip.GzipFile("", "wb", GZIP_LEVEL, file, 0) as out:
        while piece := plain.read(PIECE_BYTES):
            if runner.guard.exceeded:
                raise apsw.InterruptError
            out.write(piece)


def _disk_full() -> Unavailable:
    return Unavailable("the server's disk is too full to prepare this part of the project", 60.0)
