"""SQL over HTTP: single requests and interactive transactions (SPEC Q)."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Any

from starlette.requests import Request
from starlette.responses import Response

from ...auth import rate_limit_key
from ...errors import BadRequest, MutationOutcomeUnknown, ShareliteError, Unavailable
from ...model import MutationId, Outcome
from ...project import project_sql
from ...project.interactive_transactions import InteractiveTransaction, allowed_mode, resolve_lost_commit
from ...replication.forwarded_requests import FROM_WEBSOCKET, forward_to_leader
from ...sql import sql_requests
from ...sql.transaction_lease import WRITING, LeaseExpired
from . import error_responses, request_body
from .backend import IDENTITY, backend
from .responses import Stream, json_response, prefetch_first

if TYPE_CHECKING:
    from ...auth import Identity, Role
    from ...catalog.catalog_records import ProjectRecord
    from ...project.project import Project
    from ...replication.cluster_node import ClusterNode
    from .backend import Backend

NDJSON = "application/x-ndjson"


async def run(request: Request) -> Response:
    """Run statements in one transaction or separately."""
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    raw = await _read_statements(request, server)
    sql = await _decode(raw)
    authorize_sql(server, identity, record.id, sql)
    if sql.has_ddl and server.node is not None and not server.node.cluster.leading:
        return await _define_on_leader(server.node, record, identity, raw)
    if NDJSON.encode() in dict(request.scope["headers"]).get(b"accept", b""):
        async with AsyncExitStack() as stack:
            return await _ndjson_response(await stack.enter_async_context(server.catalog.hold(record.id)), sql, stack)
    async with server.catalog.hold(record.id) as project:
        try:
            body = await project_sql.run(project, sql, identity.user)
        except project_sql.StatementRejected as rejected:
            return error_responses.response(rejected)
    try:
        server.reserve_memory(request).add(len(body))
    except Unavailable as problem:
        raise MutationOutcomeUnknown if sql.writes else problem from None
    return json_bytes(body)


async def _define_on_leader(node: ClusterNode, record: ProjectRecord, identity: Identity, raw: bytes) -> Response:
    """Let the leader change tables. Responds when this node has applied the change (SPEC K56)."""
    index, status, _, body = await forward_to_leader(node, identity, "POST", f"/v1/projects/{record.id}/sql", raw)
    if status < 400:
        await node.wait_until_visible(record.id, index)
    return json_bytes(body, status)


async def begin(request: Request) -> Response:
    """Begin an interactive transaction."""
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    options = await request_body.decode(await _read_body(request, server), sql_requests.BeginTransaction)
    role = server.reauthorize(identity, record.id, "editor" if options.mode == "immediate" else "reader")
    async with server.catalog.hold(record.id) as project:  # the transaction keeps the project open afterwards
        from_websocket = IDENTITY in request.scope and request.headers.get(FROM_WEBSOCKET) is not None
        client = None if from_websocket else rate_limit_key(identity, request)
        begun = await server.transactions.begin(project, identity.user, allowed_mode(options.mode, role), client)
    response = json_response(begin_response(begun), 201)
    response.headers["location"] = f"{request.url.path}/{begun.id}"
    return response


def begin_response(transaction: InteractiveTransaction) -> dict[str, Any]:
    """The response to a begun transaction."""
    return {
        "transaction": transaction.id,
        "version": transaction.version,
        "idle": WRITING.idle,
        "total": WRITING.total,
    }


async def run_in_transaction(request: Request) -> Response:
    """Run statements in an open transaction."""
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    transaction = server.transactions.get(request.path_params["transaction"], record.id, identity.user)
    sql = await _decode(await _read_statements(request, server))
    sql.check_in_transaction()
    authorize_sql(server, identity, record.id, sql)
    try:
        body = await transaction.run(sql)
        try:
            server.reserve_memory(request).add(len(body))
        except Unavailable as problem:
            await transaction.abort(problem.why)  # its statements have run, so the client cannot repeat them
            raise
        return json_bytes(body)
    except ShareliteError as problem:
        return error_responses.response(problem, transaction="open" if transaction.ended is None else "gone")


async def commit(request: Request) -> Response:
    """Commit a transaction. With an id, the request can be repeated even if the transaction is gone."""
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    options = await request_body.decode(await _read_body(request, server), sql_requests.FinishTransaction)
    id = sql_requests.mutation_id(options.id)
    tag = sql_requests.valid_tag(options.tag)
    name = request.path_params["transaction"]
    writes = id is not None or server.transactions.is_writing(name)
    server.reauthorize(identity, record.id, "editor" if writes else "reader")
    try:
        async with server.catalog.hold(record.id) as project:
            outcome = await _commit_or_repeat(server, project, identity, name, id, tag)
    except project_sql.StatementRejected as rejected:
        return error_responses.response(rejected)
    return json_response(commit_response(outcome))


async def _commit_or_repeat(
    server: Backend, project: Project, identity: Identity, name: str, id: MutationId | None, tag: str | None
) -> Outcome:
    try:
        transaction = server.transactions.get(name, project.id, identity.user)
        return await transaction.commit(id, tag)
    except LeaseExpired as expired:
        if id is None:
            raise
        return await resolve_lost_commit(project, identity.user, id, name, expired.why)


def commit_response(outcome: Outcome) -> dict[str, Any]:
    return {"version": outcome.version, "changed": outcome.kind == "committed"}


async def rollback(request: Request) -> Response:
    """Roll back a transaction, interrupting a running statement."""
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    await server.transactions.get(request.path_params["transaction"], record.id, identity.user).abort(
        "it was rolled back"
    )
    return Response(status_code=204)


async def _read_body(request: Request, server: Backend) -> bytes:
    return await request_body.read(request, server.settings.limits.body, server.settings.limits.body_seconds) or b"{}"


async def _ndjson_response(project: Project, sql: sql_requests.SqlRequest, stack: AsyncExitStack) -> Response:
    """Rows as NDJSON. Errors before the first row become normal error responses."""
    project_sql.check(sql)
    if not sql.reads:
        raise BadRequest(f"{NDJSON} is only available for statements that only read; accept JSON instead")
    await project_sql.wait_for_consistency(project, sql)
    return Stream(await prefetch_first(project_sql.stream_lines(project, sql)), NDJSON, stack)


async def _read_statements(request: Request, server: Backend) -> bytes:
    return await request_body.read(request, server.settings.limits.mutation, server.settings.limits.body_seconds)


async def _decode(raw: bytes) -> sql_requests.SqlRequest:
    """Decode the request. Raises BadRequest."""
    if len(raw) > request_body.LARGE_BYTES:
        return await asyncio.to_thread(sql_requests.decode, raw)
    return sql_requests.decode(raw)


def authorize_sql(server: Backend, identity: Identity, project: str, sql: sql_requests.SqlRequest) -> None:
    """Check access when the request is complete. Editors can write, only owners can change tables. Raises NotFound,
    Forbidden."""
    needed: Role = "owner" if sql.has_ddl else "editor" if sql.writes else "reader"
    server.reauthorize(identity, project, needed)


def json_bytes(body: bytes, status: int = 200) -> Response:
    return Response(body, status, {"cache-control": "no-store"}, "application/json")
