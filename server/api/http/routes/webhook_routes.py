"""The webhooks of a workspace."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import asdict

from ....service.permissions import WorkspaceAction
from ....service.webhook_access import WebhookAccess
from ....webhooks.webhook_events import EVENT_TYPES, EventType
from ....webhooks.webhook_registry import WebhookRecord
from ....webhooks.webhook_sender import DeliveryResult
from ..api_route import WORKSPACE, RouteList, WorkspaceCall

WEBHOOKS = WORKSPACE + "/webhooks"
routes = RouteList()


class WebhookState(Struct):
    """`pending`: events that the receiver has not accepted yet. `dropped`: events that were discarded because too many
    were pending. `last_success`, `last_failure`: milliseconds since 1970. `problem`: why the latest attempt failed."""

    pending: int
    dropped: int
    last_success: int | None
    last_failure: int | None
    problem: str | None


class WebhookInfo(Struct):
    """`created`: milliseconds since 1970."""

    id: str
    url: str
    events: list[str]
    created: int
    by: str
    state: WebhookState

    @staticmethod
    def of(webhook: WebhookRecord, pending: int) -> WebhookInfo:
        state = WebhookState(pending, webhook.dropped, webhook.last_success, webhook.last_failure, webhook.problem)
        return WebhookInfo(webhook.id, webhook.url, webhook.events.split(), webhook.created, webhook.by, state)


class CreatedWebhook(WebhookInfo):
    """The receiver verifies signatures with `secret`. You get it only once."""

    secret: str


class WebhookList(Struct):
    webhooks: list[WebhookInfo]


class NewWebhook(Struct, forbid_unknown_fields=True):
    """`events`: the types to receive; without it, all."""

    url: str
    events: tuple[EventType, ...] = EVENT_TYPES


@routes.get(WEBHOOKS, WorkspaceAction.MANAGE_WEBHOOKS)
async def list_webhooks(call: WorkspaceCall) -> WebhookList:
    """List the webhooks of a workspace with their state, without their secrets."""
    return WebhookList([WebhookInfo.of(*each) for each in await WebhookAccess(call.workspace).webhooks()])


@routes.post(WEBHOOKS, WorkspaceAction.MANAGE_WEBHOOKS)
async def add_webhook(call: WorkspaceCall, body: NewWebhook) -> CreatedWebhook:
    """Add a webhook: a URL that receives the events of a workspace from now on."""
    webhook = await WebhookAccess(call.workspace).add(body.url, body.events)
    call.created(f"/v1/workspaces/{webhook.workspace}/webhooks/{webhook.id}")
    return CreatedWebhook(**asdict(WebhookInfo.of(webhook, 0)), secret=webhook.secret)


@routes.delete(WEBHOOKS + "/{webhook}", WorkspaceAction.MANAGE_WEBHOOKS)
async def remove_webhook(call: WorkspaceCall) -> None:
    """Remove a webhook, and discard its pending events."""
    await WebhookAccess(call.workspace).remove(call.request.path_params["webhook"])


@routes.post(WEBHOOKS + "/{webhook}/test", WorkspaceAction.MANAGE_WEBHOOKS)
async def send_test_event(call: WorkspaceCall) -> DeliveryResult:
    """Send the event `webhook.test` to a webhook, and report what the receiver responded."""
    return await WebhookAccess(call.workspace).test(call.request.path_params["webhook"])
