"""Runs schema steps: the SQL statements by which a schema commit changes the tables, on every node.

The server generates them from two contracts (schema/evolution/contract_upgrade.py). Because a log can come from a
backup, an authorizer allows nothing but changes of the project's own tables, with the same result on every node.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import apsw

ALLOWED = frozenset(
    {
        apsw.SQLITE_CREATE_TABLE, apsw.SQLITE_CREATE_INDEX, apsw.SQLITE_CREATE_VIEW, apsw.SQLITE_CREATE_TRIGGER,
        apsw.SQLITE_DROP_TABLE, apsw.SQLITE_DROP_INDEX, apsw.SQLITE_DROP_VIEW, apsw.SQLITE_DROP_TRIGGER,
        apsw.SQLITE_ALTER_TABLE, apsw.SQLITE_INSERT, apsw.SQLITE_DELETE, apsw.SQLITE_SELECT, apsw.SQLITE_READ,
        apsw.SQLITE_REINDEX,
    }
)  # fmt: skip
#: For converting values, for defaults, and those that SQLite itself calls for ALTER TABLE.
FUNCTIONS = re.compile(
    r"coalesce|nullif|typeof|current_(?:date|time|timestamp)|glob|length|like|printf|substr|sqlite_(?:rename|drop)_\w+"
    r"|json_(?:valid|type|extract|quote|array_length)"
)
#: Steps that do not change existing cells, so the row digest stays valid. An added column with a DEFAULT does change
#: them: every row gets the value.
PRESERVES_ROWS = re.compile(
    r'CREATE |DROP (?:VIEW|INDEX|TRIGGER) |ALTER TABLE "(?:[^"]|"")+" ADD COLUMN (?!"(?:[^"]|"")+" .* DEFAULT )'
)


def run_steps(connection: apsw.Connection, steps: Iterable[str]) -> None:
    """Run the steps of a schema commit. Raises AuthError or SQLError for one that is not allowed."""
    with _with_authorizer(connection):
        for step in steps:
            connection.execute(step).fetchall()


def rewrites_rows(steps: Iterable[str]) -> bool:
    """Whether schema steps may have changed existing cells. The changes of a schema commit do not include those."""
    return any(PRESERVES_ROWS.match(step) is None for step in steps)


@contextmanager
def _with_authorizer(connection: apsw.Connection) -> Iterator[None]:
    before = connection.authorizer
    connection.authorizer = _authorize
    try:
        yield
    finally:
        connection.authorizer = before


def _authorize(action: int, one: str | None, two: str | None, database: str | None, source: str | None) -> int:
    if "_sharelite" in ((one or "").lower(), (two or "").lower()):
        allowed = False
    elif action == apsw.SQLITE_FUNCTION:
        allowed = FUNCTIONS.fullmatch((two or "").lower()) is not None
    elif action == apsw.SQLITE_UPDATE:
        allowed = (one or "").startswith("sqlite_")  # by ALTER TABLE; SQLite protects these tables from others
    elif action == apsw.SQLITE_PRAGMA:
        allowed = one == "quick_check"  # by ADD COLUMN
    else:
        allowed = action in ALLOWED
    return apsw.SQLITE_OK if allowed else apsw.SQLITE_DENY
