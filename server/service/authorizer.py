"""Finds the identity of a caller, and the one grant that gives them a role in a project (SPEC P)."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Literal, NamedTuple

from msgspec.structs import replace
from starlette.requests import HTTPConnection

from ..access.auth import (
    ANONYMOUS_IDENTITY,
    LEEWAY_SECONDS,
    PERSONAL_PREFIX,
    Authenticate,
    Identity,
    personal_workspace,
    rate_limit_key,
)
from ..access.links import LINK_PREFIX, parse_link_token
from ..access.roles import OWNER, READER, read_role_text
from ..catalog.catalog import Catalog
from ..catalog.catalog_records import LinkRecord, MemberRecord, ProjectRecord, now
from ..catalog.grant_registry import member_id
from ..common.errors import RateLimited, Unauthenticated, Unavailable, WrongShard
from ..common.model import GrantedRole
from ..common.slots import slot_of_id
from ..config import Limits
from ..shards.shard_client import ShardMessage
from ..shards.shard_links import ShardLinks
from ..sync.sessions.rate_limit import RateLimiter
from .fair_share import FairShare


class Grant(NamedTuple):
    """A role, and where it comes from. `stamp` identifies a member or link in its current state, for signed URLs."""

    role: GrantedRole
    source: Literal["token", "member", "link", "public"]
    stamp: str = ""

    @staticmethod
    def of(record: MemberRecord | LinkRecord) -> Grant:
        source: Literal["member", "link"] = "member" if isinstance(record, MemberRecord) else "link"
        return Grant(read_role_text(record.role), source, f"{source[0]}{record.id}-{record.created}")


OWNER_BY_TOKEN = Grant(OWNER, "token")


class FetchLink(ShardMessage[LinkRecord], frozen=True):
    """To the shard of a link's project. The answer is never cached, so that revoking takes effect at once."""

    project: str
    id: str


class Authorizer:
    """With `personal_workspaces`, every user who is signed in owns a workspace of their own."""

    def __init__(
        self,
        authenticate: Authenticate,
        catalog: Catalog,
        shards: ShardLinks,
        limits: Limits,
        personal_workspaces: bool = False,
    ) -> None:
        self._authenticate = authenticate
        self._catalog = catalog
        self._grants = catalog.grants
        self._has_personal_workspaces = personal_workspaces
        self._failures = RateLimiter(limits.requests, limits.requests_burst)
        self._shards = shards
        shards.handle(FetchLink, self._answer_shard)

    async def identify(self, token: str | None, connection: HTTPConnection) -> Identity:
        """The identity behind a token, or an anonymous one if there is no token. Raises Unauthenticated for an invalid
        token, or RateLimited if its address sends too many of them. Valid tokens still work then, because many users
        may share the address of a proxy."""
        try:
            return await self._identify(token, connection)
        except Unauthenticated:
            self._count_failure(connection)
            raise

    def _count_failure(self, connection: HTTPConnection) -> None:
        if not self._failures.spend(rate_limit_key(ANONYMOUS_IDENTITY, connection), time.monotonic()):
            raise RateLimited("requests with invalid tokens", 1.0)

    async def _identify(self, token: str | None, connection: HTTPConnection) -> Identity:
        if token is not None and token.startswith(LINK_PREFIX):
            return await self._visitor(token, connection)
        identity = await self._authenticate(token, connection)
        if identity is None and token is not None:
            raise Unauthenticated
        return ANONYMOUS_IDENTITY if identity is None else self.with_personal_workspace(identity)

    def with_personal_workspace(self, identity: Identity) -> Identity:
        if (own := self.personal_workspace(identity)) is None:
            return identity
        # An application may let customers name their workspaces, and none of them must get a personal one that way.
        others = {name: role for name, role in identity.workspaces.items() if not name.startswith(PERSONAL_PREFIX)}
        return replace(identity, workspaces={**others, own: "owner"})

    def personal_workspace(self, identity: Identity) -> str | None:
        return personal_workspace(identity.user) if self._has_personal_workspaces and identity.is_signed_in else None

    async def _visitor(self, token: str, connection: HTTPConnection) -> Identity:
        project, id, user = parse_link_token(token)
        with suppress(Unavailable):  # `look_up` reopens the catalog
            if self._valid_link(project, id) is None:
                self._count_failure(connection)  # pays in advance for asking the leader, or another shard
        try:
            link = await self._find_link(FetchLink(project, id))
        except WrongShard:
            quota = self._shards.quota_of(rate_limit_key(ANONYMOUS_IDENTITY, connection))
            if quota.locked():  # nothing else limits how many would wait, because the caller is still unknown
                raise RateLimited("requests at once with links of other shards", 1.0) from None
            async with quota:
                link = await self._shards.request_owner(slot_of_id(project), FetchLink(project, id))
        expires = None if link.expires is None else link.expires / 1000 - LEEWAY_SECONDS  # it is this server's time
        return Identity(user, expires=expires, link=(project, id))

    async def _find_link(self, wanted: FetchLink) -> LinkRecord:
        """Raises Unauthenticated, WrongShard."""

        def find() -> LinkRecord | None:
            if not self._catalog.slots.owns(slot_of_id(wanted.project)):
                return None
            if (link := self._valid_link(wanted.project, wanted.id)) is None:
                raise Unauthenticated
            return link

        if (link := await self._catalog.look_up(find)) is None:
            raise WrongShard(slot_of_id(wanted.project))
        return link

    async def _answer_shard(self, wanted: FetchLink) -> LinkRecord:
        await FairShare.of_stranger(self._catalog, "links on other shards").wait_for_turn()
        return await self._find_link(wanted)

    def _valid_link(self, project: str, id: str) -> LinkRecord | None:
        link = self._grants.link(project, id)
        return link if link is not None and (link.expires is None or now() < link.expires) else None

    def grant(self, identity: Identity, project: ProjectRecord) -> Grant | None:
        """The grant that applies; None if the project is hidden from this caller.

        Grants are never combined: `owner` wins, then `editor`, then the first of member, link, the token's role for the
        project, its role for the workspace, and `public`.
        """
        roles = (identity.project_role(project.id), identity.workspace_role(project.workspace))
        if OWNER in roles:
            return OWNER_BY_TOKEN
        grants = [Grant(role, "token") for role in roles if role is not None and role.name != "member"]
        stored: MemberRecord | LinkRecord | None = None
        if identity.is_signed_in:
            stored = self._grants.member(project.id, member_id(identity.user))
        elif identity.link is not None and identity.link[0] == project.id:
            stored = self._valid_link(*identity.link)
        if stored is not None:
            grants.insert(0, Grant.of(stored))
        if project.public:
            grants.append(Grant(READER if project.public is True else GrantedRole(str(project.public)), "public"))
        return max(grants, key=lambda grant: (grant.role.name == "owner", grant.role.name == "editor"), default=None)

    def is_unchanged(self, project: str, stamp: str) -> bool:
        """Whether the member or link of a `Grant.stamp` still has that role."""
        id = stamp[1:].partition("-")[0]
        stored = self._grants.member(project, id) if stamp[0] == "m" else self._valid_link(project, id)
        return stored is not None and Grant.of(stored).stamp == stamp
