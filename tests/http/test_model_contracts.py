"""Projects whose contracts come from Pydantic and Zod models (docs/models.md)."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from pydantic import BaseModel, create_model

from tests.support.contract_files import ROOT
from tests.support.http_project import HttpProject, Sql
from tests.support.server_thread import ServerThread


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("data")) as running:
        yield running


@pytest.mark.parametrize("language", ["python", "js"])
def test_the_models_of_the_guide_make_a_project(language: str, server: ServerThread, tmp_path: Path) -> None:  # C3
    (code,) = re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs/models.md").read_text(encoding="utf-8"), re.DOTALL)
    code = code.replace("'zod'", repr((ROOT / "node_modules/zod/index.js").as_uri()))
    command = [sys.executable, "-c"] if language == "python" else ["node", "--input-type=module", "--eval"]
    subprocess.run([*command, code], cwd=tmp_path, check=True)
    sql = Sql(server, json.loads((tmp_path / "plan.schema.json").read_text()))
    sql.run("""INSERT INTO task(id, title, "place.lon", "place.lat") VALUES('a', 'Pack', 10.7, 59.9)""")
    assert sql.rows('SELECT state, "place.lat", tags, owner FROM task_full') == [["open", 59.9, "[]", None]]
    assert sql.rejected("UPDATE task SET owner = 'nobody'")[1] == "reference"
    assert sql.rejected('UPDATE task SET "place.lat" = NULL')[1] == "invalid"


class Item(BaseModel):
    id: str
    size: int | None = 5


class Settings(BaseModel):
    theme: str | None = "light"


class Plan(BaseModel):
    item: list[Item] = []
    settings: Settings = Settings()


@pytest.mark.slow
def test_null_and_the_default_of_a_nullable_property_differ(server: ServerThread) -> None:
    sql = Sql(server, Plan.model_json_schema())
    sql.run("INSERT INTO item(id) VALUES('a')", "INSERT INTO item VALUES('b', NULL)")
    assert sql.rows("SELECT size FROM item_full ORDER BY id") == [[5], [None]]
    assert sql.rows("SELECT theme FROM settings_full") == [["light"]]


def test_rows_keep_their_values_when_a_field_becomes_optional(server: ServerThread) -> None:  # C8
    before = create_model("Item", id=(str, ...), size=(int, 3))
    after = create_model("Item", __base__=Item, color=(str | None, "red"))
    old, new = (create_model("Plan", item=(list[row], [])).model_json_schema() for row in (before, after))  # type: ignore[valid-type]  # models that are created at run time
    project = HttpProject(server, old)
    project.do(["i", "item", ["a"], {}])
    project.follow(new)
    assert project.rows("SELECT size, color FROM item_full") == [[3, "red"]]


def test_a_new_table_with_one_row_gets_its_nullable_defaults(server: ServerThread) -> None:
    project = HttpProject(server, create_model("Plan", item=(list[Item], [])).model_json_schema())
    project.follow(Plan.model_json_schema())
    assert project.rows("SELECT theme FROM settings_full") == [["light"]]
