"""Importing documents as rows: CSV, JSON, NDJSON, GeoJSON, whole trees; each error names its place (SPEC J5)."""

from __future__ import annotations

import json
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sharelite.schema.contract import Contract
from sharelite.transfer.documents import NOT_UTF8, InvalidDocument
from sharelite.transfer.import_documents import DocumentRow, Form, batches, locate_errors, read_rows
from sharelite.transfer.new_keys import KeyFactory
from tests.support.write_pipelines import SCENE

GIS = Path(__file__).resolve().parents[3] / "contracts/gis-feature.schema.json"
PLACES: dict[str, Any] = {
    "type": "object",
    "properties": {
        "place": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", "name"],
                "properties": {
                    "id": {"type": "string"},
                    "name": {"type": "string", "minLength": 1},
                    "people": {"type": "integer", "minimum": 0},
                    "open": {"type": "boolean"},
                    "any": {"type": ["string", "number"]},
                    "tags": {"type": "array", "items": {"type": "string"}},
                    "geometry": {"type": "object"},
                    "position": {
                        "type": "object",
                        "properties": {
                            "lon": {"type": "number", "minimum": -180, "maximum": 180},
                            "lat": {"type": "number"},
                            "altitude": {"type": "number"},
                        },
                    },
                },
            },
        },
        "keyless": {
            "type": "array",
            "x-sql": {"key": "_rowid_"},
            "items": {"type": "object", "properties": {"a": {"type": "string"}}},
        },
    },
}


def read(
    content: str | bytes | Any, form: Form, table: str | None = "place", contract: Any = PLACES
) -> list[DocumentRow]:
    raw = content if isinstance(content, bytes) else content if isinstance(content, str) else json.dumps(content)
    raw = raw.encode() if isinstance(raw, str) else raw
    numbers = count(1)
    new = KeyFactory(lambda: f"n{next(numbers)}", lambda: next(numbers))
    return read_rows(raw, form, Contract.parse(contract), table, "i", new)


def changes(found: list[DocumentRow]) -> list[Any]:
    return [change for item in found for change in item.changes]


def errors(*given: Any, **more: Any) -> list[str]:
    with pytest.raises(InvalidDocument) as raised:
        read(*given, **more)
    return [str(error) for error in raised.value.locations]


def test_csv_fills_columns_by_their_names_also_inside_of_objects() -> None:
    names = "id,name,people,open,any,tags,position.lon\r\n"
    text = names + 'a,"Rome, ""eternal""",3,true,1.5,"[""x""]",12.5\r\nb,Oslo,,no,x,,\r\n'
    assert changes(read(text, "csv")) == [
        ["i", "place", ["a"], {"name": 'Rome, "eternal"', "people": 3, "open": 1, "any": 1.5, "tags": '["x"]',
                               "position.lon": 12.5}],
        ["i", "place", ["b"], {"name": "Oslo", "open": 0, "any": "x"}],
    ]  # fmt: skip


def test_a_byte_order_mark_and_lines_inside_of_quotes_do_not_shift_line_numbers() -> None:  # J5
    text = '\ufeffid,name,people\na,"two\nlines",1\nb,Oslo,many\nc,,1\nd,x\n'
    assert errors(text, "csv") == [
        "line 4, /people: must be a number, not 'many'",
        "line 5, /name: 'name' is required",
        "line 6: has 2 values, the first line has 3 names",
    ]


def test_only_json_numbers_are_read_as_numbers() -> None:
    """Article numbers, and words that Python would parse as numbers, stay text."""
    texts = ["12_34", "007", "nan", "1e999", "12345678901234567890", " 1"]
    found = read("id,name,any\n" + "".join(f"{text},x,{text}\n" for text in [*texts, "-2.5e0"]), "csv")
    assert [change[3]["any"] for change in changes(found)] == [*texts, -2.5]
    assert errors("id,name,people\na,x,1_000\nb,x,٣\n", "csv") == [
        "line 2, /people: must be a number, not '1_000'",
        "line 3, /people: must be a number, not '٣'",
    ]


def test_a_duplicate_column_is_reported_with_its_line() -> None:  # J5
    assert errors("\nid,name,name\na,x,y\n", "csv") == ["line 2: has the column 'name' 2 times"]


def test_unknown_columns_are_reported_with_the_valid_names() -> None:  # J5
    assert "no property 'colour'; it has id, name, people" in errors("id,colour\na,b\n", "csv")[0]
    assert "it has place, keyless" in errors("id\n", "csv", table="plaec")[0]


def test_an_empty_csv_file_is_reported() -> None:  # J5
    assert errors("\n", "csv") == errors("", "csv") == ["line 1: the first line must contain the column names"]


def test_invalid_utf8_is_reported_with_its_line() -> None:  # J5
    assert errors(b"id,name\na,b\nb,\xff\n", "csv") == [f"line 3: {NOT_UTF8}"]
    assert errors(b'[{"id": "\xff"}]', "json") == [f"byte 9: {NOT_UTF8}"]


def test_json_rows_have_locations_in_the_document() -> None:  # J5
    assert errors([{"id": "a", "name": "x"}, {"id": "b", "name": ""}, 3], "json") == [
        '/1/name: "" is shorter than 1 character',
        "/2: must be an object",
    ]
    assert errors("[1,\n  ]", "json")[0].startswith("line 2, column 3")


