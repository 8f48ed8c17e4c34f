"""Two users select, align, clip and look at the building in the views of the site editor."""

from __future__ import annotations

import io
from collections.abc import Iterator
from typing import Any

import pytest
from PIL import Image
from playwright.sync_api import Browser, expect

from tests.browser.conftest import Open, window_opener
from tests.support.demo_server import DemoServer
from tests.support.site_application import Site, button, light_site, select
from tests.support.site_editor import SiteWindow

Point = tuple[float, float, float]
#: Two walls of the south front, and points on them.
WALL = "element/S3-wall-S2"
NEIGHBOUR = "element/S1-wall-S5"
ON_WALL = (-6, -9.15, 8.05)
ON_NEIGHBOUR = (12, -9.15, 0.85)
WALL_CENTER = [-6, -9, 8.05]


@pytest.fixture(scope="module")
def site(demo: DemoServer) -> Site:
    """The building alone, from near by."""
    site = light_site(demo)
    for table in ("annotation", "drawing", "route"):
        site.sql(f"DELETE FROM {table}")
    site.sql("""UPDATE shot SET "camera.position.x" = -25, "camera.position.y" = -65, "camera.position.z" = 25,
        "camera.target.x" = 0, "camera.target.y" = 0""")
    return site


@pytest.fixture(scope="module")
def users(chromium: Browser, site: Site) -> Iterator[list[SiteWindow]]:
    with window_opener(chromium) as open_one:
        yield [SiteWindow(open_one(f"{site.url}&user={name}")) for name in ("Ada", "Bob&pixels")]


@pytest.fixture
def ada(users: list[SiteWindow]) -> Iterator[SiteWindow]:
    """Leaves nothing selected."""
    yield users[0]
    users[0].find("viewport").click(position={"x": 10, "y": 120})
    button(users[0].page, "Select").click()


@pytest.fixture
def bob(users: list[SiteWindow]) -> SiteWindow:
    return users[1]


def click(window: SiteWindow, point: Point, viewport: int = 0) -> None:
    window.page.mouse.click(*window.on_page(point, viewport))


def outlined(window: SiteWindow) -> list[str]:
    window.wait_until_still()
    return [path for path, _ in window.probe("outlines")]


def start_drag(window: SiteWindow, right: float, down: float, grip: tuple[float, float] = (0, 0)) -> None:
    """Press the gizmo at some pixels from its middle, and move the pointer."""
    window.wait_until_still()
    x, y = window.on_page(window.probe("gizmo")["position"])
    window.page.mouse.move(x + grip[0], y + grip[1])
    window.page.mouse.down()
    window.page.mouse.move(x + grip[0] + right, y + grip[1] + down)


def drop(window: SiteWindow) -> None:
    version = window.version
    window.page.mouse.up()
    window.wait_for_version(version + 1)
    window.wait_until_saved()


def undo(window: SiteWindow) -> None:
    version = window.version
    button(window.page, "Undo").click()
    window.wait_for_version(version + 1)


def columns(site: Site, path: str, name: str) -> list[Any]:
    table, id = path.split("/")
    return site.sql(f"""SELECT "{name}.x", "{name}.y", "{name}.z" FROM {table} WHERE id = '{id}'""")[0]


def wait_for_wall(window: SiteWindow, *, is_moved: bool) -> None:
    window.wait(f"() => (window.__site.element('{WALL}').position[0] !== -6) === {str(is_moved).lower()}")


def test_a_colleague_sees_the_selection_and_the_pointer(ada: SiteWindow, bob: SiteWindow) -> None:
    expect(ada.page.locator(".faces button")).to_have_count(2)  # the pointer is sent only to colleagues who are there
    click(ada, ON_WALL)
    assert outlined(ada) == [WALL]
    expect(bob.page.locator(".colleague-selection")).to_have_text("Ada")
    assert outlined(bob) == [WALL]
    x, y = bob.on_page(ON_WALL)
    pointer = bob.page.locator(".colleague-pointer")
    expect(pointer).to_have_text("Ada")
    box = pointer.bounding_box()
    assert box and (box["x"], box["y"]) == pytest.approx((x + 12, y + 14), abs=3)
    button(ada.page, "Select").hover()
    expect(pointer).to_have_count(0)


