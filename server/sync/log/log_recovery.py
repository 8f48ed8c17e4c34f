"""Brings `data.db` up to date with its log, at startup and after a mismatch (SPEC L)."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Protocol

import apsw

from ...common.model import Base
from .. import wire_format
from .apply_changes import DatabaseWriter, Mismatch, create_position_table, errors_as_mismatch, has_wrong_content
from .log_entry import decode
from .project_log import ProjectLog

logger = logging.getLogger(__name__)


class Writable(Protocol):
    """The database files, as far as recovery needs them."""

    @property
    def project(self) -> str: ...
    def writer(self) -> apsw.Connection: ...
    def reset_to_base(self, base: Base) -> None: ...
    def set_aside(self, seq: int) -> Path: ...


def catch_up_with_log(databases: Writable, log: ProjectLog, ahead: bool = False) -> DatabaseWriter:
    """Open data.db and apply the log entries that it lacks. Rebuild it if it does not match the log.

    `ahead`: in a cluster, data.db may be ahead of the log, which is then completed from the Raft journal. Whether both
    match is checked later.
    """
    try:
        writer = _open(databases, log)
        if ahead and writer.position.seq > log.position.seq:
            return writer
        seq = writer.position.seq
        if seq >= max(1, log.start_seq) and log.digest_at(seq) != writer.position.digest:
            raise Mismatch(f"data.db is at entry {seq}, which the log (at {log.position.seq}) does not contain")
        replay(writer, log)
        return writer
    except Exception as problem:
        if not has_wrong_content(problem):
            raise
        return rebuild(databases, log, str(problem))


def rebuild(databases: Writable, log: ProjectLog, why: str) -> DatabaseWriter:
    """Set data.db aside and rebuild it from the whole log.

    Raises Mismatch if that fails. If the log cannot be read, data.db stays in place.
    """
    with errors_as_mismatch("data.db cannot be rebuilt, because the log cannot be read"):
        for _ in log.entries(0):
            pass
    aside = databases.set_aside(log.position.seq)
    logger.error(
        "project %s: data.db does not match its log (%s); kept as %s, rebuilding", databases.project, why, aside.name
    )
    writer = _open(databases, log)
    replay(writer, log)
    return writer


def _open(databases: Writable, log: ProjectLog) -> DatabaseWriter:
    writer = _open_file(databases, log)
    if writer.position.seq < max(1, log.start_seq) and (base := log.base()) is not None:
        databases.reset_to_base(base)
        writer = _open_file(databases, log)
    return writer


def _open_file(databases: Writable, log: ProjectLog) -> DatabaseWriter:
    connection = databases.writer()
    create_position_table(connection, log.project, log.epoch)
    return DatabaseWriter(connection, log.project, log.epoch)


def replay(writer: DatabaseWriter, log: ProjectLog) -> None:
    """Apply all log entries that the database lacks. Raises Mismatch."""
    with errors_as_mismatch("the log cannot be read"):
        for to, entry in log.entries(writer.position.seq):
            if entry is None:
                writer.advance(to)
            else:
                writer.apply(entry, [wire_format.decode_commit(commit.json) for commit in entry.commits], to)


def bases_of(kind: str, body: bytes) -> list[Base]:
    """Return the files that a record names. They must exist before the log has the record."""
    if kind not in ("base", "start"):
        return []
    entry = decode(body)
    if entry.start is not None:
        return [entry.start.rows, entry.start.carryover]
    base = wire_format.decode_commit(entry.commits[0].json).base
    return [] if base is None else [base]
