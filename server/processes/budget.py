"""Limits the memory, disk space, threads and processes that requests and caches hold at the same time."""

from __future__ import annotations

import asyncio
import threading
from abc import ABC, abstractmethod
from collections import Counter, OrderedDict, deque
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Executor, Future
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Any, Generic, ParamSpec, Self, TypeVar
from weakref import WeakValueDictionary

from ..common.errors import Unavailable
from ..common.names import DEFAULT_WORKSPACE

T = TypeVar("T")
P = ParamSpec("P")

#: Bytes of each reservation that do not count, so that large requests cannot keep small ones out.
FREE_BYTES = 512 << 10
#: Names the part of a workspace's part that links and public access can use. No workspace has this name.
GUESTS = "(guests)"


def part_of(total: int, workspace: str, workspace_share: float) -> int:
    """How much of a total one workspace can use (SPEC W11). `default` can use all: it is often the only one."""
    return total if workspace == DEFAULT_WORKSPACE else max(1, int(total * workspace_share))


class Divisible(ABC):
    """A resource of which each workspace can use only a part. Parts overlap; they reserve nothing."""

    def __init__(self, total: int, workspace_share: float) -> None:
        self._total = total
        self._workspace_share = workspace_share
        self._parts: WeakValueDictionary[str, Any] = WeakValueDictionary()
        self._lock = threading.Lock()

    def of(self, workspace: str, is_guest: bool = False) -> Self:
        """The part of a workspace, or the smaller one of its guests. Use it like the whole. Any thread."""
        with self._lock:
            part: Self | None = self._parts.get(workspace)
            if part is None:
                part = self._parts[workspace] = self._new_part(part_of(self._total, workspace, self._workspace_share))
        return part.of(GUESTS) if is_guest else part

    @abstractmethod
    def _new_part(self, total: int) -> Self:
        """A resource of this size that takes from this one."""


class ByteBudget(Divisible):
    """`total` bytes, of which one holder (a client, a project) gets at most `share`. Thread-safe."""

    def __init__(
        self, what: str, total: int, share: int, workspace_share: float = 1.0, whole: ByteBudget | None = None
    ) -> None:
        super().__init__(total, workspace_share)
        self._what = what
        self._share = share
        self._whole = whole
        self._used = 0
        self._held: Counter[str] = Counter()

    def _new_part(self, total: int) -> Self:
        return type(self)(self._what, total, self._share, self._workspace_share, self)

    def take(self, holder: str, size: int) -> None:
        """Call this before the bytes are spent. Raises Unavailable."""
        with self._lock:
            if self._used + size > self._total or self._held[holder] + size > self._share:
                raise Unavailable(f"other requests are using the server's {self._what}")
            if self._whole is not None:
                self._whole.take(holder, size)
            self._used += size
            self._held[holder] += size

    def give_back(self, holder: str, size: int) -> None:
        with self._lock:
            if self._whole is not None:
                self._whole.give_back(holder, size)
            self._used -= size
            self._held[holder] -= size
            if not self._held[holder]:
                del self._held[holder]


