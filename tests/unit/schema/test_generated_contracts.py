"""Contracts as Pydantic and Zod generate them, on the server and in the browser client (run in Node)."""

from __future__ import annotations

import json
import re
import subprocess
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from sharelite.common.errors import ContractInvalid, Rejected
from sharelite.schema.contract import Contract
from sharelite.schema.tables.row_trees import flatten
from sharelite.schema.validation.json_schema import SchemaValidator
from tests.support.contract_files import ROOT, one_table
from tests.support.generated_models import samples

every_sample = pytest.mark.parametrize("name", samples())


def write_and_read(contract: Contract, tree: dict[str, Any]) -> dict[str, Any] | None:
    """The row as it is read after an insert; None if it is invalid."""
    try:
        (row,) = flatten(contract.tables, "t", tree, str)["t"]
    except Rejected:
        return None
    rules = contract.tables["t"].rules
    return None if rules.check(row, None) else rules.to_object(row)


def without_nulls(row: dict[str, Any] | None) -> dict[str, Any] | None:
    """An optional property that is null reads as absent."""
    return row and {name: value for name, value in row.items() if value is not None}


def rows_of(name: str) -> list[dict[str, Any]]:
    return [*(written for written, _ in samples()[name].good), *samples()[name].bad]


@cache
def in_browser() -> dict[str, Any]:
    cases = json.dumps([(sample.contract, rows_of(name)) for name, sample in samples().items()]).encode()
    script = Path(__file__).with_name("generated_contracts.mjs")
    done = subprocess.run(["node", script], input=cases, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return dict(zip(samples(), json.loads(done.stdout), strict=True))


@every_sample
def test_the_server_stores_what_the_library_accepts(name: str) -> None:  # C3, C4, M11
    sample = samples()[name]
    contract = Contract.parse(sample.contract)
    types = contract.tables["t"].types
    assert ", ".join(f"{column} {kind}" for column, kind in types.items() if column != "id") == sample.columns
    for written, parsed in sample.good:
        assert without_nulls(write_and_read(contract, written)) == without_nulls(parsed)
    assert [write_and_read(contract, row) for row in sample.bad] == [None] * len(sample.bad)


@pytest.mark.slow
@every_sample
def test_the_browser_agrees_with_the_server(name: str) -> None:  # C3, C5
    contract = Contract.parse(samples()[name].contract)
    browser = in_browser()[name]
    assert browser["tables"] == {table.name: table.types for table in contract.tables.values()}
    assert browser["rows"] == [write_and_read(contract, row) for row in rows_of(name)]
    assert browser["field"]["kind"] == samples()[name].field


@every_sample
def test_the_property_panel_has_an_input_for_the_field(name: str) -> None:  # G18
    field = in_browser()[name]["panel"].partition('data-path="t/a/v"')[2]
    assert re.search(r'<(input|select|textarea) |aria-label="Add to ', field)


def test_forms_see_through_a_union_with_null() -> None:  # C3
    fields = {name: found["field"] for name, found in in_browser().items()}
    choices = [{"value": each, "title": each} for each in "ab"]
    assert (fields["zod: nullable enum"]["choices"], fields["zod: nullable enum"]["required"]) == (choices, False)
    assert fields["zod: literals"]["choices"] == choices
    assert fields["pydantic: date"]["format"] == "date"
    assert "maximum" not in fields["zod: integer"]


@pytest.mark.parametrize(
    ("name", "declaration"),
    [
        ("pydantic: optional", "v?: string;"),
        ("pydantic: optional with default", "v: number | null;"),
        ("pydantic: optional enum", 'v?: "red" | "blue";'),
        ("pydantic: tuple", "v: [number, string];"),
        ("pydantic: set", "v: (number)[];"),
        ("pydantic: rows of a union", 'v: "circle" | "label";'),
        ("pydantic: recursive rows", "v: (CommentValue)[];"),
        ("zod: nullable object", "  } | null;"),
        ("zod: record by enum", "v: { a: number; b: number };"),
    ],
)
def test_a_field_has_its_typescript_type(name: str, declaration: str) -> None:  # G1
    assert declaration in in_browser()[name]["types"].split("export interface NewT")[0]


def test_valid_rows_have_the_generated_types(tmp_path: Path) -> None:  # G1
    for number, (name, found) in enumerate(in_browser().items()):
        written = json.dumps([row for row, _ in samples()[name].good])
        read = json.dumps([row for row in found["rows"] if row is not None])
        uses = f"export const written: NewT[] = {written};\nexport const read: T[] = {read};\n"
        (tmp_path / f"{number}.ts").write_text(found["types"] + uses, encoding="utf-8")
    options = {"strict": True, "noEmit": True, "lib": ["es5"], "types": []}
    (tmp_path / "tsconfig.json").write_text(json.dumps({"compilerOptions": options}))
    command = ["node", str(ROOT / "node_modules/typescript/bin/tsc"), "--project", str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")


def test_a_set_has_no_item_twice() -> None:  # M11
    contract = Contract.parse(samples()["pydantic: set"].contract)
    assert write_and_read(contract, {"id": "a", "v": [1, 2, 1.0]}) is None


def test_a_row_cannot_have_a_property_of_another_alternative() -> None:  # M11
    contract = Contract.parse(samples()["zod: rows of a union"].contract)
    assert write_and_read(contract, {"id": "a", "v": "line", "points": [], "radius": 1}) is None


def test_a_reference_can_point_into_an_alternative() -> None:  # C2
    alternatives = [
        {"type": "object", "required": ["kind"], "properties": {"kind": {"const": kind}, "a b": {"maximum": kind}}}
        for kind in (1, 2)
    ]
    validator = SchemaValidator(
        {"$ref": "#/$defs/u/oneOf/1/properties/a%20b"}, {"$defs": {"u": {"oneOf": alternatives}}}
    )
    assert (validator.is_valid(2), validator.is_valid(3)) == (True, False)


def test_sql_options_inside_an_object_that_is_stored_as_json_are_an_error() -> None:  # C3
    address = {"type": ["object", "null"], "properties": {"code": {"type": "string", "x-sql": {"unique": True}}}}
    with pytest.raises(ContractInvalid, match="address is stored as JSON"):
        Contract.parse(one_table({"address": address}))


def test_alternatives_cannot_nest_without_limit() -> None:  # C2
    chain: dict[str, Any] = {f"d{n}": {"anyOf": [{"$ref": f"#/$defs/d{n + 1}"}]} for n in range(450)}
    with pytest.raises(ContractInvalid, match="nested deeper"):
        Contract.parse(one_table({"v": {"$ref": "#/$defs/d0"}}) | {"$defs": chain | {"d450": {"type": "string"}}})
