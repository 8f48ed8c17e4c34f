"""One caller's access to what belongs to no single workspace: their lists and uploads, and the contracts."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any

from ..access.auth import Identity
from ..catalog.catalog_records import ContractRecord
from ..catalog.project_index import PageRequest
from ..common.names import DEFAULT_WORKSPACE
from ..common.slots import slot_of_workspace
from ..shards.shard_client import ShardMessage
from ..shards.shard_contracts import StoredContract
from ..shards.slot_coverage import Missing
from ..transfer.import_service import Import
from .permissions import ServerAction, WorkspaceAction, require_action, require_in
from .project_access import ProjectAccess
from .services import Services
from .spanning.catalog_lists import ListImports, ListWorkspaces, list_imports, list_workspaces
from .spanning.project_lists import ProjectListing, RemoteProject, list_everywhere
from .spanning.remote_callers import acting_for
from .workspace_access import WorkspaceAccess

logger = logging.getLogger(__name__)
DEFAULT_SLOT = slot_of_workspace(DEFAULT_WORKSPACE)


class FindProjectName(ShardMessage[RemoteProject | None], frozen=True):
    """To the owner of the workspace `default`."""

    identity: Identity
    name: str


class CatalogAccess:
    """Denied actions raise Forbidden. The imports of other users raise NotFound."""

    def __init__(self, services: Services, identity: Identity) -> None:
        self._services = services
        self._catalog = services.catalog
        self._identity = identity
        self._user = identity.user

    async def projects(self, page: PageRequest) -> ProjectListing:
        """One page of the caller's projects in all workspaces."""
        require_action(self._identity, ServerAction.LIST)
        return await list_everywhere(self._services, self._identity, page)

    async def find_named(self, name: str) -> ProjectListing:
        """The caller's project with this name in the workspace `default`, which the URL does not route to."""
        found: ProjectAccess | RemoteProject | None
        if self._catalog.slots.owns(DEFAULT_SLOT):
            found = await WorkspaceAccess(self._services, self._identity, DEFAULT_WORKSPACE).find_named(name)
        else:
            found = await self._services.shards.request_owner(DEFAULT_SLOT, FindProjectName(self._identity, name))
        return ProjectListing([] if found is None else [found], None)

    async def workspaces(self, after: str, limit: int) -> tuple[list[str], Missing | None]:
        """The next workspaces by name: all for the operator, otherwise those in the caller's token."""
        require_action(self._identity, ServerAction.LIST)
        if self._identity.admin:
            return await list_workspaces(self._services, ListWorkspaces(self._identity, after, limit))
        return sorted(name for name in self._identity.workspaces if name > after)[:limit], None

    def contracts(self) -> Sequence[ContractRecord]:
        """The newest version of each named contract."""
        require_action(self._identity, ServerAction.READ_CONTRACTS)
        return self._catalog.contracts.newest()

    def contract(self, name: str, version: int | None = None) -> ContractRecord:
        require_action(self._identity, ServerAction.READ_CONTRACTS)
        return self._catalog.contracts.get(name, version)

    async def push_contract(
        self, name: str, document: dict[str, Any], *, dry_run: bool, lose_data: bool
    ) -> StoredContract:
        """Store the next version of a contract, and upgrade its projects. Raises as `ShardContracts.push`."""
        require_action(self._identity, ServerAction.MANAGE_CONTRACTS)
        stored = await self._services.contracts.push(name, document, self._user, dry_run=dry_run, lose_data=lose_data)
        if not dry_run:
            extra = {"contract": name, "version": stored.record.version, "user": self._user}
            logger.info("contract stored", extra=extra)
        return stored

    async def imports(self) -> tuple[list[Import], Missing | None]:
        """The caller's own imports."""
        require_action(self._identity, ServerAction.IMPORT)
        return await list_imports(self._services, ListImports(self._identity))

    def find_import(self, id: str) -> Import:
        require_action(self._identity, ServerAction.IMPORT)
        return self._services.imports.find(id, self._user)

    async def append_to_import(self, id: str, offset: int, piece: bytes) -> Import:
        require_action(self._identity, ServerAction.IMPORT)
        return await self._services.imports.append(id, self._user, offset, piece)

    async def finish_import(self, id: str, hash: str | None) -> Import:
        require_in(self._identity, self.find_import(id).settings.workspace, WorkspaceAction.CREATE)
        return await self._services.imports.finish(id, self._user, hash)

    async def cancel_import(self, id: str) -> None:
        require_action(self._identity, ServerAction.IMPORT)
        await self._services.imports.cancel(id, self._user)


async def find_for_shard(services: Services, message: FindProjectName) -> RemoteProject | None:
    async with acting_for(services, message.identity):
        found = await WorkspaceAccess(services, message.identity, DEFAULT_WORKSPACE).find_named(message.name)
    services.catalog.slots.require(DEFAULT_SLOT)
    return None if found is None else RemoteProject(services.shards.me, found.id)
