"""Projects: list, create, read, rename and delete."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from msgspec import UNSET, Struct, UnsetType, field
from msgspec.structs import replace

from ....access.auth import Role
from ....common.model import ContractChange
from ....schema.contract_inference import empty_contract
from ....service.catalog_access import ForkOrigin
from ....service.permissions import ProjectAction, ServerAction, can_create_projects
from ....service.project_access import ProjectAccess
from ..api_route import PROJECT, ProjectCall, RouteCall, RouteList
from ..request_body import MutationId, Version, VersionQuery

logger = logging.getLogger(__name__)
#: Projects whose details are read concurrently for a list.
CONCURRENCY = 16
#: A list of this many projects counts as one more request for the rate limit.
PROJECTS_PER_REQUEST = 20
routes = RouteList()


class ProjectInfo(Struct):
    """A project. `size`: bytes; `created`, `updated`: milliseconds since 1970; `connections`, `users`: open websockets
    and whose they are; `problem`: why the project is unreadable. `outdated`: it uses an older version of its
    contract; `sharelite contract push` shows why."""

    id: str
    name: str
    contract: str | None
    public: bool
    created: int
    by: str
    role: Role | None
    connections: int
    users: list[str]
    problem: str | None = None
    version: int | None = None
    size: int | None = None
    updated: int | None = None
    outdated: bool = False


class ProjectQuery(Struct):
    name: str | None = None


class Origin(Struct, forbid_unknown_fields=True):
    """The project to copy. `version`: a number, the name of a version, or null for the current one."""

    project: str
    version: Version | str | None = None


class NewProject(Struct, forbid_unknown_fields=True):
    """`contract`: the name of a contract on the server, or a document. Without one, create tables with SQL. `from`: the
    project to copy, including its contract. `id`: send the request again with the same id, also to another node, and
    you get the project that the first attempt created."""

    name: str
    contract: str | dict[str, Any] = field(default_factory=empty_contract)
    public: bool = False
    origin: Origin | None = field(default=None, name="from")
    id: MutationId | None = None


class ProjectUpdate(Struct, forbid_unknown_fields=True):
    name: str | UnsetType = UNSET
    public: bool | UnsetType = UNSET


class ProjectList(Struct):
    projects: list[ProjectInfo]


class ProjectContract(Struct):
    """`name`: None for a contract that belongs to the project alone. `changes`: the changes of the contract that led to
    this one, with the tables and columns that they renamed, dropped and added."""

    name: str | None
    hash: str
    document: dict[str, Any]
    changes: list[ContractChange]


class TableReference(Struct):
    """The values of `columns` are those of `target` in a row of `table`."""

    columns: tuple[str, ...]
    table: str
    target: tuple[str, ...]


class TableInfo(Struct):
    """`fulltext`: the columns that a search reads. A nested list has a reference to its parent table."""

    name: str
    key: tuple[str, ...]
    fulltext: tuple[str, ...]
    references: list[TableReference]


class TableList(Struct):
    """`contract`: the hash of the contract that defines the tables. `autoincrement`: the largest key that each table
    with this option has had until now."""

    contract: str
    tables: list[TableInfo]
    autoincrement: dict[str, int]


class CurrentUser(Struct):
    """`user`: null without a token. `role`: for the whole server (`*`). `can_create`: whether you are an owner for at
    least one name, which creating a project requires."""

    user: str | None
    role: Role | None
    can_create: bool


@routes.get("/v1/me", ServerAction.USE_CATALOG)
async def get_current_user(call: RouteCall) -> CurrentUser:
    """Get the user that you are authenticated as."""
    identity = call.identity
    can_create = can_create_projects(identity)
    return CurrentUser(None if identity.anonymous else identity.user, identity.role_everywhere(), can_create)


@routes.get("/v1/projects", ServerAction.USE_CATALOG)
async def list_projects(call: RouteCall, query: ProjectQuery) -> ProjectList:
    """List the projects that you can read."""
    visible = call.catalog.projects(query.name)
    call.server.charge(call.request, call.identity, len(visible) / PROJECTS_PER_REQUEST)
    projects: list[ProjectInfo] = []
    for start in range(0, len(visible), CONCURRENCY):
        page = visible[start : start + CONCURRENCY]
        projects += await asyncio.gather(*[_info(call, project) for project in page])
    return ProjectList(projects)


@routes.post("/v1/projects", ServerAction.USE_CATALOG)
async def create_project(call: RouteCall, body: NewProject) -> ProjectInfo:
    """Create a project, or fork one."""
    origin = None if body.origin is None else ForkOrigin(body.origin.project, body.origin.version)
    request = None if body.id is None else f"{body.id[0]}:{body.id[1]}"
    project = await call.catalog.create(body.name, body.contract, origin, body.public, request)
    call.created(f"/v1/projects/{project.id}")
    return await _info(call, project)


@routes.get(PROJECT, ProjectAction.VIEW)
async def get_project(call: ProjectCall) -> ProjectInfo:
    """Get a project."""
    return await _info(call, call.project)


@routes.patch(PROJECT, ProjectAction.UPDATE)
async def update_project(call: ProjectCall, body: ProjectUpdate) -> ProjectInfo:
    """Rename a project, or change whether everyone can read it.

    You need the role owner for the old and the new name.
    """
    await call.project.update(None if body.name is UNSET else body.name, None if body.public is UNSET else body.public)
    return await _info(call, call.project)


@routes.delete(PROJECT, ProjectAction.DELETE)
async def delete_project(call: ProjectCall) -> None:
    """Delete a project and its history."""
    await call.project.delete()


@routes.get(PROJECT + "/contract", ProjectAction.VIEW)
async def get_contract(call: ProjectCall, query: VersionQuery) -> ProjectContract:
    """Get the contract of a project, or of an earlier version.

    It may be older than the newest version of the contract with this name.
    """
    contract, changes = await call.project.contract(query.version)
    return ProjectContract(call.project.record.contract, contract.hash, contract.document, changes)


@routes.get(PROJECT + "/tables", ProjectAction.VIEW)
async def list_tables(call: ProjectCall, query: VersionQuery) -> TableList:
    """List the tables of a project with their keys and references."""
    contract, numbers = await call.project.tables(query.version)
    tables = []
    for table in contract.tables.values():
        references = [TableReference(link.columns, link.table, link.target) for link in table.foreign_keys]
        tables.append(TableInfo(table.name, table.key, table.fulltext, references))
    return TableList(contract.hash, tables, numbers)


async def _info(call: RouteCall, project: ProjectAccess) -> ProjectInfo:
    """A project as the caller sees it. If its files are unreadable, it is listed with the problem."""
    record = project.record
    rights = project.rights
    users = call.server.sockets.connected_users(record.id)
    info = ProjectInfo(
        id=record.id,
        name=record.name,
        contract=record.contract,
        public=record.public,
        created=record.created,
        by=record.by,
        role=None if rights is None else rights.role,
        connections=len(users),
        users=sorted(set(users)),
    )
    try:
        summary, outdated = await project.status()
    except Exception as error:
        logger.warning("cannot read project: %r", error, extra={"project": record.id})
        return replace(info, problem=f"its files cannot be read ({type(error).__name__}); see the server's log")
    return replace(info, version=summary.version, size=summary.size, updated=summary.updated, outdated=outdated)
