"""Projects: list, create, read, change and delete."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Annotated, Any

import msgspec
from msgspec import UNSET, Meta, Struct, UnsetType, field
from msgspec.structs import asdict, replace

from ....access.auth import Identity
from ....access.roles import RoleClaim
from ....catalog.catalog_records import ProjectSettings, encode_meta
from ....catalog.project_index import PageRequest, ProjectOrder
from ....common.errors import Unavailable, WrongShard
from ....common.model import ContractChange
from ....common.names import MAX_TITLE_CHARACTERS
from ....schema.contract_inference import empty_contract
from ....service.asset_access import AssetAccess
from ....service.load_access import LoadAccess
from ....service.permissions import ProjectAction, ServerAction, WorkspaceAction, can_create_projects
from ....service.project_access import ProjectAccess
from ....service.spanning.list_parts import repeat_after_move
from ....service.spanning.project_copies import ForkOrigin
from ....service.spanning.project_lists import ProjectListing, find_listed
from ....service.spanning.remote_callers import acting_for
from ....shards.shard_client import ShardMessage
from ....shards.slot_coverage import Missing
from ..api_route import PROJECT, WORKSPACE, ProjectCall, RouteCall, RouteList, WorkspaceCall
from ..backend import Backend
from ..request_body import MutationId, PageSize, Version, VersionQuery

logger = logging.getLogger(__name__)
#: Projects of a list whose details are read in one turn.
PROJECTS_PER_TURN = 4
#: A list of this many projects counts as one more request for the rate limit.
PROJECTS_PER_REQUEST = 20
routes = RouteList()


class ProjectDetails(Struct, frozen=True, kw_only=True):
    """What the catalog has about a project. `created`: milliseconds since 1970. `role`: yours. `thumbnail`: the URL of
    the file that `meta.thumbnail` refers to; in the embedded API, without the path at which the server is mounted."""

    id: str
    workspace: str
    title: str
    name: str | None
    meta: dict[str, Any]
    contract: str | None
    public: bool | str
    created: int
    by: str | None
    role: str | None
    thumbnail: str | UnsetType = UNSET

    @staticmethod
    def of(project: ProjectAccess, root: str = "") -> ProjectDetails:
        record = project.record
        grant = project.grant
        return ProjectDetails(
            id=record.id,
            workspace=record.workspace,
            title=record.shown_title,
            name=record.name,
            meta=msgspec.json.decode(record.meta) if project.sees_everything else {},
            contract=record.contract,
            public=record.public,
            created=record.created,
            by=record.by if project.is_listed and project.sees_everything else None,
            role=None if grant is None else grant.role.name,
            thumbnail=AssetAccess(project, root).thumbnail() or UNSET,
        )


class ProjectInfo(ProjectDetails, frozen=True, kw_only=True):
    """A project. `title`: its name if it has no title of its own; `size`: bytes; `created`, `updated`: milliseconds
    since 1970; `connections`, `users`: open websockets and whose they are; `problem`: why the project is unreadable.
    `outdated`: it uses an older version of its contract; `sharelite contract push` shows why. `member`: you are a
    member, and can leave it. `names`: the display names of `by` and `users`, as far as they are known. With a link, or
    because the project is public, you do not get `by`, `users` and `names`. With a role that hides something, you also
    get no `meta`, `thumbnail`, `connections`, `version`, `size` and `updated`. `thumbnail`: if `meta.thumbnail` refers
    to a file of an asset, its URL, which works for at least a day."""

    member: bool
    connections: int
    users: list[str]
    names: dict[str, str]
    problem: str | None = None
    version: int | None = None
    size: int | None = None
    updated: int | None = None
    outdated: bool = False


class ProjectQuery(Struct):
    """`after`: the `next` of the previous page. `q`: a part of the title, in any case. `sort`: a minus reverses the
    order. `name`: only the project with this name; without a workspace in the path, in the workspace `default`."""

    limit: PageSize = 100
    after: str | None = None
    q: Annotated[str, Meta(max_length=MAX_TITLE_CHARACTERS)] = ""
    sort: ProjectOrder = "created"
    name: str | None = None

    @property
    def page(self) -> PageRequest:
        return PageRequest(self.limit, self.after, self.q, self.sort)


class Origin(Struct, forbid_unknown_fields=True):
    """The project to copy. `version`: a number, the name of a version, or null for the current one."""

    project: str
    version: Version | str | None = None


class ProjectDescription(Struct, forbid_unknown_fields=True, kw_only=True):
    """What you choose for a new project. `public`: true lets everyone read it, and the name of a role of its contract
    gives everyone that role."""

    title: str = ""
    name: str | None = None
    meta: dict[str, Any] = {}
    public: bool | str = False

    def settings(self, request: str | None = None) -> ProjectSettings:
        return ProjectSettings(
            self.name, title=self.title, meta=encode_meta(self.meta), public=self.public, request=request
        )


class NewProject(ProjectDescription, kw_only=True):
    """`title`: any text. `name`: unique in the workspace, to find the project without its id. `meta`: up to 16 KiB for
    your lists, such as tags. `contract`: the name of a contract on the server, or a document. Without one, create
    tables with SQL. `from`: the project to copy, including its contract. `id`: send the request again with the same
    id, also to another node, and you get the project that the first attempt created."""

    contract: str | dict[str, Any] = field(default_factory=empty_contract)
    origin: Origin | None = field(default=None, name="from")
    id: MutationId | None = None


class ProjectUpdate(Struct, forbid_unknown_fields=True):
    """`meta` replaces all metadata. A `name` of null removes the name."""

    title: str | UnsetType = UNSET
    name: str | UnsetType | None = UNSET
    meta: dict[str, Any] | UnsetType = UNSET
    public: bool | str | UnsetType = UNSET


class ProjectList(Struct, omit_defaults=True):
    """`next`: null on the last page. `missing`: present if the page may lack projects of some shards."""

    projects: list[ProjectInfo]
    next: str | None
    missing: Missing | None = None


class DescribeProjects(ShardMessage[list[bytes]], frozen=True):
    """`root`: the path at which the server is mounted."""

    identity: Identity
    root: str
    ids: list[str]


class ProjectContract(Struct):
    """`name`: None for a contract that belongs to the project alone. `changes`: the changes of the contract that led to
    this one, with the tables and columns that they renamed, dropped and added. `epoch`: the identity of the
    project's log."""

    name: str | None
    hash: str
    document: dict[str, Any]
    changes: list[ContractChange]
    epoch: str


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
    """`user`: null without a token. `name`: for display. `admin`: you are the operator. `workspaces`: your roles in
    workspaces, including `personal_workspace` if the server gives you one. `can_create`: whether you can create
    projects in at least one workspace."""

    user: str | None
    name: str | None
    admin: bool
    workspaces: dict[str, RoleClaim]
    personal_workspace: str | None
    can_create: bool


