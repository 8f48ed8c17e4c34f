"""Calls of many projects share a thread, and a slow one does not hold up the others."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from sharelite.processes.budget import SharedThreads
from sharelite.project.shared_thread import SharedThread

#: Seconds that no test waits for.
NEVER = 60.0


def test_calls_that_arrive_together_run_on_one_thread_and_return_together() -> None:
    threads: list[int] = []

    async def call(shared: SharedThread) -> int:
        await shared.run(lambda: threads.append(threading.get_ident()))
        return len(threads)

    async def scenario(shared: SharedThread) -> None:
        assert await asyncio.gather(*[call(shared) for _ in range(20)]) == [20] * 20

    with ThreadPoolExecutor(20) as pool:
        asyncio.run(scenario(SharedThread(pool, NEVER)))
    assert len(set(threads)) == 1


def test_an_error_reaches_only_its_own_caller() -> None:
    async def scenario(shared: SharedThread) -> None:
        first, second = await asyncio.gather(shared.run(int, "x"), shared.run(int, "2"), return_exceptions=True)
        assert isinstance(first, ValueError)
        assert second == 2

    with ThreadPoolExecutor(1) as pool:
        asyncio.run(scenario(SharedThread(pool, NEVER)))


def test_slow_calls_do_not_hold_up_calls_before_or_after_them() -> None:  # W11
    proceed = threading.Event()

    async def scenario(shared: SharedThread) -> None:
        before = asyncio.create_task(shared.run(int, "1"))
        slow = [asyncio.create_task(shared.run(proceed.wait, NEVER)) for _ in range(5)]
        after = asyncio.create_task(shared.run(int, "2"))
        assert [await before, await after, await shared.run(int, "3")] == [1, 2, 3]
        assert not any(call.done() for call in slow)
        proceed.set()
        assert await asyncio.gather(*slow) == [True] * 5

    with ThreadPoolExecutor(8) as pool:
        asyncio.run(scenario(SharedThread(pool)))


@pytest.mark.parametrize("turn_seconds", [0, 0.0005, 0.002])
def test_each_call_runs_once_wherever_a_turn_ends(turn_seconds: float) -> None:
    calls: list[int] = []

    def step(number: int) -> int:
        threading.Event().wait(number % 3 * 0.0002)
        calls.append(number)
        return number

    async def project(shared: SharedThread, first: int) -> None:
        for number in range(first, first + 10):
            assert await shared.run(step, number) == number

    async def scenario(shared: SharedThread) -> None:
        await asyncio.gather(*[project(shared, first) for first in range(0, 200, 10)])

    with ThreadPoolExecutor(4) as pool:
        asyncio.run(scenario(SharedThread(pool, turn_seconds)))
    assert sorted(calls) == list(range(200))


def test_a_cancelled_caller_waits_for_its_call() -> None:
    proceed = threading.Event()

    async def scenario(shared: SharedThread) -> None:
        caller = asyncio.create_task(shared.run(proceed.wait, NEVER))
        await asyncio.sleep(0)
        caller.cancel()
        await asyncio.wait([caller], timeout=0.01)
        assert not caller.done()
        proceed.set()
        await asyncio.wait([caller])
        assert caller.cancelled()

    with ThreadPoolExecutor(1) as pool:
        asyncio.run(scenario(SharedThread(pool)))


def test_a_call_fails_after_the_executor_has_shut_down() -> None:
    pool = ThreadPoolExecutor(1)
    pool.shutdown()
    with pytest.raises(RuntimeError, match="shutdown"):
        asyncio.run(SharedThread(pool).run(int))


def test_slow_calls_of_a_workspace_leave_threads_for_others() -> None:  # W25
    proceed = threading.Event()

    async def scenario(threads: SharedThreads) -> None:
        shared = SharedThread(threads, 0.001)
        slow = []
        for _ in range(6):
            slow.append(asyncio.create_task(shared.run(proceed.wait, NEVER, threads=threads.of("evil"))))
            await asyncio.sleep(0)
            assert await shared.run(int, "1", threads=threads.of("acme")) == 1
        assert not any(call.done() for call in slow)
        proceed.set()
        assert await asyncio.gather(*slow) == [True] * 6

    with ThreadPoolExecutor(4) as pool:
        asyncio.run(scenario(SharedThreads(pool, 4, 0.5)))
