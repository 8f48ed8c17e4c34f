"""The server's API for the application that embeds it, without a socket (SPEC W14; docs/embedding.md).

Like the routes, it only translates to the service layer. Everything runs on the event loop of the running server.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from functools import partial
from os import PathLike
from pathlib import Path
from typing import Any

import msgspec
from msgspec import UNSET, Struct, UnsetType
from msgspec.structs import asdict

from ..access.auth import Identity
from ..assets.asset_pruning import KEEP_DAYS
from ..catalog.catalog_records import ProjectSettings, encode_meta
from ..catalog.project_index import PageRequest, ProjectOrder
from ..cluster import mutation_codec
from ..common.errors import BadRequest, Conflict, NotFound, Rejected, Unavailable
from ..common.model import Commit, Outcome, Rejection, Result, Statement
from ..common.names import DEFAULT_WORKSPACE, is_project_id, split_project_name
from ..project.sql.project_sql import StatementRejected
from ..schema.contract_inference import empty_contract
from ..service.asset_access import AssetAccess, AssetInfo, AssetPage, PrunedAssets
from ..service.catalog_access import CatalogAccess
from ..service.feed_access import FeedAccess
from ..service.permissions import ProjectAction
from ..service.project_access import ProjectAccess
from ..service.services import Services
from ..service.sharing_access import SharingAccess
from ..service.spanning.list_parts import repeat_after_move
from ..service.spanning.project_copies import ForkOrigin
from ..service.spanning.project_lists import find_listed
from ..service.sql_access import SqlAccess
from ..service.webhook_access import WebhookAccess
from ..service.workspace_access import WorkspaceAccess
from ..shards.shard_client import ShardMessage
from ..shards.slot_coverage import Missing
from ..sync.wire_format import decode_commit, decode_push
from ..transfer.assets.asset_transfer import AddedAsset, asset_id, no_progress
from ..transfer.assets.local_asset import AssetProgress
from ..webhooks.webhook_events import EVENT_TYPES, EventType
from ..webhooks.webhook_sender import DeliveryResult
from .embedded_assets import EmbeddedTransfer
from .embedded_forwarding import mutating_on_shard, on_leader, on_shard, slot_of_project
from .http.request_body import NonNegative, PageSize
from .http.routes.project_routes import ProjectDetails
from .http.routes.sharing_routes import CreatedLink, LinkInfo, MemberInfo, Role
from .http.routes.webhook_routes import CreatedWebhook, WebhookInfo
from .http.routes.workspace_routes import WorkspaceInfo, WorkspaceUpdate

APPLICATION = Identity("application", admin=True)


class ProjectDetailsPage(Struct, frozen=True):
    """`next`: the `after` of the next page; None on the last one. `missing`: the shards whose projects it may lack."""

    projects: list[ProjectDetails]
    next: str | None
    missing: Missing | None = None


class FetchProjectDetails(ShardMessage[list[bytes]], frozen=True):
    identity: Identity
    ids: list[str]


async def details_for_shard(services: Services, message: FetchProjectDetails) -> list[bytes]:
    return list(map(msgspec.json.encode, await _details(await find_listed(services, message.identity, message.ids))))


async def _details(projects: list[ProjectAccess]) -> list[ProjectDetails]:
    return [ProjectDetails.of(each) for each in projects]


class OnAnotherShard(Conflict):
    def __init__(self, project: str) -> None:
        self.message = (
            f"project {project!r} is on another shard, and feeds and files are not passed on between shards. Use the "
            "Python driver with the address of a router, or do this on the shard where `is_here` is true"
        )


class EmbeddedApi:
    """What one identity can do. `project` is an id, a name in the workspace `default`, or `workspace/name`.

    Methods raise the errors of `sharelite.common.errors`: NotFound also for a project that the identity cannot see,
    Forbidden, BadRequest, and Unavailable while the server is not running.
    """

    def __init__(self, running_services: Callable[[], Services], identity: Identity) -> None:
        self._running_services = running_services
        self.identity = identity

    @property
    def services(self) -> Services:
        return self._running_services()

    def is_here(self, project: str) -> bool:
        """Whether a project is on this shard now, or would be. Always true for a server without shards."""
        return self.services.catalog.slots.owns(slot_of_project(project))

    def _require_here(self, project: str) -> None:
        if not self.is_here(project):
            raise OnAnotherShard(project)

    # Projects

    @on_leader
    async def create_project(
        self,
        workspace: str = DEFAULT_WORKSPACE,
        *,
        title: str = "",
        name: str | None = None,
        meta: dict[str, Any] | None = None,
        public: bool | str = False,
        contract: str | dict[str, Any] | None = None,
        origin: str | None = None,
        version: NonNegative | str | None = None,
        request_id: str | None = None,
    ) -> ProjectDetails:
        """Create a project from a contract or its name, or copy the project `origin` at a `version`. A call that is
        repeated with the same `request_id` returns the project of the first one. Raises AlreadyExists, Rejected,
        ContractInvalid."""
        if origin is None and version is not None:
            raise BadRequest("version: this is the version to copy, so `origin` is needed too")
        settings = ProjectSettings(name, title=title, meta=encode_meta(meta or {}), public=public, request=request_id)
        source = None
        if origin is not None:
            if (original := await self.find_project(origin)) is None:
                raise NotFound("project", origin)
            source = ForkOrigin(original.id, version)
        document = empty_contract() if contract is None else contract
        return ProjectDetails.of(await self._workspace(workspace).create(settings, document, source))

    @on_shard
    async def list_projects(
        self,
        workspace: str | None = None,
        *,
        limit: int = 100,
        after: str | None = None,
        search: str = "",
        sort: ProjectOrder = "created",
    ) -> ProjectDetailsPage:
        """One page of the projects in a workspace, or in all. `search`: a part of the title, in any case."""
        page = PageRequest(_checked("limit", limit, PageSize), after, search, _checked("sort", sort, ProjectOrder))
        place = self._catalog() if workspace is None else self._workspace(workspace)
        ask = partial(FetchProjectDetails, self._caller())

        async def read() -> ProjectDetailsPage:
            listing = await place.projects(page)
            projects, missing = await listing.describe(self.services, ProjectDetails, _details, ask)
            return ProjectDetailsPage(projects, listing.next, missing)

        return await (repeat_after_move(read) if workspace is None else read())

    @on_shard
    async def find_project(self, project: str) -> ProjectDetails | None:
        """None if there is no such project."""
        try:
            return ProjectDetails.of(await self._project(project))
        except NotFound:
            return None

    @on_leader
    async def update_project(
        self,
        project: str,
        *,
        title: str | UnsetType = UNSET,
        name: str | UnsetType | None = UNSET,
        meta: dict[str, Any] | UnsetType = UNSET,
        public: bool | str | UnsetType = UNSET,
    ) -> ProjectDetails:
        """Change what is given. `meta` replaces all metadata, and `name=None` removes the name. Raises AlreadyExists,
        Rejected."""
        given = {"title": title, "name": name, "meta": UNSET if meta is UNSET else encode_meta(meta), "public": public}
        access = await self._project(project)
        await access.update(**{field: value for field, value in given.items() if value is not UNSET})
        return ProjectDetails.of(access)

    @on_leader
    async def delete_project(self, project: str) -> None:
        await (await self._project(project)).delete()

    # Rows

    async def feed(self, project: str, after: int | None = None) -> AsyncGenerator[Commit]:
        """See `Sharelite.feed`."""
        self._require_here(project)
        async with aclosing(FeedAccess(await self._project(project)).follow(after)) as commits:
            async for commit in commits:
                yield decode_commit(commit.json)

    async def sql(
        self, project: str, *statements: str | Statement, tag: str | None = None
    ) -> tuple[int, tuple[Result, ...]]:
        """See `Sharelite.sql`."""
        run = tuple([Statement(each) if isinstance(each, str) else each for each in statements])
        if self.is_here(project):
            return await SqlAccess(await self._project(project)).run_for_values(run, tag)
        outcome: Outcome = mutation_codec.decode(await self._run_encoded_sql(project, mutation_codec.encode(run), tag))
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        return outcome.version, outcome.results or ()

    @mutating_on_shard
    async def _run_encoded_sql(self, project: str, statements: bytes, tag: str | None) -> bytes:
        """JSON cannot carry all values of SQL."""
        sql = SqlAccess(await self._project(project))
        try:
            version, results = await sql.run_for_values(mutation_codec.decode(statements), tag)
        except StatementRejected as rejected:
            rejection = Rejection(rejected.code, rejected.message, rejected.errors)
            return mutation_codec.encode(Outcome("rejected", rejected.version, rejection))
        return mutation_codec.encode(Outcome("committed", version, results=results))

    @mutating_on_shard
    async def call(
        self, project: str, function: str, args: Mapping[str, Any] | None = None, *, tag: str | None = None
    ) -> int:
        """Run a server function as one mutation, and return the version after it. Raises Rejected, NotProcessed."""
        push = msgspec.json.encode({"call": function, "args": dict(args or {}), "tag": tag})
        access = await self._project(project)
        outcome = await access.mutate(decode_push(push, self.identity.user, self.identity.name))
        if outcome.rejection is not None:
            raise Rejected(outcome.rejection.code, outcome.rejection.message, outcome.rejection.errors)
        return outcome.version

    # Assets

    async def add_asset(
        self, project: str, source: str | PathLike[str], *, progress: AssetProgress = no_progress
    ) -> AddedAsset:
        """Upload a file, or all files in a folder as one asset. After an interruption, call it again: it stores only
        what is missing. `progress` is called on the event loop. Raises AssetInvalid, TooLarge, OverQuota, OSError."""
        return await (await self._transfer(project, ProjectAction.ADD_ASSETS, progress)).add(Path(source))

    async def download_asset(
        self, project: str, asset: str, folder: str | PathLike[str], *, progress: AssetProgress = no_progress
    ) -> list[Path]:
        """Write the files of an asset (an id or a reference) into a folder, checked against its id. Existing files
        are never replaced. Raises AssetInvalid, Conflict if it is not completely uploaded, OSError."""
        transfer = await self._transfer(project, ProjectAction.VIEW_ASSETS, progress)
        return await transfer.download(asset_id(asset), Path(folder))

    @on_shard
    async def get_asset(self, project: str, asset: str) -> AssetInfo:
        """`url` is relative to where the server is mounted."""
        return await (await self._assets(project)).get(asset_id(asset), lambda _: None)

    @on_shard
    async def list_assets(self, project: str, *, limit: int = 100, after: str = "") -> AssetPage:
        return await (await self._assets(project)).page(after, _checked("limit", limit, PageSize))

    @on_leader
    async def remove_asset(self, project: str, asset: str) -> None:
        """Remove an asset from all versions of the project. Rows that refer to it stay, and forks keep it."""
        await (await self._assets(project)).remove(asset_id(asset))

    @on_leader
    async def prune_assets(
        self,
        project: str,
        *,
        before: NonNegative | str | None = None,
        keep_days: NonNegative = KEEP_DAYS,
        dry_run: bool = False,
    ) -> PrunedAssets:
        """Remove the assets that no kept version refers to and that are older than `keep_days`. With `before`, a
        version or its name, earlier versions count only if they have a name."""
        return await (await self._assets(project)).prune(before, keep_days, dry_run)

    @on_leader
    async def _put_asset_manifest(self, project: str, id: str, manifest: bytes) -> list[int]:
        return await (await self._assets(project)).begin_upload(id, manifest)

    async def _transfer(self, project: str, action: ProjectAction, progress: AssetProgress) -> EmbeddedTransfer:
        self._require_here(project)
        access = await self._project(project)
        access.require(action)  # before gigabytes are read
        put_manifest = partial(self._put_asset_manifest, access.id)
        return EmbeddedTransfer(partial(self._project, access.id), put_manifest, f"user {self.identity.user}", progress)

    async def _assets(self, project: str) -> AssetAccess:
        return AssetAccess(await self._project(project))

    # Members and links

    @on_shard
    async def list_members(self, project: str) -> list[MemberInfo]:
        return [MemberInfo.of(member) for member in await (await self._sharing(project)).members()]

    @on_leader
    async def put_member(
        self, project: str, user: str, role: Role, name: str | None = None, parameters: dict[str, Any] | None = None
    ) -> MemberInfo:
        """Add a member, or change their role. `name`: for display. Raises Conflict if the project has too many."""
        return MemberInfo.of(await (await self._sharing(project)).put_member(user, role, parameters or {}, name))

    @on_leader
    async def remove_member(self, project: str, user: str) -> None:
        """Remove a member, and revoke the links that they created."""
        await (await self._sharing(project)).remove_member(user)

    @on_shard
    async def list_links(self, project: str) -> list[LinkInfo]:
        return [LinkInfo.of(link) for link in await (await self._sharing(project)).links()]

    @on_leader
    async def create_link(
        self, project: str, role: Role, expires: NonNegative | None = None, parameters: dict[str, Any] | None = None
    ) -> CreatedLink:
        """`expires`: milliseconds since 1970. Raises Conflict if the project has too many."""
        link, token = await (await self._sharing(project)).create_link(role, parameters or {}, expires)
        return CreatedLink(**asdict(LinkInfo.of(link)), token=token)

    @on_leader
    async def revoke_link(self, project: str, link: str) -> None:
        await (await self._sharing(project)).revoke_link(link)

    # Workspaces

    async def list_workspaces(self, *, limit: int = 100, after: str = "") -> list[str]:
        """The next names, in order. Raises Unavailable if a shard does not answer."""
        names, missing = await self._catalog().workspaces(after, _checked("limit", limit, PageSize))
        if missing is not None:
            raise Unavailable(missing.message)
        return names

    @on_shard
    async def get_workspace(self, workspace: str) -> WorkspaceInfo:
        return await WorkspaceInfo.of(self._workspace(workspace))

    @on_leader
    async def update_workspace(self, workspace: str, settings: dict[str, Any]) -> WorkspaceInfo:
        """`settings`: as in `PATCH /v1/workspaces/{workspace}`. This creates the workspace if necessary."""
        update: WorkspaceUpdate = _checked("settings", settings, WorkspaceUpdate)
        await update.apply(self._workspace(workspace))
        return await self.get_workspace(workspace)

    @on_leader
    async def remove_from_workspace(self, workspace: str, user: str) -> None:
        """Like `remove_member`, for all projects of a workspace. It also removes the webhooks that they added."""
        await self._workspace(workspace).remove_member(user)

    @on_leader
    async def delete_workspace(self, workspace: str) -> None:
        """Raises Unavailable if it takes long. The deletion then continues; call this again to wait for it."""
        await self._workspace(workspace).delete()

    # Webhooks

    @on_shard
    async def list_webhooks(self, workspace: str) -> list[WebhookInfo]:
        return [WebhookInfo.of(*each) for each in await WebhookAccess(self._workspace(workspace)).webhooks()]

    @on_leader
    async def add_webhook(
        self, workspace: str, url: str, events: tuple[EventType, ...] = EVENT_TYPES
    ) -> CreatedWebhook:
        """Raises Conflict if the workspace has too many."""
        webhook = await WebhookAccess(self._workspace(workspace)).add(url, events)
        return CreatedWebhook(**asdict(WebhookInfo.of(webhook, 0)), secret=webhook.secret)

    @on_leader
    async def test_webhook(self, workspace: str, webhook: str) -> DeliveryResult:
        return await WebhookAccess(self._workspace(workspace)).test(webhook)

    @on_leader
    async def remove_webhook(self, workspace: str, webhook: str) -> None:
        await WebhookAccess(self._workspace(workspace)).remove(webhook)

    def _caller(self) -> Identity:
        return self.services.authorizer.with_personal_workspace(self.identity)

    def _catalog(self) -> CatalogAccess:
        return CatalogAccess(self.services, self._caller())

    def _workspace(self, name: str) -> WorkspaceAccess:
        return WorkspaceAccess(self.services, self._caller(), name)

    async def _project(self, project: str) -> ProjectAccess:
        if is_project_id(project):
            return await ProjectAccess.find(self.services, self._caller(), project, ProjectAction.VIEW)
        workspace, name = split_project_name(project)
        found = await self._workspace(workspace).find_named(name)
        if found is None:
            raise NotFound("project", project)
        return found

    async def _sharing(self, project: str) -> SharingAccess:
        return SharingAccess(await self._project(project))


def _checked(name: str, value: Any, kind: Any) -> Any:
    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as problem:
        raise BadRequest(f"{name}: {problem}") from None
