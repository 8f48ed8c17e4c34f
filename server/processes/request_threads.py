"""Runs the slow steps of a request, such as decoding a large body, on the threads that its caller may use."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from contextvars import ContextVar, copy_context
from functools import partial
from typing import ParamSpec, TypeVar

T = TypeVar("T")
P = ParamSpec("P")

_find_threads: ContextVar[Callable[[], Executor | None]] = ContextVar("caller_threads", default=lambda: None)


def caller_threads() -> Executor | None:
    """None outside of requests: background jobs take turns by themselves, and the embedding application is trusted."""
    return _find_threads.get()()


class UsingThreads:
    """Let `offload` use the threads that a function returns, in this block and in the tasks that it starts.

    Every request enters this, and few offload anything. So it is no generator, and finds the threads only when needed.
    """

    def __init__(self, threads: Callable[[], Executor]) -> None:
        self._threads = threads

    def __enter__(self) -> None:
        self._token = _find_threads.set(self._threads)

    def __exit__(self, *exception: object) -> None:
        _find_threads.reset(self._token)


async def offload(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `asyncio.to_thread`, whose single queue would let one workspace delay all others (SPEC W25)."""
    call = partial(function, *args, **kwargs)
    return await asyncio.get_running_loop().run_in_executor(caller_threads(), copy_context().run, call)
