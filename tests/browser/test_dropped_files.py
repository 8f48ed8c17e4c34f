"""Files and folders that are dropped onto a new site become layers, annotations and drawings."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from sharelite.cli.demo_projects import DEMO_DATA
from tests.browser.conftest import Open, window_opener
from tests.support.demo_server import DemoServer
from tests.support.site_application import Site, button
from tests.support.site_editor import SiteWindow

#: Degrees for 100 metres on the WGS 84 ellipsoid at a latitude of 45°.
NORTH = 100 / 111_131.78
EAST = 100 / 78_846.84


@pytest.fixture(scope="module")
def ada(chromium: Browser, demo: DemoServer) -> Iterator[SiteWindow]:
    with window_opener(chromium) as open_one:
        page = open_one(f"{demo.url}/demo/?user=Ada&engine=sqljs")
        button(page, "New site").click()
        page.get_by_label("Name", exact=True).fill("Meadow")
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name="Drop files or folders here")).to_be_visible()
        yield SiteWindow(page)


@pytest.fixture
def site(demo: DemoServer, ada: SiteWindow) -> Site:
    return Site(demo, ada.page.url.partition("project=")[2])


def drop(page: Page, *paths: Path) -> None:
    """As from the file manager, so that folders can be listed."""
    session = page.context.new_cdp_session(page)
    data = {"items": [], "files": [str(path) for path in paths], "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": kind, "x": 500, "y": 150, "data": data})


def write(path: Path, content: object) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(content))
    return path


def feature(name: str, kind: str, coordinates: list[Any]) -> dict[str, Any]:
    return {"type": "Feature", "properties": {"name": name}, "geometry": {"type": kind, "coordinates": coordinates}}


def test_geojson_locates_a_new_site_and_then_follows_its_heading(ada: SiteWindow, site: Site, tmp_path: Path) -> None:
    drop(ada.page, write(tmp_path / "origin.geojson", feature("Origin", "Point", [10, 45])))
    expect(ada.find("toast").last).to_contain_text("1 added")
    ada.wait_until_saved()
    assert site.sql('SELECT "location.longitude", "location.latitude" FROM site') == [[10, 45]]

    site.sql('UPDATE site SET "location.heading" = 90')
    ada.wait_for_version(site.get()["version"])
    features = [
        feature("Posts", "MultiPoint", [[10, 45 + NORTH], [10 + EAST, 45, 7]]),
        feature("Plot", "Polygon", [[[10, 45], [10 + EAST, 45], [10, 45 + NORTH], [10, 45]]]),
        feature("Broken", "LineString", [[10, 45], [500, "north"]]),
        feature("Elsewhere", "Point", [100, 0]),
    ]
    version = ada.version
    drop(ada.page, write(tmp_path / "survey.geojson", {"type": "FeatureCollection", "features": features}))
    expect(ada.find("toast").last).to_contain_text("3 added, 2 skipped")
    ada.wait_until_saved()
    assert ada.version == version + 1
    position = ", ".join(f'coalesce("position.{axis}", 0)' for axis in "xyz")
    posts = site.sql(f"SELECT {position} FROM annotation WHERE name = 'Posts' ORDER BY 1")
    assert posts == [pytest.approx([-100, 0, 0], abs=0.01), pytest.approx([0, 100, 7], abs=0.01)]
    assert site.sql('SELECT name, closed, (SELECT count(*) FROM "drawing.points") FROM drawing') == [["Plot", 1, 3]]


@pytest.mark.parametrize(
    ("name", "content", "said"),
    [
        ("scan.las", "LASF", "pdal translate scan.las"),
        ("plan.dwg", "", "plan.dwg cannot be shown"),
        ("house.gltf", '{"buffers": [{"uri": "house.bin"}]}', "house.gltf needs house.bin"),
        ("cut.geojson", '{"type": "Feat', "cut.geojson is damaged"),
    ],
)
def test_other_files_get_an_explanation(ada: SiteWindow, tmp_path: Path, name: str, content: str, said: str) -> None:
    (tmp_path / name).write_text(content)
    with ada.page.expect_file_chooser() as chooser:
        button(ada.page, "Add files").click()
    chooser.value.set_files(tmp_path / name)
    expect(ada.find("toast").last).to_contain_text(said)


def test_a_mesh_dropped_offline_shows_at_once_and_reaches_a_colleague_later(
    ada: SiteWindow, site: Site, open_window: Open
) -> None:
    button(ada.page, "Go offline").click()
    drop(ada.page, DEMO_DATA / "offices.glb")
    path = ada.page.get_by_role("treeitem", name="offices").get_attribute("data-row")
    is_drawn = "([path]) => window.__site.layer(path)?.vertices > 0"
    ada.wait(is_drawn, path)
    expect(ada.find("uploads")).to_contain_text("Uploading offices.glb")
    button(ada.page, "Go online").click()
    expect(ada.find("uploads")).to_be_empty()
    SiteWindow(open_window(f"{site.url}&user=Bob")).wait(is_drawn, path)


def test_a_folder_is_sorted_into_layers(ada: SiteWindow, site: Site, tmp_path: Path) -> None:
    folder = tmp_path / "delivery"
    write(folder / "city" / "tileset.json", {})
    write(folder / "city" / "tiles" / "0.glb", {})
    write(folder / "house.gltf", {"images": [{"uri": "textures/brick%20wall.jpg"}]})
    write(folder / "textures" / "brick wall.jpg", {})
    write(folder / "cave" / "metadata.json", {"boundingBox": {"min": [500_000, 0, 0], "max": [500_008, 8, 8]}})
    for name in ("hierarchy.bin", "octree.bin"):
        write(folder / "cave" / name, {})
    for name in ("city.jpg", "riverbank.copc.laz"):
        shutil.copy(DEMO_DATA / name, folder)
    site.sql("DELETE FROM layer")
    drop(ada.page, folder)
    expect(ada.page.get_by_role("treeitem", name="riverbank")).to_be_visible()
    ada.wait_until_saved()
    expect(ada.find("uploads")).to_be_empty()

    offset = """iif(kind = 'points', coalesce("position.x", 0), 0)"""
    layers = site.sql(f'SELECT name, kind, file, {offset} FROM layer ORDER BY "order"')
    file_counts = {each["id"]: each["file_count"] for each in site.get("/assets")["assets"]}
    assert [(name, kind, file_counts[file[6:].split("/")[0]], x) for name, kind, file, x in layers] == [
        ("city", "tiles", 2, 0),
        ("cave", "points", 3, -500_004),
        ("house", "mesh", 2, 0),
        ("city", "panorama", 1, 0),
        ("riverbank", "points", 1, 0),
    ]
