"""Turns the commits of the catalog into the events about projects and their members."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple

from ..catalog.catalog import Catalog
from ..catalog.log_follower import LogFollower, Schedule
from ..catalog.slot_registry import MOVE_TAG
from ..common.errors import CursorGone, Unavailable
from ..common.model import Change, Commit, Key
from ..common.names import CATALOG_ID
from ..project.project import Project
from ..sync.wire_format import decode_commit
from .webhook_events import EventType, WebhookEvent
from .webhook_queues import WebhookQueues
from .webhook_registry import WebhookRegistry

PAGE_COMMITS = 100
#: The cursor is saved after this many commits without events. A new leader reads them again.
UNSAVED_COMMITS = 1_000
#: The columns of a project that `project.updated` reports.
PROJECT_SETTINGS = ("meta", "name", "public", "title")
SCHEDULE = Schedule(min_interval_seconds=0.02, max_backoff_seconds=10)


class ReportedChange(NamedTuple):
    """A change of the catalog that is an event, if its workspace has webhooks."""

    type: EventType
    commit: Commit
    change: Change


class CatalogEvents(LogFollower):
    """One cursor serves all workspaces. It never waits for a receiver, so it stays at the end of the log."""

    def __init__(self, catalog: Catalog, registry: WebhookRegistry, queues: WebhookQueues) -> None:
        super().__init__("queueing webhook events", catalog, SCHEDULE)
        self._registry = registry
        self._queues = queues
        #: Commits up to this version need no more work, even if the saved cursor is older.
        self._version = 0
        self._lock = asyncio.Lock()

    def wants(self, project: str) -> bool:
        return project == CATALOG_ID

    def resume(self) -> list[str]:
        return [CATALOG_ID]

    def resume_slots(self, slots: Collection[str]) -> list[str]:
        return []

    async def run(self, project: str) -> None:
        if not self._registry.is_empty():
            await self.catch_up()

    async def catch_up(self) -> None:
        """Queue the events of all commits so far. Raises NotProcessed."""
        own = await self._registry.current_catalog()
        target = own.version
        async with self._lock:
            cursor = self._registry.catalog_cursor()
            if cursor is None or cursor.epoch != own.epoch:  # the catalog was restored
                self._version = target
                await self._registry.save_catalog_cursor(own.epoch, target)
                return
            saved = cursor.version
            self._version = max(self._version, saved)
            while self._version < target:
                commits = await _commits_after(own, self._version)
                version = commits[-1].version if commits else target
                if await self._queue_events(own, commits) or version - saved >= UNSAVED_COMMITS:
                    await self._registry.save_catalog_cursor(own.epoch, version)
                    saved = version
                self._version = version

    async def _queue_events(self, own: Project, commits: Sequence[Commit]) -> bool:
        """Returns whether there were any."""
        reported = [each for commit in commits if commit.tag != MOVE_TAG for each in _reported_changes(commit)]
        rows = await self._find_rows(own, reported)
        by_workspace: defaultdict[str, list[WebhookEvent]] = defaultdict(list)
        for each in reported:
            if (row := rows.get((each.change.table, each.change.key))) is not None:
                by_workspace[row["workspace"]].append(_event(own.epoch, each, row))
        batches = {
            webhook.id: wanted
            for workspace, events in by_workspace.items()
            for webhook in self._registry.of_workspace(workspace)
            if (wanted := [each for each in events if each.at >= webhook.created and webhook.subscribes_to(each.type)])
        }
        appends = [self._queues.append(webhook, events) for webhook, events in batches.items()]
        for problem in await asyncio.gather(*appends, return_exceptions=True):
            if problem is not None:
                raise problem
        return bool(batches)

    async def _find_rows(
        self, own: Project, reported: Sequence[ReportedChange]
    ) -> dict[tuple[str, Key], dict[str, Any]]:
        """The workspace of each changed row, and the user of a member. An update has only the columns that it changed,
        so the others come from the row or, if that is gone, from the later commit that deleted it."""
        rows: dict[tuple[str, Key], dict[str, Any]] = {}
        missing: set[tuple[str, Key]] = set()
        for _, _, change in reported:
            if (row := self._row(change)) is not None:
                rows[change.table, change.key] = row
            else:
                missing.add((change.table, change.key))
        missing -= rows.keys()
        version = reported[0].commit.version if reported else 0
        while missing:
            commits = await _commits_after(own, version)
            if not commits:
                raise Unavailable("a deletion in the catalog has not been announced yet")
            version = commits[-1].version
            for change in (change for commit in commits for change in commit.changes if change.op == "d"):
                if (change.table, change.key) in missing:
                    missing.remove((change.table, change.key))
                    rows[change.table, change.key] = change.old or {}
        return rows

    def _row(self, change: Change) -> dict[str, Any] | None:
        if change.op != "u":
            return change.new or change.old
        if change.table == "project":
            project = self._catalog.projects.get_row(str(change.key[0]))
            return None if project is None else {"workspace": project.workspace}
        member = self._catalog.grants.member(*map(str, change.key))
        return None if member is None else {"workspace": member.workspace, "user": member.user}


async def _commits_after(own: Project, version: int) -> list[Commit]:
    """The next commits that the log still has."""
    while version < own.version:
        try:
            commits = await own.commits(version, PAGE_COMMITS)
        except CursorGone:
            version = max(version + 1, own.history.dropped_version)
        else:
            return await asyncio.to_thread(lambda found: [decode_commit(each.json) for each in found], commits)
    return []


def _reported_changes(commit: Commit) -> Iterator[ReportedChange]:
    """Members that come and go with their project are not reported."""
    whole_projects = {change.key[0] for change in commit.changes if change.table == "project" and change.op != "u"}
    for change in commit.changes:
        new = change.new or {}
        old = change.old or {}
        if change.table == "member" and change.key[0] not in whole_projects and new.get("role") != old.get("role"):
            yield ReportedChange("member.changed", commit, change)
        elif change.table != "project":
            continue
        elif new.get("state") == "ready":
            yield ReportedChange("project.created", commit, change)
        elif old.get("state") == "ready":
            yield ReportedChange("project.deleted", commit, change)
        elif change.op == "u" and new.keys() & PROJECT_SETTINGS:
            yield ReportedChange("project.updated", commit, change)


def _event(epoch: str, reported: ReportedChange, row: dict[str, Any]) -> WebhookEvent:
    type, commit, change = reported
    new = change.new or {}
    details: dict[str, Any] = {"by": commit.by}
    if type == "project.updated":
        details["changed"] = [name for name in PROJECT_SETTINGS if name in new]
    elif type == "member.changed":
        details |= {"user": row["user"], "role": new.get("role")}
    source = f"{epoch} {commit.version} {type} {change.key[-1]!s}"
    return WebhookEvent(type, source, commit.at, row["workspace"], str(change.key[0]), details)
