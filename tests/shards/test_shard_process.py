"""The parent's end of a shard in a child process."""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

import pytest

from sharelite.cli.supervisor import shard_process
from sharelite.cli.supervisor.shard_process import HEARTBEAT_SECONDS, HOST, ShardProcess, ShardSetup
from sharelite.shards.shard_table import write_table
from tests.support.server_process import TIMEOUT

MAX_MISSED = 3


def test_a_shard_is_killed_if_it_hangs_but_not_if_it_is_idle(  # K25
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shard_process, "MAX_MISSED_HEARTBEATS", MAX_MISSED)
    table = tmp_path / "shards.toml"

    async def idle_then_hang() -> str:
        process = ShardProcess(ShardSetup(0, tmp_path / "data", table, {}, "WARNING"))
        ended = asyncio.create_task(process.ended())
        try:
            write_table(table, {0: [f"http://{HOST}:{await process.port()}"]})
            await process.serve()
            await asyncio.wait([ended], timeout=(MAX_MISSED + 1) * HEARTBEAT_SECONDS)
            assert not ended.done()
            os.kill(process.pid, signal.SIGSTOP)
            return await asyncio.wait_for(asyncio.shield(ended), TIMEOUT)
        finally:
            process.kill()
            await ended

    assert asyncio.run(idle_then_hang()) == "it did not respond for 6 s and was killed"
