"""The open projects of a node: opened on first use, closed when idle.

`project_lifecycle.py` makes the decisions; this module adds futures, tasks and the clock.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager

from ..common.errors import ProjectStopped, ShareliteError
from ..project.project import Project
from .project_lifecycle import (
    STATES,
    Action,
    CloseProject,
    EnterProject,
    OpenProject,
    OpenQuota,
    ProjectGone,
    ProjectLifecycles,
    RejectUse,
    State,
)

logger = logging.getLogger(__name__)

#: Seconds between two checks for idle projects. Shorter if the idle time is short.
TICK_SECONDS = 1.0


class HeldProject(AbstractAsyncContextManager[Project]):
    """See `OpenProjects.hold`. Every request needs one, so it is a class: an async generator costs more."""

    def __init__(
        self,
        open_projects: OpenProjects,
        project: str,
        check: Callable[[str], Awaitable[None]] | None,
        quota: OpenQuota | None,
    ) -> None:
        self._quota = quota
        self._open_projects = open_projects
        self._id = project
        self._check = check

    async def __aenter__(self) -> Project:
        if self._check is not None:
            await self._check(self._id)
        self._project, self._generation = await self._open_projects.enter(self._id, self._quota)
        try:
            await self._project.enter()
        except BaseException:
            await self.__aexit__()
            raise
        return self._project

    async def __aexit__(self, *_: object) -> None:
        self._project.leave()
        self._open_projects.leave(self._id, self._generation)


class OpenProjects:
    """Opens and closes projects with the functions `open` and `close`. Event loop's thread.

    Errors of `open` are raised for the waiting clients; errors of `close` are logged. `release_memory` is called after
    projects were closed, at most once a second. `on_stop` is called before a stopped project closes, so that its users
    can leave.
    """

    def __init__(
        self,
        max_open: int,
        idle_seconds: float,
        open: Callable[[str], Awaitable[Project]],
        close: Callable[[Project], Awaitable[None]],
        release_memory: Callable[[], Awaitable[None]],
        workspace_of: Callable[[str], str],
    ) -> None:
        self._workspace_of = workspace_of
        self._lifecycles = ProjectLifecycles(max_open, idle_seconds, lambda project: self._projects[project].is_busy)
        self._tick_seconds = min(TICK_SECONDS, idle_seconds / 2)
        self._opener = open
        self._closer = close
        self._release_memory = release_memory
        self._has_freed_memory = False
        self._projects: dict[str, Project] = {}
        #: Waiting clients. Each future resolves to the project and its generation.
        self._waiting: dict[str, list[asyncio.Future[tuple[Project, int]]]] = {}
        self._closed_futures: dict[str, asyncio.Future[None]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._tick_task: asyncio.Task[None] | None = None
        self._running_actions = False
        #: Called once `get` returns the project.
        self.on_open: list[Callable[[str], None]] = []
        self.on_stop: list[Callable[[str, ShareliteError], None]] = []

    def start(self) -> None:
        self._tick_task = asyncio.create_task(self._tick())

    async def end(self, error: ShareliteError) -> None:
        """Close all projects, even those in use. New requests get `error`."""
        if self._tick_task is not None:
            self._tick_task.cancel()
            await asyncio.wait([self._tick_task])
            self._tick_task = None
        remaining = self._lifecycles.end(error, self._now())
        closed = [self._closed_future(project) for project in remaining]
        self._run_actions()
        if closed:
            await asyncio.wait(closed)

    def hold(
        self, project: str, check: Callable[[str], Awaitable[None]] | None = None, quota: OpenQuota | None = None
    ) -> HeldProject:
        """Open a project if necessary, and keep it open until the `async with` block ends. `check` runs first.

        Raises TooManyOpen, OverQuota, the errors of opening it, and those of `check`.
        """
        return HeldProject(self, project, check, quota)

    def get(self, project: str) -> Project | None:
        """Return the project if it is open. Use it before the next await only."""
        return self._projects.get(project)

    def is_closed(self, project: str) -> bool:
        """Whether a project is closed: not open, opening, closing or failed."""
        return self._lifecycles.state(project) is None

    def in_use(self) -> list[str]:
        """The projects that are not closed."""
        return self._lifecycles.projects()

    def all(self) -> Sequence[Project]:
        """The projects that are open now."""
        return list(self._projects.values())

    def problem(self, project: str) -> Exception | None:
        """Why the project stopped, or could not be opened the last time."""
        return self._lifecycles.problem(project)

    def failed_projects(self) -> dict[str, ShareliteError]:
        """The errors of stopped projects that have not reopened yet."""
        return self._lifecycles.failed_projects()

    def count_open(self, workspace: str) -> int:
        return self._lifecycles.count_open(workspace)

    def counts(self) -> dict[State, int]:
        return {state: self._lifecycles.count(state) for state in STATES}

    async def retire(self, project: str, error: ShareliteError) -> None:
        """Close a project permanently. Clients are disconnected after at most 5 s."""
        await asyncio.shield(self.begin_retiring(project, error))

    def begin_retiring(self, project: str, error: ShareliteError) -> asyncio.Future[None]:
        """Like `retire`, but returns at once. The future is done when the project is closed."""
        closed = self._closed_future(project)
        self._lifecycles.retire(project, error, self._now())
        self._run_actions()
        if project in self._projects:
            for listener in self.on_stop:
                listener(project, error)
        return closed

    def stop(self, opened: Project, problem: ProjectStopped) -> None:
        """Close a project that has stopped after an error. Its next use reopens it."""
        if self._projects.get(opened.id) is opened:
            self._lifecycles.stopped(opened.id, problem, self._now())
            self._run_actions()
            for listener in self.on_stop:
                listener(opened.id, problem)

    async def enter(self, project: str, quota: OpenQuota | None) -> tuple[Project, int]:
        """See `hold`. Returns the project and its generation, for `leave`."""
        try:
            if self._lifecycles.use(project, self._now(), self._workspace_of(project), quota):
                return self._projects[project], self._lifecycles.generation(project)
        finally:
            self._run_actions()
        future: asyncio.Future[tuple[Project, int]] = asyncio.get_running_loop().create_future()
        self._waiting.setdefault(project, []).append(future)
        try:
            return await future
        except asyncio.CancelledError:
            waiting = self._waiting.get(project, [])
            if future in waiting:
                waiting.remove(future)
                self._lifecycles.cancel_wait(project)
            elif not future.cancelled() and future.exception() is None:  # it got the project in the same moment
                self.leave(project, future.result()[1])
            raise

    def leave(self, project: str, generation: int) -> None:
        self._lifecycles.leave(project, generation, self._now())
        self._run_actions()

    def _run_actions(self) -> None:
        """Execute all pending actions, and those that follow from them, in order."""
        if self._running_actions:
            return
        self._running_actions = True
        try:
            while actions := self._lifecycles.take():
                for action in actions:
                    self._run_action(action)
        finally:
            self._running_actions = False

    def _run_action(self, action: Action) -> None:
        match action:
            case OpenProject(project):
                self._spawn(self._open(project))
            case CloseProject(project):
                self._spawn(self._close(project, self._projects.pop(project)))
            case EnterProject(project):
                generation = self._lifecycles.generation(project)
                for future in self._waiting.pop(project):
                    if future.done():
                        self.leave(project, generation)
                    else:
                        future.set_result((self._projects[project], generation))
            case RejectUse(project, problem):
                for future in self._waiting.pop(project):
                    if not future.done():
                        future.set_exception(problem)
            case ProjectGone(project):
                self._closed_future(project).set_result(None)
                del self._closed_futures[project]

    def _spawn(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _open(self, project: str) -> None:
        try:
            opened = await self._opener(project)
        except Exception as problem:
            # Without the traceback, which would keep the files of the failed attempt open.
            self._lifecycles.failed(project, problem.with_traceback(None), self._now())
        else:
            self._projects[project] = opened
            self._lifecycles.opened(project, self._now())
            for listener in self.on_open:
                listener(project)
        self._run_actions()

    async def _close(self, project: str, opened: Project) -> None:
        try:
            await self._closer(opened)
        except Exception:
            logger.exception("cannot close the project cleanly", extra={"project": project})
        self._has_freed_memory = True
        self._lifecycles.closed(project, self._now())
        self._run_actions()

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(self._tick_seconds)
            self._lifecycles.tick(self._now())
            self._run_actions()
            if self._has_freed_memory and not self._lifecycles.count("closing"):
                self._has_freed_memory = False
                await self._release_memory()

    def _closed_future(self, project: str) -> asyncio.Future[None]:
        return self._closed_futures.setdefault(project, asyncio.get_running_loop().create_future())

    def _now(self) -> float:
        return asyncio.get_running_loop().time()
