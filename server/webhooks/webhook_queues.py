"""The events that each webhook has not accepted yet, as rows of the catalog."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import now
from ..common.errors import Rejected
from ..common.model import Operation
from .webhook_events import ChangeSummary, WebhookEvent, decode_summary
from .webhook_registry import WEBHOOK_USER, WebhookRecord, WebhookRegistry

LENGTH = "SELECT count(*), coalesce(max(number), 0) FROM webhook_event WHERE webhook=?"
OLDEST = "SELECT id FROM webhook_event WHERE webhook=? ORDER BY number LIMIT ?"
NEWEST_OF_PROJECT = "SELECT id, body FROM webhook_event WHERE webhook=? AND project=? ORDER BY number DESC LIMIT 2"
#: SQLite takes `id` and `body` from the row with the minimum. Only the front of a long queue is searched.
FIRST_OF_EACH_PROJECT = """
SELECT id, body, min(number) FROM (SELECT * FROM webhook_event WHERE webhook=? ORDER BY number LIMIT 500)
GROUP BY project ORDER BY 3 LIMIT ?
"""
#: Events that one mutation discards. Deleting a full queue at once would hold up the catalog for two seconds.
DISCARDED_EVENTS = 100


class QueuedEvent(NamedTuple):
    id: str
    body: str


class WebhookQueues:
    """Each queue keeps the newest `max_length` events. Event loop's thread. Methods raise NotProcessed."""

    def __init__(self, catalog: Catalog, registry: WebhookRegistry, max_length: int) -> None:
        self._catalog = catalog
        self._rows = catalog.rows
        self._registry = registry
        self._max_length = max_length
        self._last_number = 0
        #: Called with the id of a webhook that has new events.
        self.on_append: list[Callable[[str], None]] = []

    async def length(self, webhook: str) -> int:
        return int((await self._query(LENGTH, webhook))[0][0])

    async def next_events(self, webhook: str, limit: int) -> list[QueuedEvent]:
        """The oldest events that wait for no other event of their project."""
        return [QueuedEvent(id, body) for id, body, _ in await self._query(FIRST_OF_EACH_PROJECT, webhook, limit)]

    async def append(self, webhook: str, events: Sequence[WebhookEvent]) -> None:
        """Queue events of the catalog. A move waits for those from before the slot was given up."""
        await self._append(webhook, events, [], is_awaited_by_move=True)

    async def append_changes(
        self, webhook: WebhookRecord, project: str, epoch: str, summary: ChangeSummary, at: int
    ) -> None:
        """Queue a `project.changed`. It absorbs one that waits behind another event of the project, and so has never
        been sent. That way, edits do not fill the queue of a receiver that is down."""
        newest = [QueuedEvent(*row) for row in await self._query(NEWEST_OF_PROJECT, webhook.id, project)]
        earlier = decode_summary(newest[0].body) if len(newest) > 1 else None
        if earlier is not None:
            summary = earlier.followed_by(summary)
        event = summary.event(webhook.workspace, project, epoch, at)
        await self._append(webhook.id, [event], [] if earlier is None else [newest[0].id])

    async def record_attempt(self, webhook: str, accepted: Sequence[str], problem: str | None) -> None:
        """Remove the events that the receiver has accepted. `problem`: why it has not accepted the others."""
        state: dict[str, Any] = {"problem": problem}
        if accepted:
            state["last_success"] = now()
        if problem is not None:
            state["last_failure"] = now()
        await self._write(webhook, [Operation("u", "webhook", (webhook,), state), *_removals(webhook, accepted)])

    async def shorten(self, webhook: str) -> bool:
        """Discard some events before a webhook is removed. Returns False if the rest can go with it."""
        oldest = [id for (id,) in await self._query(OLDEST, webhook, DISCARDED_EVENTS)]
        if len(oldest) < DISCARDED_EVENTS:
            return False
        await self._write(webhook, _removals(webhook, oldest))
        return True

    async def _append(
        self, webhook: str, events: Sequence[WebhookEvent], replaced: Sequence[str], is_awaited_by_move: bool = False
    ) -> None:
        ((length, last_number),) = await self._query(LENGTH, webhook)
        excess = length - len(replaced) + len(events) - self._max_length
        oldest = [id for (id,) in await self._query(OLDEST, webhook, excess)] if excess > 0 else []
        # Nothing is awaited from here to the write, so events are committed in the order of their numbers.
        record = self._registry.get(webhook)
        if record is None:
            return
        operations = _removals(webhook, [*replaced, *oldest])
        if excess > 0:
            operations.append(Operation("u", "webhook", (webhook,), {"dropped": record.dropped + excess}))
        for event in events[-self._max_length :]:
            if event.type == "project.changed" and not self._is_ready(event.project):
                return  # nothing follows `project.deleted`
            self._last_number = max(self._last_number, last_number) + 1
            values = {"number": self._last_number, "project": event.project, "body": event.body()}
            operations.append(Operation("s", "webhook_event", (webhook, event.message_id(webhook)), values))
        await self._write(webhook, operations, is_awaited_by_move)
        for listener in self.on_append:
            listener(webhook)

    def _is_ready(self, project: str) -> bool:
        record = self._catalog.projects.get_any(project)
        return record is not None and record.state == "ready"

    async def _write(self, webhook: str, operations: Sequence[Operation], is_awaited_by_move: bool = False) -> None:
        """A webhook that is removed meanwhile is not an error."""
        write = self._catalog.write_while_leaving if is_awaited_by_move else self._catalog.write
        try:
            await write(WEBHOOK_USER, *operations)
        except Rejected:
            if self._registry.get(webhook) is not None:
                raise

    async def _query(self, sql: str, *parameters: str | int) -> list[Any]:
        return await self._rows.read(lambda connection: connection.execute(sql, parameters).fetchall())


def _removals(webhook: str, events: Sequence[str]) -> list[Operation]:
    return [Operation("d", "webhook_event", (webhook, id), {}) for id in events]
