"""The Python driver (PEP 249, SPEC D): `sharelite.connect("sharelite://token@host:port/project")`.

It imports nothing of the server: programs that only use SQL load neither the web framework nor another SQLite.
"""

from __future__ import annotations

import datetime
from collections.abc import AsyncGenerator, Callable
from sqlite3 import complete_statement
from typing import TYPE_CHECKING, Literal

from .connection import LEGACY_TRANSACTION_CONTROL, Connection, connect
from .cursor import Cursor, Row, TypeObject
from .exceptions import (
    ConnectionLost,
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    OutcomeUnknown,
    ProgrammingError,
    ResultLost,
    TransactionConflict,
    Untrusted,
    Warning,
)

if TYPE_CHECKING:
    from ..common.model import Commit

apilevel = "2.0"
#: Threads can share the module and connections, but not cursors.
threadsafety = 2
paramstyle: Literal["qmark"] = "qmark"

#: The oldest SQLite version that servers use.
sqlite_version_info = (3, 54, 1)
sqlite_version = ".".join(map(str, sqlite_version_info))

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
DateFromTicks = datetime.date.fromtimestamp
TimestampFromTicks = datetime.datetime.fromtimestamp
Binary = memoryview
STRING = TypeObject("TEXT")
BINARY = TypeObject("BLOB")
DATETIME = TypeObject("DATE", "TIME", "DATETIME", "TIMESTAMP")
NUMBER = TypeObject("INTEGER", "REAL", "NUMERIC")
ROWID = TypeObject("INTEGER")


def TimeFromTicks(ticks: float) -> datetime.time:
    return datetime.datetime.fromtimestamp(ticks).time()


def feed(
    url: str, after: int | str | None = None, timeout: float = 5.0, token: str | Callable[[], str] | None = None
) -> AsyncGenerator[Commit]:
    """Follow the changefeed: `async for commit in sharelite.feed(url, after=41)`. See `feed_client.follow`."""
    from .feed_client import follow

    return follow(url, after, timeout, token)


__all__ = [
    "BINARY", "DATETIME", "LEGACY_TRANSACTION_CONTROL", "NUMBER", "ROWID", "STRING", "Binary", "Connection",
    "ConnectionLost", "Cursor", "DataError", "DatabaseError", "Date", "DateFromTicks", "Error", "IntegrityError",
    "InterfaceError", "InternalError", "NotSupportedError", "OperationalError", "OutcomeUnknown", "ProgrammingError",
    "ResultLost", "Row", "Time", "TimeFromTicks", "Timestamp", "TimestampFromTicks", "TransactionConflict",
    "Untrusted", "Warning", "apilevel",
    "complete_statement", "connect", "feed", "paramstyle", "sqlite_version", "sqlite_version_info", "threadsafety",
]  # fmt: skip
