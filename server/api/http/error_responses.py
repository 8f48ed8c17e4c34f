"""Error responses, and the mapping from error codes to HTTP statuses."""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec import Struct
from starlette.exceptions import HTTPException
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Scope

from ...access.auth import Identity
from ...common.errors import Forbidden, Misrouted, ShareliteError, Unauthenticated
from ...common.model import ValidationError
from ...project.sql.project_sql import StatementRejected
from ...service.project_access import MutationForbidden

STATUS = {
    "bad_request": 400,
    "unauthenticated": 401,
    "forbidden": 403,
    "foreign_client": 403,
    "outside_selection": 403,
    "not_found": 404,
    "unknown_function": 404,
    "method_not_allowed": 405,
    "timeout": 408,
    "already_exists": 409,
    "backup_conflict": 409,
    "conflict": 409,
    "text_reset": 409,
    "contract_changed": 409,
    "contract_explicit": 409,
    "destructive": 409,
    "exists": 409,
    "id_reused": 409,
    "membership_rejected": 409,
    "not_leader": 503,
    "out_of_order": 409,
    "unique": 409,
    "unrelated": 409,
    "expired_id": 410,
    "gone": 410,
    "lease_expired": 410,
    "reset": 410,
    "version_gone": 410,
    "precondition_failed": 412,
    "too_large": 413,
    "unsupported_media_type": 415,
    "range_not_satisfiable": 416,
    "misdirected": 421,
    "unrestorable": 422,
    "contract_invalid": 422,
    "file_rejected": 422,
    "cycle": 422,
    "failed": 422,
    "invalid": 422,
    "over_budget": 422,
    "reference": 422,
    "over_quota": 429,
    "rate_limited": 429,
    "header_too_large": 431,
    "internal": 500,
    "damaged": 500,
    "backup": 503,
    "unavailable": 503,
    "unknown": 503,
}
CODES = {400: "bad_request", 404: "not_found", 405: "method_not_allowed", 413: "too_large"}


class HttpError(ShareliteError):
    """An error that occurs only over HTTP."""

    def __init__(self, code: str, message: str) -> None:
        self.code = code
        self.message = message


class ErrorDetails(Struct):
    """`code` is for programs, `message` for people. `errors`: the invalid values, if the error is about some."""

    code: str
    message: str
    errors: tuple[ValidationError, ...]


def denial(identity: Identity, forbidden: Forbidden) -> ShareliteError:
    """Callers without a token are asked for one (RFC 9110 section 15.5.2)."""
    return Unauthenticated() if identity.anonymous else forbidden


def body(code: str, message: str, errors: tuple[ValidationError, ...] = (), **extra: Any) -> bytes:
    """The JSON body of all error responses."""
    return msgspec.json.encode({"error": ErrorDetails(code, message, errors), **extra})


def response(problem: ShareliteError, **extra: Any) -> Response:
    if isinstance(problem, StatementRejected | MutationForbidden):
        extra["version"] = problem.version
    error = plain(problem.code, str(problem), problem.errors, problem.retry_after, **extra)
    if isinstance(problem, Misrouted):
        error.status_code = STATUS["misdirected"]  # a proxy can tell by the status that another shard may answer
    return error


def plain(
    code: str, message: str, errors: tuple[ValidationError, ...] = (), retry_after: float | None = None, **extra: Any
) -> Response:
    headers = {"cache-control": "no-store"}
    if code == "unauthenticated":
        headers["www-authenticate"] = "Bearer"
    if retry_after is not None:
        headers["retry-after"] = str(max(1, round(retry_after)))
    if code == "timeout":
        headers["connection"] = "close"
    return Response(body(code, message, errors, **extra), STATUS.get(code, 500), headers, "application/json")


def to_response(scope: Scope, problem: Exception) -> Response:
    """The response to one of our errors, or to one of Starlette's: unknown paths and methods."""
    if isinstance(problem, ShareliteError):
        return response(problem)
    assert isinstance(problem, HTTPException)
    code = CODES.get(problem.status_code, "bad_request")
    messages = {
        "not_found": f"no route for {scope['path'][:200]!r}; /openapi.json lists all routes",
        "method_not_allowed": f"this route does not support the method {scope.get('method')}",
    }
    error = plain(code, messages.get(code, problem.detail))
    error.status_code = problem.status_code
    error.headers.update(problem.headers or {})
    if "allow" in error.headers:
        # Each method has a route of its own, and Starlette reports only those of the first.
        path = scope["route"].path
        routes = [route for route in scope["app"].routes if isinstance(route, Route)]
        methods = {method for route in routes if route.path == path for method in route.methods or ()}
        error.headers["allow"] = ", ".join(sorted(methods))
    return error
