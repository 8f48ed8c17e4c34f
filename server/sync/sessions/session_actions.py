"""The actions that a session requests from its connection, and the ways in which it can end."""

from __future__ import annotations

from typing import Literal

from msgspec import Raw, Struct

from ...common.errors import BadRequest, CursorGone, ShareliteError
from ...common.model import GrantedRole, Mutation, MutationId
from .changefeed import Changefeed
from .presence import PresenceFeed

#: Websocket close codes (RFC 6455 section 7.4.1, IANA).
UNSUPPORTED = 1003
POLICY = 1008
TOO_BIG = 1009
INTERNAL = 1011
RESTART = 1012
TRY_LATER = 1013
CLOSE_CODES = {
    "too_large": TOO_BIG,
    "not_text": UNSUPPORTED,
    "over_quota": TRY_LATER,
    "rate_limited": TRY_LATER,
    "unavailable": TRY_LATER,
    "restart": RESTART,
    "internal": INTERNAL,
}


class NotTextFrame(BadRequest):
    code = "not_text"


class WrongProtocol(BadRequest):
    """Client and server use different protocol versions. Update one of them."""

    code = "protocol"


class OtherUser(ShareliteError):
    """The new token belongs to another user, who needs a session and client id of their own."""

    code = "forbidden"
    message = "the new token belongs to another user; open a new connection"


class Authenticate(Struct, frozen=True):
    """Verify the token (None: the client has none), then call `greet` after a `hello`, otherwise `renew`. If the client
    has no access, call `goodbye`."""

    token: str | None
    after_hello: bool


class AdmitMutation(Struct, frozen=True, gc=False):
    """Submit the mutation to the project, and pass its outcome to `answer` with the same `id` and `seen`."""

    mutation: Mutation
    id: MutationId
    #: The version that the client had received when it sent the push.
    seen: int


class WakeSessions(Struct, frozen=True):
    """Wake the other sessions of the project."""


class ReadLog(Struct, frozen=True):
    """Read commits after this version from the log. Pass them to `receive_log`, or the error to `reset`."""

    after: int


class CloseSession(Struct, frozen=True):
    """Close the socket. Nothing follows."""

    code: int
    reason: str


Action = Authenticate | AdmitMutation | WakeSessions
State = Literal["greeting", "live", "reset", "closing", "closed"]


class Greeting(Struct, frozen=True):
    """What a session needs to know about its project.

    `expires` uses the clock of `tick`. `gone` tells why the feed cannot continue from the client's cursor.
    """

    project: str
    epoch: str
    contract: Raw
    contract_hash: str
    feed: Changefeed
    presence: PresenceFeed
    user: str
    role: GrantedRole
    can_edit: bool
    expires: float | None
    snapshot: Raw = Raw(b"null")
    gone: CursorGone | None = None
    workspace: str = ""
    user_name: str | None = None


def close_code(code: str) -> int:
    """Return the websocket close code for the code of a `goodbye`."""
    return CLOSE_CODES.get(code, POLICY)
