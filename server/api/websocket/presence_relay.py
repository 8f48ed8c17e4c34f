"""Relays presence and signals between cluster nodes, so that clients see each other on all nodes (SPEC K63)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import astuple

from ...cluster.node_links import NodeLinks
from ...sync.presence import PresenceForwarder
from ...sync.session_messages import Sender
from .project_room import ProjectRoom


class PresenceRelay:
    """Connects the websockets of this node with those of the other nodes. Nothing is stored or resent: only the newest
    state counts."""

    def __init__(self, links: NodeLinks, rooms: Mapping[str, ProjectRoom]) -> None:
        """`rooms`: the projects that clients of this node are connected to."""
        self._links = links
        self._rooms = rooms
        links.handle("presence", self._handle_presence)
        links.handle("signal", self._handle_signal)
        links.handle("who", self._handle_who)
        links.on_disconnect.append(self._on_disconnect)
        links.on_connect.append(self._on_connect)

    def forwarder(self, project: str) -> PresenceForwarder:
        self._links.notify_all("who", project)
        return _NodeForwarder(self._links, project)

    async def _handle_presence(self, node: str, content: Any) -> None:
        project, peers = content
        if (room := self._rooms.get(project)) is not None:
            # A list instead of a generator: every state must be processed.
            if any([room.presence.publish_remote(node, client, _sender(by), state) for client, by, state in peers]):
                room.wake()

    async def _handle_signal(self, node: str, content: Any) -> None:
        project, client, by, topic, data = content
        if (room := self._rooms.get(project)) is not None:
            room.presence.signal_remote(client, _sender(by), topic, data)
            room.wake()

    async def _handle_who(self, node: str, project: Any) -> None:
        if (room := self._rooms.get(project)) is not None:
            self._send_presence(node, room)

    def _on_disconnect(self, node: str) -> None:
        for room in list(self._rooms.values()):
            if room.presence.remove_node(node):
                room.wake()

    def _on_connect(self, node: str) -> None:
        """After a link was interrupted, both nodes exchange their presence again."""
        for room in list(self._rooms.values()):
            self._links.notify(node, "who", room.project.id)
            self._send_presence(node, room)

    def _send_presence(self, node: str, room: ProjectRoom) -> None:
        if present := room.presence.local_states():
            peers = [[client, astuple(by), state] for client, by, state in present]
            self._links.notify(node, "presence", [room.project.id, peers])


def _sender(by: Any) -> Sender:
    user, role, edits = by
    return Sender(user, role, tuple(edits))


class _NodeForwarder:
    def __init__(self, links: NodeLinks, project: str) -> None:
        self._links = links
        self._project = project

    def presence(self, client: str, by: Sender, state: bytes | None) -> None:
        self._links.notify_all("presence", [self._project, [[client, astuple(by), state]]])

    def signal(self, client: str, by: Sender, topic: str, data: bytes) -> None:
        self._links.notify_all("signal", [self._project, client, astuple(by), topic, data])
