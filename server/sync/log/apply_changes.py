"""Applies the changes of log entries to data.db. Every node runs the same code, including the leader and recovery.

Apply uses no triggers, foreign-key actions, CHECKs, clock or randomness. Each change must hit exactly one row and find
the old values that it names. Otherwise this replica is wrong, and Mismatch is raised.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

import apsw
import msgspec

from ...common.errors import Damaged, NotProcessed
from ...common.model import Base, Change, Commit, ContractChange, Key, NameChanges, Row, Value
from ...common.sqlite_errors import is_damage
from ..mutations import row_sql
from ..sqlite_transaction import transaction, vacuum
from ..stored_tables import StoredTable, read_tables
from . import digests
from .log_entry import LogEntry
from .project_log import LogPosition
from .schema_steps import rewrites_rows, run_steps

CREATE_TABLE = """CREATE TABLE "_sharelite"(
  id INTEGER PRIMARY KEY, project TEXT, epoch TEXT, seq BLOB, version BLOB, log_digest BLOB, row_digest BLOB,
  contract_hash TEXT, contract TEXT, names TEXT) STRICT"""
INSERT_INITIAL_ROWS = """INSERT INTO "_sharelite"(id, project, epoch, seq, version, log_digest, row_digest)
  VALUES(1,?,?,?,?,?,?),(2,NULL,NULL,NULL,NULL,NULL,NULL)"""
POSITION = 'SELECT seq, version, log_digest, row_digest FROM "_sharelite" WHERE id=1'
ADOPT = 'UPDATE "_sharelite" SET project=?, epoch=? WHERE id=1 AND project IS NULL'
SET_IDENTITY = 'UPDATE "_sharelite" SET project=?1, epoch=?2 WHERE id=1 AND (project!=?1 OR epoch!=?2)'
DETACH = 'UPDATE "_sharelite" SET project=NULL, epoch=NULL, seq=?, version=?, log_digest=? WHERE id=1'
SET_POSITION = 'UPDATE "_sharelite" SET seq=?, version=?, log_digest=?, row_digest=? WHERE id=1'
SET_CONTRACT = 'UPDATE "_sharelite" SET contract_hash=?, contract=?, version=? WHERE id=2'
CONTRACT_NUMBER = 'SELECT version FROM main."_sharelite" WHERE id=2'
#: Row 1 is the position and row 2 the contract, with its number in `version`. Each later row is a ContractChange.
ADD_CONTRACT_CHANGE = """INSERT INTO "_sharelite"(version, contract_hash, names)
  SELECT ?, contract_hash, ? FROM "_sharelite" WHERE id=2 AND contract_hash IS NOT NULL"""
CONTRACT_CHANGES = 'SELECT version, contract_hash, names FROM main."_sharelite" WHERE id>2 ORDER BY id'
DETACH_CONTRACT_CHANGES = 'UPDATE "_sharelite" SET version=? WHERE id>2'
CONTRACT_HASH = 'SELECT contract_hash FROM "_sharelite" WHERE id=2'
#: `Connection.pragma` would compile it again for every batch.
DATA_VERSION = "PRAGMA data_version"
HAS_TABLE = "SELECT 1 FROM main.sqlite_schema WHERE name='_sharelite'"


#: Errors of the disk or the machine. Any other error during apply is blamed on the data.
SYSTEM_ERRORS = (
    OSError, MemoryError, apsw.IOError, apsw.FullError, apsw.CantOpenError, apsw.ReadOnlyError, apsw.NoMemError,
    apsw.BusyError, apsw.LockedError, apsw.ProtocolError, apsw.PermissionsError, apsw.InterruptError,
)  # fmt: skip


class Mismatch(Exception):
    """A change did not find the values that it names: this replica differs from its log."""


def has_wrong_content(problem: BaseException) -> bool:
    """Whether a file is readable but has the wrong content. Other nodes of the cluster may have the right one."""
    return isinstance(problem, Mismatch | Damaged) or is_damage(problem)


def describe_file_error(problem: BaseException) -> str:
    """Return a readable description of a file error."""
    if is_damage(problem):
        return f"a page of the file has a wrong checksum ({problem})"
    return str(problem) if isinstance(problem, Mismatch | Damaged) else f"{type(problem).__name__}: {problem}"


@contextmanager
def errors_as_mismatch(what: str) -> Iterator[None]:
    """Convert errors caused by the data into Mismatch, so that they affect one project instead of the whole node."""
    try:
        yield
    except Exception as problem:
        if isinstance(problem, (Mismatch, NotProcessed, *SYSTEM_ERRORS)) and not is_damage(problem):
            raise
        raise Mismatch(f"{what}: {describe_file_error(problem)}") from problem


def create_position_table(connection: apsw.Connection, project: str, epoch: str) -> None:
    """Create the position row of a new database. Does nothing if it exists."""
    if connection.execute(HAS_TABLE).fetchone() is None:
        with transaction(connection):
            connection.execute(CREATE_TABLE)
            connection.execute(INSERT_INITIAL_ROWS, (project, epoch, _u64(0), _u64(0), digests.START, bytes(16)))


def finish_base(connection: apsw.Connection, contract: dict[str, Any], contract_hash: str, row_digest: int) -> None:
    """Finish a database that will be the base of a project: it has its rows, but does not belong to a project yet."""
    with transaction(connection):
        connection.execute(CREATE_TABLE)
        connection.execute(
            INSERT_INITIAL_ROWS, (None, None, _u64(0), _u64(0), digests.START, row_digest.to_bytes(16, "big"))
        )
        connection.execute(SET_CONTRACT, (contract_hash, json.dumps(contract), _u64(0)))


def detach_base(connection: apsw.Connection) -> int:
    """Detach a database from its project, so that it can be the base of another one. Returns its row digest."""
    with transaction(connection):
        connection.execute(DETACH, (_u64(0), _u64(0), digests.START))
        connection.execute(DETACH_CONTRACT_CHANGES, (_u64(0),))
    row: Any = connection.execute(POSITION).fetchone()
    return int.from_bytes(row[3], "big")


def contract_number(connection: apsw.Connection) -> int:
    """Return which version of its named contract a database has; 0 if it has none."""
    row: Any = connection.execute(CONTRACT_NUMBER).fetchone()
    return int.from_bytes(row[0] or b"", "big")


def contract_changes(connection: apsw.Connection) -> list[ContractChange]:
    """Return the changes that led to the contract of a database, oldest first."""
    return [
        ContractChange(int.from_bytes(version, "big"), former, msgspec.json.decode(names, type=NameChanges))
        for version, former, names in connection.execute(CONTRACT_CHANGES)
    ]


class DatabaseWriter:
    """Writes log entries to one `data.db`. One thread at a time.

    No other connection may write to the file; `is_only_writer` detects it if one does.
    """

    def __init__(self, connection: apsw.Connection, project: str, epoch: str) -> None:
        self._connection = connection
        self._identity = project, epoch
        self._writer = ChangeWriter(connection)
        self._in_batch = False
        row: Any = connection.execute(POSITION).fetchone()
        seq, version, log_digest, rows = row
        self.position = LogPosition(int.from_bytes(seq, "big"), int.from_bytes(version, "big"), log_digest)
        self.row_digest = int.from_bytes(rows, "big")
        self._data_version = connection.execute(DATA_VERSION).get

    def is_only_writer(self) -> bool:
        """Whether no other connection has committed to the database since it was opened here."""
        return bool(self._connection.execute(DATA_VERSION).get == self._data_version)

    @contextmanager
    def batch(self) -> Iterator[None]:
        """Apply several entries in one transaction. The resulting file is the same as with one transaction each."""
        position = self.position
        rows = self.row_digest
        try:
            with errors_as_mismatch("entries cannot be applied"), transaction(self._connection):
                self._in_batch = True
                yield
                if self.position != position:
                    self._write_position(self.position, self.row_digest)
        except BaseException:
            self.position = position
            self.row_digest = rows
            self._writer.clear_cache()
            raise
        finally:
            self._in_batch = False

    def _transaction(self) -> AbstractContextManager[None]:
        return nullcontext() if self._in_batch else transaction(self._connection)

    def advance(self, to: LogPosition) -> None:
        """Advance the position past records that change no rows (all parts of an entry but the last)."""
        with self._transaction():
            self._advance(to, self.row_digest)
        self.position = to

    def apply(self, entry: LogEntry, commits: Iterable[Commit], to: LogPosition) -> None:
        """Apply one entry in one transaction. `commits` are its decoded commits.

        Raises Mismatch; the database is unchanged then.
        """
        if to.seq <= self.position.seq:
            return
        if entry.base_version != self.position.version:
            raise Mismatch(
                f"entry {to.seq} follows version {entry.base_version}, this database is at {self.position.version}"
            )
        try:
            if entry.cut is not None and not self._in_batch:  # before the position moves, so that a crash repeats it
                vacuum(self._connection)
            with self._transaction():
                if entry.start is not None:
                    self.set_identity()
                total = self.row_digest
                for commit in commits:
                    total = self._commit(commit, total)
                total %= digests.MODULUS
                self._advance(to, total)
        except (Mismatch, NotProcessed, *SYSTEM_ERRORS):
            self._writer.clear_cache()
            raise
        except Exception as problem:
            self._writer.clear_cache()
            raise Mismatch(f"entry {to.seq} cannot be applied: {type(problem).__name__}: {problem}") from problem
        self.position = to
        self.row_digest = total

    def set_identity(self) -> None:
        """Assign the base of a cut to this log. It names another project or epoch if the log was restored."""
        self._connection.execute(SET_IDENTITY, self._identity)

    def apply_partial(self, commits: Iterable[Commit]) -> None:
        """Apply only the first commits of an entry, to show a version inside it.

        The log cannot be continued from this state.
        """
        total = self.row_digest
        version = self.position.version
        with errors_as_mismatch("commits cannot be applied"), self._transaction():
            for commit in commits:
                total = self._commit(commit, total)
                version = commit.version
            self._advance(self.position._replace(version=version), total % digests.MODULUS)
        self.position = self.position._replace(version=version)
        self.row_digest = total % digests.MODULUS

    def _commit(self, commit: Commit, total: int) -> int:
        if commit.base is not None:
            self._adopt(commit, commit.base)
        if commit.kind == "schema":
            names = msgspec.json.encode(commit.names).decode()
            self._connection.execute(ADD_CONTRACT_CHANGE, (_u64(commit.version), names))
            contract = commit.contract_hash, json.dumps(commit.contract), _u64(commit.contract_number)
            self._connection.execute(SET_CONTRACT, contract)
            run_steps(self._connection, commit.steps)
            if rewrites_rows(commit.steps):
                self._writer.clear_cache()
                total = digests.database_digest(self._connection, self._writer.tables().values())
            self._writer.clear_cache()
        for change in commit.changes:
            total += self._writer.write(change)
        return total

    def _adopt(self, commit: Commit, base: Base) -> None:
        """Assign the database, already a copy of the base, to this project."""
        contract_hash: Any = self._connection.execute(CONTRACT_HASH).fetchone()
        if self.row_digest != base.row_digest or contract_hash != (commit.contract_hash,):
            raise Mismatch(f"the database is not the base {base.hash}")
        self._connection.execute(ADOPT, self._identity)

    def _advance(self, to: LogPosition, rows: int) -> None:
        if not self._in_batch:
            self._write_position(to, rows)

    def _write_position(self, to: LogPosition, rows: int) -> None:
        position = (to.seq.to_bytes(8, "big"), to.version.to_bytes(8, "big"), to.digest, rows.to_bytes(16, "big"))
        self._connection.execute(SET_POSITION, position)


class ChangeWriter:
    """Writes single changes and returns their effect on the row digest."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        self._shapes: dict[str, StoredTable] = {}

    def tables(self) -> dict[str, StoredTable]:
        if not self._shapes:
            self._shapes = read_tables(self._connection)
        return self._shapes

    def clear_cache(self) -> None:
        """Discard the cached table definitions after a schema change."""
        self._shapes = {}

    def write(self, change: Change) -> int:
        """Write one change. Returns the digest of the new cells minus that of the old ones. Raises Mismatch."""
        shape = self.tables().get(change.table)
        if shape is None:
            raise Mismatch(f"there is no table {change.table!r}")
        if change.op == "u":
            return self._update(shape, change.key, change.new or {}, change.old or {})
        if change.op == "i":
            return self._insert(shape, change.key, change.new or {})
        return self._delete(shape, change.key, change.old or {})

    def _insert(self, shape: StoredTable, key: Key, new: Row) -> int:
        values = (*key, *[new.get(column) for column in shape.columns])
        sql = row_sql.insert_returning(shape.table, shape.all)
        try:
            stored = self._connection.execute(sql, values).fetchall()
        except apsw.ConstraintError as problem:
            raise Mismatch(f"insert into {shape.table} {key!r}: {problem}") from problem
        return digests.cells_digest(digests.row_prefix(shape.table, stored[0][: len(key)]), shape.all, stored[0])

    def _delete(self, shape: StoredTable, key: Key, old: Row) -> int:
        sql = row_sql.delete_returning(shape.table, shape.key, shape.all)
        stored = self._connection.execute(sql, key).fetchall()
        if len(stored) != 1:
            raise Mismatch(f"delete from {shape.table} {key!r} hit {len(stored)} rows")
        for column, value in zip(shape.columns, stored[0][len(shape.key) :], strict=True):
            if not same_value(value, old.get(column)):
                raise Mismatch(f"delete from {shape.table} {key!r}: {column} is {value!r}, not {old.get(column)!r}")
        return -digests.cells_digest(digests.row_prefix(shape.table, stored[0][: len(key)]), shape.all, stored[0])

    def _update(self, shape: StoredTable, key: Key, new: Row, old: Row) -> int:
        names = tuple(new)
        sql = row_sql.update_from(shape.table, shape.key, names, shape.untyped)
        expected: list[Value] = []
        for name in names:
            expected += [old[name]] * (2 if name in shape.untyped else 1)
        try:
            stored = self._connection.execute(sql, (*new.values(), *key, *expected)).fetchall()
        except (apsw.ConstraintError, apsw.SQLError) as problem:
            raise Mismatch(f"update of {shape.table} {key!r}: {problem}") from problem
        if len(stored) != 1:
            raise Mismatch(f"update of {shape.table} {key!r} hit {len(stored)} rows with the old values {old!r}")
        row = digests.row_prefix(shape.table, key)
        return digests.cells_digest(row, names, stored[0]) - digests.cells_digest(row, old, old.values())


def same_value(one: Value, other: Value) -> bool:
    """Compare value and type: 1 is not 1.0."""
    return type(one) is type(other) and one == other


def _u64(number: int) -> bytes:
    return number.to_bytes(8, "big")
