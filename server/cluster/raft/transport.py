"""TCP connections between the Raft processes of a cluster.

Each node sends on the connections it opened and receives on the ones others opened. Messages are msgpack in TLS
(peer_tls.py), delivered completely and in order per connection. Messages lost with a connection are sent again
by Raft. An unauthenticated connection is limited to a small handshake and one second.
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass

import msgpack

from ...processes.child_process import READ_BYTES
from ..peer_tls import ConnectionRejected, PeerCredentials, PeerSession
from ..raft_port import Member
from .message_guard import Message
from .poller import READ, Poller
from .tcp_connection import TcpConnection, configure_socket, listening_socket

logger = logging.getLogger(__name__)

#: Seconds for the handshake, between connection attempts, and without progress until a connection counts as dead.
HANDSHAKE_SECONDS = 1.0
RETRY_SECONDS = 0.2
DEAD_SECONDS = 2.0
#: Bytes waiting for one peer above which no more entries are sent, and above which the connection is closed.
CONGESTED_BYTES = 1 << 20
MAX_QUEUED_BYTES = 16 << 20
#: Maximum unauthenticated connections, above which the oldest is closed. Maximum authenticated nodes that are not known
#: as members, and seconds of silence after which they get no more answers.
MAX_UNAUTHENTICATED = 32
MAX_NON_MEMBERS = 16
NON_MEMBER_SECONDS = 5.0


@dataclass(slots=True, eq=False)
class OutgoingConnection:
    """A connection that this node opened."""

    member: Member
    connection: TcpConnection
    session: PeerSession
    since: float
    progressed_at: float
    up: bool = False
    last_queued_bytes: int = 0


@dataclass(slots=True, eq=False)
class IncomingConnection:
    """A connection that another node opened. `peer` is set when it is authenticated."""

    connection: TcpConnection
    session: PeerSession
    since: float
    peer: Member | None = None
    last_received: float = 0.0


class Transport:
    """Runs on one thread, driven by the poller and `tick`. Implements PeerLinks."""

    def __init__(self, credentials: PeerCredentials, poller: Poller, now: Callable[[], float]) -> None:
        """Starts to listen immediately, on exactly this node's address. Raises CannotListen."""
        self._credentials = credentials
        self._poller = poller
        self._now = now
        self._members: dict[str, Member] = {}
        self._out: dict[str, OutgoingConnection] = {}
        self._in: list[IncomingConnection] = []
        self._retry_at: dict[str, float] = {}
        #: The highest authenticated incarnation of each node, by node id.
        self.incarnations: dict[str, int] = {}
        self._lookups: dict[str, Future[list[tuple[int, tuple[str, int]]]]] = {}
        self._resolver = ThreadPoolExecutor(1, "resolver")
        self.rejected = 0
        self._listener = listening_socket(credentials.me.address)
        self.address: tuple[str, int] = self._listener.getsockname()[:2]
        poller.subscribe(self._listener.fileno(), self._accept, READ)

    def attach(
        self,
        on_message: Callable[[str, object], None],
        on_up: Callable[[str], None],
        on_down: Callable[[str], None],
    ) -> None:
        self._on_message = on_message
        self._on_up = on_up
        self._on_down = on_down

    def send(self, peer: str, message: Message) -> None:
        out = self._out.get(peer)
        if out is None or not out.up:
            return
        out.connection.send(out.session.seal(msgpack.packb(message)))
        if out.connection.queued_bytes > MAX_QUEUED_BYTES:
            out.connection.close(ConnectionRejected(f"{out.connection.queued_bytes:,} bytes are waiting for {peer}"))

    def is_congested(self, peer: str) -> bool:
        out = self._out.get(peer)
        return out is not None and out.connection.queued_bytes > CONGESTED_BYTES

    def set_members(self, members: tuple[Member, ...]) -> None:
        self._members = {member.id: member for member in members}
        self._close_unused()

    def tick(self) -> None:
        """Open missing connections and close those that make no progress."""
        now = self._now()
        self._close_unused()
        for peer, member in self._peers().items():
            if peer not in self._out and self._retry_at.get(peer, 0.0) <= now:
                self._retry_at[peer] = now + RETRY_SECONDS
                self._connect(member)
        for out in list(self._out.values()):
            if not out.connection.queued_bytes or out.connection.queued_bytes != out.last_queued_bytes:
                out.last_queued_bytes = out.connection.queued_bytes
                out.progressed_at = now
            if (not out.up and now - out.since > HANDSHAKE_SECONDS) or now - out.progressed_at > DEAD_SECONDS:
                out.connection.close(ConnectionRejected("no progress"))
        for incoming in list(self._in):
            if incoming.peer is None and now - incoming.since > HANDSHAKE_SECONDS:
                incoming.connection.close(ConnectionRejected("no handshake in time"))

    def close(self) -> None:
        self._poller.unsubscribe(self._listener.fileno())
        self._listener.close()
        ends: list[OutgoingConnection | IncomingConnection] = [*self._out.values(), *self._in]
        for end in ends:
            end.connection.close()
        self._resolver.shutdown(wait=False, cancel_futures=True)

    def _peers(self) -> dict[str, Member]:
        return {**self._non_members(), **self._members}

    def _non_members(self) -> dict[str, Member]:
        """Authenticated nodes that are not known as members, such as a new leader that needs this node's answers."""
        since = self._now() - NON_MEMBER_SECONDS
        found = [incoming.peer for incoming in self._in if incoming.peer is not None and incoming.last_received > since]
        return {peer.id: peer for peer in found if peer.id not in self._members}

    def _close_unused(self) -> None:
        """Close connections to nodes that are not members and have been silent."""
        peers = self._peers()
        for peer in [peer for peer in self._out if peer not in peers]:
            self._out[peer].connection.close()

    # Outgoing connections

    def _connect(self, member: Member) -> None:
        found = self._resolve(member.address)
        if not found:
            return
        family, address = found[0]
        try:
            with ExitStack() as on_failure:
                sock = on_failure.enter_context(socket.socket(family, socket.SOCK_STREAM))
                configure_socket(sock)
                sock.connect_ex(address)
                on_failure.pop_all()
        except OSError as problem:
            logger.debug("cannot connect to node %s: %s", member.id, problem)
            return
        session = PeerSession(self._credentials, member.id)
        connection = TcpConnection(
            self._poller,
            sock,
            lambda data: self._on_outgoing_data(out, data),
            lambda why: self._on_outgoing_closed(out, why),
        )
        out = self._out[member.id] = OutgoingConnection(member, connection, session, self._now(), self._now())
        connection.send(session.handshake_bytes())

    def _on_outgoing_data(self, out: OutgoingConnection, data: bytes) -> None:
        if out.up:
            raise ConnectionRejected("the other end sends data on a connection in the wrong direction")
        out.session.receive(data)
        if answer := out.session.handshake_bytes():
            out.connection.send(answer)
        if out.session.peer is not None:
            out.up = True
            self._on_up(out.member.id)

    def _on_outgoing_closed(self, out: OutgoingConnection, why: Exception | None) -> None:
        if self._out.get(out.member.id) is out:
            del self._out[out.member.id]
        if out.up:
            logger.info("lost the connection to node %s: %s", out.member.id, why or "closed by that node")
            self._on_down(out.member.id)

    def _resolve(self, address: str) -> list[tuple[int, tuple[str, int]]]:
        """Numeric addresses are returned immediately; names are resolved on another thread at every attempt."""
        host, _, port = address.rpartition(":")
        host = host.strip("[]")
        try:
            return _addresses(host, int(port), socket.AI_NUMERICHOST)
        except OSError:
            pass
        lookup = self._lookups.get(address)
        if lookup is None or lookup.done():
            self._lookups[address] = self._resolver.submit(_addresses, host, int(port), 0)
        return lookup.result() if lookup is not None and lookup.done() and lookup.exception() is None else []

    # Incoming connections

    def _accept(self, _: int, events: int) -> None:
        try:
            with ExitStack() as on_failure:
                sock = on_failure.enter_context(self._listener.accept()[0])
                configure_socket(sock)  # fails on macOS if the connection has been reset
                on_failure.pop_all()
        except OSError:
            return
        unauthenticated = [incoming for incoming in self._in if incoming.peer is None]
        if len(unauthenticated) >= MAX_UNAUTHENTICATED:
            unauthenticated[0].connection.close(ConnectionRejected("too many unauthenticated connections"))
        connection = TcpConnection(
            self._poller,
            sock,
            lambda data: self._on_incoming_data(incoming, data),
            lambda why: self._on_incoming_closed(incoming, why),
        )
        connection.connected = True
        incoming = IncomingConnection(connection, PeerSession(self._credentials), self._now())
        self._in.append(incoming)

    def _on_incoming_data(self, incoming: IncomingConnection, data: bytes) -> None:
        messages = incoming.session.receive(data)
        if incoming.peer is None:
            if answer := incoming.session.handshake_bytes():
                incoming.connection.send(answer)
            if (peer := incoming.session.peer) is None:
                return
            for former in [former for former in self._in if former.peer and former.peer.id == peer.id]:
                former.connection.close()  # a node has one connection
            incoming.connection.read_size = READ_BYTES
            incoming.peer = peer
            incoming.last_received = self._now()
            self.incarnations[peer.node] = max(peer.incarnation, self.incarnations.get(peer.node, 0))
            if len(self._non_members()) > MAX_NON_MEMBERS:
                raise ConnectionRejected("too many nodes that are not members")
        for message in messages:
            if incoming.connection.closed:
                return
            incoming.last_received = self._now()
            self._on_message(incoming.peer.id, msgpack.unpackb(message))

    def _on_incoming_closed(self, incoming: IncomingConnection, why: Exception | None) -> None:
        self._in.remove(incoming)
        if incoming.peer is None:
            self.rejected += 1
            logger.debug("%s", why or "an unauthenticated connection was closed")
            return
        if why is not None:
            logger.warning("connection from node %s: %s", incoming.peer.id, why)


def _addresses(host: str, port: int, flags: int) -> list[tuple[int, tuple[str, int]]]:
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=flags)
    return [(family, address) for family, _, _, _, address in found]  # type: ignore[misc]
