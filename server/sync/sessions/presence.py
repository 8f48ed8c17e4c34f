"""Presence and signals of one project: who is online, what they point at, and when to send updates.

Each session stores the stamp of the last update it has received. A slow client costs no memory and gets only the newest
state. Signals are forwarded at once and not stored. This module does no I/O and uses no clock.

Clients share drafts in this way, so the content can be anything that the sender reads. It goes only to users who read
everything or the same as the sender. The others see the sender with an empty state, and get no signals (SPEC P36).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from msgspec import Raw, Struct

from ...config import Limits
from ..scopes.client_rights import WriteLimit
from . import session_messages
from .rate_limit import TokenBucket
from .session_messages import Sender

#: With this many departed clients, the feed drops those whose departure all others have received.
MAX_DEPARTED = 64
#: Burst size for messages of readers, in seconds of their sustained rate.
READERS_BURST = 4
HIDDEN_STATE = Raw(b"{}")


class PresencePeer(Struct, frozen=True, gc=False):
    """`readable`: as in the sender's `ClientRights`; None if they read everything. `writes` names tables, so it goes
    only with signals."""

    sender: Sender
    readable: str | None = None
    writes: dict[str, WriteLimit] | None = None

    def is_visible_with(self, readable: str | None) -> bool:
        """Whether a user with this digest may get the content that the peer sends."""
        return readable is None or readable == self.readable


class Listener(Protocol):
    """A session, as seen by the presence feed."""

    client: str
    #: The last update that the session has received; 0: it needs the state of all clients.
    presence_stamp: int
    #: As in `PresencePeer`.
    readable: str | None

    @property
    def is_live(self) -> bool: ...
    @property
    def peer(self) -> PresencePeer: ...
    def relay(self, text: str) -> None: ...


class PresenceUpdate(Struct, frozen=True, gc=False):
    stamp: int
    #: The last update that changed more than the state.
    introduced: int
    by: PresencePeer
    #: JSON; None if the client has left.
    state: bytes | None
    #: The cluster node that the client is connected to; empty for this one.
    node: str = ""

    @property
    def is_reader(self) -> bool:
        """Whether this is a visible client that cannot write."""
        return self.state is not None and not self.by.sender.can_edit


class PresenceForwarder(Protocol):
    """Forwards presence and signals to the other nodes of a cluster."""

    def presence(self, client: str, by: PresencePeer, state: bytes | None) -> None: ...
    def signal(self, client: str, by: PresencePeer, topic: str, data: bytes) -> None: ...


class PresenceFeed:
    """The sessions of one project by client id.

    Clients that cannot write share one limit, because anyone can open many connections to a public project.
    """

    def __init__(self, limits: Limits, forwarder: PresenceForwarder | None = None) -> None:
        self._forwarder = forwarder
        self._readers = 0
        self._max_readers = limits.visible_readers
        self._reader_rate = TokenBucket(limits.reader_presence_bytes, limits.reader_presence_bytes * READERS_BURST, 0.0)
        self._listeners: dict[str, Listener] = {}
        #: Ordered by stamp.
        self._updates: dict[str, PresenceUpdate] = {}
        self._stamp = 0
        self._encoded: dict[tuple[int, str | None], str] = {}

    def __len__(self) -> int:
        return len(self._listeners)

    def __iter__(self) -> Iterator[Listener]:
        return iter(self._listeners.values())

    def get(self, client: str) -> Listener | None:
        return self._listeners.get(client)

    def enter(self, listener: Listener) -> Listener | None:
        """Add a session. Returns an older session of the same client, which the caller must close."""
        older = self._listeners.get(listener.client)
        self._listeners[listener.client] = listener
        return older

    def leave(self, listener: Listener) -> bool:
        """Remove a session. Returns whether the others need an update.

        If the client has a newer session, its presence stays.
        """
        if self._listeners.get(listener.client) is not listener:
            return False
        del self._listeners[listener.client]
        if listener.client not in self._updates:
            return False
        self._publish(listener.client, listener.peer, None)
        departed = [client for client, update in self._updates.items() if update.state is None]
        if len(departed) >= MAX_DEPARTED:
            live = (listener.presence_stamp for listener in self._listeners.values() if listener.is_live)
            reached = min(live, default=self._stamp)
            for client in departed:
                if self._updates[client].stamp <= reached:
                    del self._updates[client]
        return True

    def publish(self, listener: Listener, state: bytes, now: float) -> bool:
        """Update the presence of a client. Returns False if readers have used up their limit; try again later."""
        by = listener.peer
        if not by.sender.can_edit:
            previous = self._updates.get(listener.client)
            is_full = self._readers >= self._max_readers and not (previous and previous.is_reader)
            if is_full or not self._reader_rate.spend(now, len(state)):
                return False
        self._publish(listener.client, by, state)
        return True

    def update_rights(self, listener: Listener) -> None:
        """Update the rights of a client, as shown to the others. Its state stays as secret as when it was sent."""
        update = self._updates.get(listener.client)
        sender = listener.peer.sender
        if (
            update is None
            or update.state is None
            or update.node
            or self._listeners.get(listener.client) is not listener
        ):
            return
        if update.by.sender != sender:
            self._publish(listener.client, PresencePeer(sender, update.by.readable, listener.peer.writes), update.state)

    def signal(self, listener: Listener, topic: str, data: bytes, now: float) -> None:
        """Send a signal to all other clients. Signals of readers are dropped if their shared limit is used up."""
        by = listener.peer
        if not by.sender.can_edit and not self._reader_rate.spend(now, len(topic) + len(data)):
            return
        self._relay(session_messages.signal(listener.client, by.sender, by.writes, topic, data), by, listener)
        if self._forwarder is not None:
            self._forwarder.signal(listener.client, by, topic, data)

    # Exchange with other nodes.

    def local_states(self) -> list[tuple[str, PresencePeer, bytes]]:
        """Return the clients on this node that show their presence: client id, sender, state."""
        return [
            (client, update.by, update.state)
            for client, update in self._updates.items()
            if update.state is not None and not update.node
        ]

    def publish_remote(self, node: str, client: str, by: PresencePeer, state: bytes | None) -> bool:
        """Update the presence of a client on another node. Returns whether anything changed.

        Ignores clients that are now connected to this node. Also ignores a node's message that a client has left if the
        client has since moved to a third node.
        """
        update = self._updates.get(client)
        if client in self._listeners or (state is None and (update is None or update.node != node)):
            return False
        self._put(client, by, state, node)
        return True

    def signal_remote(self, client: str, by: PresencePeer, topic: str, data: bytes) -> None:
        self._relay(session_messages.signal(client, by.sender, by.writes, topic, data), by, None)

    def remove_node(self, node: str) -> bool:
        """Remove all clients of a node that is unreachable. Returns whether there were any."""
        lost = [(client, update.by) for client, update in self._updates.items() if update.node == node and update.state]
        for client, by in lost:
            self._put(client, by, None, node)
        return bool(lost)

    def take_updates(self, listener: Listener) -> str | None:
        """Return the updates that a session has not received yet as one message, or None."""
        since = listener.presence_stamp
        listener.presence_stamp = self._stamp
        if since == self._stamp:
            return None
        own = self._updates.get(listener.client)
        if own is not None and own.stamp > since:
            return self._encode_updates(since, listener.readable, listener.client)
        name = (since, listener.readable)
        if name not in self._encoded:
            self._encoded[name] = self._encode_updates(since, listener.readable, None) or ""
        return self._encoded[name] or None

    def _relay(self, text: str, by: PresencePeer, origin: Listener | None) -> None:
        for other in self._listeners.values():
            if other is not origin and other.is_live and by.is_visible_with(other.readable):
                other.relay(text)

    def _publish(self, client: str, by: PresencePeer, state: bytes | None) -> None:
        self._put(client, by, state, "")
        if self._forwarder is not None:
            self._forwarder.presence(client, by, state)

    def _put(self, client: str, by: PresencePeer, state: bytes | None, node: str) -> None:
        self._stamp += 1
        self._encoded.clear()
        before = self._updates.pop(client, None)
        introduced = before.introduced if before and before.state is not None and before.by == by else self._stamp
        self._updates[client] = update = PresenceUpdate(self._stamp, introduced, by, state, node)
        self._readers += update.is_reader - (before is not None and before.is_reader)

    def _encode_updates(self, since: int, readable: str | None, exclude: str | None) -> str | None:
        peers: dict[str, Raw | None] = {}
        users: dict[str, Sender] = {}
        for client, update in reversed(self._updates.items()):
            if update.stamp <= since:
                break
            if client == exclude or (update.state is None and since == 0):
                continue
            if update.state is None:
                peers[client] = None
            elif (is_visible := update.by.is_visible_with(readable)) or update.introduced > since:
                peers[client] = Raw(update.state) if is_visible else HIDDEN_STATE
                users[client] = update.by.sender
        return session_messages.presence(peers, users) if peers else None


class Pacing:
    """Limits the time spent on serving all sockets of a project.

    After a pass, the next one waits for 1.5 times the duration of the last, but at most 0.1 seconds. Commits accumulate
    meanwhile.
    """

    def __init__(self) -> None:
        self._next = 0.0

    def delay(self, now: float) -> float:
        return max(0.0, self._next - now)

    def record_pass(self, started: float, ended: float) -> None:
        self._next = ended + min((ended - started) * 1.5, 0.1)
