"""The part of a move that each node of a shard does with its own files, when its leader asks.

Each node of the target fetches the projects from the source itself, so no history passes through Raft. Copies grow in
`arriving/`, and move to `projects/` only when they are final. A node that has missed a move therefore has nothing of
those projects, never a part, and fetches them from its peers like any missing replica.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import apsw

from ...catalog.catalog_records import SlotRecord
from ...cluster.node_messages import AnswerT, NodeMessage
from ...common.cancellation import to_completion
from ...common.errors import Conflict, ShareliteError, Unavailable, WrongShard
from ...common.slots import format_slots, slot_of_id
from ...replication.node import Node
from ...storage.files import Files
from ...storage.snapshots.snapshot_store import ARRIVING_FOLDER
from ...sync.log.apply_changes import Mismatch
from ...sync.log.project_log import last_position
from ..shard_client import ShardMessage, ShardUnavailable
from ..shard_links import ShardLinks
from .project_copy import ProjectCopy
from .project_source import ProjectState

logger = logging.getLogger(__name__)
#: Projects that a node copies at once. They mostly wait for the disk and for the source.
COPY_THREADS = 8
RETRY_SECONDS = 5.0
#: How long the leader waits for a node that is not connected, before it continues without it.
CONNECT_SECONDS = 2.0


class BeginArrival(NodeMessage[None], frozen=True):
    """Take part in an attempt to copy slots that have these records. It replaces any attempt from the same source."""

    source: int
    token: str
    records: list[SlotRecord]


class CopyProjects(NodeMessage[dict[str, str]], frozen=True):
    """Bring copies up to these states, and forget those that are `gone`. The answer says why some have failed."""

    source: int
    token: str
    states: list[ProjectState]
    gone: list[str]
    is_paused: bool


class InstallProjects(NodeMessage[None], frozen=True):
    """The copies of the attempt are final: move them into place."""

    source: int
    token: str


class DiscardSlots(NodeMessage[None], frozen=True):
    """Delete everything of the slots that have these records."""

    records: list[SlotRecord]


class Arrival:
    """This node's part in one attempt. It is not durable: a node that restarts drops out of the attempt."""

    def __init__(self, message: BeginArrival) -> None:
        self.token = message.token
        self.source = message.source
        self.generations = {record.id: record.generation for record in message.records}
        self.is_final = any(record.is_final for record in message.records)
        self.copied: dict[str, ProjectState] = {}
        self.is_ended = False
        self.requests: set[Future[Any]] = set()

    def end(self) -> None:
        self.is_ended = True
        for request in list(self.requests):
            request.cancel()


