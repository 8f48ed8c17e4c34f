"""Reads and writes small pieces of SQL text: names, literals, and the first word of a statement."""

from __future__ import annotations

import re

from .model import Value

#: Whitespace, comments and semicolons. The possessive quantifiers and the atomic group prevent backtracking.
BLANK = re.compile(r"(?:\s++|--[^\n]*+(?:\n|\Z)|(?>/\*.*?(?:\*/|\Z))|;++)*+", re.DOTALL)
_WORD = re.compile(r"[A-Za-z]+")


def quoted(name: str) -> str:
    """Quote an identifier."""
    return '"' + name.replace('"', '""') + '"'


def unquoted(name: str) -> str:
    """Return the name that an identifier stands for, quoted in any way that SQLite accepts."""
    if name[0] not in "\"'`[":
        return name
    end = name[-1]
    return name[1:-1].replace(end * 2, end)


def literal(value: Value) -> str:
    """Format a value as an SQL literal. Text that contains U+0000 is written as bytes, because SQL text ends at the
    first U+0000."""
    if value is None:
        return "NULL"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, str):
        if "\0" in value:
            return f"CAST(x'{value.encode().hex()}' AS TEXT)"
        return "'" + value.replace("'", "''") + "'"
    return repr(value)


def first_word(sql: str) -> str:
    """Return the first word after whitespace and comments, in upper case; empty if there is none."""
    start = BLANK.match(sql)
    word = _WORD.match(sql, start.end() if start else 0)
    return word.group().upper() if word else ""


def is_blank(text: str) -> bool:
    """Whether a text has only whitespace, comments and semicolons."""
    return BLANK.fullmatch(text) is not None
