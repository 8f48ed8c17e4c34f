"""Limits the connections of a server, so that they leave file descriptors for projects (SPEC W760)."""

from __future__ import annotations

import asyncio
from ipaddress import IPv6Address, IPv6Network

MAX_CONNECTIONS = 20_000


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

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._origins: dict[str, _Origin] = {}
        self._origin_of: dict[asyncio.Transport, _Origin] = {}

    def add(self, transport: asyncio.Transport, address: str) -> None:
        """Count a new connection. This may abort it, or another one."""
        name = str(IPv6Network((IPv6Address(address).packed, 64), strict=False)) if _is_ipv6(address) else address
        origin = self._origin_of[transport] = self._origins.setdefault(name, _Origin(name))
        origin.idle[transport] = None
        if len(self._origin_of) > self._limit:
            largest = max(origin, *self._origins.values(), key=len)
            surplus = next(iter(largest.idle)) if largest.idle else next(reversed(largest.busy))
            self.remove(surplus)
            surplus.abort()

    def set_busy(self, transport: asyncio.Transport, is_busy: bool) -> None:
        """A busy connection has a request in progress, or is a websocket."""
        if (origin := self._origin_of.get(transport)) is not None:
            (origin.idle if is_busy else origin.busy).pop(transport, None)
            (origin.busy if is_busy else origin.idle)[transport] = None

    def remove(self, transport: asyncio.Transport) -> None:
        if (origin := self._origin_of.pop(transport, None)) is not None:
            origin.idle.pop(transport, None)
            origin.busy.pop(transport, None)
            if not origin:
                del self._origins[origin.name]


def _is_ipv6(address: str) -> bool:
    """One subscriber has a whole /64 network of these. An IPv4 client of an IPv6 socket is `::ffff:1.2.3.4`."""
    return ":" in address and "." not in address
