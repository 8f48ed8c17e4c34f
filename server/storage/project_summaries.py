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
from .disk_errors import disk_errors_explained
from .files import Files

logger = logging.getLogger(__name__)

SCHEMA = """
CREATE TABLE IF NOT EXISTS seen(
  project TEXT PRIMARY KEY, version INTEGER NOT NULL, size INTEGER NOT NULL, updated INTEGER NOT NULL, contract TEXT
) WITHOUT ROWID, STRICT
"""
SELECT_ALL = "SELECT project, version, size, updated, contract FROM seen"
UPSERT = "INSERT OR REPLACE INTO seen(project, version, size, updated, contract) VALUES(?,?,?,?,?)"
DELETE = "DELETE FROM seen WHERE project=?"


class ProjectSummary(Struct, frozen=True):
    """Version of a project, size of its database in bytes, and time of its last commit in ms since 1970. `contract`:
    the hash of its contract; None if the project was restored and not opened since."""

    version: int
    size: int
    updated: int
    contract: str | None = None


class ProjectSummaries:
    """Thread-safe. Each change is one synced write and raises DiskFull or NotWritable."""

    def __init__(self, files: Files, path: Path) -> None:
        self._files = files
        self._path = path
        self._lock = threading.Lock()
        self._summaries: dict[str, ProjectSummary] = {}
        self._connection: apsw.Connection | None = None

    def open(self) -> None:
        """Open the cache. Call this first. Raises DiskFull and NotWritable."""
        with self._lock, disk_errors_explained(self._path.parent):
            try:
                self._read()
            except (apsw.Error, Damaged) as problem:
                logger.warning("%s cannot be read and is rebuilt: %s", self._path, problem)
                for suffix in ("", "-wal", "-shm"):
                    self._path.with_name(self._path.name + suffix).unlink(missing_ok=True)
                self._read()

    def get(self, project: str) -> ProjectSummary | None:
        """Return None if the project is open or has no summary; it must then be opened."""
        return self._summaries.get(project)

    def put(self, project: str, summary: ProjectSummary) -> None:
        """Store a summary after the project was closed."""
        with self._lock:
            self._run(UPSERT, project, *structs.astuple(summary))
            self._summaries[project] = summary

    def delete(self, project: str) -> None:
        """Remove a summary before the project is opened or deleted."""
        with self._lock:
            if project in self._summaries:
                self._run(DELETE, project)
                del self._summaries[project]

    def close(self) -> None:
        with self._lock:
            if self._connection is not None:
                self._connection.close()
                self._connection = None

    def _run(self, sql: str, *params: str | int | None) -> None:
        assert self._connection is not None, "open() comes first"
        with disk_errors_explained(self._path.parent):
            self._connection.execute(sql, params)

    def _read(self) -> None:
        connection = self._files.log(self._path)
        try:
            connection.execute(SCHEMA)
            rows: Any = connection.execute(SELECT_ALL)
            self._summaries = {project: ProjectSummary(*summary) for project, *summary in rows}
        except apsw.Error:
            connection.close()
            raise
        self._connection = connection
