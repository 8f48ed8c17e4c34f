"""Records the row changes made by SQL statements, using TEMP triggers. The browser client uses the same triggers.

The triggers write typed values into a TEMP table, one row per changed column. Nothing is added to the project file, and
the recorded rows disappear with the ROLLBACK of the dry run.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any

import apsw

from ...common.model import Change, Key, Row
from ...common.sql_syntax import literal, quoted
from ..stored_tables import StoredTable
from .commit_limits import MAX_BYTES, OVERHEAD_BYTES, too_large

IS_ENABLED = "(SELECT v FROM temp._cap WHERE k=1)"
#: Skip the NULL cells of inserted and deleted rows.
SKIP_NULLS = "AND (op NOT IN ('i', 'd') OR new IS NOT NULL OR old IS NOT NULL)"


class ChangeCapture:
    """Change capture on one connection.

    `max_key_columns`: the largest number of key columns of any table. `numeric`: the columns of each table in which SQL
    stores texts such as '9.50' as numbers, as SQLite does in columns with NUMERIC affinity.
    """

    def __init__(
        self,
        connection: apsw.Connection,
        max_key_columns: int,
        numeric: Mapping[str, Iterable[str]] = MappingProxyType({}),
    ) -> None:
        self._connection = connection
        self._numeric = numeric
        self._keys = [f"k{i}" for i in range(max(max_key_columns, 1))]
        self._watched: set[str] = set()
        columns = ", ".join(self._keys)
        connection.execute(
            f"CREATE TEMP TABLE _chg(seq INTEGER PRIMARY KEY, tbl TEXT NOT NULL, op TEXT NOT NULL, {columns}, "
            "col TEXT, old, new);"
            "CREATE TEMP TABLE _cap(k INTEGER PRIMARY KEY, v); INSERT INTO _cap VALUES(1,1);"
            "CREATE TEMP TABLE _num(v NUMERIC); INSERT INTO _num VALUES(NULL)"
        )
        # The size of a row is at most what `check_commit_limits` counts for it, where numbers have no length.
        key = "+".join(map(_length, self._keys))
        size = f"{OVERHEAD_BYTES}+{_length('old')}+{_length('new')}+iif(col IS NULL, {key}, 0)"
        cells = f"{size}, seq, tbl, op, col, old, new, {columns}"
        self._select = f"SELECT {cells} FROM temp._chg WHERE seq>? {SKIP_NULLS} ORDER BY seq"
        #: Approximate bytes of the changes that were read. The dry run resets it for each mutation.
        self.size = 0

    def watch(self, shape: StoredTable) -> None:
        """Create the triggers of a table once. Call this outside the dry run's transaction, or they are rolled back."""
        if shape.table not in self._watched:
            for trigger in (*capture_triggers(shape), *numeric_triggers(shape, self._numeric.get(shape.table, ()))):
                self._connection.execute(trigger, can_cache=False)
            self._watched.add(shape.table)

    def set_enabled(self, on: bool) -> None:
        self._connection.execute("UPDATE temp._cap SET v=? WHERE k=1", (int(on),))

    def changes_since(self, seq: int) -> tuple[list[Change], int]:
        """Return the changes captured after `seq`, in order, and the last seq. Raises Rejected as soon as they are too
        large for a commit."""

        def rows() -> Iterator[tuple[Any, ...]]:
            nonlocal seq
            cursor: Any = self._connection.execute(self._select, (seq,))
            try:
                for row in cursor:
                    self.size += row[0]
                    if self.size > MAX_BYTES:
                        raise too_large()
                    seq = row[1]
                    yield row[1:]
            finally:
                cursor.close(True)

        return group_changes(rows()), seq


def _length(column: str) -> str:
    """Texts and blobs sort after all numbers."""
    return f"iif({column}>='', octet_length({column}), 0)"


def group_changes(rows: Iterable[tuple[Any, ...]]) -> list[Change]:
    """Combine captured columns into changes.

    Consecutive columns of the same row form one change; changes are never merged beyond that.
    """
    changes: list[Change] = []
    cells: Row = {}
    before: Row = {}
    head: tuple[str, str, Key] | None = None
    for row in rows:
        op = row[2]
        if op == "i" or op == "d":
            cells[row[3]] = row[5] if op == "i" else row[4]
            continue
        _, table, _, column, old, new, *keys = row
        key = _key(keys)
        if op == "U" and head == ("U", table, key) and column not in cells:
            cells[column] = new
            before[column] = old
            continue
        if head is not None:
            changes.append(_change(head, cells, before))
        head = (op, table, key)
        cells, before = ({column: new}, {column: old}) if op == "U" else ({}, {})
    if head is not None:
        changes.append(_change(head, cells, before))
    return changes


