"""Records the sizes of projects in the catalog."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from ...common.errors import NotFound
from ...config import MIB
from ...project.project import Project
from ..catalog import Catalog
from ..catalog_records import ProjectRecord
from ..log_follower import LogFollower, Schedule
from .workspace_quotas import usage_operation

#: Runs mostly wait for the pipeline of their project, so their number is not limited.
SCHEDULE = Schedule(quiet_seconds=1.0, max_lag_seconds=3.0, concurrency=inf)
#: A size is recorded again if it has changed by this part of itself, and by this part of the quota or by `MAX_STEP`.
#: So a growing project causes few writes to the catalog.
PART_OF_SIZE = 1 / 32
PART_OF_QUOTA = 1 / 100_000
MAX_STEP = MIB


class UsageMeter(LogFollower):
    """Measures a project after it has changed or was opened, and when it closes. It never opens one."""

    def __init__(self, catalog: Catalog) -> None:
        super().__init__("measuring its size", catalog, SCHEDULE)
        #: The sizes of closed projects that are not recorded yet.
        self._closed: dict[str, int] = {}
        catalog.on_close.append(self._on_close)

    def wants(self, project: str) -> bool:
        opened = self._catalog.opened(project)
        return project in self._closed if opened is None else opened is not self._catalog.own

    def resume(self) -> Iterable[str]:
        self._closed.clear()
        return [project.id for project in self._catalog.open_projects()]

    async def run(self, project: str) -> float | None:
        size = self._closed.pop(project, None)
        if (opened := self._catalog.opened(project)) is not None and opened.ended is None:
            size = await opened.measure()
        if size is None or (record := self._outdated(project, size)) is None:
            return None
        try:
            await self._catalog.write("sharelite", usage_operation(record, size))
        except BaseException:
            self._closed.setdefault(project, size)
            raise
        return None

    def _on_close(self, project: Project) -> None:
        if self._is_active and project.stored_bytes is not None:
            self._closed[project.id] = project.stored_bytes
            self.wake(project.id)

    def _outdated(self, project: str, size: int) -> ProjectRecord | None:
        """The record of a project, if it still exists and its recorded size is too far from this one."""
        try:
            record = self._catalog.projects.get(project)
        except NotFound:
            return None
        quotas = self._catalog.quotas
        quota = quotas.of(record.workspace).bytes
        step = max(size * PART_OF_SIZE, MAX_STEP if quota is None else min(MAX_STEP, quota * PART_OF_QUOTA))
        return record if abs(size - quotas.recorded_bytes(record)) >= step else None
