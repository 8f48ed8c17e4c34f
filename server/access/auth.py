"""Identities and roles (SPEC P). `service/permissions.py` says what each role allows.

Identities come from access tokens (`access/tokens.py`) or from the authentication of an application that embeds the
server.
"""

from __future__ import annotations

import re
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import lru_cache
from itertools import chain
from typing import Literal

from msgspec import Struct
from starlette.requests import HTTPConnection

from ..common.names import folded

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
    may edit nevertheless, for projects named in the same way; see `sync/mutations/edit_rights.py`.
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

    @property
    def is_expired(self) -> bool:
        return self.expires is not None and time.time() > self.expires + LEEWAY_SECONDS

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
