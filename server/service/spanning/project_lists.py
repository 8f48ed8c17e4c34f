"""Lists of projects, in one workspace or on all shards.

A page of all shards takes two steps. Each shard sends only the sort keys of its first projects. Then the shards whose
projects have made it onto the page describe those.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import NamedTuple, Protocol, TypeVar

import msgspec
from msgspec.structs import replace

from ...access.auth import Identity
from ...catalog.project_index import PageKey, PageRequest, ProjectSelection, encode_cursor, page_key
from ...common.slots import slot_of_id
from ...shards.shard_client import ShardMessage
from ...shards.slot_coverage import Missing, ShardProblem, find_missing, join_missing
from ..permissions import role_name_in
from ..project_access import ProjectAccess
from ..services import Services
from .list_parts import ListPart, answer_with_part, ask_for_list, gather_parts


class HasId(Protocol):
    @property
    def id(self) -> str: ...


T = TypeVar("T", bound=HasId)


class ListProjectKeys(ShardMessage[ListPart[PageKey]], frozen=True):
    identity: Identity
    page: PageRequest


class RemoteProject(NamedTuple):
    shard: int
    id: str


class ProjectListing(NamedTuple):
    """One page of a list. `next` is None on the last one."""

    projects: list[ProjectAccess | RemoteProject]
    next: str | None
    missing: Missing | None = None

    async def describe(
        self,
        services: Services,
        kind: type[T],
        describe_here: Callable[[list[ProjectAccess]], Awaitable[list[T]]],
        message_for: Callable[[list[str]], ShardMessage[list[bytes]]],
    ) -> tuple[list[T], Missing | None]:
        """The descriptions of the projects in order. `message_for` gets the ids on one other shard, whose handler uses
        `find_listed`. It answers in JSON, because metadata can have numbers that MessagePack lacks.
        Raises WrongShard."""
        here = [each for each in self.projects if isinstance(each, ProjectAccess)]
        if len(here) == len(self.projects):
            return await describe_here(here), self.missing
        ids: dict[int, list[str]] = {}
        for each in self.projects:
            if isinstance(each, RemoteProject):
                ids.setdefault(each.shard, []).append(each.id)
        problems: list[ShardProblem] = []

        async def ask(shard: int) -> list[T]:
            answer = await ask_for_list(services, shard, message_for(ids[shard]), None, problems)
            return [msgspec.json.decode(each, type=kind) for each in answer or ()]

        found = {each.id: each for part in await asyncio.gather(describe_here(here), *map(ask, ids)) for each in part}
        missing = join_missing(self.missing, find_missing((), problems))
        return [found[each.id] for each in self.projects if each.id in found], missing


async def list_in_workspace(
    services: Services, identity: Identity, workspace: str, page: PageRequest
) -> ProjectListing:
    projects, has_more = await _list_here(services, identity, workspace, page)
    return ProjectListing([*projects], encode_cursor(page_key(projects[-1].record, page.order)) if has_more else None)


async def list_everywhere(services: Services, identity: Identity, page: PageRequest) -> ProjectListing:
    here: dict[str, ProjectAccess] = {}
    message = ListProjectKeys(identity, page)
    parts, missing = await gather_parts(services, message, lambda: _read_keys(services, message, here))
    owners = {key[1]: (key, shard) for shard, part in parts.items() for key in part.items}
    merged = sorted(owners.values(), reverse=page.is_descending)[: page.limit]
    # A part can be shorter than the limit and still have more. Those may come before the later keys of other parts.
    ends = {part.items[-1][1] for part in parts.values() if part.has_more}
    end = next((index + 1 for index, (key, _) in enumerate(merged) if key[1] in ends), len(merged))
    projects = [
        here[id] if shard == services.shards.me else RemoteProject(shard, id) for (_, id), shard in merged[:end]
    ]
    has_more = bool(ends) or end < len(owners)
    return ProjectListing(projects, encode_cursor(merged[end - 1][0]) if has_more else None, missing)


async def answer_project_keys(services: Services, message: ListProjectKeys) -> ListPart[PageKey]:
    return await answer_with_part(services, message.identity, lambda: _read_keys(services, message, {}))


async def _read_keys(
    services: Services, message: ListProjectKeys, found: dict[str, ProjectAccess]
) -> tuple[list[PageKey], bool]:
    projects, has_more = await _list_here(services, message.identity, None, message.page)
    found.update({project.id: project for project in projects})
    return [page_key(project.record, message.page.order) for project in projects], has_more


async def find_listed(services: Services, identity: Identity, ids: list[str]) -> list[ProjectAccess]:
    """Those of the projects that are still in the caller's lists. Raises WrongShard."""
    catalog = services.catalog
    records = [record for id in ids if (record := catalog.projects.get_any(id)) is not None and record.state == "ready"]
    usable = await _usable([ProjectAccess(services, identity, record) for record in records])
    for id in ids:  # a project that has just left would count as unusable
        catalog.slots.require(slot_of_id(id))
    return usable


async def _list_here(
    services: Services, identity: Identity, workspace: str | None, page: PageRequest
) -> tuple[list[ProjectAccess], bool]:
    """This shard's projects for which `ProjectAccess.is_listed` holds, and whether more follow the last one."""
    selection = ProjectSelection(
        everything=identity.admin,
        workspaces=[name for name in identity.workspaces if role_name_in(identity, name) != "member"],
        ids=list(identity.projects),
        member=identity.user,
        within=workspace,
    )
    listed: list[ProjectAccess] = []
    while True:
        found = await services.catalog.projects.page(selection, page)
        projects = [ProjectAccess(services, identity, record) for record in found.records]
        usable = await _usable(projects)
        listed += usable
        # A cursor contains the title and the id of its page's last project, so the caller must be able to open that.
        if found.next is None or usable[-1:] == projects[-1:]:
            return listed, found.next is not None
        page = replace(page, limit=page.limit - len(usable), after=found.next)


async def _usable(projects: list[ProjectAccess]) -> list[ProjectAccess]:
    return [project for project in projects if project.is_listed and await project.has_usable_role()]
