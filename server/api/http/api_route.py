"""Routes of the API: they authorize the caller, decode the request, call a handler and encode its result."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from inspect import isroutine
from typing import Any, Literal, get_type_hints

from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from ...auth import Identity, Role
from ...catalog.catalog_records import ProjectRecord
from ...project.project import Project
from .backend import Backend, backend
from .request_body import query, read_json
from .responses import json_response

#: What a caller needs: a role for the project in the URL, the role owner for `*`, any valid token (`user`), or nothing
#: (`anyone`), because the handler checks access itself.
Access = Role | Literal["user", "anyone"]


class RouteCall:
    """A request with the server that handles it, and the user who sent it."""

    def __init__(self, server: Backend, request: Request, identity: Identity) -> None:
        self.server = server
        self.request = request
        self.identity = identity
        self.user = identity.user
        #: Of a response with a body; otherwise it is 204.
        self.status = 200
        self.location = ""

    def created(self, path: str) -> None:
        """Respond with the status 201 and the path of what was created."""
        self.status = 201
        self.location = self.request.scope.get("root_path", "") + path


class ProjectCall(RouteCall):
    """A request for a project that the user may access."""

    def __init__(
        self, server: Backend, request: Request, identity: Identity, record: ProjectRecord, needed: Role
    ) -> None:
        super().__init__(server, request, identity)
        self.record = record
        self._needed = needed

    def reauthorize(self) -> None:
        """Check access after the body was received: meanwhile, the project may have been renamed or deleted. Raises
        NotFound, Forbidden."""
        self.record = self.server.catalog.projects.get(self.record.id)
        self.server.authorizer.require_project_role(self.identity, self.record, self._needed)

    def project(self) -> AbstractAsyncContextManager[Project]:
        """The open project."""
        return self.server.catalog.hold(self.record.id)


class ApiRoute(Route):
    """A route with everything that /openapi.json says about it.

    With `access`, the handler takes a `RouteCall` or `ProjectCall` and, if it has such parameters, the decoded `query`
    and `body`. It returns a value that can be encoded as JSON, or None. Without `access`, it takes a Starlette request,
    returns a response, and the types are given here. `media`: media types of the response other than JSON.
    """

    def __init__(
        self,
        method: str,
        path: str,
        handler: Callable[..., Any],
        access: Access | None = None,
        *,
        media: tuple[str, ...] = (),
        response: Any = None,
        query: type[Struct] | None = None,
        body: Any = None,
    ) -> None:
        self.method = method
        self.handler = handler
        self.access = access
        self.media = media
        self.response = response
        self.query = query
        self.body = body
        if access is not None:
            hints = get_type_hints(handler)
            self.response = None if hints["return"] is type(None) else hints["return"]
            self.query = hints.get("query")
            self.body = body or hints.get("body")
            self._takes_body = "body" in hints
        respond = handler if access is None else self._respond
        super().__init__(path, respond, methods=[method])
        if isroutine(respond):  # without Starlette's exception handling: `RequestGuard` handles all errors
            self.app = partial(_serve, respond)

    async def _respond(self, request: Request) -> Response:
        call = await self._authorize(backend(request), request)
        arguments: dict[str, Any] = {}
        if self.query is not None:
            arguments["query"] = query(request, self.query)
        if self._takes_body:
            arguments["body"] = await read_json(request, self.body)
            if isinstance(call, ProjectCall):
                call.reauthorize()
        result = await self.handler(call, **arguments)
        if result is None:
            return Response(status_code=204)
        response = json_response(result, call.status)
        if self.method == "GET":  # the error would hide that a write has taken effect
            call.server.reserve_memory(request).add(len(response.body))
        if call.location:
            response.headers["location"] = call.location
        return response

    async def _authorize(self, server: Backend, request: Request) -> RouteCall:
        """Raises as `Backend.authorize`."""
        match self.access:
            case ("reader" | "editor" | "owner") as role if self.path.startswith("/v1/projects/{project}"):
                record, identity, _ = await server.authorize(request, role)
                return ProjectCall(server, request, identity, record, role)
        identity = await server.identity(request)
        if self.access == "user":
            server.authorizer.require_user(identity)
        elif self.access == "owner":
            server.authorizer.require_role(identity, "owner")
        return RouteCall(server, request, identity)


async def _serve(respond: Callable[[Request], Awaitable[Response]], scope: Scope, receive: Receive, send: Send) -> None:
    response = await respond(Request(scope, receive, send))
    await response(scope, receive, send)
