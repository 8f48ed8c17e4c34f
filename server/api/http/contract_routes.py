"""Named contracts: list and read them, and push new versions to the projects that use them."""

from __future__ import annotations

import logging
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from ...catalog.catalog_records import ContractRecord
from ...model import ValidationError
from .api_route import RouteCall
from .request_body import VersionQuery

logger = logging.getLogger(__name__)


class ContractInfo(Struct):
    """A version of a contract."""

    name: str
    version: int
    hash: str
    created: int
    by: str

    @staticmethod
    def of(record: ContractRecord) -> ContractInfo:
        return ContractInfo(record.name, record.version, record.hash, record.created, record.by)


class ContractList(Struct):
    contracts: list[ContractInfo]


class ContractPush(Struct):
    """A dry run only reports what would be done. `lose_data`: also upgrade projects in which values would be lost."""

    dry_run: bool = False
    lose_data: bool = False


class PushedProject(Struct):
    """A project that uses the contract. It follows if there are no `losses` (or with `lose_data`) and no `problem`.

    `summary`: what changes, empty if it has this contract already; `steps`: the SQL statements for that; `losses`: how
    many values of which properties would be lost; `lost`: the first 20 of each property; `problem`: why it cannot
    follow; `errors`: the invalid values.
    """

    id: str
    name: str
    version: int
    summary: tuple[str, ...]
    steps: tuple[str, ...]
    losses: tuple[str, ...]
    lost: tuple[ValidationError, ...]
    problem: str | None
    errors: tuple[ValidationError, ...]


class PushedContract(ContractInfo):
    projects: list[PushedProject]


async def list_contracts(call: RouteCall) -> ContractList:
    """List the newest version of each contract that you can read."""
    return ContractList([ContractInfo.of(record) for record in call.server.contracts(call.identity)])


async def get_contract(call: RouteCall, query: VersionQuery) -> ContractRecord:
    """Get a contract with its document."""
    return call.server.contract(call.identity, call.request.path_params["name"], query.version)


async def put_contract(call: RouteCall, body: dict[str, Any], query: ContractPush) -> PushedContract:
    """Store a document as the next version of a contract, and upgrade the projects that use it.

    The status is 200 if it is the current version already, otherwise 201.
    """
    contracts = call.server.catalog.contracts
    name = call.request.path_params["name"]
    before = {record.hash for record in contracts.newest() if record.name == name}
    record, upgrades = await contracts.push(name, body, call.user, dry_run=query.dry_run, lose_data=query.lose_data)
    if not query.dry_run:
        logger.info("contract stored", extra={"contract": name, "version": record.version, "user": call.user})
    call.status = 200 if query.dry_run or record.hash in before else 201
    projects = [PushedProject(each.record.id, each.record.name, **asdict(each.report)) for each in upgrades]
    return PushedContract(**asdict(ContractInfo.of(record)), projects=projects)
