"""What callers can do, and the role that each action needs (SPEC P)."""

from __future__ import annotations

from enum import Enum
from typing import Literal, NamedTuple

from ..access.auth import RANK, Identity, Role, WorkspaceRole
from ..common.errors import Forbidden, LoginRequired, NotFound, OperatorRequired, Unauthenticated
from ..sql.sql_requests import SqlRequest

#: The roles in a workspace that allow creating projects there.
CREATORS = ("member", "editor", "owner")


class ProjectAction(Enum):
    """An action on one project, with the lowest role that may perform it."""

    VIEW = "reader", "get its title, contract and tables; stop being a member"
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
    UPDATE = "owner", "change its title, metadata and name, and make it public"
    SHARE = "owner", "list and change its members and links"
    DROP_HISTORY = "owner", "drop its history before a version"
    DELETE = "owner", "delete it"

    def __init__(self, role: Role, description: str) -> None:
        self.role = role


class WorkspaceAction(Enum):
    """An action on one workspace. It needs a login (`user`), one of the roles in `CREATORS` (`member`), the role
    `owner`, or the operator (`admin`)."""

    LIST = "user", "list the projects there that one can open"
    CREATE = "member", "create, fork and import projects, and give them names"
    MANAGE = "owner", "get and change its settings, and remove users from all its projects"
    DELETE = "owner", "delete it with all its projects"
    MANAGE_WEBHOOKS = "owner", "list, add, test and remove its webhooks"
    SET_QUOTAS = "admin", "change its quotas"

    def __init__(self, role: Literal["user", "member", "owner", "admin"], description: str) -> None:
        self.role = role


class ServerAction(Enum):
    """An action that belongs to no single workspace. It needs nothing (`anyone`), a login (`user`), the right to create
    projects in any workspace (`member`), or the operator (`admin`)."""

    IDENTIFY = "anyone", "get one's user"
    LIST = "user", "list one's projects and workspaces"
    IMPORT = "user", "see, continue and cancel one's own uploads"
    READ_CONTRACTS = "member", "read named contracts"
    MANAGE_CONTRACTS = "admin", "push contracts"
    MANAGE_CLUSTER = "admin", "get the state of the cluster, remove nodes, and transfer leadership"
    MANAGE_BACKUP = "admin", "get the state of the backup, and restore projects"
    MONITOR = "admin", "read metrics, and why the server is not ready"

    def __init__(self, role: Literal["anyone", "user", "member", "admin"], description: str) -> None:
        self.role = role


Action = ProjectAction | WorkspaceAction | ServerAction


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


def hidden_project(identity: Identity, project: str) -> Unauthenticated | NotFound:
    """The error for a project that is hidden or does not exist. Callers cannot tell these apart."""
    return Unauthenticated() if identity.anonymous else NotFound("project", project[:64])


def is_allowed(identity: Identity, action: ServerAction) -> bool:
    if action.role == "user":
        return identity.is_signed_in
    if action.role == "member":
        return can_create_projects(identity)
    return action.role == "anyone" or identity.admin


def require_action(identity: Identity, action: ServerAction) -> None:
    """Raises Forbidden."""
    if not is_allowed(identity, action):
        raise _forbidden(action, "member in a workspace", None)


def is_allowed_in(identity: Identity, workspace: str, action: WorkspaceAction) -> bool:
    """Only the token decides, so the answer reveals nothing about the workspace."""
    role: WorkspaceRole | None = identity.workspace_role(workspace)
    if action.role == "user":
        return identity.is_signed_in
    if action.role == "member":
        return role in CREATORS
    return identity.admin or role == action.role


def require_in(identity: Identity, workspace: str, action: WorkspaceAction) -> None:
    """Raises Forbidden."""
    if not is_allowed_in(identity, workspace, action):
        raise _forbidden(action, f"{action.role} in the workspace {workspace!r}", identity.workspace_role(workspace))


def _forbidden(action: ServerAction | WorkspaceAction, needed: str, role: WorkspaceRole | None) -> Forbidden:
    """`user` and `admin` are no roles that a workspace could give, so their errors name none."""
    if action.role == "user":
        return LoginRequired()
    return OperatorRequired() if action.role == "admin" else Forbidden(needed, role)


def can_create_projects(identity: Identity) -> bool:
    """Whether the caller can create projects in at least one workspace."""
    return identity.admin or any(role in CREATORS for role in identity.workspaces.values())
