"""Runs background jobs for the projects whose log has changed. Event loop's thread.

The follower keeps no commits and nothing on disk. It only tells a job which project to look at; the job compares the
log with a cursor of its own. So a restart or a change of leader loses nothing, and unchanged projects cost nothing.
"""

from __future__ import annotations

import asyncio
import logging
import time
from abc import ABC, abstractmethod
from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator
from contextvars import Context
from dataclasses import dataclass
from functools import partial
from itertools import chain, islice
from math import inf

import apsw
from msgspec import Struct

from ..common.counters import decrement
from ..common.errors import ShareliteError, Unavailable, WrongShard
from ..processes.budget import part_of
from .catalog import Catalog

logger = logging.getLogger(__name__)

#: The pause after a failed run. It doubles with each further failure.
FIRST_BACKOFF_SECONDS = 1.0
#: Projects that are taken from `resume` at once, and the pause after they have run.
RESUME_PROJECTS = 64
RESUME_PAUSE_SECONDS = 0.1


class Schedule(Struct, frozen=True):
    """When a job runs for a project that has changed."""

    #: Run after this long without a change, or when the oldest change has waited for `max_lag_seconds`.
    quiet_seconds: float = 0.0
    max_lag_seconds: float = 0.0
    #: The least pause after a run that leaves work for the next one.
    min_interval_seconds: float = 0.0
    max_backoff_seconds: float = 300.0
    #: Projects that the job works on at the same time.
    concurrency: float = 4
    leader_only: bool = True

    def backoff(self, failures: int) -> float:
        return min(self.max_backoff_seconds, FIRST_BACKOFF_SECONDS * 2.0 ** min(failures - 1, 20))


@dataclass(slots=True)
class PendingRun:
    """Why a job must run for a project. Times are those of `time.monotonic`; infinity stands for never."""

    first_change: float = inf
    last_change: float = inf
    #: A run is wanted at this time even without a change.
    requested: float = inf
    not_before: float = 0.0
    failures: int = 0
    timer: asyncio.TimerHandle | None = None

    def due(self, schedule: Schedule) -> float:
        changed = min(self.last_change + schedule.quiet_seconds, self.first_change + schedule.max_lag_seconds)
        return max(self.not_before, min(self.requested, changed))


