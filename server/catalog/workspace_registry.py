"""The workspaces of the catalog, with their settings. A workspace exists once a project is created in it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from itertools import islice
from typing import Any
from weakref import WeakValueDictionary

from ..common.errors import Conflict
from ..common.model import Operation
from .catalog_records import QUOTA_COLUMNS, WorkspaceRecord
from .catalog_rows import CachedTable, CatalogRows, WriteCatalog, to_record
from .slot_registry import SlotRegistry


class WorkspaceRegistry:
    """On a shard, `get` raises WrongShard for the workspaces of others, and lists leave them out. Event loop's
    thread."""

    def __init__(self, rows: CatalogRows, write: WriteCatalog, slots: SlotRegistry) -> None:
        self._rows = rows
        self._slots = slots
        self._write = write
        self._table = CachedTable(rows, "workspace", ("name",), WorkspaceRecord)
        self._locks = WeakValueDictionary[str, asyncio.Lock]()

    def get(self, name: str) -> WorkspaceRecord:
        """The settings of a workspace; the defaults if it does not exist yet."""
        self._slots.require_workspace(name)
        return self._table.get(name) or WorkspaceRecord(name)

    def page(self, after: str, limit: int) -> list[WorkspaceRecord]:
        """The next workspaces, by name."""
        return list(islice(self._owned("true", after, limit), limit))

    def _owned(self, condition: str, after: str, page_size: int) -> Iterator[WorkspaceRecord]:
        sql = f"SELECT * FROM workspace WHERE {condition} AND name > ? ORDER BY name LIMIT ?"
        while rows := self._rows.select(sql, after, page_size):
            yield from (to_record(row, WorkspaceRecord) for row in rows if self._slots.owns_workspace(row["name"]))
            after = rows[-1]["name"]

    def with_retention(self) -> Iterator[str]:
        """The workspaces that have a retention period. They are read in pages, so you can await between them."""
        sql = "SELECT retention_days, name FROM workspace WHERE (retention_days, name) > (?, ?) ORDER BY 1, 2 LIMIT 200"
        after = (0.0, "")
        while rows := self._rows.select(sql, *after):
            yield from (row["name"] for row in rows if self._slots.owns_workspace(row["name"]))
            after = (rows[-1]["retention_days"], rows[-1]["name"])

    async def update(self, name: str, by: str, **settings: Any) -> None:
        """Change some settings. This creates the workspace if necessary."""
        await self._write(by, workspace_operation(name, **settings))

    def require_not_deleting(self, name: str) -> None:
        """Raises Conflict while a workspace is being deleted."""
        if self.get(name).deleting:
            raise Conflict(f"workspace {name!r} is being deleted; try again when it is gone")

    def next_deleting(self, after: str) -> str | None:
        """The next workspace, by name, that is being deleted."""
        return next((record.name for record in self._owned("deleting=1", after, 1)), None)

    async def remove(self, name: str, by: str) -> None:
        """Remove a workspace that has no projects, and the rows that cascade from it. Its quotas remain."""
        async with self.lock(name):
            operations = [Operation("d", "workspace", (name,), {})]
            record = self.get(name)
            if quotas := {key: quota for key in QUOTA_COLUMNS if (quota := getattr(record, key)) is not None}:
                operations.append(workspace_operation(name, **quotas))
            await self._write(by, *operations)

    def lock(self, name: str) -> asyncio.Lock:
        """Hold this from a check until the change of a workspace or its projects that depends on it. Only the leader
        changes the catalog, so the lock can be local."""
        return self._locks.setdefault(name, asyncio.Lock())


def workspace_operation(name: str, **settings: Any) -> Operation:
    """The operation that creates a workspace if necessary, and changes these settings."""
    return Operation("s", "workspace", (name,), settings)
