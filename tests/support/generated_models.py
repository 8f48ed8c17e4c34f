"""One model for each common kind of field, as Pydantic and Zod generate it, with values that the libraries judge."""

from __future__ import annotations

import datetime
import enum
import json
import subprocess
from decimal import Decimal
from functools import cache
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID

import pytest
from pydantic import BaseModel, ConfigDict, EmailStr, Field, HttpUrl, Json, JsonValue, ValidationError, create_model


class Sample(NamedTuple):
    """A contract with the table `t`.

    `columns` lists the SQL columns except `id`, and `field` is the kind of `v` in forms. `good` has pairs of a row and
    what the library makes of it. It rejects the rows in `bad`.
    """

    contract: dict[str, Any]
    columns: str
    field: str
    good: list[tuple[dict[str, Any], dict[str, Any]]]
    bad: list[dict[str, Any]]


class Color(enum.StrEnum):
    RED = "red"
    BLUE = "blue"


class Point(BaseModel):
    x: float
    y: float = 0


class Style(BaseModel):
    width: int = 1
    label: str | None = "new"


class Route(BaseModel):
    name: str
    stops: list[Point] = []


class Frozen(BaseModel):
    model_config = ConfigDict(frozen=True)
    n: int


class Cat(BaseModel):
    kind: Literal["cat"]
    lives: int


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"
    name: str


class Folder(BaseModel):
    kind: Literal["folder"] = "folder"
    children: list[Entry]


class Archive(BaseModel):
    kind: Literal["archive"] = "archive"
    children: list[Entry]


Entry = Annotated[Folder | Archive, Field(discriminator="kind")]


class Comment(BaseModel):
    id: str
    v: list[Comment] = []


class Circle(BaseModel):
    id: str
    v: Literal["circle"] = "circle"
    size: float
    center: Point
    note: str | None


class Label(BaseModel):
    id: str
    v: Literal["label"] = "label"
    size: int
    note: str | None


def nested(depth: int, innermost: Any) -> Any:
    return innermost if depth == 0 else {"children": [nested(depth - 1, innermost)], "kind": "archive"}


