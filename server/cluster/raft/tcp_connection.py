"""A non-blocking TCP connection with a send buffer."""

from __future__ import annotations

import socket
from collections import deque
from collections.abc import Callable

from ...common.tcp_keepalive import enable_keepalive
from ...platforms import system
from ..cluster_config import CannotListen
from .message_guard import SafetyViolation
from .poller import READ, WRITE, Poller

#: Bytes per read before authentication, and per event.
HANDSHAKE_CHUNK = 2 << 10
MAX_READ = 1 << 20


class TcpConnection:
    """`on_bytes` gets the received bytes. If it raises, or the connection ends, the connection is closed and
    `on_closed` is called once."""

    def __init__(
        self,
        poller: Poller,
        sock: socket.socket,
        on_bytes: Callable[[bytes], None],
        on_closed: Callable[[Exception | None], None],
    ) -> None:
        self._poller = poller
        self._sock = sock
        self._on_bytes = on_bytes
        self._on_closed = on_closed
        self._sending: deque[memoryview] = deque()
        self.queued_bytes = 0
        self.connected = False
        self.closed = False
        self.read_size = HANDSHAKE_CHUNK
        self._poll_mask = 0
        self._subscribe(READ | WRITE)

    def send(self, data: bytes) -> None:
        """Send as much as the socket accepts now, and the rest later."""
        if self.closed:
            return
        self._sending.append(memoryview(data))
        self.queued_bytes += len(data)
        if self.connected:
            self._write()

    def close(self, why: Exception | None = None) -> None:
        if not self.closed:
            self.closed = True
            self._poller.unsubscribe(self._sock.fileno())
            self._sock.close()
            self._sending.clear()
            self._on_closed(why)

    def _on_socket_event(self, _: int, events: int) -> None:
        if self.closed:
            return
        try:
            if events & WRITE or not self.connected:
                if not self.connected and (problem := self._sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)):
                    raise OSError(problem, "no connection")
                self.connected = True
                self._write()
            if events & READ and not self.closed:
                self._read()
        except SafetyViolation:  # the fault is in this node, not in the connection
            raise
        except Exception as error:  # any other error ends only this connection
            self.close(error)

    def _write(self) -> None:
        try:
            while self._sending:
                sent = self._sock.send(self._sending[0])
                self.queued_bytes -= sent
                if sent < len(self._sending[0]):
                    self._sending[0] = self._sending[0][sent:]
                    break
                self._sending.popleft()
        except (BlockingIOError, InterruptedError):
            pass
        except OSError as problem:
            self.close(problem)
            return
        self._subscribe(READ | (WRITE if self._sending else 0))

    def _read(self) -> None:
        received = 0
        while received < MAX_READ and not self.closed:
            try:
                data = self._sock.recv(self.read_size)
            except (BlockingIOError, InterruptedError):
                return
            if not data:
                self.close()
                return
            received += len(data)
            self._on_bytes(data)
            if len(data) < self.read_size:
                return

    def _subscribe(self, mask: int) -> None:
        if mask != self._poll_mask and not self.closed:
            self._poll_mask = mask
            self._poller.subscribe(self._sock.fileno(), self._on_socket_event, mask)


def listening_socket(address: str) -> socket.socket:
    """A socket listening on exactly this `host:port`. Raises CannotListen."""
    host, _, port = address.rpartition(":")
    try:
        family, _, _, _, found = socket.getaddrinfo(host.strip("[]"), int(port), type=socket.SOCK_STREAM)[0]
        sock = socket.socket(family, socket.SOCK_STREAM)
    except OSError as problem:
        raise CannotListen("raft", address, problem) from None
    try:
        system.set_address_reuse(sock)
        sock.bind(found)
        sock.listen(64)
        sock.setblocking(False)
    except OSError as problem:
        sock.close()
        raise CannotListen("raft", address, problem) from None
    return sock


def configure_socket(sock: socket.socket) -> None:
    """Make a socket non-blocking, disable Nagle's algorithm, and detect dead connections within seconds."""
    sock.setblocking(False)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    enable_keepalive(sock, 2)
