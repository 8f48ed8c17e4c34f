"""Classifies SQL statements by their first keyword, to decide how to run them. This is not a permission check.

A statement that is not clearly a read counts as a write. That is safe, because writes can also return rows, but slower.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Literal

from ..common.errors import Rejected
from ..common.sql_syntax import first_word, is_blank, unquoted

Kind = Literal["read", "write", "schema", "transaction", "empty"]

_TOKEN = re.compile(
    r"""--[^\n]* | /\*.*?(?:\*/|\Z) | '(?:[^']|'')*' | "(?:[^"]|"")*" | `(?:[^`]|``)*` | \[[^\]]*(?:\]|\Z)
      | (?P<word>[^\W\d][\w$]*) | (?P<mark>[()]) | .""",
    re.VERBOSE | re.DOTALL,
)
_SAVEPOINT = re.compile(
    r"""(?:\s|;)* (?P<verb>SAVEPOINT | RELEASE(?:\s+SAVEPOINT)? | ROLLBACK(?:\s+TRANSACTION)?\s+TO(?:\s+SAVEPOINT)?)
        (?:\s+|(?=["'`\[])) (?P<name>[^\W\d][\w$]* | "(?:[^"]|"")+" | '(?:[^']|'')+' | `(?:[^`]|``)+` | \[[^\]]+\])
        (?:\s|;)*""",
    re.VERBOSE | re.IGNORECASE,
)
_READS = frozenset({"SELECT", "VALUES", "EXPLAIN", "PRAGMA"})
_SCHEMA = frozenset({"CREATE", "ALTER", "DROP"})
_TRANSACTION = frozenset({"BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE"})
_VERBS = frozenset({"SELECT", "VALUES", "INSERT", "UPDATE", "DELETE", "REPLACE"})
#: Characters that are searched for the verb after a WITH clause. If it comes later, the statement counts as a write.
MAX_WITH_LENGTH = 64 << 10
#: Maximum characters of a statement.
MAX_LENGTH = 1 << 20
#: Only shorter texts are remembered.
MAX_CACHED_LENGTH = 1000


def kind(sql: str) -> Kind:
    """Classify a statement. Raises Rejected if it is too long."""
    if len(sql) > MAX_LENGTH:
        raise Rejected("over_budget", f"the text of the statement exceeds {MAX_LENGTH >> 20} MiB")
    return _kind_of_short(sql) if len(sql) < MAX_CACHED_LENGTH else _kind(sql)


def _kind(sql: str) -> Kind:
    word = first_word(sql)
    if not word:
        return "empty" if is_blank(sql) else "write"
    if word in _READS:
        return "read"
    if word == "WITH":
        return "read" if _verb(sql) in _READS else "write"
    if word in _SCHEMA:
        return "schema"
    return "transaction" if word in _TRANSACTION else "write"


#: Clients repeat most statements with other parameters.
_kind_of_short = lru_cache(1024)(_kind)


def controls_transaction(sql: str) -> bool:
    """Whether `kind` is `transaction`. Unlike `kind`, this is quick for every statement."""
    return first_word(sql) in _TRANSACTION


def check_text(sql: str) -> None:
    """Raises Rejected if the text contains U+0000, at which SQLite would stop reading."""
    if (at := sql.find("\0")) >= 0:
        what = "SQL text cannot contain the null character (U+0000); remove it, or pass the value as a parameter"
        raise Rejected("failed", f"{what} (position {at + 1}): {sql[:200]!r}")


def words(sql: str) -> set[str]:
    """The unquoted words of a statement in upper case, without comments."""
    return {found["word"].upper() for found in _TOKEN.finditer(sql) if found["word"]}


def names(sql: str) -> set[str]:
    """All words of a statement that can be names, in lower case: unquoted ones and quoted identifiers."""
    found = [each.group() for each in _TOKEN.finditer(sql) if each["word"] or each.group()[0] in '"`[']
    return {unquoted(name).lower() for name in found}


def savepoint(sql: str) -> tuple[str, str] | None:
    """Parse a savepoint statement. Returns `SAVEPOINT`, `RELEASE` or `ROLLBACK`, and the name; None for other
    statements."""
    found = _SAVEPOINT.fullmatch(sql)
    if found is None:
        return None
    return found["verb"].upper().split()[0], unquoted(found["name"])


def _verb(sql: str) -> str | None:
    """The verb of a statement that starts with WITH: the first one outside of all parentheses."""
    depth = 0
    for found in _TOKEN.finditer(sql, 0, MAX_WITH_LENGTH):
        if found["mark"]:
            depth += 1 if found["mark"] == "(" else -1
        elif found["word"] and depth == 0 and found["word"].upper() in _VERBS:
            return found["word"].upper()
    return None
