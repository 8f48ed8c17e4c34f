"""Limits the memory, disk space and processes that requests and caches hold at the same time."""

from __future__ import annotations

import asyncio
import threading
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Generic, TypeVar
from weakref import WeakValueDictionary

from ..common.errors import Unavailable

T = TypeVar("T")

#: Bytes of each reservation that do not count, so that large requests cannot keep small ones out.
FREE_BYTES = 512 << 10


class ByteBudget:
    """`total` bytes, of which one holder (a client, a project) gets at most `share`. Thread-safe."""

    def __init__(self, what: str, total: int, share: int) -> None:
        self._what = what
        self._total = total
        self._share = share
        self._lock = threading.Lock()
        self._used = 0
        self._held: Counter[str] = Counter()

    def take(self, holder: str, size: int) -> None:
        """Call this before the bytes are spent. Raises Unavailable."""
        with self._lock:
            if self._used + size > self._total or self._held[holder] + size > self._share:
                raise Unavailable(f"other requests are using the server's {self._what}")
            self._used += size
            self._held[holder] += size

    def give_back(self, holder: str, size: int) -> None:
        with self._lock:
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

    def transfer(self, holder: str) -> None:
        """Count the bytes for another holder. Raises Unavailable, and then keeps them."""
        counted = max(0, self.size - FREE_BYTES)
        if counted:
            self._budget.take(holder, counted)
            self._budget.give_back(self._holder, counted)
        self._holder = holder

    def __enter__(self) -> Reservation:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class SharedSlots:
    """A semaphore of which one holder gets at most `share`. Its other requests wait behind those of other holders."""

    def __init__(self, total: int, share: int) -> None:
        self._all = asyncio.Semaphore(total)
        self._share = share
        self._shares: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    @asynccontextmanager
    async def hold(self, holder: str, wait_seconds: float | None = None, doing: str = "") -> AsyncIterator[None]:
        """Raises Unavailable after waiting for `wait_seconds`, with what the other requests are `doing`."""
        async with AsyncExitStack() as stack:
            try:
                async with asyncio.timeout(wait_seconds):
                    await stack.enter_async_context(self._shares.setdefault(holder, asyncio.Semaphore(self._share)))
                    await stack.enter_async_context(self._all)
            except TimeoutError:
                raise Unavailable(f"other requests are {doing}", 5.0) from None
            yield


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
