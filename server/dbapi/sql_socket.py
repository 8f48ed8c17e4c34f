"""The SQL websocket (SPEC Q): sends one request at a time and caches prepared statements."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from contextlib import ExitStack
from ssl import SSLContext
from typing import Any, NamedTuple

import msgspec
from websockets.exceptions import ConnectionClosed, InvalidHandshake
from websockets.protocol import State
from websockets.sync.client import connect

from ..common.json_values import decode_sql_value
from ..common.tcp_keepalive import enable_keepalive
from .exceptions import DataError, InternalError, error_from_answer, untrusted
from .type_conversion import decode_rows

PROTOCOL = 1
#: A host that is silent for this long is lost. Shorter than the default `timeout`, so that another one can take over.
SILENT_SECONDS = 4
#: Codes of a `goodbye` after which reconnecting, even to another node, gives the same result.
FINAL_CODES = frozenset({"unauthenticated", "forbidden", "not_found", "bad_request"})


class SocketLost(Exception):
    """The socket closed or could not be opened. The server may have received the last request."""


#: Maximum characters of all prepared statements of a connection. The server accepts 4 MiB.
MAX_PREPARED_TEXT = 2 << 20


class Prepared(NamedTuple):
    """A statement that the server keeps prepared: its number and parameters."""

    number: int
    parameters: int
    names: Sequence[str] | None
    reads: bool


class SqlSocket:
    """An SQL websocket. Not thread-safe: callers hold a lock."""

    def __init__(
        self,
        host: str,
        url: str,
        token: str | None,
        timeout: float,
        cached_statements: int,
        context: SSLContext | None = None,
    ) -> None:
        """Connect and send `hello`. Raises SocketLost, Untrusted and the errors of `error_from_answer`.

        `timeout`: seconds for each of the two steps. `cached_statements`: maximum number of prepared statements.
        """
        self.host = host
        self._stack = ExitStack()
        try:
            opened = connect(url, open_timeout=timeout, compression=None, max_size=None, close_timeout=1, ssl=context)
            self._socket = self._stack.enter_context(opened)
            enable_keepalive(self._socket.socket, SILENT_SECONDS)
        except (OSError, InvalidHandshake, ConnectionClosed) as problem:
            raise untrusted(host, problem) or SocketLost(str(problem)) from problem
        self._cached_statements = cached_statements
        self._n = 0
        self._prepared: OrderedDict[str, Prepared] = OrderedDict()
        self._closed = False
        hello = {"type": "hello", "protocol": PROTOCOL} | ({} if token is None else {"token": token})
        self.welcome = self._exchange(msgspec.json.encode(hello), timeout)

    @property
    def alive(self) -> bool:
        """Whether the socket is open. A broken connection may not have been noticed yet."""
        return not self._closed and self._socket.state is State.OPEN

    @property
    def max_message_bytes(self) -> int:
        """Maximum size of a message in bytes."""
        return int(self.welcome["limits"]["message"])

    def request(self, type: str, **members: Any) -> dict[str, Any]:
        """Send a request and return its answer with decoded rows. Raises SocketLost and the errors of
        `error_from_answer`."""
        self._n += 1
        request = msgspec.json.encode({"type": type, "n": self._n, **members})
        if len(request) > self.max_message_bytes:
            limit = f"the limit is {self.max_message_bytes:,}; send larger values with POST /v1/projects/.../sql"
            raise DataError(f"the request has {len(request):,} bytes, {limit}", "too_large")
        message = self._exchange(request)
        if message.get("n") != self._n:
            self.close()
            raise InternalError(f"expected the answer to request {self._n}, got {message.get('n')}")
        if message["type"] == "error":
            raise error_from_answer(message)
        return message

    def prepare(self, sql: str, min_version: int = 0) -> Prepared:
        """Prepare a statement or return it from the cache, which drops the least recently used one when it is full.

        `min_version`: the server prepares the statement at this version or a newer one.
        """
        if (found := self._prepared.get(sql)) is not None:
            self._prepared.move_to_end(sql)
            return found
        while self._prepared and (
            len(self._prepared) >= self._cached_statements
            or sum(map(len, self._prepared)) + len(sql) > MAX_PREPARED_TEXT
        ):
            _, old = self._prepared.popitem(last=False)
            self.request("finalize", prepared=old.number)
        answer = self.request("prepare", sql=sql, version=min_version)
        prepared = Prepared(answer["prepared"], answer["parameters"], answer["names"], answer["reads"])
        self._prepared[sql] = prepared
        return prepared

    def close(self) -> None:
        self._closed = True
        self._stack.close()

    def _exchange(self, message: bytes, timeout: float | None = None) -> dict[str, Any]:
        streamed: dict[int, list[Any]] = {}
        try:
            self._socket.send(message, text=True)
            while (answer := self._receive(timeout))["type"] == "rows":
                streamed.setdefault(answer["statement"], []).extend(decode_rows(answer["rows"]))
        except (ConnectionClosed, OSError, EOFError) as problem:
            self.close()
            raise SocketLost(str(problem)) from problem
        except BaseException:
            self.close()  # otherwise the next request would receive this answer
            raise
        for index, result in enumerate(answer.get("results", ())):
            if "rows" in result:
                result["rows"] = streamed.get(index, []) + decode_rows(result["rows"])
                result["last_id"] = decode_sql_value(result["last_id"])
        return answer

    def _receive(self, timeout: float | None) -> dict[str, Any]:
        message: dict[str, Any] = msgspec.json.decode(self._socket.recv(timeout, decode=False))
        if message["type"] == "goodbye":
            if message["code"] in FINAL_CODES:
                raise error_from_answer({"error": message})
            raise ConnectionResetError(f"the server closed the connection: {message['message']}")
        return message
