"""Classifies the errors of SQLite. They are not in `errors.py`, which the driver imports without loading SQLite."""

from __future__ import annotations

import apsw


def constraint_code(problem: apsw.ConstraintError) -> str:
    extended = getattr(problem, "extendedresult", 0)
    if extended in (apsw.SQLITE_CONSTRAINT_PRIMARYKEY, apsw.SQLITE_CONSTRAINT_ROWID):
        return "exists"
    if extended == apsw.SQLITE_CONSTRAINT_UNIQUE:
        return "unique"
    return "reference" if extended == apsw.SQLITE_CONSTRAINT_FOREIGNKEY else "invalid"


def is_damage(problem: BaseException) -> bool:
    """Whether SQLite reports that the content of a file is damaged.

    This includes checksum errors of a page, which SQLite reports as an I/O error.
    """
    if isinstance(problem, apsw.CorruptError | apsw.NotADBError):
        return True
    return isinstance(problem, apsw.Error) and getattr(problem, "extendedresult", 0) == apsw.SQLITE_IOERR_DATA
