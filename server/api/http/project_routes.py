"""Projects: list, create, read, rename, delete, and send mutations."""

from __future__ import annotations

import asyncio
import logging
import secrets
from typing import Any

from msgspec import UNSET, Struct, UnsetType, field
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from ...auth import Identity, Role
from ...catalog.catalog_records import ProjectRecord
from ...errors import AlreadyExists, BadRequest, Forbidden, ShareliteError, Unauthenticated
from ...model import ContractChange
from ...schema.contract_inference import empty_contract
from ...sync.edit_rights import authorize_mutation
from ...sync.wire_format import decode_push
from ...transfer.new_keys import autoincrement_numbers
from . import error_responses, request_body
from .api_route import ProjectCall, RouteCall
from .backend import Backend, backend
from .request_body import Version, VersionQuery
from .responses import json_response
from .wire_types import MutationId, PushResult

logger = logging.getLogger(__name__)
#: Projects whose details are read concurrently for a list.
CONCURRENCY = 16
#: A list of this many projects counts as one more request for the rate limit.
PROJECTS_PER_REQUEST = 20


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


async def get_current_user(call: RouteCall) -> CurrentUser:
    """Get the user that you are authenticated as."""
    identity = call.identity
    can_create = any(role == "owner" for _, role in identity.grants)
    return CurrentUser(None if identity.anonymous else identity.user, identity.role_everywhere(), can_create)


async def list_projects(call: RouteCall, query: ProjectQuery) -> ProjectList:
    """List the projects that you can read."""
    server = call.server
    identity = call.identity
    found = server.catalog.projects.ready() if query.name is None else [server.catalog.projects.by_name(query.name)]
    visible = [
        record for record in found if record is not None and server.authorizer.role(identity, record) is not None
    ]
    if not visible and identity.anonymous:
        raise Unauthenticated
    server.charge(call.request, identity, len(visible) / PROJECTS_PER_REQUEST)
    projects: list[ProjectInfo] = []
    for start in range(0, len(visible), CONCURRENCY):
        page = visible[start : start + CONCURRENCY]
        projects += await asyncio.gather(*[_info(server, record, identity) for record in page])
    return ProjectList(projects)


async def create_project(call: RouteCall, body: NewProject) -> ProjectInfo:
    """Create a project, or fork one."""
    server = call.server
    server.authorizer.require_role(call.identity, "owner", body.name)
    request = None if body.id is None else f"{body.id[0]}:{body.id[1]}"
    record = await _find_earlier_attempt(call, request)
    if record is None:
        try:
            record = await _create(call, body, request)
        except AlreadyExists:
            record = await _find_earlier_attempt(call, request)  # by another attempt that ran at the same time
            if record is None:
                raise
    logger.info("project created", extra={"project": record.id, "user": call.user})
    call.created(f"/v1/projects/{record.id}")
    return await _info(server, record, call.identity)


async def _find_earlier_attempt(call: RouteCall, request: str | None) -> ProjectRecord | None:
    """The project that an earlier attempt of this request has created, or None. Raises NotFound if the user has lost
    access to it since."""
    record = None if request is None else await call.server.catalog.find_by_request(call.user, request)
    if record is not None:
        call.server.authorizer.require_project_role(call.identity, record, "reader")
    return record


async def _create(call: RouteCall, new: NewProject, request: str | None) -> ProjectRecord:
    """Create an empty project, or copy one. Copying requires read access to the origin; hidden projects are reported as
    not found."""
    server = call.server
    origin = new.origin
    if origin is None:
        if isinstance(new.contract, str):
            server.contract(call.identity, new.contract)
        return await server.catalog.create(new.name, new.contract, call.user, new.public, request=request)
    if new.contract != empty_contract():
        raise BadRequest("contract: a copy has the contract of its origin; omit this member")
    record = await server.catalog.find(origin.project)
    server.authorizer.require_project_role(call.identity, record, "reader")
    version = origin.version
    async with server.catalog.hold(record.id) as project:
        if version is None:
            await server.texts.flush(project)
        else:
            version = await project.history.resolve_version(version)
    return await server.catalog.fork(record.id, version, new.name, call.user, new.public, request)


async def get_project(call: ProjectCall) -> ProjectInfo:
    """Get a project."""
    return await _info(call.server, call.record, call.identity)


async def update_project(call: ProjectCall, body: ProjectUpdate) -> ProjectInfo:
    """Rename a project, or change whether everyone can read it.

    You need the role owner for the old and the new name.
    """
    server = call.server
    record = call.record
    if body.name is not UNSET:
        server.authorizer.require_role(call.identity, "owner", body.name, record.id)
        record = await server.catalog.rename(record.id, body.name, call.user)
        server.sockets.update_rights(record)  # now, because `set_public` can fail
    if body.public is not UNSET:
        record = await server.catalog.set_public(record.id, body.public, call.user)
        server.sockets.update_rights(record)
    logger.info("project updated", extra={"project": record.id, "user": call.user})
    return await _info(server, record, call.identity)


