"""The parts of webhooks, connected: what the service layer calls, and the jobs that the server runs."""

from __future__ import annotations

import secrets
from collections.abc import Collection

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import now
from ..catalog.log_follower import LogFollower
from ..common.errors import BadRequest, Conflict, NotFound, RateLimited
from ..config import Limits, WebhookPolicy
from .catalog_events import CatalogEvents
from .change_events import ChangeEvents
from .webhook_delivery import WebhookDelivery
from .webhook_events import EVENT_TYPES, EventType, encode_body
from .webhook_queues import WebhookQueues
from .webhook_registry import WebhookRecord, WebhookRegistry
from .webhook_sender import DeliveryResult, WebhookSender


class WebhookService:
    """Event loop's thread. Start `jobs`, and call `close` after they have ended."""

    def __init__(self, catalog: Catalog, policy: WebhookPolicy, limits: Limits) -> None:
        self._catalog = catalog
        self._policy = policy
        self._max_webhooks = limits.webhooks
        self._registry = registry = WebhookRegistry(catalog)
        self._queues = queues = WebhookQueues(catalog, registry, limits.webhook_events)
        self._sender = WebhookSender(policy, limits)
        #: Workspaces that are sending a test event.
        self._testing: set[str] = set()
        self._catalog_events = catalog_events = CatalogEvents(catalog, registry, queues)
        self.jobs: list[LogFollower] = [
            WebhookDelivery(catalog, registry, queues, self._sender, policy),
            catalog_events,
            ChangeEvents(catalog, registry, queues, catalog_events, policy),
        ]

    def close(self) -> None:
        self._sender.close()

    async def queue_catalog_events(self) -> None:
        """Queue the events of all commits of the catalog so far. Leader only; raises NotProcessed."""
        if not self._registry.is_empty():
            await self._catalog_events.catch_up()

    async def of_workspace(self, workspace: str) -> list[tuple[WebhookRecord, int]]:
        """The webhooks, oldest first, each with the number of events in its queue."""
        self._catalog.slots.require_workspace(workspace)
        return [(webhook, await self._queues.length(webhook.id)) for webhook in self._registry.of_workspace(workspace)]

    async def add(self, workspace: str, url: str, events: Collection[EventType], by: str) -> WebhookRecord:
        """Raises BadRequest, and Conflict if the workspace has too many or is being deleted."""
        self._sender.allowed.check_url(url)
        if not events:
            raise BadRequest("events: name at least one, or omit this member to receive all")
        async with self._catalog.workspaces.lock(workspace):
            self._catalog.workspaces.require_not_deleting(workspace)
            if len(self._registry.of_workspace(workspace)) >= self._max_webhooks:
                raise Conflict(f"a workspace can have {self._max_webhooks} webhooks; remove one first")
            return await self._registry.add(workspace, url, [each for each in EVENT_TYPES if each in events], by)

    async def remove(self, workspace: str, id: str, by: str) -> None:
        """Raises NotFound."""
        await self._remove(self._find(workspace, id), by)

    async def remove_added_by(self, workspace: str, user: str, by: str) -> None:
        """Remove the webhooks that a user has added, because that user may control their receivers."""
        for webhook in self._registry.of_workspace(workspace):
            if webhook.by == user:
                await self._remove(webhook, by)

    async def _remove(self, webhook: WebhookRecord, by: str) -> None:
        while await self._queues.shorten(webhook.id):
            pass
        await self._registry.remove(webhook, by)

    async def shorten_queues(self, workspace: str) -> bool:
        """Discard some events of a workspace that is being deleted. Returns False if the rest can go with it."""
        return any([await self._queues.shorten(webhook.id) for webhook in self._registry.of_workspace(workspace)])

    async def test(self, workspace: str, id: str, by: str) -> DeliveryResult:
        """Send `webhook.test` once, past the queue. Success ends a pause. Raises NotFound, RateLimited."""
        webhook = self._find(workspace, id)
        if workspace in self._testing:
            raise RateLimited("test events at the same time", self._policy.timeout_seconds)
        self._testing.add(workspace)
        try:
            body = encode_body("webhook.test", now(), {"workspace": workspace, "by": by})
            result = await self._sender.send(webhook, "msg_" + secrets.token_hex(16), body)
            if result.ok and webhook.paused_until is not None:
                await self._queues.resume(id)
            return result
        finally:
            self._testing.remove(workspace)

    def _find(self, workspace: str, id: str) -> WebhookRecord:
        self._catalog.slots.require_workspace(workspace)
        for webhook in self._registry.of_workspace(workspace):
            if webhook.id == id:
                return webhook
        raise NotFound("webhook", id[:64])
