"""Runs the slow steps of a request, such as decoding a large body, on the threads that its caller may use."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import Executor
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from functools import partial
from typing import ParamSpec, TypeVar

T = TypeVar("T")
P = ParamSpec("P")

#: None outside of requests: background jobs take turns by themselves, and the embedding application is trusted.
caller_threads: ContextVar[Executor | None] = ContextVar("caller_threads", default=None)


@contextmanager
def using_threads(threads: Executor) -> Iterator[None]:
    """Let `offload` use these threads in this block, and in the tasks that it starts."""
    token = caller_threads.set(threads)
    try:
        yield
    finally:
        caller_threads.reset(token)


async def offload(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `asyncio.to_thread`, whose single queue would let one workspace delay all others (SPEC W25)."""
    call = partial(function, *args, **kwargs)
    return await asyncio.get_running_loop().run_in_executor(caller_threads.get(), copy_context().run, call)
