"""Presence and signals of one project: who is online, what they point at, and when to send updates.

Each session stores the stamp of the last update it has received. A slow client costs no memory and gets only the newest
state. Signals are forwarded at once and not stored. This module does no I/O and uses no clock.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from msgspec import Raw, Struct

from ..config import Limits
from . import session_messages
from .rate_limit import TokenBucket
from .session_messages import Sender

#: With this many departed clients, the feed forgets those whose departure all others have received.
GONE_KEPT = 64
#: Burst size for messages of readers, in seconds of their sustained rate.
READERS_BURST = 4


class Listener(Protocol):
    """A session, as seen by the presence feed."""

    client: str
    #: The last update that the session has received; 0: it needs the state of all clients.
    presence_stamp: int

    @property
    def is_live(self) -> bool: ...
    @property
    def sender(self) -> Sender: ...
    def relay(self, text: str) -> None: ...


class PresenceUpdate(Struct, frozen=True, gc=False):
    stamp: int
    by: Sender
    #: JSON; None if the client has left.
    state: bytes | None
    #: The cluster node that the client is connected to; empty for this one.
    node: str = ""

    @property
    def is_reader(self) -> bool:
        """Whether this is a visible client without edit rights."""
        return self.state is not None and not self.by.can_edit


class PresenceForwarder(Protocol):
    """Forwards presence and signals to the other nodes of a cluster."""

    def presence(self, client: str, by: Sender, state: bytes | None) -> None: ...
    def signal(self, client: str, by: Sender, topic: str, data: bytes) -> None: ...


class PresenceFeed:
    """The sessions of one project by client id.

    Clients without edit rights share one limit, because anyone can open many connections to a public project.
    """

    def __init__(self, limits: Limits, forwarder: PresenceForwarder | None = None) -> None:
        self._forwarder = forwarder
        self._readers, self._most_readers = 0, limits.readers_shown
        self._from_readers = TokenBucket(limits.readers_bytes, limits.readers_bytes * READERS_BURST, 0.0)
        self._listeners: dict[str, Listener] = {}
        #: Ordered by stamp.
        self._seen: dict[str, PresenceUpdate] = {}
        self._stamp = 0
        self._texts: dict[int, str] = {}

    def __len__(self) -> int:
        return len(self._listeners)

    def __iter__(self) -> Iterator[Listener]:
        return iter(self._listeners.values())

    def at(self, client: str) -> Listener | None:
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
        if listener.client not in self._seen:
            return False
        self._show(listener, None)
        gone = [client for client, seen in self._seen.items() if seen.state is None]
        if len(gone) >= GONE_KEPT:
            live = (listener.presence_stamp for listener in self._listeners.values() if listener.is_live)
            reached = min(live, default=self._stamp)
            for client in gone:
                if self._seen[client].stamp <= reached:
                    del self._seen[client]
        return True

    def show(self, listener: Listener, state: bytes, now: float) -> bool:
        """Update the presence of a client. Returns False if readers have used up their limit; try again later."""
        if not listener.sender.can_edit:
            known = self._seen.get(listener.client)
            is_full = self._readers >= self._most_readers and not (known and known.is_reader)
            if is_full or not self._from_readers.spend(now, len(state)):
                return False
        self._show(listener, state)
        return True

    def update_rights(self, listener: Listener) -> None:
        """Update the rights of a client, as shown to the others."""
        seen = self._seen.get(listener.client)
        if seen is not None and seen.state is not None:
            self._show(listener, seen.state)

    def signal(self, listener: Listener, topic: str, data: bytes, now: float) -> None:
        """Send a signal to all other clients. Signals of readers are dropped if their shared limit is used up."""
        by = listener.sender
        if not by.can_edit and not self._from_readers.spend(now, len(topic) + len(data)):
            return
        text = session_messages.signal(listener.client, by, topic, data)
        for other in self._listeners.values():
            if other is not listener:
                other.relay(text)
        if self._forwarder is not None:
            self._forwarder.signal(listener.client, by, topic, data)

    # Exchange with other nodes.

    def present(self) -> list[tuple[str, Sender, bytes]]:
        """Return the clients on this node that show their presence: client id, sender, state."""
        return [
            (client, seen.by, seen.state)
            for client, seen in self._seen.items()
            if seen.state is not None and not seen.node
        ]

    def show_remote(self, node: str, client: str, by: Sender, state: bytes | None) -> bool:
        """Update the presence of a client on another node. Returns whether anything changed.

        Ignores clients that are now connected to this node. Also ignores a node's message that a client has left if the
        client has since moved to a third node.
        """
        seen = self._seen.get(client)
        if client in self._listeners or (state is None and (seen is None or seen.node != node)):
            return False
        self._put(client, by, state, node)
        return True

    def signal_remote(self, client: str, by: Sender, topic: str, data: bytes) -> None:
        text = session_messages.signal(client, by, topic, data)
        for other in self._listeners.values():
            other.relay(text)

    def lose(self, node: str) -> bool:
        """Remove all clients of a node that is unreachable. Returns whether there were any."""
        lost = [(client, seen.by) for client, seen in self._seen.items() if seen.node == node and seen.state]
        for client, by in lost:
            self._put(client, by, None, node)
        return bool(lost)

    def presence(self, listener: Listener) -> str | None:
        """Return the updates that a session has not received yet as one message, or None."""
        since, listener.presence_stamp = listener.presence_stamp, self._stamp
        if since == self._stamp:
            return None
        own = self._seen.get(listener.client)
        if own is not None and own.stamp > since:
            return self._text(since, listener.client)
        if since not in self._texts:
            self._texts[since] = self._text(since, None) or ""
        return self._texts[since] or None

    def _show(self, listener: Listener, state: bytes | None) -> None:
        self._put(listener.client, listener.sender, state, "")
        if self._forwarder is not None:
            self._forwarder.presence(listener.client, listener.sender, state)

    def _put(self, client: str, by: Sender, state: bytes | None, node: str) -> None:
        self._stamp += 1
        self._texts.clear()
        before = self._seen.pop(client, None)
        self._seen[client] = seen = PresenceUpdate(self._stamp, by, state, node)
        self._readers += seen.is_reader - (before is not None and before.is_reader)

    def _text(self, since: int, without: str | None) -> str | None:
        peers: dict[str, Raw | None] = {}
        users: dict[str, Sender] = {}
        for client, seen in reversed(self._seen.items()):
            if seen.stamp <= since:
                break
            if client == without or (seen.state is None and since == 0):
                continue
            peers[client] = None if seen.state is None else Raw(seen.state)
            if seen.state is not None:
                users[client] = seen.by
        return session_messages.presence(peers, users) if peers else None


class Pacing:
    """Limits the time spent on serving all sockets of a project.

    After a pass, the next one waits for 1.5 times the duration of the last, but at most 0.1 seconds. Commits accumulate
    meanwhile.
    """

    def __init__(self) -> None:
        self._next = 0.0

    def wait(self, now: float) -> float:
        return max(0.0, self._next - now)

    def passed(self, started: float, ended: float) -> None:
        self._next = ended + min((ended - started) * 1.5, 0.1)
