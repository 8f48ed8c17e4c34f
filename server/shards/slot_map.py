"""Which shard owns each slot, as far as the shards have said. It is only a cache: a shard refuses other slots."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import ClassVar

from ..catalog.catalog_records import SlotRecord
from ..common.errors import ShareliteError, Unavailable
from .shard_client import ShardMessage, ShardUnavailable


class FetchSlots(ShardMessage[list[SlotRecord]], frozen=True):
    """The records of the slots that a shard has, or has had."""

    seconds: ClassVar[float] = 3.0


class SlotMap:
    """`numbers` returns the shards of the table, and `fetch` asks one of them. Event loop's thread."""

    def __init__(
        self, numbers: Callable[[], Iterable[int]], fetch: Callable[[int], Awaitable[list[SlotRecord]]]
    ) -> None:
        self._numbers = numbers
        self._fetch = fetch
        #: The last answer of each shard.
        self.records: dict[int, dict[str, SlotRecord]] = {}
        #: Why shards have not answered the last time.
        self.problems: dict[int, str] = {}

    async def find(self, slot: str) -> int:
        """The owner of a slot. Asks the shards if it is unknown. Raises Unavailable."""
        try:
            return owner_of(slot, self.records)
        except Unavailable:
            await self.refresh()
        return owner_of(slot, self.records)

    async def refresh(self) -> None:
        """Ask all shards."""
        numbers = list(self._numbers())
        for removed in (self.records.keys() | self.problems.keys()) - set(numbers):
            self.records.pop(removed, None)
            self.problems.pop(removed, None)
        await asyncio.gather(*map(self._refresh, numbers))

    async def _refresh(self, shard: int) -> None:
        try:
            self.records[shard] = {record.id: record for record in await self._fetch(shard)}
        except ShareliteError as problem:
            self.problems[shard] = problem.details if isinstance(problem, ShardUnavailable) else str(problem)
        else:
            self.problems.pop(shard, None)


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
        raise Unavailable(f"slot {slot} is moving to shard {record.shard}, or that shard is unavailable")
    raise Unavailable(f"no shard that answers owns slot {slot}; `sharelite shards status` shows why")
