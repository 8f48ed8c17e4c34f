"""Shares the event loop fairly between workspaces and their projects, so that a busy one does not delay the others."""

from __future__ import annotations

import asyncio
import time
from collections import Counter, deque
from collections.abc import Callable
from typing import NamedTuple

from ..common.names import CATALOG_ID, DEFAULT_WORKSPACE
from ..config import KIB
from ..processes.budget import GUESTS

#: Steps in one pass of the event loop. More of them cost less, but delay the other projects.
STEPS_PER_PASS = 4
#: Messages of a workspace's sockets that need no turn in one pass. Each KiB counts as one more.
MESSAGES_PER_PASS = 16
#: A tenant is busy if it has this many steps, messages and mutations in one period, and stays so during the next one.
BUSY_COUNT = 50
BUSY_PERIOD_SECONDS = 0.25
#: Busy tenants are held back for at most this long at a time.
MAX_HOLD_SECONDS = 0.02
#: A hold outlasts its batch by this long, for sending the answers.
ANSWER_SECONDS = 0.001
#: The server counts as contended for this long after a tenant has written next to another one.
CONTENDED_SECONDS = 1.0


class _Hold(NamedTuple):
    """A period in which busy tenants wait for the batches of `projects`, or for the `timer`. A project whose batch has
    ended has a timer that removes it."""

    start: float
    timer: asyncio.TimerHandle
    projects: dict[str, asyncio.TimerHandle | None]
    ended: asyncio.Event


