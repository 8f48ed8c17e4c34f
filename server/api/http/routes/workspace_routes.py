"""Workspaces: the projects of one customer, team or person. `project_routes.py` lists and creates their projects."""

from __future__ import annotations

from typing import Annotated, Any

from msgspec import UNSET, Meta, Struct, UnsetType
from msgspec.structs import asdict

from ....catalog.quotas.workspace_quotas import Quotas
from ....service.permissions import ServerAction, WorkspaceAction, role_name_in
from ....service.workspace_access import WorkspaceAccess, WorkspaceUsage
from ....shards.slot_coverage import Missing
from ..api_route import WORKSPACE, RouteCall, RouteList, WorkspaceCall
from ..request_body import NonNegative, PageSize
from .sharing_routes import MEMBER

routes = RouteList()


class WorkspaceQuery(Struct):
    """`after`: the `next` of the previous page."""

    limit: PageSize = 100
    after: str = ""


class ListedWorkspace(Struct):
    name: str
    role: str | None


class WorkspaceList(Struct, omit_defaults=True):
    """`next`: null on the last page. `missing`: present if the page may lack workspaces of some shards."""

    workspaces: list[ListedWorkspace]
    next: str | None
    missing: Missing | None = None


class WorkspaceInfo(Struct):
    """`retention_days`: older history is dropped; null keeps all of it."""

    name: str
    retention_days: float | None
    usage: WorkspaceUsage
    quotas: Quotas

    @staticmethod
    async def of(workspace: WorkspaceAccess) -> WorkspaceInfo:
        retention_days = workspace.settings().retention_days
        return WorkspaceInfo(workspace.name, retention_days, await workspace.usage(), workspace.quotas())


class QuotaUpdate(Struct, forbid_unknown_fields=True):
    """Null resets a quota to the server's default."""

    projects: NonNegative | UnsetType | None = UNSET
    bytes: NonNegative | UnsetType | None = UNSET
    open_projects: NonNegative | UnsetType | None = UNSET
    connections: NonNegative | UnsetType | None = UNSET


class WorkspaceUpdate(Struct, forbid_unknown_fields=True):
    retention_days: Annotated[float, Meta(gt=0, le=36_500)] | UnsetType | None = UNSET
    quotas: QuotaUpdate | UnsetType | None = UNSET

    async def apply(self, workspace: WorkspaceAccess) -> None:
        settings: dict[str, Any] = asdict(self)
        if (quotas := settings.pop("quotas")) is not UNSET:
            settings |= {f"quota_{name}": quotas and getattr(quotas, name) for name in QuotaUpdate.__struct_fields__}
        await workspace.update(**{name: value for name, value in settings.items() if value is not UNSET})


@routes.get("/v1/workspaces", ServerAction.LIST)
async def list_workspaces(call: RouteCall, query: WorkspaceQuery) -> WorkspaceList:
    """List the workspaces in your token, or all if you are the operator."""
    names, missing = await call.catalog.workspaces(query.after, query.limit + 1)
    page = [ListedWorkspace(name, role_name_in(call.identity, name)) for name in names[: query.limit]]
    return WorkspaceList(page, page[-1].name if len(names) > len(page) else None, missing)


@routes.get(WORKSPACE, WorkspaceAction.MANAGE)
async def get_workspace(call: WorkspaceCall) -> WorkspaceInfo:
    """Get the settings, the usage and the quotas of a workspace."""
    return await WorkspaceInfo.of(call.workspace)


@routes.patch(WORKSPACE, WorkspaceAction.MANAGE)
async def update_workspace(call: WorkspaceCall, body: WorkspaceUpdate) -> WorkspaceInfo:
    """Change the settings of a workspace.

    Only the operator can change `quotas`. Null resets all of them to the server's defaults.
    """
    await body.apply(call.workspace)
    return await get_workspace(call)


@routes.delete(WORKSPACE, WorkspaceAction.DELETE)
async def delete_workspace(call: WorkspaceCall) -> None:
    """Delete a workspace with its projects, members, links, imports, webhooks and settings.

    The deletion continues if you disconnect. If it takes more than 20 seconds, the answer is `unavailable`; repeat the
    request to wait longer. No project can be created in the workspace until it is gone.
    """
    await call.workspace.delete()


@routes.delete(WORKSPACE + MEMBER, WorkspaceAction.MANAGE)
async def remove_workspace_member(call: WorkspaceCall) -> None:
    """Remove a user from all projects of a workspace, with the links and webhooks that they created.

    What their token grants lasts until it expires.
    """
    await call.workspace.remove_member(call.request.path_params["user"])
