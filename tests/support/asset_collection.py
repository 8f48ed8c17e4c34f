"""Runs the garbage collection of assets without waiting for it."""

from __future__ import annotations

import asyncio
import time

from sharelite.assets.asset_collection import AssetCollection
from tests.support.server_thread import TIMEOUT, ServerThread


def collect_assets(server: ServerThread, days: float = 1.0, runs: int = 2) -> None:
    """Collect as if it were some days later. Deleting bytes takes two runs."""
    collection: AssetCollection = server.app.state.backend.services.asset_collection

    async def collect() -> None:
        await collection.drain()
        for _ in range(runs):
            await collection.collect(time.time() + days * 86_400)

    asyncio.run_coroutine_threadsafe(collect(), server.loop).result(TIMEOUT)
