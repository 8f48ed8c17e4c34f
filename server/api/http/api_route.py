"""Routes of the API: they authorize the caller, decode the request, call a handler and encode its result."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Annotated, Any, TypeVar, get_args, get_origin, get_type_hints

from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from ...access.auth import ANONYMOUS_IDENTITY, Identity, rate_limit_key
from ...common.errors import Forbidden, ShareliteError
from ...common.names import DEFAULT_WORKSPACE
from ...processes.request_threads import UsingThreads
from ...service.asset_access import AssetAccess
from ...service.catalog_access import CatalogAccess
from ...service.download_access import DownloadAccess
from ...service.fair_share import FairShare
from ...service.feed_access import FeedAccess
from ...service.history_access import HistoryAccess
from ...service.operator_access import OperatorAccess
from ...service.permissions import Action, ProjectAction, ServerAction, WorkspaceAction, require_action
from ...service.project_access import ProjectAccess
from ...service.sharing_access import SharingAccess
from ...service.sql_access import SqlAccess
from ...service.workspace_access import WorkspaceAccess
from .backend import SHARE, Backend, backend
from .error_responses import denial
from .request_body import BinaryBody, JsonBody, query, read_json
from .responses import json_response

PROJECT = "/v1/projects/{project}"
ASSET_PIECE = PROJECT + "/assets/{asset}/{piece:int}"
WORKSPACE = "/v1/workspaces/{workspace}"
SIGNED_ACTIONS = (ProjectAction.READ_SNAPSHOT, ProjectAction.READ_ASSET)
Handler = TypeVar("Handler", bound=Callable[..., Awaitable[Any]])


class RouteCall:
    """A request, with the access of its caller to the service layer."""

    def __init__(self, server: Backend, request: Request, identity: Identity) -> None:
        self.server = server
        self.request = request
        self.identity = identity
        #: Of a response with a body; otherwise it is 204.
        self.status = 200
        self.location = ""

    @property
    def catalog(self) -> CatalogAccess:
        return CatalogAccess(self.server.services, self.identity)

    @property
    def operator(self) -> OperatorAccess:
        return OperatorAccess(self.server.services, self.identity)

    @property
    def root(self) -> str:
        """The path at which the server is mounted."""
        root: str = self.request.scope.get("root_path", "")
        return root

    @property
    def shard_quota(self) -> asyncio.Semaphore:
        """See `ShardLinks.quota_of`."""
        return self.server.services.shards.quota_of(rate_limit_key(self.identity, self.request))

    async def wait_for_turn(self) -> None:
        """Let other callers go first. Call this between the parts of long work on the event loop."""
        share: FairShare = self.request.scope[SHARE]
        await share.wait_for_turn()

    def created(self, path: str) -> None:
        """Respond with the status 201 and the path of what was created."""
        self.status = 201
        self.location = self.root + path


class WorkspaceCall(RouteCall):
    """A request for the workspace in its URL, or for the default one."""

    def __init__(self, server: Backend, request: Request, identity: Identity) -> None:
        super().__init__(server, request, identity)
        name = request.path_params.get("workspace", DEFAULT_WORKSPACE)
        self.workspace = WorkspaceAccess(server.services, identity, name)


class ProjectCall(RouteCall):
    """A request for the project in its URL."""

    def __init__(self, server: Backend, request: Request, project: ProjectAccess) -> None:
        super().__init__(server, request, project.identity)
        self.project = project

    @property
    def sql(self) -> SqlAccess:
        return SqlAccess(self.project)

    @property
    def feed(self) -> FeedAccess:
        return FeedAccess(self.project)

    @property
    def history(self) -> HistoryAccess:
        return HistoryAccess(self.project)

    @property
    def sharing(self) -> SharingAccess:
        return SharingAccess(self.project)

    @property
    def downloads(self) -> DownloadAccess:
        return DownloadAccess(self.project)

    @property
    def assets(self) -> AssetAccess:
        return AssetAccess(self.project, self.root)


class ApiRoute(Route):
    """A route with everything that /openapi.json says about it.

    `action` is checked before the body is read; the service layer checks again when it does the work. The types come
    from the signature of the handler:

        call      a `ProjectCall` for a `ProjectAction`, a `WorkspaceCall` for a `WorkspaceAction`, else a `RouteCall`
        query     a Struct
        body      a type that JSON is decoded into, with a default if it may be empty; or `JsonBody`, `BinaryBody`
        result    None, a value that is sent as JSON, or `Annotated[Response, ...]` with the type of its JSON, if it can
                  be JSON, and its other media types
    """

    def __init__(self, method: str, path: str, action: Action, handler: Callable[..., Awaitable[Any]]) -> None:
        super().__init__(path, handler, methods=[method])
        self.app = self._serve  # without Starlette's exception handling: `RequestGuard` handles all errors
        self.method = method
        self.action = action
        self.handler = handler
        #: Not the operator's routes, nor snapshots and assets, which a viewer reads in many small requests.
        #: Pieces of assets take their turns later: each would wait with 256 KiB of its body, even if it is refused.
        self._takes_turns = path != ASSET_PIECE and (
            path.startswith(PROJECT) or not (action.role == "admin" or isinstance(action, ProjectAction))
        )
        hints = get_type_hints(handler, include_extras=True)
        self.query: type[Struct] | None = hints.get("query")
        self.body: Any = hints.get("body")
        self._unread_body: type[JsonBody[Any] | BinaryBody] | None = None
        self._empty_body = None
        if self.body is BinaryBody:
            self._unread_body = BinaryBody
        elif get_origin(self.body) is JsonBody:
            self._unread_body = JsonBody
            (self.body,) = get_args(self.body)
        elif self.body is not None:
            parameter = inspect.signature(handler).parameters["body"]
            self._empty_body = None if parameter.default is parameter.empty else parameter.default
        result = hints["return"]
        forms = get_args(result)[1:] if get_origin(result) is Annotated else (result,)
        self.media = tuple([form for form in forms if isinstance(form, str)])
        self.response = next((form for form in forms if not isinstance(form, str) and form is not type(None)), None)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive, send)
        server = backend(request)
        identity = ANONYMOUS_IDENTITY
        share = None
        try:
            signed = await server.signed_access(request, self.action) if self.action in SIGNED_ACTIONS else None
            if signed is None:
                identity = await server.identity(request)
            call: RouteCall
            if isinstance(self.action, ServerAction):
                require_action(identity, self.action)
                call = RouteCall(server, request, identity)
                share = server.share(request, identity)
            elif isinstance(self.action, WorkspaceAction):
                call = WorkspaceCall(server, request, identity)
                call.workspace.require(self.action)
                share = server.share(request, identity, call.workspace.name)
            else:
                call = ProjectCall(server, request, signed or await server.project(request, identity, self.action))
                share = call.project.share
            if self._takes_turns:
                await share.wait_for_turn()
            scope[SHARE] = share
            with UsingThreads(share.threads):
                response = await self._respond(call)
        except ShareliteError as problem:
            if share is None:  # without a turn, denied clients could send requests faster than all others
                await FairShare.of_stranger(server.catalog, rate_limit_key(ANONYMOUS_IDENTITY, request)).wait_for_turn()
            if isinstance(problem, Forbidden):
                raise denial(identity, problem) from None
            raise
        with UsingThreads(share.threads):
            await response(scope, receive, send)

    async def _respond(self, call: RouteCall) -> Response:
        request = call.request
        arguments: dict[str, Any] = {}
        if self.query is not None:
            arguments["query"] = query(request, self.query)
        if self._unread_body is not None:
            arguments["body"] = self._unread_body(request)
        elif self.body is not None:
            arguments["body"] = await read_json(request, self.body, self._empty_body)
        result = await self.handler(call, **arguments)
        if isinstance(result, Response):
            return result
        if result is None:
            return Response(status_code=204)
        response = json_response(result, call.status)
        if self.method == "GET":  # the error would hide that a write has taken effect
            call.server.reserve_bytes(request, len(response.body))
        if call.location:
            response.headers["location"] = call.location
        return response


class RouteList(list[ApiRoute]):
    """The routes of a module. `@routes.get(path, action)` adds a handler; see `ApiRoute`."""

    def _add(self, method: str, path: str, action: Action) -> Callable[[Handler], Handler]:
        def register(handler: Handler) -> Handler:
            self.append(ApiRoute(method, path, action, handler))
            return handler

        return register

    def get(self, path: str, action: Action) -> Callable[[Handler], Handler]:
        return self._add("GET", path, action)

    def post(self, path: str, action: Action) -> Callable[[Handler], Handler]:
        return self._add("POST", path, action)

    def put(self, path: str, action: Action) -> Callable[[Handler], Handler]:
        return self._add("PUT", path, action)

    def patch(self, path: str, action: Action) -> Callable[[Handler], Handler]:
        return self._add("PATCH", path, action)

    def delete(self, path: str, action: Action) -> Callable[[Handler], Handler]:
        return self._add("DELETE", path, action)
