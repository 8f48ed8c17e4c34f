"""Protects work that must not stop halfway from the cancellation of its caller."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def uncancelled(function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorator: each call runs to completion even if its caller is cancelled, for example because its socket closed.
    Its exception is then discarded."""

    @wraps(function)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        task = asyncio.ensure_future(function(*args, **kwargs))
        task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        return await asyncio.shield(task)

    return call


class UncancellableFuture(asyncio.Future[T]):
    """A task that is cancelled while it awaits this future gets CancelledError only once the future is done."""

    def cancel(self, msg: Any = None) -> bool:
        return False


async def to_completion(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to its end. A cancelled caller gets CancelledError only after that."""
    task = asyncio.create_task(work)
    task.add_done_callback(lambda _: task.cancelled() or task.exception())  # a cancelled caller does not retrieve it
    ended = UncancellableFuture[None]()
    task.add_done_callback(lambda _: ended.set_result(None))
    await ended
    return task.result()
