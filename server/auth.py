"""Identities, roles and access checks (SPEC P).

Identities come from access tokens (`tokens.py`) or from the authentication of an application that embeds the server.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping
from functools import lru_cache
from itertools import chain
from typing import Literal, Protocol

from msgspec import Struct
from starlette.requests import HTTPConnection

from .errors import Forbidden, NotFound, Unauthenticated
from .names import folded

Role = Literal["reader", "editor", "owner"]
RANK: Mapping[str | None, int] = {None: 0, "reader": 1, "editor": 2, "owner": 3}
ANONYMOUS = "anonymous"
#: A path, optionally followed by `@` and the property that holds the owner of a row.
EDIT_RIGHT = re.compile(r"[^@]+(@[^@.]+)?")
#: Tolerance for clock differences in seconds: identities stay valid for this long after they expire.
LEEWAY_SECONDS = 30


class Identity(Struct, frozen=True):
    """A user, their roles by project, and the expiry time (Unix time in seconds).

    A grant names a project by id, by name, or by a name pattern (`team-*`); see `covers`. `edits` lists what a reader
    may edit nevertheless, for projects named in the same way; see `sync/edit_rights.py`.
    """

    user: str
    grants: tuple[tuple[str, Role], ...]
    expires: float | None = None
    edits: tuple[tuple[str, tuple[str, ...]], ...] = ()

    def __post_init__(self) -> None:
        for edit in chain.from_iterable(paths for _, paths in self.edits):
            if not is_valid_edit_right(edit):
                raise ValueError(f"edits: expected a form like wall, wall.status or comment@author, got {edit!r}")

    @property
    def anonymous(self) -> bool:
        return self.user == ANONYMOUS

    def role(self, name: str, id: str | None = None) -> Role | None:
        """The strongest role for a project. `id` is None for a project that does not exist yet."""
        return _role(self, name, id)

    def may_edit(self, name: str, id: str | None = None) -> tuple[str, ...]:
        """What the user may edit in a project despite being a reader."""
        matching = (paths for grant, paths in self.edits if covers(grant, name, id))
        return tuple(dict.fromkeys(chain.from_iterable(matching)))

    def role_everywhere(self) -> Role | None:
        """The role for things that belong to no single project, such as contracts."""
        return max((role for pattern, role in self.grants if pattern == "*"), key=RANK.__getitem__, default=None)


@lru_cache(4096)
def _role(identity: Identity, name: str, id: str | None) -> Role | None:
    roles = [role for grant, role in identity.grants if covers(grant, name, id)]
    if roles:
        return max(roles, key=RANK.__getitem__)
    return "reader" if identity.may_edit(name, id) else None


def is_valid_edit_right(edit: str) -> bool:
    """Whether the text is a valid entry of `edits`."""
    return edit.isprintable() and EDIT_RIGHT.fullmatch(edit) is not None


#: A custom authentication function: takes the bearer token (or None) and the request, returns None for unknown users.
Authenticate = Callable[[str | None, HTTPConnection], Awaitable[Identity | None]]
LOCAL = Identity("local", (("*", "owner"),))
ANONYMOUS_IDENTITY = Identity(ANONYMOUS, ())


async def local(token: str | None, connection: HTTPConnection) -> Identity | None:
    """Authentication is disabled: every client on the loopback address has owner access."""
    return LOCAL


def rate_limit_key(identity: Identity, connection: HTTPConnection) -> str:
    """The name under which limits count a client: its user, or its address if it has no token."""
    address = connection.client.host if connection.client is not None else ""
    return f"address {address}" if identity.anonymous else f"user {identity.user}"


class NamedProject(Protocol):
    """The properties of a project that access checks need."""

    @property
    def id(self) -> str: ...
    @property
    def name(self) -> str: ...
    @property
    def public(self) -> bool: ...


class Authorizer:
    """Checks access to projects. `public`: patterns of projects that anyone can read."""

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

    def role(self, identity: Identity, project: NamedProject) -> Role | None:
        public_role: Role | None = "reader" if project.public else self._public.role(project.name, project.id)
        return max(identity.role(project.name, project.id), public_role, key=RANK.__getitem__)

    def edits(self, identity: Identity, project: NamedProject) -> tuple[str, ...]:
        """What a reader may edit in a project."""
        return identity.may_edit(project.name, project.id)

    def require_project_role(self, identity: Identity, project: NamedProject, needed: Role) -> Role:
        """The user's role for a project. Raises Forbidden, Unauthenticated, and NotFound for projects that the user
        may not read, as if they did not exist."""
        role = self.role(identity, project)
        if role is None:
            raise Unauthenticated if identity.anonymous else NotFound("project", project.id)
        if RANK[role] < RANK[needed]:
            raise Unauthenticated if identity.anonymous else Forbidden(needed, role)
        return role

    def require_user(self, identity: Identity) -> None:
        """Requires any valid token. Raises Unauthenticated."""
        if identity.anonymous:
            raise Unauthenticated

    def require_role(self, identity: Identity, needed: Role, name: str | None = None, id: str | None = None) -> None:
        """Requires a role for a project with this name, or (None) for things that belong to no project. `id`: of an
        existing project. Raises Forbidden, Unauthenticated."""
        role = identity.role_everywhere() if name is None else identity.role(name, id)
        if RANK[role] < RANK[needed]:
            raise Unauthenticated if identity.anonymous else Forbidden(needed, role)


def covers(grant: str, name: str, id: str | None) -> bool:
    """Whether a grant applies to a project. Ids must match completely: they are random, so patterns must not match
    them."""
    return grant == id or matches(grant, name)


def matches(pattern: str, name: str) -> bool:
    """Whether a name matches a pattern, in which `*` stands for any characters. Names that the catalog treats as equal
    (`names.folded`) match equally."""
    first, *rest = map(folded, pattern.split("*"))
    name = folded(name)
    if not rest:
        return first == name
    if not name.startswith(first):
        return False
    position = len(first)
    for part in rest[:-1]:
        found = name.find(part, position)
        if found < 0:
            return False
        position = found + len(part)
    return len(name) - position >= len(rest[-1]) and name.endswith(rest[-1])
