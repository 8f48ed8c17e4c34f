"""Programs that follow a project's feed, across a restart of the server (SPEC D)."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from pathlib import Path

import msgspec
import pytest

import sharelite
from sharelite.common.json_values import commit_from_json
from sharelite.common.model import Base, Change, Commit, MergeSource, MutationId
from sharelite.sync.wire_format import encode_commit
from tests.http.test_driver import create_project
from tests.support.server_process import RunningServer
from tests.support.server_thread import TIMEOUT


def summarize(commit: Commit) -> tuple[int, list[tuple[object, ...]]]:
    return commit.version, [change.key for change in commit.changes]


async def next_commits(commits: AsyncGenerator[Commit], count: int) -> list[tuple[int, list[tuple[object, ...]]]]:
    return [summarize(await asyncio.wait_for(anext(commits), TIMEOUT)) for _ in range(count)]


def test_a_feed_survives_a_restart(tmp_path: Path) -> None:  # D4
    with RunningServer(tmp_path / "data") as server:
        url = create_project(server)
        ann = sharelite.connect(url, timeout=TIMEOUT, autocommit=True)

        async def scenario() -> None:
            ann.execute("INSERT INTO note(id, size) VALUES ('a', 1)")
            feed = sharelite.feed(url, after=1)
            assert await next_commits(feed, 1) == [(2, [("a",)])]
            ann.execute("INSERT INTO note(id) SELECT id || 'b' FROM note")
            assert await next_commits(feed, 1) == [(3, [("ab",)])]
            server.kill()
            server.start()
            ann.execute("DELETE FROM note WHERE id = 'a'")
            ann.execute("INSERT INTO note(id) VALUES ('c')")
            assert await next_commits(feed, 2) == [(4, [("a",)]), (5, [("c",)])]
            await feed.aclose()
            async with aclosing(sharelite.feed(url, after=3)) as again:
                assert await next_commits(again, 2) == [(4, [("a",)]), (5, [("c",)])]

        asyncio.run(scenario())
        ann.close()


def test_feed_commits_equal_the_log() -> None:  # D4
    changes = (Change("i", "note", (2**60,), {"text": "x"}, None), Change("u", "note", (1,), {"size": 1}, {"size": 2}))
    plain = Commit(7, 1, "ann", "merge", changes, MutationId("c" * 32, 1), "tag", (3,))
    types = {"note": {"text": "TEXT", "size": "INTEGER"}}
    changed = {"contract": {"type": "object"}, "contract_hash": "abc"}
    for commit in (
        msgspec.structs.replace(plain, source=MergeSource("plan", "epoch", 3)),
        msgspec.structs.replace(plain, kind="rollback", restored=3),
        msgspec.structs.replace(plain, kind="schema", steps=("DROP TABLE a",), **changed),
        msgspec.structs.replace(plain, kind="import", base=Base("hash", 4096, 2**100, True), **changed),
    ):
        assert commit_from_json(msgspec.json.decode(encode_commit(commit, types).json), None) == commit


def test_a_feed_starts_at_the_current_version_by_default(tmp_path: Path) -> None:  # D4
    with RunningServer(tmp_path / "data") as server:
        url = create_project(server)
        ann = sharelite.connect(url, timeout=TIMEOUT, autocommit=True)
        ann.execute("INSERT INTO note(id) VALUES ('a')")

        async def scenario() -> None:
            feed = sharelite.feed(url)
            waiting = asyncio.create_task(next_commits(feed, 1))
            while not waiting.done():
                await asyncio.to_thread(ann.execute, "INSERT INTO note(id) VALUES (hex(randomblob(8)))")
            assert waiting.result()[0][0] > 2
            await feed.aclose()
            with pytest.raises(sharelite.OperationalError) as ahead:
                await next_commits(sharelite.feed(url, after=10_000_000), 1)
            assert ahead.value.code == "reset"
            with pytest.raises(sharelite.ProgrammingError):
                await next_commits(sharelite.feed(url.replace("/plan", "/nowhere")), 1)

        asyncio.run(scenario())
        ann.close()
