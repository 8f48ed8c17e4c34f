"""Turns the commits of projects into `project.changed`."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import apsw
import msgspec
from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ProjectRecord
from ..catalog.log_follower import LogFollower, Schedule
from ..common.errors import CursorGone, NotFound, ShareliteError
from ..common.model import EncodedCommit
from ..common.names import CATALOG_ID
from ..config import WebhookPolicy
from ..project.project import Project
from .catalog_events import CatalogEvents
from .webhook_events import ChangeSummary
from .webhook_queues import WebhookQueues
from .webhook_registry import EventCursor, WebhookRegistry

#: Commits in one event, unless their size limits it first.
PAGE_COMMITS = 10_000
#: The version of a new project, which `project.created` reports.
FIRST_VERSION = 1
#: Stands for all projects that changed before this node became the leader.
BACKLOG = "*"


class ChangeHeader(Struct, array_like=True, gc=False):
    """A change without its key and values, which are not decoded."""

    op: str
    table: str


class CommitHeader(Struct, gc=False):
    at: int
    by: str
    kind: str
    changes: list[ChangeHeader]


decode_header = msgspec.json.Decoder(CommitHeader).decode


class ChangeEvents(LogFollower):
    """A project has a cursor from its first event on. Until then, the time when the webhook was added stands for it,
    so that adding one costs the same for any number of projects."""

    def __init__(
        self,
        catalog: Catalog,
        registry: WebhookRegistry,
        queues: WebhookQueues,
        catalog_events: CatalogEvents,
        policy: WebhookPolicy,
    ) -> None:
        schedule = Schedule(policy.quiet_seconds, policy.max_lag_seconds, max_backoff_seconds=60, concurrency=16)
        super().__init__("queueing webhook events", catalog, schedule)
        self._registry = registry
        self._queues = queues
        self._catalog_events = catalog_events
        #: Projects that were restored in place and not reported yet. Their commits are older than any cursor.
        self._restored: set[str] = set()
        catalog.on_replace.append(self._on_replace)

    def wants(self, project: str) -> bool:
        try:
            record = None if project == CATALOG_ID else self._catalog.projects.get_any(project)
            return record is not None and self._registry.changes_wanted_since(record.workspace) is not None
        except (ShareliteError, apsw.Error):  # the run reports it; here it would interrupt the announcement of commits
            return True

    def resume(self) -> list[str]:
        return [BACKLOG]

    async def run(self, project: str) -> float | None:
        if project == BACKLOG:
            await self._wake_changed_projects()
            return None
        with suppress(NotFound):  # not created yet, or deleted
            return await self._queue_event(self._catalog.projects.get(project))
        return None

    def _on_replace(self, project: str) -> None:
        if self.wants(project):
            self._restored.add(project)
            self.wake(project)

    async def _wake_changed_projects(self) -> None:
        await self._registry.current_catalog()
        for workspace in self._registry.workspaces():
            await asyncio.sleep(0)
            if (since := self._registry.changes_wanted_since(workspace)) is None:
                continue
            for record in self._catalog.projects.scan(workspace=workspace):
                await asyncio.sleep(0)
                with suppress(ShareliteError, apsw.Error):  # its own run reports that, and is retried
                    if await self._is_closed_and_reported(record.id, since):
                        continue
                self.request_run(record.id)

    async def _is_closed_and_reported(self, project: str, since: int) -> bool:
        if self._catalog.opened(project) is not None:
            return False
        summary = await self._catalog.summary(project)
        cursor = self._cursor(project, since)
        if cursor is not None:
            return summary.version == cursor.version
        return summary.version <= FIRST_VERSION or summary.updated < since

    def _cursor(self, project: str, since: int) -> EventCursor | None:
        """The cursor of a project, unless it is left over from webhooks that were removed."""
        if project in self._restored:
            return EventCursor("", 0, since)
        cursor = self._registry.project_cursor(project)
        return cursor if cursor is not None and cursor.saved >= since else None

    async def _queue_event(self, record: ProjectRecord) -> float | None:
        since = self._registry.changes_wanted_since(record.workspace)
        if since is None or await self._is_closed_and_reported(record.id, since):
            return None
        await self._catalog_events.catch_up()  # `project.created` comes first
        async with self._catalog.hold(record.id) as project:
            version = project.version
            found = await _next_changes(project, self._cursor(record.id, since), since)
        if found is None:
            return None
        summary, at = found
        for webhook in self._registry.of_workspace(record.workspace):
            if webhook.subscribes_to("project.changed"):
                await self._queues.append_changes(webhook, record.id, project.epoch, summary, at)
        self._catalog.projects.get(record.id)  # a deleted project cannot have a cursor
        await self._registry.save_project_cursor(record.id, project.epoch, summary.to)
        self._restored.discard(record.id)
        return 0.0 if summary.to < version else None


async def _next_changes(project: Project, cursor: EventCursor | None, since: int) -> tuple[ChangeSummary, int] | None:
    """The commits after a cursor, or from a time on, with the time of the last one. None if there are none."""
    if cursor is not None and cursor.epoch != project.epoch:  # restored from a backup
        return ChangeSummary(0, project.version), project.summary.updated
    after = await _version_before(project, since) if cursor is None else cursor.version
    if after == project.version:
        return None
    try:
        commits = await project.commits(after, PAGE_COMMITS)
    except CursorGone:
        return ChangeSummary(after, project.version), project.summary.updated
    return await asyncio.to_thread(_summarize, commits)


async def _version_before(project: Project, time: int) -> int:
    """The last version before a time, by bisection. FIRST_VERSION if dropped history leaves that open."""
    low = FIRST_VERSION
    high = project.version
    if project.summary.updated < time:
        return high
    is_known = True
    while low < high:
        middle = (low + high + 1) // 2
        try:
            (commit,) = await project.commits(middle - 1, 1)
        except CursorGone:
            low = middle
            is_known = False
            continue
        if (await asyncio.to_thread(decode_header, commit.json)).at < time:
            low = middle
            is_known = True
        else:
            high = middle - 1
    return low if is_known else FIRST_VERSION


def _summarize(commits: Sequence[EncodedCommit]) -> tuple[ChangeSummary, int]:
    headers = [decode_header(commit.json) for commit in commits]
    tables = {change.table for header in headers for change in header.changes}
    users = {header.by for header in headers}
    is_complete = all(header.kind not in ("schema", "import") for header in headers)  # these list no rows
    return ChangeSummary.of(commits[0].version - 1, commits[-1].version, tables, users, is_complete), headers[-1].at