@routes.get("/v1/me", ServerAction.IDENTIFY)
async def get_current_user(call: RouteCall) -> CurrentUser:
    """Get the user that you are authenticated as."""
    identity = call.identity
    return CurrentUser(
        user=None if identity.anonymous else identity.user,
        name=identity.name,
        admin=identity.admin,
        workspaces=dict(identity.workspaces),
        personal_workspace=call.server.services.authorizer.personal_workspace(identity),
        can_create=can_create_projects(identity),
    )


@routes.get("/v1/projects", ServerAction.LIST)
async def list_projects(call: RouteCall, query: ProjectQuery) -> ProjectList:
    """List your projects in all workspaces, including those that are shared with you."""

    async def read() -> ProjectList:
        if query.name is not None:
            return await _find(call, await call.catalog.find_named(query.name))
        return await _list(call, await call.catalog.projects(query.page))

    async with call.shard_quota:
        return await repeat_after_move(read)


@routes.get(WORKSPACE + "/projects", WorkspaceAction.LIST)
async def list_workspace_projects(call: WorkspaceCall, query: ProjectQuery) -> ProjectList:
    """List the projects in a workspace that you can open."""
    if query.name is not None:
        found = await call.workspace.find_named(query.name)
        return await _find(call, ProjectListing([] if found is None else [found], None))
    return await _list(call, await call.workspace.projects(query.page))


@routes.post(WORKSPACE + "/projects", WorkspaceAction.CREATE)
@routes.post("/v1/projects", WorkspaceAction.CREATE)
async def create_project(call: WorkspaceCall, body: NewProject) -> ProjectInfo:
    """Create a project, or copy one.

    Without a workspace in the path, it is created in the workspace `default`. You become its owner. A copy in the
    workspace of its origin is a fork, which can be merged.
    """
    origin = None if body.origin is None else ForkOrigin(body.origin.project, body.origin.version)
    request = None if body.id is None else f"{body.id[0]}:{body.id[1]}"
    project = await call.workspace.create(body.settings(request), body.contract, origin)
    call.created(f"/v1/projects/{project.id}")
    return await _info(call.server, call.root, project)


