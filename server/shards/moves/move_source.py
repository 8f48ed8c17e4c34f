"""The source of a move: it streams slots to the target, and gives them up when the target asks. Leader only.

The stream is in memory, and the records of the slots are the only durable state. If the stream is lost, the target
begins another one, and keeps the files that it has.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from itertools import islice
from pathlib import Path
from typing import ClassVar

import apsw
from msgspec import Struct
from msgspec.structs import replace

from ...assets.asset_service import AssetService
from ...catalog.catalog_records import SlotRecord
from ...catalog.slot_registry import RowChange
from ...common.cancellation import uncancelled
from ...common.errors import Conflict, ShareliteError, Unavailable
from ...common.slots import format_slots, slot_of_id
from ...replication.asset_store_check import has_probe
from ...replication.node import Node
from ..shard_client import ShardMessage
from ..shard_links import ShardLinks
from .project_source import ProjectSource, ProjectState
from .slot_replicas import reason
from .slot_rows import RowSnapshot, changes_in

logger = logging.getLogger(__name__)
PAGE_PROJECTS = 32
#: A stream ends when its target has not used it for this long: the move is finished, or was cancelled.
IDLE_SECONDS = 3600.0


class OpenStream(ShardMessage[list[SlotRecord]], frozen=True):
    """Begin to stream the slots that are arriving at `target` with these records, and end its former stream. The answer
    has the source's records of the slots that the target can never get; then nothing has begun. `probe`: an object that
    the target has put into its store of assets, if it has one."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 120.0
    target: int
    token: str
    records: list[SlotRecord]
    probe: str | None


class StreamPage(Struct, frozen=True):
    """`rows`: to commit. `states`: projects that are new to the stream or have changed. `gone`: those that have no
    files to move. `failed`: why others cannot be described. `waiting`: changed projects that are left. `contracts`: the
    newest version of each."""

    rows: list[RowChange]
    states: list[ProjectState]
    gone: list[str]
    failed: dict[str, str]
    has_more_rows: bool
    waiting: int
    contracts: dict[str, int]


class FetchPage(ShardMessage[StreamPage], frozen=True):
    """The page with this number, from 1. Asking for it again gives the same one. `again`: projects to repeat."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 60.0
    target: int
    token: str
    number: int
    again: list[str]


class GiveUpSlots(ShardMessage[None], frozen=True):
    """Give up the slots of a stream for good. Once this is answered, the rest of the stream is final."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
    target: int
    token: str


class SlotStream:
    """What a target has not got yet: a snapshot of the rows, the catalog's later commits, and changed projects."""

    def __init__(self, message: OpenStream) -> None:
        self.token = message.token
        self.target = message.target
        self.generations = {record.id: record.generation for record in message.records}
        self.lock = asyncio.Lock()
        self.rows: RowSnapshot | None = None
        self.version = 0
        #: In the order in which they are sent.
        self.changed: dict[str, None] = {}
        self.sent: set[str] = set()
        self.last: tuple[int, StreamPage | None] = (0, None)
        self.expiry: asyncio.TimerHandle | None = None

    def note(self, projects: Collection[str]) -> None:
        self.changed.update({id: None for id in projects if slot_of_id(id) in self.generations})

    def close_rows(self) -> None:
        if self.rows is not None:
            self.rows.close()
            self.rows = None


