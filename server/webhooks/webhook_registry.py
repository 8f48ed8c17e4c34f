"""The webhooks of workspaces, and the cursors of the jobs that create their events."""

from __future__ import annotations

import base64
import secrets
from collections.abc import Iterator, Sequence
from functools import lru_cache

from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import now
from ..catalog.catalog_rows import CACHED_ROWS, row_operation, to_record
from ..catalog.workspace_registry import workspace_operation
from ..common.json_values import SAFE_INTEGER
from ..common.model import Change, Operation
from ..common.names import new_project_id
from ..project.project import Project
from .webhook_events import EventType

#: The user of the catalog's commits that no request has caused.
WEBHOOK_USER = "webhooks"
SECRET_PREFIX = "whsec_"
#: The key of the only row of `webhook_catalog_cursor`.
CATALOG_KEY = "catalog"
#: `paused_until` of a webhook that waits for a successful test event.
DISABLED = SAFE_INTEGER


class WebhookRecord(Struct, frozen=True):
    """`events`: their types, separated by spaces. Times are milliseconds since 1970. `problem`: why a pending event
    failed. `dropped`: events that were discarded because the queue was full. `paused_until`: no event is sent before
    this time."""

    id: str
    workspace: str
    url: str
    secret: str
    events: str
    created: int
    by: str
    last_success: int | None = None
    last_failure: int | None = None
    problem: str | None = None
    dropped: int = 0
    paused_until: int | None = None

    def subscribes_to(self, type: EventType) -> bool:
        return type in self.events.split()


class EventCursor(Struct, frozen=True):
    """The last commit of a log whose events are queued. `saved`: when, in milliseconds since 1970."""

    epoch: str
    version: int
    saved: int


class WebhookRegistry:
    """Event loop's thread. Reads raise Unavailable, and writes raise as `Catalog.write`."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._rows = catalog.rows
        #: When the oldest webhook of a workspace that receives `project.changed` was added; None if it has none. It is
        #: needed for every batch of commits.
        self.changes_wanted_since = lru_cache(CACHED_ROWS)(self._read_changes_wanted_since)
        self._rows.on_change.append(self._invalidate)

    def get(self, id: str) -> WebhookRecord | None:
        return next(iter(self._find("id=?", id)), None)

    def of_workspace(self, workspace: str) -> list[WebhookRecord]:
        """Oldest first."""
        return self._find("workspace=? ORDER BY created, id", workspace)

    def is_empty(self) -> bool:
        return not self._rows.select("SELECT 1 FROM webhook LIMIT 1")

    def workspaces(self) -> Iterator[str]:
        """The workspaces that have webhooks. You can await between them."""
        name = ""
        while rows := self._rows.select("SELECT workspace FROM webhook WHERE workspace > ? ORDER BY 1 LIMIT 1", name):
            yield (name := rows[0]["workspace"])

    async def add(self, workspace: str, url: str, events: Sequence[EventType], by: str) -> WebhookRecord:
        secret = SECRET_PREFIX + base64.b64encode(secrets.token_bytes(32)).decode()
        id = new_project_id(workspace)  # it begins with the slot, so that a move finds the webhook and its queue
        webhook = WebhookRecord(id, workspace, url, secret, " ".join(events), now(), by)
        operations = [workspace_operation(workspace), row_operation("webhook", ("id",), webhook)]
        if self.is_empty():  # the catalog's log is not followed while there are no webhooks
            own = self._own()
            operations.append(_cursor_operation("webhook_catalog_cursor", CATALOG_KEY, own.epoch, own.version))
        await self._catalog.write(by, *operations)
        return webhook

    async def remove(self, webhook: WebhookRecord, by: str) -> None:
        """Remove a webhook with its queue."""
        await self._catalog.write(by, Operation("d", "webhook", (webhook.id,), {}))

    async def current_catalog(self) -> Project:
        """The catalog's project, once it has all writes of former leaders. Raises NotLeading if this node has been
        deposed without knowing it."""
        await self._own().wait_until_current()
        return self._own()

    def catalog_cursor(self) -> EventCursor | None:
        return self._cursor("SELECT * FROM webhook_catalog_cursor WHERE id=?", CATALOG_KEY)

    def project_cursor(self, project: str) -> EventCursor | None:
        return self._cursor("SELECT * FROM webhook_project_cursor WHERE project=?", project)

    async def save_catalog_cursor(self, epoch: str, version: int) -> None:
        await self._catalog.write(
            WEBHOOK_USER, _cursor_operation("webhook_catalog_cursor", CATALOG_KEY, epoch, version)
        )

    async def save_project_cursor(self, project: str, epoch: str, version: int) -> None:
        await self._catalog.write(WEBHOOK_USER, _cursor_operation("webhook_project_cursor", project, epoch, version))

    def _own(self) -> Project:
        assert self._catalog.own is not None, "the catalog is loaded before the services start"
        return self._catalog.own

    def _cursor(self, sql: str, key: str) -> EventCursor | None:
        return next((to_record(row, EventCursor) for row in self._rows.select(sql, key)), None)

    def _find(self, condition: str, value: str) -> list[WebhookRecord]:
        rows = self._rows.select(f"SELECT * FROM webhook WHERE {condition}", value)
        return [to_record(row, WebhookRecord) for row in rows]

    def _read_changes_wanted_since(self, workspace: str) -> int | None:
        webhooks = self.of_workspace(workspace)
        return next((webhook.created for webhook in webhooks if webhook.subscribes_to("project.changed")), None)

    def _invalidate(self, change: Change | None) -> None:
        if change is None or (change.table == "webhook" and change.op != "u"):
            self.changes_wanted_since.cache_clear()


def _cursor_operation(table: str, key: str, epoch: str, version: int) -> Operation:
    return Operation("s", table, (key,), {"epoch": epoch, "version": version, "saved": now()})