@routes.get(PROJECT, ProjectAction.VIEW)
async def get_project(call: ProjectCall) -> ProjectInfo:
    """Get a project."""
    return await _info(call.server, call.root, call.project)


@routes.patch(PROJECT, ProjectAction.UPDATE)
async def update_project(call: ProjectCall, body: ProjectUpdate) -> ProjectInfo:
    """Change the title, name or metadata of a project, or whether everyone can read it.

    For a new name, you must also be able to create projects in its workspace.
    """
    changed = {name: value for name, value in asdict(body).items() if value is not UNSET}
    if body.meta is not UNSET:
        changed["meta"] = encode_meta(body.meta)
    await call.project.update(**changed)
    return await _info(call.server, call.root, call.project)


@routes.delete(PROJECT, ProjectAction.DELETE)
async def delete_project(call: ProjectCall) -> None:
    """Delete a project and its history."""
    await call.project.delete()


@routes.get(PROJECT + "/contract", ProjectAction.LOAD)
async def get_contract(call: ProjectCall, query: VersionQuery) -> ProjectContract:
    """Get the contract of a project, or of an earlier version.

    It may be older than the newest version of the contract with this name. A role that hides something gets only the
    tables and properties that it may read, under the hash of the whole contract.
    """
    return ProjectContract(call.project.record.contract, *await LoadAccess(call.project).contract(query.version))


@routes.get(PROJECT + "/tables", ProjectAction.LIST_TABLES)
async def list_tables(call: ProjectCall, query: VersionQuery) -> TableList:
    """List the tables of a project with their keys and references."""
    contract, numbers = await call.project.tables(query.version)
    tables = []
    for table in contract.tables.values():
        references = [TableReference(link.columns, link.table, link.target) for link in table.foreign_keys]
        tables.append(TableInfo(table.name, table.key, table.fulltext, references))
    return TableList(contract.hash, tables, numbers)


async def _list(call: RouteCall, listing: ProjectListing) -> ProjectList:
    server = call.server
    server.charge(call.request, call.identity, len(listing.projects) / PROJECTS_PER_REQUEST)
    projects, missing = await listing.describe(
        server.services,
        ProjectInfo,
        partial(_describe, server, call.root, call.wait_for_turn),
        partial(DescribeProjects, call.identity, call.root),
    )
    return ProjectList(projects, listing.next, missing)


async def _find(call: RouteCall, listing: ProjectListing) -> ProjectList:
    """An empty list must mean that there is no such project."""
    found = await _list(call, listing)
    if found.missing is not None:
        raise Unavailable(found.missing.message)
    return found


async def describe_for_shard(server: Backend, message: DescribeProjects) -> list[bytes]:
    async with acting_for(server.services, message.identity) as share:
        projects = await find_listed(server.services, message.identity, message.ids)
        return list(map(msgspec.json.encode, await _describe(server, message.root, share.wait_for_turn, projects)))


async def _describe(
    server: Backend, root: str, wait_for_turn: Callable[[], Awaitable[None]], projects: list[ProjectAccess]
) -> list[ProjectInfo]:
    described: list[ProjectInfo] = []
    for start in range(0, len(projects), PROJECTS_PER_TURN):
        part = projects[start : start + PROJECTS_PER_TURN]
        await wait_for_turn()
        described += await asyncio.gather(*[_info(server, root, project) for project in part])
    return described


async def _info(server: Backend, root: str, project: ProjectAccess) -> ProjectInfo:
    """A project as the caller sees it. If its files are unreadable, it is listed with the problem."""
    record = project.record
    sees_everything = project.sees_everything
    is_listed = project.is_listed and sees_everything
    users = server.sockets.connected_users(record.id) if sees_everything else []
    named = [(record.by, project.creator_name), *users] if is_listed else []
    info = ProjectInfo(
        **asdict(ProjectDetails.of(project, root)),
        member=project.is_member,
        connections=len(users),
        users=sorted({user for user, _ in users}) if is_listed else [],
        names={user: name for user, name in named if name is not None},
    )
    if not sees_everything:
        return info
    try:
        summary, outdated = await project.status()
    except WrongShard:  # it has just moved; the request may have had an effect, so it must not be repeated
        return info
    except Exception as error:
        logger.warning("cannot read project: %r", error, extra={"project": record.id})
        return replace(info, problem=f"its files cannot be read ({type(error).__name__}); see the server's log")
    return replace(info, version=summary.version, size=summary.size, updated=summary.updated, outdated=outdated)