class MoveSource:
    """`queue_events`: see `WebhookService.queue_catalog_events`. Event loop's thread."""

    def __init__(
        self,
        node: Node,
        shards: ShardLinks,
        assets: AssetService,
        queue_events: Callable[[], Awaitable[None]],
        data: Path,
    ) -> None:
        self._node = node
        self._catalog = catalog = node.catalog
        self._assets = assets
        self._queue_events = queue_events
        self._data = data
        self._projects = ProjectSource(catalog, shards, data)
        #: By target.
        self._streams: dict[int, SlotStream] = {}
        catalog.on_change.append(self._on_change)
        catalog.on_replace.append(self._on_change)
        catalog.on_role.append(lambda _: self.close())  # another leader's changes would be missed
        shards.handle(OpenStream, self._handle_open)
        shards.handle(FetchPage, self._handle_page)
        shards.handle(GiveUpSlots, self._handle_give_up)

    def close(self) -> None:
        for target in list(self._streams):
            self._end(target)

    def _end(self, target: int) -> None:
        if (stream := self._streams.pop(target, None)) is not None:
            stream.close_rows()
            if stream.expiry is not None:
                stream.expiry.cancel()

    def _on_change(self, project: str) -> None:
        for stream in self._streams.values():
            stream.note([project])

    def _stream(self, target: int, token: str) -> SlotStream:
        stream = self._streams.get(target)
        if stream is None or stream.token != token:
            raise Unavailable("the source has restarted, or has another leader")
        if stream.expiry is not None:
            stream.expiry.cancel()
        stream.expiry = asyncio.get_running_loop().call_later(IDLE_SECONDS, self._end, target)
        return stream

    async def _handle_open(self, message: OpenStream) -> list[SlotRecord]:
        catalog = self._catalog
        await self._node.wait_for_catalog(strict=False)
        if self._assets.has_store and not await has_probe(self._assets, message.probe):
            raise Conflict("the two shards use different stores for assets; give all shards the same --assets")
        stream = SlotStream(message)
        if lost := self._lost(stream):
            return lost
        self._end(stream.target)
        self._streams[stream.target] = stream  # first, so that it gets every change after the snapshot
        async with stream.lock:
            stream.rows = await RowSnapshot.take(catalog, stream.generations, self._data, "s")
            stream.version = stream.rows.version
            try:
                self._stream(stream.target, stream.token)
            except Unavailable:  # it has ended meanwhile
                stream.close_rows()
                raise
        return []

    def _lost(self, stream: SlotStream) -> list[SlotRecord]:
        """The records of slots that have gone to another shard. Raises Conflict or Unavailable if some other reason
        keeps this shard from giving a slot to the target."""
        lost = []
        for slot, generation in stream.generations.items():
            record = self._catalog.slots.get(slot)
            if record == SlotRecord(slot, "leaving", generation, stream.target):
                continue
            if record is not None and (record.state, record.generation) == ("owned", generation - 1):
                if record.shard is not None:
                    raise Unavailable(f"the earlier move of slot {slot} from shard {record.shard} is not finished")
            elif record is not None and (
                record.generation > generation or (record.generation == generation and record.shard != stream.target)
            ):
                lost.append(record)
            else:
                raise Conflict(
                    f"the source does not have slot {slot}; one of the two shards has the wrong data directory, or was "
                    "restored from an old backup"
                )
        return lost

    @uncancelled
    async def _handle_page(self, message: FetchPage) -> StreamPage:
        stream = self._stream(message.target, message.token)
        async with stream.lock:
            number, page = stream.last
            if message.number == number and page is not None:
                return page
            if message.number != number + 1:
                raise Conflict("this request for a page is out of order")
            stream.last = (-1, None)  # a failure ends the stream, because a part of the page is consumed
            stream.note(message.again)
            page = await self._next_page(stream)
            self._stream(message.target, message.token)  # otherwise it has missed changes
            stream.last = (message.number, page)
            return page

    async def _next_page(self, stream: SlotStream) -> StreamPage:
        rows, has_more_rows = await self._next_rows(stream)
        stream.note([key[0] for _, table, key, _ in rows if table == "project"])
        projects = list(islice(stream.changed, PAGE_PROJECTS))
        for project in projects:
            del stream.changed[project]
        stream.sent.update(projects)
        contracts = {record.name: record.version for record in self._catalog.contracts.newest()}
        page = StreamPage(rows, [], [], {}, has_more_rows, 0, contracts)

        async def describe(project: str) -> None:
            try:
                if (state := await self._projects.describe(project)) is None:
                    page.gone.append(project)
                else:
                    page.states.append(state)
            except (ShareliteError, OSError, apsw.Error) as problem:
                page.failed[project] = reason(problem)

        await asyncio.gather(*map(describe, projects))
        return replace(page, waiting=len(stream.changed))

    async def _next_rows(self, stream: SlotStream) -> tuple[list[RowChange], bool]:
        """The next rows, and whether there are more."""
        if stream.rows is not None and stream.rows.has_more:
            return await asyncio.to_thread(stream.rows.next_page), True
        stream.close_rows()
        own = self._catalog.own
        assert own is not None, "the catalog is loaded before the services start"
        newest = own.version
        rows: list[RowChange] = []
        while stream.version < newest and not rows:
            commits = await own.commits(stream.version)
            stream.version, rows = await asyncio.to_thread(changes_in, commits, stream.generations)
        return rows, stream.version < newest

    @uncancelled
    async def _handle_give_up(self, message: GiveUpSlots) -> None:
        catalog = self._catalog
        stream = self._stream(message.target, message.token)
        slots = stream.generations
        if self._lost(stream):
            raise Conflict("another shard has taken the slot")
        leaving = [SlotRecord(slot, "leaving", generation, stream.target) for slot, generation in slots.items()]
        await catalog.slots.change([catalog.slots.records[slot] for slot in slots], leaving)
        logger.info("move: slots given up", extra={"slots": format_slots(slots), "target": stream.target})
        await catalog.drain_slots(slots)
        await self._node.flush_proposals()
        stream.note([*catalog.in_use(slots), *filter(catalog.has_unapplied, stream.sent)])
        await self._queue_events()
