"""The quotas of workspaces, and their usage.

The catalog's table `usage` has the size of each project, so every node knows it, also after a restart. The leader keeps
it up to date (`usage_meter.py`). Each node counts its own connections, open projects and uploads.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from typing import NamedTuple

from msgspec import Struct

from ...common.counters import decrement
from ...common.errors import OverQuota, RateLimited, Unavailable
from ...common.model import Change, Operation
from ...common.names import DEFAULT_WORKSPACE
from ...config import KIB, Limits
from ...processes.budget import part_of
from ...sync.sessions.rate_limit import RateLimiter
from ..catalog_records import ProjectRecord
from ..catalog_rows import CACHED_ROWS, CatalogRows
from ..project_index import ProjectIndex
from ..project_lifecycle import OpenQuota
from ..workspace_registry import WorkspaceRegistry

TOTAL = "SELECT count(*) AS projects, coalesce(sum(bytes), 0) AS bytes FROM usage WHERE workspace=?"
ASSET_TOTAL = (
    "SELECT coalesce(bytes, 0) AS bytes FROM workspace LEFT JOIN asset_usage ON asset_usage.workspace=name WHERE name=?"
)
#: A total that has changed is still used for this many seconds per project, so that adding it up again takes a fixed
#: small part of the time, however large the workspace is.
STALE_SECONDS = 0.0001
FREE_SPACE = "delete projects, drop history or prune assets"
#: How often a workspace can fill its quota with assets in one day. Removed ones free the quota at once, but stay in the
#: store for hours, and adding their manifest again keeps them.
DAILY_ASSET_QUOTAS = 4
DAY_SECONDS = 86_400


class TooManyNewAssets(Unavailable):
    code = "over_quota"

    def __init__(self, quota: int) -> None:
        super().__init__(f"a workspace can add {DAILY_ASSET_QUOTAS * quota:,} bytes of assets per day", 3600.0)
        self.message = f"{self.why}, including removed ones; try again later, or ask the operator for a higher quota"


class Quotas(Struct, frozen=True):
    """What a workspace may use; null is unlimited. `open_projects` and `connections` apply to each node."""

    projects: int | None
    bytes: int | None
    open_projects: int | None
    connections: int | None


class Upload(NamedTuple):
    """An unfinished import. `expires`: Unix time in seconds."""

    size: int
    expires: float


class _Total(Struct):
    """Times are those of `time.monotonic`."""

    bytes: int
    usable_until: float
    expires: float = inf


class WorkspaceQuotas:
    """Event loop's thread."""

    def __init__(
        self, rows: CatalogRows, workspaces: WorkspaceRegistry, projects: ProjectIndex, limits: Limits
    ) -> None:
        self._rows = rows
        self._workspaces = workspaces
        self._projects = projects
        self._limits = limits
        self._totals: dict[str, _Total] = {}
        #: By workspace and the id of the import.
        self._uploads: dict[str, dict[str, Upload]] = {}
        #: By workspace, and whether they belong to guests.
        self._connections = Counter[tuple[str, bool]]()
        rate = limits.catalog_changes
        self._changes = None if rate is None else RateLimiter(rate, limits.catalog_changes_burst)
        self._new_assets = RateLimiter(1, DAY_SECONDS)
        open_projects = limits.quota_open_projects
        if open_projects is not None:  # it must leave room for others on a server with few open projects, too
            open_projects = min(open_projects, part_of(limits.open_projects, "", limits.workspace_share))
        self._defaults = Quotas(limits.quota_projects, limits.quota_bytes, open_projects, limits.quota_connections)
        rows.on_change.append(self._on_row_change)

    def of(self, workspace: str) -> Quotas:
        """The quotas that apply: the workspace's own, or the defaults. The workspace `default` has only its own."""
        own = self._workspaces.get(workspace)
        default = UNLIMITED if workspace == DEFAULT_WORKSPACE else self._defaults
        return Quotas(
            default.projects if own.quota_projects is None else own.quota_projects,
            default.bytes if own.quota_bytes is None else own.quota_bytes,
            default.open_projects if own.quota_open_projects is None else own.quota_open_projects,
            default.connections if own.quota_connections is None else own.quota_connections,
        )

    # Projects and bytes

    def used_bytes(self, workspace: str) -> int:
        """The recorded sizes of the projects and their assets, and the announced sizes of unfinished imports."""
        total = self._totals.get(workspace)
        if total is None or (total.expires < inf and total.expires <= time.monotonic()):
            if len(self._totals) >= CACHED_ROWS:
                self._totals.clear()
            (row,) = self._rows.select(TOTAL, workspace)
            size = row["bytes"] + (self.asset_bytes(workspace) or 0)
            total = self._totals[workspace] = _Total(size, time.monotonic() + row["projects"] * STALE_SECONDS)
        return total.bytes + (sum(self._upload_sizes(workspace)) if workspace in self._uploads else 0)

    def asset_bytes(self, workspace: str) -> int | None:
        """The recorded size of the assets; None if the workspace does not exist."""
        return next((row["bytes"] for row in self._rows.select(ASSET_TOTAL, workspace)), None)

    def recorded_bytes(self, project: ProjectRecord) -> int:
        rows = self._rows.select(
            "SELECT bytes FROM usage WHERE workspace=? AND project=?", project.workspace, project.id
        )
        return sum(row["bytes"] for row in rows)

    def over_quota(self, workspace: str) -> OverQuota | None:
        """The error for writes, if the workspace has used up its bytes."""
        quota = self.of(workspace).bytes
        if quota is None or (used := self.used_bytes(workspace)) < quota:
            return None
        return OverQuota("bytes", used, quota, FREE_SPACE)

    async def require_room(self, workspace: str, size: int) -> None:
        """Raises OverQuota unless one more project of this size fits. Hold the lock of the workspace."""
        quotas = self.of(workspace)
        if quotas.projects is not None:
            count = await self._projects.count(workspace) + len(self._upload_sizes(workspace))
            if count >= quotas.projects:
                raise OverQuota("projects and unfinished imports", count, quotas.projects, "delete some")
        self.require_bytes(workspace, size)

    def require_bytes(self, workspace: str, size: int) -> None:
        """Raises OverQuota unless this many more bytes fit."""
        quota = self.of(workspace).bytes
        if quota is not None and (used := self.used_bytes(workspace)) + max(size, 1) > quota:
            raise OverQuota("bytes", used, quota, f"this needs {size:,} more: " * bool(size) + FREE_SPACE)

    def admit_assets(self, workspace: str, size: int) -> None:
        """Call this on the leader before assets are added. Raises OverQuota, TooManyNewAssets."""
        self.require_bytes(workspace, size)
        if (quota := self.of(workspace).bytes) is not None:
            part = size / (DAILY_ASSET_QUOTAS * quota)
            if not self._new_assets.spend(workspace, time.monotonic(), part * DAY_SECONDS):
                raise TooManyNewAssets(quota)

    def set_upload(self, workspace: str, id: str, upload: Upload | None) -> None:
        """Count an import as a project of its size, or stop counting it."""
        uploads = self._uploads.pop(workspace, {})
        uploads.pop(id, None)
        if upload is not None:
            uploads[id] = upload
        if uploads:
            self._uploads[workspace] = uploads

    def _upload_sizes(self, workspace: str) -> list[int]:
        now = time.time()
        return [upload.size for upload in self._uploads.get(workspace, {}).values() if upload.expires > now]

    def _on_row_change(self, change: Change | None) -> None:
        if change is None:
            self._totals.clear()
        elif change.table == "usage" and (total := self._totals.get(str(change.key[0]))) is not None:
            total.expires = total.usable_until
        elif change.table == "asset_usage":  # at once, because one asset can be as large as the quota
            self._totals.pop(str(change.key[0]), None)

    # Open projects and connections. Guests get half of each, so that they cannot lock the members out.

    def open_quota(self, workspace: str, is_guest: bool) -> OpenQuota | None:
        quota = self.of(workspace).open_projects
        return None if quota is None else OpenQuota(_half(quota) if is_guest else quota, is_guest)

    def connections(self, workspace: str) -> int:
        return self._connections[workspace, False] + self._connections[workspace, True]

    def all_connections(self) -> int:
        return self._connections.total()

    @contextmanager
    def connection(self, workspace: str, is_guest: bool) -> Iterator[None]:
        """Count a socket or an event stream. Raises OverQuota."""
        key = workspace, is_guest
        if (quota := self.of(workspace).connections) is not None:
            if (count := self.connections(workspace)) >= quota:
                raise OverQuota("connections", count, quota, "close some")
            if is_guest and self._connections[key] >= _half(quota):
                what = "connections through links and public access"
                raise OverQuota(what, self._connections[key], _half(quota), "try again later")
        self._connections[key] += 1
        try:
            yield
        finally:
            decrement(self._connections, key)

    # The catalog

    def count_change(self, workspace: str, size: int = 0, *, is_guest: bool = False) -> None:
        """Count a write to the catalog, and one more for each KiB of `size`. Raises RateLimited.

        Do not count removals: revoking access must always work, and each one needs an earlier addition. Guests are
        counted apart, or they could keep an owner from ending their access.
        """
        if self._changes is None or workspace == DEFAULT_WORKSPACE:
            return
        if not self._changes.spend(f"{workspace} {is_guest}", time.monotonic(), 1 + size // KIB):
            raise RateLimited("changes of projects, members and links in this workspace", 1.0)


UNLIMITED = Quotas(None, None, None, None)


def usage_operation(project: ProjectRecord, size: int) -> Operation:
    return Operation("s", "usage", (project.workspace, project.id), {"bytes": size})


def asset_usage_operation(workspace: str, size: int) -> Operation:
    return Operation("s", "asset_usage", (workspace,), {"bytes": size})


def _half(quota: int) -> int:
    return (quota + 1) // 2
