"""Compacts the shared texts of open projects on the leader (SPEC Y2). Event loop's thread.

The log shows which texts have changed. When a project is opened, or gets another leader or contract, all its texts are
checked, so no state has to survive.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import NamedTuple
from weakref import WeakKeyDictionary

from ..common.errors import DiskError, Rejected, Unavailable
from ..common.model import SERVER_USER, Mutation
from ..common.names import DEFAULT_WORKSPACE
from ..processes.budget import Reservation, SharedSlots
from ..processes.worker_process import WorkerProcess
from ..project.project import Project
from ..project.text import shared_text
from ..project.text.shared_text import Compaction, StoredText, TextId
from ..schema.contract import Contract
from .catalog import Catalog
from .log_follower import LogFollower, Schedule

logger = logging.getLogger(__name__)

MODULE = f"{shared_text.__name__}_process"
#: The tags of the commits that compact updates, and that delete updates which cannot be merged.
TAG = "text"
DISCARD_TAG = "text-discarded"
#: Commits are collected for this long before they are read.
COLLECT_SECONDS = 0.25
#: A text is compacted after a pause in typing, or when its oldest new update has this age.
PAUSE_SECONDS = 1.0
MAX_DELAY_SECONDS = 10.0
#: Each time, subscribers get the old and the new value. So both times grow with a text that is longer than this.
SHORT_LENGTH = 100_000
MAX_SLOWDOWN = 10
#: A project whose text takes longer than QUICK_SECONDS uses the second process for SLOW_SECONDS.
QUICK_SECONDS = 2.0
SLOW_SECONDS = 600.0
#: Only larger texts can be slow. They take turns as one, so a small text waits for at most one of them.
SMALL_BYTES = 64 << 10
#: Time limits of the second process for one step and for one text.
STEP_SECONDS = 30.0
TEXT_SECONDS = 120.0
#: How long a process stays without work.
IDLE_SECONDS = 60.0
#: The longest pause before a project is tried again after an error.
RETRY_SECONDS = 5.0
#: Unchanged texts that are checked in one run.
CHECKS_PER_RUN = 50
#: Limits of `flush`: its duration, and the attempts for a text that others change at the same time.
FLUSH_SECONDS = 30.0
FLUSH_ATTEMPTS = 3
FLUSH_FAILED = "cannot save the latest typing in its property (to export or fork without it, specify a version)"


@dataclass
class TextChange:
    """The times of the first and the last change of a text. `is_urgent`: it does not wait for a pause."""

    first: float
    last: float
    is_urgent: bool = False
    slowdown: float = 1.0

    @property
    def due(self) -> float:
        if self.is_urgent:
            return 0.0
        return min(self.first + MAX_DELAY_SECONDS * self.slowdown, self.last + PAUSE_SECONDS * self.slowdown)

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= self.due


class ProjectTexts:
    """What remains to be done in one project with one contract."""

    def __init__(self, project: Project) -> None:
        self.contract = project.contract
        self.version = project.version
        self.changed: dict[TextId, TextChange] = {}
        #: None until the texts have been listed.
        self.unchecked: deque[TextId] | None = None

    @property
    def delay(self) -> float | None:
        """Seconds until the next run; None if only a commit can bring more work."""
        due = 0.0 if self.unchecked else min((change.due for change in self.changed.values()), default=None)
        return None if due is None else max(COLLECT_SECONDS, due - time.monotonic())

    async def read_changes(self, project: Project) -> None:
        """Add the texts of new commits to `changed`, and some of the unchecked ones."""
        if self.version < project.history.dropped_version:  # check all texts instead of reading the commits
            self.version = project.version
            self.unchecked = None
        if self.unchecked is None:
            self.unchecked = deque(await project.readers.read_once(partial(shared_text.all_texts, self.contract)))
        now = time.monotonic()
        end = project.version
        while self.version < end:
            commits = await project.commits(self.version)
            found = await asyncio.to_thread(shared_text.changed_texts, self.contract, commits)
            for text, is_written in found.items():
                change = self.changed.setdefault(text, TextChange(now, now))
                change.last = now
                change.is_urgent |= is_written
            self.version = commits[-1].version
        for _ in range(min(CHECKS_PER_RUN, len(self.unchecked))):
            self.changed.setdefault(self.unchecked.popleft(), TextChange(now, now, is_urgent=True))


class TextCompaction(LogFollower):
    """Compacts one text of each project at a time."""

    def __init__(self, catalog: Catalog) -> None:
        # Projects take turns at the processes. A limit here would let slow texts hold up quick ones.
        schedule = Schedule(COLLECT_SECONDS, COLLECT_SECONDS, max_backoff_seconds=RETRY_SECONDS, concurrency=inf)
        super().__init__("compacting shared texts", catalog, schedule)
        self._processes = TextProcesses()
        self._texts = WeakKeyDictionary[Project, ProjectTexts]()
        self._locks = WeakKeyDictionary[Project, asyncio.Lock]()

    def wants(self, project: str) -> bool:
        opened = self._catalog.opened(project)
        if opened is None or not opened.contract.shared_texts:
            return False
        self._texts_of(opened)  # the cursor starts now, so that the first typing waits for a pause too
        return True

    def resume(self) -> Iterable[str]:
        self._texts.clear()
        return [project.id for project in self._catalog.open_projects() if project.contract.shared_texts]

    async def run(self, project: str) -> float | None:
        if not self.wants(project):
            return None
        async with self._catalog.hold(project) as opened, self._lock_of(opened):
            texts = self._texts_of(opened)
            await texts.read_changes(opened)
            for text, change in list(texts.changed.items()):
                try:
                    if not (change.is_due and await self._compact(opened, texts.contract, text, change)):
                        continue
                except Rejected as problem:  # the next change of the text is the next try
                    logger.warning("project %s: cannot compact %s %s: %s", project, *text, problem)
                del texts.changed[text]
            return texts.delay

    async def close(self) -> None:
        await super().close()
        await asyncio.to_thread(self._processes.close)

    async def flush(self, project: Project) -> None:
        """Write all typing to its properties now, before the project is copied (SPEC Y4). Works on any node.

        A project on a full disk can still be copied: that is only logged. Otherwise, raises Unavailable or Rejected.
        """
        if not project.contract.shared_texts:
            return
        try:
            async with asyncio.timeout(FLUSH_SECONDS), self._lock_of(project):
                contract = project.contract
                found = await project.read(partial(shared_text.all_texts, contract))
                pending = {text for text, has_new in found.items() if has_new}
                texts = self._texts.get(project)
                if texts is not None and texts.contract.hash == contract.hash and project.is_leader:
                    await texts.read_changes(project)
                    pending |= texts.changed.keys()
                for text in pending:
                    for _ in range(FLUSH_ATTEMPTS):
                        if await self._compact(project, contract, text, TextChange(0, 0, is_urgent=True)):
                            break
                    else:
                        raise Unavailable("other writes keep changing a shared text")
        except DiskError as problem:
            logger.warning("project %s: copying it without the latest typing: %r", project.id, problem)
        except TimeoutError:
            raise Unavailable(f"{FLUSH_FAILED}: it takes too long") from None
        except Unavailable as problem:
            raise Unavailable(f"{FLUSH_FAILED}: {problem.why}", problem.retry_after) from problem
        except Rejected as problem:
            raise Rejected(problem.code, f"{FLUSH_FAILED}: {problem.message}") from problem

    def _texts_of(self, project: Project) -> ProjectTexts:
        texts = self._texts.get(project)
        if texts is None or texts.contract.hash != project.contract.hash:
            texts = self._texts[project] = ProjectTexts(project)
        return texts

    def _lock_of(self, project: Project) -> asyncio.Lock:
        return self._locks.setdefault(project, asyncio.Lock())

    async def _compact(self, project: Project, contract: Contract, text: TextId, change: TextChange) -> bool:
        """Returns whether the text is done. Raises Rejected if the project does not accept the result."""
        stored = await project.readers.query(partial(shared_text.read_text, contract, text))
        if stored is None:
            return True
        with Reservation(project.memory, f"shared texts of {project.workspace}") as memory:  # it may wait long
            memory.add(stored.size)
            compaction = await self._processes.merge(project.id, stored, project.workspace)
        if compaction.update is None and not compaction.deleted:
            return True
        if compaction.update is not None:
            length = min(len(stored.value), len(compaction.value))
            change.slowdown = min(max(length / SHORT_LENGTH, 1), MAX_SLOWDOWN)
            if not change.is_due:
                return False
            if (code := await _store(project, contract, text, stored, compaction)) != "too_large":
                return code is None
            compaction = _discarded(stored)
        logger.warning("project %s: deleting updates of %s %s that cannot be merged", project.id, *text)
        await _store(project, contract, text, stored, compaction)
        return False


async def _store(
    project: Project, contract: Contract, text: TextId, stored: StoredText, compaction: Compaction
) -> str | None:
    """Returns the code `conflict` or `too_large` of a rejection. Raises Rejected for others."""
    edit = await asyncio.to_thread(shared_text.compaction_edit, contract, text, stored, compaction)
    tag = DISCARD_TAG if compaction.update is None else TAG
    # Exports depend on it, so it ignores the quota.
    mutation = Mutation(SERVER_USER, edit, contract=contract.hash, tag=tag, ignores_quota=True)
    rejection = (await project.mutate(mutation)).rejection
    if rejection is not None and rejection.code not in ("conflict", "too_large"):
        raise Rejected(rejection.code, rejection.message)
    return None if rejection is None else rejection.code


def _discarded(stored: StoredText) -> Compaction:
    """The last resort, so that editors agree with the property again: delete the new updates, or else all."""
    new = [row for row in stored.updates if not row.compacted]
    return Compaction(stored.value, tuple(row.id for row in new or stored.updates))


class TextProcesses:
    """Two child processes that all projects share: one for quick texts, one for projects that had a slow one."""

    def __init__(self) -> None:
        self._quick = WorkerProcess(MODULE, idle_seconds=IDLE_SECONDS)
        self._slow = WorkerProcess(MODULE, idle_seconds=IDLE_SECONDS)
        self._quick_slot = SharedSlots(1, 1)
        self._slow_slot = SharedSlots(1, 1)
        self._slow_until: dict[str, float] = {}

    def close(self) -> None:
        self._quick.close()
        self._slow.close()

    async def merge(self, project: str, stored: StoredText, workspace: str = DEFAULT_WORKSPACE) -> Compaction:
        """An update is invalid if the process fails twice while applying it. A single failure may have other causes.

        Raises Unavailable if the failures have no common cause.
        """
        self._slow_until = {each: end for each, end in self._slow_until.items() if end > time.monotonic()}
        if project not in self._slow_until:
            holder = project if stored.size <= SMALL_BYTES else f"large texts of {workspace}"
            async with self._quick_slot.of(workspace).hold(holder):
                result = await _run_process(self._quick, "compact", stored, QUICK_SECONDS)
            if isinstance(result, Compaction):
                return result
            self._slow_until[project] = time.monotonic() + SLOW_SECONDS
        failures = []
        for _ in range(2):
            async with self._slow_slot.hold(workspace):
                result = await _run_process(self._slow, "trace", stored, STEP_SECONDS)
            if isinstance(result, Compaction):
                return result
            failures.append(result)
        first, second = failures
        if first != second or not first.has_started:
            raise Unavailable("the process for shared texts has failed")
        is_stored = any(row.id == first.update for row in stored.updates)
        return Compaction(stored.value, (str(first.update),)) if is_stored else _discarded(stored)


class MergeFailure(NamedTuple):
    """`update`: the id of the one that the process was applying when it failed."""

    has_started: bool
    update: str | None = None


async def _run_process(
    process: WorkerProcess, method: str, stored: StoredText, step_seconds: float
) -> Compaction | MergeFailure:
    failure = MergeFailure(has_started=False)
    clock = asyncio.get_running_loop().time
    run = await process.start_async()
    end = clock() + TEXT_SECONDS
    try:
        with await process.request(method, stored) as call:
            async with asyncio.timeout(step_seconds) as limit:
                async for update in call:
                    failure = MergeFailure(True, update)
                    limit.reschedule(min(end, clock() + step_seconds))
            result: Compaction = call.result
            return result
    except asyncio.CancelledError:  # the next text would compete with this one
        run.kill()
        raise
    except Exception as problem:  # also any error of pycrdt
        logger.warning("the process for shared texts failed: %r", problem)
        run.kill()
        return failure if clock() < end else failure._replace(update=None)
