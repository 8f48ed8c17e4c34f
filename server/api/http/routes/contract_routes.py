"""Named contracts: list and read them, and push new versions to the projects that use them."""

from __future__ import annotations

from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from ....catalog.catalog_records import ContractRecord
from ....common.errors import Unavailable
from ....common.model import ValidationError
from ....service.permissions import ServerAction
from ....shards.slot_coverage import Missing
from ..api_route import RouteCall, RouteList
from ..error_responses import ErrorDetails
from ..request_body import VersionQuery

routes = RouteList()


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
    follow; `errors`: the invalid values; `looser_roles`: the roles that may allow more under the older contract that
    the project still has.
    """

    id: str
    workspace: str
    title: str
    name: str | None
    version: int
    summary: tuple[str, ...]
    steps: tuple[str, ...]
    losses: tuple[str, ...]
    lost: tuple[ValidationError, ...]
    problem: str | None
    errors: tuple[ValidationError, ...]
    looser_roles: tuple[str, ...]


class PushedContract(ContractInfo, omit_defaults=True):
    """`missing`: the shards and slots whose projects were not reached. Unless this is a dry run, `error` then says that
    the push must be repeated."""

    projects: list[PushedProject]
    missing: Missing | None = None
    error: ErrorDetails | None = None


@routes.get("/v1/contracts", ServerAction.READ_CONTRACTS)
async def list_contracts(call: RouteCall) -> ContractList:
    """List the newest version of each contract."""
    return ContractList([ContractInfo.of(record) for record in call.catalog.contracts()])


@routes.get("/v1/contracts/{name}", ServerAction.READ_CONTRACTS)
async def get_contract(call: RouteCall, query: VersionQuery) -> ContractRecord:
    """Get a contract with its document."""
    return call.catalog.contract(call.request.path_params["name"], query.version)


@routes.put("/v1/contracts/{name}", ServerAction.MANAGE_CONTRACTS)
async def put_contract(call: RouteCall, body: dict[str, Any], query: ContractPush) -> PushedContract:
    """Store a document as the next version of a contract, and upgrade the projects that use it.

    The status is 200 if it is the current version already, otherwise 201. It is 503 if a shard was not reached; the
    response then also lists the projects of the other shards.
    """
    name = call.request.path_params["name"]
    stored = await call.catalog.push_contract(name, body, dry_run=query.dry_run, lose_data=query.lose_data)
    call.status = 201 if stored.is_new else 200
    projects = []
    for each in stored.upgrades:
        record = each.record
        names = (record.id, record.workspace, record.shown_title, record.name)
        projects.append(PushedProject(*names, **asdict(each.report), looser_roles=each.looser_roles))
    pushed = PushedContract(**asdict(ContractInfo.of(stored.record)), projects=projects, missing=stored.missing)
    if stored.missing is not None and not query.dry_run:
        call.status = 503
        why = "Projects there may keep the former contract and its access rules; push again"
        pushed.error = ErrorDetails(Unavailable.code, f"the push is incomplete: {stored.missing.message}. {why}", ())
    return pushed
