"""The lists of workspaces and of imports on all shards."""

from __future__ import annotations

from typing import ClassVar

from ...access.auth import Identity
from ...common.slots import slot_of_id
from ...shards.shard_client import ShardMessage
from ...shards.slot_coverage import Missing
from ...transfer.import_service import Import
from ..services import Services
from .list_parts import ListPart, answer_with_part, gather_parts


class ListWorkspaces(ShardMessage[ListPart[str]], frozen=True):
    identity: Identity
    after: str
    limit: int


class ListImports(ShardMessage[ListPart[Import]], frozen=True):
    needs_leader: ClassVar[bool] = True
    identity: Identity


async def list_workspaces(services: Services, message: ListWorkspaces) -> tuple[list[str], Missing | None]:
    parts, missing = await gather_parts(services, message, lambda: _read_workspaces(services, message))
    return sorted({name for part in parts.values() for name in part.items})[: message.limit], missing


async def answer_workspaces(services: Services, message: ListWorkspaces) -> ListPart[str]:
    return await answer_with_part(services, message.identity, lambda: _read_workspaces(services, message))


async def _read_workspaces(services: Services, message: ListWorkspaces) -> tuple[list[str], bool]:
    names = [record.name for record in services.catalog.workspaces.page(message.after, message.limit)]
    return names, len(names) == message.limit


async def list_imports(services: Services, message: ListImports) -> tuple[list[Import], Missing | None]:
    """Oldest first."""
    parts, missing = await gather_parts(services, message, lambda: _read_imports(services, message))
    found = {each.id: each for part in parts.values() for each in part.items}
    return sorted(found.values(), key=lambda each: (each.created, each.id)), missing


async def answer_imports(services: Services, message: ListImports) -> ListPart[Import]:
    return await answer_with_part(services, message.identity, lambda: _read_imports(services, message))


async def _read_imports(services: Services, message: ListImports) -> tuple[list[Import], bool]:
    slots = services.catalog.slots
    return [each for each in services.imports.list(message.identity.user) if slots.owns(slot_of_id(each.id))], False
