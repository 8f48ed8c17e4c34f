"""Relays presence and signals between cluster nodes, so that clients see each other on all nodes (SPEC W3)."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from ...cluster.node_links import NodeLinks
from ...cluster.node_messages import NodeMessage
from ...sync.sessions.presence import PresenceForwarder, PresencePeer
from .project_room import ProjectRoom


class ClientPresence(Struct, frozen=True):
    """`state`: JSON; None if the client has left."""

    client: str
    by: PresencePeer
    state: bytes | None


class RelayPresence(NodeMessage[None], frozen=True):
    """The presence of some clients of the sender."""

    project: str
    clients: list[ClientPresence]


class RelaySignal(NodeMessage[None], frozen=True):
    """A signal of a client of the sender. `data` is JSON."""

    project: str
    client: str
    by: PresencePeer
    topic: str
    data: bytes


class ResendPresence(NodeMessage[None], frozen=True):
    """Send the presence of all your clients of a project."""

    project: str


class PresenceRelay:
    """Connects the websockets of this node with those of the other nodes. Nothing is stored or resent: only the newest
    state counts."""

    def __init__(self, links: NodeLinks, rooms: Mapping[str, ProjectRoom]) -> None:
        """`rooms`: the projects that clients of this node are connected to."""
        self._links = links
        self._rooms = rooms
        links.handle(RelayPresence, self._handle_presence)
        links.handle(RelaySignal, self._handle_signal)
        links.handle(ResendPresence, self._handle_resend)
        links.on_disconnect.append(self._on_disconnect)
        links.on_connect.append(self._on_connect)

    def forwarder(self, project: str) -> PresenceForwarder:
        self._links.notify_all(ResendPresence(project))
        return _NodeForwarder(self._links, project)

    async def _handle_presence(self, node: str, message: RelayPresence) -> None:
        if (room := self._rooms.get(message.project)) is not None:
            # A list instead of a generator: every state must be processed.
            if any([room.presence.publish_remote(node, each.client, each.by, each.state) for each in message.clients]):
                room.wake()

    async def _handle_signal(self, node: str, message: RelaySignal) -> None:
        if (room := self._rooms.get(message.project)) is not None:
            room.presence.signal_remote(message.client, message.by, message.topic, message.data)
            room.wake()

    async def _handle_resend(self, node: str, message: ResendPresence) -> None:
        if (room := self._rooms.get(message.project)) is not None:
            self._send_presence(node, room)

    def _on_disconnect(self, node: str) -> None:
        for room in list(self._rooms.values()):
            if room.presence.remove_node(node):
                room.wake()

    def _on_connect(self, node: str) -> None:
        """After a link was interrupted, both nodes exchange their presence again."""
        for room in list(self._rooms.values()):
            self._links.notify(node, ResendPresence(room.project.id))
            self._send_presence(node, room)

    def _send_presence(self, node: str, room: ProjectRoom) -> None:
        if present := room.presence.local_states():
            clients = [ClientPresence(client, by, state) for client, by, state in present]
            self._links.notify(node, RelayPresence(room.project.id, clients))


class _NodeForwarder:
    def __init__(self, links: NodeLinks, project: str) -> None:
        self._links = links
        self._project = project

    def presence(self, client: str, by: PresencePeer, state: bytes | None) -> None:
        self._links.notify_all(RelayPresence(self._project, [ClientPresence(client, by, state)]))

    def signal(self, client: str, by: PresencePeer, topic: str, data: bytes) -> None:
        self._links.notify_all(RelaySignal(self._project, client, by, topic, data))
