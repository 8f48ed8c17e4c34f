"""The slots that this shard owns. Its catalog is the only authority on that: no configuration file names slots.

Three fences keep a shard away from the slots of others. Each raises WrongShard:

- `ProjectIndex` and `WorkspaceRegistry` do not return their records, so requests and background jobs cannot find them.
- Every write to the catalog expects the slots of its rows to be owned, which the dry run checks.
- `WriteFence` checks each log entry of a project just before it is proposed.
"""

from __future__ import annotations

import asyncio
import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, Literal
from weakref import WeakSet

import apsw

from ..cluster.single_node import PendingReplication, ReplicationResult
from ..common.errors import WrongShard
from ..common.model import Change, Edit, Expectation, Key, Mutation, Operation
from ..common.names import CATALOG_ID, is_project_id
from ..common.slots import SLOTS, slot_of_id, slot_of_workspace
from ..common.sql_syntax import quoted
from ..pipeline.interfaces import Replicator
from ..schema.contract import Contract
from ..sync.log.log_entry import LogEntry, LogRecord
from ..sync.log.project_log import ProjectLog
from .catalog_records import SlotRecord
from .catalog_rows import CachedTable, CatalogRows, row_operation

#: The tables whose rows belong to a slot, each after those that it refers to. A function finds the slot from the first
#: column of the key.
SLOT_TABLES: dict[str, Callable[[str], str]] = {
    "workspace": slot_of_workspace,
    "asset_usage": slot_of_workspace,
    "project": slot_of_id,
    "usage": slot_of_workspace,
    "member": slot_of_id,
    "link": slot_of_id,
    "webhook": slot_of_id,
    "webhook_event": slot_of_id,
    "webhook_project_cursor": slot_of_id,
    "tombstone": slot_of_id,
}
#: The tag of the catalog's commits that bring or remove the rows of a moving slot. They create and delete nothing.
MOVE_TAG = "move"
MOVE_USER = "sharelite"
#: An operation as plain values: kind, table, key and cells.
RowChange = tuple[Literal["i", "u", "d", "s"], str, tuple[Any, ...], dict[str, Any]]


def slot_of_row(table: str, key: Key) -> str | None:
    """None for a row that belongs to the whole shard."""
    return SLOT_TABLES[table](str(key[0])) if table in SLOT_TABLES else None


def read_slot_rows(
    catalog: apsw.Connection, contract: Contract, slots: Collection[str], op: Literal["s", "d"]
) -> Iterator[RowChange]:
    """The rows of slots, in an order in which they can be committed. `s` inserts them. `d` deletes them, except for
    tombstones, which a node or a backup that has missed a deletion still needs. Blocks."""
    names: Any = catalog.execute("SELECT name FROM workspace")
    workspaces = [(name, name) for (name,) in names if slot_of_workspace(name) in slots]
    ids = [(slot, slot + "g") for slot in slots]
    tables = list(SLOT_TABLES)
    for table in tables if op == "s" else [name for name in reversed(tables) if name != "tombstone"]:
        key = contract.tables[table].key
        sql = f"SELECT * FROM {quoted(table)} WHERE {quoted(key[0])} BETWEEN ? AND ?"
        for bounds in workspaces if SLOT_TABLES[table] is slot_of_workspace else ids:
            cursor = catalog.execute(sql, bounds)
            for values in cursor:
                row = {column: value for (column, _), value in zip(cursor.get_description(), values, strict=True)}
                row_key = tuple([row.pop(column) for column in key])
                yield op, table, row_key, {} if op == "d" else row


