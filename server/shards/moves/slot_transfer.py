"""One attempt of the target to copy slots from their source: the rows through its catalog, the files on each node."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections import Counter
from collections.abc import Sequence

from ...catalog.catalog_records import SlotRecord
from ...cluster.node_messages import AnswerT, NodeMessage
from ...common.errors import ShareliteError, Unavailable
from ...replication.node import Node
from ...storage.snapshots.snapshot_store import ARRIVING_FOLDER
from ..shard_contracts import ShardContracts
from ..shard_links import ShardLinks
from .move_source import FetchPage, GiveUpSlots, OpenStream, StreamPage
from .slot_replicas import CONNECT_SECONDS, BeginArrival, CopyProjects, InstallProjects, reason
from .slot_rows import to_operations

logger = logging.getLogger(__name__)
#: The source is asked to give up after a round of copying that was this short, or no shorter than the one before.
SHORT_ROUND_SECONDS = 0.25
MAX_ROUNDS = 10
#: A project can fail because it is being deleted, restored or cut. The next try then gets its new state.
PROJECT_TRIES = 4
NODE_TRIES = 2
RETRY_SECONDS = 0.2
#: A large project takes long. A node that has died is noticed within seconds anyway.
NODE_SECONDS = 24 * 3600.0


class SlotTransfer:
    """`records`: of the arriving slots, which every write expects. Methods raise ShareliteError; begin another attempt
    then. Leader's event loop."""

    def __init__(
        self, node: Node, shards: ShardLinks, contracts: ShardContracts, source: int, records: Sequence[SlotRecord]
    ) -> None:
        self._node = node
        self._catalog = node.catalog
        self._shards = shards
        self._contracts = contracts
        self._source = source
        self.records = list(records)
        self._token = secrets.token_hex(16)
        self._pages = 0
        #: The nodes that have done everything so far, and how many of them are needed.
        self._nodes: list[str] = []
        self._majority = 1
        self._failures = Counter[str]()
        self._again: list[str] = []
        #: The sizes of the projects that have been copied.
        self.copied: dict[str, int] = {}

    async def open(self, probe: str | None) -> list[SlotRecord]:
        """Returns the source's records of the slots that have gone to another shard; the attempt is over then."""
        message = OpenStream(self._shards.me, self._token, self.records, probe)
        if lost := await self._shards.request_while_alive(self._source, message):
            return lost
        self._nodes = [self._node.links.me, *await self._node.other_nodes()]
        self._majority = len(self._nodes) // 2 + 1
        await self._ask_nodes(BeginArrival(self._source, self._token, self.records))
        return []

    async def copy_ahead(self) -> None:
        """Copy everything, and then what has changed meanwhile, until little is left."""
        page = await self._copy_page(is_paused=False)
        while page.has_more_rows:
            page = await self._copy_page(is_paused=False)
        previous = float("inf")
        for _ in range(MAX_ROUNDS):
            started = time.monotonic()
            left = page.waiting
            while True:
                page = await self._copy_page(is_paused=False)
                left -= len(page.states) + len(page.gone) + len(page.failed)
                if not (page.has_more_rows or self._again or (left > 0 and page.waiting)):
                    break
            seconds = time.monotonic() - started
            if seconds < SHORT_ROUND_SECONDS or previous <= seconds < 2 * previous:
                return
            previous = seconds

    async def ask_to_give_up(self) -> None:
        await self._shards.request(self._source, GiveUpSlots(self._shards.me, self._token))

    async def copy_rest(self) -> None:
        """Afterwards the catalog has all rows, and a majority of the nodes has all projects in place."""
        page = await self._copy_page(is_paused=True)
        while page.has_more_rows or page.waiting or self._again:
            page = await self._copy_page(is_paused=True)
        await self._ask_nodes(InstallProjects(self._source, self._token))

    async def _copy_page(self, is_paused: bool) -> StreamPage:
        self._pages += 1
        request = FetchPage(self._shards.me, self._token, self._pages, self._again)
        page = await self._shards.request_while_alive(self._source, request)
        versions = self._catalog.contracts.versions
        if any(len(versions.get(name, ())) < version for name, version in page.contracts.items()):
            await self._contracts.catch_up(self._source)
        if page.rows:
            await self._catalog.slots.write({record.id: record for record in self.records}, to_operations(page.rows))
        failed = dict(page.failed)
        if page.states or page.gone:
            answers = await self._ask_nodes(CopyProjects(self._source, self._token, page.states, page.gone, is_paused))
            for node, problems in answers.items():
                # If the leader has no such problem, the fault is that node's, for example a full disk.
                if not answers[self._node.links.me] and any(self._failures[id] >= NODE_TRIES for id in problems):
                    self._drop_node(node, next(iter(problems.values())))
                else:
                    failed |= problems
        for state in page.states:
            if state.id not in failed:
                self.copied[state.id] = state.size
                del self._failures[state.id]
        for project in page.gone:
            self.copied.pop(project, None)
        self._again = list(failed)
        self._failures.update(failed.keys())
        for project, why in failed.items():
            if self._failures[project] >= PROJECT_TRIES:
                raise Unavailable(f"project {project} cannot be copied: {why}. {self._advice(project)}")
        if failed:
            await asyncio.sleep(RETRY_SECONDS)
        return page

    def _advice(self, project: str) -> str:
        if any(record.is_final for record in self.records):
            return (
                f"The slot may be paused. If projects/{project} on shard {self._source} is damaged, stop that shard "
                f"and replace the folder, for example by the earlier copy {ARRIVING_FOLDER}/{project} on this shard"
            )
        return "If it is damaged, restore it from its backup or delete it; the move then continues"

    async def _ask_nodes(self, message: NodeMessage[AnswerT]) -> dict[str, AnswerT]:
        """Nodes that fail drop out of the attempt."""
        nodes = list(self._nodes)
        requests = [self._node.links.request(node, message, CONNECT_SECONDS, NODE_SECONDS) for node in nodes]
        answers: dict[str, AnswerT] = {}
        for node, answer in zip(nodes, await asyncio.gather(*requests, return_exceptions=True), strict=True):
            if not isinstance(answer, BaseException):
                answers[node] = answer
            elif isinstance(answer, ShareliteError) and node != self._node.links.me:
                self._drop_node(node, reason(answer))
            else:
                raise answer
        return answers

    def _drop_node(self, node: str, why: str) -> None:
        self._nodes.remove(node)
        if len(self._nodes) < self._majority:
            raise Unavailable(f"too few nodes of the target can copy the slot (node {node}: {why})")
        logger.warning("node %s misses this move, and fetches the projects from its peers later: %s", node, why)
