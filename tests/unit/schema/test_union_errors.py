"""Validation errors of unions name the property that is wrong (SPEC M14)."""

from __future__ import annotations

from typing import Annotated, Any, Literal

import pytest
from pydantic import BaseModel, Field, PositiveFloat

from sharelite.schema.contract import Contract


class Box(BaseModel):
    kind: Literal["box"] = "box"
    width: float


class Sphere(BaseModel):
    kind: Literal["sphere"] = "sphere"
    radius: PositiveFloat


class Marker(BaseModel):
    id: str
    type: Literal["marker"]
    shape: Annotated[Box | Sphere, Field(discriminator="kind")] | None = None


class Camera(BaseModel):
    id: str
    type: Literal["camera"]
    zoom: float


class Scene(BaseModel):
    item: list[Marker | Camera]


@pytest.mark.parametrize(
    ("row", "pointer"),
    [
        ({"type": "marker", "shape": '{"kind":"sphere","radius":-1}'}, "/shape/radius"),
        ({"type": "marker", "shape": '{"kind":"box"}'}, "/shape/width"),
        ({"type": "marker", "shape": '{"kind":"cone"}'}, "/shape"),
        ({"type": "camera"}, "/zoom"),
        ({"type": "marker", "zoom": 2.0}, "/zoom"),
    ],
)
def test_the_errors_are_those_of_the_alternative_with_the_tag(row: dict[str, Any], pointer: str) -> None:  # M14
    rules = Contract.parse(Scene.model_json_schema()).tables["item"].rules
    assert [error.pointer for error in rules.check({"id": "a", **row}, None)] == [pointer]


@pytest.mark.parametrize("typed", [{"type": "string"}, {}])
def test_labelled_choices_have_the_error_of_an_enum(typed: dict[str, str]) -> None:  # M14
    def messages(kind: dict[str, Any]) -> list[str]:
        items = {"type": "object", "properties": {"id": {"type": "string"}, "kind": typed | kind}}
        contract = Contract.parse({"type": "object", "properties": {"item": {"type": "array", "items": items}}})
        return [error.message for error in contract.tables["item"].rules.check({"id": "a", "kind": "cone"}, None)]

    [message] = messages({"oneOf": [{"const": "box", "title": "Box"}, {"const": "ball", "title": "Ball"}]})
    assert [message] == messages({"enum": ["box", "ball"]})
