"""Runs the short steps of many projects on worker threads, so that only one computes at a time.

SQLite releases the interpreter lock in every call. If another thread wants the lock, each release is a thread switch.
With 20 projects that all compute at once, a commit costs 40 to 90 switches; one at a time, about 12.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable, Iterator
from concurrent.futures import Executor
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

from ..common.cancellation import UncancellableFuture

T = TypeVar("T")

#: After this long, a step loses its turn, and the others go on beside it. Results wait for other steps half as long.
TURN_SECONDS = 0.02
#: After a step with more processor time than this, its tenant takes no turns for `PAUSE_FACTOR` times as long as the
#: step has computed. So others wait for its long steps at most a tenth of the time.
LONG_SECONDS = 0.005
PAUSE_FACTOR = 10

_blocking: ContextVar[Callable[[], AbstractContextManager[None]]] = ContextVar("blocking", default=nullcontext)


def blocking() -> AbstractContextManager[None]:
    """Surrounds a wait, such as a disk sync. If this thread runs a step, other steps compute meanwhile."""
    return _blocking.get()()


@dataclass(eq=False, slots=True)
class _Step:
    function: Callable[[], Any]
    future: asyncio.Future[Any]
    threads: Executor
    tenant: Hashable
    takes_turns: bool = False
    cpu_seconds: float = 0.0
    #: What its thread waits for after `blocking`. None while the step has no thread.
    resumed: threading.Lock | None = None


class StepRunner:
    """Steps take turns in the order of their arrival. A turn ends when its step returns, blocks or is overdue.

    A thread that finishes a step goes on with the next new one. The event loop wakes once for all results, when no step
    is left to compute. Turns only save time: a step must be correct while others run beside it.
    """

    def __init__(self, turn_seconds: float = TURN_SECONDS, pause_factor: float = PAUSE_FACTOR) -> None:
        self._turn_seconds = turn_seconds
        self._pause_factor = pause_factor
        #: Guards the step that has the turn, since when, and those that wait for it.
        self._lock = threading.Lock()
        self._current: _Step | None = None
        self._since = 0.0
        self._waiting: deque[_Step] = deque()
        #: Steps that have ended, each with the call that resolves its future. Worker threads append to it.
        self._finished: deque[tuple[_Step, Callable[[], None]]] = deque()
        #: The unresolved steps that take turns, and the timer that runs while there are several. Event loop's thread.
        self._taking_turns: set[_Step] = set()
        self._timer: asyncio.TimerHandle | None = None
        #: The tenants that take no turns: while a step is overdue, and until a time. Event loop's thread.
        self._overdue: dict[_Step, Hashable] = {}
        self._paused_until: dict[Hashable, float] = {}

    async def run(self, threads: Executor, tenant: Hashable, function: Callable[..., T], /, *args: object) -> T:
        """Run a function as a step. A cancelled caller gets CancelledError only after it has returned.

        `threads`: the tenant's part of the pool. A step with a turn may run on the thread of the step before it.
        """
        future = UncancellableFuture[T]()
        step = _Step(partial(function, *args), future, threads, tenant)
        if tenant in self._overdue.values() or time.monotonic() < self._paused_until.get(tenant, 0.0):
            self._proceed(step)
        else:
            step.takes_turns = True
            self._taking_turns.add(step)
            if self._request_turn(step):  # after the other steps of this pass of the loop have arrived
                future.get_loop().call_soon(self._proceed, step)
            self._update_timer()
        return await future

    def _request_turn(self, step: _Step) -> bool:
        """Take the turn, or queue for it and return False."""
        with self._lock:
            if self._current is not None:
                self._waiting.append(step)
                return False
            self._current = step
            self._since = time.monotonic()
            return True

    def _pass_turn(self, step: _Step) -> _Step | None:
        """Give up the turn, if the step still has it. Returns the next step, which the caller must let proceed."""
        following = None
        with self._lock:
            if self._current is step:
                self._current = following = self._waiting.popleft() if self._waiting else None
                self._since = time.monotonic()
        if following is None and self._finished:
            step.future.get_loop().call_soon_threadsafe(self._resolve_finished)
        return following

    def _proceed(self, step: _Step | None) -> None:
        """Wake the thread of a step, or give it one."""
        while step is not None and step.resumed is None:
            unclaimed = [step]  # a pool that fails to start a thread still runs the job later
            try:
                step.threads.submit(self._work, unclaimed)
                return
            except RuntimeError as problem:  # or it has shut down
                if _claim(unclaimed) is None:
                    return
                self._finished.append((step, partial(step.future.set_exception, problem)))
                step = self._pass_turn(step)
        if step is not None and step.resumed is not None:
            step.resumed.release()

    def _work(self, unclaimed: list[_Step]) -> None:
        """Worker thread."""
        step = _claim(unclaimed)
        while step is not None and step.resumed is None:
            token = _blocking.set(partial(self._without_turn, step))
            start = time.thread_time()
            try:
                resolve = partial(step.future.set_result, step.function())
            except BaseException as problem:
                resolve = partial(step.future.set_exception, problem)
            step.cpu_seconds = time.thread_time() - start
            _blocking.reset(token)
            self._finished.append((step, resolve))
            step = self._pass_turn(step)
        self._proceed(step)

    @contextmanager
    def _without_turn(self, step: _Step) -> Iterator[None]:
        """Worker thread."""
        self._proceed(self._pass_turn(step))
        try:
            yield
        finally:
            step.resumed = resumed = threading.Lock()
            resumed.acquire()
            if step.takes_turns and not self._request_turn(step):
                resumed.acquire()

    def _resolve_finished(self) -> None:
        while self._finished:
            step, resolve = self._finished.popleft()
            self._taking_turns.discard(step)
            self._overdue.pop(step, None)
            if step.cpu_seconds > LONG_SECONDS:
                self._pause(step.tenant, self._pause_factor * step.cpu_seconds)
            resolve()
        self._update_timer()

    def _pause(self, tenant: Hashable, seconds: float) -> None:
        now = time.monotonic()
        self._paused_until = {each: until for each, until in self._paused_until.items() if until > now}
        self._paused_until[tenant] = max(now + seconds, self._paused_until.get(tenant, 0.0))

    def _update_timer(self) -> None:
        if len(self._taking_turns) > 1 and self._timer is None:
            used = 0.0 if self._current is None else time.monotonic() - self._since
            delay = min(self._turn_seconds / 2, self._turn_seconds - used)
            self._timer = asyncio.get_running_loop().call_later(delay, self._on_timer)
        elif len(self._taking_turns) <= 1 and self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _on_timer(self) -> None:
        self._timer = None
        if steps := self._end_overdue_turn():
            overdue, *waiting = steps
            self._taking_turns.difference_update(steps)
            if not overdue.future.done():
                self._overdue[overdue] = overdue.tenant
            for step in waiting:  # all at once: they may be slow too, and the delays must not add up
                self._proceed(step)
        self._resolve_finished()

    def _end_overdue_turn(self) -> list[_Step]:
        """If the current step is overdue, remove and return it and those that wait for it."""
        with self._lock:
            if self._current is None or time.monotonic() - self._since < self._turn_seconds:
                return []
            steps = [self._current, *self._waiting]
            for step in steps:
                step.takes_turns = False
            self._current = None
            self._waiting.clear()
            return steps


def _claim(unclaimed: list[_Step]) -> _Step | None:
    """Of two threads that call this, only one gets the step."""
    try:
        return unclaimed.pop()
    except IndexError:
        return None
