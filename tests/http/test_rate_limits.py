"""How projects share the event loop, and rate limits (SPEC W)."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

from sharelite.config import Limits
from sharelite.project.fairness import FairScheduler
from sharelite.sync.sessions.rate_limit import RateLimiter
from tests.support.server_thread import ServerThread


async def turn(shares: FairScheduler, project: str) -> None:
    """Wait for the next step of a project."""
    done = asyncio.Event()
    shares.run(project, done.set)
    await done.wait()


def test_a_quiet_project_does_not_wait_for_all_steps_of_a_busy_one() -> None:  # W11
    async def scenario() -> list[str]:
        done: list[str] = []
        shares = FairScheduler()
        for number in range(300):
            shares.run("busy", partial(done.append, f"busy {number}"))
        await asyncio.sleep(0)
        await turn(shares, "quiet")
        return list(done)

    assert len(asyncio.run(scenario())) < 10


def test_waiting_projects_take_turns_and_keep_their_order() -> None:  # W11
    async def scenario() -> list[str]:
        done: list[str] = []
        shares = FairScheduler()
        for step in ("a1", "a2", "a3", "b1", "b2", "c1"):
            shares.run(step[0], partial(done.append, step))
        await turn(shares, "a")
        return list(done)

    assert asyncio.run(scenario()) == ["a1", "b1", "c1", "a2", "b2", "a3"]


def test_other_work_of_the_loop_runs_after_a_few_steps() -> None:  # W11
    async def scenario() -> int:
        done: list[int] = []
        shares = FairScheduler()
        for number in range(300):
            shares.run("busy", partial(done.append, number))
        await asyncio.sleep(0)
        return len(done)

    assert 0 < asyncio.run(scenario()) < 10


def test_a_client_above_the_rate_limit_gets_retry_after(tmp_path: Path) -> None:  # W9
    with ServerThread(tmp_path / "data", limits=Limits(requests=1, requests_burst=20)) as server:
        address = f"/v1/projects/{server.project()}"
        answers = [server.http.get(address) for _ in range(40)]
    assert answers[0].status_code == 200
    rejected = answers[-1]
    assert (rejected.status_code, rejected.json()["error"]["code"]) == (429, "rate_limited")
    assert rejected.headers["retry-after"] == "1"


def test_rate_limits_apply_per_client() -> None:  # W9
    rates = RateLimiter(rate=10, burst=2)
    assert [rates.spend("ann", 0.0) for _ in range(3)] == [True, True, False]
    assert rates.spend("bob", 0.0)
    assert [rates.spend("ann", 0.1), rates.spend("ann", 0.1)] == [True, False]