def test_a_drag_is_seen_live_and_becomes_one_commit(site: Site, ada: SiteWindow, bob: SiteWindow) -> None:
    click(ada, ON_WALL)
    version = ada.version
    camera = ada.probe("camera")
    start_drag(ada, 30, 0)
    wait_for_wall(bob, is_moved=True)
    assert columns(site, WALL, "position") == WALL_CENTER
    drop(ada)
    assert ada.version == version + 1 and ada.probe("camera") == camera
    assert columns(site, WALL, "position") == pytest.approx(ada.probe("element", WALL)["position"], abs=1e-4)
    undo(ada)
    wait_for_wall(bob, is_moved=False)


def test_escape_cancels_a_drag(ada: SiteWindow, bob: SiteWindow) -> None:
    click(ada, ON_WALL)
    version = ada.version
    start_drag(ada, 30, 0)
    wait_for_wall(bob, is_moved=True)
    ada.page.keyboard.press("Escape")
    ada.page.mouse.up()
    for window in (ada, bob):
        wait_for_wall(window, is_moved=False)
    assert ada.version == version and outlined(ada) == [WALL]


def test_several_elements_move_together(site: Site, ada: SiteWindow) -> None:
    before = [columns(site, path, "position") for path in (WALL, NEIGHBOUR)]
    click(ada, ON_WALL)
    ada.page.keyboard.down("Shift")
    click(ada, ON_NEIGHBOUR)
    ada.page.keyboard.up("Shift")
    assert outlined(ada) == [WALL, NEIGHBOUR]
    start_drag(ada, 0, -25, grip=(0, -45))  # the vertical arrow
    drop(ada)
    after = [columns(site, path, "position") for path in (WALL, NEIGHBOUR)]
    rise = after[0][2] - before[0][2]
    assert rise > 1 and after == [pytest.approx([x, y, z + rise]) for x, y, z in before]
    undo(ada)
    assert [columns(site, path, "position") for path in (WALL, NEIGHBOUR)] == before


def test_the_gizmo_resizes_an_element(site: Site, ada: SiteWindow) -> None:
    click(ada, ON_WALL)
    ada.page.keyboard.press("3")
    start_drag(ada, 0, -45, grip=(0, -45))
    drop(ada)
    assert columns(site, WALL, "size") == [5.4, 0.3, pytest.approx(2, abs=0.2)]
    ada.page.keyboard.press("1")
    undo(ada)


def test_a_drag_ends_when_its_row_is_deleted(site: Site, ada: SiteWindow) -> None:
    click(ada, (-12, -9.15, 0.85))
    start_drag(ada, 20, 0)
    site.sql("DELETE FROM element WHERE id = 'S1-wall-S1'")
    ada.wait("() => window.__site.element('element/S1-wall-S1') === null")
    ada.page.mouse.move(*ada.on_page(ON_WALL))
    ada.page.mouse.up()
    ada.wait("() => window.__site.gizmo() === null")
    expect(ada.page.get_by_role("alert")).to_have_count(0)


def test_a_clipping_box_cuts_for_everyone_and_clicks_pass_through(site: Site, ada: SiteWindow, bob: SiteWindow) -> None:
    before = picture(bob)
    ada.page.keyboard.press("c")
    click(ada, ON_WALL)
    bob.wait("([x, y, z]) => window.__site.isClipped(x, y, z)", *ON_WALL)
    expect(button(ada.page, "Select")).to_have_attribute("aria-pressed", "true")
    click(bob, ON_WALL)
    assert WALL not in outlined(bob)
    site.sql("UPDATE clip SET keep = 'inside'")
    bob.wait("([x, y, z]) => window.__site.isClipped(x, y, z)", *ON_NEIGHBOUR)
    assert not bob.probe("isClipped", *ON_WALL)
    click(bob, ON_NEIGHBOUR)  # nothing is left there, which ends the selection
    assert color_at(bob, picture(bob), ON_NEIGHBOUR)[0] < color_at(bob, before, ON_NEIGHBOUR)[0] / 2
    site.sql("UPDATE clip SET enabled = 0")


