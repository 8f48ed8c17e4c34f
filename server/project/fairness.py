"""Shares the event loop fairly between workspaces and their projects, so that a busy one does not delay the others."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable

from ..common.names import DEFAULT_WORKSPACE
from ..config import KIB

#: Steps in one pass of the event loop. More of them cost less, but delay the other projects.
STEPS_PER_PASS = 4
#: Messages of a workspace's sockets that need no turn in one pass. Each KiB counts as one more.
MESSAGES_PER_PASS = 16


class FairScheduler:
    """Runs a few steps of work in each pass of the event loop, round-robin over workspaces, then over their projects.

    Without it, the loop handles 300 requests for a busy project in one pass, and every request for another project
    waits for all of them, each time that it awaits something. Steps of one project keep their order. Event loop's
    thread.
    """

    def __init__(self) -> None:
        #: By workspace and project, in the order in which they are served.
        self._waiting: dict[str, dict[str, deque[Callable[[], object]]]] = {}
        self._scheduled = False
        #: By workspace, in the current pass.
        self._messages: dict[str, int] = {}

    def run(self, project: str, step: Callable[[], object], workspace: str = DEFAULT_WORKSPACE) -> None:
        """Schedule `step` for a later pass."""
        self._waiting.setdefault(workspace, {}).setdefault(project, deque()).append(step)
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._run_pass)

    async def wait_for_turn(self, project: str, workspace: str) -> None:
        """Continue the calling task as a step: at once if it is the only one in this pass, otherwise in a later one."""
        if not self._scheduled:
            self._scheduled = True  # so that the next caller in this pass waits
            asyncio.get_running_loop().call_soon(self._run_pass)
            return
        turn = asyncio.Event()
        self.run(project, turn.set, workspace)
        await turn.wait()

    def count_message(self, workspace: str, size: int) -> bool:
        """Whether a message may be handled at once. A turn for each would delay every edit, and split its batches."""
        if not self._messages:
            asyncio.get_running_loop().call_soon(self._messages.clear)
        earlier = self._messages.get(workspace, 0)
        self._messages[workspace] = earlier + 1 + size // KIB
        return earlier < MESSAGES_PER_PASS

    def _run_pass(self) -> None:
        try:
            for _ in range(STEPS_PER_PASS):
                if not self._waiting:
                    break
                workspace = next(iter(self._waiting))
                projects = self._waiting.pop(workspace)
                project = next(iter(projects))
                steps = projects.pop(project)
                step = steps.popleft()
                if steps:
                    projects[project] = steps  # behind the other projects
                if projects:
                    self._waiting[workspace] = projects
                step()
        finally:  # after everything that the steps have scheduled
            self._scheduled = bool(self._waiting)
            if self._waiting:
                asyncio.get_running_loop().call_soon(self._run_pass)
