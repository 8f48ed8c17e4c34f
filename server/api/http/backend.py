"""The dependencies of all routes. Finds the caller and the project of a request, and limits its client."""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from contextlib import ExitStack
from typing import get_args

from starlette.requests import Request

from ...access.auth import ANONYMOUS_IDENTITY, Identity, rate_limit_key
from ...common.counters import decrement
from ...common.errors import BadRequest, ProjectStopped, RateLimited, ShareliteError, Unauthenticated, Unavailable
from ...config import Settings
from ...processes.budget import FREE_BYTES, Reservation
from ...service.asset_access import verify_asset_url
from ...service.download_access import SignedAccess
from ...service.fair_share import FairShare
from ...service.permissions import Action, ProjectAction
from ...service.project_access import ProjectAccess, ReadLevel
from ...service.services import Services
from ...sync.sessions.rate_limit import RateLimiter
from ..websocket.sql_connection import SqlSockets
from ..websocket.websockets import WebSockets
from .gzip_encoding import ChunkCompressor

#: Scope key for the identity in requests forwarded by another cluster node. Clients cannot set it.
IDENTITY = "sharelite.identity"
#: Scope keys for the client's name in limits, once it is known, and for the ExitStack that ends with the request.
CLIENT = "sharelite.client"
CLEANUP = "sharelite.cleanup"
#: Scope key for the `FairShare` that a request uses, once its caller is known.
SHARE = "sharelite.share"
#: Consistency levels of reads, set by query or header.
LEVELS: dict[str, ReadLevel] = {level: level for level in get_args(ReadLevel)}
#: A signature in a query. Signatures contain no characters that need escaping.
SIGNATURE = re.compile(rb"(?:^|&)s=([^&]+)")


class Backend:
    """The interfaces of one running server."""

    def __init__(self, services: Services, sockets: WebSockets, settings: Settings) -> None:
        self.services = services
        self.catalog = services.catalog
        self.node = services.node
        self.sockets = sockets
        self.settings = settings
        self.sql_sockets = SqlSockets(services, settings)
        self.compressor = ChunkCompressor()
        self._rates = RateLimiter(settings.limits.requests, settings.limits.requests_burst)
        self._open_requests = Counter[str]()

    def on_project_stopped(self, project: str, problem: ShareliteError) -> None:
        """Called when an open project stops accepting requests: it is reopened, or gone."""
        if isinstance(problem, ProjectStopped):
            self.services.metrics.stopped.inc()
        self.disconnect(project, problem)

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Disconnect all clients of a project that cannot be served any more."""
        self.sockets.disconnect(project, problem)
        self.sql_sockets.disconnect(project, problem)
        self.services.wake()

    def share(self, request: Request, identity: Identity, workspace: str | None = None) -> FairShare:
        """See `FairShare.of_caller`."""
        return FairShare.of_caller(self.catalog, identity, rate_limit_key(identity, request), workspace)

    async def identity(self, request: Request) -> Identity:
        """The identity behind the bearer token, or the one that another cluster node verified. Other credentials, such
        as cookies, are ignored. Raises Unauthenticated, RateLimited."""
        if IDENTITY in request.scope:
            known: Identity = request.scope[IDENTITY]
            return known
        scheme, _, token = _header(request, b"authorization").partition(" ")
        if scheme and (scheme.lower() != "bearer" or not token):
            raise Unauthenticated
        identity = await self.services.authorizer.identify(token.strip() or None, request)
        self.charge(request, identity, 1.0)
        if CLIENT not in request.scope:
            self._count_open_request(request, rate_limit_key(identity, request))
        return identity

    def _count_open_request(self, request: Request, client: str) -> None:
        """Count a request until its response has been sent. Raises RateLimited."""
        if self._open_requests[client] >= self.settings.limits.open_requests:
            raise RateLimited("requests at once", 1.0)
        self._open_requests[client] += 1
        request.scope[CLIENT] = client
        request.scope[CLEANUP].callback(self._end_request, client)

    def _end_request(self, client: str) -> None:
        decrement(self._open_requests, client)

    async def project(self, request: Request, identity: Identity, action: ProjectAction) -> ProjectAccess:
        """The project in the URL, once this node is as recent as requested. Raises BadRequest, and as
        `ProjectAccess.find`."""
        level = LEVELS.get(_option(request, "level") or "any")
        if level is None:
            raise BadRequest(f"level: must be one of {', '.join(LEVELS)}")
        project = request.path_params["project"]
        name = project.removeprefix("name:")
        access = await ProjectAccess.find(self.services, identity, name, action, by_name=name != project, level=level)
        min_version = _option(request, "at_least")
        if min_version is not None:
            if not (min_version.isascii() and min_version.isdecimal() and len(min_version) <= 16):
                raise BadRequest("at_least: must be a version, an integer from 0")
            await access.wait_for_version(int(min_version))
        return access

    async def signed_access(self, request: Request, action: Action) -> SignedAccess | None:
        """The access that the URL of a snapshot or an asset gives; None if it has no signature. Raises
        SignatureInvalid, NotFound."""
        path = request.path_params
        if action is ProjectAction.READ_ASSET:
            return await verify_asset_url(self.services, path["project"], path["asset"], path["signature"])
        signature = SIGNATURE.search(request.scope["query_string"])
        if signature is None:
            return None
        return await SignedAccess.verify(self.services, path["project"], path["file"], signature[1].decode("latin-1"))

    def reserve_memory(self, request: Request) -> Reservation:
        """An empty reservation that is released when the response has been sent."""
        client = request.scope.get(CLIENT) or rate_limit_key(request.scope.get(IDENTITY, ANONYMOUS_IDENTITY), request)
        cleanup: ExitStack = request.scope[CLEANUP]
        share: FairShare | None = request.scope.get(SHARE)
        return cleanup.enter_context(Reservation(self.catalog.memory if share is None else share.memory, client))

    def reserve_bytes(self, request: Request, size: int) -> None:
        """Reserve memory of a known size until the response has been sent. Raises Unavailable."""
        if size > FREE_BYTES:  # less would not count
            self.reserve_memory(request).add(size)

    def charge(self, request: Request, identity: Identity, requests: float) -> None:
        """Count a request of a client; an expensive one counts several times. Raises RateLimited."""
        if not self._rates.spend(rate_limit_key(identity, request), asyncio.get_running_loop().time(), requests):
            raise RateLimited("requests", 1.0)


def _option(request: Request, name: str) -> str | None:
    """An option from the query or from a header: `at_least` or `Sharelite-At-Least`."""
    value = request.query_params.get(name) if request.scope["query_string"] else None
    return value or _header(request, b"sharelite-" + name.replace("_", "-").encode()) or None


def _header(request: Request, name: bytes) -> str:
    """The value of a header, or "". Faster than `request.headers`, which compares all names for each look-up."""
    value: bytes = dict(request.scope["headers"]).get(name, b"")
    return value.decode("latin-1")


def backend(request: Request) -> Backend:
    """The server that handles this request. Raises Unavailable while it is not running."""
    found: Backend | None = getattr(request.app.state, "backend", None)
    if found is None:
        raise Unavailable("the server is starting or shutting down")
    return found
