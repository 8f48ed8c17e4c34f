"""Sends messages to shards, over their HTTP port. Shards and routers use it.

A request is signed with the key of the shard table. Like the requests that a router relays, it is encrypted only if the
table has https URLs.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import ssl
import time
from functools import cached_property
from typing import ClassVar, Generic

import httpx
import msgspec

from ..cluster.node_links import RemoteError
from ..cluster.node_messages import AnswerT, ErrorFrame, NodeMessage, decode_answer, decode_reply, request_frame
from ..common.errors import MutationOutcomeUnknown, Unauthenticated, Unavailable
from .shard_table import ShardTable

#: Followed by the number of the shard that the sender expects there.
MESSAGES_PATH = "/internal/shards/"
SIGNATURE_HEADER = "sharelite-signature"
MAX_MESSAGE_BYTES = 64 << 20
#: How old a signature may be. This includes the difference of two clocks.
SIGNATURE_SECONDS = 300
CONNECT_SECONDS = 2.0
MAX_IDLE_PER_NODE = 32
#: The statuses with which a node turns a message away before it has any effect.
REFUSALS = (401, 404, 409, 413, 421, 503)


class ShardMessage(NodeMessage[AnswerT], Generic[AnswerT], frozen=True):
    """A request to a shard, declared like a `NodeMessage`. Without an answer, it is sent to the shard's next node, so
    it must be idempotent or override `can_repeat`."""

    #: Whether the shard's leader must answer it.
    needs_leader: ClassVar[bool] = False
    #: The time for its answer.
    seconds: ClassVar[float] = 10.0

    @property
    def can_repeat(self) -> bool:
        """If not, a lost answer raises MutationOutcomeUnknown. Such a message must not have `needs_leader`."""
        return True


class ShardUnavailable(Unavailable):
    """No node of a shard has answered, so the request may have had an effect. `details` names addresses: show it only
    to the operator."""

    def __init__(self, shard: int, details: str) -> None:
        super().__init__(f"shard {shard} is unavailable")
        self.shard = shard
        self.details = details


class NoAnswer(Unavailable):
    """The connection to one node has failed. The reason may name its address."""

    def __init__(self, problem: Exception) -> None:
        super().__init__(str(problem) or type(problem).__name__)
        self.is_timeout = isinstance(problem, httpx.TimeoutException)


class ShardClient:
    """Event loop's thread."""

    def __init__(self, table: ShardTable) -> None:
        self.table = table
        #: The node of each shard that answered last.
        self._preferred: dict[int, str] = {}
        #: By URL, each with at most one connection. In a shared pool, httpx compares all pairs of connections for each
        #: request: 300 messages at once blocked the event loop for 4 s (measured with httpcore 1.0.9).
        self._idle: dict[str, list[httpx.AsyncHTTPTransport]] = {}
        self._is_closed = False

    @cached_property
    def tls(self) -> ssl.SSLContext:
        """It trusts the certificates of the system, or those in SSL_CERT_FILE."""
        return ssl.create_default_context()

    async def request(self, shard: int, message: ShardMessage[AnswerT]) -> AnswerT:
        """Raises ShardUnavailable, and RemoteError with the code of any other error of the handler."""
        urls = self.table.addresses.get(shard, ())
        problems = [] if urls else [f"{self.table.path} has no address for it"]
        for url in sorted(urls, key=lambda url: url != self._preferred.get(shard)):
            try:
                answer = await self.request_node(shard, url, message, message.seconds, CONNECT_SECONDS)
            except Unavailable as problem:
                problems.append(f"{url}: {problem.why}")
            except (asyncio.CancelledError, MutationOutcomeUnknown):  # or a hanging node would always be asked first
                self._preferred[shard] = urls[(urls.index(url) + 1) % len(urls)]
                raise
            else:
                self._preferred[shard] = url
                return answer
        raise ShardUnavailable(shard, "; ".join(problems))

    async def request_node(
        self, shard: int, url: str, message: ShardMessage[AnswerT], seconds: float, connect_seconds: float | None = None
    ) -> AnswerT:
        """Ask one node of a shard. Raises Unavailable, NoAnswer, RemoteError."""
        body = msgspec.msgpack.encode(request_frame(0, message))
        headers = {SIGNATURE_HEADER: _signature(self.table.key, int(time.time()), hashlib.sha256(body).hexdigest())}
        timeout = httpx.Timeout(seconds, connect=connect_seconds or seconds)
        request = httpx.Request(
            "POST",
            f"{url}{MESSAGES_PATH}{shard}",
            content=body,
            headers=headers,
            extensions={"timeout": timeout.as_dict()},
        )
        try:
            response = await self._send(url, request)
            if response.status_code not in (200, *REFUSALS) and not message.can_repeat:
                raise MutationOutcomeUnknown
            if response.status_code != 200:
                raise Unavailable(_reason(response))
            reply = decode_reply(response.content)
            if not isinstance(reply, ErrorFrame):
                return decode_answer(message, reply.answer)
        except httpx.HTTPError as problem:
            if not message.can_repeat and not isinstance(problem, httpx.ConnectError | httpx.ConnectTimeout):
                raise MutationOutcomeUnknown from None
            raise NoAnswer(problem) from None
        except msgspec.DecodeError as problem:
            raise Unavailable(f"it is not a Sharelite server of this release ({problem})") from None
        raise RemoteError(reply.code, reply.message, reply.retry_after, reply.original)

    async def _send(self, url: str, request: httpx.Request) -> httpx.Response:
        idle = self._idle.setdefault(url, [])
        transport = idle.pop() if idle else httpx.AsyncHTTPTransport(verify=self.tls)
        try:
            response = await transport.handle_async_request(request)
            await response.aread()
            return response
        finally:
            if len(idle) < MAX_IDLE_PER_NODE and not self._is_closed:
                idle.append(transport)
            else:
                await transport.aclose()

    async def close(self) -> None:
        self._is_closed = True
        for idle in list(self._idle.values()):
            while idle:
                await idle.pop().aclose()


def _reason(response: httpx.Response) -> str:
    if response.status_code == 401:
        return "it has another key, or its clock differs by more than five minutes"
    if response.status_code in (404, 421):
        return "it is not a shard; start it with --shard and --shard-table"
    try:
        return str(response.json()["error"]["message"])
    except (ValueError, KeyError, TypeError):
        return f"it is not a Sharelite server (status {response.status_code})"


def _signature(key: bytes, now: int, digest: str) -> str:
    mac = hmac.digest(key, f"sharelite shard message\n{now}\n{digest}".encode(), hashlib.sha256)
    return f"{now}.{digest}.{mac.hex()}"


def signed_digest(key: bytes, signature: str) -> str:
    """The SHA-256 that the body of a message must have. Call it before reading the body. Raises Unauthenticated."""
    signed_at, _, rest = signature.partition(".")
    digest = rest.partition(".")[0]
    is_recent = signed_at.isdecimal() and len(signed_at) < 12 and abs(time.time() - int(signed_at)) < SIGNATURE_SECONDS
    if not is_recent or not hmac.compare_digest(_signature(key, int(signed_at), digest).encode(), signature.encode()):
        raise Unauthenticated
    return digest
