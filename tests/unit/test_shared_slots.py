"""Slots that clients share."""

from __future__ import annotations

import asyncio

from sharelite.budget import SharedSlots


def test_a_holder_with_many_requests_leaves_slots_for_others() -> None:  # W763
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
