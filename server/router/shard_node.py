"""One URL of the shard table: whether the right server answers there, and the connections to it."""

from __future__ import annotations

import asyncio
import hmac
import logging
import secrets
import time
from collections.abc import Callable
from typing import Protocol, cast
from urllib.parse import urlsplit

from msgspec import Struct

from ..common.errors import ShareliteError, Unavailable
from ..common.single_flight import SingleFlight
from ..shards.router_trust import NodeState, ProbeNode, node_proof
from ..shards.shard_client import NoAnswer, ShardClient

logger = logging.getLogger(__name__)
#: Far less than servers keep idle connections, so that a request rarely meets one that is being closed.
IDLE_SECONDS = 3.0
MAX_IDLE = 256
MIN_PROBE_INTERVAL = 0.1
#: After this many probes in a row without an answer in time, a node counts as down, and its connections are closed.
MAX_TIMEOUTS = 2
SILENT = "it does not answer"
NO_AUTHENTICATION = "it runs without --keys, and this router accepts remote connections"


class RouterTiming(Struct, frozen=True):
    """In seconds."""

    #: Between two probes of a node, and between two checks of the time limits of connections.
    check: float = 2.0
    #: For the answer to a probe, and for opening a connection.
    answer: float = 5.0
    #: How long a request waits for a slot that is moving.
    move: float = 3.0


class NodeListener(Protocol):
    """The user of a connection to a node."""

    def shard_sent(self, data: bytes) -> None: ...
    def shard_closed(self) -> None: ...
    def shard_is_full(self, is_full: bool) -> None: ...


class NodeConnection(asyncio.Protocol):
    """It carries one request at a time, or a websocket."""

    transport: asyncio.Transport

    def __init__(self, node: ShardNode) -> None:
        self.node = node
        self.listener: NodeListener | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.node.connections.add(self)

    def data_received(self, data: bytes) -> None:
        if self.listener is None:
            self.transport.abort()
        else:
            self.listener.shard_sent(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self.node.connections.discard(self)
        self.node.idle.pop(self, None)
        if self.listener is not None:
            self.listener.shard_closed()

    def pause_writing(self) -> None:
        if self.listener is not None:
            self.listener.shard_is_full(True)

    def resume_writing(self) -> None:
        if self.listener is not None:
            self.listener.shard_is_full(False)


class ShardNode:
    """`on_change` is called after each probe, and when a connection cannot be opened."""

    def __init__(
        self,
        shard: int,
        url: str,
        client: ShardClient,
        timing: RouterTiming,
        needs_authentication: bool,
        on_change: Callable[[int], None],
    ) -> None:
        self.shard = shard
        self.url = url
        self._client = client
        self._timing = timing
        self._needs_authentication = needs_authentication
        self._on_change = on_change
        #: Why it gets no requests. Clients see this, so it names no address.
        self.problem: str | None = "it has not answered yet"
        self.probes = SingleFlight(self._probe, lambda: MIN_PROBE_INTERVAL)
        self.timeouts = 0
        self.connections: set[NodeConnection] = set()
        #: With the time of their last use, the oldest first.
        self.idle: dict[NodeConnection, float] = {}
        self._is_leading = False
        self._answered_at = 0.0

    @property
    def rank(self) -> tuple[bool, bool, float]:
        """The highest is best. Followers would forward writes to the leader. Without one, the nodes take turns."""
        return not self.timeouts, self._is_leading, self._answered_at

    @property
    def is_late(self) -> bool:
        """Whether the answer to a probe is overdue."""
        return time.monotonic() - self._answered_at > 1.5 * self._timing.check

    def take_idle(self) -> NodeConnection | None:
        while self.idle:
            connection, since = self.idle.popitem()
            if time.monotonic() - since < IDLE_SECONDS and not connection.transport.is_closing():
                return connection
            connection.transport.abort()
        return None

    def put_idle(self, connection: NodeConnection) -> None:
        if self.problem is None and len(self.idle) < MAX_IDLE:
            self.idle[connection] = time.monotonic()
        else:
            connection.transport.abort()

    def close_idle(self, seconds: float = IDLE_SECONDS) -> None:
        for connection, since in list(self.idle.items()):
            if time.monotonic() - since >= seconds:
                connection.transport.abort()

    def disconnect(self) -> None:
        for connection in list(self.connections):
            connection.transport.abort()

    async def connect(self) -> NodeConnection | None:
        """None if that fails."""
        url = urlsplit(self.url)
        tls = self._client.tls if url.scheme == "https" else None
        try:
            async with asyncio.timeout(self._timing.answer):
                transport, connection = await asyncio.get_running_loop().create_connection(
                    lambda: NodeConnection(self), url.hostname or "", url.port or (443 if tls else 80), ssl=tls
                )
        except OSError as problem:
            self._set_problem(SILENT, str(problem) or type(problem).__name__)
            return None
        return None if transport.is_closing() else connection

    async def _probe(self) -> None:
        try:
            state = await self._fetch_state()
        except ShareliteError as problem:
            why = problem.why if isinstance(problem, Unavailable) else str(problem)
            self.timeouts = self.timeouts + 1 if isinstance(problem, NoAnswer) and problem.is_timeout else 0
            if 0 < self.timeouts < MAX_TIMEOUTS:  # it may only be busy, so it still serves if no other node can
                self._on_change(self.shard)
                return
            self._set_problem(SILENT if isinstance(problem, NoAnswer) else why, why)
            if self.timeouts:
                self.disconnect()
        else:
            if self.problem is not None:
                logger.info("shard %d answers at %s", self.shard, self.url)
            self.problem = None
            self.timeouts = 0
            self._is_leading = state.is_leading
            self._answered_at = time.monotonic()
            self._on_change(self.shard)

    async def _fetch_state(self) -> NodeState:
        nonce = secrets.token_bytes(16)
        state = await self._client.request_node(self.shard, self.url, ProbeNode(nonce), self._timing.answer)
        if not hmac.compare_digest(state.proof, node_proof(self._client.table.key, self.shard, nonce)):
            raise Unavailable("it does not have the key of the shard table")
        if self._needs_authentication and not state.has_authentication:
            raise Unavailable(NO_AUTHENTICATION)
        return state

    def _set_problem(self, problem: str, details: str) -> None:
        if problem != self.problem:
            logger.warning("shard %d is unavailable at %s: %s", self.shard, self.url, details)
        self.problem = problem
        self.close_idle(0)
        self._on_change(self.shard)
