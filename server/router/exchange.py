"""Relays one request to a shard, and its response or websocket back (SPEC K23).

The usual request needs no task and no timer: its node is known, and has an idle connection.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from typing import TYPE_CHECKING

import httptools

from ..common.errors import Unavailable
from ..config import KIB
from ..shards.router_trust import CLIENT_HEADER, sign_client
from .http_messages import CHUNKED, CLOSE, UPGRADE, ClientRequest, Refused, ShardResponse, is_plain_response
from .node_chooser import Destination, NodeChooser
from .shard_node import NodeConnection

if TYPE_CHECKING:
    from .client_connection import ClientConnection

logger = logging.getLogger(__name__)
#: A body up to this size is kept until the response begins, so that it can be sent to another shard.
KEPT_BYTES = 256 * KIB
SAFE_METHODS = frozenset({b"GET", b"HEAD", b"OPTIONS"})
#: How often a safe request is sent again after its connection broke.
MAX_REPEATS = 2


class Exchange:
    """Raises Refused if the request cannot be relayed."""

    def __init__(
        self, client: ClientConnection, nodes: NodeChooser, request: ClientRequest, to: Destination, scheme: str
    ) -> None:
        self._client = client
        self._nodes = nodes
        self._request = request
        self._destination = to
        self._scheme = scheme
        self._head = request.head()
        #: The body so far; None once a part of it is gone.
        self._kept: bytearray | None = bytearray()
        self._has_whole_request = False
        self._connection: NodeConnection | None = None
        self._connecting: asyncio.Task[None] | None = None
        #: None until the response begins, and for a plain one.
        self._response: ShardResponse | None = None
        self._sends_chunks = False
        self._repeats = 0
        self._retry_until = math.inf
        #: The shard that this request counts against, until its response begins.
        self._shard = nodes.shard_of(to)
        self._is_waiting = False
        self.has_responded = False
        self.is_websocket = False

    def start(self) -> None:
        nodes = self._nodes
        node = None if self._shard is None else nodes.best.get(self._shard)
        if (node is None or node.is_late) and nodes.waiting[self._shard] >= nodes.max_waiting():
            self._give_up(Unavailable("too many requests are waiting for this shard"))
            return
        nodes.waiting[self._shard] += 1
        self._is_waiting = True
        self.send_body()
        if node is not None and (connection := node.take_idle()) is not None:
            self._send_request(connection)
        else:
            self._connecting = asyncio.create_task(self._connect(is_in_doubt=False))

    def send_body(self) -> None:
        """Pass on what has arrived of the body. Frames that follow a handshake wait for its success: a shard that
        refuses it would read them as a request."""
        request = self._request
        if self._has_whole_request and not request.is_upgrade:
            return
        self._has_whole_request = request.is_complete
        data = request.take_body(request.is_chunked)
        if self._kept is not None:
            self._kept += data
        if self._connection is not None and not request.is_upgrade:
            self._write(self._connection, data)
        elif self._kept is not None and len(self._kept) > KEPT_BYTES:
            self._client.set_reading(False)

    def send_frames(self, data: bytes) -> None:
        if self._connection is not None:
            self._write(self._connection, data)

    def _write(self, connection: NodeConnection, data: bytes) -> None:
        if self._kept is not None and len(self._kept) > KEPT_BYTES and not self._request.is_upgrade:
            self._kept = None
        if not connection.transport.is_closing():
            connection.transport.write(data)

    async def _connect(self, is_in_doubt: bool) -> None:
        try:
            until = min(self._retry_until, time.monotonic() + self._nodes.timing.move)
            connection = None
            while connection is None:
                node = await self._nodes.find(self._destination, is_in_doubt, until)
                connection = node.take_idle() or await node.connect()
                if connection is None and not self._may_retry():
                    raise Unavailable(f"shard {node.shard} accepts no connections")
                is_in_doubt = False
        except (Unavailable, Refused) as problem:
            self._connecting = None
            self._give_up(problem)
        except Exception:
            logger.exception("a request could not be routed")
            self._connecting = None
            self._give_up(Refused(500, "internal", "the router failed; its log has the reason"))
        else:
            self._connecting = None
            self._send_request(connection)

    def _send_request(self, connection: NodeConnection) -> None:
        assert self._kept is not None
        self._connection = connection
        connection.listener = self
        client = sign_client(self._nodes.table.key, connection.node.shard, self._scheme, self._destination.client)
        body = b""
        if not self._request.is_upgrade:
            body = bytes(self._kept)
            self._client.set_reading(True)
        self._write(connection, b"%b%b: %b\r\n\r\n%b" % (self._head, CLIENT_HEADER, client, body))

    def shard_sent(self, data: bytes) -> None:
        if self.is_websocket:
            self._client.write(data)
            return
        if self._response is None:
            if is_plain_response(data) and not self._client.must_close():
                self._client.write(data)
                self._release(is_reusable=True)
                self._client.finish_request()
                return
            self._response = ShardResponse(self._request.method == b"HEAD")
        response = self._response
        try:
            response.feed(data)
        except httptools.HttpParserError:
            self._shard_failed()
            return
        if response.has_continue:
            response.has_continue = False
            if self._request.version == "1.1":
                self._client.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        if not response.has_head:
            return
        if response.is_wrong_shard:
            self._retry(Unavailable("this workspace is moving to another shard or node"), is_in_doubt=True)
        elif response.status != 101:
            self._send_response(response)
        elif response.is_upgrade and self._request.is_upgrade:
            self._start_websocket(response)
        else:
            self._shard_failed()

    def _send_response(self, response: ShardResponse) -> None:
        head = b""
        if not self.has_responded:
            self._begin_response()
            self._sends_chunks = not response.has_known_length and self._request.version == "1.1"
            head = response.head(
                (CHUNKED if self._sends_chunks else b"") + (CLOSE if self._client.must_close() else b"")
            )
        self._client.write(head + response.take_body(self._sends_chunks))
        if response.is_complete:
            self._release(is_reusable=response.keeps_alive and self._has_whole_request and not self._request.is_upgrade)
            self._client.finish_request()

    def _start_websocket(self, response: ShardResponse) -> None:
        early_frames = bytes(self._kept or b"")
        self._begin_response()
        self.is_websocket = True
        self._client.write(response.head(UPGRADE) + response.take_body(False))
        self._client.set_reading(True)
        self.send_frames(early_frames)

    def _begin_response(self) -> None:
        self._stop_waiting()
        self.has_responded = True
        self._kept = None

    def shard_closed(self) -> None:
        response = self._response
        if response is not None and self.has_responded and response.ends_with_connection:
            response.is_complete = True
            self._send_response(response)
        else:
            self._shard_failed()

    def _shard_failed(self) -> None:
        if self.has_responded:  # the client notices that the response is incomplete
            self.cancel()
            self._client.close()
        elif self._request.method not in SAFE_METHODS:
            why = "the connection to the shard broke; the request may or may not have had an effect"
            self._retry(Refused(503, "unknown", why), is_allowed=False)
        else:
            self._repeats += 1
            self._retry(Unavailable("the connection to the shard broke"), is_allowed=self._repeats <= MAX_REPEATS)

    def _retry(self, problem: Unavailable | Refused, *, is_allowed: bool = True, is_in_doubt: bool = False) -> None:
        """Send the request again, or else answer with `problem`."""
        assert self._connection is not None
        self._nodes.suspect(self._connection.node.shard)
        self._release()
        if is_allowed and self._kept is not None and self._may_retry():
            self._response = None
            self._connecting = asyncio.create_task(self._connect(is_in_doubt))
            return
        if is_in_doubt:  # the client's next attempt needs a newer map
            self._nodes.refresh_soon()
        self._give_up(problem)

    def _may_retry(self) -> bool:
        self._retry_until = min(self._retry_until, time.monotonic() + self._nodes.timing.move)
        return time.monotonic() < self._retry_until

    def _give_up(self, problem: Unavailable | Refused) -> None:
        self._client.refuse(problem if isinstance(problem, Refused) else Refused(503, problem.code, str(problem)))

    def _release(self, is_reusable: bool = False) -> None:
        """`is_reusable`: whether both messages have ended on the connection."""
        connection = self._connection
        if connection is None:
            return
        self._connection = connection.listener = None
        if self._response is not None:
            self._response.close()
        transport = connection.transport
        if transport.is_closing():
            return
        if self.is_websocket:
            transport.resume_reading()
            transport.close()
        elif is_reusable and not transport.get_write_buffer_size():
            transport.resume_reading()
            connection.node.put_idle(connection)
        else:
            transport.abort()

    def _stop_waiting(self) -> None:
        if self._is_waiting:
            self._is_waiting = False
            self._nodes.waiting[self._shard] -= 1

    def cancel(self) -> None:
        self._stop_waiting()
        self._release()
        self._kept = None
        if self._connecting is not None:
            self._connecting.cancel()

    def shard_is_full(self, is_full: bool) -> None:
        self._client.set_reading(not is_full)

    def client_is_full(self, is_full: bool) -> None:
        if self._connection is not None and not (transport := self._connection.transport).is_closing():
            (transport.pause_reading if is_full else transport.resume_reading)()

    @property
    def is_endless(self) -> bool:
        kind = b"" if self._response is None else self._response.noted.get(b"content-type", b"")
        return self.is_websocket or kind.startswith(b"text/event-stream")

    @property
    def buffered(self) -> int:
        unsent = 0 if self._connection is None else self._connection.transport.get_write_buffer_size()
        return len(self._head) + len(self._kept or b"") + unsent
