"""One caller's access to the operation of the server: cluster, shards, backup, readiness and metrics."""

from __future__ import annotations

import secrets
from collections import Counter
from typing import ClassVar

from msgspec import Struct
from msgspec.structs import asdict, replace

from ..access.auth import Identity
from ..backup.restore_point import RestorePoint
from ..catalog.project_index import PageRequest, ProjectSelection
from ..common.errors import ShareliteError, Unavailable
from ..common.names import is_project_id, split_project_name
from ..common.slots import slot_of_id, slot_of_workspace
from ..replication.node import ClusterStatus, Node
from ..shards.shard_admin import ShardAdmin
from ..shards.shard_client import ShardMessage
from .permissions import ServerAction, is_allowed, require_action
from .services import Backup, Services


class NoBackup(ShareliteError):
    code = "not_found"
    message = "this server has no backup; start it with --backup"


class NoShards(ShareliteError):
    code = "not_found"
    message = "this server is not a shard; start it with --shards, or with --shard and --shard-table"


class BackupProgress(Struct):
    """`behind_seconds`: the age of the oldest change that is not in the backup; `waiting`: the number of projects with
    such changes. Both include assets, unless their upload is unfinished."""

    behind_seconds: float
    waiting: int
    failing: bool


class BackedUpProject(Struct, omit_defaults=True):
    """The newest version and the newest snapshot in the backup, and why the project cannot be backed up.
    `assets_waiting`: the backup may still lack some of its assets."""

    id: str
    workspace: str
    title: str
    version: int | None
    snapshot: int | None
    problem: str | None
    assets_waiting: bool = False


class BackupStatus(BackupProgress, kw_only=True):
    """`problem`: why backups currently fail. `next`: null on the last page of projects."""

    address: str
    problem: str | None
    projects: list[BackedUpProject]
    next: str | None


class RestoredProject(Struct, omit_defaults=True):
    """`incomplete_assets`: the ids of those whose pieces the backup has lost. Add their files again."""

    id: str
    workspace: str
    name: str
    version: int
    replaced: bool
    incomplete_assets: tuple[str, ...] = ()


