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
#: Events that wait for no other event of their project. `due` is null until an attempt has failed.
UNBLOCKED = """
SELECT id, body, coalesce(failures, 0), coalesce(due, 0) FROM webhook_event AS event WHERE webhook=?1 AND NOT EXISTS (
  SELECT 1 FROM webhook_event WHERE webhook=?1 AND project=event.project AND number < event.number
)"""
UNTRIED = f"{UNBLOCKED} AND due IS NULL ORDER BY number LIMIT ?2"
FAILED = f"{UNBLOCKED} AND due >= 0 ORDER BY due, number LIMIT ?2"
#: Events that one mutation discards. Deleting a full queue at once would hold up the catalog for two seconds.
DISCARDED_EVENTS = 100


class QueuedEvent(NamedTuple):
    """`due`: the time of the next attempt, in milliseconds since 1970."""

    id: str
    body: str
    failures: int = 0
    due: int = 0


class WebhookQueues:
    """Each queue keeps the newest `max_length` events. Event loop's thread. Methods raise NotProcessed."""

    def __init__(self, catalog: Catalog, registry: WebhookRegistry, max_length: int) -> None:
        self._catalog = catalog
        self._rows = catalog.rows
        self._registry = registry
        self._max_length = max_length
        self._last_number = 0
        #: Called with the id of a webhook that has events to send.
        self.on_append: list[Callable[[str], None]] = []

    async def length(self, webhook: str) -> int:
        return int((await self._query(LENGTH, webhook))[0][0])

    async def next_events(self, webhook: str, limit: int) -> list[QueuedEvent]:
        """The events to send next, some of which may not be due yet. Retries and new events cannot starve each
        other."""
        failed = [QueuedEvent(*row) for row in await self._query(FAILED, webhook, limit)]
        untried = [QueuedEvent(*row) for row in await self._query(UNTRIED, webhook, limit)]
        ahead = 1 if failed and failed[0].due <= now() else 0
        return [*failed[:ahead], *untried, *failed[ahead:]][:limit]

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

    async def record_attempt(
        self,
        webhook: str,
        accepted: Sequence[str],
        retries: Sequence[QueuedEvent],
        problem: str | None,
        paused_until: int | None,
    ) -> None:
        """Remove the events that the receiver has accepted, and schedule the others. `problem`: why they failed."""
        state: dict[str, Any] = {"paused_until": paused_until}
        if problem is not None or all(
            id in accepted for id, *_ in await self._query(FAILED, webhook, len(accepted) + 1)
        ):
            state["problem"] = problem
        if accepted:
            state["last_success"] = now()
        if problem is not None:
            state["last_failure"] = now()
        operations = [Operation("u", "webhook", (webhook,), state), *_removals(webhook, accepted)]
        for id, _, failures, due in retries:
            operations.append(Operation("u", "webhook_event", (webhook, id), {"failures": failures, "due": due}))
        await self._write(webhook, operations)

    async def resume(self, webhook: str) -> None:
        """End the pause of a webhook."""
        await self._write(webhook, [Operation("u", "webhook", (webhook,), {"paused_until": None})])
        for listener in self.on_append:
            listener(webhook)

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
