"""Builds the SQL of row operations. The text is cached, because building it costs more than running it."""

from __future__ import annotations

from functools import lru_cache

from ...common.sql_syntax import quoted

Names = tuple[str, ...]
#: Cached statements of each kind. Updates of a wide table can need many column combinations.
CACHED_STATEMENTS = 2000


def column_list(names: Names) -> str:
    return ", ".join(map(quoted, names))


@lru_cache(CACHED_STATEMENTS)
def where(key: Names) -> str:
    """Selects one row by its key."""
    return " AND ".join(f"{quoted(name)}=?" for name in key)


@lru_cache(CACHED_STATEMENTS)
def select(table: str, key: Names, columns: Names) -> str:
    """Read cells of one row, or `1` if no columns are given."""
    return f"SELECT {column_list(columns) or '1'} FROM main.{quoted(table)} WHERE {where(key)}"


@lru_cache(CACHED_STATEMENTS)
def select_several(table: str, key: str, columns: Names, count: int) -> str:
    """Read cells of `count` rows of a table with a single key column."""
    return f"SELECT {column_list(columns)} FROM main.{quoted(table)} WHERE {quoted(key)} IN ({', '.join('?' * count)})"


@lru_cache(CACHED_STATEMENTS)
def insert(table: str, columns: Names) -> str:
    return f"INSERT INTO main.{quoted(table)}({column_list(columns)}) VALUES({', '.join('?' * len(columns))})"


@lru_cache(CACHED_STATEMENTS)
def upsert(table: str, key: Names, columns: Names, updated: Names) -> str:
    """Insert the row, or update only the columns in `updated`."""
    sets = ", ".join(f"{quoted(column)}=excluded.{quoted(column)}" for column in updated)
    return f"{insert(table, columns)} ON CONFLICT({column_list(key)}) DO " + (
        f"UPDATE SET {sets}" if updated else "NOTHING"
    )


@lru_cache(CACHED_STATEMENTS)
def update(table: str, key: Names, columns: Names) -> str:
    sets = ", ".join(f"{quoted(column)}=?" for column in columns)
    return f"UPDATE main.{quoted(table)} SET {sets} WHERE {where(key)}"


@lru_cache(CACHED_STATEMENTS)
def rekey(table: str, match: Names, columns: Names, key: Names) -> str:
    """Update the rows that begin with a key, and return their new keys."""
    return f"{update(table, match, columns)} RETURNING {column_list(key)}"


@lru_cache(CACHED_STATEMENTS)
def delete(table: str, key: Names) -> str:
    return f"DELETE FROM main.{quoted(table)} WHERE {where(key)}"


@lru_cache(CACHED_STATEMENTS)
def insert_returning(table: str, columns: Names) -> str:
    """Insert a row and return the stored values."""
    return f"{insert(table, columns)} RETURNING {column_list(columns)}"


@lru_cache(CACHED_STATEMENTS)
def delete_returning(table: str, key: Names, columns: Names) -> str:
    return f"{delete(table, key)} RETURNING {column_list(columns)}"


@lru_cache(CACHED_STATEMENTS)
def update_from(table: str, key: Names, columns: Names, untyped: frozenset[str]) -> str:
    """Update cells that still have the expected values, and return the stored ones.

    `untyped`: ANY columns, whose type is compared as well.
    """
    tests = []
    for column in columns:
        tests.append(f"{quoted(column)} IS ? COLLATE BINARY")
        if column in untyped:
            tests.append(f"typeof({quoted(column)})=typeof(?)")
    return f"{update(table, key, columns)} AND {' AND '.join(tests)} RETURNING {column_list(columns)}"
