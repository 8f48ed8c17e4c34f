"""Generates the OpenAPI 3.1 description of the HTTP API, served at /openapi.json.

Everything comes from the routes: paths and methods, the types of queries, bodies and responses, and the docstrings of
the handlers.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec
from msgspec import Struct
from starlette.routing import BaseRoute

from ... import __version__
from ...common.names import WORKSPACE_NAME
from .api_route import ApiRoute
from .error_responses import STATUS, ErrorDetails
from .request_body import BinaryBody

JSON = dict[str, Any]
REF = "#/components/schemas/{name}"
ERROR = "#/components/responses/Error"
ID: JSON = {"type": "string", "pattern": "^[0-9a-f]{32}$"}
#: Path parameters that are not ids.
PARAMETERS: Mapping[str, JSON] = {
    "asset": {"type": "string", "pattern": "^[0-9a-f]{64}$"},
    "file": {"type": "string"},
    "name": {"type": "string"},
    "named_version": {"type": "integer", "minimum": 0},
    "path": {"type": "string", "description": "the path of a file in its asset; it can contain slashes"},
    "piece": {"type": "integer", "minimum": 0},
    "project": {
        "type": "string",
        "pattern": "^([0-9a-f]{32}|name:.+)$",
        "description": "its id, or `name:` and its name in the workspace `default`",
    },
    "signature": {"type": "string", "description": "as in the `url` of the asset"},
    "user": {"type": "string", "minLength": 1, "description": "the `sub` of their token"},
    "workspace": {"type": "string", "pattern": f"^{WORKSPACE_NAME}$"},
}


class ErrorResponse(Struct):
    error: ErrorDetails


def document(routes: Iterable[BaseRoute]) -> JSON:
    """The complete OpenAPI document."""
    schemas: JSON = {}
    paths: dict[str, JSON] = {}
    for route in routes:
        if isinstance(route, ApiRoute):
            paths.setdefault(route.path_format, {})[route.method.lower()] = _operation(route, schemas)
    codes: dict[int, list[str]] = {}
    for code, status in STATUS.items():
        codes.setdefault(status, []).append(code)
    summary = "; ".join(f"{status}: {', '.join(names)}" for status, names in sorted(codes.items()))
    error = _content(ErrorResponse, schemas)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "Sharelite",
            "version": __version__,
            "description": "Each project is one SQLite database. Live updates: websocket /v1/projects/{project}/live.",
            "license": {"name": "MIT", "identifier": "MIT"},
        },
        "servers": [{"url": "."}],
        "security": [{"bearer": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Error": {"description": f"Codes by status: {summary}", "content": error}},
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}},
        },
    }


def _operation(route: ApiRoute, schemas: JSON) -> JSON:
    summary, _, more = (inspect.getdoc(route.handler) or "").partition("\n\n")
    parameters: list[JSON] = [
        {"name": name, "in": "path", "required": True, "schema": PARAMETERS.get(name, ID)}
        for name in re.findall(r"{(\w+)}", route.path_format)
    ]
    if route.query is not None:
        fields = msgspec.json.schema(route.query)["$defs"][route.query.__name__]
        parameters += [
            {"name": name, "in": "query", "required": name in fields["required"], "schema": schema}
            for name, schema in fields["properties"].items()
        ]
        more = f"{more}\n\n{inspect.cleandoc(route.query.__doc__ or '')}".strip()
    operation: JSON = {"summary": " ".join(summary.split()).rstrip("."), "description": more, "parameters": parameters}
    if route.body is BinaryBody:
        operation["requestBody"] = {"required": True, "content": {"application/octet-stream": {"schema": {}}}}
    elif route.body is not None:
        operation["requestBody"] = {"required": True, "content": _content(route.body, schemas)}
    content: JSON = {kind: {"schema": {}} for kind in route.media}
    if route.response is not None:
        content |= _content(route.response, schemas)
    operation["responses"] = {
        "2XX": {"description": "Success", **({"content": content} if content else {})},
        "4XX": {"$ref": ERROR},
        "503": {"$ref": ERROR},
    }
    if route.media:
        operation["responses"]["304"] = {"description": "Not modified"}
    return operation


def _content(kind: Any, schemas: JSON) -> JSON:
    """JSON of a type. Adds the structs that it refers to to `schemas`."""
    (schema,), more = msgspec.json.schema_components([kind], ref_template=REF)
    schemas |= more
    return {"application/json": {"schema": schema}}
