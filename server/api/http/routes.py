"""All routes of the server. To add one, write a handler with a docstring and list it here with its types, from which
/openapi.json is generated."""

from __future__ import annotations

from functools import cache, partial

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Mount, Route, WebSocketRoute
from starlette.websockets import WebSocket

from ...sql.sql_requests import BeginTransaction, FinishTransaction
from ...sync.session_actions import TRY_LATER
from . import (
    backup_routes,
    cluster_routes,
    commit_routes,
    contract_routes,
    export_routes,
    history_routes,
    import_routes,
    project_routes,
    search_routes,
    snapshot_routes,
    sql_routes,
    static_pages,
    wire_types,
)
from .api_route import ApiRoute
from .backend import Backend
from .openapi import document
from .request_body import VersionQuery

PROJECT = "/v1/projects/{project}"
TRANSACTION = PROJECT + "/transactions/{transaction}"
NAMED_VERSION = PROJECT + "/versions/{named_version}"
IMPORT = "/v1/imports/{import_id}"
DATABASE = "application/vnd.sqlite3"
EVENTS = "text/event-stream"
NDJSON = "application/x-ndjson"
EXPORTS = tuple([kind for _, kind in export_routes.FORMATS.values()])

get = partial(ApiRoute, "GET")
post = partial(ApiRoute, "POST")
put = partial(ApiRoute, "PUT")
patch = partial(ApiRoute, "PATCH")
delete = partial(ApiRoute, "DELETE")


def all_routes() -> list[BaseRoute]:
    return [
        # Routes are matched in order, so the most frequent ones are first.
        post(
            PROJECT + "/mutations", project_routes.push_mutation, body=wire_types.Push, response=wire_types.PushResult
        ),
        post(
            PROJECT + "/sql",
            sql_routes.run,
            body=wire_types.SqlRequestBody,
            response=wire_types.SqlResults,
            media=(NDJSON,),
        ),
        get("/v1/snapshots/{project}/{file}", snapshot_routes.SnapshotFile(), media=(DATABASE,)),
        get("/v1/me", project_routes.get_current_user, "anyone"),
        get("/v1/projects", project_routes.list_projects, "anyone"),
        post("/v1/projects", project_routes.create_project, "anyone"),
        get(PROJECT, project_routes.get_project, "reader"),
        patch(PROJECT, project_routes.update_project, "owner"),
        delete(PROJECT, project_routes.delete_project, "owner"),
        get(PROJECT + "/contract", project_routes.get_contract, "reader"),
        get(PROJECT + "/tables", project_routes.list_tables, "reader"),
        get(
            PROJECT + "/commits",
            commit_routes.list_commits,
            query=commit_routes.CommitQuery,
            response=wire_types.CommitPage,
            media=(EVENTS, NDJSON),
        ),
        get(PROJECT + "/db", snapshot_routes.Database(), query=VersionQuery, media=(DATABASE,)),
        get(PROJECT + "/snapshot", snapshot_routes.get_snapshot, "reader"),
        get(PROJECT + "/snapshots", snapshot_routes.list_snapshots, "reader"),
        get(PROJECT + "/pages", snapshot_routes.list_changed_pages, "reader"),
        get(PROJECT + "/export", export_routes.export, query=export_routes.ExportQuery, media=EXPORTS),
        post(PROJECT + "/csv", import_routes.import_csv, "editor", body=bytes),
        get(PROJECT + "/search", search_routes.search, "reader"),
        get(PROJECT + "/versions", history_routes.list_named_versions, "reader"),
        post(PROJECT + "/versions", history_routes.name_version, "editor"),
        patch(NAMED_VERSION, history_routes.rename_version, "editor"),
        delete(NAMED_VERSION, history_routes.remove_name, "editor"),
        post(PROJECT + "/rollback", history_routes.rollback, "editor"),
        post(PROJECT + "/merge", history_routes.merge, "editor"),
        get(PROJECT + "/diff", history_routes.diff, "reader"),
        get(PROJECT + "/history", history_routes.list_history, "reader"),
        post(PROJECT + "/transactions", sql_routes.begin, body=BeginTransaction, response=wire_types.TransactionInfo),
        delete(TRANSACTION, sql_routes.rollback),
        post(
            TRANSACTION + "/sql",
            sql_routes.run_in_transaction,
            body=wire_types.StatementsBody,
            response=wire_types.SqlResults,
        ),
        post(TRANSACTION + "/commit", sql_routes.commit, body=FinishTransaction, response=wire_types.TransactionResult),
        WebSocketRoute(PROJECT + "/sql", _sql),
        WebSocketRoute(PROJECT + "/live", _live),
        get("/v1/imports", import_routes.list_imports, "user"),
        post("/v1/imports", import_routes.begin_import, "user"),
        get(IMPORT, import_routes.get_import, "user"),
        put(IMPORT, import_routes.upload_piece, "user", body=bytes),
        delete(IMPORT, import_routes.cancel_import, "user"),
        post(IMPORT + "/finish", import_routes.finish_import, "user"),
        get("/v1/contracts", contract_routes.list_contracts, "user"),
        get("/v1/contracts/{name}", contract_routes.get_contract, "user"),
        put("/v1/contracts/{name}", contract_routes.put_contract, "owner"),
        get("/v1/backup", backup_routes.get_backup, "owner"),
        post("/v1/backup/restore", backup_routes.restore, "owner"),
        get("/v1/cluster", cluster_routes.get_cluster, "user"),
        post("/v1/cluster", cluster_routes.change_cluster, "owner"),
        Route("/", static_pages.console, methods=["GET"]),
        Route("/healthz", static_pages.healthz, methods=["GET"]),
        Route("/readyz", static_pages.readyz, methods=["GET"]),
        Route("/metrics", static_pages.metrics, methods=["GET"]),
        Route("/openapi.json", _openapi, methods=["GET"]),
        Mount("/console", static_pages.BuiltFiles("console", "the console")),
        Mount("/client", static_pages.BuiltFiles("client", "the browser client")),
        Mount("/demo", static_pages.BuiltFiles("demo", "the demo", html=True)),
        Mount("/docs", static_pages.BuiltFiles("docs", "the documentation", html=True)),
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
    """The running server. While it starts or stops, the websocket is closed and None returned."""
    server: Backend | None = websocket.app.state.backend
    if server is not None and not server.stopping:
        return server
    await websocket.close(TRY_LATER)
    return None
