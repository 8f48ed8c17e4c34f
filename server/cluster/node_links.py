"""Requests and notifications between cluster nodes, over one websocket in each direction (SPEC K19).

The websocket carries TLS (peer_tls.py), in which a frame is msgpack (node_messages.py). Requests from one
node reach another in order. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any, ClassVar, TypeVar, cast

import msgspec
from msgspec import Raw
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import Server, ServerConnection, serve
from websockets.exceptions import ConnectionClosedOK, WebSocketException
from websockets.frames import CloseCode

from ..common.errors import NotProcessed, ShareliteError, TooLarge
from ..common.portable_error import PortableError
from ..common.tcp_keepalive import enable_keepalive
from .cluster_config import CannotListen
from .node_messages import (
    AnswerFrame,
    AnswerT,
    ErrorFrame,
    NodeMessage,
    RequestFrame,
    decode_answer,
    decode_reply,
    decode_request,
    request_frame,
)
from .peer_tls import MAX_HANDSHAKE_BYTES, ConnectionRejected, PeerCredentials, PeerSession
from .raft_port import Member

logger = logging.getLogger(__name__)

#: Largest frame in bytes. A mutation has at most 32 MiB as JSON (SPEC M15), and a short number such as `0.5` takes
#: more than twice as many bytes in a frame.
MAX_FRAME = 128 << 20
#: The same with the overhead of TLS, which is 22 bytes for each 16 KiB.
MAX_SEALED_FRAME = MAX_FRAME + (1 << 20)
HANDSHAKE_SECONDS = 5.0
CONNECT_SECONDS = 3.0
PING_SECONDS = 2.0
#: Seconds without a response until a link counts as lost, and seconds allowed for closing it.
DEAD_SECONDS = 4
CLOSE_SECONDS = 0.5
#: First and longest pause between connection attempts, in seconds.
MIN_RETRY_SECONDS = 0.05
MAX_RETRY_SECONDS = 1.0
#: Minimum seconds between log lines about unauthenticated connections, so that they cannot fill the disk.
REPORT_SECONDS = 10.0
#: Maximum unauthenticated connections; above it the oldest is closed.
MAX_UNAUTHENTICATED = 32
NOT_AUTHENTICATED = (
    "node %s: the process at its address does not belong to this cluster or has another key. Compare the cluster "
    "configurations and the cluster.key files of both nodes"
)

#: The code of an unexpected error. The request may have had an effect.
INTERNAL = "internal"

MessageT = TypeVar("MessageT", bound=NodeMessage[Any])
#: Handles a message: (sending node, message). Its exceptions reach the requesting node as RemoteError.
Handler = Callable[[str, MessageT], Awaitable[object]]


class Unreachable(NotProcessed):
    """The node cannot be reached, or the link broke before it answered. `was_sent`: the request may have been
    processed."""

    code = "unreachable"

    def __init__(self, node: str, was_sent: bool) -> None:
        self.node = node
        self.was_sent = was_sent

    def __str__(self) -> str:
        return f"node {self.node} {'did not answer' if self.was_sent else 'cannot be reached'}"


class NotReady(ShareliteError):
    """This node has not started yet, or runs an older release."""

    code = "not_ready"

    def __str__(self) -> str:
        return "this node is still starting, or runs an older release"


class RemoteError(ShareliteError):
    """An error reported by another node. `original`: from another shard, the error with its class."""

    def __init__(
        self, code: str, message: str, retry_after: float | None = None, original: PortableError | None = None
    ) -> None:
        self._original = original
        self.code = code
        self.message = message
        self.retry_after = retry_after

    def __str__(self) -> str:
        return self.message

    def as_original(self) -> ShareliteError:
        return self if self._original is None else self._original.error()


class LinkConnection:
    """The link to one other node, reconnected for as long as this node runs."""

    def __init__(
        self, credentials: PeerCredentials, node: str, address: str, on_connect: list[Callable[[str], None]]
    ) -> None:
        self.node = node
        self._credentials = credentials
        #: Used from the next connection attempt on.
        self.address = address
        self._on_connect = on_connect
        self.up = False
        #: Time of the last change between connected and disconnected.
        self.since = time.monotonic()
        #: Whether the last attempt failed because the other end did not authenticate as this node of this cluster.
        self.rejected = False
        #: Requests waiting for the connection, in order.
        self._connect_waiters: list[asyncio.Future[None]] = []
        self._last_request_id = 0
        self._pending: dict[int, asyncio.Future[Raw]] = {}
        self._outgoing: asyncio.Queue[bytes] = asyncio.Queue()
        self._task = asyncio.create_task(self._stay_connected())

    async def request(self, message: NodeMessage[AnswerT], seconds: float, answer_seconds: float | None) -> AnswerT:
        """Send a request and return its answer. Once it is sent, `answer_seconds` replaces the timeout `seconds`.
        Raises Unreachable, RemoteError, and TooLarge if the request cannot be sent."""
        was_sent = False
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(seconds) as timeout:
                if not self.up:
                    connected: asyncio.Future[None] = loop.create_future()
                    self._connect_waiters.append(connected)
                    try:
                        await connected  # `abandon` makes it raise Unreachable
                    finally:
                        self._connect_waiters.remove(connected)
                self._last_request_id += 1
                frame = _encode_frame(request_frame(self._last_request_id, message))
                answer = self._pending[self._last_request_id] = loop.create_future()
                was_sent = True
                if answer_seconds is not None:
                    timeout.reschedule(loop.time() + answer_seconds)
                self._outgoing.put_nowait(frame)
                return decode_answer(message, await answer)
        except TimeoutError:
            raise Unreachable(self.node, was_sent) from None
        except msgspec.DecodeError as problem:
            why = f"node {self.node} sent an invalid answer to {type(message).__name__}: {problem}"
            raise RemoteError(INTERNAL, why) from None

    def notify(self, message: NodeMessage[None]) -> None:
        """Send a notification if the node is connected."""
        if self.up:
            self._outgoing.put_nowait(_encode_frame(request_frame(None, message)))

    def abandon(self) -> None:
        """Fail all pending requests with Unreachable."""
        lost = self._pending
        self._pending = {}
        for was_sent, futures in ((True, list(lost.values())), (False, self._connect_waiters)):
            for future in futures:
                if not future.done():
                    future.set_exception(Unreachable(self.node, was_sent))

    async def close(self) -> None:
        self._task.cancel()
        with suppress(asyncio.CancelledError):
            await self._task

    async def _stay_connected(self) -> None:
        pause = MIN_RETRY_SECONDS
        while True:
            try:
                async with asyncio.timeout(CONNECT_SECONDS):
                    socket = await connect(f"ws://{self.address}/", **_OPTIONS)
                async with socket:
                    enable_keepalive(socket.transport.get_extra_info("socket"), DEAD_SECONDS)
                    session = PeerSession(self._credentials, Member(self.node, 0, "").id)
                    await _authenticate(socket, session)
                    pause = MIN_RETRY_SECONDS
                    self.rejected = False
                    await self._exchange(socket, session)
            except ConnectionRejected:
                if not self.rejected:
                    logger.warning(NOT_AUTHENTICATED, self.node)
                self.rejected = True
            except (OSError, TimeoutError, WebSocketException) as problem:
                logger.debug("node %s: %s", self.node, problem)
            except Exception:  # without this task, the node would stay unreachable until a restart
                logger.exception("the link to node %s failed, reconnecting", self.node)
            await asyncio.sleep(pause)
            pause = min(2 * pause, MAX_RETRY_SECONDS)

    async def _exchange(self, socket: ClientConnection, session: PeerSession) -> None:
        self._outgoing = asyncio.Queue()
        self.up = True
        self.since = time.monotonic()
        for caller in self._connect_waiters:
            if not caller.done():
                caller.set_result(None)
        for listener in self._on_connect:
            listener(self.node)
        sender = asyncio.create_task(_send_all(socket, session, self._outgoing))
        try:
            async for frame in socket:
                reply = decode_reply(_decrypt(session, frame))
                future = self._pending.pop(reply.number, None)
                if future is not None and not future.done():
                    if isinstance(reply, AnswerFrame):
                        future.set_result(reply.answer)
                    else:
                        future.set_exception(RemoteError(reply.code, reply.message, reply.retry_after))
        finally:
            self.up = False
            self.since = time.monotonic()
            sender.cancel()
            self.abandon()


class NodeLinks:
    """The links of this node and its request handlers. `on_disconnect` is called when another node disconnects,
    `on_connect` when this node has connected to it."""

    def __init__(self, key: bytes, cluster: str, me: str) -> None:
        self.me = me
        self._key = key
        self._cluster = cluster
        #: The type and the handler of each message, by name.
        self._handlers: dict[str, tuple[type[NodeMessage[Any]], Handler[Any]]] = {}
        self._links: dict[str, LinkConnection] = {}
        self._server: Server | None = None
        self._rejected_count = 0
        self._reported_at = -REPORT_SECONDS
        self._unauthenticated: dict[ServerConnection, None] = {}
        self.on_disconnect: list[Callable[[str], None]] = []
        self.on_connect: list[Callable[[str], None]] = []

    @cached_property
    def _credentials(self) -> PeerCredentials:
        """Created for the first link, so that a standalone server does not pay for a certificate."""
        return PeerCredentials(self._key, self._cluster, Member(self.me, 0, ""), "link", MAX_FRAME)

    def handle(self, message_type: type[MessageT], handler: Handler[MessageT]) -> None:
        """Register the handler for messages of this type. It returns the answer that the type declares."""
        self._handlers[message_type.__name__] = (message_type, handler)

    async def listen(self, address: str) -> None:
        """Listen on `host:port`. Raises CannotListen."""

        class IncomingLink(_IncomingConnection):
            unauthenticated = self._unauthenticated

        host, _, port = address.rpartition(":")
        try:
            self._server = await serve(
                self._serve, host.strip("[]"), int(port), create_connection=IncomingLink, **_OPTIONS
            )
        except OSError as problem:
            raise CannotListen("peer", address, problem) from None

    def connect(self, nodes: Mapping[str, str]) -> None:
        """Stay connected to exactly these nodes, given with their addresses. This node itself is ignored."""
        for node in set(self._links) - set(nodes):
            asyncio.ensure_future(self._links.pop(node).close())
        for node, address in nodes.items():
            if (link := self._links.get(node)) is not None:
                link.address = address
            elif node != self.me:
                self._links[node] = LinkConnection(self._credentials, node, address, self.on_connect)

    def nodes(self) -> list[str]:
        return list(self._links)

    def reachable(self) -> list[str]:
        return [node for node, link in self._links.items() if link.up]

    def rejected(self) -> list[str]:
        """Nodes at whose address a process answers that did not authenticate as that node of this cluster."""
        return sorted(node for node, link in self._links.items() if link.rejected and not link.up)

    def disconnected_for(self, nodes: Iterable[str]) -> float | None:
        """Seconds since the most recent loss of one of these nodes; None if all are connected."""
        now = time.monotonic()
        lost = [now - link.since for node in nodes if (link := self._links.get(node)) is not None and not link.up]
        return min(lost, default=None)

    async def request(
        self, node: str, message: NodeMessage[AnswerT], seconds: float = 10.0, answer_seconds: float | None = None
    ) -> AnswerT:
        """Send a request to a node; see `LinkConnection.request`. Raises Unreachable, RemoteError.

        This node handles its own requests directly, so errors of the handler propagate.
        """
        if node == self.me:
            _, handler = self._handlers[type(message).__name__]
            return cast(AnswerT, await handler(node, message))
        link = self._links.get(node)
        if link is None:
            raise Unreachable(node, False)
        return await link.request(message, seconds, answer_seconds)

    def abandon(self, node: str) -> None:
        """Fail all pending requests to a node."""
        if (link := self._links.get(node)) is not None:
            link.abandon()

    def notify(self, node: str, message: NodeMessage[None]) -> None:
        if (link := self._links.get(node)) is not None:
            link.notify(message)

    def notify_all(self, message: NodeMessage[None]) -> None:
        for link in self._links.values():
            link.notify(message)

    async def close(self) -> None:
        links = list(self._links.values())
        self._links = {}
        for link in links:
            await link.close()
        if self._server is not None:
            self._server.close()
            await self._server.wait_closed()

    async def _serve(self, socket: ServerConnection) -> None:
        enable_keepalive(socket.transport.get_extra_info("socket"), DEAD_SECONDS)
        session = PeerSession(self._credentials)
        try:
            node = await _authenticate(socket, session)
            self._unauthenticated.pop(socket, None)
        except (TimeoutError, WebSocketException, ConnectionRejected):
            self._rejected_count += 1
            if (now := time.monotonic()) > self._reported_at + REPORT_SECONDS:
                logger.warning(
                    "connections rejected because they did not authenticate: %d, most recently from %s",
                    self._rejected_count, (socket.remote_address or ("?",))[0],
                )  # fmt: skip
                self._reported_at = now
                self._rejected_count = 0
            return
        try:
            await self._receive(socket, node, session)
        except (WebSocketException, ConnectionRejected) as problem:
            logger.debug("node %s: %s", node, problem)
        finally:
            for listener in self.on_disconnect:
                listener(node)

    async def _receive(self, socket: ServerConnection, node: str, session: PeerSession) -> None:
        outgoing: asyncio.Queue[bytes] = asyncio.Queue()
        sender = asyncio.create_task(_send_all(socket, session, outgoing))
        running: set[asyncio.Task[None]] = set()
        try:
            async for frame in socket:
                request = decode_request(_decrypt(session, frame))
                # Tasks start in the order of their creation, so requests take effect in order.
                task = asyncio.create_task(self._handle_request(outgoing, node, request))
                running.add(task)
                task.add_done_callback(running.discard)
        finally:
            sender.cancel()

    async def _handle_request(self, outgoing: asyncio.Queue[bytes], node: str, request: RequestFrame) -> None:
        number = request.number or 0
        try:
            if request.name not in self._handlers:
                raise NotReady
            message_type, handler = self._handlers[request.name]
            answer = await handler(node, msgspec.msgpack.decode(request.message, type=message_type))
            frame = _encode_frame(AnswerFrame(number, Raw(msgspec.msgpack.encode(answer))))
        except ShareliteError as problem:
            frame = _encode_frame(ErrorFrame(number, problem.code, str(problem), problem.retry_after))
        except Exception:  # one failed request must not close the link for the others
            logger.exception("a request of node %s failed", node, extra={"request": request.name})
            frame = _encode_frame(ErrorFrame(number, INTERNAL, "internal error on the other node; see its log"))
        if request.number is not None:
            outgoing.put_nowait(frame)


class _IncomingConnection(ServerConnection):
    """An incoming connection. `unauthenticated` holds the ones that have not authenticated yet, oldest first."""

    unauthenticated: ClassVar[dict[ServerConnection, None]]

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.unauthenticated[self] = None
        while len(self.unauthenticated) > MAX_UNAUTHENTICATED:
            oldest = next(iter(self.unauthenticated))
            del self.unauthenticated[oldest]
            oldest.transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self.unauthenticated.pop(self, None)
        super().connection_lost(exc)


_OPTIONS: dict[str, Any] = {
    "compression": None,
    "max_size": MAX_HANDSHAKE_BYTES,
    "ping_interval": PING_SECONDS,
    "ping_timeout": DEAD_SECONDS,
    "close_timeout": CLOSE_SECONDS,
}


async def _authenticate(socket: ClientConnection | ServerConnection, session: PeerSession) -> str:
    """Authenticate both ends, and return the name of the other node. Raises ConnectionRejected."""
    try:
        async with asyncio.timeout(HANDSHAKE_SECONDS):
            while session.peer is None:
                if handshake := session.handshake_bytes():
                    await socket.send(handshake)
                session.receive(await socket.recv(decode=False))
            socket.protocol.max_message_size = MAX_SEALED_FRAME
            if greeting := session.handshake_bytes():
                await socket.send(greeting)
    except ConnectionClosedOK as closed:
        if closed.rcvd is not None and closed.rcvd.code == CloseCode.NORMAL_CLOSURE:
            raise ConnectionRejected("the other node rejected this one") from None
        raise
    return session.peer.node


async def _send_all(
    socket: ClientConnection | ServerConnection, session: PeerSession, outgoing: asyncio.Queue[bytes]
) -> None:
    with suppress(WebSocketException):
        while True:
            await socket.send(session.seal(await outgoing.get()))


def _encode_frame(content: RequestFrame | AnswerFrame | ErrorFrame) -> bytes:
    """Raises TooLarge, because the other node would close the link, on which other requests wait."""
    frame = msgspec.msgpack.encode(content)
    if len(frame) > MAX_FRAME:
        raise TooLarge("the message to another node", len(frame), MAX_FRAME)
    return frame


def _decrypt(session: PeerSession, frame: str | bytes) -> bytes:
    """Decrypt a frame. Raises ConnectionRejected."""
    if isinstance(frame, str) or len(messages := session.receive(frame)) != 1:
        raise ConnectionRejected("a websocket message must hold exactly one frame")
    return messages[0]
