"""Identities and roles (SPEC P). `service/permissions.py` says what each role allows.

Identities come from access tokens (`access/tokens.py`), from links (`access/links.py`), or from the authentication of
an application that embeds the server.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import chain
from typing import Literal, get_args

from msgspec import Struct
from msgspec.structs import force_setattr
from starlette.requests import HTTPConnection

from ..common.names import is_project_id, is_workspace_name

Role = Literal["reader", "editor", "owner"]
#: `member` opens no project, but allows creating some.
WorkspaceRole = Literal["member", "reader", "editor", "owner"]
RANK: Mapping[str | None, int] = {None: 0, "member": 0, "reader": 1, "editor": 2, "owner": 3}
ANONYMOUS = "anonymous"
#: The user of a link begins with this, and no other user does.
VISITOR_PREFIX = "visitor:"
PERSONAL_PREFIX = "personal-"
#: The limit of `sub` in OpenID Connect Core section 2.
MAX_USER_CHARACTERS = 255
MAX_NAME_CHARACTERS = 100
#: A path, optionally followed by `@` and the property that holds the owner of a row.
EDIT_RIGHT = re.compile(r"[^@]+(@[^@.]+)?")
#: Tolerance for clock differences in seconds: identities stay valid for this long after they expire.
LEEWAY_SECONDS = 30
_ROLES = get_args(Role)
_WORKSPACE_ROLES = get_args(WorkspaceRole)


class Identity(Struct, frozen=True):
    """A user, and what their token grants. Members and links add to this; see `Authorizer.grant`.

    `workspaces`: roles by workspace. `projects`: roles by project id. `admin`: the operator, who can do everything.
    `name`: for display. `expires`: Unix time in seconds. `edits`: what the user may edit as a reader, by project id;
    see `sync/mutations/edit_rights.py`. `link`: set by the server for a visitor; the ids of the project and the link.

    Raises ValueError for grants that could never apply.
    """

    user: str
    workspaces: Mapping[str, WorkspaceRole] = {}
    projects: Mapping[str, Role] = {}
    admin: bool = False
    name: str | None = None
    expires: float | None = None
    edits: Mapping[str, Sequence[str]] = {}
    link: tuple[str, str] | None = None

    def __post_init__(self) -> None:
        if self.name is not None:  # it goes into every commit of the user, whichever authentication gave it
            force_setattr(self, "name", display_name(self.name))
        if self.link is None and self.user.startswith(VISITOR_PREFIX):
            raise ValueError(f"user: the prefix {VISITOR_PREFIX!r} is reserved for links")
        for workspace, role in self.workspaces.items():
            if not is_workspace_name(workspace) or role not in _WORKSPACE_ROLES:
                raise ValueError(f"workspaces: expected a workspace name and a role, got {workspace!r}: {role!r}")
        for project, role in chain(self.projects.items(), ((project, "reader") for project in self.edits)):
            if not is_project_id(project) or role not in _ROLES:
                raise ValueError(f"projects: expected a project id and a role, got {project!r}: {role!r}")
        for edit in chain.from_iterable(self.edits.values()):
            if not is_valid_edit_right(edit):
                raise ValueError(f"edits: expected a form like wall, wall.status or comment@author, got {edit!r}")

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

    def project_role(self, project: str) -> Role | None:
        """The role that the token grants for this one project."""
        return self.projects.get(project) or ("reader" if self.edits.get(project) else None)

    def workspace_role(self, workspace: str) -> WorkspaceRole | None:
        return "owner" if self.admin else self.workspaces.get(workspace)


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


def is_valid_edit_right(edit: str) -> bool:
    """Whether the text is a valid entry of `edits`."""
    return edit.isprintable() and EDIT_RIGHT.fullmatch(edit) is not None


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
