"""The clients connected to one project, and the schedule on which they are served."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

import msgspec
from msgspec import Raw

from ...common.errors import ShareliteError, Unavailable
from ...common.metrics import Metrics
from ...config import Limits
from ...project.scope_passes import ScopePasses
from ...schema.roles.narrowed_contract import narrow_contract
from ...schema.roles.scope import Scope
from ...sync.scopes.scoped_feed import ScopedFeed
from ...sync.sessions.client_session import ClientSession
from ...sync.sessions.presence import Pacing, PresenceFeed, PresenceForwarder
from ...sync.sessions.session_actions import SessionFeed, SessionRights, WholeFeed
from ...sync.sessions.session_messages import Sender

if TYPE_CHECKING:
    from ...project.project import Project
    from .live_connection import LiveConnection

#: Shorter pauses are skipped, because the timers of the event loop are not precise enough.
MIN_PAUSE = 0.001
#: Clients that are served in one iteration of the event loop.
CLIENTS_PER_ITERATION = 16
#: Processor time for binding scopes again after a change of rights. The remaining clients reconnect, and so take turns.
RIGHTS_SECONDS = 0.5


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
        self._subscription = project.feed.subscribe(self._on_commits)
        self._passes = ScopePasses(project)
        #: The contract under which the rights of all connections were determined.
        self._bound_contract = project.contract
        #: The connections with a scoped feed, which commits wake only through that feed.
        self._scoped: set[LiveConnection] = set()
        #: The connections that the next pass wakes; None for all.
        self._due: set[LiveConnection] | None = set()
        self._scheduled = False
        self._in_pass = False
        self._started = 0.0
        self._contract: tuple[str, Raw] = ("", Raw())

    def contract(self, scope: Scope | None) -> Raw:
        """The contract of a scope as JSON. That of the whole project is encoded once."""
        if scope is not None:
            return Raw(narrow_contract(scope).text)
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

    def open_feed(self, connection: LiveConnection, rights: SessionRights, cursor: int) -> SessionFeed:
        if rights.scope is None:
            self._scoped.discard(connection)
            return WholeFeed(self.project.feed)
        self._scoped.add(connection)
        wake = partial(self._wake_some, (connection,))
        return ScopedFeed(self._passes.feeds, rights.scope, rights.for_client.user, cursor, wake)

    def update_rights(self) -> None:
        """Update the rights of all clients, and send the resulting changes of presence."""
        self._bound_contract = self.project.contract
        deadline = time.thread_time() + RIGHTS_SECONDS
        for connection in list(self.connections):
            if connection.session.rights.for_client.rules is not None and time.thread_time() >= deadline:
                connection.session.goodbye(Unavailable("the rights of this project have changed; connect again"))
            else:
                connection.update_rights()
        self.wake()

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
        self._scoped.discard(connection)
        if self.presence.leave(connection.session):
            self.wake()
        if self.presence.get(connection.session.client) is None:
            self.project.client_users.pop(connection.session.client, None)

    def close(self) -> None:
        self._subscription.close()

    def wake(self) -> None:
        """Send new messages to all clients."""
        self._due = None
        self._schedule()

    def _on_commits(self) -> None:
        """This runs before any sender sees the commits, so none is sent under the rules of an earlier contract."""
        if self.project.contract is not self._bound_contract:
            self.update_rights()
        if not self._scoped:
            self.wake()
            return
        if len(self._scoped) < len(self.connections):
            self._wake_some(self.connections - self._scoped)
        if self._passes.feeds.has_followers:
            self._passes.start()

    def _wake_some(self, connections: Iterable[LiveConnection]) -> None:
        if self._due is not None:
            self._due.update(connections)
        self._schedule()

    def _schedule(self) -> None:
        """Start a pass now, or after the pause that follows the last one."""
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
        """Serve the clients that are due. `_finish_pass` follows the last of them."""
        self._scheduled = False
        self._in_pass = True
        self._started = self._loop.time()
        shares = self.project.scheduler
        project = self.project.id
        workspace = self.project.workspace
        connections = list(self.connections if self._due is None else self._due)
        self._due = set()
        # Not at once: the sessions first get the outcomes of this batch, so that rejections precede later commits.
        self._loop.call_soon(_flush, connections[:CLIENTS_PER_ITERATION])
        if len(connections) <= CLIENTS_PER_ITERATION:
            self._loop.call_soon(self._finish_pass)
            return
        for start in range(CLIENTS_PER_ITERATION, len(connections), CLIENTS_PER_ITERATION):
            shares.run(project, partial(_flush, connections[start : start + CLIENTS_PER_ITERATION]), workspace)
        shares.run(project, partial(self._loop.call_soon, self._finish_pass), workspace)

    def _finish_pass(self) -> None:
        now = self._loop.time()
        self._pacing.record_pass(self._started, now)
        self._metrics.fanout_seconds.observe(now - self._started)
        self._in_pass = False
        if self._scheduled:
            self._scheduled = False
            self._schedule()


def _flush(connections: Iterable[LiveConnection]) -> None:
    for connection in connections:
        connection.flush()
