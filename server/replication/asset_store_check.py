"""Checks that the nodes of a cluster use the same store for assets (SPEC J31).

Equal addresses prove nothing: a folder may not be shared, or not be mounted. So each follower regularly writes an empty
object, and asks the leader whether it sees it. If not, both refuse uploads, which the next leader could not serve.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from ..assets.asset_service import AssetService
from ..cluster.node_links import RemoteError
from ..cluster.node_messages import NodeMessage
from ..common.errors import NotLeading, ShareliteError
from ..common.names import DEFAULT_WORKSPACE
from .node import Node

logger = logging.getLogger(__name__)

PROBES = "probes/"
CHECK_SECONDS = 30.0
RETRY_SECONDS = 2.0


class FindProbe(NodeMessage[bool], frozen=True):
    """To the leader: whether its store has the object with this name in `PROBES`."""

    name: str | None


@asynccontextmanager
async def put_probe(assets: AssetService) -> AsyncIterator[str | None]:
    """The name of an empty object that is in the store until the `with` block ends; None if there is no store."""
    if not assets.has_store:
        yield None
        return
    objects = assets.store.objects
    name = secrets.token_hex(16)
    await assets.run(DEFAULT_WORKSPACE, objects.put, PROBES + name, b"")
    try:
        yield name
    finally:
        await assets.run(DEFAULT_WORKSPACE, objects.delete, PROBES + name)


async def has_probe(assets: AssetService, name: str | None) -> bool:
    """Whether this server's store is the one that `put_probe` has used."""
    if name is None or not assets.has_store:
        return False
    return bool(await assets.run(DEFAULT_WORKSPACE, assets.store.objects.stat, PROBES + name))


class AssetStoreCheck:
    """Event loop's thread."""

    def __init__(self, node: Node, assets: AssetService) -> None:
        self._node = node
        self._assets = assets
        node.links.handle(FindProbe, self._answer)
        self._task = asyncio.create_task(self._check_regularly())

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.wait([self._task])

    async def _check_regularly(self) -> None:
        if not self._assets.has_store:
            logger.info("files cannot be uploaded; to allow it, give all nodes the same --assets")
            return
        while True:
            seconds = CHECK_SECONDS
            try:
                if not self._node.leading:
                    self._report("the leader", await self._leader_sees_probe())
            except ShareliteError as problem:
                logger.debug("cannot compare the store of assets with the leader's: %s", problem)
                if isinstance(problem, NotLeading | RemoteError):  # it may still be starting
                    seconds = RETRY_SECONDS
            await asyncio.sleep(seconds)

    async def _leader_sees_probe(self) -> bool:
        async with put_probe(self._assets) as name:
            return await self._node.ask_leader(FindProbe(name))

    async def _answer(self, follower: str, probe: FindProbe) -> bool:
        is_found = await has_probe(self._assets, probe.name)
        self._report(f"node {follower}", is_found)
        return is_found

    def _report(self, other: str, is_same: bool) -> None:
        if not is_same:
            logger.error("%s uses another store for assets, so uploads stop; give all nodes the same --assets", other)
        self._assets.pause_uploads(other, 0.0 if is_same else 3 * CHECK_SECONDS)
