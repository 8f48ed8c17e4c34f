"""Limits the connections of a server or router, so that they cannot take all its files and memory (SPEC W10)."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv6Address, IPv6Network

#: Length of the accept queue.
BACKLOG = 2048
#: Time limit for receiving the head of a connection's first request.
HEAD_SECONDS = 10.0
#: Time between a response and the head of the next request.
KEEP_ALIVE_SECONDS = 30
#: A client that reads nothing of a response for this long is disconnected.
UNREAD_SECONDS = 60.0
#: Time for a client to read the remaining data after a websocket was closed or a request refused.
LINGER_SECONDS = 5.0
#: Time for requests to finish when the process stops.
STOP_SECONDS = 10
#: Smaller buffers are not counted.
SMALL_BYTES = 16 << 10
#: Beyond the limit, connections are closed until this part of it is used, so that this is rarely necessary.
TARGET = 0.9


class _Origin:
    """The connections of one address, each kind in the order in which they became so."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.idle: dict[asyncio.Transport, None] = {}
        self.busy: dict[asyncio.Transport, None] = {}

    def __len__(self) -> int:
        return len(self.idle) + len(self.busy)


class ConnectionLimit:
    """Beyond the limit, the address with the most connections loses one.

    There is no fixed limit for an address, because all clients of a proxy have the same.
    """

    def __init__(self, limit: int, max_bytes: int) -> None:
        self._limit = limit
        self._max_bytes = max_bytes
        #: The bytes that each connection held when it was last measured, and the function that measures them.
        self._buffers: dict[asyncio.Transport, tuple[int, Callable[[], int]]] = {}
        self._bytes = 0
        self._origins: dict[str, _Origin] = {}
        self._origin_of: dict[asyncio.Transport, _Origin] = {}

    def add(self, transport: asyncio.Transport, address: str) -> None:
        """Count a new connection. This may abort it, or another one."""
        origin = self._enter(transport, _origin_name(address))
        origin.idle[transport] = None
        if len(self._origin_of) > self._limit:
            largest = max(origin, *self._origins.values(), key=len)
            surplus = next(iter(largest.idle)) if largest.idle else next(reversed(largest.busy))
            self.remove(surplus)
            surplus.abort()

    def set_address(self, transport: asyncio.Transport, address: str) -> None:
        """Count a router's connection for the client whose request it carries."""
        name = _origin_name(address)
        if transport in self._origin_of and self._origin_of[transport].name != name:
            self._leave(transport)
            self._enter(transport, name).busy[transport] = None

    def set_busy(self, transport: asyncio.Transport, is_busy: bool) -> None:
        """A busy connection has a request in progress, or is a websocket."""
        if (origin := self._origin_of.get(transport)) is not None:
            (origin.idle if is_busy else origin.busy).pop(transport, None)
            (origin.busy if is_busy else origin.idle)[transport] = None

    def count_buffers(self, transport: asyncio.Transport, measure: Callable[[], int]) -> None:
        """Call this when the buffers of a connection have grown. This may abort it, or others."""
        self._measure(transport, measure)
        if self._bytes > self._max_bytes:
            for each, (_, function) in list(self._buffers.items()):  # buffers shrink without notice
                self._measure(each, function)
            self._abort_largest()

    def _measure(self, transport: asyncio.Transport, measure: Callable[[], int]) -> None:
        self._forget_buffers(transport)
        if (size := measure()) > SMALL_BYTES and transport in self._origin_of:
            self._buffers[transport] = size, measure
            self._bytes += size

    def _forget_buffers(self, transport: asyncio.Transport) -> None:
        if transport in self._buffers:
            self._bytes -= self._buffers.pop(transport)[0]

    def _abort_largest(self) -> None:
        """The address that holds the most loses its largest connection, until enough memory is free."""
        held = Counter[str]()
        transports = defaultdict[str, list[asyncio.Transport]](list)
        for transport, (size, _) in sorted(self._buffers.items(), key=lambda item: item[1][0]):
            name = self._origin_of[transport].name
            held[name] += size
            transports[name].append(transport)
        while self._bytes > TARGET * self._max_bytes:
            name = max(held, key=held.__getitem__)
            surplus = transports[name].pop()
            held[name] -= self._buffers[surplus][0]
            self.remove(surplus)
            surplus.abort()

    def remove(self, transport: asyncio.Transport) -> None:
        self._forget_buffers(transport)
        self._leave(transport)

    def _enter(self, transport: asyncio.Transport, name: str) -> _Origin:
        origin = self._origin_of[transport] = self._origins.setdefault(name, _Origin(name))
        return origin

    def _leave(self, transport: asyncio.Transport) -> None:
        if (origin := self._origin_of.pop(transport, None)) is not None:
            origin.idle.pop(transport, None)
            origin.busy.pop(transport, None)
            if not origin:
                del self._origins[origin.name]


@lru_cache(4096)
def _origin_name(address: str) -> str:
    """One subscriber has a whole /64 network of IPv6 addresses. An IPv4 client of an IPv6 socket is `::ffff:1.2.3.4`.
    A proxy can name a client by other text than an address."""
    if ":" in address and "." not in address:
        with suppress(ValueError):
            return str(IPv6Network((IPv6Address(address).packed, 64), strict=False))
    return address
