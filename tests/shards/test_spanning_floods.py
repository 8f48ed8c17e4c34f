"""Many requests of one client that need other shards must not take the shards away from everyone else."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from itertools import count
from typing import Any

import pytest

from sharelite.config import Limits
from sharelite.service.authorizer import FetchLink
from sharelite.service.spanning.catalog_lists import ListImports
from sharelite.service.spanning.project_lists import ListProjectKeys
from sharelite.shards.shard_client import ShardClient, ShardMessage
from sharelite.shards.shard_links import MAX_ASKING, PingShard
from sharelite.shards.shard_table import ShardTable
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.server_thread import TIMEOUT
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    options = {"authenticate": login, "limits": Limits(shard_list_seconds=TIMEOUT)}
    with in_process_shards(tmp_path_factory.mktemp("shards"), 2, "root", **options) as started:
        yield started


@contextmanager
def slow_answers(shards: InProcessShards, kind: type[ShardMessage[Any]]) -> Iterator[list[Any]]:
    """Shard 1 answers these messages only after the block. Yields those that have arrived."""
    links = shards.services(1).shards
    answer = links.answer
    arrived: list[Any] = []
    is_released = asyncio.Event()

    async def answer_later(request: bytes) -> bytes:
        if kind.__name__.encode() in request:
            arrived.append(request)
            await is_released.wait()
        return await answer(request)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(links, "answer", answer_later)
        patch.setattr(kind, "seconds", TIMEOUT)
        try:
            yield arrived
        finally:
            shards[1].loop.call_soon_threadsafe(is_released.set)


def test_a_message_costs_no_more_among_many_others(shards: InProcessShards) -> None:
    async def calls_per_message(at_once: int) -> float:
        calls = count()
        client = ShardClient(ShardTable(shards.table))
        sys.setprofile(lambda *_: next(calls))
        try:
            await asyncio.gather(*[client.request_node(1, shards[1].url, PingShard(), TIMEOUT) for _ in range(at_once)])
        finally:
            sys.setprofile(None)
            await client.close()
        return next(calls) / at_once

    _, few, many = (asyncio.run(calls_per_message(at_once)) for at_once in (1, 5, 150))  # the first imports modules
    assert many < 2 * few


@pytest.mark.parametrize(("path", "kind"), [("projects", ListProjectKeys), ("imports", ListImports)])
def test_the_many_lists_of_one_user_wait_on_their_own_shard(
    shards: InProcessShards, path: str, kind: type[ShardMessage[Any]]
) -> None:
    requests = MAX_ASKING + 3
    running = shards[0].app.state.backend._open_requests
    with ThreadPoolExecutor(requests + 1) as threads:
        with slow_answers(shards, kind) as arrived:
            lists = [threads.submit(Caller(shards[0], "mallory").do, "GET", path) for _ in range(requests)]
            wait_for(lambda: running["user mallory"] == requests and len(arrived) >= MAX_ASKING)
            lists.append(threads.submit(Caller(shards[0], "ada").do, "GET", path))
            wait_for(lambda: any(b"ada" in each for each in arrived))
            assert len(arrived) == MAX_ASKING + 1
        assert all("missing" not in each.result() for each in lists)


def test_a_stranger_cannot_pile_up_checks_of_links_on_another_shard(shards: InProcessShards) -> None:
    stranger = Caller(shards[0], f"link.{'f' * 32}.{'x' * 32}")
    with ThreadPoolExecutor(MAX_ASKING + 1) as threads:
        with slow_answers(shards, FetchLink):
            statuses = [threads.submit(stranger.status, "GET", "me") for _ in range(MAX_ASKING + 1)]
            assert next(as_completed(statuses, TIMEOUT)).result() == 429
        assert sorted(each.result() for each in statuses) == [401] * MAX_ASKING + [429]
    assert stranger.status("GET", "me") == 401
