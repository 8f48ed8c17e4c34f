"""What an operator does with the shards as a whole: get their status, and start and cancel moves."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Sequence
from typing import Protocol

from ..cluster.node_messages import AnswerT
from ..common.errors import BadRequest, Conflict, ShareliteError, Unavailable
from ..common.slots import format_slots
from .shard_client import ShardMessage, ShardUnavailable
from .shard_reports import FetchShardReport, ShardReport
from .shard_status import NO_SLOTS, ShardsStatus, UnfinishedMove, owners, summarize, targets
from .shard_table import ShardTable
from .slot_moves import CancelMoves, ClaimAllSlots, FetchMoves, ReceiveSlots

MAX_SURVEYS = 8


class AskShard(Protocol):
    """`ShardLinks.request` or `ShardClient.request`."""

    def __call__(self, shard: int, message: ShardMessage[AnswerT]) -> Awaitable[AnswerT]: ...


class ShardAdmin:
    """It has no state, so any shard can do this. Errors name addresses. Event loop's thread."""

    def __init__(self, table: ShardTable, ask: AskShard) -> None:
        self._table = table
        self._ask = ask

    async def status(self) -> ShardsStatus:
        """A slot that moves between the answers of two shards seems to have two owners. Unlike a real problem, that
        does not recur, so the shards are asked until they say the same twice."""
        problems: list[str] = []
        for _ in range(MAX_SURVEYS):
            status = await self._survey()
            if status.consistent or status.problems == problems or not all(each.reachable for each in status.shards):
                break
            problems = status.problems
        return status

    async def _survey(self) -> ShardsStatus:
        addresses = self._table.addresses
        reports: dict[int, ShardReport] = {}
        errors: dict[int, str] = {}
        moves: list[UnfinishedMove] = []

        async def ask(shard: int) -> None:
            try:
                # In this order, a move that has just finished shows in the slots, if it no longer does in the moves.
                progress = await self._ask(shard, FetchMoves())
                reports[shard] = await self._ask(shard, FetchShardReport())
            except ShareliteError as problem:
                errors[shard] = _reason(problem)
            else:
                moves.extend(
                    UnfinishedMove(**{name: getattr(move, name) for name in UnfinishedMove.__struct_fields__})
                    for move in progress
                )

        await asyncio.gather(*map(ask, addresses))
        moves.sort(key=lambda move: move.slots)
        return summarize(addresses, dict(sorted(reports.items())), dict(sorted(errors.items())), moves)

    async def initialize(self) -> None:
        """Give all slots to shard 0, unless it has had some. Raises Unavailable, RemoteError."""
        await self._command(0, ClaimAllSlots())

    async def move(self, slots: Sequence[str], target: int) -> None:
        """Begin to move slots; those that are there or on their way are skipped. Shards that are not involved may be
        down. Raises BadRequest, Conflict, Unavailable."""
        if target not in self._table.addresses:
            raise BadRequest(f"there is no shard {target} in the shard table; add it with `sharelite shards init`")
        status = await self.status()
        if not status.initialized:
            raise Conflict(NO_SLOTS)
        if not status.consistent and all(shard.reachable for shard in status.shards):
            raise Conflict(f"no slots can move now, because {status.problems[0]}")
        owner = owners(status)
        moving = targets(status)
        if busy := [slot for slot in slots if moving.get(slot, target) != target]:
            raise Conflict(f"slots {format_slots(busy)} are moving to another shard; wait for that, or cancel it")
        wanted = [slot for slot in slots if slot not in moving and owner.get(slot) != target]
        if unavailable := [slot for slot in wanted if slot not in owner]:
            raise Unavailable(f"no shard that answers owns slots {format_slots(unavailable)}")
        by_source: dict[int, list[str]] = defaultdict(list)
        for slot in wanted:
            by_source[owner[slot]].append(slot)
        for source, own in by_source.items():
            await self._command(target, ReceiveSlots(tuple(own), source))

    async def cancel_moves(self) -> None:
        """Cancel the moves whose source still serves the slot. Raises Unavailable if a shard does not answer; the
        others have then cancelled theirs."""
        commands = [self._command(shard, CancelMoves()) for shard in self._table.addresses]
        for result in await asyncio.gather(*commands, return_exceptions=True):
            if result is not None:
                raise result

    async def _command(self, shard: int, message: ShardMessage[None]) -> None:
        try:
            await self._ask(shard, message)
        except ShardUnavailable as problem:
            raise Unavailable(f"shard {shard} does not answer ({problem.details})") from None


def _reason(problem: ShareliteError) -> str:
    return problem.details if isinstance(problem, ShardUnavailable) else str(problem)
