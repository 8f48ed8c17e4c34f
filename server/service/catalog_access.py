"""One caller's access to the catalog: list, create and import projects; read and push contracts."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any, NamedTuple

from ..access.auth import Identity
from ..catalog.catalog_records import ContractRecord, ProjectRecord
from ..catalog.contract_registry import ProjectUpgrade
from ..common.errors import AlreadyExists, BadRequest, NotFound, Unauthenticated
from ..schema.contract_inference import empty_contract
from ..transfer.import_service import Import
from .permissions import ProjectAction, ServerAction, is_allowed, require_action, require_name
from .project_access import ProjectAccess
from .services import Services

logger = logging.getLogger(__name__)


class ForkOrigin(NamedTuple):
    """The project to copy. `version`: a number, the name of a version, or None for the current one."""

    project: str
    version: int | str | None


class StoredContract(NamedTuple):
    """`is_new`: a new version was stored."""

    record: ContractRecord
    upgrades: Sequence[ProjectUpgrade]
    is_new: bool


class CatalogAccess:
    """Denied actions raise Forbidden. Hidden projects, contracts and imports raise NotFound."""

    def __init__(self, services: Services, identity: Identity) -> None:
        self._services = services
        self._catalog = services.catalog
        self._identity = identity
        self._user = identity.user

    def projects(self, name: str | None) -> list[ProjectAccess]:
        """The projects that the caller can see: all, or the one with a name. Raises Unauthenticated if there are none
        and the caller has no token."""
        require_action(self._identity, ServerAction.USE_CATALOG)
        found = self._catalog.projects.ready() if name is None else [self._catalog.projects.by_name(name)]
        visible = [record for record in found if record is not None and self._can_view(record)]
        if not visible and self._identity.anonymous:
            raise Unauthenticated
        return [ProjectAccess(self._services, self._identity, record) for record in visible]

    def _can_view(self, record: ProjectRecord) -> bool:
        rights = self._services.authorizer.rights(self._identity, record)
        return rights is not None and rights.allow(ProjectAction.VIEW)

    async def create(
        self, name: str, contract: str | dict[str, Any], origin: ForkOrigin | None, public: bool, request: str | None
    ) -> ProjectAccess:
        """Create a project from a contract or its name, or fork one. A request that is repeated with the same `request`
        id gets the project of the first attempt."""
        require_action(self._identity, ServerAction.USE_CATALOG)
        require_name(self._identity, name)
        record = await self._find_earlier_attempt(request)
        if record is None:
            try:
                if origin is None:
                    if isinstance(contract, str):
                        self.contract(contract)
                    record = await self._catalog.create(name, contract, self._user, public, request=request)
                elif contract != empty_contract():
                    raise BadRequest("contract: a copy has the contract of its origin; omit this member")
                else:
                    record = await self._fork(origin, name, public, request)
            except AlreadyExists:
                record = await self._find_earlier_attempt(request)  # by another attempt that ran at the same time
                if record is None:
                    raise
        logger.info("project created", extra={"project": record.id, "user": self._user})
        return ProjectAccess(self._services, self._identity, record)

    async def _find_earlier_attempt(self, request: str | None) -> ProjectRecord | None:
        """The project that an earlier attempt of this request has created, or None. Raises NotFound if the user has
        lost access to it since."""
        record = None if request is None else await self._catalog.find_by_request(self._user, request)
        if record is not None:
            ProjectAccess(self._services, self._identity, record).require(ProjectAction.VIEW)
        return record

    async def _fork(self, origin: ForkOrigin, name: str, public: bool, request: str | None) -> ProjectRecord:
        source = await ProjectAccess.find(self._services, self._identity, origin.project, ProjectAction.COPY)
        version = origin.version
        async with source.hold(ProjectAction.COPY) as project:
            if version is None:
                await self._services.texts.flush(project)
            else:
                version = await project.history.resolve_version(version)
        return await self._catalog.fork(source.id, version, name, self._user, public, request)

    def contracts(self) -> Sequence[ContractRecord]:
        """The newest version of each contract that the caller can see."""
        require_action(self._identity, ServerAction.READ_CONTRACTS)
        newest = self._catalog.contracts.newest()
        if is_allowed(self._identity, ServerAction.MANAGE_CONTRACTS):
            return newest
        visible = {each.contract for each in self._catalog.projects.ready() if self._can_view(each)}
        return [record for record in newest if record.name in visible]

    def contract(self, name: str, version: int | None = None) -> ContractRecord:
        """One of `contracts`. Earlier versions may describe data that no readable project has, so they need
        `MANAGE_CONTRACTS`."""
        if is_allowed(self._identity, ServerAction.MANAGE_CONTRACTS):
            return self._catalog.contracts.get(name, version)
        for record in self.contracts():
            if record.name == name and version in (None, record.version):
                return record
        raise NotFound("contract", name if version is None else f"{name} version {version}")

    async def push_contract(
        self, name: str, document: dict[str, Any], *, dry_run: bool, lose_data: bool
    ) -> StoredContract:
        """Store the next version of a contract, and upgrade its projects. Raises as `ContractRegistry.push`."""
        require_action(self._identity, ServerAction.MANAGE_CONTRACTS)
        contracts = self._catalog.contracts
        before = {record.hash for record in contracts.newest() if record.name == name}
        record, upgrades = await contracts.push(name, document, self._user, dry_run=dry_run, lose_data=lose_data)
        if not dry_run:
            logger.info("contract stored", extra={"contract": name, "version": record.version, "user": self._user})
        return StoredContract(record, upgrades, not dry_run and record.hash not in before)

    async def begin_import(self, name: str, size: int, public: bool) -> Import:
        require_action(self._identity, ServerAction.IMPORT)
        require_name(self._identity, name)
        begun = await self._services.imports.begin(name, size, self._user, public)
        logger.info("import started", extra={"import": begun.id, "user": self._user})
        return begun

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
        require_name(self._identity, self.find_import(id).name)
        return await self._services.imports.finish(id, self._user, hash)

    async def cancel_import(self, id: str) -> None:
        require_action(self._identity, ServerAction.IMPORT)
        await self._services.imports.cancel(id, self._user)
