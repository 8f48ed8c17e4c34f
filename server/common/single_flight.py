"""Lets many callers share one run of a job, such as asking another server."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable


class SingleFlight:
    """Runs a job on demand, one run at a time. `interval` returns the least seconds between two starts."""

    def __init__(self, job: Callable[[], Awaitable[None]], interval: Callable[[], float]) -> None:
        self._job = job
        self._interval = interval
        self._started = -math.inf
        self._next: asyncio.Task[None] | None = None
        #: The run in progress, and the next one.
        self._runs: set[asyncio.Task[None]] = set()

    def next_run(self) -> asyncio.Task[None]:
        """A run that starts after this call, so its result is not out of date. Others share it: do not cancel it."""
        if self._next is None:
            self._next = asyncio.create_task(self._run(set(self._runs)))
            self._runs.add(self._next)
            self._next.add_done_callback(self._runs.discard)
        return self._next

    async def _run(self, earlier: set[asyncio.Task[None]]) -> None:
        if earlier:
            await asyncio.wait(earlier)
        await asyncio.sleep(max(0, self._started + self._interval() - time.monotonic()))
        self._next = None
        self._started = time.monotonic()
        await self._job()

    async def close(self) -> None:
        for run in self._runs:
            run.cancel()
        if self._runs:
            await asyncio.wait(self._runs)
