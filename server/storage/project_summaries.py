"""Summaries of closed projects, so that listing thousands of them opens none.

This is a cache. Projects that are open, or were open when the process died, are missing from it. If the file cannot be
read, it is rebuilt.
"""

from __future__ import annotations

import logging
import threading
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct, structs

from ..common.errors import Damaged
from ..common.sqlite_errors import is_damage
from .disk_errors import disk_errors_explained
from .files import Files

logger = logging.getLogger(__name__)

SCHEMA = """
CREATE TABLE IF NOT EXISTS seen(
  project TEXT PRIMARY KEY, version INTEGER NOT NULL, size INTEGER NOT NULL, updated INTEGER NOT NULL, contract TEXT,
  roles TEXT
) WITHOUT ROWID, STRICT
"""
SELECT = "SELECT version, size, updated, contract, roles FROM seen WHERE project=?"
UPSERT = "INSERT OR REPLACE INTO seen(project, version, size, updated, contract, roles) VALUES(?,?,?,?,?,?)"
DELETE = "DELETE FROM seen WHERE project=?"


class ProjectSummary(Struct, frozen=True):
    """Version of a project, size of its database in bytes, and time of its last commit in ms since 1970. `contract`:
    the hash of its contract; `roles`: its `role_outlines`. Both are None from a restore until the project is opened."""

    version: int
    size: int
    updated: int
    contract: str | None = None
    roles: str | None = None


class ProjectSummaries:
    """Thread-safe. Each change is one synced write and raises DiskFull or NotWritable. Reads do not wait for it."""

    def __init__(self, files: Files, path: Path) -> None:
        self._files = files
        self._path = path
        self._lock = threading.Lock()
        self._read_lock = threading.Lock()
        self._writer: apsw.Connection | None = None
        self._reader: apsw.Connection | None = None

    def open(self) -> None:
        """Open the cache. Call this first. Raises DiskFull and NotWritable."""
        with self._lock, disk_errors_explained(self._path.parent):
            try:
                self._connect()
            except (apsw.Error, Damaged) as problem:
                self._rebuild(problem)

    def get(self, project: str) -> ProjectSummary | None:
        """Return None if the project is open or has no readable summary; it must then be opened."""
        with self._read_lock:
            try:
                rows: Any = [] if self._reader is None else self._reader.execute(SELECT, (project,)).fetchall()
            except apsw.Error as problem:
                if not is_damage(problem):
                    raise
                return None  # opening the project deletes its summary, which rebuilds the file
        return ProjectSummary(*rows[0]) if rows else None

    def put(self, project: str, summary: ProjectSummary) -> None:
        """Store a summary after the project was closed."""
        self._write(UPSERT, project, *structs.astuple(summary))

    def delete(self, project: str) -> None:
        """Remove a summary before the project is opened or deleted. If there is none, nothing is written."""
        if self._writer is not None:
            self._write(DELETE, project)

    def close(self) -> None:
        with self._lock:
            self._disconnect()

    def _write(self, sql: str, *params: str | int | None) -> None:
        with self._lock, disk_errors_explained(self._path.parent):
            assert self._writer is not None, "open() comes first"
            try:
                self._writer.execute(sql, params)
            except apsw.Error as problem:
                if not is_damage(problem):
                    raise
                self._rebuild(problem)

    def _connect(self) -> None:
        self._disconnect()
        self._writer = self._files.log(self._path)
        self._writer.execute(SCHEMA)
        reader = self._files.log(self._path, read_only=True)
        with self._read_lock:
            self._reader = reader

    def _disconnect(self) -> None:
        with self._read_lock:
            for connection in (self._reader, self._writer):
                if connection is not None:
                    connection.close()
            self._reader = self._writer = None

    def _rebuild(self, problem: Exception) -> None:
        logger.warning("%s cannot be read and is rebuilt: %s", self._path, problem)
        self._disconnect()
        for suffix in ("", "-wal", "-shm"):
            self._path.with_name(self._path.name + suffix).unlink(missing_ok=True)
        self._connect()
