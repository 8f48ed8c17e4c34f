"""The dependencies of all routes, and the access checks that every request passes."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple

from starlette.requests import Request

from ...auth import ANONYMOUS_IDENTITY, Authorizer, Identity, Role, rate_limit_key
from ...budget import Reservation
from ...config import Settings
from ...errors import BadRequest, NotFound, ProjectStopped, RateLimited, ShareliteError, Unauthenticated, Unavailable
from ...metrics import Metrics
from ...project.interactive_transactions import InteractiveTransactions
from ...project.project_sql import wait_for_version
from ...storage.snapshots.signed_urls import Signer
from ...sync.rate_limit import RateLimiter
from ..websocket.sql_connection import SqlSockets
from ..websocket.websockets import WebSockets

if TYPE_CHECKING:
    from ...backup.backup_scheduler import BackupScheduler
    from ...backup.restore_service import RestoreService
    from ...catalog.catalog import Catalog
    from ...catalog.catalog_records import ContractRecord, ProjectRecord
    from ...catalog.text_compaction import TextCompaction
    from ...project.project import Project
    from ...replication.cluster_node import ClusterNode
    from ...transfer.export_service import ExportService
    from ...transfer.import_service import ImportService

#: Scope key for the identity in requests forwarded by another cluster node. Clients cannot set it.
IDENTITY = "sharelite.identity"
#: Scope keys for the client's name in limits, once it is known, and for the ExitStack that ends with the request.
CLIENT = "sharelite.client"
CLEANUP = "sharelite.cleanup"
#: Consistency levels of reads, set by query or header.
LEVELS = ("any", "session", "linearizable", "strict")


class Backup(NamedTuple):
    """The services of a server that has a backup."""

    scheduler: BackupScheduler
    restores: RestoreService


class Backend:
    """One running server. `node` is its part in a cluster; None for a standalone server."""

    def __init__(
        self,
        catalog: Catalog,
        authorizer: Authorizer,
        sockets: WebSockets,
        settings: Settings,
        metrics: Metrics,
        signer: Signer,
        node: ClusterNode | None,
        imports: ImportService,
        exports: ExportService,
        texts: TextCompaction,
        backup: Backup | None,
    ) -> None:
        self.catalog = catalog
        self.authorizer = authorizer
        self.sockets = sockets
        self.settings = settings
        self.metrics = metrics
        self.node = node
        self.imports = imports
        self.exports = exports
        self.texts = texts
        self.snapshot_stores = catalog.snapshot_stores
        self.signer = signer
        self.backup = backup
        self.transactions = InteractiveTransactions()
        self.sql_sockets = SqlSockets(catalog, authorizer, settings, metrics, node)
        self._rates = RateLimiter(settings.limits.requests, settings.limits.requests_burst)
        self._open_requests = Counter[str]()
        self.stopping = False
        #: Wakes streaming responses, also when they have to end.
        self.stream_events: set[asyncio.Event] = set()

    def stop(self) -> None:
        """End streaming responses."""
        self.stopping = True
        self.wake()

    def wake(self) -> None:
        """Let streaming responses check whether they may continue."""
        for event in self.stream_events:
            event.set()

    @asynccontextmanager
    async def watch(self, project: Project) -> AsyncIterator[asyncio.Event]:
        """An event that is set after every commit, when the project is closed or deleted, and on shutdown."""
        changed = asyncio.Event()
        subscription = project.feed.subscribe(changed.set)
        holder = _FeedHolder(changed)
        self.stream_events.add(changed)
        project.holders.add(holder)
        try:
            yield changed
        finally:
            project.holders.discard(holder)
            self.stream_events.discard(changed)
            subscription.close()

    def on_project_stopped(self, project: str, problem: ShareliteError) -> None:
        """Called when an open project stops accepting requests: it is reopened, or gone."""
        if isinstance(problem, ProjectStopped):
            self.metrics.stopped.inc()
        self.disconnect(project, problem)

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Disconnect all clients of a project that cannot be served any more."""
        self.sockets.disconnect(project, problem)
        self.sql_sockets.disconnect(project, problem)
        self.wake()

    async def identity(self, request: Request) -> Identity:
        """The identity behind the bearer token, or the one that another cluster node verified. Other credentials, such
        as cookies, are ignored. Raises Unauthenticated, RateLimited."""
        if IDENTITY in request.scope:
            known: Identity = request.scope[IDENTITY]
            return known
        scheme, _, token = _header(request, b"authorization").partition(" ")
        if scheme and (scheme.lower() != "bearer" or not token):
            raise Unauthenticated
        identity = await self.authorizer.identify(token.strip() or None, request)
        self.charge(request, identity, 1.0)
        if CLIENT not in request.scope:
            self._count_open_request(request, rate_limit_key(identity, request))
        return identity

    def _count_open_request(self, request: Request, client: str) -> None:
        """Count a request until its response has been sent. Raises RateLimited."""
        if self._open_requests[client] >= self.settings.limits.open_requests:
            raise RateLimited("requests at once", 1.0)
        self._open_requests[client] += 1
        request.scope[CLIENT] = client
        request.scope[CLEANUP].callback(self._end_request, client)

    def _end_request(self, client: str) -> None:
        self._open_requests[client] -= 1
        if not self._open_requests[client]:
            del self._open_requests[client]

    async def authorize(self, request: Request, needed: Role) -> tuple[ProjectRecord, Identity, Role]:
        """The project in the URL, if the caller has the required role and this node is as recent as requested.
        Raises Unauthenticated, Forbidden, NotFound (also for hidden projects), BadRequest, or Unavailable if this node
        cannot reach or prove the consistency level."""
        identity = await self.identity(request)
        project = request.path_params["project"]
        level = _option(request, "level") or "any"
        if level not in LEVELS:
            raise BadRequest(f"level: must be one of {', '.join(LEVELS)}")
        index = None
        if self.node is not None and level in ("linearizable", "strict"):
            index = await self.node.wait_for_catalog(level == "strict")  # the catalog is current, too
        name = project.removeprefix("name:")
        try:
            record = await (self.catalog.find(project) if name == project else self.catalog.find_named(name))
            role = self.authorizer.require_project_role(identity, record, needed)
        except NotFound:  # the same for hidden projects, whose ids are not revealed
            raise Unauthenticated if identity.anonymous else NotFound("project", project[:64]) from None
        if self.node is not None and index is not None:
            await self.node.wait_for_index(record.id, index)
        min_version = _option(request, "at_least")
        if min_version is not None:
            if not (min_version.isascii() and min_version.isdecimal() and len(min_version) <= 16):
                raise BadRequest("at_least: must be a version, an integer from 0")
            async with self.catalog.hold(record.id) as opened:
                await wait_for_version(opened, int(min_version))
        return record, identity, role

    def reauthorize(self, identity: Identity, project: str, needed: Role) -> Role:
        """Like `authorize`, once the body has arrived: the user may have lost access meanwhile (SPEC P360)."""
        return self.authorizer.require_project_role(identity, self.catalog.projects.get(project), needed)

    def contracts(self, identity: Identity) -> Sequence[ContractRecord]:
        """The newest version of each contract that the caller can see: all for owners of `*`, otherwise those of
        readable projects."""
        newest = self.catalog.contracts.newest()
        if identity.role_everywhere() == "owner":
            return newest
        visible = {
            each.contract for each in self.catalog.projects.ready() if self.authorizer.role(identity, each) is not None
        }
        return [record for record in newest if record.name in visible]

    def contract(self, identity: Identity, name: str, version: int | None = None) -> ContractRecord:
        """One of `contracts`. Earlier versions may describe data that no readable project has, so only owners of `*`
        can see them. Raises NotFound, also for hidden contracts."""
        if identity.role_everywhere() == "owner":
            return self.catalog.contracts.get(name, version)
        for record in self.contracts(identity):
            if record.name == name and version in (None, record.version):
                return record
        raise NotFound("contract", name if version is None else f"{name} version {version}")

    def reserve_memory(self, request: Request) -> Reservation:
        """An empty reservation that is released when the response has been sent."""
        client = request.scope.get(CLIENT) or rate_limit_key(request.scope.get(IDENTITY, ANONYMOUS_IDENTITY), request)
        cleanup: ExitStack = request.scope[CLEANUP]
        return cleanup.enter_context(Reservation(self.catalog.memory, client))

    def charge(self, request: Request, identity: Identity, requests: float) -> None:
        """Count a request of a client; an expensive one counts several times. Raises RateLimited."""
        if not self._rates.spend(rate_limit_key(identity, request), asyncio.get_running_loop().time(), requests):
            raise RateLimited("requests", 1.0)


class _FeedHolder:
    """Wakes a follower when its project is closed, so that it releases the project."""

    def __init__(self, changed: asyncio.Event) -> None:
        self._changed = changed

    async def abort(self, why: str) -> None:
        self._changed.set()


def _option(request: Request, name: str) -> str | None:
    """An option from the query or from a header: `at_least` or `Sharelite-At-Least`."""
    value = request.query_params.get(name) if request.scope["query_string"] else None
    return value or _header(request, b"sharelite-" + name.replace("_", "-").encode()) or None


def _header(request: Request, name: bytes) -> str:
    """The value of a header, or "". Faster than `request.headers`, which compares all names for each look-up."""
    value: bytes = dict(request.scope["headers"]).get(name, b"")
    return value.decode("latin-1")


def backend(request: Request) -> Backend:
    """The server that handles this request. Raises Unavailable while it is not running."""
    found: Backend | None = getattr(request.app.state, "backend", None)
    if found is None:
        raise Unavailable("the server is starting or shutting down")
    return found
