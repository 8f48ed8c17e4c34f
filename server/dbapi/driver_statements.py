"""Recognizes the SQL statements that the driver handles itself, and splits scripts into statements."""

from __future__ import annotations

import re
from collections.abc import Iterator
from sqlite3 import complete_statement
from typing import Literal, NamedTuple

from ..common.sql_syntax import BLANK, is_blank

_CONTROL = re.compile(
    r"(?:(?P<begin>BEGIN)(?:\s+(?P<mode>DEFERRED|IMMEDIATE|EXCLUSIVE))?|(?P<commit>COMMIT|END)|(?P<rollback>ROLLBACK))"
    r"(?:\s+TRANSACTION)?(?:\s|;)*",
    re.IGNORECASE,
)
_HA = re.compile(
    r"""HA\s+(?:(?P<create>CREATE\s+DB)|USE)\s+
        (?:\?|'(?P<quoted>(?:[^']|'')+)'|"(?P<double>(?:[^"]|"")+)"|(?P<bare>[\w-]+(?:/[\w-]+)?))
        \s* (?:;(?P<rest>.*))?""",
    re.VERBOSE | re.IGNORECASE | re.DOTALL,
)
DDL = frozenset({"CREATE", "ALTER", "DROP"})
SAVEPOINTS = frozenset({"SAVEPOINT", "RELEASE", "ROLLBACK"})
Verb = Literal["begin", "commit", "rollback"]


class TransactionCommand(NamedTuple):
    """A statement that begins or ends a transaction. `mode`: see server/sql/README.md."""

    verb: Verb
    mode: str = "deferred"


class HaCommand(NamedTuple):
    """A statement that creates or selects a project. `name`: None if it is the first parameter."""

    verb: Literal["create", "use"]
    name: str | None
    rest: str


def parse_ha(sql: str) -> HaCommand | None:
    """Parse `HA CREATE DB name` or `HA USE name; statement`. The name is quoted, bare or `?`."""
    start = BLANK.match(sql)
    found = _HA.fullmatch(sql, start.end() if start else 0)
    if found is None:
        return None
    quoted = found["quoted"]
    double = found["double"]
    name = quoted.replace("''", "'") if quoted else double.replace('""', '"') if double else found["bare"]
    rest = found["rest"] or ""
    return HaCommand("create" if found["create"] else "use", name, "" if is_blank(rest) else rest)


def parse_transaction_command(sql: str) -> TransactionCommand | None:
    """Parse BEGIN, COMMIT, END or ROLLBACK; None for any other text."""
    start = BLANK.match(sql)
    found = _CONTROL.fullmatch(sql, start.end() if start else 0)
    if found is None:
        return None
    if found["begin"]:
        return TransactionCommand(
            "begin", "deferred" if (found["mode"] or "DEFERRED").upper() == "DEFERRED" else "immediate"
        )
    return TransactionCommand("commit" if found["commit"] else "rollback")


def statements(script: str) -> Iterator[str]:
    """Split a script into statements, each with its semicolon. Triggers stay in one piece."""
    pending = ""
    for part in re.split(r"(?<=;)", script):
        pending += part
        if complete_statement(pending):
            if not is_blank(pending):
                yield pending
            pending = ""
    if not is_blank(pending):
        yield pending
