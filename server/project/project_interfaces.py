"""Interfaces that a project needs from its server, and from the long-lived users of the project."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, NoReturn, Protocol

from ..common.errors import NotProcessed
from ..common.model import Mutation, Outcome

if TYPE_CHECKING:
    from .project import Project

#: Raises if the caller has lost the access that some work needs. Work that waits calls it again before it commits, and
#: before it returns what it has read (SPEC P9). Event loop's thread.
CheckAccess = Callable[[], object]


def unchecked() -> None:
    """The `CheckAccess` of work that has no user."""


class Replication(Protocol):
    """How the projects and the catalog of a server reach their leader, and how their files are repaired.

    `NoReplication` implements it for a standalone server, `replication/cluster_node.py` for a cluster. Event loop's
    thread.
    """

    # Routing

    @property
    def leading(self) -> bool:
        """Whether this node orders mutations and manages projects."""

    @property
    def failover_seconds(self) -> float:
        """How long to wait for another leader to complete what this node could not."""

    def require_writable(self, project: str) -> None:
        """On a shard, before a project proposes an entry. Raises WrongShard if its slot is not owned, and NotLeading
        while this node cannot be sure of that. Any thread."""

    def submit(self, project: Project, mutation: Mutation) -> asyncio.Future[Outcome]:
        """Send a mutation to the leader. The future resolves once the local feed has reached the outcome's version."""

    def resubmit(
        self, project: Project, mutation: Mutation, future: asyncio.Future[Outcome], problem: NotProcessed
    ) -> None:
        """Resolve the future of a mutation that this node could not commit, or whose outcome it does not know."""

    def subscribe(self, project: str, wake: Callable[[], None]) -> None:
        """Call `wake`, on another thread, whenever an entry of another node arrives for an open project."""

    def unsubscribe(self, project: str) -> None:
        """End `subscribe`, because the project was closed."""

    async def wait_until_current(self, project: str) -> None:
        """Wait until this node has everything that the leader has acknowledged for a project. Raises NotLeading."""

    async def wait_for_catalog(self, strict: bool) -> int:
        """Wait until this node's catalog has everything that the leader has acknowledged. Returns an index for
        `Node.wait_for_index`. Raises NotLeading."""

    async def request_upgrade(self, project: str) -> None:
        """Ask another node that leads to upgrade a project to the newest version of its contract, and wait for it."""

    # Repair

    def can_repair(self, problem: Exception) -> bool:
        """Whether stopping a project helps against damage that a reader has found."""

    def repair(self, project: Project, why: str) -> None:
        """Have the files of a project repaired, which has stopped because their content is wrong."""

    def raise_unreadable(self, project: str, problem: Exception) -> NoReturn:
        """Handle a project that does not open because the content of its files is wrong. Raises Damaged or
        Quarantined."""

    def report_missing_files(self, project: str) -> None:
        """Report that a project has no files on this node."""

    def report_disk_full(self) -> None:
        """Report a full disk, so that another node can take over."""

    def report_io_error(self, problem: BaseException) -> None:
        """Report an I/O error that has stopped a project."""


class ResourceHolder(Protocol):
    """Holds a reader or the write pipeline of a project for longer than one call."""

    async def abort(self, why: str) -> None:
        """Release it soon, because the project is closing."""
