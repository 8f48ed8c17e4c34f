"""The events that webhooks receive (docs/webhooks.md)."""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from datetime import UTC, datetime
from typing import Any, Literal, get_args

import msgspec
from msgspec import Struct

EventType = Literal["project.created", "project.updated", "project.deleted", "project.changed", "member.changed"]
EVENT_TYPES: tuple[EventType, ...] = get_args(EventType)
#: Tables, and users, that one `project.changed` lists.
MAX_LISTED = 50


class WebhookEvent(Struct, frozen=True):
    """`source` identifies what happened, so that an event that is queued again has the same id. `at`: milliseconds
    since 1970. `details`: the members of `data` besides workspace and project."""

    type: EventType
    source: str
    at: int
    workspace: str
    project: str
    details: dict[str, Any]

    def message_id(self, webhook: str) -> str:
        return "msg_" + hashlib.sha256(f"{webhook} {self.project} {self.source}".encode()).hexdigest()[:32]

    def body(self) -> str:
        return encode_body(self.type, self.at, {"workspace": self.workspace, "project": self.project, **self.details})


class ChangeSummary(Struct, frozen=True, rename={"after": "from"}):
    """The commits after one version, up to another. `complete`: the lists have every table and user."""

    after: int
    to: int
    tables: list[str] = []
    users: list[str] = []
    complete: bool = False

    @staticmethod
    def of(after: int, to: int, tables: Collection[str], users: Collection[str], complete: bool) -> ChangeSummary:
        fits = max(len(tables), len(users)) <= MAX_LISTED
        return ChangeSummary(after, to, sorted(tables)[:MAX_LISTED], sorted(users)[:MAX_LISTED], complete and fits)

    def followed_by(self, later: ChangeSummary) -> ChangeSummary:
        return ChangeSummary.of(
            min(self.after, later.after),
            later.to,
            {*self.tables, *later.tables},
            {*self.users, *later.users},
            self.complete and later.complete,
        )

    def event(self, workspace: str, project: str, epoch: str, at: int) -> WebhookEvent:
        source = f"{epoch} {self.after} {self.to}"
        return WebhookEvent("project.changed", source, at, workspace, project, msgspec.to_builtins(self))


def encode_body(type: str, at: int, data: dict[str, Any]) -> str:
    """A payload in the structure that Standard Webhooks recommends."""
    timestamp = datetime.fromtimestamp(at / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return msgspec.json.encode({"type": type, "timestamp": timestamp, "data": data}).decode()


def decode_summary(body: str) -> ChangeSummary | None:
    """The data of a `project.changed`; None for other events."""
    event = msgspec.json.decode(body)
    return msgspec.convert(event["data"], ChangeSummary) if event["type"] == "project.changed" else None
