"""The tables of a log that describe its dropped history (SPEC H14; DESIGN.md, Dropping history).

A `cut` entry decides that history is dropped. Each node then replaces the entries before the cut by one `start` record.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import apsw
import msgspec

from ...common.errors import Damaged
from ...common.model import EncodedCommit, Rejection
from .log_entry import OUTCOME_KINDS, PART_BYTES, Cut, LogRecord, decode
from .long_values import reference

#: `kept_pieces` are pieces of dropped entries that later entries refer to. `kept_commits` follow the cut within the
#: last dropped entry.
SCHEMA = """
CREATE TABLE IF NOT EXISTS cut(
  id INTEGER PRIMARY KEY CHECK(id=1), seq INTEGER NOT NULL, version INTEGER NOT NULL, decided INTEGER NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS kept_pieces(reference INTEGER PRIMARY KEY, piece BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS kept_commits(id INTEGER PRIMARY KEY, version INTEGER NOT NULL, json BLOB NOT NULL) STRICT;
"""
#: The tables of a carryover: those that belong to the start record, and those that later entries update.
KEPT_TABLES = ("kept_pieces", "kept_commits")
STATE_TABLES = ("outcomes", "clients", "contracts", "named_versions")
FIRST_RECORD = "SELECT seq, kind, version, iif(kind='start', body, NULL) FROM entries ORDER BY seq LIMIT 1"
#: The texts of rejections quote values. Rejections keep their code.
REMOVE_DETAILS = """
UPDATE outcomes SET details=CAST(json_set(?, '$.code', CAST(details AS TEXT)->>'code') AS BLOB)
WHERE kind=? AND version<=?
"""
#: The rows that an undo has left alone keep only their reasons.
REMOVE_UNREVERTED_KEYS = """
UPDATE outcomes SET details=(
  SELECT CAST(json_group_array(json_object('reason', value->>'reason')) AS BLOB) FROM json_each(CAST(details AS TEXT)))
WHERE CAST(details AS TEXT) LIKE '[{%' AND version<=?
"""
DROPPED_REJECTION = msgspec.json.encode(Rejection("", "the details were dropped with the project's history")).decode()


def read_cut(reader: apsw.Connection) -> Cut | None:
    """Return the newest cut that the log has decided."""
    row: Any = reader.execute("SELECT seq, version, decided FROM cut").fetchone()
    return None if row is None else Cut(*row)


def read_start(reader: apsw.Connection) -> LogRecord | None:
    """Return the record that stands for the dropped entries; None if the log has all of its entries."""
    row: Any = reader.execute(FIRST_RECORD).fetchone()
    return LogRecord(*row) if row is not None and row[1] == "start" else None


def dropped_version(reader: apsw.Connection) -> int:
    """Return the last version whose commit was dropped, or 0. The rows of that version can still be read."""
    cut = read_cut(reader)
    start = read_start(reader)
    return max(0 if cut is None else cut.version, 0 if start is None else decode(start.body).base_version)


def store_cut(connection: apsw.Connection, cut: Cut) -> None:
    """Apply a `cut` entry to the tables of a log, in the transaction that writes the entry."""
    connection.execute("INSERT OR REPLACE INTO cut VALUES(1,?,?,?)", (cut.seq, cut.version, cut.decided))
    # Later entries must not refer to these pieces, because another node may have removed them already.
    connection.execute("DELETE FROM pieces WHERE reference<?", (reference(cut.seq + 1, 0),))
    remove_details(connection, cut.version)


def remove_details(connection: apsw.Connection, version: int) -> None:
    """Remove the names of earlier versions, and the values that the outcomes up to this version quote."""
    connection.execute("DELETE FROM named_versions WHERE version<?", (version,))
    connection.execute(REMOVE_DETAILS, (DROPPED_REJECTION, OUTCOME_KINDS.index("rejected"), version))
    connection.execute(REMOVE_UNREVERTED_KEYS, (version,))


def store_kept(connection: apsw.Connection, pieces: Mapping[int, bytes], commits: Sequence[EncodedCommit]) -> None:
    """Fill the tables that belong to a start record. A commit may be longer than SQLite allows for one value."""
    connection.executemany("INSERT INTO kept_pieces VALUES(?,?)", pieces.items())
    for commit in commits:
        for offset in range(0, len(commit.json), PART_BYTES):
            part = commit.json[offset : offset + PART_BYTES]
            connection.execute("INSERT INTO kept_commits(version, json) VALUES(?,?)", (commit.version, part))


def kept_commits(reader: apsw.Connection) -> tuple[EncodedCommit, ...]:
    """Return the commits of the start record."""
    parts = defaultdict[int, list[bytes]](list)
    for version, part in reader.execute("SELECT version, json FROM kept_commits ORDER BY id"):
        parts[version].append(part)
    return tuple([EncodedCommit(version, b"".join(json)) for version, json in parts.items()])


def kept_pieces(reader: apsw.Connection, seq: int) -> dict[int, bytes]:
    """Return the remaining pieces of a dropped entry, by their number in it."""
    span = (reference(seq, 0), reference(seq + 1, 0))
    rows: Any = reader.execute("SELECT reference-?1, piece FROM kept_pieces WHERE reference>=?1 AND reference<?2", span)
    return dict(rows)


@contextmanager
def open_carryover(path: Path, hash: str) -> Iterator[apsw.Connection]:
    """Open a carryover for reading. Raises Damaged if it is missing or does not have this hash."""
    if not path.exists() or file_hash(path) != hash:
        raise Damaged(str(path), "is missing or damaged, and the log starts from it")
    with closing(apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)) as carryover:
        yield carryover


def file_hash(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def copy_table(source: apsw.Connection, target: apsw.Connection, table: str) -> None:
    """Replace the rows of a table by those in another database. Call it in a transaction."""
    target.execute(f"DELETE FROM {table}")
    for row in source.execute(f"SELECT * FROM {table}"):
        target.execute(f"INSERT INTO {table} VALUES({','.join('?' * len(row))})", row)
