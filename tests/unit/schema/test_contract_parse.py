"""Contracts that are accepted, and invalid ones with the place of the error (SPEC C)."""

from __future__ import annotations

import hashlib
import json
import socket
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sharelite.common.errors import ContractInvalid
from sharelite.schema.canonical_json import canonical
from sharelite.schema.contract import Contract
from sharelite.schema.contract_files import read
from tests.support.contract_files import BAD, CONTRACTS, bad, everything, one_table

LISTED = sorted(path.stem for path in BAD.glob("*.json"))


@pytest.mark.parametrize("name", LISTED)
def test_a_bad_contract_is_rejected_with_its_location(name: str) -> None:  # C1, C2, M11, M12
    case = bad(name)
    with pytest.raises(ContractInvalid) as rejected:
        Contract.parse(case["contract"])
    found = [(error.pointer, error.message) for error in rejected.value.errors]
    assert any(pointer == case["pointer"] and case["message"] in message for pointer, message in found), found


@pytest.mark.parametrize("path", sorted(CONTRACTS.glob("*.schema.json")), ids=lambda path: path.stem)
def test_the_contracts_of_the_repository_are_valid(path: Path) -> None:
    assert read(path).tables


def test_all_contract_errors_are_reported_together() -> None:  # C1
    document = one_table({"a.b": {"type": "string"}, "c": {"type": "integer", "default": "x"}, "_d": True})
    with pytest.raises(ContractInvalid) as rejected:
        Contract.parse(document)
    items = "/properties/t/items/properties"
    assert {error.pointer for error in rejected.value.errors} == {f"{items}/a.b", f"{items}/c/default", f"{items}/_d"}


@pytest.mark.parametrize("levels", [33, 10_000, 100_000])
def test_a_contract_that_is_too_deep_is_rejected(levels: int) -> None:  # C1
    schema: dict[str, Any] = {"type": "string"}
    for _ in range(levels):
        schema = {"not": schema}
    with pytest.raises(ContractInvalid, match="deeper than 32 levels"):
        Contract.parse(one_table({"a": schema}))


class Endless(dict[str, Any]):
    """An infinite object: reading all of it would never end."""

    def items(self) -> Any:
        return ((f"p{number}", {"type": "string"}) for number in count())


@pytest.mark.slow
def test_a_contract_that_is_too_large_is_not_read_to_its_end() -> None:  # C1
    with pytest.raises(ContractInvalid, match="262,144 bytes"):
        Contract.parse(one_table(Endless()) | {"properties": Endless()})
    with pytest.raises(ContractInvalid, match="262,144 bytes"):
        Contract.parse(one_table({"a": {"type": "string", "description": "x" * 50_000_000}}))
    with pytest.raises(ContractInvalid, match="bytes"):
        Contract.parse(one_table({"a": {"type": "string", "description": "é" * 140_000}}))


@pytest.mark.parametrize("value", [None, [], "x", 3, True])
def test_a_contract_is_an_object(value: Any) -> None:  # C1
    with pytest.raises(ContractInvalid, match="JSON object"):
        Contract.parse(value)


def test_nothing_is_fetched_for_a_reference() -> None:  # C2
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        remote = f"http://127.0.0.1:{listener.getsockname()[1]}/schema.json"
        for keyword in ("$ref", "$schema", "$id"):
            document = one_table({"a": {"$ref": remote}}) if keyword == "$ref" else {**one_table({}), keyword: remote}
            if keyword != "$id":
                with pytest.raises(ContractInvalid):
                    Contract.parse(document)
            else:
                Contract.parse(document)
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_extensions_of_other_tools_are_preserved() -> None:
    document = one_table({"a": {"type": "string", "x-component": "text"}})
    contract = Contract.parse(document)
    assert contract.document == document


@pytest.mark.parametrize(
    ("sql", "properties", "fulltext", "spatial"),
    [
        ({"fulltext": ["a", "b.c"]}, {}, ("a", "b.c"), ()),
        ({"fulltext": True}, {}, ("id", "a", "b.c"), ()),
        ({}, {"a": {"type": "string", "x-sql": {"fulltext": True}}}, ("a",), ()),
        ({"spatial": ["x", "y"]}, {}, (), ("x", "y")),
        ({"spatial": "shape"}, {}, (), ("shape",)),
        ({}, {"shape": {"type": "object", "x-sql": {"spatial": True}}}, (), ("shape",)),
    ],
)
def test_a_contract_lists_the_searchable_columns(
    sql: Any, properties: Any, fulltext: tuple[str, ...], spatial: tuple[str, ...]
) -> None:  # C1
    contract = Contract.parse(searched(sql, properties))
    assert (contract.tables["t"].fulltext, contract.tables["t"].spatial) == (fulltext, spatial)


@pytest.mark.parametrize(
    "sql", [{"fulltext": ["x"]}, {"fulltext": "none"}, {"spatial": ["x"]}, {"spatial": ["x", "a"]}, {"spatial": True}]
)
def test_an_index_on_an_unsuitable_property_is_an_error(sql: Any) -> None:  # C1
    with pytest.raises(ContractInvalid, match="/properties/t/items/x-sql/(fulltext: fulltext|spatial: spatial): "):
        Contract.parse(searched(sql, {}))


def searched(sql: Any, properties: Any) -> Any:
    """A table with texts, numbers and a JSON value."""
    number = {"type": "number"}
    text = {"type": "string"}
    inner = {"type": "object", "properties": {"c": text}}
    columns = {"a": text, "b": inner, "x": number, "y": number, "shape": {"type": "object"}}
    return one_table(columns | properties, sql)


def test_the_hash_is_that_of_the_canonical_text() -> None:
    document = everything().document
    turned = dict(reversed(document.items()))
    assert everything().hash == hashlib.sha256(canonical(document).encode()).hexdigest()
    assert Contract.parse(json.loads(json.dumps(turned, indent=4))).hash == everything().hash


def test_a_recursive_value_is_one_column_and_is_checked_to_its_depth() -> None:  # C2, C3
    table = everything().tables["person"]
    assert (table.columns["notes"].type, table.columns["notes"].form) == ("TEXT", "json")
    wrong = table.rules.check_cell("notes", '[{"text":"a","answers":[{"text":1}]}]')
    assert [error.pointer for error in wrong] == ["/notes/0/answers/0/text"]


def table_with(*names: str) -> dict[str, Any]:
    items = {"type": "object", "required": ["id"], "properties": {name: {"type": "string"} for name in names}}
    return {"type": "object", "properties": {"note": {"type": "array", "items": items}}}


def test_contracts_with_the_same_document_share_their_tables() -> None:
    first = Contract.parse(table_with("id", "shared"), "a", 1)
    second = Contract.parse(table_with("id", "shared"), "b", 2)
    assert second.tables is first.tables
    assert [(each.name, each.number) for each in (first, second)] == [("a", 1), ("b", 2)]


def test_the_order_of_properties_is_that_of_each_document() -> None:
    orders = [("id", "one", "two"), ("id", "two", "one")]
    assert [tuple(Contract.parse(table_with(*order)).tables["note"].columns) for order in orders] == orders


def test_changing_a_document_does_not_change_the_contracts_that_were_parsed_from_it() -> None:
    document = table_with("id", "kept")
    Contract.parse(document)
    document["properties"].clear()
    assert Contract.parse(table_with("id", "kept")).document == table_with("id", "kept")
