"""One caller's access to one workspace: list, create and import its projects; manage it."""

from __future__ import annotations

import logging
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from ..access.auth import Identity
from ..catalog.catalog_records import QUOTA_COLUMNS, ProjectRecord, ProjectSettings, WorkspaceRecord
from ..catalog.project_index import PageRequest
from ..catalog.quotas.workspace_quotas import Quotas
from ..common.errors import AlreadyExists, BadRequest, NotFound
from ..common.names import valid_workspace_name
from ..schema.contract_inference import empty_contract
from ..transfer.import_service import Import
from .permissions import ProjectAction, WorkspaceAction, require_in
from .project_access import ProjectAccess
from .services import Services
from .spanning.project_copies import ForkOrigin, copy_project
from .spanning.project_lists import ProjectListing, list_in_workspace

logger = logging.getLogger(__name__)


class WorkspaceUsage(Struct, frozen=True):
    """`bytes`: rows, history, assets and unfinished imports, a few seconds ago. `open_projects` and `connections`
    (sockets and event streams) are those of the node that answers."""

    projects: int
    bytes: int
    open_projects: int
    connections: int


class WorkspaceAccess:
    """Denied actions raise Forbidden, an invalid name BadRequest. A foreign workspace looks like an empty one."""

    def __init__(self, services: Services, identity: Identity, name: str) -> None:
        self.services = services
        self.identity = identity
        self.name = valid_workspace_name(name)
        self._catalog = services.catalog
        self._user = identity.user

    def require(self, action: WorkspaceAction) -> None:
        require_in(self.identity, self.name, action)

    async def projects(self, page: PageRequest) -> ProjectListing:
        """One page of the projects here that the caller can open."""
        self.require(WorkspaceAction.LIST)
        return await list_in_workspace(self.services, self.identity, self.name, page)

    async def find_named(self, name: str) -> ProjectAccess | None:
        """The project with this name, if it is one of `projects`."""
        self.require(WorkspaceAction.LIST)

        def find() -> ProjectAccess:
            record = self._catalog.projects.by_name(self.name, name)
            if record is None or not (access := ProjectAccess(self.services, self.identity, record)).is_listed:
                raise NotFound("project", name)
            return access

        try:
            found = await self._catalog.look_up(find)
        except NotFound:
            return None
        return found if await found.has_usable_role() else None

    async def create(
        self, settings: ProjectSettings, contract: str | dict[str, Any], origin: ForkOrigin | None
    ) -> ProjectAccess:
        """Create a project from a contract or its name, or copy one. A request that is repeated with the same
        `settings.request` gets the project of the first attempt."""
        settings = self._for_new_project(settings)
        record = await self._find_earlier_attempt(settings.request)
        if record is None:
            try:
                if origin is None:
                    if isinstance(contract, str):
                        await self.services.contracts.fetch_if_unknown(contract)
                    record = await self._catalog.create(settings, contract, self._user)
                elif contract != empty_contract():
                    raise BadRequest("contract: a copy has the contract of its origin; omit this member")
                else:
                    record = await copy_project(self.services, self.identity, origin, settings)
            except AlreadyExists:
                record = await self._find_earlier_attempt(settings.request)  # by an attempt that ran at the same time
                if record is None:
                    raise
        logger.info("project created", extra={"project": record.id, "workspace": self.name, "user": self._user})
        return ProjectAccess(self.services, self.identity, record)

    def _for_new_project(self, settings: ProjectSettings) -> ProjectSettings:
        """The operator does not become a member: their access must end with their token."""
        self.require(WorkspaceAction.CREATE)
        self._catalog.quotas.count_change(self.name, len(settings.meta))
        return replace(settings, workspace=self.name, has_owner=not self.identity.admin, owner_name=self.identity.name)

    async def _find_earlier_attempt(self, request: str | None) -> ProjectRecord | None:
        """The project that an earlier attempt of this request has created, or None. Raises NotFound if the user has
        lost access to it since."""
        record = None if request is None else await self._catalog.find_by_request(self.name, self._user, request)
        if record is not None:
            await ProjectAccess.find(self.services, self.identity, record.id, ProjectAction.QUERY)
        return record

    async def begin_import(self, settings: ProjectSettings, size: int) -> Import:
        begun = await self.services.imports.begin(self._for_new_project(settings), size, self._user)
        logger.info("import started", extra={"import": begun.id, "workspace": self.name, "user": self._user})
        return begun

    def settings(self) -> WorkspaceRecord:
        self.require(WorkspaceAction.MANAGE)
        return self._catalog.workspaces.get(self.name)

    def quotas(self) -> Quotas:
        self.require(WorkspaceAction.MANAGE)
        return self._catalog.quotas.of(self.name)

    async def usage(self) -> WorkspaceUsage:
        self.require(WorkspaceAction.MANAGE)
        catalog = self._catalog
        name = self.name
        projects = await catalog.projects.count(name)
        quotas = catalog.quotas
        return WorkspaceUsage(projects, quotas.used_bytes(name), catalog.count_open(name), quotas.connections(name))

    async def update(self, **settings: Any) -> None:
        """Change fields of `WorkspaceRecord`."""
        self.require(WorkspaceAction.MANAGE)
        if settings.keys() & QUOTA_COLUMNS:
            self.require(WorkspaceAction.SET_QUOTAS)
        if not self.identity.admin:
            self._catalog.quotas.count_change(self.name)
        async with self._catalog.workspaces.lock(self.name):
            await self._catalog.workspaces.update(self.name, self._user, **settings)
        logger.info("workspace updated", extra={"workspace": self.name, "user": self._user})

    async def delete(self) -> None:
        """Delete the workspace with everything in it. Only the operator also removes its quotas; otherwise an owner
        could escape them. Raises as `WorkspaceDeletion.delete`."""
        self.require(WorkspaceAction.DELETE)
        logger.info("deleting a workspace", extra={"workspace": self.name, "user": self._user})
        await self.services.workspace_deletion.delete(self.name, self._user, with_quotas=self.identity.admin)

    async def remove_member(self, user: str) -> None:
        """Remove a user from all projects, with the links and webhooks that they created, and cancel their imports."""
        self.require(WorkspaceAction.MANAGE)
        await self.services.imports.cancel_of_user(self.name, user)  # first, because an import ends by adding a member
        async with self._catalog.workspaces.lock(self.name):
            await self._catalog.grants.remove_from_workspace(self.name, user, self._user)
            await self.services.webhooks.remove_added_by(self.name, user, self._user)
        logger.info("member removed", extra={"workspace": self.name, "member": user, "user": self._user})
