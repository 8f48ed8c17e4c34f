"""The site editor shows meshes, point clouds, tilesets and panoramas to all users, and explains broken files."""

from __future__ import annotations

import base64
import json
import struct
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
import trimesh
from playwright.sync_api import Browser, expect
from trimesh.exchange.gltf import export_glb, export_gltf

import sharelite
from sharelite.cli.demo_projects import DEMO_DATA
from tests.browser.conftest import window_opener
from tests.support.demo_server import DemoServer
from tests.support.project_assets import write_folder
from tests.support.site_application import Site, button, light_site, select
from tests.support.site_editor import SiteWindow

#: Like the coordinates of UTM, where single precision has steps of half a metre.
FAR = (500_000.0, 5_000_000.0, 0.0)
BOX = trimesh.Scene(trimesh.creation.box((2, 4, 6)))
EARTH_RADIUS = 6_378_137


@pytest.fixture(scope="module")
def site(demo: DemoServer) -> Site:
    site = light_site(demo)
    for table in ("annotation", "drawing", "route", "element"):
        site.sql(f"DELETE FROM {table}")
    return site


@pytest.fixture(scope="module")
def users(chromium: Browser, site: Site) -> Iterator[list[SiteWindow]]:
    with window_opener(chromium) as open_one:
        yield [SiteWindow(open_one(f"{site.url}&user={name}")) for name in ("Ada", "Bob&pixels")]


@pytest.fixture
def ada(users: list[SiteWindow], site: Site) -> Iterator[SiteWindow]:
    yield users[0]
    site.sql("UPDATE layer SET visible = 0")


def add_layer(site: Site, folder: Path, kind: str, files: Mapping[str, bytes], x: float = 0, y: float = 0) -> str:
    """The first file is the main one. Returns the path of the row."""
    with sharelite.open_assets(f"{site.server.url.replace('http', 'sharelite')}/{site.id}") as assets:
        ref = assets.add(write_folder(folder, files)).ref(next(iter(files)))
    site.sql(f"""INSERT INTO layer (id, name, kind, file, "position.x", "position.y")
        VALUES ('{folder.name}', '{folder.name}', '{kind}', '{ref}', {x}, {y})""")
    return f"layer/{folder.name}"


def size_of(window: SiteWindow, path: str, vertices: int = 1) -> list[float]:
    """Waits until so many vertices are drawn."""
    window.wait("([path, vertices]) => window.__site.layer(path)?.vertices >= vertices", path, vertices)
    layer = window.probe("layer", path)
    return [round(high - low, 3) for low, high in zip(layer["min"], layer["max"], strict=True)]


def gltf_files() -> dict[str, bytes]:
    files = export_gltf(BOX, merge_buffers=True)
    return {"model.gltf": files.pop("model.gltf"), **files}


def potree_files() -> dict[str, bytes]:
    """A Potree 2 cloud of one node: a grid of 10 by 10 points, in far coordinates."""
    points = b"".join(struct.pack("<3i3H", x, y, 0, 65_535, 0, 0) for x in range(10) for y in range(10))
    position = {"name": "position", "size": 12, "type": "int32", "min": FAR, "max": [FAR[0] + 9, FAR[1] + 9, 0]}
    metadata = {
        "version": "2.0", "encoding": "DEFAULT", "spacing": 1, "scale": [1, 1, 1], "offset": FAR,
        "boundingBox": {"min": FAR, "max": [each + 16 for each in FAR]}, "hierarchy": {"firstChunkSize": 22},
        "attributes": [position, {"name": "rgb", "size": 6, "type": "uint16"}],
    }  # fmt: skip
    hierarchy = struct.pack("<BBIqq", 1, 0, 100, 0, len(points))
    return {"metadata.json": json.dumps(metadata).encode(), "hierarchy.bin": hierarchy, "octree.bin": points}


def far_copc() -> bytes:
    """The demo's scan, moved by changing the offset and bounds in its LAS header, and the centre of its octree."""
    data = bytearray((DEMO_DATA / "riverbank.copc.laz").read_bytes())
    for shift, places in zip(FAR, ((155, 179, 187, 429), (163, 195, 203, 437)), strict=False):
        for place in places:
            struct.pack_into("<d", data, place, struct.unpack_from("<d", data, place)[0] + shift)
    return bytes(data)


def test_a_mesh_folder_stands_upright_and_fades(site: Site, users: list[SiteWindow], tmp_path: Path) -> None:
    path = add_layer(site, tmp_path / "folder", "mesh", gltf_files())
    assert [size_of(window, path) for window in users] == [[2, 6, 4]] * 2
    site.sql("UPDATE layer SET opacity = 0.5, scale = 2 WHERE id = 'folder'")
    users[1].wait("([path]) => window.__site.layer(path).opacity === 0.5", path)
    assert size_of(users[1], path) == [4, 12, 8]
    site.sql("DELETE FROM layer WHERE id = 'folder'")
    users[1].wait("([path]) => window.__site.layer(path) === null", path)


def test_a_gltf_file_may_embed_its_buffers(site: Site, ada: SiteWindow, tmp_path: Path) -> None:
    files = gltf_files()
    model = json.loads(files["model.gltf"])
    for buffer in model["buffers"]:
        buffer["uri"] = f"data:application/octet-stream;base64,{base64.b64encode(files[buffer['uri']]).decode()}"
    path = add_layer(site, tmp_path / "embedded", "mesh", {"model.gltf": json.dumps(model).encode()})
    assert size_of(ada, path) == [2, 6, 4]


