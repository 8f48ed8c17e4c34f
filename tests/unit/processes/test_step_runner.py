"""Steps of many projects compute one at a time, and one that waits or is slow does not hold up the others."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from sharelite.processes.budget import SharedThreads
from sharelite.processes.step_runner import LONG_SECONDS, StepRunner, blocking

#: Seconds that no test waits for.
NEVER = 60.0


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(20) as threads:
        yield threads


def test_steps_that_arrive_together_run_on_one_thread_and_return_together(pool: ThreadPoolExecutor) -> None:
    runner = StepRunner(NEVER)
    threads: list[int] = []

    async def call() -> int:
        await runner.run(pool, "acme", lambda: threads.append(threading.get_ident()))
        return len(threads)

    async def scenario() -> None:
        assert await asyncio.gather(*[call() for _ in range(20)]) == [20] * 20

    asyncio.run(scenario())
    assert len(set(threads)) == 1


def test_steps_wait_for_the_disk_together_but_compute_one_at_a_time(pool: ThreadPoolExecutor) -> None:
    runner = StepRunner(10 * NEVER)
    all_syncing = threading.Barrier(10, timeout=NEVER)
    computing = threading.Lock()

    def compute() -> None:
        assert computing.acquire(blocking=False), "another step computes"
        time.sleep(0.001)
        computing.release()

    def commit() -> None:
        compute()
        with blocking():
            all_syncing.wait()
        compute()

    async def scenario() -> None:
        await asyncio.gather(*[runner.run(pool, tenant, commit) for tenant in range(10)])

    asyncio.run(scenario())


def test_a_result_does_not_wait_for_the_sync_of_another_step(pool: ThreadPoolExecutor) -> None:
    runner = StepRunner(10 * NEVER)
    synced = threading.Event()

    def commit() -> bool:
        with blocking():
            return synced.wait(NEVER)

    async def scenario() -> None:
        before = asyncio.create_task(runner.run(pool, "acme", int, "1"))
        syncing = asyncio.create_task(runner.run(pool, "acme", commit))
        assert [await before, await runner.run(pool, "acme", int, "2")] == [1, 2]
        synced.set()
        assert await syncing

    asyncio.run(scenario())


def test_an_error_reaches_only_its_own_caller(pool: ThreadPoolExecutor) -> None:
    runner = StepRunner(NEVER)

    def fail_to_sync() -> None:
        with blocking():
            raise OSError

    async def scenario() -> None:
        steps = [runner.run(pool, "acme", fail_to_sync), runner.run(pool, "acme", int, "2")]
        first, second = await asyncio.gather(*steps, return_exceptions=True)
        assert isinstance(first, OSError)
        assert second == 2

    asyncio.run(scenario())


def test_slow_steps_do_not_hold_up_steps_before_or_after_them(pool: ThreadPoolExecutor) -> None:  # W11
    runner = StepRunner()
    proceed = threading.Event()

    async def scenario() -> None:
        before = asyncio.create_task(runner.run(pool, "acme", int, "1"))
        slow = [asyncio.create_task(runner.run(pool, tenant, proceed.wait, NEVER)) for tenant in range(5)]
        after = asyncio.create_task(runner.run(pool, "acme", int, "2"))
        assert [await before, await after, await runner.run(pool, "acme", int, "3")] == [1, 2, 3]
        assert not any(step.done() for step in slow)
        proceed.set()
        assert await asyncio.gather(*slow) == [True] * 5

    asyncio.run(scenario())


def test_after_a_long_step_others_do_not_wait_for_its_tenant(pool: ThreadPoolExecutor) -> None:  # W11
    runner = StepRunner(10 * NEVER, pause_factor=NEVER / LONG_SECONDS)
    proceed = threading.Event()

    def compute() -> None:
        end = time.thread_time() + LONG_SECONDS
        while time.thread_time() <= end:
            pass

    async def scenario() -> None:
        await runner.run(pool, "evil", compute)
        slow = asyncio.create_task(runner.run(pool, "evil", proceed.wait, NEVER))
        await asyncio.sleep(0)
        await runner.run(pool, "acme", proceed.set)
        assert await slow

    asyncio.run(scenario())


@pytest.mark.parametrize("turn_seconds", [0, 0.0005, 0.002])
def test_each_step_runs_once_wherever_a_turn_ends(turn_seconds: float) -> None:
    runner = StepRunner(turn_seconds)
    calls: list[int] = []

    def step(number: int) -> int:
        time.sleep(number % 3 * 0.0002)
        for _ in range(number % 4):
            with blocking():
                time.sleep(number % 5 * 0.0002)
        calls.append(number)
        return number

    async def project(first: int) -> None:
        for number in range(first, first + 10):
            assert await runner.run(few_threads, first, step, number) == number

    async def scenario() -> None:
        await asyncio.gather(*[project(first) for first in range(0, 200, 10)])

    with ThreadPoolExecutor(4) as few_threads:
        asyncio.run(scenario())
    assert sorted(calls) == list(range(200))


def test_a_cancelled_caller_waits_for_its_step(pool: ThreadPoolExecutor) -> None:
    proceed = threading.Event()

    async def scenario() -> None:
        caller = asyncio.create_task(StepRunner().run(pool, "acme", proceed.wait, NEVER))
        await asyncio.sleep(0)
        caller.cancel()
        await asyncio.wait([caller], timeout=0.01)
        assert not caller.done()
        proceed.set()
        await asyncio.wait([caller])
        assert caller.cancelled()

    asyncio.run(scenario())


def test_steps_fail_after_the_executor_has_shut_down(pool: ThreadPoolExecutor) -> None:
    runner = StepRunner(NEVER)
    pool.shutdown()

    async def scenario() -> None:
        steps = [runner.run(pool, tenant, int) for tenant in range(2000)]
        assert all(isinstance(each, RuntimeError) for each in await asyncio.gather(*steps, return_exceptions=True))

    asyncio.run(scenario())


def test_slow_steps_of_a_workspace_leave_threads_for_others() -> None:  # W25
    runner = StepRunner(0.002)
    proceed = threading.Event()

    async def scenario(threads: SharedThreads) -> None:
        slow = []
        for _ in range(6):
            slow.append(asyncio.create_task(runner.run(threads.of("evil"), "evil", proceed.wait, NEVER)))
            await asyncio.sleep(0)
            assert await runner.run(threads.of("acme"), "acme", int, "1") == 1
        assert not any(step.done() for step in slow)
        proceed.set()
        assert await asyncio.gather(*slow) == [True] * 6

    with ThreadPoolExecutor(4) as pool:
        asyncio.run(scenario(SharedThreads(pool, 4, 0.5)))
