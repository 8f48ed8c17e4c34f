"""Runs the short calls of many projects in groups, one group at a time, each as a single job of an executor.

SQLite releases the interpreter lock in every call. If another thread wants the lock, each release is a thread switch.
With a thread for each of 20 projects, a leader switches threads 56 times per commit; with groups, about 5 times.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Executor
from functools import partial
from typing import Any, TypeVar

from ..common.cancellation import UncancellableFuture

T = TypeVar("T")

#: Seconds after which a group starts no more calls and reports its results. If it has not ended after twice that time,
#: its current call is slow, and the others go on without it.
TURN_SECONDS = 0.01

#: A function, the future of its result, and the threads that it uses outside of a group.
Call = tuple[Callable[[], Any], asyncio.Future[Any], Executor]


class SharedThread:
    """While one group of calls runs, the next one collects. The event loop wakes once for all results of a group.

    It suits calls that compute; calls that wait for the disk need threads of their own. Event loop's thread.
    """

    def __init__(self, executor: Executor, turn_seconds: float = TURN_SECONDS) -> None:
        self._executor = executor
        self._turn_seconds = turn_seconds
        self._waiting: deque[Call] = deque()
        #: The calls of the current group that have not started, and the timer that ends its turn.
        self._turn: tuple[deque[Call], asyncio.TimerHandle] | None = None
        #: Each of these resolves the future of a finished call. Worker threads append to it.
        self._finished: deque[Callable[[], None]] = deque()
        #: The slow calls that have kept the thread of their group, each with the threads of its workspace.
        self._slow: dict[asyncio.Future[Any], Executor] = {}

    async def run(self, function: Callable[..., T], /, *args: object, threads: Executor | None = None) -> T:
        """Run a function in the next group. A cancelled caller gets CancelledError only after it has returned.

        `threads`: the caller's part of the executor. While one of its calls is slow, the others run there, or they
        could take all threads one by one.
        """
        future = UncancellableFuture[T]()
        threads = threads or self._executor
        call = partial(function, *args), future, threads
        if threads in self._slow.values():
            self._submit(deque([call]), threads)
        else:
            self._waiting.append(call)
            if len(self._waiting) == 1:  # after the other calls of this pass of the loop
                asyncio.get_running_loop().call_soon(self._start_turn)
        return await future

    def _start_turn(self) -> None:
        if self._turn is None and self._waiting:
            group = deque(_take_all(self._waiting))
            loop = asyncio.get_running_loop()
            self._turn = group, loop.call_later(2 * self._turn_seconds, self._on_slow_call, group, list(group))
            self._submit(group, self._executor)

    def _submit(self, group: deque[Call], threads: Executor) -> None:
        try:
            threads.submit(self._work, group, asyncio.get_running_loop())
        except RuntimeError as problem:  # the executor has shut down, or cannot start a thread
            for _, future, _ in _take_all(group):
                future.set_exception(problem)

    def _work(self, group: deque[Call], loop: asyncio.AbstractEventLoop) -> None:
        """Worker thread."""
        deadline = time.monotonic() + self._turn_seconds
        for function, future, _ in _take_all(group):
            try:
                self._finished.append(partial(future.set_result, function()))
            except BaseException as problem:
                self._finished.append(partial(future.set_exception, problem))
            if time.monotonic() > deadline:
                break
        loop.call_soon_threadsafe(self._end_turn, group)

    def _on_slow_call(self, group: deque[Call], calls: list[Call]) -> None:
        """Give each waiting call a thread of its own: they may be slow too, and the delays must not add up."""
        waiting = {call[1]: call for call in (*_take_all(group), *_take_all(self._waiting))}
        for call in waiting.values():
            self._submit(deque([call]), call[2])
        self._end_turn(group)
        for _, future, threads in calls:
            if future not in waiting and not future.done() and threads is not self._executor:
                self._slow[future] = threads
                future.add_done_callback(self._slow.pop)

    def _end_turn(self, group: deque[Call]) -> None:
        for resolve in _take_all(self._finished):
            resolve()
        if self._turn is not None and self._turn[0] is group:
            self._turn[1].cancel()
            self._turn = None
            self._waiting.extendleft(reversed(group))
            if self._waiting:  # after the callers that were just resolved, so that their next calls join
                asyncio.get_running_loop().call_soon(self._start_turn)


def _take_all(items: deque[T]) -> Iterator[T]:
    """Remove the items one by one. If two threads do this at once, each item goes to one of them."""
    while True:
        try:
            item = items.popleft()
        except IndexError:
            return
        yield item
