"""Interfaces that a project needs from the cluster, and from the long-lived users of the project."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ..errors import NotProcessed
from ..model import Mutation, Outcome
from ..pipeline.interfaces import Inbox

if TYPE_CHECKING:
    from .project import Project


class LeaderAccess(Protocol):
    """The cluster as a project sees it. Forwards mutations when another node leads the project."""

    @property
    def leading(self) -> bool: ...

    def submit(self, project: Project, mutation: Mutation) -> asyncio.Future[Outcome]:
        """Forward a mutation to the leader. The future resolves once the local feed has reached the outcome's
        version."""

    def resubmit(
        self, project: Project, mutation: Mutation, future: asyncio.Future[Outcome], problem: NotProcessed
    ) -> None:
        """Resolve the future of a mutation that was pending when this node lost leadership."""

    async def wait_until_current(self, project: str) -> None:
        """Wait until this node has everything that the leader has acknowledged for a project. Raises NotLeading."""

    async def wait_for_catalog(self, strict: bool) -> int:
        """Wait until this node's catalog has everything that the leader has acknowledged. Raises NotLeading."""

    def replicate_base(self, project: str, base: str) -> None:
        """Have a majority of the nodes fetch and sync the file on which a new project's log is based. Call it on a
        worker thread. Raises Unavailable."""

    async def request_upgrade(self, project: str) -> None:
        """Ask the leader to upgrade a project to the newest version of its contract, if possible, and wait for it."""

    def report_divergence(self, project: str, why: str) -> None:
        """Report that a project still differs from the cluster after its data was rebuilt from the log."""

    def report_missing_files(self, project: str) -> None:
        """Report that a project has no files on this node. They are fetched unless its entries are about to arrive."""

    def report_disk_full(self) -> None:
        """Report a full disk, so that another node takes over leadership."""

    def report_io_error(self, problem: BaseException) -> None:
        """Report an I/O error on this node's files. The node shuts down."""


class WakeableInbox(Inbox, Protocol):
    """Entries delivered by the cluster. Calls `wake` on another thread when one arrives. While `wake` is None, the
    cluster node opens the project to apply them."""

    wake: Callable[[], None] | None

    def wake_project(self) -> None: ...


class ResourceHolder(Protocol):
    """Holds a reader or the write pipeline of a project for longer than one call."""

    async def abort(self, why: str) -> None:
        """Release it soon, because the project is closing."""
