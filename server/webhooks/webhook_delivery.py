"""Sends the queued events of each webhook, and retries them until the receiver accepts them.

Each event has its own backoff. The whole webhook pauses if its receiver is overloaded, down or gone, as Standard
Webhooks recommends under "Deliverability and reliability".
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Collection
from http import HTTPStatus

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import now
from ..catalog.log_follower import LogFollower, Schedule
from ..common.errors import Unavailable
from ..common.names import DEFAULT_WORKSPACE
from ..config import WebhookPolicy
from .webhook_queues import QueuedEvent, WebhookQueues
from .webhook_registry import DISABLED, WebhookRegistry
from .webhook_sender import DeliveryResult, WebhookSender

logger = logging.getLogger(__name__)

#: Requests that one webhook gets at the same time, each for another project.
REQUESTS_PER_WEBHOOK = 4
#: Webhooks that are served at the same time. One workspace gets its share of them, so that its hanging receivers
#: delay no others.
CONCURRENT_WEBHOOKS = 256
#: Stands for all webhooks that had events before this node became the leader.
BACKLOG = "*"
#: Statuses that describe the receiver, not the event. None: there was no response.
OVERLOADED = (None, 429, 502, 503, 504)
#: The longest pause of a whole webhook that its receiver has not asked for. It is short, because the receiver may fail
#: only for some events.
MAX_PAUSE_SECONDS = 10.0
#: A retry waits up to this much longer, so that events that failed together spread out.
JITTER = 0.2


class WebhookDelivery(LogFollower):
    """Follows the queues of webhooks instead of the logs of projects, so each webhook has its own turn."""

    subject = "webhook"

    def __init__(
        self,
        catalog: Catalog,
        registry: WebhookRegistry,
        queues: WebhookQueues,
        sender: WebhookSender,
        policy: WebhookPolicy,
    ) -> None:
        schedule = Schedule(max_backoff_seconds=policy.max_backoff_seconds, concurrency=CONCURRENT_WEBHOOKS)
        super().__init__("delivery", catalog, schedule, queues.on_append)
        self._registry = registry
        self._queues = queues
        self._sender = sender

    def resume(self) -> list[str]:
        return [BACKLOG]

    def resume_slots(self, slots: Collection[str]) -> list[str]:
        return [BACKLOG]

    def workspace_of(self, id: str, /) -> str:
        try:
            webhook = self._registry.get(id)
        except Unavailable:  # the run reports it
            webhook = None
        return DEFAULT_WORKSPACE if webhook is None else webhook.workspace

    async def run(self, id: str, /) -> float | None:
        await self._registry.current_catalog()
        if id == BACKLOG:
            await self._wake_all()
            return None
        events = await self._queues.next_events(id, REQUESTS_PER_WEBHOOK)
        webhook = self._registry.get(id)
        if webhook is None or not events:
            return None
        self._catalog.slots.require_workspace(webhook.workspace)
        if webhook.paused_until == DISABLED:
            return None
        time = now()
        if (start := max(webhook.paused_until or 0, min(event.due for event in events))) > time:
            return (start - time) / 1000
        events = [event for event in events if event.due <= time]
        results = await asyncio.gather(*[self._sender.send(webhook, event.id, event.body) for event in events])
        accepted = [event.id for event, result in zip(events, results, strict=True) if result.ok]
        failed = [(event, result) for event, result in zip(events, results, strict=True) if not result.ok]
        problem = paused_until = None
        if failed:
            paused_until, problem = max(
                (self._paused_until(event, result, bool(accepted)), result.problem) for event, result in failed
            )
            logger.warning("webhook %s: delivery failed: %s", id, problem)
        retries = [self._retry(event, result) for event, result in failed]
        await self._queues.record_attempt(id, accepted, retries, problem, paused_until)
        return 0.0

    def _retry(self, event: QueuedEvent, result: DeliveryResult) -> QueuedEvent:
        backoff = self._schedule.backoff(event.failures + 1) * random.uniform(1, 1 + JITTER)
        seconds = max(backoff, result.retry_after or 0)
        return event._replace(failures=event.failures + 1, due=now() + round(1000 * seconds))

    def _paused_until(self, event: QueuedEvent, result: DeliveryResult, has_accepted_others: bool) -> int:
        """When the webhook continues after this failure."""
        if result.status == HTTPStatus.GONE:
            return DISABLED
        if result.status in OVERLOADED:
            backoff = self._schedule.backoff(1 if has_accepted_others else event.failures + 1)
            seconds = max(min(backoff, MAX_PAUSE_SECONDS), result.retry_after or 0)
        else:  # a full queue of refused events must not keep the catalog busy
            seconds = self._schedule.backoff(1) if event.failures and not has_accepted_others else 0
        return now() + round(1000 * seconds)

    async def _wake_all(self) -> None:
        for workspace in self._registry.workspaces():
            for webhook in self._registry.of_workspace(workspace):
                if await self._queues.length(webhook.id):
                    self.wake(webhook.id)
