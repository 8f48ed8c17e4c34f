"""Contracts and values that are expensive to validate."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from typing import Any

import pytest

from sharelite.schema.validation.json_schema import SchemaValidator
from tests.support.http_project import HttpProject, error
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow

#: A list of numbers, each of which is compared with 300 others.
ELABORATE = {"type": "array", "items": {"allOf": [{"not": {"const": number}} for number in range(1, 301)]}}
ZEROS = [0] * 4000
LIST_OF_BIG = {"type": "array", "items": {"$ref": "#/properties/item/items/properties/big"}}


def contract(**properties: Any) -> dict[str, Any]:
    row = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, **properties}}
    return {"type": "object", "properties": {"item": {"type": "array", "items": row}}}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("validation") / "data") as serving:
        yield serving


def test_a_large_value_is_checked_outside_the_server(server: ServerThread) -> None:  # C6
    plan = HttpProject(server, contract(v=ELABORATE))
    plan.do(["i", "item", ["small"], {"v": "[0]"}])
    start = time.process_time()
    assert SchemaValidator(ELABORATE, {}).is_valid(ZEROS)
    before = time.process_time()

    version = plan.do(["i", "item", ["a"], {"v": json.dumps(ZEROS)}])
    plan.do(["d", "item", ["a"]])
    plan.rollback(version)

    assert time.process_time() - before < before - start
    assert plan.rows("SELECT id FROM item ORDER BY id") == [["a"], ["small"]]


def test_errors_from_another_process_name_their_place(server: ServerThread) -> None:  # C6
    plan = HttpProject(server, contract(v=ELABORATE))
    change = ["i", "item", ["a"], {"v": json.dumps([0] * 500 + [7])}]

    answer = server.http.post(f"{plan.at}/mutations", json={"changes": [change]})

    assert error(answer) == (422, "invalid")
    assert [each["pointer"] for each in answer.json()["error"]["errors"]] == ["/v/500"]


@pytest.mark.parametrize(
    ("properties", "message"),
    [
        ({f"v{n}": {"type": "string", "pattern": rf"\p{{L}}{{150}}{n}"} for n in range(150)}, "too large together"),
        ({"v": {"type": "object", "patternProperties": {r"\p{L}{100}": {}}}}, "too complex"),
        ({"v": {**ELABORATE, "default": ZEROS}}, "too large to check"),
        ({"big": {"enum": list(range(20_000))}} | {f"v{n}": LIST_OF_BIG for n in range(100)}, "too large to check"),
    ],
    ids=["patterns", "pattern of names", "default", "references"],
)
def test_an_expensive_contract_is_rejected(server: ServerThread, properties: Any, message: str) -> None:  # C1
    answer = server.http.post("/v1/projects", json={"name": server.new_name(), "contract": contract(**properties)})

    assert answer.status_code == 422 and message in answer.json()["error"]["message"]