async def delete_project(call: ProjectCall) -> None:
    """Delete a project and its history."""
    await call.server.catalog.delete(call.record.id, call.user)
    logger.info("project deleted", extra={"project": call.record.id, "user": call.user})


async def get_contract(call: ProjectCall, query: VersionQuery) -> ProjectContract:
    """Get the contract of a project, or of an earlier version.

    It may be older than the newest version of the contract with this name.
    """
    async with call.project() as project:
        contract = await project.history.contract(query.version)
        changes = await project.history.contract_changes()
    earlier = [change for change in changes if query.version is None or change.version <= query.version]
    return ProjectContract(call.record.contract, contract.hash, contract.document, earlier)


async def list_tables(call: ProjectCall, query: VersionQuery) -> TableList:
    """List the tables of a project with their keys and references."""
    async with call.project() as project:
        contract = await project.history.contract(query.version)
        counts = any(table.autoincrement for table in contract.tables.values())
        numbers = await project.read(autoincrement_numbers) if counts else {}
    tables = []
    for table in contract.tables.values():
        references = [TableReference(link.columns, link.table, link.target) for link in table.foreign_keys]
        tables.append(TableInfo(table.name, table.key, table.fulltext, references))
    return TableList(contract.hash, tables, numbers)


async def push_mutation(request: Request) -> Response:
    """Send a mutation.

    With an id it can safely be repeated. This also works for mutations that are too large for a websocket message.
    """
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    try:
        _require_editor(server, identity, record)
    except Forbidden as problem:
        # With a version, the answer is about the mutation: the client does not send it again.
        version = (await server.catalog.summary(record.id)).version
        return error_responses.plain(problem.code, str(problem), version=version)
    limits = server.settings.limits
    raw = await request_body.read(request, limits.mutation, limits.body_seconds)
    # The user may have lost access while sending a large body.
    role, edits = _require_editor(server, identity, server.catalog.projects.get(record.id))
    if len(raw) > request_body.LARGE_BYTES:
        mutation = await asyncio.to_thread(decode_push, raw, identity.user)
    else:
        mutation = decode_push(raw, identity.user)
    mutation = authorize_mutation(mutation, role, edits)
    name = f"{mutation.id[0]}/{mutation.id[1]}" if mutation.id else secrets.token_hex(4)
    try:
        async with server.catalog.hold(record.id) as project:
            outcome = await project.mutate(mutation)
    except ShareliteError as problem:
        server.metrics.mutations.labels(problem.code).inc()
        raise
    result = outcome.rejection.code if outcome.rejection else outcome.kind
    server.metrics.mutations.labels(result).inc()
    extra = {"mutation": name, "project": record.id, "user": identity.user, "version": outcome.version}
    logger.info("mutation %s", result, extra=extra)
    if outcome.rejection is None:
        return json_response(PushResult(outcome.version, outcome.kind == "committed", outcome.skipped))
    rejection = outcome.rejection
    return error_responses.plain(rejection.code, rejection.message, rejection.errors, version=outcome.version)


def _require_editor(server: Backend, identity: Identity, record: ProjectRecord) -> tuple[Role, tuple[str, ...]]:
    """The role of a user who may edit the project, and what a reader may edit. Raises as
    `Authorizer.require_project_role`."""
    edits = server.authorizer.edits(identity, record)
    return server.authorizer.require_project_role(identity, record, "reader" if edits else "editor"), edits


async def _info(server: Backend, record: ProjectRecord, identity: Identity) -> ProjectInfo:
    """A project as the caller sees it. If its files are unreadable, it is listed with the problem."""
    users = server.sockets.connected_users(record.id)
    info = ProjectInfo(
        id=record.id,
        name=record.name,
        contract=record.contract,
        public=record.public,
        created=record.created,
        by=record.by,
        role=server.authorizer.role(identity, record),
        connections=len(users),
        users=sorted(set(users)),
    )
    try:
        summary = await server.catalog.summary(record.id)
    except Exception as error:
        logger.warning("cannot read project: %r", error, extra={"project": record.id})
        return replace(info, problem=f"its files cannot be read ({type(error).__name__}); see the server's log")
    newest = None if record.contract is None else server.catalog.contracts.get(record.contract).hash
    outdated = newest is not None and summary.contract not in (None, newest)
    return replace(info, version=summary.version, size=summary.size, updated=summary.updated, outdated=outdated)
