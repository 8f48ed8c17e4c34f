"""Deletes workspaces with all their projects. Event loop's thread.

A mark in the workspace's row is the only state, so a restart or the next leader continues where the work stopped.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from itertools import islice

from ..common.errors import Unavailable, WrongShard
from ..common.model import SERVER_USER, Change
from ..common.names import CATALOG_ID
from .catalog import Catalog
from .catalog_records import QUOTA_COLUMNS
from .log_follower import LogFollower, Schedule

#: Projects that one step deletes, at the same time.
STEP_PROJECTS = 4
#: How long a request waits for the end, and the pause between two checks.
WAIT_SECONDS = 20.0
POLL_SECONDS = 0.05


class WorkspaceDeletion(LogFollower):
    """Each run is one step for one workspace, and workspaces take turns. `cancel_imports` is called on every node with
    the name of a workspace whose deletion begins. `shorten_queues` is called until it returns False, so that few
    webhook events are left for the last step."""

    def __init__(
        self, catalog: Catalog, cancel_imports: Callable[[str], None], shorten_queues: Callable[[str], Awaitable[bool]]
    ) -> None:
        super().__init__("deleting a workspace", catalog, Schedule(max_backoff_seconds=60.0))
        self._cancel_imports = cancel_imports
        self._shorten_queues = shorten_queues
        self._last_workspace = ""
        catalog.rows.on_change.append(self._on_row_change)

    async def delete(self, workspace: str, by: str, *, with_quotas: bool) -> None:
        """Delete a workspace, if it exists, and wait until it is gone. Raises Unavailable if that takes long; the work
        continues."""
        workspaces = self._catalog.workspaces
        async with workspaces.lock(workspace):
            await workspaces.update(workspace, by, deleting=True, **dict.fromkeys(QUOTA_COLUMNS if with_quotas else ()))
        try:
            async with asyncio.timeout(WAIT_SECONDS):
                while workspaces.get(workspace).deleting:
                    await asyncio.sleep(POLL_SECONDS)
        except TimeoutError:
            raise Unavailable(f"workspace {workspace!r} is still being deleted in the background", 1.0) from None

    def wants(self, project: str) -> bool:
        return False

    def resume(self) -> Iterable[str]:
        return [CATALOG_ID]

    def resume_slots(self, slots: Collection[str]) -> Iterable[str]:
        return [CATALOG_ID]

    async def run(self, project: str) -> float | None:
        catalog = self._catalog
        workspace = catalog.workspaces.next_deleting(self._last_workspace) or catalog.workspaces.next_deleting("")
        if workspace is None:
            return None
        self._last_workspace = workspace
        records = list(islice(catalog.projects.scan(workspace=workspace), STEP_PROJECTS))
        if not records:
            with suppress(WrongShard):  # other workspaces may be waiting
                if not await self._shorten_queues(workspace):
                    await catalog.workspaces.remove(workspace, SERVER_USER)
            return 0.0
        idle = [record for record in records if not catalog.is_working_on(record.id)]
        for result in await asyncio.gather(
            *[catalog.purge(record, SERVER_USER) for record in idle], return_exceptions=True
        ):
            if isinstance(result, BaseException) and not isinstance(result, WrongShard):
                raise result
        return 0.0 if idle else POLL_SECONDS

    def _on_row_change(self, change: Change | None) -> None:
        call_soon = asyncio.get_running_loop().call_soon
        if change is None:
            call_soon(self.request_run, CATALOG_ID)
        elif change.table == "workspace" and (change.new or {}).get("deleting"):
            call_soon(self._cancel_imports, str(change.key[0]))
            call_soon(self.request_run, CATALOG_ID)
