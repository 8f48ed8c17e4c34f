"""SQL over HTTP: single requests and interactive transactions (SPEC Q)."""

from __future__ import annotations

from contextlib import AsyncExitStack
from typing import Annotated, Any

from msgspec import UNSET, Struct, UnsetType
from starlette.responses import Response

from ....access.auth import rate_limit_key
from ....common.errors import Forbidden, MutationOutcomeUnknown, ShareliteError, Unavailable
from ....service.permissions import ProjectAction
from ....sql import sql_requests
from ....sql.sql_requests import BeginTransaction, FinishTransaction, Level
from .. import error_responses
from ..api_route import PROJECT, ProjectCall, RouteList
from ..request_body import JsonBody, MutationId, NonNegative, Tag
from ..responses import NDJSON, Stream, encoded_response, prefetch_first

TRANSACTION = PROJECT + "/transactions/{transaction}"
DEFAULT_BEGIN = BeginTransaction()
DEFAULT_FINISH = FinishTransaction()
Parameters = list[Any] | dict[str, Any]
routes = RouteList()


class SqlStatement(Struct, forbid_unknown_fields=True):
    """A statement with its parameters, or with many sets of them, for each of which it runs once."""

    sql: str
    params: Parameters | None = None
    many: list[Parameters] | UnsetType = UNSET


class StatementsBody(Struct, forbid_unknown_fields=True):
    statements: list[str | SqlStatement]


class SqlRequestBody(StatementsBody):
    """`transaction`: whether the statements run together or separately. `version`: the minimum version to read, for the
    level `session`. `at`: read exactly this version."""

    transaction: bool = True
    id: MutationId | None = None
    acked: NonNegative = 0
    tag: Tag | None = None
    level: Level = "any"
    version: NonNegative | None = None
    at: NonNegative | None = None


class SqlResult(Struct):
    """The result of a statement. If statements run separately, a failed one has only the member `error`."""

    columns: list[str] | UnsetType = UNSET
    types: list[str | None] | UnsetType = UNSET
    rows: list[list[Any]] | UnsetType = UNSET
    affected: int | UnsetType = UNSET
    last_id: int | dict[str, Any] | None | UnsetType = UNSET
    ms: float | UnsetType = UNSET
    error: dict[str, Any] | UnsetType = UNSET


class SqlResults(Struct):
    version: int
    results: list[SqlResult]


class TransactionInfo(Struct):
    """`idle`, `total`: after how many seconds a transaction that has written is rolled back."""

    transaction: str
    version: int
    idle: float
    total: float


class TransactionResult(Struct):
    version: int
    changed: bool


@routes.post(PROJECT + "/sql", ProjectAction.QUERY)
async def run(call: ProjectCall, body: JsonBody[SqlRequestBody]) -> Annotated[Response, SqlResults, NDJSON]:
    """Run statements in one transaction or separately."""
    request = await body.decode(sql_requests.decode)
    if NDJSON.encode() in dict(call.request.scope["headers"]).get(b"accept", b""):
        async with AsyncExitStack() as stack:
            return Stream(await prefetch_first(await call.sql.read_lines(request, stack)), NDJSON, stack)
    results = await call.sql.run(request)
    try:
        call.server.reserve_bytes(call.request, len(results))
    except Unavailable as problem:
        raise MutationOutcomeUnknown if request.writes else problem from None
    return encoded_response(results)


@routes.post(PROJECT + "/transactions", ProjectAction.QUERY)
async def begin(call: ProjectCall, body: BeginTransaction = DEFAULT_BEGIN) -> TransactionInfo:
    """Begin an interactive transaction."""
    begun = await call.sql.begin(body.mode, rate_limit_key(call.identity, call.request))
    call.created(f"/v1/projects/{call.project.id}/transactions/{begun.id}")
    limits = call.server.settings.limits
    return TransactionInfo(begun.id, begun.version, limits.write_idle_seconds, limits.write_transaction_seconds)


@routes.post(TRANSACTION + "/sql", ProjectAction.QUERY)
async def run_in_transaction(call: ProjectCall, body: JsonBody[StatementsBody]) -> Annotated[Response, SqlResults]:
    """Run statements in an open transaction."""
    transaction = call.sql.transaction(call.request.path_params["transaction"])
    request = await body.decode(sql_requests.decode)
    try:
        results = await call.sql.run_in(transaction, request)
        try:
            call.server.reserve_bytes(call.request, len(results))
        except Unavailable as problem:
            await transaction.abort(problem.why)  # its statements have run, so the client cannot repeat them
            raise
        return encoded_response(results)
    except Forbidden:  # the route turns it into 401 for callers without a token
        raise
    except ShareliteError as problem:
        return error_responses.response(problem, transaction="open" if transaction.ended is None else "gone")


@routes.post(TRANSACTION + "/commit", ProjectAction.QUERY)
async def commit(call: ProjectCall, body: FinishTransaction = DEFAULT_FINISH) -> TransactionResult:
    """Commit a transaction. With an id, the request can be repeated even if the transaction is gone."""
    name = call.request.path_params["transaction"]
    outcome = await call.sql.commit(name, sql_requests.mutation_id(body.id), sql_requests.valid_tag(body.tag))
    return TransactionResult(outcome.version, outcome.kind == "committed")


@routes.delete(TRANSACTION, ProjectAction.QUERY)
async def rollback(call: ProjectCall) -> None:
    """Roll back a transaction, interrupting a running statement."""
    await call.sql.rollback(call.request.path_params["transaction"])
