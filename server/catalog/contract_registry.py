"""Stores named contracts with their versions, and upgrades the projects that use them."""

from __future__ import annotations

import asyncio
import json
import logging
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any

import apsw
from msgspec import Struct

from ..common.cancellation import uncancelled
from ..common.errors import Conflict, NotFound, NotProcessed, Rejected, ShareliteError, WrongShard
from ..common.model import Operation
from ..common.names import valid_contract_name
from ..project.contract_change import UpgradeReport
from ..project.project import Project
from ..schema.contract import Contract
from ..schema.roles.looser_roles import looser_roles
from .catalog_records import ContractRecord, ProjectRecord
from .catalog_rows import WriteCatalog
from .open_projects import OpenProjects
from .project_index import ProjectIndex

logger = logging.getLogger(__name__)

CONTRACTS = "SELECT name, version, hash, document, created, by FROM contract ORDER BY name, version"

#: Opens a project and keeps it open until the `with` block ends.
Hold = Callable[[str], AbstractAsyncContextManager[Project]]


class ProjectUpgrade(Struct, frozen=True):
    """How a project follows a new contract version. `looser_roles`: the roles that may allow more than that version,
    under the contract that the project has afterwards."""

    record: ProjectRecord
    report: UpgradeReport
    looser_roles: tuple[str, ...] = ()


async def parse_named(name: str, document: dict[str, Any]) -> Contract:
    """Raises ContractInvalid, and BadRequest for the name."""
    return await asyncio.to_thread(Contract.parse, document, valid_contract_name(name))


