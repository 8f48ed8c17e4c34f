"""All routes of the server. /openapi.json is generated from those of the API; `api_route.py` shows how."""

from __future__ import annotations

from functools import cache

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Mount, Route, WebSocketRoute
from starlette.websockets import WebSocket

from ....access.auth import ANONYMOUS_IDENTITY, rate_limit_key
from ....service.fair_share import FairShare
from ....sync.sessions.session_actions import TRY_LATER
from ..api_route import PROJECT
from ..backend import Backend
from ..openapi import document
from . import (
    asset_routes,
    backup_routes,
    cluster_routes,
    commit_routes,
    contract_routes,
    export_routes,
    history_routes,
    import_routes,
    project_routes,
    search_routes,
    shard_routes,
    sharing_routes,
    snapshot_routes,
    sql_routes,
    static_pages,
    webhook_routes,
    workspace_routes,
)

MODULES = (
    project_routes,
    sharing_routes,
    workspace_routes,
    webhook_routes,
    commit_routes,
    sql_routes,
    snapshot_routes,
    asset_routes,
    export_routes,
    search_routes,
    history_routes,
    import_routes,
    contract_routes,
    backup_routes,
    cluster_routes,
    shard_routes,
)
#: Routes are matched in order, so the most frequent ones are first, beginning with the cheapest.
FREQUENT = (snapshot_routes.get_snapshot_file, commit_routes.push_mutation, sql_routes.run, asset_routes.get_asset_file)


def all_routes() -> list[BaseRoute]:
    api = [route for module in MODULES for route in module.routes]
    frequent = [route for handler in FREQUENT for route in api if route.handler is handler]
    return [
        *frequent,
        *[route for route in api if route.handler not in FREQUENT],
        WebSocketRoute(PROJECT + "/sql", _sql),
        WebSocketRoute(PROJECT + "/live", _live),
        Route("/", static_pages.console, methods=["GET"]),
        Route("/healthz", static_pages.healthz, methods=["GET"]),
        Route("/readyz", static_pages.readyz, methods=["GET"]),
        Route("/metrics", static_pages.metrics, methods=["GET"]),
        Route("/openapi.json", _openapi, methods=["GET"]),
        Mount("/console", static_pages.BuiltFiles("console", "the console")),
        Mount("/client", static_pages.BuiltFiles("client", "the browser client")),
        Mount("/demo", static_pages.BuiltFiles("demo", "the demo", html=True)),
        Mount("/docs", static_pages.Documentation("docs")),
    ]


@cache
def _openapi_json() -> bytes:
    return msgspec.json.encode(document(all_routes()))


async def _openapi(request: Request) -> Response:
    return Response(_openapi_json(), media_type="application/json")


async def _live(websocket: WebSocket) -> None:
    if server := await _running_backend(websocket):
        await server.sockets.live(websocket)


async def _sql(websocket: WebSocket) -> None:
    if server := await _running_backend(websocket):
        await server.sql_sockets.serve(websocket)


async def _running_backend(websocket: WebSocket) -> Backend | None:
    """The running server, once it is the socket's turn. While it starts or stops, the websocket is closed and None
    returned."""
    server: Backend | None = websocket.app.state.backend
    if server is not None:
        address = rate_limit_key(ANONYMOUS_IDENTITY, websocket)
        await FairShare.of_handshake(server.catalog, websocket.path_params["project"], address).wait_for_turn()
        if not server.services.stopping:
            return server
    await websocket.close(TRY_LATER)
    return None
