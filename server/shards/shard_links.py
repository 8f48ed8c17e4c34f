"""Connects a server with the other shards. A server without a table is shard 0, and there are no others."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, TypeVar
from weakref import WeakValueDictionary

import msgspec
from msgspec import Raw

from ..catalog.catalog_records import SlotRecord
from ..cluster.forwarding import WrongNode
from ..cluster.node_links import INTERNAL, RemoteError
from ..cluster.node_messages import (
    AnswerFrame,
    AnswerT,
    ErrorFrame,
    NodeMessage,
    decode_answer,
    decode_reply,
    decode_request,
    request_frame,
)
from ..common.errors import MutationOutcomeUnknown, NotProcessed, ShareliteError, Unavailable, WrongShard
from ..common.portable_error import PortableError
from ..replication.node import Node
from .router_trust import NodeState, ProbeNode, node_proof
from .shard_client import ShardClient, ShardMessage, ShardUnavailable
from .shard_table import ShardTable
from .slot_map import FetchSlots, SlotMap

logger = logging.getLogger(__name__)
MessageT = TypeVar("MessageT", bound=ShardMessage[Any])
#: The time between two checks of a shard that works on a long request.
PING_SECONDS = 5.0
#: Requests of one client that ask other shards at once.
MAX_ASKING = 16


class InShard(NamedTuple):
    """The configuration of a shard. All nodes of a cluster have the same."""

    table: ShardTable
    number: int


class AnswerShard(NodeMessage[bytes], frozen=True):
    """To the leader: answer the encoded request of a shard."""

    request: bytes


class PingShard(ShardMessage[None], frozen=True):
    """Any node that runs answers it."""


class ShardLinks:
    """Event loop's thread."""

    def __init__(self, node: Node, shard: InShard | None) -> None:
        self._node = node
        self._client = None if shard is None else ShardClient(shard.table)
        self.table = None if shard is None else shard.table
        self.me = 0 if shard is None else shard.number
        self.slot_map = SlotMap(self.numbers, lambda number: self.request(number, FetchSlots()))
        self._handlers: dict[str, tuple[type[ShardMessage[Any]], Callable[[Any], Awaitable[object]]]] = {}
        self._quotas = WeakValueDictionary[str, asyncio.Semaphore]()
        node.links.handle(AnswerShard, self._answer_as_leader)
        self.handle(FetchSlots, self._handle_slots)
        self.handle(PingShard, lambda _: asyncio.sleep(0))

    def numbers(self) -> list[int]:
        """All shards in order, including this one."""
        return [self.me] if self.table is None else sorted({self.me, *self.table.addresses})

    def others(self) -> list[int]:
        return [number for number in self.numbers() if number != self.me]

    def quota_of(self, client: str) -> asyncio.Semaphore:
        """Hold it during a request that a client can send to any shard, and that asks others. Each message takes a
        connection, which no limit of that client counts. `client`: see `rate_limit_key`."""
        quota = asyncio.Semaphore(MAX_ASKING)
        return quota if self.table is None else self._quotas.setdefault(client, quota)

    def handle(self, message_type: type[MessageT], handler: Callable[[MessageT], Awaitable[object]]) -> None:
        """Answer a type of message. Its sender is trusted."""
        self._handlers[message_type.__name__] = (message_type, handler)

    async def request(self, shard: int, message: ShardMessage[AnswerT]) -> AnswerT:
        """Ask any shard, also this one. Raises ShardUnavailable, and RemoteError with the code of the handler's
        error."""
        if self._client is not None and shard != self.me:
            return await self._client.request(shard, message)
        try:
            reply = decode_reply(await self.answer(msgspec.msgpack.encode(request_frame(0, message))))
        except Unavailable as problem:
            raise ShardUnavailable(shard, problem.why) from None
        if isinstance(reply, ErrorFrame):
            raise RemoteError(reply.code, reply.message, reply.retry_after, reply.original)
        return decode_answer(message, reply.answer)

    async def request_while_alive(self, shard: int, message: ShardMessage[AnswerT]) -> AnswerT:
        """Like `request`, for work that can take long. It gives up as soon as the shard answers nothing else."""
        asking = asyncio.create_task(self.request(shard, message))
        try:
            while not (await asyncio.wait([asking], timeout=PING_SECONDS))[0]:
                try:
                    await self.request(shard, PingShard())
                except ShardUnavailable as problem:
                    raise problem if message.can_repeat else MutationOutcomeUnknown from None
            return asking.result()
        finally:
            asking.cancel()

    async def request_owner(self, slot: str, message: ShardMessage[AnswerT]) -> AnswerT:
        """Ask the owner of a slot, whose handler must raise WrongShard if it is not. Raises Unavailable, and the other
        errors of the handler with their classes from `common/errors.py`."""
        asked: set[int] = set()
        failure = Unavailable(f"slot {slot} is moving")
        owner = await self.slot_map.find(slot)
        while owner not in asked:
            asked.add(owner)
            try:
                return await self.request_while_alive(owner, message)
            except ShardUnavailable as problem:  # it may have been drained and removed
                failure = problem
            except RemoteError as problem:
                if not isinstance(error := problem.as_original(), WrongShard):
                    raise error from None
            owner = await self.slot_map.find_again(slot)
        raise failure

    async def request_others(self, message: ShardMessage[AnswerT]) -> dict[int, AnswerT | ShareliteError]:
        """The answer or the error of each other shard."""

        async def ask(shard: int) -> AnswerT | ShareliteError:
            try:
                return await self.request(shard, message)
            except ShareliteError as problem:
                return problem

        others = self.others()
        return dict(zip(others, await asyncio.gather(*map(ask, others)), strict=True))

    async def answer(self, request: bytes) -> bytes:
        """The encoded reply to an authenticated request. Raises Unavailable if the sender should try another node."""
        name = decode_request(request).name
        if name not in self._handlers:
            raise Unavailable("it is still starting, or runs an older release")
        message_type, _ = self._handlers[name]
        if not message_type.needs_leader:
            return await self._run_handler(request)
        try:
            return await self._node.ask_leader(AnswerShard(request), work_seconds=message_type.seconds)
        except (NotProcessed, RemoteError):
            raise Unavailable("it cannot reach the leader of its cluster") from None

    async def _answer_as_leader(self, node: str, message: AnswerShard) -> bytes:
        if not self._node.leading:
            raise WrongNode
        return await self._run_handler(message.request)

    async def _run_handler(self, request: bytes) -> bytes:
        frame = decode_request(request)
        reply: AnswerFrame | ErrorFrame
        try:
            message_type, handler = self._handlers[frame.name]
            answer = await handler(msgspec.msgpack.decode(frame.message, type=message_type))
            reply = AnswerFrame(0, Raw(msgspec.msgpack.encode(answer)))
        except ShareliteError as problem:
            reply = ErrorFrame(0, problem.code, str(problem), problem.retry_after, PortableError.of(problem))
        except Exception:
            logger.exception("a request of another shard failed", extra={"request": frame.name})
            reply = ErrorFrame(0, INTERNAL, f"internal error on shard {self.me}; see its log")
        return msgspec.msgpack.encode(reply)

    async def answer_probe(self, has_authentication: bool, message: ProbeNode) -> NodeState:
        assert self.table is not None
        return NodeState(node_proof(self.table.key, self.me, message.nonce), self._node.leading, has_authentication)

    async def _handle_slots(self, message: FetchSlots) -> list[SlotRecord]:
        return list(self._node.catalog.slots.records.values())

    async def close(self) -> None:
        await self.slot_map.close()
        if self._client is not None:
            await self._client.close()
