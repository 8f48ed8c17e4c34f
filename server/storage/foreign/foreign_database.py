"""Open an untrusted SQLite file. Run this in a separate process with limited memory and time.

Follows the recommendations of SQLite's "Defense Against The Dark Arts", and never runs anything of the file's schema
except its ordinary tables. The recommendations alone are not enough: triggers fire even with `trusted_schema` off.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

import apsw

from ...common.errors import FileRejected

MAGIC = b"SQLite format 3\x00"
#: Views and triggers are parsed but never run, so the limits must allow those of ordinary files.
LIMITS = {
    apsw.SQLITE_LIMIT_LENGTH: 64 << 20,
    apsw.SQLITE_LIMIT_SQL_LENGTH: 1 << 20,
    apsw.SQLITE_LIMIT_COLUMN: 2000,
    apsw.SQLITE_LIMIT_EXPR_DEPTH: 1000,
    apsw.SQLITE_LIMIT_COMPOUND_SELECT: 500,
    apsw.SQLITE_LIMIT_VDBE_OP: 250_000,
    apsw.SQLITE_LIMIT_FUNCTION_ARG: 100,
    apsw.SQLITE_LIMIT_ATTACHED: 0,
    apsw.SQLITE_LIMIT_LIKE_PATTERN_LENGTH: 50,
    apsw.SQLITE_LIMIT_TRIGGER_DEPTH: 1,
    apsw.SQLITE_LIMIT_WORKER_THREADS: 0,
}
SWITCHES = (
    (apsw.SQLITE_DBCONFIG_DEFENSIVE, 1),
    (apsw.SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0),
    (apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0),
    (apsw.SQLITE_DBCONFIG_ENABLE_VIEW, 0),
    (apsw.SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0),
)
#: Virtual machine steps between time checks. A few steps on a hostile table can take milliseconds: with 20,000 steps, a
#: limit of 0.3 s took 4 s. At this value, checking costs 4 % of a scan.
STEPS_PER_CHECK = 2_000
#: Messages of quick_check about constraints that Sharelite does not enforce. The values are still readable.
HARMLESS = re.compile(r"(?:NULL|NUMERIC|TEXT|REAL|INT|BLOB) value in |non-[A-Z]+ value in |CHECK constraint failed in ")
MAX_PROBLEMS = 5
MAX_TABLES = 10_000
TABLES = "SELECT count(*) FROM main.sqlite_schema WHERE type='table'"


class OutOfTime(FileRejected):
    """The file takes longer than a file of its size may."""

    def __init__(self) -> None:
        super().__init__("reading it took longer than the limit for a file of this size")


class Clock:
    """CPU time limit for a file, in seconds of this process."""

    def __init__(self, seconds: float) -> None:
        self.deadline = time.process_time() + seconds

    def passed(self) -> bool:
        return time.process_time() > self.deadline


def opened(path: Path, clock: Clock) -> apsw.Connection:
    """Open a file read-only, with verified settings. Queries are interrupted when the clock runs out, which
    `foreign_database` reports as OutOfTime. A write-ahead log beside the file is ignored. Raises FileRejected."""
    with open(path, "rb") as file:
        if file.read(16) != MAGIC:
            raise FileRejected("it is not a SQLite database (or it is encrypted)")
    flags = apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI
    connection = apsw.Connection(f"file:{quote(str(path))}?mode=ro&immutable=1", flags=flags)
    for limit, value in LIMITS.items():
        connection.limit(limit, value)
    for switch, state in SWITCHES:
        connection.config(switch, state)
    for name, asked in (("cell_size_check", 1), ("mmap_size", 0), ("query_only", 1), ("ignore_check_constraints", 1)):
        connection.execute(f"PRAGMA {name}={asked}").fetchall()
        if connection.pragma(name) not in (asked, None):
            raise FileRejected(f"this build of SQLite does not support pragma {name}")
    connection.collation_needed(_as_bytes)
    connection.set_progress_handler(clock.passed, STEPS_PER_CHECK)
    return connection


@contextmanager
def foreign_database(path: Path, clock: Clock) -> Iterator[apsw.Connection]:
    """Open a foreign file, and convert all SQLite errors until the `with` block ends to FileRejected."""
    try:
        with closing(opened(path, clock)) as connection:
            yield connection
    except apsw.InterruptError:
        raise OutOfTime from None
    except UnicodeDecodeError:
        raise FileRejected("a name in the file is not valid UTF-8") from None
    except (apsw.CorruptError, apsw.NotADBError) as problem:
        raise FileRejected(f"it is damaged: {problem}") from None
    except apsw.TooBigError:
        raise FileRejected(f"one of its values has more than {LIMITS[apsw.SQLITE_LIMIT_LENGTH] >> 20} MiB") from None
    except apsw.NoMemError:
        raise FileRejected("reading it took more memory than the limit") from None
    except apsw.FullError:
        raise
    except apsw.Error as problem:
        raise FileRejected(f"it cannot be read: {problem}") from None


def check(connection: apsw.Connection) -> None:
    """Run a quick check of the whole file. Raises FileRejected with the first problems found, and apsw errors."""
    tables: Any = connection.execute(TABLES).get  # first, because the check needs memory for each table
    if tables > MAX_TABLES:
        raise FileRejected(f"it has {tables:,} tables, more than {MAX_TABLES:,}")
    found = [str(row[0]) for row in connection.execute(f"PRAGMA quick_check({MAX_PROBLEMS * 20})")]
    wrong = [line for line in found if line != "ok" and not HARMLESS.match(line)]
    if wrong:
        raise FileRejected(f"it is damaged: {'; '.join(wrong[:MAX_PROBLEMS])}")


def _as_bytes(connection: apsw.Connection, name: str) -> None:
    """Replace an unknown collation, such as Android's LOCALIZED. No query depends on its order."""
    connection.create_collation(name, lambda one, other: (one > other) - (one < other))
