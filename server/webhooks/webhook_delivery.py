"""Sends the queued events of each webhook, and retries them until the receiver accepts them."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from ..catalog.catalog import Catalog
from ..catalog.log_follower import LogFollower, Schedule
from ..common.errors import ShareliteError, Unavailable
from ..common.names import DEFAULT_WORKSPACE
from ..config import WebhookPolicy
from .webhook_queues import WebhookQueues
from .webhook_registry import WebhookRegistry
from .webhook_sender import WebhookSender

#: Requests that one webhook gets at the same time, each for another project.
REQUESTS_PER_WEBHOOK = 4
#: Webhooks that are served at the same time. One workspace gets its share of them, so that its hanging receivers
#: delay no others.
CONCURRENT_WEBHOOKS = 256
#: Stands for all webhooks that had events before this node became the leader.
BACKLOG = "*"


class DeliveryFailed(ShareliteError):
    def __init__(self, problem: str) -> None:
        self.message = problem


class WebhookDelivery(LogFollower):
    """Follows the queues of webhooks instead of the logs of projects, so each webhook has its own turn and backoff."""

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
        results = await asyncio.gather(*[self._sender.send(webhook, event.id, event.body) for event in events])
        accepted = [event.id for event, result in zip(events, results, strict=True) if result.ok]
        problem = next((result.problem for result in results if not result.ok), None)
        await self._queues.record_attempt(id, accepted, problem)
        if problem is not None and not accepted:
            raise DeliveryFailed(problem)
        return 0.0

    async def _wake_all(self) -> None:
        for workspace in self._registry.workspaces():
            for webhook in self._registry.of_workspace(workspace):
                if await self._queues.length(webhook.id):
                    self.wake(webhook.id)
