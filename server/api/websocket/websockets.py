"""All live websockets of a server: limits, presence, shutdown, and a common timer."""

from __future__ import annotations

import asyncio
import logging
import random
from typing import TYPE_CHECKING

from starlette.websockets import WebSocket

from ...common.counters import decrement
from ...common.errors import RateLimited, ShareliteError
from ...common.model import Outcome
from ...config import Settings
from ...service.services import Services
from ...sync.sessions.session_actions import AdmitMutation
from ...sync.sessions.session_messages import Sender
from .live_connection import LiveConnection
from .presence_relay import PresenceRelay
from .project_room import ForeignClient, ProjectRoom

if TYPE_CHECKING:
    from ...project.project import Project

logger = logging.getLogger(__name__)
CLOSE_SECONDS = 3.0


class WebSockets:
    """All live websockets of a server."""

    def __init__(self, services: Services, settings: Settings) -> None:
        self._rooms: dict[str, ProjectRoom] = {}
        self._relay = PresenceRelay(services.node.links, self._rooms)
        self.services = services
        self.settings = settings
        self.metrics = services.metrics
        self._connections: set[LiveConnection] = set()
        #: The number of connections of each client, see `counted_as`.
        self._clients: dict[str, int] = {}
        self._timer: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._timer = asyncio.create_task(self._tick())

    async def live(self, websocket: WebSocket) -> None:
        """Handle one websocket from handshake to close."""
        await websocket.accept()
        connection = LiveConnection(self, websocket, websocket.path_params["project"])
        self._connections.add(connection)
        self.metrics.sockets.inc()
        try:
            await connection.run()
        finally:
            self._connections.discard(connection)
            self.metrics.sockets.dec()

    def connected_users(self, project: str) -> list[tuple[str, str | None]]:
        """The users connected to a project with their display names, one entry for each connection."""
        room = self._rooms.get(project)
        return [(connection.user, connection.user_name) for connection in room.connections] if room else []

    def enter(self, connection: LiveConnection, project: Project, sender: Sender, client: str) -> ProjectRoom:
        """Add a connection to the room of its project. `client`: whose limit it counts towards. Raises RateLimited,
        ForeignClient."""
        limits = self.settings.limits
        room = self._rooms.get(project.id)
        if room is not None and room.project is not project:
            self._close_room(room)  # its clients were disconnected when the project stopped, but have not left yet
            room = None
        if room is None:
            forwarder = self._relay.forwarder(project.id)
            room = self._rooms[project.id] = ProjectRoom(project, self.metrics, limits, forwarder)
            self.metrics.connected_projects.inc()
        if self._clients.get(client, 0) >= limits.sockets_per_user or len(room.connections) >= limits.sockets:
            self._close_if_empty(room)
            raise RateLimited("sockets", 30.0)
        try:
            room.enter(connection, sender)
        except ForeignClient:
            self._close_if_empty(room)
            raise
        connection.user = sender.user
        connection.user_name = sender.name
        connection.counted_as = client
        self._clients[client] = self._clients.get(client, 0) + 1
        return room

    def leave(self, connection: LiveConnection, room: ProjectRoom) -> None:
        room.leave(connection)
        client = connection.counted_as
        decrement(self._clients, client)
        self._close_if_empty(room)

    def update_rights(self, project: str) -> None:
        """Update the rights of connected clients after a change of members, links or `public`."""
        if (room := self._rooms.get(project)) is not None:
            room.update_rights()

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Disconnect all clients of a project that was deleted or cannot be served."""
        room = self._rooms.get(project)
        for connection in list(room.connections) if room else ():
            connection.session.goodbye(problem)
            connection.wake()

    async def stop(self) -> None:
        """Send all clients a goodbye message, wait briefly for them to close, and drop the rest."""
        if self._timer is not None:
            self._timer.cancel()
            await asyncio.wait([self._timer])
            self._timer = None
        for connection in self._connections:
            # Spread out the reconnects.
            connection.session.shut_down(round(self.settings.retry_after * random.uniform(0.5, 1.5), 2))
            connection.wake()
        deadline = asyncio.get_running_loop().time() + CLOSE_SECONDS
        while running := [each.task for each in self._connections if each.task is not None]:
            remaining = deadline - asyncio.get_running_loop().time()
            if remaining <= 0:
                break
            await asyncio.wait(running, timeout=remaining, return_when=asyncio.FIRST_COMPLETED)
        for connection in list(self._connections):
            connection.drop()

    def count(self, admit: AdmitMutation, answer: Outcome | ShareliteError) -> None:
        """Count the outcome of a mutation. Only rejections are logged, because a log line for every commit is too
        expensive."""
        if isinstance(answer, Outcome) and answer.rejection is None:
            (self.metrics.committed if answer.kind == "committed" else self.metrics.no_ops).inc()
            return
        rejection = answer.rejection if isinstance(answer, Outcome) else answer
        assert rejection is not None
        code = rejection.code
        self.metrics.mutations.labels(code).inc()
        level = logging.INFO if isinstance(answer, Outcome) else logging.DEBUG
        logger.log(level, "mutation rejected", extra={"mutation": f"{admit.id[0]}/{admit.id[1]}", "code": code})

    def _close_if_empty(self, room: ProjectRoom) -> None:
        if not room.connections and self._rooms.get(room.project.id) is room:
            self._close_room(room)

    def _close_room(self, room: ProjectRoom) -> None:
        del self._rooms[room.project.id]
        room.close()
        self.metrics.connected_projects.dec()

    async def _tick(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(1.0)
            now = loop.time()
            for connection in list(self._connections):
                connection.tick(now)
