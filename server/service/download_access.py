"""One caller's access to the files of a project: snapshots and exports."""

from __future__ import annotations

import logging
import time
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import AsyncExitStack
from typing import Any, Literal, NamedTuple

from ..access.auth import ANONYMOUS_IDENTITY
from ..access.roles import READER
from ..catalog.catalog_records import ProjectRecord
from ..common.errors import Damaged, Forbidden, NotFound, ShareliteError, Unauthenticated, Unavailable
from ..processes.budget import Reservation
from ..processes.request_threads import offload
from ..storage.snapshots.manifest import Snapshot
from ..storage.snapshots.page_diff import differing
from ..storage.snapshots.signed_urls import SignatureInvalid
from ..storage.snapshots.snapshot_store import Snapshots
from .feed_access import CommitReader
from .permissions import ProjectAction, ProjectRights
from .project_access import ProjectAccess
from .services import Services

logger = logging.getLogger(__name__)
ExportFormat = Literal["db", "sql", "json", "csv", "zip", "ndjson"]


class SnapshotGone(ShareliteError):
    """The snapshot was published once and is deleted. `successor`: the newest one, if the caller may learn of it."""

    code = "gone"

    def __init__(self, version: int, successor: Snapshot | None = None) -> None:
        self.message = f"the snapshot of version {version} no longer exists; use the newest one"
        self.successor = successor


class SignedAccess(ProjectAccess):
    """The access that a URL gives to one snapshot or asset, until `expires` (seconds since 1970). It has no user."""

    def __init__(self, services: Services, record: ProjectRecord, expires: int | None, action: ProjectAction) -> None:
        super().__init__(services, ANONYMOUS_IDENTITY, record)
        self.expires = expires
        self.is_guest = True
        self._action = action

    @staticmethod
    async def verify(services: Services, project: str, file: str, signature: str) -> SignedAccess:
        """For a snapshot. Raises SignatureInvalid before the project is looked up, which would reveal whether it
        exists; NotFound."""
        signed = services.signer.check(project, file, signature, time.time())

        def find() -> ProjectRecord:
            record = services.catalog.projects.get(project)
            if signed.grant and not services.authorizer.is_unchanged(project, signed.grant):
                raise Unauthenticated
            return record

        try:
            record = await services.catalog.look_up(find)
        except Unauthenticated:
            raise SignatureInvalid("the access that this URL came from has changed") from None
        return SignedAccess(services, record, signed.expires, ProjectAction.READ_SNAPSHOT)

    def require(self, action: ProjectAction) -> ProjectRights:
        if action is not self._action:
            raise Forbidden(action.role, None)
        return ProjectRights(READER, reads_everything=True, writes=False)


class ExportedFile(NamedTuple):
    """`skipped`: the triggers that are left out, with the reason. `content` is generated while it is read."""

    format: ExportFormat
    version: int
    epoch: str
    skipped: Mapping[str, str]
    content: AsyncGenerator[bytes]


