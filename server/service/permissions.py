"""What callers can do, and the role that each action needs (SPEC P)."""

from __future__ import annotations

from enum import Enum
from typing import Literal, NamedTuple

from ..access.auth import Identity
from ..common.errors import Forbidden, LoginRequired, NotFound, OperatorRequired, PartlyHidden, Unauthenticated
from ..common.model import GrantedRole
from ..schema.roles.role_rules import RoleOutline
from ..sql.sql_requests import SqlRequest

#: The roles in a workspace that allow creating projects there.
CREATORS = ("member", "editor", "owner")
RANK = {"any": 0, "reader": 1, "editor": 2, "owner": 3}
BUILT_IN_OUTLINES = {
    "reader": RoleOutline(reads_everything=True, writes=False),
    "editor": RoleOutline(reads_everything=True, writes=True),
    "owner": RoleOutline(reads_everything=True, writes=True),
}


class ProjectAction(Enum):
    """An action on one project, with the lowest role that may perform it.

    A role of the contract ranks as `reader` if it hides nothing. Otherwise it is below `reader`, and can perform only
    the actions for `any` role. These must show it nothing but its scope.
    """

    VIEW = "any", "get its title; stop being a member"
    LOAD = "any", "get the contract and the rows of one's scope"
    LISTEN = "any", "receive the commits of one's scope, and presence"
    VIEW_ASSETS = "any", "get the states and URLs of assets; with a role that hides something, those of one's scope"
    LIST_TABLES = "reader", "get its tables, and the contracts of earlier versions"
    QUERY = "reader", "read rows with SQL, and search"
    FOLLOW = "reader", "read whole commits"
    DOWNLOAD = "reader", "get the database, exports, and the URLs of snapshots"
    READ_SNAPSHOT = "reader", "read the file of a snapshot; its signed URL is sufficient"
    READ_ASSET = "reader", "read the files of an asset; its signed URL is sufficient"
    READ_HISTORY = "reader", "list commits, named versions and differences"
    COPY = "reader", "fork it, or merge it into another project"
    MUTATE = "editor", "send mutations; a role of the contract may within its rules"
    WRITE = "editor", "write rows with SQL, and import CSV"
    ADD_ASSETS = "editor", "upload assets; a role of the contract may if it can write a property for them"
    LIST_ASSETS = "editor", "list all assets"
    NAME_VERSIONS = "editor", "name versions, and change or remove the names"
    ROLL_BACK = "editor", "restore the rows of a version"
    MERGE = "editor", "merge another project into it"
    CHANGE_TABLES = "owner", "create, alter and drop tables with SQL"
    UPDATE = "owner", "change its title, metadata and name, and make it public"
    SHARE = "owner", "list and change its members and links"
    DROP_HISTORY = "owner", "drop its history before a version"
    REMOVE_ASSETS = "owner", "remove and prune its assets"
    DELETE = "owner", "delete it"

    def __init__(self, role: Literal["any", "reader", "editor", "owner"], description: str) -> None:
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
    MANAGE_SHARDS = "admin", "get the state of the shards, and move slots between them"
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
    """A caller's role in a project, and its outline under the project's contract."""

    role: GrantedRole
    reads_everything: bool
    writes: bool

    def require(self, action: ProjectAction) -> None:
        """Raises Forbidden."""
        if action in (ProjectAction.MUTATE, ProjectAction.ADD_ASSETS) and self.writes:
            return
        if not self.reads_everything and action.role == "reader":
            raise PartlyHidden(self.role.name)
        if RANK[action.role] > RANK[self.role.name if self.role.is_built_in else "reader"]:
            raise Forbidden(action.role, self.role.name)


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


def role_name_in(identity: Identity, workspace: str) -> str | None:
    role = identity.workspace_role(workspace)
    return None if role is None else role.name


def is_allowed_in(identity: Identity, workspace: str, action: WorkspaceAction) -> bool:
    """Only the token decides, so the answer reveals nothing about the workspace."""
    role = role_name_in(identity, workspace)
    if action.role == "user":
        return identity.is_signed_in
    if action.role == "member":
        return role in CREATORS
    return identity.admin or role == action.role == "owner"  # a contract can have a role named `admin`


def require_in(identity: Identity, workspace: str, action: WorkspaceAction) -> None:
    """Raises Forbidden."""
    if not is_allowed_in(identity, workspace, action):
        raise _forbidden(action, f"{action.role} in the workspace {workspace!r}", role_name_in(identity, workspace))


def _forbidden(action: ServerAction | WorkspaceAction, needed: str, role: str | None) -> Forbidden:
    """`user` and `admin` are no roles that a workspace could give, so their errors name none."""
    if action.role == "user":
        return LoginRequired()
    return OperatorRequired() if action.role == "admin" else Forbidden(needed, role)


def can_create_projects(identity: Identity) -> bool:
    """Whether the caller can create projects in at least one workspace."""
    return identity.admin or any(role_name_in(identity, workspace) in CREATORS for workspace in identity.workspaces)
