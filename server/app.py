"""Assembles a server from its parts. No other module does that.

`create_app` returns an ASGI application for any ASGI server. To mount it in another application, enter `running()` in
that application's lifespan, because ASGI sends lifespan events only to the outermost application:

    sharelite = create_app("data", authenticate=mine)
    app = FastAPI(lifespan=lambda app: sharelite.running())
    app.mount("/sharelite", sharelite)
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct
from starlette.applications import Starlette
from starlette.types import ASGIApp

from .access.auth import Authenticate, local
from .api.embedded import APPLICATION, EmbeddedApi
from .api.embedded_forwarding import EmbeddedCall, answer_embedded_call
from .api.http.backend import Backend
from .api.http.leader_proxy import LeaderProxy, forwarded_request_handler
from .api.http.middleware import RequestGuard
from .api.http.routes.route_table import all_routes
from .api.http.shard_gate import ShardGate
from .api.shard_handlers import answer_other_shards
from .api.websocket.websockets import WebSockets
from .assets.asset_service import ASSET_THREADS, AssetService
from .backup.asset_backup import AssetBackup
from .backup.backup_scheduler import BackupScheduler
from .backup.backup_worker import BackupWorker
from .backup.move_backup import MoveBackup
from .backup.restore_service import RestoreService
from .catalog.catalog import Catalog
from .catalog.catalog_records import NodeRecord
from .catalog.history_eraser import HistoryEraser
from .catalog.history_retention import HistoryRetention
from .catalog.log_follower import LogFollower
from .catalog.project_folders import NodeResources
from .catalog.quotas.usage_meter import UsageMeter
from .catalog.snapshot_maintenance import SnapshotMaintenance
from .catalog.text_compaction import TextCompaction
from .cluster.cluster_config import ClusterConfig
from .cluster.node_links import NodeLinks
from .cluster.raft_port import RaftPort
from .common.errors import NotProcessed, ShareliteError, Unavailable
from .common.metrics import Metrics
from .common.model import Commit, Result, Statement
from .config import LOOPBACK_HOSTS, BackupPolicy, Limits, Settings, SnapshotPolicy, WebhookPolicy
from .project.sql.isolated_validation import validate_in_query_processes
from .project.sql.queries import QueryProcesses
from .project.workers import READ_THREADS, REQUEST_THREADS, WRITE_THREADS, Workers
from .replication.asset_store_check import AssetStoreCheck
from .replication.cluster_node import ClusterNode
from .replication.forwarded_requests import ForwardedRequest
from .replication.joining import resolve_identity
from .replication.node import Node
from .replication.single_server import SingleServer
from .schema.contract import Contract
from .schema.contract_files import SUFFIX, read
from .service.authorizer import Authorizer
from .service.follower_requests import answer_follower
from .service.leader_sql import SqlForLeader
from .service.operator_access import RestoreProject, restore_here
from .service.services import Backup, Services
from .shards.moves.move_source import MoveSource
from .shards.moves.move_target import MoveTarget
from .shards.moves.shard_identity import ShardIdentity, check_without_table
from .shards.moves.slot_cleanup import SlotCleanup
from .shards.moves.slot_replicas import SlotReplicas
from .shards.router_trust import ProbeNode
from .shards.shard_contracts import load_contracts
from .shards.shard_links import InShard, ShardLinks
from .shards.shard_reports import ShardReporter
from .shards.shard_table import ShardTable
from .storage.assets.asset_store import DEFAULT_FOLDER, AssetStore
from .storage.directory_lock import DirectoryLock
from .storage.files import Files
from .storage.folder_store import is_same_store, open_store, shares_disk
from .storage.node_identity import ClusterIdentity, NodeIdentity, finish_leaving, identity, in_cluster
from .storage.snapshots.chunk_worker import ChunkWorker
from .storage.snapshots.signed_urls import Signer, signer
from .storage.snapshots.snapshot_store import SnapshotStores
from .sync.mutations.server_functions import DEFAULT_TIMEOUT_SECONDS, ServerFunction
from .transfer.export_service import ExportService
from .transfer.import_service import ImportService
from .transfer.scope_files import ScopeFiles
from .webhooks.webhook_service import WebhookService

if TYPE_CHECKING:
    from .sync.mutations.server_functions import Function
from .access.auth import Identity
from .access.roles import RoleClaim
from .access.tokens import load_keys
from .sync.mutations.function_transaction import Caller, Transaction

#: What an application needs to embed the server. Its settings are in `sharelite.config`.
__all__ = [
    "Caller",
    "EmbeddedApi",
    "Identity",
    "InShard",
    "RoleClaim",
    "ShardTable",
    "Sharelite",
    "Transaction",
    "create_app",
    "load_keys",
]

logger = logging.getLogger(__name__)


def create_app(
    data: str | Path,
    *,
    contracts: str | Path | None = None,
    authenticate: Authenticate | None = None,
    keys: str | Path | None = None,
    origins: Iterable[str] = (),
    hosts: Iterable[str] | None = None,
    personal_workspaces: bool = False,
    limits: Limits | None = None,
    snapshots: SnapshotPolicy | None = None,
    cluster: InCluster | None = None,
    shard: InShard | None = None,
    assets: str | None = None,
    backup: str | None = None,
    backup_policy: BackupPolicy | None = None,
    webhooks: WebhookPolicy | None = None,
) -> Sharelite:
    """Create a server on a data directory. Raises KeysInvalid.

    Arguments:

        keys          a key file that verifies access tokens
        authenticate  custom authentication: maps the bearer token (or None) and the request to an `Identity` or None
        contracts     a folder of contracts to load at startup
        origins       origins of other sites whose pages may send requests
        hosts         host names that requests may use (default: any, if authentication is enabled)
        personal_workspaces  every user owns a workspace of their own
        cluster       the configuration of a cluster node
        shard         the shard table and the number of this shard
        snapshots     when snapshots are published, and how long they are kept
        assets        a folder or S3 bucket for the files that rows refer to (default: in `data`; a cluster needs one)
        backup        a folder or S3 bucket for backups; `backup_policy`: when they run and how long they are kept
        webhooks      the private networks that webhooks may reach, and their timing

    Without `keys` and `authenticate` every client has owner access, so the server accepts only requests for the names
    of the loopback address.
    """
    if authenticate is None:
        authenticate = local if keys is None else _key_authenticator(Path(keys))
    if hosts is None and authenticate is local:
        hosts = LOOPBACK_HOSTS
    limits = limits or Limits()
    settings = Settings(
        data=Path(data),
        contracts=None if contracts is None else Path(contracts),
        origins=frozenset(origin.rstrip("/") for origin in origins),
        hosts=None if hosts is None else frozenset(host.lower() for host in hosts),
        personal_workspaces=personal_workspaces,
        limits=limits.for_one_user() if authenticate is local else limits,
        snapshots=snapshots or SnapshotPolicy(),
        assets=assets,
        backup=backup,
        backup_policy=backup_policy or BackupPolicy(),
        webhooks=webhooks or WebhookPolicy(),
    )
    return Sharelite(settings, authenticate, cluster, shard)


def _key_authenticator(path: Path) -> Authenticate:
    """Imports the token module only if needed: it takes a seventh of the start time."""
    from .access.tokens import load_keys

    return load_keys(path)


class InCluster(Struct, frozen=True):
    """The configuration of a cluster node, and a function that opens the interface to its Raft process. The last
    argument of that function is true if the node joins an existing cluster."""

    config: ClusterConfig
    port: Callable[[ClusterConfig, NodeIdentity, Path, bool], RaftPort]


class NoContracts(ShareliteError):
    """The contracts folder has no contract files, so its name is probably wrong."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def __str__(self) -> str:
        return f"{self.folder}: contains no contracts (*{SUFFIX}); check the folder given as --contracts"