class SlotReplicas:
    """`reserve`: the bytes that copies leave free on the disk. Event loop's thread, except where a method blocks."""

    def __init__(self, node: Node, shards: ShardLinks, data: Path, reserve: int) -> None:
        self._node = node
        self._catalog = node.catalog
        self._shards = shards
        self._reserve = reserve
        self._files = Files()
        self._arriving = data / ARRIVING_FOLDER
        self._projects = data / "projects"
        self._loop = asyncio.get_running_loop()
        self._threads = ThreadPoolExecutor(COPY_THREADS, "move")
        #: By source. A lock is held while files of that source's slots change.
        self._arrivals: dict[int, Arrival] = {}
        self._locks: dict[int, asyncio.Lock] = {}
        #: Owned slots that this node may have missed the arrival of.
        self._unchecked = set(self._catalog.slots.records)
        self._is_closed = False
        self._has_unchecked = asyncio.Event()
        self._has_unchecked.set()
        self._checking = asyncio.create_task(self._check_arrived())
        self._catalog.slots.on_gain.append(self._on_gain)
        node.links.handle(BeginArrival, self._handle_begin)
        node.links.handle(CopyProjects, self._handle_copy)
        node.links.handle(InstallProjects, self._handle_install)
        node.links.handle(DiscardSlots, self._handle_discard)

    async def close(self) -> None:
        self._checking.cancel()
        for arrival in self._arrivals.values():
            arrival.end()
        self._is_closed = True
        await asyncio.wait([self._checking])
        for lock in list(self._locks.values()):
            async with lock:
                pass
        await asyncio.to_thread(self._threads.shutdown)

    def _lock(self, source: int | None) -> asyncio.Lock:
        return self._locks.setdefault(source or 0, asyncio.Lock())

    async def _run(self, function: Callable[[], AnswerT]) -> AnswerT:
        """The caller holds a lock, so it must not be cancelled before the thread has ended."""

        async def run() -> AnswerT:
            return await self._loop.run_in_executor(self._threads, function)

        return await to_completion(run())

    # Arriving

    async def _handle_begin(self, leader: str, message: BeginArrival) -> None:
        await self._node.wait_for_catalog(strict=False)
        if (former := self._arrivals.get(message.source)) is not None:
            former.end()
        self._arrivals[message.source] = Arrival(message)

    def _current(self, source: int, token: str) -> Arrival:
        """Raises Conflict for a late message."""
        arrival = self._arrivals.get(source)
        if arrival is None or arrival.token != token or not self._is_wanted(arrival):
            raise Conflict("this node no longer takes part in that attempt to copy the slot")
        return arrival

    def _is_wanted(self, arrival: Arrival) -> bool:
        """Any thread."""
        records = {slot: self._catalog.slots.get(slot) for slot in arrival.generations}
        return not (arrival.is_ended or self._is_closed) and all(
            record is not None and (record.state, record.generation) == ("arriving", arrival.generations[slot])
            for slot, record in records.items()
        )

    async def _handle_copy(self, leader: str, message: CopyProjects) -> dict[str, str]:
        async with self._lock(message.source):
            arrival = self._current(message.source, message.token)
            for project in message.gone:
                arrival.copied.pop(project, None)
            states = [state for state in message.states if state != arrival.copied.get(state.id)]
            if states and not (message.is_paused or arrival.is_final):  # otherwise clients wait for the rest
                await self._run(partial(self._require_space, states))
            copies = asyncio.gather(*[self._copy(arrival, state, message.is_paused) for state in states])
            try:
                problems = await asyncio.shield(copies)
            except asyncio.CancelledError:  # the server stops, or no longer leads
                arrival.end()
                await to_completion(asyncio.wait([copies]))
                raise
        return {state.id: problem for state, problem in zip(states, problems, strict=True) if problem is not None}

    def _require_space(self, states: Sequence[ProjectState]) -> None:
        """A full disk would stop the writes of all projects here, and also the cancelling of the move. Blocks."""
        # Twice their size, because snapshots do not count for it.
        needed = self._reserve + sum(2 * state.size for state in states if not (self._arriving / state.id).exists())
        if (free := shutil.disk_usage(self._arriving.parent).free) < needed:
            raise Unavailable(
                f"the disk of shard {self._shards.me} has {free:,} free bytes, and the next projects need {needed:,} "
                "with `--limit asset_reserve`; free some space, or cancel the move"
            )

    async def _copy(self, arrival: Arrival, state: ProjectState, is_paused: bool) -> str | None:
        """Returns why it has failed."""
        catalog = self._catalog
        arrival.copied.pop(state.id, None)
        ask = partial(self._ask_source, arrival)
        copy = ProjectCopy(self._files, catalog.snapshot_stores.chunks, self._arriving / state.id, state, ask)
        try:
            if not await self._run(partial(self._is_installed, state)):
                await self._run(partial(copy.update, is_paused))
            if state.summary is None:
                await catalog.delete_summary(state.id)
            else:
                await catalog.put_summary(state.id, state.summary)  # or lists would open every project
        except (ShareliteError, Mismatch, OSError, ValueError, apsw.Error) as problem:
            return reason(problem)
        arrival.copied[state.id] = state
        return None

    def _is_installed(self, state: ProjectState) -> bool:
        """Whether an earlier attempt has moved this state into place. Any other folder there is deleted. Blocks."""
        folder = self._projects / state.id
        if not folder.exists():
            return False
        with suppress(ShareliteError, apsw.Error), self._files.reading_log(folder) as reader:
            if last_position(reader).digest == state.digest and not (self._arriving / state.id).exists():
                return True
        self._files.remove_folder(folder)
        return False

    def _ask_source(self, arrival: Arrival, message: ShardMessage[AnswerT]) -> AnswerT:
        """Blocks."""
        request = asyncio.run_coroutine_threadsafe(self._request(arrival, message), self._loop)
        arrival.requests.add(request)
        try:
            return request.result()
        except CancelledError:
            raise Unavailable("the copy was stopped") from None
        finally:
            arrival.requests.discard(request)

    async def _request(self, arrival: Arrival, message: ShardMessage[AnswerT]) -> AnswerT:
        if not self._is_wanted(arrival):
            raise Unavailable("the copy was stopped")
        return await self._shards.request(arrival.source, message)

    async def _handle_install(self, leader: str, message: InstallProjects) -> None:
        async with self._lock(message.source):
            arrival = self._current(message.source, message.token)
            await self._run(partial(self._install, list(arrival.copied)))
            del self._arrivals[message.source]

    def _install(self, projects: Sequence[str]) -> None:
        """Blocks."""
        self._files.make_folder(self._projects)
        for project in projects:
            if (self._arriving / project).exists() or not (self._projects / project).exists():
                self._files.rename(self._arriving / project, self._projects / project)
            self._catalog.snapshot_stores.remove(project)
        for folder in (self._projects, self._arriving) if self._arriving.exists() else ():
            self._files.sync_folder(folder)

    def _on_gain(self, slots: Collection[str]) -> None:
        self._unchecked.update(slots)
        self._has_unchecked.set()

    async def _check_arrived(self) -> None:
        """After each arrival, and after a start: delete copies that were left over, and fetch what this node lacks."""
        while True:
            await self._has_unchecked.wait()
            self._has_unchecked.clear()
            slots = frozenset(self._unchecked)
            self._unchecked.clear()
            try:
                await self._check(slots)
            except (ShareliteError, OSError) as problem:
                logger.warning("cannot check the projects of slots %s, retrying: %s", format_slots(slots), problem)
                await asyncio.sleep(RETRY_SECONDS)
                self._on_gain(slots)

    async def _check(self, slots: Collection[str]) -> None:
        catalog = self._catalog
        records = [catalog.slots.records[slot] for slot in slots if slot in catalog.slots.records]
        moved = {record.id for record in records if record.state == "owned" and record.generation > 1}
        for project in await asyncio.to_thread(self._folders_in, self._arriving, moved):
            if catalog.slots.owns(slot_of_id(project)):
                await asyncio.to_thread(self._files.remove_folder, self._arriving / project)
        if moved and await self._node.other_nodes():
            await self._node.wait_for_catalog(strict=False)
            present = set(await asyncio.to_thread(self._folders_in, self._projects, moved))
            for record in (record for slot in moved for record in catalog.projects.scan(slot=slot)):
                if record.id not in present and record.state == "ready":
                    await self._node.fetch_missing(record.id)
                await asyncio.sleep(0)

    # Leaving

    async def _handle_discard(self, leader: str, message: DiscardSlots) -> None:
        catalog = self._catalog
        await self._node.wait_for_catalog(strict=False)
        for source in {record.shard for record in message.records}:
            records = [record for record in message.records if record.shard == source]
            if (arrival := self._arrivals.get(source or 0)) is not None and not self._is_wanted(arrival):
                arrival.end()
            async with self._lock(source):  # a cancelled copy may still be writing
                if any(catalog.slots.get(record.id) != record for record in records):
                    raise Conflict("the slots have changed meanwhile")
                await self._discard({record.id for record in records})

    async def _discard(self, slots: Collection[str]) -> None:
        catalog = self._catalog
        for project in await asyncio.to_thread(self._folders_in, self._arriving, slots):
            await catalog.delete_summary(project)
            await asyncio.to_thread(self._files.remove_folder, self._arriving / project)
            catalog.snapshot_stores.has_garbage = True
        for project in await asyncio.to_thread(self._folders_in, self._projects, slots):
            if catalog.is_working_on(project):
                raise Unavailable(f"project {project} is still being created or deleted")
            await catalog.remove_files(project, WrongShard(slot_of_id(project)))
        await self._node.forget_slots(slots)

    def _folders_in(self, parent: Path, slots: Collection[str]) -> list[str]:
        """Blocks."""
        return [name for name in self._files.iterate_folders(parent) if slot_of_id(name) in slots] if slots else []


def reason(problem: BaseException) -> str:
    """For the operator."""
    if isinstance(problem, ShardUnavailable):
        return f"shard {problem.shard} does not answer ({problem.details})"
    return problem.why if isinstance(problem, Unavailable) else str(problem) or type(problem).__name__