#: The property is left out.
OMITTED = ...
CAT = {"kind": "cat", "lives": 9}
POINT = {"x": 1.5, "y": 2}
#: Type, default, columns, kind of field, valid values and invalid values.
FIELDS: dict[str, tuple[Any, Any, str, str, list[Any], list[Any]]] = {
    "optional": (str | None, None, "v TEXT", "string", ["a", None, OMITTED], [1]),
    "required or null": (int | None, ..., "v INTEGER", "integer", [1, None], ["a"]),
    "optional with default": (int | None, 5, "v INTEGER", "integer", [1, 5, None, OMITTED], ["a"]),
    "optional with limit": (Annotated[float, Field(gt=0)] | None, None, "v REAL", "number", [0.5, None], [0]),
    "optional boolean": (bool | None, True, "v INTEGER", "boolean", [False, None, OMITTED], ["a"]),
    "None as a default": (str, None, "v TEXT", "string", ["a", OMITTED], [1]),
    "enum": (Color, Color.RED, "v TEXT", "string", ["blue", OMITTED], ["green"]),
    "optional enum": (Color | None, None, "v TEXT", "string", ["blue", None], ["green"]),
    "literal or null": (Literal["a", None], ..., "v TEXT", "string", ["a", None], ["b"]),
    "mixed literal": (Literal["a", 1], ..., "v ANY", "json", ["a", 1], [2]),
    "number": (int | float, ..., "v REAL", "number", [1, 1.5], ["a"]),
    "boolean or number": (bool | int, ..., "v TEXT", "json", [True, 1], ["a"]),
    "decimal": (Decimal, Decimal("1.50"), "v ANY", "string", ["0.10", OMITTED], [[1]]),
    "optional decimal": (Decimal | None, None, "v ANY", "string", ["12345678901234567890.01", None], [[1]]),
    "uuid": (UUID, ..., "v TEXT", "string", ["3f2b8c1e-7d4a-4e0b-9a55-0c6d1e2f3a4b"], [1]),
    "email": (EmailStr | None, None, "v TEXT", "string", ["a@example.com"], [1]),
    "date": (datetime.date | None, None, "v TEXT", "string", ["2026-02-28"], [[]]),
    "duration": (datetime.timedelta, datetime.timedelta(1), "v TEXT", "string", ["PT1H", OMITTED], [[]]),
    "address": (IPv4Address, ..., "v TEXT", "string", ["10.0.0.1"], [[]]),
    "url": (HttpUrl, ..., "v TEXT", "string", ["https://example.com/"], [""]),
    "pattern": (str, Field(pattern=r"^[\w\-]+\.pdf$"), "v TEXT", "string", ["a-b.pdf"], ["a.doc"]),
    "set": (set[int], set(), "v TEXT", "json", [[1, 2], OMITTED], [["a"]]),
    "set of models": (frozenset[Frozen], ..., "v TEXT", "json", [[{"n": 1}]], [[{}]]),
    "tuple": (tuple[int, str], (1, "a"), "v TEXT", "json", [[2, "b"], OMITTED], [[2], [2, "b", 3]]),
    "dict": (dict[str, int], {}, "v TEXT", "json", [{"a": 1}, OMITTED], [{"a": "b"}]),
    "dict by enum": (dict[Color, Point], ..., "v TEXT", "json", [{"red": POINT}], [{"green": POINT}]),
    "any": (Any, None, "v TEXT", "json", [{"a": [None]}, None, OMITTED], []),
    "required any": (JsonValue, ..., "v TEXT", "json", [[1], None], []),
    "JSON text": (Json[list[int]], ..., "v TEXT", "string", ["[1]"], [1]),
    "model as default": (Point, Point(x=1, y=3), "v.x REAL, v.y REAL", "object", [POINT, OMITTED], [{"x": "a"}]),
    "model with defaults": (
        Style, Style(), "v.width INTEGER, v.label TEXT", "object", [{"label": None}, {}, OMITTED], [1],
    ),
    "optional model": (Point | None, None, "v.x REAL, v.y REAL", "object", [POINT, {"x": 1}, None], [{"y": 1}]),
    "model or null": (Point | None, ..., "v.x REAL, v.y REAL", "object", [POINT, None], [{"y": 1}]),
    "null or a default model": (Point | None, Point(x=1), "v TEXT", "json", [POINT, None, OMITTED], [{}]),
    "optional model with defaults": (Style | None, None, "v TEXT", "json", [{"width": 1, "label": "a"}, None], [1]),
    "optional model with a list": (Route | None, None, "v TEXT", "json", [{"name": "a", "stops": [POINT]}], [{}]),
    "list of models": (list[Point], [], "", "list", [], []),
    "list with a default": (list[Point], [Point(x=1)], "v TEXT", "json", [[], OMITTED], [[{}]]),
    "optional list": (list[Point] | None, None, "v TEXT", "json", [[], [POINT], None], [[{}]]),
    "union": (Cat | Dog | None, None, "v TEXT", "json", [CAT, None], [{"kind": "cat"}]),
    "discriminated union": (Cat | Dog, Field(discriminator="kind"), "v TEXT", "json", [CAT], [{"name": "Rex"}]),
    "recursive model": (Comment | None, None, "v TEXT", "json", [{"id": "b", "v": [{"id": "c", "v": []}]}], [{}]),
    "recursive union": (
        Entry, ..., "v TEXT", "json", [nested(25, {"kind": "folder", "children": []})], [nested(25, 1)],
    ),
}  # fmt: skip
#: Types of whole rows.
ROWS: dict[str, tuple[Any, str, str, list[Any], list[Any]]] = {
    "recursive rows": (Comment, "v TEXT", "json", [{"v": [{"id": "b", "v": []}]}, {}], [{"v": [{}]}]),
    "rows of a union": (
        Annotated[Circle | Label, Field(discriminator="v")],
        "v TEXT, size REAL, center.x REAL, center.y REAL, note TEXT",
        "string",
        [{"v": "circle", "size": 0.5, "center": POINT, "note": None}, {"v": "label", "size": 2, "note": "a"}],
        [{"v": "circle", "size": 1, "note": None}, {"v": "label", "size": 0.5, "note": None}, {"size": 1}],
    ),
}


def _pydantic_sample(row: Any, columns: str, field: str, good: list[Any], bad: list[Any]) -> Sample:
    project = create_model("Project", t=(list[row], []))
    good, bad = ([{"id": "a", **values} for values in rows] for rows in (good, bad))
    for values in bad:
        with pytest.raises(ValidationError):
            project.model_validate({"t": [values]})
    parsed = project.model_validate({"t": good}).model_dump(mode="json", round_trip=True)["t"]
    return Sample(project.model_json_schema(), columns, field, list(zip(good, parsed, strict=True)), bad)


@cache
def samples() -> dict[str, Sample]:
    found = {f"pydantic: {name}": _pydantic_sample(*case) for name, case in ROWS.items()}
    for name, (kind, default, columns, field, *values) in FIELDS.items():
        good, bad = ([{} if value is OMITTED else {"v": value} for value in each] for each in values)
        row = create_model("Row", id=(str, ...), v=(kind, default))
        found[f"pydantic: {name}"] = _pydantic_sample(row, columns, field, good, bad)
    done = subprocess.run(["node", Path(__file__).with_name("zod_models.mjs")], capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return found | {f"zod: {name}": Sample(**sample) for name, sample in json.loads(done.stdout).items()}