class ContractRegistry:
    """All versions of all named contracts. `is_leader` says whether this node manages
    projects. Event loop's thread."""

    def __init__(
        self,
        projects: ProjectIndex,
        open_projects: OpenProjects,
        hold: Hold,
        write: WriteCatalog,
        is_leader: Callable[[], bool],
    ) -> None:
        self._projects = projects
        self._open_projects = open_projects
        self._hold = hold
        self._write = write
        self._is_leader = is_leader
        self._versions: dict[str, list[ContractRecord]] = {}
        self._put_lock = asyncio.Lock()

    def load(self, rows: Iterable[Sequence[Any]]) -> None:
        """Replace all contracts by the rows of the query `CONTRACTS`."""
        self._versions = {}
        for name, version, digest, document, created, by in rows:
            self.add(ContractRecord(name, version, digest, json.loads(document), created, by))

    def add(self, record: ContractRecord) -> None:
        """Add a version that was written to the catalog. Known versions are ignored."""
        versions = self._versions.get(record.name, [])
        if record.version == len(versions) + 1:
            self._versions[record.name] = [*versions, record]

    @property
    def versions(self) -> Mapping[str, Sequence[ContractRecord]]:
        """All versions in order, by name."""
        return self._versions

    def newest(self) -> Sequence[ContractRecord]:
        """The newest version of each contract."""
        return [versions[-1] for versions in self._versions.values()]

    def get(self, name: str, version: int | None = None) -> ContractRecord:
        """Find a version of a contract (None: the newest). Raises NotFound."""
        for record in reversed(self._versions.get(name, [])):
            if version in (None, record.version):
                return record
        raise NotFound("contract", name if version is None else f"{name} version {version}")

    @uncancelled
    async def put(self, name: str, document: dict[str, Any], by: str) -> ContractRecord:
        """Store a contract as the next version of its name, unless it is identical to the newest one.

        Upgrades open projects that use it, if no data is lost. Raises ContractInvalid.
        """
        record = await self.store(await parse_named(name, document), by)
        await self.upgrade_open(name)
        return record

    async def upgrade_open(self, name: str) -> None:
        """Upgrade the open projects that use a contract, if no data is lost. The others follow when they are opened."""
        for project in self._open_projects.all():
            user = self._projects.get_row(project.id)
            is_user = user is not None and (user.state, user.contract) == ("ready", name)
            if is_user and self._open_projects.get(project.id) is project:
                with suppress(WrongShard):  # its new owner upgrades it
                    async with self._open_projects.hold(project.id) as opened:
                        await self.upgrade_to_newest(opened, self._projects.get(project.id))

    @uncancelled
    async def store(self, contract: Contract, by: str) -> ContractRecord:
        """Like `put`, but upgrades no project."""
        async with self._put_lock:
            record = self.next_version(contract, by)
            await self._append(record)
        return record

    @uncancelled
    async def copy(self, record: ContractRecord) -> bool:
        """Store a version that another shard has, after its predecessors. False if its number has another document."""
        async with self._put_lock:
            await self._append(record)
        return self.get(record.name, record.version).hash == record.hash

    async def _append(self, record: ContractRecord) -> None:
        if record.version == len(self._versions.get(record.name, [])) + 1:
            text = json.dumps(record.document, separators=(",", ":"))
            values = {"hash": record.hash, "document": text, "created": record.created, "by": record.by}
            await self._write(record.by, Operation("i", "contract", (record.name, record.version), values))
            self.add(record)

    @uncancelled
    async def upgrade_all(
        self, version: ContractRecord, by: str, is_here: Callable[[str], bool], dry_run: bool, lose_data: bool
    ) -> list[ProjectUpgrade]:
        """Upgrade the open and closed projects that use a contract, and report about each. `is_here` gets the id of a
        project. `lose_data`: also where values are lost. A dry run changes nothing, and needs no stored version."""
        contract = await asyncio.to_thread(Contract.parse, version.document, version.name, version.version)
        found = [project for project in self._projects.scan(contract=version.name) if project.state == "ready"]
        return [await self._upgrade(each, contract, by, dry_run, lose_data) for each in found if is_here(each.id)]

    async def _upgrade(
        self, record: ProjectRecord, contract: Contract, by: str, dry_run: bool, lose_data: bool
    ) -> ProjectUpgrade:
        """Upgrade one project. Errors are returned, so that the other projects are still upgraded."""
        version = 0
        looser: tuple[str, ...] = ()
        try:
            async with self._hold(record.id) as project:
                version = project.version
                if not dry_run and (newest := self.get(contract.name).version) > contract.number:
                    raise Conflict(f"version {newest} of the contract was pushed meanwhile")
                looser = tuple(await asyncio.to_thread(looser_roles, project.contract, contract))
                # A follower only reports. The leader upgrades the project when it has the new contract.
                report = await project.upgrade(
                    contract,
                    by,
                    lose_data=lose_data,
                    dry_run=dry_run or not self._is_leader(),
                    versions=self._before(contract),
                )
                if project.contract.hash == contract.hash:
                    looser = ()
        except (ShareliteError, apsw.Error) as problem:
            report = UpgradeReport(version, problem=str(problem), errors=getattr(problem, "errors", ()))
        return ProjectUpgrade(record, report, looser)

    def _before(self, contract: Contract) -> list[tuple[str, dict[str, Any]]]:
        """Hash and document of the versions that precede a contract."""
        versions = self._versions.get(contract.name, [])[: contract.number - 1]
        return [(record.hash, record.document) for record in versions]

    def next_version(self, contract: Contract, by: str) -> ContractRecord:
        """The newest version of a contract if it is identical, otherwise the next one."""
        versions = self._versions.get(contract.name, [])
        if versions and versions[-1].hash == contract.hash:
            return versions[-1]
        now = time.time_ns() // 1_000_000
        return ContractRecord(contract.name, len(versions) + 1, contract.hash, contract.document, now, by)

    def may_be_behind(self, project: Project, name: str) -> bool:
        """Whether a project may have an earlier version of a contract, which can be identical to the newest one."""
        newest = self.get(name)
        return [each for each in self._versions[name] if each.hash == project.contract.hash] != [newest]

    async def upgrade_to_newest(self, project: Project, record: ProjectRecord) -> None:
        """Upgrade an open project to the newest version of its contract, if no values are lost and its rows are valid.
        Otherwise log a warning."""
        if record.contract is None or not self._is_leader() or not self.may_be_behind(project, record.contract):
            return
        newest = self.get(record.contract)
        contract = await asyncio.to_thread(Contract.parse, newest.document, newest.name, newest.version)
        try:
            await project.upgrade(contract, "contract", versions=self._before(contract))
        except (Rejected, NotProcessed) as problem:
            logger.warning(
                "project %s keeps an older version of contract %s: %s. `sharelite contract push` shows the details.",
                record.label, newest.name, problem,
            )  # fmt: skip
