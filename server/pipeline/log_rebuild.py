"""Repairs a damaged log.db on a single node by rebuilding it from its entries."""

from __future__ import annotations

import logging
from typing import Any

import apsw

from ..errors import Damaged, is_damage
from ..storage.project_databases import ProjectDatabases
from ..sync.apply_changes import describe_file_error
from ..sync.log_entry import LogRecord
from ..sync.project_log import ENTRIES_AFTER, ProjectLog

logger = logging.getLogger(__name__)

#: Entries per transaction.
ENTRIES_PER_TRANSACTION = 1000


def rebuild_log(databases: ProjectDatabases) -> bool:
    """Rebuild log.db if it is damaged, and return whether that was done. The file must be closed. If an entry itself is
    damaged, the file stays unchanged and an error is logged."""
    try:
        rebuilt = _rebuild_if_damaged(databases)
    except Exception as problem:
        logger.critical(
            "project %s: log.db is damaged and cannot be rebuilt: %s. Restore the project from its backup",
            databases.project, describe_file_error(problem),
        )  # fmt: skip
        return False
    if rebuilt:
        logger.error("project %s: log.db was damaged and has been rebuilt from its entries", databases.project)
    return rebuilt


def _rebuild_if_damaged(databases: ProjectDatabases) -> bool:
    """Raises Damaged or apsw errors."""
    old = databases.log_reader()
    try:
        if _is_intact(old):
            return False
        identity: Any = old.execute("SELECT epoch FROM identity").fetchone()
        with databases.new_log() as connection:
            _copy(old, ProjectLog(connection, databases.project, identity[0], str(databases.log_path)))
            old.close()  # Windows cannot replace an open file
    finally:
        old.close()
    return True


def _is_intact(log: apsw.Connection) -> bool:
    try:
        return log.execute("PRAGMA quick_check(1)").fetchall() == [("ok",)]
    except apsw.Error as problem:
        if is_damage(problem):
            return False
        raise


def _copy(old: apsw.Connection, new: ProjectLog) -> None:
    records: list[LogRecord] = []
    last = b""
    entries: Any = old.execute(ENTRIES_AFTER, (0,))
    for seq, kind, version, digest, body in entries:
        last = digest
        records.append(LogRecord(seq, kind, version, body))
        if len(records) == ENTRIES_PER_TRANSACTION:
            new.receive_all(records)
            records.clear()
    new.receive_all(records)
    if new.position.digest != last:
        raise Damaged("log.db", "the digests of its entries do not match")
