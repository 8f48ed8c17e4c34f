"""What callers can do, and the role that each action needs (SPEC P)."""

from __future__ import annotations

from enum import Enum
from typing import Literal, NamedTuple

from starlette.requests import HTTPConnection

from ..access.auth import ANONYMOUS, ANONYMOUS_IDENTITY, RANK, Authenticate, Identity, Role
from ..catalog.catalog_records import ProjectRecord
from ..common.errors import Forbidden, NotFound, Unauthenticated
from ..sql.sql_requests import SqlRequest


class ProjectAction(Enum):
    """An action on one project, with the lowest role that may perform it."""

    VIEW = "reader", "get its name, contract and tables"
    QUERY = "reader", "read rows with SQL, and search"
    FOLLOW = "reader", "receive commits and presence"
    DOWNLOAD = "reader", "get the database, exports, and the URLs of snapshots"
    READ_SNAPSHOT = "reader", "read the file of a snapshot; its signed URL is sufficient"
    READ_HISTORY = "reader", "list commits, named versions and differences"
    COPY = "reader", "fork it, or merge it into another project"
    MUTATE = "editor", "send mutations; a reader may within their edit rights"
    WRITE = "editor", "write rows with SQL, and import CSV"
    NAME_VERSIONS = "editor", "name versions, and change or remove the names"
    ROLL_BACK = "editor", "restore the rows of a version"
    MERGE = "editor", "merge another project into it"
    CHANGE_TABLES = "owner", "create, alter and drop tables with SQL"
    CLAIM_NAME = "owner", "create or import a project with its name, or rename one to it"
    UPDATE = "owner", "rename it, and make it public"
    DELETE = "owner", "delete it"

    def __init__(self, role: Role, description: str) -> None:
        self.role = role


class ServerAction(Enum):
    """An action that belongs to no single project. It needs nothing (`anyone`), a valid token (`user`), or a role for
    `*`."""

    USE_CATALOG = "anyone", "get one's user; list and create projects, each of which needs its own action"
    IMPORT = "user", "upload files, and see one's own uploads"
    READ_CONTRACTS = "user", "read the contracts of readable projects"
    VIEW_CLUSTER = "user", "get the state of the cluster"
    MANAGE_CONTRACTS = "owner", "read all versions of all contracts, and push new ones"
    MANAGE_CLUSTER = "owner", "remove nodes, and transfer leadership"
    MANAGE_BACKUP = "owner", "get the state of the backup, and restore projects"
    MONITOR = "owner", "read metrics, and why the server is not ready"

    def __init__(self, role: Role | Literal["anyone", "user"], description: str) -> None:
        self.role = role


def sql_action(request: SqlRequest) -> ProjectAction:
    if request.has_ddl:
        return ProjectAction.CHANGE_TABLES
    return ProjectAction.WRITE if request.writes else ProjectAction.QUERY


class ProjectRights(NamedTuple):
    """`edits`: what the user may edit despite the role `reader`."""

    role: Role
    edits: tuple[str, ...]

    def allow(self, action: ProjectAction) -> bool:
        return RANK[self.role] >= RANK[action.role] or (action is ProjectAction.MUTATE and bool(self.edits))


class Authorizer:
    """Finds the identity of a caller, and its rights. `public`: patterns of projects that anyone can read."""

    def __init__(self, authenticate: Authenticate, public: tuple[str, ...] = ()) -> None:
        self._authenticate = authenticate
        self._public = Identity(ANONYMOUS, tuple((pattern, "reader") for pattern in public))

    async def identify(self, token: str | None, connection: HTTPConnection) -> Identity:
        """The identity behind a token, or an anonymous one if there is no token. Raises Unauthenticated for an invalid
        token."""
        identity = await self._authenticate(token, connection)
        if identity is None and token is not None:
            raise Unauthenticated
        return identity or ANONYMOUS_IDENTITY

    def rights(self, identity: Identity, project: ProjectRecord) -> ProjectRights | None:
        """None if the project is hidden from this caller."""
        role = identity.role(project.name, project.id)
        if role is None:
            role = "reader" if project.public else self._public.role(project.name, project.id)
        if role is None:
            return None
        return ProjectRights(role, identity.may_edit(project.name, project.id) if identity.edits else ())


def hidden_project(identity: Identity, project: str) -> Unauthenticated | NotFound:
    """The error for a project that is hidden or does not exist. Callers cannot tell these apart."""
    return Unauthenticated() if identity.anonymous else NotFound("project", project[:64])


def is_allowed(identity: Identity, action: ServerAction) -> bool:
    if action.role == "user":
        return not identity.anonymous
    return action.role == "anyone" or RANK[identity.role_everywhere()] >= RANK[action.role]


def require_action(identity: Identity, action: ServerAction) -> None:
    """Raises Forbidden."""
    if not is_allowed(identity, action):
        raise Forbidden(action.role, identity.role_everywhere())


def require_name(identity: Identity, name: str, id: str | None = None) -> None:
    """Check that a project may get this name. `id`: of an existing project. Raises Forbidden."""
    role = identity.role(name, id)
    if RANK[role] < RANK[ProjectAction.CLAIM_NAME.role]:
        raise Forbidden(ProjectAction.CLAIM_NAME.role, role)


def can_create_projects(identity: Identity) -> bool:
    """Whether `require_name` accepts at least one name."""
    return any(RANK[role] >= RANK[ProjectAction.CLAIM_NAME.role] for _, role in identity.grants)