class Reservation:
    """What one request has taken from a budget. Use it on one thread at a time."""

    def __init__(self, budget: ByteBudget, holder: str) -> None:
        self._budget = budget
        self._holder = holder
        self.size = 0

    def add(self, size: int) -> None:
        """Raises Unavailable."""
        if (counted := min(size, self.size + size - FREE_BYTES)) > 0:
            self._budget.take(self._holder, counted)
        self.size += size

    def release(self, size: int | None = None) -> None:
        """Give back some bytes, or all."""
        size = self.size if size is None else size
        if (counted := min(size, self.size - FREE_BYTES)) > 0:
            self._budget.give_back(self._holder, counted)
        self.size -= size

    def transfer(self, budget: ByteBudget, holder: str) -> None:
        """Count the bytes for another budget and holder. Raises Unavailable, and then keeps them."""
        counted = max(0, self.size - FREE_BYTES)
        if counted:
            budget.take(holder, counted)
            self._budget.give_back(self._holder, counted)
        self._budget = budget
        self._holder = holder

    def __enter__(self) -> Reservation:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class SharedSlots(Divisible):
    """A semaphore of which one holder gets at most `share`. Its other requests wait behind those of other holders."""

    def __init__(self, total: int, share: int, workspace_share: float = 1.0, whole: SharedSlots | None = None) -> None:
        super().__init__(total, workspace_share)
        self._share = share
        self._whole = whole  # keeps it alive, so that a workspace never has two parts
        self._shares: WeakValueDictionary[str, asyncio.Semaphore] = (
            WeakValueDictionary() if whole is None else whole._shares
        )
        #: From the smallest part to the whole.
        self._semaphores: list[asyncio.Semaphore] = [asyncio.Semaphore(total), *(whole._semaphores if whole else ())]

    def _new_part(self, total: int) -> Self:
        return type(self)(total, self._share, self._workspace_share, self)

    @asynccontextmanager
    async def hold(self, holder: str, wait_seconds: float | None = None, doing: str = "") -> AsyncIterator[None]:
        """Raises Unavailable after waiting for `wait_seconds`, with what the other requests are `doing`."""
        async with AsyncExitStack() as stack:
            try:
                async with asyncio.timeout(wait_seconds):
                    await stack.enter_async_context(self._shares.setdefault(holder, asyncio.Semaphore(self._share)))
                    for semaphore in self._semaphores:
                        await stack.enter_async_context(semaphore)
            except TimeoutError:
                raise Unavailable(f"other requests are {doing}", 5.0) from None
            yield


class SharedThreads(Divisible, Executor):
    """A pool with `total` threads. The jobs of a workspace beyond its part wait outside the pool. Thread-safe."""

    def __init__(self, pool: Executor, total: int, workspace_share: float, is_part: bool = False) -> None:
        super().__init__(total, workspace_share)
        self._pool = pool
        self._is_part = is_part
        self._running = 0
        self._waiting: deque[tuple[Future[Any], Callable[[], Any]]] = deque()

    def _new_part(self, total: int) -> Self:
        return self if total == self._total else type(self)(self, total, self._workspace_share, is_part=True)

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if not self._is_part:
            return self._pool.submit(function, *args, **kwargs)
        future = Future[T]()
        job = partial(function, *args, **kwargs)
        with self._lock:
            if self._running >= self._total:
                self._waiting.append((future, job))
                return future
            self._running += 1
        self._pool.submit(self._run, future, job)
        return future

    def _run(self, future: Future[T], job: Callable[[], T]) -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(job())
            except BaseException as problem:
                future.set_exception(problem)
        with self._lock:
            if not self._waiting:
                self._running -= 1
                return
            future, job = self._waiting.popleft()
        self._pool.submit(self._run, future, job)  # behind the jobs of other workspaces


class SizedCache(Generic[T]):
    """Keeps values up to a total size in bytes, and drops the least recently used ones. Thread-safe."""

    def __init__(self, total: int) -> None:
        self._total = total
        self._lock = threading.Lock()
        self._entries: OrderedDict[bytes, tuple[T, int]] = OrderedDict()
        self.size = 0

    def get(self, key: bytes, size: int, create: Callable[[], T]) -> T:
        """Return the value of a key, creating it if necessary. `size` is its estimated memory."""
        value = self.find(key)
        if value is None:
            value = create()
            self.put(key, value, size)
        return value

    def find(self, key: bytes) -> T | None:
        with self._lock:
            if key not in self._entries:
                return None
            self._entries.move_to_end(key)
            return self._entries[key][0]

    def put(self, key: bytes, value: T, size: int) -> None:
        """A value that is larger than the total is not kept."""
        with self._lock:
            if size <= self._total and key not in self._entries:
                self._entries[key] = value, size
                self.size += size
                while self.size > self._total:
                    self.size -= self._entries.popitem(last=False)[1][1]