def test_ndjson_rows_have_their_line_number() -> None:  # J5
    text = '{"id":"a","name":"x"}\n\n{"id":"b"}\n{"id":\n{"id":"c","name":"y","people":NaN}\n'
    found = errors(text, "ndjson")
    assert [line.split(":")[0] for line in found] == ["line 3, /name", "line 4", "line 5"]
    assert len(read('\ufeff{"id":"a","name":"x"}\n', "ndjson")) == 1


def test_points_fill_the_longitude_and_latitude_columns() -> None:
    feature = {
        "type": "Feature",
        "id": 7,
        "properties": {"Name": "Rome"},
        "geometry": {"type": "Point", "coordinates": [12.5, 41.9, 20]},
    }
    (change,) = changes(read({"type": "FeatureCollection", "features": [feature]}, "geojson"))
    position = {"position.lon": 12.5, "position.lat": 41.9, "position.altitude": 20.0}
    assert change == ["i", "place", ["7"], {"name": "Rome", **position}]


def test_a_property_without_a_column_is_kept_or_rejected_with_its_location() -> None:  # J5
    oslo = {"name": "Oslo", "people": 700000, "mayor": None}
    point = {"type": "Point", "coordinates": [10.7, 59.9]}
    document = {"type": "Feature", "id": "1", "geometry": point, "properties": oslo, "source": "osm"}
    features = json.loads(GIS.read_text())
    (change,) = changes(read(document, "geojson", "feature", features))
    assert change[3]["name"] == "Oslo"
    assert json.loads(change[3]["properties"]) == {"people": 700000, "mayor": None, "source": "osm"}
    assert [error.split(":")[0] for error in errors(document, "geojson")] == [
        "/features/0/properties/source",
        "/features/0/properties/mayor",
    ]


def test_other_geometries_are_kept_if_a_column_can_hold_them() -> None:
    line = {"type": "LineString", "coordinates": [[1, 2], [3, 4]]}
    features = [{"id": "r", "properties": {"name": "pipeline"}, "geometry": line}]
    (change,) = changes(read({"features": features}, "geojson"))
    assert json.loads(change[3]["geometry"]) == line
    assert "no column for a LineString" in errors({"features": features}, "geojson", "keyless")[0]


def test_rows_without_a_key_of_their_own_get_one() -> None:
    assert changes(read([{"a": "x"}, {"a": "y", "_rowid_": 9}], "json", "keyless")) == [
        ["i", "keyless", [1], {"a": "x"}],
        ["i", "keyless", [9], {"a": "y"}],
    ]


def test_a_tree_is_imported_parents_first_and_singletons_are_updated() -> None:
    tree = {
        "note": [{"id": "n", "layer": "l", "points": [{"id": "p", "x": 1}]}],
        "layer": [{"id": "l"}],
        "scene": {"title": "Rome"},
    }
    assert [change[:3] for change in changes(read(tree, "json", None, SCENE))] == [
        ["u", "scene", [1]],
        ["i", "layer", ["l"]],
        ["i", "note", ["n"]],
        ["i", "note.points", ["n", "p"]],
    ]
    assert errors({"nothing": []}, "json", table=None, contract=SCENE) == ["/nothing: the contract has no such table"]


def test_batches_hold_whole_rows() -> None:
    tree = [{"id": f"n{number}", "points": [{"id": "p"}, {"id": "q"}]} for number in range(5)]
    found = read(tree, "json", "note", SCENE)
    assert [len(batch) for batch in batches(found, 6, 1 << 20)] == [2, 2, 1]
    assert [len(batch) for batch in batches(found, 1000, 1)] == [1] * 5


def test_server_errors_are_reported_with_their_location_in_the_document() -> None:  # J5
    found = read("id,name\na,x\nb,y\n", "csv")
    located = locate_errors(found, [{"table": "place", "key": ["b"], "message": "already exists"}, {"message": "else"}])
    assert list(map(str, located)) == ["line 3: already exists", "the server: else"]


def test_a_duplicate_key_is_reported_with_both_locations() -> None:  # J5, J7
    layers = [{"id": "a"}, {"id": "b"}, {"id": "a"}]
    notes = [{"id": "n", "layer": "a", "points": [{"id": "p"}, {"id": "p"}]}]
    with pytest.raises(InvalidDocument) as rejected:
        read({"layer": layers, "note": notes}, "json", None, SCENE)
    assert list(map(str, rejected.value.locations)) == [
        '/layer/2: the key ["a"] of layer already occurs at /layer/0',
        '/note/0: the key ["n","p"] of note.points already occurs at /note/0',
    ]


def test_properties_with_an_initial_value_can_be_omitted() -> None:
    contract = json.loads(json.dumps(PLACES))
    contract["properties"]["place"]["items"]["properties"]["name"]["x-sql"] = {"initial": "somewhere"}
    (item,) = read("id,people\na,3\n", "csv", contract=contract)
    assert item.changes == (["i", "place", ["a"], {"people": 3}],)
    with pytest.raises(InvalidDocument, match=r"/people: .*integer"):
        read([{"id": "a", "people": "three"}], "json", contract=contract)
