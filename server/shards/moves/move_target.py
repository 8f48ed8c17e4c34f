"""The target of a move, whose leader drives it (SPEC K29 to K31).

    target                                 source
    arriving          copies ahead         owned
    arriving, final   asks to give up      leaving          the pause begins
                      copies the rest
    owned, from it                                          the pause ends
                      backs up, releases   leaving, final   deletes its copy
    owned                                  left

Each change of a record is one commit that expects the former record, and the records are the only durable state. So any
step can be repeated, by a later leader too, and a late message changes nothing.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path

from msgspec.structs import replace

from ...assets.asset_service import AssetService
from ...catalog.catalog_records import SlotRecord
from ...catalog.log_follower import LogFollower, Schedule
from ...catalog.slot_registry import slot_operation
from ...common.errors import BadRequest, Conflict, ShareliteError, Unavailable, WrongShard
from ...common.names import DEFAULT_WORKSPACE
from ...common.slots import SLOTS, format_slots
from ...replication.asset_store_check import put_probe
from ...replication.node import Node
from ..shard_contracts import ShardContracts
from ..shard_links import ShardLinks
from ..shard_reports import FetchShardReport, SlotSize
from ..slot_moves import CancelMoves, FetchMoves, MoveProgress, MoveState, ReceiveSlots
from .shard_identity import ShardIdentity
from .slot_cleanup import ReleaseSlots, SlotCleanup, delete_rows
from .slot_replicas import reason
from .slot_transfer import SlotTransfer

logger = logging.getLogger(__name__)
#: The subjects of the job. `START` finds the others after a start or a change of leader; they end with a source.
START = "start"
RECEIVE = "receive from "
RELEASE = "release at "
POLL_SECONDS = 0.05
#: The pause after a failure: the first and the longest while clients wait, and the longest otherwise.
PAUSED_RETRY_SECONDS = 0.25
MAX_PAUSED_RETRY_SECONDS = 10.0
MAX_RETRY_SECONDS = 30.0
#: How long a new move waits for the deletion of a former copy.
CLEANUP_SECONDS = 10.0


class MoveTarget(LogFollower):
    """It moves one slot at a time from each source, and all empty ones at once. `queue_events`: see
    `WebhookService.queue_catalog_events`."""

    subject = "move:"

    def __init__(
        self,
        node: Node,
        shards: ShardLinks,
        identity: ShardIdentity,
        cleanup: SlotCleanup,
        contracts: ShardContracts,
        assets: AssetService,
        queue_events: Callable[[], Awaitable[None]],
        data: Path,
    ) -> None:
        super().__init__("this step", node.catalog, Schedule(max_backoff_seconds=2.0, concurrency=inf), [])
        self._node = node
        self._slots = node.catalog.slots
        self._shards = shards
        self._identity = identity
        self._cleanup = cleanup
        self._contracts = contracts
        self._assets = assets
        self._queue_events = queue_events
        self._data = data
        #: Awaited with slots that have arrived, before their former owner may delete its copy. If a listener raises, it
        #: is called again later.
        self.before_release: list[Callable[[Sequence[str]], Awaitable[None]]] = []
        #: Called with the number of slots that have arrived, and the bytes of their projects.
        self.on_arrival: list[Callable[[int, int], None]] = []
        #: By source: the current attempt. By slot: its size at the source, and its failed attempts.
        self._transfers: dict[int, SlotTransfer] = {}
        self._sizes: dict[str, SlotSize] = {}
        self._failures = Counter[str]()
        #: By subject.
        self._problems: dict[str, str] = {}
        shards.handle(ReceiveSlots, self._handle_receive)
        shards.handle(CancelMoves, self._handle_cancel)
        shards.handle(FetchMoves, self._handle_fetch)

    def resume(self) -> Iterable[str]:
        self._problems.clear()
        return [START]

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        return ()

    def workspace_of(self, subject: str, /) -> str:
        return DEFAULT_WORKSPACE

    async def run(self, subject: str, /) -> float | None:
        await self._node.wait_for_catalog(strict=False)
        if subject == START:
            await self._identity.record()
            for record in self._unfinished():
                self.request_run(f"{RECEIVE if record.state == 'arriving' else RELEASE}{record.shard}")
            return None
        source = int(subject.rpartition(" ")[2])
        state = "arriving" if subject.startswith(RECEIVE) else "owned"
        records = [record for record in self._unfinished() if (record.shard, record.state) == (source, state)]
        try:
            if records:
                await (self._receive(source, records) if state == "arriving" else self._release(source, records))
        except WrongShard:  # a record has changed: the move was cancelled
            return POLL_SECONDS
        except (ShareliteError, OSError) as problem:
            return self._retry_after(subject, records, problem)
        self._problems.pop(subject, None)
        return 0.0 if records else None

    def _unfinished(self) -> list[SlotRecord]:
        records = self._slots.records.values()
        return [record for record in records if record.state in ("arriving", "owned") and record.shard is not None]

    def _retry_after(self, subject: str, records: Sequence[SlotRecord], problem: Exception) -> float:
        current = [self._slots.records[record.id] for record in records]
        if not any(record.state in ("arriving", "owned") for record in current):  # it failed because it was cancelled
            return POLL_SECONDS
        why = reason(problem)
        if self._problems.get(subject) != why:
            logger.warning("a move is delayed, retrying: %s", why, extra={"step": subject})
        self._problems[subject] = why
        if final := [record for record in current if record.is_final]:
            return min(MAX_PAUSED_RETRY_SECONDS, PAUSED_RETRY_SECONDS * max(1.0, self._backoff(final)))
        return min(MAX_RETRY_SECONDS, self._backoff(records))

    def _backoff(self, records: Sequence[SlotRecord]) -> float:
        """It doubles with each failed attempt, because an attempt writes all rows of its slots to the catalog again."""
        return 2.0 ** min(10, *[self._failures[record.id] for record in records]) / 2

    # The steps

    async def _receive(self, source: int, arriving: Sequence[SlotRecord]) -> None:
        """Move the next slots here."""
        records = await self._choose(source, arriving)
        slots = [record.id for record in records]
        log = {"slots": format_slots(slots), "source": source}
        transfer = self._transfers[source] = SlotTransfer(self._node, self._shards, self._contracts, source, records)
        try:
            async with put_probe(self._assets) as probe:
                lost = await transfer.open(probe)
            if lost:
                logger.warning("move: cancelled, because another shard has taken the slots", extra=log)
                await self._cancel([record for record in records if record.id in {each.id for each in lost}])
                return

            logger.info("move: copying", extra=log)
            self._failures.update(slots)  # only attempts that cost something slow down the next one
            await delete_rows(self._catalog, records, self._data)
            await transfer.copy_ahead()
            await self._queue_events()  # the first webhook here needs a cursor before its slot can have events

            logger.debug("move: copied ahead", extra=log)
            final = [replace(record, is_final=True) for record in records]
            await self._slots.change(records, final)
            transfer.records = final
            for record in records:
                if not record.is_final:  # earlier failures must not prolong the pause
                    self._failures[record.id] = 1
            logger.debug("move: asking the source to give up", extra=log)
            await transfer.ask_to_give_up()

            logger.debug("move: fetching the rest", extra=log)
            await transfer.copy_rest()
            await self._queue_events()
            logger.debug("move: projects installed", extra=log)
            try:
                await self._slots.change(final, [replace(each, state="owned", is_final=False) for each in final])
            finally:  # the commit may have succeeded anyway
                self.request_run(f"{RELEASE}{source}")
            logger.info("move: slots taken", extra=log)
            for listener in self.on_arrival:
                listener(len(slots), sum(transfer.copied.values()))
        finally:
            del self._transfers[source]
        for slot in slots:
            del self._failures[slot]

    async def _choose(self, source: int, arriving: Sequence[SlotRecord]) -> Sequence[SlotRecord]:
        """Slots that may be paused come first, and those that have failed last. Slots that only seem empty are
        harmless in a group: it moves like a single slot, with all that it has by then."""
        if final := [record for record in arriving if record.is_final]:
            return final
        if any(record.id not in self._sizes for record in arriving):
            sizes = (await self._shards.request(source, FetchShardReport())).sizes
            self._sizes |= {record.id: sizes.get(record.id, SlotSize()) for record in arriving}
        first = min(arriving, key=lambda record: (self._failures[record.id], self._sizes[record.id].projects > 0))
        empty = [record for record in arriving if not self._sizes[record.id].projects]
        return empty if first in empty else [first]

    async def _release(self, source: int, arrived: Sequence[SlotRecord]) -> None:
        """Let the former owner delete its copy. A shard that was removed from the table keeps it."""
        slots = [record.id for record in arrived]
        log = {"slots": format_slots(slots), "source": source}
        await self._catalog.finish_interrupted()
        for listener in self.before_release:
            await listener(slots)
        if source in self._shards.numbers():
            logger.debug("move: releasing the source", extra=log)
            while not await self._shards.request(source, ReleaseSlots(self._shards.me, list(arrived))):
                await asyncio.sleep(POLL_SECONDS)
        await self._slots.change(arrived, [replace(record, shard=None) for record in arrived])
        logger.info("move: finished", extra=log)

    async def _cancel(self, arriving: Sequence[SlotRecord]) -> None:
        leaving = [replace(record, state="leaving", generation=record.generation - 1) for record in arriving]
        await self._cleanup.discard(arriving, leaving)

    # The operator's messages

    async def _handle_receive(self, message: ReceiveSlots) -> None:
        source = message.source
        if source == self._shards.me or not set(message.slots) <= set(SLOTS):
            raise BadRequest("a move needs valid slots, and a source other than its target")
        await self._node.wait_for_catalog(strict=False)
        report = await self._shards.request(source, FetchShardReport())  # from its leader, which is not behind
        theirs = report.records
        wanted = []
        for slot in message.slots:
            mine = self._slots.get(slot)
            if mine is not None and (mine.state == "owned" or (mine.state, mine.shard) == ("arriving", source)):
                continue
            if mine is not None and mine.state == "arriving":
                raise Conflict(f"slot {slot} is already on its way from shard {mine.shard}")
            if slot not in theirs or theirs[slot].state != "owned":
                raise Unavailable(f"shard {source} does not own slot {slot}")
            if mine is not None and mine.generation > theirs[slot].generation:
                raise Conflict(f"shard {source} has an outdated copy of slot {slot}; check its data directory")
            wanted.append(theirs[slot])
        if not wanted:
            return
        await self._identity.join(source)
        former = await self._wait_until_left(wanted)
        arriving = [SlotRecord(record.id, "arriving", record.generation + 1, source) for record in wanted]
        for record in arriving:
            self._sizes[record.id] = report.sizes.get(record.id, SlotSize())
            del self._failures[record.id]
        try:
            await self._slots.write(former, map(slot_operation, arriving))
        finally:  # the commit may have succeeded anyway
            self.request_run(f"{RECEIVE}{source}")

    async def _wait_until_left(self, theirs: Sequence[SlotRecord]) -> dict[str, SlotRecord | None]:
        """The records here, once nothing remains of an earlier stay of these slots. Raises Unavailable."""
        with suppress(TimeoutError):
            async with asyncio.timeout(CLEANUP_SECONDS):
                # Their owner has finished without releasing them, because this shard was not in the table then.
                mine = [self._slots.get(record.id) for record in theirs if record.shard != self._shards.me]
                if kept := [each for each in mine if each and each.state == "leaving" and not each.is_final]:
                    await self._cleanup.discard(kept, kept)
                while True:
                    records = {record.id: self._slots.get(record.id) for record in theirs}
                    if all(record is None or record.state == "left" for record in records.values()):
                        return records
                    await asyncio.sleep(POLL_SECONDS)
        problems = self._cleanup.problems
        details = next((f" ({problems[record.id]})" for record in theirs if record.id in problems), "")
        raise Unavailable(f"shard {self._shards.me} has not finished an earlier move of these slots{details}")

    async def _handle_cancel(self, message: CancelMoves) -> None:
        await self._node.wait_for_catalog(strict=False)
        while arriving := [each for each in self._unfinished() if each.state == "arriving" and not each.is_final]:
            with suppress(WrongShard):  # one of them has just become final
                await self._cancel(arriving)

    async def _handle_fetch(self, message: FetchMoves) -> list[MoveProgress]:
        await self._node.wait_for_catalog(strict=False)
        groups = defaultdict[tuple[int, MoveState], list[str]](list)
        for record in self._unfinished():
            assert record.shard is not None, "it is unfinished"
            groups[record.shard, self._state(record, self._transfers.get(record.shard))].append(record.id)
        return [self._progress(source, state, slots) for (source, state), slots in groups.items()]

    def _state(self, record: SlotRecord, transfer: SlotTransfer | None) -> MoveState:
        if record.state == "owned":
            return "cleaning"
        if record.is_final:
            return "pausing"
        return "copying" if transfer is not None and record in transfer.records else "waiting"

    def _progress(self, source: int, state: MoveState, slots: Sequence[str]) -> MoveProgress:
        sizes = [self._sizes.get(slot, SlotSize()) for slot in slots]
        projects = sum(size.projects for size in sizes)
        size = sum(size.bytes for size in sizes)
        if state == "cleaning":
            done = (projects, size)
        else:
            copied = {} if state == "waiting" or source not in self._transfers else self._transfers[source].copied
            done = (min(projects, len(copied)), min(size, sum(copied.values())))
        problem = self._problems.get(f"{RELEASE if state == 'cleaning' else RECEIVE}{source}")
        names = format_slots(slots)
        return MoveProgress(names, source, self._shards.me, state, projects, done[0], size, done[1], problem)
