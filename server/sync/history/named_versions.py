"""The named versions of a project. Log entries set the names; this table holds the current ones (SPEC H)."""

from __future__ import annotations

import apsw

from ...common.model import NamedVersion

SCHEMA = """
CREATE TABLE IF NOT EXISTS named_versions(
  id INTEGER PRIMARY KEY, name TEXT NOT NULL, version INTEGER NOT NULL, at INTEGER NOT NULL, by TEXT NOT NULL) STRICT;
"""
HAS_TABLE = "SELECT 1 FROM sqlite_schema WHERE name='named_versions'"
UPSERT = "INSERT OR REPLACE INTO named_versions(id, name, version, at, by) VALUES(?,?,?,?,?)"
DELETE = "DELETE FROM named_versions WHERE id=?"
SELECT_ALL = "SELECT id, name, version, at, by FROM named_versions ORDER BY version, id"


def store_named_version(connection: apsw.Connection, named_version: NamedVersion) -> None:
    """Store the name set by a log entry, in the transaction that writes the entry."""
    if named_version.name:
        connection.execute(
            UPSERT, (named_version.id, named_version.name, named_version.version, named_version.at, named_version.by)
        )
    else:
        connection.execute(DELETE, (named_version.id,))


def list_named_versions(reader: apsw.Connection) -> list[NamedVersion]:
    """Return all named versions, ordered by version (none if the table does not exist yet)."""
    if reader.execute(HAS_TABLE).fetchone() is None:
        return []
    return [NamedVersion(*row) for row in reader.execute(SELECT_ALL)]