class SlotRegistry:
    """A server that is no shard owns all slots. A new shard has no records, and owns none. Methods raise Unavailable if
    the catalog cannot be read. Event loop's thread, except for `get`, `owns` and `require`."""

    def __init__(self, rows: CatalogRows, commit: Callable[[Mutation], Awaitable[None]], is_shard: bool) -> None:
        self._rows = rows
        self._commit = commit
        self.is_shard = is_shard
        self._table = CachedTable(rows, "slot", ("id",), SlotRecord)
        self._records: dict[str, SlotRecord] | None = None
        self._reported: set[str] = set()
        self._is_report_due = False
        #: Called on every node with the slots that this shard has begun to own, and with those that it has given up.
        self.on_gain: list[Callable[[frozenset[str]], None]] = []
        self.on_loss: list[Callable[[frozenset[str]], None]] = []
        rows.on_change.insert(0, self._invalidate)

    @property
    def records(self) -> Mapping[str, SlotRecord]:
        """The slots that are here, or have been."""
        if self._records is None:
            slots = {row["id"] for row in self._rows.select("SELECT id FROM slot")}
            slots.update(change.key[0] for change in self._rows.unapplied if change.table == "slot")
            self._records = {slot: record for slot in sorted(slots) if (record := self.get(slot)) is not None}
        return self._records

    def get(self, slot: str) -> SlotRecord | None:
        return self._table.get(slot)

    def owns(self, slot: str) -> bool:
        return not self.is_shard or ((record := self.get(slot)) is not None and record.state == "owned")

    def require(self, slot: str) -> None:
        """Raises WrongShard."""
        if not self.owns(slot):
            raise WrongShard(slot)

    def require_project(self, project: str) -> None:
        """Like `require`, if the text is the id of a project other than the catalog."""
        if self.is_shard and project != CATALOG_ID and is_project_id(project):
            self.require(slot_of_id(project))

    def require_workspace(self, workspace: str) -> None:
        if self.is_shard:
            self.require(slot_of_workspace(workspace))

    def owns_workspace(self, workspace: str) -> bool:
        return not self.is_shard or self.owns(slot_of_workspace(workspace))

    def stores(self, slot: str) -> bool:
        """Whether the nodes keep their replicas of a slot's projects: it is owned, or another shard is fetching it."""
        if self.owns(slot):
            return True
        return (record := self.get(slot)) is not None and record.state == "leaving" and not record.is_final

    def expectations(self, operations: Iterable[Operation]) -> tuple[Expectation, ...]:
        """That this shard owns the rows of some operations."""
        slots = {slot_of_row(each.table, each.key) for each in operations} if self.is_shard else set()
        return tuple([Expectation("=", "slot", (slot,), {"state": "owned"}) for slot in slots if slot is not None])

    async def put(self, records: Iterable[SlotRecord], by: str) -> None:
        """Store records in one commit. Raises NotProcessed."""
        await self._commit(Mutation(by, Edit(tuple(map(slot_operation, records)))))

    async def write(self, expected: Mapping[str, SlotRecord | None], operations: Iterable[Operation]) -> None:
        """Commit a step of a move, if these slots still have these records. Raises WrongShard if not, NotProcessed."""
        expect = tuple([_expectation(slot, record) for slot, record in expected.items()])
        await self._commit(Mutation(MOVE_USER, Edit(tuple(operations), expect), tag=MOVE_TAG))

    async def change(self, former: Sequence[SlotRecord], new: Iterable[SlotRecord]) -> None:
        """Replace records, unless one of them has changed. Raises as `write`."""
        await self.write({record.id: record for record in former}, map(slot_operation, new))

    def _invalidate(self, change: Change | None) -> None:
        if change is None or change.table == "slot":
            self._records = None
            if self.is_shard and not self._is_report_due:
                self._is_report_due = True
                asyncio.get_running_loop().call_soon(self._report)  # once for a commit, and after its announcement

    def _report(self) -> None:
        self._is_report_due = False
        former = self._reported
        self._reported = owned = {slot for slot in SLOTS if self.owns(slot)}
        for listeners, slots in ((self.on_loss, former - owned), (self.on_gain, owned - former)):
            for listener in list(listeners) if slots else ():
                listener(frozenset(slots))


def slot_operation(record: SlotRecord) -> Operation:
    return row_operation("slot", ("id",), record)


def _expectation(slot: str, record: SlotRecord | None) -> Expectation:
    if record is None:
        return Expectation("absent", "slot", (slot,), {})
    return Expectation("=", "slot", (slot,), slot_operation(record).values)


class WriteFence:
    """Lets a project propose an entry only if `require_writable` accepts its id, and knows the entries that have passed
    and are not in their log yet. Any thread."""

    def __init__(self, require_writable: Callable[[str], None]) -> None:
        self._require_writable = require_writable
        self._lock = threading.Lock()
        #: By slot. An entry whose proposer has given up on it disappears by itself.
        self._pending = defaultdict[str, WeakSet[_PassedEntry]](WeakSet)

    def around(self, replicator: Replicator) -> Replicator:
        return _FencedReplicator(self, replicator)

    def has_pending(self, slots: Iterable[str]) -> bool:
        with self._lock:
            return any(self._pending[slot] for slot in slots)

    def admit(self, project: str, propose: Callable[[], PendingReplication]) -> PendingReplication:
        """Raises WrongShard, NotLeading."""
        with self._lock:  # so that `has_pending` cannot run between the check and the note
            self._require_writable(project)
            passed = _PassedEntry(self, slot_of_id(project), propose())
            self._pending[passed.slot].add(passed)
        return passed

    def finish(self, passed: _PassedEntry) -> None:
        with self._lock:
            self._pending[passed.slot].discard(passed)


class _FencedReplicator:
    def __init__(self, fence: WriteFence, replicator: Replicator) -> None:
        self._fence = fence
        self._replicator = replicator

    def expecting_entry(self) -> AbstractContextManager[None]:
        return self._replicator.expecting_entry()

    def propose(self, log: ProjectLog, records: Sequence[LogRecord], entry: LogEntry) -> PendingReplication:
        return self._fence.admit(log.project, lambda: self._replicator.propose(log, records, entry))

    def confirm_leadership(self, log: ProjectLog) -> PendingReplication:
        """An answer without an entry relies on this log, which another shard may have continued."""
        return self._fence.admit(log.project, lambda: self._replicator.confirm_leadership(log))


class _PassedEntry:
    def __init__(self, fence: WriteFence, slot: str, replication: PendingReplication) -> None:
        self._fence = fence
        self.slot = slot
        self._replication = replication

    async def wait(self) -> None:
        await self._replication.wait()

    def block(self) -> None:
        self._replication.block()

    def advance(self) -> ReplicationResult | None:
        is_over = True
        try:
            result = self._replication.advance()
            is_over = result is not None
            return result
        finally:
            if is_over:
                self._fence.finish(self)
