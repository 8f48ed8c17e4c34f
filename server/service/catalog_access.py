"""One caller's access to what belongs to no single workspace: their lists and uploads, and the contracts."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from ..access.auth import Identity
from ..catalog.catalog_records import ContractRecord
from ..catalog.project_index import PageRequest, ProjectSelection
from ..shards.shard_contracts import StoredContract
from ..transfer.import_service import Import
from .permissions import ServerAction, WorkspaceAction, require_action, require_in, role_name_in
from .project_access import ProjectAccess
from .services import Services

logger = logging.getLogger(__name__)


class ProjectListing(NamedTuple):
    """One page of a list. `next` is None on the last one."""

    projects: list[ProjectAccess]
    next: str | None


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
        return await list_projects(self._services, self._identity, None, page)

    def workspaces(self, after: str, limit: int) -> list[str]:
        """The next workspaces by name: all for the operator, otherwise those in the caller's token."""
        require_action(self._identity, ServerAction.LIST)
        if self._identity.admin:
            return [record.name for record in self._catalog.workspaces.page(after, limit)]
        return sorted(name for name in self._identity.workspaces if name > after)[:limit]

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

    def imports(self) -> list[Import]:
        """The caller's own imports."""
        require_action(self._identity, ServerAction.IMPORT)
        return self._services.imports.list(self._user)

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


async def list_projects(
    services: Services, identity: Identity, workspace: str | None, page: PageRequest
) -> ProjectListing:
    """The projects for which `ProjectAccess.is_listed` holds, in one workspace or in all."""
    selection = ProjectSelection(
        everything=identity.admin,
        workspaces=[name for name in identity.workspaces if role_name_in(identity, name) != "member"],
        ids=list(identity.projects),
        member=identity.user,
        within=workspace,
    )
    listed: list[ProjectAccess] = []
    while True:
        found = await services.catalog.projects.page(selection, page)
        projects = [ProjectAccess(services, identity, record) for record in found.records]
        usable = [project for project in projects if project.is_listed and await project.has_usable_role()]
        listed += usable
        # A cursor contains the title and the id of its page's last project, so the caller must be able to open that.
        if found.next is None or usable[-1:] == projects[-1:]:
            return ProjectListing(listed, found.next)
        page = replace(page, limit=page.limit - len(usable), after=found.next)
