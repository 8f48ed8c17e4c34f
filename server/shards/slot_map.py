"""Which shard owns each slot, as far as the shards have said. It is only a cache: a shard refuses other slots."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import ClassVar

from ..catalog.catalog_records import SlotRecord
from ..common.errors import ShareliteError, Unavailable
from ..common.single_flight import SingleFlight
from .shard_client import ShardMessage, ShardUnavailable

#: The least seconds between two requests to one shard, and the rate for all shards together.
MIN_INTERVAL = 0.1
MAX_FETCHES_PER_SECOND = 40
#: How long a search waits for shards that failed the last time, and for a second claim to a slot that was unknown.
COMEBACK_SECONDS = 1.0
SECOND_CLAIM_SECONDS = 0.25


class FetchSlots(ShardMessage[list[SlotRecord]], frozen=True):
    """The records of the slots that a shard has, or has had."""

    seconds: ClassVar[float] = 3.0


class SlotMoving(Unavailable):
    def __init__(self, slot: str, target: int) -> None:
        super().__init__(f"slot {slot} is moving to shard {target}, or that shard is unavailable")
        self.target = target


class SlotMap:
    """`numbers` returns the shards of the table, and `fetch` asks one of them. Callers share these requests, so their
    rate is bounded. Event loop's thread."""

    def __init__(
        self, numbers: Callable[[], Iterable[int]], fetch: Callable[[int], Awaitable[list[SlotRecord]]]
    ) -> None:
        self._numbers = numbers
        self._fetch = fetch
        #: The last answer of each shard.
        self.records: dict[int, dict[str, SlotRecord]] = {}
        #: Why shards have not answered the last time.
        self.problems: dict[int, str] = {}
        self._owners: dict[str, int | None] = {}
        self._fetches: dict[int, SingleFlight] = {}

    def known_owner(self, slot: str) -> int | None:
        """The owner according to the last answers."""
        if slot not in self._owners:
            try:
                self._owners[slot] = owner_of(slot, self.records)
            except Unavailable:
                self._owners[slot] = None
        return self._owners[slot]

    async def find(self, slot: str) -> int:
        """The owner of a slot. Asks the shards if it is unknown. Raises Unavailable."""
        owner = self.known_owner(slot)
        return await self.find_again(slot) if owner is None else owner

    async def find_again(self, slot: str) -> int:
        """Ask the shards for the owner, because the known one has refused or is down. A shard that hangs delays this
        only briefly, unless it has answered until now and no other shard claims the slot. Raises Unavailable."""
        was_unknown = self.known_owner(slot) is None
        fetches = self.refresh_soon(self._numbers())
        pending = set(fetches)
        answered: set[int] = set()
        while pending and self._claimant(slot) not in answered:
            seconds = COMEBACK_SECONDS if all(fetches[each] in self.problems for each in pending) else None
            done, pending = await asyncio.wait(pending, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            if not done:
                break
            answered |= {fetches[each] for each in done} - self.problems.keys()
        if pending and was_unknown and self.known_owner(slot) is not None:
            await asyncio.wait(pending, timeout=SECOND_CLAIM_SECONDS)
        return owner_of(slot, self.records)

    def _claimant(self, slot: str) -> int | None:
        """The shard that has the last word on a slot: its owner, or the target of its move."""
        try:
            return owner_of(slot, self.records)
        except SlotMoving as move:
            return move.target
        except Unavailable:
            return None

    async def refresh(self) -> None:
        """Ask all shards, and wait for all."""
        await asyncio.gather(*map(asyncio.shield, self.refresh_soon(self._numbers())))

    def refresh_soon(self, shards: Iterable[int]) -> dict[asyncio.Task[None], int]:
        """Start to ask some shards. Returns these requests."""
        for removed in (self.records.keys() | self.problems.keys()) - set(self._numbers()):
            self.records.pop(removed, None)
            self.problems.pop(removed, None)
            self._owners.clear()
        fetches = {}
        for shard in shards:
            if shard not in self._fetches:
                self._fetches[shard] = SingleFlight(partial(self._refresh, shard), self._interval)
            fetches[self._fetches[shard].next_run()] = shard
        return fetches

    def _interval(self) -> float:
        return max(MIN_INTERVAL, len(list(self._numbers())) / MAX_FETCHES_PER_SECOND)

    async def _refresh(self, shard: int) -> None:
        try:
            self.records[shard] = {record.id: record for record in await self._fetch(shard)}
        except ShareliteError as problem:
            self.problems[shard] = problem.details if isinstance(problem, ShardUnavailable) else str(problem)
        else:
            self.problems.pop(shard, None)
            self._owners.clear()

    async def close(self) -> None:
        for fetch in list(self._fetches.values()):
            await fetch.close()


def owner_of(slot: str, records: Mapping[int, Mapping[str, SlotRecord]]) -> int:
    """The shard with the newest claim to a slot. Raises Unavailable with the reason if there is not exactly one."""
    known = {shard: each[slot] for shard, each in records.items() if slot in each and each[slot].state != "arriving"}
    newest = max((record.generation for record in known.values()), default=0)
    current = {shard: record for shard, record in known.items() if record.generation == newest}
    owners = sorted(shard for shard, record in current.items() if record.state == "owned")
    if len(owners) == 1:
        return owners[0]
    if owners:
        raise Unavailable(
            f"shards {owners[0]} and {owners[1]} both claim slot {slot}; one has the wrong data directory"
        )
    for record in current.values():
        if record.shard is not None:
            raise SlotMoving(slot, record.shard)
    raise Unavailable(f"no shard that answers owns slot {slot}; `sharelite shards status` shows why")
