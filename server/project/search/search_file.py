"""The search indexes of a project, stored in a file of their own, `search-N.db` (SPEC T).

A search first updates the indexes to the current rows, so commits never wait for them. The file can be deleted at any
time; it is rebuilt from the rows. Use it on one thread at a time.
"""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple, cast

import apsw

from ...common.errors import Rejected
from ...common.model import Key
from ...schema.contract import Contract
from ...schema.tables.search_indexes import SearchIndex, search_indexes
from ...schema.tables.tokenizer import register_tokenizer
from ...sql.sql_guard import PROJECT_MEMORY_BYTES, SqlGuard
from ...storage.checksums import PAGE_SIZE
from ...storage.project_databases import ProjectDatabases, read_contract
from ...sync.history.changed_rows import changed_keys
from ...sync.log.project_log import DIGEST_AT
from ...sync.sqlite_transaction import transaction

#: The log position of the rows, and the hash of their contract.
POSITION = """
SELECT one.seq, one.version, one.log_digest, two.contract_hash
FROM {0}."_sharelite" AS one, {0}."_sharelite" AS two WHERE one.id=1 AND two.id=2
"""
#: The state of the rows that is indexed. `layout`: a hash of the statements that create and fill the indexes.
CREATE_STAMP = 'CREATE TABLE "_stamp"(seq INTEGER, version INTEGER, digest BLOB, layout TEXT)'
HAS_STAMP = "SELECT 1 FROM main.sqlite_schema WHERE name='_stamp'"
INSERT_STAMP = 'INSERT INTO "_stamp" VALUES(?,?,?,?)'
SELECT_STAMP = 'SELECT seq, version, digest, layout FROM "_stamp"'
SELECT_INDEXED_SEQ = 'SELECT seq FROM search."_stamp"'
#: Time limit for building or updating the indexes.
INDEX_SECONDS = 600.0
#: The file may be this many times as large as data.db, plus some bytes. Defaults are indexed but not stored, so there
#: is no natural limit.
SIZE_FACTOR = 8
SPARE_BYTES = 64 << 20


class IndexState(NamedTuple):
    """The log entry, version and log digest of rows or of their indexes, and the index layout."""

    seq: int
    version: int
    digest: bytes
    layout: str


