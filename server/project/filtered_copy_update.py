"""Updates a filtered copy from its origin (SPEC E). SQL finds the rows that differ; they are written as mutations.

If the version of the copy is known, only rows touched by later commits are compared; otherwise all of them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

import apsw

from ..errors import Rejected, ShareliteError
from ..model import Edit, Key, Mutation, Operation, Sql, Statement, Value
from ..schema.contract import Contract
from ..schema.contract_filter import FilteredTable, TableFilters, source_queries
from ..schema.contract_table import Table
from ..schema.table_ddl import create_table
from ..sql.reads import consistent_read
from ..sql.statement_kind import check_text
from ..sql.statement_runner import StatementRunner
from ..sql_syntax import is_blank, quoted
from ..sync.changed_rows import KeysByTable, changed_keys
from ..sync.wire_format import decode_commit
from .project import Project

#: Limits of the changes found by one comparison, and of the operations in one mutation.
MAX_CHANGES = 50_000
MAX_CHANGES_BYTES = 64 << 20
MAX_OPERATIONS = 5000
MAX_BYTES = 4 << 20
#: Time limit of one comparison.
TIMEOUT_SECONDS = 600.0


class CannotFollowOrigin(ShareliteError):
    """Changes of the origin cannot be applied to the filtered copy, which remains as it is."""

    code = "invalid"

    def __init__(self, why: str) -> None:
        self.message = f"this filtered copy is no longer updated: {why}"


class MissingChanges(NamedTuple):
    """The operations that update a filtered copy to a version of its origin. `has_more`: the list is incomplete."""

    version: int
    operations: list[Operation]
    has_more: bool


def check_filters(origin: Contract, only: TableFilters) -> None:
    """Check that each filter condition depends on its row alone. SQLite decides: an index must accept the condition.
    Raises Rejected."""
    for name, part in only.items():
        if part.where is None:
            continue
        check_text(part.where)
        try:
            _create_partial_index(origin.tables[name], part.where)
        except apsw.Error as problem:
            why = str(problem).replace("partial index WHERE clauses", "`where` of a filtered copy")
            raise Rejected("invalid", f"{name}: where: {why}: {part.where[:200]}") from None


async def change_contract(copy: Project, contract: Contract, by: str) -> None:
    """Change the contract of a filtered copy. Rows that violate the new one are deleted and copied again from the
    origin. Raises Rejected, NotProcessed."""
    try:
        await copy.upgrade(contract, by, lose_data=True)
    except Rejected:
        tables = [table for table in copy.contract.tables.values() if table.parent is None and not table.singleton]
        delete_all = Sql(tuple(Statement(f"DELETE FROM {quoted(table.name)}") for table in tables))
        await copy.mutate(Mutation(by, delete_all))
        await copy.upgrade(contract, by, lose_data=True)


async def copied_version(copy: Project, origin: Project) -> int | None:
    """The version of its origin that a filtered copy is known to match, or None."""
    newest = await copy.commits(copy.version - 1, 1)
    version = version_of(decode_commit(newest[-1].json).tag if newest else None, origin.epoch)
    return version if version is not None and version <= origin.version else None


def version_of(tag: str | None, epoch: str) -> int | None:
    """The origin version in the tag VERSION@EPOCH of a commit that completes an update; None if the tag is missing or
    belongs to another epoch of the log."""
    version, _, tag_epoch = (tag or "").partition("@")
    return int(version) if tag_epoch == epoch and version.isdecimal() else None


async def update_copy(origin: Project, copy: Project, only: TableFilters, by: str, since: int | None) -> int:
    """Update a filtered copy, whose contract must be current, and return the version of the origin that it now matches.
    `since`: the version that it matches now, if known. Raises CannotFollowOrigin, NotProcessed, and read errors."""
    filtered_tables = source_queries(copy.contract, only)
    while True:
        try:
            missing = await origin.readers.with_attached(
                copy.readers, partial(find_missing_changes, filtered_tables=filtered_tables, since=since)
            )
        except apsw.Error as problem:  # a condition fails on a row, or a file is damaged
            raise CannotFollowOrigin(str(problem)) from problem
        pieces = list(_split_operations(missing.operations))
        for number, piece in enumerate(pieces, 1):
            is_last = number == len(pieces) and not missing.has_more
            tag = f"{missing.version}@{origin.epoch}" if is_last else None
            outcome = await copy.mutate(Mutation(by, Edit(piece), tag=tag))
            if outcome.rejection is not None:
                raise CannotFollowOrigin(outcome.rejection.message)
        if not missing.has_more:
            return missing.version
        since = None


def find_missing_changes(
    reader: StatementRunner, log: apsw.Connection, filtered_tables: Sequence[FilteredTable], since: int | None
) -> MissingChanges:
    """Find the differences. `reader`: reads the origin, with the copy attached as schema `other`; `since`: the version
    of the origin that the copy matches, or None."""
    with consistent_read(reader) as version, reader.guard.within(TIMEOUT_SECONDS):
        tables = [source.table.name for source in filtered_tables]
        rows = None if since is None else changed_keys(log, since, version, tables)
        comparison = _Comparison(reader.connection, filtered_tables)
        operations: list[Operation] = []
        size = 0
        for operation in comparison.compare_all() if rows is None else comparison.compare_rows(rows):
            if len(operations) == MAX_CHANGES or size > MAX_CHANGES_BYTES:
                return MissingChanges(version, operations, True)
            operations.append(operation)
            size += _size(operation)
        return MissingChanges(version, operations, False)


def _create_partial_index(table: Table, where: str) -> None:
    """Check a condition by creating a partial index with it on an empty table. Raises apsw errors."""
    scratch = apsw.Connection(":memory:")
    scratch.config(apsw.SQLITE_DBCONFIG_DQS_DDL, 0)
    scratch.execute(create_table(table))
    column = quoted(list(table.columns)[-1])  # the first may be the rowid, which cannot be indexed
    text = f"CREATE INDEX _where ON {quoted(table.name)}({column}) WHERE (\n{where}\n)"
    cursor = scratch.cursor()
    cursor.exec_trace = lambda _, first, __: is_blank(text[len(first) :])  # exactly one statement
    try:
        cursor.execute(text)
    finally:
        scratch.close()


class _Comparison:
    """One comparison of a filtered copy with its origin."""

    def __init__(self, connection: apsw.Connection, filtered_tables: Sequence[FilteredTable]) -> None:
        self._connection = connection
        self._filtered_tables = filtered_tables

    def compare_all(self) -> Iterator[Operation]:
        for source in self._filtered_tables:
            yield from self._diff_table(source, "", ())

    def compare_rows(self, rows: KeysByTable) -> Iterator[Operation]:
        """Compare only these rows. A row that enters the copy also brings its list rows, even if no commit touched
        them."""
        for source in self._filtered_tables:
            table = source.table
            key_matches = " AND ".join(f"{quoted(name)}=?" for name in table.key)
            exists = f"SELECT 1 FROM other.{quoted(table.name)} WHERE {key_matches}"
            for key in rows[table.name]:
                for operation in self._diff_table(source, f" AND {key_matches}", key):
                    enters = table.parent is None and operation.op == "s"
                    if enters and not self._connection.execute(exists, key).fetchall():
                        for child in self._filtered_tables:
                            if child.root == table.name and child.table is not table:
                                rows[child.table.name].update(self._list_keys(child.table, key))
                    yield operation

    def _list_keys(self, table: Table, parent: Key) -> Iterator[Key]:
        parent_matches = " AND ".join(f"{quoted(name)}=?" for name in table.key[: len(parent)])
        keys = f"SELECT {', '.join(map(quoted, table.key))} FROM main.{quoted(table.name)} WHERE {parent_matches}"
        yield from self._connection.execute(keys, parent)

    def _diff_table(self, source: FilteredTable, condition: str, key: Key) -> Iterator[Operation]:
        """Yield the rows that differ: all of them, or the one that `condition` selects."""
        table = source.table
        copied = f"SELECT {_compared_columns(table)} FROM other.{quoted(table.name)} WHERE 1{condition}"
        changed = f"SELECT {_compared_columns(table)} FROM ({source.select}{condition}) EXCEPT {copied}"
        for row in self._connection.execute(changed, (*key, *key)):
            cells: dict[str, Value] = dict(zip(table.columns, row, strict=False))
            yield Operation("s", table.name, tuple([cells.pop(name) for name in table.key]), cells)
        if table.singleton:
            return
        names = ", ".join(map(quoted, table.key))
        deleted = (
            f"SELECT {names} FROM other.{quoted(table.name)} WHERE 1{condition} "
            f"EXCEPT SELECT {names} FROM ({source.select}{condition})"
        )
        for row in self._connection.execute(deleted, (*key, *key)):
            yield Operation("d", table.name, row, {})


def _compared_columns(table: Table) -> str:
    """The columns to compare. Includes the type of untyped columns, because SQLite treats 1 and 1.0 as equal."""
    mixed = [f"typeof({quoted(name)})" for name, column in table.columns.items() if column.type == "ANY"]
    return ", ".join([*map(quoted, table.columns), *mixed])


def _split_operations(operations: Sequence[Operation]) -> Iterator[tuple[Operation, ...]]:
    piece: list[Operation] = []
    size = 0
    for operation in operations:
        size += _size(operation)
        piece.append(operation)
        if len(piece) == MAX_OPERATIONS or size > MAX_BYTES:
            yield tuple(piece)
            piece = []
            size = 0
    if piece:
        yield tuple(piece)


def _size(operation: Operation) -> int:
    return 64 + sum([len(value) if isinstance(value, str | bytes) else 8 for value in operation.values.values()])
