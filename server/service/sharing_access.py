"""One caller's access to the members and links of a project."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

from ..access.auth import MAX_USER_CHARACTERS, display_name, is_valid_user
from ..access.links import new_link_token, parse_link_token
from ..access.roles import granted_role, role_text
from ..catalog.catalog_records import LinkRecord, MemberRecord, now
from ..catalog.grant_registry import member_id
from ..common.errors import BadRequest, Conflict, NotFound
from .permissions import ProjectAction
from .project_access import ProjectAccess

logger = logging.getLogger(__name__)


class SharingAccess:
    """Denied actions raise as `ProjectAccess.require`."""

    def __init__(self, access: ProjectAccess) -> None:
        self._access = access
        self._catalog = access.services.catalog
        self._grants = access.services.catalog.grants
        self._limits = access.services.limits
        self._user = access.identity.user

    async def members(self) -> list[MemberRecord]:
        self._access.require(ProjectAction.SHARE)
        return await self._grants.members(self._access.id)

    async def put_member(
        self, user: str, role: str | Mapping[str, Any], parameters: Mapping[str, Any], name: str | None
    ) -> MemberRecord:
        """Add a member, or change their role. Raises BadRequest, and Conflict if the project has too many."""
        if not is_valid_user(user):
            raise BadRequest(f"user: expected the `sub` of a token, with 1 to {MAX_USER_CHARACTERS} characters")
        access = self._access
        stored = await self._checked_role(role, parameters)
        async with self._changing(ProjectAction.SHARE):
            is_new = self._grants.member(access.id, member_id(user)) is None
            if is_new and len(await self._grants.members(access.id)) >= self._limits.members:
                raise Conflict(
                    f"a project can have {self._limits.members:,} members; remove some, or grant its workspace"
                )
            self._catalog.quotas.count_change(access.record.workspace)
            member = await self._grants.put_member(access.record, user, stored, display_name(name or ""), self._user)
        logger.info("member set", extra=access.log_fields(member=user, role=stored))
        return member

    async def remove_member(self, user: str) -> None:
        """Remove a member and revoke their links. Every member can remove themselves. Raises NotFound."""
        access = self._access
        async with self._changing(ProjectAction.VIEW if user == self._user else ProjectAction.SHARE):
            member = self._grants.member(access.id, member_id(user))
            if member is None:
                raise NotFound("member", user[:MAX_USER_CHARACTERS])
            await self._grants.remove_member(member, self._user)
        logger.info("member removed", extra=access.log_fields(member=user))

    async def links(self) -> list[LinkRecord]:
        self._access.require(ProjectAction.SHARE)
        return await self._grants.links(self._access.id)

    async def create_link(
        self, role: str | Mapping[str, Any], parameters: Mapping[str, Any], expires: int | None
    ) -> tuple[LinkRecord, str]:
        """Returns the link and its token, which is not stored. `expires`: milliseconds since 1970. Raises BadRequest,
        and Conflict if the project has too many links."""
        if expires is not None and expires <= now():
            raise BadRequest("expires: this time has passed; give milliseconds since 1970")
        if role == "owner":
            raise BadRequest("role: a link cannot have the role owner; add the user as a member")
        stored = await self._checked_role(role, parameters)
        access = self._access
        token = new_link_token(access.id)
        link = LinkRecord(
            access.id, parse_link_token(token).link, access.record.workspace, stored, now(), self._user, expires
        )
        async with self._changing(ProjectAction.SHARE):
            if len(await self._grants.links(access.id)) >= self._limits.links:
                raise Conflict(f"a project can have {self._limits.links:,} links, including expired ones; revoke some")
            self._catalog.quotas.count_change(link.workspace)
            await self._grants.add_link(link)
        logger.info("link created", extra=access.log_fields(link=link.id, role=stored))
        return link, token

    async def revoke_link(self, id: str) -> None:
        """Raises NotFound."""
        access = self._access
        async with self._changing(ProjectAction.SHARE):
            link = self._grants.link(access.id, id[:64])
            if link is None:
                raise NotFound("link", id[:64])
            await self._grants.remove_link(link, self._user)
        logger.info("link revoked", extra=access.log_fields(link=id))

    async def _checked_role(self, role: str | Mapping[str, Any], parameters: Mapping[str, Any]) -> str:
        """A role as it is stored. Raises BadRequest."""
        try:
            granted = granted_role(role, parameters)
        except ValueError as problem:
            raise BadRequest(str(problem)) from None
        await self._access.check_grantable(granted)
        return role_text(granted)

    @asynccontextmanager
    async def _changing(self, action: ProjectAction) -> AsyncIterator[None]:
        """Check an action under the lock, so that an owner who is being removed cannot grant anything meanwhile."""
        async with self._catalog.workspaces.lock(self._access.record.workspace):
            self._access.require(action)
            yield
