"""The parts of a running server that the service layer works with."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

from ..assets.asset_collection import AssetCollection
from ..assets.asset_copies import AssetCopies
from ..assets.asset_pruning import AssetPruning
from ..assets.asset_service import AssetService
from ..backup.asset_backup import AssetBackup
from ..backup.backup_scheduler import BackupScheduler
from ..backup.restore_service import RestoreService
from ..catalog.catalog import Catalog
from ..catalog.text_compaction import TextCompaction
from ..catalog.workspace_deletion import WorkspaceDeletion
from ..common.metrics import Metrics
from ..config import Limits
from ..project.project import Project
from ..project.sql.interactive_transactions import InteractiveTransactions, update_transaction_rights
from ..replication.node import Node
from ..shards.shard_contracts import ShardContracts
from ..shards.shard_links import ShardLinks
from ..storage.snapshots.signed_urls import Signer
from ..transfer.export_service import ExportService
from ..transfer.import_service import ImportService
from ..transfer.scope_files import ScopeFiles
from ..webhooks.webhook_service import WebhookService
from .authorizer import Authorizer


class Backup(NamedTuple):
    """The services of a server that has a backup."""

    scheduler: BackupScheduler
    assets: AssetBackup
    restores: RestoreService


class Services:
    """Shared by all callers, and without access checks: interfaces pass it to an `...Access` class with an identity."""

    def __init__(
        self,
        catalog: Catalog,
        authorizer: Authorizer,
        metrics: Metrics,
        signer: Signer,
        node: Node,
        shards: ShardLinks,
        imports: ImportService,
        exports: ExportService,
        scope_files: ScopeFiles,
        assets: AssetService,
        texts: TextCompaction,
        backup: Backup | None,
        webhooks: WebhookService,
        limits: Limits,
    ) -> None:
        self.catalog = catalog
        self.authorizer = authorizer
        self.metrics = metrics
        self.signer = signer
        self.node = node
        self.shards = shards
        self.contracts = ShardContracts(node, shards)
        self.imports = imports
        self.exports = exports
        self.scope_files = scope_files
        self.assets = assets
        self.asset_copies = AssetCopies(catalog, assets, limits)
        self.asset_pruning = AssetPruning(catalog, assets, self.asset_copies.copied_versions)
        self.asset_collection = AssetCollection(catalog, assets, self.asset_pruning)
        self.texts = texts
        self.backup = backup
        self.webhooks = webhooks
        self.limits = limits
        self.workspace_deletion = WorkspaceDeletion(catalog, imports.cancel_in_workspace, webhooks.shorten_queues)
        self.transactions = InteractiveTransactions(limits)
        self.stopping = False
        self._watchers: set[asyncio.Event] = set()

    def stop(self) -> None:
        """End the feeds that callers follow."""
        self.stopping = True
        self.wake()

    def wake(self) -> None:
        """Let the feeds that callers follow check whether they may continue."""
        for event in self._watchers:
            event.set()

    def update_rights(self, project: str) -> None:
        """Let the feeds and transactions of a project check whether their callers still have access."""
        if (opened := self.catalog.opened(project)) is not None:
            opened.feed.wake()
            update_transaction_rights(opened)

    @asynccontextmanager
    async def watch(self, project: Project) -> AsyncIterator[asyncio.Event]:
        """An event that is set after every commit, when the project is closed or deleted, and on shutdown."""
        changed = asyncio.Event()
        subscription = project.feed.subscribe(changed.set)
        holder = _FeedHolder(changed)
        self._watchers.add(changed)
        project.holders.add(holder)
        try:
            yield changed
        finally:
            project.holders.discard(holder)
            self._watchers.discard(changed)
            subscription.close()


class _FeedHolder:
    """Wakes a follower when its project is closed, so that it releases the project."""

    def __init__(self, changed: asyncio.Event) -> None:
        self._changed = changed

    async def abort(self, why: str) -> None:
        self._changed.set()
