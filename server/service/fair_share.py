"""Decides whose part of the event loop, the memory and the threads a caller uses (SPEC W25)."""

from __future__ import annotations

from concurrent.futures import Executor
from contextlib import suppress

from ..access.auth import Identity
from ..catalog.catalog import Catalog
from ..common.errors import Unavailable
from ..common.names import DEFAULT_WORKSPACE
from ..processes.budget import GUESTS, ByteBudget

#: Callers who act for no workspace share the part of one. No workspace has this name.
OUTSIDERS = "(outsiders)"


class FairShare:
    """A caller uses the part of a workspace only if they have access to it; naming it in a URL is not enough.

    The `queue`s of one workspace take turns.
    """

    def __init__(self, catalog: Catalog, workspace: str, queue: str = "", is_guest: bool = False) -> None:
        self._catalog = catalog
        self._workspace = workspace
        self._queue = f"{queue} {GUESTS}" if is_guest else queue
        self._is_guest = is_guest
        self._limits_messages = workspace != DEFAULT_WORKSPACE and catalog.workspace_share < 1

    @staticmethod
    def of_caller(catalog: Catalog, identity: Identity, client: str, workspace: str | None = None) -> FairShare:
        """For a request that concerns no project: the `workspace` that it names if the caller has a role there, or
        else the first one in their token. `client`: see `rate_limit_key`."""
        if workspace is None or identity.workspace_role(workspace) is None:
            workspace = DEFAULT_WORKSPACE if identity.admin else next(iter(identity.workspaces), OUTSIDERS)
        return FairShare(catalog, workspace, client, is_guest=not identity.is_signed_in)

    @staticmethod
    def of_stranger(catalog: Catalog, address: str) -> FairShare:
        """For a caller who was denied, or is not known yet."""
        return FairShare(catalog, OUTSIDERS, address, is_guest=True)

    @staticmethod
    def of_handshake(catalog: Catalog, project: str, address: str) -> FairShare:
        """A socket sends its token after the handshake, so handshakes have turns apart from their workspace's."""
        with suppress(Unavailable):  # `hello` reopens the catalog
            if (record := catalog.projects.get_any(project)) is not None:
                return FairShare(catalog, f"{record.workspace} (handshakes)", f"{project} {address}")
        return FairShare.of_stranger(catalog, address)

    @property
    def memory(self) -> ByteBudget:
        return self._catalog.memory.of(self._workspace, self._is_guest)

    def threads(self) -> Executor:
        """For `UsingThreads`. Outsiders do not know each other, so none of them gets their whole part."""
        threads = self._catalog.request_threads.of(self._workspace, self._is_guest)
        return threads.of(self._queue) if self._workspace == OUTSIDERS else threads

    async def wait_for_turn(self) -> None:
        await self._catalog.scheduler.wait_for_turn(self._queue, self._workspace)

    @property
    def is_slowed(self) -> bool:
        """Whether this tenant is busy while a quiet one writes."""
        return self._catalog.scheduler.is_slowed(self._queue, self._workspace)

    async def pace_message(self, size: int) -> None:
        """Call this before a message of a socket is decoded. It waits only if the workspace has sent many."""
        if self._limits_messages and not self._catalog.scheduler.count_message(self._queue, self._workspace, size):
            await self.wait_for_turn()
