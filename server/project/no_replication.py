"""Routing and repair on a standalone server, which always leads and has only its own log to repair from."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from ..common.errors import Damaged, NotProcessed
from ..common.model import Mutation, Outcome
from ..sync.log.apply_changes import describe_file_error
from ..sync.log.project_log import EntryLost
from .project import Project


class NoReplication:
    """Implements Replication (project_interfaces.py)."""

    leading = True
    #: Interrupted work is completed when the catalog is next opened.
    failover_seconds = 0.0

    def require_writable(self, project: str) -> None:
        """A project without a catalog belongs to no slot."""

    def submit(self, project: Project, mutation: Mutation) -> asyncio.Future[Outcome]:
        return project.submit(mutation)

    def resubmit(
        self, project: Project, mutation: Mutation, future: asyncio.Future[Outcome], problem: NotProcessed
    ) -> None:
        future.set_exception(problem)
        future.exception()  # marks it as retrieved: asyncio logs no error if the caller has gone

    def subscribe(self, project: str, wake: Callable[[], None]) -> None:
        """No other node writes."""

    def unsubscribe(self, project: str) -> None:
        """No other node writes."""

    async def wait_until_current(self, project: str) -> None:
        """This server has acknowledged every write itself."""

    async def wait_for_catalog(self, strict: bool) -> int:
        return 0

    async def request_upgrade(self, project: str) -> None:
        """No other node leads."""

    def can_repair(self, problem: Exception) -> bool:
        """Rebuilding restores neither a lost entry nor a file other than log.db and data.db."""
        if isinstance(problem, Damaged):
            return Path(problem.path).name == "log.db" and not isinstance(problem, EntryLost)
        return True

    def repair(self, project: Project, why: str) -> None:
        project.rebuild_on_close(why)

    def raise_unreadable(self, project: str, problem: Exception) -> NoReturn:
        if isinstance(problem, Damaged):
            raise problem
        raise Damaged(f"project {project}", describe_file_error(problem)) from problem

    def report_missing_files(self, project: str) -> None:
        """No other node has them."""

    def report_disk_full(self) -> None:
        """Writes fail until there is space again."""

    def report_io_error(self, problem: BaseException) -> None:
        """The project reopens on its next request."""
