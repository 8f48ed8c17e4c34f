"""Slots that clients share."""

from __future__ import annotations

import asyncio

import pytest

from sharelite.common.errors import Unavailable
from sharelite.processes.budget import SharedSlots


def test_a_holder_with_many_requests_leaves_slots_for_others() -> None:  # W11
    async def scenario() -> list[str]:
        slots = SharedSlots(2, 1)
        started: list[str] = []

        async def work(holder: str) -> None:
            async with slots.hold(holder):
                started.append(holder)
                await asyncio.sleep(0)

        await asyncio.gather(*map(work, ["eve", "eve", "eve", "ann", "bob"]))
        return started

    assert asyncio.run(scenario()) == ["eve", "ann", "bob", "eve", "eve"]


def test_a_request_that_waits_too_long_gives_up_its_place() -> None:  # W11
    async def scenario() -> None:
        slots = SharedSlots(1, 1)
        async with slots.hold("eve"):
            with pytest.raises(Unavailable, match="other requests are importing"):
                async with slots.hold("ann", 0, "importing"):
                    pass
        async with slots.hold("ann", 0, "importing"):
            pass

    asyncio.run(scenario())