def picture(window: SiteWindow) -> Image.Image:
    window.wait_until_still()
    return Image.open(io.BytesIO(window.page.screenshot())).convert("RGB")


def color_at(window: SiteWindow, image: Image.Image, point: Point) -> Any:
    x, y = window.on_page(point)
    return image.getpixel((int(x), int(y)))


def test_colours_and_hidden_storeys_are_shared(site: Site, ada: SiteWindow, bob: SiteWindow) -> None:
    assert bob.probe("element", "element/S6-slab")["finish"] == "ghost"
    button(ada.page, "Colour by status").click()
    expect(bob.page.locator(".legend li")).to_have_count(4)
    red, green, _ = color_at(bob, picture(bob), ON_NEIGHBOUR)
    assert green > red * 1.5
    site.sql("UPDATE storey SET visible = id != 'S3'")
    ada.wait(f"() => window.__site.element('{WALL}') === null")
    click(ada, ON_WALL)
    assert WALL not in outlined(ada)
    site.sql("UPDATE storey SET visible = 1")
    ada.wait(f"() => window.__site.element('{WALL}') !== null")


def test_the_plan_follows_edits_and_has_its_own_camera(site: Site, ada: SiteWindow) -> None:
    button(ada.page, "Plan view").click()
    click(ada, (15, 9, 0), viewport=1)
    assert outlined(ada) == ["element/S6-column-D6"]
    ada.page.keyboard.press("2")
    x, y = ada.on_page((15, 9, 0), viewport=1)
    ada.page.mouse.move(x - 54, y + 54)
    ada.page.mouse.down()
    ada.page.mouse.move(x - 76, y)
    drop(ada)
    assert columns(site, "element/S6-column-D6", "rotation") == [None, None, pytest.approx(-45, abs=1)]
    ada.page.keyboard.press("1")

    ada.page.mouse.move(*ada.on_page((0, -30, 0), viewport=1))
    ada.wait_until_still()
    main, plan = ada.probe("frames")
    ada.page.mouse.wheel(0, 200)
    ada.wait("([frames]) => window.__site.frames()[1] > frames", plan)
    assert ada.probe("frames")[0] == main
    button(ada.page, "Plan view").click()


def test_the_view_returns_after_its_context_was_lost(bob: SiteWindow) -> None:
    before = color_at(bob, picture(bob), ON_NEIGHBOUR)
    canvas = bob.find("viewport").locator("> canvas")
    loss = canvas.evaluate_handle("(canvas) => canvas.getContext('webgl2').getExtension('WEBGL_lose_context')")
    loss.evaluate("(loss) => loss.loseContext()")
    expect(bob.page.get_by_role("alert")).to_contain_text("graphics card")
    loss.evaluate("(loss) => loss.restoreContext()")
    expect(bob.page.get_by_role("alert")).to_have_count(0)
    assert color_at(bob, picture(bob), ON_NEIGHBOUR) == before


def test_a_contractor_can_move_only_their_storey(site: Site, open_window: Open) -> None:
    link = {"role": "contractor", "parameters": {"storeys": ["S3"]}}
    token = site.server.request("POST", f"{site.path}/links", link)[1]["token"]
    window = SiteWindow(open_window(f"{site.url}#link={token}"))
    expect(button(window.page, "Clip")).to_have_count(0)
    for point, has_gizmo in ((ON_NEIGHBOUR, False), (ON_WALL, True)):
        click(window, point)
        assert outlined(window) and (window.probe("gizmo") is not None) == has_gizmo
    camera = window.probe("camera")
    window.page.keyboard.press("f")
    assert window.on_page(ON_WALL) and window.probe("camera") != camera


def test_without_webgl_the_rest_of_the_editor_works(site: Site, open_window: Open) -> None:
    page = open_window("about:blank")
    page.add_init_script("""{
        const { getContext } = HTMLCanvasElement.prototype;
        HTMLCanvasElement.prototype.getContext = function (type) {
            return type === '2d' ? getContext.call(this, type) : null;
        };
    }""")
    page.goto(site.url)
    expect(page.get_by_role("alert")).to_contain_text("needs WebGL 2")
    select(page, "storey/S2")
    expect(page.get_by_role("textbox", name="Name", exact=True)).to_have_value("Storey 2")