def contract_files(folder: Path) -> list[Path]:
    """The contracts in a folder; files that they refer to may be in subfolders. Raises NoContracts."""
    found = sorted(folder.glob(f"*{SUFFIX}"))
    if not found:
        raise NoContracts(folder)
    return found


class Sharelite(Starlette):
    """The ASGI application. `running` opens the data directory and closes it at the end."""

    def __init__(
        self,
        settings: Settings,
        authenticate: Authenticate,
        cluster: InCluster | None = None,
        shard: InShard | None = None,
    ) -> None:
        self.settings = settings
        self.metrics = Metrics(is_shard=shard is not None)
        self._cluster = cluster
        self._shard = shard
        #: Called with a reason if this cluster node has to stop. The process that runs it decides how.
        self.on_fatal_error: list[Callable[[str], None]] = []
        self._authenticate = authenticate
        self._functions: dict[str, ServerFunction] = {}
        super().__init__(
            routes=all_routes(),
            lifespan=lambda app: self.running(),
        )
        self.state.backend = None

    def build_middleware_stack(self) -> ASGIApp:
        """Our layers around the routes instead of Starlette's, and those that the application has added."""
        app: ASGIApp = LeaderProxy(self.router)
        if self._shard is not None:
            app = ShardGate(app, self._shard)
        app = RequestGuard(app, self.settings, self.metrics)
        for added, args, kwargs in reversed(self.user_middleware):
            app = added(app, *args, **kwargs)
        return app

    def function(self, name: str, seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Callable[[Function], Function]:
        """Register a server function before the start. `call` mutations run it inside the dry run.

        `seconds` is its time limit; the project accepts no other writes while it runs. Raises ValueError if the name is
        taken, TypeError for `async def` functions and generators.
        """

        def register(function: Function) -> Function:
            if name in self._functions:
                raise ValueError(f"a server function named {name!r} is already registered; choose another name")
            self._functions[name] = ServerFunction(name, function, seconds).check()
            return function

        return register

    def api(self, identity: Identity = APPLICATION) -> EmbeddedApi:
        """Manage projects, members, links, workspaces and webhooks as the operator, or with the rights of a user.

            project = await app.api().create_project("acme", title="Plan")

        Call its methods on the event loop of the server; in a cluster, on any node.
        """
        return EmbeddedApi(lambda: self._running_backend().services, identity)

    def feed(self, project: str, after: int | None = None) -> AsyncGenerator[Commit]:
        """Follow the commits of a project (id, name or `workspace/name`) after a version, or from now on. The iterator
        does not end by itself.

            async for commit in app.feed("Node A", after=41): ...

        Call it on the event loop of the server. Raises NotFound, CursorGone.
        """
        self._running_backend()  # fail now, not at the first commit
        return self.api().feed(project, after)

    async def sql(
        self, project: str, *statements: str | Statement, user: str = APPLICATION.user, tag: str | None = None
    ) -> tuple[int, tuple[Result, ...]]:
        """Run SQL on a project (id, name or `workspace/name`) as one mutation, or as one read. Returns the version and
        the result of each statement.

        Call it on the event loop of the server. Raises NotFound, NotProcessed, and StatementRejected with the code and
        the validation errors of a rejection.
        """
        return await self.api(Identity(user, admin=True)).sql(project, *statements, tag=tag)

    def _running_backend(self) -> Backend:
        backend: Backend | None = self.state.backend
        if backend is None:
            raise Unavailable("the server is not running; enter `running()` first")
        return backend

    async def disconnect_clients(self) -> None:
        """Close all websockets with a goodbye message, and end streaming responses."""
        backend: Backend | None = self.state.backend
        if backend is not None:
            backend.services.stop()
            await backend.sql_sockets.stop()
            await backend.services.transactions.close()
            await backend.sockets.stop()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Open the data directory, serve, and close it at the end. Raises DirectoryInUse, ClusterIdentity, OSError,
        ContractInvalid."""
        data = self.settings.data
        cluster = self._cluster
        async with AsyncExitStack() as stack:
            stack.enter_context(DirectoryLock(data))
            limits = self.settings.limits
            queries = await stack.enter_async_context(QueryProcesses(limits.sql_processes, limits))
            set_up_thread = partial(validate_in_query_processes, queries, asyncio.get_running_loop())
            writes = stack.enter_context(ThreadPoolExecutor(WRITE_THREADS, "write", set_up_thread))
            reads = stack.enter_context(ThreadPoolExecutor(READ_THREADS, "read"))
            requests = stack.enter_context(ThreadPoolExecutor(REQUEST_THREADS, "request"))
            workers = Workers.create(writes, reads, requests, queries, in_cluster=cluster is not None, limits=limits)
            chunk_worker = stack.enter_context(closing(ChunkWorker(data / "chunks")))
            finish_leaving(Files(), data)
            files = Files(in_cluster=cluster is not None)
            snapshots = SnapshotStores(files, data, chunk_worker)
            resources = NodeResources(files, data, workers, self._functions, snapshots, limits, self._shard is not None)
            opened = self._single_server(resources) if cluster is None else self._cluster_node(resources, cluster)
            node, signer = await stack.enter_async_context(opened)
            if self._shard is not None:  # a signed URL stays valid when its project moves
                signer = Signer.of(self._shard.table.key)
            backend = await self._start_services(node, signer, workers, stack)
            backend.sockets.start()
            self.state.backend = backend
            try:
                yield
            finally:
                await self.disconnect_clients()
                self.state.backend = None

    async def _start_services(self, node: Node, signer: Signer, workers: Workers, stack: AsyncExitStack) -> Backend:
        """Start the services around a catalog. They stop before it is closed."""
        catalog = node.catalog
        settings = self.settings
        files = Files()
        data = self.settings.data
        imports = ImportService(catalog, files, data, workers, settings.limits)
        exports = ExportService(files, data, settings.limits)
        scope_files = ScopeFiles(files, data, settings.limits)
        assets = await self._assets(catalog, stack)
        if self._cluster is not None:
            stack.push_async_callback(AssetStoreCheck(node, assets).close)
        texts = TextCompaction(catalog)
        shards = ShardLinks(node, self._shard)
        stack.push_async_callback(shards.close)
        authorizer = Authorizer(self._authenticate, catalog, shards, settings.limits, settings.personal_workspaces)
        shards.handle(ProbeNode, partial(shards.answer_probe, self._authenticate is not local))
        ShardReporter(node, shards)
        backup = None if settings.backup is None else self._backup(settings.backup, node, shards, assets)
        webhooks = stack.enter_context(closing(WebhookService(catalog, settings.webhooks, settings.limits)))
        services = Services(
            catalog, authorizer, self.metrics, signer, node, shards, imports, exports, scope_files, assets, texts,
            backup, webhooks, settings.limits,
        )  # fmt: skip
        moves = await self._start_moves(services, stack)
        sockets = WebSockets(services, settings)
        backend = Backend(services, sockets, settings)
        catalog.on_access_change += [sockets.update_rights, backend.sql_sockets.update_rights, services.update_rights]
        catalog.on_fork.append(services.asset_copies.fork)
        catalog.on_drop.append(services.asset_pruning.note_dropped)
        catalog.on_stop.append(backend.on_project_stopped)
        catalog.on_withdraw.append(backend.disconnect)
        node.links.handle(SqlForLeader, partial(answer_follower, services))
        shards.handle(RestoreProject, partial(restore_here, services))
        node.links.handle(EmbeddedCall, partial(answer_embedded_call, partial(EmbeddedApi, lambda: services)))
        answer_other_shards(backend)
        for start in (imports.start, exports.start, scope_files.start):
            await asyncio.get_running_loop().run_in_executor(workers.reads, start)
        stack.push_async_callback(scope_files.close)
        stack.push_async_callback(exports.close)
        stack.push_async_callback(imports.close)
        imports.expire_regularly()
        stack.push_async_callback(services.contracts.close)
        await services.contracts.start()
        jobs: list[LogFollower] = [SnapshotMaintenance(catalog, settings.snapshots, workers.reads), texts]
        jobs += webhooks.jobs
        jobs += [HistoryEraser(catalog), HistoryRetention(catalog, settings.backup_policy.days)]
        jobs.append(UsageMeter(catalog))
        if backup is not None:
            jobs += [backup.scheduler, backup.assets]
        jobs += [services.asset_collection, services.workspace_deletion, *moves]
        for job in jobs:
            job.start()
            stack.push_async_callback(job.close)
        return backend

    async def _start_moves(self, services: Services, stack: AsyncExitStack) -> list[LogFollower]:
        """Check that the data directory fits this shard. Returns the jobs that move slots. Raises WrongDirectory."""
        node = services.node
        shards = services.shards
        data = self.settings.data
        if self._shard is None:
            check_without_table(node.catalog, data)
            return []
        shard = ShardIdentity(node.catalog, shards, self._shard.table.key, data)
        await shard.check()
        if node.leading:
            with suppress(NotProcessed):  # the job tries again
                await shard.record()
        queue_events = services.webhooks.queue_catalog_events
        node.catalog.slots.on_loss.append(services.imports.cancel_in_slots)
        stack.callback(MoveSource(node, shards, services.assets, queue_events, data).close)
        stack.push_async_callback(SlotReplicas(node, shards, data, self.settings.limits.asset_reserve).close)
        cleanup = SlotCleanup(node, shards, data)
        target = MoveTarget(node, shards, shard, cleanup, services.contracts, services.assets, queue_events, data)
        target.on_arrival.append(self.metrics.count_move)
        if services.backup is not None:
            backup = MoveBackup(node.catalog, services.backup.scheduler, services.backup.assets)
            target.before_release.append(backup.back_up)
            cleanup.before_deletion.append(backup.let_expire)
        return [cleanup, target]

    async def _assets(self, catalog: Catalog, stack: AsyncExitStack) -> AssetService:
        settings = self.settings
        address = settings.assets or (str(settings.data / DEFAULT_FOLDER) if self._cluster is None else None)
        threads = ThreadPoolExecutor(ASSET_THREADS, "assets")
        stack.push_async_callback(asyncio.to_thread, threads.shutdown, cancel_futures=True)
        if address is None:
            return AssetService(catalog, None, threads, settings.limits, None)
        store = AssetStore(await asyncio.to_thread(open_store, address, settings.limits.asset_bucket_seconds))
        data_disk = settings.data if shares_disk(address, settings.data) else None
        is_backup = settings.backup is not None and is_same_store(address, settings.backup)
        return AssetService(catalog, store, threads, settings.limits, data_disk, is_backup, settings.backup_policy.days)

    def _backup(self, address: str, node: Node, shards: ShardLinks, assets: AssetService) -> Backup:
        catalog = node.catalog
        data = self.settings.data
        policy = self.settings.backup_policy
        worker = BackupWorker(address, shards.me, data, policy)
        scheduler = BackupScheduler(catalog, worker, data, policy, node.shares_backup, assets.is_backup, shards.numbers)
        catalog.on_missing_rows.append(scheduler.fetch_rows)
        restores = RestoreService(catalog, assets, data, worker, scheduler.upload_now, scheduler.invalidate)
        return Backup(scheduler, AssetBackup(catalog, assets, scheduler, worker, policy), restores)

    @asynccontextmanager
    async def _single_server(self, resources: NodeResources) -> AsyncIterator[tuple[Node, Signer]]:
        files = resources.files
        data = resources.data
        if in_cluster(data):
            raise ClusterIdentity(data)
        logger.info("node", extra={"node": identity(files, data).node})
        server = SingleServer(resources)
        try:
            await server.start()
            await load_contracts(server.catalog, self._contracts(), self._shard)
            yield server, signer(files, data)
        finally:
            await server.close()

    @asynccontextmanager
    async def _cluster_node(self, resources: NodeResources, member: InCluster) -> AsyncIterator[tuple[Node, Signer]]:
        contracts = self._contracts()
        files = resources.files
        data = resources.data
        node_identity = identity(files, data, member.config.cluster, member.config.node)
        logger.info("node", extra={"node": node_identity.node, "incarnation": node_identity.incarnation})
        config = member.config
        links = NodeLinks(config.key, config.cluster, node_identity.node)
        try:
            await links.listen(config.me.peer)
            links.connect({name: address.peer for name, address in config.nodes.items()})
            node_identity, joins = await resolve_identity(config, node_identity, files, data, links)
            node = ClusterNode(
                resources, config, member.port(config, node_identity, data, joins), links, self._report_fatal_error,
                after_election=lambda catalog: load_contracts(catalog, contracts, self._shard),
            )  # fmt: skip
        except BaseException:
            await links.close()
            raise
        me = NodeRecord(node_identity.node, node_identity.incarnation, config.me.raft, config.me.peer, config.me.url)
        links.handle(ForwardedRequest, forwarded_request_handler(self, self, lambda: node.visible_index))
        try:
            await node.start(me, joins)
            yield node, Signer.of(config.key)
        finally:
            await node.close()

    def _report_fatal_error(self, why: str) -> None:
        logger.critical("this node must stop: %s", why)
        for listener in self.on_fatal_error:
            listener(why)

    def _contracts(self) -> list[Contract]:
        """The contracts in the configured folder. Raises NoContracts, ContractInvalid."""
        folder = self.settings.contracts
        return [] if folder is None else [read(path) for path in contract_files(folder)]
