"""The websocket messages (docs/protocol.md).

Pushes are decoded by `wire_format.decode_push`; messages with commits are built by `changefeed`.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
from msgspec import Meta, Raw, Struct

from ...common.errors import BadRequest
from ...common.model import MutationId, Outcome, Rejection
from ..scopes.client_rights import ClientRights, WriteLimit

PROTOCOL = 1
#: How most JSON libraries begin a push. Detecting it avoids parsing this most frequent message twice.
PUSH = ('{"type":"push"', '{"type": "push"')
PONG = '{"type":"pong"}'


#: Log digest of a version, in the short form of `sync/log/project_log.py`.
Digest = Annotated[str, Meta(pattern="^[0-9a-f]{16}$")]


class Message(Struct, frozen=True, tag_field="type"):
    """A message from a client."""


class Hello(Message, frozen=True, tag="hello"):
    """The first message.

    `cursor`: the version that the client has; null: send only new commits. `digest`: the log digest received with that
    version. `only` and `loaded`: the selection and the header Sharelite-Loaded of the file that the client has.
    """

    protocol: int
    client: str
    cursor: int | None = None
    digest: Digest | None = None
    epoch: str | None = None
    contract: str | None = None
    token: str | None = None
    only: Raw = Raw(b"null")
    loaded: str | None = None

    @property
    def selection(self) -> str | None:
        """`only` as JSON text."""
        text = bytes(self.only).decode()
        return None if text == "null" else text

    @property
    def is_scoped(self) -> bool:
        return self.loaded is not None or self.selection is not None


class PushMessage(Message, frozen=True, tag="push"):
    """A mutation. `wire_format` decodes its content."""


class Presence(Message, frozen=True, tag="presence"):
    state: Raw


class Signal(Message, frozen=True, tag="signal"):
    topic: str
    data: Raw = Raw(b"null")


class Auth(Message, frozen=True, tag="auth"):
    token: str


class Ping(Message, frozen=True, tag="ping"):
    pass


NO_SNAPSHOT = Raw(b"null")


class Sender(Struct, frozen=True, omit_defaults=True):
    """The sender of a presence state or signal, and their rights. Set by the server, never by the client."""

    user: str
    role: str
    #: Whether the role may write anything.
    can_edit: bool
    #: The display name.
    name: str | None = None


class Welcome(Struct, frozen=True):
    """The answer to a valid `hello`, without the client's rights. `limits` are bytes, counts and rates per second."""

    project: str
    version: int
    digest: str
    epoch: str
    contract: Raw
    contract_hash: str
    limits: dict[str, int]
    client: str
    name: str | None
    type: str = "welcome"
    protocol: int = PROTOCOL
    snapshot: Raw = NO_SNAPSHOT


_decode = msgspec.json.Decoder(Hello | PushMessage | Presence | Signal | Auth | Ping).decode
_encode = msgspec.json.Encoder().encode
_decode_any = msgspec.json.Decoder().decode


def decode(text: str) -> Message:
    """Decode a message. Raises BadRequest."""
    try:
        message: Message = _decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        raise BadRequest(f"not a message: {problem}") from None
    return message


def normalized_json(raw: Raw) -> bytes:
    """Parse and re-encode JSON from a client, so that it cannot break the message that contains it."""
    try:
        return _encode(_decode_any(raw))
    except (msgspec.DecodeError, UnicodeError, RecursionError, ValueError) as problem:
        raise BadRequest(f"not JSON: {problem}") from None


def encode(value: Any) -> str:
    return _encode(value).decode()


def rejected(id: MutationId, version: int, rejection: Rejection, retry_after: float | None = None) -> str:
    """Build a `rejected` message.

    `retry_after` (seconds) is set if, and only if, the push has no final result and must be sent again.
    """
    message: dict[str, Any] = {
        "type": "rejected",
        "id": id,
        "version": version,
        "code": rejection.code,
        "message": rejection.message,
        "errors": rejection.errors,
    }
    return encode(message if retry_after is None else {**message, "retry_after": retry_after})


def accepted(id: MutationId, outcome: Outcome) -> str:
    """Answer a push without a commit, or whose commit the feed does not send: it has passed it, or was reset."""
    skipped = {"skipped": outcome.skipped} if outcome.skipped else {}
    unreverted = {"unreverted": outcome.unreverted} if outcome.unreverted else {}
    return encode({"type": outcome.kind, "id": id, "version": outcome.version, **skipped, **unreverted})


def welcome(members: Welcome, rights: ClientRights) -> str:
    return encode(msgspec.structs.asdict(members) | msgspec.to_builtins(rights))


def rights(changed: ClientRights) -> str:
    return encode({"type": "rights", **msgspec.to_builtins(changed)})


def reset(reason: str, snapshot: Raw = NO_SNAPSHOT) -> str:
    """Build a `reset` message, which ends the feed.

    `snapshot`: where to load the database from; null: the project's `/db`.
    """
    return encode({"type": "reset", "reason": reason, "snapshot": snapshot})


def signal(client: str, by: Sender, writes: dict[str, WriteLimit] | None, topic: str, data: bytes) -> str:
    message = {"type": "signal", "from": client, "by": by, "topic": topic, "data": Raw(data)}
    return encode(message if writes is None else {**message, "writes": writes})


def presence(peers: dict[str, Raw | None], users: dict[str, Sender]) -> str:
    """Build a `presence` message: the new state of each client (null: left), and who they are."""
    return encode({"type": "presence", "peers": peers, "users": users})


def goodbye(code: str, message: str, retry_after: float | None) -> str:
    return encode({"type": "goodbye", "code": code, "message": message, "retry_after": retry_after})
