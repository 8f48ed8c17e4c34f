"""Compacts the shared texts of open projects on the leader (SPEC Y2). Event loop's thread.

The log shows which texts have changed. When a project is opened, or gets another leader or contract, all its texts are
checked, so no state has to survive.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from functools import partial

import apsw

from ..errors import Rejected, ShareliteError
from ..model import Mutation
from ..names import BEING_IMPORTED
from ..project import shared_text
from ..project.project import Project
from ..project.shared_text import Compaction, StoredText, TextId
from ..worker_process import WorkerProcess
from .catalog import Catalog

logger = logging.getLogger(__name__)

MODULE = f"{shared_text.__name__}_process"
#: The user and the tag of the commits.
USER = "sharelite"
TAG = "text"
TICK_SECONDS = 0.25
#: A text is compacted after a pause in typing, or when its oldest new update has this age. Each time, the log gets the
#: whole value.
PAUSE_SECONDS = 1.0
MAX_DELAY_SECONDS = 10.0
#: Time limits of the process for one update and for one text, and how long it stays without work.
UPDATE_SECONDS = 10.0
TEXT_SECONDS = 120.0
IDLE_SECONDS = 60.0
#: Seconds before a project is tried again after an error.
RETRY_SECONDS = 5.0
#: Unchanged texts that are checked in one tick.
CHECKS_PER_TICK = 50


class ProjectTexts:
    """What remains to be done in one project with one contract."""

    def __init__(self, project: Project) -> None:
        self.project = project
        self.contract = project.contract
        self.version = project.version
        #: The times of the first and the last change.
        self.changed: dict[TextId, tuple[float, float]] = {}
        #: None until the texts have been listed.
        self.unchecked: deque[TextId] | None = None
        self.not_before = 0.0

    @property
    def has_work(self) -> bool:
        has_texts = bool(self.unchecked is None or self.unchecked or self.changed)
        return (has_texts or self.version < self.project.version) and self.not_before <= time.monotonic()

    async def due(self) -> list[TextId]:
        """Read the new commits, and return the texts to compact now. They stay in `changed`."""
        if self.unchecked is None:
            self.unchecked = deque(await self.project.read(partial(shared_text.all_texts, self.contract)))
        now = time.monotonic()
        end = self.project.version
        while self.version < end:
            commits = await self.project.commits(self.version)
            for text in await asyncio.to_thread(set[TextId], shared_text.changed_texts(self.contract, commits)):
                self.changed[text] = self.changed.get(text, (now, now))[0], now
            self.version = commits[-1].version
        for _ in range(min(CHECKS_PER_TICK, len(self.unchecked))):
            self.changed.setdefault(self.unchecked.popleft(), (0.0, 0.0))
        times = self.changed.items()
        return [text for text, (first, last) in times if now >= min(first + MAX_DELAY_SECONDS, last + PAUSE_SECONDS)]


class TextCompaction:
    """Compacts one text at a time, in a child process that all projects share."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._process = WorkerProcess(MODULE, idle_seconds=IDLE_SECONDS)
        self._process_lock = asyncio.Lock()
        self._working: set[str] = set()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        await asyncio.to_thread(self._process.close)

    async def _run(self) -> None:
        states: dict[tuple[Project, str], ProjectTexts] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                projects = [
                    each for each in self._catalog.open_projects() if each.contract.shared_texts and each.is_leader
                ]
                names = [(project, project.contract.hash) for project in projects]
                states = {name: states.get(name) or ProjectTexts(name[0]) for name in names}
                for texts in states.values():
                    if texts.has_work and texts.project.id not in self._working:
                        self._working.add(texts.project.id)
                        tasks.create_task(self._work(texts))
                await asyncio.sleep(TICK_SECONDS)

    async def _work(self, texts: ProjectTexts) -> None:
        project = texts.project
        try:
            if self._catalog.projects.get(project.id).name.endswith(BEING_IMPORTED):
                return
            async with self._catalog.hold(project.id):
                for text in await texts.due():
                    try:
                        await self._compact(texts, text)
                    except Rejected as problem:  # the next change of the text is the next try
                        logger.warning("project %s: cannot compact %s %s: %s", project.id, *text, problem)
                    del texts.changed[text]
        except Exception as problem:
            is_expected = isinstance(problem, ShareliteError | apsw.Error)
            logger.warning("project %s: cannot compact texts now: %s", project.id, problem, exc_info=not is_expected)
            texts.not_before = time.monotonic() + RETRY_SECONDS
        finally:
            self._working.remove(project.id)

    async def _compact(self, texts: ProjectTexts, text: TextId) -> None:
        """Raises Rejected if the text cannot be compacted as it is."""
        project = texts.project
        contract = texts.contract
        stored = await project.readers.query(partial(shared_text.read_text, contract, text))
        if stored is None:
            return
        compaction = await self._merge(stored)
        if compaction.update is None:
            if not compaction.deleted:
                return
            logger.warning("project %s: deleting invalid updates of %s %s", project.id, *text)
        edit = await asyncio.to_thread(shared_text.compaction_edit, contract, text, stored, compaction)
        rejection = (await project.mutate(Mutation(USER, edit, contract=contract.hash, tag=TAG))).rejection
        if rejection is not None and rejection.code != "conflict":  # the conflicting commit causes another try
            raise Rejected(rejection.code, rejection.message)

    async def _merge(self, stored: StoredText) -> Compaction:
        """An update is invalid if the process fails twice while reading it. A single failure may have other causes."""
        if isinstance(first := await self._run_process(stored), Compaction):
            return first
        if isinstance(second := await self._run_process(stored), Compaction):
            return second
        if first is None or first != second:
            raise Rejected("failed", "its updates cannot be merged; delete them to start from its value")
        return Compaction(stored.value, (first,))

    async def _run_process(self, stored: StoredText) -> Compaction | str | None:
        """Returns the result, or the id of the update that the process was reading when it failed."""
        reading: str | None = None
        clock = asyncio.get_running_loop().time
        async with self._process_lock:
            run = await self._process.start_async()
            end = clock() + TEXT_SECONDS
            try:
                with await self._process.request("compact", stored) as call:
                    async with asyncio.timeout(UPDATE_SECONDS) as limit:
                        async for part in call:
                            reading = part
                            limit.reschedule(min(end, clock() + UPDATE_SECONDS))
                    result: Compaction = call.result
                    return result
            except Exception as problem:  # also any error of pycrdt
                logger.warning("the process for shared texts failed: %r", problem)
                run.kill()
                return reading if clock() < end else None