class RestoreProject(ShardMessage[RestoredProject], frozen=True):
    """To the owner of a project's slot. `project`: id, name or `workspace/name`. `request` keeps a repeated message
    from creating a second project."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 86_400.0

    project: str
    point: RestorePoint
    by: str
    replace: bool = False
    old_access: bool = False
    name: str | None = None
    with_members: bool = False
    request: str | None = None

    @property
    def slot(self) -> str:
        if is_project_id(self.project):
            return slot_of_id(self.project)
        return slot_of_workspace(split_project_name(self.project)[0])


class OperatorAccess:
    """Denied actions raise Forbidden."""

    def __init__(self, services: Services, identity: Identity) -> None:
        self._services = services
        self._identity = identity

    async def cluster_status(self) -> ClusterStatus:
        return await self._node(ServerAction.MANAGE_CLUSTER).status()

    async def remove_node(self, node: str) -> None:
        await self._node(ServerAction.MANAGE_CLUSTER).remove(node)

    async def transfer_leadership(self, node: str | None) -> None:
        await self._node(ServerAction.MANAGE_CLUSTER).transfer(node)

    def _node(self, action: ServerAction) -> Node:
        require_action(self._identity, action)
        return self._services.node

    @property
    def shards(self) -> ShardAdmin:
        """Raises NoShards."""
        require_action(self._identity, ServerAction.MANAGE_SHARDS)
        links = self._services.shards
        if links.table is None:
            raise NoShards
        return ShardAdmin(links.table, links.request)

    async def backup_status(self, request: PageRequest) -> BackupStatus:
        backup = self._backup()
        scheduler = backup.scheduler
        page = await self._services.catalog.projects.page(ProjectSelection(everything=True), request)
        reports = await scheduler.uploaded([record.id for record in page.records])
        assets_waiting = backup.assets.pending_projects
        projects = []
        for record in page.records:
            report = reports.get(record.id)
            version, snapshot = (None, None) if report is None else (report.version, report.snapshot)
            projects.append(
                BackedUpProject(
                    record.id,
                    record.workspace,
                    record.shown_title,
                    version,
                    snapshot,
                    scheduler.problems.get(record.id) or backup.assets.problems.get(record.id),
                    record.id in assets_waiting,
                )
            )
        lag = asdict(_progress(backup))
        problem = scheduler.problem or backup.assets.problem
        return BackupStatus(**lag, address=scheduler.address, problem=problem, projects=projects, next=page.next)

    async def restore_as_new(
        self, project: str, point: RestorePoint, name: str | None, with_members: bool
    ) -> RestoredProject:
        """`project`: id, name or `workspace/name` in the backup."""
        user = self._identity.user
        return await self._restore(RestoreProject(project, point, user, name=name, with_members=with_members))

    async def restore_in_place(self, project: str, point: RestorePoint, old_access: bool) -> RestoredProject:
        """`project`: id or name."""
        user = self._identity.user
        return await self._restore(RestoreProject(project, point, user, replace=True, old_access=old_access))

    async def _restore(self, message: RestoreProject) -> RestoredProject:
        self._backup()
        services = self._services
        if services.catalog.slots.owns(message.slot):
            return await restore_here(services, message)
        await services.shards.slot_map.refresh()
        owner = await services.shards.slot_map.find(message.slot)
        return await services.shards.request(owner, replace(message, request=secrets.token_hex(16)))

    def _backup(self) -> Backup:
        """Raises NoBackup."""
        require_action(self._identity, ServerAction.MANAGE_BACKUP)
        if self._services.backup is None:
            raise NoBackup
        return self._services.backup

    async def readiness(self) -> dict[str, object]:
        """Raises Unavailable if the server cannot handle requests, if its disk is full, or if a project is out of
        service. Backup problems and lost history are reported but do not count. Anyone can ask, but reasons name
        projects, files and nodes, so they need `MONITOR`."""
        services = self._services
        sees_reasons = is_allowed(self._identity, ServerAction.MONITOR)
        try:
            if problems := services.node.problems():
                raise Unavailable("; ".join(problems))
            await services.catalog.check_ready()
        except Unavailable:
            if sees_reasons:
                raise
            raise Unavailable("the server is not ready; to see why, send a token with the claim `admin`") from None
        report: dict[str, object] = {"status": "ready"}
        if sees_reasons and (lost := await services.catalog.lost_history()):
            report["history_lost"] = lost
        if services.backup is not None:
            report["backup"] = _progress(services.backup)
        return report

    def metrics(self) -> bytes:
        """The current metrics in the Prometheus format."""
        require_action(self._identity, ServerAction.MONITOR)
        services = self._services
        metrics = services.metrics
        metrics.set_projects(services.catalog.counts())
        services.node.update_metrics(metrics)
        if services.shards.table is not None:
            slots = Counter(record.state for record in services.catalog.slots.records.values())
            metrics.set_shard(services.shards.me, slots["owned"], slots["arriving"], slots["leaving"])
        if services.backup is not None:
            progress = _progress(services.backup)
            metrics.set_backup(progress.behind_seconds, progress.waiting, progress.failing)
        return metrics.render()


async def restore_here(services: Services, message: RestoreProject) -> RestoredProject:
    """Raises WrongShard, NoBackup, and the errors of `RestoreService`."""
    services.catalog.slots.require(message.slot)
    if services.backup is None:
        raise NoBackup
    restores = services.backup.restores
    if message.replace:
        record = services.catalog.projects.resolve(message.project)
        done = await restores.restore_in_place(record, message.point, message.old_access)
    else:
        record, done = await restores.restore_as_new(
            message.project, message.point, message.name, message.by, message.with_members, message.request
        )
    label = record.label
    return RestoredProject(record.id, record.workspace, label, done.version, message.replace, done.incomplete_assets)


def _progress(backup: Backup) -> BackupProgress:
    logs = backup.scheduler
    assets = backup.assets
    waiting = max(len(logs.pending_projects | assets.pending_projects), logs.pending_count, assets.pending_count)
    return BackupProgress(round(max(logs.lag_seconds, assets.lag_seconds), 1), waiting, logs.failing or assets.failing)
