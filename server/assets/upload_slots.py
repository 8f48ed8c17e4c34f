"""Limits the pieces that a node receives at once, because they are held in memory (SPEC J19). Event loop's thread."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

from ..common.errors import RateLimited
from ..config import Limits
from ..processes.budget import part_of


class _Sender(NamedTuple):
    workspace: str
    client: str
    is_guest: bool


class UploadSlots:
    """A slow sender can keep its slot for over a minute. So if all are taken, a workspace with few of them takes one
    from the workspace with the most."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        #: In the order of arrival. The timeout ends the request.
        self._held: dict[asyncio.Timeout, _Sender] = {}

    @asynccontextmanager
    async def hold(self, workspace: str, client: str, is_guest: bool) -> AsyncIterator[None]:
        """Raises RateLimited, also later if the slot is taken away."""
        sender = _Sender(workspace, client, is_guest)
        if not self._is_within_share(sender) or not self._make_room(workspace):
            raise _too_many()
        timeout = asyncio.timeout(None)
        try:
            async with timeout:
                self._held[timeout] = sender
                yield
        except TimeoutError:
            if timeout.expired():
                raise _too_many() from None
            raise
        finally:
            self._held.pop(timeout, None)

    def _is_within_share(self, sender: _Sender) -> bool:
        limits = self._limits
        share = part_of(limits.asset_pieces, sender.workspace, limits.workspace_share)
        same_workspace = [other for other in self._held.values() if other.workspace == sender.workspace]
        return (
            len(same_workspace) < share
            and (not sender.is_guest or sum(other.is_guest for other in same_workspace) < (share + 1) // 2)
            and sum(other.client == sender.client for other in self._held.values()) < limits.asset_pieces_per_user
        )

    def _make_room(self, workspace: str) -> bool:
        if len(self._held) < self._limits.asset_pieces:
            return True
        slots: dict[str, list[asyncio.Timeout]] = {workspace: []}
        for timeout, sender in self._held.items():
            slots.setdefault(sender.workspace, []).append(timeout)
        most = max(slots.values(), key=len)
        if len(most) < len(slots[workspace]) + 2:  # otherwise two workspaces would take the slot from each other
            return False
        newest = most[-1]  # it loses the fewest bytes
        del self._held[newest]
        newest.reschedule(0)
        return True


def _too_many() -> RateLimited:
    return RateLimited("uploads at once", 1.0)
