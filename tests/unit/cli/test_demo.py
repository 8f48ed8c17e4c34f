"""`sharelite demo`: it loads its projects once, finds them again, and reports what is missing."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from sharelite.cli import demo_projects
from sharelite.cli.command_failed import CommandFailed
from sharelite.cli.commands import demo
from sharelite.cli.demo_projects import DEMO_DATA, DemoCommit, folder_project, load_projects, packaged_projects
from sharelite.cli.remote_server import RemoteServer
from tests.support.command_line import error_of
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RemoteServer]:
    with ServerThread(tmp_path / "data") as running, RemoteServer(running.url, None) as remote:
        yield remote


def rows(server: RemoteServer, project: str, sql: str) -> Any:
    status, answer = server.sql(server.project(project)["id"], sql)
    assert status == 200, answer
    return answer["results"][0]["rows"]


def folder_with(folder: Path, *paths: str) -> Path:
    for path in paths:
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(path, "utf-8")
    return folder


def test_the_projects_are_loaded_once_and_keep_later_edits(server: RemoteServer) -> None:
    load_projects(server, packaged_projects(), DEMO_DATA)
    rows(server, "Riverside", "UPDATE site SET name = 'Mine'")
    load_projects(server, packaged_projects(), DEMO_DATA)
    site = "SELECT name, (SELECT count(*) FROM storey) FROM site"
    assert rows(server, "Riverside", site) == [["Mine", 6]]
    assert rows(server, "Taller", site) == [["Riverside, two more storeys", 8]]
    assert [bool(project["thumbnail"]) for project in server.projects()] == [True, True]


def test_a_project_whose_load_failed_is_replaced(server: RemoteServer, tmp_path: Path) -> None:
    folder = folder_with(tmp_path / "harbour", "crane.glb")
    project = folder_project(folder)
    invalid = DemoCommit([("s", "site", [1], {"name": ""})])
    with pytest.raises(CommandFailed, match="the data of harbour was rejected"):
        load_projects(server, [replace(project, commits=[*project.commits, invalid])], folder)
    load_projects(server, [project], folder)
    assert [(each["name"], each["meta"]) for each in server.projects()] == [("harbour", {"chineseTitle": "harbour"})]


def test_each_model_in_a_folder_becomes_a_layer_with_all_its_files(server: RemoteServer, tmp_path: Path) -> None:
    files = (
        "notes.txt",
        "pier.COPC.laz",
        "house/a.gltf",
        "house/wall.jpg",
        "town/tileset.json",
        "town/0.glb",
        "v/1.jpg",
    )
    folder = folder_with(tmp_path / "harbour", *files)
    load_projects(server, [folder_project(folder)], folder)
    layers = rows(server, "harbour", 'SELECT name, kind, file FROM layer ORDER BY "order"')
    assert [layer[:2] for layer in layers] == [["a", "mesh"], ["pier", "points"], ["town", "tiles"], ["1", "panorama"]]
    asset, path = layers[0][2].removeprefix("asset:").split("/")
    found = server.request("GET", f"{server.project_path('harbour')}/assets/{asset}")
    assert (path, [name for name, _ in found["files"]]) == ("a.gltf", ["a.gltf", "wall.jpg"])


def test_a_folder_without_3d_files_is_reported(tmp_path: Path) -> None:
    error = error_of("demo", tmp_path / "data", "--site", folder_with(tmp_path / "notes", "plan.pdf"))
    assert "expected files named *.copc.laz" in error and not (tmp_path / "data").exists()


def test_a_point_cloud_is_not_loaded_without_its_points(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="into a subfolder"):
        folder_project(folder_with(tmp_path / "scan", "metadata.json", "octree.bin"))


def test_a_failed_load_stops_the_server_with_its_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "DEMO_DATA", tmp_path)
    assert "riverbank.copc.laz" in error_of("demo", tmp_path / "data", "--port", 0, "--no-browser")


def test_missing_data_of_the_demo_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo_projects, "DEMO_DATA", tmp_path)
    assert "make install" in error_of("demo", tmp_path / "data")


def test_a_missing_build_of_the_demo_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "STATIC", tmp_path)
    assert "make install" in error_of("demo", tmp_path / "data")
