"""A workspace with many projects or users gets only its part of what all have in common."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from sharelite.common.errors import RateLimited, Unavailable
from sharelite.common.names import CATALOG_ID
from sharelite.config import Limits
from sharelite.processes.budget import GUESTS, ByteBudget, SharedSlots, SharedThreads
from sharelite.project.fairness import BUSY_COUNT, FairScheduler
from sharelite.project.sql.queries import QueryProcesses
from sharelite.project.sql.query_process import Source
from sharelite.project.workers import Slots
from tests.support.queries import process_id
from tests.support.write_pipelines import new_pipeline


def test_turns_of_the_event_loop() -> None:  # W25
    async def scenario() -> list[int]:
        done: list[int] = []
        scheduler = FairScheduler()
        for number in range(300):
            scheduler.run(f"project {number}", partial(done.append, number), "evil")
        await scheduler.wait_for_turn("plan", "acme")
        return list(done)

    assert len(asyncio.run(scenario())) < 10


def with_busy(project: str, workspace: str, max_hold_seconds: float = 60.0) -> FairScheduler:
    scheduler = FairScheduler(max_hold_seconds, period_seconds=60.0)
    for _ in range(BUSY_COUNT):
        scheduler.count_mutation(project, workspace)
    return scheduler


async def pass_several_times() -> None:
    for _ in range(5):
        await asyncio.sleep(0)


@pytest.mark.parametrize(("busy", "quiet"), [("evil", "acme"), ("default", "default")])
def test_a_busy_tenant_waits_while_a_quiet_one_writes(busy: str, quiet: str) -> None:  # W11, W25
    async def scenario() -> None:
        scheduler = with_busy("load", busy)
        scheduler.count_mutation("plan", quiet)
        held = [
            asyncio.create_task(wait("load", busy)) for wait in (scheduler.wait_for_turn, scheduler.wait_while_held)
        ]
        await scheduler.wait_for_turn("other", "third")
        await pass_several_times()
        assert not any(task.done() for task in held)
        scheduler.release("plan")
        await asyncio.wait_for(asyncio.gather(*held), 30)

    asyncio.run(scenario())


def test_a_busy_workspace_needs_a_turn_for_each_message_while_others_write() -> None:  # W25
    async def scenario() -> None:
        scheduler = with_busy("load", "evil", max_hold_seconds=0)
        assert scheduler.count_message("plan", "evil", 1)
        scheduler.count_mutation("plan", "acme")
        assert not scheduler.count_message("plan", "evil", 1) and scheduler.count_message("plan", "acme", 1)

    asyncio.run(scenario())


def test_a_write_that_never_ends_does_not_stop_a_busy_tenant() -> None:  # W25
    async def scenario() -> None:
        scheduler = with_busy("load", "acme", max_hold_seconds=0.01)
        for _ in range(10):
            scheduler.count_mutation("slow", "evil")
            await asyncio.wait_for(scheduler.wait_for_turn("load", "acme"), 30)

    asyncio.run(scenario())


def test_a_busy_workspace_cannot_hold_others_back_with_a_quiet_project() -> None:  # W25
    async def scenario() -> None:
        scheduler = with_busy("load", "evil")
        for _ in range(BUSY_COUNT):
            scheduler.run("load", list, "acme")
        scheduler.count_mutation("quiet", "evil")
        assert scheduler.count_message("plan", "acme", 1)

    asyncio.run(scenario())


@pytest.mark.parametrize(("queue", "workspace"), [(f"plan {GUESTS}", "acme"), (CATALOG_ID, "default")])
def test_guests_and_the_catalog_do_not_make_a_workspace_busy(queue: str, workspace: str) -> None:  # W25
    async def scenario() -> None:
        scheduler = with_busy("load", "evil")
        for _ in range(BUSY_COUNT):
            await scheduler.wait_for_turn(queue, workspace)
        scheduler.count_mutation("other", "third")
        await asyncio.wait_for(scheduler.wait_while_held(queue.removesuffix(f" {GUESTS}"), workspace), 30)

    asyncio.run(scenario())


def test_a_burst_does_not_wait_for_the_hold_that_it_has_begun() -> None:  # W11
    async def scenario() -> None:
        scheduler = with_busy("load", "evil")
        for _ in range(BUSY_COUNT):
            scheduler.count_mutation("plan", "acme")
        await asyncio.wait_for(scheduler.wait_while_held("plan", "acme"), 30)

    asyncio.run(scenario())


def test_memory() -> None:  # W25
    memory = ByteBudget("memory", 100, 100, 0.5)
    evil = memory.of("evil")
    guests = memory.of("evil", is_guest=True)
    guests.take("visitor", 25)
    with pytest.raises(Unavailable):
        guests.take("another visitor", 1)
    evil.take("eve", 25)
    with pytest.raises(Unavailable):
        memory.of("evil").take("mallory", 1)
    memory.of("acme").take("ada", 50)
    with pytest.raises(Unavailable):
        memory.of("default").take("bob", 1)


def test_slots_for_imports_and_exports() -> None:  # W25
    async def scenario() -> None:
        slots = SharedSlots(2, 1, 0.5)
        async with slots.of("evil").hold("eve"):
            with pytest.raises(Unavailable):
                async with slots.of("evil").hold("mallory", 0):
                    pass
            async with slots.of("acme").hold("ada", 0):
                pass
        async with slots.of("default").hold("ann"), slots.of("default").hold("bob", 0):
            pass

    asyncio.run(scenario())


def test_threads() -> None:  # W25
    proceed = threading.Event()
    with ThreadPoolExecutor(2) as pool:
        threads = SharedThreads(pool, 2, 0.5)
        blocked = [threads.of("evil").submit(proceed.wait, 60) for _ in range(5)]
        assert blocked.pop(2).cancel()
        threads.of("acme").submit(proceed.set)
        assert all(each.result() for each in blocked)


def test_slots_for_batches() -> None:  # W25
    slots = Slots(2, 0.5)
    retried: list[str] = []
    acquired = [slots.acquire(partial(retried.append, name), name) for name in ("evil", "evil", "acme", "other")]
    assert acquired == [True, False, True, False]
    slots.release("acme")
    assert retried == ["other"]


def test_a_workspace_runs_fewer_batches_while_another_one_writes() -> None:
    slots = Slots(8, 0.75)
    assert [slots.acquire(print, name) for name in ("evil", "evil", "acme", "evil")] == [True, True, True, False]


def test_writes_of_the_catalog_do_not_count_as_another_workspace() -> None:
    slots = Slots(8, 0.75)
    assert slots.acquire(print, "acme") and slots.acquire(print, is_catalog=True) and slots.acquire(print, "acme")


def test_query_processes_and_transactions(tmp_path: Path) -> None:  # W25
    new_pipeline(tmp_path).close()
    evil = [Source(f"{tmp_path}/{'./' * number}data.db", workspace="evil") for number in range(1, 5)]

    async def scenario() -> None:
        async with QueryProcesses(2, Limits(read_transactions=2)) as queries:
            assert len(set(await asyncio.gather(*[queries.run(each, "", 60, None, process_id) for each in evil]))) == 1
            await queries.run(evil[0], "first", 60, None, process_id)
            with pytest.raises(RateLimited):
                await queries.run(evil[1], "second", 60, None, process_id)
            await queries.run(Source(f"{tmp_path}/data.db", workspace="acme"), "third", 60, None, process_id)

    asyncio.run(scenario())
