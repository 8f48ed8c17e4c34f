"""Malicious contracts over HTTP: the server rejects them with a JSON pointer and fetches nothing."""

from __future__ import annotations

import secrets
import socket
from collections.abc import Iterator
from typing import Any

import pytest

from tests.http.invalid_input.conftest import Target


def contract(**properties: Any) -> dict[str, Any]:
    """A contract with one table that has an `id` and these properties."""
    items = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, **properties}}
    return {"type": "object", "properties": {"t": {"type": "array", "items": items}}}


def table(name: str, **more: Any) -> dict[str, Any]:
    items = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}}}
    return {"type": "object", "properties": {name: {"type": "array", "items": items, **more}}}


def deep(levels: int) -> dict[str, Any]:
    schema: dict[str, Any] = {"type": "string"}
    for _ in range(levels):
        schema = {"type": "object", "properties": {"a": schema}}
    return contract(a=schema)


ITEM = "/properties/t/items/properties"
#: The contract, and the pointer of the first error.
REJECTED: dict[str, tuple[Any, str]] = {
    "a lookbehind": (contract(a={"type": "string", "pattern": "(?<=a)b"}), ITEM + "/a/pattern"),
    "a back reference": (contract(a={"type": "string", "pattern": "(a)\\1"}), ITEM + "/a/pattern"),
    "a dot in a name": (contract(**{"a.b": {"type": "string"}}), ITEM + "/a.b"),
    "names that differ only in case": (contract(a={"type": "string"}, A={}), ITEM + "/A"),
    "leading underscore": (contract(_a={"type": "string"}), ITEM + "/_a"),
    "SQLite table name": (table("sqlite_schema"), "/properties/sqlite_schema"),
    "internal table name": (table("_sharelite"), "/properties/_sharelite"),
    "table named like a view": (table("t_full"), "/properties/t_full"),
    "a number as key": (table("t", **{"x-sql": {"key": "n"}}), "/properties/t/x-sql/key"),
    "an invalid default": (contract(a={"type": ["string", "null"], "maxLength": 0, "default": "x"}), ITEM + "/a"),
    "access rules": (table("t", **{"x-access": {"read": "all"}}), "/properties/t/x-access"),
    "unknown keyword": (contract(a={"type": "string", "maxlength": 3}), ITEM + "/a/maxlength"),
    "depth 100": (deep(100), ""),
    "not an object": ([], ""),
    "300 KiB": (contract(a={"type": "string", "description": "x" * 300_000}), ""),
}


def create(target: Target, document: Any) -> tuple[int, Any]:
    return target.server.request("POST", "/v1/projects", {"name": secrets.token_hex(8), "contract": document})


@pytest.mark.parametrize("case", REJECTED)
def test_a_bad_contract_is_rejected_with_its_location(target: Target, case: str) -> None:
    document, pointer = REJECTED[case]
    status, answer = create(target, document)
    assert 400 <= status < 500, answer
    error = answer["error"]
    places = [each.get("pointer", "") for each in error["errors"]] or [""]
    assert error["message"] and any(place.startswith(pointer) for place in places), error
    assert target.neighbour_is_undisturbed()


@pytest.mark.parametrize("levels", [10_000, 100_000])
def test_an_endlessly_nested_contract_is_rejected(target: Target, levels: int) -> None:
    body = b'{"name":"deep","contract":' + b'{"properties":{"a":' * levels + b"{}" + b"}}" * levels + b"}"
    status, answer = target.server.request("POST", "/v1/projects", body)
    assert 400 <= status < 500 and answer["error"]["message"]
    assert target.neighbour_is_undisturbed()


def test_a_contract_of_50_mb_is_rejected_by_its_size(target: Target) -> None:
    body = b'{"name":"big","contract":{"description":"' + b"x" * 50_000_000 + b'"}}'
    status, answer = target.server.request("POST", "/v1/projects", body)
    assert (status, answer["error"]["code"]) == (413, "too_large")


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(0.5)
        yield server


def test_a_remote_reference_is_rejected_and_never_fetched(target: Target, listener: socket.socket) -> None:
    address = f"http://127.0.0.1:{listener.getsockname()[1]}/schema.json"
    status, answer = create(target, contract(a={"$ref": address}))
    assert 400 <= status < 500
    assert any(each["pointer"].endswith("/a/$ref") for each in answer["error"]["errors"]), answer
    with pytest.raises(TimeoutError):
        listener.accept()


def test_a_pattern_with_exponential_backtracking_is_harmless(target: Target) -> None:
    status, created = create(target, contract(a={"type": "string", "pattern": "^(a+)+$"}))
    assert status == 201
    with target.window(created["id"]) as window:
        answer = window.push([["i", "t", ["x"], {"a": "a" * 40 + "!"}]])
        assert (answer["type"], answer["code"]) == ("rejected", "invalid")
    assert target.neighbour_is_undisturbed()
