"""Writes rows without side effects.

Rollbacks restore rows without triggers and cascades (SPEC H); imports can run without stored triggers.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import apsw

from ...common.errors import Rejected
from ...common.model import Change, Row, ValidationError
from ...schema.contract import Contract
from ..history.version_diff import row_change, without_nulls
from ..mutations import row_sql
from ..mutations.change_capture import ChangeCapture
from ..stored_tables import StoredTable
from ..wire_format import encode_key
from .apply_changes import ChangeWriter, Mismatch

#: Deletes run first, to free keys and unique values for the inserts.
ORDER = {"d": 0, "u": 1, "i": 2}


class RowConflict(Rejected):
    """A change that conflicts with another row."""

    def __init__(self, code: str, change: Change, why: str) -> None:
        super().__init__(code, f"{change.table}: {why}", (ValidationError(why, change.table, encode_key(change.key)),))


@contextmanager
def exact_writes(connection: apsw.Connection, capture: ChangeCapture) -> Iterator[None]:
    """Turn off change capture, stored triggers and foreign keys, so that only the given changes are made."""

    def switch(on: int) -> None:
        capture.set_enabled(bool(on))
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, on)
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_FKEY, on)

    switch(0)
    try:
        yield
    finally:
        switch(1)


@contextmanager
def without_stored_triggers(connection: apsw.Connection) -> Iterator[None]:
    """Turn off stored triggers. Change capture, which uses TEMP triggers, and foreign-key actions stay active."""
    connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
    try:
        yield
    finally:
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 1)


def write_back(connection: apsw.Connection, contract: Contract, changes: Sequence[Change]) -> list[Change]:
    """Write changes in an order that avoids conflicts. Returns those that were really made. Raises Rejected.

    Updates that swap unique values cannot run one after the other; their rows are deleted and inserted instead.
    """
    writer = ChangeWriter(connection)
    ordered = sorted(
        [adjusted for change in changes if (adjusted := _preserve_singleton(change, contract))],
        key=lambda change: ORDER[change.op],
    )
    connection.execute("SAVEPOINT back")
    try:
        _write(writer, ordered)
    except RowConflict:
        connection.execute("ROLLBACK TO back")
        split = [part for change in ordered for part in _split_update(connection, contract, writer.tables(), change)]
        ordered = sorted(split, key=lambda change: ORDER[change.op])
        _write(writer, ordered)
    connection.execute("RELEASE back")
    return ordered


def _write(writer: ChangeWriter, changes: Sequence[Change]) -> None:
    for change in changes:
        try:
            writer.write(change)
        except Mismatch as problem:
            if not isinstance(problem.__cause__, apsw.ConstraintError):
                raise
            raise RowConflict("unique", change, "another row has the same key or unique value") from None


def _preserve_singleton(change: Change, contract: Contract) -> Change | None:
    """Singletons are never deleted. Where there was none, reset it to the defaults of the contract."""
    table = contract.tables[change.table]
    if change.op == "d" and table.singleton:
        return row_change(change.table, change.key, change.old or {}, table.stored_defaults)
    return change


def _split_update(
    connection: apsw.Connection, contract: Contract, shapes: dict[str, StoredTable], change: Change
) -> list[Change]:
    """Replace an update of a unique value by a delete and an insert."""
    unique = {column for group in contract.tables[change.table].unique for column in group}
    if change.op != "u" or not unique & (change.new or {}).keys():
        return [change]
    shape = shapes[change.table]
    found = connection.execute(row_sql.select(shape.table, shape.key, shape.all), change.key).fetchone()
    if found is None:
        return [change]
    before: Row = dict(zip(shape.columns, found[len(shape.key) :], strict=True))
    after = before | (change.new or {})
    return [
        Change("d", shape.table, change.key, None, without_nulls(before)),
        Change("i", shape.table, change.key, without_nulls(after), None),
    ]