class SearchFile:
    """Keeps the indexes up to date with what a reader sees. `number` changes each time the file is rebuilt."""

    def __init__(self, databases: ProjectDatabases) -> None:
        self._databases = databases
        self._writer: apsw.Connection | None = None
        self._log: apsw.Connection | None = None
        self._generation = -1
        self.number = 0
        self._damaged_number = -1
        #: Hash of the contract that the following two belong to.
        self._contract = ""
        self._indexes: tuple[SearchIndex, ...] = ()
        self._layout = ""

    def open(self) -> None:
        """Open the file. A new one gets the indexes of the current rows. Raises apsw errors."""
        if self._damaged_number == self.number:
            self.delete()
        if self._generation != self._databases.generation:
            self.close()
        if self._writer is not None:
            return
        self._generation = self._databases.generation
        self._log = self._databases.log_reader()
        self._writer = writer = self._databases.search()
        register_tokenizer(writer)
        self.number += 1
        try:
            if writer.execute(HAS_STAMP).fetchone() is None:
                self._build(writer)
        except BaseException:
            self.delete()
            raise

    def begin(self, reader: apsw.Connection) -> bool:
        """Begin a transaction in which the rows and the indexes (schema `search` of the reader) are at the same commit.
        Returns False if the indexes cannot be updated and must be rebuilt. Raises apsw errors."""
        reader.execute("BEGIN")
        try:
            if self._catch_up(reader):
                reader.execute(SELECT_INDEXED_SEQ).fetchone()  # starts the read transaction on search-N.db
                return True
        except BaseException:
            if reader.in_transaction:
                reader.execute("ROLLBACK")
            raise
        reader.execute("ROLLBACK")
        return False

    def report_damage(self, number: int) -> bool:
        """Report damage found while reading this file. Returns whether to blame and rebuild it: not if the previous
        file was damaged too. Any thread."""
        again = number == self._damaged_number + 1
        self._damaged_number = number
        return not again

    def delete(self) -> None:
        """Delete the file. The next search rebuilds it."""
        self.close()
        self._databases.delete_search()

    def close(self) -> None:
        for connection in (self._writer, self._log):
            if connection is not None:
                connection.close()
        self._writer = self._log = None

    def interrupt(self) -> None:
        """Interrupt a running update. Any thread."""
        if (writer := self._writer) is not None:
            with suppress(apsw.ConnectionClosedError):
                writer.interrupt()

    def _build(self, writer: apsw.Connection) -> None:
        """Index all current rows, with one statement per table, which lets other threads run."""
        with _limited_transaction(writer):
            current = self._read_state(writer, "data")
            writer.execute(CREATE_STAMP)
            for index in self._indexes:
                for statement in index.create:
                    writer.execute(statement)
                for part in index.parts("data"):
                    writer.execute(f"{part.into} {part.select}")
            writer.execute(INSERT_STAMP, current)
        writer.wal_checkpoint("main", apsw.SQLITE_CHECKPOINT_TRUNCATE)  # else the write-ahead log keeps its size

    def _catch_up(self, reader: apsw.Connection) -> bool:
        """Update the indexes to the version that the reader sees, row by row. Returns False if they must be rebuilt."""
        writer = self._writer
        log = self._log
        assert writer is not None and log is not None, "open() comes first"
        current = self._read_state(reader, "main")
        row = cast(Any, writer.execute(SELECT_STAMP).fetchone())
        indexed = IndexState(*row)
        if indexed == current:
            return True
        if indexed.layout != current.layout or indexed.seq >= current.seq:
            return False
        if log.execute(DIGEST_AT, (indexed.seq,)).fetchone() != (indexed.digest,):
            return False
        rows = changed_keys(log, indexed.version, current.version, [index.table.name for index in self._indexes])
        if rows is None:
            return False
        with _limited_transaction(writer):
            for index in self._indexes:
                if keys := rows[index.table.name]:
                    _update(writer, reader, index, keys)
            writer.execute('DELETE FROM "_stamp"')
            writer.execute(INSERT_STAMP, current)
        return True

    def _read_state(self, connection: apsw.Connection, schema: str) -> IndexState:
        row: Any = connection.execute(POSITION.format(schema)).fetchone()
        seq, version, digest, contract = row
        if contract != self._contract:
            self._load_layout(Contract.parse(read_contract(connection, schema)))
            self._contract = contract
        return IndexState(int.from_bytes(seq, "big"), int.from_bytes(version, "big"), digest, self._layout)

    def _load_layout(self, contract: Contract) -> None:
        self._indexes = search_indexes(contract)
        texts = [text for index in self._indexes for text in (*index.create, *map(repr, index.parts("data")))]
        self._layout = hashlib.sha256("\n".join(texts).encode()).hexdigest()


@contextmanager
def _limited_transaction(writer: apsw.Connection) -> Iterator[None]:
    """Limit the time, the memory and the file size of a change to the indexes. Raises Rejected `over_budget`."""
    pages = SIZE_FACTOR * writer.pragma("page_count", schema="data") + SPARE_BYTES // PAGE_SIZE
    writer.pragma("max_page_count", pages, schema="main")
    try:
        with transaction(writer), SqlGuard(writer, max_memory=PROJECT_MEMORY_BYTES).within(INDEX_SECONDS):
            yield
    except Rejected as rejected:
        raise Rejected("over_budget", f"cannot build the search indexes: {rejected.message}") from None
    except apsw.FullError:  # SQLite reports the limit like a full disk
        if shutil.disk_usage(Path(writer.filename).parent).free < pages * PAGE_SIZE:
            raise
        size = f"{pages * PAGE_SIZE >> 20} MiB"
        advice = "index fewer properties, or shorten their defaults"
        raise Rejected("over_budget", f"the search indexes of this project would exceed {size}; {advice}") from None


def _update(writer: apsw.Connection, reader: apsw.Connection, index: SearchIndex, keys: Collection[Key]) -> None:
    """Update the index entries of these keys to what the reader sees.

    Removes all entries before it adds any, because a rowid may have been reused. Adds them in rowid order, because FTS5
    writes a new segment whenever rowids decrease.
    """
    removed = sorted(row for key in keys for row in writer.execute(index.delete_key, key).fetchall())
    for statement in index.remove:
        writer.executemany(statement, removed)
    parts = index.parts("main", index.by_key)
    by_rowid = {row[0]: key for key in keys for row in reader.execute(parts[0].select, key)}
    for into, select, width in parts:
        rows = (row for rowid in sorted(by_rowid) for row in reader.execute(select, by_rowid[rowid]))
        writer.executemany(f"{into} VALUES({','.join('?' * width)})", rows)
