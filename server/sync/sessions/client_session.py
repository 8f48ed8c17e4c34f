"""One websocket connection as a state machine, without socket, clock or waiting (SPEC F, W).

Incoming messages go to `receive`, which may return an action for the caller. `take` returns outgoing messages at the
pace of the socket, so that a slow client costs no more memory than its cursor. Event loop thread only.
"""

from __future__ import annotations

import math
import re
from collections import deque
from collections.abc import Sequence

from msgspec import Raw

from ...common.errors import BadRequest, CursorGone, NotProcessed, RateLimited, ShareliteError, TooLarge
from ...common.model import EncodedCommit, GrantedRole, MutationId, Outcome, Rejection
from ...config import Limits
from ..mutations.write_rights import authorize_mutation
from ..scopes.client_rights import ClientRights
from ..wire_format import decode_push, decode_push_id
from . import session_messages
from .changefeed import Changefeed, FeedMessage, build_frame
from .presence import PresenceFeed, PresencePeer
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
    RefuseMutation,
    SessionFeed,
    SessionRights,
    State,
    WakeSessions,
    WrongProtocol,
    close_code,
)

MAX_QUEUED_SIGNALS = 256
#: A message counts once more for this many characters, in the rate limit and in the queue of signals.
MESSAGE_UNIT = 16 * 1024
CLIENT_ID = re.compile(r"[0-9a-f]{32}\Z")
TOO_FAST = Rejection("rate_limited", "too many mutations; send the same ones again later, in order")
NO_RIGHTS = SessionRights(GrantedRole("reader"), False, ClientRights("", "reader"))


