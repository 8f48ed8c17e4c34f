"""Deletes this shard's copy of slots: after their new owner has released them, or after their arrival was cancelled."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import closing
from pathlib import Path
from typing import ClassVar

from msgspec.structs import replace

from ...catalog.catalog import Catalog
from ...catalog.catalog_records import SlotRecord
from ...catalog.log_follower import LogFollower, Schedule
from ...common.errors import ShareliteError, Unavailable
from ...common.slots import format_slots
from ...replication.node import Node
from ..shard_client import ShardMessage
from ..shard_links import ShardLinks
from .slot_replicas import CONNECT_SECONDS, DiscardSlots, reason
from .slot_rows import RowSnapshot, to_operations

logger = logging.getLogger(__name__)
#: The only subject of the job.
ALL = "copies"
NODE_SECONDS = 3600.0


class ReleaseSlots(ShardMessage[bool], frozen=True):
    """To the former owner of slots that `target` owns with these records: its copy is no longer needed. The answer is
    whether it is gone, apart from followers that cannot delete it now."""

    needs_leader: ClassVar[bool] = True
    target: int
    records: list[SlotRecord]


class SlotCleanup(LogFollower):
    """A slot becomes `left`, and so can come back, only when every node has deleted it. Otherwise a node that was down
    could take its old files for current ones."""

    subject = "moved"

    def __init__(self, node: Node, shards: ShardLinks, data: Path) -> None:
        super().__init__("deleting them", node.catalog, Schedule(max_backoff_seconds=5.0), [])
        self._node = node
        self._data = data
        #: Slots of which only some followers have anything.
        self._nearly_gone: set[SlotRecord] = set()
        #: Why the last attempt to delete a slot has failed.
        self.problems: dict[str, str] = {}
        #: Awaited with slots while their rows and files are still here. If a listener raises, it is called again later.
        self.before_deletion: list[Callable[[Sequence[str]], Awaitable[None]]] = []
        shards.handle(ReleaseSlots, self._handle_release)

    def resume(self) -> Iterable[str]:
        return [ALL]

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        return ()

    async def discard(self, former: Sequence[SlotRecord], leaving: Iterable[SlotRecord]) -> None:
        """Replace records by these, and begin to delete the slots. Raises as `SlotRegistry.change`."""
        try:
            await self._catalog.slots.change(former, [replace(record, is_final=True) for record in leaving])
        finally:  # the commit may have succeeded anyway
            self.request_run(ALL)

    async def _handle_release(self, message: ReleaseSlots) -> bool:
        await self._node.wait_for_catalog(strict=False)
        slots = self._catalog.slots
        leaving = [SlotRecord(record.id, "leaving", record.generation, message.target) for record in message.records]
        if kept := [record for record in leaving if slots.get(record.id) == record]:
            await self.discard(kept, kept)
        final = [replace(record, is_final=True) for record in leaving]
        left = [record.id for record in final if slots.get(record.id) == record and record not in self._nearly_gone]
        for slot in self.problems.keys() & left:
            raise Unavailable(f"the source cannot delete its copy ({self.problems[slot]})")
        return not left

    async def run(self, subject: str, /) -> None:
        catalog = self._catalog
        await self._node.wait_for_catalog(strict=False)
        records = [each for each in catalog.slots.records.values() if each.state == "leaving" and each.is_final]
        if not records:
            return
        names = format_slots(record.id for record in records)
        if not self._nearly_gone.issuperset(records):
            logger.debug("move: deleting the former copy", extra={"slots": names})
        try:
            for listener in self.before_deletion:
                await listener([record.id for record in records])
        except ShareliteError as error:
            self.problems |= {record.id: reason(error) for record in records}
            raise
        nodes = [self._node.links.me, *await self._node.other_nodes()]
        requests = [
            self._node.links.request(node, DiscardSlots(records), CONNECT_SECONDS, NODE_SECONDS) for node in nodes
        ]
        answers = dict(zip(nodes, await asyncio.gather(*requests, return_exceptions=True), strict=True))
        await delete_rows(catalog, records, self._data)
        if problems := {node: answer for node, answer in answers.items() if answer is not None}:
            if nodes[0] not in problems:
                self._nearly_gone.update(records)
            node, problem = next(iter(problems.items()))
            why = reason(problem) if node == nodes[0] else f"waiting for node {node}: {reason(problem)}"
            self.problems |= {record.id: why for record in records}
            raise Unavailable(why)
        await catalog.slots.change(records, [replace(record, state="left", is_final=False) for record in records])
        self._nearly_gone.difference_update(records)
        for record in records:
            self.problems.pop(record.id, None)
        logger.debug("move: former copy deleted", extra={"slots": names})


async def delete_rows(catalog: Catalog, records: Sequence[SlotRecord], data: Path) -> None:
    """Delete the rows of slots that are not owned, while they have these records. Raises as `SlotRegistry.write`."""
    expected = {record.id: record for record in records}
    await catalog.slots.write(expected, ())  # the rows of earlier attempts are committed after this, or never
    with closing(await RowSnapshot.take(catalog, expected, data, "d")) as rows:
        while rows.has_more:
            await catalog.slots.write(expected, to_operations(await asyncio.to_thread(rows.next_page)))
