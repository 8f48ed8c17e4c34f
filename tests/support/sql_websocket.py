"""A SQL connection over a websocket, as the driver uses it, for tests."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from websockets.sync.client import ClientConnection, connect

from tests.support.server_process import RunningServer
from tests.support.server_thread import TIMEOUT, ServerThread


class Rejection(Exception):
    """An error response: its code, and the state of the transaction."""

    def __init__(self, message: dict[str, Any]) -> None:
        super().__init__(message["error"]["code"], message["error"]["message"])
        self.code = message["error"]["code"]
        self.message = message["error"]["message"]
        self.transaction = message.get("transaction")
        self.errors = message["error"]["errors"]


class SqlSocket:
    """One SQL websocket."""

    def __init__(self, socket: ClientConnection) -> None:
        self.socket = socket
        self._n = 0
        self.welcome: dict[str, Any] = {}

    def send(self, type: str, **members: Any) -> None:
        self._n += 1
        self.socket.send(json.dumps({"type": type, "n": self._n, **members}))

    def receive(self) -> dict[str, Any]:
        message: dict[str, Any] = json.loads(self.socket.recv(TIMEOUT))
        return message

    def request(self, type: str, **members: Any) -> dict[str, Any]:
        """The response, including the rows that were sent before it. Raises Rejection."""
        self.send(type, **members)
        before: dict[int, list[Any]] = {}
        while (message := self.receive())["type"] == "rows":
            before.setdefault(message["statement"], []).extend(message["rows"])
        assert message["n"] == self._n, message
        if message["type"] == "error":
            raise Rejection(message)
        for place, rows in before.items():
            message["results"][place]["rows"] = rows + message["results"][place]["rows"]
        return message

    def run(self, sql: str, *params: Any) -> list[Any]:
        """The rows of one statement."""
        rows: list[Any] = self.request("sql", statements=[{"sql": sql, "params": params}])["results"][0]["rows"]
        return rows

    def begin(self, mode: str = "deferred") -> dict[str, Any]:
        return self.request("begin", mode=mode)

    def commit(self, **more: Any) -> dict[str, Any]:
        return self.request("commit", **more)

    def rollback(self) -> None:
        self.request("rollback")


@contextmanager
def sql_socket(server: ServerThread | RunningServer, project: str, token: str = "") -> Iterator[SqlSocket]:
    """A connection that has received its welcome."""
    with connect(f"ws://127.0.0.1:{server.port}/v1/projects/{project}/sql", compression=None, max_size=None) as socket:
        opened = SqlSocket(socket)
        token = token or (server.token if isinstance(server, ServerThread) else "")
        socket.send(json.dumps({"type": "hello", "protocol": 1, **({"token": token} if token else {})}))
        opened.welcome = opened.receive()
        assert opened.welcome["type"] == "welcome", opened.welcome
        yield opened
