"""The OpenAPI description is complete, and every response matches it (thousands of generated requests)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
import schemathesis
from hypothesis import HealthCheck, Phase, settings
from jsonschema import Draft202012Validator
from schemathesis.checks import not_a_server_error
from schemathesis.core.failures import Failure
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
)
from starlette.routing import Route

from sharelite.api.http.openapi import document
from sharelite.api.http.routes.route_table import all_routes
from tests.support.server_thread import NOTES, ServerThread

CHECKS = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
]
DOCUMENT = document(all_routes())
SCHEMA = schemathesis.openapi.from_dict(DOCUMENT)


def test_every_route_is_described() -> None:  # W8
    routes = [route for route in all_routes() if isinstance(route, Route)]
    served = {(r.path_format, method) for r in routes if r.path.startswith("/v1") for method in (r.methods or set())}
    described = {(path, method.upper()) for path, methods in DOCUMENT["paths"].items() for method in methods}
    missing = {(path, method) for path, method in served - described if method != "HEAD"}
    assert missing == set()


@pytest.mark.slow
def test_every_schema_is_valid() -> None:  # W8
    for schema in DOCUMENT["components"]["schemas"].values():
        Draft202012Validator.check_schema(schema)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("openapi") / "data") as serving:
        serving.http.put("/v1/contracts/notes", json=NOTES)
        yield serving


@pytest.fixture(scope="module")
def project(server: ServerThread) -> str:
    return server.project()


@pytest.mark.long
@SCHEMA.parametrize()
@settings(
    max_examples=25,
    deadline=None,
    phases=[Phase.generate],
    suppress_health_check=list(HealthCheck),
)
def test_responses_match_their_description(case: Any, server: ServerThread, project: str) -> None:  # W8
    """Half of the requests use an existing project and contract."""
    if case.path_parameters and case.path_parameters.get("project", "8")[0] < "8" and case.method != "DELETE":
        case.path_parameters["project"] = project
    if case.path_parameters and len(case.path_parameters.get("name", "")) % 2:
        case.path_parameters["name"] = "notes"
    try:
        response = case.call(base_url=server.url, timeout=60)
        # 503 is a documented response: a request may name a future version.
        temporary = response.status_code == 503 and "retry-after" in response.headers
        case.validate_response(response, checks=CHECKS[1:] if temporary else CHECKS)
    except Failure as failure:
        raise AssertionError(str(failure)) from failure
