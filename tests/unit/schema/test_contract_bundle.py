"""Contracts in several files (SPEC C2)."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from sharelite.common.errors import ContractInvalid
from sharelite.schema.contract import Contract
from sharelite.schema.contract_files import load, read
from tests.support.contract_files import one_table


def write(path: Path, document: Any) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(document))
    return path


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    colour = {"type": "string", "pattern": "^#[0-9a-f]{6}$"}
    colours = {"$defs": {"colour": colour, "again": {"$ref": "#/$defs/colour"}}}
    write(tmp_path / "contracts/parts/colours & more.json", colours)
    coloured = {"$ref": "../parts/colours%20&%20more.json#/$defs/again"}
    point = {"type": "object", "properties": {"x": {"type": "number"}, "c": coloured}}
    write(tmp_path / "contracts/geo/point.json", point)
    write(tmp_path / "outside.json", {"type": "string"})
    return tmp_path / "contracts"


def scene(folder: Path, **properties: Any) -> Path:
    return write(folder / "scene.schema.json", one_table(properties))


def test_files_are_bundled_into_a_self_contained_document(folder: Path) -> None:  # C2
    path = scene(folder, at={"$ref": "geo/point.json"}, also={"$ref": "geo/point.json#/properties/x"})
    contract = read(path)
    assert contract.name == "scene" and Contract.parse(load(path)).hash == contract.hash
    assert list(contract.tables["t"].columns) == ["id", "at.x", "at.c", "also"]
    assert contract.tables["t"].rules.check_cell("at.c", "red")


def test_files_may_refer_to_each_other_and_to_the_first(folder: Path) -> None:  # C2
    write(folder / "tree.json", {"type": "array", "items": {"$ref": "leaf.json"}})
    leaf = {"sub": {"$ref": "tree.json"}, "id": {"$ref": "scene.schema.json#/$defs/id"}}
    write(folder / "leaf.json", {"type": "object", "properties": leaf})
    document = {**one_table({"tree": {"$ref": "tree.json"}}), "$defs": {"id": {"type": "integer"}, "leaf.json": True}}
    table = read(write(folder / "scene.schema.json", document)).tables["t"]
    assert table.columns["tree"].form == "json"
    wrong = table.rules.check_cell("tree", '[{"sub":[{"id":"x"}]}]')
    assert [error.pointer for error in wrong] == ["/tree/0/sub/0/id"]


def test_a_file_can_be_referenced_by_its_id(folder: Path) -> None:  # C2
    """Relative references resolve against the file's `$id` if there is no file at that path."""
    base = "https://example.com/schemas"
    write(folder / "parts/name.json", {"$id": f"{base}/name", "type": "string", "maxLength": 3})
    item = {"own": {"$ref": "#/$defs/own"}, "beside": {"$ref": "name"}, "root": {"$ref": "/schemas/name#"}}
    document = {"$id": f"{base}/item", "type": "object", "properties": item, "$defs": {"own": {"type": "integer"}}}
    write(folder / "parts/item.json", document)
    named = {"$ref": f"{base}/name"}
    table = read(scene(folder, at={"$ref": "parts/item.json"}, named=named)).tables["t"]
    assert [table.types[name] for name in ("at.own", "at.beside", "at.root", "named")] == ["INTEGER", *["TEXT"] * 3]
    assert table.rules.check_cell("named", "long")


def test_differently_spelled_ids_are_distinct(folder: Path) -> None:  # C2
    write(folder / "name.json", {"$id": "https://Example.com/%c3%bc/name", "type": "string"})
    write(folder / "item.json", {"$id": "https://Example.com/%c3%bc/sub/item", "$ref": "../name"})
    assert read(scene(folder, a={"$ref": "https://Example.com/%c3%bc/sub/item"})).tables["t"].types["a"] == "TEXT"
    for other in ("https://example.com/%c3%bc/name", "https://Example.com/%C3%BC/name"):
        with pytest.raises(ContractInvalid, match="nothing is fetched"):
            load(scene(folder, a={"$ref": other}))


def test_a_symlink_loop_is_reported_as_a_missing_file(folder: Path) -> None:  # C2
    os.symlink("circle.json", folder / "circle.json")
    write(folder / "name.json", {"$id": "https://example.com/name", "type": "string"})
    assert read(scene(folder, a={"$ref": "https://example.com/name"})).tables["t"].types["a"] == "TEXT"
    with pytest.raises(ContractInvalid, match="there is no file"):
        load(scene(folder, a={"$ref": "circle.json"}))


OUTSIDE = [
    "../outside.json", "%2e%2e/outside.json", "link.json", "/etc/hostname", "file:///etc/hostname",
    "https://example.com/x.json", "//example.com/x",
]  # fmt: skip


@pytest.mark.parametrize("ref", OUTSIDE)
def test_nothing_outside_of_the_folder_is_read(folder: Path, ref: str) -> None:  # C2
    os.symlink(folder.parent / "outside.json", folder / "link.json")
    with pytest.raises(ContractInvalid, match="nothing is fetched|outside the folder") as rejected:
        load(scene(folder, a={"$ref": ref}))
    assert rejected.value.errors[0].pointer == "/properties/t/items/properties/a/$ref"
    assert str(folder / "scene.schema.json") in str(rejected.value)


def test_an_error_names_its_file(folder: Path) -> None:  # C1, C2
    write(folder / "geo/point.json", {"type": "object", "properties": {"a.b": {"type": "string"}}})
    with pytest.raises(ContractInvalid) as rejected:
        read(scene(folder, at={"$ref": "geo/point.json"}, c={"type": "strnig"}))
    assert str(rejected.value).splitlines()[0].startswith(f"{folder / 'scene.schema.json'}: ")
    found = {error.pointer for error in rejected.value.errors}
    assert found == {"/properties/t/items/properties/c/type"}
    with pytest.raises(ContractInvalid) as rejected:
        read(scene(folder, at={"$ref": "geo/point.json"}))
    assert [error.pointer for error in rejected.value.errors] == ["geo/point.json#/properties/a.b"]


@pytest.mark.parametrize("content", [b"", b"{", b"[]", b"\xff", b'{"a":NaN}', b"x" * 3_000_000, b"[" * 200_000])
def test_an_invalid_schema_file_is_reported_with_its_name(folder: Path, content: bytes) -> None:  # C1, C2
    (folder / "bad.json").write_bytes(content)
    with pytest.raises(ContractInvalid, match=r"bad\.json"):
        load(scene(folder, a={"$ref": "bad.json"}))


def test_a_missing_referenced_file_is_reported(folder: Path) -> None:  # C2
    with pytest.raises(ContractInvalid, match="there is no file"):
        load(scene(folder, a={"$ref": "none.json"}))
    with pytest.raises(ContractInvalid, match="cannot be read"):
        load(folder / "none.schema.json")
