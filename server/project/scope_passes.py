"""Runs the passes that filter a project's commits for its scoped sessions, on reader threads."""

from __future__ import annotations

import asyncio
import logging
from contextlib import nullcontext
from functools import partial

import apsw

from ..common.errors import ShareliteError
from ..processes.budget import Reservation
from ..sync.scopes.commit_filter import FilteredCommits, ReadCommits, filter_commits
from ..sync.scopes.scoped_feed import PlannedPass, ResultMemory, ScopedFeeds
from .project import Project

logger = logging.getLogger(__name__)

#: For a pass that catches up while the followers wait.
CATCH_UP_SECONDS = 0.25


class CannotFilter(ShareliteError):
    message = "the server could not read the commits of your scope; see its log"


class ScopePasses:
    """Call `start` after each commit. Use it on the event loop's thread."""

    def __init__(self, project: Project) -> None:
        self.feeds = ScopedFeeds(project.feed, self.start, CATCH_UP_SECONDS)
        self._project = project
        self._task: asyncio.Task[None] | None = None
        self._slow_task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Run passes until no feed needs one."""
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        while (planned := self.feeds.plan()) is not None:
            await self._run_one(planned)
            if self.feeds.needs_slow_pass and (self._slow_task is None or self._slow_task.done()):
                self._slow_task = asyncio.create_task(self._run_slow())

    async def _run_slow(self) -> None:
        while (planned := self.feeds.plan_slow()) is not None:
            await self._run_one(planned)

    async def _run_one(self, planned: PlannedPass) -> None:
        """A slow pass is seconds of Python code, like a comparison of versions, so it shares their limit."""
        project = self._project
        reservation = Reservation(project.memory, f"scopes of {project.id}")
        memory = ResultMemory(reservation)
        try:
            async with project.readers.comparing() if planned.is_slow else nullcontext():
                result = await project.readers.rows_and_commits(partial(run_pass, planned, reservation))
        except ShareliteError as problem:
            self.feeds.fail(planned, problem)
        except Exception:
            logger.exception("filtering commits failed", extra={"project": project.id})
            self.feeds.fail(planned, CannotFilter())
        else:
            self.feeds.deliver(planned, result, memory)
        memory.release()


def run_pass(
    planned: PlannedPass, memory: Reservation, connection: apsw.Connection, read_commits: ReadCommits
) -> FilteredCommits:
    if planned.scopes is not None:
        planned.request.index.set_scopes(planned.scopes)
    return filter_commits(planned.request, memory, connection, read_commits)
