"""Rejects typing that builds on characters which its text does not have, for example after a rollback (SPEC Y8).

Yjs would let such an update wait forever, and its author would believe that it is saved.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import apsw

from ...common.errors import Rejected
from ...common.model import SERVER_USER, Change, Key, ValidationError, Value
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ..mutations import row_sql
from ..wire_format import encode_key
from .yjs_update import ReadBudget, YjsUpdate

#: For one mutation: about 70,000 separate insertions. Texts with more are not checked.
MAX_READS = 1_000_000
MAX_CACHE_BYTES = 1 << 20
ENTRY_BYTES = 200
RESET = "the text was reset, or an earlier edit of it was rejected"


@dataclass
class TextClocks:
    """By author, the highest clock of a text and the id of the row that has it. An entry holds as long as that row
    exists, so a dry run that is rolled back does no harm."""

    latest: dict[int, tuple[int, Value]] = field(default_factory=dict)
    #: A hash of the ids of the rows that `latest` was read from, unless it has changed since.
    read_from: int | None = None
    is_complete: bool = True


class TextResetCheck:
    """Remembers the clocks of recent texts, so that a keystroke does not read its whole text."""

    def __init__(self, connection: apsw.Connection, contract: Contract) -> None:
        self._connection = connection
        self._contract = contract
        self._clocks = defaultdict[tuple[str, Key], TextClocks](TextClocks)
        self._cached_bytes = 0

    def check(self, changes: Sequence[Change], user: str) -> None:
        """The connection already shows the changes. Raises Rejected `text_reset`."""
        texts = defaultdict[tuple[str, Key], list[Change]](list)
        for change in changes:
            if change.table in self._contract.shared_texts:
                texts[change.table, change.key[:-1]].append(change)
        new_rows = {(change.table, change.key) for change in changes if change.op == "i"}
        budget = ReadBudget(MAX_READS)
        try:
            for (name, key), rows in texts.items():
                table, column = self._contract.shared_texts[name]
                is_typing = all(row.op == "i" for row in rows) and (table.name, key) not in new_rows
                if user == SERVER_USER:
                    self._follow_compaction(name, key, rows)
                elif is_typing and not self._fits(name, key, rows, budget):
                    error = ValidationError(RESET, table.name, encode_key(key), column.pointer)
                    raise Rejected("text_reset", f"{table.name} {error.key}: {error.pointer}: {RESET}", (error,))
        finally:
            if self._cached_bytes > MAX_CACHE_BYTES:
                self._clocks.clear()
                self._cached_bytes = 0

    def _fits(self, name: str, key: Key, rows: list[Change], budget: ReadBudget) -> bool:
        cells = {row.key[-1]: row.new or {} for row in rows}
        updates = {id: update for id, row in cells.items() if (update := _parse(row.get("data"), budget))}
        if budget.is_spent:
            return True
        needs = _needs(list(updates.values()))
        # The first edit of a text brings its value as a compacted update. A second, different one would double it.
        firsts = [update for id, update in updates.items() if cells[id].get("compacted")]
        if firsts and any(is_compacted and id not in cells for id, is_compacted in self._rows(name, key)):
            needs += [(author, items[-1].end) for first in firsts for author, items in first.items.items()]
        if (name, key) not in self._clocks:
            self._cached_bytes += ENTRY_BYTES + len(repr(key))
        clocks = self._clocks[name, key]
        if not self._has(name, key, needs):
            self._read_clocks(name, key, [id for id, _ in self._rows(name, key) if id not in cells], budget)
            if clocks.is_complete and not self._has(name, key, needs):
                return False
        for id, update in updates.items():
            self._add(clocks, id, update)
        return True

    def _has(self, name: str, key: Key, needs: list[tuple[int, int]]) -> bool:
        latest = self._clocks[name, key].latest
        if any(author not in latest or latest[author][0] < clock for author, clock in needs):
            return False
        return all(self._cell(name, key, id, "id") is not None for id in {latest[author][1] for author, _ in needs})

    def _read_clocks(self, name: str, key: Key, ids: list[Value], budget: ReadBudget) -> None:
        clocks = self._clocks[name, key]
        if clocks.read_from == hash(tuple(ids)):
            return
        clocks.latest.clear()
        for id in ids:
            if not budget.is_spent and (update := _parse(self._cell(name, key, id, "data"), budget)):
                self._add(clocks, id, update)
        clocks.read_from = hash(tuple(ids))
        clocks.is_complete = not budget.is_spent

    def _add(self, clocks: TextClocks, id: Value, update: YjsUpdate) -> None:
        clocks.read_from = None
        for author, items in update.items.items():
            if author not in clocks.latest or clocks.latest[author][0] <= items[-1].end:
                clocks.latest[author] = items[-1].end, id
                self._cached_bytes += ENTRY_BYTES + len(str(id))

    def _follow_compaction(self, name: str, key: Key, rows: list[Change]) -> None:
        """The new row has the clocks of those that it replaces."""
        deleted = {row.key[-1] for row in rows if row.op == "d"}
        merged = next((row.key[-1] for row in rows if row.op == "i"), None)
        if merged is not None and (clocks := self._clocks.get((name, key))):
            clocks.latest |= {author: (clock, merged) for author, (clock, id) in clocks.latest.items() if id in deleted}
            clocks.read_from = None

    def _rows(self, name: str, key: Key) -> list[Any]:
        where = row_sql.where(self._contract.tables[name].key[:-1])
        return self._connection.execute(f"SELECT id, compacted FROM main.{quoted(name)} WHERE {where}", key).fetchall()

    def _cell(self, name: str, key: Key, id: Value, column: str) -> Any:
        return self._connection.execute(
            row_sql.select(name, self._contract.tables[name].key, (column,)), (*key, id)
        ).get


def _parse(data: Value, budget: ReadBudget) -> YjsUpdate | None:
    """None if the budget is spent, or if the update is invalid. The next compaction deletes such a one (SPEC Y6)."""
    try:
        return YjsUpdate(data, budget) if isinstance(data, bytes) else None
    except ValueError:
        return None


def _needs(updates: list[YjsUpdate]) -> list[tuple[int, int]]:
    """The authors and clocks that these updates build on, and do not bring themselves."""
    brought: dict[int, tuple[int, int]] = {}
    for update in updates:
        for author, items in update.items.items():
            start, end = brought.get(author, (items[0].clock, 0))
            brought[author] = min(start, items[0].clock), max(end, items[-1].end)
    return [
        (author, clock)
        for update in updates
        for author, clock in update.needs().items()
        if clock > 0 and not (author in brought and brought[author][0] < clock <= brought[author][1])
    ]