class LogFollower(ABC):
    """A background job. `run` is called after every change of a project, never twice at once for the same project.

    A change is a new log entry, a new snapshot, a change of the project's catalog record including its deletion, or
    the opening of the project. The catalog's own project counts too. Workspaces take turns, and so do
    their projects.
    """

    #: What the job runs for, in log messages.
    subject = "project"

    def __init__(
        self, name: str, catalog: Catalog, schedule: Schedule, on_change: list[Callable[[str], None]] | None = None
    ) -> None:
        """`name` is used in log messages. A job for something else than projects passes the listeners that are called
        with the id of one that has changed."""
        self._on_change = catalog.on_change if on_change is None else on_change
        self._name = name
        self._catalog = catalog
        self._schedule = schedule
        self._is_active = False
        self._pending: dict[str, PendingRun] = {}
        #: The pending projects that are due, by workspace, in the order in which they run.
        self._turns: dict[str, OrderedDict[str, None]] = {}
        self._ready: set[str] = set()
        self._workspace_runs = Counter[str]()
        self._running: dict[str, tuple[asyncio.Task[float | None], PendingRun]] = {}
        self._maintenance: set[asyncio.Task[None]] = set()
        #: Set while all projects wait after a failure that they share.
        self._pause: asyncio.TimerHandle | None = None
        self._shared_failures = 0
        #: The rest of `resume`, the projects of its current page that have not run yet, and the timer of the next page.
        self._to_resume: Iterator[str] | None = None
        self._resumed: set[str] = set()
        self._resume_timer: asyncio.TimerHandle | None = None

    # What a job defines

    @abstractmethod
    async def run(self, project: str, /) -> float | None:
        """Do the work for a project, or a share of it. Returns the seconds until it must run again, or None to wait
        for the next change. After an exception, it is retried with backoff, except after WrongShard."""

    def wants(self, project: str) -> bool:
        """Whether a change can mean work. It is called for every batch of commits, so keep it cheap. If it raises
        Unavailable, the job runs."""
        return True

    def resume(self) -> Iterable[str]:
        """The projects that may have work after a start or a change of leader. They are taken a page at a time, and
        take turns with projects that change."""
        return (record.id for record in self._catalog.projects.scan() if record.state == "ready")

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        """The same for slots that have just moved to this shard."""
        scan = self._catalog.projects.scan
        return (record.id for slot in slots for record in scan(slot=slot) if record.state == "ready")

    def workspace_of(self, project: str, /) -> str:
        """Whose turns a run uses. It must not raise."""
        return self._catalog.workspace_of(project)

    def affects_all(self, problem: BaseException) -> bool:
        """Whether a failure would hit every project, so that all of them should wait."""
        return False

    async def maintain(self) -> None:
        """Work that depends on the clock instead of the log. It runs for as long as the job is active."""
        return

    # How a job is used

    def start(self) -> None:
        self._on_change.append(self.wake)
        self._catalog.on_role.append(self._set_role)
        self._catalog.slots.on_gain.append(self._resume_slots)
        self._set_role(self._catalog.is_leader)

    async def close(self) -> None:
        """Cancel all work and wait until it has ended."""
        self._on_change.remove(self.wake)
        self._catalog.on_role.remove(self._set_role)
        self._catalog.slots.on_gain.remove(self._resume_slots)
        self._deactivate()
        if tasks := [*self._maintenance, *(task for task, _ in self._running.values())]:
            await asyncio.wait(tasks)

    def wake(self, project: str) -> None:
        """Note a change of a project."""
        pending = self._pending.get(project)
        if pending is not None and pending.first_change < inf:
            pending.last_change = time.monotonic()  # this only postpones the run, which its timer finds out
        elif self._is_active and self._may_have_work(project):
            pending = self._pending.setdefault(project, PendingRun())
            pending.first_change = pending.last_change = time.monotonic()
            self._plan(project)

    def request_run(self, project: str) -> None:
        """Run for a project as soon as it is its turn, even without a change."""
        if self._is_active:
            self._pending.setdefault(project, PendingRun()).requested = 0.0
            self._plan(project)

    async def drain(self) -> None:
        """Run the changed projects now, and wait until nothing runs. Failed runs are not retried any sooner."""
        while True:
            for project, pending in list(self._pending.items()):
                if pending.first_change < inf:
                    pending.requested = 0.0
                    self._plan(project)
            self._start_ready()
            if not self._running:
                return
            while self._running:
                await asyncio.wait([task for task, _ in self._running.values()])

    def has_work(self, project: str) -> bool:
        return project in self._pending or project in self._running

    @property
    def pending_projects(self) -> set[str]:
        """The projects that are behind or wait for their first run."""
        behind = {project for project, run in self._pending.items() if run.first_change < inf or run.failures}
        return behind | self._ready | self._running.keys()

    @property
    def pending_count(self) -> int:
        """Their number; at least 1 until `resume` has ended."""
        return max(len(self.pending_projects), int(self._to_resume is not None))

    @property
    def lag_seconds(self) -> float:
        """The age of the oldest change that has not been handled."""
        runs = [*self._pending.values(), *(pending for _, pending in self._running.values())]
        return max(0.0, time.monotonic() - min((run.first_change for run in runs), default=inf))

    def _set_role(self, is_leader: bool) -> None:
        if self._schedule.leader_only:
            self._deactivate()
            if not is_leader:
                return
        if not self._is_active:
            self._is_active = True
            task = asyncio.create_task(self.maintain())
            self._maintenance.add(task)
            task.add_done_callback(self._maintenance.discard)
        self._resume_page(from_start=True)

    def _resume_slots(self, slots: Collection[str]) -> None:
        if self._is_active:
            is_resuming = self._to_resume is not None
            self._to_resume = chain(self._to_resume or (), self.resume_slots(slots))
            if not is_resuming:
                self._resume_page()

    def _may_have_work(self, project: str) -> bool:
        try:
            return self.wants(project)
        except WrongShard:
            return False
        except Unavailable:  # the catalog is being reopened
            return True

    def _resume_page(self, from_start: bool = False) -> None:
        if self._resume_timer is not None:
            self._resume_timer.cancel()
        try:
            if from_start or self._to_resume is None:
                self._to_resume = iter(self.resume())
            page = list(islice(self._to_resume, RESUME_PROJECTS))
        except Unavailable as problem:
            logger.warning("%s cannot list the projects, retrying: %s", self._name, problem)
            self._resumed.clear()
            self._resume_timer = asyncio.get_running_loop().call_later(FIRST_BACKOFF_SECONDS, self._resume_page, True)
            return
        if len(page) < RESUME_PROJECTS:
            self._to_resume = None
        self._resumed = set(page)
        for project in page:
            self.request_run(project)

    def _deactivate(self) -> None:
        self._is_active = False
        self._to_resume = None
        self._resumed.clear()
        for timer in (self._pause, self._resume_timer, *(pending.timer for pending in self._pending.values())):
            if timer is not None:
                timer.cancel()
        self._pause = None
        self._pending.clear()
        self._ready.clear()
        self._turns.clear()
        for task in (*self._maintenance, *(task for task, _ in self._running.values())):
            task.cancel()

    def _plan(self, project: str) -> None:
        """Queue a pending project if it is due, or look again when it will be."""
        pending = self._pending[project]
        if pending.timer is not None:
            pending.timer.cancel()
            pending.timer = None
        if project in self._running:  # it is planned when that run ends
            return
        delay = pending.due(self._schedule) - time.monotonic()
        if delay > 0 and project not in self._ready:
            pending.timer = asyncio.get_running_loop().call_later(delay, self._plan, project)
        else:
            if project not in self._ready:
                self._ready.add(project)
                self._turns.setdefault(self.workspace_of(project), OrderedDict())[project] = None
            self._start_ready()

    def _start_ready(self) -> None:
        while self._ready and self._pause is None and len(self._running) < self._schedule.concurrency:
            if (workspace := next(filter(self._has_room, self._turns), None)) is None:
                return
            projects = self._turns.pop(workspace)
            project, _ = projects.popitem(last=False)
            if projects:
                self._turns[workspace] = projects
            self._ready.remove(project)
            self._workspace_runs[workspace] += 1
            task = asyncio.create_task(self._run_in_turn(project, workspace), context=Context())  # no request id
            self._running[project] = task, self._pending.pop(project)
            task.add_done_callback(partial(self._on_run_done, workspace, project))

    async def _run_in_turn(self, project: str, workspace: str) -> float | None:
        await self._catalog.scheduler.wait_for_turn(project, workspace)
        try:
            return await self.run(project)
        except WrongShard:  # the job of its owner continues from the same cursor
            return None

    def _has_room(self, workspace: str) -> bool:
        total = self._schedule.concurrency
        runs = self._workspace_runs[workspace]
        return total == inf or runs < part_of(int(total), workspace, self._catalog.workspace_share)

    def _on_run_done(self, workspace: str, project: str, task: asyncio.Task[float | None]) -> None:
        decrement(self._workspace_runs, workspace)
        _, finished = self._running.pop(project)
        problem = None if task.cancelled() else task.exception()
        if self._is_active:
            now = time.monotonic()
            following = self._pending.setdefault(project, PendingRun())
            following.not_before = now + self._schedule.min_interval_seconds
            if task.cancelled() or problem is not None:
                following.first_change = min(following.first_change, finished.first_change)
                following.requested = now
                if problem is not None:
                    self._back_off(project, following, finished.failures, problem)
            else:
                self._shared_failures = 0
                if (delay := task.result()) is not None:
                    following.requested = min(following.requested, now + delay)
                if following.first_change < inf and not self._may_have_work(project):  # the run has covered them
                    following.first_change = following.last_change = inf
            if following.due(self._schedule) < inf:
                self._plan(project)
            else:
                del self._pending[project]
            if project in self._resumed:
                self._resumed.remove(project)
                if not self._resumed and self._to_resume is not None:
                    self._resume_timer = asyncio.get_running_loop().call_later(RESUME_PAUSE_SECONDS, self._resume_page)
            self._start_ready()

    def _back_off(self, project: str, pending: PendingRun, failures: int, problem: BaseException) -> None:
        if not self.affects_all(problem):
            pending.failures = failures + 1
            pending.not_before = max(pending.not_before, time.monotonic() + self._schedule.backoff(pending.failures))
        elif self._pause is None:
            self._shared_failures += 1
            seconds = self._schedule.backoff(self._shared_failures)
            self._pause = asyncio.get_running_loop().call_later(seconds, self._end_pause)
        trace = None if isinstance(problem, ShareliteError | apsw.Error) else problem
        logger.warning("%s %s: %s failed, retrying: %s", self.subject, project, self._name, problem, exc_info=trace)

    def _end_pause(self) -> None:
        self._pause = None
        self._start_ready()
