"""Files dropped on the demo: GeoJSON is added to the scene, a SQLite file becomes a new project."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.browser.test_console_import import DROP
from tests.support.foreign_databases import SAMPLE, database_bytes, rows
from tests.support.server_process import RunningServer


def feature(properties: dict[str, Any], kind: str, coordinates: list[Any]) -> dict[str, Any]:
    return {"type": "Feature", "properties": properties, "geometry": {"type": kind, "coordinates": coordinates}}


GEOJSON = {
    "type": "FeatureCollection",
    "features": [
        feature({"name": "Null Island", "population": 3}, "Point", [0, 0]),
        feature({}, "MultiPoint", [[1, 1], [2, 2]]),
        feature({"title": "Way"}, "LineString", [[0, 0], [5, 5]]),
        feature({"name": "Field"}, "Polygon", [[[0, 0], [4, 0], [4, 4], [0, 0]]]),
        feature({"name": "Nowhere"}, "Point", [500, 0]),
    ],
}


def drop(page: Page, name: str, content: bytes) -> None:
    page.evaluate(DROP, [name, list(content)])


def commits_after(server: RunningServer, version: int) -> Any:
    project = server.request("GET", "/v1/projects?name=World")[1]["projects"][0]
    return server.request("GET", f"/v1/projects/{project['id']}/commits?after={version}")[1]["commits"]


def test_dropped_geojson_is_imported_as_one_commit(demo: RunningServer, open_window: Open) -> None:
    expect.set_options(timeout=TIMEOUT)
    page = open_window(f"{demo.url}/demo/?engine=sqljs&user=Ada")
    status = page.get_by_test_id("status")
    expect(status).to_have_attribute("data-connection", "online")
    version = int(status.get_attribute("data-version") or 0)
    drop(page, "places.geojson", json.dumps(GEOJSON).encode())
    expect(page.get_by_test_id("toast")).to_contain_text("3 places, 1 route, 1 area; 1 without a location on the globe")
    expect(status).to_have_attribute("data-version", str(version + 1))
    (commit,) = commits_after(demo, version)
    tables = [change[1] for change in commit["changes"]]
    assert {name: tables.count(name) for name in set(tables)} == {
        "annotation": 3, "route": 1, "route.points": 2, "area": 1, "area.corners": 3,
    }  # fmt: skip


def test_the_scene_is_downloaded_as_a_plain_database(demo: RunningServer, open_window: Open, tmp_path: Path) -> None:
    page = open_window(f"{demo.url}/demo/?engine=sqljs&user=Cleo")
    with page.expect_download() as downloading:
        page.get_by_test_id("download").click()
    assert downloading.value.suggested_filename.startswith("World-")
    downloading.value.save_as(tmp_path / "world.db")
    assert rows(tmp_path / "world.db", "SELECT count(*) > 20000 FROM annotation") == [(1,)]


def test_dropped_files_are_imported_by_their_type(demo: RunningServer, open_window: Open, tmp_path: Path) -> None:
    expect.set_options(timeout=TIMEOUT)
    page = open_window(f"{demo.url}/demo/?engine=sqljs&user=Bob")
    expect(page.get_by_test_id("status")).to_have_attribute("data-connection", "online")
    drop(page, "harbour.db", database_bytes(tmp_path / "harbour.db", SAMPLE))
    expect(page.get_by_test_id("toast").last).to_contain_text("Imported harbour as a new project: 6 tables, 15 rows")
    drop(page, "notes.txt", b"hello")
    expect(page.get_by_test_id("toast").last).to_contain_text("notes.txt is neither GeoJSON nor a SQLite file")
    drop(page, "broken.json", b"[1, 2")
    expect(page.get_by_test_id("toast").last).to_contain_text("JSON")
