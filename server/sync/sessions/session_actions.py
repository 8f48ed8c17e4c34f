"""The actions that a session requests from its connection, and the ways in which it can end."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, Protocol

from msgspec import Raw, Struct

from ...common.errors import BadRequest, CursorGone, ShareliteError
from ...common.model import GrantedRole, Mutation, MutationId
from ...schema.roles.scope import Scope
from ..scopes.client_rights import ClientRights, WriteLimit
from .changefeed import BehindTail, Changefeed, FeedMessage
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


class RefuseMutation(Struct, frozen=True):
    """The user cannot write. Like `AdmitMutation`, but only look up an outcome from the time when they could."""

    id: MutationId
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


Action = Authenticate | AdmitMutation | RefuseMutation | WakeSessions
State = Literal["greeting", "live", "reset", "closing", "closed"]


class SessionFeed(Protocol):
    """The commits that one session gets: `WholeFeed`, or a `ScopedFeed`."""

    def frame(self, cursor: int, needed: int) -> FeedMessage | ReadLog | None:
        """The next message after the cursor, or None until the session is woken. While the cursor is before the version
        `needed`, it must move even if there are no commits for this client.

        Raises CursorGone, or another error that ends the session.
        """

    def close(self) -> None: ...


class WholeFeed:
    """Every commit, as all subscribers of the project share it."""

    def __init__(self, changefeed: Changefeed) -> None:
        self._changefeed = changefeed

    def frame(self, cursor: int, needed: int) -> FeedMessage | ReadLog | None:
        try:
            return self._changefeed.frame(cursor)
        except BehindTail:
            return ReadLog(cursor)

    def close(self) -> None:
        """It holds nothing."""


class SessionRights(Struct, frozen=True):
    """A user's rights under one contract. `scope`: None if the session gets the whole project."""

    role: GrantedRole
    can_edit: bool
    for_client: ClientRights
    scope: Scope | None = None
    #: `ClientRights.write_limits`, computed once.
    writes: dict[str, WriteLimit] | None = None

    @property
    def visible_part(self) -> tuple[str | None, str | None]:
        """A client must load again when this changes."""
        return self.for_client.scope, self.for_client.readable


class Greeting(Struct, frozen=True):
    """What a session needs to know about its project.

    `open_feed` opens the feed that fits `rights` at a cursor. `expires` uses the clock of `tick`. `gone` tells why the
    feed cannot continue from the client's cursor.
    """

    project: str
    epoch: str
    contract: Raw
    contract_hash: str
    changefeed: Changefeed
    open_feed: Callable[[int], SessionFeed]
    presence: PresenceFeed
    rights: SessionRights
    expires: float | None
    snapshot: Raw = Raw(b"null")
    gone: CursorGone | None = None
    workspace: str = ""
    user_name: str | None = None


def close_code(code: str) -> int:
    """Return the websocket close code for the code of a `goodbye`."""
    return CLOSE_CODES.get(code, POLICY)
