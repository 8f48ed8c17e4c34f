"""Runs a router on a listening socket."""

from __future__ import annotations

import asyncio
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from ..cluster.cluster_config import is_loopback
from ..common.connection_limit import BACKLOG, STOP_SECONDS, ConnectionLimit
from ..common.errors import ShareliteError
from ..config import Limits
from ..platforms import system
from ..shards.shard_table import ShardTable
from .client_connection import ClientConnection
from .node_chooser import NodeChooser
from .shard_node import NO_AUTHENTICATION, RouterTiming
from .trusted_proxies import TrustedProxies


class ShardWithoutKeys(ShareliteError):
    def __init__(self, host: str, shard: int) -> None:
        self.message = (
            f"--host {host} accepts remote connections, which requires --keys, but shard {shard} runs without; "
            "see `sharelite token --help`"
        )


class Router:
    """`listener` is bound, and is closed at the end. Of `limits`, it uses `connections`, `connection_buffers` and
    `header`."""

    def __init__(
        self,
        table: ShardTable,
        listener: socket.socket,
        limits: Limits | None = None,
        proxies: TrustedProxies | None = None,
        timing: RouterTiming | None = None,
    ) -> None:
        self._listener = listener
        self._host: str = listener.getsockname()[0]
        self.limits = limits or Limits()
        self.proxies = proxies or TrustedProxies.from_environment()
        # A client needs a second file for its connection to the shard, and some of those stay open without one.
        self._max_clients = min(self.limits.connections, system.open_file_limit() // 3)
        self.limit = ConnectionLimit(self._max_clients, self.limits.connection_buffers)
        self.nodes = NodeChooser(table, timing or RouterTiming(), not is_loopback(self._host), self._max_waiting)
        self.clients: set[ClientConnection] = set()
        self.requests = 0
        #: The router's own error responses, by code.
        self.errors = Counter[str]()

    def _max_waiting(self) -> int:
        """As many as there is still room for, so that a stuck shard leaves connections for the others."""
        return max(self._max_clients - len(self.clients), self._max_clients // 100, 1)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Serve during the block, also if shards are down. Then let requests finish. Raises ShardWithoutKeys."""
        async with AsyncExitStack() as stack:
            stack.enter_context(self._listener)
            stack.push_async_callback(self.nodes.close)
            await self.nodes.start()
            for node in self.nodes.all_nodes():
                if node.problem == NO_AUTHENTICATION:
                    raise ShardWithoutKeys(self._host, node.shard)
            loop = asyncio.get_running_loop()
            server = await loop.create_server(lambda: ClientConnection(self), sock=self._listener, backlog=BACKLOG)
            checks = asyncio.create_task(self._check_regularly())
            stack.callback(checks.cancel)
            stack.push_async_callback(self._disconnect_clients)
            stack.callback(server.close)
            yield

    async def _check_regularly(self) -> None:
        while True:
            await asyncio.sleep(self.nodes.timing.check)
            now = time.monotonic()
            for client in list(self.clients):
                client.check(now)
            await self.nodes.check()

    async def _disconnect_clients(self) -> None:
        until = time.monotonic() + STOP_SECONDS
        while True:
            for client in list(self.clients):
                if time.monotonic() < until:
                    client.stop()
                else:
                    client.abort()
            await asyncio.sleep(0.05)
            if not self.clients:
                return
