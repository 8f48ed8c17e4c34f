"""One websocket connection as a state machine, without socket, clock or waiting (SPEC F, W).

Incoming messages go to `receive`, which may return an action for the caller. `take` returns outgoing messages at the
pace of the socket, so that a slow client costs no more memory than its cursor. Event loop thread only.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Sequence

from msgspec import Raw

from ...common.errors import BadRequest, CursorGone, NotProcessed, RateLimited, ShareliteError, TooLarge
from ...common.model import EncodedCommit, GrantedRole, MutationId, Outcome, Rejection
from ...config import Limits
from ..mutations.write_rights import FORBIDDEN, authorize_mutation
from ..wire_format import decode_push, decode_push_id
from . import session_messages
from .changefeed import BehindTail, Changefeed, FeedMessage, build_frame
from .presence import PresenceFeed
from .rate_limit import TokenBucket
from .session_actions import (
    Action,
    AdmitMutation,
    Authenticate,
    CloseSession,
    Greeting,
    NotTextFrame,
    OtherUser,
    ReadLog,
    State,
    WakeSessions,
    WrongProtocol,
    close_code,
)

MAX_QUEUED_SIGNALS = 256
CLIENT_ID = re.compile(r"[0-9a-f]{32}\Z")
TOO_FAST = Rejection("rate_limited", "too many mutations; send the same ones again later, in order")


class ClientSession:
    """One connection, from `hello` to `goodbye`."""

    def __init__(self, limits: Limits, now: float) -> None:
        self.state: State = "greeting"
        self.client = ""
        self.user = ""
        self.user_name: str | None = None
        self.role = GrantedRole("reader")
        self.can_edit = False
        self.cursor = 0
        self.presence_stamp = 0
        #: The cursor at which the feed of the latest `hello` started. Earlier commits are not sent.
        self._start = 0
        #: Pushes passed to the project and not answered yet.
        self.in_flight = 0
        self._workspace = ""
        self._limits = limits
        self._deadline = now + limits.hello_seconds
        self._expires: float | None = None
        self._hello: session_messages.Hello | None = None
        self._feed: Changefeed | None = None
        self._presence: PresenceFeed | None = None
        self._push_rate = TokenBucket(limits.messages, limits.messages_burst, now)
        self._message_rate = TokenBucket(limits.signals, limits.signals_burst, now)
        self._outbox: deque[str] = deque()
        #: Pending answers. Each is sent only after the feed has reached its version.
        self._answers: deque[tuple[int, str]] = deque()
        #: The client's own commits that the feed has not sent yet. Each serves as the answer to its push.
        self._own_commits: deque[tuple[Outcome, MutationId]] = deque()
        self._signals: deque[str] = deque(maxlen=MAX_QUEUED_SIGNALS)
        #: The latest presence state, if it could not be shown yet.
        self._pending_presence: bytes | None = None
        self._close: CloseSession | None = None

    # Incoming messages.

    def receive(self, text: str, now: float) -> Action | None:
        """Process one text message. Ends the session with a `goodbye` if the message is invalid."""
        if self.state in ("closing", "closed"):
            return None
        try:
            if len(text) > self._limits.push:
                raise TooLarge("the message", len(text), self._limits.push)
            if self.state == "live" and text.startswith(session_messages.PUSH):
                return self._receive_push(text, now)
            return self._receive_other(text, now)
        except ShareliteError as problem:
            self.goodbye(problem)
            return None

    def receive_bytes(self) -> None:
        self.goodbye(NotTextFrame("messages are JSON text, not binary"))

    def _receive_push(self, text: str, now: float) -> Action | None:
        mutation = decode_push(text, self.user, self.user_name) if self.can_edit else None
        id = decode_push_id(text) if mutation is None else mutation.id
        if id is None:
            raise BadRequest("a push over the websocket needs an id")
        if not self._push_rate.take(now):
            if self._push_rate.is_overdrawn:
                raise RateLimited("mutations", 5.0)
            self._answers.append((self.cursor, session_messages.rejected(id, self.cursor, TOO_FAST, 1.0)))
            return None
        if mutation is None:
            assert self._feed is not None
            version = self._feed.version
            self._answers.append((version, session_messages.rejected(id, version, FORBIDDEN)))
            return None
        self.in_flight += 1
        return AdmitMutation(authorize_mutation(mutation, self.role, self._workspace), id, self.cursor)

    def _receive_other(self, text: str, now: float) -> Action | None:
        message = session_messages.decode(text)
        if self.state == "greeting" and not isinstance(message, session_messages.Hello):
            raise BadRequest("the first message must be `hello`")
        if isinstance(message, session_messages.PushMessage):
            return self._receive_push(text, now)
        if not self._message_rate.take(now) and self._message_rate.is_overdrawn:
            raise RateLimited("messages", 5.0)
        match message:
            case session_messages.Hello():
                if self.state == "live" or (self.state == "reset" and message.client != self.client):
                    raise BadRequest("`hello` was already sent; send another one only after a `reset`")
                if message.protocol != session_messages.PROTOCOL:
                    supported = f"this server speaks protocol {session_messages.PROTOCOL}"
                    raise WrongProtocol(f"{supported}, not {message.protocol}")
                if not CLIENT_ID.match(message.client):
                    raise BadRequest("client: must be 32 hexadecimal digits")
                self._hello = message
                self.client = message.client
                return Authenticate(message.token, after_hello=True)
            case session_messages.Presence():
                state = session_messages.normalized_json(message.state)
                if len(state) > self._limits.presence:
                    raise TooLarge("the presence", len(state), self._limits.presence)
                self._pending_presence = state
                return self._publish_presence(now)
            case session_messages.Signal():
                data = session_messages.normalized_json(message.data)
                if len(data) + len(message.topic) > self._limits.signal:
                    raise TooLarge("the signal", len(data), self._limits.signal)
                assert self._presence is not None
                self._presence.signal(self, message.topic, data, now)
                return WakeSessions()
            case session_messages.Auth():
                return Authenticate(message.token, after_hello=False)
        self._outbox.append(session_messages.PONG)
        return None

    def _publish_presence(self, now: float) -> Action | None:
        assert self._presence is not None and self._pending_presence is not None
        if not self._presence.publish(self, self._pending_presence, now):
            return None
        self._pending_presence = None
        return WakeSessions()

    # Events from the server.

    def greet(self, greeting: Greeting) -> None:
        """Accept the client: send `welcome`, then the feed from its cursor, or `reset` if that is impossible."""
        hello = self._hello
        assert hello is not None
        if self.state == "reset" and greeting.user != self.user:
            self.goodbye(OtherUser())
        if self.state in ("closing", "closed"):
            return
        self.user = greeting.user
        self.user_name = greeting.user_name
        self.role = greeting.role
        self.can_edit = greeting.can_edit
        self._workspace = greeting.workspace
        self._expires = greeting.expires
        self._feed = greeting.feed
        self._presence = greeting.presence
        self.state = "live"
        self.presence_stamp = 0
        self.cursor = self._start = greeting.feed.version if hello.cursor is None else hello.cursor
        self._outbox.append(self._welcome(greeting))
        if hello.epoch not in (None, greeting.epoch):
            gone = CursorGone("the project was restored, and the cursor belongs to its previous log")
            self.reset(gone, greeting.snapshot)
        elif not 0 <= self.cursor <= greeting.feed.version:
            gone = CursorGone(f"version {self.cursor} is ahead of the project, which is at {greeting.feed.version}")
            self.reset(gone, greeting.snapshot)
        elif greeting.gone is not None:
            self.reset(greeting.gone, greeting.snapshot)

    def _welcome(self, greeting: Greeting) -> str:
        limits = self._limits
        return session_messages.encode(
            session_messages.Welcome(
                project=greeting.project,
                version=greeting.feed.version,
                digest=greeting.feed.digest,
                epoch=greeting.epoch,
                contract=greeting.contract,
                contract_hash=greeting.contract_hash,
                limits={
                    "frame": limits.push,
                    "mutation": limits.mutation,
                    "in_flight": limits.in_flight,
                    "presence": limits.presence,
                    "signal": limits.signal,
                    "messages": limits.messages,
                },
                client=self.client,
                user=self.user,
                name=self.user_name,
                role=self.role.name,
                snapshot=greeting.snapshot,
            )
        )

    @property
    def is_live(self) -> bool:
        """Whether the session receives commits and presence."""
        return self.state == "live"

    @property
    def sender(self) -> session_messages.Sender:
        """How other clients see this one."""
        return session_messages.Sender(self.user, self.role.name, self.can_edit, self.user_name)

    @property
    def requested_cursor(self) -> tuple[int, str | None]:
        """The version that the client says it has, and its log digest."""
        hello = self._hello
        return (0, None) if hello is None or hello.cursor is None else (hello.cursor, hello.digest)

    def renew(self, user: str, role: GrantedRole, can_edit: bool, expires: float | None) -> None:
        """Process a new token on the open connection."""
        if user != self.user:
            self.goodbye(OtherUser())
        else:
            self._expires = expires
            self.set_rights(role, can_edit)

    def set_rights(self, role: GrantedRole, can_edit: bool) -> None:
        """Set the rights of the user. Tells the client if they changed."""
        if (role, can_edit) != (self.role, self.can_edit):
            self.role = role
            self.can_edit = can_edit
            self._outbox.append(session_messages.rights(role.name))
            if self._presence is not None:
                self._presence.update_rights(self)

    def answer(self, id: MutationId, seen: int, outcome: Outcome | ShareliteError) -> bool:
        """Answer an admitted push. Returns whether there is something to `take`.

        If the feed sends the commit after the push, the commit itself is the answer.
        """
        self.in_flight -= 1
        if isinstance(outcome, NotProcessed):
            rejection = Rejection(outcome.code, str(outcome))
            retry_after = getattr(outcome, "retry_after", None)
            self._answers.append((self.cursor, session_messages.rejected(id, self.cursor, rejection, retry_after)))
        elif isinstance(outcome, ShareliteError):
            self.goodbye(outcome)
        elif outcome.rejection is not None:
            self._answers.append((outcome.version, session_messages.rejected(id, outcome.version, outcome.rejection)))
        elif outcome.kind == "no_op" or outcome.version <= max(seen, self._start) or self.state == "reset":
            self._answers.append((outcome.version, session_messages.accepted(id, outcome)))
        else:
            if outcome.version > self.cursor:
                self._own_commits.append((outcome, id))
            return False
        return True

    def relay(self, text: str) -> None:
        """Queue a signal from another client. If the client reads too slowly, the oldest signals are dropped."""
        self._signals.append(text)

    def receive_log(self, commits: Sequence[EncodedCommit]) -> None:
        """Receive the commits requested by `ReadLog`."""
        try:
            self._queue_frame(build_frame(commits, self.cursor))
        except CursorGone as gone:
            self.reset(gone)

    def reset(self, gone: CursorGone, snapshot: Raw = session_messages.NO_SNAPSHOT) -> None:
        """Send `reset`, because the feed cannot continue.

        Until the next `hello`, pushes are still processed and answered. `snapshot` is one from which the feed can
        continue. If a commit is too large for the feed, the newest snapshot may be older than that commit.
        """
        if self.state in ("closing", "closed"):
            return
        self.state = "reset"
        self._outbox.append(session_messages.reset(gone.reason, snapshot))
        self._answers.extend((0, session_messages.accepted(id, outcome)) for outcome, id in self._own_commits)
        self._own_commits.clear()

    def goodbye(self, problem: ShareliteError, retry_after: float | None = None) -> None:
        self._end(problem.code, str(problem), retry_after or getattr(problem, "retry_after", None))

    def shut_down(self, retry_after: float) -> None:
        """End the session because the server shuts down."""
        self._end("restart", "the server is restarting", retry_after)

    def tick(self, now: float) -> Action | None:
        """Check timeouts. Call this about once a second."""
        if self.state == "greeting" and self._hello is None and now > self._deadline:
            self._end("no_hello", f"no `hello` was received within {self._limits.hello_seconds:g} s")
        elif self._expires is not None and now > self._expires:
            self._end("unauthenticated", "the token has expired; log in again")
        elif self._pending_presence is not None and self.state == "live":
            return self._publish_presence(now)
        return None

    def mark_closed(self) -> None:
        self.state = "closed"

    @property
    def is_full(self) -> bool:
        """Whether the client has reached its limit of pushes whose answers were not sent yet. Stop reading until one is
        sent."""
        is_open = self.state not in ("closing", "closed")
        return is_open and self.in_flight + len(self._answers) >= self._limits.in_flight

    # Outgoing messages.

    def take(self) -> str | ReadLog | CloseSession | None:
        """Return the next message or action. None: nothing to do until something happens."""
        if self._outbox:
            return self._outbox.popleft()
        if self._close is not None:
            self.state = "closed"
            return self._close
        if self._answers and (self._answers[0][0] <= self.cursor or self.state == "reset"):
            return self._answers.popleft()[1]
        if self.state == "live":
            assert self._presence is not None
            if updates := self._take_commits() or self._presence.take_updates(self):
                return updates
        return self._signals.popleft() if self._signals else None

    def _take_commits(self) -> str | ReadLog | None:
        assert self._feed is not None
        try:
            frame = self._feed.frame(self.cursor)
        except BehindTail:
            return ReadLog(self.cursor)
        except CursorGone as gone:
            self.reset(gone)
            return self._outbox.popleft()
        if frame is None:
            return None
        self._queue_frame(frame)
        return self._outbox.popleft()

    def _queue_frame(self, frame: FeedMessage) -> None:
        self._outbox.extend(frame.texts)
        self.cursor = frame.cursor
        while self._own_commits and self._own_commits[0][0].version <= self.cursor:
            self._own_commits.popleft()

    def _end(self, code: str, message: str, retry_after: float | None = None) -> None:
        """Queue a `goodbye`, unless there is one already. Later messages of the client are ignored."""
        if self.state not in ("closing", "closed"):
            self.state = "closing"
            self._outbox.append(session_messages.goodbye(code, message, retry_after))
            self._close = CloseSession(close_code(code), code)