class ClientSession:
    """One connection, from `hello` to `goodbye`."""

    def __init__(self, limits: Limits, now: float) -> None:
        self.state: State = "greeting"
        self.client = ""
        self.user = ""
        self.user_name: str | None = None
        self.rights = NO_RIGHTS
        self.cursor = 0
        self.presence_stamp = 0
        #: The cursor at which the feed of the latest `hello` started. Earlier commits are not sent.
        self._start = 0
        #: The client should hear of this version, even if its feed has no commits up to there.
        self._due = 0
        #: See `PresencePeer`. It describes the rows that the client has, so it changes only when a feed starts.
        self.readable: str | None = None
        #: Pushes passed to the project and not answered yet.
        self.in_flight = 0
        self._workspace = ""
        self._limits = limits
        self._deadline = now + limits.hello_seconds
        self._expires: float | None = None
        self._hello: session_messages.Hello | None = None
        self._changefeed: Changefeed | None = None
        #: Set while the session is live.
        self._feed: SessionFeed | None = None
        self._log_request: ReadLog | None = None
        self._presence: PresenceFeed | None = None
        self._push_rate = TokenBucket(limits.messages, limits.messages_burst, now)
        self._message_rate = TokenBucket(limits.signals, limits.signals_burst, now)
        self._outbox: deque[str] = deque()
        #: Pending answers. Each is sent only after the feed has reached its version.
        self._answers: deque[tuple[int, str]] = deque()
        #: The client's own commits that the feed has not sent yet. Each serves as the answer to its push.
        self._own_commits: deque[tuple[Outcome, MutationId]] = deque()
        self._signals: deque[str] = deque()
        self._signal_units = 0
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
        mutation = decode_push(text, self.user, self.user_name) if self.rights.can_edit else None
        id = decode_push_id(text) if mutation is None else mutation.id
        if id is None:
            raise BadRequest("a push over the websocket needs an id")
        if not self._push_rate.take(now):
            if self._push_rate.is_overdrawn:
                raise RateLimited("mutations", 5.0)
            self._answers.append((self.cursor, session_messages.rejected(id, self.cursor, TOO_FAST, 1.0)))
            return None
        self.in_flight += 1
        if mutation is None:
            return RefuseMutation(id, self.cursor)
        return AdmitMutation(authorize_mutation(mutation, self.rights.role, self._workspace), id, self.cursor)

    def _receive_other(self, text: str, now: float) -> Action | None:
        message = session_messages.decode(text)
        if self.state == "greeting" and not isinstance(message, session_messages.Hello):
            raise BadRequest("the first message must be `hello`")
        if isinstance(message, session_messages.PushMessage):
            return self._receive_push(text, now)
        if not self._message_rate.take(now, _units(text)) and self._message_rate.is_overdrawn:
            raise RateLimited("messages", 5.0)
        match message:
            case session_messages.Hello():
                if self.state != "greeting" and not self._can_greet_again(message):
                    raise BadRequest("`hello` was already sent; send another one after a `reset`, or with `only`")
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

    def _can_greet_again(self, hello: session_messages.Hello) -> bool:
        return hello.client == self.client and (self.state == "reset" or hello.is_scoped or self.hello.is_scoped)

    def _publish_presence(self, now: float) -> Action | None:
        assert self._presence is not None and self._pending_presence is not None
        if not self._presence.publish(self, self._pending_presence, now):
            return None
        self._pending_presence = None
        return WakeSessions()

    # Events from the server.

    def greet(self, greeting: Greeting) -> None:
        """Accept the client: send `welcome`, then the feed from its cursor, or `reset` if that is impossible."""
        if self.state != "greeting" and greeting.rights.for_client.user != self.user:
            self.goodbye(OtherUser())
        if self.state in ("closing", "closed"):
            return
        self._stop_feed()
        self.user = greeting.rights.for_client.user
        self.user_name = greeting.user_name
        self.rights = greeting.rights
        self._workspace = greeting.workspace
        self._expires = greeting.expires
        self._changefeed = greeting.changefeed
        self._presence = greeting.presence
        self.presence_stamp = 0
        version = self._due = greeting.changefeed.version
        self.cursor = self._start = version if self.hello.cursor is None else self.hello.cursor
        self._outbox.append(self._welcome(greeting))
        if self.hello.epoch not in (None, greeting.epoch):
            gone = CursorGone("the project was restored, and the cursor belongs to its previous log")
            self.reset(gone, greeting.snapshot)
        elif not 0 <= self.cursor <= version:
            gone = CursorGone(f"version {self.cursor} is ahead of the project, which is at {version}")
            self.reset(gone, greeting.snapshot)
        elif greeting.gone is not None:
            self.reset(greeting.gone, greeting.snapshot)
        else:
            self._start_feed(greeting.open_feed(self.cursor))
        self._presence.update_rights(self)

    def _start_feed(self, feed: SessionFeed) -> None:
        self.state = "live"
        self._feed = feed
        if self.readable != self.rights.for_client.readable:
            self.readable = self.rights.for_client.readable
            self._pending_presence = None
        if self._own_commits:  # from before another selection
            self._accept_own_commits(until=self.cursor)

    def _stop_feed(self) -> None:
        if self._feed is not None:
            self._feed.close()
        self._feed = self._log_request = None
        self._signals.clear()
        self._signal_units = 0

    def _accept_own_commits(self, until: float) -> None:
        """Answer the pushes whose commits the feed will not send."""
        while self._own_commits and self._own_commits[0][0].version <= until:
            outcome, id = self._own_commits.popleft()
            self._answers.append((0, session_messages.accepted(id, outcome)))

    def _welcome(self, greeting: Greeting) -> str:
        limits = self._limits
        members = session_messages.Welcome(
            project=greeting.project,
            version=greeting.changefeed.version,
            digest=greeting.changefeed.digest,
            epoch=greeting.epoch,
            contract=greeting.contract,
            contract_hash=greeting.contract_hash,
            limits={
                "frame": limits.push,
                "mutation": limits.mutation,
                "in_flight": limits.in_flight,
                "presence": limits.presence,
                "signal": min(limits.signal, limits.push),
                "messages": limits.messages,
            },
            client=self.client,
            name=self.user_name,
            snapshot=greeting.snapshot,
        )
        return session_messages.welcome(members, self.rights.for_client)

    @property
    def is_live(self) -> bool:
        """Whether the session receives commits, presence and signals."""
        return self.state == "live"

    @property
    def sender(self) -> session_messages.Sender:
        """How other clients see this one."""
        return session_messages.Sender(self.user, self.rights.role.name, self.rights.can_edit, self.user_name)

    @property
    def peer(self) -> PresencePeer:
        return PresencePeer(self.sender, self.readable, self.rights.writes)

    @property
    def hello(self) -> session_messages.Hello:
        """The latest one."""
        assert self._hello is not None
        return self._hello

    def renew(self, rights: SessionRights, expires: float | None) -> None:
        """Process a new token on the open connection."""
        if rights.for_client.user != self.user:
            self.goodbye(OtherUser())
        else:
            self._expires = expires
            self.set_rights(rights)

    def set_rights(self, rights: SessionRights) -> None:
        """Set the rights of the user after a change of their grant or of the contract. Tells the client if they have
        changed. Resets the feed if it would now have other rows, or if its scope is for another contract (SPEC P35)."""
        before = self.rights
        self.rights = rights
        if self.state in ("closing", "closed"):
            return
        if rights.for_client != before.for_client:
            self._outbox.append(session_messages.rights(rights.for_client))
        if self._presence is not None:
            self._presence.update_rights(self)
        if not self.is_live:
            return
        if before.scope and rights.scope and before.scope.contract is not rights.scope.contract:
            self.reset(CursorGone("the contract has changed"))
        elif rights.visible_part != before.visible_part:
            self.reset(CursorGone("your role now reads another part of the project"))

    def answer(self, id: MutationId, seen: int, outcome: Outcome | ShareliteError) -> bool:
        """Answer an admitted push. Returns whether there is something to `take`.

        If the feed sends the commit after the push, the commit itself is the answer.
        """
        self.in_flight -= 1
        if isinstance(outcome, NotProcessed):
            rejection = Rejection(outcome.code, str(outcome))
            retry_after = outcome.retry_after or 0.0  # without it, a rejection is final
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
        self._signal_units += _units(text)
        while self._signal_units > MAX_QUEUED_SIGNALS:
            self._take_signal()

    def _take_signal(self) -> str:
        text = self._signals.popleft()
        self._signal_units -= _units(text)
        return text

    def receive_log(self, commits: Sequence[EncodedCommit]) -> None:
        """Receive the commits requested by `ReadLog`. They are dropped if that feed has ended meanwhile."""
        if self._log_request is None:
            return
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
        self._stop_feed()
        self._outbox.append(session_messages.reset(gone.reason, snapshot))
        self._accept_own_commits(until=math.inf)

    def goodbye(self, problem: ShareliteError, retry_after: float | None = None) -> None:
        self._end(problem.code, str(problem), retry_after or problem.retry_after)

    def shut_down(self, retry_after: float) -> None:
        """End the session because the server shuts down."""
        self._end("restart", "the server is restarting", retry_after)

    def tick(self, now: float) -> Action | None:
        """Check timeouts, and let the cursor pass commits that the client does not get. Call this about once a second,
        then `take` if `is_behind`."""
        if self._changefeed is not None:
            self._due = self._changefeed.version
        if self.state == "greeting" and self._hello is None and now > self._deadline:
            self._end("no_hello", f"no `hello` was received within {self._limits.hello_seconds:g} s")
        elif self._expires is not None and now > self._expires:
            self._end("unauthenticated", "the token has expired; log in again")
        elif self._pending_presence is not None and self.state == "live":
            return self._publish_presence(now)
        return None

    def mark_closed(self) -> None:
        self.state = "closed"
        self._stop_feed()

    @property
    def is_behind(self) -> bool:
        return self.cursor < self._due and self.state == "live"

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
        return self._take_signal() if self._signals else None

    def _take_commits(self) -> str | ReadLog | None:
        assert self._feed is not None
        needed = max(self._due, self._answers[0][0]) if self._answers else self._due
        try:
            frame = self._feed.frame(self.cursor, needed)
        except CursorGone as gone:
            self.reset(gone)
            return self._outbox.popleft()
        except ShareliteError as problem:
            self.goodbye(problem)
            return self._outbox.popleft()
        if not isinstance(frame, FeedMessage):
            self._log_request = frame
            return frame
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
            self._stop_feed()
            self._outbox.append(session_messages.goodbye(code, message, retry_after))
            self._close = CloseSession(close_code(code), code)


def _units(text: str) -> int:
    return 1 + len(text) // MESSAGE_UNIT
