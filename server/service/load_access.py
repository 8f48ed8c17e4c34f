"""One caller's access to what a store loads: the contract and the rows, of the whole project or of their scope."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from typing import NamedTuple

from ..access.auth import ANONYMOUS_IDENTITY
from ..common.errors import BadRequest, Unavailable
from ..common.model import ContractChange, GrantedRole
from ..project.project import Project
from ..schema.contract_errors import Schema
from ..schema.roles.narrowed_contract import narrow_changes, narrow_contract
from ..schema.roles.scope import Scope, bind_scope, check_granted_role
from ..storage.snapshots.manifest import Snapshot
from ..sync.scopes.client_rights import ClientRights
from ..transfer.scope_copy import ContractOutdated, ScopeFile
from .download_access import DownloadAccess
from .permissions import ProjectAction
from .project_access import ProjectAccess
from .scope_access import ScopeAccess

#: Attempts to load while the contract or the caller's role changes, and the pause between them.
ATTEMPTS = 3
PAUSE_SECONDS = 0.05


class ViewAs(NamedTuple):
    """Another user's role. Without `user`, they are anonymous."""

    role: GrantedRole
    user: str | None


class LoadedDatabase(NamedTuple):
    """`file`: a snapshot if the scope is the whole project. `certificate`: see `ScopeAccess.sign_loaded`."""

    file: Snapshot | ScopeFile
    epoch: str
    rights: ClientRights
    certificate: str | None = None


class VisibleContract(NamedTuple):
    hash: str
    document: Schema
    changes: list[ContractChange]
    epoch: str


class LoadAccess:
    """`only`: the caller's selection as JSON. `view_as` needs the right to download everything. Denied actions raise as
    `ProjectAccess.scope`."""

    def __init__(self, access: ProjectAccess, only: str | None = None, view_as: ViewAs | None = None) -> None:
        self._access = access
        self._scopes = ScopeAccess(access, only)
        self._only = only
        self._view_as = view_as

    async def contract(self, version: int | None) -> VisibleContract:
        """The contract of a version (None: the current one), and the changes that led to it."""
        if version is not None or self._access.require(ProjectAction.LOAD).reads_everything:
            async with self._access.hold(ProjectAction.LIST_TABLES) as project:
                contract, changes = await self._access.contract(version)
                return VisibleContract(contract.hash, contract.document, changes, project.epoch)
        async with self._access.hold(ProjectAction.LOAD) as project:
            for _ in range(ATTEMPTS):
                contract = project.contract
                changes = await project.history.contract_changes()
                scope = self._access.scope(project, ProjectAction.LOAD)
                if scope.contract is contract and all(change.version <= project.version for change in changes):
                    return await project.readers.run(_visible_contract, scope, changes, project.epoch)
                await asyncio.sleep(PAUSE_SECONDS)
        raise ContractOutdated

    async def database(self, version: int | None, stack: AsyncExitStack) -> LoadedDatabase:
        """The rows of a version (None: the current one). The file of a scope exists until `stack` is closed. Raises
        BadRequest, ScopeTooLarge, Unavailable."""
        access = self._access
        role = access.require(ProjectAction.LOAD if version is None else ProjectAction.DOWNLOAD).role
        if role.is_built_in and self._only is None and self._view_as is None:
            snapshot = await DownloadAccess(access).database(version)
            role = access.require(ProjectAction.DOWNLOAD).role
            if role.is_built_in:
                return LoadedDatabase(snapshot, snapshot.manifest.epoch, ClientRights(access.identity.user, role.name))
        async with access.hold(ProjectAction.LOAD) as project:
            for _ in range(ATTEMPTS):
                async with AsyncExitStack() as attempt:
                    if (loaded := await self._load(project, version, attempt)) is not None:
                        stack.push_async_exit(attempt.pop_all())
                        return loaded
                await asyncio.sleep(PAUSE_SECONDS)
        raise Unavailable("the contract of the project or your role is being changed")

    async def _load(self, project: Project, version: int | None, stack: AsyncExitStack) -> LoadedDatabase | None:
        """None if the scope has become another one meanwhile."""
        access = self._access
        before, scope = self._current(project)
        file: Snapshot | ScopeFile
        if scope is None or scope.is_whole:
            file = await DownloadAccess(access).database(version)
        elif version is not None:
            raise BadRequest("version: a part of a project can be loaded only at the current version")
        else:
            try:
                file = await stack.enter_async_context(
                    access.services.scope_files.hold(project, scope, access.is_guest)
                )
            except ContractOutdated:
                return None
        rights, _ = self._current(project)
        if (rights.scope, rights.hides) != (before.scope, before.hides):
            return None
        if isinstance(file, Snapshot):
            return LoadedDatabase(file, file.manifest.epoch, rights)
        assert scope is not None
        certificate = None if self._view_as else self._scopes.sign_loaded(project.epoch, file.version, scope)
        return LoadedDatabase(file, project.epoch, rights, certificate)

    def _current(self, project: Project) -> tuple[ClientRights, Scope | None]:
        if self._view_as is None:
            return self._scopes.current(project, ProjectAction.LOAD)
        self._access.require(ProjectAction.DOWNLOAD)
        role, user = self._view_as
        if not role.is_built_in:
            check_granted_role(project.contract, role)
        scope = bind_scope(project.contract, role, user, self._only)
        return self._scopes.client_rights(user or ANONYMOUS_IDENTITY.user, role.name, scope), scope


def _visible_contract(scope: Scope, changes: list[ContractChange], epoch: str) -> VisibleContract:
    return VisibleContract(scope.contract.hash, narrow_contract(scope).document, narrow_changes(scope, changes), epoch)
