"""One caller's access to the webhooks of a workspace."""

from __future__ import annotations

import logging
from collections.abc import Collection

from ..webhooks.webhook_events import EventType
from ..webhooks.webhook_registry import WebhookRecord
from ..webhooks.webhook_sender import DeliveryResult
from .permissions import WorkspaceAction
from .workspace_access import WorkspaceAccess

logger = logging.getLogger(__name__)


class WebhookAccess:
    """Denied actions raise Forbidden; see `WebhookService` for other errors. URLs may contain secrets, so they are not
    logged."""

    def __init__(self, workspace: WorkspaceAccess) -> None:
        self._workspace = workspace
        self._webhooks = workspace.services.webhooks
        self._name = workspace.name
        self._user = workspace.identity.user

    async def webhooks(self) -> list[tuple[WebhookRecord, int]]:
        """Each with the number of events that wait for it."""
        self._workspace.require(WorkspaceAction.MANAGE_WEBHOOKS)
        return await self._webhooks.of_workspace(self._name)

    async def add(self, url: str, events: Collection[EventType]) -> WebhookRecord:
        self._workspace.require(WorkspaceAction.MANAGE_WEBHOOKS)
        self._workspace.services.catalog.quotas.count_change(self._name, len(url))
        webhook = await self._webhooks.add(self._name, url, events, self._user)
        logger.info("webhook added", extra={"workspace": self._name, "webhook": webhook.id, "user": self._user})
        return webhook

    async def remove(self, id: str) -> None:
        self._workspace.require(WorkspaceAction.MANAGE_WEBHOOKS)
        await self._webhooks.remove(self._name, id, self._user)
        logger.info("webhook removed", extra={"workspace": self._name, "webhook": id, "user": self._user})

    async def test(self, id: str) -> DeliveryResult:
        self._workspace.require(WorkspaceAction.MANAGE_WEBHOOKS)
        return await self._webhooks.test(self._name, id, self._user)
