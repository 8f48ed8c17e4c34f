"""The TypeScript types that `npx sharelite types` generates (SPEC G1)."""

from __future__ import annotations

import json
import subprocess
from functools import cache
from pathlib import Path

from tests.support.contract_files import CONTRACTS, ROOT, one_table

COMPILER = ROOT / "node_modules/typescript/bin/tsc"
EVERYTHING = ROOT / "tests/contracts/good/everything.schema.json"


@cache
def types(path: Path) -> str:
    command = ["node", str(ROOT / "client-js/dist/tools/bin.js"), "types", str(path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def declared(name: str) -> str:
    """The body of an interface."""
    return types(EVERYTHING).split(f"export interface {name} {{\n")[1].split("\n}")[0]


def test_a_property_that_always_has_a_value_is_not_optional() -> None:  # G1
    lines = [line.strip() for line in declared("Person").splitlines()]
    expected = ["name: string;", "title: string | null;", "nick?: string;", "height: number;", "active: boolean;"]
    expected += ['kind: "a" | "b" | "c";', "age?: number;", "mark: boolean | string;", "address?: {", "work: {"]
    assert [line for line in expected if line not in lines] == []


def test_lists_are_arrays_of_their_own_types() -> None:  # G1
    assert "children: PersonChildren[];" in declared("Person")
    assert "toys: PersonChildrenToys[];" in declared("PersonChildren")
    assert "_id: string;" in declared("PersonChildrenToys")
    assert "settings: Settings;" in declared("Project") and "person: Person[];" in declared("Project")


def test_json_values_have_their_shape() -> None:  # G1
    assert "pair?: [number?, string?];" in declared("Person")
    assert "meta?: { [property: string]: string | number };" in declared("Person")


def test_generated_types_compile(tmp_path: Path) -> None:  # G1
    paths = [*CONTRACTS.glob("*.schema.json"), EVERYTHING]
    files = [tmp_path / f"{path.stem}.ts" for path in paths]
    for path, file in zip(paths, files, strict=True):
        file.write_text(types(path))
    command = [
        "node",
        str(COMPILER),
        "--strict",
        "--noEmit",
        "--lib",
        "es5",
        "--typeRoots",
        str(tmp_path),
        *map(str, files),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stdout) == (0, "")


def test_references_to_other_files_are_followed(tmp_path: Path) -> None:  # G1
    (tmp_path / "parts").mkdir()
    (tmp_path / "parts/a & b.json").write_text('{"$defs":{"day":{"type":["string","number"],"enum":["mo","tu",3.0]}}}')
    day = {"$ref": "parts/a%20%26%20b.json#/$defs/day", "description": " when\n it */ is", "default": 3.0}
    path = tmp_path / "split.schema.json"
    path.write_text(json.dumps(one_table({"day": day})))
    assert '  /** when it * / is. Default: 3. */\n  day: "mo" | "tu" | 3;' in types(path)
