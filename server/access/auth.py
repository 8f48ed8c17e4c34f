"""Identities and roles (SPEC P). `service/permissions.py` says what each role allows.

Identities come from access tokens (`access/tokens.py`), from links (`access/links.py`), or from the authentication of
an application that embeds the server.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Awaitable, Callable, Mapping

from msgspec import Struct
from msgspec.structs import force_setattr
from starlette.requests import HTTPConnection

from ..common.model import GrantedRole
from ..common.names import is_project_id, is_workspace_name
from .roles import OWNER, RoleClaim, read_claim

ANONYMOUS = "anonymous"
#: The user of a link begins with this, and no other user does.
VISITOR_PREFIX = "visitor:"
PERSONAL_PREFIX = "personal-"
#: The limit of `sub` in OpenID Connect Core section 2.
MAX_USER_CHARACTERS = 255
MAX_NAME_CHARACTERS = 100
#: Tolerance for clock differences in seconds: identities stay valid for this long after they expire.
LEEWAY_SECONDS = 30


class Identity(Struct, frozen=True):
    """A user, and what their token grants. Members and links add to this; see `Authorizer.grant`.

    `workspaces`: roles by workspace. `projects`: roles by project id; `access/roles.py` has their forms. `admin`: the
    operator, who can do everything. `name`: for display. `expires`: Unix time in seconds. `link`: set by the server for
    a visitor; the ids of the project and the link.

    Raises ValueError for grants that could never apply.
    """

    user: str
    workspaces: Mapping[str, RoleClaim] = {}
    projects: Mapping[str, RoleClaim] = {}
    admin: bool = False
    name: str | None = None
    expires: float | None = None
    link: tuple[str, str] | None = None

    def __post_init__(self) -> None:
        if self.name is not None:  # it goes into every commit of the user, whichever authentication gave it
            force_setattr(self, "name", display_name(self.name))
        if self.link is None and self.user.startswith(VISITOR_PREFIX):
            raise ValueError(f"user: the prefix {VISITOR_PREFIX!r} is reserved for links")
        for workspace, role in self.workspaces.items():
            if not is_workspace_name(workspace):
                raise ValueError(f"workspaces: expected the name of a workspace, got {workspace!r}")
            read_claim(role)
        for project, role in self.projects.items():
            if not is_project_id(project) or read_claim(role).name == "member":
                raise ValueError(f"projects: expected a project id and a role, got {project!r}: {role!r}")

    @property
    def anonymous(self) -> bool:
        return self.user == ANONYMOUS

    @property
    def is_signed_in(self) -> bool:
        """Whether the user comes from a login, and so can be a member."""
        return not self.anonymous and self.link is None

    @property
    def is_expired(self) -> bool:
        return self.expires is not None and time.time() > self.expires + LEEWAY_SECONDS

    @property
    def remaining_seconds(self) -> float | None:
        """The time until `is_expired`; None if it never expires."""
        return None if self.expires is None else self.expires + LEEWAY_SECONDS - time.time()

    def project_role(self, project: str) -> GrantedRole | None:
        """The role that the token grants for this one project."""
        return read_claim(self.projects[project]) if project in self.projects else None

    def workspace_role(self, workspace: str) -> GrantedRole | None:
        """The role `member` opens no project there, but allows creating some."""
        if self.admin:
            return OWNER
        return read_claim(self.workspaces[workspace]) if workspace in self.workspaces else None


def is_valid_user(user: str) -> bool:
    """Whether a login can have a user with this id."""
    is_reserved = user == ANONYMOUS or user.startswith(VISITOR_PREFIX)
    return 0 < len(user) <= MAX_USER_CHARACTERS and user.isprintable() and not is_reserved


def display_name(name: str) -> str | None:
    """A name without control characters and at most MAX_NAME_CHARACTERS long, or None if nothing is left."""
    words = name[: 10 * MAX_NAME_CHARACTERS].split()
    return "".join(filter(str.isprintable, " ".join(words)))[:MAX_NAME_CHARACTERS] or None


def personal_workspace(user: str) -> str:
    return PERSONAL_PREFIX + hashlib.sha256(user.encode()).hexdigest()[:32]


#: A custom authentication function: takes the bearer token (or None) and the request, returns None for unknown users.
Authenticate = Callable[[str | None, HTTPConnection], Awaitable[Identity | None]]
LOCAL = Identity("local", admin=True)
ANONYMOUS_IDENTITY = Identity(ANONYMOUS)


async def local(token: str | None, connection: HTTPConnection) -> Identity | None:
    """Authentication is disabled: every client on the loopback address has owner access."""
    return LOCAL


def rate_limit_key(identity: Identity, connection: HTTPConnection) -> str:
    """The name under which limits count a client: its user, or its address if it is not signed in. A visitor can
    choose a new user for each request, so their link counts instead."""
    if identity.is_signed_in:
        return f"user {identity.user}"
    address = connection.client.host if connection.client is not None else ""
    return f"address {address}" if identity.link is None else f"link {identity.link[1]} at {address}"