class FairScheduler:
    """Runs a few steps of work in each pass of the event loop, round-robin over workspaces, then over their projects.

    Without it, the loop handles 300 requests for a busy project in one pass, and every request for another project
    waits for all of them, each time that it awaits something. Steps of one project keep their order.

    Turns alone do not help a batch: its thread gives up the interpreter lock for each call of SQLite, and then waits
    for a loop that is never idle. So the steps and batches of busy tenants are held back while a quiet one writes, for
    at most half of the time. A tenant is a workspace, its guests, or a project of the default workspace. The catalog
    serves all tenants, so it neither waits nor makes others wait. Event loop's thread.
    """

    def __init__(self, max_hold_seconds: float = MAX_HOLD_SECONDS, period_seconds: float = BUSY_PERIOD_SECONDS) -> None:
        self._max_hold_seconds = max_hold_seconds
        #: By workspace and project, in the order in which they are served.
        self._waiting: dict[str, dict[str, deque[Callable[[], object]]]] = {}
        self._scheduled = False
        #: By workspace, in the current pass.
        self._messages: dict[str, int] = {}
        self._load = _Load(period_seconds)
        self._hold: _Hold | None = None
        #: The earliest time for the next hold.
        self._next_hold = 0.0
        self._contended_until = 0.0

    def run(self, project: str, step: Callable[[], object], workspace: str = DEFAULT_WORKSPACE) -> None:
        """Schedule `step` for a later pass."""
        self._load.add(project, workspace)
        self._waiting.setdefault(workspace, {}).setdefault(project, deque()).append(step)
        self._schedule()

    async def wait_for_turn(self, project: str, workspace: str) -> None:
        """Continue the calling task as a step: at once if it is the only one in this pass, otherwise in a later one."""
        if not self._scheduled and not self._waiting and not self._is_held(project, workspace):
            self._load.add(project, workspace)
            self._schedule()  # so that the next caller in this pass waits
            return
        turn = asyncio.Event()
        self.run(project, turn.set, workspace)
        await turn.wait()

    def count_message(self, project: str, workspace: str, size: int) -> bool:
        """Whether a message may be handled at once. A turn for each would delay every edit, and split its batches."""
        if not self._messages:
            asyncio.get_running_loop().call_soon(self._messages.clear)
        earlier = self._messages.get(workspace, 0)
        self._messages[workspace] = earlier + 1 + size // KIB
        self._load.add(project, workspace)
        return earlier < MESSAGES_PER_PASS and not self.is_slowed(project, workspace)

    def count_mutation(self, project: str, workspace: str) -> None:
        """Hold busy tenants back until `release`, unless the project belongs to one."""
        self._load.add(project, workspace)
        if not self._load.busy or self._load.is_busy(project, workspace) or project == CATALOG_ID:
            return
        self._contended_until = time.monotonic() + CONTENDED_SECONDS
        loop = asyncio.get_running_loop()
        if self._hold is None and loop.time() >= self._next_hold:
            timer = loop.call_later(self._max_hold_seconds, self._end_hold)
            self._hold = _Hold(loop.time(), timer, {}, asyncio.Event())
        if self._hold is not None:
            if (leaving := self._hold.projects.get(project)) is not None:
                leaving.cancel()
            self._hold.projects[project] = None

    async def wait_while_held(self, project: str, workspace: str) -> None:
        """Call this before a batch starts."""
        if self._hold is not None and project not in self._hold.projects and self._load.is_busy(project, workspace):
            await self._hold.ended.wait()

    def release(self, project: str) -> None:
        """A project has no more mutations, or cannot start their batch yet."""
        hold = self._hold
        if hold is not None and project in hold.projects and hold.projects[project] is None:
            hold.projects[project] = asyncio.get_running_loop().call_later(ANSWER_SECONDS, self._leave, hold, project)

    def _leave(self, hold: _Hold, project: str) -> None:
        del hold.projects[project]
        if hold is self._hold and not hold.projects:
            self._end_hold()

    def _end_hold(self) -> None:
        assert self._hold is not None
        now = asyncio.get_running_loop().time()
        self._next_hold = now + (now - self._hold.start)
        self._hold.timer.cancel()
        self._hold.ended.set()
        self._hold = None
        self._schedule()

    def _is_held(self, project: str, workspace: str) -> bool:
        return self._hold is not None and self._load.is_busy(project, workspace)

    def is_slowed(self, project: str, workspace: str) -> bool:
        """Slowed tenants share one step in each pass, because an edit needs several passes before its batch runs."""
        return self._load.is_busy(project, workspace) and time.monotonic() < self._contended_until

    def _schedule(self) -> None:
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._run_pass)

    def _run_pass(self) -> None:
        skips_busy = self._hold is not None
        try:
            for _ in range(STEPS_PER_PASS):
                if (queue := self._next_queue(skips_busy)) is None:
                    break
                workspace, project = queue
                projects = self._waiting.pop(workspace)
                steps = projects.pop(project)
                step = steps.popleft()
                if steps:
                    projects[project] = steps  # behind the other projects
                if projects:
                    self._waiting[workspace] = projects
                step()
                skips_busy = skips_busy or self.is_slowed(project, workspace)
        finally:  # after everything that the steps have scheduled
            self._scheduled = False
            if self._next_queue(self._hold is not None) is not None:
                self._schedule()

    def _next_queue(self, skips_busy: bool) -> tuple[str, str] | None:
        for workspace, projects in self._waiting.items():
            for project in projects:
                if not (skips_busy and self._load.is_busy(project, workspace)):
                    return workspace, project
                if workspace != DEFAULT_WORKSPACE:  # its callers decide how many queues it has
                    break
        return None


class _Load:
    """Finds the busy tenants."""

    def __init__(self, period_seconds: float) -> None:
        self._period_seconds = period_seconds
        self.busy: set[tuple[str, str]] = set()
        self._counts = Counter[tuple[str, str]]()
        self._period_end = 0.0

    def add(self, project: str, workspace: str) -> None:
        now = time.monotonic()
        if now >= self._period_end:
            is_recent = now < self._period_end + self._period_seconds
            self.busy = {each for each in self.busy if is_recent and self._counts[each] >= BUSY_COUNT}
            self._counts.clear()
            self._period_end = now + self._period_seconds
        tenant = tenant_of(project, workspace)
        self._counts[tenant] += 1
        if self._counts[tenant] >= BUSY_COUNT and project != CATALOG_ID:
            self.busy.add(tenant)

    def is_busy(self, project: str, workspace: str) -> bool:
        return tenant_of(project, workspace) in self.busy


def tenant_of(project: str, workspace: str) -> tuple[str, str]:
    """See `FairScheduler`."""
    if workspace == DEFAULT_WORKSPACE:
        return workspace, project
    return workspace, GUESTS if project.endswith(GUESTS) else ""
