"""Members and links of a project. A change takes effect on all open connections and all nodes within a second."""

from __future__ import annotations

import json
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from ....access.roles import name_or_rules, read_role_text
from ....catalog.catalog_records import LinkRecord, MemberRecord
from ....service.permissions import ProjectAction
from ..api_route import PROJECT, ProjectCall, RouteList
from ..request_body import NonNegative

#: The users of some identity providers contain slashes.
MEMBER = "/members/{user:path}"
#: The name of a role, or its rules.
Role = str | dict[str, Any]
routes = RouteList()


def _role_and_parameters(text: str) -> tuple[Role, dict[str, Any]]:
    role = read_role_text(text)
    return name_or_rules(role), json.loads(role.parameters)


class MemberInfo(Struct):
    """`name`: for display. `created`: when `by` gave the role, in milliseconds since 1970."""

    user: str
    name: str | None
    role: Role
    parameters: dict[str, Any]
    created: int
    by: str

    @staticmethod
    def of(member: MemberRecord) -> MemberInfo:
        return MemberInfo(member.user, member.name, *_role_and_parameters(member.role), member.created, member.by)


class MemberList(Struct):
    members: list[MemberInfo]


class MemberUpdate(Struct, forbid_unknown_fields=True):
    """`role`: reader, editor, owner, a role of the contract, or the rules of one. `parameters`: the values of those
    that its conditions use. `name`: for display in the list of members."""

    role: Role
    parameters: dict[str, Any] = {}
    name: str | None = None


class LinkInfo(Struct):
    """`created`, `expires`: milliseconds since 1970."""

    id: str
    role: Role
    parameters: dict[str, Any]
    created: int
    by: str
    expires: int | None

    @staticmethod
    def of(link: LinkRecord) -> LinkInfo:
        return LinkInfo(link.id, *_role_and_parameters(link.role), link.created, link.by, link.expires)


class CreatedLink(LinkInfo):
    """Use `token` like any bearer token. The server does not store it, so you get it only once."""

    token: str


class LinkList(Struct):
    links: list[LinkInfo]


class NewLink(Struct, forbid_unknown_fields=True):
    """`role`, `parameters`: as for a member, but never owner. `expires`: milliseconds since 1970; without it, the link
    works until you revoke it."""

    role: Role
    parameters: dict[str, Any] = {}
    expires: NonNegative | None = None


@routes.get(PROJECT + "/members", ProjectAction.SHARE)
async def list_members(call: ProjectCall) -> MemberList:
    """List the members of a project.

    Users whose token grants the project or its workspace have access too.
    """
    return MemberList([MemberInfo.of(member) for member in await call.sharing.members()])


@routes.put(PROJECT + MEMBER, ProjectAction.SHARE)
async def put_member(call: ProjectCall, body: MemberUpdate) -> MemberInfo:
    """Add a member, or change their role.

    The links that they created are revoked if those give more than the new role.
    """
    user = call.request.path_params["user"]
    return MemberInfo.of(await call.sharing.put_member(user, body.role, body.parameters, body.name))


@routes.delete(PROJECT + MEMBER, ProjectAction.VIEW)
async def remove_member(call: ProjectCall) -> None:
    """Remove a member, and revoke the links that they created.

    You need the role owner, except to leave the project yourself.
    """
    await call.sharing.remove_member(call.request.path_params["user"])


@routes.get(PROJECT + "/links", ProjectAction.SHARE)
async def list_links(call: ProjectCall) -> LinkList:
    """List the links of a project, without their tokens."""
    return LinkList([LinkInfo.of(link) for link in await call.sharing.links()])


@routes.post(PROJECT + "/links", ProjectAction.SHARE)
async def create_link(call: ProjectCall, body: NewLink) -> CreatedLink:
    """Create a link: a token that opens this project only."""
    link, token = await call.sharing.create_link(body.role, body.parameters, body.expires)
    call.created(f"/v1/projects/{link.project}/links/{link.id}")
    return CreatedLink(**asdict(LinkInfo.of(link)), token=token)


@routes.delete(PROJECT + "/links/{link}", ProjectAction.SHARE)
async def revoke_link(call: ProjectCall) -> None:
    """Revoke a link."""
    await call.sharing.revoke_link(call.request.path_params["link"])
