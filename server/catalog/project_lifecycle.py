"""Decides when projects are opened and closed: a state machine without I/O, clock or tasks (SPEC L15).

    closed ──used──▶ opening ──▶ open ──idle, evicted, stopped, deleted──▶ closing ──▶ closed
                       │  ▲                                                   │
                       ▼  └───────────────── a client waits ──────────────────┘
                     failed ──used again, after a pause──▶ opening

`open_projects.py` reports events to it and executes the actions that it returns. Closed projects use no memory here.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Literal, NamedTuple

from msgspec import Struct

from ..common.errors import Damaged, DiskError, OverQuota, ShareliteError, Unavailable
from ..common.names import DEFAULT_WORKSPACE

State = Literal["opening", "open", "closing", "failed"]
STATES: tuple[State, ...] = ("opening", "open", "closing", "failed")

#: Seconds before a failed project can be opened again. The pause doubles with each failure, up to the maximum.
FIRST_PAUSE = 0.25
MAX_PAUSE = 30.0
#: Seconds that the users of a stopped or deleted project have to leave it.
GRACE_SECONDS = 5.0
#: Idle projects that are closed at the same time. More would take worker threads from clients that write.
MAX_CLOSING = 2


class TooManyOpen(Unavailable):
    """The limit of open projects is reached, and all of them are in use."""

    def __init__(self, max_open: int) -> None:
        super().__init__(f"{max_open:,} projects are open and all of them are in use", 5.0)


class OpenQuota(NamedTuple):
    """The number of projects that a caller's workspace can have in use. For a guest it also applies to projects that
    are open already, or guests could keep all that members have opened."""

    projects: int
    is_guest: bool


class OpenProject(Struct, frozen=True):
    """Open the project, then report `opened` or `failed`."""

    project: str


class CloseProject(Struct, frozen=True):
    """Close the project, then report `closed`."""

    project: str


class EnterProject(Struct, frozen=True):
    """Give the project to all clients that wait for it."""

    project: str


class RejectUse(Struct, frozen=True):
    """Raise the problem for all clients that wait for the project."""

    project: str
    problem: Exception


class ProjectGone(Struct, frozen=True):
    """A retired project is closed and will not be opened again."""

    project: str


Action = OpenProject | CloseProject | EnterProject | RejectUse | ProjectGone


class _Lifecycle:
    """A project that is not closed, or that has failed."""

    __slots__ = (
        "failure",
        "failures",
        "generation",
        "holders",
        "not_before",
        "problem",
        "retired",
        "state",
        "waiting",
        "workspace",
    )

    def __init__(self, workspace: str) -> None:
        self.workspace = workspace
        self.state: State = "failed"
        self.holders = self.waiting = self.failures = self.generation = 0
        self.not_before = 0.0
        self.problem: Exception | None = None
        #: Why it stopped, or the disk error or damage that prevents opening it. Cleared when it is open again.
        self.failure: ShareliteError | None = None
        #: The error for new users, once the project must not be opened again.
        self.retired: ShareliteError | None = None


class ProjectLifecycles:
    """The lifecycles of all projects of a node.

    `max_open`: the limit of open projects; `idle_seconds`: an unused project is closed after this time; `is_busy`:
    whether a project has background work and must stay open.
    """

    def __init__(self, max_open: int, idle_seconds: float, is_busy: Callable[[str], bool]) -> None:
        self._max_open = max_open
        self._idle_seconds = idle_seconds
        self._is_busy = is_busy
        self._lifecycles: dict[str, _Lifecycle] = {}
        #: Open projects without users, and since when. The longest idle one comes first.
        self._idle: dict[str, float] = {}
        #: Projects that close when their last user leaves, or at this time.
        self._draining: dict[str, float] = {}
        self._open_count = self._closing = 0
        #: The projects that are opening or open, by workspace.
        self._open: dict[str, set[str]] = {}
        self._generations = count(1)
        self._ended: ShareliteError | None = None
        self._actions: list[Action] = []

    def take(self) -> list[Action]:
        """Return the actions to execute, in order."""
        actions = self._actions
        self._actions = []
        return actions

    def state(self, project: str) -> State | None:
        """The state of a project; None if it is closed."""
        lifecycle = self._lifecycles.get(project)
        return None if lifecycle is None else lifecycle.state

    def projects(self) -> list[str]:
        """Those that have a state."""
        return list(self._lifecycles)

    def count(self, state: State) -> int:
        return sum(lifecycle.state == state for lifecycle in self._lifecycles.values())

    def count_open(self, workspace: str) -> int:
        return len(self._open.get(workspace, ()))

    def problem(self, project: str) -> Exception | None:
        """Why the project stopped, or could not be opened the last time."""
        lifecycle = self._lifecycles.get(project)
        return None if lifecycle is None else lifecycle.problem or lifecycle.failure

    def failed_projects(self) -> dict[str, ShareliteError]:
        """The errors of stopped projects that are not open again."""
        return {
            project: lifecycle.failure
            for project, lifecycle in self._lifecycles.items()
            if lifecycle.failure is not None
        }

    def generation(self, project: str) -> int:
        """Identifies the current opening of a project. Pass it to `leave`."""
        return self._lifecycles[project].generation

    def use(self, project: str, now: float, workspace: str = DEFAULT_WORKSPACE, quota: OpenQuota | None = None) -> bool:
        """Request a project. Returns True if the caller holds it now, and False if it must wait.

        Raises TooManyOpen, OverQuota, the error of an opening that has just failed, or that of a retired project.
        """
        lifecycle = self._lifecycles.get(project)
        error = lifecycle.retired if lifecycle is not None and lifecycle.retired is not None else self._ended
        if error is not None:
            raise error.with_traceback(None)
        if quota is not None:
            self._make_room(project, self._open.get(workspace, set()), quota, now)
        if lifecycle is not None and lifecycle.state == "open":
            lifecycle.holders += 1
            self._idle.pop(project, None)
            return True
        if lifecycle is None or lifecycle.state == "failed":
            lifecycle = self._begin_opening(project, lifecycle or _Lifecycle(workspace), now)
        lifecycle.waiting += 1
        return False

    def cancel_wait(self, project: str) -> None:
        """A waiting client was cancelled."""
        self._lifecycles[project].waiting -= 1

    def leave(self, project: str, generation: int, now: float) -> None:
        """A client no longer uses the project."""
        lifecycle = self._lifecycles.get(project)
        if lifecycle is None or lifecycle.generation != generation:
            return  # it was closed while the client held it
        lifecycle.holders -= 1
        if lifecycle.holders:
            return
        if lifecycle.state == "open":
            self._idle[project] = now
        elif project in self._draining:
            self._close(project)

    def opened(self, project: str, now: float) -> None:
        lifecycle = self._lifecycles[project]
        lifecycle.state = "open"
        lifecycle.failures = 0
        lifecycle.problem = None
        lifecycle.failure = None
        lifecycle.holders = lifecycle.waiting
        lifecycle.waiting = 0
        if lifecycle.holders:
            self._actions.append(EnterProject(project))
        else:
            self._idle[project] = now
        if lifecycle.retired is not None:
            self._drain(project, lifecycle, now)

    def failed(self, project: str, problem: Exception, now: float) -> None:
        """Opening the project has failed."""
        lifecycle = self._lifecycles[project]
        self._uncount(project, lifecycle)
        lifecycle.state = "failed"
        lifecycle.problem = problem
        if isinstance(problem, DiskError | Damaged):  # reported to operators, and retried automatically
            lifecycle.failure = problem
        # Unavailable errors have their own retry time.
        pause = 0.0 if isinstance(problem, Unavailable) else FIRST_PAUSE * 2 ** min(lifecycle.failures, 20)
        lifecycle.not_before = now + min(MAX_PAUSE, pause)
        lifecycle.failures += 1
        self._reject(project, lifecycle, problem)
        if lifecycle.retired is not None:
            self._remove_retired(project)

    def stopped(self, project: str, problem: ShareliteError, now: float) -> None:
        """The project has stopped after an error. It closes, and its next use reopens it."""
        lifecycle = self._lifecycles.get(project)
        if lifecycle is not None and lifecycle.state == "open":
            lifecycle.failure = problem
            self._drain(project, lifecycle, now)

    def closed(self, project: str, now: float) -> None:
        lifecycle = self._lifecycles[project]
        self._closing -= 1
        lifecycle.holders = lifecycle.generation = 0
        if lifecycle.retired is not None:
            self._remove_retired(project)
        elif lifecycle.waiting:
            try:
                self._begin_opening(project, lifecycle, now)
            except TooManyOpen as problem:
                self._reject(project, lifecycle, problem)
                self._remove_closed(project, lifecycle)
        else:
            self._remove_closed(project, lifecycle)
        self._sweep(now)

    def retire(self, project: str, error: ShareliteError, now: float) -> None:
        """Close a project permanently. `ProjectGone` follows. Clients that wait for it or request it get the error."""
        lifecycle = self._lifecycles.get(project)
        if lifecycle is None:
            self._actions.append(ProjectGone(project))
            return
        lifecycle.retired = error
        self._reject(project, lifecycle, error)
        if lifecycle.state == "open":
            self._drain(project, lifecycle, now)
        elif lifecycle.state == "failed":
            self._remove_retired(project)

    def end(self, error: ShareliteError, now: float) -> list[str]:
        """Close all projects, even those in use. Returns those for which `ProjectGone` will follow."""
        self._ended = error
        for project in list(self._lifecycles):
            self.retire(project, error, now)
        for project in list(self._draining):
            self._close(project)
        return list(self._lifecycles)

    def tick(self, now: float) -> None:
        """Do what is due: close idle projects and those whose users did not leave in time, and reopen stopped ones."""
        for project in [project for project, until in self._draining.items() if until <= now]:
            self._close(project)
        for project, lifecycle in list(self._lifecycles.items()):
            if lifecycle.failure is not None and lifecycle.state == "failed" and lifecycle.not_before <= now:
                try:
                    self._begin_opening(project, lifecycle, now)
                except TooManyOpen:
                    break
        self._sweep(now)

    def _make_room(self, project: str, of_workspace: set[str], quota: OpenQuota, now: float) -> None:
        """Close an idle project of a workspace that is at its quota. Raises OverQuota."""
        is_open = project in of_workspace
        others = len(of_workspace) - is_open
        if others < quota.projects or (is_open and not quota.is_guest):
            return
        idle = [each for each in of_workspace if each != project and each in self._idle and not self._is_busy(each)]
        if others - len(idle) >= quota.projects:
            what = "projects in use" + " (links and public access get half of the quota)" * quota.is_guest
            raise OverQuota(what, others - len(idle), quota.projects, "close some")
        if not is_open:
            oldest = min(idle, key=self._idle.__getitem__)
            self._drain(oldest, self._lifecycles[oldest], now)

    def _uncount(self, project: str, lifecycle: _Lifecycle) -> None:
        self._open_count -= 1
        self._open[lifecycle.workspace].remove(project)
        if not self._open[lifecycle.workspace]:
            del self._open[lifecycle.workspace]

    def _begin_opening(self, project: str, lifecycle: _Lifecycle, now: float) -> _Lifecycle:
        """Start to open a project. Raises TooManyOpen, or the error of an opening that has just failed."""
        if lifecycle.state == "failed" and lifecycle.problem is not None and now < lifecycle.not_before:
            raise lifecycle.problem.with_traceback(None)
        if self._open_count >= self._max_open:  # make room: close the least recently used idle project
            idle = next((other for other in self._idle if not self._is_busy(other)), None)
            if idle is None:
                raise TooManyOpen(self._max_open)
            self._drain(idle, self._lifecycles[idle], now)
        self._lifecycles[project] = lifecycle
        self._open.setdefault(lifecycle.workspace, set()).add(project)
        lifecycle.state = "opening"
        lifecycle.generation = next(self._generations)
        self._open_count += 1
        self._actions.append(OpenProject(project))
        return lifecycle

    def _drain(self, project: str, lifecycle: _Lifecycle, now: float) -> None:
        """Close a project as soon as its last user has left. This cannot be undone."""
        lifecycle.state = "closing"
        self._uncount(project, lifecycle)
        self._idle.pop(project, None)
        self._draining[project] = now + GRACE_SECONDS
        if not lifecycle.holders:
            self._close(project)

    def _close(self, project: str) -> None:
        del self._draining[project]
        self._closing += 1
        self._actions.append(CloseProject(project))

    def _remove_closed(self, project: str, lifecycle: _Lifecycle) -> None:
        """Remove a closed project, unless it must be reopened automatically."""
        if lifecycle.failure is None:
            del self._lifecycles[project]
        else:
            lifecycle.state = "failed"
            lifecycle.problem = None
            lifecycle.not_before = 0.0

    def _remove_retired(self, project: str) -> None:
        del self._lifecycles[project]
        self._actions.append(ProjectGone(project))

    def _reject(self, project: str, lifecycle: _Lifecycle, problem: Exception) -> None:
        if lifecycle.waiting:
            lifecycle.waiting = 0
            self._actions.append(RejectUse(project, problem))

    def _sweep(self, now: float) -> None:
        """Close projects that have been idle for too long, a few at a time. Background work restarts their idle
        time."""
        for project, since in list(self._idle.items()):
            if self._closing >= MAX_CLOSING or since + self._idle_seconds > now:
                return
            if self._is_busy(project):
                del self._idle[project]
                self._idle[project] = now
            else:
                self._drain(project, self._lifecycles[project], now)