class DownloadAccess:
    """Denied actions raise as `ProjectAccess.require`."""

    def __init__(self, access: ProjectAccess) -> None:
        self._access = access
        self._services = access.services
        self.chunks = access.services.catalog.snapshot_stores.chunks

    @property
    def is_public(self) -> bool:
        """Whether anyone can read the snapshots, without a token or a signature."""
        return self._access.record.public is True

    def store(self, action: ProjectAction = ProjectAction.DOWNLOAD) -> Snapshots:
        """The snapshots that this node stores."""
        self._access.require(action)
        return self._services.catalog.snapshot_stores.of(self._access.id)

    def describe(self, snapshot: Snapshot, root: str) -> dict[str, Any]:
        """A snapshot with a URL below `root` that this caller can use."""
        self._access.require(ProjectAction.DOWNLOAD)
        grant = self._access.grant
        assert grant is not None
        return self._services.signer.describe(
            snapshot, self.is_public, time.time(), self._access.identity.expires, root, grant.stamp
        )

    async def newest(self) -> Snapshot | None:
        """The newest snapshot; None if there is none yet. Raises Damaged."""
        store = self.store()
        return store.newest() if store.is_newest_cached else await offload(store.newest)

    async def describe_newest(self, root: str) -> dict[str, Any] | None:
        """None if there is no snapshot, or it is damaged."""
        try:
            snapshot = await self.newest()
        except Damaged:
            return None
        return None if snapshot is None else self.describe(snapshot, root)

    async def publish(self, version: int | None) -> Snapshot:
        """The snapshot of a version (None: the current one). It is created if necessary."""
        async with self._access.hold(ProjectAction.DOWNLOAD) as project:
            return await (project.snapshot() if version is None else project.history.snapshot(version))

    async def database(self, version: int | None) -> Snapshot:
        """Like `publish`. If the current version cannot be published (disk full), the newest existing snapshot is used,
        and the changefeed delivers the rest."""
        try:
            return await self.publish(version)
        except Unavailable as problem:
            if version is not None or (snapshot := await self.newest()) is None:
                raise
            logger.warning("project %s: serving an older snapshot: %s", self._access.id, problem)
            return snapshot

    async def existing(self, version: int, hash: str) -> Snapshot:
        """A snapshot that this node or another one stores. Raises SnapshotGone, Unavailable."""
        snapshot = await offload(self.store().find, version, hash)
        if snapshot is None:
            snapshot = await self._services.node.peer_snapshots.fetch_manifest(self._access.id, version, hash)
        if snapshot is None:
            raise SnapshotGone(version)
        return snapshot

    async def fetch(self, version: int, hash: str, needed: Callable[[Snapshot], tuple[int, int] | None]) -> Snapshot:
        """A snapshot that is not cached. If it comes from another node, only the `needed` range of bytes is fetched.

        Raises SnapshotGone, NotFound if it was never published, and Unavailable if an unreachable node may have it.
        """
        store = self.store(ProjectAction.READ_SNAPSHOT)
        snapshot = await offload(store.find, version, hash)
        if snapshot is not None:
            return snapshot
        peers = self._services.node.peer_snapshots
        if snapshot := await peers.fetch_manifest(self._access.id, version, hash):
            span = needed(snapshot)
            if span is None or await peers.fetch_range(snapshot, *span):
                return snapshot
        newest = await offload(store.newest)
        known = await self._services.catalog.was_published(self._access.id, version, hash)
        retired = known and newest is not None and newest.manifest.version >= version
        if not retired and peers.lost_node_recently():
            raise Unavailable("the node that may have this snapshot cannot be reached", 2.0)
        if not known and not peers.has_unreachable_nodes():
            raise NotFound("snapshot", f"{version}-{hash}.db")
        # The holder of a signed URL may have lost access, and learns nothing about later versions.
        raise SnapshotGone(version, None if isinstance(self._access, SignedAccess) else newest)

    async def changed_pages(self, start: tuple[int, str], end: tuple[int, str]) -> list[int]:
        """The database pages that may differ between two snapshots, each given by version and hash. Raises
        SnapshotGone."""
        store = self.store()

        def compare() -> list[int]:
            manifests = []
            for version, hash in (start, end):
                snapshot = store.find(version, hash)
                if snapshot is None:
                    raise SnapshotGone(version)
                manifests.append(snapshot.manifest)
            return differing(self.chunks, *manifests)

        return await offload(compare)

    async def export(
        self, form: ExportFormat, at: int | None, excel: bool, client: str, memory: Reservation, stack: AsyncExitStack
    ) -> ExportedFile:
        """Start to export a version (None: the current one). `csv` becomes `zip` for several tables. `client`: whose
        limit it counts towards. The project stays open until `stack` is closed."""
        project = await stack.enter_async_context(self._access.hold(ProjectAction.DOWNLOAD))
        if form == "csv" and len(project.contract.tables) != 1:
            form = "zip"
        if at is None:
            await self._services.texts.flush(project)
        else:
            await project.history.resolve_version(at)
        self._access.require(ProjectAction.DOWNLOAD)  # this node may have caught up with new rules
        if form == "ndjson":
            version = at or project.version
            lines = CommitReader(self._access, project, project.history.dropped_version, memory).lines(version)
            return ExportedFile(form, version, project.epoch, {}, lines)
        check = self._access.checker(ProjectAction.DOWNLOAD)
        export = await self._services.exports.export(project, client, self._access.is_guest, form, at, excel, check)
        return ExportedFile(form, export.version, project.epoch, export.skipped, export.content)
