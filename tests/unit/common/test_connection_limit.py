"""Which connection a full server closes."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from sharelite.common.connection_limit import ConnectionLimit


class Connection(asyncio.Transport):
    def __init__(self, limit: ConnectionLimit, address: str, is_busy: bool = False) -> None:
        self.is_open = True
        limit.add(self, address)
        limit.set_busy(self, is_busy)

    def abort(self) -> None:
        self.is_open = False


@pytest.mark.parametrize("addresses", [["10.0.0.1"] * 3, ["2001:db8::1", "2001:db8::2", "2001:db8::3"]])
def test_the_address_with_the_most_connections_makes_room(addresses: list[str]) -> None:  # W10
    limit = ConnectionLimit(4, 1_000_000)
    quiet = Connection(limit, "10.0.0.2")
    many = [Connection(limit, address, is_busy=True) for address in addresses]

    new = Connection(limit, "10.0.0.3")

    assert [each.is_open for each in (quiet, *many, new)] == [True, True, True, False, True]


def test_idle_connections_are_closed_first_and_closed_ones_make_room() -> None:  # W10
    limit = ConnectionLimit(2, 1_000_000)
    connections = [Connection(limit, "10.0.0.1", is_busy) for is_busy in (True, False, True, True)]
    assert [each.is_open for each in connections] == [True, False, True, False]

    limit.remove(connections[0])

    assert Connection(limit, "10.0.0.1").is_open


def test_the_address_that_buffers_the_most_loses_its_largest_connection() -> None:  # W10
    limit = ConnectionLimit(10, 1_000_000)
    honest, *hostile = [Connection(limit, address) for address in ["10.0.0.2", *["10.0.0.1"] * 3]]

    for connection, size in zip([honest, *hostile], [400_000, 200_000, 300_000, 200_000], strict=True):
        limit.count_buffers(connection, partial(int, size))

    assert [each.is_open for each in (honest, *hostile)] == [True, True, False, True]


def test_buffers_that_have_shrunk_make_room() -> None:  # W10
    limit = ConnectionLimit(10, 1_000_000)
    first = Connection(limit, "10.0.0.1")
    second = Connection(limit, "10.0.0.1")
    buffer = bytearray(800_000)
    limit.count_buffers(first, lambda: len(buffer))
    buffer.clear()

    limit.count_buffers(second, lambda: 800_000)

    assert first.is_open and second.is_open