def _key(values: list[Any]) -> Key:
    """Key columns are never NULL, so trailing NULLs are unused key slots."""
    while values and values[-1] is None:
        values.pop()
    return tuple(values)


def _change(head: tuple[str, str, Key], cells: Row, before: Row) -> Change:
    op, table, key = head
    if op == "I":
        return Change("i", table, key, cells, None)
    if op == "D":
        return Change("d", table, key, None, cells)
    return Change("u", table, key, cells, before)


def capture_triggers(shape: StoredTable) -> list[str]:
    """Return the CREATE statements of a table's triggers.

    `COLLATE BINARY` and `typeof` detect 'abc' to 'ABC' under NOCASE, and 1 to 1.0. The key trigger has no OF list,
    because it must also fire for SET rowid. `_chg` is unqualified, because older SQLite rejects a qualified target in a
    trigger.
    """
    key_columns = [*shape.key]
    same = " AND ".join(f"OLD.{quoted(k)} IS NEW.{quoted(k)} COLLATE BINARY" for k in key_columns)
    key_changed = " OR ".join(_differs(k) for k in key_columns)
    out = [
        _trigger_header(shape, "i", "INSERT") + f"{IS_ENABLED} BEGIN {_capture_row(shape, 'NEW', 'I', 'new')} END",
        _trigger_header(shape, "d", "DELETE") + f"{IS_ENABLED} BEGIN {_capture_row(shape, 'OLD', 'D', 'old')} END",
        _trigger_header(shape, "pk", "UPDATE") + f"{IS_ENABLED} AND ({key_changed}) BEGIN "
        f"{_capture_row(shape, 'OLD', 'D', 'old')} {_capture_row(shape, 'NEW', 'I', 'new')} END",
    ]
    keys = ", ".join(f"k{i}" for i in range(len(key_columns)))
    values = ", ".join(f"NEW.{quoted(k)}" for k in key_columns)
    for column in shape.columns:
        name = quoted(column)
        out.append(
            _trigger_header(shape, "u_" + column, f"UPDATE OF {name}")
            + f"{_differs(column)} AND {same} AND {IS_ENABLED} BEGIN "
            f"INSERT INTO _chg(tbl, op, {keys}, col, old, new) "
            f"VALUES({literal(shape.table)}, 'U', {values}, {literal(column)}, OLD.{name}, NEW.{name}); END"
        )
    return out


def numeric_triggers(shape: StoredTable, columns: Iterable[str]) -> Iterator[str]:
    """Return the triggers that convert values written by SQL. STRICT tables have no columns with NUMERIC affinity, so
    the value passes through a column that has it."""
    key = " AND ".join(f"{quoted(name)} IS NEW.{quoted(name)}" for name in shape.key)
    for column in columns:
        name = quoted(column)
        for event in ("INSERT", f"UPDATE OF {name}"):
            yield (
                f"{_trigger_header(shape, f'n_{event[:6]}_{column}', event)} typeof(NEW.{name}) IN ('text','real') "
                f"AND is_by_sql() BEGIN UPDATE _num SET v=NEW.{name}; "
                f"UPDATE {quoted(shape.table)} SET {name}=(SELECT v FROM _num) "
                f"WHERE {key} AND typeof({name})<>(SELECT typeof(v) FROM _num); END"
            )


def _trigger_header(shape: StoredTable, name: str, event: str) -> str:
    return (
        f"CREATE TEMP TRIGGER {quoted(f'_cap_{shape.table}_{name}')} AFTER {event} ON main.{quoted(shape.table)} WHEN "
    )


def _differs(column: str) -> str:
    name = quoted(column)
    return f"(OLD.{name} IS NOT NEW.{name} COLLATE BINARY OR typeof(OLD.{name})<>typeof(NEW.{name}))"


def _capture_row(shape: StoredTable, record: str, op: str, side: str) -> str:
    keys = ", ".join(f"k{i}" for i in range(len(shape.key)))
    key = ", ".join(f"{record}.{quoted(k)}" for k in shape.key)
    table = literal(shape.table)
    rows = [f"({table}, '{op}', {key}, NULL, NULL)"]
    rows += [f"({table}, '{op.lower()}', {key}, {literal(c)}, {record}.{quoted(c)})" for c in shape.columns]
    return f"INSERT INTO _chg(tbl, op, {keys}, col, {side}) VALUES {', '.join(rows)};"