def test_a_tileset_on_the_earth_stands_at_its_layer(site: Site, ada: SiteWindow, tmp_path: Path) -> None:
    at_equator = [0, 1, 0, 0, 0, 0, 1, 0, 1, 0, 0, 0, EARTH_RADIUS, 0, 0, 1]
    root = {"boundingVolume": {"box": [0, 0, 0, 1, 0, 0, 0, 3, 0, 0, 0, 2]}, "geometricError": 0}
    root |= {"transform": at_equator, "content": {"uri": "tiles/a box.glb"}}
    tileset = {"asset": {"version": "1.0"}, "geometricError": 100, "root": root}
    files = {"tileset.json": json.dumps(tileset).encode(), "tiles/a box.glb": export_glb(BOX)}
    path = add_layer(site, tmp_path / "tiles", "tiles", files)
    assert size_of(ada, path) == [2, 6, 4]
    assert ada.probe("layer", path)["max"] == pytest.approx([1, 3, 2], abs=1e-3)


def test_a_cloud_that_is_added_offline_shows_at_once(users: list[SiteWindow], ada: SiteWindow, tmp_path: Path) -> None:
    folder = write_folder(tmp_path, potree_files())
    ada.page.context.route(
        "**/assets**", lambda route: route.abort() if "/v1/" in route.request.url else route.continue_()
    )
    with ada.page.expect_file_chooser() as chooser:
        button(ada.page, "Add files").click()
    chooser.value.set_files(list(folder.iterdir()))
    path = ada.page.locator("[data-row^='layer/'][aria-selected=true]").get_attribute("data-row") or ""
    assert size_of(ada, path, 100) == [9, 9, 0]
    expect(users[1].page.get_by_text("has not been uploaded yet")).to_be_visible()
    ada.page.context.unroute_all()
    assert size_of(users[1], path, 100) == [9, 9, 0]


def test_a_far_scan_keeps_its_precision_and_is_aligned_by_its_middle(
    site: Site, users: list[SiteWindow], tmp_path: Path
) -> None:
    ada, bob = users
    site.sql("UPDATE layer SET visible = 1 WHERE id = 'riverbank'")
    size = size_of(bob, "layer/riverbank")
    bob.wait_until_still()
    place = bob.probe("onPage", 0, 0, 0)
    expected = bob.probe("pick", *place)
    site.sql("UPDATE layer SET visible = 0")
    path = add_layer(site, tmp_path / "far", "points", {"far.copc.laz": far_copc()}, 346 - FAR[0], 866 - FAR[1])
    site.sql("""UPDATE layer SET "position.z" = -2.4 WHERE id = 'far'""")
    bob.wait_for_version(site.get()["version"])
    assert size_of(bob, path) == size
    bob.wait_until_still()
    assert bob.probe("pick", *place) == pytest.approx(expected, abs=0.001)

    select(ada.page, path)
    size_of(ada, path)
    ada.wait("() => window.__site.gizmo()")
    assert max(map(abs, ada.probe("gizmo")["position"])) < 200
    site.sql("UPDATE layer SET locked = 1, visible = 0")
    ada.wait("() => window.__site.gizmo() === null")


def test_broken_files_are_explained_and_disturb_nothing(site: Site, ada: SiteWindow, tmp_path: Path) -> None:
    model = gltf_files()["model.gltf"]
    draco = json.dumps(json.loads(model) | {"extensionsRequired": ["KHR_draco_mesh_compression"]}).encode()
    add_layer(site, tmp_path / "incomplete", "mesh", {"model.gltf": model})
    add_layer(site, tmp_path / "draco", "mesh", {"model.gltf": draco})
    add_layer(site, tmp_path / "damaged", "points", {"scan.copc.laz": b"not a scan" * 100})
    site.sql("UPDATE layer SET visible = 1 WHERE id = 'offices'")
    alerts = ada.page.get_by_role("alert")
    for name, reason in (("incomplete", ".bin is missing"), ("draco", "KHR_draco"), ("damaged", "signature")):
        expect(alerts.filter(has_text=f"“{name}”")).to_contain_text(reason)
    assert size_of(ada, "layer/offices")[2] > 5
    ada.wait_until_still()


def test_a_panorama_is_entered_and_left(site: Site, users: list[SiteWindow]) -> None:
    page = users[1].page
    site.sql("""UPDATE layer SET visible = 1, "position.x" = 0, "position.y" = 0 WHERE id = 'city'""")
    button(page, "Enter the panorama “Gate”").click()
    expect(page.locator(".panorama")).to_have_attribute("aria-busy", "false")
    expect(page.locator(".credits")).to_contain_text("Greg Zaal")
    inside = page.get_by_test_id("panorama")
    before = inside.screenshot()
    inside.drag_to(inside, source_position={"x": 100, "y": 200}, target_position={"x": 300, "y": 200})
    assert inside.screenshot() != before
    page.keyboard.press("Escape")
    expect(inside).to_have_count(0)
    button(page, "Enter the panorama “Gate”").click()
    site.sql("DELETE FROM layer WHERE id = 'city'")
    expect(inside).to_have_count(0)
