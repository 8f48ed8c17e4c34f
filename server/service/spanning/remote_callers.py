"""Work for a caller whom another shard has authenticated."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from ...access.auth import Identity
from ...processes.request_threads import UsingThreads
from ..fair_share import FairShare
from ..services import Services


@asynccontextmanager
async def acting_for(services: Services, identity: Identity) -> AsyncIterator[FairShare]:
    """Wait for the caller's turn, and use their threads, as if they had sent the request here (SPEC W25)."""
    share = FairShare.of_caller(services.catalog, identity, f"user {identity.user}")
    await share.wait_for_turn()
    with UsingThreads(share.threads):
        yield share
