"""Collects the parts of a list from all shards, and says what is missing (SPEC K26)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Generic, TypeVar

from msgspec import Struct

from ...access.auth import Identity
from ...cluster.node_links import RemoteError
from ...cluster.node_messages import AnswerT
from ...common.errors import ShareliteError, Unavailable, WrongShard
from ...common.slots import SLOTS
from ...shards.shard_client import ShardMessage
from ...shards.slot_coverage import Missing, ShardProblem, SlotCoverage, find_missing
from ..services import Services
from .remote_callers import acting_for

T = TypeVar("T")
ATTEMPTS = 3
#: Reads the first items of this shard's slots, and whether there are more.
ReadItems = Callable[[], Awaitable[tuple[list[T], bool]]]


class ListPart(Struct, Generic[T], frozen=True):
    items: list[T]
    has_more: bool
    coverage: SlotCoverage


async def gather_parts(
    services: Services, message: ShardMessage[ListPart[T]], read_here: ReadItems[T]
) -> tuple[dict[int, ListPart[T]], Missing | None]:
    """The parts by shard. While a slot moves, two of them can have the same items."""
    parts, missing = await _gather(services, message, read_here)
    if missing is not None and not missing.shards:  # the slot may have changed hands between two answers
        parts, missing = await _gather(services, message, read_here)
    return parts, missing


async def _gather(
    services: Services, message: ShardMessage[ListPart[T]], read_here: ReadItems[T]
) -> tuple[dict[int, ListPart[T]], Missing | None]:
    shards = services.shards
    problems: list[ShardProblem] = []
    seconds = services.limits.shard_list_seconds

    async def ask(shard: int) -> tuple[int, ListPart[T] | None]:
        part = await ask_for_list(services, shard, message, seconds, problems)
        return shard, part

    asking = {asyncio.create_task(ask(shard)) for shard in shards.others()}
    try:
        parts = {shards.me: await _read_part(services, read_here)}
        while asking and not _covers_all_slots(parts):
            done, asking = await asyncio.wait(asking, return_when=asyncio.FIRST_COMPLETED)
            answers = dict(task.result() for task in done)
            parts |= {shard: part for shard, part in answers.items() if part is not None}
    finally:
        for task in asking:
            task.cancel()
    if _covers_all_slots(parts):  # the other shards are empty, so it does not matter if they are down
        return parts, None
    return parts, find_missing([part.coverage for part in parts.values()], problems)


def _covers_all_slots(parts: dict[int, ListPart[T]]) -> bool:
    return len(set[str]().union(*[part.coverage.owned for part in parts.values()])) == len(SLOTS)


async def ask_for_list(
    services: Services, shard: int, message: ShardMessage[AnswerT], seconds: float | None, problems: list[ShardProblem]
) -> AnswerT | None:
    """The answer of a shard. Without one in time, adds to `problems` and returns None. Raises WrongShard."""
    try:
        async with asyncio.timeout(seconds):
            return await services.shards.request(shard, message)
    except TimeoutError:
        problems.append(ShardProblem(shard))
    except ShareliteError as problem:
        if isinstance(problem, RemoteError) and isinstance(original := problem.as_original(), WrongShard):
            raise original from None
        problems.append(ShardProblem.of(shard, problem))
    return None


async def answer_with_part(services: Services, identity: Identity, read: ReadItems[T]) -> ListPart[T]:
    """The other side of `gather_parts`."""
    async with acting_for(services, identity):
        return await _read_part(services, read)


async def _read_part(services: Services, read: ReadItems[T]) -> ListPart[T]:
    slots = services.catalog.slots
    before = slots.records
    items, has_more = await repeat_after_move(read)
    return ListPart(items, has_more, SlotCoverage.between(before, slots.records))


async def repeat_after_move(read: Callable[[], Awaitable[T]]) -> T:
    """Read a list again if one of its slots has left meanwhile. Raises Unavailable instead of WrongShard, because the
    request itself has no slot."""
    for _ in range(ATTEMPTS):
        with suppress(WrongShard):
            return await read()
    raise Unavailable("many workspaces are moving to other shards")
