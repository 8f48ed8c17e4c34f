"""The internals of the SQL driver, for tests that break its connection at a chosen moment.

Other tests use public interfaces, so only this file has to change with the driver.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from typing import Any

from sharelite.dbapi import Connection
from sharelite.dbapi.failover import FailoverConnection
from sharelite.dbapi.sql_socket import SocketLost, SqlSocket


def failover_of(connection: Connection) -> FailoverConnection:
    return connection._failover


def socket_of(connection: Connection) -> SqlSocket:
    """The websocket of a connection. Connects if there is none."""
    return failover_of(connection).ensure_connected()


def requests_sent(connection: Connection) -> int:
    """The number of requests on the current websocket."""
    return socket_of(connection)._n


def cut_connection(connection: Connection) -> None:
    """Cut the TCP connection, without a websocket close."""
    _cut(socket_of(connection))


def lose_next_response(connection: Connection) -> None:
    """The server processes the next request, but its response is lost."""
    websocket = socket_of(connection)
    exchange = websocket._exchange

    def exchange_and_cut(message: bytes, timeout: float | None = None) -> dict[str, Any]:
        exchange(message, timeout)
        _cut(websocket)
        websocket.close()
        raise SocketLost("the response did not arrive")

    websocket._exchange = exchange_and_cut  # type: ignore[method-assign]


def switch_host(connection: Connection, host: str) -> None:
    """Close the websocket, and make the connection use `host` next."""
    socket_of(connection).close()
    failover_of(connection)._hosts = [host]


def _cut(websocket: SqlSocket) -> None:
    with suppress(OSError):
        websocket._socket.socket.shutdown(socket.SHUT_RDWR)
