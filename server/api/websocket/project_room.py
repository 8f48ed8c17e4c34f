"""The clients connected to one project, and the schedule on which they are served."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

import msgspec
from msgspec import Raw

from ...common.errors import ShareliteError
from ...common.metrics import Metrics
from ...config import Limits
from ...sync.sessions.client_session import ClientSession
from ...sync.sessions.presence import Pacing, PresenceFeed, PresenceForwarder
from ...sync.sessions.session_messages import Sender

if TYPE_CHECKING:
    from ...project.project import Project
    from .live_connection import LiveConnection

#: Shorter pauses are skipped, because the timers of the event loop are not precise enough.
MIN_PAUSE = 0.001
#: Clients that are served in one iteration of the event loop.
CLIENTS_PER_ITERATION = 4


class ConnectionReplaced(ShareliteError):
    """The same client has connected again. Its old connection is probably dead."""

    code = "replaced"
    message = "the same client has opened another connection"


class ForeignClient(ShareliteError):
    code = "foreign_client"
    message = "another user is connected with this client id; create a new one"


class ProjectRoom:
    """The clients connected to one project, and the schedule on which they are served."""

    def __init__(self, project: Project, metrics: Metrics, limits: Limits, forwarder: PresenceForwarder) -> None:
        self.project = project
        self.presence = PresenceFeed(limits, forwarder)
        self.connections: set[LiveConnection] = set()
        self._metrics = metrics
        self._loop = asyncio.get_running_loop()
        self._pacing = Pacing()
        self._subscription = project.feed.subscribe(self.wake)
        self._scheduled = False
        self._in_pass = False
        self._started = 0.0
        self._contract: tuple[str, Raw] = ("", Raw())

    def contract(self) -> Raw:
        """The contract as JSON, encoded once."""
        contract = self.project.contract
        if self._contract[0] != contract.hash:
            self._contract = (contract.hash, Raw(msgspec.json.encode(contract.document)))
        return self._contract[1]

    def enter(self, connection: LiveConnection, sender: Sender) -> None:
        """Add a connection. Readers see the client ids of editors, so an editor takes an id over from a reader.

        Raises ForeignClient.
        """
        session = connection.session
        older = self.presence.get(session.client)
        if isinstance(older, ClientSession) and older is not session:
            if older.user != sender.user and (older.sender.can_edit or not sender.can_edit):
                raise ForeignClient
            older.goodbye(ConnectionReplaced())
            if older.user != sender.user:
                self.presence.leave(older)  # or others would see its presence as that of the new user
            self.wake()
        self.presence.enter(session)
        self.reserve(session, sender)
        self.connections.add(connection)

    def reserve(self, session: ClientSession, sender: Sender) -> None:
        """Reserve a session's client id for its user while the user may edit. Call it when the rights change."""
        if self.presence.get(session.client) is not session:
            return
        if sender.can_edit:
            self.project.client_users[session.client] = sender.user
        else:
            self.project.client_users.pop(session.client, None)

    def leave(self, connection: LiveConnection) -> None:
        self.connections.discard(connection)
        if self.presence.leave(connection.session):
            self.wake()
        if self.presence.get(connection.session.client) is None:
            self.project.client_users.pop(connection.session.client, None)

    def close(self) -> None:
        self._subscription.close()

    def wake(self) -> None:
        """Send new messages to all clients now, or after the pause that follows the last pass."""
        if self._scheduled:
            return
        self._scheduled = True
        if self._in_pass:
            return
        wait = self._pacing.delay(self._loop.time())
        if wait < MIN_PAUSE:
            self._loop.call_soon(self._start_pass)
        else:
            self._loop.call_later(wait, self._start_pass)

    def _start_pass(self) -> None:
        """Wake all senders. They run next, in this order, followed by `_finish_pass`."""
        self._scheduled = False
        self._in_pass = True
        self._started = self._loop.time()
        shares = self.project.scheduler
        project = self.project.id
        workspace = self.project.workspace
        connections = list(self.connections)
        _wake(connections[:CLIENTS_PER_ITERATION])
        if len(connections) <= CLIENTS_PER_ITERATION:
            self._loop.call_soon(self._finish_pass)
            return
        for start in range(CLIENTS_PER_ITERATION, len(connections), CLIENTS_PER_ITERATION):
            shares.run(project, partial(_wake, connections[start : start + CLIENTS_PER_ITERATION]), workspace)
        shares.run(project, partial(self._loop.call_soon, self._finish_pass), workspace)

    def _finish_pass(self) -> None:
        now = self._loop.time()
        self._pacing.record_pass(self._started, now)
        self._metrics.fanout_seconds.observe(now - self._started)
        self._in_pass = False
        if self._scheduled:
            self._scheduled = False
            self.wake()


def _wake(connections: Iterable[LiveConnection]) -> None:
    for connection in connections:
        connection.wake()
